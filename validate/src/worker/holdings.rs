//! Detects whether two tasks ever held the same lock at the same time.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Event, EventKind};

/// A period in which a task relied on its lock, on the monotonic clock that all processes share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holding {
    worker: usize,
    key: String,
    from_us: i64,
    until_us: i64,
}

/// A period in which two tasks held the same lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Overlap {
    pub key: String,
    /// The numbers of the two worker processes.
    pub workers: [usize; 2],
    /// The length of the period.
    pub duration_us: i64,
}

/// The result of comparing all holdings of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    pub overlaps: Vec<Overlap>,
    /// The shortest time between two successive holders of one lock.
    pub shortest_gap_us: Option<i64>,
}

/// Extracts the holdings from the events of one worker, which ended at `ended_us`.
pub fn holdings(worker: usize, events: &[Event], ended_us: i64) -> Vec<Holding> {
    let mut ended = Vec::new();
    let mut open: BTreeMap<u32, Holding> = BTreeMap::new();
    for event in events {
        let (at_us, until_us) = (event.at_us, event.until_us.unwrap_or(i64::MAX));
        if event.event == EventKind::Held {
            let key = event.key.clone();
            open.insert(event.task, Holding { worker, key, from_us: at_us, until_us });
        } else if event.event == EventKind::Extended
            && let Some(holding) = open.get_mut(&event.task)
        {
            if holding.until_us < at_us {
                // The lease had expired before it was renewed, so the renewal starts a new holding.
                ended.push(holding.clone());
                holding.from_us = at_us;
            }
            holding.until_us = until_us;
        } else if event.event == EventKind::Stops
            && let Some(holding) = open.remove(&event.task)
        {
            ended.push(Holding { until_us: holding.until_us.min(at_us), ..holding });
        }
    }
    let end = |open: Holding| Holding { until_us: open.until_us.min(ended_us), ..open };
    ended.extend(open.into_values().map(end));
    ended
}

/// Finds the holdings of one key that overlap.
pub fn compare(mut holdings: Vec<Holding>) -> Comparison {
    holdings.sort_by(|a, b| (&a.key, a.from_us).cmp(&(&b.key, b.from_us)));
    let mut comparison = Comparison::default();
    // The holding with the latest end so far.
    let mut latest: Option<&Holding> = None;
    for holding in &holdings {
        if let Some(before) = latest.filter(|before| before.key == holding.key) {
            let gap_us = holding.from_us - before.until_us;
            if gap_us < 0 {
                comparison.overlaps.push(Overlap {
                    key: holding.key.clone(),
                    workers: [before.worker, holding.worker],
                    duration_us: before.until_us.min(holding.until_us) - holding.from_us,
                });
            }
            let shortest =
                comparison.shortest_gap_us.map_or(gap_us, |shortest| shortest.min(gap_us));
            comparison.shortest_gap_us = Some(shortest);
            if before.until_us > holding.until_us {
                continue;
            }
        }
        latest = Some(holding);
    }
    comparison
}

#[cfg(test)]
mod tests {
    use super::*;
    use EventKind::{Extended, Held, Stops};

    fn holding(worker: usize, key: &str, from_us: i64, until_us: i64) -> Holding {
        Holding { worker, key: key.to_owned(), from_us, until_us }
    }

    /// Returns the start and end of each holding of a task with these events.
    fn periods(events: &[(i64, EventKind, Option<i64>)]) -> Vec<(i64, i64)> {
        let event = |&(at_us, event, until_us): &(i64, EventKind, Option<i64>)| Event {
            at_us,
            until_us,
            ..Event::now(0, event)
        };
        let events: Vec<Event> = events.iter().map(event).collect();
        let holdings = holdings(0, &events, 1_000);
        holdings.into_iter().map(|it| (it.from_us, it.until_us)).collect()
    }

    #[test]
    fn a_holding_ends_when_the_task_stops_or_the_lease_or_process_ends() {
        assert_eq!(periods(&[(0, Held, Some(500)), (100, Stops, None)]), [(0, 100)]);
        assert_eq!(periods(&[(0, Held, Some(150)), (600, Stops, None)]), [(0, 150)]);
        assert_eq!(periods(&[(0, Held, None)]), [(0, 1_000)]);
        let renewed = [(0, Held, Some(100)), (90, Extended, Some(400)), (600, Stops, None)];
        assert_eq!(periods(&renewed), [(0, 400)]);
        let renewed_late = [(0, Held, Some(100)), (350, Extended, Some(400)), (600, Stops, None)];
        assert_eq!(periods(&renewed_late), [(0, 100), (350, 400)]);
    }

    #[test]
    fn overlaps_and_gaps_are_found_per_key() {
        let apart = vec![holding(1, "a", 12, 20), holding(0, "a", 0, 10), holding(2, "b", 5, 15)];
        assert_eq!(compare(apart), Comparison { overlaps: vec![], shortest_gap_us: Some(2) });
        // The second one ends before the first, and the third begins within the first.
        let nested = vec![holding(0, "a", 0, 30), holding(1, "a", 5, 6), holding(2, "a", 20, 40)];
        let overlaps = compare(nested).overlaps;
        let overlaps: Vec<_> = overlaps.iter().map(|it| (it.workers, it.duration_us)).collect();
        assert_eq!(overlaps, [([0, 1], 1), ([0, 2], 10)]);
    }
}
