//! Learns, plans and judges without servers, from stored runs.
//!
//! `tests/runs` has two files for each program: its runs, and the text that they must give. The programs are the
//! libraries, services and home-made locks of `tests/card/store_runs.py`, and the home-made locks of
//! `cli/tests/cli/test_{hazards,copies,services}.rs`. `.ci/store-runs` records the runs again; `UPDATE_EXPECT=1`
//! rewrites only the texts.

mod checked;
mod homemade;
mod wording;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex};

use expect_test::expect_file;
use flate2::read::GzDecoder;
use leasehold_history::words::duration;
use serde::Deserialize;
use strum::IntoEnumIterator;

use super::Campaign;
use super::rivals::rests_on_rival;
use super::scenarios::{Agenda, agenda};
use super::tally::Tally;
use crate::campaign::player::ErrorKeeper;
use crate::inference::with_roles;
use crate::oracles::judgement::{Judgement, judge};
use crate::oracles::void::Void;
use crate::profile::Exclusion;
use crate::results::{Outcome, Results};
use crate::scheduler::faults::goal::is_decided;
use crate::simulation::is_found_in_simulation;
use crate::{
    Conclusion, End, Harness, Hazard, Headline, Lock, Log, Options, Order, Plan, Play, Player,
    Policy, Profile, Progress, SECOND, Task, Verdict,
};

/// One test on real servers.
#[derive(Deserialize)]
struct StoredTest {
    /// Those of `leasehold test`.
    options: Vec<String>,
    /// What it has found, as its author expects.
    found: BTreeSet<Hazard>,
    runs: Mutex<Vec<StoredRun>>,
}

#[derive(Deserialize)]
struct StoredRun {
    /// `None` for an undisturbed run.
    play: Option<StoredPlay>,
    #[serde(rename = "trace", with = "crate::log::by_copy")]
    log: Log,
}

#[derive(Deserialize)]
struct StoredPlay {
    lock: usize,
    /// That of the lock. While keys are put to the test, several have the same index.
    pattern: String,
    plan: Plan,
    wanted: Vec<Hazard>,
    #[serde(default)]
    is_cell: bool,
    #[serde(default)]
    longest_reply: Option<i64>,
}

impl StoredTest {
    fn options(&self) -> Options {
        let value =
            |option: &str| self.options.iter().skip_while(|word| *word != option).nth(1).cloned();
        let time =
            |option| Some(value(option)?.trim_end_matches('s').parse::<i64>().unwrap() * SECOND);
        Options {
            task: Task::Scenarios,
            pose: None,
            fails_fast: false,
            plays_all_holds: false,
            has_virtual_time: false,
            growing: crate::Growing::default(),
            harness: Harness::default(),
            keys: value("--key").into_iter().collect(),
            work: value("--work"),
            patience: time("--patience").unwrap(),
            service_time: time("--for"),
            servers: value("--nodes").map_or(1, |nodes| nodes.parse().unwrap()),
            jobs: 3,
            allowed: Vec::new(),
            command: String::new(),
            timeout: 300 * SECOND,
        }
    }
}

/// Hands out each run once.
impl Player for StoredTest {
    type Error = String;

    fn play(&self, order: &Order, _: &mut dyn FnMut()) -> Result<Log, String> {
        let ordered =
            order.play.as_ref().map(|play| (&play.target().pattern, &play.plan, &play.wanted));
        let is_ordered = |run: &StoredRun| {
            run.play.as_ref().map(|play| (&play.pattern, &play.plan, &play.wanted)) == ordered
        };
        let mut runs = self.runs.lock().unwrap();
        let index = runs.iter().position(is_ordered);
        let index = index.ok_or_else(|| format!("no run has {ordered:?}; run .ci/store-runs"))?;
        Ok(runs.remove(index).log)
    }

    fn show(&self, _: Progress<'_>) {}
}

/// Answers each order with the first run that has its plan, so that it does not matter which thread asks first.
struct FirstRuns<'a>(&'a [StoredRun]);

