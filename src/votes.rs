//! What each node answered in an attempt or renewal, for errors, events and logs.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::clock::{duration_of, span_of};
use crate::connect_error::{Explained, NodeError, is_busy, is_permanent};
use crate::error::Holder;
use crate::net::node::Node;
use crate::net::standing::Standing;
use crate::protocol::permissions::Needs;
use crate::protocol::restart_guard::quorum_counts_in;
use crate::protocol::tenure::Purpose;
use crate::protocol::tenure::history::Cause;
use crate::protocol::{Config, Instant, Micros, Refusal, Round, Span, Verdict, quorum};
use crate::status::NO_TTL_REMEDY;
use crate::task::nodes_where;

/// Why an attempt or renewal failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Shortfall {
    /// Less than a majority of the nodes agreed.
    NoQuorum,
    /// A majority agreed, but only after the lease would have expired.
    TooLate,
    /// A majority agreed, but the lease has less than the minimum validity left.
    ShortValidity {
        /// The validity left.
        left: Duration,
        /// The minimum validity of the lock.
        minimum: Duration,
    },
}

/// What one node answered in an attempt or renewal.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Vote {
    /// The node set or renewed the key.
    Granted,
    /// The key to renew or adopt does not exist.
    Missing,
    /// The key has the value of another holder.
    Taken,
    /// The node replied with an error, so the command had no effect.
    Refused {
        /// The error reply.
        reply: String,
    },
    /// The node set or renewed the key, but too few replicas confirmed it in time, so a failover may
    /// undo it.
    Unconfirmed {
        /// The number of replicas that confirmed it.
        confirmed: u64,
        /// The number that must: see [`Builder::replicas`](crate::Builder::replicas).
        needed: u8,
    },
    /// The result was decided before the node had answered.
    NotNeeded,
    /// The node has not answered in time. The command may have run or may still run.
    NoAnswer {
        /// The time since the attempt or renewal started.
        after: Duration,
    },
    /// The connection failed before the answer. The command may have run or may still run.
    CutOff,
    /// The command was not sent and will not be sent.
    NotSent {
        /// Why: for instance, the node is not connected, or has too many unanswered requests.
        why: String,
    },
    /// No command was sent, because an earlier command of this lease is still unanswered.
    Busy,
    /// No command was sent, because the restart guard ignores the node: it started, failed over or lost
    /// data so recently that it may have forgotten another lease.
    Guarded {
        /// How long ago that was, at least.
        up: Duration,
        /// How long the restart guard still ignores the node.
        counts_in: Duration,
    },
    /// The node may no longer be the primary: no majority of its Sentinels, or of the primaries of its cluster, has
    /// named it in time.
    Unwitnessed {
        /// Which of them are missing, and what to do.
        why: String,
    },
}

impl Vote {
    /// The vote of a node, if the restart guard ignores it for a command with this purpose.
    pub(crate) fn of_guarded(standing: &Standing, purpose: Purpose, now: Micros) -> Option<Vote> {
        let counts_from = standing.counts_from(purpose);
        (counts_from > now).then(|| Vote::Guarded {
            up: duration_of(now.since(standing.last_loss().0)),
            counts_in: duration_of(counts_from.since(now)),
        })
    }

    /// The fields of [`Vote::Guarded`].
    fn guarded(&self) -> Option<(Duration, Duration)> {
        match *self {
            Vote::Guarded { up, counts_in } => Some((up, counts_in)),
            Vote::Granted
            | Vote::Missing
            | Vote::Taken
            | Vote::Refused { .. }
            | Vote::Unconfirmed { .. }
            | Vote::NotNeeded
            | Vote::NoAnswer { .. }
            | Vote::CutOff
            | Vote::NotSent { .. }
            | Vote::Unwitnessed { .. }
            | Vote::Busy => None,
        }
    }

