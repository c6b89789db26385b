//! The text of a log, however a shell or `logrotate` has saved it.

use std::cell::Cell;
use std::io::{self, Cursor, ErrorKind, Read};

use flate2::read::MultiGzDecoder;

use crate::input::{check_encoding, decoded, is_utf16};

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
    is_utf16: bool,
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
        let mut text = Vec::new();
        decoded(&start[..]).read_to_end(&mut text)?;
        check_encoding(&text).map_err(invalid)?;
        Ok(Packing { is_gzip, is_utf16: is_utf16(&start) })
    }

    pub(super) fn is_plain(self) -> bool {
        !self.is_gzip && !self.is_utf16
    }
}

/// An error that has a remedy for the user.
pub(super) fn invalid(reason: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason)
}

/// The text in UTF-8.
pub(super) fn text<'a>(
    mut source: Box<dyn Read + 'a>,
    packing: Packing,
    is_cut: &'a Cell<bool>,
) -> Box<dyn Read + 'a> {
    if packing.is_gzip {
        source = Box::new(Gzip { decoder: MultiGzDecoder::new(source), is_cut });
    }
    Box::new(decoded(source))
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
