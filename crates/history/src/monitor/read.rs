//! From inputs in any form to a report.

use std::io::ErrorKind;

use super::arrange::{self, Piece, Server};
use super::file::File;
use super::input::{Input, ReadError};
use super::layout::Layout;
use super::lines::MAX_LINE_MIB;
use super::logs::Logs;
use super::merge::{Merge, follows_missing_part};
use super::plain::{Plain, Stop};
use super::rotation::stem;
use super::{LineCounts, calendar, repeats, survey};
use crate::words::{counted, list};
use crate::{MAX_NODES, Options, Report};

/// A note names so many files.
const MAX_NAMES: usize = 8;

/// What some inputs show.
#[derive(Debug, Default)]
pub struct Reading {
    /// Its marks are found by `layout`.
    pub report: Report,
    /// One for each server.
    pub counts: Vec<LineCounts>,
    /// The name of each server's log.
    pub names: Vec<String>,
    /// Limits of the verdict, including those that a capture has saved.
    pub warnings: Vec<String>,
    /// Where the lines of each server are.
    pub layout: Layout,
}

/// Finds the logs of all servers in the inputs, and judges them. It fails if what they mean is ambiguous, or
/// if they have no command.
pub fn read(inputs: &[&dyn Input], options: Options) -> Result<Reading, ReadError> {
    let mut reading = Reading::default();
    let files = logs_among(inputs, &mut reading.layout)?;
    reading.layout.files = files.iter().map(|file| file.name().to_owned()).collect();
    if !reading.read_plain(&files, options.clone())? {
        reading.read_surveyed(&files, options)?;
    }
    let mut known = std::collections::BTreeSet::new();
    reading.warnings.retain(|warning| known.insert(warning.clone()));
    Ok(reading)
}

/// Leaves out optional inputs that are no logs, and empty parts of rotated logs.
fn logs_among<'a>(
    inputs: &[&'a dyn Input],
    layout: &mut Layout,
) -> Result<Vec<File<'a>>, ReadError> {
    let (mut files, mut skipped) = (Vec::new(), Vec::new());
    for &input in inputs {
        let has_name_of_log =
            input.name().rsplit(['/', '\\']).next().is_some_and(|name| name.contains(".log"));
        let is_log = |File { sample, .. }: &File<'_>| {
            // An empty one is that of an idle server. Other text may be the log of another program.
            let is_of_server =
                sample.records > 0 || sample.unreadable == 0 || sample.refusal.is_some();
            has_name_of_log && is_of_server || sample.records > sample.unreadable
        };
        let is_other_format = |failure: &ReadError| {
            failure.error.kind() == ErrorKind::InvalidData && !has_name_of_log
        };
        match File::new(input) {
            Ok(file) if !input.is_optional() || is_log(&file) => files.push(file),
            Err(failure) if !input.is_optional() || !is_other_format(&failure) => {
                return Err(failure);
            }
            Ok(_) | Err(_) => skipped.push(input.name().to_owned()),
        }
    }
    if files.is_empty() {
        let reason = format!("it is no log; name the output of `redis-cli monitor`. {EXPLAIN}");
        return Err(ReadError::refusal(skipped.first().map_or("", String::as_str), reason));
    }
    if !skipped.is_empty() {
        layout
            .notes
            .push(format!("skipped, because they are no logs: {}", list(skipped, MAX_NAMES)));
    }
    let is_empty = |file: &File<'_>| file.sample.is_complete && file.sample.records == 0;
    // A file with other text is a mistake, and would change what a majority is.
    if let Some(file) = files.iter().find(|file| file.sample.is_other_text()) {
        let is_alone = files.iter().all(|file| is_empty(file) || file.sample.is_other_text());
        return Err(no_command(file, file.sample.lines, is_alone));
    }
    let stems: Vec<String> =
        files.iter().filter(|file| !is_empty(file)).map(|file| stem(file.name())).collect();
    files.retain(|file| !is_empty(file) || !stems.contains(&stem(file.name())));
    Ok(files)
}

