//! Which holds need no run, because another one has the same outcome. It is a partial-order reduction.
//!
//! A hold cuts the leader's requests in two, and the other copy runs in the cut. Two cuts are equivalent if no request
//! between them conflicts with what the other copy does there. Of such holds the last is played, since it comes right
//! before a conflict. That also shows most races whose read was not recognised.
//!
//! - Usually the other copy may do all that it was ever seen to do. A hold after the last conflict is like the serial run.
//! - Under a lease it may have been only denied, and then just the requests that it has sent until then count. But a
//!   request that the leader does not wait for can outlast the lease, so a survey must show that it waits for each.
//! - Work that sends no request may lie anywhere. So the requests on a lock and their replies are always held.

use std::collections::{BTreeMap, BTreeSet};

use super::points::HoldPoint;
use super::trial::Trial;
use crate::analysis::footprint::{Footprint, Sent};
use crate::log::{Call, HoldEnd, REDIS};
use crate::schedule::{CallId, Delay};
use crate::{Profile, Role};

/// What becomes of a hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// It is still to be played.
    Due(Priority),
    Played,
    /// A server also sends its request while idle.
    Idle,
    /// It is equivalent to the hold with this index, or else to the serial run.
    Like(Option<usize>),
}

/// The order in which holds are played.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    /// Right before or after the lease, where most races show.
    AroundLease,
    /// A write outside the lock that changes what the leader has read.
    UnlockedUpdate,
    OnLock,
    UnlockedWrite,
    Other,
    /// It is equivalent to another, but only as far as requests show, and those show no lock, or none of the data at stake.
    IfThereIsRoom,
}

impl Priority {
    fn of(point: &HoldPoint, call: &Call, follows_read: bool) -> Priority {
        let is_unlocked_write = !point.is_locked && call.access.may_write();
        match call.role {
            _ if point.rank < 2 => Priority::AroundLease,
            None if is_unlocked_write && follows_read => Priority::UnlockedUpdate,
            Some(Role::Acquire | Role::Release) => Priority::OnLock,
            None if is_unlocked_write => Priority::UnlockedWrite,
            _ => Priority::Other,
        }
    }
}

/// The holds of a test, and what is known about their requests.
#[derive(Default)]
pub(super) struct Holds {
    pub(super) points: Vec<HoldPoint>,
    /// For the command and that of `--other`: its requests when it runs alone, and all that it was seen to use.
    alone: [Vec<Sent>; 2],
    used: [Footprint; 2],
    /// The leaders that were surveyed, with the places of the requests that they wait for.
    awaited: BTreeMap<usize, BTreeSet<usize>>,
    /// By the index of a point. `None` if its run was void.
    played: BTreeMap<usize, Option<Cover>>,
}

/// A run that may stand for the holds before its own.
#[derive(Clone, Default)]
struct Cover {
    index: Option<usize>,
    /// See [`Trial::until_denied`].
    until_denied: Option<Footprint>,
    /// The server of its hold, if the other copy has waited for no visible reason. It may need the held connection,
    /// and would get further during a hold elsewhere.
    stuck_at: Option<String>,
}

impl Holds {
    /// `points` and `alone` come from the same run, and `earlier` from the one before it.
    pub(super) fn add(
        &mut self,
        leader: usize,
        points: Vec<HoldPoint>,
        mut alone: Vec<Sent>,
        earlier: &BTreeSet<String>,
    ) {
        for Sent { call, .. } in alone.iter_mut().filter(|sent| sent.call.server == REDIS) {
            // A key with a random name may be any of the other copy's.
            call.access.is_known &= earlier.contains(&call.kind());
        }
        self.alone[leader] = alone;
        self.points.extend(points);
        self.points.sort_by_key(|point| (point.rank, point.schedule.leader));
    }

    pub(super) fn learn(&mut self, trial: &Trial) {
        self.used.iter_mut().zip(&trial.used).for_each(|(known, used)| known.join(used));
    }

    /// The same for the run of one of the points.
    pub(super) fn learn_from(&mut self, index: usize, trial: &Trial) {
        self.learn(trial);
        let server = &self.call(&self.points[index]).server;
        let cover = Cover {
            index: Some(index),
            until_denied: trial.until_denied.clone(),
            stuck_at: (trial.hold_end == Some(HoldEnd::Waits)).then(|| server.clone()),
        };
        self.played.insert(index, trial.void.is_none().then_some(cover));
    }

    /// For the next search through the same points.
    pub(super) fn forget_runs(&mut self) {
        self.played.clear();
    }

    /// Whether the leader sends this request when it runs alone.
    pub(super) fn has(&self, leader: usize, id: &CallId) -> bool {
        self.alone[leader].iter().filter(|sent| id.matches(&sent.call)).count() >= id.number
    }

