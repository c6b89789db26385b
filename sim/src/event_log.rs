//! Records what happens in a trace, step by step. Unlike the world, its types don't depend on the
//! number of nodes and clients.

use leasehold_protocol::{Answer, Command, NodeSet};
use leasehold_world::{Effects, Executed, Observer, Report, Scope, Step, Value, World, WorldTime};

/// An event that can be part of an explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LogEvent {
    /// A client acquires or extends a lease.
    LeaseHeld(Value),
    /// The validity of a client's lease ends.
    ValidityEnded(Value),
    /// A renewal fails, and the lease is still held.
    RenewalFailed(Value),
    /// A client accepts the request to stop a lease.
    StopAccepted(Value),
    /// A client sends a renewal.
    RenewalSent {
        value: Value,
        nodes: NodeSet,
    },
    /// A client library resends a command by itself.
    CommandResent {
        client: u8,
        node: u8,
    },
    /// A node executes a command.
    CommandExecuted {
        executed: Executed,
        /// The value that the node stored before.
        before: Value,
    },
    /// A client receives an answer.
    AnswerReceived {
        client: u8,
        node: u8,
        command: Command,
        answer: Answer,
    },
    /// A node's key expires.
    KeyExpired {
        node: u8,
        /// The value that it stored.
        value: Value,
    },
    /// A node crashes.
    NodeCrashed {
        node: u8,
        /// Whether it keeps its data.
        keeps: bool,
        /// The value that it stored.
        value: Value,
    },
    /// A connection fails.
    ConnectionFailed {
        client: u8,
        node: u8,
    },
    ClientPaused(u8),
    ClientResumed(u8),
    /// The renewal task of a client is paused between two steps.
    RenewerPaused(u8),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogEntry {
    /// Counted from 1.
    pub(crate) step: usize,
    pub(crate) event: LogEvent,
}

/// The events of a trace.
#[derive(Clone, Debug, Default)]
pub(crate) struct EventLog {
    entries: Vec<LogEntry>,
    /// The readings of all node clocks and all client clocks after each step.
    clocks: Vec<(Vec<i64>, Vec<i64>)>,
    keys: Vec<Value>,
    believed: Vec<bool>,
}

