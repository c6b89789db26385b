//! Reads the requests of one connection: what they are, and which keys they may concern.

use std::collections::BTreeMap;

use leasehold_test_servers::proxy::pairing::Kind;
use leasehold_test_servers::proxy::resp::{self, Buffer, Message, NotResp};
use redis::Value;

use crate::log::{Deployment, Hint, Micros};

/// Words that make another kind of request of a command.
const OPTIONS: [&str; 7] = ["NX", "XX", "IFEQ", "IFNE", "GET", "PXAT", "KEEPTTL"];
const EXPIRING: [&str; 5] = ["expire", "pexpire", "expireat", "pexpireat", "getex"];
const DELETING: [&str; 5] = ["del", "unlink", "delex", "delifeq", "getdel"];
/// The first byte of a TLS handshake.
const TLS: u8 = 0x16;
/// The limits of a server with default settings.
const MAX_INLINE: usize = 64 << 10;
const MAX_STRING: usize = 512 << 20;
const DATABASES: u32 = 16;

pub(super) type Words = Vec<Vec<u8>>;

/// A request as it was received.
#[derive(Debug)]
pub(super) struct Received {
    pub(super) bytes: Vec<u8>,
    pub(super) kind: Kind,
    /// In capitals.
    pub(super) verb: String,
    /// What it makes the server run: itself, nothing inside a transaction, or all of one.
    pub(super) commands: Vec<Words>,
    pub(super) signature: String,
    pub(super) database: u32,
    pub(super) is_conditional: bool,
    /// Whether the server may split the request into other words than we do.
    pub(super) may_be_misread: bool,
    pub(super) arrived: Micros,
}

/// The state of one connection.
#[derive(Debug, Default)]
pub(super) struct Reader {
    buffer: Buffer,
    transaction: Option<Vec<Words>>,
    is_watching: bool,
    database: u32,
    /// Whether it has sent what is no request. The server then gets all bytes as they come, and refuses them in its
    /// own words.
    is_malformed: bool,
    /// Whether an inline request has had quotes, which we do not interpret.
    has_sent_quotes: bool,
    last_arrival: Micros,
    /// The clock starts anew with each run, and the connections of a web server outlive that.
    last_read: Micros,
}

impl Reader {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.buffer.push(bytes);
    }

    /// The next complete request. An error means that the client speaks TLS.
    pub(super) fn next(&mut self, now: Micros) -> Result<Option<Received>, Deployment> {
        // The time of arrival also tells the requests of a pipeline apart.
        let is_new_run = now < std::mem::replace(&mut self.last_read, now);
        self.last_arrival = if is_new_run { now } else { now.max(self.last_arrival + 1) };
        while let Some(&first) = self.buffer.unread().first() {
            let message = match first {
                _ if self.is_malformed => Err(NotResp),
                TLS => return Err(Deployment::Tls),
                b'*' => self.list(),
                _ => self.inline(),
            };
            let Ok(message) = message else {
                self.is_malformed = true;
                return Ok(Some(Received::new(self.buffer.rest(), Kind::Malformed)));
            };
            let Some(Message { bytes, value }) = message else { break };
            let kind = Kind::of(&value, &resp::words(&value));
            // A server does not answer an empty request.
            if kind == Kind::Empty || value == Value::Nil {
                continue;
            }
            if kind == Kind::Malformed {
                return Ok(Some(Received::new(bytes, kind)));
            }
            return Ok(Some(self.received(bytes, kind, into_words(value))));
        }
        Ok(None)
    }

    fn list(&mut self) -> Result<Option<Message>, NotResp> {
        let message = self.buffer.message()?;
        if self.buffer.announced() > MAX_STRING { Err(NotResp) } else { Ok(message) }
    }

    fn inline(&mut self) -> Result<Option<Message>, NotResp> {
        let unread = self.buffer.unread();
        let Some(end) = unread.iter().position(|byte| *byte == b'\n') else {
            return if unread.len() > MAX_INLINE { Err(NotResp) } else { Ok(None) };
        };
        let bytes = self.buffer.take(end + 1).to_vec();
        self.has_sent_quotes |= bytes.iter().any(|byte| b"\"'".contains(byte));
        let value = Value::Array(inline_words(&bytes).into_iter().map(Value::BulkString).collect());
        Ok(Some(Message { bytes, value }))
    }

    fn received(&mut self, bytes: Vec<u8>, kind: Kind, words: Words) -> Received {
        let verb = upper(&words[0]);
        let mut received = Received::new(bytes, kind);
        received.arrived = self.last_arrival;
        received.database = self.database;
        received.may_be_misread = self.has_sent_quotes;
        match (verb.as_str(), &mut self.transaction) {
            ("RESET", _) => {
                self.transaction = None;
                self.is_watching = false;
                self.database = 0;
            }
            // The server refuses these, and the transaction goes on.
            ("MULTI" | "WATCH", Some(_)) => {}
            ("MULTI", None) => self.transaction = Some(Vec::new()),
            ("EXEC" | "DISCARD", _) => {
                received.commands =
                    self.transaction.take().filter(|_| verb == "EXEC").unwrap_or_default();
                received.is_conditional = std::mem::take(&mut self.is_watching);
                let mut signatures: Vec<String> =
                    received.commands.iter().map(|words| signature(words)).collect();
                signatures.dedup();
                received.signature = format!("EXEC {}", signatures.join(", "));
            }
            (_, Some(queued)) => queued.push(words),
            (_, None) => {
                self.is_watching = verb == "WATCH" || self.is_watching && verb != "UNWATCH";
                received.signature = signature(&words);
                received.commands = vec![words];
            }
        }
        let selected = received.commands.iter().rev().find_map(|words| selected(words));
        self.database = selected.unwrap_or(self.database);
        let is_condition =
            |word: &str| word.ends_with("NX") || ["XX", "IFEQ", "script"].contains(&word);
        received.is_conditional |= received.signature.split([' ', ',']).any(is_condition);
        Received { verb, ..received }
    }
}