    pub(super) fn call(&self, point: &HoldPoint) -> &Call {
        &self.alone[point.schedule.leader][point.place].call
    }

    /// Whether a request of this leader may conflict with one of the copies that follow it.
    pub(super) fn conflicts(&self, leader: usize, call: &Call, profile: &Profile) -> bool {
        let has_twin = !profile.harness.has_other || leader == 0 && profile.harness.copies() > 2;
        self.used[1 - leader].conflicts_with(call)
            || has_twin && self.used[leader].conflicts_with(call)
    }

    /// One for each point. A hold that is due is expected to stand for as many as it can, so each run changes this.
    pub(super) fn fates(&self, profile: &Profile, reduces: bool) -> Vec<Fate> {
        let mut fates = vec![Fate::Played; self.points.len()];
        for leader in 0..self.alone.len() {
            self.decide(leader, profile, reduces, &mut fates);
        }
        fates
    }

    fn decide(&self, leader: usize, profile: &Profile, reduces: bool, fates: &mut [Fate]) {
        let alone = &self.alone[leader];
        let mut own = Vec::from_iter(self.points.iter().enumerate());
        own.retain(|(_, point)| point.schedule.leader == leader);
        own.sort_by_key(|(_, point)| (point.place, point.is_reply()));
        let is_at_stake = |point: &HoldPoint| {
            let call = self.call(point);
            call.role.is_none() && !profile.is_idle(call) && self.conflicts(leader, call, profile)
        };
        let shows_data = own.iter().any(|(_, point)| is_at_stake(point));
        let shows_locked_data = own.iter().any(|(_, point)| point.is_locked && is_at_stake(point));
        // Before its first conflict, the leader may as well not have begun. That is the other serial run.
        let first = own.iter().find(|(_, it)| is_at_stake(it) || self.call(it).role.is_some());
        let first = first.filter(|(_, it)| is_at_stake(it) && !self.call(it).access.may_write());
        let has_lock = own.iter().any(|(_, it)| self.call(it).role == Some(Role::Acquire));
        let first = first.filter(|_| reduces && has_lock).map(|(index, _)| *index);
        let last_writes = self.last_writes(leader, profile);
        let updates = self.writes_after_reads(leader);
        // A service has further rounds after its last point.
        let mut cover = Some(Cover::default()).filter(|_| !profile.is_service());
        let mut end = alone.len();
        for (index, point) in own.into_iter().rev() {
            let start = point.place + usize::from(point.is_reply());
            let mut between = start..std::mem::replace(&mut end, start);
            cover =
                cover.filter(|it| between.all(|place| self.commutes(leader, place, it, profile)));
            let call = self.call(point);
            cover.take_if(|it| it.stuck_at.as_ref().is_some_and(|server| *server != call.server));
            let is_last_write = !point.is_reply() && last_writes.contains(&point.place);
            let is_seen = if point.is_locked { shows_locked_data } else { shows_data };
            let (fate, new) = match (self.played.get(&index), &cover) {
                (Some(cover), _) => (Fate::Played, cover.clone()),
                (None, _) if reduces && call.role.is_none() && profile.is_idle(call) => {
                    (Fate::Idle, None)
                }
                (None, Some(cover)) if reduces && call.role.is_none() && !is_last_write => {
                    let is_sure =
                        has_lock && (is_seen || point.is_reply() || cover.until_denied.is_some());
                    let fallback = Fate::Due(Priority::IfThereIsRoom);
                    (if is_sure { Fate::Like(cover.index) } else { fallback }, None)
                }
                (None, None) if Some(index) == first => (Fate::Like(None), Some(Cover::default())),
                (None, _) => {
                    let priority = Priority::of(point, call, updates.contains(&point.place));
                    let until_denied = point.is_locked.then(Footprint::default);
                    let expected = Cover { index: Some(index), until_denied, stuck_at: None };
                    (Fate::Due(priority), Some(expected))
                }
            };
            fates[index] = fate;
            // The hold of a renewal may stop only a thread in the background.
            let new = new.filter(|_| call.role != Some(Role::Renew));
            if new.as_ref().is_some_and(|it| it.until_denied.is_some() || cover.is_none()) {
                cover = new;
            }
        }
    }

    /// Whether the other copy may as well run before this request of the leader as after it.
    fn commutes(&self, leader: usize, place: usize, cover: &Cover, profile: &Profile) -> bool {
        let Sent { call, is_pinned, .. } = &self.alone[leader][place];
        match (call.role, &cover.until_denied) {
            (Some(Role::Acquire | Role::Release), _) => false,
            (Some(_), Some(_)) => true,
            _ if !self.conflicts(leader, call, profile) => true,
            (_, None) => false,
            (None, Some(until_denied)) => {
                let is_awaited = *is_pinned
                    || self.awaited.get(&leader).is_some_and(|places| places.contains(&place));
                !until_denied.conflicts_with(call) && (is_awaited || profile.is_idle(call))
            }
        }
    }

