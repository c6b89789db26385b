//! Whole tests of generated jobs on a busy machine. Two properties must hold for every seed within the bounds below:
//!
//! 1. The hazard of a job's mistake is never called clean.
//! 2. A correct job never fails.
//!
//! On an idle machine, no hazard is inconclusive and no job is refused either. `SEEDS=17..18` runs other seeds than the usual ones, and shows
//! the runs of a single one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::ops::Range;
use std::sync::Mutex;

use leasehold::testing::rng::Rng;
use leasehold_test_size::{seeds, sized};
use strum::VariantArray;

use super::Program;
use super::caller::Caller;
use super::job::Job;
use super::machine::Load;
use super::mistakes::Mistake;
use crate::campaign::parallel::{IS_SINGLE_THREADED, in_parallel};
use crate::campaign::stored_runs::plan_text;
use crate::guesses::thresholds::OUTPUT_LAG;
use crate::log::{Event, Log, MS, Micros, SECOND};
use crate::oracles::judgement::judge;
use crate::profile::Fencing;
use crate::results::{Outcome, Results, Scope, Verdict};
use crate::{
    Conclusion, Fault, Hazard, Headline, Options, Order, Play, Player, Policy, Progress, Task,
};

/// No stall within the bounds is longer. Each stops `test` itself, and perhaps the program too.
const LONGEST_STALL: Micros = 500 * MS;
/// Within the bounds, so many lines in a hundred are read late, by up to [`OUTPUT_LAG`].
const LATE_LINES: u64 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Busy {
    Idle,
    WithinBounds,
    /// Longer stalls, stalls of the program alone, and later lines. No property is promised.
    BeyondBounds,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    job: Job,
    servers: usize,
    busy: Busy,
    load: Load,
}

impl Case {
    fn draw(seed: u64) -> Case {
        let mut rng = Rng::new(seed, 0);
        let mistake = match rng.between(0, 9) {
            0 | 1 => None,
            // A stall most easily hides the mistakes that show only in a few lines, so they get more seeds.
            2..=4 => Some(Mistake::ChecksBatches),
            5 | 6 => Some(rng.pick(&[Mistake::NeverChecks, Mistake::ReleasesFirst])),
            _ => Some(rng.pick(Mistake::VARIANTS)),
        };
        let servers = if mistake.is_some_and(needs_majority) { 3 } else { rng.pick(&[1, 1, 3]) };
        let job = draw_job(&mut rng, mistake);
        let busy = rng.pick(&[
            Busy::Idle,
            Busy::WithinBounds,
            Busy::WithinBounds,
            Busy::WithinBounds,
            Busy::BeyondBounds,
        ]);
        let load = Load { seed, ..draw_load(&mut rng, busy) };
        let renewer_start = rng.pick(&[0, 0, job.pace]);
        Case { job: Job { renewer_start, ..job }, servers, busy, load }
    }

    fn test(self) -> (Results, Vec<(Order, Log)>) {
        IS_SINGLE_THREADED.set(true);
        let program = Program::of_job(self.job, self.servers, self.load);
        let results = crate::test(&program, &program.options).unwrap();
        (results, program.runs.into_inner().unwrap())
    }

    /// The property that the results violate.
    fn violation(&self, results: &Results) -> Option<String> {
        let with =
            |verdict| results.outcomes.iter().find(|(_, outcome)| outcome.verdict == verdict);
        if let Some(hazard) = self.job.mistake.map(Mistake::hazard) {
            let outcome = &results.outcomes[&(hazard, Scope::Program)];
            if matches!(outcome.verdict, Verdict::Clean | Verdict::NotApplicable)
                && !outcome.is_in_doubt
            {
                return Some(format!(
                    "{hazard} is called {}: {}",
                    outcome.verdict.words(),
                    outcome.reason
                ));
            }
        } else if Conclusion::of(results, Policy::default(), None).headline == Headline::Failed {
            let ((hazard, _), outcome) = with(Verdict::Found)?;
            return Some(format!("a correct job has {hazard}: {}", outcome.reason));
        } else if let Some(refusal) = results.refusal.as_ref().filter(|_| self.busy == Busy::Idle) {
            // Stalls can make a job fail in every undisturbed run. `test` then says so, and judges nothing.
            return Some(format!("a correct job is refused: {refusal:?}"));
        }
        let ((hazard, _), outcome) =
            with(Verdict::Inconclusive).filter(|_| self.busy == Busy::Idle)?;
        Some(format!("{hazard} is inconclusive without stalls: {}", outcome.reason))
    }
}

