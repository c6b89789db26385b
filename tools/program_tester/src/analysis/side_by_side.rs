//! The timeline of a schedule, with a column for each copy. It shows the locks, and the requests that conflict.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_failures::counted;

use super::Run;
use super::conflicts::{AnnotatedRequest, annotated_requests};
use super::essentials::{self, Relevance};
use super::footprint::SentRequest;
use super::interleaving::Interleaving;
use super::timeline::{Moment, MomentKind, Timeline, describe};
use crate::Role;
use crate::log::quoting::{masked, shortened};
use crate::log::{Answer, Call, Effect, Entry, Event, Micros, REDIS, Scheduling, is_readable};
use crate::profile::work::Recogniser;

/// Of a longer stretch of minor moments, even the whole timeline has only the ends.
const LONGEST_STRETCH: usize = 200;
/// A moment can repeat the previous one of its copy only if that is among this many latest moments.
const RECENT: usize = 2;
/// A statement that is longer than a column keeps only its verb and its tables.
const LONGEST_STATEMENT: usize = 36;
const STALE: &str = " <- STALE";
const CHANGE: &str = " <- makes it STALE";

/// The words for some entries of the log, by their indices.
type Texts = BTreeMap<usize, (String, Relevance)>;

/// The timeline of a schedule up to the finding `text`, with a column for each copy. An application may send hundreds
/// of requests, so it shows only those that can explain a race, and counts the others at its end.
pub(super) fn side_by_side(interleaving: &Interleaving<'_>, until: Micros, text: &str) -> Timeline {
    let mut requests = annotated_requests(interleaving);
    requests.retain(|request| request.sent.at <= until);
    let (shown, hidden) = choose_requests(interleaving, &requests);
    let moments = moments(interleaving, until, shown);
    let moments = count_repetitions(moments, interleaving.run.profile.servers);
    let mut moments = folded(&essentials::choose(moments));
    moments.extend(hidden.into_iter().map(|(copy, count)| {
        let text = format!("(not shown: {})", counted(count, "other request"));
        Moment { copy, is_minor: true, ..Moment::new(until, kind_of_copy(copy), text) }
    }));
    moments.push(Moment::new(until, MomentKind::Finding, text));
    let zero = moments[0].at;
    moments.iter_mut().for_each(|moment| moment.at -= zero);
    Timeline { moments, ..Timeline::default() }
}

/// A moment for each entry of the log that is worth showing. `shown` has the texts of the chosen requests, by their
/// entries. Lines of output may have any data, so only steps of work and the matches of `--once` appear.
fn moments(
    interleaving: &Interleaving<'_>,
    until: Micros,
    mut shown: Texts,
) -> Vec<(Moment, Relevance)> {
    let Run { profile, log, .. } = interleaving.run;
    let once = profile.harness.once.as_deref().and_then(|text| regex::Regex::new(text).ok());
    let matching =
        |line| once.iter().flat_map(move |regex| regex.find_iter(line)).map(|it| it.as_str());
    let mut printed: BTreeMap<&str, usize> = BTreeMap::new();
    for line in log.entries.iter().filter_map(|entry| entry.event.line()) {
        BTreeSet::from_iter(matching(line))
            .into_iter()
            .for_each(|text| *printed.entry(text).or_default() += 1);
    }
    let recogniser = Recogniser::new(&profile.work);
    let entries = log.entries.iter().enumerate().take_while(|(_, entry)| entry.at <= until);
    let moments = entries.filter_map(|(index, Entry { at, event, .. })| {
        let (text, relevance) = match event.line() {
            Some(line) => match matching(line).max_by_key(|text| printed.get(text).min(Some(&2))) {
                Some(text) => {
                    let relevance = if printed.get(text) > Some(&1) {
                        Relevance::Symptom
                    } else {
                        Relevance::Unrelated
                    };
                    (format!("prints \"{}\"", shortened(text)), relevance)
                }
                None => {
                    recogniser.step(event).map(|_| ("works".to_owned(), Relevance::Reordered))?
                }
            },
            None => shown.remove(&index).or_else(|| describe_event(event))?,
        };
        let copy = interleaving.copy_of(index);
        let is_ours = matches!(event, Event::Scheduled(_));
        let kind = if is_ours { MomentKind::Fault } else { kind_of_copy(copy) };
        Some((
            Moment { copy, request: event.request_id(), ..Moment::new(*at, kind, text) },
            relevance,
        ))
    });
    moments.collect()
}

