//! Reads the output of `redis-cli monitor`, as people save and paste it.
//!
//! Three kinds of lines are not records but mean something: a later `OK` says that the monitor has connected
//! again, `...` that lines are missing, and [`eviction_line`] that the server has evicted keys.
//!
//! [`Parser`] reads one log line by line: `line` takes off what other programs have added, with `table` and
//! `time`, and `record` reads the rest.
//!
//! [`read()`] also joins wrapped lines, with `wrap`, and finds out which lines belong to which server.
//! Its terms:
//!
//! - A *label* is the name of a server in the prefix or in a column of a line.
//! - A *track* has the lines of one input with one label.
//! - A *part* is a run of a track in which time goes forward. A *piece* is a part with its track and input.
//!
//! `file` takes the form of each input from its first lines, and `plain` reads ordinary ones in one pass.
//! If anything surprises it, `survey` finds the parts, `calendar` puts them on one time line, `repeats`
//! finds copies, `arrange` assigns them to servers, and `merge` reads those of each server by time.

mod arrange;
mod calendar;
mod file;
mod input;
mod layout;
mod line;
mod lines;
mod logs;
mod merge;
mod part;
mod plain;
mod read;
mod record;
mod repeats;
mod rotation;
mod survey;
mod table;
mod time;
mod wrap;

use serde::Serialize;

pub use input::{Input, ReadError, Text};
pub use layout::Layout;
pub use logs::Logs;
pub use read::{Reading, read};
pub use record::write;

use crate::collect_saved_caveat;
use crate::request::{Request, number};
use crate::shadow::Event;
use line::{Decoder, Kind, Line};
use record::Head;
use time::{CUT_OFF, Clock, Origin};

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

fn eviction(comment: &[u8]) -> Option<Event> {
    let times = str::from_utf8(comment).ok()?.trim().strip_prefix(EVICTED)?;
    let (from, until) = times.trim().split_once(' ')?;
    Some(Event::Evicted { from: number(from.as_bytes())?, until: number(until.as_bytes())? })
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
    /// The number of the line in marks.
    number: u64,
    decoder: Decoder,
    clock: Clock,
    /// The caveats that a capture has saved in the log.
    saved_caveats: Vec<String>,
    /// Whether the proxy has written the log.
    is_recording: bool,
    /// Set by a line that may belong to another part or server: how far time goes back there.
    surprise: Option<i64>,
}

impl Parser {
    pub fn counts(&self) -> LineCounts {
        self.counts
    }

