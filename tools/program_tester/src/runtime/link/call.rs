//! Describes a request to Redis for schedules.

#[cfg(test)]
mod tests;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;

use leasehold_history::words::key_name;

use super::subjects::MAX_KEYS;
use super::{Link, Subjects};
use crate::guesses::template::mask;
use crate::log::{Access, Call, Events, KeyUse, Operation, REDIS, Request, SUBSCRIPTIONS};
use crate::runtime::node::Verb;
use crate::runtime::request::{Received, has_option, script_keys, signature, upper};
use crate::{ProgramKind, Role};

/// The commands that neither read nor write a key. Any other command counts as a request on data, even one that the
/// server does not know.
const WITHOUT_DATA: &str = "ACL ASKING AUTH CLIENT CLUSTER COMMAND CONFIG ECHO FUNCTION HELLO INFO LASTSAVE LATENCY \
    MODULE MONITOR PING PSUBSCRIBE PUNSUBSCRIBE QUIT READONLY READWRITE RESET ROLE SCRIPT SELECT SENTINEL SLOWLOG \
    SSUBSCRIBE SUBSCRIBE SUNSUBSCRIBE TIME UNSUBSCRIBE UNWATCH WAIT WAITAOF";
/// Stands for all channels among the keys.
const CHANNELS: &str = "(channels)";

impl Link {
    /// `None` for a request that concerns no data, such as `AUTH` or `PING`, or that is only queued for `EXEC`.
    pub(super) async fn call(
        &self,
        received: &Received,
        subjects: &Subjects,
    ) -> io::Result<Option<Call>> {
        // A schedule must know of any request that blocks, even of a `WAIT`.
        let is_ignored = |name: String| is_without_data(&name) && !self.verb(&name).blocks;
        if received.commands.iter().map(|words| upper(&words[0])).all(is_ignored) {
            return Ok(self.subscription_of_waiter(received));
        }
        let (mut uses, mut blocks) = (Vec::new(), false);
        for words in &received.commands {
            let name = upper(&words[0]);
            let verb = self.verb(&name);
            let is_poll = name.starts_with("XREAD") && !has_option(words, "BLOCK");
            blocks |= verb.blocks && !is_poll && received.verb != "EXEC";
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
        let first = subjects.requests.first();
        let key =
            first.map_or(String::new(), |request| format!(" {:.200}", mask(&request.key, '*')));
        Ok(Some(Call {
            server: REDIS.to_owned(),
            label: format!("{:.200}{key}", received.signature),
            role: subjects.requests.iter().find_map(Request::role),
            uses,
            access: self.data_access(received, subjects).await?,
            connection: self.id,
            blocks,
            ..Call::default()
        }))
    }

    /// A job that subscribes after a denial may miss the message of a release that comes in between. So the subscription
    /// counts as a read of the lock's key. A server or a service may subscribe at any time, and for other reasons.
    fn subscription_of_waiter(&self, received: &Received) -> Option<Call> {
        SUBSCRIPTIONS.contains(&&*received.verb).then_some(())?;
        let profile = self.proxy.profile.borrow();
        profile.as_ref().filter(|it| it.harness.kind == ProgramKind::Job)?;
        let run = self.proxy.driver.run.borrow();
        let own = run.log.of_copy(run.number_of(self.proxy.id));
        let mut attempts =
            own.requests().filter(|(_, it)| it.position == 0 && it.role() == Some(Role::Acquire));
        let (_, denied) = attempts.next_back().filter(|(_, it)| it.is_denied())?;
        Some(Call {
            server: REDIS.to_owned(),
            label: received.verb.to_string(),
            access: Access::to(mask(&denied.key, '*'), false),
            connection: self.id,
            ..Call::default()
        })
    }

    fn verb(&self, name: &str) -> Verb {
        self.proxy.seen.borrow().verbs.get(name).copied().unwrap_or_default()
    }

    async fn data_access(&self, received: &Received, subjects: &Subjects) -> io::Result<Access> {
        let mut access = Access { is_known: !received.may_be_misread, ..Access::nothing() };
        let requests = subjects.names.iter().zip(&subjects.requests);
        let locks = Vec::from_iter(requests.filter_map(|(name, it)| it.part.and(Some(name))));
        for words in &received.commands {
            let command = upper(&words[0]);
            let keys = if let Some(keys) = script_keys(words) {
                // Scripts compute further keys, as those that invalidate a cache do. Only a lock's scripts are trusted.
                access.is_known &= words.iter().any(|word| locks.contains(&word));
                keys.iter().map(|key| (key.clone(), true)).collect()
            } else if ["PUBLISH", "SPUBLISH"].contains(&&*command) {
                access.add(CHANNELS, true);
                continue;
            } else if is_without_data(&command) {
                // The later keys of this transaction are in another database.
                access.is_known &= command != "SELECT";
                continue;
            } else {
                let verb = self.verb(&command);
                let keys = self.keys(verb, words).await?;
                access.is_known &=
                    !keys.is_empty() && !verb.is_of_module && !reaches_other_keys(&command, words);
                keys
            };
            access.is_known &= keys.len() <= MAX_KEYS;
            for (key, is_write) in keys.iter().take(MAX_KEYS) {
                let key = key_name(&String::from_utf8_lossy(key), received.database);
                access.add(&mask(&key, '*'), *is_write);
            }
        }
        // After `WATCH`, a transaction also depends on keys that it does not name.
        let is_watched = received.verb == "EXEC" && received.is_conditional;
        access.is_known &= !is_watched || !locks.is_empty();
        Ok(access)
    }

    /// The keys that a command names, and whether it may write each.
    async fn keys(&self, verb: Verb, words: &[Vec<u8>]) -> io::Result<Vec<(Vec<u8>, bool)>> {
        if verb.has_fixed_keys() {
            return Ok(verb.all_keys(words).map(|key| (key.clone(), verb.is_write)).collect());
        }
        self.proxy.nodes[self.node].admin.lock().await.keys(verb, words).await
    }
}

fn is_without_data(command: &str) -> bool {
    WITHOUT_DATA.split(' ').any(|known| known == command)
}

/// Whether a command uses keys that the server does not list: those that match a pattern, or those of another database.
fn reaches_other_keys(command: &str, words: &[Vec<u8>]) -> bool {
    match command {
        "SORT" | "SORT_RO" => has_option(words, "BY") || has_option(words, "GET"),
        "COPY" => has_option(words, "DB"),
        "MOVE" | "MIGRATE" => true,
        _ => false,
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
