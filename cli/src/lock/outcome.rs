//! The verdict on one file, from `check` or `sim`.

use std::collections::BTreeSet;
use std::path::Path;

use leasehold_model::description::{Caution, Description, Library, Lines, Policy, Severity};
use leasehold_model::verdict::{Status, Verdict, fewer_servers, summary};
use leasehold_world::{LockFailure, PropertySet, counted};
use serde::Serialize;

use super::{DEFAULT_FOLDER, Finding, by_cause};
use crate::exit::{ExitStatus, Failure};
use crate::layout::printable;
use crate::output::results::{source_of, unless_unasked};
use crate::report::{Level, Report, coloured};

/// The cautions which say that the verdict is not for the value in the file.
const IGNORING_A_FIELD: [&str; 3] =
    ["contradicting_fields", "margin_not_kept", "retries_not_checked"];

/// What was found for one lock.
#[derive(Debug, Default, Serialize)]
pub struct Outcome {
    pub(crate) file: String,
    /// The lock in one line.
    pub(crate) lock: String,
    pub(crate) passed: bool,
    pub findings: Vec<Finding>,
    /// What is assumed about the work, if the file does not say when it ends.
    pub(super) assumption: Option<Caution>,
    /// What else the verdict does not cover, although it can harm the lock.
    pub(super) cautions: Vec<Caution>,
    /// The names of the cautions that keep it from passing.
    pub(super) gaps: Vec<String>,
    /// The cautions and the assumption that the file accepts.
    pub(super) allowed_cautions: Vec<Caution>,
    /// The fields that have their unsafe value only because `init` could not observe them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    not_observed: Vec<String>,
    /// Names those fields to the reader of an error.
    #[serde(skip)]
    pub(super) guesses: Option<String>,
    /// What should have happened and did not, so that the lock was not put to the test.
    pub unchecked: Vec<String>,
    pub truncated: bool,
    /// What the verdict covers.
    pub(crate) scope: Vec<String>,
    /// The part of the scope that an error or a pass shows without --verbose.
    #[serde(skip)]
    pub(crate) short_scope: Vec<String>,
    /// The properties that were tested.
    #[serde(skip)]
    pub(crate) properties: PropertySet,
    /// The properties that this lock cannot violate.
    #[serde(skip)]
    pub(super) ruled_out: PropertySet,
    /// Whether searches were left out or reduced after an error.
    #[serde(skip)]
    pub(crate) is_cut_short: bool,
    /// The errors that the real program has shown, and that no search can.
    #[serde(skip)]
    known_errors: Vec<LockFailure>,
    #[serde(skip)]
    status: Status,
    #[serde(skip)]
    is_home_made: bool,
    #[serde(skip)]
    has_assumed_values: bool,
    #[serde(skip)]
    has_uncovered_claims: bool,
}

impl Outcome {
    /// The caller names the file and the lock, and adds to the scope. JSON settings have no `lines`.
    pub(crate) fn new(verdict: &Verdict, policy: &Policy, lines: Option<&Lines>) -> Outcome {
        let violations = verdict.violations().iter().cloned();
        let passed = verdict.status() == Status::Passes;
        Outcome {
            passed,
            findings: violations.map(|it| Finding::new(it, policy, lines)).collect(),
            unchecked: verdict.unchecked.clone(),
            gaps: verdict
                .gaps
                .iter()
                .map(Caution::id)
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect(),
            truncated: verdict.truncated,
            is_cut_short: verdict.is_cut_short,
            scope: verdict.idle_denials(policy),
            short_scope: if passed { verdict.idle_denials(policy) } else { Vec::new() },
            properties: verdict.properties,
            known_errors: verdict.known_errors.clone(),
            status: verdict.status(),
            ..Outcome::default()
        }
    }

    /// The caller names the file, and adds to the scope.
    pub(crate) fn of_description(verdict: &Verdict, description: &Description) -> Outcome {
        let mut outcome = Outcome {
            has_assumed_values: description.has_assumed_values()
                || description.assumes_end_of_work(),
            lock: summary(description),
            assumption: description.assumption(),
            cautions: description.cautions(),
            allowed_cautions: description.allowed_cautions(),
            has_uncovered_claims: description.has_uncovered_claims(),
            not_observed: description.not_observed.clone(),
            guesses: description
                .guesses()
                .filter(|_| verdict.violations().iter().any(|it| it.severity == Severity::Error)),
            ruled_out: PropertySet::ALL.filter(|it| description.rules_out(*it)).collect(),
            is_home_made: description.library == Library::Custom,
            ..Outcome::new(verdict, &description.policy, Some(&description.lines))
        };
        // The remedy for a wrong clock needs the margin that this sentence names.
        outcome.short_scope.extend(description.clocks());
        for finding in &mut outcome.findings {
            let nodes = description.scope.config.nodes();
            finding.fewer_servers =
                finding.trace.as_ref().and_then(|trace| fewer_servers(trace, nodes));
        }
        outcome
    }

