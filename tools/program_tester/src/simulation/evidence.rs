//! Whose requests may serve as evidence, a copy's own threads, and the holds that a queue makes needless.

use super::Program;
use super::tests::Tested;
use crate::analysis::Run;
use crate::analysis::interleaving::Interleaving;
use crate::log::{HoldEnd, NEVER, SECOND};
use crate::{Hazard, Headline, Layout, ProgramKind, Scope, Verdict};

impl Program {
    /// A whole test without a file of its runs.
    pub(super) fn tested(&self) -> Tested {
        Tested { results: crate::test(self, &self.options).unwrap(), runs: String::new() }
    }

    fn succeeding(self) -> Program {
        self.with(|it| it.verify = |_, exits| exits.iter().all(|code| *code == 0))
    }
}

fn worker(script: &'static str) -> Program {
    Program::new(script).of_kind(ProgramKind::Worker(Layout::Shared))
}

#[test]
#[ignore = "slow"]
fn no_unrelated_thread_of_either_copy_explains_a_wait() {
    for thread in ["db watch 300", "db watch 60000", "db look", "peek", "beat"] {
        for end in [format!("flock, daemon {thread}"), format!("daemon {thread}, flock")] {
            let script = format!("lock, load, store, unlock, {end}, sleep 20, db note");
            Program::new(script.leak()).tested().is_in_doubt("not for a lock or a known database");
        }
    }
}

#[test]
fn a_heartbeat_of_the_leader_does_not_show_that_the_copies_have_met() {
    let program = Program::new("flock, daemon beat, lock, load, store, unlock");
    program.tested();
    let runs = program.runs.into_inner().unwrap();
    let while_stuck = runs.iter().filter_map(|(order, log)| {
        let run = Run::new(order.play.as_ref()?, log);
        let stuck = Interleaving::of(&run).filter(|it| it.has_hold_ended(HoldEnd::Stuck))?;
        Some(stuck.has_follower_acted())
    });
    assert_eq!(while_stuck.max(), Some(false));
}

#[test]
fn a_second_begin_keeps_the_writes_for_the_commit() {
    let writer = "lock, unlock, db begin, db raise, db begin, cache evict, db commit";
    let program = Program::new(writer).beside("lock, unlock, cache reserve, db quote, cache fill");
    let tested = program.with(|it| it.verify = |data, _| data.get("cache") != Some(&0)).tested();
    tested.is_found("hold \"commit\" #1 at DB", "");
}

#[test]
fn a_client_that_leaves_a_web_server_does_not_hide_the_deadlock_of_two_others() {
    let one = "key lock:a, try 4, if denied exit 0, key lock:b, lock, unlock, key lock:a, unlock";
    let other = "key lock:b, lock, key lock:a, lock, unlock, key lock:b, unlock";
    let program = Program::new(one).beside(other).single_instance().succeeding();
    let tested = program.with(|it| it.options.harness.copies = Some(3)).tested();
    assert!(tested.outcome(Hazard::LockOrderDeadlock).reason.contains("each copy holds one of"));
    assert_eq!(tested.headline(), Headline::Failed);
}

#[test]
fn a_thread_that_forgets_a_shared_token_after_its_release_is_found() {
    for (name, work) in [("sleep", "sleep 70"), ("read", "peek")] {
        let program = |end| {
            let thread = format!("& token + lock + keep + {work} + need + {end}");
            Program::new(format!("{thread}, {thread}, join").leak()).succeeding()
        };
        let tested = program("unlock + forget").test(&format!("own_threads_{name}"));
        let schedule =
            "hold the reply to \"script lock:job\" #1 at Redis until another thread has the lock";
        tested.is_found(schedule, "a lock object of its own");
        assert!(tested.plan().to_string().contains("version = 6"));
        program("unlock + forget").replaying(tested.plan()).tested().is_found(schedule, "");
        program("forget + unlock").replaying(tested.plan()).tested().is(Verdict::Clean, "");
    }
}

#[test]
fn a_schedule_of_own_threads_that_hangs_is_a_finding_unless_the_key_will_expire() {
    let deadlock = |ttl| {
        let thread = "& token + lock + keep + sleep 70 + need + unlock + forget";
        let program = Program::new(format!("{thread}, {thread}, join").leak()).succeeding();
        let outcomes = program.with(|it| it.ttl = ttl).tested().results.outcomes;
        outcomes.get(&(Hazard::LockOrderDeadlock, Scope::Program)).map(|it| it.reason.clone())
    };
    assert!(deadlock(NEVER).unwrap().contains("without a TTL"));
    assert_eq!(deadlock(3_600 * SECOND), None);
}

#[test]
fn a_worker_with_one_job_at_a_time_is_held_on_one_instance_only_at_the_ends_of_a_job() {
    let tested = worker("accept, lock, load, store, unlock, repeat 8 db note").test("queued");
    tested.has_passed();
    assert_eq!(tested.runs.matches("Stuck").count(), 3);
    let unreached = tested.results.coverage.unwrap().first_unreached;
    assert_eq!(unreached.as_deref(), Some("lockstep"));
}

#[test]
fn a_race_in_memory_between_two_parts_that_queue_is_found_on_one_instance() {
    let script = "accept, lock, unlock, leave, keep, db note, need, forget, accept, beat";
    let tested = worker(script).succeeding().tested();
    assert!(!tested.is(Verdict::Found, "").check().reason.contains("instances"));
}

#[test]
fn a_race_that_two_instances_show_first_is_an_error_if_one_has_any() {
    for script in [
        "accept, beat, leave, db note, load, store",
        "accept, load, store, leave, keep, db note, need, forget",
    ] {
        let program = worker(script)
            .with(|it| it.verify = |data, exits| exits == [0, 0] && data["count"] == 2);
        assert_eq!(program.tested().headline(), Headline::Failed, "{script}");
    }
}

#[test]
fn only_the_first_poll_of_a_client_is_held() {
    let tested = worker("daemon flag get, accept, lock, load, sleep 200, store, unlock, flag set")
        .test("polls");
    tested.has_passed();
    assert!(!tested.runs.contains("GET again\" #2"), "{}", tested.runs);
}

#[test]
fn a_race_on_two_workers_is_an_error_if_their_lock_shows_only_later_on_one() {
    let script = "if elsewhere key lock:other, accept, try 1, leave, if denied lock, db load, db store, unlock";
    let program = worker(script);
    assert_eq!(
        program.tested().is(Verdict::Found, "needs two instances").headline(),
        Headline::Failed
    );
}
