//! What clients have asked for that a real server has, and the simulated one lacks.
//!
//! A client or a script can hide the error, and then a test would pass without having run its code.

use super::Server;
use super::arguments::is;
use super::command_table::{NotFound, find};
use super::errors;
use super::version::Since;

/// Longer names of commands are cut.
const MAX_NAME: usize = 32;

/// Options of some version of Redis or Valkey that are missing here: the command, the first argument
/// that can be an option, and their names.
const MISSING_OPTIONS: &[(&str, usize, &str)] = &[
    ("DELEX", 2, "IFDEQ IFDNE"),
    ("HSCAN", 3, "NOVALUES"),
    ("SET", 3, "IFEQ IFNE IFDEQ IFDNE"),
    ("XADD", 2, "KEEPREF DELREF ACKED IDMP IDMPAUTO"),
    ("XREAD", 3, "+"),
    ("XREADGROUP", 4, "CLAIM"),
    ("XTRIM", 2, "KEEPREF DELREF ACKED"),
    ("ZINTER", 3, "COUNT"),
    ("ZINTERSTORE", 4, "COUNT"),
    ("ZRANK", 3, "WITHSCORE"),
    ("ZREVRANK", 3, "WITHSCORE"),
    ("ZSCAN", 3, "NOSCORES"),
    ("ZUNION", 3, "COUNT"),
    ("ZUNIONSTORE", 4, "COUNT"),
];

/// A request that got an error only because the server is simulated.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Refusal {
    /// What is missing, for instance `GEOADD`, `XADD with KEEPREF` or `cmsgpack`.
    pub missing: String,
    /// The command with its arguments; empty if a part of Lua is missing.
    pub words: Vec<Vec<u8>>,
    /// The keys of the script that needed it, if one did.
    pub script_keys: Option<Vec<Vec<u8>>>,
}

#[derive(Debug, Default)]
pub(super) struct Unsupported {
    /// For [`Server::take_unsupported`].
    first: Option<String>,
    /// For [`Server::take_refusals`]; `None` before its first call.
    refusals: Option<Vec<Refusal>>,
}

/// How much was noted before a script began.
#[derive(Clone, Copy)]
pub(super) struct Mark {
    had_first: bool,
    refusals: usize,
}

fn owned(words: &[&[u8]]) -> Vec<Vec<u8>> {
    words.iter().map(|word| word.to_vec()).collect()
}

impl Unsupported {
    /// Notes a reply that is no error, but lacks something that a real server would tell.
    pub(super) fn omit(&mut self, missing: &str) {
        self.first.get_or_insert_with(|| missing.to_owned());
    }

    /// Notes that the command `words` gets an error.
    pub(super) fn refuse(&mut self, missing: &str, words: &[&[u8]]) {
        self.omit(missing);
        if let Some(refusals) = &mut self.refusals {
            let missing = missing.to_owned();
            refusals.push(Refusal { missing, words: owned(words), script_keys: None });
        }
    }

    pub(super) fn mark(&self) -> Mark {
        let refusals = self.refusals.as_ref().map_or(0, Vec::len);
        Mark { had_first: self.first.is_some(), refusals }
    }

    /// Attributes everything since `mark` to a script with these keys.
    pub(super) fn blame_script(&mut self, mark: Mark, keys: &[&[u8]]) {
        if let Some(first) = self.first.as_mut().filter(|_| !mark.had_first) {
            first.push_str(" in a script");
        }
        for refusal in self.refusals.iter_mut().flatten().skip(mark.refusals) {
            refusal.script_keys = Some(owned(keys));
        }
    }
}

impl Server {
    /// Returns the first thing since the last call that the server lacked, in words without values.
    /// Every unknown command counts, since a newer server or a module may have it.
    #[doc(hidden)]
    pub fn take_unsupported(&mut self) -> Option<String> {
        self.unsupported.first.take()
    }

    /// Returns the requests since the last call that got an error because the server lacks something.
    /// The first call returns nothing and starts the recording.
    #[doc(hidden)]
    pub fn take_refusals(&mut self) -> Vec<Refusal> {
        self.unsupported.refusals.replace(Vec::new()).unwrap_or_default()
    }

    /// Notes the error of a command, if a real server might have run the command.
    pub(super) fn note_error(&mut self, arguments: &[&[u8]], error: &[u8]) {
        // Errors with another code, such as WRONGTYPE or NOAUTH, never mean that something is missing.
        if error.starts_with(b"ERR ")
            && let Some(missing) = self.missing_part(arguments, error)
        {
            self.unsupported.refuse(&missing, arguments);
        }
    }

    fn missing_part(&self, arguments: &[&[u8]], error: &[u8]) -> Option<String> {
        let name_of = |count: usize| {
            let name = arguments[..count.min(arguments.len())].join(&b' ');
            String::from_utf8_lossy(&name[..name.len().min(MAX_NAME)]).to_ascii_uppercase()
        };
        let whole = match find(arguments, self.version) {
            Err(NotFound::Command) => return Some(name_of(1)),
            // Clients send CLIENT SETINFO when they connect, and ignore its error.
            Err(NotFound::Subcommand { .. }) => {
                return Some(name_of(2)).filter(|name| name != "CLIENT SETINFO");
            }
            Err(NotFound::Arity { of }) => of,
            Ok(command) => command.name,
        };
        let other = match whole {
            "client|tracking" if *error == *errors::ONLY_BCAST => "CLIENT TRACKING without BCAST",
            "client|kill" if *error == *errors::SYNTAX => {
                "CLIENT KILL with a filter other than ID or ADDR"
            }
            _ => {
                let row = MISSING_OPTIONS.iter().find(|(name, ..)| is(whole.as_bytes(), name));
                let (name, first, options) = row?;
                let is_sent = |option| arguments.iter().skip(*first).any(|word| is(word, option));
                let is_missing = |option| option != "IFEQ" || !self.version.has(Since::SET_IFEQ);
                let option = options.split(' ').find(|it| is_sent(it) && is_missing(*it))?;
                return Some(format!("{name} with {option}"));
            }
        };
        Some(other.to_owned())
    }
}
