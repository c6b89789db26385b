//! Short trials of this library and other lock libraries under the same faults.
//!
//! Only the results of this library are asserted. A library whose tools are missing is skipped, or
//! with
//! `REQUIRE_ALL=1` an error.

use leasehold_rig::libraries::{Faults, Library, Options, Workload, compare_libraries};
use leasehold_tests::{binary, done, library_paths};

fn options(libraries: Vec<Library>, trial_ms: u64) -> Options {
    let paths = library_paths(vec![binary().into(), "worker".into(), "library".into()]);
    let all_required = std::env::var("REQUIRE_ALL").is_ok_and(|all| all == "1");
    Options { paths, trial_ms, seed: 158, libraries, all_required }
}

fn other_libraries() -> Vec<Library> {
    Library::ALL.into_iter().filter(|library| !library.is_leasehold()).collect()
}

#[test]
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
fn this_library_is_correct_under_all_faults() {
    let options = options(vec![Library::Leasehold, Library::LeaseholdUnguarded], 3_500);
    let comparison = done(compare_libraries(&options, &mut |trial| eprintln!("{trial}")));
    assert_eq!(comparison.trials.len(), 8);
    for trial in &comparison.trials {
        let counts = trial.counts;
        assert!(counts.acquired > 0, "{trial:?}");
        assert!(trial.blind_spots.is_empty(), "{trial:?}");
        let wrong = [counts.strays, counts.zombies, counts.orphans, counts.ended_badly];
        assert_eq!((wrong, counts.false_taken), ([0; 4], 0), "{trial:?}");
        if trial.library == Library::Leasehold {
            assert_eq!(counts.overlaps, 0, "{trial:?}");
        }
        if trial.workload == Workload::Renew {
            assert!(counts.renewals > 0, "{trial:?}");
        }
        let kinds = trial.injected.values().filter(|count| **count > 0).count();
        assert!(kinds > 0, "{trial:?}");
        assert!(trial.faults != Faults::Mixed || kinds > 1, "{trial:?}");
    }
}

#[test]
fn other_libraries_run_the_same_trials() {
    let options = options(other_libraries(), 400);
    let comparison = done(compare_libraries(&options, &mut |trial| eprintln!("{trial}")));
    for (library, reason) in &comparison.skipped {
        leasehold_tests::skip(&format!("{}: {reason}", library.name()));
    }
    for trial in comparison.trials.iter().filter(|trial| trial.faults == Faults::Delays) {
        assert!(trial.counts.acquired > 0, "{trial:?}");
    }
}
