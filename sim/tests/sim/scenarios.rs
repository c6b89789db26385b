//! Replays the hand-written traces in `tests/scenarios`: the interleavings of go-redsync #158, and
//! some faults. Each must break exactly the expected properties and have the expected root causes.
//! `docs/internals/root-causes.md` lists the interleavings.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use leasehold_sim::{Cause, Explanation, cause_of, explain};
use leasehold_world::{Property, Trace, replay};
use strum::VariantArray;

const LATE_MESSAGE: [Property; 4] = [
    Property::OrderAtNode,
    Property::NothingReportedAfter,
    Property::TrueCause,
    Property::NoStrayMessage,
];

/// As `LATE_MESSAGE`, and the renewal was sent after the stop.
fn stray_message() -> Vec<Property> {
    [&LATE_MESSAGE[..], &[Property::NoRenewalAfterStop]].concat()
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/scenarios")
}

fn read(name: &str) -> Trace {
    let text = fs::read_to_string(folder().join(name).with_extension("trace")).unwrap();
    text.parse().unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Replays the scenario `name`. Checks that exactly the properties `broken` break, that the note of
/// the last step contains `shown`, and that the errors and lost leases have these `causes`.
fn check(name: &str, broken: &[Property], shown: &str, causes: &[Cause]) {
    let trace = read(name);
    let replayed = replay(&trace).unwrap_or_else(|error| panic!("{name}: {error}"));
    let found: BTreeSet<Property> = replayed.broken.iter().map(|(_, property)| *property).collect();
    assert_eq!(found, broken.iter().copied().collect(), "{name}");
    let last = replayed.frames.last().unwrap();
    assert!(last.line.note.contains(shown), "{name}: {}", last.line.note);
    for (frame, line) in replayed.frames.iter().zip(&trace.steps) {
        assert_eq!(frame.line, *line, "{name}: outdated note");
    }
    let explained = explain(&trace).unwrap();
    let found: Vec<Cause> = explained.iter().map(|explained| explained.cause).collect();
    assert_eq!(found, causes, "{name}");
    assert_eq!(cause_of(&trace), Ok(causes.last().copied()), "{name}");
    for Explanation { step, chain, .. } in &explained {
        assert!(chain.len() > 2, "{name}: {chain:?}");
        assert_eq!(chain.last().unwrap().step, *step, "{name}: {chain:?}");
    }
}

/// Returns the only explanation of the scenario `name`, as lines with step numbers.
fn chain(name: &str) -> Vec<String> {
    let explained = explain(&read(name)).unwrap();
    assert_eq!(explained.len(), 1, "{name}");
    let lines = explained[0].chain.iter().map(|why| format!("{}: {}", why.step, why.sentence));
    lines.collect()
}

#[test]
fn a_renewal_before_the_release_is_fine() {
    check("01-renewal-before-release", &[], "RELEASED", &[]);
}

#[test]
fn a_release_that_overtakes_a_renewal_causes_the_error() {
    let cause = Cause::LateOrRepeatedCommand;
    let shown = "lock already taken";
    check("02-release-overtakes-renewal-in-flight", &LATE_MESSAGE, shown, &[cause]);
}

#[test]
fn a_tick_handled_before_a_simultaneous_cancel_causes_the_error() {
    let cause = Cause::StrayRenewalAfterRelease;
    check("03-tick-wins-tie-with-cancel", &stray_message(), "lock already taken", &[cause]);
}

#[test]
fn a_cancel_handled_before_a_simultaneous_tick_is_fine() {
    check("04-cancel-wins-tie-with-tick", &[], "RELEASED", &[]);
}

#[test]
fn an_old_renewal_finds_the_next_lease_of_the_same_client() {
    let broken = [Property::OrderAtNode, Property::NothingReportedAfter];
    let cause = Cause::OwnNextLease;
    check("05-own-next-lease-is-the-taker", &broken, "lock already taken", &[cause]);
}

/// The renewal task uses the value that the shared lock object holds when it sends.
#[test]
fn a_stale_renewal_task_extends_the_next_lease() {
    check("06-stale-renewer-extends-the-next-lease", &[], "EXTENDED", &[]);
}

#[test]
fn the_error_is_true_if_another_client_took_the_released_lock() {
    let broken =
        [Property::NoRenewalAfterStop, Property::OrderAtNode, Property::NothingReportedAfter];
    let cause = Cause::RealContention;
    check("07-taken-by-another-after-own-release", &broken, "lock already taken", &[cause]);
}

#[test]
fn a_renewal_answered_after_the_release_was_sent_is_reported_too_late() {
    let broken = [Property::NothingReportedAfter];
    check("08-renewal-answered-after-release", &broken, "RELEASED", &[]);
}

#[test]
fn the_right_order_at_one_node_is_not_enough() {
    let cause = Cause::LateOrRepeatedCommand;
    check("09-order-differs-per-node", &LATE_MESSAGE, "lock already taken", &[cause]);
}

#[test]
fn a_renewal_delayed_past_the_next_tick_causes_two_errors() {
    let causes = [Cause::StrayRenewalAfterRelease; 2];
    let name = "10-stalled-renewal-gives-two-messages";
    check("10-stalled-renewal-gives-two-messages", &stray_message(), "already taken", &causes);
    let steps: Vec<usize> =
        explain(&read(name)).unwrap().iter().map(|explained| explained.step).collect();
    assert_eq!(steps, [16, 20]);
}

#[test]
fn a_resent_renewal_causes_the_error_although_the_first_one_succeeded() {
    let cause = Cause::LateOrRepeatedCommand;
    let shown = "lock already taken";
    check("11-repeated-by-the-library-after-release", &LATE_MESSAGE, shown, &[cause]);
}

#[test]
fn an_expired_key_causes_the_error_although_nobody_took_the_lock() {
    let cause = Cause::ExpiredNobodyHolds;
    check("12-key-expired-first", &[Property::TrueCause], "lock already taken", &[cause]);
}

#[test]
fn an_expired_key_may_have_been_taken_by_another_client() {
    let cause = Cause::TakenByAnother;
    check("12-key-expired-and-another-took-it", &[], "lock already taken", &[cause]);
}

const TWO_HOLDERS: [Property; 2] = [Property::WindowExclusion, Property::ValidityBacked];

#[test]
fn a_node_that_restarts_without_data_allows_two_holders() {
    let cause = Cause::NodeLostState;
    check("13-restart-while-held", &TWO_HOLDERS, "lock already taken", &[cause]);
}

/// A node that evicts a key has lost data. The only such fault of the model is a crash. With a
/// pool, no messages under way and an immediate restart, clients cannot tell the difference.
#[test]
fn a_node_that_evicts_the_key_allows_two_holders() {
    let cause = Cause::NodeLostState;
    check("13-eviction-while-held", &TWO_HOLDERS, "LOST: taken", &[cause]);
}

/// To its clients, the failover to a replica without the key looks like a crash with an immediate
/// restart without data. The model doesn't cover older keys that the replica may still have.
#[test]
fn a_failover_to_a_replica_without_the_key_allows_two_holders() {
    let cause = Cause::NodeLostState;
    check("13-failover-while-held", &TWO_HOLDERS, "lock already taken", &[cause]);
}

#[test]
fn a_network_error_is_not_reported_as_taken() {
    check("14-network-error-is-not-taken", &[], "renewal failed", &[]);
}

#[test]
fn a_client_is_denied_by_its_own_earlier_value() {
    check("15-denied-by-own-corpse", &[], "DENIED: taken", &[]);
}

#[test]
fn a_late_set_leaves_an_orphan() {
    let broken = [Property::NoOrphan, Property::NoLeftover];
    check("16-late-set-after-clean-up", &broken, "RELEASED", &[]);
}

#[test]
fn a_late_touch_or_set_restores_a_released_key() {
    let broken = [
        Property::NoRenewalAfterStop,
        Property::OrderAtNode,
        Property::NothingReportedAfter,
        Property::NoZombie,
        Property::NoLeftover,
    ];
    check("17-renewal-brings-released-lock-back", &broken, "EXTENDED", &[]);
}

#[test]
fn touch_or_set_hides_that_another_client_held_the_lock() {
    check("17-renewal-hides-a-holder-in-between", &[Property::Continuity], "EXTENDED", &[]);
}

/// The answer to a renewal of one lease overwrites `until` of the next, because they share a lock
/// object.
#[test]
fn an_older_until_is_written_into_the_next_lease() {
    let broken = [Property::NothingReportedAfter];
    let shown = "EXTENDED, valid until 8";
    check("18-older-until-is-written-into-the-next-lease", &broken, shown, &[]);
    let trace = read("18-older-until-is-written-into-the-next-lease");
    assert!(trace.steps[15].note.contains("ACQUIRED, valid until 9"));
}

/// Two tasks that share a lock object share its value, so comparing it is useless. The model uses
/// two clients and a release that doesn't compare.
#[test]
fn a_shared_lock_object_deletes_the_lease_of_the_other_task() {
    let broken = [Property::ValidityBacked, Property::OwnKeysOnly, Property::TrueCause];
    let cause = Cause::DeletedByAnother;
    check("19-shared-object-deletes-the-others-lease", &broken, "lock already taken", &[cause]);
}

#[test]
fn a_node_whose_clock_runs_ahead_drops_the_key_early() {
    let broken = [Property::ValidityBacked, Property::TrueCause];
    check("node-clock-runs-ahead", &broken, "lock already taken", &[Cause::NodeClockAhead]);
}

#[test]
fn a_stray_runs_after_the_release_unless_its_connection_is_killed() {
    check(
        "reset-stray-without-kill",
        &[Property::NoOrphan],
        "SET of c0/1 from an abandoned connection",
        &[],
    );
    check("reset-stray-with-kill", &[], "reply to release: key does not exist", &[]);
}

#[test]
fn a_client_paused_past_its_lease_reports_the_loss_first() {
    let cause = Cause::ExpiredNobodyHolds;
    check("pause-past-ttl-of-holder", &[], "LOST: expired", &[cause]);
}

#[test]
fn the_cause_says_if_another_client_took_the_lock_during_a_pause() {
    check("loss-taken-while-paused", &[], "LOST: expired", &[Cause::TakenByAnother]);
}

#[test]
fn a_lease_whose_renewal_is_not_answered_expires() {
    check("loss-renewal-unanswered", &[], "LOST: expired", &[Cause::LateOrRepeatedCommand]);
}

#[test]
fn a_lease_whose_node_is_down_expires() {
    check("loss-node-down", &[], "LOST: expired", &[Cause::LateOrRepeatedCommand]);
    check("loss-node-lost-its-state", &[], "LOST: expired", &[Cause::NodeLostState]);
}

#[test]
fn the_explanation_of_issue_158_has_the_stop_the_release_and_the_renewal() {
    let wanted = [
        "6: c0 has finished its work under c0/1",
        "9: c0 sends the renewal of c0/1",
        "10: n0 runs the release of c0/1",
        "12: n0 runs the renewal sent in step 9: the key is missing",
        "13: c0 reports \"lock already taken\"",
    ];
    assert_eq!(chain("03-tick-wins-tie-with-cancel"), wanted);
}

#[test]
fn the_explanation_of_a_fast_clock_measures_it() {
    let chain = chain("node-clock-runs-ahead");
    let wanted = "10: c0/1 expires at n0: since step 2 its clock has advanced by 6, c0's by 5";
    assert!(chain.contains(&wanted.to_owned()), "{chain:?}");
}

#[test]
fn the_explanation_of_an_expired_lease_has_the_pause() {
    let wanted = [
        "3: c0 reports that it holds c0/1",
        "4: c0 is paused",
        "10: the validity of c0/1 ends",
        "12: c0 resumes",
        "13: c0 reports that c0/1 is lost: expired; it has sent no renewal since",
    ];
    assert_eq!(chain("pause-past-ttl-of-holder"), wanted);
}

fn scenarios() -> Vec<String> {
    let mut names: Vec<String> = (fs::read_dir(folder()).unwrap())
        .map(|entry| entry.unwrap().path().file_stem().unwrap().to_string_lossy().into_owned())
        .collect();
    names.sort();
    names
}

#[test]
fn every_scenario_is_tested() {
    let source = include_str!("scenarios.rs");
    for name in scenarios() {
        assert!(source.contains(&format!("\"{name}\"")), "{name}");
    }
}

#[test]
fn every_interleaving_has_a_scenario_and_every_cause_occurs() {
    let names = scenarios();
    for number in 1..=19 {
        let prefix = format!("{number:02}-");
        assert!(names.iter().any(|name| name.starts_with(&prefix)), "{number}");
    }
    let shown: BTreeSet<Cause> = names
        .iter()
        .flat_map(|name| explain(&read(name)).unwrap())
        .map(|explained| explained.cause)
        .collect();
    assert_eq!(shown, Cause::VARIANTS.iter().copied().collect());
}

/// The page lists every cause, and every numbered scenario with its causes.
#[test]
fn docs_causes_md_is_complete() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/internals/root-causes.md");
    let page = fs::read_to_string(page).unwrap();
    for &cause in Cause::VARIANTS {
        assert!(page.contains(&format!("| `{}` |", cause.failure().id())), "{cause:?}");
    }
    for name in scenarios().into_iter().filter(|name| name.starts_with(char::is_numeric)) {
        let row = page.lines().find(|line| line.contains(&format!("/{name}.trace)")));
        let row = row.unwrap_or_else(|| panic!("{name} is not on the page"));
        let causes: BTreeSet<Cause> =
            explain(&read(&name)).unwrap().into_iter().map(|explained| explained.cause).collect();
        for &cause in Cause::VARIANTS {
            assert_eq!(
                row.contains(cause.failure().id()),
                causes.contains(&cause),
                "{name}: {cause:?}"
            );
        }
        assert_eq!(row.contains("no message"), causes.is_empty(), "{name}");
    }
}
