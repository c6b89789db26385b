//! Each kind of schedule, and each reason why a run does not count.
//!
//! A test names what must come out. Besides, `tests/simulated` has a line for each of its runs, with what the
//! scheduler did and when. `UPDATE_EXPECT=1` rewrites those files.

use std::fmt::Write;

use expect_test::{expect, expect_file};

use super::Program;
use crate::log::{Admission, Entry, Event, Log, MS, SECOND, Scheduling};
use crate::oracles::judgement::judge;
use crate::results::{Outcome, Refusal, Results, Scope, Verdict};
use crate::schedule::{CallId, Target};
use crate::{
    Disturbance, Hazard, Layout, Order, Plan, PlanFile, Player, ProgramKind, Schedule, Task,
};

pub(super) const CORRECT: &str = "lock, load, store, unlock";
pub(super) const LATE_WRITE: &str = "lock, load, unlock, store";
pub(super) const EARLY_READ: &str = "load, lock, store, unlock";

pub(super) struct Tested {
    pub(super) results: Results,
    /// A line for each schedule.
    pub(super) runs: String,
}

impl Program {
    #[track_caller]
    pub(super) fn test(self, name: &str) -> Tested {
        let results = crate::test(&self, &self.options).unwrap();
        let runs: String = self.runs.into_inner().unwrap().iter().filter_map(story).collect();
        let file = format!("{}/tests/simulated/{name}.txt", env!("CARGO_MANIFEST_DIR"));
        expect_file![file].assert_eq(&format!("{runs}\n{}", verdicts(&results)));
        Tested { results, runs }
    }

    /// The story of one more schedule after a whole test, and whether the check has failed in it.
    fn play(self, schedule: Schedule) -> String {
        crate::test(&self, &self.options).unwrap();
        let runs = std::mem::take(&mut *self.runs.lock().unwrap());
        let (mut order, _) = runs.into_iter().rfind(|(order, _)| order.is_checked()).unwrap();
        order.play.as_mut().unwrap().plan = Plan::scheduled(schedule);
        let log = Player::play(&self, &order, &mut || ()).unwrap();
        assert_eq!(judge(order.play.as_ref().unwrap(), &log).void, None);
        story(&(order, log)).unwrap()
    }

    pub(super) fn replaying(self, plan: PlanFile) -> Program {
        let plan = plan.to_string().parse().unwrap();
        self.with(|program| program.options.task = Task::Replay(vec![plan]))
    }

    pub(super) fn served(self) -> Program {
        self.of_kind(ProgramKind::Server(Layout::Shared))
    }

    pub(super) fn of_kind(self, kind: ProgramKind) -> Program {
        self.with(|program| program.options.harness.kind = kind)
    }

    pub(super) fn single_instance(self) -> Program {
        self.of_kind(ProgramKind::Server(Layout::Single))
    }

    pub(super) fn unreduced(self) -> Program {
        self.with(|program| program.options.plays_all_holds = true)
    }

    pub(super) fn losing_lock(self) -> Program {
        self.with(|program| program.options.harness.disturbances = vec![Disturbance::LoseLock])
    }

    pub(super) fn once(self, expression: &str) -> Program {
        self.with(|program| {
            program.options.harness.has_verify = false;
            program.options.harness.once = Some(expression.to_owned());
        })
    }
}

