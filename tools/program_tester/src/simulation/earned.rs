//! What it takes for "Passed", and the faults that the user claims to survive.

use super::Program;
use super::tests::{CORRECT, EARLY_READ, Tested};
use crate::log::{MS, SECOND};
use crate::results::{Refusal, Verdict};
use crate::{Conclusion, Disturbance, Hazard, Headline, Policy, Results};

impl Program {
    pub(super) fn surviving(self, disturbance: Disturbance) -> Program {
        self.with(|program| program.options.harness.disturbances = vec![disturbance])
    }

    pub(super) fn charging_once(self) -> Program {
        self.with(|program| program.verify = |data, _| data.get("charges") == Some(&1))
    }
}

impl Tested {
    /// Faults are not simulated, so only the user's checks count.
    pub(super) fn headline(&self) -> Headline {
        let mut outcomes = self.results.outcomes.clone();
        outcomes.retain(|(hazard, _), _| hazard.is_users_check());
        Conclusion::of(&Results { outcomes, ..self.results.clone() }, Policy::default(), None)
            .headline
    }

    #[track_caller]
    pub(super) fn has_passed(&self) {
        assert_eq!(self.is(Verdict::Clean, "").headline(), Headline::Passed, "{:?}", self.check());
    }

    /// The check is clean, so that `--require` is content, but the headline is not.
    #[track_caller]
    pub(super) fn is_in_doubt(&self, reason: &str) {
        assert_eq!(self.is(Verdict::Clean, reason).headline(), Headline::PartlyChecked);
    }
}

#[test]
fn a_pass_needs_a_control_in_which_the_check_fails() {
    let tested = Program::new(CORRECT).test("correct");
    tested.has_run("control, lockstep", &["check fails"]).has_passed();
    let weak = || Program::new(CORRECT).with(|program| program.verify = |_, _| true);
    weak().test("weak_check").is_in_doubt("--verify also passed when the lock let every copy in");
    let plan = Program::new(EARLY_READ).test("early_read").plan();
    weak().replaying(plan).test("weak_replay").is_in_doubt("also passed");
    Program::new("load, db for update, db load, db store, db commit")
        .test("no_lock")
        .is_in_doubt("no lock was recognised");
}

#[test]
fn a_control_whose_runs_are_all_void_is_not_said_to_have_passed() {
    // The second holder never ends.
    let script = "lock, if crowded sleep 999000, load, store, unlock";
    Program::new(script).test("void_control").is_in_doubt("no control run counted");
}

#[test]
fn a_second_guard_needs_a_lost_key_in_place_of_the_control() {
    let fenced = || Program::new("lock, db for update, db load, db store, db commit, unlock");
    fenced().test("second_guard").is_in_doubt("also passed");
    fenced().losing_lock().test("fenced").has_passed();
}

#[test]
fn a_failed_check_that_is_no_finding_is_no_pass() {
    for (name, waiter) in [
        ("gives_up", "try 8, if denied exit 0, load, store, unlock"),
        ("records_denial", "try 8, if denied db note, if denied exit 0, db load, db store, unlock"),
    ] {
        Program::new(waiter).test(name).is_in_doubt("a waiter had given up");
    }
}

#[test]
fn a_waiter_that_falls_back_or_breaks_the_lock_is_found() {
    let falls_back = "try 8, if denied store, if denied exit 0, load, store, unlock";
    Program::new(falls_back).test("falls_back").is(Verdict::Found, "");
    let breaks = "try 8, if denied break, if denied lock, load, store, unlock";
    let tested = Program::new(breaks).test("breaks_lock");
    assert!(tested.check().finding.as_ref().unwrap().remedy.contains("Do not delete"));
}

