//! The form of an input, as its first lines show it.

use std::collections::BTreeSet;
use std::io;

use super::input::{Input, ReadError};
use super::line::{Decoder, Kind, Line, without_numbers};
use super::lines::{Lines, line_breaks};
use super::record;
use super::time::{Clock, Origin};
use super::wrap::Widths;
use crate::request::number;
use crate::{MAX_NODES, RECORDING, RECORDING_VERSION};

/// The form is taken from so many records, or else bytes.
const SAMPLE_RECORDS: u64 = 1_000;
const SAMPLE_BYTES: u64 = 8 << 20;
/// A log that begins with its newest line is turned round in memory.
const MAX_REVERSED_MIB: u64 = 64;
/// What a server answers if it does not allow `MONITOR`.
const REFUSALS: [&str; 4] = ["NOAUTH", "WRONGPASS", "NOPERM", "ERR unknown command"];

/// Which words of a prefix name a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Labels {
    All,
    WithoutNumbers,
    None,
}

pub(super) struct File<'a> {
    pub(super) input: &'a dyn Input,
    pub(super) sample: Sample,
    line_end: u8,
    widths: Widths,
    labels: Labels,
    /// The lines from the last to the first, and their number.
    reversed: Option<(Vec<u8>, u64)>,
}

/// What the first lines have.
#[derive(Default)]
pub(super) struct Sample {
    pub(super) lines: u64,
    pub(super) records: u64,
    pub(super) unreadable: u64,
    /// Whether these are all lines.
    pub(super) is_complete: bool,
    /// The time of the first request.
    pub(super) first: Option<i64>,
    pub(super) refusal: Option<&'static str>,
    /// Whether a record has a prefix, or another time than Redis writes.
    pub(super) is_unusual: bool,
    decoder: Decoder,
    /// As they are, and without numbers. Each with the number of records that have none.
    labels: [(BTreeSet<String>, u64); 2],
    has_other_than_dragonfly: bool,
    has_seven_decimals: bool,
    /// Times with fewer than six decimals.
    short_times: u64,
    clock: Clock,
    steps_back: u64,
    steps_forward: u64,
}

/// The start of a line, and what is needed to read on from there.
#[derive(Clone, Debug, Default)]
pub(super) struct Position {
    offset: u64,
    /// How many lines come before.
    pub(super) lines: u64,
    decoder: Decoder,
}

/// Reads the lines of a [`File`] in its form.
pub(super) struct Reader<'a> {
    file: &'a File<'a>,
    pub(super) lines: Lines<'a>,
    pub(super) decoder: Decoder,
    /// The number of the last line.
    pub(super) number: u64,
    last_offset: u64,
}

impl<'a> File<'a> {
    pub(super) fn new(input: &'a dyn Input) -> Result<File<'a>, ReadError> {
        let sample = Sample::default();
        let mut file = File {
            input,
            sample,
            line_end: b'\n',
            widths: Widths::default(),
            labels: Labels::All,
            reversed: None,
        };
        (file.line_end, file.widths) =
            input.open(0).and_then(line_breaks).map_err(|error| file.error(error))?;
        file.sample = file.take_sample()?;
        file.labels = file.sample.labels();
        if file.sample.steps_back >= 2 && file.sample.steps_back > 3 * file.sample.steps_forward {
            file.reversed = Some(file.reverse()?);
            // The reversed lines are joined already.
            file.widths = Widths::default();
        }
        Ok(file)
    }

    pub(super) fn name(&self) -> &'a str {
        self.input.name()
    }

    pub(super) fn error(&self, error: io::Error) -> ReadError {
        ReadError { name: self.name().to_owned(), error }
    }

    /// Refuses the file because of a line, which is counted in the order of reading.
    pub(super) fn refusal(&self, line: u64, reason: &str) -> ReadError {
        ReadError::refusal(self.name(), format!("line {}: {reason}", self.real_line(line)))
    }

    pub(super) fn is_reversed(&self) -> bool {
        self.reversed.is_some()
    }

    /// The number that an editor shows for a line that is counted in the order of reading.
    pub(super) fn real_line(&self, line: u64) -> u64 {
        self.reversed.as_ref().map_or(line, |(_, lines)| (lines + 1).saturating_sub(line))
    }

    /// Whether its prefixes differ so much that they cannot name servers.
    pub(super) fn has_ignored_labels(&self) -> bool {
        self.labels == Labels::None && self.sample.labels[1].0.len() > 1
    }

    pub(super) fn has_labels(&self) -> bool {
        self.labels != Labels::None
    }

    pub(super) fn clock(&self) -> Clock {
        Clock { is_dragonfly: self.sample.is_dragonfly(), ..Clock::default() }
    }

    pub(super) fn start(&self) -> Position {
        let decoder =
            if self.is_reversed() { self.sample.decoder.clone() } else { Decoder::default() };
        Position { decoder, ..Position::default() }
    }

