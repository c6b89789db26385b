//! Lines that were not taken for work, and that would have changed a verdict as work. They convict nobody, but the
//! user is asked about them.

use std::collections::BTreeMap;

use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::inference::template::resembles;
use crate::inference::thresholds::{GRACE, OUTPUT_LAG};
use crate::log::{Event, Events, Micros, NEVER};
use crate::profile::{Profile, Source};
use crate::verdict::Outcome;
use crate::work::quoted;

/// What a single copy has done without a lease since its first fault, and that may be work. With each: its kind.
fn unprotected<'a>(
    run: &'a Run<'_>,
    copy: &'a Activity<'_>,
) -> impl Iterator<Item = (Micros, &'a Event, String)> {
    let work = &run.profile.work;
    let time = run.log.fired(0).map_or(NEVER, |(at, _)| at)..=run.log.cut();
    let events = run
        .log
        .events()
        .filter(move |(at, _)| time.contains(at) && work.source() == Source::Guessed);
    // Beside lines of work, a rare write is the bookkeeping of a queue.
    let events = events.filter(|(_, event)| event.line().is_some() || work.lines.is_empty());
    events.filter_map(move |(at, event)| {
        let step = work.candidate(event)?;
        let mut leases = copy
            .ledger
            .leases
            .iter()
            .filter(|lease| (lease.from..=lease.until + OUTPUT_LAG).contains(&at));
        let is_covered = leases
            .any(|lease| work.may_belong_to(&step, &lease.key) || !work.lines.contains(&step.kind));
        (!is_covered).then_some((at, event, step.kind))
    })
}

/// Whether undisturbed runs had such a line or write only under the lock.
fn is_of_section(profile: &Profile, event: &Event, kind: &str) -> bool {
    let work = &profile.work;
    // A line with a random word is of another kind in each run.
    let mut unique = work.left_out.iter().filter(|(_, recurs)| !**recurs);
    work.left_out.contains_key(kind)
        || work.lines.contains(kind) && !work.new_words(kind, event).is_empty()
        || is_new_line(profile, event) && unique.any(|(known, _)| resembles(kind, known))
}

fn is_new_line(profile: &Profile, event: &Event) -> bool {
    event.line().is_some_and(|line| !profile.is_usual(line))
}

fn ask(run: &Run<'_>, event: &Event, what: &str) -> Outcome {
    match event.line() {
        Some(line) => run.profile.work.ask_about(line, what),
        None => Outcome::doubt(
            format!("{} {what}, and may be work", quoted(event)),
            run.profile.more_evidence(),
        ),
    }
}

/// For a copy that never had a valid lease, a single line of its locked section is too many.
pub(super) fn begins(run: &Run<'_>, copy: &Activity<'_>) -> Option<Outcome> {
    let of_section =
        unprotected(run, copy).filter(|(_, event, kind)| is_of_section(run.profile, event, kind));
    let (_, event, _) = of_section.min_by_key(|(_, event, _)| event.line().is_none())?;
    Some(ask(run, event, "also comes without the lock"))
}

/// After a lease, lines must repeat. A line of work may change a word once the lock is lost, but so may one that
/// says that the work is skipped.
pub(super) fn goes_on(run: &Run<'_>, copy: &Activity<'_>) -> Option<Outcome> {
    let (profile, work) = (run.profile, &run.profile.work);
    let lost = copy.ledger.leases.iter().map(|lease| lease.until).chain(copy.resumption()).max();
    let mut streaks: BTreeMap<String, (Micros, usize)> = BTreeMap::new();
    let (_, event, _) = unprotected(run, copy).find(|(at, event, kind)| {
        let is_known = is_of_section(profile, event, kind);
        let is_changed =
            is_new_line(profile, event) && work.lines.iter().any(|known| resembles(kind, known));
        let (first, count) = streaks.entry(kind.clone()).or_insert((*at, 0));
        *count += usize::from(is_known || is_changed);
        // The slow job of a leader may come only once in a run.
        let is_new_job =
            is_known && run.lock.is_kept() && lost.is_some_and(|lost| *at > lost + GRACE);
        is_new_job || work.is_noticed(*count, at - *first)
    })?;
    Some(ask(run, event, "goes on without a lease"))
}
