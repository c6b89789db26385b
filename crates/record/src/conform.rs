//! Replays recorded leases through the state machine, and checks that their inputs are possible.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::Cluster;
use super::connections::Connections;
use super::describe;
use super::line::{After, ClusterLine, LeaseStart, Line, NodeLine, RecordedToken, Step};
use super::reader::Recording;
use leasehold_protocol::{Answer, Command, Commands, Config, Input, Lease, Micros, Output, Phase};

/// Counts of what a recording contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplayStats {
    /// Leases, including denied attempts.
    pub leases: u64,
    /// Calls of [`Lease::handle`].
    pub steps: u64,
    /// Commands sent for leases.
    pub commands: u64,
    /// Failed connections.
    pub resets: u64,
    /// Inputs without an effect, such as a tick before the deadline or a second stop.
    pub idle: u64,
    /// Extends that may still run because their failed connection could not be killed.
    pub forgiven: u64,
    /// The longest delay between a deadline and its tick, in microseconds.
    pub latest_tick_us: i64,
}

impl ReplayStats {
    /// The sum of both.
    #[must_use]
    pub fn and(self, other: ReplayStats) -> ReplayStats {
        ReplayStats {
            leases: self.leases + other.leases,
            steps: self.steps + other.steps,
            commands: self.commands + other.commands,
            resets: self.resets + other.resets,
            idle: self.idle + other.idle,
            forgiven: self.forgiven + other.forgiven,
            latest_tick_us: self.latest_tick_us.max(other.latest_tick_us),
        }
    }
}

/// A recording contains something impossible.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {kind}")]
pub struct Mismatch {
    /// The line number, starting at 1, without blank lines and comments.
    pub line: usize,
    /// What is impossible.
    pub kind: MismatchKind,
}

/// What is impossible in a line of a recording.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MismatchKind {
    /// The replay gives a different output.
    #[error(
        "lease {lease}: the output was \"{}\", but the replay gives \"{}\"",
        describe::output(recorded),
        describe::output(replayed)
    )]
    Output {
        /// The number of the lease.
        lease: u64,
        /// The recorded output.
        recorded: Output<Micros>,
        /// The output of the replay.
        replayed: Output<Micros>,
    },
    /// The replay leaves the lease in a different state.
    #[error(
        "lease {lease}: the state was \"{}\", but the replay gives \"{}\"",
        describe::state(recorded),
        describe::state(replayed)
    )]
    After {
        /// The number of the lease.
        lease: u64,
        /// The recorded state.
        recorded: After,
        /// The state in the replay.
        replayed: After,
    },
    /// Two leases have the same number.
    #[error("lease {0} exists already: every lease has its own number")]
    RepeatedLease(u64),
    /// A step has no lease.
    #[error("lease {0} has no \"lease\" line before its first step")]
    UnknownLease(u64),
    /// A lease and its client differ in their number of nodes.
    #[error("lease {lease}: the number of nodes is {nodes}, but the client has {client_nodes}")]
    WrongNodeCount {
        /// The number of the lease.
        lease: u64,
        /// The number of its nodes.
        nodes: u8,
        /// The number of the client's nodes.
        client_nodes: usize,
    },
    /// The client has no such node.
    #[error("node {node}: nodes are numbered from 0, and the client has {client_nodes}")]
    NoSuchNode {
        /// The number of the node.
        node: u8,
        /// The number of the client's nodes.
        client_nodes: usize,
    },
    /// The clock runs back.
    #[error("the clock runs back from {before} to {now}")]
    ClockRunsBack {
        /// The time of the line before.
        before: i64,
        /// The time of this line.
        now: i64,
    },
    /// The reachable nodes are not those with a connection.
    #[error(
        "lease {lease}: the reachable nodes are {}, but there are connections to {}",
        describe::nodes(*reachable),
        describe::nodes(*connected)
    )]
    Reachable {
        /// The number of the lease.
        lease: u64,
        /// The reachable nodes in the input.
        reachable: leasehold_protocol::NodeSet,
        /// The nodes with a connection.
        connected: leasehold_protocol::NodeSet,
    },
    /// The first input of a lease is not a start, or a later one is.
    #[error(
        "lease {lease} is {}: its first input must be a start, and no other can be",
        describe::phase(*phase)
    )]
    Start {
        /// The number of the lease.
        lease: u64,
        /// Its phase.
        phase: Phase,
    },
    /// Two leases have the same token.
    #[error("lease {lease} has the token of an earlier lease")]
    TokenUsedTwice {
        /// The number of the second lease.
        lease: u64,
    },
    /// A reply is impossible.
    #[error(
        "node {node} answered \"{}\" to {} of lease {lease}: {why}",
        describe::answer(*answer),
        describe::command(*command)
    )]
    Answer {
        /// The number of the node.
        node: u8,
        /// The number of the lease.
        lease: u64,
        /// The command.
        command: Command,
        /// The reply.
        answer: Answer,
        /// Why it is impossible.
        why: String,
    },
    /// An event of a connection is impossible.
    #[error("node {node}: {why}")]
    Connection {
        /// The number of the node.
        node: u8,
        /// Why it is impossible.
        why: &'static str,
    },
    /// An input is impossible where the lease is in its cluster.
    #[error("lease {lease}: {why}")]
    Placement {
        /// The number of the lease.
        lease: u64,
        /// Why it is impossible.
        why: &'static str,
    },
    /// A command must not be sent.
    #[error("lease {lease} sends {} to node {node}: {why}", describe::command(*command))]
    Command {
        /// The number of the lease.
        lease: u64,
        /// The command.
        command: Command,
        /// The number of the node.
        node: u8,
        /// Why it must not be sent.
        why: &'static str,
    },
    /// An input that must have no effect has one.
    #[error(
        "lease {lease}: {} must not have an effect in this state, but it had one",
        describe::input(input)
    )]
    UnexpectedEffect {
        /// The number of the lease.
        lease: u64,
        /// The input.
        input: Input<RecordedToken>,
    },
}

