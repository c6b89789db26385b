//! Reads the output of `redis-cli monitor`, as people save and paste it.
//!
//! Three kinds of lines are not records but mean something: a later `OK` says that the monitor has connected
//! again, `...` that lines are missing, and [`eviction_line`] that the server has evicted keys.

mod logs;
mod record;

use serde::Serialize;

pub use logs::Logs;
pub use record::write;

use crate::request::{Request, number};
use crate::shadow::Event;

/// A log of go-redsync on one server, whose renewals race with its releases.
pub const EXAMPLE: &str = include_str!("example.log");

const EVICTED: &str = "# leasehold 1: keys were evicted between microseconds";

/// Later calls of a script are left out. It does bulk work, and no lock needs as many.
const MAX_CALLS: usize = 4_096;
const MAX_REQUEST_BYTES: usize = 1 << 23;

/// The line that stands for [`Event::Evicted`].
pub fn eviction_line(from: i64, until: i64) -> String {
    format!("{EVICTED} {from} {until}")
}

/// What a log contains.
#[derive(Clone, Copy, Debug)]
pub enum Item<'a> {
    /// A complete request.
    Request(&'a Request),
    /// An event, and the number of its line.
    Event(Event, u64),
}

/// How much of a log could be read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LineCounts {
    /// All lines.
    pub lines: u64,
    /// Commands, including the calls of scripts.
    pub records: u64,
    /// Records without a time. They get that of the record before.
    pub untimed: u64,
    /// Lines that were skipped, other than blank lines, comments and code fences.
    pub unreadable: u64,
    /// The number of the first of them.
    pub first_unreadable: Option<u64>,
    /// Calls that were skipped, because the line of their script is missing or it makes thousands.
    pub skipped_calls: u64,
}

/// Reads the log of one server.
#[derive(Clone, Debug, Default)]
pub struct Parser {
    /// More calls of its script may follow.
    pending: Request,
    /// Whether that is the first request of the log.
    is_first: bool,
    counts: LineCounts,
}

impl Parser {
    /// What has been read so far.
    pub fn counts(&self) -> LineCounts {
        self.counts
    }

    /// Reads a line, with or without its end. A request is complete when the next one begins.
    pub fn line(&mut self, line: &[u8], sink: &mut impl FnMut(Item<'_>)) {
        self.counts.lines += 1;
        if self.records(line, sink)
            || record::straighten(line).is_some_and(|it| self.records(&it, sink))
        {
            return;
        }
        let text = String::from_utf8_lossy(line);
        let text = text.trim_start_matches(['\u{feff}', '>', '+', ' ']).trim();
        let times = text.strip_prefix(EVICTED).and_then(|times| times.trim().split_once(' '));
        let times =
            times.and_then(|(from, until)| number(from.as_bytes()).zip(number(until.as_bytes())));
        if let Some((from, until)) = times {
            sink(Item::Event(Event::Evicted { from, until }, self.counts.lines));
        } else if text == "OK" {
            self.interrupt(Event::Reconnected, sink);
        } else if ["...", "…", "[...]", "(...)", "--"].iter().any(|it| text.starts_with(it)) {
            self.interrupt(Event::Gap, sink);
        } else if !text.is_empty()
            && !["```", "~~~", "#", "//"].iter().any(|it| text.starts_with(it))
        {
            self.unreadable(sink);
        }
    }

    /// Ends the log. Its last script may be cut off.
    pub fn end(&mut self, sink: &mut impl FnMut(Item<'_>)) {
        self.pending.may_be_cut = true;
        self.flush(sink);
    }

    /// Passes on the last request, which the caller knows to be complete.
    pub fn flush(&mut self, sink: &mut impl FnMut(Item<'_>)) {
        if self.pending.commands().len() > 0 {
            sink(Item::Request(&self.pending));
        }
        self.pending.clear();
    }

    /// The line may have been any command.
    fn unreadable(&mut self, sink: &mut impl FnMut(Item<'_>)) {
        self.counts.unreadable += 1;
        self.counts.first_unreadable.get_or_insert(self.counts.lines);
        self.interrupt(Event::Gap, sink);
    }

    fn interrupt(&mut self, event: Event, sink: &mut impl FnMut(Item<'_>)) {
        self.end(sink);
        if self.counts.records > 0 {
            sink(Item::Event(event, self.counts.lines));
        }
    }

    /// Returns false if no record begins in the line.
    fn records(&mut self, line: &[u8], sink: &mut impl FnMut(Item<'_>)) -> bool {
        let Some(mut head) = record::head(line) else { return false };
        if head.client == record::REPLY.as_bytes() {
            let has_request = self.pending.commands().len() > 0;
            return has_request && record::reply(head.words, &mut self.pending).is_some();
        }
        loop {
            if head.client != b"lua" {
                self.begin(&head, sink);
            } else if !self.pending.is_script()
                || self.pending.commands().len() > MAX_CALLS
                || self.pending.bytes.len() > MAX_REQUEST_BYTES
            {
                self.counts.records += 1;
                self.counts.skipped_calls += 1;
                self.interrupt(Event::Gap, sink);
                return true;
            }
            let Some(next) = self.command(&head) else {
                self.unreadable(sink);
                return true;
            };
            self.counts.records += 1;
            self.counts.untimed += u64::from(head.at.is_none());
            let Some(next) = next else { return true };
            head = next;
        }
    }

    fn begin(&mut self, head: &record::Head<'_>, sink: &mut impl FnMut(Item<'_>)) {
        let at = head.at.unwrap_or(self.pending.at);
        // The first line of a pasted log may lack its time, or the first digits of it.
        if self.is_first && at - self.pending.at > 1_000_000_000_000_000 {
            self.pending.at = at;
        }
        self.flush(sink);
        self.is_first = self.counts.records == 0;
        self.pending.at = at;
        self.pending.line = self.counts.lines;
        self.pending.client.extend_from_slice(head.client);
    }

    /// Adds the command of a record, if it can be read. Returns the next record in the same line.
    fn command<'a>(&mut self, head: &record::Head<'a>) -> Option<Option<record::Head<'a>>> {
        let before = self.pending.commands().len();
        let mut repaired = Vec::new();
        if head.words.starts_with(b"\\") {
            // The whole line was escaped once more, as in a JSON string.
            record::unescape(&[head.words, b"\""].concat(), &mut repaired)?;
        } else {
            match record::command(head.words, head.database, &mut self.pending) {
                Some([]) => return Some(None),
                Some(rest) if !rest.contains(&b'"') && !rest.starts_with(b"...") => {
                    return Some(None);
                }
                Some(rest) if rest[0].is_ascii_digit() && record::head(rest).is_some() => {
                    return Some(record::head(rest));
                }
                Some(_) | None => self.pending.truncate(before),
            }
            repaired = record::halve_escapes(head.words);
        }
        if let Some([]) = record::command(&repaired, head.database, &mut self.pending) {
            return Some(None);
        }
        self.pending.truncate(before);
        None
    }
}
