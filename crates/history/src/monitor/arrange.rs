//! Decides which parts are the log of one server.

use super::file::File;
use super::input::ReadError;
use super::line::without_numbers;
use super::part::Part;
use super::rotation::{lacks_part_between, stem};
use super::survey::{JITTER, SMALL_STEP, Track};
use super::time::Origin;
use crate::words::duration;

/// A part, and where it is.
#[derive(Clone, Copy)]
pub(super) struct Piece<'a> {
    pub(super) file: &'a File<'a>,
    pub(super) track: &'a Track,
    pub(super) part: &'a Part,
}

/// The pieces of one server, by their first times.
pub(super) type Server<'a> = Vec<Piece<'a>>;

/// Joins the parts of a track between which only the clock has gone back. The server's keys expire by that
/// clock, so their times stay as they are.
pub(super) fn undo_clock_steps(file: &File<'_>, track: &mut Track, warnings: &mut Vec<String>) {
    let mut parts: Vec<Part> = Vec::new();
    let mut steps = Vec::new();
    for part in std::mem::take(&mut track.parts) {
        let fills_pause =
            parts.iter().any(|earlier| earlier.overlaps(&part) && takes_turns(earlier, &part));
        let is_repeated =
            part.step_back > SMALL_STEP && parts.iter().any(|earlier| earlier.shares_record(&part));
        match parts.last_mut() {
            Some(last) if !fills_pause && !is_repeated && is_clock_step(last, &part) => {
                steps.push((part.step_back, part.first_line));
                last.append(part);
            }
            Some(_) | None => parts.push(part),
        }
    }
    track.parts = parts;
    if let Some(&(step, line)) = steps.iter().max() {
        let times =
            if steps.len() > 1 { format!("{} times, most ", steps.len()) } else { String::new() };
        warnings.push(format!(
            "time goes back {times}by {} at {}:{}; this was read as a step of the server's clock",
            duration(step),
            file.name(),
            file.real_line(line)
        ));
    }
}

fn is_clock_step(last: &Part, next: &Part) -> bool {
    if next.has_opening || last.shares_record(next) || last.mirrors(next) {
        return false;
    }
    let goes_on = last.shares_connection(next);
    if next.step_back <= SMALL_STEP {
        let is_before = last
            .period
            .as_ref()
            .zip(next.period.as_ref())
            .is_some_and(|(last, next)| next.end <= last.start);
        !is_before && (goes_on || !last.is_simultaneous(next) || next.requests < 8)
    } else {
        last.overlaps(next) && goes_on && !last.is_simultaneous(next)
    }
}

/// Whether the parts of a rotated log were joined so that one of these lies in a pause of the other.
fn takes_turns(a: &Part, b: &Part) -> bool {
    let is_far = a.step_back.max(b.step_back) > SMALL_STEP;
    // After a step of the clock, single requests lie between others, too.
    let is_likely = |turns: Vec<i64>| {
        let are_long = turns.iter().skip(1).rev().skip(1).all(|&length| length > JITTER);
        let are_many = a.requests.min(b.requests) >= 8;
        if is_far { turns.len() <= 3 || are_long } else { are_long && are_many }
    };
    let are_two_captures = a.has_opening && b.has_opening;
    !are_two_captures && !a.mirrors(b) && a.turns(b).is_some_and(is_likely)
}

fn is_of_one_server(parts: &[Part]) -> bool {
    let fit = |a: &Part, b: &Part| {
        a.shares_record(b) || takes_turns(a, b) || !a.overlaps(b) && !a.mirrors(b)
    };
    parts
        .iter()
        .enumerate()
        .all(|(index, part)| parts[..index].iter().all(|other| fit(part, other)))
}

