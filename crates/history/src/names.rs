//! Keys and tokens as text.

use std::fmt::{self, Write};

use smallvec::SmallVec;

use crate::cause::Clue;
use crate::classify::MIN_UNIQUE_TOKEN;
use crate::classify::access::is_any;
use crate::label::label;
use crate::request::number;

/// The value that identifies a lease. With it, anyone can release the lock, so it is displayed as a hash:
/// the one that the library logs as the id of a lease.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Token(pub(crate) SmallVec<u8, 48>);

impl Token {
    /// The value itself.
    pub fn reveal(&self) -> &[u8] {
        &self.0
    }

    /// What its holder calls itself, if that uses the `leasehold` library with a label. It is no secret, and
    /// has no control characters.
    pub fn label(&self) -> Option<&str> {
        label(&self.0)
    }
}

impl From<&[u8]> for Token {
    fn from(value: &[u8]) -> Token {
        Token(SmallVec::from(value))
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
pub(crate) fn pattern(key: &[u8]) -> SmallVec<u8, 64> {
    let is_in_part = |byte: &u8| byte.is_ascii_alphanumeric();
    let mut pattern = SmallVec::new();
    for part in key.chunk_by(|a, b| is_in_part(a) == is_in_part(b)) {
        let continues_id = pattern.ends_with(b"*-") && part.iter().all(u8::is_ascii_hexdigit);
        if continues_id {
            pattern.pop();
        } else if part.iter().any(u8::is_ascii_digit) {
            pattern.push(b'*');
        } else {
            pattern.extend(part);
        }
    }
    pattern
}

/// The longest part of a value that encodings leave alone, if it is long enough to be unique.
pub(crate) fn core(value: &[u8]) -> Option<&[u8]> {
    let parts = value.split(|byte| !byte.is_ascii_alphanumeric() && !b"-_+/=.".contains(byte));
    parts.rev().max_by_key(|part| part.len()).filter(|part| part.len() >= MIN_UNIQUE_TOKEN)
}

/// Whether a value looks like a random token: one long word, with letters and digits; or is one with a label.
pub(crate) fn looks_random(value: &[u8]) -> bool {
    if label(value).is_some() {
        return true;
    }
    (16..=64).contains(&value.len())
        && core(value).is_some_and(|core| core.len() + 1 >= value.len())
        && value.iter().any(u8::is_ascii_digit)
        && value.iter().any(u8::is_ascii_alphabetic)
}

/// The process and the thread in a token such as Redisson's `UUID:17`.
pub(crate) fn process_and_thread(token: &[u8]) -> Option<(&[u8], &[u8])> {
    let (process, thread) = token.split_at(memchr::memrchr(b':', token)?);
    (process.len() >= MIN_UNIQUE_TOKEN && number(&thread[1..]).is_some())
        .then_some((process, thread))
}

/// How a token that was refused resembles the one that is stored.
pub(crate) fn near_miss(stored: &[u8], presented: &[u8]) -> Option<Clue> {
    match (process_and_thread(stored), process_and_thread(presented)) {
        _ if stored == presented => None,
        _ if presented.is_empty() => Some(Clue::EmptyToken),
        // Different holders have the marker in common, and may have the same label.
        _ if label(stored).or(label(presented)).is_some() => None,
        (Some(stored), Some(presented)) => (stored.0 == presented.0).then_some(Clue::OtherThread),
        _ => core(stored)?.eq_ignore_ascii_case(core(presented)?).then_some(Clue::OtherEncoding),
    }
}

/// What `DIGEST` answers for a value, and `IFDEQ` compares.
pub(crate) fn digest_of(value: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(value)
}

/// Parses a digest of 16 hex digits.
pub(crate) fn as_digest(word: &[u8]) -> Option<u64> {
    (word.len() == 16).then(|| u64::from_str_radix(str::from_utf8(word).ok()?, 16).ok())?
}

fn words(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    key.split(|byte| !byte.is_ascii_alphabetic())
}

pub(crate) fn has_word(key: &[u8], wanted: &[&str]) -> bool {
    words(key).any(|word| is_any(word, wanted))
}

/// A key with such a word may be a one-time code, which is compared and deleted just as a lock is.
pub(crate) const CODE_WORDS: [&str; 7] =
    ["otp", "totp", "mfa", "captcha", "csrf", "passcode", "magic"];
/// A key with one of these words may be a one-time code too, but only if its value is short enough to be typed.
pub(crate) const WEAK_CODE_WORDS: [&str; 11] = [
    "code",
    "codes",
    "pin",
    "sms",
    "fa",
    "verify",
    "verification",
    "confirm",
    "reset",
    "login",
    "auth",
];

/// A key with a word of each list, such as `verify:email`, holds the token of a link.
pub(crate) const LINK_WORDS: [[&str; 4]; 2] =
    [["verify", "verification", "confirm", "reset"], ["email", "password", "link", "token"]];

/// The words in a key that bear on whether it is a lock.
pub(crate) fn telling_words(key: &[u8]) -> impl Iterator<Item = &'static str> {
    let of_codes = CODE_WORDS.into_iter().chain(WEAK_CODE_WORDS).chain(LINK_WORDS[1]);
    let of_codes = of_codes.filter(|word| has_word(key, &[word]));
    says_lock(key).then_some("lock").into_iter().chain(of_codes)
}

/// Whether the key calls itself a lock: in a word of its own, in camel case, or in a compound such as `joblock`.
pub fn says_lock(key: &[u8]) -> bool {
    words(key).any(|word| {
        let mut before: &[u8] = b"";
        let mut parts = word.chunk_by(|a, b| a.is_ascii_uppercase() || b.is_ascii_lowercase());
        parts.any(|part| {
            !is_any(std::mem::replace(&mut before, part), &["un"]) && is_lock_word(part)
        })
    })
}

/// These may follow "lock" in one word.
const AFTER_LOCK: [&str; 5] = ["s", "key", "name", "id", "token"];
/// With "lock", these make a word that means something else.
const OTHER_WORDS: [&str; 7] = ["f", "dead", "grid", "sher", "war", "hem", "wed"];
/// A compound that ends like "block", "clock" or "unlock" is a lock only if one of these precedes "lock".
const LOCKED_THINGS: [&str; 14] = [
    "job", "web", "tab", "blob", "pub", "mongodb", "sync", "proc", "exec", "doc", "rpc", "svc",
    "topic", "run",
];

fn is_lock_word(word: &[u8]) -> bool {
    let stem = without_ending(word, &AFTER_LOCK).unwrap_or(word);
    let Some(start) = without_ending(stem, &["lock"]) else {
        return is_any(word, &["lease"]) || without_ending(stem, &["mutex"]).is_some();
    };
    if without_ending(start, &["b", "c", "un"]).is_none() {
        return !is_any(start, &OTHER_WORDS);
    }
    // "db" must stand alone, because of "adblock" and "roadblock".
    stem.ends_with(b"Lock")
        || is_any(start, &["db"])
        || without_ending(start, &LOCKED_THINGS).is_some()
}

fn without_ending<'a>(word: &'a [u8], endings: &[&str]) -> Option<&'a [u8]> {
    endings.iter().find_map(|ending| {
        let (start, end) = word.split_at(word.len().checked_sub(ending.len())?);
        end.eq_ignore_ascii_case(ending.as_bytes()).then_some(start)
    })
}
