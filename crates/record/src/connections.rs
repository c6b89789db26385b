//! Reconstructs the connections of a recorded client and checks that its inputs are possible.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::conform::{MismatchKind, ReplayStats, ReplayedLease};
use super::line::{NodeEvent, RecordedToken, Step};
use leasehold_protocol::{Answer, Command, Extend, Input, NodeSet};

/// Stands for a lease that has gone to another shard. Leases are numbered from 1.
const MOVED_AWAY: u64 = 0;

/// The connections to all nodes.
pub(super) struct Connections {
    connections: Vec<Connection>,
    /// Commands of failed connections that may still run, by lease and node.
    may_still_run: BTreeMap<(u64, u8), Command>,
}

/// The connection to one node, and the commands of the failed one before it.
#[derive(Default)]
struct Connection {
    up: bool,
    new_process: bool,
    /// Commands that were sent and not answered, in order.
    pending: VecDeque<(u64, Command)>,
    /// Commands that were pending when the last connection failed. From index `unsent_next` on,
    /// they are reported as not sent.
    pending_at_failure: Vec<(u64, Command)>,
    unsent_next: Option<usize>,
    /// Whether a command was answered on this connection.
    answered: bool,
    /// The number of `CLIENT KILL` commands without a reply, whether one was refused, and the
    /// result of all.
    pending_kills: u32,
    refused: bool,
    kill_result: Option<Answer>,
    /// Leases that were told about the latest event: the failure, the new connection or the result
    /// of `CLIENT KILL`.
    told_leases: BTreeSet<u64>,
}

impl Connections {
    pub(super) fn new(nodes: usize) -> Connections {
        Connections {
            connections: (0..nodes).map(|_| Connection::default()).collect(),
            may_still_run: BTreeMap::new(),
        }
    }

    pub(super) fn count(&self) -> usize {
        self.connections.len()
    }

    /// The lease has gone to another shard, so no replies to its commands are recorded.
    pub(super) fn forget(&mut self, lease: u64) {
        let pending = self.connections.iter_mut().flat_map(|it| &mut it.pending);
        pending.filter(|(of, _)| *of == lease).for_each(|(of, _)| *of = MOVED_AWAY);
        self.may_still_run.remove(&(lease, 0));
    }

    fn connection(&mut self, node: u8) -> Result<&mut Connection, MismatchKind> {
        let client_nodes = self.connections.len();
        self.connections
            .get_mut(usize::from(node))
            .ok_or(MismatchKind::NoSuchNode { node, client_nodes })
    }

    /// Checks and applies an event of a connection.
    pub(super) fn apply_event(
        &mut self,
        node: u8,
        what: NodeEvent,
        leases: &BTreeMap<u64, ReplayedLease>,
        stats: &mut ReplayStats,
    ) -> Result<(), MismatchKind> {
        let mismatch = |why| Err(MismatchKind::Connection { node, why });
        let connection = self.connection(node)?;
        match what {
            NodeEvent::Up { .. } if connection.up => {
                return mismatch("a new connection while the old one is open");
            }
            NodeEvent::Up { new_process } => {
                connection.check_all_unsent(node, leases)?;
                *connection = Connection { up: true, new_process, ..Connection::default() };
            }
            NodeEvent::Down if !connection.up => {
                return mismatch("a connection failed, but there was none");
            }
            NodeEvent::Down => {
                let pending_at_failure: Vec<(u64, Command)> =
                    connection.pending.drain(..).collect();
                *connection = Connection {
                    pending_at_failure: pending_at_failure.clone(),
                    ..Connection::default()
                };
                let other = pending_at_failure
                    .into_iter()
                    .filter(|(_, command)| *command != Command::Release);
                self.may_still_run.extend(other.map(|(lease, command)| ((lease, node), command)));
                stats.resets += 1;
            }
            NodeEvent::Kills(count) => {
                if !connection.up
                    || connection.answered
                    || connection.pending_kills > 0
                    || count == 0
                {
                    return mismatch(
                        "CLIENT KILL must come first on a new connection, and only once",
                    );
                }
                connection.pending_kills = count;
            }
            NodeEvent::Killed(answer) => {
                if !connection.up || connection.pending_kills == 0 {
                    return mismatch("a reply to a CLIENT KILL that was not sent");
                }
                connection.pending_kills -= 1;
                connection.refused |= answer == Answer::Refused;
                if connection.pending_kills == 0 {
                    connection.kill_result =
                        Some(if connection.refused { Answer::Refused } else { answer });
                    connection.told_leases.clear();
                }
            }
            NodeEvent::RetryReleases if !connection.up => {
                return mismatch("releases are sent again without a connection");
            }
            NodeEvent::RetryReleases => {
                connection.new_process = false;
                connection.kill_result = None;
                connection.told_leases.clear();
            }
        }
        Ok(())
    }

