//! Writes requests without their secrets, such that they have the same history.
//!
//! Commands, options, TTLs and scores that are times stay, and keys become [`HiddenKeys`]. Any other word becomes a salted hash that keeps what `classify` asks
//! of it: what it equals, which token it contains or resembles, whether it is short or long, and whether it is
//! a number, a time, a plain word or a document. Of a deadline that a client stores, it keeps the time, and of
//! a token with a label, the label.

use crate::classify::access::{Access, accesses, is_any};
use crate::classify::answered::ttl_argument;
use crate::classify::script::{is_time, looks_like_token};
use crate::classify::text::outline;
use crate::classify::{MAX_TOKEN, MIN_UNIQUE_TOKEN, sorted_set};
use crate::label::{label, with_hashed_token};
use crate::monitor::write;
use crate::names::{Token, as_digest, core, digest_of, process_and_thread};
use crate::request::{Command, Request, number};
use crate::stated_time::{Lifetime, Timestamp};
use crate::verb::Verb;
use crate::{HiddenKeys, Map, Note, fingerprint};

const TTL_OPTIONS: [&str; 4] = ["PX", "EX", "PXAT", "EXAT"];
const OTHER_OPTIONS: [&str; 14] = [
    "OK", "NX", "XX", "GET", "IFEQ", "IFDEQ", "FIELDS", "FNX", "FXX", "KEEPTTL", "", "0", "1", "-1",
];
/// Their arguments may be passwords.
const WITH_PASSWORDS: [&str; 6] = ["AUTH", "HELLO", "ACL", "CONFIG", "MIGRATE", "SENTINEL"];
/// So many tokens in one word are kept.
const MAX_PACKED: usize = 1_000;
/// The digest of a longer token is hashed like any other word.
const MAX_WITH_DIGEST: usize = 128;
/// How many TTLs, tokens and scripts are remembered.
const MAX_REMEMBERED: usize = 100_000;

/// Writes the requests of all nodes of one capture.
pub struct Redactor {
    hidden_keys: HiddenKeys,
    keeps_values: bool,
    /// Fingerprints of words that were a TTL. They also stay as the arguments of scripts.
    ttls: Map<u64, ()>,
    /// Fingerprints of values that were stored.
    tokens: Map<u64, ()>,
    /// The short ones among them, by their digests.
    digests: Map<u64, Token>,
    /// Fingerprints of keys that were written. A script may get them as arguments.
    keys: Map<u64, ()>,
    /// Those that are deadlines, with their times.
    deadlines: Map<u64, Timestamp>,
    /// The lengths of these values, by the fingerprint of their start.
    token_lengths: Map<u64, usize>,
    /// Fingerprints of the texts that [`new_script`](Self::new_script) has seen.
    scripts: Map<u64, ()>,
}

impl Redactor {
    /// Values get the salt of the `hidden_keys`. With `keeps_values`, only passwords are removed.
    pub fn new(hidden_keys: HiddenKeys, keeps_values: bool) -> Redactor {
        Redactor {
            hidden_keys,
            keeps_values,
            ttls: Map::default(),
            tokens: Map::default(),
            digests: Map::default(),
            keys: Map::default(),
            deadlines: Map::default(),
            token_lengths: Map::default(),
            scripts: Map::default(),
        }
    }

    /// The lines of a request, one for each command.
    pub fn write(&mut self, request: &Request) -> String {
        if let Some(mut note) = Note::of(request) {
            if let Note::Found { key, .. } = &mut note {
                *key = self.key(key);
            }
            return write(&note.request(request.at), |_, _, word| word.to_vec());
        }
        let commands: Vec<_> = request.commands().collect();
        let mut keys = Vec::new();
        for &command in commands.iter().filter(|it| !is_any(it.word(0), &WITH_PASSWORDS)) {
            self.learn(command, &mut keys);
        }
        self.learn_deadline(request);
        let ttl = self.stated_ttl(&commands, request.at);
        keys.sort_unstable();
        write(request, |index, position, word| {
            let Some(&command) = commands.get(index) else { return self.hash(word) };
            if position > 0 && is_any(command.word(0), &WITH_PASSWORDS) {
                if is_migrated_key(command, position) {
                    self.key(word)
                } else {
                    b"(redacted)".to_vec()
                }
            } else if self.keeps_values
                || is_syntax(command, position)
                || sorted_set::is_syntax_or_time(command, position, request.at)
                || index == 0 && Some(word) == ttl
            {
                word.to_vec()
            } else if is_always_key(command, position)
                || keys.binary_search(&word).is_ok()
                || command.verb.is_script() && self.keys.contains_key(&fingerprint(word))
            {
                self.key(word)
            } else if matches!(
                (command.verb, position),
                (Verb::Eval | Verb::EvalRo, 1) | (Verb::Script, 2)
            ) {
                let tokens = self.hashed_tokens_in(word);
                let gap = if tokens.is_empty() { "" } else { " -- " };
                [(outline(word) + gap).into_bytes(), tokens].concat()
            } else if let Some(token) = as_digest(word).and_then(|digest| self.digests.get(&digest))
            {
                format!("{:016x}", digest_of(&self.hash(token.reveal()))).into_bytes()
            } else if command.verb.is_script() {
                [self.hashed_tokens_in(word), self.hash(word)].concat()
            } else {
                self.hash(word)
            }
        })
    }

