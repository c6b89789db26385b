//! Splits a text of any size into lines.

use std::io::{self, BufRead, BufReader, ErrorKind, Read};

/// Longer lines are skipped, to bound the memory.
pub(super) const MAX_LINE_MIB: usize = 4;
/// The largest value of Redis, with every byte escaped, is half of this.
const ENDLESS_LINE: u64 = 4 << 30;
const BUFFER: usize = 128 << 10;

pub(super) struct Lines<'a> {
    reader: BufReader<Box<dyn Read + 'a>>,
    line_end: u8,
    /// Where the next line begins.
    pub(super) offset: u64,
    /// How many lines were longer than [`MAX_LINE_MIB`].
    pub(super) too_long: u64,
}

/// The byte that ends the lines of a text.
pub(super) fn line_end(text: impl Read) -> io::Result<u8> {
    let mut start = Vec::new();
    text.take(BUFFER as u64).read_to_end(&mut start)?;
    let has_only_returns = !start.trim_ascii_end().contains(&b'\n') && start.contains(&b'\r');
    Ok(if has_only_returns { b'\r' } else { b'\n' })
}

impl<'a> Lines<'a> {
    /// `text` begins at `offset` of its file.
    pub(super) fn new(text: Box<dyn Read + 'a>, line_end: u8, offset: u64) -> Lines<'a> {
        Lines { reader: BufReader::with_capacity(BUFFER, text), line_end, offset, too_long: 0 }
    }

    /// Passes on the next line, or returns `None` at the end. Only a line that crosses the end of the
    /// buffer is copied.
    #[inline]
    pub(super) fn read<T>(&mut self, sink: impl FnOnce(&[u8]) -> T) -> io::Result<Option<T>> {
        let buffer = self.reader.buffer();
        if let Some(end) = memchr::memchr(self.line_end, buffer) {
            let result = sink(&buffer[..=end]);
            self.reader.consume(end + 1);
            self.offset += end as u64 + 1;
            return Ok(Some(result));
        }
        let line = self.copy_line()?;
        Ok((!line.is_empty()).then(|| sink(&line)))
    }

    fn copy_line(&mut self) -> io::Result<Vec<u8>> {
        let limit = MAX_LINE_MIB << 20;
        let mut line = Vec::new();
        self.offset +=
            (&mut self.reader).take(limit as u64).read_until(self.line_end, &mut line)? as u64;
        if line.len() < limit || line.ends_with(&[self.line_end]) {
            return Ok(line);
        }
        let mut rest = (&mut self.reader).take(ENDLESS_LINE);
        self.offset += rest.skip_until(self.line_end)? as u64;
        if rest.limit() == 0 {
            let reason = "a line is longer than 4 GiB; check that it is the right file";
            return Err(io::Error::new(ErrorKind::InvalidData, reason));
        }
        self.too_long += 1;
        // A part of the line could pass for another command. This counts as unreadable.
        Ok(b"too long".to_vec())
    }
}
