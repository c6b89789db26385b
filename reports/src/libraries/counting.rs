//! Counts late or missing renewals and releases in the history of a trial.

use leasehold_history::monitor::{Item, Parser};
use leasehold_history::{Event, History, Options, Report, Request};

use super::Counts;

/// Evaluates up to `leases` leases on the keys that start with `prefix`. Each node has one log for each of
/// its processes. Also returns the [blind spots](super::Trial::blind_spots).
pub fn count(nodes: &[Vec<Vec<u8>>], prefix: &str, leases: usize) -> (Counts, Vec<String>) {
    let keys = vec![format!("{prefix}*")];
    // In the workloads no library retries by itself, so each attempt draws a token.
    let options = Options { keys, leases, tokens_are_fresh: true, ..Options::default() };
    let mut history = History::new(nodes.len(), options);
    let mut restarted = vec![i64::MIN; nodes.len()];
    let (steps, unreadable) = steps(nodes);
    for Step { at, node, request } in steps {
        if let Some(request) = request {
            history.request(node, &request);
        } else {
            history.event(node, Event::Emptied, Some(at), 0);
            restarted[node] = at;
        }
    }
    let report = history.finish();
    let mut counts = Counts::default();
    for lease in report.leases.iter().flat_map(|lease| &lease.nodes) {
        counts.renewals += lease.renewals_sent;
        counts.strays += lease.late_renewals;
        counts.zombies += u64::from(lease.is_stored_again);
        counts.orphans += u64::from(lease.is_acquired_late);
        // A restart deletes all keys, so none of them remains unreleased.
        let remained = lease.stored_from.is_some_and(|at| at > restarted[lease.node]);
        counts.unreleased += u64::from(remained && lease.released.is_none());
    }
    (counts, blind_spots(&report, unreadable))
}

struct Step {
    at: i64,
    node: usize,
    /// `None` for a restart.
    request: Option<Request>,
}

/// What all nodes did, by time, and the number of lines that could not be read.
fn steps(nodes: &[Vec<Vec<u8>>]) -> (Vec<Step>, u64) {
    let mut steps = Vec::new();
    let mut unreadable = 0;
    for (node, logs) in nodes.iter().enumerate() {
        let mut at = 0;
        for (process, log) in logs.iter().enumerate() {
            if process > 0 {
                steps.push(Step { at, node, request: None });
            }
            let mut add = |item: Item<'_>| {
                if let Item::Request(request) = item {
                    // A node's order stays, even if the clock is set back.
                    at = at.max(request.at);
                    steps.push(Step { at, node, request: Some(request.clone()) });
                }
            };
            let mut parser = Parser::default();
            log.split(|&byte| byte == b'\n').for_each(|line| parser.line(line, &mut add));
            parser.flush(&mut add);
            unreadable += parser.counts().unreadable + parser.counts().skipped_calls;
        }
    }
    steps.sort_by_key(|step| step.at);
    (steps, unreadable)
}

fn blind_spots(report: &Report, unreadable: u64) -> Vec<String> {
    let mut spots = Vec::new();
    if unreadable > 0 {
        spots.push(format!("lines of MONITOR that could not be read: {unreadable}"));
    }
    let left_out = report.leases_left_out + report.forgotten;
    if left_out > 0 {
        spots.push(format!("leases that were left out: {left_out}; choose a shorter --trial"));
    }
    if let Some(first) = report.unclassified().next() {
        let count: u64 = report.unclassified().map(|it| it.count).sum();
        spots.push(format!(
            "commands whose effect is not known: {count}, such as {} on {}",
            first.command, first.key
        ));
    }
    spots
}
