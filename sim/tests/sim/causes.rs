//! Checks that every "lock already taken" error and every lost lease has exactly one root cause,
//! that a replay finds the same cause as the run, and that the explanation is complete.

use leasehold_protocol::{Mutant, Transport};
use leasehold_sim::{
    Cause, Counter, Explanation, Fault, Options, Plan, Profile, ReportKind, cause_of, explain,
    record, record_plan,
};
use leasehold_world::{Lifecycle, Trace};
use strum::VariantArray;

use crate::every_option;

/// Checks what must hold for any explanation.
fn check_explanation(explained: &Explanation, trace: &Trace) {
    let chain = &explained.chain;
    let at = |step: usize| trace.steps[step - 1].step.as_str();
    assert_eq!(chain.last().map(|reason| reason.step), Some(explained.step), "{explained:?}");
    assert!(chain.windows(2).all(|pair| pair[0].step < pair[1].step), "{explained:?}");
    assert!(chain.iter().all(|reason| !reason.sentence.is_empty()), "{explained:?}");
    let has = |verb: &str| chain.iter().any(|reason| at(reason.step).starts_with(verb));
    let says = |words: &str| chain.iter().any(|reason| reason.sentence.contains(words));
    let expired = explained.reported == ReportKind::LostExpired;
    assert!(expired || says("runs the renewal") || says("runs the stray renewal"), "{explained:?}");
    match explained.cause {
        Cause::StrayRenewalAfterRelease | Cause::OwnNextLease => {
            assert!(has("stop") && says("runs the release"), "{explained:?}");
        }
        Cause::TakenByAnother if expired => assert!(says("reports that it holds"), "{explained:?}"),
        Cause::TakenByAnother => {
            assert!(says("expires at") && says("the key holds"), "{explained:?}");
        }
        Cause::ExpiredNobodyHolds if expired => {
            assert!(has("pause") || says("no renewal"), "{explained:?}");
        }
        Cause::ExpiredNobodyHolds | Cause::NodeClockAhead => {
            assert!(says("expires at"), "{explained:?}");
        }
        Cause::NodeLostState => assert!(has("crash") || has("amnesia"), "{explained:?}"),
        Cause::LateOrRepeatedCommand => assert!(chain.len() > 1, "{explained:?}"),
        Cause::RealContention => assert!(says("the key holds"), "{explained:?}"),
        Cause::DeletedByAnother => assert!(says("deletes"), "{explained:?}"),
    }
}

#[test]
#[ignore = "slow"]
fn a_replay_finds_the_same_causes_as_the_run() {
    let (mut errors, mut losses) = ([0; Cause::VARIANTS.len()], [0; Cause::VARIANTS.len()]);
    for options in every_option() {
        // Only `joined` reports losses, and few of them have the cause `TakenByAnother`.
        let seeds = if options.lifecycle == Lifecycle::Joined { 1_000 } else { 150 };
        for seed in 0..seeds {
            let (outcome, trace) = record_plan(&Plan::from_seed(seed, &options));
            let all = explain(&trace).unwrap();
            for explained in &all {
                check_explanation(explained, &trace);
                let of = if explained.reported.is_loss() { &mut losses } else { &mut errors };
                of[explained.cause as usize] += 1;
            }
            assert_eq!(cause_of(&trace), Ok(all.last().map(|explained| explained.cause)));
            let stats = &outcome.stats;
            for &cause in Cause::VARIANTS {
                let with = |loss: bool| {
                    let same = |explained: &&Explanation| {
                        (explained.reported.is_loss(), explained.cause) == (loss, cause)
                    };
                    all.iter().filter(same).count() as u64
                };
                assert_eq!(
                    stats.already_taken.of(cause),
                    with(false),
                    "seed {seed} of {options:?}"
                );
                assert_eq!(stats.lost.of(cause), with(true), "seed {seed} of {options:?}");
            }
        }
    }
    for cause in [
        Cause::StrayRenewalAfterRelease,
        Cause::TakenByAnother,
        Cause::ExpiredNobodyHolds,
        Cause::LateOrRepeatedCommand,
        Cause::RealContention,
    ] {
        assert!(errors[cause as usize] > 0, "{cause:?}");
    }
    for cause in [Cause::TakenByAnother, Cause::ExpiredNobodyHolds, Cause::LateOrRepeatedCommand] {
        assert!(losses[cause as usize] > 0, "{cause:?}");
    }
}

/// Runs seeds until one has the cause `cause`.
fn found(cause: Cause, options: &Options) -> bool {
    (0..2_000).any(|seed| {
        let (outcome, trace) = record(seed, options);
        let met = outcome.stats.already_taken.of(cause) > 0;
        if met {
            // A trace ends with the first broken property, which may be before the error.
            let all = explain(&trace).unwrap();
            all.iter().for_each(|explained| check_explanation(explained, &trace));
        }
        met
    })
}

#[test]
#[ignore = "slow"]
fn causes_that_violate_an_assumption_are_found() {
    let under = |fault: Fault| Options {
        lifecycle: Lifecycle::Detached,
        profile: Profile::Only(fault),
        ..Options::default()
    };
    let pooled = Options { transport: Transport::Pooled, ..under(Fault::Overlap) };
    let any_value = Options { mutant: Some(Mutant::ReleaseAnyValue), ..under(Fault::Delay) };
    assert!(found(Cause::NodeLostState, &under(Fault::Amnesia)));
    assert!(found(Cause::OwnNextLease, &pooled));
    assert!(found(Cause::DeletedByAnother, &any_value));
    assert!(found(Cause::NodeClockAhead, &under(Fault::Jump)));
}

#[test]
#[ignore = "slow"]
fn every_error_and_every_lost_lease_has_one_cause() {
    for options in every_option() {
        for seed in 0..100 {
            let stats = record(seed, &options).0.stats;
            let reports_of =
                |wanted: &[ReportKind]| wanted.iter().map(|&it| stats.reports.of(it)).sum::<u64>();
            let sum = |causes: &Counter<Cause>| causes.iter().map(|(_, it)| it.times).sum::<u64>();
            assert_eq!(sum(&stats.already_taken), reports_of(&[ReportKind::AlreadyTaken]));
            let losses = [ReportKind::LostExpired, ReportKind::LostGone, ReportKind::LostTaken];
            assert_eq!(sum(&stats.lost), reports_of(&losses));
            let mut causes = stats.already_taken.iter().chain(stats.lost.iter());
            assert!(causes.all(|(_, count)| count.first_seed == seed));
        }
    }
}
