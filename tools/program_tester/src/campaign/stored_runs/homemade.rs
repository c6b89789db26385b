//! What `test` must say about the home-made locks that `tests/card/store_runs.py` records. Unlike the texts, these
//! expectations do not change with `UPDATE_EXPECT=1`.

use std::collections::BTreeSet;

use super::{Judged, TESTS};
use crate::results::Outcome;
use crate::{Hazard, Headline, Verdict};

/// The stored test of `homemade_lock` with these arguments.
fn stored(arguments: &str) -> &'static Judged {
    let name = format!("{}.json.gz", arguments.replace(' ', "-"));
    TESTS.iter().find(|test| test.path.ends_with(&name)).expect("run .ci/store-runs")
}

fn outcome(test: &Judged, hazard: Hazard) -> &Outcome {
    test.results.outcomes.iter().find(|((other, _), _)| *other == hazard).unwrap().1
}

#[test]
fn an_expression_that_matches_no_work_fails_the_test() {
    let test = stored("steps=8");
    let reason = &outcome(test, Hazard::FailsOpen).reason;
    let expected = "--work matches no line of the output, such as \"charging";
    assert!(reason.starts_with(expected), "{reason}");
    assert_eq!(test.headline, Headline::Failed);
}

#[test]
fn stuck_locks_and_a_job_that_fails_at_its_release_are_warnings() {
    let test = stored("ttl=10800000 raises two_keys leaves_first tries_once steps=5");
    let found = test.results.outcomes.iter().filter(|(_, it)| it.verdict == Verdict::Found);
    let found: BTreeSet<Hazard> = found.map(|((hazard, _), _)| *hazard).collect();
    assert_eq!(found, [Hazard::CrashBlocksLock, Hazard::KeyLeft, Hazard::ReleaseFailsJob].into());
    let reason = &outcome(test, Hazard::CrashBlocksLock).reason;
    assert!(reason.contains("stays blocked for 3h"), "{reason}");
    assert_eq!(test.headline, Headline::PartlyChecked);
}

#[test]
fn lines_after_a_lease_that_has_protected_a_read_are_no_work() {
    let test = stored("reads releases_first no_renewal steps=15");
    assert_eq!(outcome(test, Hazard::TwoHolders).verdict, Verdict::NotChecked);
    assert_eq!(test.headline, Headline::PartlyChecked);
}

#[test]
fn a_job_that_outlasts_an_unknown_lease_has_two_holders() {
    let test = stored("serves zset no_renewal deaf steps=32");
    let finding = outcome(test, Hazard::TwoHolders).finding.as_ref().unwrap();
    assert!(finding.plan.steps.is_empty(), "it needs no fault");
    assert_eq!(test.headline, Headline::Failed);
}
