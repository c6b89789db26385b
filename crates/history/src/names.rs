//! Keys and tokens as text.

use std::fmt::{self, Write};

use smallvec::SmallVec;

/// The value that identifies a lease. With it, anyone can release the lock, so it is displayed as a hash:
/// the one that the library logs as the id of a lease.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Token(pub(crate) SmallVec<[u8; 48]>);

impl Token {
    /// The value itself.
    pub fn reveal(&self) -> &[u8] {
        &self.0
    }
}

impl From<&[u8]> for Token {
    fn from(value: &[u8]) -> Token {
        Token(SmallVec::from_slice(value))
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fnv = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
        write!(f, "{:08x}", self.0.iter().fold(0x811c_9dc5, fnv))
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Bytes that are not UTF-8 become `\xNN`, so that different keys stay different.
pub(crate) fn text(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        let _ = write!(text, "{}", chunk.invalid().escape_ascii());
    }
    text
}

/// The key with `*` for each part that has a digit, so that `order:17` and `order:18` are alike.
pub(crate) fn pattern(key: &[u8]) -> SmallVec<[u8; 64]> {
    let is_in_part = |byte: &u8| byte.is_ascii_alphanumeric();
    let mut pattern = SmallVec::new();
    for part in key.chunk_by(|a, b| is_in_part(a) == is_in_part(b)) {
        let continues_id = pattern.ends_with(b"*-") && part.iter().all(u8::is_ascii_hexdigit);
        if continues_id {
            pattern.pop();
        } else if part.iter().any(u8::is_ascii_digit) {
            pattern.push(b'*');
        } else {
            pattern.extend_from_slice(part);
        }
    }
    pattern
}

/// Whether the key calls itself a lock.
pub(crate) fn says_lock(key: &[u8]) -> bool {
    key.split(|byte| !byte.is_ascii_alphabetic()).any(|word| {
        let is = |name: &&str| word.eq_ignore_ascii_case(name.as_bytes());
        ["lock", "locks", "redlock", "mutex", "lease"].iter().any(is) || word.ends_with(b"Lock")
    })
}