    /// Messages group nodes with the same description.
    fn description(&self) -> String {
        match self {
            Vote::Granted => String::from("granted"),
            Vote::Missing => String::from("missing"),
            Vote::Taken => String::from("taken"),
            Vote::Refused { reply } => format!("refused: {}", Explained(reply)),
            Vote::Unconfirmed { confirmed, needed } => {
                format!("confirmed by {confirmed} of {needed} replicas")
            }
            Vote::NotNeeded => String::from("not needed"),
            Vote::NoAnswer { after } => format!("no answer in {}", rounded(*after)),
            Vote::CutOff => String::from("connection failed before the answer"),
            Vote::NotSent { why } => format!("not sent: {why}"),
            Vote::Busy => String::from("previous command still unanswered"),
            Vote::Unwitnessed { why } => format!("not confirmed: {why}"),
            Vote::Guarded { .. } => String::from("started or failed over too recently"),
        }
    }
}

impl fmt::Display for Vote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description())
    }
}

/// What each node answered in a failed attempt or renewal, and why it failed.
///
/// Displayed as `2 of 5 granted (a, c), 1 taken (b), 2 no answer in 50 ms (d, e)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Votes {
    node_names: Arc<[String]>,
    votes: Box<[Vote]>,
    /// Boxed to keep the errors below 128 bytes, where clippy's `result_large_err` warns their users.
    shortfall: Box<Shortfall>,
    /// Whether these are the votes of an attempt, and not of a renewal.
    is_attempt: bool,
    /// What has last happened at a node that the restart guard ignores.
    guarded_after: Cause,
    pub(crate) refusal: Option<Refusal>,
    /// Whether a node got no command because the user lacks a permission there.
    pub(crate) lacks_permission: bool,
    /// What a node that denied the lock has shown, if the request has reached its time limit.
    pub(crate) holder: Option<Box<Holder>>,
}

impl Votes {
    /// Those of an adoption that was not started.
    pub(crate) fn before_adoption(node_names: Arc<[String]>, votes: Box<[Vote]>) -> Votes {
        let shortfall = Box::new(Shortfall::NoQuorum);
        Votes {
            node_names,
            votes,
            shortfall,
            is_attempt: false,
            guarded_after: Cause::Restart,
            refusal: None,
            lacks_permission: false,
            holder: None,
        }
    }

    /// The name and vote of each node, in the order given to the builder.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Vote)> {
        self.node_names.iter().map(String::as_str).zip(&self.votes)
    }

    /// Why the attempt or renewal failed.
    pub fn shortfall(&self) -> Shortfall {
        *self.shortfall
    }

    /// Whether someone else holds the lock or is acquiring it: so many nodes store another value that
    /// no majority is left. For an attempt, it is enough that a majority of the nodes works and those
    /// with another value prevent the grant.
    pub fn is_taken(&self) -> bool {
        let taken = self.votes.iter().filter(|vote| **vote == Vote::Taken).count();
        let is_willing = |vote: &&Vote| matches!(vote, Vote::Granted | Vote::NotNeeded);
        let willing = self.votes.iter().filter(is_willing).count();
        let total = self.votes.len();
        // An attempt ends as soon as it cannot win, which may be after a single `Taken`.
        let is_decisive = !is_majority(willing, total) && is_majority(willing + taken, total);
        excludes_majority(taken, total) || self.is_attempt && is_decisive
    }

    /// Whether no majority can store the ticket after this failed adoption. It has released what it has
    /// exchanged, also where the answer was not needed.
    pub(crate) fn rules_out_ticket(&self) -> bool {
        let is_gone = |vote: &&Vote| {
            matches!(vote, Vote::Missing | Vote::Taken | Vote::Granted | Vote::NotNeeded)
        };
        excludes_majority(self.votes.iter().filter(is_gone).count(), self.votes.len())
    }

    /// How long the restart guard still prevents a majority, whatever the other nodes answer;
    /// `None` if it does not.
    pub fn guarded_for(&self) -> Option<Duration> {
        let wait = |vote: &Vote| vote.guarded().map_or(Duration::ZERO, |(_, counts_in)| counts_in);
        let mut waits: Vec<Duration> = self.votes.iter().map(wait).collect();
        let majority = quorum(u8::try_from(waits.len()).unwrap_or(u8::MAX));
        quorum_counts_in(&mut waits, majority).filter(|wait| !wait.is_zero())
    }

    /// [`guarded_for`](Self::guarded_for) in microseconds, and what has happened.
    pub(crate) fn tenure_wait(&self) -> Option<(Span, Cause)> {
        Some((span_of(self.guarded_for()?), self.guarded_after))
    }

    /// The number of nodes that the restart guard ignores, and the shortest uptime among them.
    fn guarded_nodes(&self) -> Option<(usize, Duration)> {
        let uptimes = self.votes.iter().filter_map(Vote::guarded).map(|(up, _)| up);
        uptimes.fold(None, |seen, up| match seen {
            None => Some((1, up)),
            Some((count, shortest)) => Some((count + 1, shortest.min(up))),
        })
    }
}

