//! The partial-order reduction: which holds need no run, because another hold has the same outcome.
//!
//! A hold divides the leader's requests into those before the followers' and those after them. Two holds are equivalent
//! if each request between them commutes with what the followers do. The last of such holds is their representative,
//! since it comes right before a conflict. That choice also shows most races whose read was not recognised.
//!
//! - In general, we assume that a follower does all that it was ever seen to do. A hold after the leader's last
//!   conflict is equivalent to the serial run, except in a service, which has further rounds.
//! - If the leader's lease keeps the followers out, only the requests that they send until then count. But a request
//!   that the leader does not wait for can outlast the lease, so `awaits` must show that it waits for each.
//! - Work that sends no request, such as a write to a file, may lie anywhere. So the requests on a lock and their
//!   replies are never skipped as equivalent.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::execution::Execution;
use super::points::{HoldPoint, Rank, hold_points};
use crate::analysis::footprint::{Footprint, SentRequest, sent_requests};
use crate::log::{Call, Entry, HoldEnd, REDIS, calls};
use crate::schedule::CallId;
use crate::{Profile, Role};

/// Whether a hold still needs a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Pending(Priority),
    Played,
    /// The hold is skipped, because the user's web server or worker also sends its request while idle.
    Idle,
    /// The hold is skipped, because its request is one of the [further polls](Holds::further_polls).
    Poll,
    /// The hold is skipped on one instance, where the other job would only wait for its turn.
    Queued,
    /// The hold is skipped in favour of the hold with this index, or with `None` in favour of a serial run.
    EquivalentTo(Option<usize>),
}

/// The order in which holds are played.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    /// Right before or after the lease, where most races show.
    AroundLease,
    /// A write outside the lock to data that the leader has read, such as an `UPDATE` after a `SELECT`.
    UnlockedUpdate,
    OnLock,
    UnlockedWrite,
    Other,
    /// The hold looks equivalent to another, but the program may use data that no request shows, such as a file.
    IfThereIsRoom,
}

impl Priority {
    /// How early to play a hold. The holds likeliest to show a race come first, because their number is limited and the
    /// search ends once every check has failed. `follows_read` says that `call` writes data that the leader has read
    /// before.
    fn of(point: &HoldPoint, call: &Call, follows_read: bool) -> Priority {
        let is_unlocked_write = !point.is_locked && call.access.may_write();
        match call.role {
            _ if point.rank <= Rank::ReplyToLastRelease => Priority::AroundLease,
            None if is_unlocked_write && follows_read => Priority::UnlockedUpdate,
            Some(Role::Acquire | Role::Release) => Priority::OnLock,
            None if is_unlocked_write => Priority::UnlockedWrite,
            _ => Priority::Other,
        }
    }
}

/// The holds of a test, and what the runs so far have shown about their requests.
#[derive(Default)]
pub(super) struct Holds {
    pub(super) points: Vec<HoldPoint>,
    /// For the main command and that of `--other`: its requests when it runs alone.
    pub(super) requests: [Vec<SentRequest>; 2],
    /// For each of the two commands: all that it was seen to use in any run.
    footprints: [Footprint; 2],
    /// For each leader that `awaits` has tested: the positions of the requests that it is known to wait for.
    pub(super) awaited: BTreeMap<usize, BTreeSet<usize>>,
    /// The holds that were played, by their indices in `points`. One whose run was void represents no other.
    pub(super) played: BTreeMap<usize, Option<Representative>>,
    /// See [`Holds::note_polls`].
    pub(super) repeated: BTreeSet<String>,
    /// Whether the holds have all passed on several instances, and those on one are still to come.
    pub(super) have_passed_on_several: bool,
}

/// A run that may stand for the holds before its own. The default is the serial run.
#[derive(Clone, Default)]
pub(super) struct Representative {
    /// The index of its hold in [`Holds::points`].
    index: Option<usize>,
    /// See [`Execution::footprint_while_denied`].
    pub(super) footprint_while_denied: Option<Footprint>,
    /// The server of its hold, if the followers waited for no visible reason.
    stuck_at: Option<String>,
    /// See [`Holds::end_of_turn`].
    pub(super) end_of_turn: Option<usize>,
}