    fn key(&self, key: &[u8]) -> Vec<u8> {
        if self.keeps_values { key.to_vec() } else { self.hidden_keys.saved_name(key) }
    }

    /// What must be written of a request that concerns no lock: a `SCRIPT LOAD` if it has the text of a new
    /// script, which tells what later calls by digest try to do.
    pub fn new_script(&mut self, request: &Request) -> Option<Request> {
        let command =
            request.commands().next().filter(|it| matches!(it.verb, Verb::Eval | Verb::EvalRo))?;
        let text = command.word(1);
        if self.scripts.len() >= MAX_REMEMBERED
            || self.scripts.insert(fingerprint(text), ()).is_some()
        {
            return None;
        }
        let mut load = request.clone();
        load.truncate(0);
        load.reply = None;
        load.push(command.database, [&b"SCRIPT"[..], b"LOAD", outline(text).as_bytes()]);
        Some(load)
    }

    /// Remembers the TTLs and tokens of a command, and adds its keys.
    fn learn<'a>(&mut self, command: Command<'a>, keys: &mut Vec<&'a [u8]>) {
        for (position, word) in command.words().enumerate() {
            if is_ttl(command, position) && self.ttls.len() < MAX_REMEMBERED {
                self.ttls.insert(fingerprint(word), ());
            }
        }
        if self.tokens.len().max(self.keys.len()) >= MAX_REMEMBERED {
            self.tokens.clear();
            self.digests.clear();
            self.keys.clear();
            self.deadlines.clear();
            self.token_lengths.clear();
        }
        if command.verb.is_script() && command.count(2) > 0 {
            self.keys.insert(fingerprint(command.word(3)), ());
        }
        accesses(command, 0, |key, access| {
            keys.push(key);
            if let Access::Store { value, .. }
            | Access::AddMember { value, .. }
            | Access::StoreField { value, .. } = access
            {
                self.keys.insert(fingerprint(key), ());
                self.learn_token(value);
            }
            if let Access::AddMember { member, .. } | Access::ReadMember(member) = access {
                self.learn_token(member);
            }
        });
    }

    /// The TTL of a script whose calls show none, if it is an attempt with a new token or names a deadline.
    /// The numbers of other scripts may be data.
    fn stated_ttl<'a>(&mut self, commands: &[Command<'a>], now: i64) -> Option<&'a [u8]> {
        let (script, calls) =
            commands.split_first().filter(|(script, _)| script.verb.is_script())?;
        let arguments = || script.words_from(3 + script.count(2));
        let has_ttl =
            |call: &Command<'_>| (0..call.words().len()).any(|position| is_ttl(*call, position));
        let is_known = |word: &[u8]| self.tokens.contains_key(&fingerprint(word));
        let (ttl, lifetime) = ttl_argument(arguments().filter(|word| !is_known(word)), now)
            .filter(|_| !calls.iter().any(has_ttl))?;
        if matches!(lifetime, Lifetime::Until(_)) {
            return Some(ttl);
        }
        let token = arguments()
            .find(|word| looks_like_token(word))
            .filter(|_| !arguments().any(is_known))?;
        self.tokens.insert(fingerprint(token), ());
        if self.ttls.len() < MAX_REMEMBERED {
            self.ttls.insert(fingerprint(ttl), ());
        }
        Some(ttl)
    }

    fn learn_deadline(&mut self, request: &Request) {
        let Some(command) = request.commands().next() else { return };
        accesses(command, 0, |_, access| {
            if let Access::Store { value, .. } = access
                && let Some(at) = Timestamp::of(value, request.at)
            {
                self.deadlines.insert(fingerprint(value), at);
            }
        });
    }

    fn learn_token(&mut self, token: &[u8]) {
        if token.len() <= MAX_TOKEN {
            self.tokens.insert(fingerprint(token), ());
        }
        if (MIN_UNIQUE_TOKEN..=MAX_TOKEN).contains(&token.len()) {
            self.token_lengths.insert(fingerprint(&token[..MIN_UNIQUE_TOKEN]), token.len());
        }
        if (MIN_UNIQUE_TOKEN..=MAX_WITH_DIGEST).contains(&token.len()) {
            self.digests.insert(digest_of(token), token.into());
        }
    }

    /// The hashes of the tokens inside a word, unless the word is itself a token.
    fn hashed_tokens_in(&self, word: &[u8]) -> Vec<u8> {
        let is_token = |word: &&[u8]| self.tokens.contains_key(&fingerprint(word));
        if is_token(&word) {
            return Vec::new();
        }
        let tokens = word.windows(MIN_UNIQUE_TOKEN).enumerate().filter_map(|(index, start)| {
            word.get(index..index + self.token_lengths.get(&fingerprint(start))?).filter(is_token)
        });
        tokens.take(MAX_PACKED).flat_map(|token| self.hash(token)).collect()
    }

    /// Keeps what makes two tokens a near miss.
    fn hash(&self, word: &[u8]) -> Vec<u8> {
        let digits = || self.digest(word).bytes().map(|byte| b'0' + byte % 10)[..7].to_vec();
        if word.len() > MAX_TOKEN {
            self.hash_whole(word)
        } else if let Some(label) = label(word) {
            with_hashed_token(self.digest(word), label)
        } else if let Some(at) = self.deadlines.get(&fingerprint(word)) {
            [at.hash_prefix().into_bytes(), digits()].concat()
        } else if let Some((process, _)) = process_and_thread(word) {
            [self.hash_whole(process), b":".to_vec(), digits()].concat()
        } else if let Some(core) = core(word).filter(|core| core.len() < word.len()) {
            let start = if is_document(word) { b"{" } else { b"#" };
            [start.to_vec(), self.hash_whole(core), b"#".to_vec(), digits()].concat()
        } else {
            self.hash_whole(word)
        }
    }

    fn digest(&self, word: &[u8]) -> sha1_smol::Digest {
        self.hidden_keys.digest(word)
    }

    fn hash_whole(&self, word: &[u8]) -> Vec<u8> {
        if is_any(word, &TTL_OPTIONS)
            || is_any(word, &OTHER_OPTIONS)
            || self.ttls.contains_key(&fingerprint(word))
        {
            return word.to_vec();
        }
        let digest = self.digest(word);
        let length = match word.len() {
            ..MIN_UNIQUE_TOKEN => MIN_UNIQUE_TOKEN - 1,
            // A longer number is a token rather than a time.
            MIN_UNIQUE_TOKEN..=13 => 13,
            14..=MAX_TOKEN => 18,
            _ => MAX_TOKEN + 1,
        };
        let digits = |start: &str| {
            start.bytes().chain(digest.bytes().map(|byte| b'0' + byte % 10)).collect()
        };
        let mut hash: Vec<u8> = match number(word) {
            None if length < MIN_UNIQUE_TOKEN && word.iter().all(u8::is_ascii_alphabetic) => {
                digest.bytes().map(|byte| b'a' + byte % 26).to_vec()
            }
            None => {
                let start = if is_document(word) { '{' } else { '#' };
                format!("{start}{}", &digest.to_string()[..17]).into_bytes()
            }
            Some(..0) => digits("-9"),
            Some(0) => digits("0."),
            Some(1) => digits("1."),
            Some(2..) => digits("9"),
        };
        hash.resize(length, b'.');
        if is_time(word) {
            hash[10] = b'.';
        }
        hash
    }
}