#[test]
fn a_waiter_is_outlasted_again_only_where_it_could_do_harm() {
    let long_holds = |mut program: Program| {
        program.verify = |_, _| true;
        crate::test(&program, &program.options).unwrap();
        let runs = program.runs.into_inner().unwrap();
        let long = runs
            .iter()
            .filter_map(|(order, _)| order.schedule())
            .filter(|it| it.outlasts_waiters() && it.rules.len() == 1);
        Vec::from_iter(long.map(|it| it.call().unwrap().request.clone()))
    };
    let looks =
        "try 8, if denied db load, if denied exit 0, db look, db load, db note, db store, unlock";
    assert_eq!(
        long_holds(Program::new(looks)),
        ["SET NX lock:job", "update count", "script lock:job"]
    );
    let leaves = "try 8, if denied exit 0, db load, sleep 120, db store, unlock";
    let with_heartbeat = Program::new(leaves).served().with(|it| it.heartbeat = Some("db note"));
    assert_eq!(long_holds(with_heartbeat.with(|it| it.options.patience = 5 * SECOND)).len(), 1);
}

#[test]
fn a_waiter_that_writes_only_while_the_holder_is_at_work_is_found() {
    let falls_back = "try 8, if denied flag get, if denied if unset exit 0, if denied db load, if denied db store, \
                      if denied exit 7, flag set, db look, db load, db store, unlock";
    let program = Program::new(falls_back)
        .with(|it| it.verify = |data, exits| !exits.contains(&7) || data.get("count") == Some(&2));
    program.test("falls_back_sometimes").is(Verdict::Found, "");
}

#[test]
fn faults_skip_the_wait_only_for_a_copy_that_has_tried_for_all_of_it() {
    let outwaits = |script| {
        let program = Program::new(script);
        crate::test(&program, &program.options).unwrap().profile.locks[0].outwaits_patience
    };
    assert!(outwaits(CORRECT));
    assert!(!outwaits(
        "try 3, if denied sleep 1500, if denied try 1, if denied sleep 900, load, store, unlock"
    ));
}

#[test]
#[ignore = "slow"]
fn the_variants_of_a_hold_that_outlasts_a_timeout_are_tried_only_once() {
    let program = Program::new(
        "timeout 300, lock, load, store, unlock, repeat 99 db look, sleep 90, db look, sleep 90, db look, sleep 90, db note",
    );
    let results = crate::test(&program, &program.options).unwrap();
    let runs = program.runs.into_inner().unwrap();
    let holds = |request| {
        runs.iter()
            .filter(|(order, _)| {
                order.schedule().is_some_and(|it| it.to_string().starts_with(request))
            })
            .count()
    };
    assert_eq!(["hold \"SET NX", "hold the reply to \"script"].map(holds), [4, 1]);
    Tested { results, runs: String::new() }.is(Verdict::NotChecked, "outlasted a timeout");
}

#[test]
fn a_race_between_the_threads_of_one_copy_is_no_timeout() {
    let program = |script| Program::new(script).with(|it| it.verify = |_, exits| exits == [0, 0]);
    // Both fail the check also without a second copy. The first has not waited for its held renewal.
    program("lock, load, & renew, sleep 100, unlock, join")
        .test("own_renewer")
        .is(Verdict::Found, "");
    let slow = program("load, deadline 150, sleep 200, lock, unlock").test("slow_request");
    assert!(slow.check().finding.is_none() && slow.headline() == Headline::PartlyChecked);
}

#[test]
fn copies_that_wait_for_each_others_locks_are_a_deadlock() {
    let [one, other] = [
        "key lock:a, lock, key lock:b, lock, load, store, unlock, key lock:a, unlock",
        "key lock:b, lock, key lock:a, lock, load, store, unlock, key lock:b, unlock",
    ];
    let deadlock = |tested: &Tested| tested.outcome(Hazard::LockOrderDeadlock).verdict;
    let tested = Program::new(one).beside(other).test("deadlock");
    assert_eq!((deadlock(&tested), tested.headline()), (Verdict::Found, Headline::Failed));
    let replay = |other| Program::new(one).beside(other).replaying(tested.plan());
    assert_eq!(deadlock(&replay(other).test("deadlock_replayed")), Verdict::Found);
    assert_eq!(deadlock(&replay(one).test("deadlock_fixed")), Verdict::Clean);
    let short = Program::new(one).beside(other).with(|program| program.ttl = SECOND);
    assert_eq!(deadlock(&short.test("deadlock_until_expiry")), Verdict::Found);
    // This one lets its first key go.
    let backs_off = "key lock:b, lock, key lock:a, try 3, if denied key lock:b, if denied unlock, if denied exit 1, \
                     load, store, unlock, key lock:b, unlock";
    let program = Program::new(one).beside(backs_off).with(|program| {
        program.verify =
            |data, exits| data["count"] == exits.iter().filter(|code| **code == 0).count();
    });
    program.test("backs_off").has_passed();
}