impl Player for FirstRuns<'_> {
    type Error = String;

    fn play(&self, order: &Order, _: &mut dyn FnMut()) -> Result<Log, String> {
        // Some plans are played both with a rival and, to see the recovery, without one.
        let lacks_rival = |wanted: &[Hazard]| wanted.contains(&Hazard::NeverRecovers);
        let ordered = order.play.as_ref().map(|it| (it.lock, &it.plan, it.longest_reply));
        let runs = self.0.iter().filter(|run| {
            run.play.as_ref().map(|it| (it.lock, &it.plan, it.longest_reply)) == ordered
        });
        let has_other_rival = |run: &&StoredRun| {
            run.play
                .as_ref()
                .zip(order.play.as_ref())
                .is_some_and(|(one, other)| lacks_rival(&one.wanted) != lacks_rival(&other.wanted))
        };
        Ok(runs.min_by_key(has_other_rival).map(|run| run.log.clone()).unwrap_or_default())
    }

    fn show(&self, _: Progress<'_>) {}
}

/// What today's code makes of a [`StoredTest`].
struct Judged {
    path: PathBuf,
    found_on_servers: BTreeSet<Hazard>,
    profile: Profile,
    /// One for each chosen lock.
    agendas: Vec<Agenda>,
    /// In the order of their plans.
    runs: Vec<(Play, Judgement)>,
    /// Those of the same runs.
    logs: Vec<Log>,
    /// What a whole campaign says, given [`FirstRuns`].
    results: Results,
    headline: Headline,
}

static TESTS: LazyLock<Vec<Judged>> = LazyLock::new(|| {
    stored_in("tests/runs").iter().map(|path| Judged::new(path, &unpacked(path))).collect()
});

fn stored_in(folder: &str) -> BTreeSet<PathBuf> {
    let folder = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).unwrap();
    let paths = folder.map(|entry| entry.unwrap().path());
    let paths: BTreeSet<PathBuf> =
        paths.filter(|path| path.extension() == Some("gz".as_ref())).collect();
    assert!(!paths.is_empty(), "no runs are stored; run .ci/store-runs");
    paths
}

fn unpacked(path: &Path) -> String {
    std::io::read_to_string(GzDecoder::new(File::open(path).unwrap())).unwrap()
}

impl Judged {
    fn new(path: &Path, json: &str) -> Judged {
        let stored: StoredTest =
            serde_json::from_str(json).expect("a new format; run .ci/store-runs");
        let options = stored.options();
        let player = ErrorKeeper::new(&stored);
        let campaign = Campaign::new(&player, &options);
        let mut results = Results::default();
        let mut learned_from = campaign.learn(&mut results);
        campaign.settle_locks(&mut learned_from, &[], &mut results);
        let profile = results.profile.clone();
        let chosen = (0..profile.locks.len()).filter(|lock| profile.locks[*lock].is_chosen);
        let agendas =
            chosen.map(|lock| agenda(&profile, lock, campaign.longest_ttl(&profile))).collect();
        player.finish().unwrap();
        assert_eq!(results.refusal, None, "{}", path.display());

        let learned_from = learned_from.into_iter().map(|log| StoredRun { play: None, log });
        let runs = Vec::from_iter(learned_from.chain(stored.runs.into_inner().unwrap()));
        let first_runs = FirstRuns(&runs);
        let player = ErrorKeeper::new(&first_runs);
        let campaign = Campaign::new(&player, &options);
        campaign.play_scenarios(&profile, Tally::default(), &mut results);
        let mut whole = results.clone();
        campaign.conclude(&mut whole);
        let headline = Conclusion::of(&whole, Policy::default(), None).headline;
        let mut runs: Vec<_> = runs.into_iter().map(|run| judged(&profile, run)).collect();
        runs.sort_by_cached_key(|((play, _), _)| (!play.plan.is_plain(), plan_text(&play.plan)));
        let (runs, logs) = runs.into_iter().unzip();
        let found_on_servers = stored.found;
        Judged {
            path: path.to_owned(),
            found_on_servers,
            profile,
            agendas,
            runs,
            logs,
            results,
            headline,
        }
    }

