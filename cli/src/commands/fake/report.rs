//! The report of `leasehold fake`: as text and as a picture.

use leasehold_draw::{Timeline, TimelineBar, TimelineColor, TimelineRow, timeline};
use leasehold_fake::{LeaseEnd, LeaseReport, LockReport};
use leasehold_world::counted;

use super::FakeArgs;
use super::nodes::Observed;
use super::verdict::{Message, add_hint};
use crate::exit::Failure;
use crate::layout::printable;
use crate::output::write;
use crate::report::Report;

/// The maximum number of leases in the table.
const LINES: usize = 20;
/// The number of characters of a token that are printed.
const TOKEN_WIDTH: usize = 24;

/// Returns the report as text. `--json` prints all of it.
pub(super) fn report<'a>(observed: &'a Observed, messages: &[Message]) -> Report<&'a Observed> {
    let mut report = Report::new(observed);
    let held = held(&observed.locks);
    let row = |lease: &&LeaseReport| {
        let end = match lease.end {
            _ if lease.removed_ms.is_some() => "key removed",
            LeaseEnd::Held => "still held",
            LeaseEnd::Released => "released",
            LeaseEnd::Expired => "expired",
        };
        let ms = |time: Option<f64>| time.map_or("-".to_owned(), |ms| format!("{ms:.1}"));
        let (from, until) = (ms(lease.held_from_ms), ms(lease.removed_ms.or(lease.held_until_ms)));
        let renewals = lease.renewals.to_string();
        [
            printable(&lease.lock),
            printable(&short(&lease.holder)),
            from,
            until,
            end.to_owned(),
            renewals,
        ]
    };
    let header = ["lock", "holder", "from ms", "until ms", "end", "renewals"];
    report.table(header, held[held.len().saturating_sub(LINES)..].iter().map(row));
    let leases = counted(held.len(), "lease");
    report.text(format!("{leases} in {:.1} s", observed.locks.at_ms / 1_000.0));
    if held.len() > LINES {
        report.text(format!("The last {LINES} are shown; --json has all"));
    }
    messages.iter().for_each(|message| message.add_to(&mut report, ""));
    add_hint(messages, &mut report);
    report
}

/// The leases that had a majority.
pub(super) fn held(locks: &LockReport) -> Vec<&LeaseReport> {
    locks.leases.iter().filter(|lease| lease.held_from_ms.is_some()).collect()
}

/// Writes the file of `--svg`, if there is one.
pub(super) fn draw(locks: &LockReport, args: &FakeArgs) -> Result<(), Failure> {
    args.svg.as_ref().map_or(Ok(()), |file| write(file, &timeline(&picture(locks))))
}

/// The end of a token, in which the holders of one process differ.
pub(super) fn short(token: &str) -> String {
    let length = token.chars().count();
    if length <= TOKEN_WIDTH {
        return token.to_owned();
    }
    ['…'].into_iter().chain(token.chars().skip(length - TOKEN_WIDTH + 1)).collect()
}

/// For each lock a row with its holders, and a row for each server.
fn picture(locks: &LockReport) -> Timeline {
    let mut names: Vec<&str> = locks.leases.iter().map(|lease| lease.lock.as_str()).collect();
    names.sort_unstable();
    names.dedup();
    let mut rows = Vec::new();
    for name in names {
        let leases = locks.leases.iter().filter(|lease| lease.lock == name);
        let leases: Vec<(u8, &LeaseReport)> = (0..3).cycle().zip(leases).collect();
        let bar = |from, until: Option<f64>, label: &str, color| {
            let until = until.unwrap_or(locks.at_ms);
            TimelineBar { from, until, label: label.to_owned(), color }
        };
        let held = leases.iter().filter_map(|(client, lease)| {
            let color = TimelineColor::Holder(*client);
            Some(bar(lease.held_from_ms?, lease.held_until_ms, &lease.holder, color))
        });
        let overlaps =
            locks.overlaps.iter().filter(|overlap| overlap.lock == name).map(|overlap| {
                let until = overlap.until_ms.map(|until| until.min(locks.at_ms));
                bar(overlap.from_ms, until, "two holders", TimelineColor::Wrong)
            });
        let bars = held.chain(overlaps).collect();
        rows.push(TimelineRow { name: name.to_owned(), bars, ..TimelineRow::default() });
        for node in 0..locks.nodes {
            let stored = leases.iter().flat_map(|(client, lease)| {
                let stored = lease.stored.iter().filter(|stored| stored.node == node);
                let color = TimelineColor::Stored(*client);
                stored.map(move |stored| bar(stored.from_ms, stored.until_ms, "", color))
            });
            let late = locks.late_renewals.iter();
            let late = late.filter(|late| late.lock == name && late.nodes.contains(&node));
            let (bars, marks) = (stored.collect(), late.map(|late| late.renewed_ms).collect());
            rows.push(TimelineRow { name: format!("node {node}"), is_part: true, bars, marks });
        }
    }
    let title = "Who held which lock. Red: two holders; red arrowhead: renewal after the release";
    Timeline { title: title.to_owned(), rows }
}
