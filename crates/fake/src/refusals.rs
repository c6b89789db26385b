//! What clients have asked for, and the simulated servers lack.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::report::Refused;

/// Longer names of commands are cut.
const MAX_NAME: usize = 32;
/// In the errors that a real server would not send.
const SIMULATED: &str = "this simulated server";
/// What Redis offers to scripts, and the interpreter here does not.
const LUA_LIBRARIES: [&str; 5] = ["bit", "cjson", "cmsgpack", "os", "struct"];
const LUA_FUNCTIONS: [&str; 3] = ["acl_check_cmd", "set_repl", "setresp"];

/// Shared by all servers and their interpreters, because a script can hide an error from its client.
#[derive(Clone, Debug, Default)]
pub(crate) struct Refusals(Arc<Mutex<BTreeMap<String, Uses>>>);

/// Of one missing command.
#[derive(Debug, Default)]
struct Uses {
    count: u64,
    in_script: bool,
    keys: BTreeSet<Vec<u8>>,
}

fn contains(text: &[u8], part: &str) -> bool {
    text.windows(part.len()).any(|window| window == part.as_bytes())
}

fn name_of(words: &[&[u8]]) -> String {
    let name = words.join(&b' ');
    String::from_utf8_lossy(&name[..name.len().min(MAX_NAME)]).to_ascii_uppercase()
}

/// The arguments of a missing command that are likely to be keys.
fn keys_of<'a>(name: &str, words: &'a [&'a [u8]]) -> impl Iterator<Item = &'a [u8]> {
    let (first, count) = match name {
        "FCALL" | "FCALL_RO" | "EVAL_RO" | "EVALSHA_RO" => {
            let count = words.get(2).and_then(|word| str::from_utf8(word).ok()?.parse().ok());
            (3, count.unwrap_or(0))
        }
        "RENAME" | "RENAMENX" | "COPY" => (1, 2),
        _ => (1, 1),
    };
    words.iter().copied().skip(first).take(count)
}

impl Refusals {
    fn uses(&self) -> MutexGuard<'_, BTreeMap<String, Uses>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, name: String, keys: &[&[u8]], in_script: bool) {
        let mut all = self.uses();
        let uses = all.entry(name).or_default();
        uses.count += 1;
        uses.in_script |= in_script;
        uses.keys.extend(keys.iter().map(|key| key.to_vec()));
    }

    /// A server has sent `reply`, in RESP, to the command of a client.
    pub(crate) fn note_reply(&self, words: &[&[u8]], reply: &[u8]) {
        let Some(error) = reply.strip_prefix(b"-ERR ") else { return };
        let name = name_of(&words[..words.len().min(1)]);
        if matches!(name.as_str(), "EVAL" | "EVALSHA") {
            // The interpreter has noted what was missing.
        } else if error.starts_with(b"unknown command") {
            let keys: Vec<&[u8]> = keys_of(&name, words).collect();
            self.add(name, &keys, false);
        } else if error.starts_with(b"unknown subcommand") {
            self.add(name_of(&words[..words.len().min(2)]), &[], false);
        } else if name == "CLIENT" && error.starts_with(SIMULATED.as_bytes()) {
            self.add("CLIENT TRACKING without BCAST".to_owned(), &[], false);
        }
    }

    /// The call of a script with these `keys` has failed.
    pub(crate) fn note_call(&self, keys: &[&[u8]], words: &[&[u8]], error: &[u8]) {
        if contains(error, SIMULATED) {
            let name = name_of(&words[..words.len().min(1)]);
            let keys: Vec<&[u8]> = keys_of(&name, words).chain(keys.iter().copied()).collect();
            self.add(name, &keys, true);
        }
    }

    /// An error has ended a script with these `keys`.
    pub(crate) fn note_script_error(&self, keys: &[&[u8]], error: &[u8]) {
        for name in LUA_LIBRARIES {
            if contains(error, &format!("nonexistent global variable '{name}'")) {
                self.add(name.to_owned(), keys, true);
            }
        }
        for name in LUA_FUNCTIONS {
            if contains(error, &format!("attempt to call field '{name}'")) {
                self.add(format!("redis.{name}"), keys, true);
            }
        }
    }

    pub(crate) fn report(&self, is_lock: impl Fn(&[u8]) -> bool) -> Vec<Refused> {
        let describe = |(command, uses): (&String, &Uses)| {
            let lock = uses.keys.iter().find(|key| is_lock(key));
            Refused {
                command: command.clone(),
                count: uses.count,
                in_script: uses.in_script,
                lock: lock.map(|key| String::from_utf8_lossy(key).into_owned()),
            }
        };
        self.uses().iter().map(describe).collect()
    }
}
