//! Turns a trace into commands for one server, with a key for each node of the trace.
//!
//! The server's clock cannot be set. So where time passes in the trace, the TTL is shortened.

use leasehold_protocol::{Answer, Command};
use leasehold_world::{
    Executed, ReplayError, Step, Trace, Transition, Value, Visitor, World, WorldTime, visit,
};

use super::sequence::{Call, Sequence};
use super::session::Lease;
use crate::home_made::PlainCommand;
use crate::replay::breaks_a_script;

/// The commands of a trace, or why it cannot be replayed on a server that others use.
pub(super) fn sequence(trace: &Trace) -> Result<Result<Sequence, &'static str>, ReplayError> {
    visit(&trace.scope, &trace.unit, Translation(trace))?
}

struct Translation<'a>(&'a Trace);

impl Visitor for Translation<'_> {
    type Output = Result<Result<Sequence, &'static str>, ReplayError>;

    fn visit<I: WorldTime, const N: usize, const C: usize>(
        self,
        world: World<I, N, C>,
    ) -> Self::Output {
        let scope = &self.0.scope;
        if breaks_a_script(scope) {
            return Ok(Err("assumes a defect in a script of the library"));
        }
        if scope.settings().replicas > 0 {
            return Ok(Err("needs control of replication"));
        }
        if scope.tasks().calls.sets_ttl_separately {
            return Ok(Err("stores a key without a TTL, which could stay for ever"));
        }
        let mut calls = Vec::new();
        let mut has_aged = [false; N];
        for transition in world.replay(self.0) {
            let Transition { number, step, effects, before, after, .. } = transition?;
            if let Some(why) = obstacle(&step, effects.executed.as_ref()) {
                return Ok(Err(why));
            }
            let mut add = |call: Call, node: usize| calls.push((number, call.on(node..node + 1)));
            if let Some(Executed { node, command, value, answer, .. }) = effects.executed {
                let plain = PlainCommand::of(scope, command, effects.half);
                // A renewal that does not compare leaves the key with its holder.
                let holder = after.nodes[usize::from(node)].key;
                let renews_any = plain.is_some() && command == Command::Extend && !holder.is_none();
                let lease = lease(if renews_any { holder } else { value });
                add(Call { plain, ..Call::new(lease, command, answer) }, node.into());
                has_aged[usize::from(node)] &= answer != Answer::Done;
            }
            if matches!(step, Step::Advance { .. }) {
                for node in (0..N).filter(|&node| !before.nodes[node].key.is_none()) {
                    let holder = lease(before.nodes[node].key);
                    if after.nodes[node].key.is_none() {
                        add(Call::expire(holder), node);
                    } else if !std::mem::replace(&mut has_aged[node], true) {
                        add(Call::age(holder), node);
                    }
                }
            }
        }
        if calls.is_empty() {
            return Ok(Err("no command reaches a server"));
        }
        Ok(Ok(Sequence { extend: scope.config.extend(), calls }))
    }
}

fn obstacle<I, const N: usize, const C: usize>(
    step: &Step<I, N, C>,
    executed: Option<&Executed>,
) -> Option<&'static str> {
    if matches!(
        step,
        Step::Crash { .. }
            | Step::Restart(_)
            | Step::FailOver(_)
            | Step::Promote(_)
            | Step::Follow { .. }
    ) {
        Some("needs a crash of the server")
    } else if matches!(step, Step::LoseScripts(_)) {
        Some("needs SCRIPT FLUSH")
    } else if matches!(step, Step::MeetRival { .. }) {
        Some("has an abstract rival")
    } else if executed?.command == Command::Kill {
        Some("needs CLIENT KILL, which behind a proxy could hit another client")
    } else if executed?.answer == Answer::Refused {
        Some("needs a server that refuses a command")
    } else {
        None
    }
}

fn lease(value: Value) -> Lease {
    Lease { client: value.client(), generation: value.generation() }
}
