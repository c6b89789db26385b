//! The search for fencing tokens finds each defect. `leasehold check` runs it without one.

use leasehold_model::Control;
use leasehold_model::fencing::{Defect, TOKENS_GROW, search, settings};
use leasehold_world::{Scope, replay};

const CONTROL: Control<'_> = Control { threads: 2, progress: &|_| true, cross_check_up_to: 0 };

#[test]
#[ignore = "slow"]
fn every_step_of_fencing_is_necessary() {
    for (losses, defect) in [
        (0, Defect::UsedAtOnce),
        (0, Defect::NotStored),
        (0, Defect::CountedOnce),
        (1, Defect::ClockBehind),
        (0, Defect::NoRecount),
    ] {
        let is_unordered = defect == Defect::NoRecount;
        let scope = Scope::new(settings(losses, is_unordered)).unwrap();
        let found = search(&scope, is_unordered, Some(defect), &CONTROL);
        let [(TOKENS_GROW, Some(trace))] = &found.broken[..] else {
            panic!("{defect:?}: {found:?}")
        };
        let frames = replay(trace).unwrap().frames;
        assert_eq!(frames.iter().filter(|it| it.line.note.contains("ACQUIRED")).count(), 2);
    }
}

#[test]
fn a_stopped_search_is_marked_as_truncated() {
    let scope = Scope::new(settings(1, false)).unwrap();
    assert!(search(&scope, false, None, &Control { progress: &|_| false, ..CONTROL }).truncated);
}