/// What a node "may have" done, for which the restart guard ignores it.
pub(crate) fn event_of(cause: Cause) -> &'static str {
    if cause == Cause::Eviction { "evicted keys" } else { "restarted or failed over" }
}

impl fmt::Display for Votes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = self.votes.len();
        let votes = self.iter().filter(|(_, vote)| vote.guarded().is_none());
        let mut groups = group_nodes(votes.map(|(name, vote)| (name, vote.description())));
        // The number of grants comes first, because it shows how far a majority was.
        groups.sort_by_key(|(description, _)| description != "granted");
        for (at, (description, names)) in groups.iter().enumerate() {
            let (count, names) = (names.len(), names.join(", "));
            match at {
                0 => write!(f, "{count} of {total} {description} ({names})")?,
                _ => write!(f, ", {count} {description} ({names})")?,
            }
        }
        if let Some((count, uptime)) = self.guarded_nodes() {
            let separator = if groups.is_empty() { "" } else { "; " };
            let uptime = rounded(uptime);
            let event = event_of(self.guarded_after);
            write!(
                f,
                "{separator}{count} of {total} nodes may have {event} {uptime} ago and forgotten locks"
            )?;
            if let Some(wait) = self.guarded_for() {
                write!(f, "; no lock can be acquired for {}", rounded(wait))?;
            }
            if self.guarded_after == Cause::Eviction {
                f.write_str(
                    "; set maxmemory-policy to noeviction, or accept the risk with Builder::allow_eviction",
                )?;
            }
        }
        let holder = self.holder.as_deref();
        if let Some(holder) = holder.filter(|holder| holder.label.is_some()) {
            write!(f, "; held by {holder}")?;
        }
        if holder.is_some_and(|holder| holder.expires_in.is_none()) {
            write!(f, "; a node has the key without a TTL, so it never expires; {NO_TTL_REMEDY}")?;
        }
        match *self.shortfall {
            Shortfall::NoQuorum => Ok(()),
            Shortfall::TooLate => f.write_str("; too late, the lease would have expired already"),
            Shortfall::ShortValidity { left, minimum } => {
                write!(f, "; {left:?} of the lease left, but min_validity is {minimum:?}")
            }
        }
    }
}

/// Whether the other nodes are no majority.
fn excludes_majority(nodes: usize, total: usize) -> bool {
    !is_majority(total - nodes, total)
}

fn is_majority(nodes: usize, total: usize) -> bool {
    nodes >= usize::from(quorum(u8::try_from(total).unwrap_or(u8::MAX)))
}

/// Groups the short names of nodes that have the same description.
pub(crate) fn group_nodes<'a>(
    nodes: impl Iterator<Item = (&'a str, String)>,
) -> Vec<(String, Vec<&'a str>)> {
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for (name, description) in nodes {
        match groups.iter_mut().find(|(known, _)| *known == description) {
            Some((_, names)) => names.push(short_name(name)),
            None => groups.push((description, Vec::from([short_name(name)]))),
        }
    }
    groups
}

/// Removes the default scheme and port from a node's name.
fn short_name(name: &str) -> &str {
    let name = name.strip_prefix("redis://").unwrap_or(name);
    name.strip_suffix(":6379").unwrap_or(name)
}

/// In whole milliseconds or, from one second on, in whole seconds: `50 ms`, `27 s`.
pub(crate) fn rounded(duration: Duration) -> String {
    if duration < Duration::from_secs(1) {
        format!("{} ms", duration.as_millis())
    } else {
        format!("{} s", duration.as_secs_f64().round())
    }
}

/// Builds [`Votes`] from a round of the protocol and the present state of the nodes.
pub(crate) struct VotesBuilder<'a> {
    pub(crate) nodes: &'a [Node],
    pub(crate) node_names: &'a Arc<[String]>,
    pub(crate) now: Micros,
}

