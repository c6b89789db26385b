//! Sends the library's commands to one server, and keeps track of the keys to remove.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use leasehold::conformance::{
    Capabilities, LeaseCommands, MissingPermission, Target, load_extend_script,
};
use leasehold_protocol::permissions::{Availability, Feature, Needs, RedisCommand};
use leasehold_protocol::{Answer, Command, Extend};
use leasehold_test_servers::now;
use leasehold_test_servers::version;
use leasehold_world::narrate::{said, verb};
use redis::{Value, cmd};

use super::link::{Link, describe, is_forbidden};
use super::{Problem, TTL, TestedServer};
use crate::home_made::PlainCommand;

/// Identifies a lease, and so the value of its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Lease {
    pub(super) client: u8,
    pub(super) generation: u8,
}

pub(super) const HOLDER: Lease = Lease { client: 0, generation: 1 };
pub(super) const RIVAL: Lease = Lease { client: 1, generation: 1 };

impl Lease {
    pub(super) fn commands(self, keys: &[String]) -> Result<LeaseCommands, Problem> {
        let mut token = [0; 12];
        token[..2].copy_from_slice(&[self.client, self.generation]);
        let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
        LeaseCommands::new(&keys, token).ok_or_else(|| Problem::Failed("no key".to_owned()))
    }
}

/// A command that has run at some time between `sent` and `received`.
pub(super) struct Exchange {
    command: Command,
    pub(super) sent: Instant,
    pub(super) received: Instant,
    /// What the reply means to the library; `None` if no Redis server sends it.
    pub(super) answer: Option<Answer>,
    pub(super) reply: Value,
}

impl Exchange {
    pub(super) fn require(&self, expected: Answer) -> Result<(), Problem> {
        if self.answer == Some(expected) {
            return Ok(());
        }
        Err(Problem::Failed(format!(
            "{}: expected {}, the server says {} ({})",
            verb(self.command),
            said(expected),
            self.answer.map_or("something else", said),
            describe(&self.reply)
        )))
    }
}

pub(super) struct Session {
    pub(super) name: String,
    pub(super) may_get: bool,
    pub(super) may_pttl: bool,
    /// How commands are encoded.
    pub(super) capabilities: Capabilities,
    server: Target,
    version: Option<String>,
    /// Two connections, because one address may hide servers that do not share their keys.
    links: [Link; 2],
    prefix: String,
    /// Every key that was handed out, with the leases that may have stored it.
    keys: BTreeMap<String, BTreeSet<Lease>>,
}

impl Session {
    /// Connects, and finds out what the user may do. Stores no key.
    pub(super) fn open(name: &str, server: Target, prefix: String) -> Result<Session, Problem> {
        let mut link = Link::open(&server)?;
        let capabilities = link.greet()?.capabilities;
        if let Some(missing) = MissingPermission::of_lease(capabilities.support, Needs::ORDINARY) {
            return Err(Problem::Failed(missing.explained()));
        }
        let info = redis::from_redis_value(link.ask(cmd("INFO").arg("server"))?).ok();
        let unused = format!("{prefix}unused");
        let mut session = Session {
            name: name.to_owned(),
            may_get: !is_forbidden(&link.ask(cmd("GET").arg(&unused))?),
            may_pttl: !is_forbidden(&link.ask(cmd("PTTL").arg(&unused))?),
            capabilities,
            version: info.as_ref().and_then(version),
            links: [link, Link::open(&server)?],
            server,
            prefix,
            keys: BTreeMap::new(),
        };
        let release = session.run(HOLDER, Command::Release, &[unused], TTL)?;
        if is_forbidden(&release.reply) {
            return Err(Problem::Failed(format!(
                "the user may not release locks on {}* ({}); if it may only use certain keys, pass \
                 their beginning as --prefix",
                session.prefix,
                describe(&release.reply)
            )));
        }
        Ok(session)
    }

    /// Returns the key with this name, which [`finish`](Self::finish) will remove.
    pub(super) fn key(&mut self, name: &str) -> String {
        let key = format!("{}{name}", self.prefix);
        self.keys.entry(key.clone()).or_default();
        key
    }

    /// Returns a key that has not been used yet.
    pub(super) fn new_key(&mut self) -> String {
        self.key(&self.keys.len().to_string())
    }

