//! What clients have asked for, and the simulated servers lack.

use std::collections::{BTreeMap, BTreeSet};

use leasehold::testing::server::Refusal;

use crate::report::Refused;

/// The refusals of all servers, by what was missing.
#[derive(Debug, Default)]
pub(crate) struct Refusals(BTreeMap<String, Uses>);

/// Of one missing command.
#[derive(Debug, Default)]
struct Uses {
    count: u64,
    in_script: bool,
    keys: BTreeSet<Vec<u8>>,
}

/// The arguments of a missing command that are likely to be keys.
fn keys_of<'a>(name: &str, words: &'a [Vec<u8>]) -> impl Iterator<Item = &'a Vec<u8>> + use<'a> {
    let (first, count) = match name {
        "FCALL" | "FCALL_RO" | "EVAL_RO" | "EVALSHA_RO" => {
            let count = words.get(2).and_then(|word| str::from_utf8(word).ok()?.parse().ok());
            (3, count.unwrap_or(0))
        }
        // The first argument is a subcommand, as in `CLIENT PAUSE`.
        _ if name.split(' ').nth(1).is_some_and(|word| word != "with") => (1, 0),
        _ => (1, 1),
    };
    words.iter().skip(first).take(count)
}

impl Refusals {
    pub(crate) fn add(&mut self, Refusal { missing, words, script_keys, .. }: Refusal) {
        let keys = Vec::from_iter(keys_of(&missing, &words).cloned());
        let uses = self.0.entry(missing).or_default();
        uses.count += 1;
        uses.in_script |= script_keys.is_some();
        uses.keys.extend(keys.into_iter().chain(script_keys.unwrap_or_default()));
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
        self.0.iter().map(describe).collect()
    }
}