    /// The runs with a finding of this hazard, apart from those that rest on a stale rival.
    fn count_found(&self, hazard: Hazard) -> usize {
        let is_stale = self.runs.iter().any(|(_, judgement)| judgement.has_passed_rival);
        let valid =
            self.runs.iter().filter(|(play, _)| !(is_stale && rests_on_rival(&play.plan, hazard)));
        valid.filter(|(_, judgement)| shows(judgement, hazard)).count()
    }

    /// Whether a run could have shown this hazard, and has not.
    fn has_clean_run(&self, hazard: Hazard) -> bool {
        let is_clean = |(aim, outcome): &(Hazard, Outcome)| {
            *aim == hazard && outcome.verdict == Verdict::Clean
        };
        let mut scenarios = self.agendas.iter().flat_map(|agenda| &agenda.scenarios);
        let has_scenario = scenarios.any(|scenario| scenario.aims.iter().any(is_clean));
        let needs_no_fault = self.agendas.iter().flat_map(|agenda| &agenda.outcomes).any(is_clean);
        self.runs.iter().any(|(play, judgement)| {
            let is_aimed = if needs_no_fault {
                play.plan.is_plain()
            } else {
                has_scenario && play.wanted.contains(&hazard)
            };
            let has_caveat = judgement
                .caveats
                .iter()
                .any(|(other, outcome)| *other == hazard && outcome.verdict != Verdict::Clean);
            is_aimed && judgement.void.is_none() && !shows(judgement, hazard) && !has_caveat
        })
    }

    fn text(&self) -> String {
        let mut lines = vec!["# Learned".to_owned()];
        lines.extend(self.profile.locks.iter().flat_map(lock_lines));
        lines.push(format!("{:?}", self.profile.work));
        lines.push("\n# Planned".to_owned());
        lines.extend(self.agendas.iter().flat_map(agenda_lines));
        lines.push("\n# Judged".to_owned());
        let mut with_timeline = BTreeSet::new();
        for ((play, judgement), log) in self.runs.iter().zip(&self.logs) {
            let decided = decided_at(play, log).map(|at| format!(" | decided by {}", duration(at)));
            let plan = plan_text(&play.plan);
            let hit = match judgement.void {
                None => "Yes".to_owned(),
                Some(Void::NotReached) => "No".to_owned(),
                Some(void) => format!("{void:?}"),
            };
            lines.push(format!("{plan} | hit: {hit}{}", decided.unwrap_or_default()));
            for (hazard, finding) in &judgement.findings {
                lines.push(format!("    {hazard}: found: {}", finding.text));
                if with_timeline.insert(hazard) {
                    let moments = finding.timeline.moments.iter();
                    lines.extend(
                        moments.map(|moment| {
                            format!("    {:8} ms  {}", moment.at / 1_000, moment.text)
                        }),
                    );
                }
            }
            lines.extend(judgement.caveats.iter().map(outcome_line));
        }
        lines.extend(verdict_lines(&self.results));
        lines.push(conclusion_lines(self.headline));
        lines.join("\n") + "\n"
    }
}

fn conclusion_lines(headline: Headline) -> String {
    format!("\n# Conclusion\n{}", headline.words())
}

fn verdict_lines(results: &Results) -> Vec<String> {
    let mut lines = vec!["\n# Verdicts".to_owned()];
    for ((hazard, _), outcome) in &results.outcomes {
        lines.push(outcome_line(&(*hazard, outcome.clone())));
        let advice = outcome.finding.as_ref().map_or(&outcome.hint, |found| &found.remedy);
        lines.extend((!advice.is_empty()).then(|| format!("        {advice}")));
    }
    lines
}

