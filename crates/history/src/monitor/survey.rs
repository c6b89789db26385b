//! Finds the parts of a file: for each label, the runs of lines in which time goes forward.

use std::collections::VecDeque;
use std::ops::Range;

use super::file::{File, Position};
use super::input::ReadError;
use super::line::{Kind, Line};
use super::part::{Part, Seen};
use super::record::{self, Head};
use super::time::{CUT_OFF, Clock, HOUR, Origin, Stamp};
use crate::request::{Request, number};
use crate::verb::Verb;
use crate::{MAX_NODES, fingerprint};

/// The threads of a server disagree by less than this.
pub(super) const JITTER: i64 = 1_000;
/// A clock that is corrected goes back by up to this.
pub(super) const SMALL_STEP: i64 = 1_000_000;
/// After so many parts of a track, a small step back begins no further one.
const MANY_PARTS: usize = 200;
const MAX_PARTS: usize = 1_000;
/// So many of the last records are searched for one that comes again.
const MAX_RECENT: usize = 4_096;

/// The lines of a file that have the same section and label.
#[derive(Default)]
pub(super) struct Track {
    pub(super) file: usize,
    pub(super) section: String,
    pub(super) label: String,
    /// In the order of the file.
    pub(super) parts: Vec<Part>,
    /// The kinds of its times, each with the first line that has it.
    pub(super) origins: Vec<(Origin, u64)>,
    pub(super) has_fractions: bool,
    /// A line whose time of day is hours from the last one, so that its day is a guess.
    pub(super) long_pause: Option<u64>,
    /// The first line that has no time zone, and whose command on a lock names an absolute time.
    pub(super) deadline: Option<u64>,
    /// See [`Clock::shift`].
    pub(super) shift: i64,
    clock: Clock,
    /// The time of the last record, other than a note.
    last: Option<i64>,
    /// The first `OK` or title since the last record, and whether there was a title.
    opening: Option<(Position, bool)>,
    recent: VecDeque<Seen>,
}

/// Reads a whole file.
pub(super) fn survey(file: &File<'_>, index: usize) -> Result<Vec<Track>, ReadError> {
    let mut tracks: Vec<Track> = Vec::new();
    let mut reader = file.open(&file.start())?;
    while let Some(line) = reader.next()? {
        let has_no_server = file.has_labels() && line.label.is_empty();
        if !matches!(line.kind, Kind::Record | Kind::Ok | Kind::Title) || has_no_server {
            continue;
        }
        let section = &reader.decoder.section;
        let known =
            tracks.iter().position(|track| track.label == line.label && track.section == *section);
        if known.is_none() {
            if tracks.len() == MAX_PARTS {
                let reason = format!(
                    "over {MAX_PARTS} different prefixes; keep only the name of the server"
                );
                return Err(file.refusal(reader.number, &reason));
            }
            let (section, label) = (section.clone(), line.label.clone());
            let parts = vec![Part::new(file.start(), 0)];
            tracks.push(Track {
                file: index,
                section,
                label,
                parts,
                clock: file.clock(),
                ..Track::default()
            });
        }
        let last = tracks.len() - 1;
        let track = &mut tracks[known.unwrap_or(last)];
        if line.kind == Kind::Record {
            track.record(&line, reader.number, || reader.position());
        } else {
            let (_, has_title) = track.opening.get_or_insert_with(|| (reader.position(), false));
            *has_title |= line.kind == Kind::Title;
        }
        if track.parts.len() > MAX_PARTS {
            let reason = format!(
                "time has gone back {MAX_PARTS} times; sort the lines by time, or, if they come from \
                 up to {MAX_NODES} servers, give each its own file or prefix"
            );
            return Err(file.refusal(reader.number, &reason));
        }
    }
    // The first line of a pasted log may lack the start of its prefix.
    if let [first, others @ ..] = &tracks[..]
        && matches!(&first.parts[..], [part] if part.first_line == 1 && first.recent.len() == 1)
        && others
            .iter()
            .any(|other| other.label != first.label && other.label.ends_with(&first.label))
    {
        tracks.remove(0);
    }
    // Beside the log of one server, an `OK` with another prefix is that of another program.
    if tracks.iter().filter(|track| track.has_records()).count() == 1 {
        tracks.retain(|track| track.has_records() || track.label.is_empty());
    }
    if tracks.is_empty() {
        tracks.push(Track {
            file: index,
            parts: vec![Part::new(file.start(), 0)],
            ..Track::default()
        });
    }
    Ok(tracks)
}

impl Track {
    pub(super) fn has_records(&self) -> bool {
        self.parts.iter().any(|part| part.first_line > 0)
    }

