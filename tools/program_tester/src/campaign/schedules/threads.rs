//! Lets the threads of one copy compete for their lock. During a usual hold, the other threads finish their work. That
//! hides a thread which, once its release is answered, clears a token that the next one has just stored.

use std::collections::BTreeMap;

use super::holds::ExploredHold;
use super::points::HoldPoint;
use super::reduction::Holds;
use super::search::Search;
use crate::{MAX_NODES, Profile, Role};

impl Search<'_> {
    /// Repeats each hold after which another thread of the leader may get the lock, and ends it at that grant. Unless
    /// the longer holds had to be shortened, they have shown that a failure is not due to a timeout of the program.
    pub(super) fn race_own_threads(&mut self, holds: &Holds, explored: &[ExploredHold]) {
        let last_attempts =
            [0, 1].map(|leader| holds.last_competing_attempt(leader, &self.profile));
        let played = explored.iter().filter(|hold| hold.was_played).map(|hold| &hold.point);
        let early = played.filter(|it| Some(it.position) < last_attempts[it.schedule.leader]);
        let mut points = Vec::from_iter(early.map(|it| HoldPoint {
            schedule: it.schedule.among_own_threads(),
            // How often a waiting thread tries is chance.
            is_in_every_run: it.is_in_every_run && holds.call(it).role != Some(Role::Acquire),
            ..*it
        }));
        // The copies take turns, so their instances make no difference.
        points.retain(|it| self.played.iter().all(|played| played.rules != it.schedule.rules));
        if !points.is_empty() && !self.has_shortened && !self.is_over() {
            self.play_and_confirm("schedules among a copy's own threads", &points);
        }
    }
}

impl Holds {
    /// The position of the leader's last attempt on a key that it asks the same server for on several connections.
    pub(super) fn last_competing_attempt(&self, leader: usize, profile: &Profile) -> Option<usize> {
        let mut keys = BTreeMap::new();
        let mut last = None;
        for (position, call) in self.requests[leader].iter().map(|sent| &sent.call).enumerate() {
            if call.role == Some(Role::Acquire) && !profile.is_idle(call) {
                let place =
                    (call.uses.first().map(|used| &used.key), call.connection as usize % MAX_NODES);
                let (first, has_several) = keys.entry(place).or_insert((call.connection, false));
                *has_several |= *first != call.connection;
                last = has_several.then_some(position).or(last);
            }
        }
        last
    }
}
