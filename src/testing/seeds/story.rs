//! Tells the history of a failed run in a few lines: what became of the keys that the faults concern.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::mem::{Discriminant, discriminant};

use super::fault::{DATA_SERVER, Seconds};
use super::history::{Action, Effect, Entry, Event, History, Release, Request, Stored};
use super::texts::{commands, first_command, replies, shown, without_ids};
use crate::key::Key;

/// With its heading, the story has 20 lines.
const MOST_LINES: usize = 19;

/// Fewer requests of a kind are no polls, and are shown one by one.
const FEWEST_POLLS: u64 = 3;

/// How many events of each important sort always stay: the last ones, the first signs of a fault, expiries, and so on.
const ESSENTIAL: usize = 3;

/// How many events of Leasehold's locks stay, however many requests for data follow them.
const LOCK_EVENTS: usize = 8;

/// A key on a server.
type Place<'a> = (usize, &'a [u8]);

/// Folds the polls of a history, and keeps the events that explain most.
pub(super) fn cut(history: &History, most: usize) -> History {
    let entries = fold(&history.entries);
    let ranks = rank(&entries, history);
    let mut kept = Vec::from_iter(0..entries.len());
    kept.sort_by_key(|&index| (ranks[index], std::cmp::Reverse(index)));
    kept.truncate(most);
    kept.sort_unstable();
    let is_tail = kept.first().is_none_or(|first| first + kept.len() == entries.len());
    History {
        entries: kept.into_iter().map(|index| entries[index].clone()).collect(),
        has_gaps: history.has_gaps || !is_tail,
        leases: history.leases.clone(),
        faults: history.faults.clone(),
    }
}

/// Events that may repeat each other: of the same process, sort, lateness and command.
type Series<'a> = (usize, Discriminant<Event>, bool, Vec<&'a [u8]>);

/// Lets the first poll stand for all until its key changes. A poll is any request that changes nothing, or only
/// renews its sender's own key.
fn fold(entries: &[Entry]) -> Vec<Entry> {
    let mut open: BTreeMap<Place<'_>, Vec<(Series<'_>, usize)>> = BTreeMap::new();
    // For each entry: the first of its series, and how many events the series has if it is that one.
    let mut firsts = Vec::from_iter(0..entries.len());
    let mut counts = vec![0; entries.len()];
    for (index, entry) in entries.iter().enumerate() {
        let changed = entry.changed_keys();
        if let Some(request) = entry.request().filter(|_| changed.is_empty()) {
            let (verb, key) = first_command(&request.bytes);
            let series =
                (entry.process, discriminant(&entry.event), request.is_overdue(entry.at_ms), verb);
            let open = open.entry((request.server, key.unwrap_or_default())).or_default();
            match open.iter_mut().find(|(known, _)| *known == series) {
                Some((_, first)) if entry.repeats(&entries[*first]) => firsts[index] = *first,
                Some((_, first)) => *first = index,
                None => open.push((series, index)),
            }
        }
        counts[firsts[index]] += 1 + entry.repetitions;
        for place in changed {
            open.remove(&place);
        }
    }
    let mut folded: BTreeMap<usize, Entry> = BTreeMap::new();
    for (index, entry) in entries.iter().enumerate() {
        let is_poll = counts[firsts[index]] >= FEWEST_POLLS;
        match folded.get_mut(&firsts[index]).filter(|_| is_poll) {
            Some(first) => {
                first.repetitions += 1 + entry.repetitions;
                first.until_ms = entry.until_ms;
            }
            None => drop(folded.insert(index, entry.clone())),
        }
    }
    folded.into_values().collect()
}

/// How much an event explains. The first ones stay longest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Essential,
    /// The request has stored the key that an essential event finds, or was sent just before a fault.
    Cause,
    OfLock,
    /// The event concerns the key of an essential event.
    OfSameKey,
    Other,
}

