//! From a line of a user's log to the failures that can be behind it.
//!
//! `words` removes what loggers add, `messages` lists what the libraries say, and `symptoms` what
//! that means. No result has any text of the log, which may contain passwords.

mod messages;
mod symptoms;
#[cfg(test)]
mod tests;
mod words;

pub use symptoms::{DENIED, LOST, NOT_RELEASED, NOT_RENEWED, Symptom};

use crate::LockFailure;
use crate::table::REPORT_IT;
use messages::{MESSAGES, Messages};
use strum::VariantArray;
use words::{Words, unescaped};

/// An error message of a lock library.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message {
    /// Its fixed words, with `…` for those that vary.
    pub text: &'static str,
    /// The libraries that print it, named as in the report card.
    pub libraries: &'static [&'static str],
    /// What it says about the lock.
    pub symptom: &'static Symptom,
    /// What is special about it in these libraries.
    pub note: Option<&'static str>,
}

impl Message {
    pub fn all() -> impl Iterator<Item = Message> {
        MESSAGES.iter().flat_map(|row| row.texts.iter().chain(row.alone).map(|text| row.with(text)))
    }

    /// The message in some lines of a log. Of several, it is the one that tells most.
    pub fn find(log: &str) -> Option<Message> {
        let words = Words::of(log);
        let found = MESSAGES.iter().find_map(|row| row.find(&words))?;
        let of_call = found.symptom.fits_any_call.then(|| failed_call(&words.without(found.text)));
        Some(Message { symptom: of_call.flatten().unwrap_or(found.symptom), ..found })
    }
}

impl Messages {
    fn with(&self, text: &'static str) -> Message {
        Message { text, libraries: self.libraries, symptom: self.symptom, note: self.note }
    }

    fn find(&self, words: &Words) -> Option<Message> {
        let within = self.texts.iter().find(|text| words.contains(text));
        let text = within.or_else(|| self.alone.iter().find(|text| Words::of(text) == *words))?;
        Some(self.with(text))
    }
}

/// The symptom of the one call that the words around a message name. A verb by itself is too little:
/// a job may as well renew certificates.
fn failed_call(words: &Words) -> Option<&'static Symptom> {
    let names_call = |verb: &&str| {
        let phrases = ["_ lock", "_ the lock", "_ mutex", "_ lease", "lock _ failed", "Redlock._"];
        phrases.iter().any(|phrase| words.contains(&phrase.replace('_', verb)))
    };
    let calls: [(&[&str], &Symptom); 3] = [
        (&["acquire", "acquiring", "obtain", "obtaining"], &symptoms::DENIED),
        (
            &["extend", "extending", "renew", "renewing", "renewal", "refresh"],
            &symptoms::NOT_RENEWED,
        ),
        (&["release", "releasing", "unlock", "unlocking"], &symptoms::NOT_RELEASED),
    ];
    let mut named = calls.iter().filter(|(verbs, _)| verbs.iter().any(names_call));
    named.next().filter(|_| named.next().is_none()).map(|(_, symptom)| *symptom)
}

/// The words of a log in lower case, each between two spaces. Those of a name such as `tryLock` are apart.
pub fn words_of(log: &str) -> String {
    let (mut text, mut before) = (String::new(), ' ');
    for letter in unescaped(log).chars() {
        text.extend((letter.is_uppercase() && before.is_lowercase()).then_some(' '));
        text.push(letter);
        before = letter;
    }
    Words::of(&text).0
}

/// The failures that some lines of Leasehold's own output name.
pub fn failures_in(log: &str) -> Vec<LockFailure> {
    let words = Words::of(log);
    let text = unescaped(log).to_lowercase();
    let is_named = |failure: &LockFailure| {
        let id = failure.id();
        // Other programs also print `evicted`, `key_left` and `too_many_attempts`.
        let is_only_ours = id.matches('_').count() >= 2 && failure.remedy() != REPORT_IT;
        let is_marked = id.contains('_') && text.contains(&format!("[{id}]"))
            || ["leasehold explain", "failure"]
                .iter()
                .any(|before| words.contains(&format!("{before} {id}")));
        text.contains(id) && words.contains(id) && (is_only_ours || is_marked)
            || log.contains(failure.sentence())
    };
    let mut named: Vec<_> = LockFailure::VARIANTS.iter().copied().filter(is_named).collect();
    named.sort_by_key(|failure| text.find(failure.id()));
    named
}