fn judged(profile: &Profile, run: StoredRun) -> ((Play, Judgement), Log) {
    let (play, log) = match run.play {
        Some(StoredPlay { lock, plan, wanted, is_cell, longest_reply, .. }) => (
            Play {
                profile: profile.clone(),
                lock,
                plan,
                wanted,
                is_cell,
                longest_reply,
                keeps_timeline: false,
            },
            run.log,
        ),
        None => (Play::undisturbed(profile), with_roles(profile, &run.log)),
    };
    let mut judgement = judge(&play, &log);
    judgement.findings.sort_by_key(|(hazard, _)| *hazard);
    ((play, judgement), log)
}

/// After which quarter of its time a run could have been ended.
fn decided_at(play: &Play, log: &Log) -> Option<i64> {
    (1..=4).map(|quarter| log.until * quarter / 4).find(|until| {
        let mut so_far = Log { end: End::Running, ..log.clone() };
        so_far.truncate(*until);
        is_decided(play, &so_far)
    })
}

fn shows(judgement: &Judgement, hazard: Hazard) -> bool {
    judgement.findings.iter().any(|(found, _)| found.is_like(hazard))
}

/// The names of the flags that are set.
fn flags(all: &[(bool, &str)]) -> String {
    let set: Vec<&str> = all.iter().filter(|(is_set, _)| *is_set).map(|(_, name)| *name).collect();
    set.join(", ")
}

fn lock_lines(lock: &Lock) -> Vec<String> {
    let time = |time: Option<i64>| time.map_or("none".to_owned(), duration);
    let exclusion = match &lock.exclusion {
        Exclusion::Apart(why) => format!("Apart({:?})", why.reason()),
        other @ (Exclusion::Untried | Exclusion::Excluded | Exclusion::OwnKeys) => {
            format!("{other:?}")
        }
    };
    let traits = flags(&[
        (lock.is_chosen, "chosen"),
        (lock.is_confirmed(), "confirmed"),
        (lock.is_steady(), "steady"),
        (lock.is_concurrent, "concurrent"),
        (lock.renews_after_stall, "renews after a stall"),
        (lock.is_opaque, "opaque"),
        (true, &exclusion),
    ]);
    let steps: Vec<usize> = lock.leases().map(|lease| lease.steps).collect();
    let mut lines = vec![
        format!("lock {} on {:?}: {traits}", lock.pattern, lock.nodes),
        format!(
            "    TTL {}, interval {}, steps of its leases {steps:?}",
            time(lock.ttl),
            time(lock.interval)
        ),
    ];
    lines.extend(lock.usages.iter().map(|(signature, usage)| {
        let usage = flags(&[
            (usage.acquires, "acquires"),
            (usage.arms, "arms"),
            (usage.renews, "renews"),
            (usage.releases, "releases"),
            (usage.is_fixture, "fixture"),
            (usage.has_token, "has the token"),
            (usage.needs_cache, "needs the cache"),
        ]);
        format!("    {signature}: {usage}")
    }));
    lines
}

fn agenda_lines(agenda: &Agenda) -> Vec<String> {
    let mut lines = vec!["no scenario".to_owned()];
    lines.extend(agenda.outcomes.iter().map(outcome_line));
    for scenario in &agenda.scenarios {
        let plans: Vec<String> = scenario.plans.iter().map(plan_text).collect();
        let aims: Vec<&str> = scenario.aims.iter().map(|(hazard, _)| hazard.name()).collect();
        lines.push(format!(
            "{} | hits: {} | {}",
            plans.join(" or "),
            scenario.hits,
            aims.join(", ")
        ));
        let never_clean =
            scenario.aims.iter().filter(|(_, outcome)| outcome.verdict != Verdict::Clean);
        lines.extend(never_clean.map(outcome_line));
    }
    lines
}

fn outcome_line((hazard, outcome): &(Hazard, Outcome)) -> String {
    let line = format!("    {hazard}: {}: {}", outcome.verdict.words(), outcome.reason);
    line.trim_end_matches(": ").to_owned()
}