impl Holds {
    /// Adds the holds of a command, from the entries of two runs in which it was alone. A request to Redis that the
    /// `earlier` run lacks may have a random key. That could be any key of another copy, so it conflicts with all.
    pub(super) fn add(
        &mut self,
        leader: usize,
        earlier: &[Entry],
        latest: &[Entry],
        is_service: bool,
    ) {
        let earlier_kinds = BTreeSet::from_iter(calls(earlier).map(Call::kind));
        let mut requests = sent_requests(latest);
        for SentRequest { call, .. } in requests.iter_mut().filter(|it| it.call.server == REDIS) {
            call.access.is_known &= earlier_kinds.contains(&call.kind());
        }
        self.requests[leader] = requests;
        self.points.extend(hold_points(leader, earlier, latest, is_service));
        self.points.sort_by_key(|point| (point.rank, point.schedule.leader));
    }

    /// Adds what the copies have used in a run. In another order they may take other branches, with new conflicts.
    pub(super) fn add_footprints(&mut self, execution: &Execution) {
        self.footprints.iter_mut().zip(&execution.footprints).for_each(|(all, new)| all.join(new));
    }

    /// Records the run of the hold with this index. If the run counts, it can represent other holds from now on.
    pub(super) fn mark_played(&mut self, index: usize, execution: &Execution, profile: &Profile) {
        self.note_polls(execution, profile);
        self.add_footprints(execution);
        let server = &self.call(&self.points[index]).server;
        let representative = Representative {
            index: Some(index),
            footprint_while_denied: execution.footprint_while_denied.clone(),
            stuck_at: matches!(execution.hold_end, Some(HoldEnd::Waits | HoldEnd::Stuck))
                .then(|| server.clone()),
            end_of_turn: self.end_of_turn(&self.points[index], execution, profile),
        };
        self.played.insert(index, execution.void.is_none().then_some(representative));
    }

    /// Whether the leader sends this request when it runs alone.
    pub(super) fn is_sent(&self, leader: usize, id: &CallId) -> bool {
        self.requests[leader].iter().filter(|sent| id.matches(&sent.call)).count() >= id.number
    }

    /// The request that a point holds, or whose reply it holds.
    pub(super) fn call(&self, point: &HoldPoint) -> &Call {
        &self.requests[point.schedule.leader][point.position].call
    }

    /// Whether a request of this leader conflicts with anything that a follower was ever seen to use. Without
    /// `--other`, the followers run the leader's own command. With it, that is so only if the main command leads more
    /// than one follower.
    pub(super) fn conflicts(&self, leader: usize, call: &Call, profile: &Profile) -> bool {
        let follows_itself =
            !profile.harness.has_other || leader == 0 && profile.harness.copies() > 2;
        self.footprints[1 - leader].conflicts_with(call)
            || follows_itself && self.footprints[leader].conflicts_with(call)
    }

    /// Whether a request of this leader is on data that a follower may race for. Requests on the lock are not, nor are
    /// those that a web server also sends while idle, such as a heartbeat.
    fn is_on_shared_data(&self, leader: usize, call: &Call, profile: &Profile) -> bool {
        call.role.is_none() && !profile.is_idle(call) && self.conflicts(leader, call, profile)
    }

    /// The status of each of the points. A pending hold is assumed to represent as many others as it can, so ask again
    /// after each run. Unless `reduces`, no hold is skipped.
    pub(super) fn statuses(&self, profile: &Profile, reduces: bool) -> Vec<Status> {
        let mut statuses = vec![Status::Played; self.points.len()];
        for leader in 0..self.requests.len() {
            Reduction::new(self, leader, profile, reduces).decide(&mut statuses);
        }
        if reduces && self.have_passed_on_several {
            self.skip_queued(&mut statuses);
        }
        statuses
    }

    /// The positions of the leader's last write to shared data at each server before each release. These writes are
    /// never skipped as equivalent, since they are the ones that a program most often forgets to wait for.
    pub(super) fn last_writes(&self, leader: usize, profile: &Profile) -> BTreeSet<usize> {
        let mut positions = BTreeSet::new();
        let mut latest_by_server = BTreeMap::new();
        for (position, SentRequest { call, .. }) in self.requests[leader].iter().enumerate() {
            if call.role == Some(Role::Release) {
                positions.extend(std::mem::take(&mut latest_by_server).into_values());
            } else if call.access.may_write() && self.is_on_shared_data(leader, call, profile) {
                latest_by_server.insert(&call.server, position);
            }
        }
        positions
    }