/// A lease in the replay.
pub(super) struct ReplayedLease {
    pub(super) config: Config,
    pub(super) machine: Lease<Micros, RecordedToken>,
}

impl ReplayedLease {
    /// Whether the client may have dropped this lease, so that replies to it are no longer
    /// recorded.
    pub(super) fn is_forgettable(&self) -> bool {
        self.machine.phase().is_over() && self.machine.owed().is_empty()
    }
}

/// The state of a replay.
struct Replay {
    leases: BTreeMap<u64, ReplayedLease>,
    tokens: BTreeSet<RecordedToken>,
    connections: Connections,
    cluster: Cluster,
    now: i64,
    stats: ReplayStats,
}

/// Replays a recording.
///
/// Each lease handles the recorded inputs at the recorded times ([`Lease::handle`]). Its outputs
/// and its visible state must be those that were recorded. The inputs must also be possible:
///
/// - The clock does not run back, and the reachable nodes are those with a connection.
/// - A lease starts once, with a token of its own.
/// - Commands are sent only to reachable nodes; `SET` and extends not to those that the restart
///   guard ignores.
/// - A node replies to the commands of the current connection in order, after every `CLIENT KILL`.
///   An extend that was sent again may be answered after the commands of other leases.
/// - Only the last commands of a failed connection can be reported as not sent.
/// - Each lease is told once about each failed and each new connection.
/// - Each lease is told once about the result of `CLIENT KILL`, after all of them were answered.
/// - A tick before the deadline, or a stop of a lease that cannot be stopped, has no effect.
/// - In a cluster, a `SET` at an importing shard counts only after its owner was asked.
///
/// # Errors
/// The first impossible line.
pub fn conform(recording: &Recording) -> Result<ReplayStats, Mismatch> {
    let mut replay = Replay {
        leases: BTreeMap::new(),
        tokens: BTreeSet::new(),
        connections: Connections::new(recording.begin.nodes.len()),
        cluster: Cluster::default(),
        now: i64::MIN,
        stats: ReplayStats::default(),
    };
    for (line, number) in recording.lines.iter().zip(2..) {
        let mismatch = |kind| Mismatch { line: number, kind };
        match line {
            Line::Lease(opened) => replay.open(opened),
            Line::Step(step) => replay.step(step),
            Line::Node(line) => replay.node(line),
            Line::Cluster(line) => replay.cluster(*line),
            // The reader accepts them only as the first and last line.
            Line::Begin(_) | Line::End(_) => Ok(()),
        }
        .map_err(mismatch)?;
    }
    Ok(replay.stats)
}