/// The servers, in the order of the inputs.
pub(super) fn servers<'a>(
    files: &'a [File<'a>],
    tracks: &'a [Track],
) -> Result<Vec<Server<'a>>, ReadError> {
    let pieces = Piece::all(files, tracks).into_iter();
    let (mut timed, untimed): (Vec<_>, Vec<_>) =
        pieces.partition(|piece| piece.part.period.is_some());
    timed.sort_by_key(|piece| {
        piece.part.period.as_ref().map(|period| (period.start, period.end > period.start))
    });
    let mut servers = match one_server(&timed) {
        Some(server) => vec![server],
        None => several_servers(&timed)?,
    };
    servers.extend(untimed.into_iter().map(|piece| vec![piece]));
    servers.sort_by_cached_key(|server| {
        server
            .iter()
            .map(|piece| (piece.track.file, piece.track.name(), piece.part.first_line))
            .min()
    });
    Ok(servers)
}

/// Logs that follow each other are one, whatever their names.
fn one_server<'a>(pieces: &[Piece<'a>]) -> Option<Server<'a>> {
    let fits = |index: usize| {
        let (before, piece) = (&pieces[..index], pieces[index]);
        piece.is_within(before) || piece.may_follow(before)
    };
    (!pieces.is_empty() && (1..pieces.len()).all(fits)).then(|| pieces.to_vec())
}

/// Among several servers, a piece only continues one if its name or its connections say so.
fn several_servers<'a>(pieces: &[Piece<'a>]) -> Result<Vec<Server<'a>>, ReadError> {
    let mut servers: Vec<Server<'a>> = Vec::new();
    let mut has_orphan = false;
    for &piece in pieces {
        if let Some(server) = servers.iter_mut().find(|server| piece.is_within(server)) {
            server.push(piece);
            continue;
        }
        piece.check_overlaps(pieces)?;
        let ended: Vec<usize> =
            (0..servers.len()).filter(|&index| piece.may_follow(&servers[index])).collect();
        let evidence =
            |index: &usize| servers[*index].last().map_or(0, |last| piece.evidence(*last));
        let best = ended.iter().map(evidence).max().filter(|&best| best > 0);
        let chosen: Vec<usize> =
            ended.iter().copied().filter(|index| Some(evidence(index)) == best).collect();
        if let [index] = chosen[..] {
            servers[index].push(piece);
            continue;
        }
        // It begins as another server's log does, so only its clock is late.
        let is_beginning = servers.iter().any(|server| server[0].part.mirrors(piece.part));
        if !ended.is_empty() && !piece.part.has_opening && !is_beginning {
            // One log may be that of a server that was idle for long.
            if has_orphan || !is_of_one_server(&piece.track.parts) {
                return Err(piece.refusal(
                    "it begins after the log of another server has ended, and it is not clear which one it \
                     continues; give the parts as files with names like a.log.1, a.log, b.log.1, b.log, \
                     or, if it is a server of its own, begin it with a line `OK` as redis-cli does",
                ));
            }
            has_orphan = true;
        }
        servers.push(vec![piece]);
    }
    Ok(servers)
}