#[test]
fn every_round_of_a_loop_is_held() {
    let script = "lock, load, load, unlock, load, store, lock, load, load, unlock";
    Program::new(script).test("loop").is(Verdict::Found, "");
}

#[test]
fn a_via_that_is_never_used_checks_nothing() {
    let program = Program::new(CORRECT).with(|it| it.options.harness.via = vec!["DB".to_owned()]);
    program.test("unused_via").is(Verdict::NotChecked, "no request went through DB");
}

#[test]
fn a_heartbeat_does_not_pass_for_a_second_request() {
    let beating =
        |script| Program::new(script).served().with(|program| program.heartbeat = Some("db note"));
    beating("accept, load, lock, store, unlock")
        .single_instance()
        .test("heartbeat")
        .is_refused("one request at a time");
    beating(CORRECT).test("heartbeat_of_threads").has_passed();
}

#[test]
fn a_copy_that_fails_in_the_serial_run_is_mentioned() {
    let tested =
        Program::new("lock, load, store, unlock, if unset exit 0, exit 73").test("second_fails");
    let notes = tested.results.coverage.unwrap().notes;
    assert!(
        notes.contains("copy 2 ended with exit code 73 when it ran after another"),
        "{notes:?}"
    );
}

#[test]
fn a_service_is_held_until_after_its_release() {
    let service = |script| {
        Program::new(script).once("sent").with(|it| it.options.service_time = Some(SECOND))
    };
    service("lock, load, if unset print sent, unlock, store, sleep 300, again")
        .test("service_writes_late")
        .is(Verdict::Found, "printed twice");
    let item = "key lock:item, lock, unlock, lock, unlock, key lock:job";
    let nested =
        format!("lock, load, if unset print sent, {item}, unlock, store, sleep 300, again");
    service(nested.leak()).test("service_with_items").is(Verdict::Found, "printed twice");
    service("lock, load, if unset print sent, store, unlock, sleep 300, again")
        .test("service_correct")
        .has_passed();
}

#[test]
#[ignore = "slow"]
fn a_hold_lasts_until_the_held_copy_waits_too_however_busy_it_is() {
    for (name, script) in [
        ("await_then_work", "lock, db load, & db store, sleep 500, unlock, join"),
        ("await_under_load", "lock, db load, & db store, compute 100, unlock, join"),
        ("follower_under_load", "load, compute 200, lock, store, unlock"),
    ] {
        Program::new(script).test(name).is(Verdict::Found, "");
    }
}

#[test]
fn a_hold_that_is_too_long_for_the_lease_is_shortened_and_that_is_said() {
    let program = Program::new("lock, load, sleep 400, store, unlock").with(|it| it.ttl = 900 * MS);
    program.test("shortened").is_in_doubt("");
}

#[test]
fn a_waiter_that_gives_up_only_because_the_hold_is_long_is_not_accused() {
    let script = "try 20, if denied exit 0, load, sleep 400, store, unlock";
    Program::new(script).test("impatient_waiter").is_in_doubt("");
}

#[test]
fn a_copy_that_never_rests_gets_short_holds_and_that_is_said() {
    let script = "& compute 999000, lock, load, store, unlock";
    Program::new(script).test("restless").is_in_doubt("never came to rest");
}

