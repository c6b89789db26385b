//! The results as JSON.

use leasehold_history::Severity;
use leasehold_program_tester::{
    Coverage, ErrorReply, Explored, Hazard, MomentKind, Origin, Timeline, Trigger, Verdict, rounded,
};
use serde::Serialize;

use super::description::Described;
use super::summary::{Entry, Summary, status_of, verdict_of};
use super::table::{self, JsonCell};
use crate::commands::diagnose::json::all_waits;
use crate::exit::ExitStatus;

#[derive(Serialize)]
pub(super) struct Json<'a> {
    version: u32,
    /// That of the test in the project file.
    name: Option<&'a str>,
    passed: bool,
    interrupted: bool,
    /// The first line of the text, but with every hazard counted.
    summary: String,
    /// If nothing was played: why, what to do, and the last lines of the command.
    refusal: Option<Refusal<'a>>,
    locks: Vec<Lock<'a>>,
    work: Work<'a>,
    hazards: Vec<HazardResult<'a>>,
    notes: Vec<String>,
    faults: Vec<JsonCell<'a>>,
    explored: Option<Explored>,
    schedules: Option<&'a Coverage>,
    runs: usize,
    virtual_time: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<&'a Described>,
}

#[derive(Serialize)]
struct Refusal<'a> {
    reason: String,
    remedy: &'static str,
    output: &'a [String],
    /// What has happened in an undisturbed run that has failed.
    timeline: Vec<Moment>,
    errors: &'a [ErrorReply],
    /// If that run has not ended: who has each key, who waits for it, and the last requests.
    hang: &'a [String],
}

#[derive(Serialize)]
struct Lock<'a> {
    pattern: &'a str,
    nodes: usize,
    leases: usize,
    ttl_ms: Option<i64>,
    renewal_interval_ms: Option<i64>,
    has_work: bool,
    /// The waits for the lock in one undisturbed run.
    all_waits: serde_json::Value,
}

#[derive(Serialize)]
struct Work<'a> {
    regex: Option<&'a str>,
    lines: Vec<&'a str>,
    writes: Vec<&'a str>,
}

#[derive(Serialize)]
struct HazardResult<'a> {
    name: Hazard,
    severity: Severity,
    verdict: Verdict,
    allowed: bool,
    description: &'static str,
    reason: &'a str,
    remedy: String,
    /// What would let it be checked.
    hint: &'a str,
    /// The pattern of the lock that the plan disturbs.
    lock: Option<&'a str>,
    trigger: Option<Trigger>,
    plan: Option<Vec<String>>,
    /// How many copies of the command the plan runs.
    copies: Option<usize>,
    plan_file: Option<String>,
    replay: Option<String>,
    /// `FILE:LINE` of the most telling request.
    source: Option<String>,
    timeline: Vec<Moment>,
}

#[derive(Serialize)]
struct Moment {
    at_ms: i64,
    kind: MomentKind,
    text: String,
    source: Option<String>,
    from_library: bool,
}

fn source((file, line): (&str, usize)) -> String {
    format!("{file}:{line}")
}

fn moments(timeline: Option<&Timeline>) -> Vec<Moment> {
    let moments = timeline.iter().flat_map(|timeline| &timeline.moments).map(|moment| Moment {
        at_ms: moment.at / 1_000,
        kind: moment.kind,
        text: moment.sentence(),
        source: moment.origin.as_ref().and_then(Origin::line).map(source),
        from_library: moment.origin == Some(Origin::Library),
    });
    moments.collect()
}

/// The results of several tests.
#[derive(Serialize)]
pub(super) struct All<'a> {
    version: u32,
    passed: bool,
    interrupted: bool,
    summary: String,
    tests: Vec<Json<'a>>,
}

pub(super) fn of_all<'a>(summaries: &[Summary<'a>]) -> All<'a> {
    let (_, verdict, count) = verdict_of(summaries);
    All {
        version: 1,
        passed: status_of(summaries) == ExitStatus::Success,
        interrupted: summaries.iter().any(|summary| summary.results.is_interrupted),
        summary: format!("{verdict}: {count}"),
        tests: summaries.iter().map(of).collect(),
    }
}

pub(super) fn of<'a>(summary: &Summary<'a>) -> Json<'a> {
    let results = summary.results;
    let work = &results.profile.work;
    let ms = |micros: i64| rounded(micros) / 1_000;
    let locks = results.profile.locks.iter().filter(|lock| lock.is_chosen).map(|lock| Lock {
        pattern: &lock.pattern,
        nodes: lock.nodes.len(),
        leases: lock.lease_count(),
        ttl_ms: lock.ttl.map(ms),
        renewal_interval_ms: lock.interval.map(ms),
        has_work: lock.has_work(),
        all_waits: all_waits(&lock.waits),
    });
    Json {
        version: 1,
        name: summary.test.name.as_deref(),
        passed: summary.status() == ExitStatus::Success,
        interrupted: results.is_interrupted,
        summary: format!("{}: {}", summary.verdict().1, summary.counts_of(|_| true)),
        refusal: summary.refusal().map(|(reason, remedy)| Refusal {
            reason,
            remedy,
            output: &results.output,
            timeline: moments(results.failed_run.as_ref().map(|run| &run.timeline)),
            errors: results.failed_run.as_ref().map_or(&[], |run| &run.errors),
            hang: results.failed_run.as_ref().map_or(&[], |run| &run.hang),
        }),
        locks: locks.collect(),
        work: Work {
            regex: work.regex.as_deref(),
            lines: work.lines.iter().map(String::as_str).collect(),
            writes: work.writes.iter().map(String::as_str).collect(),
        },
        hazards: summary.entries.iter().map(|entry| hazard(summary, entry)).collect(),
        notes: summary.all_notes(),
        faults: table::json(results),
        explored: results.explored,
        schedules: results.coverage.as_ref(),
        runs: results.runs,
        virtual_time: summary.test.settings.virtual_time,
        description: summary.described,
    }
}

fn hazard<'a>(summary: &Summary<'a>, entry: &Entry<'a>) -> HazardResult<'a> {
    let outcome = entry.outcome;
    HazardResult {
        name: entry.hazard,
        severity: entry.severity(),
        verdict: outcome.verdict,
        allowed: entry.is_allowed,
        description: entry.hazard.description(),
        reason: &outcome.reason,
        remedy: entry.remedy(),
        hint: &outcome.hint,
        lock: outcome
            .finding
            .as_ref()
            .and_then(|found| Some(&*summary.results.lock_of(entry.hazard, found)?.pattern)),
        trigger: entry.trigger().map(|(trigger, _)| trigger),
        plan: entry.plan(),
        copies: outcome.finding.as_ref().map(|found| found.plan.others + 1),
        plan_file: entry.plan_file.map(|file| file.to_string_lossy().into_owned()),
        replay: summary.replay(entry),
        source: entry.source().map(source),
        timeline: moments(outcome.finding.as_ref().map(|found| &found.timeline)),
    }
}
