//! The story of a schedule, with a column for each copy. It has the locks, and the requests that conflict.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_world::counted;

use super::conflicts::{Turn, conflicts};
use super::interleaving::Interleaving;
use super::timeline::{Moment, MomentKind, Timeline, describe};
use crate::Role;
use crate::log::{Answer, Call, Effect, Entry, Event, Micros, REDIS, Scheduling};
use crate::secrets::masked;
use crate::work::{Recogniser, shortened};

/// Of a longer stretch without a hold, only the ends and the stale reads are shown.
const LONGEST_STRETCH: usize = 40;
/// A moment repeats the last of its copy, if that is among so many of the latest.
const RECENT: usize = 2;
/// A statement that is longer than a column keeps only its verb and its tables.
const LONGEST_STATEMENT: usize = 36;
const STALE: &str = " <- STALE";
const CHANGE: &str = " <- makes it STALE";

/// What has led to the finding `text`. Lines of output may have any data, so only those that the user has named or
/// that are work appear.
pub(super) fn side_by_side(turns: &Interleaving<'_>, until: Micros, text: &str) -> Timeline {
    let profile = turns.run.profile;
    let once = profile.harness.once.as_deref().and_then(|text| regex::Regex::new(text).ok());
    let recogniser = Recogniser::new(&profile.work);
    let mut requests = conflicts(turns);
    requests.retain(|turn| turn.sent.at <= until);
    let (mut shown, hidden) = chosen(turns, &requests);
    let mut moments: Vec<(Moment, usize)> = Vec::new();
    let entries =
        turns.run.log.entries.iter().enumerate().take_while(|(_, entry)| entry.at <= until);
    for (index, Entry { at, event, .. }) in entries {
        let text = match event.line() {
            Some(_) if recogniser.step(event).is_some() => Some("works".to_owned()),
            Some(line) => once.as_ref().and_then(|once| {
                Some(format!("prints \"{}\"", shortened(once.find(line)?.as_str())))
            }),
            None => shown.remove(&index).or_else(|| words(event)),
        };
        let Some(text) = text else { continue };
        let copy = turns.actor(index);
        let kind =
            if matches!(event, Event::Scheduled(_)) { MomentKind::Fault } else { kind(copy) };
        let stretch =
            moments.iter_mut().rev().take_while(|(known, _)| known.kind != MomentKind::Fault);
        let mut recent = stretch.take(RECENT).filter(|(known, _)| known.copy == copy);
        match recent.next().filter(|(known, _)| known.text == text) {
            Some((_, count)) => *count += 1,
            None => moments.push((Moment { at: *at, kind, text, copy }, 1)),
        }
    }
    let unit = if profile.servers > 1 { "times, over all servers" } else { "times" };
    let repeated = moments.into_iter().map(|(moment, count)| match count {
        1 => moment,
        _ => Moment { text: format!("{} ({count} {unit})", moment.text), ..moment },
    });
    let mut moments = folded(&repeated.collect::<Vec<_>>());
    moments.extend(hidden.into_iter().map(|(copy, count)| {
        let text = format!("(not shown: {})", counted(count, "other request"));
        Moment { at: until, kind: kind(copy), text, copy }
    }));
    moments.push(Moment {
        at: until,
        kind: MomentKind::Finding,
        text: text.to_owned(),
        copy: None,
    });
    let zero = moments[0].at;
    moments.iter_mut().for_each(|moment| moment.at -= zero);
    Timeline { moments, ..Timeline::default() }
}

impl Moment {
    /// Whether it is a read that another copy has outdated, or the write that has done so.
    pub fn is_about_stale_value(&self) -> bool {
        self.text.contains(STALE) || self.text.contains(CHANGE)
    }
}

fn kind(copy: Option<usize>) -> MomentKind {
    if copy > Some(0) { MomentKind::Rival } else { MomentKind::Program }
}

