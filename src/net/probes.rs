//! Finds out which of the commands for leases a server has, and which of them the user may run.
//!
//! No probe can change data. A command that compares gets a value that no key has, and any other gets a key
//! that does not exist.
//!
//! A user with all permissions needs one round trip, or two with Valkey. Other probes follow only if the
//! first replies call for them, because each that the user may not run leaves an entry in `ACL LOG`.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "few commands and replies need a case of their own"
)]

use std::collections::VecDeque;

use redis::{Cmd, ToRedisArgs, Value};

use crate::connect_error::NodeError;
use crate::net::capabilities::MissingPermission;
use crate::net::resp;
use crate::prefix::Prefix;
use crate::protocol::permissions::{
    Availability, CommandSet, Feature, Lack, Needs, RedisCommand, Support,
};
use crate::protocol::scripts;

/// A value that no lease stores.
const NO_TOKEN: &str = "leasehold-probe";

/// The commands that the scripts of leases call, each with harmless arguments to follow its key.
pub fn commands_of_scripts() -> impl Iterator<Item = (RedisCommand, &'static [&'static str])> {
    let needs =
        [Feature::Adopt, Feature::Renew, Feature::Release].map(|it| it.portable_way().needs);
    let needs = needs.into_iter().fold(CommandSet::default(), CommandSet::or);
    needs.without(CommandSet::of(&[RedisCommand::Eval])).iter().map(|command| {
        let arguments: &[&str] = match command {
            RedisCommand::Set => &[NO_TOKEN, "XX"],
            // With a valid TTL, whoever reads a log of the server could take the probes for a lock.
            RedisCommand::Pexpire => &["never"],
            _ => &[],
        };
        (command, arguments)
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Probe {
    /// `EVAL` of [`scripts::PROBE`], without a key.
    Script,
    /// `EVAL` of the extend script, for servers that run no script without a key.
    ScriptWithKey,
    /// The command itself.
    Direct(RedisCommand),
}

/// The probes of one connection, from the first request to the last reply.
#[derive(Debug)]
pub(crate) struct Probes {
    prefix: Prefix,
    unsent: Vec<Cmd>,
    /// Oldest first, including the unsent ones.
    unanswered: VecDeque<Probe>,
    support: Support,
    /// Whether the script has told which of its commands the user may run.
    has_script_answered: bool,
    /// Whether the server has accepted `DELIFEQ` for the key of the probes.
    has_delifeq_run: bool,
    /// The error replies of the commands that cannot be used.
    refusals: Vec<(RedisCommand, String)>,
}

impl Probes {
    pub(crate) fn start(prefix: &Prefix) -> Probes {
        let mut probes = Probes {
            prefix: prefix.clone(),
            unsent: Vec::new(),
            unanswered: VecDeque::new(),
            support: Support::default(),
            has_script_answered: false,
            has_delifeq_run: false,
            refusals: Vec::new(),
        };
        let call = |(command, arguments): (RedisCommand, &[&str])| {
            [&[command.name()], arguments].concat().join(" ")
        };
        let calls: Vec<String> = commands_of_scripts().map(call).collect();
        let key = prefix.probe_key();
        probes.send(Probe::Script, (scripts::PROBE, 0, &key, prefix.unused_key(), calls));
        probes.send(Probe::Direct(RedisCommand::DelIfEq), (&key, NO_TOKEN));
        probes.send(Probe::Direct(RedisCommand::DelEx), (&key, "IFEQ", NO_TOKEN));
        probes
    }

    fn send(&mut self, probe: Probe, arguments: impl ToRedisArgs) {
        let mut request = redis::cmd(probe.command().name());
        request.arg(arguments);
        self.unsent.push(request);
        self.unanswered.push_back(probe);
    }

    /// The requests that the caller must send now. Each gets one reply.
    pub(crate) fn take_unsent(&mut self) -> Vec<Cmd> {
        std::mem::take(&mut self.unsent)
    }

    /// The result, after the last reply.
    pub(crate) fn support(&self) -> Option<Support> {
        self.unanswered.is_empty().then_some(self.support)
    }

    /// Handles the reply to the oldest request.
    pub(crate) fn handle_reply(&mut self, reply: &Value) {
        let Some(probe) = self.unanswered.pop_front() else { return };
        let (command, availability) = (probe.command(), availability(probe.command(), reply));
        match (probe, reply) {
            (Probe::Script, _) if availability == Availability::Absent => {
                let key = self.prefix.probe_key();
                return self.send(Probe::ScriptWithKey, (scripts::EXTEND, 1, key, NO_TOKEN, 1));
            }
            (Probe::Script, Value::Array(errors)) => {
                self.has_script_answered = true;
                for ((command, _), error) in commands_of_scripts().zip(errors) {
                    self.support.note(command, availability_in_script(&resp::text(error)));
                }
            }
            (Probe::Direct(RedisCommand::DelIfEq), Value::Int(_)) => self.has_delifeq_run = true,
            // A server that answers `OK` has ignored the condition.
            (Probe::Direct(RedisCommand::SetIfEq), Value::Okay) => {
                return self.support.note(command, Availability::Absent);
            }
            _ => {}
        }
        self.support.note(command, availability);
        if availability != Availability::Permitted {
            self.refusals.push((command, resp::text_without_arguments(reply)));
        }
        if command == RedisCommand::DelEx {
            self.follow_up();
        }
    }

    /// Sends the probes that settle what the first replies leave open.
    fn follow_up(&mut self) {
        let (key, unused) = (self.prefix.probe_key(), self.prefix.unused_key());
        if self.support.is_valkey() {
            self.support.note(RedisCommand::SetIfEq, Availability::Permitted);
        }
        // Not even the probe of `SET IFEQ` goes to a server that would get no such renewal.
        // If the key is forbidden or in another shard, the probe would show nothing, so the first renewal tries it.
        if self.support.command(Feature::Renew) == RedisCommand::SetIfEq && self.has_delifeq_run {
            let arguments = (key, NO_TOKEN, "IFEQ", NO_TOKEN, "PX", 1, "GET");
            self.send(Probe::Direct(RedisCommand::SetIfEq), arguments);
        }
        if !self.has_script_answered {
            for (command, arguments) in commands_of_scripts() {
                self.send(Probe::Direct(command), (&unused, arguments));
            }
        }
        if !self.has_script_answered || self.support.way(Feature::AcquireSeveral).is_none() {
            self.send(Probe::Direct(RedisCommand::Msetex), (1, unused, NO_TOKEN, "XX"));
        }
    }

    /// Why a client must not connect: it can run neither a script nor a command that releases a lock.
    pub(crate) fn refusal(&self) -> Option<NodeError> {
        let mut ways = Feature::Release.ways().iter();
        if ways.any(|way| self.support.can_run(way.sends)) {
            return None;
        }
        let missing = MissingPermission::of_lease(self.support, Needs::ORDINARY)?;
        let (Lack::Forbidden(commands) | Lack::Absent(commands)) = missing.lack;
        let is_about_delifeq = commands.contains(RedisCommand::DelIfEq);
        let command = if is_about_delifeq { RedisCommand::DelIfEq } else { RedisCommand::Eval };
        let (_, reply) = self.refusals.iter().find(|(refused, _)| *refused == command)?;
        let reply = match missing.lack {
            Lack::Forbidden(rules) => format!("{reply} (locks need {rules})"),
            Lack::Absent(_) => reply.clone(),
        };
        Some(NodeError::Refused { command: command.name(), reply })
    }
}

impl Probe {
    fn command(self) -> RedisCommand {
        match self {
            Probe::Script | Probe::ScriptWithKey => RedisCommand::Eval,
            Probe::Direct(command) => command,
        }
    }
}

/// What the reply to a command says about it. Servers check permissions before their own state, so any other
/// error, such as `OOM` or `MOVED`, shows that the user may run the command.
fn availability(command: RedisCommand, reply: &Value) -> Availability {
    let Value::ServerError(error) = reply else { return Availability::Permitted };
    let text = resp::text(reply);
    let is_absent = if commands_of_scripts().any(|(basic, _)| basic == command) {
        text.contains("unknown command")
    } else {
        // Managed servers say in their own words that they lack a command. The extend script also fails with
        // `ERR` if it may not call `GET`, but then `EVAL` has run.
        let has_script_run = availability_in_script(&text) != Availability::Permitted;
        error.code() == "ERR" && !has_script_run && !resp::is_other_type(error)
    };
    if error.code() == "NOPERM" && !resp::is_about_key(reply) {
        Availability::Forbidden
    } else if is_absent {
        Availability::Absent
    } else {
        Availability::Permitted
    }
}

/// What the error of a command inside a script says about that command. Only its text can tell, because
/// such errors have the code `ERR` or none.
fn availability_in_script(error: &str) -> Availability {
    if error.contains("can't run this command") || error.contains("no permissions to run") {
        Availability::Forbidden
    } else if error.contains("command called from") {
        Availability::Absent
    } else {
        Availability::Permitted
    }
}