pub(super) fn needs_majority(mistake: Mistake) -> bool {
    matches!(mistake, Mistake::OneSuffices | Mistake::NeedsAll | Mistake::NoTimeout)
}

/// Draws a job in which the mistake can do its harm.
pub(super) fn draw_job(rng: &mut Rng, mistake: Option<Mistake>) -> Job {
    use Mistake::*;
    let is = |kinds: &[Mistake]| mistake.is_some_and(|mistake| kinds.contains(&mistake));
    let is_about_renewer = is(&[
        NoDeadline,
        IgnoresRefusal,
        RenewerQuits,
        Unjoined,
        BlindExpire,
        Recreates,
        OnlyEvalsha,
    ]);
    let needs_retries = is(&[ReusesToken, NoCleanup, Spins, WorksAnyway, BreaksLock]);
    let ttl = rng.pick(&[2_000, 3_000]) * MS;
    let pace = rng.pick(&[60, 100, 150]) * MS;
    let renews = (is_about_renewer || rng.percent(60)) && !is(&[ReleasesFirst, BreaksLock]);
    let length = ttl * if renews { rng.pick(&[40, 160, 200]) } else { rng.pick(&[50, 70]) } / 100;
    // A client that gives up on a late grant cannot count from it.
    let is_patient = is(&[NoTimeout, CountsFromReply]);
    let timeout = if is_patient { 3_600_000 } else { rng.pick(&[150, 600]) } * MS;
    let logs_renewals = renews && rng.percent(30);
    Job {
        caller: Caller::default(),
        mistake,
        second_mistake: None,
        mutant: None,
        ttl,
        steps: (length / pace) as usize,
        pace,
        timeout,
        renews,
        renewer_start: 0,
        cancels_renewal: false,
        logs_renewals,
        is_silent: rng.percent(if logs_renewals { 50 } else { 5 }),
        tries_once: !needs_retries && rng.percent(30),
        stops_at_error: !is(&[NoDeadline]) && rng.percent(40),
        is_fenced: mistake.is_none() && rng.percent(25),
    }
}

fn draw_load(rng: &mut Rng, busy: Busy) -> Load {
    let idle = Load {
        jitter: rng.pick(&[1, 2]) * MS,
        slowest_start: rng.pick(&[0, 200, 1_500]) * MS,
        ..Load::default()
    };
    let within_bounds = Load {
        stalls_every: Some(rng.pick(&[100, 300, 1_000, 5_000]) * MS),
        longest_stall: rng.pick(&[90 * MS, 200 * MS, LONGEST_STALL]),
        stalls_after_replies: rng.pick(&[0, 0, 10, 50]),
        copes_with_one_copy: rng.percent(50),
        late_lines: LATE_LINES,
        latest_line: OUTPUT_LAG,
        ..idle
    };
    match busy {
        Busy::Idle => idle,
        Busy::WithinBounds => within_bounds,
        Busy::BeyondBounds => Load {
            longest_stall: rng.pick(&[LONGEST_STALL, 2 * SECOND]),
            stalls_program_alone: true,
            latest_line: 300 * MS,
            ..within_bounds
        },
    }
}

/// What one seed has shown.
struct Tested {
    case: Case,
    violation: Option<String>,
    /// The verdict on the hazard of its mistake.
    verdict: Option<Verdict>,
    /// The faults of the runs that have counted.
    hits: BTreeSet<Fault>,
}

fn test_seed(seed: u64, shows_runs: bool) -> Tested {
    let case = Case::draw(seed);
    let (results, runs) = case.test();
    let mut hits = BTreeSet::new();
    for (order, log) in &runs {
        let judgement = order.play.as_ref().map(|play| judge(play, log));
        if judgement.as_ref().is_some_and(|judgement| judgement.void.is_none()) {
            let fault = |event: &Event| {
                if let Event::Fault { fault, .. } = event { Some(*fault) } else { None }
            };
            hits.extend(log.entries.iter().filter_map(|entry| fault(&entry.event)));
        }
        if shows_runs {
            let judged =
                judgement.map(|it| (it.void, Vec::from_iter(it.findings.iter().map(|it| it.0))));
            println!("{}", story(order, log, &format!("{judged:?}")));
        }
    }
    if shows_runs {
        println!("{:?}\n{:?}", results.profile.work, results.profile.locks);
        for ((hazard, _), outcome) in &results.outcomes {
            println!("{hazard}: {} {}", outcome.verdict.words(), outcome.reason);
        }
    }
    let verdict =
        case.job.mistake.map(|it| results.outcomes[&(it.hazard(), Scope::Program)].verdict);
    Tested { case, violation: case.violation(&results), verdict, hits }
}