fn is_document(word: &[u8]) -> bool {
    matches!(word, [b'{' | b'[' | b'<', ..])
}

fn is_ttl(command: Command<'_>, position: usize) -> bool {
    use Verb::*;
    let is_its_place = match (command.verb, position) {
        (SetEx | PSetEx | Expire | PExpire | ExpireAt | PExpireAt, 2) => true,
        (HExpire | HPExpire | HExpireAt | HPExpireAt, 2) => true,
        (ZRemRangeByScore, 3) => true,
        (Set | MSetEx, 4..) | (HSetEx, 3..) => is_any(command.word(position - 1), &TTL_OPTIONS),
        _ => false,
    };
    is_its_place && number(command.word(position)).is_some()
}

/// Whether a word is a name, a count or a TTL.
fn is_syntax(command: Command<'_>, position: usize) -> bool {
    use Verb::*;
    match (command.verb, position) {
        (_, 0)
        | (SwapDb | FlushAll | FlushDb, _)
        | (EvalSha | EvalShaRo | Fcall | FcallRo | Script | MSetEx, 1) => true,
        (verb, 2) if verb.is_script() => true,
        _ => is_ttl(command, position),
    }
}

/// Whether a word is a key although no access names it. Of a script's keys, only the first is: the others may be tokens.
fn is_always_key(command: Command<'_>, position: usize) -> bool {
    match (command.verb, position) {
        (Verb::Watch, 1..) | (Verb::ZRemRangeByScore, 1) => true,
        (verb, 3) if verb.is_script() => command.count(2) > 0,
        _ => false,
    }
}

/// `MIGRATE host port key db timeout [COPY] [REPLACE] [AUTH password | AUTH2 user password] [KEYS key…]`
fn is_migrated_key(command: Command<'_>, position: usize) -> bool {
    let mut option = 6;
    while option < position && !is_any(command.word(option), &["KEYS"]) {
        let is = |name| usize::from(is_any(command.word(option), &[name]));
        option += 1 + is("AUTH") + 2 * is("AUTH2");
    }
    is_any(command.word(0), &["MIGRATE"]) && (position == 3 || option < position)
}
