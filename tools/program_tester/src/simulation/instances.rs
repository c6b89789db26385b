//! Web servers in several instances, holds that must be earned, and the lock's own rules in schedules.

use leasehold_history::Severity;

use super::Program;
use super::tests::{CORRECT, Tested};
use crate::results::Verdict;
use crate::{Disturbance, Hazard, Headline, Layout, PlanFile, ProgramKind};

const KEY_PER_PROCESS: &str = "if elsewhere key lock:other, lock, load, store, unlock";
/// A mutex of the process keeps its requests apart, and hides that the read comes too early.
const HIDDEN_BY_MUTEX: &str = "accept, load, lock, store, unlock";

impl Tested {
    fn severity(&self, hazard: Hazard) -> Option<Severity> {
        Some(self.outcome(hazard).finding.as_ref()?.severity)
    }
}

#[test]
fn a_race_between_instances_is_found_and_says_that_it_needs_them() {
    for (name, script) in
        [("key_per_process", KEY_PER_PROCESS), ("hidden_by_mutex", HIDDEN_BY_MUTEX)]
    {
        let tested = Program::new(script).served().test(name);
        assert_eq!(tested.is(Verdict::Found, "needs two instances").headline(), Headline::Failed);
        let replay = |script| Program::new(script).served().replaying(tested.plan());
        replay(script).test(&format!("{name}_replayed")).is(Verdict::Found, "needs two instances");
        replay(CORRECT).test(&format!("{name}_fixed")).has_passed();
    }
    Program::new(KEY_PER_PROCESS).single_instance().test("single_instance").has_passed();
}

#[test]
fn a_waiter_that_goes_on_into_a_mutex_of_its_instance_is_outlasted_on_two() {
    let tested =
        Program::new("try 12, accept, load, store, unlock").served().test("goes_on_into_mutex");
    tested
        .is(Verdict::Found, "needs two instances")
        .has_run("hold", &["gives up, on 2", "check fails"]);
}

#[test]
fn the_lock_of_a_worker_that_does_one_job_at_a_time_is_seen_before_its_race() {
    let worker = |script| Program::new(script).of_kind(ProgramKind::Worker(Layout::Shared));
    let late_write = "accept, lock, load, unlock, store";
    let tested = worker(late_write).test("worker_in_turn");
    assert_eq!(tested.severity(Hazard::VerifyFailed), Some(Severity::Error));
    let replayed = worker(late_write).replaying(tested.plan()).test("worker_in_turn_replayed");
    assert_eq!(replayed.severity(Hazard::VerifyFailed), Some(Severity::Error));
    // Once the holder has done the work, the other copy no longer asks for the lock.
    let early_check = "accept, load, if set exit 0, lock, db charge, store, unlock";
    let tested = worker(early_check).charging_once().test("worker_checks_early");
    assert_eq!(tested.severity(Hazard::VerifyFailed), Some(Severity::Error));
    let unawaited = "accept, lock, db load, & db store, sleep 100, flag get, unlock, join";
    worker(unawaited).test("worker_without_await").is(Verdict::Found, "needs two instances");
}

#[test]
fn a_server_with_one_thread_passes_on_two_instances() {
    let tested = Program::new("accept, lock, load, store, unlock").served().test("one_thread");
    tested.has_run("hold", &["let go (Stuck)"]).has_passed();
}

#[test]
fn a_race_between_instances_without_a_lock_in_redis_is_a_warning_and_no_pass() {
    let tested = Program::new("accept, load, store").served().test("instances_without_lock");
    assert_eq!(tested.severity(Hazard::VerifyFailed), Some(Severity::Warning));
    assert_eq!(
        tested.is(Verdict::Found, "needs two instances").headline(),
        Headline::PartlyChecked
    );
}

#[test]
fn one_instance_goes_on_if_two_fail_without_any_overlap() {
    let served = |script| Program::new(script).served();
    served("lock, load, if elsewhere flag get, store, unlock")
        .test("state_in_memory")
        .is_in_doubt("only one instance was tested, because the check fails on two");
    served("lock, load, store, unlock, if elsewhere exit 7")
        .test("session_in_memory")
        .is_in_doubt("another exit code");
}

