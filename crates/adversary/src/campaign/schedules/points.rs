//! Which messages to hold.

use std::collections::{BTreeMap, BTreeSet};

use crate::inference::baseline::{calls, solo};
use crate::log::{Answer, Call, Log, REDIS};
use crate::schedule::{CallId, Target};
use crate::{Role, Schedule};

/// A hold to play.
pub(super) struct HoldPoint {
    pub(super) schedule: Schedule,
    /// Whether every run sends its request. Only then is something missing if it is not reached.
    pub(super) is_regular: bool,
    /// Those that explain a race best, and show it most surely, come first.
    pub(super) rank: u8,
}

/// The holds for a command that has led these two runs: each request, and each reply of Redis. Of a repeated request,
/// the first two and the last will do, unless it is unreadable.
pub(super) fn points(leader: usize, earlier: &Log, latest: &Log) -> Vec<HoldPoint> {
    let [earlier_counts, totals] = [earlier, latest].map(|log| {
        let mut counts = Counts::default();
        calls(solo(log)).for_each(|call| counts.add(call));
        counts
    });
    let mut so_far = Counts::default();
    let mut points = Vec::new();
    let mut has_used_redis = false;
    for call in calls(solo(latest)) {
        so_far.add(call);
        has_used_redis |= call.server == REDIS;
        // A random name is found again by its place among the requests with its verb.
        let is_random = earlier_counts.of(call, &call.label) == 0
            && earlier_counts.of(call, call.verb()) >= so_far.of(call, call.verb());
        let request = if is_random { call.verb() } else { &call.label };
        let (number, total, before) =
            (so_far.of(call, request), totals.of(call, request), earlier_counts.of(call, request));
        let is_chosen =
            number <= 2 || number == total || number == before || is_random || !call.is_readable();
        if !is_chosen || call.answer == Answer::Unwanted {
            continue;
        }
        let id = CallId { server: call.server.clone(), request: request.to_owned(), number };
        let is_regular = before > 0 && (number == 1 || is_random);
        let mut add = |target, rank| {
            points.push(HoldPoint { schedule: Schedule::hold(target, leader), is_regular, rank })
        };
        let rank = if has_used_redis { 2 } else { 3 };
        add(
            Target::Request(id.clone()),
            if call.role == Some(Role::Acquire) && number == 1 { 0 } else { rank },
        );
        if call.server == REDIS {
            add(
                Target::Reply(id),
                if call.role == Some(Role::Release) && number == total { 1 } else { rank },
            );
        }
    }
    points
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
    use crate::log::{Call, Event, Log};

    fn held(earlier: &str, latest: &str) -> String {
        let [earlier, latest] = [earlier, latest].map(|labels| {
            Log::of(labels.split(", ").map(|label| {
                (0, Event::Call(Box::new(Call { label: label.to_owned(), ..Call::default() })))
            }))
        });
        let points = super::points(0, &earlier, &latest);
        let ids = points.iter().filter_map(|point| point.schedule.call());
        ids.map(|id| format!("{} #{}", id.request, id.number)).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn only_readable_repetitions_are_left_out() {
        let same = |labels| held(labels, labels);
        assert_eq!(same("a, a, a, b, a, a"), "a #1, a #2, b #1, a #5");
        assert_eq!(same("(x), (x), (x), (x)"), "(x) #1, (x) #2, (x) #3, (x) #4");
    }

    #[test]
    fn a_random_name_is_found_by_its_verb() {
        assert_eq!(held("GET /cart, GET /qwe", "GET /cart, GET /zxc"), "GET /cart #1, GET #2");
    }
}
