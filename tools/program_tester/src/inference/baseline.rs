//! Measures a [`Baseline`] in two runs of one command.

use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::ledger::Ledger;
use crate::log::{Answer, Call, Entry, Event, Log, Micros, NEVER, REDIS, calls};
use crate::profile::Lock;
use crate::profile::baseline::Baseline;
use crate::profile::marks::Marks;

/// An undisturbed run, or a serial run until its second copy starts.
pub(crate) fn solo(log: &Log) -> &[Entry] {
    let mut admissions =
        (0..log.entries.len()).filter(|index| matches!(log.entries[*index].event, Event::Admitted));
    &log.entries[..admissions.nth(1).unwrap_or(log.entries.len())]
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

/// The longest time for which any one connection, or the output, is silent after the first request.
fn longest_gap_of_thread(entries: &[Entry], first_request: Micros) -> Micros {
    let mut latest = BTreeMap::new();
    let active = entries.iter().filter(|it| it.event.call().is_some() || it.event.line().is_some());
    let gaps =
        active.filter(|entry| entry.at >= first_request).map(|Entry { at, event, .. }| {
            let channel = event.call().map(|call| (&call.server, call.connection));
            at - latest.insert(channel, *at).unwrap_or(first_request)
        });
    gaps.max().unwrap_or(0)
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
        baseline.add_requests([earlier, latest]);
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

    /// Only the times of these runs, without the `idle` kinds of requests, which are no progress of a job.
    pub(crate) fn times_without(idle: &BTreeSet<String>, runs: &[Vec<Entry>]) -> Baseline {
        let is_own =
            |entry: &&Entry| entry.event.call().is_none_or(|it| !idle.contains(&it.kind()));
        let mut times = Baseline::default();
        for run in runs {
            times.add_times(&Vec::from_iter(run.iter().filter(is_own).cloned()));
        }
        times
    }

    fn add_requests(&mut self, runs: [&[Entry]; 2]) {
        // On a busy machine, the goodbye of TLS may once look like a request that the client has waited for in vain.
        let is_in_vain = |call: &Call| call.answer == Answer::Unwanted && call.latency.is_none();
        let always_waits = runs.iter().all(|run| calls(run).any(is_in_vain));
        for call in runs.into_iter().flat_map(calls).filter(|it| always_waits || !is_in_vain(it)) {
            if call.server != REDIS {
                let longest = self.latencies.entry(call.kind()).or_default();
                *longest = call.latency.unwrap_or(NEVER).max(*longest);
            }
            if call.access.may_write() {
                self.writes.entry(call.kind()).or_default().join(&call.access);
            }
        }
    }

    fn add_times(&mut self, entries: &[Entry]) {
        let times = active_times(entries.iter());
        let (Some(first), Some(last)) = (times.first(), times.last()) else { return };
        let exit = entries.iter().find(|entry| matches!(entry.event, Event::Exited(_)));
        self.lead = self.lead.max(*first);
        self.length = self.length.max(last - first);
        self.gap = self.gap.max(longest_gap(&times));
        self.gap_of_thread = self.gap_of_thread.max(longest_gap_of_thread(entries, *first));
        self.tail = self.tail.max(exit.map_or(0, |exit| last - exit.at));
    }
}