    pub fn with(&self, severity: Severity) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(move |finding| finding.severity == severity)
    }

    pub fn status(&self) -> ExitStatus {
        self.status.into()
    }

    /// The verdict in a word.
    pub fn verdict(&self) -> String {
        match self.status {
            Status::Fails => coloured(Level::Error, "FAILS"),
            Status::NotChecked => coloured(Level::Error, "NOT CHECKED"),
            Status::Incomplete => coloured(Level::Warning, "TRUNCATED"),
            Status::PartlyChecked => coloured(Level::Warning, "partly checked"),
            Status::Passes => coloured(Level::Ok, "passes"),
        }
    }

    /// Saves the traces of errors; if the user names a folder, also those of warnings.
    pub(crate) fn save(
        &mut self,
        chosen: Option<&Path>,
        description: &Path,
        prefix: &str,
    ) -> Result<(), Failure> {
        let mildest = if chosen.is_some() { Severity::Warning } else { Severity::Error };
        let folder = chosen.unwrap_or(Path::new(DEFAULT_FOLDER));
        let source = source_of(description);
        let mut wanted = self.findings.iter_mut().filter(|finding| finding.severity <= mildest);
        let mut names = BTreeSet::new();
        let saved = wanted.try_for_each(|it| it.save(folder, prefix, &source, &mut names));
        unless_unasked(saved, chosen)
    }

    pub(crate) fn add_to<T: Serialize>(&self, report: &mut Report<T>, verbose: bool) {
        report.heading(1, format!("{} {}: {}", printable(&self.file), self.verdict(), self.lock));
        // While there are errors, all else shrinks to its name.
        let has_only_errors = self.status == Status::Fails && !verbose;
        if let Some(assumption) = self.assumption.as_ref().filter(|_| !has_only_errors) {
            report.finding(Level::Warning, labelled(assumption), "");
        }
        for text in &self.unchecked {
            report.finding(Level::Error, text, "");
        }
        let groups = if verbose {
            self.findings.iter().map(|it| (it, vec![it.named])).collect()
        } else {
            by_cause(&self.findings, |it| (it.severity, it.named))
        };
        let shown =
            groups.iter().filter(|(it, _)| it.severity == Severity::Error || !has_only_errors);
        for (index, (finding, group)) in shown.enumerate() {
            finding.add_to(report, group, index == 0, verbose);
        }
        if has_only_errors {
            self.add_names(report);
        } else {
            self.add_cautions(report);
        }
        if self.status == Status::Incomplete {
            report.finding(
                Level::Warning,
                "TRUNCATED: stopped by Ctrl-C or a limit of time or memory, so violations may be missing",
                "",
            );
        }
        let is_brief = !matches!(self.status, Status::NotChecked | Status::Incomplete) && !verbose;
        let scope = if is_brief { &self.short_scope } else { &self.scope };
        if has_only_errors {
            let servers =
                self.with(Severity::Error).next().and_then(|first| first.fewer_servers.as_ref());
            report.text(Vec::from_iter(scope.iter().chain(servers).cloned()).join(" "));
        } else {
            scope.iter().for_each(|text| report.text(text));
        }
        self.guesses.iter().for_each(|text| report.text(text));
    }

    fn add_cautions<T: Serialize>(&self, report: &mut Report<T>) {
        for caution in &self.cautions {
            report.finding(Level::Warning, labelled(caution), how_to_allow(caution));
        }
        for caution in &self.allowed_cautions {
            report.finding(Level::Note, format!("allowed by the file: {}", labelled(caution)), "");
        }
    }

    fn add_names<T: Serialize>(&self, report: &mut Report<T>) {
        let names = |severity| self.with(severity).map(|it| it.named.failure.id().to_owned());
        // The errors may be those of another lock than the user meant, so a name would not do.
        let (replaced, others): (Vec<_>, Vec<_>) =
            self.cautions.iter().partition(|it| IGNORING_A_FIELD.contains(&it.id().as_str()));
        replaced.into_iter().for_each(|it| report.finding(Level::Warning, labelled(it), ""));
        let cautions = self.assumption.iter().chain(others).map(Caution::id);
        report.names(Level::Warning, "", names(Severity::Warning).chain(cautions));
        let allowed = names(Severity::Allowed).chain(self.allowed_cautions.iter().map(Caution::id));
        report.names(Level::Note, "allowed by the file: ", allowed);
    }

    /// Ends the report on a file that passes. `option` shows the details, unless they have been shown.
    pub(crate) fn add_pass<T: Serialize>(&self, report: &mut Report<T>, option: Option<&str>) {
        if !self.passed {
            return;
        }
        let mut text = "no failure".to_owned();
        if self.has_uncovered_claims {
            text += " in what was checked";
        } else if self.has_assumed_values {
            text += " if the assumed values are true";
        }
        if let warnings @ 1.. = self.with(Severity::Warning).count() {
            let owner = if self.is_home_made { "lock" } else { "library" };
            text += &format!(", {} of the {owner}", counted(warnings, "known limit"));
        }
        text.extend(option.map(|option| format!("; {option} has the details")));
        report.finding(Level::Ok, text, "");
    }

    /// What a pass has not found, in the user's terms. An allowed failure may lead to any other, so nothing is named then.
    pub(crate) fn absent(&self) -> String {
        if self.with(Severity::Allowed).next().is_some() {
            return "an error that the file does not allow".to_owned();
        }
        if self.has_uncovered_claims {
            return "an error".to_owned();
        }
        let claims = [
            (LockFailure::TwoHolders, "two holders"),
            (LockFailure::RenewalAfterOwnRelease, "a renewal error after the release"),
        ];
        let looked_for = self.looked_for();
        let has_left_out = self.cautions.iter().any(|it| it.id() == "left_out_of_the_model");
        let is_absent = |failure: &LockFailure| {
            let mut found = self.findings.iter().filter(|it| it.severity != Severity::Harmless);
            let is_in_doubt = *failure == LockFailure::TwoHolders && has_left_out;
            looked_for.contains(failure)
                && !is_in_doubt
                && found.all(|it| it.property.for_real_clients().failure() != *failure)
        };
        let absent = claims.iter().filter(|(failure, _)| is_absent(failure));
        let absent = Vec::from_iter(absent.map(|(_, words)| *words));
        if absent.is_empty() { "an error".to_owned() } else { absent.join(" or ") }
    }

    /// Ends a report with the files that do not pass, their errors, and the commands for the first of those, because a
    /// terminal and the log of a job show the end.
    pub(crate) fn add_ending<T: Serialize>(outcomes: &[&Outcome], report: &mut Report<T>) {
        for outcome in outcomes.iter().filter(|it| it.status == Status::PartlyChecked) {
            report.text(format!(
                "{} {}: follow the warnings above, or accept them with allow = {:?} in [properties]",
                printable(&outcome.file),
                outcome.verdict(),
                outcome.gaps
            ));
        }
        let failed =
            || outcomes.iter().filter(|it| !it.passed && it.status != Status::PartlyChecked);
        for outcome in failed().filter(|it| outcomes.len() > 1 || it.status == Status::Fails) {
            let groups = by_cause(&outcome.findings, |it| (it.severity, it.named));
            let leading =
                groups.iter().map(|(it, _)| it).filter(|it| it.severity == Severity::Error);
            let errors = leading.map(|it| it.named.failure).chain(outcome.known_errors.clone());
            let errors = Vec::from_iter(errors.map(LockFailure::id));
            let reason = if errors.is_empty() { "see above".to_owned() } else { errors.join(", ") };
            let line = format!("{} {}: {reason}", printable(&outcome.file), outcome.verdict());
            if outcomes.len() > 1 {
                report.item(line);
            } else {
                report.text(line);
            }
        }
        let shown =
            failed().flat_map(|it| &it.findings).filter(|it| it.severity != Severity::Harmless);
        let worst = shown.min_by_key(|finding| finding.severity);
        if let Some(known) = failed().flat_map(|it| &it.known_errors).next()
            && worst.is_none_or(|finding| finding.severity != Severity::Error)
        {
            return report.text(known.hint());
        }
        let Some(worst) = worst else { return };
        report.text(worst.named.root().hint());
        let steps = worst.next_steps();
        if worst.severity == Severity::Error && !steps.is_empty() {
            report.code(steps.join("\n"));
        }
    }

    /// The failures that were looked for.
    pub(crate) fn looked_for(&self) -> BTreeSet<LockFailure> {
        self.properties.map(|property| property.for_real_clients().failure()).collect()
    }
}

pub(super) fn labelled(caution: &Caution) -> String {
    format!("{} [{}]", caution.text, caution.id())
}

pub(super) fn how_to_allow(caution: &Caution) -> String {
    format!("To accept this: allow = [\"{}\"] in [properties]", caution.id())
}