impl VotesBuilder<'_> {
    /// Describes a denied attempt of a lease with `config`.
    pub(crate) fn attempt(
        &self,
        config: &Config,
        round: &Round<Micros>,
        needs: Needs,
    ) -> Arc<Votes> {
        Arc::new(self.build(config, round, needs, true))
    }

    /// Describes a failed renewal.
    pub(crate) fn renewal(
        &self,
        config: &Config,
        round: &Round<Micros>,
        needs: Needs,
    ) -> Arc<Votes> {
        Arc::new(self.build(config, round, needs, false))
    }

    fn build(
        &self,
        config: &Config,
        round: &Round<Micros>,
        needs: Needs,
        is_attempt: bool,
    ) -> Votes {
        let left_out = |node: &Node| round.is_open() && node.lacks(needs);
        let lacking = nodes_where(self.nodes, left_out).without(round.asked);
        let lacks_permission = !lacking.is_empty();
        let vote = |(node, at): (&Node, u8)| {
            if lacking.contains(at)
                && let Some(missing) = node.missing_for(needs)
            {
                return Vote::NotSent { why: missing.explained() };
            }
            let vote = self.vote(config, round, node, at, is_attempt);
            // A node that could have been asked was not, because the others leave no majority.
            if vote == Vote::Busy && lacks_permission && round.asked.is_empty() {
                return Vote::NotSent { why: "too few of the other nodes can be used".to_owned() };
            }
            vote
        };
        let votes: Box<[Vote]> = self.nodes.iter().zip(0..).map(vote).collect();
        let guarded = self.nodes.iter().zip(&votes).filter(|(_, vote)| vote.guarded().is_some());
        let guarded_after =
            guarded.filter_map(|(node, _)| Some(node.standing.as_ref()?.last_loss())).max();
        let excluded_by = |problem: fn(&Node, &Vote, Micros) -> bool| {
            let has_problem = |((node, vote), at): &((&Node, &Vote), u8)| {
                lacking.contains(*at) || problem(node, vote, self.now)
            };
            let count = self.nodes.iter().zip(&votes).zip(0..).filter(has_problem).count();
            excludes_majority(count, votes.len())
        };
        let refusal = if excluded_by(is_permanent_refusal) {
            Some(Refusal::Permanent)
        } else {
            excluded_by(is_refusal).then_some(Refusal::Temporary)
        };
        let left = round.t0.plus(config.validity()).since(self.now);
        // Without a round, the lease has ended before it could store its fencing token.
        let shortfall = if round.is_open() && round.verdict(config.quorum()) != Verdict::Won {
            Shortfall::NoQuorum
        } else if !round.is_open() || left <= 0 {
            Shortfall::TooLate
        } else {
            let minimum = duration_of(config.settings().min_validity);
            Shortfall::ShortValidity { left: duration_of(left), minimum }
        };
        let node_names = Arc::clone(self.node_names);
        let shortfall = Box::new(shortfall);
        Votes {
            node_names,
            votes,
            shortfall,
            is_attempt,
            guarded_after: guarded_after.map_or(Cause::Restart, |(_, cause)| cause),
            refusal,
            lacks_permission,
            holder: None,
        }
    }

    fn vote(
        &self,
        config: &Config,
        round: &Round<Micros>,
        node: &Node,
        at: u8,
        is_attempt: bool,
    ) -> Vote {
        let (asked, tally) = (round.asked.contains(at), &round.tally);
        let waited = self.now.since(round.t0);
        let is_decided_early = round.verdict(config.quorum()) != Verdict::Pending
            && waited < config.settings().node_timeout;
        let guarded = node.standing.as_ref().and_then(|standing| {
            Vote::of_guarded(standing, standing.purpose(config, !is_attempt), self.now)
        });
        let has_answered = node.standing.as_ref().is_some_and(|it| !it.held.is_empty());
        if tally.done.contains(at) {
            Vote::Granted
        } else if tally.missing.contains(at) {
            Vote::Missing
        } else if tally.foreign.contains(at) {
            Vote::Taken
        } else if asked && !tally.failed.contains(at) && is_decided_early {
            Vote::NotNeeded
        } else if asked
            && has_answered
            && let Some(why) = node.doubt(self.now)
        {
            Vote::Unwitnessed { why }
        } else if asked && !tally.failed.contains(at) {
            Vote::NoAnswer { after: duration_of(waited) }
        } else if let Some(reply) = node.refusal_since(round.t0).filter(|_| asked) {
            Vote::Refused { reply: String::from(reply) }
        } else if let Some((confirmed, needed)) =
            node.replicas.shortage_since(round.t0).filter(|_| asked)
        {
            Vote::Unconfirmed { confirmed, needed }
        } else if asked && node.connection.is_up() && node.standing.is_some() {
            guarded.unwrap_or(if is_attempt { Vote::CutOff } else { Vote::Missing })
        } else if asked {
            Vote::CutOff
        } else if !node.connection.is_up() || node.is_overloaded() {
            Vote::NotSent { why: not_sent_reason(node) }
        } else if let Some(guarded) = guarded {
            guarded
        } else if round.is_open() {
            Vote::Busy
        } else {
            Vote::NotNeeded
        }
    }
}

