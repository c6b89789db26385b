//! When a lease began and ended.

use smallvec::SmallVec;

use super::Judge;
use crate::NEVER;
use crate::cause::Cause;
use crate::names::text;
use crate::report::{Incident, LeaseEnd, LeaseSummary, NodeSummary};
use crate::shadow::state::NodeLease;
use crate::verb::Verb;

impl Judge<'_> {
    /// The latest time that a quorum of the lease's copies reaches or exceeds. With expiry times, that is when the
    /// lease loses its majority. If fewer nodes have stored the lease, it is the earliest of their times.
    fn latest_of_majority(&self, time: impl Fn(&NodeLease) -> i64) -> i64 {
        let mut times: SmallVec<i64, 5> = self.lease.stored_copies().map(time).collect();
        times.sort_unstable();
        times.get(times.len().saturating_sub(self.quorum)).copied().unwrap_or(0)
    }

    /// When a quorum of the nodes had stored the lease. Negating the times turns "latest" into "earliest".
    pub(crate) fn held_from(&self) -> i64 {
        -self.latest_of_majority(|copy| -copy.first.at)
    }

    /// When the TTLs that the lease has set no longer cover a quorum of the nodes.
    pub(super) fn promised_until(&self) -> i64 {
        self.latest_of_majority(|copy| copy.expires)
    }

    /// When the holder gave up the lease at this node. Besides a release with the token, that may be a plain `DEL` or a
    /// hand-over to another token, unless the holder comes back later and so shows that it had not let go. If the key's
    /// clients release with a token, a `DEL` counts only on the holder's own connection.
    pub(super) fn released_at(&self, copy: &NodeLease) -> Option<i64> {
        let deletion = copy.problems().loss.as_ref().filter(|loss| {
            let may_be_holders =
                !loss.is_from_non_holder && (loss.is_own || !self.key.habits.checks_token);
            let may_be_release =
                loss.is_exchange || (loss.cause == Cause::DeletedByThirdParty && may_be_holders);
            self.is_release(loss) || (may_be_release && !copy.has_failed())
        });
        copy.release.map(|release| release.mark.at).or(deletion.map(|loss| loss.mark.at))
    }

    /// When the first node got the holder's release.
    fn released(&self) -> Option<i64> {
        self.lease.copies.iter().filter_map(|copy| self.released_at(copy)).min()
    }

    /// How and when the lease ended. A release counts only if it came while a majority still had the key. Otherwise the
    /// lease is still held when the logs end, or its key was removed early, or its TTL ran out.
    pub(crate) fn end(&self) -> (LeaseEnd, i64) {
        let gone_at = self.latest_of_majority(|copy| copy.gone_at.unwrap_or(copy.expires));
        let last =
            self.lease.stored_copies().map(|copy| self.node(copy).stats.last).max().unwrap_or(0);
        match self.released() {
            Some(at) if at < gone_at || (at == gone_at && !self.lease.is_lost) => {
                (LeaseEnd::Released, at)
            }
            _ if gone_at > last => (LeaseEnd::Held, last),
            _ if gone_at < self.promised_until() => (LeaseEnd::Removed, gone_at),
            _ => (LeaseEnd::Expired, gone_at),
        }
    }

    pub(super) fn how_it_ended(&self) -> LeaseEnd {
        self.end().0
    }

    /// The lease as the report lists it. The next holder is shown only if it got the lock before this lease's release.
    pub(crate) fn summary(&self, incidents: Vec<Incident>) -> LeaseSummary {
        let (end, until) = self.end();
        let released = self.released();
        let second = self.lease.successor.as_ref().map(|successor| successor.1.clone());
        LeaseSummary {
            key: text(&self.key.name),
            database: self.key.database,
            token: self.lease.token.clone(),
            start: self.lease.copies.iter().map(|copy| copy.first.at).min().unwrap_or(0),
            held_from: self.is_held.then(|| self.held_from()),
            released,
            promised_until: Some(self.promised_until()).filter(|&at| at < NEVER),
            end,
            until,
            second_holder: second
                .filter(|it| self.is_held && released.is_none_or(|at| it.mark.at < at)),
            nodes: self.lease.copies.iter().map(|copy| self.node_summary(copy)).collect(),
            incidents,
        }
    }

    /// The lease at one node, as the report lists it. A grant that was retracted does not count as stored.
    fn node_summary(&self, copy: &NodeLease) -> NodeSummary {
        let is_stored = copy.was_granted();
        let late = self.late_renewal_at(copy).map(|(_, renewal)| renewal.mark.at);
        NodeSummary {
            node: copy.first.node.into(),
            stored_from: is_stored.then_some(copy.first.at),
            stored_until: copy.gone_at.filter(|_| is_stored),
            expires: Some(copy.expires).filter(|&at| is_stored && at < NEVER),
            renewals: copy.renewals.count,
            last_renewal: copy.last_renewal,
            renewals_sent: copy.renewals_sent.into(),
            released: self.released_at(copy),
            late_renewals: late.map_or(0, |_| copy.problems().late_renewals.into()),
            first_late_renewal: late,
            is_stored_again: late.is_some() && copy.problems().is_stored_again,
            is_acquired_late: copy.is_acquired_late,
            is_reentrant: copy
                .release
                .is_some_and(|release| release.mark.verbs.contains(&Some(Verb::HIncrBy))),
        }
    }
}
