//! Trace files: a scope, and a list of steps in it.
//!
//! ```text
//! leasehold trace 1
//! unit ticks
//! scope {"lifecycle":"detached", ...}
//! breaks false_lock_taken
//!    1  start c0          | c0 tries to acquire the lock; sends SET to n0 n1 n2
//!    2  run c0 n0 #0      | n0 runs SET of c0/1: key set
//! end 2
//! ```
//!
//! The text after `|` is a comment, and so is a line that begins with `#` or `//`.
//! `docs/internals/trace.md` explains the format.

use std::fmt;
use std::str::FromStr;

use leasehold_failures::counted;
use leasehold_failures::former;
use leasehold_protocol::{Micros, Ticks};
use leasehold_record::is_blank_or_comment;

use crate::properties::Property;
use crate::scope::{Scope, ScopeError, Settings};
use crate::time::WorldTime;

/// The format version that this program writes. It reads no other.
pub const VERSION: u32 = 1;

/// A trace. Its steps are text, because their type depends on the scope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trace {
    /// The unit of time: "ticks" or "us".
    pub unit: String,
    /// The scope.
    pub scope: Scope,
    /// The property that the last step violates, if any.
    pub breaks: Option<Property>,
    /// The seed that produced the trace, if any.
    pub seed: Option<u64>,
    /// The steps.
    pub steps: Vec<Line>,
}

impl Trace {
    /// Keeps the first steps. If that drops the calm phase, the scope loses it too.
    pub fn truncate(&mut self, steps: usize) {
        self.steps.truncate(steps);
        if !self.steps.iter().any(|line| line.step.starts_with("heal")) {
            self.scope.remove_calm();
        }
    }
}

/// A step as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Its line number in the file; 0 if it was not read from a file.
    pub number: usize,
    pub step: String,
    /// A comment with the effects of the step.
    pub note: String,
}

/// Why a text is not a trace. Line numbers start at 1.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TraceError {
    /// The first line is not that of a trace.
    #[error("line {line}: not a trace file; it must begin with \"leasehold trace {VERSION}\"")]
    NotATrace { line: usize },
    /// The trace has another version.
    #[error(
        "line {line}: trace version {version:?}, but this program reads version {VERSION}; \
         use the program that wrote it"
    )]
    Version {
        line: usize,
        /// The version in the file.
        version: String,
    },
    /// The end is missing.
    #[error(
        "the file ends after line {lines} without \"end\": it was cut short; create it again \
         with `leasehold check` or `leasehold sim`"
    )]
    CutShort { lines: usize },
    /// A line of the header is missing or invalid.
    #[error("line {line}: expected {wanted}, found {text:?}")]
    Header {
        line: usize,
        text: String,
        /// The expected text.
        wanted: &'static str,
    },
    /// The scope is not valid JSON, or has wrong fields.
    #[error("line {line}: the scope is malformed: {reason}; correct it, or save the trace again")]
    ScopeText {
        line: usize,
        /// The error of the JSON parser.
        reason: String,
    },
    /// The scope has impossible constants.
    #[error("line {line}: {error}")]
    Scope { line: usize, error: ScopeError },
    /// A step has no number or a wrong one.
    #[error(
        "line {line}: {text:?} is not step {wanted}; steps are numbered from 1 without gaps: put \
         back what is missing, or renumber the steps"
    )]
    Numbering {
        line: usize,
        text: String,
        /// The expected number.
        wanted: usize,
    },
    /// The end has a wrong number of steps.
    #[error(
        "line {line}: \"end {said}\" after {}: some are missing or added; put them \
         right, or write \"end {found}\"",
        counted(found, "step")
    )]
    WrongEnd {
        line: usize,
        /// The number in the end line.
        said: String,
        /// The number of steps.
        found: usize,
    },
    /// There is text after the end.
    #[error("line {line}: there is text after \"end\": {text:?}")]
    AfterEnd { line: usize, text: String },
}

/// The lines of the file with their numbers, without blank ones and comments.
struct Lines<'a> {
    inner: std::iter::Enumerate<std::str::Lines<'a>>,
    read: usize,
}

impl<'a> Lines<'a> {
    fn next(&mut self) -> Option<(usize, &'a str)> {
        loop {
            let (index, line) = self.inner.next()?;
            self.read = index + 1;
            if !is_blank_or_comment(line) {
                return Some((self.read, line.trim_start()));
            }
        }
    }

    fn expect(&mut self) -> Result<(usize, &'a str), TraceError> {
        self.next().ok_or(TraceError::CutShort { lines: self.read })
    }

