//! Turns the bytes of a file or a pipe into UTF-8.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;

/// How many bytes are read to recognise a file. This leaves room for comments at its top.
const START: u64 = 1 << 16;

/// Reads UTF-16 as UTF-8, if a byte order mark announces it. Removes the mark, and leaves all other
/// bytes as they are.
pub(crate) fn decoded(bytes: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(bytes)
}

/// Whether [`decoded`] converts a file that begins with these bytes.
pub(crate) fn is_utf16(start: &[u8]) -> bool {
    Encoding::for_bom(start).is_some_and(|(encoding, _)| encoding != UTF_8)
}

/// Refuses what [`decoded`] makes of an encoding that it does not know. Every format begins with
/// ASCII characters, which those encodings pad with zero bytes.
pub(crate) fn check_encoding(text: &[u8]) -> Result<(), &'static str> {
    let start = &text[..text.len().min(4)];
    // A log that `logrotate` has truncated may begin with nothing but zeros.
    if start.contains(&0) && start.iter().any(|&byte| byte != 0) {
        return Err(
            "line 1 has zero bytes, as in UTF-32, or in UTF-16 without a byte order mark; \
                    save the file as UTF-8 text",
        );
    }
    Ok(())
}

/// The beginning of a file, which is enough to recognise its kind.
pub(crate) fn start_of(file: &Path) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&start_bytes(file)?).into_owned())
}

pub(super) fn start_bytes(file: &Path) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    decoded(File::open(file)?).take(START).read_to_end(&mut start)?;
    Ok(start)
}
