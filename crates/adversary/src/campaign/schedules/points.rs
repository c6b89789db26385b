//! Which messages to hold.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::inference::baseline::calls;
use crate::inference::template::mask;
use crate::log::{Answer, Call, Entry, REDIS};
use crate::schedule::{CallId, Target};
use crate::{Role, Schedule};

/// A hold to play.
#[derive(Clone)]
pub(super) struct HoldPoint {
    pub(super) schedule: Schedule,
    /// Whether every run sends its request. Only then is something missing if it is not reached.
    pub(super) is_regular: bool,
    /// Whether its message comes between an acquisition and a release.
    pub(super) is_locked: bool,
    /// Those that explain a race best, and show it most surely, come first.
    pub(super) rank: u8,
    /// That of its request, among all of the leader.
    pub(super) place: usize,
}

impl HoldPoint {
    pub(super) fn is_reply(&self) -> bool {
        matches!(self.schedule.rules[0].target, Target::Reply(_))
    }
}

/// The holds for a command that has sent the `earlier` and the `latest` entries in two runs: each request, and each
/// reply of Redis. Equal labels do not show that two requests do the same, so none that recurs is left out.
pub(super) fn points(
    leader: usize,
    earlier: &[Entry],
    latest: &[Entry],
    is_service: bool,
) -> Vec<HoldPoint> {
    let [earlier_counts, totals] = [earlier, latest].map(|entries| {
        let mut counts = Counts::default();
        calls(entries).for_each(|call| counts.add(call));
        counts
    });
    let chosen = if is_service { first_round(latest) } else { 0..usize::MAX };
    let mut so_far = Counts::default();
    let mut points = Vec::new();
    let (mut has_used_redis, mut is_locked) = (false, false);
    for (index, call) in calls(latest).enumerate() {
        so_far.add(call);
        has_used_redis |= call.server == REDIS;
        // A random name is found again by its place among the requests with its verb.
        let is_random = earlier_counts.of(call, &call.label) == 0
            && earlier_counts.of(call, call.verb()) >= so_far.of(call, call.verb());
        let request = if is_random { call.verb() } else { &call.label };
        let (number, total, before) =
            (so_far.of(call, request), totals.of(call, request), earlier_counts.of(call, request));
        let id = CallId { server: call.server.clone(), request: request.to_owned(), number };
        // The later ticks of a timer and the later tries of a waiter come only in some runs.
        let is_counted = before == total && call.role != Some(Role::Renew);
        let is_regular = before > 0 && (number == 1 || is_random || is_counted);
        let recurs = number <= before || before == 0 || number == total;
        let mut add = |target, rank, is_locked| {
            if chosen.contains(&index) && recurs && call.answer != Answer::Unwanted {
                // A worker's wait for its next job has no reply.
                let is_regular = is_regular && !(call.blocks && matches!(target, Target::Reply(_)));
                let schedule = Schedule::hold(target, leader);
                points.push(HoldPoint { schedule, is_regular, is_locked, rank, place: index });
            }
        };
        let rank = if has_used_redis { 2 } else { 3 };
        let is_attempt = call.role == Some(Role::Acquire);
        let is_last_release = call.role == Some(Role::Release) && (number == total || is_service);
        add(
            Target::Request(id.clone()),
            if is_attempt && number == 1 { 0 } else { rank },
            is_locked,
        );
        is_locked = (is_locked || is_attempt) && !is_last_release;
        if call.server == REDIS {
            add(Target::Reply(id), if is_last_release { 1 } else { rank }, is_locked);
        }
    }
    points
}

/// The places among the requests of a service, from before its first attempt until after its release. Those between
/// that release and the next attempt may end one round or begin the next, so as many are taken before the first.
fn first_round(entries: &[Entry]) -> Range<usize> {
    let key = |call: &Call| call.uses.first().map(|used| mask(&used.key, '*'));
    let round = || {
        let (attempt, first) =
            calls(entries).enumerate().find(|(_, it)| it.role == Some(Role::Acquire))?;
        // Other locks may be taken under this one.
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

/// How often each label and each verb has come, for each server.
#[derive(Default)]
struct Counts<'a>(BTreeMap<(&'a str, &'a str), usize>);

impl<'a> Counts<'a> {
    fn add(&mut self, call: &'a Call) {
        for name in BTreeSet::from([&call.label, call.verb()]) {
            *self.0.entry((&call.server, name)).or_default() += 1;
        }
    }

    fn of(&self, call: &'a Call, name: &'a str) -> usize {
        self.0.get(&(&call.server, name)).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use crate::Role;
    use crate::log::{Call, Event, Log};

    fn held_in(is_service: bool, earlier: &str, latest: &str) -> String {
        let [earlier, latest] = [earlier, latest].map(|labels| {
            Log::of(labels.split(", ").map(|label| {
                let role = Role::ALL.iter().copied().find(|role| role.word() == label);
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
        let points = super::points(0, &earlier.entries, &latest.entries, is_service);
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
