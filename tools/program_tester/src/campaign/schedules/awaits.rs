//! Tests whether the leader waits for the requests that it sends under its lease. After a forgotten `await`, a write
//! can outlast the lease, so its hold must not be skipped. One run that delays them all replaces a hold for each.

use std::collections::{BTreeMap, BTreeSet};

use super::points::HoldPoint;
use super::reduction::Holds;
use super::search::Search;
use crate::analysis::footprint::SentRequest;
use crate::log::Scheduling;
use crate::schedule::{CallId, Delay, Survey};
use crate::{Profile, Role};

impl Search<'_> {
    /// Runs the leader alone, delays the requests that could outlast its lease (see [`Holds::maybe_unawaited`]), and
    /// records whether it has waited for them. If it goes on without even one, none counts as awaited: a background
    /// task may show only at its last request.
    pub(super) fn test_awaits(&mut self, holds: &mut Holds, leader: usize) {
        let delays = holds.delays(leader, &self.profile);
        let count = delays.len();
        let log = self.survey(leader, Survey::Awaits(delays));
        let awaited = log.entries.iter().filter(|entry| {
            matches!(entry.event.scheduling(), Some(Scheduling::Delayed { was_awaited: true }))
        });
        let awaits_all = awaited.count() == count;
        let points = holds.maybe_unawaited(leader, &self.profile).filter(|_| awaits_all);
        let positions = points.map(|point| point.position).collect();
        holds.awaited.insert(leader, positions);
    }
}

impl Holds {
    /// Whether to test that the leader waits for its requests before the hold at `point` is played. The test costs one
    /// run, so it pays only if it could save this hold and another. It can save the hold of a conflicting request if
    /// some run has kept the followers out before they used that data. The last write before a release is always held.
    pub(super) fn should_test_awaits(&self, point: &HoldPoint, profile: &Profile) -> bool {
        let leader = point.schedule.leader;
        let is_own = |index: &usize| self.points[*index].schedule.leader == leader;
        let played = self.played.iter().filter(|(index, _)| is_own(index));
        let while_denied =
            played.filter_map(|(_, it)| it.as_ref()?.footprint_while_denied.as_ref());
        let while_denied = Vec::from_iter(while_denied);
        let last_writes = self.last_writes(leader, profile);
        let mut saved = Vec::from_iter(self.maybe_unawaited(leader, profile));
        saved.retain(|point| {
            let call = self.call(point);
            !last_writes.contains(&point.position)
                && self.conflicts(leader, call, profile)
                && while_denied.iter().any(|footprint| !footprint.conflicts_with(call))
        });
        !self.awaited.contains_key(&leader)
            && saved.len() > 1
            && saved.iter().any(|it| it.position == point.position)
    }

    /// The holds of the requests on data that every run of the leader sends under its lease, and that could outlast the
    /// lease if nobody waits for them. A statement between `BEGIN` and `COMMIT` is not among them: it has no effect
    /// before the commit, which follows it on the same connection.
    fn maybe_unawaited(
        &self,
        leader: usize,
        profile: &Profile,
    ) -> impl Iterator<Item = &HoldPoint> {
        let own = self.points.iter().filter(move |point| point.schedule.leader == leader);
        own.filter(move |point| {
            let SentRequest { call, is_in_explicit_transaction, .. } =
                &self.requests[leader][point.position];
            let is_locked_request = point.is_locked && point.is_in_every_run && !point.is_reply();
            let is_on_data = call.role.is_none() && !profile.is_idle(call);
            is_locked_request && is_on_data && !is_in_explicit_transaction
        })
    }

    /// The requests to delay, sorted, to test whether the leader waits for them. A delay must outlast the usual pause
    /// until the leader's next request, which would then overtake the delayed one. Renewals and heartbeats are not
    /// taken for that next request, since they come regardless.
    fn delays(&self, leader: usize, profile: &Profile) -> Vec<(CallId, Delay)> {
        let long = self.first_and_last_writes(leader, profile);
        let is_progress =
            |it: &&SentRequest| it.call.role != Some(Role::Renew) && !profile.is_idle(&it.call);
        let mut delays =
            Vec::from_iter(self.maybe_unawaited(leader, profile).filter_map(|point| {
                let [own, later @ ..] = &self.requests[leader][point.position..] else {
                    return None;
                };
                let pause = later.iter().find(is_progress).map_or(0, |next| next.at - own.at);
                let delay = Delay { pause, is_like_hold: long.contains(&point.position) };
                Some((point.schedule.call()?.clone(), delay))
            }));
        delays.sort();
        delays
    }

    /// The positions of the first and the last conflicting write of each kind under the lease. These are delayed for as
    /// long as a hold would last, because a leader that waits with a timeout, say of 100 ms, sits out a brief delay.
    fn first_and_last_writes(&self, leader: usize, profile: &Profile) -> BTreeSet<usize> {
        let mut writes: BTreeMap<_, [usize; 2]> = BTreeMap::new();
        for point in self.maybe_unawaited(leader, profile) {
            let call = self.call(point);
            if call.access.may_write() && self.conflicts(leader, call, profile) {
                let kind = (call.kind(), call.connection, &call.access.subjects);
                let [first, last] = writes.entry(kind).or_insert([point.position; 2]);
                *first = point.position.min(*first);
                *last = point.position.max(*last);
            }
        }
        writes.into_values().flatten().collect()
    }
}
