//! How the logs of the servers were put together from the inputs.

use crate::report::Mark;

/// Finds the real place of a [`Mark`]. The default is that of logs that were read as they are.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    /// What was joined, told apart, skipped or assumed.
    pub notes: Vec<String>,
    /// The name of each input.
    pub(super) files: Vec<String>,
    /// For each server, by their first marks.
    pub(super) segments: Vec<Vec<Segment>>,
}

/// Lines of one input that a server's log has in a row.
#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    /// [`Mark::line`] of the first.
    pub(super) mark: u64,
    pub(super) file: usize,
    /// The number of the first in its input.
    pub(super) line: u64,
    pub(super) is_reversed: bool,
}

impl Layout {
    /// The name of the input and the number of the line. `log` is the name of the mark's server.
    pub fn locate<'a>(&'a self, mark: Mark, log: &'a str) -> (&'a str, u64) {
        let found = self.find(mark.node.into(), mark.line);
        found.map_or((log, mark.line), |(file, line)| (&self.files[file], line))
    }

    /// `FILE:LINE`, with any control characters of the name. `log` is the name of the mark's server.
    pub fn place(&self, mark: Mark, log: &str) -> String {
        let (file, line) = self.locate(mark, log);
        Mark { line, ..mark }.place(file)
    }

    pub(super) fn find(&self, node: usize, mark: u64) -> Option<(usize, u64)> {
        let segments = self.segments.get(node)?;
        let segment =
            segments[..segments.partition_point(|segment| segment.mark <= mark)].last()?;
        let distance = mark - segment.mark;
        let line = if segment.is_reversed {
            segment.line.saturating_sub(distance)
        } else {
            segment.line + distance
        };
        Some((segment.file, line))
    }
}
