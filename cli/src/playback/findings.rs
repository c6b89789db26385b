//! The failures of a replayed run, and what they mean for its verdict.

use leasehold_model::description::{Description, Severity};
use leasehold_model::verdict::{Verdict, Violation};
use leasehold_sim::{Explanation, TraceFailure, failures};
use leasehold_world::{LockFailure, Named, Property, PropertySet, Replay, Trace, counted};
use serde_json::{Value, json};

use crate::exit::ExitStatus;
use crate::report::{Level, Report};

/// Where a failure happens first.
pub(crate) struct Found {
    /// Counted from 1.
    pub(crate) step: usize,
    pub(crate) property: Property,
    pub(crate) named: Named,
    pub(crate) severity: Severity,
    pub(crate) remedy: String,
}

impl Found {
    pub(crate) fn level(&self) -> Level {
        match self.severity {
            Severity::Error => Level::Error,
            Severity::Warning => Level::Warning,
            Severity::Allowed | Severity::Harmless => Level::Note,
        }
    }

    pub(crate) fn text(&self) -> String {
        let label = match self.severity {
            Severity::Error | Severity::Warning => "",
            Severity::Allowed => "allowed by the file: ",
            Severity::Harmless => "harmless by itself: ",
        };
        format!("{label}{}", self.named.labelled())
    }
}

/// The failures of a run. The main one comes first.
pub(crate) struct Findings {
    all: Vec<Found>,
    /// The property that the trace or the user names. It is shown even if it is harmless.
    wanted: Option<Property>,
}

impl Findings {
    /// Without a description, every failure is an error.
    pub(crate) fn of(trace: &Trace, replayed: &Replay, lock: Option<&Description>) -> Findings {
        let Some(Description { policy, .. }) = lock else {
            let all = failures(trace, replayed).into_iter().map(|found| {
                let TraceFailure { step, property, named } = found;
                let remedy = named.remedy().to_owned();
                Found { step, property, named, severity: Severity::Error, remedy }
            });
            return Findings { all: all.collect(), wanted: None };
        };
        let mut verdict = Verdict::default();
        for (_, property) in &replayed.broken {
            verdict.add(Violation::new(*property, Some(trace.clone()), &trace.scope, policy));
        }
        Findings::of_verdict(&verdict, &replayed.broken, trace.breaks)
    }

    /// `steps` says where each property of the verdict is violated.
    pub(crate) fn of_verdict(
        verdict: &Verdict,
        steps: &[(usize, Property)],
        wanted: Option<Property>,
    ) -> Findings {
        let all = verdict.violations().iter().filter_map(|violation| {
            let &Violation { property, named, severity, .. } = violation;
            let &(step, _) = steps.iter().find(|(_, broken)| *broken == property)?;
            Some(Found { step, property, named, severity, remedy: violation.remedy.clone() })
        });
        let mut all: Vec<Found> = all.collect();
        all.sort_by_key(|found| Some(found.property) != wanted);
        Findings { all, wanted }
    }

    pub(crate) fn shown(&self) -> impl Iterator<Item = &Found> {
        let all = self.all.iter();
        all.filter(|it| it.severity != Severity::Harmless || Some(it.property) == self.wanted)
    }

    /// The violated properties, also the harmless ones.
    pub(crate) fn properties(&self) -> PropertySet {
        self.all.iter().map(|found| found.property).collect()
    }

    pub(crate) fn status(&self) -> ExitStatus {
        ExitStatus::of(self.all.iter().all(|found| found.severity != Severity::Error), false)
    }

    /// The status in words.
    pub(crate) fn verdict(&self) -> String {
        let errors = self.all.iter().filter(|found| found.severity == Severity::Error);
        let mut names = Vec::from_iter(errors.map(|found| found.named.failure.id()));
        names.dedup();
        match self.shown().next() {
            _ if !names.is_empty() => format!("this run fails with {}", names.join(", ")),
            Some(_) => "no error in this run".to_owned(),
            None => "no failure in this run".to_owned(),
        }
    }

    /// The failures that happen in this step.
    pub(crate) fn in_step(&self, number: usize) -> impl Iterator<Item = &Found> {
        self.shown().filter(move |found| found.step == number)
    }

    /// Each failure with its remedy, or else the remedy for the last lost lease.
    pub(crate) fn report(&self, steps: usize, explained: &[Explanation]) -> Report<()> {
        let mut report = Report::new(());
        for found in self.shown() {
            let text = format!("step {}: {}", found.step, found.text());
            report.finding(found.level(), text, &found.remedy);
        }
        if self.shown().next().is_none() {
            let steps = counted(steps, "step");
            report.text(match explained.last() {
                Some(last) => {
                    format!("{steps}; nothing worse came of it.\n→ {}", last.failure.remedy())
                }
                None => format!("{steps}; no failure."),
            });
        }
        report
    }

    /// Where to read more.
    pub(crate) fn hint(&self, explained: &[Explanation]) -> Option<String> {
        let main = self.shown().next().map(|found| found.named.root());
        Some(main.or(explained.last().map(|last| last.failure))?.hint())
    }

    pub(crate) fn json(&self) -> Value {
        let each = self.all.iter().map(|Found { step, named, severity, remedy, .. }| {
            json!({
                "step": step, "failure": named.failure.id(),
                "cause": named.cause.map(LockFailure::id), "severity": severity, "remedy": remedy,
            })
        });
        each.collect()
    }
}
