//! What the Lua text of a script tells about its role and its replies. We search the text, and never run it.

use memchr::memmem::{find, find_iter};
use smallvec::SmallVec;

use super::returns::{Success, agrees_without_write, success};
use super::roles::Role;
use crate::reply::Reply;
use crate::verb::Verb::{self, *};

const OUTLINE: &str = "-- outline of ";
const DELETES: &[Verb] = &[Del, Unlink];
const REMOVES: &[Verb] = &[HDel, ZRem, SRem];
const EXPIRES: &[Verb] =
    &[Expire, PExpire, ExpireAt, PExpireAt, HExpire, HPExpire, HExpireAt, HPExpireAt];
const STORES: &[Verb] = &[Set, SetNx, SetEx, PSetEx, MSet, MSetNx, HSetNx, HSetEx];
const ADDS: &[Verb] = &[HSet, HMSet, HIncrBy, ZAdd, SAdd];
const READS: &[Verb] = &[
    Get,
    Digest,
    HTtl,
    HPTtl,
    MGet,
    HGet,
    HExists,
    ZScore,
    Exists,
    Ttl,
    PTtl,
    Publish,
    Type,
    Time,
    ZRemRangeByScore,
];

#[derive(Clone, Debug)]
pub(crate) struct ScriptText {
    /// The commands that the script calls, each once. [`Verb::Other`] also stands for a name that is computed.
    calls: SmallVec<Verb, 8>,
    /// Microseconds in one unit of the script's TTL, if it sets one.
    pub(crate) unit: Option<i64>,
    /// The script's TTL, if that is a constant in the text.
    pub(crate) fixed_ttl: Option<i64>,
    /// Whether the text has a write that needs a free key or field, such as `SETNX` or `SET` with `NX`.
    is_conditional: bool,
    /// Whether the script may return a string of its own, such as `BUSY`. Of its strings, only `OK` is then a success.
    answers_in_words: bool,
    /// Whether the script answers a string after one write, and the server's own reply after a later one with `NX`.
    has_two_answers: bool,
    /// Whether the script can answer its success without having written, as a release may if its key is gone.
    agrees_without_write: bool,
    success: Success,
}

impl ScriptText {
    /// Searches the Lua text of a script for its calls, its TTL and what it answers after a write. Returns `None` if
    /// the text has no calls, like the placeholder for a text that a log has hidden.
    pub(crate) fn read(text: &[u8]) -> Option<ScriptText> {
        // An outline is all one comment.
        let text = text.strip_prefix(OUTLINE.as_bytes()).unwrap_or(text);
        let mut calls = SmallVec::new();
        let mut writes = Vec::new();
        for start in find_iter(text, b"call") {
            let Some(arguments) = text[start + 4..].trim_ascii_start().strip_prefix(b"(") else {
                continue;
            };
            let verb = match arguments.trim_ascii_start() {
                [quote @ (b'"' | b'\''), rest @ ..] => {
                    Verb::of(rest.split(|byte| byte == quote).next()?.trim_ascii_end())
                }
                _ => Other,
            };
            if [DELETES, REMOVES, EXPIRES, STORES, ADDS].iter().any(|verbs| verbs.contains(&verb)) {
                writes.push(start);
            }
            if !calls.contains(&verb) {
                calls.push(verb);
            }
        }
        // Options are searched for in lower case, and in single quotes.
        let lower = text
            .to_ascii_lowercase()
            .iter()
            .map(|&byte| if byte == b'"' { b'\'' } else { byte })
            .collect::<Vec<u8>>();
        let option = |names: &[&str]| {
            names.iter().find_map(|name| find(&lower, format!("'{name}'").as_bytes()))
        };
        let in_milliseconds =
            option(&["px", "pexpire", "psetex", "pxat", "pexpireat", "hpexpire", "hpexpireat"]);
        let in_seconds =
            option(&["ex", "expire", "setex", "exat", "expireat", "hexpire", "hexpireat"]);
        let last_write = writes.last().copied();
        let first_word = find(&lower, b"return '");
        let has_word_before_write =
            first_word.zip(last_write).is_some_and(|(word, write)| word < write);
        let success = last_write.map_or(Success::Always, |write| success(text, write));
        (!calls.is_empty()).then(|| ScriptText {
            calls,
            unit: in_milliseconds.map(|_| 1_000).or(in_seconds.map(|_| 1_000_000)),
            fixed_ttl: in_milliseconds
                .or(in_seconds)
                .and_then(|start| last_argument(&lower[start..])),
            is_conditional: option(&["nx", "setnx", "msetnx", "hsetnx", "fnx"]).is_some(),
            answers_in_words: first_word.is_some(),
            has_two_answers: option(&["nx"]).is_some()
                && success == Success::Positive
                && has_word_before_write,
            agrees_without_write: agrees_without_write(text, &writes, success),
            success,
        })
    }

    pub(crate) fn calls(&self, verbs: &[Verb]) -> bool {
        verbs.iter().any(|verb| self.calls.contains(verb))
    }

    /// The script's role, if its calls allow only one: apart from reads, a query calls nothing, a release only deletes,
    /// and a renewal only sets a TTL.
    pub(crate) fn only_role(&self) -> Option<Role> {
        let only_calls = |verbs: &[&[Verb]]| {
            self.calls
                .iter()
                .all(|call| READS.contains(call) || verbs.iter().any(|verbs| verbs.contains(call)))
        };
        let roles: [(&[&[Verb]], _); 3] =
            [(&[], Role::Query), (&[DELETES, REMOVES], Role::Release), (&[EXPIRES], Role::Renew)];
        roles.into_iter().find(|(verbs, _)| only_calls(verbs)).map(|(_, role)| role)
    }

