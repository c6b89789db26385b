//! A run of lines in which time goes forward, and what shows how it belongs to others.

use std::ops::Range;

use memchr::memmem;

use super::file::Position;
use super::record::Head;
use crate::{Map, fingerprint};

/// So many commands and connections of a part are compared with those of others.
const MAX_COMMANDS: usize = 512;
const MAX_CLIENTS: usize = 512;
/// So many of the longest pauses may be where another part is missing.
const MAX_PAUSES: usize = 32;
/// A client's command reaches all its servers within this time.
const NETWORK_DELAY: i64 = 20_000;

/// One record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) at: i64,
    pub(super) id: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Part {
    pub(super) start: Position,
    /// The number of its last line.
    pub(super) end: u64,
    /// The number of the line of its first record, or 0.
    pub(super) first_line: u64,
    /// From its first to its latest time.
    pub(super) period: Option<Range<i64>>,
    /// How far time goes back at its start.
    pub(super) step_back: i64,
    /// Whether it begins with `OK` or a title.
    pub(super) has_opening: bool,
    /// Whether it begins with a title, and so is all that was saved of a server.
    pub(super) is_saved: bool,
    /// Its first record, other than a note.
    pub(super) first: Option<Seen>,
    /// Tells it from the parts of all inputs.
    pub(super) number: usize,
    /// The parts that begin inside it, and have the same records from there on.
    pub(super) repeats: Vec<usize>,
    pub(super) requests: u64,
    /// When each of the first commands that may have a token ran; `None` if more than once.
    commands: Map<u64, Option<i64>>,
    /// When each connection was last seen.
    clients: Map<u64, u64>,
    first_clients: Vec<u64>,
    /// The longest first.
    pauses: Vec<Range<i64>>,
}

impl Part {
    pub(super) fn new(start: Position, step_back: i64) -> Part {
        Part { start, end: u64::MAX, step_back, ..Part::default() }
    }

    pub(super) fn add(&mut self, head: &Head<'_>, seen: Seen) {
        let period = self.period.get_or_insert(seen.at..seen.at);
        let pause = period.end..seen.at;
        period.end = period.end.max(seen.at);
        let length = |pause: &Range<i64>| pause.end - pause.start;
        let rank = self.pauses.partition_point(|other| length(other) >= length(&pause));
        if rank < MAX_PAUSES && !pause.is_empty() {
            self.pauses.insert(rank, pause);
            self.pauses.truncate(MAX_PAUSES);
        }
        if head.is_note() {
            return;
        }
        self.first.get_or_insert(seen);
        if !head.is_request() {
            return;
        }
        self.requests += 1;
        if self.commands.len() < MAX_COMMANDS
            && memmem::find_iter(head.words, b"\" \"").nth(3).is_some()
        {
            let id = fingerprint(head.words.trim_ascii_end());
            self.commands.entry(id).and_modify(|at| *at = None).or_insert(Some(seen.at));
        }
        // All connections to a Unix socket have the same name.
        if !head.client.starts_with(b"unix:") {
            self.add_client(fingerprint(head.client));
        }
    }

    fn add_client(&mut self, client: u64) {
        if self.clients.insert(client, self.requests).is_none()
            && self.first_clients.len() < MAX_CLIENTS
        {
            self.first_clients.push(client);
        }
        if self.clients.len() > 2 * MAX_CLIENTS {
            self.clients.retain(|_, last| *last + MAX_CLIENTS as u64 > self.requests);
        }
    }

    /// Its times so far were cut off.
    pub(super) fn forget_times(&mut self) {
        (self.period, self.first) = (None, None);
    }

    pub(super) fn shift_by(&mut self, shift: i64) {
        for period in self.period.iter_mut().chain(&mut self.pauses) {
            *period = period.start + shift..period.end + shift;
        }
        let times = self.first.iter_mut().map(|first| &mut first.at);
        times.chain(self.commands.values_mut().flatten()).for_each(|at| *at += shift);
    }