fn story((order, log): &(Order, Log)) -> Option<String> {
    let control = if order.schedule()?.open_locks.is_empty() { "" } else { "control, " };
    let mut line = format!("{control}{}:", order.schedule()?);
    let is_in_step = order.schedule()?.admission == Admission::Lockstep;
    for Entry { at, copy, event } in &log.entries {
        let words = match (event, event.scheduling()) {
            (Event::Admitted, _) => "in".to_owned(),
            (Event::GaveUp, _) => "hangs up".to_owned(),
            (Event::Shutdown, _) => "SIGTERM".to_owned(),
            (Event::Exited(Some(code)), _) => format!("exits {code}"),
            (Event::Exited(None), _) => "is killed".to_owned(),
            (_, Some(Scheduling::Held(_))) => "held".to_owned(),
            (_, Some(Scheduling::HoldEnded(why))) => format!("let go ({why:?})"),
            (_, Some(Scheduling::Disturbed { key, .. })) => format!("loses {key}"),
            (_, Some(Scheduling::Reached)) if is_in_step => "paired".to_owned(),
            (_, Some(Scheduling::KeptWaiting(time))) if *time > 200 * MS => {
                "kept waiting".to_owned()
            }
            (_, Some(Scheduling::Restarted)) => "starts again".to_owned(),
            _ => continue,
        };
        write!(line, " {} {} {words},", at / MS, ["A", "B", "C", "D"][*copy]).unwrap();
    }
    let check = log.verified.as_ref().filter(|it| it.code != 0).map_or("", |_| ", check fails");
    Some(format!("{line} {} {:?}{check}\n", log.until / MS, log.end))
}

fn verdicts(results: &Results) -> String {
    let mut lines = Vec::from_iter(results.refusal.iter().map(|it| format!("refused: {it:?}")));
    for ((hazard, _), outcome) in &results.outcomes {
        let is_asked = outcome.verdict != Verdict::NotApplicable && hazard.is_users_check();
        if !is_asked && outcome.finding.as_ref().is_none_or(|it| it.plan.schedule.is_none()) {
            continue;
        }
        lines.push(format!("{hazard}: {}: {}", outcome.verdict.words(), outcome.reason));
        lines
            .push(format!("  {}", outcome.finding.as_ref().map_or(&outcome.hint, |it| &it.remedy)));
        let moments = outcome.finding.iter().flat_map(|found| &found.timeline.moments);
        lines.extend(moments.map(|moment| format!("    {}", moment.sentence())));
    }
    if let Some(coverage) = &results.coverage {
        lines.push(serde_json::to_string(coverage).unwrap());
        lines.extend(coverage.notes.iter().cloned());
    }
    lines
        .iter()
        .map(|line| line.trim_end())
        .filter(|it| !it.is_empty())
        .fold(String::new(), |text, line| text + line + "\n")
}

impl Tested {
    pub(super) fn outcome(&self, hazard: Hazard) -> &Outcome {
        let of_scope = |scope| self.results.outcomes.get(&(hazard, scope));
        of_scope(Scope::Plan(0)).or(of_scope(Scope::Program)).unwrap()
    }

    /// That of the user's check.
    pub(super) fn check(&self) -> &Outcome {
        self.outcome(self.results.profile.harness.hazards()[0])
    }

    #[track_caller]
    pub(super) fn is(&self, verdict: Verdict, reason: &str) -> &Self {
        let outcome = self.check();
        assert_eq!(self.results.refusal, None);
        assert!(outcome.verdict == verdict && outcome.reason.contains(reason), "{outcome:?}");
        self
    }

    /// The check has failed in this schedule, and the remedy has these words.
    #[track_caller]
    pub(super) fn is_found(&self, schedule: &str, remedy: &str) -> &Self {
        let finding = self.is(Verdict::Found, "").check().finding.as_ref().unwrap();
        assert_eq!(finding.plan.schedule.as_ref().unwrap().to_string(), schedule);
        assert!(finding.remedy.contains(remedy), "{}", finding.remedy);
        self
    }

    #[track_caller]
    pub(super) fn is_refused(&self, reason: &str) {
        let refusal = &self.results.refusal;
        assert!(
            matches!(refusal, Some(Refusal::NoSchedule(it, _)) if it.contains(reason)),
            "{refusal:?}"
        );
    }

    /// A run of this schedule has all these words.
    #[track_caller]
    pub(super) fn has_run(&self, schedule: &str, words: &[&str]) -> &Self {
        let mut runs = self.runs.lines().filter(|line| line.starts_with(schedule));
        assert!(runs.any(|line| words.iter().all(|word| line.contains(word))), "{}", self.runs);
        self
    }