impl Replay {
    fn open(&mut self, opened: &LeaseStart) -> Result<(), MismatchKind> {
        let LeaseStart { lease, config, .. } = *opened;
        let (nodes, client_nodes) = (config.nodes(), self.connections.count());
        if usize::from(nodes) != client_nodes {
            return Err(MismatchKind::WrongNodeCount { lease, nodes, client_nodes });
        }
        let machine = Lease::default();
        if self.leases.insert(lease, ReplayedLease { config, machine }).is_some() {
            return Err(MismatchKind::RepeatedLease(lease));
        }
        self.stats.leases += 1;
        Ok(())
    }

    fn node(&mut self, line: &NodeLine) -> Result<(), MismatchKind> {
        self.advance_clock(line.now)?;
        self.connections.apply_event(line.node, line.what, &self.leases, &mut self.stats)
    }

    fn cluster(&mut self, line: ClusterLine) -> Result<(), MismatchKind> {
        if let ClusterLine::Shard { now, .. } = line {
            self.advance_clock(now)?;
        }
        self.cluster.apply(line, &self.leases, &mut self.stats)
    }

    fn advance_clock(&mut self, now: i64) -> Result<(), MismatchKind> {
        let before = std::mem::replace(&mut self.now, now);
        if now < before { Err(MismatchKind::ClockRunsBack { before, now }) } else { Ok(()) }
    }

    fn step(&mut self, step: &Step) -> Result<(), MismatchKind> {
        let lease = step.lease;
        self.advance_clock(step.moment.now.0)?;
        let Some(lease_state) = self.leases.get(&lease) else {
            return Err(MismatchKind::UnknownLease(lease));
        };
        let before = lease_state.machine;
        self.check_start(step, before.phase())?;
        let connections = if self.cluster.has_lease(lease) {
            self.cluster.check_input(step, &self.leases, &mut self.stats)?
        } else {
            self.connections.check_reachable(step, false)?;
            self.connections.check_input(lease, step.input, &self.leases, &mut self.stats)?;
            &mut self.connections
        };
        let Some(lease_state) = self.leases.get_mut(&lease) else {
            return Err(MismatchKind::UnknownLease(lease));
        };
        let replayed = step.replay(&mut lease_state.machine, &lease_state.config);
        if replayed != step.output {
            return Err(MismatchKind::Output { lease, recorded: step.output, replayed });
        }
        let after = After::of(&lease_state.machine);
        if after != step.after {
            return Err(MismatchKind::After { lease, recorded: step.after, replayed: after });
        }
        if !may_have_effect(&before, step) {
            let nothing = replayed.commands == Commands::default() && replayed.event.is_none();
            if lease_state.machine != before || !nothing {
                return Err(MismatchKind::UnexpectedEffect { lease, input: step.input });
            }
            self.stats.idle += 1;
        } else if let (Input::Tick, Some(due)) = (step.input, before.deadline()) {
            let late = step.moment.now.0.saturating_sub(due.0);
            self.stats.latest_tick_us = self.stats.latest_tick_us.max(late);
        }
        self.stats.steps += 1;
        connections.check_commands(step, &mut self.stats)
    }

    /// The first input of a lease must be a start with a new token.
    fn check_start(&mut self, step: &Step, phase: Phase) -> Result<(), MismatchKind> {
        let lease = step.lease;
        let token = match step.input {
            Input::Start(token) => Some(token),
            Input::Answer { .. }
            | Input::Renew
            | Input::Tick
            | Input::Stop
            | Input::Reset { .. }
            | Input::Connected { .. } => None,
        };
        if token.is_some() != (phase == Phase::Idle) {
            return Err(MismatchKind::Start { lease, phase });
        }
        match token {
            Some(token) if !self.tokens.insert(token) => {
                Err(MismatchKind::TokenUsedTwice { lease })
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Whether the input may have an effect. A tick before the deadline, or a stop of a lease that is
/// over, must not have one. Inputs from nodes are checked by [`Connections`].
fn may_have_effect(before: &Lease<Micros, RecordedToken>, step: &Step) -> bool {
    let now = step.moment.now;
    match step.input {
        Input::Renew => before.may_renew(),
        Input::Tick => before.deadline().is_some_and(|due| due <= now),
        Input::Stop => match before.phase() {
            Phase::Acquiring | Phase::Held => true,
            Phase::Stopping => before.is_handing_over(),
            Phase::Idle | Phase::Draining | Phase::Releasing | Phase::Released | Phase::Lost => {
                false
            }
        },
        Input::Start(_) | Input::Answer { .. } | Input::Reset { .. } | Input::Connected { .. } => {
            true
        }
    }
}