/// Merges a moment into the previous one of its copy if the two are equal, as the tries of a waiter are. Nothing is
/// merged across a step of the scheduler, such as the start or end of a hold, since the order matters there.
fn count_repetitions(
    moments: Vec<(Moment, Relevance)>,
    servers: usize,
) -> Vec<(Moment, Relevance)> {
    let mut counts: Vec<(Moment, Relevance, usize)> = Vec::new();
    for (moment, relevance) in moments {
        let stretch = counts.iter_mut().rev().take_while(|(it, ..)| it.kind != MomentKind::Fault);
        let previous = stretch.take(RECENT).find(|(known, ..)| known.copy == moment.copy);
        match previous.filter(|(known, ..)| known.text == moment.text) {
            Some((.., count)) => *count += 1,
            None => counts.push((moment, relevance, 1)),
        }
    }
    let unit = if servers > 1 { "times, over all servers" } else { "times" };
    let moments = counts.into_iter().map(|(moment, relevance, count)| match count {
        1 => (moment, relevance),
        _ => {
            // Encrypted requests look alike, wherever they come from.
            let request = moment.request.filter(|_| is_readable(&moment.text));
            (
                Moment { text: format!("{} ({count} {unit})", moment.text), request, ..moment },
                relevance,
            )
        }
    });
    moments.collect()
}

impl Moment {
    /// Whether this moment is a read that another copy has outdated, or the write that has done so.
    pub fn is_about_stale_value(&self) -> bool {
        self.is_stale_read() || self.text.contains(CHANGE)
    }

    pub(super) fn is_stale_read(&self) -> bool {
        self.text.contains(STALE)
    }
}

/// The first copy is shown as the program, and so is an unknown one. All others are shown as rivals.
fn kind_of_copy(copy: Option<usize>) -> MomentKind {
    if copy > Some(0) { MomentKind::Rival } else { MomentKind::Program }
}

/// Chooses the requests on data that can explain a race: those that conflict with another copy, and the `BEGIN` of a
/// transaction whose commit does. Repeated reads, and the mere preparation of a statement, are left out. Returns their
/// texts by their entries, and how many other requests each copy has sent.
fn choose_requests(
    interleaving: &Interleaving<'_>,
    requests: &[AnnotatedRequest],
) -> (Texts, BTreeMap<Option<usize>, usize>) {
    let mut shown = BTreeMap::new();
    let mut hidden = BTreeMap::new();
    let hold_edges = [interleaving.held.map(|it| it.0), interleaving.hold_end.map(|it| it.0)];
    let mut reads = BTreeSet::new();
    let mut last = None;
    for (request, relevance) in requests.iter().zip(essentials::of_requests(interleaving, requests))
    {
        let SentRequest { entry, call, committed_by, .. } = &request.sent;
        let previous = last.replace(*entry);
        // After a request on a lock, or the start or end of the hold, a read is worth showing again.
        if call.role.is_some() || hold_edges.iter().any(|edge| (previous..last).contains(edge)) {
            reads.clear();
        }
        if call.role.is_some() || call.answer == Answer::Unwanted {
            continue;
        }
        let is_repeated = is_repeated_read(request, &mut reads);
        let commit = committed_by.and_then(|position| requests.get(position));
        let begins_conflict =
            call.access.opens_transaction && commit.is_some_and(|it| it.conflicts);
        let explains_race = request.conflicts && !is_repeated || begins_conflict;
        if explains_race && !call.is_preparation() {
            let mark = request.is_stale.then_some(STALE).or(request.makes_stale.then_some(CHANGE));
            let logged = interleaving.run.log.entries[*entry].event.call().unwrap_or(call);
            // Of a statement, only the tables are known, so the two copies may have used different rows.
            let doubt = if mark.is_some() && call.uses.is_empty() { "?" } else { "" };
            shown.insert(
                *entry,
                (describe_call(logged) + mark.unwrap_or_default() + doubt, relevance),
            );
        } else {
            *hidden.entry(request.copy).or_default() += 1;
        }
    }
    (shown, hidden)
}

/// Whether a conflicting read shows nothing new, because its copy has already read all its keys or tables, and nobody
/// has written them since. `reads` has what each copy has read, and is updated with this request.
fn is_repeated_read<'a>(
    request: &'a AnnotatedRequest,
    reads: &mut BTreeSet<(usize, &'a str)>,
) -> bool {
    let call = &request.exact;
    if call.access.may_write() {
        reads.retain(|(_, subject)| !call.access.subjects.contains_key(*subject));
        false
    } else if let Some(copy) = request.copy.filter(|_| request.conflicts && !call.is_preparation())
    {
        call.access.subjects.keys().filter(|subject| reads.insert((copy, subject))).count() == 0
    } else {
        false
    }
}