/// A run in two lines: its plan with its judgement, and its events with their milliseconds and copies.
pub(super) fn story(order: &Order, log: &Log, judged: &str) -> String {
    let plan = order.play.as_ref().map_or("undisturbed".to_owned(), |play| plan_text(&play.plan));
    let mut text = format!("{plan} | {:?} at {} | {judged}\n   ", log.end, log.until / MS);
    for entry in &log.entries {
        let what = if let Some(request) = entry.event.request() {
            format!("{}@{}:{:?}", request.signature, request.node, request.effect())
        } else if let Event::Fault { fault, .. } = &entry.event {
            fault.word().to_uppercase()
        } else {
            entry
                .event
                .line()
                .map_or_else(|| format!("{:.20}", format!("{:?}", entry.event)), str::to_owned)
        };
        write!(text, " {}{} {what},", entry.at / MS, char::from(b'a' + entry.copy as u8)).unwrap();
    }
    text
}

/// Returns what the `usual` seeds have shown, unless others were chosen.
fn check_seeds(usual: Range<u64>) -> Option<Vec<Tested>> {
    let chosen: Option<Range<u64>> = std::env::var("SEEDS").ok().map(|text| {
        let (from, until) = text.split_once("..").expect("SEEDS is a range, such as 17..18");
        from.parse().unwrap()..until.parse().unwrap()
    });
    let seeds = chosen.clone().map_or_else(|| usual.collect(), Vec::from_iter);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let tested = in_parallel(&seeds, threads, |seed| test_seed(*seed, seeds.len() == 1));
    let mut verdicts = BTreeMap::new();
    let mut failures = String::new();
    for Tested { case, violation, verdict, .. } in &tested {
        *verdicts.entry((case.busy, verdict.map_or("correct", Verdict::words))).or_insert(0) += 1;
        let Some(violation) = violation else { continue };
        let line = format!("seed {}: {violation}\n    {case:?}", case.load.seed);
        if case.busy == Busy::BeyondBounds {
            println!("beyond the bounds, {line}");
        } else {
            writeln!(failures, "{line}").unwrap();
        }
    }
    println!("{verdicts:?}");
    assert!(failures.is_empty(), "\n{failures}");
    // A `test` that checks nothing would have both properties.
    let is_found = |seed: &&Tested| seed.verdict == Some(Verdict::Found);
    assert!(chosen.is_some() || 3 * tested.iter().filter(is_found).count() > tested.len());
    chosen.is_none().then_some(tested)
}

#[test]
#[ignore = "slow"]
fn no_mistake_is_called_clean_and_no_correct_job_fails() {
    let tested = check_seeds(seeds(10, 3_000));
    // Ten seeds cannot have every fault.
    if let Some(tested) = sized(None, tested) {
        let has_hit = |fault: &&Fault| tested.iter().any(|seed| seed.hits.contains(fault));
        // Only saved plans have `slow_reply`.
        assert_eq!(
            Vec::from_iter(Fault::VARIANTS.iter().filter(|fault| !has_hit(fault))),
            [&Fault::SlowReply]
        );
    }
}

fn verdict_when_idle(job: Job, hazard: Hazard) -> Verdict {
    let servers = if job.mistake.is_some_and(needs_majority) { 3 } else { 1 };
    // Without jitter, no virtual time would pass in a loop that spins on a refused connection.
    let load = Load { jitter: MS, ..Load::default() };
    let (results, _) = Case { job, servers, busy: Busy::Idle, load }.test();
    results.outcomes[&(hazard, Scope::Program)].verdict
}

