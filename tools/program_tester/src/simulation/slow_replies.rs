//! `just_in_time` aims its reply at the last moment before the program's timeout. A miss must not hide a mistake that
//! only a reply as late as that can show.

use leasehold::testing::rng::Rng;
use leasehold_test_size::sized;

use super::Program;
use super::caller::Caller;
use super::job::Job;
use super::machine::Load;
use super::mistakes::Mistake;
use super::seeds::draw_job;
use crate::campaign::parallel::IS_SINGLE_THREADED;
use crate::log::{Log, MS, SECOND};
use crate::results::{Scope, Verdict};
use crate::{Hazard, Order, Player, Progress};

/// A job that outlasts its lease after a grant that takes nearly its timeout, but not after one that takes half of it.
fn job_with_slow_grant() -> Job {
    let job = draw_job(&mut Rng::new(0, 0), Some(Mistake::CountsFromReply));
    let job = Job { ttl: 10 * SECOND, timeout: 8 * SECOND, steps: 25, pace: 200 * MS, ..job };
    Job { renews: false, logs_renewals: false, is_silent: false, tries_once: true, ..job }
}

fn verdict(job: Job, load: Load) -> Verdict {
    IS_SINGLE_THREADED.set(true);
    let program = Program::of_job(job, 1, Load { jitter: MS, ..load });
    let results = crate::test(&program, &program.options).unwrap();
    results.outcomes[&(Hazard::WorksAfterExpiry, Scope::Program)].verdict
}

#[test]
#[ignore = "slow"]
fn a_slow_grant_is_tested_however_late_the_client_hangs_up() {
    for timeout in sized(vec![8_000], vec![6_500, 7_200, 8_000, 8_800]) {
        for hangs_up_after in [0, 30, 100, 900, 5_000] {
            let caller = Caller { hangs_up_after: hangs_up_after * MS, ..Caller::default() };
            let job = Job { caller, timeout: timeout * MS, ..job_with_slow_grant() };
            assert_eq!(verdict(job, Load::default()), Verdict::Found, "{job:?}");
            let correct = verdict(Job { mistake: None, ..job }, Load::default());
            assert_eq!(correct, Verdict::NotApplicable, "{job:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_slow_grant_is_not_clean_because_the_machine_stalls() {
    let load = Load { stalls_every: Some(SECOND), longest_stall: 300 * MS, ..Load::default() };
    let verdicts = Vec::from_iter((0..sized(10, 100)).map(|seed| {
        let caller = Caller { hangs_up_after: seed % 10 * 20 * MS, ..Caller::default() };
        verdict(Job { caller, ..job_with_slow_grant() }, Load { seed: seed as u64, ..load })
    }));
    let count = |verdict| verdicts.iter().filter(|it| **it == verdict).count();
    assert_eq!(count(Verdict::Clean) + count(Verdict::NotApplicable), 0, "{verdicts:?}");
    assert!(2 * count(Verdict::Found) > verdicts.len(), "{verdicts:?}");
}

/// Leaves out the faults of each run whose reply was to take more than half of the TTL in a search.
struct MissesLongDelays(Program);

impl Player for MissesLongDelays {
    type Error = ();

    fn play(&self, order: &Order, started: &mut dyn FnMut()) -> Result<Log, ()> {
        let mut order = order.clone();
        if let Some(play) = order.play.as_mut().filter(|it| it.longest_reply > Some(5 * SECOND)) {
            play.plan.steps.clear();
        }
        self.0.play(&order, started)
    }

    fn show(&self, _: Progress<'_>) {}
}

#[test]
#[ignore = "slow"]
fn a_delay_whose_run_has_missed_does_not_count_as_rejected() {
    IS_SINGLE_THREADED.set(true);
    let caller = Caller { hangs_up_after: 5 * SECOND, ..Caller::default() };
    let job = Job { caller, ..job_with_slow_grant() };
    let player = MissesLongDelays(Program::of_job(job, 1, Load { jitter: MS, ..Load::default() }));
    let results = crate::test(&player, &player.0.options).unwrap();
    let outcome = &results.outcomes[&(Hazard::WorksAfterExpiry, Scope::Program)];
    assert_eq!(outcome.verdict, Verdict::NotChecked, "{outcome:?}");
}
