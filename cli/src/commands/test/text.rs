//! The results on one screen.

use std::collections::BTreeMap;

use leasehold_history::words::list;
use leasehold_program_tester::{MomentKind, Outcome, Results, Timeline, Verdict};
use serde::Serialize;

use super::summary::{Entry, Summary, share_fix, verdict_of};
use super::{pass, race, table};
use crate::layout::printable_quote;
use crate::report::{Level, Report, coloured, uncoloured};

/// So many locks are described.
const LOCKS: usize = 3;
/// A note names so many hazards, and counts the others.
pub(super) const NAMES: usize = 3;

pub(super) fn report(summary: &Summary<'_>, is_one_of_several: bool) -> Report<()> {
    let mut report = Report::new(());
    if is_one_of_several {
        report.heading(1, format!("== {}", shown(&summary.test.title())));
    }
    let has_passed = summary.has_no_error();
    let shows_replayed_finding =
        summary.test.plans.len() == 1 && summary.with(Verdict::Found).next().is_some();
    if has_passed && !summary.args.verbose && !shows_replayed_finding {
        pass::add_to(&mut report, summary);
        return report;
    }
    let is_detailed = summary.args.verbose || summary.test.plans.len() == 1;
    add_headline(&mut report, summary);
    if let Some((_, advice)) = summary.refusal() {
        add_advice(&mut report, advice, summary.results);
    } else {
        let limit = if is_detailed { usize::MAX } else { LOCKS };
        summary.learned(limit).iter().for_each(|line| report.text(shown(line)));
    }
    if let Some((text, advice)) = super::other_servers::warning(summary.other_servers) {
        report.finding(Level::Warning, text, advice);
    }
    let seen = summary.entries.iter().filter(|entry| entry.outcome.finding.is_some());
    let (common, seen): (Vec<_>, Vec<_>) = seen.partition(|it| it.is_common() && !is_detailed);
    for section in seen.chunk_by(|one, other| heading(one) == heading(other)) {
        report.heading(2, heading(section[0]));
        for group in section.chunk_by(|one, other| share_fix(one, other) && !is_detailed) {
            findings(&mut report, summary, group, is_detailed);
        }
    }
    if !seen.is_empty() {
        report.blank_line();
    }
    common.iter().for_each(|entry| add_common(&mut report, entry));
    if summary.refusal().is_none() {
        for verdict in [Verdict::Inconclusive, Verdict::NotChecked] {
            for group in unseen(summary, verdict) {
                add_unseen(&mut report, summary, &group);
            }
        }
        summary.notes().iter().for_each(|note| report.finding(Level::Note, shown(note), ""));
    }
    for entry in summary.with(Verdict::Clean).filter(|_| summary.test.is_replay() && !has_passed) {
        report.finding(Level::Ok, format!("the plan no longer shows {}", entry.hazard), "");
    }
    if summary.args.verbose && summary.refusal().is_none() {
        summary.entries.iter().for_each(|entry| add_run_without_finding(&mut report, entry));
        let others = summary.with(Verdict::Clean).chain(summary.with(Verdict::NotApplicable));
        let row = |entry: &Entry<'_>| {
            [
                entry.hazard.to_string(),
                entry.outcome.verdict.words().to_owned(),
                shown(&entry.outcome.reason),
            ]
        };
        report.table(["hazard", "verdict", "why"], others.map(row));
        table::add_to(&mut report, summary.results);
    }
    if has_passed {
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
    if has_passed {
        pass::add_verdict(&mut report, summary);
    }
    report
}