#[test]
fn a_hold_during_which_the_other_copy_is_stuck_is_a_gap() {
    // Only the read is under the mutex, so the requests do overlap in other holds.
    let script = "accept, db look, leave, lock, load, store, unlock";
    let served = || Program::new(script).served().unreduced();
    served().single_instance().test("stuck").is_in_doubt("only waited within the web server");
    served().test("stuck_on_one_instance").has_passed();
}

#[test]
fn a_request_that_only_follows_a_denial_is_held() {
    // The holder looks for the flag after its release, and does the work of whoever has set it.
    let on_denial = "try 1, if denied flag set, if denied exit 0, load, store, unlock, flag get, \
                     if unset exit 0, load, store";
    let tested = Program::new(on_denial).test("flag_after_denial");
    tested
        .is(Verdict::Found, "")
        .has_run("hold", &["let go (NextIsHeld)", "B held", "check fails"]);
    assert!(tested.check().finding.as_ref().unwrap().remedy.contains("came too late"));
    Program::new(on_denial).replaying(tested.plan()).test("flag_replayed").is(Verdict::Found, "");
}

#[test]
fn a_thread_that_sleeps_while_another_sends_requests_is_awaited() {
    let script = "lock, load, & db note + sleep 90 + db note + sleep 90 + db note + sleep 90 + db note + \
                  sleep 90 + db note + sleep 90 + store, sleep 500, unlock, join";
    let tested = Program::new(script).unreduced().test("sleeping_thread");
    tested.is(Verdict::Found, "");
}

#[test]
fn a_denied_copy_that_deletes_the_key_is_an_error_even_if_the_check_passes() {
    let hazard = Hazard::DeletedByAnothersRelease;
    let program = |script| Program::new(script).with(|it| it.verify = |data, _| data["count"] > 0);
    let deletes = "try 1, if denied break, if denied exit 0, load, store, unlock";
    let gives_up = "try 1, if denied unlock, if denied exit 0, load, store, unlock";
    for is_served in [false, true] {
        let program = |script| {
            if is_served { program(script).single_instance() } else { program(script) }
        };
        let tested = program(deletes).test(&format!("denied_deletes_{is_served}"));
        assert_eq!(tested.outcome(hazard).verdict, Verdict::Found);
        assert_eq!(tested.severity(hazard), Some(Severity::Error));
        let finding = tested.outcome(hazard).finding.as_ref().unwrap();
        let plan = PlanFile::new(hazard, 1, "lock:job", None, &finding.plan);
        for (script, verdict) in [(deletes, Verdict::Found), (gives_up, Verdict::Clean)] {
            let replay = program(script).replaying(plan.clone());
            let results = crate::test(&replay, &replay.options).unwrap();
            assert_eq!(Tested { results, runs: String::new() }.outcome(hazard).verdict, verdict);
        }
    }
}

#[test]
fn a_release_during_the_hold_of_another_thread_is_not_taken_for_that_of_the_denied_copy() {
    // The holder releases twice, as with `defer` beside an early unlock. Its thread's write is held meanwhile.
    let script = "lock, load, store, & db note, sleep 150, unlock, join, unlock";
    let tested = Program::new(script).single_instance().unreduced().test("releases_twice");
    assert!(tested.outcome(Hazard::DeletedByAnothersRelease).finding.is_none());
}

#[test]
fn a_web_server_is_crashed_and_started_again() {
    let served =
        |script| Program::new(script).served().surviving(Disturbance::Crash).charging_once();
    let charges = "lock, load, if unset db charge, store, unlock";
    served(charges).test("server_crash").is(Verdict::Found, "").has_run("kill", &["starts again"]);
    served("lock, db charge once, unlock").test("server_survives_crash").is(Verdict::Clean, "");
}
