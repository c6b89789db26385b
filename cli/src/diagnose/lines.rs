//! The lines of a log of any size, however an editor or a shell has saved it.

use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read};

/// Longer lines are skipped, to bound the memory.
pub(super) const MAX_LINE_MIB: usize = 4;
/// The largest value of Redis, with every byte escaped, is half of this.
const ENDLESS_LINE: u64 = 4 << 30;
const BUFFER: usize = 128 << 10;

/// The first bytes of a format, and the program that unpacks it.
const COMPRESSED: [(&[u8], &str); 5] = [
    (b"\x1f\x8b", "gzip -dc"),
    (b"\x28\xb5\x2f\xfd", "zstd -dc"),
    (b"\xfd7zXZ", "xz -dc"),
    (b"BZh", "bzip2 -dc"),
    (b"PK\x03\x04", "unzip -p"),
];

/// A stream of lines. An error of the kind `InvalidData` has a remedy for the user.
pub(super) struct Lines {
    reader: BufReader<Box<dyn Read>>,
    line_end: u8,
    /// How many lines were longer than [`MAX_LINE_MIB`].
    pub(super) too_long: u64,
}

impl Lines {
    /// Also returns a copy of up to `preview` bytes from the start, with `\n` after each line.
    pub(super) fn new(source: impl Read + 'static, preview: usize) -> io::Result<(Lines, Vec<u8>)> {
        let (mut start, text) = peek(decoded(source)?, preview)?;
        let mut line_end = b'\n';
        if !start.trim_ascii_end().contains(&b'\n') && start.contains(&b'\r') {
            line_end = b'\r';
            start.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        }
        Ok((Lines { reader: BufReader::with_capacity(BUFFER, text), line_end, too_long: 0 }, start))
    }

    /// Passes on the next line, or returns false at the end. Only a line that crosses the end of the
    /// buffer is copied.
    #[inline]
    pub(super) fn read(&mut self, sink: impl FnOnce(&[u8])) -> io::Result<bool> {
        let buffer = self.reader.buffer();
        if let Some(end) = memchr::memchr(self.line_end, buffer) {
            sink(&buffer[..=end]);
            self.reader.consume(end + 1);
            return Ok(true);
        }
        let line = self.copy_line()?;
        if !line.is_empty() {
            sink(&line);
        }
        Ok(!line.is_empty())
    }

    fn copy_line(&mut self) -> io::Result<Vec<u8>> {
        let limit = MAX_LINE_MIB << 20;
        let mut line = Vec::new();
        (&mut self.reader).take(limit as u64).read_until(self.line_end, &mut line)?;
        if line.len() < limit || line.ends_with(&[self.line_end]) {
            return Ok(line);
        }
        let mut rest = (&mut self.reader).take(ENDLESS_LINE);
        rest.skip_until(self.line_end)?;
        if rest.limit() == 0 {
            return Err(invalid("a line is longer than 4 GiB; check that it is the right file"));
        }
        self.too_long += 1;
        // A part of the line could pass for another command. This counts as unreadable.
        Ok(b"too long".to_vec())
    }
}

fn invalid(reason: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason)
}

/// The first bytes, and a reader that still has them.
fn peek(mut source: impl Read + 'static, bytes: usize) -> io::Result<(Vec<u8>, Box<dyn Read>)> {
    let mut start = Vec::new();
    (&mut source).take(bytes as u64).read_to_end(&mut start)?;
    // A terminal reports its end only once.
    let rest = source.take(if start.len() < bytes { 0 } else { u64::MAX });
    Ok((start.clone(), Box::new(Cursor::new(start).chain(rest))))
}

/// The text in UTF-8. A byte order mark stays, for the parser to skip.
fn decoded(source: impl Read + 'static) -> io::Result<Box<dyn Read>> {
    let (start, source) = peek(source, 8)?;
    if let Some((_, unpack)) = COMPRESSED.iter().find(|(magic, _)| start.starts_with(magic)) {
        return Err(invalid(&format!(
            "it is compressed; unpack it, or run: {unpack} FILE | leasehold diagnose -"
        )));
    }
    Ok(match crate::input::utf16_unit(&start) {
        Ok(Some(unit)) => Box::new(Utf16 { source, unit, text: Cursor::default() }),
        Ok(None) => source,
        Err(reason) => return Err(invalid(&format!("{reason}; save the file as UTF-8 text"))),
    })
}

/// Reads UTF-16, which Windows PowerShell writes, as UTF-8.
struct Utf16 {
    source: Box<dyn Read>,
    unit: fn([u8; 2]) -> u16,
    text: Cursor<String>,
}

impl Utf16 {
    fn units(&mut self, count: usize) -> io::Result<Vec<u16>> {
        let mut bytes = Vec::with_capacity(2 * count);
        (&mut self.source).take(2 * count as u64).read_to_end(&mut bytes)?;
        Ok(bytes.as_chunks().0.iter().copied().map(self.unit).collect())
    }
}

impl Read for Utf16 {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.text.fill_buf()?.is_empty() {
            let mut units = self.units(BUFFER)?;
            // The first half of a surrogate pair.
            if let Some(0xd800..0xdc00) = units.last() {
                units.extend(self.units(1)?);
            }
            self.text = Cursor::new(String::from_utf16_lossy(&units));
        }
        self.text.read(buffer)
    }
}
