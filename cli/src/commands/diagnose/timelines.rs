//! The timelines of the page.

use std::collections::BTreeMap;

use leasehold_history::{
    Evidence, Finding, Incident, LeaseEnd, LeaseSummary, Meaning, Severity, Summary,
};
use leasehold_world::counted;

use super::words::{duration, key_name};
use crate::page::timeline::{Scale, legend, row, track};
use crate::page::{element, folded};
use crate::report::Level;

/// So many leases with a finding are drawn, and as many without.
pub(super) const MAX_LEASES: usize = 2_000;
/// More could not be told apart on a phone.
const LEASES_PER_ROW: usize = 50;
/// For leases that overlap, such as those of a semaphore.
const MAX_LANES: usize = 8;
const OPEN_ROWS: usize = 3;
const OPEN_KEYS: usize = 5;

/// Each colour has this meaning in every timeline. A lease stays blue also if something goes wrong with it.
const COLOURS: [(&str, &str); 5] = [
    ("held", "a lease, or one of its commands"),
    ("second", "a second holder"),
    ("note", "no lease, such as an attempt that fails"),
    ("point error", "the failure"),
    ("point warning", "a warning or a note"),
];

/// When each node stored the lease, and below that the lines that show the incident.
pub(super) fn of_incident(summary: &Summary<'_>, finding: &Finding, incident: &Incident) -> String {
    let scale = Scale::around(incident.evidence.iter().map(|line| line.mark.at));
    let leases = summary.reading.report.leases.iter().filter(|it| {
        (&it.key, it.database) == (&finding.key, finding.database) && it.start <= scale.until
    });
    // Some libraries use a token for many leases.
    let own =
        leases.clone().find(|it| it.incidents.iter().any(|it| it.evidence == incident.evidence));
    let second = leases
        .clone()
        .find(|it| Some(&it.token) == incident.second_holder.as_ref() && it.start >= scale.from);
    let mut nodes: BTreeMap<usize, String> = BTreeMap::new();
    let own = own.map(|lease| (lease, class_of_lease(lease)));
    for (lease, class) in own.into_iter().chain(second.map(|lease| (lease, "second"))) {
        for node in &lease.nodes {
            let Some(from) = node.stored_from else {
                continue;
            };
            let until = node.stored_until.or(node.expires).unwrap_or(scale.until);
            let bar = scale.bar(class, from, until, &title(summary, lease));
            nodes.entry(node.node).or_default().push_str(&bar);
        }
    }
    let mut html = String::new();
    for (node, bars) in nodes {
        let label = format!("the key is stored {}", element("code", &summary.log_name(node)));
        html += &row(&label, &track(&bars));
    }
    let wrong = wrong_lines(incident);
    for (line, cells) in incident.evidence.iter().zip(summary.evidence(&incident.evidence)) {
        let [place, distance, command, meaning] = cells;
        let class = if wrong.contains(&line) {
            class_of_finding(summary, incident)
        } else {
            class_of_line(line.meaning).unwrap_or_default()
        };
        let source = element("code", &format!("{place} {command}"));
        let label = format!("{meaning} {}<br>{source}", element("strong", &distance));
        html += &row(&label, &track(&scale.bar(class, line.mark.at, line.mark.at, &meaning)));
    }
    html += &row("", &scale.axis());
    legend(&COLOURS, &html) + &html
}

fn class_of_lease(lease: &LeaseSummary) -> &'static str {
    if lease.held_from.is_some() { "held" } else { "note" }
}

/// `None` for a line in which something goes wrong.
fn class_of_line(meaning: Meaning) -> Option<&'static str> {
    match meaning {
        Meaning::Acquired | Meaning::Renewed | Meaning::Released => Some("point held"),
        Meaning::TakenByAnother => Some("point second"),
        Meaning::Interrupted | Meaning::Denied | Meaning::Inspected | Meaning::Stalled => {
            Some("point note")
        }
        Meaning::Removed
        | Meaning::RenewalFailed
        | Meaning::ReleaseFailed
        | Meaning::Asked
        | Meaning::CountedDown
        | Meaning::RenewedAnother
        | Meaning::DeletedAnother
        | Meaning::DataStored
        | Meaning::StoredAtMinority
        | Meaning::StoredAgain
        | Meaning::WaitBegins
        | Meaning::WaiterSleeps
        | Meaning::LastTry
        | Meaning::WaiterAcquires
        | Meaning::Expired
        | Meaning::LogEnds => None,
    }
}