/// The text for a step of the scheduler, a request on a lock, or a failed exit. A lock's script may have further keys,
/// such as signals or queues. Those are shown only if the request acquires or releases them, or is denied.
fn describe_event(event: &Event) -> Option<(String, Relevance)> {
    if let Event::Scheduled(what) = event {
        Some((describe_scheduling(what)?, Relevance::Scheduling))
    } else if let Event::Request(request) = event {
        let concerns_lease = matches!(request.role(), Some(Role::Acquire | Role::Release))
            && (request.is_denied() || request.effect() != Effect::None);
        if request.position > 0 && !concerns_lease {
            return None;
        }
        let text = describe(request).replacen("the lock", &shortened(&request.key), 1);
        // Requests that leave the holder as it is, such as its renewals, must not crowd out those that change it.
        let changes_holder = !matches!(request.effect(), Effect::None | Effect::Renewed);
        let relevance = match request.role() {
            _ if changes_holder => Relevance::Lock,
            _ if request.is_denied() && request.effect() == Effect::None => Relevance::Denial,
            _ if concerns_lease => Relevance::Lock,
            Some(Role::Cleanup) => Relevance::Unrelated,
            Some(_) | None => Relevance::Reordered,
        };
        Some((text.trim_start_matches("it ").to_owned(), relevance))
    } else if let Event::Exited(code) = event {
        let text =
            code.map_or("is ended by a signal".to_owned(), |code| format!("exits with {code}"));
        (*code != Some(0)).then_some((text, Relevance::Symptom))
    } else {
        None
    }
}

/// The text for a step of the scheduler, unless that is only its bookkeeping.
fn describe_scheduling(what: &Scheduling) -> Option<String> {
    match what {
        Scheduling::Held(held) => {
            let what = if held.is_reply { "the reply to " } else { "" };
            let how = held.disturbance.map_or("HELD", |by| by.words().moment);
            Some(format!("{how}: {what}{}", describe_call(&held.call)))
        }
        Scheduling::HoldEnded(_) => Some("THE HOLD ENDS".to_owned()),
        Scheduling::Disturbed { key, .. } => Some(format!("LOST KEY: {}", shortened(key))),
        Scheduling::Expired(key) => Some(format!("LEFT TO EXPIRE: {}", shortened(key))),
        Scheduling::Restarted => Some("STARTS AGAIN".to_owned()),
        Scheduling::Began { .. }
        | Scheduling::Reached
        | Scheduling::KeptWaiting(_)
        | Scheduling::Delayed { .. } => None,
    }
}

/// A short text for a request, such as `its release`, `GET order:7` or an SQL statement. The label of a commit names
/// the statement before it, as in `COMMIT after update …`, of which only the verb is shown. An unreadable request is
/// shown with its server.
fn describe_call(call: &Call) -> String {
    match (call.role, &call.uses[..]) {
        (Some(role), _) => format!("its {}", role.text()),
        (None, [only]) if call.verb() != "EXEC" => {
            shortened(&format!("{} {}", call.verb(), only.key))
        }
        _ if call.server == REDIS => shortened(&call.label),
        _ if call.label.split(' ').nth(1) == Some("after") && call.access.ends_transaction => {
            call.verb().to_owned()
        }
        // Without its server, SQL's `SET` would look like a command of Redis.
        _ if call.is_readable() && call.label != "SET" => statement(call),
        _ => format!("{} to {}", call.label, call.server),
    }
}

/// A statement that fits a column of the timeline. One that is long, or does not name all its tables, is cut down to
/// its verb and tables, as in `select from account`. An `UPDATE` keeps its columns too, since one of them may be the
/// stale value. A request of HTTP, whose subject begins with `/`, is only shortened, and so is a statement without
/// tables.
fn statement(call: &Call) -> String {
    let text = masked(&call.label);
    let lower = text.to_lowercase();
    let mut tables = Vec::from_iter(call.access.subjects.keys().map(String::as_str));
    tables.sort_by_key(|table| lower.find(&format!(" {table}")).unwrap_or(usize::MAX));
    let fits = text.chars().count() <= LONGEST_STATEMENT
        && tables.iter().all(|table| lower.contains(table));
    if fits || tables.first().is_none_or(|table| table.starts_with('/')) {
        return shortened(&text);
    }
    let verb = call.verb();
    let word = match &*verb.to_lowercase() {
        "update" if text.is_ascii() => {
            let end = lower.find(" where ").unwrap_or(text.len());
            return text[..end].replace(" = ?", "").replace("=?", "");
        }
        "select" | "delete" => "from",
        "insert" | "replace" => "into",
        _ => "on",
    };
    let word = if verb.starts_with(char::is_uppercase) { &word.to_uppercase() } else { word };
    shortened(&format!("{verb} {word} {}", tables.join(", ")))
}

/// Replaces the middle of each long stretch of minor moments with their number. Those about a stale value always stay.
fn folded(moments: &[Moment]) -> Vec<Moment> {
    let mut shown = Vec::new();
    let is_plain = |it: &Moment| it.is_minor && !it.is_about_stale_value();
    for stretch in moments.chunk_by(|one, next| is_plain(one) && is_plain(next)) {
        let kept = LONGEST_STRETCH / 2;
        match stretch.len().saturating_sub(2 * kept) {
            0 | 1 => shown.extend_from_slice(stretch),
            hidden => {
                shown.extend_from_slice(&stretch[..kept]);
                shown.push(Moment {
                    text: format!("… {hidden} more"),
                    request: None,
                    ..stretch[kept].clone()
                });
                shown.extend_from_slice(&stretch[kept + hidden..]);
            }
        }
    }
    shown
}