    /// The positions of the leader's writes to data that it has read before, such as the `UPDATE` after a `SELECT`. A
    /// hold there shows a lost update. Unreadable requests are left out, since each of them would qualify.
    pub(super) fn writes_after_reads(&self, leader: usize) -> BTreeSet<usize> {
        let mut reads = Footprint::default();
        let mut positions = BTreeSet::new();
        for (position, SentRequest { call, .. }) in self.requests[leader].iter().enumerate() {
            if !call.access.may_write() {
                reads.add(call);
            } else if call.access.is_known && reads.conflicts_with(call) {
                positions.insert(position);
            }
        }
        positions
    }
}

/// One pass of the reduction over the holds of one leader.
struct Reduction<'a> {
    holds: &'a Holds,
    profile: &'a Profile,
    leader: usize,
    reduces: bool,
    /// The leader's holds in the order of their messages, each with its index in [`Holds::points`].
    points: Vec<(usize, &'a HoldPoint)>,
    /// Whether the leader acquires a known lock.
    has_lock: bool,
    /// Whether any of its holds is at a request on shared data, and whether one under the lock is.
    shows_data: bool,
    shows_locked_data: bool,
    /// The index of its first hold at shared data or at a lock, if that holds a read of data.
    first_read: Option<usize>,
    further_polls: BTreeSet<usize>,
    /// Before this position, another thread of the leader may get the lock during a hold.
    last_competing_attempt: Option<usize>,
    last_writes: BTreeSet<usize>,
    writes_after_reads: BTreeSet<usize>,
}

impl<'a> Reduction<'a> {
    /// Collects the facts about a leader that are the same for all its holds.
    fn new(holds: &'a Holds, leader: usize, profile: &'a Profile, reduces: bool) -> Self {
        let mut points = Vec::from_iter(holds.points.iter().enumerate());
        points.retain(|(_, point)| point.schedule.leader == leader);
        points.sort_by_key(|(_, point)| (point.position, point.is_reply()));
        let is_shared = |it: &HoldPoint| holds.is_on_shared_data(leader, holds.call(it), profile);
        let first_read = points
            .iter()
            .find(|(_, point)| is_shared(point) || holds.call(point).role.is_some())
            .filter(|(_, point)| is_shared(point) && !holds.call(point).access.may_write());
        Reduction {
            holds,
            profile,
            leader,
            reduces,
            has_lock: points.iter().any(|(_, it)| holds.call(it).role == Some(Role::Acquire)),
            shows_data: points.iter().any(|(_, point)| is_shared(point)),
            shows_locked_data: points.iter().any(|(_, point)| point.is_locked && is_shared(point)),
            first_read: first_read.map(|(index, _)| *index),
            further_polls: holds.further_polls(leader),
            last_competing_attempt: holds.last_competing_attempt(leader, profile),
            last_writes: holds.last_writes(leader, profile),
            writes_after_reads: holds.writes_after_reads(leader),
            points,
        }
    }

    /// Decides for each hold of the leader whether it needs a run. The holds are visited from the last to the first,
    /// with a representative: a later hold that is played, and that is equivalent to the present one. At a conflict the
    /// representative is dropped, so the hold right before the conflict is played, and represents the earlier ones.
    fn decide(&self, statuses: &mut [Status]) {
        // The serial run is like a hold after the last request. But a service has further rounds after its last hold.
        let mut representative = (!self.profile.is_service()).then(Representative::default);
        let mut end = self.holds.requests[self.leader].len();
        for &(index, point) in self.points.iter().rev() {
            // If a reply is held, its request has already run.
            let start = point.position + usize::from(point.is_reply());
            representative =
                representative.filter(|it| self.still_represents(it, point, start..end));
            end = start;
            statuses[index] = self.status(index, point, representative.as_ref());
            // A run whose followers were kept out is the better representative, since less conflicts with it.
            if let Some(candidate) = self.as_representative(index, point, statuses[index])
                && (representative.is_none() || candidate.footprint_while_denied.is_some())
            {
                representative = Some(candidate);
            }
        }
    }

    /// Whether the representative of the leader's next hold also stands for the hold at `point`. Each request `between`
    /// the two must commute with the followers. Besides, followers that waited for no visible reason may have needed
    /// the held connection, as the threads of a web server do. They would get further during a hold at another server.
    fn still_represents(
        &self,
        representative: &Representative,
        point: &HoldPoint,
        mut between: Range<usize>,
    ) -> bool {
        let server = &self.holds.call(point).server;
        between.all(|position| self.commutes(position, representative))
            && representative.stuck_at.as_ref().is_none_or(|stuck_at| stuck_at == server)
    }