/// The texts of the requests to show, by their entries, and how many others each copy has sent.
fn chosen(
    turns: &Interleaving<'_>,
    requests: &[Turn],
) -> (BTreeMap<usize, String>, BTreeMap<Option<usize>, usize>) {
    let (mut shown, mut hidden) = (BTreeMap::new(), BTreeMap::new());
    let hold = [turns.held.map(|(entry, _)| entry), turns.hold_end.map(|(entry, _)| entry)];
    // What each copy has read since a lock was used, a hold began or ended, or that data was written.
    let mut read: BTreeSet<(usize, &str)> = BTreeSet::new();
    let mut last = None;
    for turn in requests {
        let (entry, call) = (turn.sent.entry, &turn.sent.call);
        let before = last.replace(entry);
        if call.role.is_some() || hold.iter().any(|edge| (before..last).contains(edge)) {
            read.clear();
        }
        if call.role.is_some() || call.answer == Answer::Unwanted {
            continue;
        }
        let subjects = call.access.subjects.keys();
        let mut is_new = true;
        if call.access.may_write() {
            read.retain(|(_, subject)| !call.access.subjects.contains_key(*subject));
        } else if let Some(copy) = turn.copy.filter(|_| turn.conflicts && !call.is_preparation()) {
            is_new = subjects.filter(|subject| read.insert((copy, subject))).count() > 0;
        }
        let commit = turn.sent.committed_by.and_then(|place| requests.get(place));
        let begins = call.access.opens_transaction && commit.is_some_and(|it| it.conflicts);
        if !call.is_preparation() && (turn.conflicts && is_new || begins) {
            let mark = turn.is_stale.then_some(STALE).or(turn.makes_stale.then_some(CHANGE));
            let own = turns.run.log.entries[entry].event.call().unwrap_or(call);
            shown.insert(entry, name(own) + mark.unwrap_or_default());
        } else {
            *hidden.entry(turn.copy).or_default() += 1;
        }
    }
    (shown, hidden)
}

fn words(event: &Event) -> Option<String> {
    if let Event::Scheduled(what) = event {
        scheduling(what)
    } else if let Event::Request(request) = event {
        // The further keys of a lock's script may be signals or queues.
        let is_lease = matches!(request.role(), Some(Role::Acquire | Role::Release))
            && (request.is_denied() || request.effect() != Effect::None);
        if request.position > 0 && !is_lease {
            return None;
        }
        let text = describe(request).replacen("the lock", &shortened(&request.key), 1);
        Some(text.trim_start_matches("it ").to_owned())
    } else if let Event::Exited(code) = event {
        (*code != Some(0)).then(|| {
            code.map_or("is ended by a signal".to_owned(), |code| format!("exits with {code}"))
        })
    } else {
        None
    }
}

fn scheduling(what: &Scheduling) -> Option<String> {
    match what {
        Scheduling::Held(held) => {
            let what = if held.is_reply { "the reply to " } else { "" };
            let how = held.disturbance.map_or("HELD", |by| by.words().moment);
            Some(format!("{how}: {what}{}", name(&held.call)))
        }
        Scheduling::HoldEnded(_) => Some("THE HOLD ENDS".to_owned()),
        Scheduling::Disturbed { key, .. } => Some(format!("LOST KEY: {}", shortened(key))),
        Scheduling::Restarted => Some("STARTS AGAIN".to_owned()),
        Scheduling::Began { .. }
        | Scheduling::Reached
        | Scheduling::KeptWaiting(_)
        | Scheduling::Delayed { .. } => None,
    }
}

fn name(call: &Call) -> String {
    match (call.role, &call.uses[..]) {
        (Some(role), _) => format!("its {}", role.text()),
        (None, [only]) if call.verb() != "EXEC" => {
            shortened(&format!("{} {}", call.verb(), only.key))
        }
        _ if call.server == REDIS => shortened(&call.label),
        _ if call.label.split(' ').nth(1) == Some("after") && call.access.ends_transaction => {
            call.verb().to_owned()
        }
        // Alone, that would look like a command of Redis.
        _ if call.is_readable() && call.label != "SET" => statement(call),
        _ => format!("{} to {}", call.label, call.server),
    }
}

/// A long UPDATE keeps its columns too, since one of them may be the stale value.
fn statement(call: &Call) -> String {
    let text = masked(&call.label);
    let lower = text.to_lowercase();
    let mut tables = Vec::from_iter(call.access.subjects.keys().map(String::as_str));
    tables.sort_by_key(|table| lower.find(&format!(" {table}")).unwrap_or(usize::MAX));
    let is_plain = text.chars().count() <= LONGEST_STATEMENT
        && tables.iter().all(|table| lower.contains(table));
    if is_plain || tables.first().is_none_or(|table| table.starts_with('/')) {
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

fn folded(moments: &[Moment]) -> Vec<Moment> {
    let mut shown = Vec::new();
    let is_plain = |it: &Moment| it.kind != MomentKind::Fault && !it.is_about_stale_value();
    for stretch in moments.chunk_by(|one, next| is_plain(one) && is_plain(next)) {
        let kept = LONGEST_STRETCH / 2;
        match stretch.len().saturating_sub(2 * kept) {
            0 | 1 => shown.extend_from_slice(stretch),
            hidden => {
                shown.extend_from_slice(&stretch[..kept]);
                shown.push(Moment { text: format!("… {hidden} more"), ..stretch[kept].clone() });
                shown.extend_from_slice(&stretch[kept + hidden..]);
            }
        }
    }
    shown
}