fn rank(entries: &[Entry], History { leases, faults, .. }: &History) -> Vec<Rank> {
    let those = |is_wanted: &dyn Fn(&Entry) -> bool| {
        Vec::from_iter((0..entries.len()).filter(|index| is_wanted(&entries[*index])))
    };
    let is_late = |it: &Entry| matches!(&it.event, Event::Runs { request, .. } if request.is_overdue(it.at_ms));
    let signs_of_faults = [
        those(&is_late),
        those(&|it| matches!(it.event, Event::GoesOnWithout(_) | Event::LateReply { .. })),
        those(&|it| matches!(it.event, Event::LosesConnection(_) | Event::IsKilled)),
    ];
    let turns = [
        those(&|it| it.effects().iter().any(|effect| effect.is_theft(leases))),
        those(&|it| matches!(it.event, Event::Expired { .. })),
        those(&|it| matches!(it.event, Event::Works { .. })),
        those(&|_| true),
    ];
    let first_signs = signs_of_faults.iter().flat_map(|all| all.iter().take(ESSENTIAL));
    let last_turns = turns.iter().flat_map(|all| all.iter().rev().take(ESSENTIAL));
    let essential = BTreeSet::from_iter(first_signs.chain(last_turns).copied());

    let places = Vec::from_iter(entries.iter().map(Entry::places));
    let keys = BTreeSet::from_iter(
        essential.iter().flat_map(|index| &places[*index]).map(|(_, key)| *key),
    );
    let concerns_keys = |places: &Vec<Place<'_>>| places.iter().any(|(_, key)| keys.contains(key));
    let mut ranks = Vec::from_iter(
        places.iter().map(|it| if concerns_keys(it) { Rank::OfSameKey } else { Rank::Other }),
    );
    for index in those(&Entry::is_of_lock).into_iter().rev().take(LOCK_EVENTS) {
        ranks[index] = Rank::OfLock;
    }
    for &(at_ms, process) in faults {
        let was_sent = |it: &Entry| {
            it.process == process
                && matches!(&it.event, Event::Runs { request, .. } if request.sent_ms <= at_ms)
        };
        for index in those(&was_sent).into_iter().rev().take(ESSENTIAL) {
            ranks[index] = Rank::Cause;
        }
    }
    for &index in &essential {
        for place in &places[index] {
            if let Some(cause) = entries[..index].iter().rposition(|entry| entry.stores(*place)) {
                ranks[cause] = Rank::Cause;
            }
        }
    }
    essential.into_iter().for_each(|index| ranks[index] = Rank::Essential);
    ranks
}

impl Entry {
    fn request(&self) -> Option<&Request> {
        if let Event::Runs { request, .. }
        | Event::GoesOnWithout(request)
        | Event::LateReply { request, .. }
        | Event::LosesConnection(Some(request)) = &self.event
        {
            return Some(request);
        }
        None
    }

    fn reply(&self) -> Option<&[u8]> {
        if let Event::Runs { reply: Some(reply), .. } | Event::LateReply { reply, .. } = &self.event
        {
            return Some(reply);
        }
        None
    }

    fn effects(&self) -> &[Effect] {
        if let Event::Runs { effects, .. } = &self.event { effects } else { &[] }
    }

    fn is_of_lock(&self) -> bool {
        self.request().is_none()
            && !matches!(
                self.event,
                Event::Message(_) | Event::Expired { .. } | Event::Works { .. }
            )
    }

    /// Whether it is like an earlier request with the same command and key. A poll may have a new token each
    /// time, or a new reply such as the time that is left.
    fn repeats(&self, first: &Entry) -> bool {
        let text = |entry: &Entry| entry.request().map(|it| without_ids(&commands(&it.bytes)));
        self.reply() == first.reply() || text(self) == text(first)
    }

    /// Apart from a renewal of the process's own key.
    fn changed_keys(&self) -> Vec<Place<'_>> {
        if let Event::Expired { key, server } = &self.event {
            return vec![(*server, key)];
        }
        let Some(request) = self.request() else { return Vec::new() };
        let changes =
            self.effects().iter().filter(|it| it.action != Action::SetsTtl || it.foreign.is_some());
        changes.map(|effect| (request.server, effect.key.as_slice())).collect()
    }

    /// The keys that it names or changes.
    fn places(&self) -> Vec<Place<'_>> {
        let named = self.request().and_then(|it| Some((it.server, first_command(&it.bytes).1?)));
        self.changed_keys().into_iter().chain(named).collect()
    }

    fn stores(&self, (server, key): Place<'_>) -> bool {
        let is_store = |it: &Effect| matches!(it.action, Action::Stores { .. }) && it.key == key;
        self.effects().iter().any(is_store) && self.request().is_some_and(|it| it.server == server)
    }
}

impl Effect {
    fn is_on_lease(&self, leases: &BTreeSet<String>) -> bool {
        self.action != Action::Writes
            && leases.contains(&without_ids(&String::from_utf8_lossy(&self.key)))
    }

    /// Whether it deletes, replaces or extends the lease of another holder.
    fn is_theft(&self, leases: &BTreeSet<String>) -> bool {
        self.foreign.is_some() && self.is_on_lease(leases)
    }

