//! Which messages of a command can be held.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::guesses::template::mask;
use crate::log::{Answer, Call, Entry, REDIS, calls};
use crate::schedule::{CallId, Target};
use crate::{Role, Schedule};

/// A message at which the leader can be held.
#[derive(Clone)]
pub(super) struct HoldPoint {
    pub(super) schedule: Schedule,
    /// Whether every run has this message. Only then has the search missed something if the hold is not reached.
    pub(super) is_in_every_run: bool,
    /// Whether the message comes after an attempt to acquire, granted or not, and before a release ends that span. If a
    /// release is repeated, only its last repetition ends the span, except in a service.
    pub(super) is_locked: bool,
    pub(super) rank: Rank,
    /// The index of its request among all those of the leader.
    pub(super) position: usize,
}

/// The order of the points. Those that explain a race best, and show it most surely, come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// Shows a read before the lock.
    FirstAttempt,
    /// Shows a write after the release.
    ReplyToLastRelease,
    Other,
    /// A message before the leader's first request to Redis.
    BeforeRedis,
}

/// Identifies a message, in the order of sending: its leader, its position, and whether it is the reply.
pub(super) type Place = (usize, usize, bool);

impl HoldPoint {
    pub(super) fn is_reply(&self) -> bool {
        matches!(self.schedule.rules[0].target, Target::Reply(_))
    }

    pub(super) fn place(&self) -> Place {
        (self.schedule.leader, self.position, self.is_reply())
    }
}

/// The holds for a command that has logged the `earlier` and the `latest` entries in two runs: one at each request of
/// the latest run that [may recur](Occurrence::may_recur), and one at its reply if that comes from Redis. The rounds of
/// a loop get separate holds, since equal labels do not show that two requests do the same. But of the repetitions
/// beyond the earlier run's count, only the last is held. A service never ends, so only its first round is held. The
/// goodbye of a TLS connection is never held.
pub(super) fn hold_points(
    leader: usize,
    earlier: &[Entry],
    latest: &[Entry],
    is_service: bool,
) -> Vec<HoldPoint> {
    let [earlier_counts, latest_counts] = [earlier, latest].map(|entries| {
        let mut counts = Counts::default();
        calls(entries).for_each(|call| counts.add(call));
        counts
    });
    let positions = if is_service { first_round(latest) } else { 0..usize::MAX };
    let mut so_far = Counts::default();
    let mut points = Vec::new();
    let mut has_used_redis = false;
    let mut is_locked = false;
    for (position, call) in calls(latest).enumerate() {
        so_far.add(call);
        has_used_redis |= call.server == REDIS;
        let occurrence = Occurrence::of(call, &so_far, &earlier_counts, &latest_counts);
        let is_held = positions.contains(&position)
            && occurrence.may_recur()
            && call.answer != Answer::Unwanted;
        let mut add = |target, rank, is_locked| {
            // A worker's wait for its next job, such as `BRPOP`, may get no reply.
            let may_not_come = call.blocks && matches!(target, Target::Reply(_));
            let is_in_every_run = occurrence.is_in_every_run(call) && !may_not_come;
            let schedule = Schedule::hold(target, leader);
            let point = HoldPoint { schedule, is_in_every_run, is_locked, rank, position };
            points.extend(is_held.then_some(point));
        };
        let id = &occurrence.id;
        let is_attempt = call.role == Some(Role::Acquire);
        let is_last_release =
            call.role == Some(Role::Release) && (id.number == occurrence.in_latest || is_service);
        let rank = if has_used_redis { Rank::Other } else { Rank::BeforeRedis };
        let request_rank = if is_attempt && id.number == 1 { Rank::FirstAttempt } else { rank };
        add(Target::Request(id.clone()), request_rank, is_locked);
        is_locked = (is_locked || is_attempt) && !is_last_release;
        if call.server == REDIS {
            let reply_rank = if is_last_release { Rank::ReplyToLastRelease } else { rank };
            add(Target::Reply(id.clone()), reply_rank, is_locked);
        }
    }
    points
}

/// One request of the latest run, and how often each of the two runs has sent its like.
struct Occurrence {
    id: CallId,
    has_random_label: bool,
    in_earlier: usize,
    in_latest: usize,
}

impl Occurrence {
    /// Names a request so that another run can find it again: by its label, and its number among those with that label.
    /// If only the latest run has the label, as with `GET /zxc` where the earlier one had `GET /qwe`, it is taken to be
    /// random, provided that the earlier run has enough requests with that verb. The request is then found by its
    /// number among those with its verb.
    fn of(call: &Call, so_far: &Counts<'_>, earlier: &Counts<'_>, latest: &Counts<'_>) -> Self {
        let has_random_label = earlier.of(call, &call.label) == 0
            && earlier.of(call, call.verb()) >= so_far.of(call, call.verb());
        let name = if has_random_label { call.verb() } else { &call.label };
        let number = so_far.of(call, name);
        Occurrence {
            id: CallId { server: call.server.clone(), request: name.to_owned(), number },
            has_random_label,
            in_earlier: earlier.of(call, name),
            in_latest: latest.of(call, name),
        }
    }

