//! Lines and writes that were not taken for work, but that would be a finding if they were work. `test` accuses no
//! program on a guess, so they only leave a hazard unchecked, and the user is asked about them.

use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::guesses::template::{expression, resembles};
use crate::guesses::thresholds::{GRACE, OUTPUT_LAG};
use crate::log::quoting::masked;
use crate::log::{Event, Events, Micros, NEVER};
use crate::profile::Profile;
use crate::profile::work::{Work, quoted, quoted_line};
use crate::results::Outcome;

/// The lines and writes of a single copy that may be work and that no lease covers, from its first fault until its
/// shutdown, each with its kind. There are none if the user has named the work with `--work`. If the work shows in
/// lines, writes are ignored, since a rare write is then the bookkeeping of a queue.
fn possible_work_without_lease<'a>(
    run: &'a Run<'_>,
    copy: &'a Activity<'_>,
) -> impl Iterator<Item = (Micros, &'a Event, String)> {
    let work = &run.profile.work;
    let time = run.log.fired(0).map_or(NEVER, |(at, _)| at)..=run.log.cut();
    let is_work_guessed = work.is_guessed();
    let events = run.log.events().filter(move |(at, _)| is_work_guessed && time.contains(at));
    let events = events.filter(|(_, event)| event.line().is_some() || work.lines.is_empty());
    events.filter_map(move |(at, event)| {
        let step = work.candidate(event)?;
        let leases = copy.ledger.leases.iter();
        let mut current = leases.filter(|it| (it.from..=it.until + OUTPUT_LAG).contains(&at));
        // Only the known kinds of work are known to name their keys. Any lease covers the others.
        let is_covered = current
            .any(|lease| work.may_belong_to(&step, &lease.key) || !work.lines.contains(&step.kind));
        (!is_covered).then_some((at, event, step.kind))
    })
}

/// Whether undisturbed runs had such a line or write only under the lock, although it is not counted as a step. Either
/// its kind was too rare to be taken for work, or it fits a pattern of work but has a new word, or it is new and
/// resembles a line that came only once. A line with a random word is of another kind in each run.
fn is_of_critical_section(profile: &Profile, event: &Event, kind: &str) -> bool {
    let work = &profile.work;
    let mut unique = work.left_out.iter().filter(|(_, recurs)| !**recurs);
    let is_work_with_new_word =
        work.lines.contains(kind) && !work.new_words(kind, event).is_empty();
    work.left_out.contains_key(kind)
        || is_work_with_new_word
        || is_new_line(profile, event) && unique.any(|(known, _)| resembles(kind, known))
}

/// Whether an event is a line unlike any that the undisturbed runs have printed.
fn is_new_line(profile: &Profile, event: &Event) -> bool {
    event.line().is_some_and(|line| !profile.is_usual(line))
}

/// The outcome that asks the user whether an event is work. `what` says what the event has done. For a line, the hint
/// has a value for `--work`.
fn ask(run: &Run<'_>, event: &Event, what: &str) -> Outcome {
    match event.line() {
        Some(line) => run.profile.work.ask_about(line, what),
        None => Outcome::doubt(
            format!("{} {what}, and may be work", quoted(event)),
            run.profile.more_evidence(),
        ),
    }
}

/// Asks the user if a copy that never had a valid lease may have begun its work. For such a copy, a single line or
/// write of its critical section is too many. A line is quoted rather than a write, since `--work` can name it.
pub(super) fn begins(run: &Run<'_>, copy: &Activity<'_>) -> Option<Outcome> {
    let of_section = possible_work_without_lease(run, copy)
        .filter(|(_, event, kind)| is_of_critical_section(run.profile, event, kind));
    let (_, event, _) = of_section.min_by_key(|(_, event, _)| event.line().is_none())?;
    Some(ask(run, event, "also comes without the lock"))
}

/// Asks the user if a copy may have gone on working after it lost its lease. One line may have been in flight, so lines
/// must repeat, except in a leader. Those that only resemble work count too: a line of work may change a word once the
/// lock is lost, but so may one that says that the work is skipped, and only the user can tell.
pub(super) fn goes_on(run: &Run<'_>, copy: &Activity<'_>) -> Option<Outcome> {
    let profile = run.profile;
    let work = &profile.work;
    let lost = copy.ledger.leases.iter().map(|lease| lease.until).chain(copy.resumption()).max();
    let mut streaks: BTreeMap<String, (Micros, usize)> = BTreeMap::new();
    let (_, event, _) = possible_work_without_lease(run, copy).find(|(at, event, kind)| {
        let is_known = is_of_critical_section(profile, event, kind);
        let is_changed =
            is_new_line(profile, event) && work.lines.iter().any(|known| resembles(kind, known));
        let (first, count) = streaks.entry(kind.clone()).or_insert((*at, 0));
        *count += usize::from(is_known || is_changed);
        // A service that keeps its lock for good may run a slow job only once in a run. One late line then suffices.
        let is_new_job =
            is_known && run.lock.is_kept() && lost.is_some_and(|lost| *at > lost + GRACE);
        is_new_job || work.is_noticed(*count, at - *first)
    })?;
    Some(ask(run, event, "goes on without a lease"))
}

impl Work {
    /// Asks the user whether a line is work, and leaves the hazard unchecked until `--work` answers that. `what` says
    /// what is suspicious about the line, such as "repeats after the release".
    pub(super) fn ask_about(&self, line: &str, what: &str) -> Outcome {
        let expression = |line: &str| expression(&self.kind_of(line), &masked(line));
        let new = expression(line);
        let known: BTreeSet<String> = self
            .first_lines
            .values()
            .map(|line| expression(line))
            .filter(|known| *known != new)
            .collect();
        let hint = match &*Vec::from_iter(known).join("|") {
            "" => format!("if that needs the lock, add --work '{new}'"),
            known => format!(
                "if that needs the lock, add --work '{known}|{new}'; if not, --work '{known}'"
            ),
        };
        Outcome::doubt(format!("{} {what}, and may be work", quoted_line(line)), &hint)
    }
}