    /// Reads a line, with or without its end. A request is complete when the next one begins.
    pub fn line(&mut self, line: &[u8], sink: &mut impl FnMut(Item<'_>)) {
        self.number += 1;
        if let Some((stamp, text)) = record::usual(line)
            && let Some(head) = record::head_at(text, 0)
        {
            self.counts.lines += 1;
            let at = self.time(stamp);
            self.records(head, at, sink);
        } else {
            self.unusual(line, sink);
        }
    }

    #[cold]
    fn unusual(&mut self, line: &[u8], sink: &mut impl FnMut(Item<'_>)) {
        self.decoder.has_records = self.counts.records > 0;
        let line = self.decoder.decode(line);
        let stamp = line.stamp.filter(|_| line.kind == Kind::Record);
        let has_label = line.kind == Kind::Record && !line.label.is_empty();
        let has_other_time = stamp.is_some_and(|stamp| stamp.origin != Origin::Epoch);
        let is_next_log = line.kind == Kind::Title && self.counts.records > 0;
        if has_label || has_other_time || is_next_log || !self.decoder.section.is_empty() {
            self.surprise = Some(0);
        }
        let at = stamp.and_then(|stamp| self.time(stamp));
        self.decoded(&line, at, sink);
    }

    #[inline]
    fn time(&mut self, stamp: time::Stamp) -> Option<i64> {
        let last = self.clock.last.unwrap_or(0);
        let at = self.clock.read(stamp)?;
        if at < last {
            self.surprise = Some(last - at);
        }
        Some(at)
    }

    /// Reads a line whose prefix and time have been read.
    fn decoded(&mut self, line: &Line<'_>, at: Option<i64>, sink: &mut impl FnMut(Item<'_>)) {
        self.counts.lines += 1;
        match line.kind {
            Kind::Record => match record::head(&line.text) {
                Some(head) => self.records(head, at, sink),
                None => self.unreadable(sink),
            },
            Kind::Ok => self.interrupt(Event::Reconnected, sink),
            Kind::Gap => self.interrupt(Event::Gap, sink),
            Kind::Comment => {
                collect_saved_caveat(&line.text, &mut self.saved_caveats);
                if let Some(event) = eviction(&line.text) {
                    sink(Item::Event(event, self.number));
                }
            }
            Kind::Title => self.is_recording |= line.text.starts_with(crate::RECORDING.as_bytes()),
            Kind::Blank => {}
            Kind::Unreadable => self.unreadable(sink),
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
        self.counts.first_unreadable.get_or_insert(self.number);
        self.interrupt(Event::Gap, sink);
    }

    fn interrupt(&mut self, event: Event, sink: &mut impl FnMut(Item<'_>)) {
        self.end(sink);
        if self.counts.records > 0 {
            sink(Item::Event(event, self.number));
        }
    }

    /// Reads a record, and any that follow it in its line.
    fn records(
        &mut self,
        mut head: Head<'_>,
        mut at: Option<i64>,
        sink: &mut impl FnMut(Item<'_>),
    ) {
        if head.client == record::REPLY.as_bytes() {
            if self.pending.commands().len() == 0
                || record::reply(head.words, &mut self.pending).is_none()
            {
                self.unreadable(sink);
            }
            return;
        }
        loop {
            if head.client != b"lua" {
                self.begin(&head, at, sink);
            } else if !self.pending.is_script()
                || self.pending.commands().len() > MAX_CALLS
                || self.pending.bytes.len() > MAX_REQUEST_BYTES
            {
                self.counts.records += 1;
                self.counts.skipped_calls += 1;
                return self.interrupt(Event::Gap, sink);
            }
            let Some(rest) = self.command(&head) else { return self.unreadable(sink) };
            self.counts.records += 1;
            self.counts.untimed += u64::from(at.is_none());
            let Some(next) = rest.first().and_then(|_| record::head(rest)) else { return };
            // Only a time since 1970 needs no clock that has followed the log.
            let stamp = time::split(&rest[..next.start]).1;
            at = stamp.filter(|stamp| stamp.origin == Origin::Epoch).map(time::Stamp::micros);
            head = next;
        }
    }

    fn begin(&mut self, head: &Head<'_>, at: Option<i64>, sink: &mut impl FnMut(Item<'_>)) {
        let at = at.unwrap_or(self.pending.at);
        // The first line of a pasted log may lack its time, or the first digits of it.
        if self.is_first && at - self.pending.at > CUT_OFF {
            self.pending.at = at;
        }
        self.flush(sink);
        self.is_first = self.counts.records == 0;
        self.pending.at = at;
        self.pending.line = self.number;
        self.pending.client.extend_from_slice(head.client);
    }

    /// Adds the command of a record, if it can be read. Returns the further records in the same line.
    fn command<'a>(&mut self, head: &Head<'a>) -> Option<&'a [u8]> {
        let before = self.pending.commands().len();
        let mut repaired = Vec::new();
        if head.words.starts_with(b"\"\"") && head.words.get(2).is_some_and(u8::is_ascii_alphabetic)
        {
            // The doubled quotes of a table whose row could not be read.
            return None;
        } else if head.words.starts_with(b"\\") {
            // The whole line was escaped once more, as in a JSON string.
            record::unescape(&[head.words, b"\""].concat(), &mut repaired)?;
        } else {
            match record::command(head.words, head.database, &mut self.pending) {
                Some([]) => return Some(&[]),
                Some(rest) if !rest.contains(&b'"') && !rest.starts_with(b"...") => {
                    return Some(&[]);
                }
                Some(rest) if rest[0].is_ascii_digit() && record::head(rest).is_some() => {
                    return Some(rest);
                }
                Some(_) | None => self.pending.truncate(before),
            }
            repaired = record::halve_escapes(head.words);
        }
        if let Some([]) = record::command(&repaired, head.database, &mut self.pending) {
            return Some(&[]);
        }
        self.pending.truncate(before);
        None
    }
}
