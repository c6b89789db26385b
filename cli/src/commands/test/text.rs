//! The results on one screen.

use leasehold_adversary::{Hazard, MomentKind, Timeline, Verdict};
use serde::Serialize;

use super::summary::{Entry, Summary, share_fix, verdict_of};
use crate::exit::ExitStatus;
use crate::layout::printable_quote;
use crate::report::{Level, Report, coloured, uncoloured};

/// So many locks are described.
const LOCKS: usize = 3;

pub(super) fn report(summary: &Summary<'_>, is_one_of_several: bool) -> Report<()> {
    let mut report = Report::new(());
    if is_one_of_several {
        report.heading(1, format!("== {}", shown(&summary.test.title())));
    }
    let is_detailed = summary.args.verbose || summary.test.plans.len() == 1;
    let (level, verdict) = summary.verdict();
    report.text(format!("{}: {}", coloured(level, verdict), shown(&summary.counts())));
    if let Some((_, advice)) = summary.refusal() {
        add_advice(&mut report, advice, &summary.results.output);
    } else {
        if let Some(gap) = summary.blind_spot().filter(|gap| !gap.hint.is_empty()) {
            let reason = if gap.is_in_doubt { format!("{}; ", gap.reason) } else { String::new() };
            report.text(shown(&format!("→ {reason}{}", gap.hint)));
        }
        let limit = if is_detailed { usize::MAX } else { LOCKS };
        summary.learned(limit).iter().for_each(|line| report.text(shown(line)));
    }
    if let Some((text, advice)) = super::other_servers::warning(summary.other_servers) {
        report.finding(Level::Warning, text, advice);
    }
    let seen: Vec<_> =
        summary.entries.iter().filter(|entry| entry.outcome.finding.is_some()).collect();
    for section in seen.chunk_by(|one, other| heading(one) == heading(other)) {
        report.heading(2, heading(section[0]));
        for group in section.chunk_by(|one, other| share_fix(one, other) && !is_detailed) {
            findings(&mut report, group, is_detailed);
        }
    }
    if !seen.is_empty() {
        report.blank_line();
    }
    if summary.refusal().is_none() {
        for verdict in [Verdict::Inconclusive, Verdict::NotChecked] {
            unseen(&mut report, summary, verdict);
        }
        summary.notes().iter().for_each(|note| report.finding(Level::Note, shown(note), ""));
    }
    for entry in summary.with(Verdict::Clean).filter(|_| summary.test.is_replay()) {
        report.finding(Level::Ok, format!("the plan no longer shows {}", entry.hazard), "");
    }
    if summary.args.verbose && summary.refusal().is_none() {
        let others = summary.with(Verdict::Clean).chain(summary.with(Verdict::NotApplicable));
        let row = |entry: &Entry<'_>| {
            [
                entry.hazard.to_string(),
                entry.outcome.verdict.words().to_owned(),
                shown(&entry.outcome.reason),
            ]
        };
        report.table(["hazard", "verdict", "why"], others.map(row));
    }
    if summary.status() == ExitStatus::Success {
        report.text(summary.assumed());
    }
    if let Some(described) = summary.described.filter(|_| summary.refusal().is_none()) {
        report.heading(2, format!("Compared with {}", shown(&described.file)));
        for (level, text, advice) in described.messages() {
            report.finding(level, shown(&text), shown(&advice));
        }
    }
    let contradicts = |entry| summary.described.is_some_and(|it| it.is_contradicted_by(entry));
    if let Some(worst) = seen.iter().min_by_key(|entry| (!contradicts(entry), entry.level())) {
        next_commands(&mut report, summary, worst);
    }
    report
}

