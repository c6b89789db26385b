//! A pass in a few lines: what was established, what weakens that, and what to try next.

use leasehold_history::words::list;
use leasehold_program_tester::{Coverage, Disturbance, Hazard, Verdict};
use leasehold_world::counted;

use super::other_servers;
use super::summary::{Entry, Summary, share_fix};
use super::text::{NAMES, add_common, add_headline, add_unseen, findings, shown, unseen};
use crate::layout::Stream;
use crate::report::{Level, Report};

/// The most rows of a pass, besides its findings.
const ROWS: usize = 10;

/// Adds the whole result of a test that has passed. The gaps of single hazards get their reasons as far as there is room,
/// and the others share one note.
pub(super) fn add_to(report: &mut Report<()>, summary: &Summary<'_>) {
    let gaps = gaps_of_hazards(summary);
    let fits = |explained: &usize| {
        let mut draft = Report::new(());
        add_beginning(&mut draft, summary);
        add_ending(&mut draft, summary, &gaps, *explained);
        draft.terminal(Stream::Output.columns()).lines().count() <= ROWS
    };
    // The reason for "Partly checked" is needed even if there is no room.
    let fewest = usize::from(gaps.first().is_some_and(|group| has_blind_spot(summary, group)));
    let explained = (fewest..=gaps.len()).rev().find(fits).unwrap_or(fewest);
    add_beginning(report, summary);
    add_warnings(report, summary);
    add_ending(report, summary, &gaps, explained);
}

/// The hazards that were not decided, or are clean with a remark, grouped by their reason. The gravest come first.
fn gaps_of_hazards<'a>(summary: &'a Summary<'a>) -> Vec<Vec<&'a Entry<'a>>> {
    let verdicts = [Verdict::Inconclusive, Verdict::NotChecked, Verdict::Clean];
    let mut groups = verdicts.map(|verdict| unseen(summary, verdict)).concat();
    groups.retain(|group| {
        let outcome = group[0].outcome;
        let is_below_headline =
            has_blind_spot(summary, group) && outcome.is_in_doubt && !outcome.hint.is_empty();
        // Every lock stays blocked for its TTL after a crash.
        let is_usual = group[0].hazard == Hazard::CrashBlocksLock
            && outcome.verdict == Verdict::Clean
            && !outcome.is_in_doubt;
        !outcome.reason.is_empty() && !is_below_headline && !is_usual
    });
    groups.sort_by_key(|group| {
        let gravest = group.iter().map(|entry| (!entry.is_blind_spot, entry.severity())).min();
        (!has_blind_spot(summary, group), gravest)
    });
    groups
}

fn has_blind_spot(summary: &Summary<'_>, group: &[&Entry<'_>]) -> bool {
    summary
        .blind_spot()
        .is_some_and(|gap| group.iter().any(|entry| std::ptr::eq(gap, entry.outcome)))
}

fn add_beginning(report: &mut Report<()>, summary: &Summary<'_>) {
    add_headline(report, summary);
    // "and 1 more lock" would take the row of the second lock.
    let locks = if summary.locks().count() == 2 { 2 } else { 1 };
    summary.learned(locks).iter().for_each(|line| report.text(shown(line)));
}

fn add_warnings(report: &mut Report<()>, summary: &Summary<'_>) {
    if let Some((text, advice)) = other_servers::warning(summary.other_servers) {
        report.finding(Level::Warning, text, advice);
    }
    let seen = summary.entries.iter().filter(|it| it.outcome.finding.is_some());
    let (common, seen): (Vec<_>, Vec<_>) = seen.partition(|it| it.is_common());
    for group in seen.chunk_by(|one, other| share_fix(one, other)) {
        findings(report, summary, group, false);
    }
    if let Some(described) = summary.described {
        for (level, text, advice) in
            described.messages().into_iter().filter(|it| it.0 <= Level::Warning)
        {
            report.finding(level, shown(&format!("{}: {text}", described.file)), shown(&advice));
        }
    }
    common.iter().for_each(|entry| add_common(report, entry));
}