    pub(super) fn plan(&self) -> PlanFile {
        let mut outcomes = self.results.outcomes.iter().filter(|((it, _), _)| it.is_users_check());
        let found =
            outcomes.find_map(|((hazard, _), outcome)| Some((hazard, outcome.finding.as_ref()?)));
        let (hazard, finding) = found.unwrap();
        PlanFile::new(*hazard, 1, "", None, &finding.plan)
    }
}

#[test]
fn without_the_reduction_a_correct_program_is_held_at_each_message() {
    let tested = Program::new(CORRECT).unreduced().test("correct_unreduced");
    tested
        .is(Verdict::Clean, "")
        .has_run("lockstep", &["paired", "Decided"])
        .has_run("hold \"SET NX lock:job\" #1", &["B exits 0", "let go (Ended)"])
        .has_run("hold \"SET count\" #1", &["let go (Denied(0))", "Decided"]);
    // Serial, lockstep, four requests, their replies, and the long hold.
    assert_eq!(tested.results.coverage.unwrap().played, 11);
}

#[test]
fn a_check_that_fails_without_an_overlap_is_blamed_on_the_serial_run() {
    let tested = Program::new("lock, store, unlock").test("serial");
    tested.is_found("one copy after the other", "did not overlap");
}

#[test]
fn a_held_request_shows_a_read_before_the_lock() {
    let tested = Program::new(EARLY_READ).test("early_read");
    tested.is_found("hold \"SET NX lock:job\" #1 at Redis", "Read again");
    assert_eq!(tested.outcome(Hazard::ReadBeforeLock).verdict, Verdict::Found);
}

#[test]
fn a_held_first_attempt_does_not_acquit_a_copy_that_then_writes_nothing() {
    let tested = Program::new("load, lock, if 0 store, if 1 store, unlock").test("attempt");
    tested.has_run("hold the first attempt", &["A held", "let go (Ended)", "Decided"]);
    assert!(tested.outcome(Hazard::ReadBeforeLock).is_in_doubt);
}

#[test]
fn a_held_reply_shows_a_write_after_the_release() {
    let tested = Program::new(LATE_WRITE).test("late_write");
    tested.is_found("hold the reply to \"script lock:job\" #1 at Redis", "Commit before");
}

#[test]
fn only_the_connection_is_held_so_that_a_release_can_overtake_a_write() {
    let tested = Program::new("lock, db load, & db store, sleep 5, unlock, join").test("await");
    tested.is_found("hold \"update count\" #1 at DB", "Commit before");
}

#[test]
fn a_hold_ends_when_the_other_copy_waits_for_a_row() {
    let script = "lock, db for update, db load, unlock, db store, db commit";
    let tested = Program::new(script).test("row_lock");
    tested.is(Verdict::Clean, "").has_run("hold \"update count\"", &["let go (Blocked)"]);
}

#[test]
fn each_command_leads() {
    let tested = Program::new(CORRECT).beside(EARLY_READ).test("other");
    tested.is_found("hold \"SET NX lock:job\" #1 at Redis", "Read again");
    assert!(tested.plan().to_string().contains("other_leads = true"));
}

#[test]
fn copies_with_different_keys_are_told_so() {
    let other = "key lock:other, lock, load, store, unlock";
    let tested = Program::new(CORRECT).beside(other).test("own_keys");
    assert!(tested.check().finding.as_ref().unwrap().remedy.contains("different keys"));
}

#[test]
fn a_long_hold_convicts_a_waiter_that_goes_on_and_none_that_gives_up() {
    Program::new("try 8, load, store, unlock").test("goes_on").is_found(
        "hold the reply to \"GET count\" #1 at Redis until the waiter gives up",
        "Do not go on",
    );
    Program::new("try 8, if denied exit 0, load, store, unlock")
        .test("gives_up")
        .is(Verdict::Clean, "")
        .has_run("hold", &["until the waiter gives up", "check fails"]);
}

