//! What a test has shown about each field of a description.

use leasehold_model::description::format_duration;
use leasehold_model::verdict::Status;
use leasehold_program_tester::{Form, Hazard, Lock, Micros, Outcome, Scope, Verdict, rounded};
use serde::Serialize;
use strum::IntoEnumIterator;

use crate::experiments::{Basis, Observation, observe};
use crate::findings::is_predicted;
use crate::rules::{
    ACQUIRE_TIMEOUT, CANCEL, LIBRARY, NODES, RENEW_EVERY, RENEWER, Rule, TTL, rule,
};
use crate::{Finding, Relation, Sides};

/// A finding can point at these, but a clean run would be just as clean with other values.
const ONLY_SUSPECTED: [&str; 4] = [LIBRARY, RENEWER, CANCEL, ACQUIRE_TIMEOUT];

/// A measured interval also has the time of a renewal, and the delays of the program's timer.
const INTERVAL_NOISE_PERCENT: Micros = 10;

/// What limits the evidence for a join.
const SHORT_HOLD: &str = "a renewal is held back only for --patience, so a join with a longer timeout can look like one without";

/// What is known about a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    /// It is the likeliest reason for a contradiction.
    Contradicted,
    /// The program has another value, which contradicts no verdict of `check`. Tests often shorten durations.
    Differs,
    /// It was measured, or the hazards that would refute it were played and were clean.
    Observed,
    /// Another test might observe it, but this one has not.
    NotObserved,
    /// No test could refute it.
    NotObservable,
}

/// A field of the description, which may have been left to its default.
#[derive(Clone, Debug, Serialize)]
pub struct Field {
    /// With its table, as in `lifecycle.stop`.
    pub name: String,
    /// Its value as TOML, unless the file leaves it out.
    pub value: Option<String>,
    /// Its line, or else that of `library`.
    pub line: usize,
    pub standing: Standing,
    /// Why. For an observed field, a limit of the evidence, or nothing.
    pub reason: String,
}

impl Field {
    /// Whether the field is a number or a duration, which a test may rightly change.
    pub fn is_quantity(&self) -> bool {
        [NODES, TTL, RENEW_EVERY].contains(&&*self.name) || self.name.starts_with("timeouts.")
    }
}

type Judged = (Standing, String);

pub(crate) fn all(sides: Sides<'_>, findings: &[Finding]) -> Vec<Field> {
    let file = sides.file;
    let rules = Hazard::iter().filter_map(|it| Some((it, rule(it, Form::Usual, file).ok()?)));
    let rules: Vec<(Hazard, Rule)> = rules.collect();
    let mut names: Vec<&str> = file.written.iter().map(|field| field.name.as_str()).collect();
    // A default is a claim too.
    let other_form = rule(Hazard::RenewalAfterOwnRelease, Form::StoresKey, file).ok();
    let suspects = rules.iter().map(|(_, rule)| rule).chain(&other_form).map(|it| it.suspects[0]);
    for name in [NODES, TTL, RENEW_EVERY].into_iter().chain(suspects) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let observations = observe(sides.tested);
    let field = |name: &str| {
        let (standing, reason) =
            contradicted(name, findings).or_else(|| measured(sides, name)).unwrap_or_else(|| {
                let judged = by_hazards(sides, name, &rules, findings);
                by_experiment(sides, name, &observations, judged.0)
                    .unwrap_or_else(|| with_assumption(name, &observations, judged))
            });
        let written = file.get(name);
        Field {
            name: name.to_owned(),
            value: written.map(|field| field.value.clone()),
            line: written.map_or(file.description.lines.library, |field| field.line),
            standing,
            reason,
        }
    };
    names.into_iter().map(field).collect()
}

fn contradicted(name: &str, findings: &[Finding]) -> Option<Judged> {
    let against = findings.iter().filter(|finding| finding.suspects.first() == Some(&name));
    let mut hazards: Vec<&str> = against.map(|finding| finding.hazard.name()).collect();
    hazards.dedup();
    let reason = format!("the program has {}, which `check` rules out", hazards.join(", "));
    (!hazards.is_empty()).then_some((Standing::Contradicted, reason))
}

/// The tested locks whose leases could be followed.
fn locks<'a>(sides: Sides<'a>) -> impl Iterator<Item = &'a Lock> {
    let locks = sides.tested.profile.locks.iter();
    locks.filter(|lock| lock.is_chosen && !lock.is_opaque && lock.ttl.is_some())
}

pub(crate) fn has_described_ttl(sides: Sides<'_>) -> bool {
    measured(sides, TTL).is_some_and(|(standing, _)| standing == Standing::Observed)
}

