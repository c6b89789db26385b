//! Hides keys that may be private. A session's key is its cookie, and that of a login throttle is an address of mail.
//!
//! A saved log has a hash in place of each key, such as `throttle:kdmqbstvhc.hash4815162342108153`. It keeps what
//! the analysis asks of a name: the words that it knows, and which keys differ only in their numbers. Whether a key is
//! a lock shows only after its first lines are written, so [`ReadableKeys`] puts the names of locks back at the end.

use wildmatch::WildMatch;

use crate::Map;
use crate::names::{pattern, telling_words, text};

/// Stands before the digits of a hash, which could otherwise be taken for the id in a real key.
const HASH: &str = "hash";
/// Without vowels, the letters of a hash never make a word such as "lock".
const LETTERS: &[u8; 16] = b"bcdfghjkmnpqrstv";
const MAX_NAMESPACE: usize = 32;

/// Decides how the keys of one capture are saved.
#[derive(Clone, Debug)]
pub struct HiddenKeys {
    salt: u128,
    chosen: Vec<WildMatch>,
}

impl HiddenKeys {
    /// `salt` must be random and secret. The keys that match one of the `chosen` patterns stay readable.
    pub fn new(salt: u128, chosen: &[String]) -> HiddenKeys {
        HiddenKeys { salt, chosen: chosen.iter().map(|pattern| WildMatch::new(pattern)).collect() }
    }

    /// What is saved in place of a key.
    pub fn saved_name(&self, key: &[u8]) -> Vec<u8> {
        if self.chosen.iter().any(|pattern| pattern.matches(&text(key))) {
            return key.to_vec();
        }
        self.hidden_name(key).into_bytes()
    }

    /// For the logs that were written with these names, and the [keys](crate::Report::compared_keys) that have
    /// turned out to be locks.
    pub fn readable(&self, locks: impl IntoIterator<Item = impl AsRef<[u8]>>) -> ReadableKeys {
        let mut readable = ReadableKeys::default();
        for key in locks {
            let key = key.as_ref();
            readable.keys.insert(self.hidden_name(key), key.escape_ascii().to_string());
            let pattern = pattern(key);
            if pattern.iter().any(u8::is_ascii_alphabetic) {
                readable.patterns.insert(self.stem(key), pattern.escape_ascii().to_string());
            }
        }
        readable
    }

    fn hidden_name(&self, key: &[u8]) -> String {
        let digest = self.digest(key).bytes();
        let digits: String = digest[..16].iter().map(|byte| char::from(b'0' + byte % 10)).collect();
        let stem = self.stem(key);
        // Like the key, the name then has no word that would make it the pattern of a lock.
        let label = if stem.is_empty() { "" } else { HASH };
        format!("{stem}{label}{digits}")
    }

    /// The part of a hidden name that keys share if they differ only in their numbers. Empty if they have no words.
    fn stem(&self, key: &[u8]) -> String {
        let pattern = pattern(key);
        if !pattern.iter().any(u8::is_ascii_alphabetic) {
            return String::new();
        }
        let mut stem = text(namespace(key));
        for word in telling_words(key) {
            stem += word;
            stem += ".";
        }
        let digest = self.digest(&pattern).bytes();
        stem.extend(digest[..10].iter().map(|byte| char::from(LETTERS[usize::from(byte % 16)])));
        stem + "."
    }

    pub(crate) fn digest(&self, word: &[u8]) -> sha1_smol::Digest {
        let mut sha = sha1_smol::Sha1::from(self.salt.to_le_bytes());
        sha.update(word);
        sha.digest()
    }
}

/// Puts the names of locks back into a saved log.
#[derive(Debug, Default)]
pub struct ReadableKeys {
    /// By their hidden names, as a log spells them.
    keys: Map<String, String>,
    /// By the stems of their hidden names.
    patterns: Map<String, String>,
}

impl ReadableKeys {
    /// Whether no line would change.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// The lines with the name of each lock. A key that differs from a lock only in its numbers is judged as a lock
    /// too, so it gets that name with its hash for the numbers: `order:hash4815162342108153`.
    pub fn revealed(&self, lines: &str) -> String {
        // A hidden name needs no escapes, so it stands alone between two quotes.
        let words: Vec<String> = lines.split('"').map(|word| self.revealed_word(word)).collect();
        words.join("\"")
    }

    fn revealed_word(&self, word: &str) -> String {
        if let Some(key) = self.keys.get(word) {
            return key.clone();
        }
        let (stem, hash) = word.split_at(word.rfind(HASH).unwrap_or(0));
        match self.patterns.get(stem) {
            Some(pattern) if pattern.contains('*') => pattern.replace('*', hash),
            Some(_) | None => word.to_owned(),
        }
    }
}

/// The text up to the first colon, with the colon. Empty unless it is a plain name such as `sessions` or `oauth2`: some
/// keys begin with their private part, as `ann@example.org:throttle` does.
fn namespace(key: &[u8]) -> &[u8] {
    let Some(colon) = memchr::memchr(b':', key) else { return b"" };
    let name = &key[..colon];
    let is_plain = name.len() <= MAX_NAMESPACE
        && name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(byte))
        && name.iter().filter(|byte| byte.is_ascii_digit()).count() <= 1;
    if is_plain { &key[..=colon] } else { b"" }
}

/// A value for `--key` that matches the key, and shows only its namespace and its punctuation: `throttle:?????:*`.
pub(crate) fn masked(key: &str) -> String {
    let (start, rest) = key.split_at(namespace(key.as_bytes()).len());
    let rest = text(&pattern(rest.as_bytes()));
    let mask = |letter: char| if letter.is_ascii_punctuation() { letter } else { '?' };
    start.chars().chain(rest.chars().map(mask)).collect()
}

/// A value for `--key` that matches all keys in the namespace of this one.
pub(crate) fn whole_namespace(key: &[u8]) -> Vec<u8> {
    [namespace(key), b"*"].concat()
}
