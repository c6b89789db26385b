//! What a command does while it has the servers to itself. Schedules are timed and judged by that.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::analysis::ledger::Ledger;
use crate::analysis::marks::Marks;
use crate::log::{Call, Entry, Event, Log, MS, Micros};
use crate::profile::Lock;

/// By how much a silence varies between runs, beside its share.
const JITTER: Micros = 100 * MS;

/// From two runs of one command.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Baseline {
    /// From its start to its first request, or to its end if it sends none.
    pub(crate) lead: Micros,
    /// From then to its end.
    pub(crate) length: Micros,
    /// Its longest silence in that time.
    pub(crate) gap: Micros,
    /// How long a web server goes on after its client has ended.
    pub(crate) tail: Micros,
    /// How often it sends each kind of request.
    pub(crate) counts: BTreeMap<String, usize>,
    /// How many lines it prints.
    #[serde(default)]
    pub(crate) lines: usize,
    /// What it has done in both runs.
    pub(crate) marks: Marks,
    /// The same for its first lease of each lock, by the index of that.
    pub(crate) sections: BTreeMap<usize, Marks>,
}

/// An undisturbed run, or a serial run until its second copy starts.
pub(crate) fn solo(log: &Log) -> &[Entry] {
    let mut admissions =
        (0..log.entries.len()).filter(|index| matches!(log.entries[*index].event, Event::Admitted));
    &log.entries[..admissions.nth(1).unwrap_or(log.entries.len())]
}

/// The requests among these entries.
pub(crate) fn calls(entries: &[Entry]) -> impl Iterator<Item = &Call> + Clone {
    entries.iter().filter_map(|entry| entry.event.call())
}

/// When a command has sent a request, printed a line or ended, from its first request on.
fn active_times<'a>(entries: impl Iterator<Item = &'a Entry>) -> Vec<Micros> {
    entries
        .skip_while(|entry| !matches!(entry.event, Event::Call(_) | Event::Exited(_)))
        .filter(|entry| matches!(entry.event, Event::Call(_) | Event::Line(_) | Event::Exited(_)))
        .map(|entry| entry.at)
        .collect()
}

fn longest_gap(times: &[Micros]) -> Micros {
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0)
}

impl Baseline {
    pub(crate) fn new(locks: &[Lock], earlier: &Log, latest: &Log) -> Baseline {
        let (earlier, latest) = (solo(earlier), solo(latest));
        let mut baseline = Baseline {
            marks: Marks::of(earlier).common(&Marks::of(latest)),
            lines: latest.iter().filter_map(|entry| entry.event.line()).count(),
            ..Baseline::default()
        };
        baseline.add_times(earlier);
        baseline.add_times(latest);
        calls(latest).for_each(|call| *baseline.counts.entry(call.kind()).or_default() += 1);
        let mut ledger = Ledger::default();
        latest.iter().for_each(|entry| ledger.follow(locks, entry.at, &entry.event));
        for lease in &ledger.leases {
            let section = || {
                Marks::of(latest.iter().filter(|entry| lease.covers(entry.at)))
                    .common(&baseline.marks)
            };
            baseline.sections.entry(lease.lock).or_insert_with(section);
        }
        baseline
    }

    /// A copy that has been silent for longer waits for something.
    pub(crate) fn longest_silence(&self) -> Micros {
        self.gap * 3 / 2 + JITTER
    }

    /// Measures the gap again without these kinds of requests, which are no progress of a job. It can only grow.
    pub(crate) fn ignore_in_gap(&mut self, kinds: &BTreeSet<String>, runs: &[Vec<Entry>]) {
        for run in runs {
            let is_own =
                |entry: &&Entry| entry.event.call().is_none_or(|it| !kinds.contains(&it.kind()));
            self.gap = self.gap.max(longest_gap(&active_times(run.iter().filter(is_own))));
        }
    }

    fn add_times(&mut self, entries: &[Entry]) {
        let times = active_times(entries.iter());
        let (Some(first), Some(last)) = (times.first(), times.last()) else { return };
        let exit = entries.iter().find(|entry| matches!(entry.event, Event::Exited(_)));
        self.lead = self.lead.max(*first);
        self.length = self.length.max(last - first);
        self.gap = self.gap.max(longest_gap(&times));
        self.tail = self.tail.max(exit.map_or(0, |exit| last - exit.at));
    }
}
