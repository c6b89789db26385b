//! Short trials of this library and other lock libraries under the same faults.
//!
//! Only the results of this library are asserted. A library whose tools are missing is skipped, or
//! with
//! `REQUIRE_ALL=1` an error.

use std::collections::BTreeSet;

use leasehold_reports::libraries::{Faults, Library, Options, compare_libraries};
use leasehold_tests::{done, lengthening, library_paths};
use strum::VariantArray;

use crate::program::program;

fn options(libraries: Vec<Library>, trial_ms: u64) -> Options {
    let ours = vec![program().into(), "library-worker".into()];
    let all_required = std::env::var("REQUIRE_ALL").is_ok_and(|all| all == "1");
    Options { ours, paths: library_paths(), trial_ms, seed: 158, libraries, all_required }
}

fn other_libraries() -> Vec<Library> {
    Library::VARIANTS.iter().copied().filter(|library| !library.is_leasehold()).collect()
}

#[test]
#[ignore = "needs other programs"]
fn a_missing_library_is_skipped_unless_all_are_required() {
    let mut options = options(other_libraries(), 1);
    options.paths.interop = "/nowhere".into();
    options.all_required = false;
    let comparison = done(compare_libraries(&options, &mut |_| ()));
    assert_eq!((comparison.trials.len(), comparison.skipped.len()), (0, 4));
    let (library, reason) = &comparison.skipped[2];
    assert_eq!((*library, reason.as_str()), (Library::Rslock, "/nowhere/rslock is missing"));
    options.all_required = true;
    let error = compare_libraries(&options, &mut |_| ()).unwrap_err().to_string();
    assert_eq!(error, "go-redsync 4.16.0 is not available: /nowhere/go-redsync is missing");
}

#[test]
#[ignore = "needs other programs"]
fn this_library_is_correct_under_all_faults() {
    let mut exercised = BTreeSet::new();
    lengthening(3_500, |trial_ms| {
        let options = options(vec![Library::Leasehold, Library::LeaseholdUnguarded], trial_ms);
        let comparison = done(compare_libraries(&options, &mut |_| ()));
        assert_eq!(comparison.trials.len(), 8);
        for trial in &comparison.trials {
            eprintln!("{trial:?}");
            let counts = trial.counts;
            assert_eq!(trial.blind_spots.len(), usize::from(counts.renewals == 0));
            let wrong = [counts.strays, counts.zombies, counts.orphans, counts.ended_badly];
            assert_eq!((wrong, counts.false_taken), ([0; 4], 0));
            if trial.library == Library::Leasehold {
                assert_eq!(counts.overlaps, 0);
            }
            let kinds = trial.injected.values().filter(|count| **count > 0).count();
            let has_faults = kinds > usize::from(trial.faults == Faults::Mixed);
            if counts.acquired > 0 && counts.renewals > 0 && has_faults {
                exercised.insert((trial.library, trial.workload, trial.faults));
            }
        }
        exercised.len() == comparison.trials.len()
    });
}

/// With this TTL, go-redsync gives a server 10 ms to answer, so on a busy machine most tries fail.
#[test]
#[ignore = "needs other programs"]
fn other_libraries_run_the_same_trials_nightly() {
    for library in other_libraries() {
        let mut without_lease = library.trials().to_vec();
        without_lease.retain(|(_, faults)| *faults == Faults::Delays);
        lengthening(400, |trial_ms| {
            let options = options(vec![library], trial_ms);
            let comparison = done(compare_libraries(&options, &mut |trial| eprintln!("{trial}")));
            if let [(_, reason)] = &comparison.skipped[..] {
                leasehold_tests::skip(&format!("{}: {reason}", library.name()));
                return true;
            }
            for trial in comparison.trials.iter().filter(|trial| trial.counts.acquired > 0) {
                without_lease.retain(|kind| *kind != (trial.workload, trial.faults));
            }
            without_lease.is_empty()
        });
    }
}

#[test]
#[ignore = "needs other programs"]
fn a_program_that_starts_slowly_still_meets_the_faults() {
    lengthening(200, |trial_ms| {
        let mut options = options(vec![Library::LeaseholdUnguarded], trial_ms);
        // Longer than the trial, which takes twice its time because it has restarts.
        let script = format!("sleep {}; exec \"$0\" \"$@\"", 2 * trial_ms / 1_000 + 1);
        options.ours.splice(0..0, ["sh", "-c", &script].map(Into::into));
        let trial = done(compare_libraries(&options, &mut |_| ())).trials.remove(0);
        assert!(trial.injected.values().any(|count| *count > 0), "{trial:?}");
        trial.counts.acquired > 0
    });
}
