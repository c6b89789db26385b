//! Programs whose work stops after a fault, each beside its correct twin.

use leasehold_history::Severity;
use leasehold_test_size::seeds;

use super::Program;
use super::caller::{Caller, Reaction};
use super::decisions::{self, Call, Decision, Mutant, Place};
use super::job::Job;
use super::link::Answer;
use super::machine::Load;
use super::mistakes::Mistake;
use crate::campaign::parallel::IS_SINGLE_THREADED;
use crate::log::{MS, NEVER, SECOND};
use crate::profile::play::Play;
use crate::results::{Outcome, Scope, Verdict};
use crate::{Harness, Hazard, PlanFile};

pub(super) fn job(caller: Caller) -> Job {
    Job {
        caller,
        mistake: None,
        second_mistake: None,
        mutant: None,
        ttl: 2 * SECOND,
        steps: 8,
        pace: 100 * MS,
        timeout: 1_500 * MS,
        renews: true,
        renewer_start: 0,
        cancels_renewal: false,
        logs_renewals: false,
        is_silent: false,
        tries_once: true,
        stops_at_error: false,
        is_fenced: false,
    }
}

fn service(caller: Caller) -> Job {
    job(Caller { jobs: Some(usize::MAX), ..caller })
}

fn leader(caller: Caller) -> Job {
    Job { steps: usize::MAX, ..service(caller) }
}

fn after_attempt(reaction: Reaction) -> Caller {
    Caller { after_failed_attempt: reaction, ..Caller::default() }
}

fn after_loss(reaction: Reaction) -> Caller {
    Caller { after_lost_lease: reaction, ..Caller::default() }
}

fn program(job: Job) -> Program {
    Program::of_job(job, 1, Load { jitter: MS, ..Load::default() })
        .with(|program| program.options.service_time = job.caller.jobs.map(|_| 5 * SECOND))
}

impl Program {
    pub(super) fn outcome(self, hazard: Hazard) -> Outcome {
        IS_SINGLE_THREADED.set(true);
        let mut outcomes = crate::test(&self, &self.options).unwrap().outcomes;
        outcomes
            .remove(&(hazard, Scope::Program))
            .or_else(|| outcomes.remove(&(hazard, Scope::Plan(0))))
            .unwrap_or_else(|| Outcome::not_applicable("it is not listed"))
    }

    #[track_caller]
    fn recovery_is(self, verdict: Verdict, text: &str) -> Outcome {
        let outcome = self.outcome(Hazard::NeverRecovers);
        assert!(outcome.verdict == verdict && outcome.reason.contains(text), "{outcome:?}");
        outcome
    }
}

