//! A description for `check`: that of `init`, with what the log shows filled in.

use leasehold_history::{Cause, KeyStats, Meaning, Summary};
use leasehold_model::description::{Description, Library, format_duration, template};
use leasehold_world::counted;

use super::words::{duration, key_name};

/// The most that `check` takes.
const MAX_NODES: usize = 5;
const REMEDY: &str = "choose a lock with --key, or start from `leasehold init --library NAME`";

/// The key with the worst finding or the most holds, and its description.
pub(super) fn of(
    summary: &Summary<'_>,
    named: Option<Library>,
) -> Result<(String, String), String> {
    let stats = summary.keys.iter().find(|it| it.ttls.count > 0);
    let stats = stats.ok_or_else(|| format!("no lease with a TTL was seen; {REMEDY}"))?;
    let key = key_name(&stats.key, stats.database);
    let library = named.unwrap_or(Library::GoRedsync);
    let is_fixed = library.preset().built_in.as_ref().is_some_and(|it| it.has_fixed_schedule);
    let late_renewal = late_renewal(summary, stats);
    let renews = stats.renewals.count > 0 || late_renewal.is_some();
    let fill_in = |line: &str| match line.trim_start_matches("# ").split(" = ").next() {
        Some("library") if named.is_none() => {
            format!("{line}    # ASSUMED; name yours with --library")
        }
        Some("nodes") => nodes(summary, stats),
        Some("ttl") => ttl(stats),
        Some("renew_every") if is_fixed && renews => {
            format!("# {}; needs [lifecycle]", interval(stats, late_renewal))
        }
        Some("renew_every") => interval(stats, late_renewal),
        Some("stop" | "renewer" | "on_failure") if !renews => {
            format!("# {}", line.trim_start_matches("# "))
        }
        Some("stop") if late_renewal.is_some() => {
            format!("{line}    # ASSUMED; it would explain the renewals after a release")
        }
        Some("stop") => format!("{line}    # ASSUMED; nothing in the log points to this order"),
        Some("token" | "acquire" | "renewal" | "release" | "cancel") => {
            format!("{line}. ASSUMED: the worst case, not what the log shows")
        }
        Some("work_ends") => format!("{line}    # ASSUMED; a log does not show the work"),
        Some("set_nx_on_extend") if stats.renewal_creates_key => {
            "set_nx_on_extend = true    # observed".to_owned()
        }
        _ => line.to_owned(),
    };
    let fields: String = template(library).lines().map(|line| fill_in(line) + "\n").collect();
    let text = format!(
        "# Written by `leasehold diagnose` from {} of {key}.\n\
         # Only what is marked as observed comes from the log. A log does not show the library, the\n\
         # order of your calls or timeouts: until they match, `check` says nothing about your code.\n\
         {fields}",
        counted(stats.holds.count, "lease")
    );
    match text.parse::<Description>() {
        Ok(_) => Ok((key, text)),
        Err(error) => Err(format!(
            "{key} does not fit the model of {} ({}); {REMEDY}",
            library.name(),
            error.problem
        )),
    }
}

fn nodes(summary: &Summary<'_>, stats: &KeyStats) -> String {
    let nodes = if stats.is_redlock { summary.reading.names.len() } else { 1 };
    if nodes > MAX_NODES {
        format!("nodes = {MAX_NODES}    # observed: {nodes}, which is more than `check` takes")
    } else {
        format!("nodes = {nodes}    # observed, if every server was captured")
    }
}

fn ttl(stats: &KeyStats) -> String {
    let mut line = format!("ttl = \"{}\"    # observed", rounded(stats.ttls.max));
    if duration(stats.ttls.min) != duration(stats.ttls.max) {
        line += &format!("; the shortest was {}", duration(stats.ttls.min));
    }
    line
}

fn interval(stats: &KeyStats, late_renewal: Option<i64>) -> String {
    let observed = stats.renewals.mean().or(late_renewal);
    match observed.map(|interval| (interval, (1_000..stats.ttls.max).contains(&interval))) {
        Some((interval, true)) => format!("renew_every = \"{}\"    # observed", rounded(interval)),
        Some((_, false)) => format!(
            "renew_every = \"{}\"    # ASSUMED; the renewals in the log show no interval",
            rounded(stats.ttls.max / 3)
        ),
        None => "renew_every = \"never\"    # ASSUMED; no renewal in the log succeeded".to_owned(),
    }
}

/// If a renewal followed a release: how long after the acquisition, or 0 if that is not in the log.
fn late_renewal(summary: &Summary<'_>, stats: &KeyStats) -> Option<i64> {
    let wanted = (Cause::RenewalAfterOwnRelease, &stats.key, stats.database);
    let mut findings = summary.reading.report.findings.iter();
    let Some(finding) = findings.find(|it| (it.cause, &it.key, it.database) == wanted) else {
        return (stats.late_renewals_at_minority > 0).then_some(0);
    };
    Some(match &finding.examples.first()?.evidence[..] {
        [first, .., last] if first.meaning == Meaning::Acquired => last.mark.at - first.mark.at,
        _ => 0,
    })
}

/// In whole milliseconds.
fn rounded(micros: i64) -> String {
    format_duration(micros + 500)
}