/// A line for each of several tests.
pub(super) fn overview<T: Serialize>(summaries: &[Summary<'_>], data: T) -> Report<T> {
    let mut report = Report::new(data);
    let (level, verdict, count) = verdict_of(summaries);
    report.heading(1, "== All tests");
    report.text(format!("{}: {count}", coloured(level, verdict)));
    for summary in summaries {
        let (level, verdict) = summary.verdict();
        report.code(format!("{}: {}", shown(&summary.test.title()), coloured(level, verdict)));
    }
    report
}

fn heading(entry: &Entry<'_>) -> &'static str {
    match entry.section() {
        (Verdict::Found, true, _) => "Allowed",
        (Verdict::Found, _, Some(trigger)) => trigger.heading(),
        _ => "Seen only once",
    }
}

fn next_commands(report: &mut Report<()>, summary: &Summary<'_>, worst: &Entry<'_>) {
    let recipe = summary
        .results
        .profile
        .library()
        .filter(|_| worst.level() == Level::Error && !worst.hazard.is_users_check());
    report.blank_line();
    report.text(match recipe {
        Some(library) => format!("Next, read the fix, or copy the recipe for {library}:"),
        None => "Next, read the fix:".to_owned(),
    });
    for name in [worst.hazard.name()].into_iter().chain(recipe) {
        report.code(format!("leasehold explain {name}"));
    }
    if let Some(line) = summary.replay(worst).filter(|_| summary.test.plans.len() != 1) {
        report.text("Replay the plan to see its timeline, and again to check your fix:");
        report.code(line);
    }
}

/// Keys and output are the user's text.
pub(super) fn shown(text: &str) -> String {
    uncoloured(&printable_quote(text))
}

/// Findings that one change fixes.
fn findings(report: &mut Report<()>, group: &[&Entry<'_>], is_detailed: bool) {
    for (number, entry) in (1..).zip(group) {
        // Nearly every program gets these two.
        let is_common = matches!(entry.hazard, Hazard::BlockedByOwnKey | Hazard::ReleaseFailsJob);
        if is_common && !is_detailed {
            report.finding(entry.level(), entry.title(), "");
            continue;
        }
        let lead = match entry.trigger() {
            _ if entry.outcome.verdict != Verdict::Found => "inconclusive,".to_owned(),
            Some((_, event)) if entry.plan().is_some_and(|plan| !plan.is_empty()) => {
                format!("seen with {event}:")
            }
            _ => "seen:".to_owned(),
        };
        let remedy = match entry.shared_remedy().filter(|_| group.len() > 1) {
            Some(_) if number < group.len() => String::new(),
            Some(shared) => format!("One fix for these {number}: {shared}"),
            None => entry.remedy(),
        };
        let text = format!("{}\n{lead} {}", entry.title(), shown(&entry.outcome.reason));
        report.finding(entry.level(), text, remedy);
        let Some(found) = &entry.outcome.finding else { continue };
        if found.plan.schedule.is_some() && (is_detailed || entry.hazard.is_users_check()) {
            report.verbatim(super::race::columns(&found.timeline, super::race::text_width()));
        } else if is_detailed {
            let plan = entry.circumstances().unwrap_or_default();
            let lines = timeline(&found.timeline).into_iter().map(|line| shown(&line) + "\n");
            report.code(format!("plan: {plan}\n{}", lines.collect::<String>()));
        }
    }
}

/// One message for the hazards with the same reason.
fn unseen(report: &mut Report<()>, summary: &Summary<'_>, verdict: Verdict) {
    let mut entries: Vec<&Entry<'_>> =
        summary.with(verdict).filter(|entry| entry.outcome.finding.is_none()).collect();
    let grounds = |entry: &Entry<'_>| {
        (entry.level(), entry.outcome.reason.clone(), entry.outcome.hint.clone())
    };
    entries.sort_by_key(|entry| grounds(entry));
    for same in entries.chunk_by(|one, other| grounds(one) == grounds(other)) {
        let (level, reason, hint) = grounds(same[0]);
        let names: Vec<String> = same.iter().map(|entry| shown(&entry.name())).collect();
        if summary.results.profile.ignores_work
            && level == Level::Note
            && same.len() > 2
            && !summary.args.verbose
        {
            report.finding(
                level,
                format!("{} hazards {}: {}", same.len(), verdict.words(), shown(&reason)),
                "",
            );
            continue;
        }
        let required = if same[0].is_required && verdict == Verdict::NotChecked {
            "required, but "
        } else {
            ""
        };
        let text =
            format!("{required}{}: {} [{}]", verdict.words(), shown(&reason), names.join(", "));
        let is_said = summary.blind_spot().is_some_and(|gap| gap.hint == hint);
        report.finding(level, text, if is_said { String::new() } else { shown(&hint) });
    }
}

pub(super) fn timeline(timeline: &Timeline) -> Vec<String> {
    let lines = timeline.moments.iter().map(|moment| {
        let mark = match moment.kind {
            MomentKind::Program | MomentKind::Rival => "",
            MomentKind::Fault => "FAULT ",
            MomentKind::Finding => "FOUND ",
        };
        format!("{:7.3}s  {mark}{}", moment.at as f64 / 1e6, moment.sentence())
    });
    lines.collect()
}

/// Adds what to do after a refusal, and the `output` of the program that may explain it.
pub(super) fn add_advice<T: Serialize>(report: &mut Report<T>, advice: &str, output: &[String]) {
    report.text(format!("→ {advice}"));
    if !output.is_empty() {
        report.text("Its output ends with:");
        report.code(output.iter().map(|line| format!("| {}\n", shown(line))).collect::<String>());
    }
}
