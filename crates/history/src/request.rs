//! What a client has asked a server to do.

use std::ops::Range;

use crate::reply::Reply;
use crate::verb::Verb;

/// One command, or a script and then the commands that it has called. [`clear`](Self::clear) it to reuse
/// its memory.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// When it ran, on the server's clock. Since 1970 if commands name absolute times.
    pub at: i64,
    /// Where it is in its log, from 1.
    pub line: u64,
    /// The address of the connection, or any other name for it.
    pub client: Vec<u8>,
    /// Whether calls of the script may be missing, as at the end of a log.
    pub may_be_cut: bool,
    /// The keys that it has changed, if the server tells. Then no outcome is unknown.
    pub changed_keys: Option<Vec<ChangedKey>>,
    /// What the client was told, if that is known.
    pub reply: Option<Reply>,
    /// It may have run this much earlier: a proxy only knows that it ran between sending and reply.
    pub leeway: i64,
    pub(crate) bytes: Vec<u8>,
    pub(crate) words: Vec<Range<usize>>,
    commands: Vec<Header>,
}

/// See [`Request::changed_keys`].
#[derive(Clone, Debug)]
pub struct ChangedKey {
    pub key: Vec<u8>,
    /// `None` unless it is a string.
    pub value: Option<Vec<u8>>,
}

#[derive(Clone, Debug)]
struct Header {
    database: u32,
    verb: Verb,
    words: Range<usize>,
}

/// A command of a [`Request`].
#[derive(Clone, Copy, Debug)]
pub struct Command<'a> {
    /// The number that `SELECT` takes.
    pub database: u32,
    pub(crate) verb: Verb,
    bytes: &'a [u8],
    words: &'a [Range<usize>],
}

impl Request {
    /// Removes the client, all commands, and what is known about them.
    pub fn clear(&mut self) {
        self.client.clear();
        self.bytes.clear();
        self.words.clear();
        self.commands.clear();
        self.may_be_cut = false;
        self.changed_keys = None;
        self.reply = None;
        self.leeway = 0;
    }

    /// Adds the client's command, and after that the calls of its script.
    pub fn push(&mut self, database: u32, words: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        let first = self.words.len();
        for word in words {
            let start = self.bytes.len();
            self.bytes.extend_from_slice(word.as_ref());
            self.words.push(start..self.bytes.len());
        }
        self.end_command(database, first);
    }

    /// Makes a command of the words from `first` on.
    pub(crate) fn end_command(&mut self, database: u32, first: usize) {
        if let Some(name) = self.words.get(first) {
            let verb = Verb::of(&self.bytes[name.clone()]);
            self.commands.push(Header { database, verb, words: first..self.words.len() });
        }
    }

    /// The client's command, then the calls of its script.
    pub fn commands(&self) -> impl ExactSizeIterator<Item = Command<'_>> + Clone {
        self.commands.iter().map(|header| Command {
            database: header.database,
            verb: header.verb,
            bytes: &self.bytes,
            words: &self.words[header.words.clone()],
        })
    }

    /// Keeps only the first commands.
    pub(crate) fn truncate(&mut self, commands: usize) {
        self.commands.truncate(commands);
    }

    pub(crate) fn is_script(&self) -> bool {
        self.commands.first().is_some_and(|first| first.verb.is_script())
    }
}

impl<'a> Command<'a> {
    /// The name and the arguments.
    pub fn words(self) -> impl ExactSizeIterator<Item = &'a [u8]> + Clone {
        self.words_from(0)
    }

    pub(crate) fn words_from(
        self,
        first: usize,
    ) -> impl ExactSizeIterator<Item = &'a [u8]> + Clone {
        self.words
            .get(first..)
            .unwrap_or_default()
            .iter()
            .map(move |word| &self.bytes[word.clone()])
    }

    /// Empty if there is no such word.
    pub(crate) fn word(self, index: usize) -> &'a [u8] {
        self.words.get(index).map_or(&[], |word| &self.bytes[word.clone()])
    }

    /// A word that counts some of the others.
    pub(crate) fn count(self, index: usize) -> usize {
        let count = number(self.word(index)).and_then(|count| usize::try_from(count).ok());
        count.unwrap_or(0).min(self.words.len())
    }
}

/// A decimal number, without its fraction.
#[inline]
pub(crate) fn number(word: &[u8]) -> Option<i64> {
    let (sign, digits) = word.strip_prefix(b"-").map_or((1, word), |digits| (-1, digits));
    let mut value: i64 = 0;
    for (index, &byte) in digits.iter().enumerate() {
        match byte {
            b'0'..=b'9' if index < 18 => value = value * 10 + i64::from(byte - b'0'),
            b'.' if digits[index + 1..].iter().all(u8::is_ascii_digit) => break,
            _ => return None,
        }
    }
    (!digits.is_empty()).then_some(sign * value)
}