/// Whether the server refuses the command, or already the connection, and is not only busy.
fn is_refusal(node: &Node, vote: &Vote, _: Micros) -> bool {
    match (vote, &node.error) {
        (Vote::Refused { reply }, _)
        | (Vote::NotSent { .. }, Some(NodeError::Refused { reply, .. })) => !is_busy(reply),
        (Vote::NotSent { .. }, Some(NodeError::Replica)) => true,
        _ => false,
    }
}

/// Whether a node refuses the command until someone changes the settings.
fn is_permanent_refusal(node: &Node, vote: &Vote, now: Micros) -> bool {
    if let Vote::Refused { reply } = vote {
        let is_read_only = reply.starts_with("READONLY") || reply.starts_with("MASTERDOWN");
        return is_permanent(reply) || is_read_only && node.is_always_read_only(now);
    }
    let is_permanent = node.error.as_ref().is_some_and(NodeError::is_permanent);
    matches!(vote, Vote::NotSent { .. }) && is_permanent
}

pub(crate) fn not_sent_reason(node: &Node) -> String {
    match &node.error {
        _ if node.is_overloaded() => String::from("too many unanswered requests"),
        Some(error) => error.to_string(),
        None => String::from("not connected"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn votes(votes: &[Vote]) -> Votes {
        let names = ["a", "b", "c", "d", "e"].map(|name| format!("redis://redis-{name}:6379"));
        let node_names = names[..votes.len()].to_vec().into();
        let (votes, shortfall) = (votes.into(), Box::new(Shortfall::NoQuorum));
        Votes {
            node_names,
            votes,
            shortfall,
            is_attempt: true,
            guarded_after: Cause::Restart,
            refusal: None,
            lacks_permission: false,
            holder: None,
        }
    }

    #[test]
    fn nodes_with_equal_votes_are_grouped() {
        let silent = Vote::NoAnswer { after: Duration::from_millis(50) };
        let five = [Vote::Taken, Vote::Granted, Vote::Granted, silent.clone(), silent];
        assert_eq!(
            votes(&five).to_string(),
            "2 of 5 granted (redis-b, redis-c), 1 taken (redis-a), \
             2 no answer in 50 ms (redis-d, redis-e)"
        );
    }

    #[test]
    fn the_restart_guard_shows_when_leases_can_start() {
        let guarded = |up, counts_in| Vote::Guarded {
            up: Duration::from_secs(up),
            counts_in: Duration::from_secs(counts_in),
        };
        let all = votes(&[guarded(5, 26), guarded(4, 27), guarded(4, 27)]);
        assert_eq!(
            all.to_string(),
            "3 of 3 nodes may have restarted or failed over 4 s ago and forgotten locks; \
             no lock can be acquired for 27 s"
        );
        assert_eq!(all.guarded_for(), Some(Duration::from_secs(27)));
        let one = votes(&[Vote::Granted, Vote::Taken, guarded(1, 30)]);
        assert_eq!(one.guarded_for(), None);
        assert_eq!(
            one.to_string(),
            "1 of 3 granted (redis-a), 1 taken (redis-b); \
             1 of 3 nodes may have restarted or failed over 1 s ago and forgotten locks"
        );
    }
}