/// Adds what follows the warnings, with the reasons of the first `explained` of the `gaps`.
fn add_ending(
    report: &mut Report<()>,
    summary: &Summary<'_>,
    gaps: &[Vec<&Entry<'_>>],
    explained: usize,
) {
    let (explained, others) = gaps.split_at(explained);
    explained.iter().for_each(|group| add_unseen(report, summary, group));
    let mut notes = summary.gaps();
    let unreached =
        summary.results.coverage.iter().map(|it| it.unreached).filter(|count| *count > 0);
    notes.extend(unreached.map(|count| {
        format!("{} could not be reached; see --verbose", counted(count, "further schedule"))
    }));
    notes.extend(summary.described.and_then(|described| described.unobserved()));
    let others = list(others.iter().flatten().map(|entry| entry.name()), NAMES);
    notes.extend((!others.is_empty()).then(|| format!("--verbose has caveats on {others}")));
    notes.iter().for_each(|note| report.finding(Level::Note, shown(note), ""));
    let mut shown_gaps = explained.iter().map(|group| group[0].outcome).chain(summary.blind_spot());
    if shown_gaps.all(|gap| gap.hint.is_empty()) {
        report.text(format!("Next: {}.", next_step(summary)));
    }
    add_verdict(report, summary);
}

/// The most useful thing to try, if no gap has asked for something.
fn next_step(summary: &Summary<'_>) -> &'static str {
    match &summary.results.coverage {
        _ if summary.test.is_replay() => "leave out --replay, to look for the other hazards",
        None => "to find races on your data, add --once or --verify",
        Some(_) if summary.test.settings.via.is_empty() => {
            "if the program also uses a database, name that with --via"
        }
        Some(coverage) if coverage.disturbed[&Disturbance::Crash] == 0 => {
            "if the job is run again after a crash, add --crash"
        }
        Some(_) => "--verbose lists what else was not tried",
    }
}

/// Adds the last line of a pass.
pub(super) fn add_verdict(report: &mut Report<()>, summary: &Summary<'_>) {
    let found = list(summary.with(Verdict::Found).map(|entry| entry.hazard.to_string()), NAMES);
    if summary.test.is_replay() && !found.is_empty() && summary.verdict().0 == Level::Ok {
        return report.finding(
            Level::Warning,
            format!("the replay shows {found}, but that does not fail a test"),
            "",
        );
    }
    let (level, _) = summary.verdict();
    let clean = list(summary.with(Verdict::Clean).map(|entry| entry.hazard.to_string()), NAMES);
    let established = match &summary.results.coverage {
        _ if summary.test.is_replay() => {
            (!clean.is_empty()).then(|| format!("the plan no longer shows {clean}"))
        }
        _ if level != Level::Ok => None,
        Some(coverage) => established_by_schedules(summary, coverage),
        None => established_by_faults(summary),
    };
    let mut text = established.unwrap_or_else(|| "no error was found".to_owned());
    if level == Level::Ok {
        return report.finding(level, shown(&text), "");
    }
    text += ", but the program is only partly checked";
    let ways = summary.how_to_accept_gaps();
    if ways.is_empty() {
        return report.finding(level, shown(&text), "");
    }
    report.finding(level, shown(&format!("{text}. To accept that, add")), "");
    // Code is never wrapped, so it can be copied.
    ways.iter().for_each(|way| report.code(shown(way)));
}

/// Whether some of these hazards are clean, and each is either that, without any remark, or does not apply.
fn are_clean(summary: &Summary<'_>, hazards: &[Hazard]) -> bool {
    let entries = summary.entries.iter().filter(|entry| hazards.contains(&entry.hazard));
    let mut outcomes = entries
        .map(|entry| entry.outcome)
        .filter(|it| it.verdict != Verdict::NotApplicable)
        .peekable();
    outcomes.peek().is_some()
        && outcomes.all(|it| it.verdict == Verdict::Clean && it.reason.is_empty())
}

/// Joins the claims whose hazards are clean.
fn claimed(summary: &Summary<'_>, claims: &[(&[Hazard], &str)]) -> Option<String> {
    let proven = claims.iter().filter(|(hazards, _)| are_clean(summary, hazards));
    proven.map(|(_, claim)| (*claim).to_owned()).reduce(|all, next| format!("{all}, and {next}"))
}

fn established_by_schedules(summary: &Summary<'_>, coverage: &Coverage) -> Option<String> {
    let claims = claimed(
        summary,
        &[
            (&[Hazard::VerifyFailed], "your check passed"),
            (&[Hazard::RanTwice], "nothing ran twice"),
        ],
    )?;
    let servers = list(coverage.servers.iter().cloned(), NAMES);
    let mut text = format!("{claims} while messages to {servers} were held");
    text.extend(coverage.instances.map(|count| match count {
        1 => ", on one instance".to_owned(),
        _ => format!(", also on {count} instances"),
    }));
    let survived = coverage.disturbed.iter().filter(|(_, count)| **count > 0);
    let survived = list(survived.map(|(by, _)| format!("--{}", by.words().option)), NAMES);
    text.extend((!survived.is_empty()).then(|| format!(", and with {survived}")));
    Some(text)
}

fn established_by_faults(summary: &Summary<'_>) -> Option<String> {
    // Two copies also overlap after any of the other errors, which the user may have allowed.
    if summary.entries.iter().any(|entry| entry.is_allowed && entry.outcome.finding.is_some()) {
        return Some("no error besides those that you allow".to_owned());
    }
    claimed(
        summary,
        &[
            (&[Hazard::TwoHolders], "one copy worked at a time"),
            (&Hazard::WORK_AFTER_LOSS, "the work stopped when the lock was lost"),
        ],
    )
}
