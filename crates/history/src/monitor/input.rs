//! Where logs come from, and why they may be refused.

use std::io::{self, ErrorKind, Read};

/// A text with logs, such as a file. The caller does the I/O.
pub trait Input {
    /// How findings name it.
    fn name(&self) -> &str;

    /// The text from a byte on. Several readers may be in use at once. An error of the kind `InvalidData`
    /// has a remedy for the user.
    fn open(&self, offset: u64) -> io::Result<Box<dyn Read + '_>>;

    /// Whether it was only found beside others, and is to be skipped unless it is a log.
    fn is_optional(&self) -> bool {
        false
    }

    /// Asks it to keep all that is read from now on. Returns false if its start is gone, as in a long pipe.
    fn keep(&self) -> bool {
        true
    }
}

/// An input in memory.
#[derive(Clone, Debug)]
pub struct Text<'a> {
    /// How findings name it.
    pub name: String,
    pub bytes: &'a [u8],
}

impl Input for Text<'_> {
    fn name(&self) -> &str {
        &self.name
    }

    fn open(&self, offset: u64) -> io::Result<Box<dyn Read + '_>> {
        Ok(Box::new(self.bytes.get(offset as usize..).unwrap_or_default()))
    }
}

/// Why logs were not judged.
#[derive(Debug)]
pub struct ReadError {
    /// The name of the input.
    pub name: String,
    /// Of the kind `InvalidData` if the text is refused. Then it names the line, the cause and the remedy.
    pub error: io::Error,
}

impl ReadError {
    pub(super) fn refusal(name: &str, reason: String) -> ReadError {
        ReadError { name: name.to_owned(), error: io::Error::new(ErrorKind::InvalidData, reason) }
    }
}