    /// Whether the followers may as well run before the leader's request at `position` as after it, given what they did
    /// in the representative's run. If the lease kept them out there, even a write to shared data commutes, provided
    /// that they did not use that data while they were denied, and that the write cannot outlast the lease. An
    /// acquisition or a release never commutes.
    fn commutes(&self, position: usize, representative: &Representative) -> bool {
        let SentRequest { call, is_in_explicit_transaction, .. } =
            &self.holds.requests[self.leader][position];
        match (call.role, &representative.footprint_while_denied) {
            (Some(Role::Acquire | Role::Release), _) => false,
            _ if self.further_polls.contains(&position) => true,
            // The followers are denied both before and after a renewal or a check of the lock.
            (Some(_), Some(_)) => true,
            _ if !self.holds.conflicts(self.leader, call, self.profile) => true,
            (_, None) => false,
            (None, Some(while_denied)) => {
                let awaited = self.holds.awaited.get(&self.leader);
                let is_awaited = *is_in_explicit_transaction
                    || awaited.is_some_and(|positions| positions.contains(&position));
                !while_denied.conflicts_with(call) && (is_awaited || self.profile.is_idle(call))
            }
        }
    }

    /// Whether one hold needs a run, given the later hold that is equivalent to it, if there is one. Two kinds are
    /// played even then: messages on a lock, since work that sends no request may lie next to them, and the last write
    /// before a release, since a program most often forgets to wait for that one. A hold whose equivalence is not
    /// trusted is played if there is room.
    fn status(
        &self,
        index: usize,
        point: &HoldPoint,
        representative: Option<&Representative>,
    ) -> Status {
        let call = self.holds.call(point);
        let may_be_skipped = self.reduces && call.role.is_none();
        let is_last_write = !point.is_reply() && self.last_writes.contains(&point.position);
        // Until its first conflict the leader may as well not have begun, as in the serial run that a follower leads.
        let is_before_all_conflicts =
            self.reduces && self.has_lock && self.first_read == Some(index);
        // Threads share memory, which no request shows.
        let may_race_own_thread = call.role.is_none()
            && !point.is_reply()
            && Some(point.position) < self.last_competing_attempt;
        match representative {
            _ if self.holds.played.contains_key(&index) => Status::Played,
            _ if may_be_skipped && self.profile.is_idle(call) => Status::Idle,
            _ if may_be_skipped && self.further_polls.contains(&point.position) => Status::Poll,
            _ if may_race_own_thread => Status::Pending(Priority::Other),
            Some(representative) if may_be_skipped && !is_last_write => {
                if self.trusts_equivalence(point, representative) {
                    Status::EquivalentTo(representative.index)
                } else {
                    Status::Pending(Priority::IfThereIsRoom)
                }
            }
            None if is_before_all_conflicts => Status::EquivalentTo(None),
            Some(_) | None => {
                let follows_read = self.writes_after_reads.contains(&point.position);
                Status::Pending(Priority::of(point, call, follows_read))
            }
        }
    }

    /// Whether a hold may be skipped because the requests say that it is equivalent to another. They say too little if
    /// the data is in a file: in "read the file, query the settings, write the file", only the hold of the harmless
    /// query shows the race. So there must be a known lock, which marks where such work lies. Besides, requests must
    /// show shared data, or the followers were kept out, or this is a reply, whose request has a hold of its own.
    fn trusts_equivalence(&self, point: &HoldPoint, representative: &Representative) -> bool {
        let shows_data = if point.is_locked { self.shows_locked_data } else { self.shows_data };
        let were_kept_out = representative.footprint_while_denied.is_some();
        self.has_lock && (shows_data || were_kept_out || point.is_reply())
    }

    /// The run with which a hold could represent earlier ones. For a pending hold we expect the best case: under the
    /// lock, the followers are denied and use nothing. Its real run corrects that. The hold of a renewal represents
    /// none, since it may stop only a thread in the background while the work goes on.
    fn as_representative(
        &self,
        index: usize,
        point: &HoldPoint,
        status: Status,
    ) -> Option<Representative> {
        match status {
            _ if self.holds.call(point).role == Some(Role::Renew) => None,
            Status::Played => self.holds.played.get(&index)?.clone(),
            Status::EquivalentTo(None) => Some(Representative::default()),
            Status::EquivalentTo(Some(_)) | Status::Idle | Status::Poll | Status::Queued => None,
            Status::Pending(Priority::IfThereIsRoom) => None,
            Status::Pending(_) => Some(Representative {
                index: Some(index),
                footprint_while_denied: point.is_locked.then(Footprint::default),
                ..Representative::default()
            }),
        }
    }
}