#[test]
fn a_lost_key_shows_a_write_without_fencing() {
    Program::new(CORRECT).losing_lock().test("lost_key").is_found(
        "hold the reply to \"GET count\" #1 at Redis, and remove the lock's key",
        "fencing token",
    );
    let fenced = "lock, db for update, db load, db store, db commit, unlock";
    let tested = Program::new(fenced).losing_lock().test("fenced");
    tested.is(Verdict::Clean, "").has_run("hold", &["A loses lock:job", "let go (Blocked)"]);
}

#[test]
fn a_lock_that_is_not_there_cannot_be_lost() {
    let script = "load, db for update, db load, db store, db commit";
    Program::new(script).losing_lock().test("no_key").is(Verdict::NotChecked, "no key to remove");
}

#[test]
fn a_text_that_is_printed_twice_is_found() {
    let program = |script| Program::new(script).once("paid");
    program("load, lock, if unset print paid, store, unlock")
        .test("paid_twice")
        .is(Verdict::Found, "\"paid\" was printed twice");
    program("lock, load, if unset print paid, store, unlock")
        .test("paid_once")
        .is(Verdict::Clean, "");
}

#[test]
fn the_requests_of_a_web_server_are_held() {
    Program::new(LATE_WRITE).served().test("served").is(Verdict::Found, "");
    Program::new(CORRECT).served().test("served_correctly").is(Verdict::Clean, "");
    Program::new("accept, load, lock, store, unlock")
        .served()
        .single_instance()
        .test("served_in_turn")
        .is_refused("one request at a time");
}

#[test]
fn a_service_gets_sigterm_after_its_job() {
    let service = |script| Program::new(script).with(|it| it.options.service_time = Some(SECOND));
    let tested = service("load, lock, store, unlock, sleep 99000").test("service");
    tested.is(Verdict::Found, "").has_run("hold", &["A SIGTERM", "B SIGTERM", "Decided"]);
}

#[test]
fn a_plan_is_replayed_until_the_race_is_fixed() {
    let plan = || Program::new(LATE_WRITE).test("late_write").plan();
    Program::new(LATE_WRITE).replaying(plan()).test("replayed").is(Verdict::Found, "");
    let fixed = Program::new(CORRECT).replaying(plan()).test("replayed_fix");
    fixed.has_run("lockstep", &[]).has_passed();
    // The plan's message is gone, and the race is not.
    let other_key = "key lock:new, lock, load, unlock, store";
    Program::new(other_key).replaying(plan()).test("replayed_wrong_fix").is(Verdict::Found, "");
}

#[test]
fn half_a_fix_fails_the_replay_although_the_plan_passes() {
    let plan = Program::new("load, lock, unlock, store").test("two_mistakes").plan();
    let tested = Program::new(LATE_WRITE).replaying(plan).test("replayed_half_fix");
    assert!(!tested.runs.lines().nth(1).unwrap().contains("check fails"));
    tested.is_found("hold the reply to \"script lock:job\" #1 at Redis", "Commit before");
}

#[test]
fn a_failure_that_does_not_recur_is_inconclusive() {
    let tested = Program::new("lock, load, store, if 5 load, if 5 store, unlock").test("seen_once");
    tested.is(Verdict::Inconclusive, "seen in 1 of");
}

#[test]
fn a_hold_that_is_not_reached_does_not_count() {
    let tested = Program::new("lock, load, store, unlock, if early db note").test("not_reached");
    tested.is(Verdict::NotChecked, "it was not reached");
}

#[test]
fn a_hold_beyond_the_lease_does_not_count() {
    let tested = Program::new(CORRECT).with(|program| program.ttl = 60 * MS).test("short_lease");
    tested.is(Verdict::NotChecked, "outlasted the lease").has_run("hold", &["check fails"]);
}

#[test]
fn a_hold_beyond_a_timeout_does_not_count() {
    Program::new("timeout 60, lock, load, store, unlock")
        .test("hangs_up")
        .is(Verdict::NotChecked, "outlasted a timeout")
        .has_run("hold", &["A hangs up"]);
    // Only a run without the second copy shows this one.
    Program::new("load, deadline 300, sleep 400, db for update, db load, db store, db commit")
        .test("deadline")
        .is(Verdict::NotChecked, "outlasted a timeout");
}