    /// `is_named` says whether its key is the one that the request names first.
    fn describe(&self, is_named: bool) -> String {
        let key = if is_named {
            "the key".to_owned()
        } else {
            shown(&String::from_utf8_lossy(&self.key))
        };
        let Some(Stored { process, at_ms }) = self.foreign else {
            return match self.action {
                Action::Stores { has_ttl: true } => format!("stores {key}"),
                Action::Stores { has_ttl: false } => format!("stores {key} without a TTL"),
                Action::SetsTtl => format!("sets the TTL of {key}"),
                Action::Deletes => format!("deletes {key}"),
                Action::Writes => format!("changes {key}"),
            };
        };
        let verb = match self.action {
            Action::Stores { .. } => "REPLACES",
            Action::SetsTtl => "EXTENDS",
            Action::Deletes => "DELETES",
            Action::Writes => "CHANGES",
        };
        format!("{verb} {key} that process {process} stored at {}", Seconds(at_ms))
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let History { entries, has_gaps, leases, .. } = cut(self, MOST_LINES);
        if entries.is_empty() {
            return Ok(());
        }
        let gaps =
            if has_gaps { ", without some requests and other events between them" } else { "" };
        writeln!(f, "\nThe last events{gaps}:")?;
        for entry in &entries {
            let Entry { at_ms, process, event, repetitions, until_ms } = entry;
            write!(f, "  at {}: process {process} {}", Seconds(*at_ms), describe(event, *at_ms))?;
            let named = entry.request().and_then(|request| first_command(&request.bytes).1);
            let effects = entry.effects().iter().filter(|effect| effect.is_on_lease(&leases));
            let mut notes = Vec::from_iter(
                effects.take(ESSENTIAL).map(|it| it.describe(named == Some(&it.key))),
            );
            if *repetitions > 0 {
                notes.push(format!("{repetitions} more like it until {}", Seconds(*until_ms)));
            }
            if !notes.is_empty() {
                write!(f, " ({})", notes.join("; "))?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

/// Names a node. The data server goes without saying.
fn on(server: usize) -> String {
    if server == DATA_SERVER { String::new() } else { format!(" on node {server}") }
}

/// The request in full, which is not yet fit to be [shown].
pub(super) fn sends(request: &Request) -> String {
    format!("sends {}{}", commands(&request.bytes), on(request.server))
}

pub(super) fn describe(event: &Event, at_ms: u64) -> String {
    let name = |key: &Key| shown(key.display_name());
    let text = |request: &Request| shown(&commands(&request.bytes)) + &on(request.server);
    let waited = |request: &Request| Seconds(at_ms - request.sent_ms);
    match event {
        Event::Asks(key) => format!("asks for the lock {}", name(key)),
        Event::Gets(key) => format!("gets the lock {}", name(key)),
        Event::GivesUp(key) => format!("gives up on the lock {}", name(key)),
        Event::Loses(key, loss) => format!("LOSES the lock {}: {loss}", name(key)),
        Event::DropsWork(key) => {
            format!("DROPS its work, because the lock {} is about to expire", name(key))
        }
        Event::Releases(key, why) => {
            let why = match why {
                Release::WorkEnded => "its work has returned",
                Release::WorkDropped => "its work was dropped",
                Release::Called => "it has called `release`",
                Release::GuardDropped => "its guard, or the future of `with_lock`, was dropped",
                Release::ClientClosed => "its client was closed",
            };
            format!("releases the lock {}: {why}", name(key))
        }
        Event::HandsOver(key) => format!("hands over the lock {}", name(key)),
        Event::Expired { key, server } => {
            let key = shown(&String::from_utf8_lossy(key));
            format!("has not renewed {key} in time: the key has EXPIRED{}", on(*server))
        }
        Event::Works { resource, name, is_stale: false } => {
            format!("begins to work on {resource} as {name}")
        }
        Event::Works { resource, name, is_stale: true } => {
            format!("STILL WORKS on {resource} as {name}")
        }
        Event::IsKilled => "IS KILLED".to_owned(),
        Event::StartsAgain => "starts again".to_owned(),
        Event::Runs { request, reply, .. } => {
            let runs = format!("runs {}", text(request));
            let reply = reply.as_ref().map(|it| format!(" -> {}", replies(it))).unwrap_or_default();
            if request.is_overdue(at_ms) {
                format!("{runs}, LATE: it was sent at {}{reply}", Seconds(request.sent_ms))
            } else {
                runs + &reply
            }
        }
        Event::GoesOnWithout(request) => {
            format!(
                "goes on with NO REPLY after {} (a timeout?) to {}",
                waited(request),
                text(request)
            )
        }
        Event::LateReply { request, reply } => {
            format!(
                "gets a reply after {}: {} -> {}",
                waited(request),
                text(request),
                replies(reply)
            )
        }
        Event::Message(bytes) => format!("gets the message {}", replies(bytes)),
        Event::LosesConnection(None) => "LOSES a connection".to_owned(),
        Event::LosesConnection(Some(request)) => {
            format!("LOSES a connection, with no reply to {}", text(request))
        }
    }
}
