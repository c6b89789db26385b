//! The holds that a queue makes needless: those on one instance during which the other job only waits for its turn, and
//! those of a client that asks again whether its job is done.
//!
//! One hold with a stuck follower says little about the next, since a mutex may cover only a part of the job. So a span
//! of holds is skipped only if the follower was stuck at both its ends, and did not get in while the leader went from
//! the one to the other. The same holds on several instances then show all that these could.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::execution::Execution;
use super::points::{HoldPoint, Place};
use super::reduction::{Holds, Status};
use crate::analysis::conflicts::with_exact_keys;
use crate::analysis::footprint::{Footprint, SentRequest, sent_requests};
use crate::log::{Call, HoldEnd, REDIS, Scheduling};
use crate::{Profile, Role};

impl Holds {
    /// Notes the kinds of requests that one connection has sent more often in a run than all copies do alone.
    pub(super) fn note_polls(&mut self, execution: &Execution, profile: &Profile) {
        let mut counts = BTreeMap::new();
        for entry in &execution.log.entries {
            if let Some(call) = entry.event.call() {
                *counts.entry((entry.copy, call.connection, call.kind())).or_insert(0) += 1;
            }
        }
        let usual = |kind: &String| {
            (0..profile.harness.copies())
                .filter_map(|copy| profile.baseline(copy).counts.get(kind))
                .sum::<usize>()
        };
        counts.retain(|(.., kind), count| profile.harness.has_queue() && *count > usual(kind));
        self.repeated.extend(counts.into_keys().map(|(.., kind)| kind));
    }

    /// The positions at which the leader polls again. A connection polls if it ends by repeating one request on the same
    /// keys, and does so more often while something is held. The hold of its first poll delays the others too.
    pub(super) fn further_polls(&self, leader: usize) -> BTreeSet<usize> {
        let mut connections: BTreeMap<u32, (&Call, Vec<usize>)> = BTreeMap::new();
        let keys = |call: &Call| with_exact_keys(call).access.subjects;
        for (position, SentRequest { call, .. }) in self.requests[leader].iter().enumerate() {
            match connections.get_mut(&call.connection) {
                Some((first, further))
                    if first.label == call.label && keys(first) == keys(call) =>
                {
                    further.push(position)
                }
                _ => _ = connections.insert(call.connection, (call, Vec::new())),
            }
        }
        let is_poll = |call: &Call| {
            call.server == REDIS && call.role.is_none() && self.repeated.contains(&call.kind())
        };
        connections
            .into_values()
            .filter(|(first, _)| is_poll(first))
            .flat_map(|(_, further)| further)
            .collect()
    }

    /// If the followers were stuck during a hold: the position of the leader's first request that has not followed
    /// in its usual order, or that conflicts with what they had sent until then.
    pub(super) fn end_of_turn(
        &self,
        point: &HoldPoint,
        execution: &Execution,
        profile: &Profile,
    ) -> Option<usize> {
        let entries = &execution.log.entries;
        let from = entries
            .iter()
            .position(|it| matches!(it.event.scheduling(), Some(Scheduling::Held(_))))?;
        let until = entries.iter().position(|it| {
            matches!(it.event.scheduling(), Some(Scheduling::HoldEnded(HoldEnd::Stuck)))
        })?;
        let leader = point.schedule.leader;
        let polls = BTreeSet::from_iter(
            self.further_polls(leader).into_iter().map(|it| self.requests[leader][it].call.kind()),
        );
        let is_of_job = |call: &Call| {
            call.role != Some(Role::Renew)
                && !profile.is_idle(call)
                && !polls.contains(&call.kind())
        };
        let mut sent = sent_requests(entries);
        sent.retain(|it| it.entry > from && is_of_job(&it.call));
        let (during, after) = sent.split_at(sent.partition_point(|it| it.entry < until));
        let mut of_followers = Footprint::default();
        during.iter().for_each(|it| of_followers.add(&with_exact_keys(&it.call)));
        let mut after = after.iter().map(|it| &it.call);
        let mut usual = self.requests[leader]
            .iter()
            .map(|it| &it.call)
            .enumerate()
            .skip(point.position + usize::from(point.is_reply()));
        let differs = usual.find(|(_, usual)| {
            let is_as_usual = |call: &Call| {
                call.is_readable()
                    && call.kind() == usual.kind()
                    && !of_followers.conflicts_with(&with_exact_keys(call))
            };
            is_of_job(usual) && !after.next().is_some_and(is_as_usual)
        });
        Some(differs.map_or(self.requests[leader].len(), |(position, _)| position))
    }

    /// For each played hold with stuck followers: the places from it to the end of the leader's turn.
    fn turns(&self) -> impl Iterator<Item = Range<Place>> {
        self.played.iter().filter_map(|(index, run)| {
            let start @ (leader, ..) = self.points[*index].place();
            Some(start..(leader, run.as_ref()?.end_of_turn?, false))
        })
    }

    /// Skips the pending holds that lie between two of one turn.
    pub(super) fn skip_queued(&self, statuses: &mut [Status]) {
        for turn in self.turns() {
            let last = self
                .turns()
                .map(|it| it.start)
                .filter(|it| turn.contains(it))
                .fold(turn.start, Ord::max);
            for (point, status) in self.points.iter().zip(&mut *statuses) {
                if (turn.start..last).contains(&point.place())
                    && matches!(status, Status::Pending(_) | Status::EquivalentTo(_))
                {
                    *status = Status::Queued;
                }
            }
        }
    }

    /// Of these holds, the one whose run may save most others: the last of a known turn, or else the first.
    pub(super) fn next_end_of_turn(&self, pending: &[usize]) -> Option<usize> {
        let place = |index: &usize| self.points[*index].place();
        let in_turns =
            pending.iter().copied().filter(|it| self.turns().any(|turn| turn.contains(&place(it))));
        in_turns.max_by_key(place).or(pending.iter().copied().min_by_key(place))
    }
}