#[test]
fn a_copy_that_fails_after_its_wait_at_the_gate_is_started_late() {
    let script = "load, deadline 300, sleep 400, lock, load, store, unlock";
    let tested = Program::new(script).test("late_start");
    tested.has_run("hold \"SET NX", &["B kept waiting", "B exits 1"]);
    assert!(tested.check().finding.is_none());
}

#[test]
fn a_copy_that_does_not_end_does_not_count() {
    let tested = Program::new("try 1, if denied sleep 999000, load, store, unlock").test("hangs");
    tested.is(Verdict::NotChecked, "a copy did not end");
}

#[test]
fn a_second_copy_that_cannot_start_does_not_count() {
    let tested = Program::new("port, lock, load, store, unlock").test("port");
    tested.is_refused("the second copy failed before its first request");
}

#[test]
fn a_run_without_a_match_does_not_count() {
    let tested =
        Program::new("try 1, if denied exit 0, load, if early if unset print paid, store, unlock")
            .once("paid")
            .test("no_match");
    tested.is_refused("nothing matched --once");
}

fn hold(request: &str, copy: usize) -> Schedule {
    let id = CallId { server: "Redis".to_owned(), request: request.to_owned(), number: 1 };
    Schedule::hold(Target::Request(id), copy)
}

#[test]
fn any_number_of_copies_take_turns_go_in_step_and_wait_for_a_hold() {
    let play = |schedule| Program::new(CORRECT).play(Schedule { copies: 4, ..schedule });
    let schedules = [
        Schedule::new(Admission::Serial, 0),
        Schedule::new(Admission::Lockstep, 0),
        hold("SET count", 0),
        Schedule { admission: Admission::Late, ..hold("SET NX lock:job", 2) },
    ];
    expect![[r#"
        one copy after the other: 0 A in, 14 A exits 0, 20 B in, 34 B exits 0, 40 C in, 54 C exits 0, 60 D in, 74 D exits 0, 80 Decided
        lockstep: 10 A in, 10 B in, 10 C in, 10 D in, 10 A paired, 32 A exits 0, 69 B exits 0, 120 C exits 0, 171 D exits 0, 180 Decided
        hold "SET count" #1 at Redis: 10 A in, 16 A held, 60 B in, 60 C in, 60 D in, 140 A let go (Denied(0)), 142 A exits 0, 168 B exits 0, 188 C exits 0, 239 D exits 0, 240 Decided
        hold "SET NX lock:job" #1 at Redis: 0 C in, 10 C held, 60 A in, 60 B in, 60 D in, 74 A exits 0, 125 B exits 0, 176 D exits 0, 180 C let go (Ended), 186 C exits 0, 200 Decided
    "#]].assert_eq(&schedules.map(play).concat());
}

#[test]
fn a_second_rule_holds_one_waiter_while_the_rest_run() {
    let rules = [hold("SET count", 0).rules, hold("SET count", 1).rules].concat();
    let schedule = Schedule { copies: 3, rules, ..Schedule::new(Admission::Gated, 0) };
    // A waiter only waits for its turn, and then works without the lock.
    let faulty = "lock, if waited unlock, load, store, unlock";
    let stories = [CORRECT, faulty].map(|script| Program::new(script).play(schedule.clone()));
    assert_eq!(stories.each_ref().map(|story| story.contains("check fails")), [false, true]);
    expect![[r#"
        hold "SET count" #1 at Redis, then hold "SET count" #1 at Redis in copy 2: 10 A in, 16 A held, 60 B in, 60 C in, 140 A let go (Denied(0)), 142 A exits 0, 166 B held, 280 B let go (Denied(0)), 284 B exits 0, 306 C exits 0, 320 Decided
        hold "SET count" #1 at Redis, then hold "SET count" #1 at Redis in copy 2: 10 A in, 16 A held, 60 B in, 60 C in, 140 A let go (Denied(0)), 142 A exits 0, 167 B held, 205 C exits 0, 280 B let go (Ended), 285 B exits 0, 300 Decided, check fails
    "#]].assert_eq(&stories.concat());
}