/// Adds the first line, and after "Partly checked" what would make the test complete.
pub(super) fn add_headline(report: &mut Report<()>, summary: &Summary<'_>) {
    let (level, verdict) = summary.verdict();
    let counts = if summary.args.verbose {
        summary.counts()
    } else {
        summary.counts_of(|it| it.is_relevant() && !it.is_common())
    };
    report.text(format!("{}: {}", coloured(level, verdict), shown(&counts)));
    if let Some(gap) = summary.blind_spot().filter(|gap| !gap.hint.is_empty()) {
        let reason = if gap.is_in_doubt { format!("{}; ", gap.reason) } else { String::new() };
        report.text(shown(&format!("→ {reason}{}", gap.hint)));
    }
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

/// Adds the note on a [common](Entry::is_common) finding.
pub(super) fn add_common(report: &mut Report<()>, entry: &Entry<'_>) {
    report.finding(Level::Note, entry.title(), "");
}

/// Adds the timeline of a replay that no longer shows its hazard.
fn add_run_without_finding(report: &mut Report<()>, entry: &Entry<'_>) {
    let run = entry.outcome.timeline.as_ref().filter(|_| entry.outcome.finding.is_none());
    let Some(run) = run else { return };
    report.text(format!("What happened in the replay for {}:", shown(&entry.name())));
    if run.rows.is_empty() {
        report.verbatim(race::columns(run, race::text_width(), true));
    } else {
        report.code(String::from_iter(timeline(run).iter().map(|line| shown(line) + "\n")));
    }
}

/// Findings that one change fixes.
pub(super) fn findings(
    report: &mut Report<()>,
    summary: &Summary<'_>,
    group: &[&Entry<'_>],
    is_detailed: bool,
) {
    for (number, entry) in (1..).zip(group) {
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
            let is_same_race =
                |other: &&Entry<'_>| other.hazard.is_users_check() && other.plan() == entry.plan();
            match summary
                .entries
                .iter()
                .find(is_same_race)
                .filter(|it| it.hazard < entry.hazard && !is_detailed)
            {
                Some(first) => report.code(format!("The timeline is that of {}.", first.hazard)),
                None => report.verbatim(race::columns(
                    &found.timeline,
                    race::text_width(),
                    summary.args.verbose,
                )),
            }
        } else if is_detailed {
            let plan = entry.circumstances().unwrap_or_default();
            let lines = timeline(&found.timeline).into_iter().map(|line| shown(&line) + "\n");
            report.code(format!("plan: {plan}\n{}", lines.collect::<String>()));
        } else if let located @ [_, ..] = &mut entry.located()[..] {
            located.sort_by_key(|moment| moment.at);
            report.code(String::from_iter(
                located.iter().map(|it| shown(&(it.sentence() + &it.place())) + "\n"),
            ));
        }
    }
}

/// The hazards with this verdict that were not seen, grouped by their reason.
pub(super) fn unseen<'a>(summary: &'a Summary<'a>, verdict: Verdict) -> Vec<Vec<&'a Entry<'a>>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for entry in summary.with(verdict).filter(|it| summary.args.verbose || it.is_relevant()) {
        if let Outcome { finding: None, reason, hint, .. } = entry.outcome {
            groups.entry((entry.level(), reason, hint)).or_default().push(entry);
        }
    }
    groups.into_values().collect()
}

/// Adds one message for a group of [`unseen`] hazards.
pub(super) fn add_unseen(report: &mut Report<()>, summary: &Summary<'_>, group: &[&Entry<'_>]) {
    let (level, Outcome { verdict, reason, hint, .. }) = (group[0].level(), group[0].outcome);
    let most = if level == Level::Note && !summary.args.verbose { NAMES } else { usize::MAX };
    let names = list(group.iter().map(|entry| entry.name()), most);
    let lead = match verdict {
        Verdict::Clean => String::new(),
        _ if group[0].is_error() => format!("required, but {}: ", verdict.words()),
        Verdict::Found | Verdict::Inconclusive | Verdict::NotChecked | Verdict::NotApplicable => {
            format!("{}: ", verdict.words())
        }
    };
    let is_said = summary.blind_spot().is_some_and(|gap| gap.hint == *hint);
    let text = shown(&format!("{lead}{reason} [{names}]"));
    report.finding(level.min(Level::Note), text, if is_said { String::new() } else { shown(hint) });
}

pub(super) fn timeline(timeline: &Timeline) -> Vec<String> {
    let lines = timeline.moments.iter().map(|moment| {
        let mark = match moment.kind {
            MomentKind::Program | MomentKind::Rival => "",
            MomentKind::Fault => "FAULT ",
            MomentKind::Finding => "FOUND ",
        };
        format!("{:7.3}s  {mark}{}{}", moment.at as f64 / 1e6, moment.sentence(), moment.place())
    });
    lines.collect()
}

/// Adds what to do after a refusal, and what may explain it: the run that has failed, and the output of the program.
pub(super) fn add_advice<T: Serialize>(report: &mut Report<T>, advice: &str, results: &Results) {
    report.text(format!("→ {advice}"));
    let run = super::refusal::failed_run(results);
    if !run.is_empty() {
        report.text("In that run:");
        report.code(String::from_iter(run.iter().map(|line| shown(line) + "\n")));
    }
    let output = &results.output;
    if !output.is_empty() {
        report.text("Its output ends with:");
        report.code(output.iter().map(|line| format!("| {}\n", shown(line))).collect::<String>());
    }
}