/// For a text that is not from `MONITOR`.
const EXPLAIN: &str =
    "If this is your application's log, `leasehold explain - < FILE` explains its lock error";

fn no_command(file: &File<'_>, lines: u64, is_alone: bool) -> ReadError {
    let hint = if lines > 0 { format!(". {EXPLAIN}") } else { String::new() };
    let remedy = match file.sample.refusal {
        Some(refusal) => {
            format!("the server said {refusal}: capture as a user who may run MONITOR")
        }
        None if !is_alone => format!("it would count as a server, so leave this one out{hint}"),
        None if file.sample.records > 0 => {
            "its records are cut off, or only calls of scripts".to_owned()
        }
        None => {
            format!("run `redis-cli monitor > node0.log` while your program uses its locks{hint}")
        }
    };
    let record = r#"1700000000.123456 [0 10.0.0.1:5000] "GET" "k""#;
    ReadError::refusal(
        file.name(),
        format!("no record like `{record}` in {}; {remedy}", counted(lines, "line")),
    )
}

impl Reading {
    /// Reads each file as the log of one server, in one pass. Returns false if they are not that simple.
    fn read_plain(&mut self, files: &[File<'_>], options: Options) -> Result<bool, ReadError> {
        let mut stems: Vec<String> = files.iter().map(|file| stem(file.name())).collect();
        stems.sort_unstable();
        stems.dedup();
        let is_unusual = |file: &File<'_>| file.sample.is_unusual || file.is_reversed();
        if files.len() > MAX_NODES || stems.len() < files.len() || files.iter().any(is_unusual) {
            return Ok(false);
        }
        let (logs, feeds) = match Logs::judge(files.len(), |node| Plain::open(files, node), options)
        {
            Ok(result) => result,
            Err(Stop::Surprise) => return Ok(false),
            Err(Stop::Failed(error)) => return Err(error),
        };
        self.names.clone_from(&self.layout.files);
        let too_long = feeds.iter().map(|feed| feed.reader.lines.too_long).sum();
        self.finish(logs, too_long, &files.iter().collect::<Vec<_>>())?;
        Ok(true)
    }

    fn read_surveyed(&mut self, files: &[File<'_>], options: Options) -> Result<(), ReadError> {
        let mut tracks = Vec::new();
        for (index, file) in files.iter().enumerate() {
            file.input.keep();
            tracks.extend(survey::survey(file, index)?);
        }
        calendar::align(files, &mut tracks, &mut self.warnings)?;
        repeats::find(files, &mut tracks)?;
        for track in &mut tracks {
            arrange::undo_clock_steps(&files[track.file], track, &mut self.warnings);
        }
        let servers = arrange::servers(files, &tracks)?;
        if let Some(server) = servers.get(MAX_NODES) {
            let reason =
                format!("the logs are of {} servers, and the limit is {MAX_NODES}", servers.len());
            return Err(ReadError::refusal(server[0].file.name(), reason));
        }
        let (logs, feeds) =
            Logs::judge(servers.len(), |node| Ok(Merge::new(&servers[node])), options)?;
        self.names = servers.iter().map(|server| name(server, &servers)).collect();
        self.describe_files(files, &servers);
        for (server, feed) in servers.iter().zip(&feeds) {
            self.describe_parts(server, feed.repeated);
        }
        let too_long = feeds.iter().map(|feed| feed.too_long).sum();
        self.layout.segments = feeds.into_iter().map(|feed| feed.segments).collect();
        self.finish(
            logs,
            too_long,
            &servers.iter().map(|server| server[0].file).collect::<Vec<_>>(),
        )
    }

    /// `files` has the first file of each server.
    fn finish(&mut self, logs: Logs, too_long: u64, files: &[&File<'_>]) -> Result<(), ReadError> {
        let mut servers = logs.parsers.iter().zip(&logs.report.nodes);
        if let Some(file) = files.first()
            && servers.all(|(parser, node)| parser.is_recording && node.requests == 0)
        {
            let reason = "the recording has no command on a lock; let your program connect to the proxy's address and take a lock. \
                          If its scripts compute their keys, as in BullMQ, use `redis-cli monitor` instead";
            return Err(ReadError::refusal(file.name(), reason.to_owned()));
        }
        for (node, parser) in logs.parsers.into_iter().enumerate() {
            let mut counts = parser.counts();
            let real = |line| self.layout.find(node, line).map_or(line, |(_, line)| line);
            counts.first_unreadable = counts.first_unreadable.map(real);
            self.counts.push(counts);
            self.warnings.extend(parser.saved_caveats);
        }
        // The notes of a saved capture count: it has only the commands on locks.
        let has_command = |counts: &LineCounts| counts.records > counts.skipped_calls;
        let is_alone = !self.counts.iter().any(has_command);
        let other_text =
            self.counts.iter().position(|counts| counts.records == 0 && counts.unreadable > 0);
        if let Some(node) = other_text.or(is_alone.then_some(0)) {
            return Err(no_command(files[node], self.counts[node].lines, is_alone));
        }
        if too_long > 0 {
            self.warnings.push(format!(
                "{} over the limit of {MAX_LINE_MIB} MiB",
                counted(too_long, "line")
            ));
        }
        self.report = logs.report;
        Ok(())
    }

    fn describe_files(&mut self, files: &[File<'_>], servers: &[Server<'_>]) {
        for (index, file) in files.iter().enumerate() {
            let name = file.name();
            let pieces = servers
                .iter()
                .filter_map(|server| server.iter().find(|piece| piece.track.file == index));
            let places: Vec<String> = pieces.map(|piece| place_in_file(*piece)).collect();
            if places.len() > 1 {
                let (count, places) = (places.len(), list(places, MAX_NAMES));
                self.layout.notes.push(format!("{name} has the logs of {count} servers: {places}"));
            }
            if file.is_reversed() {
                self.layout
                    .notes
                    .push(format!("{name} has its newest line first, and was read from its end"));
            }
            if file.has_ignored_labels() {
                self.layout
                    .notes
                    .push(format!("the prefixes in {name} were not read as names of servers"));
            }
        }
    }

    fn describe_parts(&mut self, server: &[Piece<'_>], repeated: u64) {
        let place = |piece: &Piece<'_>| match place_in_file(*piece) {
            _ if piece.track.parts.len() == 1 && piece.track.name().is_empty() => {
                piece.file.name().to_owned()
            }
            place => format!("{} ({place})", piece.file.name()),
        };
        if server.len() > 1 {
            let mut note = format!(
                "joined as the log of one server, in this order: {}",
                list(server.iter().map(place), MAX_NAMES)
            );
            if repeated > 0 {
                note += &format!("; left out {}", counted(repeated, "repeated record"));
            }
            self.layout.notes.push(note);
        }
        for (index, piece) in server.iter().enumerate() {
            if follows_missing_part(&server[..index], *piece) {
                self.warnings
                    .push(format!("a part of the rotated log is missing before {}", place(piece)));
            }
        }
    }
}

fn place_in_file(piece: Piece<'_>) -> String {
    let name = piece.track.name();
    if piece.track.parts.len() == 1 && !name.is_empty() {
        return name;
    }
    format!("{name} from line {}", piece.file.real_line(piece.part.first_line)).trim().to_owned()
}

/// The name of the newest file, and which of its servers this is.
fn name(server: &[Piece<'_>], servers: &[Server<'_>]) -> String {
    let Some(&last) = server.last() else { return String::new() };
    let shares_file =
        |other: &&Server<'_>| other.iter().any(|piece| piece.track.file == last.track.file);
    if servers.iter().filter(shares_file).count() > 1 {
        format!("{} ({})", last.file.name(), place_in_file(last))
    } else {
        last.file.name().to_owned()
    }
}