    /// Checks that the input of a step is possible.
    pub(super) fn check_input(
        &mut self,
        lease: u64,
        input: Input<RecordedToken>,
        leases: &BTreeMap<u64, ReplayedLease>,
        stats: &mut ReplayStats,
    ) -> Result<(), MismatchKind> {
        match input {
            Input::Answer { node, command, answer } => {
                let why = self.check_answer(lease, (node, command, answer), leases, stats)?;
                why.map_or(Ok(()), |why| {
                    Err(MismatchKind::Answer { node, lease, command, answer, why })
                })
            }
            Input::Reset { node } => {
                let connection = self.connection(node)?;
                connection.check_all_unsent(node, leases)?;
                if connection.up || !connection.told_leases.insert(lease) {
                    let why = "a lease must be told once about a failure, and after it";
                    return Err(MismatchKind::Connection { node, why });
                }
                Ok(())
            }
            Input::Connected { node, new_process } => {
                let connection = self.connection(node)?;
                let is_new = connection.up
                    && connection.new_process == new_process
                    && connection.kill_result.is_none();
                if !is_new || !connection.told_leases.insert(lease) {
                    let why = "a lease must be told once about a connection, and after it is open";
                    return Err(MismatchKind::Connection { node, why });
                }
                if new_process {
                    self.may_still_run.remove(&(lease, node));
                }
                Ok(())
            }
            Input::Start(_) | Input::Renew | Input::Tick | Input::Stop => Ok(()),
        }
    }

    /// The reachable nodes must be those with a connection. A new lease may leave out nodes that
    /// are slow to reply, and so may one that `may_wait`.
    pub(super) fn check_reachable(&self, step: &Step, may_wait: bool) -> Result<(), MismatchKind> {
        let (lease, reachable) = (step.lease, step.moment.reachable);
        let mut connected = NodeSet::EMPTY;
        for (connection, node) in self.connections.iter().zip(0..) {
            if connection.up {
                connected.insert(node);
            }
        }
        let starts = matches!(step.input, Input::Start(_));
        let matches_connections = reachable == connected
            || (starts || may_wait) && reachable.without(connected).is_empty();
        if matches_connections {
            Ok(())
        } else {
            Err(MismatchKind::Reachable { lease, reachable, connected })
        }
    }

    /// Returns why an answer is impossible, if it is.
    fn check_answer(
        &mut self,
        lease: u64,
        (node, command, answer): (u8, Command, Answer),
        leases: &BTreeMap<u64, ReplayedLease>,
        stats: &mut ReplayStats,
    ) -> Result<Option<String>, MismatchKind> {
        let running = self.may_still_run.get(&(lease, node)).copied();
        let connection = self.connection(node)?;
        let impossible = |why: &str| Ok(Some(why.to_string()));
        match (command, answer) {
            // The first half of `tenure::FORGOTTEN`. The second one is the reply.
            (Command::Extend, Answer::Unknown)
                if connection.pending.contains(&(lease, command)) =>
            {
                Ok(None)
            }
            (_, Answer::Unknown) => {
                impossible("a missing reply must be recorded as a failed connection")
            }
            (Command::Kill, _) => {
                // Without its id, a connection cannot be killed.
                let unsent =
                    answer == Answer::NotSent && connection.up && connection.kill_result.is_none();
                // Even if every CLIENT KILL worked, an earlier connection may have had no known id.
                let result = connection.kill_result;
                let is_possible =
                    result == Some(answer) || result.is_some() && answer == Answer::Refused;
                let answered = connection.up && is_possible && connection.told_leases.insert(lease);
                if !unsent && !answered {
                    return impossible("no CLIENT KILL had this result");
                }
                let failed = matches!(answer, Answer::Refused | Answer::NotSent);
                let touches = |replayed: &ReplayedLease| replayed.config.extend() == Extend::Touch;
                if !failed {
                    self.may_still_run.remove(&(lease, node));
                } else if running == Some(Command::Extend)
                    && leases.get(&lease).is_some_and(touches)
                {
                    self.may_still_run.remove(&(lease, node));
                    stats.forgiven += 1;
                }
                Ok(None)
            }
            (_, Answer::NotSent) => {
                let why = connection.check_unsent(lease, command, leases);
                if why.is_none() {
                    self.may_still_run.remove(&(lease, node));
                }
                Ok(why.map(str::to_string))
            }
            (
                _,
                Answer::Done
                | Answer::Missing
                | Answer::Foreign
                | Answer::Refused
                | Answer::Unconfirmed,
            ) => Ok(connection.check_reply(lease, command, leases)),
        }
    }