pub(crate) fn plan_text(plan: &Plan) -> String {
    let skip = (plan.skip > 0).then(|| format!("skip {}", plan.skip));
    let copies = (plan.others > 0).then(|| format!("{} copies", plan.others + 1));
    let words: Vec<String> = copies
        .into_iter()
        .chain(skip)
        .chain(plan.schedule.as_ref().map(ToString::to_string))
        .chain(plan.steps.iter().map(ToString::to_string))
        .collect();
    if words.is_empty() { "undisturbed".to_owned() } else { words.join(", ") }
}

#[test]
fn locks_work_plans_hits_and_findings_are_as_expected() {
    for test in &*TESTS {
        expect_file![test.path.with_extension("").with_extension("txt")].assert_eq(&test.text());
    }
}

/// Unlike the texts, this expectation does not change with `UPDATE_EXPECT=1`.
#[test]
fn the_hazards_that_recur_are_those_that_the_test_on_servers_has_found() {
    for test in &*TESTS {
        let seen = test.runs.iter().flat_map(|(_, judgement)| &judgement.findings);
        let seen = seen.map(|(hazard, _)| *hazard);
        let recurring: BTreeSet<Hazard> =
            seen.filter(|hazard| test.count_found(*hazard) > 1).collect();
        assert_eq!(recurring, test.found_on_servers, "{}", test.path.display());
    }
}

#[test]
fn a_timeout_of_the_delayed_release_is_no_complaint_about_a_renewal() {
    let name = "tests/runs/unjoined-deaf-renewer_quits-only_evalsha.json.gz";
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
    let count = |line: &str, delay: i64| {
        let mut test: serde_json::Value = serde_json::from_str(&unpacked(&path)).unwrap();
        for run in test["runs"].as_array_mut().unwrap() {
            let events = run["trace"]["events"].as_array_mut().unwrap();
            for event in events.iter_mut().filter(|it| it[1]["Line"] == "the lock is already taken")
            {
                *event = serde_json::json!([event[0].as_i64().unwrap() + delay, { "Line": line }]);
            }
        }
        Judged::new(&path, &test.to_string()).count_found(Hazard::RenewalAfterOwnRelease)
    };
    assert!(count("extend: no such lock", SECOND / 5) > 1);
    assert!(count("lock lost (timeout=2)", 0) > 1);
    assert_eq!(count("release: RedisResponseTimeoutException", SECOND / 5), 0);
}

#[test]
fn an_extra_that_has_missed_during_a_stall_is_not_dropped() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/runs/library-redis-py.json.gz");
    // In the runs that pause one of two copies, this event takes the place of the pause's end.
    let verdict = |event: serde_json::Value| {
        let mut test: serde_json::Value = serde_json::from_str(&unpacked(&path)).unwrap();
        let runs = test["runs"].as_array_mut().unwrap().iter_mut();
        for run in runs.filter(|run| run["play"]["plan"]["others"] == 1) {
            let is_paused = run["play"]["plan"]["steps"][0] == "pause work#1";
            let events = run["trace"]["events"].as_array_mut().unwrap().iter_mut();
            events
                .filter(|it| is_paused && it[1] == "Resumed")
                .for_each(|it| it[1] = event.clone());
        }
        let Judged { results, .. } = Judged::new(&path, &test.to_string());
        results.outcomes[&(Hazard::WorksAfterPause, crate::Scope::Program)].verdict
    };
    assert_eq!(verdict(serde_json::json!({ "Stalled": SECOND / 20 })), Verdict::Clean);
    assert_eq!(verdict(serde_json::json!({ "Stalled": SECOND })), Verdict::Inconclusive);
}

#[test]
fn every_hazard_is_found_in_one_run_and_clean_in_another() {
    // The hazards that only schedules show come last. `checked` and `simulation` have those.
    for hazard in Hazard::iter().filter(|hazard| *hazard < Hazard::ReadBeforeLock) {
        let is_found = TESTS.iter().any(|test| test.count_found(hazard) > 0);
        assert!(is_found || is_found_in_simulation(hazard), "{hazard} is never found");
        let is_clean = |test: &Judged| test.count_found(hazard) == 0 && test.has_clean_run(hazard);
        assert!(TESTS.iter().any(is_clean), "{hazard} is never clean");
    }
}
