//! The verdict tables of `leasehold check`.

use leasehold_model::scopes::{Case, Group, ScopeName};
use leasehold_world::{Faults, Settings, counted};
use serde::Serialize;

use super::verdict::{BrokenProperty, Verdict};
use crate::report::{Level, Report, coloured};

fn verdict_text(verdict: &Verdict) -> String {
    if verdict.truncated {
        let broken: Vec<&str> = (verdict.broken.iter().map(|broken| broken.property.as_str()))
            .chain(verdict.unmeasured.iter().map(String::as_str))
            .collect();
        let broken = if broken.is_empty() { "none".to_owned() } else { broken.join(", ") };
        return format!("{}; violated so far: {broken}", coloured(Level::Error, "TRUNCATED"));
    }
    if verdict.broken.is_empty() {
        return coloured(Level::Ok, "holds");
    }
    // Hazards come first. No-break spaces keep a name and its number on one line.
    let mut broken: Vec<&BrokenProperty> = verdict.broken.iter().collect();
    broken.sort_by_key(|broken| !broken.is_hazard());
    let texts = broken.iter().map(|broken| {
        let level = if broken.is_hazard() { Level::Error } else { Level::Note };
        format!("{}\u{a0}{}", coloured(level, &broken.property), broken.steps)
    });
    format!("violates: {}", texts.collect::<Vec<_>>().join(", "))
}

fn states_text(verdict: &Verdict) -> String {
    let mark = if verdict.confirmed { " ✓" } else { "" };
    format!("{}{mark}", verdict.states)
}

/// The report, with one table for each group of cases.
pub(crate) fn report<T: Serialize>(
    data: T,
    scope: Option<ScopeName>,
    cases: &[Case],
    verdicts: &[Verdict],
) -> Report<T> {
    let mut report = Report::new(data);
    let title = scope.map_or("Verdicts".to_owned(), |scope| format!("Verdicts, scope `{scope}`"));
    report.heading(1, title);
    report.text(
        "The number after a property is the number of steps in the shortest counterexample. ✓: a \
         second, exact search found the same number of states and the same violations. Times are \
         in ticks.",
    );
    let all: Vec<(&Case, &Verdict)> = cases.iter().zip(verdicts).collect();
    for group in Group::ALL.into_iter().chain([Group::File]) {
        let rows: Vec<_> = all.iter().copied().filter(|(case, _)| case.group == group).collect();
        if rows.is_empty() {
            continue;
        }
        report.heading(2, group.title());
        constants(&rows).into_iter().for_each(|line| report.text(line));
        let header = ["lifecycle", "extend", "transport", "verdict", "states"];
        report.table(
            header,
            rows.iter().map(|(case, verdict)| {
                let (extend, transport) = (case.extend.name(), case.transport.name());
                let [extend, transport] = [extend, transport].map(str::to_owned);
                [
                    lifecycle_text(case),
                    extend,
                    transport,
                    verdict_text(verdict),
                    states_text(verdict),
                ]
            }),
        );
    }
    let truncated = verdicts.iter().filter(|verdict| verdict.truncated).count();
    if truncated > 0 {
        let text = format!("TRUNCATED: searches stopped early: {truncated} of {}", verdicts.len());
        report.finding(Level::Warning, text, "");
    }
    report
}

/// The first column. In most groups all cases have the same lifecycle, so only the note is shown.
fn lifecycle_text(case: &Case) -> String {
    let compares_lifecycles =
        matches!(case.group, Group::Hazards | Group::Exclusion | Group::Faults | Group::File);
    if !compares_lifecycles {
        case.note.clone()
    } else if case.note.is_empty() || case.group == Group::File {
        case.lifecycle.name().to_owned()
    } else {
        format!("{}: {}", case.lifecycle, case.note)
    }
}

/// The constants of the rows, as one line for each distinct set. Each line begins with the rows
/// that it applies to, unless it applies to all.
fn constants(rows: &[(&Case, &Verdict)]) -> Vec<String> {
    let mut distinct: Vec<(String, Vec<String>)> = Vec::new();
    for (case, _) in rows {
        let (text, label) = (constants_of(&case.settings), lifecycle_text(case));
        match distinct.iter_mut().find(|(known, _)| *known == text) {
            Some((_, labels)) if labels.contains(&label) => {}
            Some((_, labels)) => labels.push(label),
            None => distinct.push((text, vec![label])),
        }
    }
    if let [(text, _)] = &distinct[..] {
        return vec![text.clone()];
    }
    distinct.into_iter().map(|(text, labels)| format!("{}: {text}", labels.join("; "))).collect()
}

/// The constants of one scope as text. Times are in ticks.
pub(crate) fn constants_of(settings: &Settings) -> String {
    let mut parts = vec![format!("nodes {}", settings.nodes)];
    for (index, role) in settings.roles.iter().enumerate() {
        let ttl = role.ttl.map_or(String::new(), |ttl| format!(", TTL {ttl}"));
        let abilities =
            [(role.adopts, ", adopts"), (role.hands_over, ", hands over"), (role.stops, ", stops")];
        let does: String =
            abilities.iter().filter(|(can, _)| *can).map(|(_, text)| *text).collect();
        let (leases, renewals) = (role.starts, limit(role.renewals));
        let who = if settings.rivals {
            "each of any number of clients".to_owned()
        } else {
            format!("c{index}")
        };
        parts.push(format!("{who}: leases {leases}, renewals {renewals}{does}{ttl}"));
    }
    let Settings { ttl, renew_every, node_timeout, release_within, .. } = settings;
    parts.push(format!(
        "TTL {ttl}, drift allowance {}, renewal every {renew_every} (retry after {}), node timeout \
         {node_timeout}, release within {release_within}",
        settings.drift_floor, settings.renew_retry
    ));
    if settings.min_validity > 0 {
        parts.push(format!("validity at least {}", settings.min_validity));
    }
    if let Some(longest) = settings.max_hold {
        parts.push(format!("held for at most {longest}"));
    }
    if let Some(timeout) = settings.renewal_timeout {
        parts.push(format!("renewal timeout {timeout}"));
    }
    if settings.restart_delay > 0 {
        parts.push(format!("a crashed server is down for at least {}", settings.restart_delay));
    }
    if settings.replicas > 0 {
        let Settings { replicas, confirmations, .. } = settings;
        parts.push(format!("{}, {confirmations} must confirm", counted(replicas, "replica")));
    }
    if settings.planned_failovers {
        parts.push("failovers are planned".to_owned());
    }
    if settings.replica_clock_ahead > 0 {
        parts.push(format!("replica clock ahead by {}", settings.replica_clock_ahead));
    }
    if let Some(max_ttl) = settings.max_ttl {
        parts.push(format!("restart guard {max_ttl}"));
    }
    if settings.repair {
        parts.push("nodes are repaired".to_owned());
    }
    if let Some(mutant) = &settings.mutant {
        parts.push(format!("mutant {mutant}"));
    }
    parts.push(faults_of(settings.faults));
    parts.join("; ")
}

fn limit(budget: u8) -> String {
    if budget == u8::MAX { "unlimited".to_owned() } else { budget.to_string() }
}

fn faults_of(mut faults: Faults) -> String {
    let allowed = faults.budgets().into_iter().filter(|(_, budget)| **budget > 0);
    let allowed: Vec<String> =
        allowed.map(|(name, budget)| format!("{} {name}", limit(*budget))).collect();
    let allowed = if allowed.is_empty() { "none".to_owned() } else { allowed.join(", ") };
    format!("faults: {allowed}; any message may be late or lost")
}