impl<'a> Piece<'a> {
    pub(super) fn all(files: &'a [File<'a>], tracks: &'a [Track]) -> Vec<Piece<'a>> {
        let pieces = |track: &'a Track| {
            track.parts.iter().map(move |part| Piece { file: &files[track.file], track, part })
        };
        tracks.iter().flat_map(pieces).collect()
    }

    fn refusal(self, reason: &str) -> ReadError {
        self.file.refusal(self.part.first_line, reason)
    }

    fn is_in_track_of(self, other: Piece<'_>) -> bool {
        std::ptr::eq(self.track, other.track)
    }

    /// Whether it repeats records of the server, or fills a pause in them.
    fn is_within(self, server: &[Piece<'_>]) -> bool {
        let mut overlapping =
            server.iter().filter(|other| other.part.overlaps(self.part)).peekable();
        let takes_turns =
            |other: &Piece<'_>| self.is_in_track_of(*other) && takes_turns(other.part, self.part);
        self.repeats(server) || overlapping.peek().is_some() && overlapping.all(takes_turns)
    }

    pub(super) fn repeats(self, server: &[Piece<'_>]) -> bool {
        server
            .iter()
            .any(|other| other.part.shares_record(self.part) && !self.is_labelled_apart(*other))
    }

    fn may_follow(self, server: &[Piece<'_>]) -> bool {
        let allows = |other: &Piece<'_>| {
            !other.part.overlaps(self.part)
                && !self.is_labelled_apart(*other)
                && (self.is_rotation_of(*other) || !other.part.mirrors(self.part))
        };
        !self.part.is_saved && server.iter().all(allows)
    }

    /// Whether their prefixes name different servers, and not just files or processes.
    fn is_labelled_apart(self, other: Piece<'_>) -> bool {
        let names = [self, other].map(|piece| stem(&without_numbers(&piece.track.label)));
        let is_server =
            |name: &String| !name.is_empty() && !name.contains(".log") && !name.contains(".txt");
        let is_concurrent = self.track.label != other.track.label && self.part.overlaps(other.part);
        names.iter().all(is_server) && (names[0] != names[1] || is_concurrent)
    }

    /// The name of its file, also if `tail` or `grep` has joined that with others.
    fn source(self) -> String {
        match self.track.name() {
            name if name.is_empty() => self.file.name().to_owned(),
            name => name,
        }
    }

    fn is_rotation_of(self, other: Piece<'_>) -> bool {
        !self.is_in_track_of(other) && stem(&self.source()) == stem(&other.source())
    }

    /// How much speaks for it to continue another piece.
    fn evidence(self, last: Piece<'_>) -> u8 {
        if self.is_in_track_of(last) {
            return if is_of_one_server(&self.track.parts) { u8::MAX } else { 0 };
        }
        let has_same_file =
            self.track.file != last.track.file && stem(self.file.name()) == stem(last.file.name());
        let is_named = self.is_rotation_of(last);
        let goes_on = !self.part.has_opening && last.part.shares_connection(self.part);
        4 * u8::from(is_named) + 2 * u8::from(is_named && has_same_file) + u8::from(goes_on)
    }

    /// Whether the names show that a part between them is missing.
    pub(super) fn is_apart_from(self, last: Piece<'_>) -> bool {
        lacks_part_between(&last.source(), &self.source())
            || lacks_part_between(last.file.name(), self.file.name())
    }

    /// Fails if it covers the same time as a piece that may or may not be of the same server.
    fn check_overlaps(self, pieces: &[Piece<'_>]) -> Result<(), ReadError> {
        let others = || pieces.iter().filter(|other| !std::ptr::eq(other.part, self.part));
        let has_no_dates = self.track.origins.iter().any(|(origin, _)| *origin == Origin::Midnight);
        for other in others()
            .filter(|other| other.part.overlaps(self.part) && !other.part.shares_record(self.part))
        {
            if has_no_dates
                && self.is_rotation_of(*other)
                && !self.part.mirrors(other.part)
                && self.source() != other.source()
            {
                return Err(self.refusal(&format!(
                    "it has the same times of day as {}, and no dates to order them by; join the parts with cat, \
                     the oldest first",
                    other.source()
                )));
            }
            let later = if other.part.first_line > self.part.first_line { *other } else { self };
            let is_server = || {
                let is_alike = |other: &Piece<'_>| {
                    !std::ptr::eq(other.part, later.part)
                        && (other.part.mirrors(later.part)
                            || other.part.is_simultaneous(later.part))
                };
                later.part.has_opening || pieces.iter().any(is_alike)
            };
            if self.is_in_track_of(*other) && !takes_turns(self.part, other.part) && !is_server() {
                return Err(later.refusal(&format!(
                    "time goes back by {}, and it is not clear whether the clock was set or another server's log \
                     begins; give each server its own file, or cut the log here",
                    duration(later.part.step_back)
                )));
            }
        }
        Ok(())
    }
}