    /// Checks the commands of a step and adds them to the pending ones.
    pub(super) fn check_commands(
        &mut self,
        step: &Step,
        stats: &mut ReplayStats,
    ) -> Result<(), MismatchKind> {
        let lease = step.lease;
        // `CLIENT KILL` commands are recorded as events of the connection.
        let of_lease = |(command, _): &(Command, NodeSet)| *command != Command::Kill;
        for (command, nodes) in step.output.commands.in_order().into_iter().filter(of_lease) {
            for node in nodes {
                let mismatch = |why| Err(MismatchKind::Command { lease, command, node, why });
                let connection = self.connection(node)?;
                if !connection.up {
                    return mismatch("there is no connection");
                }
                if command != Command::Release && step.moment.guarded.contains(node) {
                    return mismatch("the restart guard still ignores this node");
                }
                if command != Command::Release && connection.has_pending(lease) {
                    return mismatch("an earlier command of the lease is still pending there");
                }
                connection.pending.push_back((lease, command));
                stats.commands += 1;
            }
        }
        Ok(())
    }
}

impl Connection {
    fn has_pending(&self, lease: u64) -> bool {
        self.pending.iter().any(|(of, command)| *of == lease && *command != Command::Release)
    }

    /// A reply belongs to the oldest pending command. Returns the error if it does not.
    ///
    /// Only the extends of other leases may be older. If a server has refused one, the client may have
    /// sent it again as a script, and it records only the second reply.
    fn check_reply(
        &mut self,
        lease: u64,
        command: Command,
        leases: &BTreeMap<u64, ReplayedLease>,
    ) -> Option<String> {
        if !self.up {
            return Some("there is no connection".to_string());
        }
        if self.pending_kills > 0 {
            return Some("the CLIENT KILL before it has not been answered".to_string());
        }
        self.answered = true;
        let mut at = 0;
        while let Some(&(of, asked)) = self.pending.get(at) {
            let is_match = (of, asked) == (lease, command);
            if is_match || is_forgotten(of, leases) {
                self.pending.remove(at);
            } else if of != lease && asked == Command::Extend {
                at += 1;
            } else {
                let asked = super::describe::command(asked);
                return Some(format!("the oldest pending command is {asked} of lease {of}"));
            }
            if is_match {
                return None;
            }
        }
        Some("no such command is pending".to_string())
    }

    /// A command was not sent, and neither were all later ones. Returns the error if this is
    /// impossible.
    fn check_unsent(
        &mut self,
        lease: u64,
        command: Command,
        leases: &BTreeMap<u64, ReplayedLease>,
    ) -> Option<&'static str> {
        let wanted = (lease, command);
        let at = match self.unsent_next {
            Some(next) => {
                let mut later = (next..).zip(self.pending_at_failure.iter().skip(next));
                let next = later.find(|(_, of)| **of == wanted || !is_forgotten(of.0, leases));
                next.filter(|(_, command)| **command == wanted).map(|(at, _)| at)
            }
            None => self.pending_at_failure.iter().position(|command| *command == wanted),
        };
        if self.up || at.is_none() {
            return Some("only the last commands of a connection can be unsent, in order");
        }
        self.unsent_next = at.map(|at| at + 1);
        None
    }

    fn check_all_unsent(
        &self,
        node: u8,
        leases: &BTreeMap<u64, ReplayedLease>,
    ) -> Result<(), MismatchKind> {
        let next = self.unsent_next.unwrap_or(self.pending_at_failure.len());
        let mut later = self.pending_at_failure.iter().skip(next);
        if later.all(|&(lease, _)| is_forgotten(lease, leases)) {
            return Ok(());
        }
        let why = "a command was sent, but an earlier one was not";
        Err(MismatchKind::Connection { node, why })
    }
}

/// Whether the client may have dropped this lease, so that the outcome of its commands is no longer
/// recorded.
fn is_forgotten(lease: u64, leases: &BTreeMap<u64, ReplayedLease>) -> bool {
    lease == MOVED_AWAY || leases.get(&lease).is_some_and(ReplayedLease::is_forgettable)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the result of `CLIENT KILL` that a lease is told, after a single reply to it.
    fn is_possible(reply: Answer, told: Answer) -> bool {
        let (leases, mut stats) = (BTreeMap::new(), ReplayStats::default());
        let mut connections = Connections::new(1);
        for event in
            [NodeEvent::Up { new_process: false }, NodeEvent::Kills(1), NodeEvent::Killed(reply)]
        {
            assert_eq!(connections.apply_event(0, event, &leases, &mut stats), Ok(()));
        }
        connections.check_answer(1, (0, Command::Kill, told), &leases, &mut stats) == Ok(None)
    }

    #[test]
    fn leases_may_be_told_less_than_client_kill_has_done() {
        assert!(is_possible(Answer::Done, Answer::Done));
        assert!(is_possible(Answer::Refused, Answer::Refused));
        assert!(is_possible(Answer::Done, Answer::Refused));
        assert!(!is_possible(Answer::Refused, Answer::Done));
        assert!(!is_possible(Answer::Missing, Answer::Done));
    }
}
