//! The text of a log, however a shell or `logrotate` has saved it.

use std::cell::Cell;
use std::io::{self, BufRead, Cursor, ErrorKind, Read};

use flate2::read::MultiGzDecoder;

const BUFFER: usize = 128 << 10;
const GZIP: &[u8] = b"\x1f\x8b";

/// The first bytes of a format, and the program that unpacks it.
const COMPRESSED: [(&[u8], &str); 5] = [
    (GZIP, "gzip -dc"),
    (b"\x28\xb5\x2f\xfd", "zstd -dc"),
    (b"\xfd7zXZ", "xz -dc"),
    (b"BZh", "bzip2 -dc"),
    (b"PK\x03\x04", "unzip -p"),
];

/// How the text is stored.
#[derive(Clone, Copy)]
pub(super) struct Packing {
    is_gzip: bool,
    utf16_unit: Option<fn([u8; 2]) -> u16>,
}

impl Packing {
    pub(super) fn of(mut bytes: impl Read) -> io::Result<Packing> {
        let mut start = Vec::new();
        (&mut bytes).take(8).read_to_end(&mut start)?;
        let is_gzip = start.starts_with(GZIP);
        if is_gzip {
            let decoder = MultiGzDecoder::new(Cursor::new(std::mem::take(&mut start)).chain(bytes));
            Gzip { decoder, is_cut: &Cell::new(false) }.take(512).read_to_end(&mut start)?;
            if start.get(257..262) == Some(b"ustar") {
                return Err(invalid(
                    "it is an archive; unpack it with tar, and name the directory",
                ));
            }
            start.truncate(8);
        }
        if let Some((_, unpack)) = COMPRESSED.iter().find(|(magic, _)| start.starts_with(magic)) {
            return Err(invalid(&format!(
                "it is compressed; unpack it, or run: {unpack} FILE | leasehold diagnose -"
            )));
        }
        let utf16_unit = crate::input::utf16_unit(&start)
            .map_err(|reason| invalid(&format!("{reason}; save the file as UTF-8 text")))?;
        Ok(Packing { is_gzip, utf16_unit })
    }

    pub(super) fn is_plain(self) -> bool {
        !self.is_gzip && self.utf16_unit.is_none()
    }
}

/// An error that has a remedy for the user.
pub(super) fn invalid(reason: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason)
}

/// The text in UTF-8. A byte order mark stays, for the parser to skip.
pub(super) fn text<'a>(
    mut source: Box<dyn Read + 'a>,
    packing: Packing,
    is_cut: &'a Cell<bool>,
) -> Box<dyn Read + 'a> {
    if packing.is_gzip {
        source = Box::new(Gzip { decoder: MultiGzDecoder::new(source), is_cut });
    }
    match packing.utf16_unit {
        Some(unit) => Box::new(Utf16 { source, unit, text: Cursor::default() }),
        None => source,
    }
}

/// Gives what a file has, also if it is still being written.
struct Gzip<'a, R> {
    decoder: MultiGzDecoder<R>,
    is_cut: &'a Cell<bool>,
}

impl<R: Read> Read for Gzip<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.decoder.read(buffer) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                self.is_cut.set(true);
                Ok(0)
            }
            Err(error) if error.kind() == ErrorKind::InvalidInput => {
                Err(invalid(&format!("the gzip data is damaged ({error}); copy the file again")))
            }
            result => result,
        }
    }
}

/// Reads UTF-16, which Windows PowerShell writes, as UTF-8.
struct Utf16<'a> {
    source: Box<dyn Read + 'a>,
    unit: fn([u8; 2]) -> u16,
    text: Cursor<String>,
}

impl Utf16<'_> {
    fn units(&mut self, count: usize) -> io::Result<Vec<u16>> {
        let mut bytes = Vec::with_capacity(2 * count);
        (&mut self.source).take(2 * count as u64).read_to_end(&mut bytes)?;
        Ok(bytes.as_chunks().0.iter().copied().map(self.unit).collect())
    }
}

impl Read for Utf16<'_> {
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
