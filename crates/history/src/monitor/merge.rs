//! Reads the pieces of one server as one log: by time, and each record once.

use super::arrange::Piece;
use super::file::Reader;
use super::input::ReadError;
use super::layout::Segment;
use super::line::{Kind, Line};
use super::logs::Feed;
use super::time::Clock;
use super::{Item, Parser};

/// Reads the lines of one piece.
pub(super) struct Cursor<'a> {
    piece: Piece<'a>,
    reader: Reader<'a>,
    clock: Clock,
    has_begun: bool,
    pub(super) next: Option<Next>,
    after_next: Option<Next>,
}

pub(super) struct Next {
    pub(super) line: Line<'static>,
    /// Its time, or else that of the record before.
    pub(super) at: i64,
    has_time: bool,
    number: u64,
}

impl<'a> Cursor<'a> {
    pub(super) fn open(piece: Piece<'a>) -> Result<Cursor<'a>, ReadError> {
        let last = piece.part.period.as_ref().map(|period| period.start);
        let clock = Clock { shift: piece.track.shift, last, ..piece.file.clock() };
        let reader = piece.file.open(&piece.part.start)?;
        let mut cursor =
            Cursor { piece, reader, clock, has_begun: false, next: None, after_next: None };
        cursor.after_next = cursor.read()?;
        cursor.advance()?;
        Ok(cursor)
    }

    pub(super) fn advance(&mut self) -> Result<Option<Next>, ReadError> {
        let after_next = self.read()?;
        let mut next = std::mem::replace(&mut self.after_next, after_next);
        if let Some(next) = &mut next {
            self.has_begun |= next.line.kind == Kind::Record;
            // It opens what follows.
            if let (Kind::Ok, Some(after_next)) = (next.line.kind, &self.after_next) {
                next.at = after_next.at;
            }
        }
        Ok(std::mem::replace(&mut self.next, next))
    }

    fn read(&mut self) -> Result<Option<Next>, ReadError> {
        let Piece { file, track, part } = self.piece;
        while self.reader.number < part.end
            && let Some(mut line) = self.reader.next()?
        {
            if self.reader.decoder.section != track.section
                || !line.label.is_empty() && line.label != track.label
            {
                continue;
            }
            if line.kind == Kind::Record && line.label.is_empty() && file.has_labels() {
                // It may be of any server.
                line.kind = Kind::Unreadable;
            }
            let stamp = line.stamp.filter(|_| line.kind == Kind::Record);
            let has_time = stamp.and_then(|stamp| self.clock.read(stamp)).is_some();
            return Ok(Some(Next {
                line,
                at: self.clock.last.unwrap_or(0),
                has_time,
                number: self.reader.number,
            }));
        }
        Ok(None)
    }

    /// The lowest is read first. Other lines stay with the record before them, or else with the next.
    fn rank(&self) -> Option<(i64, bool)> {
        let next = self.next.as_ref()?;
        Some((next.at, matches!(next.line.kind, Kind::Record | Kind::Ok) || !self.has_begun))
    }
}

/// The log of one server.
pub(super) struct Merge<'a> {
    pieces: &'a [Piece<'a>],
    /// How many have been opened.
    opened: usize,
    /// Each with the number of its piece.
    cursors: Vec<(usize, Cursor<'a>)>,
    /// The piece and the line that were passed on last.
    last: Option<(usize, u64)>,
    pub(super) segments: Vec<Segment>,
    /// Records that were left out, because two pieces have them.
    pub(super) repeated: u64,
    pub(super) too_long: u64,
}

impl<'a> Merge<'a> {
    pub(super) fn new(pieces: &'a [Piece<'a>]) -> Merge<'a> {
        Merge {
            pieces,
            opened: 0,
            cursors: Vec::new(),
            last: None,
            segments: Vec::new(),
            repeated: 0,
            too_long: 0,
        }
    }

    /// Closes the pieces that have ended, and opens those whose time has come.
    fn open_due_pieces(&mut self) -> Result<(), ReadError> {
        loop {
            let ended = self.cursors.extract_if(.., |(_, cursor)| cursor.next.is_none());
            self.too_long += ended.map(|(_, cursor)| cursor.reader.lines.too_long).sum::<u64>();
            let Some(&piece) = self.pieces.get(self.opened) else { return Ok(()) };
            let now = self.cursors.iter().filter_map(|(_, cursor)| cursor.rank()).min();
            if now
                .zip(piece.part.period.as_ref())
                .is_some_and(|((now, _), period)| now < period.start)
            {
                return Ok(());
            }
            let mut cursor = Cursor::open(piece)?;
            // Its `OK` interrupts nothing if another piece covers that time.
            if piece.repeats(&self.pieces[..self.opened]) {
                while !cursor.has_begun && cursor.advance()?.is_some() {}
            }
            self.cursors.push((self.opened, cursor));
            self.opened += 1;
        }
    }

    /// Numbers the lines so that they grow, and so that those of the first piece are the real ones.
    fn number_line(
        &mut self,
        index: usize,
        number: u64,
        parser: &mut Parser,
        sink: &mut impl FnMut(Item<'_>),
    ) {
        let last = self.last.replace((index, number));
        if let Some((_, before)) = last.filter(|(last, _)| *last == index) {
            parser.number += number - before;
            return;
        }
        parser.number += if last.is_none() { number } else { 1 };
        let piece @ Piece { file, track, .. } = self.pieces[index];
        let (line, is_reversed) = (file.real_line(number), file.is_reversed());
        self.segments.push(Segment { mark: parser.number, file: track.file, line, is_reversed });
        if last.is_some() && index > 0 && follows_missing_part(&self.pieces[..index], piece) {
            parser.interrupt(crate::Event::Gap, sink);
        }
    }
}

impl Feed for Merge<'_> {
    type Error = ReadError;

    fn step(
        &mut self,
        parser: &mut Parser,
        sink: &mut impl FnMut(Item<'_>),
    ) -> Result<Option<usize>, ReadError> {
        self.open_due_pieces()?;
        // Within one instant, the lines of a piece stay together.
        let is_other = |piece: usize| self.last.is_none_or(|(last, _)| last != piece);
        let order =
            |&index: &usize| (self.cursors[index].1.rank(), is_other(self.cursors[index].0));
        let Some(first) = (0..self.cursors.len()).min_by_key(order) else { return Ok(None) };
        let (index, cursor) = &mut self.cursors[first];
        let index = *index;
        let Some(next) = cursor.advance()? else { return Ok(None) };
        for (_, other) in self.cursors.iter_mut().filter(|(other, _)| *other != index) {
            let is_same = |other: &Next| {
                (other.at, other.line.kind) == (next.at, next.line.kind)
                    && other.line.text.trim_ascii_end() == next.line.text.trim_ascii_end()
            };
            if other.has_begun && other.next.as_ref().is_some_and(is_same) {
                self.repeated += u64::from(next.line.kind == Kind::Record);
                other.advance()?;
            }
        }
        self.number_line(index, next.number, parser, sink);
        parser.decoded(&next.line, next.has_time.then_some(next.at), sink);
        Ok(Some(next.line.text.len()))
    }
}

/// Whether the names of the files show that a part before this piece was not given.
pub(super) fn follows_missing_part(before: &[Piece<'_>], piece: Piece<'_>) -> bool {
    !piece.repeats(before) && before.last().is_some_and(|last| piece.is_apart_from(*last))
}