#[test]
fn a_short_wait_at_the_gate_accuses_nobody() {
    let script = "load, deadline 60, sleep 100, db for update, db load, db store, db commit";
    assert!(Program::new(script).test("short_deadline").check().finding.is_none());
}

#[test]
fn once_cannot_tell_if_a_single_copy_repeats_the_text() {
    let script = "lock, load, if unset print paid, if unset print paid, store, unlock";
    let refusal = Program::new(script).once("paid").test("echo").results.refusal;
    assert!(matches!(refusal, Some(Refusal::RepeatedAlone(_))), "{refusal:?}");
}

const CHARGE: &str = "lock, db load, if unset db charge, db store, unlock";
const CHARGE_WITH_KEY: &str = "lock, db load, if unset db charge once, db store, unlock";

#[test]
fn a_crash_between_the_work_and_its_record_is_found_only_on_request() {
    let crashing = |script| Program::new(script).charging_once().surviving(Disturbance::Crash);
    Program::new(CHARGE).charging_once().test("no_crash").has_passed();
    let tested = crashing(CHARGE).test("crash");
    tested
        .is_found("kill the copy at the reply to \"POST /charges\" #1 at DB", "idempotency key")
        .has_run("kill", &["A is killed", "A loses lock:job", "A starts again", "B exits 0"]);
    let replay = |script| Program::new(script).charging_once().replaying(tested.plan());
    replay(CHARGE).test("crash_replayed").is(Verdict::Found, "");
    replay(CHARGE_WITH_KEY).test("crash_fixed").is(Verdict::Clean, "");
    let survives = crashing(CHARGE_WITH_KEY).test("crash_survived");
    // Before and after five requests.
    assert_eq!(
        survives.is(Verdict::Clean, "").results.coverage.as_ref().unwrap().disturbed
            [&Disturbance::Crash],
        10
    );
}

#[test]
fn a_key_without_a_ttl_outlives_a_crash() {
    let program = Program::new(CHARGE_WITH_KEY).charging_once().surviving(Disturbance::Crash);
    program
        .with(|it| it.ttl = crate::log::NEVER)
        .test("crash_without_ttl")
        .is(Verdict::NotChecked, "did not end");
}

#[test]
fn a_failed_request_may_have_run() {
    let failing =
        |script| Program::new(script).charging_once().surviving(Disturbance::FailRequests);
    failing("db load, lock, db load, if unset db charge, db store, unlock")
        .with(|program| program.releases_on_error = true)
        .test("failed_request")
        .is_found(
            "close the connection at the reply to \"POST /charges\" #1 at DB",
            "may or may not",
        )
        .has_run("close", &["A exits 1", "A starts again"]);
    let survives = failing(CHARGE_WITH_KEY).with(|program| program.releases_on_error = true);
    survives.test("failed_request_survived").is(Verdict::Clean, "");
}

#[test]
fn waiters_that_go_on_together_need_three_copies() {
    let faulty = "lock, if waited unlock, if waited sleep 1, load, store, unlock";
    let program =
        |script, copies| Program::new(script).with(|it| it.options.harness.copies = copies);
    program(faulty, None).test("two_copies").is(Verdict::Clean, "");
    let tested = program(faulty, Some(3)).test("three_copies");
    let plan = tested.is(Verdict::Found, "").plan();
    assert!(plan.to_string().contains("[[schedule.rules]]"), "{plan}");
    program(faulty, Some(3)).replaying(plan).test("three_replayed").is(Verdict::Found, "");
    program(CORRECT, Some(4)).test("four_copies").has_passed();
}

#[test]
fn the_user_hears_of_too_short_a_ttl_while_the_search_goes_on() {
    let runs_after_notice = |ttl| {
        let program = Program::new(CORRECT).with(|it| it.ttl = ttl * crate::log::MS);
        crate::test(&program, &program.options).unwrap();
        program.told_after.get().map(|runs| program.runs.lock().unwrap().len() - runs)
    };
    assert!(runs_after_notice(30) > Some(4));
    assert_eq!(runs_after_notice(60_000), None);
}