    /// Whether a later run may send this request too, so that its hold is worth a try. If the earlier run has polled
    /// three times and the latest six, the fourth and fifth poll are not held; the last one is. A kind of request that
    /// the earlier run lacks altogether is always tried.
    fn may_recur(&self) -> bool {
        let number = self.id.number;
        number <= self.in_earlier || self.in_earlier == 0 || number == self.in_latest
    }

    /// Whether every run is expected to send this request. The later ticks of a timer and the later tries of a waiter
    /// come only in some runs. So a repetition of a label is expected only if both runs have equally many, and it is no
    /// renewal. A request with a random label is always expected.
    fn is_in_every_run(&self, call: &Call) -> bool {
        let has_fixed_count = self.in_earlier == self.in_latest && call.role != Some(Role::Renew);
        self.in_earlier > 0 && (self.id.number == 1 || self.has_random_label || has_fixed_count)
    }
}

/// The positions of the requests in the first round of a service: from before its first attempt on the lock until its
/// next attempt after the release. The requests between that release and that attempt may end one round or begin the
/// next, so equally many are taken before the first attempt. Without a second round, all requests are taken.
fn first_round(entries: &[Entry]) -> Range<usize> {
    let key = |call: &Call| call.uses.first().map(|used| mask(&used.key, '*'));
    let round = || {
        let (attempt, first) =
            calls(entries).enumerate().find(|(_, it)| it.role == Some(Role::Acquire))?;
        // Other locks may be taken under this one, and do not end the round.
        let next = |role, from: usize| {
            let is_next = |call: &Call| call.role == Some(role) && key(call) == key(first);
            Some(from + calls(entries).skip(from).position(is_next)?)
        };
        let release = next(Role::Release, attempt).unwrap_or(attempt);
        let end = next(Role::Acquire, release + 1)?;
        Some(attempt.saturating_sub(end - release - 1)..end)
    };
    round().unwrap_or(0..usize::MAX)
}

/// How many requests each server has got with each label, and with each verb.
#[derive(Default)]
struct Counts<'a>(BTreeMap<(&'a str, &'a str), usize>);

impl<'a> Counts<'a> {
    /// Counts a request under its label and under its verb, but only once if the two are equal, as for `COMMIT`.
    fn add(&mut self, call: &'a Call) {
        for name in BTreeSet::from([&call.label, call.verb()]) {
            *self.0.entry((&call.server, name)).or_default() += 1;
        }
    }

    /// How many requests with the label or verb `name` the server of `call` has got.
    fn of(&self, call: &'a Call, name: &'a str) -> usize {
        self.0.get(&(&call.server, name)).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use strum::VariantArray;

    use crate::Role;
    use crate::log::{Call, Event, Log};

    fn held_in(is_service: bool, earlier: &str, latest: &str) -> String {
        let [earlier, latest] = [earlier, latest].map(|labels| {
            Log::of(labels.split(", ").map(|label| {
                let role = Role::VARIANTS.iter().copied().find(|role| role.word() == label);
                (
                    0,
                    Event::Call(Box::new(Call {
                        label: label.to_owned(),
                        role,
                        ..Call::default()
                    })),
                )
            }))
        });
        let points = super::hold_points(0, &earlier.entries, &latest.entries, is_service);
        let ids = points.iter().filter_map(|point| point.schedule.call());
        ids.map(|id| format!("{} #{}", id.request, id.number)).collect::<Vec<_>>().join(", ")
    }

    fn held(earlier: &str, latest: &str) -> String {
        held_in(false, earlier, latest)
    }

    #[test]
    fn no_repetition_is_left_out() {
        assert_eq!(held("a, a, b, a, a", "a, a, b, a, a"), "a #1, a #2, b #1, a #3, a #4");
    }

    #[test]
    fn a_service_is_held_in_one_round() {
        let run = "a, b, c, read, acquire, x, release, y, read, acquire, x, release, y, read";
        assert_eq!(
            held_in(true, run, run),
            "c #1, read #1, acquire #1, x #1, release #1, y #1, read #2"
        );
        assert_eq!(held_in(true, "a, acquire, x", "a, acquire, x"), "a #1, acquire #1, x #1");
    }

    #[test]
    fn a_random_name_is_found_by_its_verb() {
        assert_eq!(held("GET /cart, GET /qwe", "GET /cart, GET /zxc"), "GET /cart #1, GET #2");
    }
}