/// For the fields that the runs without faults show.
fn measured(sides: Sides<'_>, name: &str) -> Option<Judged> {
    let scope = &sides.file.description.scope;
    let settings = scope.settings();
    let time = |micros| format_duration(rounded(micros));
    // The value in the file, and for each lock, if it is known: whether that has the same, and its own.
    let (described, seen): (String, Vec<Option<(bool, String)>>) = match name {
        NODES => {
            let of = |lock: &Lock| {
                let nodes = lock.nodes.len();
                Some((nodes == usize::from(settings.nodes), nodes.to_string()))
            };
            (settings.nodes.to_string(), locks(sides).map(of).collect())
        }
        TTL => {
            let of = |lock: &Lock| {
                lock.ttl.map(|ttl| (rounded(ttl) == rounded(settings.ttl), time(ttl)))
            };
            (format_duration(settings.ttl), locks(sides).map(of).collect())
        }
        RENEW_EVERY => {
            let every = scope.renews().then_some(settings.renew_every);
            let is_near = |interval: Micros| {
                every.is_some_and(|it| (interval - it).abs() * 100 <= it * INTERVAL_NOISE_PERCENT)
            };
            // A job without renewals may just be too short, unless `test` has made sure.
            let renewal = sides.tested.outcomes.get(&(Hazard::RenewsAnothersLock, Scope::Program));
            let never_renews = renewal.is_some_and(|it| it.verdict == Verdict::NotApplicable);
            let of = |lock: &Lock| match lock.interval {
                Some(interval) => Some((is_near(interval), time(interval))),
                None if lock.renews_after_stall => {
                    every.is_none().then(|| (false, "an unknown time".to_owned()))
                }
                None => never_renews.then(|| (every.is_none(), "never".to_owned())),
            };
            (every.map_or("never".to_owned(), format_duration), locks(sides).map(of).collect())
        }
        _ => return None,
    };
    Some(match seen.iter().flatten().find(|(is_same, _)| !is_same) {
        Some((_, other)) => {
            (Standing::Differs, format!("{described} in the file, {other} in the program"))
        }
        None if seen.is_empty() || seen.contains(&None) => {
            (Standing::NotObserved, "the runs without faults did not show it".to_owned())
        }
        None => (Standing::Observed, String::new()),
    })
}

/// For a field that the file sets and an experiment has observed. Another value need not cause any hazard, so it is
/// no contradiction. The same value only adds to what the hazards have left `standing`.
fn by_experiment(
    sides: Sides<'_>,
    name: &str,
    observations: &[Observation],
    standing: Standing,
) -> Option<Judged> {
    let written = &sides.file.get(name)?.value;
    let seen = observations.iter().find(|it| it.field == name && it.basis == Basis::Observed)?;
    if !seen.admits(written) {
        let reason =
            format!("{written} in the file, {} in the program: {}", seen.value, seen.comment);
        return Some((Standing::Differs, reason));
    }
    (standing == Standing::NotObservable && seen.is(written))
        .then(|| (Standing::Observed, String::new()))
}

/// Adds a limit to a field whose hazards were clean, if the same runs would let `init` only assume its value.
fn with_assumption(name: &str, observations: &[Observation], judged: Judged) -> Judged {
    let has_no_limit = judged.0 == Standing::Observed && judged.1.is_empty();
    let assumed = observations.iter().find(|it| it.field == name && it.basis == Basis::Assumed);
    assumed.filter(|_| has_no_limit).map_or(judged, |it| (Standing::Observed, it.comment.clone()))
}

/// For the fields that only faults can refute.
fn by_hazards(
    sides: Sides<'_>,
    name: &str,
    rules: &[(Hazard, Rule)],
    findings: &[Finding],
) -> Judged {
    let suspecting = || rules.iter().filter(|(_, rule)| rule.suspects.contains(&name));
    if ONLY_SUSPECTED.contains(&name) || suspecting().next().is_none() {
        return (Standing::NotObservable, "no run can confirm it".to_owned());
    }
    if sides.checked.status() != Status::Passes {
        return (Standing::NotObserved, "`check` has not passed".to_owned());
    }
    let refuting = suspecting().filter(|(_, rule)| !is_predicted(sides, rule));
    let refuting: Vec<Hazard> = refuting.map(|(hazard, _)| *hazard).collect();
    if refuting.is_empty() {
        let reason = "`check` does not rule out the failures that would refute it";
        return (Standing::NotObservable, reason.to_owned());
    }
    match missing_evidence(sides, &refuting, findings) {
        Some(reason) => (Standing::NotObserved, reason),
        None if refuting.contains(&Hazard::RenewalAfterOwnRelease) => {
            (Standing::Observed, SHORT_HOLD.to_owned())
        }
        None => (Standing::Observed, String::new()),
    }
}

/// Why the test has not shown that the program is free of these hazards.
fn missing_evidence(sides: Sides<'_>, hazards: &[Hazard], findings: &[Finding]) -> Option<String> {
    let tested = sides.tested;
    if tested.is_interrupted {
        return Some("the test was interrupted".to_owned());
    }
    // A plan is clean if its own faults show nothing, and anybody can write one.
    if tested.outcomes.keys().any(|(_, scope)| matches!(scope, Scope::Plan(_))) {
        return Some("a replay plays only its plans".to_owned());
    }
    let outcomes = || {
        let all = tested.outcomes.iter().filter(|(_, it)| !it.has_form(Form::WithinLease));
        all.filter(|((hazard, _), _)| hazards.contains(hazard))
    };
    let gap = outcomes().find_map(|(&(hazard, scope), Outcome { verdict, reason, .. })| {
        let finding = findings.iter().find(|it| (it.hazard, it.scope) == (hazard, scope));
        match (verdict, finding) {
            (Verdict::NotApplicable, _) => None,
            (Verdict::Clean, _) if reason.is_empty() => None,
            // Such as a renewal after the release, whose error the program keeps to itself.
            (Verdict::Clean, _) => Some(reason.clone()),
            (_, Some(finding)) if finding.relation != Relation::Contradicts => {
                Some(format!("{hazard} does not count, because {}", finding.reason))
            }
            (Verdict::Found | Verdict::Inconclusive | Verdict::NotChecked, _) => {
                Some(format!("{hazard} is {}", verdict.words()))
            }
        }
    });
    // A late grant shows only how the work begins.
    let mut telling = outcomes().filter(|((hazard, _), _)| *hazard != Hazard::StartsAfterExpiry);
    let was_played = telling.any(|(_, outcome)| outcome.verdict == Verdict::Clean);
    gap.or_else(|| (!was_played).then(|| "no hazard that would refute it was played".to_owned()))
}