    /// Sends a command as the library encodes it.
    pub(super) fn run(
        &mut self,
        lease: Lease,
        command: Command,
        keys: &[String],
        ttl: Duration,
    ) -> Result<Exchange, Problem> {
        self.note_use(lease, keys);
        let commands = lease.commands(keys)?;
        let mut bytes = Vec::new();
        let ttl_ms = ttl.as_millis() as u64;
        let count = commands.encode(&mut bytes, command, &self.capabilities, ttl_ms, false);
        let link = &mut self.links[usize::from(lease.client % 2)];
        let sent = now();
        link.queue(&bytes);
        let mut reply = link.reply()?;
        for _ in 1..count {
            // As in the library, the highest answer counts, unless one is not understood.
            reply = std::cmp::max_by_key(reply, link.reply()?, |reply| {
                let answer = commands.answer(command, reply);
                (answer.is_none(), answer)
            });
        }
        let answer = commands.answer(command, &reply);
        Ok(Exchange { command, sent, received: now(), answer, reply })
    }

    /// Sends a command as a home-made lock does, for the first key.
    pub(super) fn run_plain(
        &mut self,
        lease: Lease,
        (command, plain): (Command, PlainCommand),
        keys: &[String],
        ttl: Duration,
    ) -> Result<Exchange, Problem> {
        self.note_use(lease, keys);
        let token = lease.commands(keys)?.value();
        let request = plain.request(&keys[0], &token, ttl.as_millis() as u64);
        let sent = now();
        let reply = self.links[usize::from(lease.client % 2)].ask(&request)?;
        let answer = plain.answer(&reply, &token);
        Ok(Exchange { command, sent, received: now(), answer, reply })
    }

    fn note_use(&mut self, lease: Lease, keys: &[String]) {
        for key in keys {
            if let Some(leases) = self.keys.get_mut(key) {
                leases.insert(lease);
            }
        }
    }

    /// Runs a command such as `GET` on the connection that [`HOLDER`] does not use.
    pub(super) fn read(&mut self, command: &str, key: &str) -> Result<Value, Problem> {
        self.links[1].ask(cmd(command).arg(key))
    }

    /// Loads the script for a way to extend, and returns the capabilities that use it.
    pub(super) fn load_script(&mut self, extend: Extend) -> Result<Capabilities, Problem> {
        if self.capabilities.extend_sha.is_none() {
            return Err(Problem::skipped("the user may not run SCRIPT LOAD and EVALSHA"));
        }
        let mut support = self.capabilities.support;
        if support.way(Feature::RenewWhenFull).is_none() {
            return Err(Problem::skipped("the user may not run the script that renews"));
        }
        let mut bytes = Vec::new();
        load_extend_script(&mut bytes, extend);
        self.links[0].queue(&bytes);
        let reply = self.links[0].reply()?;
        let sha = redis::from_redis_value_ref(&reply)
            .map_err(|_| Problem::Failed(format!("SCRIPT LOAD: {}", describe(&reply))))?;
        support.note(RedisCommand::SetIfEq, Availability::Absent);
        Ok(Capabilities { support, extend_sha: Some(sha) })
    }

    pub(super) fn has_failed(&self) -> bool {
        self.links.iter().any(Link::has_failed)
    }

    /// Removes all keys.
    pub(super) fn finish(&mut self) -> TestedServer {
        let late = self.has_failed().then_some("a command without a reply may still run");
        // The server may have closed the connections while they were idle.
        let removed = self.remove_keys().or_else(|_| {
            let open = || Link::open(&self.server);
            self.links = [open()?, open()?];
            self.remove_keys()
        });
        TestedServer {
            name: self.name.clone(),
            database: self.server.database(),
            version: self.version.clone(),
            cleanup_error: removed.err().map(|why| why.to_string()).or(late.map(str::to_owned)),
        }
    }

    fn remove_keys(&mut self) -> Result<(), Problem> {
        let names: Vec<&String> = self.keys.keys().collect();
        if names.is_empty() || matches!(self.links[0].ask(cmd("DEL").arg(names))?, Value::Int(_)) {
            return Ok(());
        }
        // On newer servers, a user of locks needs no DEL. Real clients release their own keys.
        for (key, leases) in self.keys.clone() {
            for lease in leases {
                let release = self.run(lease, Command::Release, std::slice::from_ref(&key), TTL)?;
                if !matches!(release.answer, Some(Answer::Missing | Answer::Foreign)) {
                    release.require(Answer::Done)?;
                }
            }
        }
        Ok(())
    }
}