    /// Takes in the next part of the file, before which only the clock has gone back.
    pub(super) fn append(&mut self, next: Part) {
        self.end = next.end;
        self.requests += next.requests;
        self.repeats.extend(next.repeats);
        self.clients = next.clients;
        if let (Some(own), Some(next)) = (&mut self.period, next.period) {
            self.pauses.retain(|pause| pause.end <= next.start);
            own.end = own.end.max(next.end);
        }
        for (id, at) in next.commands {
            if self.commands.len() < 2 * MAX_COMMANDS {
                self.commands.entry(id).and_modify(|at| *at = None).or_insert(at);
            }
        }
    }

    /// The time that both cover. It is negative if one ends before the other begins.
    fn common_time(&self, other: &Part) -> Option<i64> {
        let (own, other) = (self.period.as_ref()?, other.period.as_ref()?);
        Some(own.end.min(other.end) - own.start.max(other.start))
    }

    pub(super) fn overlaps(&self, other: &Part) -> bool {
        let (Some(own), Some(other)) = (&self.period, &other.period) else { return false };
        own.start < other.end && other.start < own.end
    }

    /// Whether both cover about the same time, as captures of several servers do.
    pub(super) fn is_simultaneous(&self, other: &Part) -> bool {
        let periods = self.period.iter().chain(&other.period);
        let longest = periods.map(|period| period.end - period.start).max();
        self.common_time(other).zip(longest).is_some_and(|(common, longest)| 2 * common > longest)
    }

    /// Whether they have a record in common, and so are of one server.
    pub(super) fn shares_record(&self, other: &Part) -> bool {
        self.repeats.contains(&other.number) || other.repeats.contains(&self.number)
    }

    /// Whether a connection of its end is also at the start of the next part.
    pub(super) fn shares_connection(&self, next: &Part) -> bool {
        next.first_clients.iter().any(|client| self.clients.contains_key(client))
    }

    /// Whether clients have sent the same commands to both, as they do to the servers of Redlock.
    pub(super) fn mirrors(&self, other: &Part) -> bool {
        let difference =
            |(id, at): (&u64, &Option<i64>)| Some((*at)? - (*other.commands.get(id)?)?);
        let mut differences: Vec<i64> = self.commands.iter().filter_map(difference).collect();
        differences.sort_unstable();
        let Some(&median) = differences.get(differences.len() / 2) else { return false };
        let close =
            differences.iter().filter(|&&other| (other - median).abs() < NETWORK_DELAY).count();
        let [own, others] = [self, other].map(|part| part.commands.values().flatten().count());
        let is_at_once = median.abs() < NETWORK_DELAY;
        // One server also gets a command twice: a renewal, or another attempt.
        differences.len() >= 16 && self.overlaps(other)
            || (is_at_once || close >= 4) && 2 * close > own.min(others)
            || close >= 2 && 2 * close > own.max(others)
    }

    /// If each was written only in pauses of the other: how long each of their turns is.
    pub(super) fn turns(&self, other: &Part) -> Option<Vec<i64>> {
        let mut blocks = Vec::new();
        for (index, part) in [self, other].into_iter().enumerate() {
            let period = part.period.as_ref()?;
            let ends = part.pauses.iter().flat_map(|pause| [pause.start, pause.end]);
            let mut times: Vec<i64> = ends.chain([period.start, period.end]).collect();
            times.sort_unstable();
            blocks.extend(times.as_chunks().0.iter().map(|&[from, until]| (from, until, index)));
        }
        // A script that was cut between two parts has one time in both.
        let all = blocks.clone();
        blocks.retain(|&(from, until, index)| {
            from < until
                || !all.iter().any(|other| other.2 != index && [other.0, other.1].contains(&from))
        });
        blocks.sort_unstable();
        let are_apart = blocks.windows(2).all(|pair| pair[0].1 <= pair[1].0);
        are_apart.then(|| {
            blocks
                .chunk_by(|a, b| a.2 == b.2)
                .map(|turn| turn[turn.len() - 1].1 - turn[0].0)
                .collect()
        })
    }
}