    fn header(&mut self, key: &str, wanted: &'static str) -> Result<(usize, &'a str), TraceError> {
        let (line, text) = self.expect()?;
        let value = text.strip_prefix(key).map(str::trim).filter(|value| !value.is_empty());
        value.map(|value| (line, value)).ok_or_else(|| TraceError::Header {
            line,
            text: shortened(text),
            wanted,
        })
    }
}

fn shortened(text: &str) -> String {
    text.chars().take(60).collect()
}

impl FromStr for Trace {
    type Err = TraceError;

    fn from_str(text: &str) -> Result<Self, TraceError> {
        let mut lines = Lines { inner: text.lines().enumerate(), read: 0 };
        let (line, first) = lines.next().unwrap_or((1, ""));
        let version =
            first.strip_prefix("leasehold trace ").ok_or(TraceError::NotATrace { line })?.trim();
        if version != VERSION.to_string() {
            return Err(TraceError::Version { line, version: shortened(version) });
        }
        let wanted = "\"unit ticks\" or \"unit us\"";
        let (line, unit) = lines.header("unit ", wanted)?;
        if ![Ticks::UNIT, Micros::UNIT].contains(&unit) {
            return Err(TraceError::Header { line, text: shortened(unit), wanted });
        }
        let (line, json) = lines.header("scope ", "\"scope {...}\"")?;
        let settings = read_settings(json).map_err(|reason| {
            // The parser has seen only a part of this line, so its position would mislead.
            let reason = reason.rsplit_once(" at line ").map_or(&*reason, |(reason, _)| reason);
            TraceError::ScopeText { line, reason: reason.to_owned() }
        })?;
        let scope = Scope::new(settings).map_err(|error| TraceError::Scope { line, error })?;
        let mut trace =
            Trace { unit: unit.to_owned(), scope, breaks: None, seed: None, steps: Vec::new() };
        read_body(&mut lines, &mut trace)?;
        match lines.next() {
            None => Ok(trace),
            Some((line, text)) => Err(TraceError::AfterEnd { line, text: shortened(text) }),
        }
    }
}

/// Reads the scope. The error names the invalid field.
fn read_settings(json: &str) -> Result<Settings, String> {
    let mut parser = serde_json::Deserializer::from_str(json);
    let settings =
        serde_path_to_error::deserialize(&mut parser).map_err(|error| error.to_string())?;
    parser.end().map_err(|error| error.to_string())?;
    Ok(settings)
}

/// The optional headers, the steps, and the end.
fn read_body(lines: &mut Lines<'_>, trace: &mut Trace) -> Result<(), TraceError> {
    loop {
        let (line, text) = lines.expect()?;
        let header = |wanted| TraceError::Header { line, text: shortened(text), wanted };
        if let Some(name) = text.strip_prefix("breaks ") {
            let property =
                Property::stored_as(name.trim()).ok_or(header("the name of a property"))?;
            trace.breaks = Some(property);
        } else if let Some(seed) = text.strip_prefix("seed ") {
            trace.seed = Some(seed.trim().parse().map_err(|_| header("a seed"))?);
        } else if let Some(said) = text.strip_prefix("end") {
            let found = trace.steps.len();
            let said = said.trim();
            return if said == found.to_string() {
                Ok(())
            } else {
                Err(TraceError::WrongEnd { line, said: shortened(said), found })
            };
        } else {
            let wanted = trace.steps.len() + 1;
            let (step, note) = text.split_once('|').unwrap_or((text, ""));
            let (number, step) = step.trim().split_once([' ', '\t']).unwrap_or((step.trim(), ""));
            if number != wanted.to_string() {
                return Err(TraceError::Numbering { line, text: shortened(text), wanted });
            }
            let (step, note) = (former::present_step(step.trim()), note.trim().to_owned());
            trace.steps.push(Line { number: line, step, note });
        }
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "leasehold trace {VERSION}")?;
        writeln!(f, "unit {}", self.unit)?;
        let scope = serde_json::to_string(self.scope.settings()).map_err(|_| fmt::Error)?;
        writeln!(f, "scope {scope}")?;
        if let Some(property) = self.breaks {
            writeln!(f, "breaks {}", property.name())?;
        }
        if let Some(seed) = self.seed {
            writeln!(f, "seed {seed}")?;
        }
        let width = self.steps.iter().map(|line| line.step.len()).max().unwrap_or(0).min(40);
        for (index, line) in self.steps.iter().enumerate() {
            let number = index + 1;
            if line.note.is_empty() {
                writeln!(f, "{number:>4}  {}", line.step)?;
            } else {
                writeln!(f, "{number:>4}  {:<width$}  | {}", line.step, line.note)?;
            }
        }
        writeln!(f, "end {}", self.steps.len())
    }
}