#[test]
#[ignore = "slow"]
fn each_mistake_is_found_in_a_job_that_is_long_enough() {
    for &mistake in Mistake::VARIANTS {
        let mut jobs = (0..10).map(|seed| draw_job(&mut Rng::new(seed, 0), Some(mistake)));
        let is_found = |job| verdict_when_idle(job, mistake.hazard()) == Verdict::Found;
        assert!(jobs.any(is_found), "{mistake:?} is never found");
    }
}

#[test]
#[ignore = "slow"]
fn a_missing_join_is_not_clean_if_the_renewal_times_out_before_the_work_ends() {
    let job = draw_job(&mut Rng::new(0, 0), Some(Mistake::Unjoined));
    let job = Job { ttl: 2 * SECOND, steps: 11, pace: 300 * MS, timeout: 50 * MS, ..job };
    let job = Job { is_silent: false, logs_renewals: false, stops_at_error: false, ..job };
    let hazard = Hazard::RenewalAfterOwnRelease;
    assert_eq!(verdict_when_idle(job, hazard), Verdict::NotChecked);
    assert_eq!(verdict_when_idle(Job { timeout: SECOND, ..job }, hazard), Verdict::Found);
    let joined = Job { mistake: None, timeout: 600 * MS, ..job };
    assert_eq!(verdict_when_idle(joined, hazard), Verdict::Clean);
}

#[test]
#[ignore = "slow"]
fn a_timeout_at_the_end_of_the_work_is_told_from_a_cancellation() {
    let job = draw_job(&mut Rng::new(0, 0), Some(Mistake::Unjoined));
    let job = Job { ttl: 2 * SECOND, steps: 11, pace: 100 * MS, logs_renewals: false, ..job };
    let hazard = Hazard::RenewalAfterOwnRelease;
    for is_silent in [false, true] {
        let job = Job { is_silent, stops_at_error: false, ..job };
        for timeout in (50..=300).step_by(sized(50, 10)).map(|time| time * MS) {
            let verdict = verdict_when_idle(Job { timeout, ..job }, hazard);
            assert_ne!(verdict, Verdict::Clean, "{timeout} {is_silent}");
        }
        let cancels = Job { mistake: None, cancels_renewal: true, timeout: SECOND, ..job };
        assert_eq!(verdict_when_idle(cancels, hazard), Verdict::Clean, "{is_silent}");
    }
}

/// A lease that is released at once lasts for one round trip, so any stall makes it many times longer.
#[test]
#[ignore = "slow"]
fn work_after_an_early_release_is_learned_although_the_machine_stalls() {
    IS_SINGLE_THREADED.set(true);
    let job = draw_job(&mut Rng::new(0, 0), Some(Mistake::ReleasesFirst));
    let job = Job { is_silent: false, timeout: 600 * MS, ..job };
    let load = Load { stalls_after_replies: 10, longest_stall: 200 * MS, ..Load::default() };
    let is_missed = |seed: &u64| {
        let program = Program::of_job(job, 1, Load { seed: *seed, ..load });
        !crate::test_if(&program, &program.options, &|_| false).unwrap().profile.work.trails
    };
    assert_eq!(Vec::from_iter((0..100).filter(is_missed)), [0; 0]);
}

/// Plays the first run that looks for `aim` with `lucky`, and all others with `usual`.
struct LuckyOnce {
    aim: Hazard,
    lucky: Mutex<Option<Program>>,
    usual: Program,
}

impl Player for LuckyOnce {
    type Error = ();

    fn play(&self, order: &Order, started: &mut dyn FnMut()) -> Result<Log, ()> {
        let is_aimed = |play: &Play| play.wanted.contains(&self.aim);
        let lucky =
            self.lucky.lock().unwrap().take_if(|_| order.play.as_ref().is_some_and(is_aimed));
        lucky.as_ref().unwrap_or(&self.usual).play(order, started)
    }

