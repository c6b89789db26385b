//! The requests that a server has rejected, without their tokens and secrets.

use redis::Value;

use super::proxy::Seen;
use super::request::{Received, Words, script_keys, upper};
use crate::log::ErrorReply;

/// So many different errors of a run are kept: the latest.
const MAX_ERRORS: usize = 20;
/// So many words of a request are shown, with up to so many bytes each.
const MAX_WORDS: usize = 16;
const MAX_LENGTH: usize = 200;
const OPTIONS: [&str; 14] = [
    "NX", "XX", "GT", "LT", "GET", "PX", "EX", "PXAT", "EXAT", "KEEPTTL", "PERSIST", "IFEQ",
    "IFNE", "FIELDS",
];
/// With these words, a server complains of a number in the request.
const COMPLAINTS: [&str; 3] = ["invalid expire time", "not an integer", "out of range"];

/// What is kept of a request until its reply comes.
pub(super) struct Asked {
    verb: String,
    commands: Vec<Words>,
}

impl Asked {
    pub(super) fn new(received: &Received) -> Asked {
        let abridged = |words: &Words| {
            words
                .iter()
                .take(MAX_WORDS)
                .map(|word| word[..word.len().min(MAX_LENGTH)].to_vec())
                .collect()
        };
        Asked {
            verb: received.verb.clone(),
            commands: received.commands.iter().map(abridged).collect(),
        }
    }
}

impl Seen {
    /// Counts the errors in a reply. That of `EXEC` has a reply for each command of its transaction.
    pub(super) fn note_errors(&mut self, Asked { verb, commands }: &Asked, reply: &Value) {
        let replies =
            if let Value::Array(replies) = reply { replies } else { std::slice::from_ref(reply) };
        for (index, reply) in replies.iter().enumerate() {
            let Value::ServerError(error) = reply else { continue };
            // The arguments that a server quotes may be secret.
            let details = error.details().and_then(|text| text.split(", with args").next());
            let error = format!("{} {:.300}", error.code(), details.unwrap_or_default());
            let same = self.errors.iter_mut().find(|it| it.command == *verb && it.error == error);
            if let Some(same) = same {
                same.count += 1;
                continue;
            }
            let words = commands.get(index).filter(|_| replies.len() == commands.len());
            let request = words.and_then(|words| self.without_secrets(words, &error));
            self.errors.drain(..usize::from(self.errors.len() == MAX_ERRORS));
            self.errors.push(ErrorReply {
                command: format!("{verb:.40}"),
                error,
                count: 1,
                request,
            });
        }
    }

    /// A command with its keys and options, or `None` if it has no key, as `AUTH` has none. Of its other words, only a
    /// number is shown that can be no TTL, and only if the `error` is about a number.
    fn without_secrets(&self, words: &Words, error: &str) -> Option<String> {
        let verb = upper(words.first()?);
        let keys = match script_keys(words) {
            Some(keys) => 3..3 + keys.len(),
            None => self.verbs.get(&verb)?.has_fixed_keys().then_some(1..2)?,
        };
        let is_about_number = COMPLAINTS.iter().any(|words| error.contains(words));
        let shown = words.iter().enumerate().skip(1).map(|(position, word)| {
            let text = String::from_utf8_lossy(word);
            let is_syntax = keys.contains(&position) || position == 2 && keys.start == 3;
            let is_ttl = text.parse().is_ok_and(|ttl| (1..i64::MAX / 1_000).contains(&ttl));
            match text.parse::<f64>() {
                _ if is_syntax || OPTIONS.contains(&&*upper(word)) => text,
                Ok(_) if is_about_number && !is_ttl && !self.tokens.is_known(word) => text,
                Ok(_) => "<number>".into(),
                Err(_) => "<text>".into(),
            }
        });
        Some(shown.fold(verb, |all, word| all + " " + &word))
    }
}

#[cfg(test)]
mod tests {
    use leasehold_test_servers::proxy::resp;

    use super::super::request::Reader;
    use super::*;

    fn shown(request: &str, error: &str) -> Option<String> {
        let mut reader = Reader::default();
        reader.push(format!("{request}\n").as_bytes());
        let asked = Asked::new(&reader.next(0).unwrap().unwrap());
        let mut seen = Seen::default();
        seen.tokens.note("job", b"-7000000001");
        seen.note_errors(&asked, &resp::parse(format!("-ERR {error}\r\n").as_bytes()).unwrap());
        seen.errors.remove(0).request
    }

    #[test]
    fn a_rejected_request_shows_its_wrong_number_and_no_other_value() {
        let call = "EVALSHA 4f2a 1 job secret 4321 -7000000001";
        let start = "EVALSHA <text> 1 job <text> <number> <number>";
        for ttl in ["-615098112", "0", "1.5", "NaN", "9223372036854775807"] {
            let request = format!("{call} {ttl}");
            assert_eq!(shown(&request, "invalid expire time"), Some(format!("{start} {ttl}")));
            assert_eq!(shown(&request, "no such field"), Some(format!("{start} <number>")));
        }
        assert_eq!(shown("AUTH -5", "not an integer"), None);
    }
}