#[test]
#[ignore = "slow"]
fn a_program_that_goes_on_or_exits_has_recovered() {
    for kind in [job, service, leader] {
        for caller in
            [Caller::default(), after_attempt(Reaction::Exits), after_loss(Reaction::Exits)]
        {
            program(kind(caller)).recovery_is(Verdict::Clean, "");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_program_that_hangs_after_a_fault_gets_a_warning() {
    for kind in [job, service, leader] {
        for caller in [after_attempt(Reaction::Hangs), after_loss(Reaction::Hangs)] {
            let outcome = program(kind(caller)).recovery_is(Verdict::Found, "sends no more");
            assert_eq!(outcome.finding.unwrap().severity, Severity::Warning);
        }
    }
    let caller = Caller { after_failed_release: Reaction::Hangs, ..Caller::default() };
    program(Job { mistake: Some(Mistake::Raises), ..service(caller) })
        .recovery_is(Verdict::Found, "neither taken the lock again nor exited");
}

#[test]
#[ignore = "slow"]
fn renewing_a_lost_lease_for_ever_is_an_error_that_no_warning_hides() {
    let caller =
        Caller { after_failed_attempt: Reaction::Hangs, ..after_loss(Reaction::RenewsForEver) };
    for job in [job(caller), leader(caller), job(Caller { jobs: Some(1), ..caller })] {
        for servers in [1, 3] {
            let program = program(job).with(|program| program.options.servers = servers);
            let outcome = program.recovery_is(Verdict::Found, "still renews the lease");
            assert_eq!(outcome.finding.unwrap().severity, Severity::Error);
        }
    }
}

#[test]
#[ignore = "slow"]
fn renewals_that_only_ask_who_leads_are_no_error() {
    let caller = Caller { renews_first: true, ..after_loss(Reaction::RenewsForEver) };
    let outcome = program(leader(caller)).recovery_is(Verdict::Found, "still sends the renewal");
    assert_eq!(outcome.finding.unwrap().severity, Severity::Warning);
}

#[test]
#[ignore = "slow"]
fn a_long_backoff_needs_more_patience() {
    let slow = || program(service(after_attempt(Reaction::BacksOff(20 * SECOND))));
    slow().recovery_is(Verdict::Found, "after the fault");
    slow().with(|it| it.options.patience = 20 * SECOND).recovery_is(Verdict::Clean, "");
}

#[test]
#[ignore = "slow"]
fn a_worker_whose_queue_is_empty_may_be_idle() {
    for jobs in [1, 3] {
        let worker = job(Caller { jobs: Some(jobs), ..Caller::default() });
        assert!(
            program(worker).recovery_is(Verdict::NotChecked, "again and again").is_out_of_reach
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_replay_tells_a_fix_from_a_wrong_one() {
    let outcome =
        program(leader(after_loss(Reaction::RenewsForEver))).recovery_is(Verdict::Found, "");
    let plan =
        PlanFile::new(Hazard::NeverRecovers, 1, "lock:*", None, &outcome.finding.unwrap().plan);
    let replay = |reaction| program(leader(after_loss(reaction))).replaying(plan.clone());
    replay(Reaction::Hangs).recovery_is(Verdict::Found, "");
    replay(Reaction::GoesOn).recovery_is(Verdict::Clean, "");
}

#[test]
fn a_new_grant_is_no_recovery_if_the_renewer_stays_dead() {
    let plan = "version = 5\nhazard = 'never_recovers'\nnodes = 1\nlock = '*'\nfaults = ['refusal renew#1']";
    for job in [leader(Caller::default()), Job { steps: 15, ..service(Caller::default()) }] {
        let replay = |reaction| {
            let decision = Decision::After(Call::Renew, Answer::Error, reaction);
            program(Job { mutant: Some(Mutant { decision, place: Place::Everywhere }), ..job })
                .replaying(plan.parse().unwrap())
        };
        replay(decisions::Reaction::QuitsForGood)
            .recovery_is(Verdict::Found, "did not keep renewing");
        replay(decisions::Reaction::Stops).recovery_is(Verdict::Clean, "");
    }
}

#[test]
fn a_plan_whose_fault_never_ends_checks_nothing() {
    let plan = "version = 5\nhazard = 'never_recovers'\nnodes = 1\nlock = '*'\nfaults = ['down acquire#1']";
    program(service(Caller::default()))
        .replaying(plan.parse().unwrap())
        .recovery_is(Verdict::NotChecked, "faults that end");
}

#[test]
#[ignore = "slow"]
fn a_grant_whose_caller_has_given_up_must_not_be_renewed() {
    let once = |caller| job(Caller { jobs: Some(1), ..caller });
    let silent = |caller| Job { is_silent: true, ..service(caller) };
    for kind in [service, leader, once, silent] {
        for leaks_late_grant in [true, false] {
            let caller = Caller { deadline: Some(500 * MS), leaks_late_grant, ..Caller::default() };
            let outcome = program(kind(caller)).outcome(Hazard::RenewerNeverStops);
            assert_eq!(
                outcome.verdict == Verdict::Found,
                leaks_late_grant,
                "{:?} {outcome:?}",
                kind(caller)
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_busy_machine_neither_hides_a_hang_nor_accuses_a_correct_service() {
    for seed in seeds(2, 42) {
        let load = Load {
            seed,
            jitter: MS,
            stalls_every: Some(SECOND),
            longest_stall: 300 * MS,
            ..Load::default()
        };
        let verdict = |caller| {
            program(service(caller))
                .with(|it| it.load = load)
                .outcome(Hazard::NeverRecovers)
                .verdict
        };
        assert_ne!(verdict(Caller::default()), Verdict::Found, "{seed}");
        assert_ne!(verdict(after_attempt(Reaction::Hangs)), Verdict::Clean, "{seed}");
    }
}

/// A waiter holds the gate that the holder needs for its release.
const GATED: [&str; 2] = [
    "pop gate, pop doc, push gate, load, store, pop gate, push doc, push gate",
    "poll gate, poll doc, push gate, load, store, poll gate, push doc, push gate",
];

#[test]
#[ignore = "slow"]
fn copies_that_all_wait_for_redis_are_deadlocked_whatever_their_lock_is() {
    for (script, how) in GATED.into_iter().zip(["blocked in BLPOP", "repeating LPOP"]) {
        for program in [Program::new(script), Program::new(script).served()] {
            let outcome = program.outcome(Hazard::LockOrderDeadlock);
            assert!(
                outcome.verdict == Verdict::Found && outcome.reason.contains(how),
                "{outcome:?}"
            );
        }
    }
    for twin in
        ["pop gate, pop doc, push gate, load, store, push doc", "poll doc, load, store, push doc"]
    {
        assert_eq!(Program::new(twin).outcome(Hazard::VerifyFailed).verdict, Verdict::Clean);
    }
}

#[test]
fn a_waiter_is_not_deadlocked_while_another_copy_sleeps_or_a_key_is_to_expire() {
    let sleeps = "key lock:a, try 1, pop doc, if denied sleep 60000, load, store, push doc, unlock";
    assert_ne!(Program::new(sleeps).outcome(Hazard::LockOrderDeadlock).verdict, Verdict::Found);
    let keeps_key = "lock, load, store, if early unlock";
    let verdict = |ttl| {
        Program::new(keeps_key).with(|it| it.ttl = ttl).outcome(Hazard::LockOrderDeadlock).verdict
    };
    assert_ne!(verdict(60 * SECOND), Verdict::Found);
    assert_eq!(verdict(NEVER), Verdict::Found);
}

#[test]
fn a_key_that_locks_out_the_next_run_is_reported_unless_it_stays_on_purpose() {
    let severity = |script| {
        let program = Program::new(script).with(|program| {
            program.options.harness = Harness::default();
            program.options.keys = vec!["lock:job".to_owned()];
        });
        program.outcome(Hazard::KeyLeft).finding.map(|finding| finding.severity)
    };
    assert_eq!(severity("try 3, if denied exit 1, overwrite, unlock"), Some(Severity::Error));
    assert_eq!(severity("lock, overwrite"), Some(Severity::Warning));
    assert_eq!(severity("try 1, if denied exit 0, exit 1"), Some(Severity::Warning));
    let cron_lock = "try 1, if denied exit 1, store";
    let marker = "try 1, if denied exit 0, overwrite";
    let cache = "flag get, if unset lock, if unset overwrite, if unset unlock, flag set";
    for twin in
        ["try 3, if denied exit 1, store, unlock", "lock, unlock, exit 1", cron_lock, marker, cache]
    {
        assert_eq!(severity(twin), None, "{twin}");
    }
}

#[test]
#[ignore = "slow"]
fn a_waiter_that_has_outwaited_the_patience_is_not_watched_for_all_of_it_again() {
    let waiter = Job { tries_once: false, ..job(Caller::default()) };
    let program = program(waiter).with(|it| it.options.patience = 10 * SECOND);
    let mut profile = crate::test(&program, &program.options).unwrap().profile;
    let runs = program.runs.lock().unwrap().clone();
    let is_denied = |play: &Play| play.plan.steps == ["steal acquire#1".parse().unwrap()];
    let (order, _) =
        runs.iter().find(|(order, _)| order.play.as_ref().is_some_and(is_denied)).unwrap();
    let [first, again] = [false, true].map(|outwaits| {
        profile.locks[0].outwaits_patience = outwaits;
        let mut order = order.clone();
        order.play.as_mut().unwrap().profile = profile.clone();
        crate::Player::play(&program, &order, &mut || {}).unwrap().until
    });
    assert!(first > 10 * SECOND && again < 4 * SECOND, "{first} {again}");
}