    /// What tells it from the other tracks of its file.
    pub(super) fn name(&self) -> String {
        format!("{} {}", self.section, self.label).trim().to_owned()
    }

    /// From its earliest to its latest time.
    pub(super) fn period(&self) -> Option<Range<i64>> {
        let periods = self.parts.iter().filter_map(|part| part.period.clone());
        periods.reduce(|all, next| all.start.min(next.start)..all.end.max(next.end))
    }

    /// Adds to all its times.
    pub(super) fn shift_by(&mut self, shift: i64) {
        self.shift += shift;
        self.parts.iter_mut().for_each(|part| part.shift_by(shift));
    }

    fn record(&mut self, line: &Line<'_>, number: u64, position: impl FnOnce() -> Position) {
        let Some(head) = record::head(&line.text) else { return };
        let at = line.stamp.and_then(|stamp| self.clock.read(stamp));
        let seen = at.map(|at| Seen { at, id: identity(line) });
        let opening = self.opening.take();
        let is_saved = opening.as_ref().is_some_and(|(_, has_title)| *has_title);
        // A capture writes a note when it learns of something, which may be late.
        let own_time = at.filter(|_| !head.is_note());
        let step_back = self.last.zip(own_time).map_or(0, |(last, at)| last - at);
        self.last = own_time.or(self.last.filter(|_| !is_saved));
        let is_new_part = step_back > 0
            && (opening.is_some() || seen.is_some_and(|seen| self.breaks(seen, step_back)));
        let has_opening = opening.is_some();
        if is_new_part || is_saved && self.has_records() {
            let start = opening.map_or_else(position, |(position, _)| position);
            self.parts.last_mut().into_iter().for_each(|part| part.end = start.lines);
            self.parts.push(Part::new(start, step_back));
            self.recent.clear();
        }
        let Some(part) = self.parts.last_mut() else { return };
        if part.first_line == 0 {
            (part.first_line, part.has_opening, part.is_saved) = (number, has_opening, is_saved);
        }
        let (Some(stamp), Some(seen)) = (line.stamp, seen) else { return };
        if step_back < -CUT_OFF {
            part.forget_times();
        }
        part.add(&head, seen);
        if self.recent.len() == MAX_RECENT {
            self.recent.pop_front();
        }
        self.recent.push_back(seen);
        self.note_time(stamp, -step_back, number);
        if stamp.origin != Origin::Epoch && self.deadline.is_none() {
            self.deadline = deadline(&head).map(|_| number);
        }
    }

    /// Whether a step back may be more than a flaw of the clock.
    fn breaks(&self, seen: Seen, step_back: i64) -> bool {
        let period = self.parts.last().and_then(|part| part.period.as_ref());
        step_back > SMALL_STEP
            || step_back > JITTER && self.parts.len() < MANY_PARTS
            || period.is_some_and(|period| seen.at < period.start)
            || self
                .recent
                .iter()
                .rev()
                .take_while(|other| other.at >= seen.at)
                .any(|other| *other == seen)
    }

    fn note_time(&mut self, stamp: Stamp, pause: i64, number: u64) {
        self.has_fractions |= stamp.decimals > 0;
        if self.origins.iter().all(|(origin, _)| *origin != stamp.origin) {
            self.origins.push((stamp.origin, number));
        }
        if stamp.origin == Origin::Midnight && pause > 6 * HOUR {
            self.long_pause.get_or_insert(number);
        }
    }
}

/// Together with the time, it tells a record from all others, also from those of other servers.
pub(super) fn identity(line: &Line<'_>) -> u64 {
    fingerprint(line.text.trim_ascii_end())
}

/// The absolute time in a command that may be on a lock: it has `NX`, or a script calls it.
fn deadline(head: &Head<'_>) -> Option<i64> {
    let mut request = Request::default();
    record::command(head.words, 0, &mut request)?;
    let command = request.commands().next()?;
    let option =
        |name: &[u8]| command.words_from(3).position(|word| word.eq_ignore_ascii_case(name));
    if head.is_request() && option(b"NX").is_none() {
        return None;
    }
    let (index, unit) = if command.verb == Verb::Set {
        let millis = option(b"PXAT").map(|index| (index + 4, 1_000));
        millis.or_else(|| option(b"EXAT").map(|index| (index + 4, 1_000_000)))?
    } else if command.verb == Verb::PExpireAt {
        (2, 1_000)
    } else {
        (command.verb == Verb::ExpireAt).then_some((2, 1_000_000))?
    };
    number(command.word(index))?.checked_mul(unit).filter(|at| (CUT_OFF..4 * CUT_OFF).contains(at))
}
