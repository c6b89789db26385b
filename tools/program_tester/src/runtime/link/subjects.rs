//! Which keys a request concerns, and whether one of them may be a lock.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;

use leasehold_history::words::key_name;
use leasehold_test_servers::proxy::pairing::Kind;

use super::{Link, Subjects};
use crate::log::Request;
use crate::runtime::node::Verb;
use crate::runtime::request::{Received, script_keys, upper};

/// Further keys of a request are not recorded.
pub(super) const MAX_KEYS: usize = 64;

/// What the commands of a request do, by the server's description of them.
#[derive(Default)]
pub(super) struct Access {
    keys: Vec<Vec<u8>>,
    is_write: bool,
    pub(super) blocks: bool,
}

impl Link {
    pub(super) async fn access(&self, received: &Received) -> io::Result<Access> {
        let mut access = Access::default();
        // These have no keys. `SCRIPT KILL` must pass while the server is too busy to say so.
        if received.kind != Kind::Plain || matches!(&*received.verb, "SCRIPT" | "FUNCTION") {
            return Ok(access);
        }
        for words in &received.commands {
            let verb = self.describe(upper(&words[0])).await?;
            let of_script = script_keys(words);
            access.is_write |= verb.is_write || of_script.is_some();
            access.blocks |= verb.blocks && received.verb != "EXEC";
            for key in of_script.unwrap_or_default().iter().chain(verb.keys(words)) {
                if access.keys.len() < MAX_KEYS && !access.keys.contains(key) {
                    access.keys.push(key.clone());
                }
            }
        }
        Ok(access)
    }

    async fn describe(&self, name: String) -> io::Result<Verb> {
        if let Some(verb) = self.proxy.seen.borrow().verbs.get(&name) {
            return Ok(*verb);
        }
        let verb = self.proxy.nodes[self.node].admin.lock().await.describe(&name).await?;
        self.proxy.seen.borrow_mut().verbs.insert(name, verb);
        Ok(verb)
    }

    pub(super) fn subjects(&self, received: &Received, access: Access) -> Subjects {
        let Access { mut keys, is_write, blocks } = access;
        let seen = &mut *self.proxy.seen.borrow_mut();
        let key_of = |name: &[u8]| key_name(&String::from_utf8_lossy(name), received.database);
        if is_write && !blocks && keys.is_empty() {
            // Some scripts get their key as an ordinary argument.
            let known = received.arguments().find(|word| seen.tokens.has_key(&key_of(word)));
            keys.extend(known.map(<[u8]>::to_vec));
        }
        // It takes reading a whole script, which a request on other keys is spared in a play.
        let mut hint = None;
        let mut requests = Vec::with_capacity(keys.len());
        for (position, name) in keys.iter().enumerate() {
            let mut request = Request {
                node: self.node,
                key: key_of(name),
                database: received.database,
                position,
                signature: received.signature.clone(),
                is_write,
                is_conditional: received.is_conditional,
                needs_cache: received.needs_cache(),
                arrived: received.arrived,
                ..Request::default()
            };
            let profile = self.proxy.profile.borrow();
            let profile = profile.as_ref();
            let known = seen.locks.get(&request.key).copied();
            let lock =
                known.or_else(|| profile?.lock_acquired_by(&request.key, &request.signature));
            if profile.is_none() || lock.is_some() {
                request.hint = *hint.get_or_insert_with(|| received.hint(&seen.scripts));
            }
            if let Some((profile, lock)) = profile.zip(lock) {
                seen.locks.insert(request.key.clone(), lock);
                request.arguments =
                    BuildHasherDefault::<DefaultHasher>::default().hash_one(&received.commands);
                request.token = seen.tokens.presented(&request.key, received.arguments(), &[]);
                request.part =
                    Some((lock, self.proxy.copy().ledger.role(&profile.locks[lock], &request)));
            }
            requests.push(request);
        }
        Subjects { names: keys, requests, call: None }
    }

    /// A play knows its locks. If a request has one, its other keys are dropped. Until then, any key may be a lock once a
    /// conditional request has named it.
    pub(super) fn needs_probes(&self, received: &Received, subjects: &mut Subjects) -> bool {
        if self.proxy.profile.borrow().is_some() {
            let has_lock = subjects.requests.iter().any(|request| request.part.is_some());
            if has_lock {
                let (names, requests) =
                    (std::mem::take(&mut subjects.names), std::mem::take(&mut subjects.requests));
                let locks =
                    names.into_iter().zip(requests).filter(|(_, request)| request.part.is_some());
                (subjects.names, subjects.requests) = locks.unzip();
            }
            return has_lock;
        }
        let mut requests = subjects.requests.iter();
        let tokens = &mut self.proxy.seen.borrow_mut().tokens;
        // The history needs the reply to the `GET` between `WATCH` and `EXEC`.
        if received.is_conditional || received.verb == "WATCH" {
            requests.clone().for_each(|request| tokens.follow(&request.key));
        }
        requests.any(|request| tokens.is_followed(&request.key))
    }
}