    /// The script's most likely role, or `None` if it is no script of a lock. Deleting the key outweighs all else,
    /// because the release of a reentrant lock also calls `HINCRBY` and `PEXPIRE`. Storing outweighs removing members,
    /// because a semaphore may drop old ones when it acquires. A script that stores may also renew.
    pub(crate) fn likely_role(&self) -> Option<Role> {
        if self.calls(DELETES) {
            Some(Role::Release)
        } else if self.calls(STORES) || self.calls(ADDS) {
            Some(Role::Acquire)
        } else if self.calls(REMOVES) {
            Some(Role::Release)
        } else if self.calls(EXPIRES) {
            Some(Role::Renew)
        } else {
            self.only_role()
        }
    }

    /// Whether the script reads the key's value before it stores one, and so can recognize a holder.
    pub(crate) fn compares_first(&self) -> bool {
        let mut before = self.calls.iter().take_while(|call| !STORES.contains(call));
        before.any(|call| matches!(call, Get | GetRange))
    }

    /// Whether this reply to a holder shows that its key was missing, and has been stored again. Such a script answers
    /// a string if it finds the token, and otherwise passes on the reply of `SET NX`.
    pub(crate) fn has_created(&self, reply: &Reply) -> bool {
        self.has_two_answers && *reply == Reply::One
    }

    /// Whether the script treats its key as a hash or a set, which may have several holders.
    pub(crate) fn has_members(&self) -> bool {
        self.calls(ADDS)
            || self.calls(REMOVES)
            || self.calls(&[HExists, ZScore, HSetEx, HExpire, HPExpire])
    }

    /// Whether the script writes both a string and a collection, which cannot be the same key.
    pub(crate) fn writes_several_keys(&self) -> bool {
        self.calls(&[Set, SetNx, SetEx, PSetEx]) && (self.calls(ADDS) || self.calls(REMOVES))
    }

    /// Whether what the script stores may be a lock: it expires, or the key must be free.
    pub(crate) fn may_acquire(&self) -> bool {
        self.unit.is_some() || self.is_conditional
    }

    /// Whether this is a release whose success may mean that it has deleted its key, or that it has found none. A
    /// renewal also skips its write for other reasons, such as a lock without a TTL.
    fn hides_missing_key(&self) -> bool {
        self.agrees_without_write && self.likely_role() == Some(Role::Release)
    }

    /// Whether this reply says that the script has written; `None` if the script answers the same either way.
    pub(crate) fn has_written(&self, reply: &Reply) -> Option<bool> {
        let agrees = match self.success {
            Success::Positive if self.answers_in_words && matches!(reply, Reply::Value(_)) => {
                reply.is_ok()
            }
            Success::Positive => reply.is_positive(),
            Success::One => *reply == Reply::One,
            Success::Zero => *reply == Reply::Zero,
            Success::Nil => *reply == Reply::Nil,
            Success::Always => return None,
        };
        (!agrees || !self.hides_missing_key()).then_some(agrees)
    }
}

/// The last numeric literal among the arguments of a Lua call, which is its TTL in `'PX', 300)`.
fn last_argument(call: &[u8]) -> Option<i64> {
    let arguments = &call[..memchr::memchr(b')', call)?];
    // In `HPEXPIRE`, the number after `FIELDS` counts the fields, and is no TTL.
    let arguments = &arguments[..find(arguments, b"'fields'").unwrap_or(arguments.len())];
    arguments
        .split(|byte| *byte == b',')
        .rev()
        .find_map(|argument| crate::request::number(argument.trim_ascii()))
}

/// The text that a saved log has in place of a script, whose own text may contain secrets. [`digest`] and
/// [`ScriptText::read`] give the same results for the outline as for the script.
pub(crate) fn outline(text: &[u8]) -> String {
    let mut outline = format!("{OUTLINE}{}", digest(text));
    if let Some(text) = ScriptText::read(text) {
        if text.hides_missing_key() {
            outline += match text.success {
                Success::Zero => " return 0;",
                Success::Nil => " return nil;",
                Success::Positive | Success::One | Success::Always => " return 1;",
            };
        }
        if text.has_two_answers {
            outline += " return '';";
        }
        // The spaces keep a name from counting as an option.
        text.calls.iter().for_each(|verb| outline += &format!(" call('{} ')", verb.name()));
        if text.is_conditional {
            outline += if text.has_two_answers { " 'NX'" } else { " 'SETNX'" };
        }
        if let Some(unit) = text.unit {
            outline += if unit == 1_000 { " ('PX'" } else { " ('EX'" };
            outline += &text.fixed_ttl.map_or(")".to_owned(), |ttl| format!(",{ttl})"));
        }
        outline += match text.success {
            Success::Positive => " return reply",
            Success::One => " return 1 or return",
            Success::Zero => " return 0 or return",
            Success::Nil => " return nil or return",
            Success::Always => "",
        };
        if text.answers_in_words && text.success != Success::Always {
            outline += " or return ''";
        }
    }
    outline
}

/// The SHA-1 digest by which `EVALSHA` calls a script. An outline names the digest of the script that it stands for.
pub(crate) fn digest(text: &[u8]) -> String {
    match text.strip_prefix(OUTLINE.as_bytes()).and_then(|rest| rest.get(..40)) {
        Some(digest) => String::from_utf8_lossy(digest).into_owned(),
        None => sha1_smol::Sha1::from(text).digest().to_string(),
    }
}