    fn show(&self, _: Progress<'_>) {}
}

fn outcome_if_lucky_once(aim: Hazard, lucky: Job, usual: Job) -> Outcome {
    let [lucky, usual] = [lucky, usual].map(|job| Program::of_job(job, 1, Load::default()));
    let player = LuckyOnce { aim, lucky: Mutex::new(Some(lucky)), usual };
    let results = crate::test(&player, &player.usual.options).unwrap();
    assert!(player.lucky.into_inner().unwrap().is_none());
    results.outcomes[&(aim, Scope::Program)].clone()
}

#[test]
#[ignore = "slow"]
fn a_finding_of_a_plan_that_hit_by_luck_is_confirmed_with_another_plan() {
    let job = draw_job(&mut Rng::new(0, 0), Some(Mistake::BlindExpire));
    let job = Job { ttl: 4 * SECOND, steps: 8, pace: 100 * MS, is_silent: false, ..job };
    let usual = Job { renewer_start: 50 * MS, ..job };
    let outcome = outcome_if_lucky_once(Hazard::RenewsAnothersLock, job, usual);
    assert_eq!(outcome.verdict, Verdict::Found, "{outcome:?}");
}

fn job_of_two_ttls(mistake: Mistake) -> Job {
    let job = draw_job(&mut Rng::new(0, 0), Some(mistake));
    Job { ttl: 3 * SECOND, steps: 60, pace: 100 * MS, is_silent: false, ..job }
}

#[test]
#[ignore = "slow"]
fn work_after_a_pause_that_depends_on_a_late_renewer_is_confirmed() {
    IS_SINGLE_THREADED.set(true);
    let hazard = Hazard::WorksAfterPause;
    for job in [Mistake::NoDeadline, Mistake::RenewerQuits].map(job_of_two_ttls) {
        let late = Job { renewer_start: job.pace, ..job };
        let outcome = outcome_if_lucky_once(hazard, late, job);
        assert_eq!(outcome.verdict, Verdict::Found, "{outcome:?}");
        assert_eq!(plan_text(&outcome.finding.unwrap().plan), "pause work#1, partition renew#1");
        // The second plan must not accuse a job that has a deadline.
        let outcome = outcome_if_lucky_once(hazard, late, Job { mistake: None, ..job });
        assert_ne!(outcome.verdict, Verdict::Found, "{outcome:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_fenced_job_is_acquitted_however_late_its_renewer_starts() {
    let job = Job { mistake: None, is_fenced: true, ..job_of_two_ttls(Mistake::NoDeadline) };
    for renewer_start in [0, job.pace] {
        let verdict = verdict_when_idle(Job { renewer_start, ..job }, Hazard::WorksAfterPause);
        assert_eq!(verdict, Verdict::Clean, "{renewer_start}");
    }
}

#[test]
#[ignore = "slow"]
fn a_race_between_the_pause_and_the_renewer_leaves_nothing_inconclusive() {
    for case in [704, 2084].map(Case::draw) {
        assert_eq!(case.violation(&case.test().0), None);
    }
}

#[test]
#[ignore = "slow"]
fn exploring_does_not_accuse_a_fenced_job_whose_pauses_were_spoilt() {
    IS_SINGLE_THREADED.set(true);
    let case = Case::draw(2897);
    let explore = |seed| {
        let program = Program::of_job(case.job, case.servers, Load { seed, ..case.load });
        crate::test(&program, &Options { task: Task::Explore(1), ..program.options.clone() })
            .unwrap()
    };
    let has_spoilt_pauses =
        |it: &Results| it.profile.locks.iter().any(|lock| lock.fencing == Fencing::Unknown);
    let results = (0..50).map(explore).find(has_spoilt_pauses).unwrap();
    assert!(results.explored.as_ref().is_some_and(|it| it.plans > 0));
    assert_eq!(case.violation(&results), None);
}

/// The restart is due in the tick after the admission, which [`Rest`](super::rest::Rest) allows only if it was asked for.
#[test]
#[ignore = "slow"]
fn a_waiter_that_has_exited_before_its_admission_is_started_again() {
    let is_started_again = |log: &Log| {
        let mut events = log.entries.iter().filter(|it| it.copy == 1).map(|it| &it.event);
        events.any(|event| matches!(event, Event::Exited(_)))
            && events.any(|event| matches!(event, Event::Admitted))
            && events.any(|event| event.line().is_some())
    };
    let (_, runs) = Case::draw(2739).test();
    assert!(runs.iter().any(|(_, log)| is_started_again(log)));
}

#[test]
#[ignore = "slow"]
fn a_seed_gives_the_same_runs_each_time() {
    let case = (0..).map(Case::draw).find(|case| case.busy == Busy::WithinBounds).unwrap();
    let [first, second] = [(); 2]
        .map(|()| Vec::from_iter(case.test().1.iter().map(|(order, log)| story(order, log, ""))));
    assert!(first.len() > 20 && first == second);
}