    pub(super) fn open(&'a self, position: &Position) -> Result<Reader<'a>, ReadError> {
        let Position { offset, lines: number, decoder } = position.clone();
        let text = match &self.reversed {
            Some((text, _)) => Box::new(&text[offset as usize..]),
            None => self.input.open(offset).map_err(|error| self.error(error))?,
        };
        let lines = Lines::new(text, self.line_end, self.widths.clone(), offset);
        Ok(Reader { file: self, lines, decoder, number, last_offset: offset })
    }

    fn take_sample(&self) -> Result<Sample, ReadError> {
        let mut sample = Sample::default();
        let mut reader = self.open(&self.start())?;
        // Dragonfly's times look like those of Redis for up to a tenth of a second.
        let is_undecided =
            |sample: &Sample| !sample.has_other_than_dragonfly && !sample.is_dragonfly();
        while (sample.records < SAMPLE_RECORDS || is_undecided(&sample))
            && reader.lines.offset < SAMPLE_BYTES
        {
            let Some(line) = reader.next()? else {
                sample.is_complete = true;
                break;
            };
            if reader.number == 1 && matches!(&*line.text, b"[" | b"{" | [b'[', b'{', ..]) {
                let reason =
                    "it is one JSON document; write an object per line, as with: jq -c '.[]'";
                return Err(self.refusal(1, reason));
            }
            sample.add(&line);
        }
        sample.is_unusual |= !reader.decoder.section.is_empty() || sample.is_dragonfly();
        sample.decoder = reader.decoder;
        Ok(sample)
    }

    fn reverse(&self) -> Result<(Vec<u8>, u64), ReadError> {
        let mut reader = self.open(&self.start())?;
        let mut lines = Vec::new();
        while let Some(line) =
            reader.lines.read(<[u8]>::to_vec).map_err(|error| self.error(error))?
        {
            lines.push(line);
            if reader.lines.offset > MAX_REVERSED_MIB << 20 {
                let reason = format!(
                    "the newest line comes first, and the log is over {MAX_REVERSED_MIB} MiB; turn it round with tac"
                );
                return Err(self.refusal(1, &reason));
            }
        }
        let count = lines.len() as u64;
        let mut text = Vec::new();
        for line in lines.into_iter().rev() {
            text.extend_from_slice(line.strip_suffix(&[self.line_end]).unwrap_or(&line));
            text.push(self.line_end);
        }
        Ok((text, count))
    }
}

impl Reader<'_> {
    pub(super) fn next(&mut self) -> Result<Option<Line<'static>>, ReadError> {
        self.last_offset = self.lines.offset;
        let line = self.lines.read(|raw| self.decoder.decode(raw).into_owned());
        let Some(mut line) = line.map_err(|error| self.file.error(error))? else { return Ok(None) };
        self.number += 1;
        match self.file.labels {
            Labels::All => {}
            Labels::WithoutNumbers => line.label = without_numbers(&line.label),
            Labels::None => line.label.clear(),
        }
        if line.kind == Kind::Title {
            check_version(&line.text).map_err(|reason| self.file.refusal(self.number, &reason))?;
        }
        Ok(Some(line))
    }

    /// The start of the line that was read last.
    pub(super) fn position(&self) -> Position {
        Position { offset: self.last_offset, lines: self.number - 1, decoder: self.decoder.clone() }
    }
}

fn check_version(title: &[u8]) -> Result<(), String> {
    let Some(rest) = title.strip_prefix(RECORDING.as_bytes()) else { return Ok(()) };
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let version = match number(&rest[..digits]) {
        Some(version) if version <= RECORDING_VERSION.into() => return Ok(()),
        Some(version) => format!("version {version}"),
        None => "an unknown version".to_owned(),
    };
    Err(format!(
        "the recording has {version}, and this program reads up to version {RECORDING_VERSION}; \
         use the release of leasehold that made it, or a later one"
    ))
}

impl Sample {
    /// Whether the file is refused without reading on, because it begins with nothing but other text.
    pub(super) fn is_other_text(&self) -> bool {
        // A single line may fill the sample: a command with a large value that is cut off or over the limit.
        self.records == 0 && self.unreadable > u64::from(!self.is_complete)
    }

    fn add(&mut self, line: &Line<'_>) {
        self.lines += 1;
        if line.kind == Kind::Unreadable {
            self.unreadable += 1;
            let text = String::from_utf8_lossy(&line.text);
            self.refusal = self.refusal.or(REFUSALS.into_iter().find(|word| text.contains(word)));
        }
        if line.kind != Kind::Record {
            return;
        }
        self.records += 1;
        self.is_unusual |= !line.label.is_empty();
        let labels = [line.label.clone(), without_numbers(&line.label)];
        for ((labels, without), label) in self.labels.iter_mut().zip(labels) {
            if label.is_empty() {
                *without += 1;
            } else {
                labels.insert(label);
            }
        }
        self.has_other_than_dragonfly |= !line.stamp.is_some_and(|stamp| stamp.may_be_dragonfly());
        let Some(stamp) = line.stamp else { return };
        self.is_unusual |= stamp.origin != Origin::Epoch || stamp.decimals == 0;
        self.has_seven_decimals |= stamp.decimals == 7;
        self.short_times += u64::from(stamp.decimals < 6);
        let last = self.clock.last;
        let at = self.clock.read(stamp);
        if let (Some(last), Some(at)) = (last, at) {
            self.steps_back += u64::from(at < last);
            self.steps_forward += u64::from(at > last);
        }
        if record::head(&line.text).is_some_and(|head| head.is_request()) {
            self.first = self.first.or(at);
        }
    }

    fn is_dragonfly(&self) -> bool {
        !self.has_other_than_dragonfly
            && (self.has_seven_decimals || self.short_times > 0 && self.records > 3)
    }

    /// The names of servers come again and again, and stand before nearly every record.
    fn labels(&self) -> Labels {
        let are_servers = |(labels, without): &(BTreeSet<String>, u64), may_all_differ: bool| {
            let repeats = (labels.len() as u64) < self.records - without;
            labels.len() <= MAX_NODES && without * 10 < self.records && (repeats || may_all_differ)
        };
        if are_servers(&self.labels[0], false) {
            Labels::All
        } else if are_servers(&self.labels[1], self.records <= 5) {
            Labels::WithoutNumbers
        } else {
            Labels::None
        }
    }
}
