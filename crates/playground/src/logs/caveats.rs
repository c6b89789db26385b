//! Everything that limits the verdict on some logs.

use leasehold_history::monitor::LineCounts;
use leasehold_history::{KeyStats, Report};
use leasehold_world::counted;
use wildmatch::WildMatch;

use super::words::key_name;

/// Begins a warning in a log that `leasehold diagnose` has captured.
const SAVED_CAVEAT: &str = "# leasehold 1 warns: ";
/// No list is longer.
const MAX_ITEMS: usize = 5;

/// Reasons why a failure may have been missed.
pub(super) fn warnings(logs: &[String], report: &Report, counts: &[LineCounts]) -> Vec<String> {
    let saved =
        logs.iter().flat_map(|it| it.lines()).filter_map(|it| it.strip_prefix(SAVED_CAVEAT));
    let mut warnings = Vec::from_iter(list("the capture warns", saved.map(str::to_owned)));
    let first_end = report.nodes.iter().filter(|it| it.requests > 1).map(|it| it.last).min();
    for ((lines, node), server) in counts.iter().zip(&report.nodes).zip(1..) {
        let scripts_without_calls = if node.scripts_with_calls == 0 { node.scripts } else { 0 };
        let problems = [
            (lines.unreadable, "unreadable lines were skipped"),
            (lines.untimed, "records have no time, so expiries are missed"),
            (lines.skipped_calls, "`lua` lines were skipped"),
            (node.gaps, "gaps in the log may hide commands"),
            (scripts_without_calls, "scripts have no `lua` lines, so their outcomes are unknown"),
        ];
        for (count, text) in problems.into_iter().filter(|(count, _)| *count > 0) {
            warnings.push(format!("server {server}: {text} ({count})"));
        }
        if node.requests == 0 {
            warnings.push(format!("server {server}: its log has no command"));
        } else if first_end.is_some_and(|end| node.first > end) {
            warnings.push(format!("server {server}: its log begins after another has ended"));
        }
    }
    let unclassified = report.unclassified.iter();
    warnings.extend(list(
        "commands on locks whose effect is not known",
        unclassified.map(|it| format!("{} on {}", it.command, key_name(&it.key, it.database))),
    ));
    if report.forgotten > 0 {
        let leases = counted(report.forgotten, "held lease");
        warnings.push(format!("memory is bounded, so it forgot {leases}; select fewer keys"));
    }
    let of_keys: [(&str, fn(&KeyStats) -> bool); 3] = [
        ("a renewal followed its release on a minority of the servers", |it| {
            it.late_renewals_at_minority > 0
        }),
        ("leases lost their key on some servers, but kept a majority", |it| {
            it.losses_at_minority > 0
        }),
        ("a held lock was removed and taken; if its holder still worked, there were two", |it| {
            it.replaced > 0
        }),
    ];
    warnings.extend(of_keys.into_iter().filter_map(|(text, has)| keys(report, text, has)));
    warnings
}

/// Warns of patterns that select no lock.
pub(super) fn unmatched(patterns: &[String], report: &Report) -> Option<String> {
    let unmatched = patterns.iter().filter(|pattern| {
        let matcher = WildMatch::new(pattern);
        // An entry such as `order:*` stands for many keys.
        let mut keys = report.keys.iter().map(|it| &it.key);
        !keys.any(|key| matcher.matches(key) || WildMatch::new(key).matches(pattern))
    });
    list("no lock matches these keys", unmatched.map(|it| key_name(it, 0)))
}

/// What else a reader should know.
pub(super) fn notes(report: &Report) -> Vec<String> {
    let others = report.other_keys.iter().map(|(pattern, _)| key_name(pattern, 0));
    let notes = [
        keys(report, "unknown outcomes may hide a lost key", |it| it.unknown_outcomes > 0),
        keys(report, "renewals create a missing key, so the client does not notice a loss", |it| {
            it.renewal_creates_key
        }),
        keys(report, "no lease was seen to hold these locks", |it| it.holds.count == 0),
        keys(report, "seen on one server only, and judged without a majority", |it| {
            report.nodes.len() > 1 && it.nodes == 1
        }),
        list("not counted as locks, unless you name them as keys", others),
    ];
    notes.into_iter().flatten().collect()
}

fn keys(report: &Report, text: &str, is_listed: impl Fn(&KeyStats) -> bool) -> Option<String> {
    let keys = report.keys.iter().filter(|it| is_listed(it));
    list(text, keys.map(|it| key_name(&it.key, it.database)))
}

/// "`text`: `items`", if there are any.
fn list(text: &str, items: impl Iterator<Item = String>) -> Option<String> {
    let mut items = items.fuse();
    let shown: Vec<String> = items.by_ref().take(MAX_ITEMS).collect();
    match items.count() {
        _ if shown.is_empty() => None,
        0 => Some(format!("{text}: {}", shown.join(", "))),
        more => Some(format!("{text}: {} and {more} more", shown.join(", "))),
    }
}