impl Received {
    /// A request that concerns no key.
    pub(super) fn new(bytes: Vec<u8>, kind: Kind) -> Received {
        Received {
            bytes,
            kind,
            verb: String::new(),
            commands: Vec::new(),
            signature: String::new(),
            database: 0,
            is_conditional: false,
            may_be_misread: false,
            arrived: 0,
        }
    }

    /// What the client takes the server for, if the request shows that.
    pub(super) fn expects(&self) -> Option<Deployment> {
        match self.verb.as_str() {
            "CLUSTER" | "READONLY" => Some(Deployment::Cluster),
            "SENTINEL" => Some(Deployment::Sentinel),
            _ => None,
        }
    }

    /// The request's own words, also inside a transaction.
    pub(super) fn words(&self) -> Words {
        resp::parse(&self.bytes).map_or_else(|_| inline_words(&self.bytes), into_words)
    }

    pub(super) fn needs_cache(&self) -> bool {
        self.commands.iter().any(|words| begins(&words[0], "EVALSHA"))
    }

    /// The texts of the scripts that it sends.
    pub(super) fn scripts(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.commands.iter().filter_map(|words| match &words[..] {
            [verb, text, ..] if is(verb, "EVAL") || is(verb, "EVAL_RO") => Some(text),
            [verb, action, text] if is(verb, "SCRIPT") && is(action, "LOAD") => Some(text),
            _ => None,
        })
    }

    /// The words that may be tokens: neither verbs, scripts nor their keys.
    pub(super) fn arguments(&self) -> impl Iterator<Item = &[u8]> + Clone {
        self.commands.iter().flat_map(|words| {
            let first = script_keys(words).map_or(2, |keys| 3 + keys.len());
            words.iter().skip(first).map(Vec::as_slice)
        })
    }

    /// `scripts` has the texts by their signatures.
    pub(super) fn hint(&self, scripts: &BTreeMap<String, Vec<u8>>) -> Hint {
        let texts = self.commands.iter().map(|words| {
            let script = script_keys(words).and_then(|_| scripts.get(&signature(words)));
            script.unwrap_or(&words[0])
        });
        let words = texts.flat_map(|text| text.split(|byte| !byte.is_ascii_alphanumeric()));
        let has =
            |verbs: &[&str]| words.clone().any(|word| verbs.iter().any(|verb| is(word, verb)));
        match (has(&DELETING), has(&EXPIRING)) {
            (true, _) => Hint::Deletes,
            (false, true) => Hint::Expires,
            (false, false) => Hint::None,
        }
    }
}

fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

/// Whether a command may have this option. A key or a value with the same text counts too.
pub(super) fn has_option(words: &[Vec<u8>], option: &str) -> bool {
    words.iter().skip(1).any(|word| is(word, option))
}

fn begins(word: &[u8], prefix: &str) -> bool {
    word.get(..prefix.len()).is_some_and(|start| is(start, prefix))
}

/// The database that a command changes to.
fn selected(words: &[Vec<u8>]) -> Option<u32> {
    match words {
        [verb, number] if is(verb, "SELECT") => {
            upper(number).parse().ok().filter(|database| *database < DATABASES)
        }
        _ => None,
    }
}

fn into_words(request: Value) -> Words {
    let Value::Array(words) = request else { return Words::new() };
    let text = |word| if let Value::BulkString(text) = word { Some(text) } else { None };
    words.into_iter().filter_map(text).collect()
}

fn inline_words(line: &[u8]) -> Words {
    line.split(u8::is_ascii_whitespace)
        .filter(|word| !word.is_empty())
        .map(<[u8]>::to_vec)
        .collect()
}

pub(super) fn upper(word: &[u8]) -> String {
    String::from_utf8_lossy(word).to_uppercase()
}

/// The keys of a call of a script or a function; `None` for other commands.
pub(super) fn script_keys(words: &[Vec<u8>]) -> Option<&[Vec<u8>]> {
    let verb = words.first()?;
    if !begins(verb, "EVAL") && !begins(verb, "FCALL") {
        return None;
    }
    let count: usize = upper(words.get(2)?).parse().ok()?;
    words.get(3..count.checked_add(3)?)
}

pub(super) fn script_signature(text: &[u8]) -> String {
    format!("script {:.8}", sha1_smol::Sha1::from(text).digest().to_string())
}

pub(super) fn signature(words: &[Vec<u8>]) -> String {
    let verb = upper(&words[0]);
    let name = words.get(1).map(Vec::as_slice).unwrap_or_default();
    match verb.trim_end_matches("_RO") {
        "EVAL" => script_signature(name),
        "EVALSHA" => format!("script {:.8}", upper(name).to_lowercase()),
        "FCALL" => format!("script {}", String::from_utf8_lossy(name)),
        _ => {
            let option = |word: &Vec<u8>| OPTIONS.into_iter().find(|option| is(word, option));
            words.iter().skip(2).filter_map(option).fold(verb, |all, option| all + " " + option)
        }
    }
}
