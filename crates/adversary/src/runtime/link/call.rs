//! Describes a request to Redis for schedules.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use leasehold_history::words::key_name;

use super::subjects::MAX_KEYS;
use super::{Link, Subjects};
use crate::guesses::template::mask;
use crate::log::{Access, Answer, Call, KeyUse, Operation, REDIS, Request};
use crate::runtime::request::{Received, script_keys, signature, upper};

/// Commands that concern data, although they name no key and do not count as writes.
const KEYLESS: [&str; 4] = ["PUBLISH", "SPUBLISH", "KEYS", "SCAN"];
/// Stands for all channels among the keys.
const CHANNELS: &str = "(channels)";

impl Link {
    /// `None` for a request that concerns no data, such as `AUTH` or `PING`, or that is only queued for `EXEC`.
    pub(super) fn call(
        &self,
        received: &Received,
        subjects: &Subjects,
        is_write: bool,
    ) -> Option<Call> {
        let first = subjects.requests.first();
        if first.is_none() && !is_write && !KEYLESS.contains(&&*received.signature) {
            return None;
        }
        let (mut uses, mut blocks) = (Vec::new(), false);
        for words in &received.commands {
            let name = upper(&words[0]);
            let verb = self.proxy.seen.borrow().verbs.get(&name).copied().unwrap_or_default();
            blocks |= verb.blocks;
            let of_script = script_keys(words);
            let is_write = verb.is_write || of_script.is_some();
            let Some(operation) =
                Operation::of(&signature(words), is_write, received.is_conditional)
            else {
                continue;
            };
            for bytes in of_script
                .unwrap_or_default()
                .iter()
                .chain(verb.keys(words))
                .filter(|key| subjects.names.contains(key))
            {
                let key = key_name(&String::from_utf8_lossy(bytes), received.database);
                self.proxy
                    .driver
                    .keys
                    .borrow_mut()
                    .entry(key.clone())
                    .or_insert_with(|| (received.database, bytes.clone()));
                uses.push(KeyUse { key, fields: fields(&name, words), operation });
            }
        }
        let key =
            first.map_or(String::new(), |request| format!(" {:.200}", mask(&request.key, '*')));
        Some(Call {
            server: REDIS.to_owned(),
            label: format!("{:.200}{key}", received.signature),
            role: subjects.requests.iter().find_map(Request::role),
            uses,
            access: self.data_access(received, subjects),
            connection: self.id,
            blocks,
            answer: Answer::Given,
        })
    }

    fn data_access(&self, received: &Received, subjects: &Subjects) -> Access {
        let mut access = Access::nothing();
        let name =
            |bytes: &[u8]| mask(&key_name(&String::from_utf8_lossy(bytes), received.database), '*');
        let is_on_lock = subjects.requests.iter().any(|request| request.part.is_some());
        for words in &received.commands {
            let command = upper(&words[0]);
            let verb = self.proxy.seen.borrow().verbs.get(&command).copied().unwrap_or_default();
            if let Some(keys) = script_keys(words) {
                // Scripts compute further keys, as those that invalidate a cache do.
                access.is_known &= is_on_lock;
                keys.iter().take(MAX_KEYS).for_each(|key| access.add(&name(key), true));
            } else if command.ends_with("PUBLISH") {
                access.add(CHANNELS, true);
            } else {
                let count = verb.all_keys(words).count();
                let has_keys = count > 0 || ["MULTI", "EXEC"].contains(&&*command);
                access.is_known &= has_keys && count <= MAX_KEYS && !verb.has_more_keys;
                let keys = verb.all_keys(words).take(MAX_KEYS);
                keys.for_each(|key| access.add(&name(key), verb.is_write));
            }
        }
        // After `WATCH`, it also depends on keys that it does not name.
        access.is_known &= is_on_lock || !(received.verb == "EXEC" && received.is_conditional);
        access
    }
}

fn fields(verb: &str, words: &[Vec<u8>]) -> Vec<u64> {
    let step = match verb {
        "HGET" | "HMGET" | "HEXISTS" | "HSTRLEN" | "HDEL" => 1,
        "HSET" | "HMSET" | "HSETNX" | "HINCRBY" | "HINCRBYFLOAT" => 2,
        _ => return Vec::new(),
    };
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    words.iter().skip(2).step_by(step).map(|field| hasher.hash_one(field)).collect()
}
