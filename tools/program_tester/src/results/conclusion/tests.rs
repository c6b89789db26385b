//! Each line of the rule, and the order among them.

use super::*;
use crate::results::{Coverage, Explored, Finding, Refusal};
use crate::{Plan, Timeline};
use Headline::{Failed, Inconclusive, Interrupted, NothingChecked, PartlyChecked, Passed};

fn seen(hazard: Hazard, count: usize) -> (Hazard, Outcome) {
    let finding = Finding {
        play: None,
        lock: 0,
        plan: Plan::default(),
        text: String::new(),
        timeline: Timeline::default(),
        remedy: String::new(),
        severity: hazard.severity(),
        is_allowed: false,
        form: crate::Form::Usual,
    };
    (hazard, Outcome::seen(finding, count, 4))
}

fn unchecked(hazard: Hazard) -> (Hazard, Outcome) {
    (hazard, Outcome::not_checked("", ""))
}

/// Of a program in which one hazard is clean, beside these.
fn results(outcomes: impl IntoIterator<Item = (Hazard, Outcome)>) -> Results {
    let mut results = Results::default();
    results.add([(Hazard::NeedsScriptCache, Outcome::clean())].into_iter().chain(outcomes));
    results
}

fn headline(results: &Results) -> Headline {
    under(Policy::default(), results)
}

fn under(policy: Policy<'_>, results: &Results) -> Headline {
    Conclusion::of(results, policy, None).headline
}

fn allowing(text: &str, results: &Results) -> Headline {
    under(Policy { allowed: &[text.parse().unwrap()], ..Policy::default() }, results)
}

fn requiring(required: Required, results: &Results) -> Headline {
    under(Policy { required: &[required], ..Policy::default() }, results)
}

#[test]
fn the_worst_headline_comes_first() {
    let all = [Failed, NothingChecked, Inconclusive, Interrupted, PartlyChecked, Passed];
    assert!(all.is_sorted());
}

#[test]
fn a_test_that_has_decided_nothing_does_not_pass() {
    let mut nothing = Results::default();
    assert_eq!(headline(&nothing), NothingChecked);
    nothing.add([unchecked(Hazard::NoTtl), (Hazard::KeyLeft, Outcome::not_applicable(""))]);
    assert_eq!(headline(&nothing), NothingChecked);
    let refused = |outcomes| Results { refusal: Some(Refusal::NoLock), ..results(outcomes) };
    assert_eq!(headline(&refused(None)), NothingChecked);
    assert_eq!(headline(&refused(Some(seen(Hazard::KeyLeft, 2)))), Failed);
}

#[test]
fn an_error_fails_unless_it_is_allowed_and_a_warning_does_not() {
    let found = results([seen(Hazard::NoTtl, 2)]);
    assert_eq!(headline(&found), Failed);
    assert_eq!(allowing("no_ttl", &found), Passed);
    assert_eq!(allowing("no_ttl@other:*", &found), Failed);
    assert_eq!(allowing("fails_open", &found), Failed);
    assert_eq!(headline(&results([seen(Hazard::KeyLeft, 2)])), Passed);
}

#[test]
fn an_allowance_at_one_lock_does_not_hide_another() {
    let (hazard, mut allowed) = seen(Hazard::NoTtl, 2);
    allowed.finding.as_mut().unwrap().is_allowed = true;
    assert_eq!(headline(&results([(hazard, allowed.clone())])), Passed);
    assert_eq!(headline(&results([(hazard, allowed), seen(hazard, 2)])), Failed);
}

#[test]
fn a_required_hazard_must_be_checked() {
    let gap = results([unchecked(Hazard::NoTtl)]);
    assert_eq!(headline(&gap), Passed);
    assert_eq!(requiring(Required::One(Hazard::NoTtl), &gap), Failed);
    assert_eq!(requiring(Required::One(Hazard::KeyLeft), &gap), Passed);
    assert_eq!(requiring(Required::All, &gap), Failed);
    assert_eq!(under(Policy { plans: 2, ..Policy::default() }, &gap), Failed);
    let impossible = results([(Hazard::NoTtl, Outcome::out_of_reach(""))]);
    assert_eq!(requiring(Required::All, &impossible), Passed);
    assert_eq!(requiring(Required::One(Hazard::NoTtl), &impossible), Failed);
    let misfit = Outcome { is_due_to_work_regex: true, ..Outcome::not_checked("", "") };
    let misfit = results([(Hazard::NoTtl, misfit)]);
    assert_eq!((headline(&misfit), allowing("no_ttl", &misfit)), (Failed, Passed));
}

#[test]
fn an_open_test_does_not_pass_but_an_error_stands() {
    let once = results([seen(Hazard::NoTtl, 1)]);
    assert_eq!((headline(&once), allowing("no_ttl", &once)), (Inconclusive, Passed));
    let explored = Some(Explored { stalled: 1, ..Explored::default() });
    assert_eq!(headline(&Results { explored, ..results([]) }), Inconclusive);
    assert_eq!(headline(&Results { is_interrupted: true, ..once }), Interrupted);
    let found = results([seen(Hazard::NoTtl, 2)]);
    assert_eq!(headline(&Results { is_interrupted: true, ..found }), Failed);
}

#[test]
fn a_blind_spot_is_no_plain_pass() {
    for hazard in [Hazard::TwoHolders, Hazard::WorksAfterPause, Hazard::FailsOpen] {
        let gap = results([unchecked(hazard)]);
        assert_eq!(headline(&gap), PartlyChecked, "{hazard}");
        // The user's check takes their place.
        assert_eq!(headline(&Results { coverage: Some(Coverage::default()), ..gap }), Passed);
    }
    let check = results([unchecked(Hazard::VerifyFailed)]);
    assert_eq!(headline(&Results { coverage: Some(Coverage::default()), ..check }), PartlyChecked);
    let doubt = results([(Hazard::KeyLeft, Outcome::doubt("", ""))]);
    assert_eq!((headline(&doubt), allowing("key_left", &doubt)), (PartlyChecked, Passed));
}

#[test]
fn a_check_that_is_clean_but_in_doubt_changes_only_the_headline() {
    let doubt =
        results([(Hazard::VerifyFailed, Outcome { is_in_doubt: true, ..Outcome::clean() })]);
    assert_eq!(requiring(Required::One(Hazard::VerifyFailed), &doubt), PartlyChecked);
}

#[test]
fn a_description_can_only_make_it_worse() {
    let with =
        |results, compared| Conclusion::of(results, Policy::default(), Some(compared)).headline;
    let (clean, found, nothing) =
        (results([]), results([seen(Hazard::NoTtl, 2)]), Results::default());
    for compared in [Failed, Inconclusive, PartlyChecked, Passed] {
        assert_eq!(
            [&clean, &found, &nothing].map(|it| with(it, compared)),
            [compared, Failed, NothingChecked]
        );
    }
}