impl Observer for EventLog {
    fn after<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    ) {
        self.keys.resize(scope.config.nodes().into(), Value::NONE);
        self.believed.resize(scope.clients(), false);
        let lease = |client: u8| world.clients[usize::from(client)].value(client);
        let mut found = Vec::new();
        let mut actor = None;
        match *step {
            Step::Stop(c) | Step::HandOver(c) => {
                found.push(LogEvent::StopAccepted(lease(c)));
                actor = Some(c);
            }
            Step::Start(c) | Step::Adopt(c) | Step::Tick(c) | Step::Task(c, _) => actor = Some(c),
            Step::Stall(c) => found.push(LogEvent::RenewerPaused(c)),
            Step::Pause(c) => found.push(LogEvent::ClientPaused(c)),
            Step::Resume(c) => found.push(LogEvent::ClientResumed(c)),
            Step::Reply { client, node, .. } => {
                let heard = effects.heard;
                found.extend(heard.map(|(command, answer)| LogEvent::AnswerReceived {
                    client,
                    node,
                    command,
                    answer,
                }));
                actor = Some(client);
            }
            Step::Reset { client, node } | Step::Follow { client, node } => {
                found.push(LogEvent::ConnectionFailed { client, node });
                actor = Some(client);
            }
            Step::Connect { client, .. } => actor = Some(client),
            Step::Crash { node, keeps } => {
                let value = self.keys[usize::from(node)];
                found.push(LogEvent::NodeCrashed { node, keeps, value });
            }
            Step::FailOver(node) => {
                let value = self.keys[usize::from(node)];
                let keeps = value == world.nodes[usize::from(node)].key;
                found.push(LogEvent::NodeCrashed { node, keeps, value });
            }
            Step::Resend { client, node, .. } => {
                found.push(LogEvent::CommandResent { client, node })
            }
            Step::Advance { .. } => {
                for (node, (&value, now)) in (0..).zip(self.keys.iter().zip(&world.nodes)) {
                    if value != now.key {
                        found.push(LogEvent::KeyExpired { node, value });
                    }
                }
            }
            Step::Run { .. }
            | Step::Restart(_)
            | Step::Promote(_)
            | Step::Replicate(_)
            | Step::Refuse { .. }
            | Step::LoseScripts(_)
            | Step::LoadScripts(_)
            | Step::MeetRival { .. }
            | Step::Heal(_) => {}
        }
        if let Some(executed) = effects.executed {
            let is_rivals = matches!(step, Step::MeetRival { .. });
            let before =
                if is_rivals { Value::RIVAL } else { self.keys[usize::from(executed.node)] };
            found.push(LogEvent::CommandExecuted { executed, before });
        }
        if let Some(client) = actor {
            found.extend(reported_event(lease(client), effects));
            let nodes = effects.sent.extend;
            if !nodes.is_empty() {
                found.push(LogEvent::RenewalSent { value: lease(client), nodes });
            }
        }
        for (client, believed) in (0..).zip(&mut self.believed) {
            let now = world.clients[usize::from(client)].believes();
            if *believed && !now && matches!(step, Step::Advance { .. }) {
                found.push(LogEvent::ValidityEnded(lease(client)));
            }
            *believed = now;
        }
        for (key, node) in self.keys.iter_mut().zip(&world.nodes) {
            *key = node.key;
        }
        let nodes = world.nodes.iter().map(|node| node.now.offset()).collect();
        let clients = world.clients.iter().map(|client| client.now.offset()).collect();
        self.clocks.push((nodes, clients));
        let step = self.clocks.len();
        self.entries.extend(found.into_iter().map(|event| LogEntry { step, event }));
    }
}

impl EventLog {
    /// The number of steps taken.
    pub(crate) fn steps(&self) -> usize {
        self.clocks.len()
    }

    pub(crate) fn nodes(&self) -> NodeSet {
        NodeSet::all(self.keys.len() as u8)
    }

    /// Returns by how much a node's clock and a client's clock have advanced after step `from`, up
    /// to and including step `to`.
    pub(crate) fn clock_advances(
        &self,
        node: u8,
        client: u8,
        from: usize,
        to: usize,
    ) -> (i64, i64) {
        let at = |step: usize| {
            let (nodes, clients) = self.clocks.get(step.checked_sub(1)?)?;
            Some((*nodes.get(usize::from(node))?, *clients.get(usize::from(client))?))
        };
        let (from, to) = (at(from).unwrap_or((0, 0)), at(to).unwrap_or((0, 0)));
        (to.0.saturating_sub(from.0), to.1.saturating_sub(from.1))
    }

    /// The events of the steps `from..=to`, in order.
    pub(crate) fn between(
        &self,
        from: usize,
        to: usize,
    ) -> impl DoubleEndedIterator<Item = &LogEntry> + Clone {
        let up_to = &self.entries[..self.entries.partition_point(|entry| entry.step <= to)];
        up_to[up_to.partition_point(|entry| entry.step < from)..].iter()
    }

    /// Returns the last step up to `to` with a matching event.
    pub(crate) fn last(&self, to: usize, is_it: impl Fn(&LogEvent) -> bool) -> Option<usize> {
        self.between(1, to).rev().find(|entry| is_it(&entry.event)).map(|entry| entry.step)
    }
}

fn reported_event<I>(lease: Value, effects: &Effects<I>) -> Option<LogEvent> {
    match effects.report.as_ref()? {
        Report::Acquired { .. } | Report::Extended { .. } => Some(LogEvent::LeaseHeld(lease)),
        Report::RenewalFailed => Some(LogEvent::RenewalFailed(lease)),
        Report::Denied { .. } | Report::AlreadyTaken => None,
        Report::Lost(_) | Report::Released { .. } | Report::HandedOver => None,
    }
}
