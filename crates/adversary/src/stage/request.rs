//! Reads the requests of one connection: what they are, and which keys they may concern.

use std::collections::BTreeMap;

use leasehold_rig::proxy::resp::{self, Buffer};

use crate::profile::runs;
use crate::trace::{Deployment, Hint, Micros};

/// Words that make another kind of request of a command.
const OPTIONS: [&str; 7] = ["NX", "XX", "IFEQ", "IFNE", "GET", "PXAT", "KEEPTTL"];
const EXPIRING: [&str; 5] = ["expire", "pexpire", "expireat", "pexpireat", "getex"];
const DELETING: [&str; 5] = ["del", "unlink", "delex", "delifeq", "getdel"];
/// The first byte of a TLS handshake.
const TLS: u8 = 0x16;

pub(super) type Words = Vec<Vec<u8>>;

/// A request as it was received.
#[derive(Debug, Default)]
pub(super) struct Received {
    pub(super) bytes: Vec<u8>,
    /// In capitals.
    pub(super) verb: String,
    /// What it makes the server run: itself, nothing inside a transaction, or all of one.
    pub(super) commands: Vec<Words>,
    pub(super) signature: String,
    pub(super) database: u32,
    pub(super) is_conditional: bool,
    pub(super) arrived: Micros,
}

/// The state of one connection.
#[derive(Debug, Default)]
pub(super) struct Reader {
    buffer: Buffer,
    transaction: Option<Vec<Words>>,
    is_watching: bool,
    database: u32,
}

impl Reader {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.buffer.push(bytes);
    }

    /// The next complete request. An error means that the client speaks TLS.
    pub(super) fn next(&mut self, now: Micros) -> Result<Option<Received>, Deployment> {
        loop {
            let (bytes, words): (_, Words) = match self.buffer.message() {
                Ok(None) => return Ok(None),
                Ok(Some(message)) => {
                    let words =
                        resp::words(&message.value).into_iter().map(<[u8]>::to_vec).collect();
                    (message.bytes, words)
                }
                Err(resp::NotResp) => {
                    let mut line = self.buffer.rest();
                    if line.first() == Some(&TLS) {
                        return Err(Deployment::Tls);
                    }
                    let end = line.iter().position(|byte| *byte == b'\n');
                    self.buffer.push(&line.split_off(end.map_or(0, |end| end + 1)));
                    if end.is_none() {
                        return Ok(None);
                    }
                    let words = inline_words(&line);
                    (line, words)
                }
            };
            // A server does not answer an empty request.
            if !words.is_empty() {
                return Ok(Some(self.received(bytes, words, now)));
            }
        }
    }

    fn received(&mut self, bytes: Vec<u8>, words: Words, arrived: Micros) -> Received {
        let verb = upper(&words[0]);
        let mut received =
            Received { bytes, arrived, database: self.database, ..Received::default() };
        match (verb.as_str(), &mut self.transaction) {
            ("MULTI", _) => self.transaction = Some(Vec::new()),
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
                if verb == "SELECT" {
                    self.database =
                        words.get(1).and_then(|word| upper(word).parse().ok()).unwrap_or(0);
                }
                self.is_watching = verb == "WATCH" || self.is_watching && verb != "UNWATCH";
                received.signature = signature(&words);
                received.commands = vec![words];
            }
        }
        let is_condition =
            |word: &str| word.ends_with("NX") || ["XX", "IFEQ", "script"].contains(&word);
        received.is_conditional |= received.signature.split([' ', ',']).any(is_condition);
        Received { verb, ..received }
    }
}

impl Received {
    /// What the client takes the server for, if the request shows that.
    pub(super) fn expects(&self) -> Option<Deployment> {
        match self.verb.as_str() {
            "CLUSTER" | "READONLY" => Some(Deployment::Cluster),
            "SENTINEL" => Some(Deployment::Sentinel),
            _ => None,
        }
    }

    /// Its own words, also inside a transaction.
    pub(super) fn words(&self) -> Words {
        match redis::parse_redis_value(&self.bytes) {
            Ok(value) => resp::words(&value).into_iter().map(<[u8]>::to_vec).collect(),
            Err(_) => inline_words(&self.bytes),
        }
    }

    pub(super) fn needs_cache(&self) -> bool {
        self.commands.iter().any(|words| upper(&words[0]).starts_with("EVALSHA"))
    }

    /// The texts of the scripts that it sends.
    pub(super) fn scripts(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.commands.iter().filter_map(|words| match upper(&words[0]).as_str() {
            "EVAL" | "EVAL_RO" => words.get(1),
            "SCRIPT" if upper(words.get(1)?) == "LOAD" => words.get(2),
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
        let mut text = String::new();
        for words in &self.commands {
            text += &String::from_utf8_lossy(scripts.get(&signature(words)).unwrap_or(&words[0]));
            text.push(' ');
        }
        let text = text.to_lowercase();
        let has =
            |verbs: &[&str]| runs(&text, char::is_alphanumeric).any(|word| verbs.contains(&word));
        match (has(&DELETING), has(&EXPIRING)) {
            (true, _) => Hint::Deletes,
            (false, true) => Hint::Expires,
            (false, false) => Hint::None,
        }
    }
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
    let verb = upper(words.first()?);
    if !verb.starts_with("EVAL") && !verb.starts_with("FCALL") {
        return None;
    }
    let count: usize = upper(words.get(2)?).parse().ok()?;
    words.get(3..count.checked_add(3)?)
}

pub(super) fn script_signature(text: &[u8]) -> String {
    format!("script {:.8}", sha1_smol::Sha1::from(text).digest().to_string())
}

fn signature(words: &[Vec<u8>]) -> String {
    let verb = upper(&words[0]);
    let name = words.get(1).map(Vec::as_slice).unwrap_or_default();
    match verb.trim_end_matches("_RO") {
        "EVAL" => script_signature(name),
        "EVALSHA" => format!("script {:.8}", upper(name).to_lowercase()),
        "FCALL" => format!("script {}", String::from_utf8_lossy(name)),
        _ => {
            let options =
                words.iter().skip(2).filter(|word| word.len() < 8).map(|word| upper(word));
            let options = options.filter(|word| OPTIONS.contains(&word.as_str()));
            [verb].into_iter().chain(options).collect::<Vec<_>>().join(" ")
        }
    }
}