fn class_of_finding(summary: &Summary<'_>, incident: &Incident) -> &'static str {
    let is_allowed = summary.options.allowed.contains(&incident.cause);
    let is_failure = incident.cause.severity() == Severity::Error
        && incident.assumption.is_none()
        && !is_allowed;
    if is_failure { "point error" } else { "point warning" }
}

/// The lines in which something goes wrong, or else the last one.
fn wrong_lines(incident: &Incident) -> Vec<&Evidence> {
    let lines = incident.evidence.iter();
    let wrong: Vec<_> = lines.filter(|line| class_of_line(line.meaning).is_none()).collect();
    if wrong.is_empty() { Vec::from_iter(incident.evidence.last()) } else { wrong }
}

/// The leases of each key; first the keys with findings.
pub(super) fn of_keys(summary: &Summary<'_>) -> String {
    let report = &summary.reading.report;
    if report.leases.is_empty() {
        return String::new();
    }
    let mut keys: BTreeMap<_, Vec<&LeaseSummary>> = BTreeMap::new();
    for lease in &report.leases {
        keys.entry((&lease.key, lease.database)).or_default().push(lease);
    }
    let mut keys: Vec<_> = keys.into_values().collect();
    keys.sort_by_cached_key(|leases| (level(summary, leases), std::cmp::Reverse(leases.len())));
    let timelines: Vec<String> = keys.iter().map(|leases| of_key(summary, leases)).collect();
    let left_out = match report.leases_left_out {
        0 => String::new(),
        count => format!(
            "<p>Not drawn: {}, so a lock may be held where a row is empty. The page has room for \
             {MAX_LEASES} with a finding and as many without; select keys with --key.</p>",
            counted(count, "lease")
        ),
    };
    let timelines = folded(&timelines, OPEN_KEYS, "key", <[String]>::concat);
    let legend = legend(&COLOURS, &timelines);
    format!("<section id=\"timelines\"><h2>Timelines</h2>{legend}{left_out}{timelines}</section>")
}

fn of_key(summary: &Summary<'_>, leases: &[&LeaseSummary]) -> String {
    let mut rows: Vec<_> = leases.chunks(LEASES_PER_ROW).collect();
    let mut heading = element("h3", &key_name(&leases[0].key, leases[0].database));
    if rows.len() > OPEN_ROWS && !rows.is_sorted_by_key(|leases| level(summary, leases)) {
        rows.sort_by_key(|leases| level(summary, leases));
        heading += "<p>Rows with findings come first.</p>";
    }
    let rows: Vec<String> = rows.into_iter().map(|leases| lanes(summary, leases)).collect();
    heading + &folded(&rows, OPEN_ROWS, "row", <[String]>::concat)
}

fn lanes(summary: &Summary<'_>, leases: &[&LeaseSummary]) -> String {
    let findings = leases
        .iter()
        .flat_map(|lease| lease.incidents.iter().map(move |incident| time_of(incident, lease)));
    let ends = leases.iter().flat_map(|lease| [lease.start, lease.until]);
    let scale = Scale::around(ends.chain(findings));
    // When each lane is free again, and its bars.
    let mut lanes = vec![(i64::MIN, String::new()); MAX_LANES];
    for &lease in leases {
        let free = lanes.iter().position(|(free_from, _)| *free_from <= lease.start);
        let (free_from, bars) = &mut lanes[free.unwrap_or(MAX_LANES - 1)];
        *free_from = lease.until;
        let title = title(summary, lease);
        *bars += &scale.bar(class_of_lease(lease), lease.start, lease.until, &title);
        for incident in &lease.incidents {
            let at = time_of(incident, lease);
            *bars += &scale.bar(class_of_finding(summary, incident), at, at, &title);
        }
    }
    let tracks = lanes.iter().filter(|(_, bars)| !bars.is_empty()).map(|(_, bars)| track(bars));
    tracks.chain([scale.axis()]).collect()
}

/// When something goes wrong. Not every line has a time.
fn time_of(incident: &Incident, lease: &LeaseSummary) -> i64 {
    wrong_lines(incident).first().map_or(lease.until, |line| line.mark.at).max(lease.start)
}

/// That of the worst incident.
fn level(summary: &Summary<'_>, leases: &[&LeaseSummary]) -> Level {
    let incidents = || leases.iter().flat_map(|lease| &lease.incidents);
    let worst = summary.groups.iter().find(|group| incidents().any(|it| it.cause == group.cause));
    worst.map_or(Level::Ok, |group| group.severity().into())
}

fn title(summary: &Summary<'_>, lease: &LeaseSummary) -> String {
    let end = match lease.end {
        LeaseEnd::Held => "still held",
        LeaseEnd::Released => "released",
        LeaseEnd::Expired => "expired",
        LeaseEnd::Removed => "gone",
    };
    let renewals = lease.nodes.iter().map(|node| node.renewals).max().unwrap_or(0);
    let mut title = format!(
        "lease {}: {end} after {} and {}",
        summary.lease_name(&lease.token),
        duration((lease.until - lease.start).max(0)),
        counted(renewals, "renewal")
    );
    for incident in &lease.incidents {
        title += &format!("; {}", incident.cause.name());
        title.extend(incident.evidence.last().map(|it| format!(" at {}", summary.place(it.mark))));
    }
    title
}
