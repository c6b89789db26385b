//! Numbers for the values that keys have, and which of them a request presents.

use std::collections::{BTreeMap, VecDeque};

use crate::guesses::thresholds::SHORTEST_TOKEN_PART;
use crate::log::{Key, Token};

/// So many values of each key are searched for parts of arguments.
const RECENT: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Tokens {
    numbers: BTreeMap<Vec<u8>, Token>,
    /// For each key that is followed. The latest first.
    recent: BTreeMap<Key, VecDeque<(Vec<u8>, Token)>>,
}

impl Tokens {
    /// A key has this value.
    pub(super) fn note(&mut self, key: &str, value: &[u8]) -> Token {
        let next = self.numbers.len() as Token;
        let token = *self.numbers.entry(value.to_vec()).or_insert(next);
        let recent = self.recent.entry(key.to_owned()).or_default();
        recent.retain(|(_, other)| *other != token);
        recent.push_front((value.to_vec(), token));
        recent.truncate(RECENT);
        token
    }

    /// A key may be a lock, so its values matter from now on.
    pub(super) fn follow(&mut self, key: &str) {
        self.recent.entry(key.to_owned()).or_default();
    }

    /// Whether any key has had this value.
    pub(super) fn is_known(&self, value: &[u8]) -> bool {
        self.numbers.contains_key(value)
    }

    pub(super) fn is_followed(&self, key: &str) -> bool {
        self.recent.contains_key(key)
    }

    /// Whether a value of this key was seen.
    pub(super) fn has_key(&self, key: &str) -> bool {
        self.recent.get(key).is_some_and(|values| !values.is_empty())
    }

    /// The value of a key that is among the arguments. Those in `changed` are preferred, then equal
    /// ones, then long ones.
    pub(super) fn presented<'a>(
        &self,
        key: &str,
        arguments: impl Iterator<Item = &'a [u8]> + Clone,
        changed: &[Token],
    ) -> Option<Token> {
        let has = |whole: &[u8], part: &[u8]| {
            part.len() >= SHORTEST_TOKEN_PART
                && whole.windows(part.len()).any(|window| window == part)
        };
        let matches = self.recent.get(key)?.iter().rev().filter_map(|(value, token)| {
            let mut arguments =
                arguments.clone().filter(|word| !word.is_empty() && word.len() <= 4_096);
            let is_equal = arguments.clone().any(|word| word == value);
            let is_part = arguments
                .any(|word| word != key.as_bytes() && (has(value, word) || has(word, value)));
            (is_equal || is_part).then_some((
                changed.contains(token),
                is_equal,
                value.len(),
                *token,
            ))
        });
        matches
            .max_by_key(|(is_changed, is_equal, length, _)| (*is_changed, *is_equal, *length))
            .map(|found| found.3)
    }
}