    /// The places of the last conflicting write at each server before each release. Those are always held, since
    /// the leader most often goes on without them.
    fn last_writes(&self, leader: usize, profile: &Profile) -> BTreeSet<usize> {
        let (mut places, mut latest) = (BTreeSet::new(), BTreeMap::new());
        for (place, Sent { call, .. }) in self.alone[leader].iter().enumerate() {
            if call.role == Some(Role::Release) {
                places.extend(std::mem::take(&mut latest).into_values());
            } else if call.role.is_none()
                && call.access.may_write()
                && !profile.is_idle(call)
                && self.conflicts(leader, call, profile)
            {
                latest.insert(&call.server, place);
            }
        }
        places
    }

    /// Whether a survey could save the run of this point, and of another.
    pub(super) fn is_survey_due(&self, point: &HoldPoint, profile: &Profile) -> bool {
        let leader = point.schedule.leader;
        let is_own = |index: &usize| self.points[*index].schedule.leader == leader;
        let covers = self.played.iter().filter(|(index, _)| is_own(index));
        let denials =
            Vec::from_iter(covers.filter_map(|(_, it)| it.as_ref()?.until_denied.as_ref()));
        let mut saved = Vec::from_iter(self.loose_requests(leader, profile));
        let last_writes = self.last_writes(leader, profile);
        saved.retain(|point| {
            let call = self.call(point);
            !last_writes.contains(&point.place)
                && self.conflicts(leader, call, profile)
                && denials.iter().any(|until_denied| !until_denied.conflicts_with(call))
        });
        !self.awaited.contains_key(&leader)
            && saved.len() > 1
            && saved.iter().any(|it| it.place == point.place)
    }

    /// The holds of the requests under a lease that are not [pinned](Sent::is_pinned).
    fn loose_requests(&self, leader: usize, profile: &Profile) -> impl Iterator<Item = &HoldPoint> {
        self.points.iter().filter(move |point| {
            point.schedule.leader == leader && point.is_locked && point.is_regular && {
                let Sent { call, is_pinned, .. } = &self.alone[leader][point.place];
                !point.is_reply() && call.role.is_none() && !is_pinned && !profile.is_idle(call)
            }
        })
    }

    /// It delays them all, since a task that nobody waits for shows only at its last request. The leader may also wait
    /// with a timeout, so the first and the last write of each kind are delayed for as long as a hold would last.
    pub(super) fn survey(&self, leader: usize, profile: &Profile) -> Vec<(CallId, Delay)> {
        let mut writes: BTreeMap<_, [usize; 2]> = BTreeMap::new();
        for point in self.loose_requests(leader, profile) {
            let call = self.call(point);
            if call.access.may_write() && self.conflicts(leader, call, profile) {
                let kind = (call.kind(), call.connection, &call.access.subjects);
                let [first, last] = writes.entry(kind).or_insert([point.place; 2]);
                (*first, *last) = (point.place.min(*first), point.place.max(*last));
            }
        }
        let long = BTreeSet::from_iter(writes.into_values().flatten());
        let is_next =
            |next: &&Sent| next.call.role != Some(Role::Renew) && !profile.is_idle(&next.call);
        let mut requests =
            Vec::from_iter(self.loose_requests(leader, profile).filter_map(|point| {
                let [own, later @ ..] = &self.alone[leader][point.place..] else { return None };
                let pause = later.iter().find(is_next).map_or(0, |next| next.at - own.at);
                let delay = Delay { pause, is_like_hold: long.contains(&point.place) };
                Some((point.schedule.call()?.clone(), delay))
            }));
        requests.sort();
        requests
    }

    /// Notes whether the leader has waited for each of those.
    pub(super) fn set_awaited(&mut self, leader: usize, is_so: bool, profile: &Profile) {
        let places = self.loose_requests(leader, profile).filter(|_| is_so).map(|it| it.place);
        self.awaited.insert(leader, places.collect());
    }

    /// The places of the leader's requests that change what an earlier one has read.
    pub(super) fn writes_after_reads(&self, leader: usize) -> BTreeSet<usize> {
        let mut reads = Footprint::default();
        let mut places = BTreeSet::new();
        for (place, Sent { call, .. }) in self.alone[leader].iter().enumerate() {
            if !call.access.may_write() {
                reads.add(call);
            } else if call.access.is_known && reads.conflicts_with(call) {
                places.insert(place);
            }
        }
        places
    }
}
