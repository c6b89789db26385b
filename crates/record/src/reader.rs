//! Reads recordings.

use super::line::{Begin, Line};
use super::{OLDEST_VERSION, VERSION};
use leasehold_protocol::node_set::MAX_NODES;

/// A recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recording {
    /// The first line: the version and the nodes.
    pub begin: Begin,
    /// All lines between the first and the end. `lines[i]` is line `i + 2` of the file, without
    /// its blank lines and comments.
    pub lines: Vec<Line>,
    /// Whether the recording has an end. If not, the process was killed, and the last steps may be
    /// missing.
    pub complete: bool,
}

/// The text is not a recording.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {kind}")]
pub struct RecordingError {
    /// The line number, starting at 1.
    pub line: usize,
    /// What is wrong with the line.
    pub kind: RecordingErrorKind,
}

/// What is wrong with a line of a recording.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RecordingErrorKind {
    /// The file is empty.
    #[error("the file is empty; a recording begins with {{\"begin\": ...}}")]
    Empty,
    /// The line is not valid.
    #[error("not a valid line: {0}; record again, or remove this line and all that follow")]
    Malformed(String),
    /// The first line is not that of a recording.
    #[error("not a recording; it should begin with {{\"begin\": {{\"version\": {VERSION}, ...}}}}")]
    NotARecording,
    /// The recording has another version.
    #[error(
        "recording version {0}, but this program reads {OLDEST_VERSION} to {VERSION}; use the one that wrote it"
    )]
    Version(u32),
    /// There are no nodes, or too many.
    #[error("{0} nodes; a lock has 1 to {MAX_NODES}")]
    Nodes(usize),
    /// A second recording begins in the same file.
    #[error("a second beginning: the file contains two recordings; split it")]
    SecondBeginning,
    /// The end has a wrong number of lines.
    #[error("the end says {expected} lines, but there are {found}; record again")]
    WrongEnd {
        /// The number in the end line.
        expected: u64,
        /// The number of lines before it.
        found: u64,
    },
    /// There is text after the end.
    #[error("there is text after the end; remove it")]
    AfterEnd,
}

/// Whether readers of recordings and traces skip this line. A comment begins with `#` or `//`.
pub fn is_blank_or_comment(line: &str) -> bool {
    let line = line.trim_start();
    line.is_empty() || line.starts_with('#') || line.starts_with("//")
}

impl Recording {
    /// Reads a recording. If the process was killed, the last line may be incomplete.
    ///
    /// # Errors
    /// The first invalid line.
    pub fn read(text: &str) -> Result<Recording, RecordingError> {
        let invalid = |line, kind| RecordingError { line, kind };
        let mut lines =
            text.split_inclusive('\n').zip(1..).filter(|(text, _)| !is_blank_or_comment(text));
        let Some((first, line)) = lines.next() else {
            return Err(invalid(1, RecordingErrorKind::Empty));
        };
        let Ok(Line::Begin(begin)) = serde_json::from_str(first) else {
            return Err(invalid(line, RecordingErrorKind::NotARecording));
        };
        if !(OLDEST_VERSION..=VERSION).contains(&begin.version) {
            return Err(invalid(line, RecordingErrorKind::Version(begin.version)));
        }
        if !(1..=usize::from(MAX_NODES)).contains(&begin.nodes.len()) {
            return Err(invalid(line, RecordingErrorKind::Nodes(begin.nodes.len())));
        }
        let mut read = Recording { begin, lines: Vec::new(), complete: false };
        for (text, line) in lines {
            if read.complete {
                return Err(invalid(line, RecordingErrorKind::AfterEnd));
            }
            match serde_json::from_str(text.trim_end()) {
                Ok(Line::Begin(_)) => {
                    return Err(invalid(line, RecordingErrorKind::SecondBeginning));
                }
                Ok(Line::End(end)) => {
                    let found = read.lines.len() as u64 + 1;
                    if end.lines != found {
                        return Err(invalid(
                            line,
                            RecordingErrorKind::WrongEnd { expected: end.lines, found },
                        ));
                    }
                    read.complete = true;
                }
                Ok(other @ (Line::Lease(_) | Line::Step(_) | Line::Node(_) | Line::Cluster(_))) => {
                    read.lines.push(other);
                }
                Err(error) if error.is_eof() && !text.ends_with('\n') => break,
                Err(error) => {
                    // The parser has seen only this line, so its line number would mislead.
                    let reason = error.to_string().replace(" at line 1 column ", " at column ");
                    return Err(invalid(line, RecordingErrorKind::Malformed(reason)));
                }
            }
        }
        Ok(read)
    }

    /// Returns the text of the recording, as the recorder writes it.
    ///
    /// # Errors
    /// An error of the JSON writer, which does not occur with the contents of a recording.
    pub fn write(&self) -> Result<String, serde_json::Error> {
        let mut text = String::new();
        let first = Line::Begin(self.begin.clone());
        let end = Line::End(super::line::End { lines: self.lines.len() as u64 + 1 });
        let last = self.complete.then_some(&end);
        for line in std::iter::once(&first).chain(&self.lines).chain(last) {
            text.push_str(&serde_json::to_string(line)?);
            text.push('\n');
        }
        Ok(text)
    }
}
