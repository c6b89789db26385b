//! Says whether a lock still has a failure, and what that rests on.

use std::path::{Path, PathBuf};

use indicatif::HumanCount;
use leasehold_model::description::{Caution, Description, Severity};
use leasehold_model::recheck::Answer;
use leasehold_model::verdict::{Status, needless, premises, summary};
use leasehold_protocol::Micros;
use leasehold_world::{LockFailure, Named, Property, Trace, WorldTime, counted, failure_of};
use serde_json::{Value, json};
use strum::VariantArray;

use crate::exit::ExitStatus;
use crate::layout::{printable, shell_word};
use crate::report::{Level, Report};
use crate::search::scope_text;

/// What a reply rests on.
pub(super) enum Evidence {
    /// The run that the user has named violates this property, with this failure.
    OldRun(Property, Named),
    /// In this seed, a lease is lost or a renewal denied for the cause in question.
    LostLease {
        seed: u64,
    },
    Search(Box<Answer>),
}

/// The reply to the question whether a lock still has a failure.
pub(super) struct Reply {
    path: PathBuf,
    lock: Description,
    asked: LockFailure,
    pub(super) evidence: Evidence,
    /// What the saved run had, and the search had not.
    pub(super) differences: Vec<String>,
    /// The errors that the search met on its way.
    pub(super) other_errors: Vec<LockFailure>,
}

impl Reply {
    pub(super) fn new(path: &Path, lock: &Description, asked: LockFailure) -> Reply {
        Reply {
            path: path.to_owned(),
            lock: lock.clone(),
            asked,
            // Nothing is known yet, which is no pass.
            evidence: Evidence::Search(Box::new(Answer { truncated: true, ..Answer::default() })),
            differences: Vec::new(),
            other_errors: Vec::new(),
        }
    }

    /// The reply if the user's own run ends with the failure.
    pub(super) fn shown_by(self, run: &Trace) -> Reply {
        let Some(property) = run.breaks else { return self };
        Reply { evidence: Evidence::OldRun(property, failure_of(property, run)), ..self }
    }

    fn search(&self) -> Option<&Answer> {
        match &self.evidence {
            Evidence::OldRun(..) | Evidence::LostLease { .. } => None,
            Evidence::Search(answer) => Some(answer),
        }
    }

    /// The failure as it was found, and what it means for the file.
    fn found(&self) -> Option<(Named, Severity)> {
        match &self.evidence {
            Evidence::OldRun(property, failure) => {
                Some((*failure, self.lock.policy.severity(*property)))
            }
            Evidence::Search(answer) => answer.found.as_ref().map(|it| (it.named, it.severity)),
            Evidence::LostLease { .. } => {
                Some((Named { failure: self.asked, cause: None }, Severity::Harmless))
            }
        }
    }

    pub(super) fn result(&self) -> Status {
        match self.search().map_or(Status::Fails, Answer::status) {
            Status::Passes if !self.lock.gaps().is_empty() => Status::PartlyChecked,
            status @ (Status::Fails
            | Status::NotChecked
            | Status::Incomplete
            | Status::PartlyChecked
            | Status::Passes) => status,
        }
    }

    fn is_only_sampled(&self) -> bool {
        self.search().is_some_and(|answer| answer.is_only_sampled)
    }

    /// Whether a run shows the failure.
    pub(super) fn has_run(&self) -> bool {
        self.search()
            .is_none_or(|answer| answer.found.as_ref().is_some_and(|it| it.trace.is_some()))
    }

    pub(super) fn status(&self) -> ExitStatus {
        // The file may accept the failure that was found.
        let is_accepted = self.result() == Status::Fails && self.level() != Level::Error;
        if is_accepted { ExitStatus::Success } else { self.result().into() }
    }

    pub(super) fn level(&self) -> Level {
        match (self.result(), self.found()) {
            (_, Some((_, Severity::Error))) | (Status::NotChecked, _) => Level::Error,
            (Status::Passes, _) => Level::Ok,
            (Status::Fails | Status::Incomplete | Status::PartlyChecked, _) => Level::Warning,
        }
    }

    pub(super) fn lock(&self) -> String {
        summary(&self.lock)
    }

    /// The reply in one sentence, which calls the lock `subject`.
    pub(super) fn sentence(&self, subject: &str) -> String {
        let asked = self.asked.id();
        if matches!(self.evidence, Evidence::LostLease { .. }) {
            return format!(
                "{subject} has a lost lease or a denied renewal with the cause {asked}"
            );
        }
        if let Some((Named { failure: found, cause }, severity)) = self.found() {
            // The general name of a violation covers its more precise ones.
            let covers =
                |it: &Property| it.failure() == self.asked && it.failures().contains(&found);
            // "Still" is for a changed lock, which the old run no longer fits.
            let has = if self.search().is_some() { "still has" } else { "has" };
            let what = if found == self.asked || Property::VARIANTS.iter().any(covers) {
                format!("{has} {}", found.id())
            } else if cause == Some(self.asked) {
                format!("{has} {asked}, the cause of {}", found.id())
            } else if found == LockFailure::RenewalRecreatesKey {
                format!("{has} {asked} in the form of {}", found.id())
            } else {
                format!("has {}, which can hide {asked}", found.id())
            };
            let rating = match severity {
                Severity::Error => "",
                Severity::Warning => ", which is only a warning",
                Severity::Allowed => ", which it allows",
                Severity::Harmless => ", which is harmless by itself",
            };
            return format!("{subject} {what}{rating}");
        }
        match self.result() {
            Status::PartlyChecked => {
                let gaps = Vec::from_iter(self.lock.gaps().iter().map(Caution::id));
                format!(
                    "partly checked: {asked} was not found in {subject}; follow its warnings, or accept them \
                     with allow = {gaps:?} in [properties]"
                )
            }
            Status::Passes if self.is_only_sampled() => {
                format!("no seed of {subject} has {asked}")
            }
            Status::Passes => format!("{subject} does not have {asked}"),
            Status::Incomplete => format!("TRUNCATED: {subject} may still have {asked}"),
            Status::NotChecked | Status::Fails => {
                format!("NOT CHECKED: {subject} may still have {asked}")
            }
        }
    }

    pub(super) fn sentence_about_file(&self) -> String {
        self.sentence(&printable(&self.path.to_string_lossy()))
    }

    /// What was done to find out.
    fn basis(&self) -> String {
        if let Evidence::LostLease { seed } = self.evidence {
            return format!("Seed {seed} of `sim` shows it.");
        }
        let Some(answer) = self.search() else { return "This run shows it.".to_owned() };
        let states: usize = answer.searches.iter().map(|search| search.states).sum();
        let parts = [
            (states > 0)
                .then(|| format!("{} with `check`", counted(HumanCount(states as u64), "state"))),
            (answer.seeds > 0)
                .then(|| format!("{} with `sim`", counted(HumanCount(answer.seeds), "seed"))),
        ];
        let searched = Vec::from_iter(parts.into_iter().flatten()).join(" and ");
        match &answer.found {
            Some(found) if found.possible_only => found.sentence.clone(),
            Some(found) => {
                let finder = match found.trace.as_ref().and_then(|trace| trace.seed) {
                    Some(seed) => format!("seed {seed} of `sim` does"),
                    None => "a search finds it".to_owned(),
                };
                format!("The old run does not show it with this description, but {finder}.")
            }
            None if answer.is_ruled_out => {
                "It cannot happen to a lock that is described like this.".to_owned()
            }
            None if searched.is_empty() => "Nothing was searched.".to_owned(),
            None if answer.truncated => {
                let stopped =
                    answer.searches.iter().filter(|it| it.truncated).map(|it| it.name.as_str());
                let left = Vec::from_iter(stopped.chain(["the seeds of `sim`"])).join("; ");
                format!(
                    "Ctrl-C or a limit of time or memory stopped the search after {searched}. Not finished: {left}."
                )
            }
            None if answer.is_only_sampled => {
                format!("Searched {searched}. Seeds are samples, so this is no proof.")
            }
            None => format!("Searched {searched}."),
        }
    }

    /// What the user must know beyond the sentence.
    pub(super) fn remarks(&self) -> Vec<(Level, String)> {
        let mut remarks = Vec::new();
        let unchecked = self.search().into_iter().flat_map(|answer| &answer.unchecked);
        remarks.extend(unchecked.map(|text| (Level::Error, text.clone())));
        remarks.extend(self.differences.iter().map(|text| (Level::Warning, text.clone())));
        if self.found().is_some() {
            return remarks;
        }
        if matches!(self.result(), Status::Passes | Status::PartlyChecked) {
            let cautions = self.lock.assumption().into_iter().chain(self.lock.cautions());
            remarks
                .extend(cautions.map(|it| (Level::Warning, format!("{} [{}]", it.text, it.id()))));
        }
        if self.result() == Status::Passes && self.has_harmless_late_renewal() {
            let text = "a late renewal can still run after the release, but it stores nothing and nobody \
                        reports it [release_overtakes_renewal]";
            remarks.push((Level::Note, text.to_owned()));
        }
        let check = format!("`leasehold check {}`", shell_word(&self.path));
        let others: Vec<&str> = self.other_errors.iter().map(|failure| failure.id()).collect();
        if !others.is_empty() {
            let text = format!("the lock has other errors: {}; see {check}", others.join(", "));
            remarks.push((Level::Warning, text));
        } else if self.result() == Status::Passes && !self.is_only_sampled() {
            remarks
                .push((Level::Note, format!("this is about one failure; {check} looks for all")));
        }
        remarks
    }

    /// Whether the user has asked for a renewal after the release, and the lock has one that does no harm.
    fn has_harmless_late_renewal(&self) -> bool {
        let scope = &self.lock.scope;
        // No search runs for a renewer that reports nothing. But no other library stops the commands of a failed
        // connection.
        let is_late = |answer: &Answer| {
            answer.violated.contains(Property::OrderAtNode)
                || answer.is_ruled_out && scope.is_custom() && scope.renews()
        };
        self.asked == LockFailure::RenewalAfterOwnRelease && self.search().is_some_and(is_late)
    }

    /// All but the sentence, as plain text.
    pub(super) fn paragraphs(&self) -> Vec<String> {
        let remarks =
            self.remarks().into_iter().map(|(level, text)| format!("{}: {text}", level.name()));
        [self.basis()].into_iter().chain(remarks).collect()
    }

    /// Ends a report with the reply.
    pub(super) fn add_to(&self, report: &mut Report<()>, verbose: bool) {
        if let Some(answer) = self.search().filter(|it| verbose && !it.searches.is_empty()) {
            report.text(scope_text(&answer.searches));
            needless(&answer.needless).into_iter().for_each(|text| report.text(text));
            report.text(premises(&self.lock));
        }
        for (level, text) in self.remarks() {
            report.finding(level, text, "");
        }
        report.text(self.basis());
        // A run comes with its remedy.
        if let Some(found) =
            self.search().and_then(|answer| answer.found.as_ref()).filter(|_| !self.has_run())
        {
            report.advice(&found.remedy);
        }
        report.finding(self.level(), format!("{}.", self.sentence_about_file()), "");
    }

    /// The whole report, if there is no run to show.
    pub(super) fn report(&self, verbose: bool) -> Report<()> {
        let mut report = Report::new(());
        report.heading(1, format!("{}: {}", printable(&self.path.to_string_lossy()), self.lock()));
        self.add_to(&mut report, verbose);
        report
    }

    /// A run of the lock without any steps.
    pub(super) fn empty_run(&self) -> Trace {
        let (unit, scope) = (Micros::UNIT.to_owned(), self.lock.scope.clone());
        Trace { unit, scope, breaks: None, seed: None, steps: Vec::new() }
    }

    pub(super) fn json(&self) -> Value {
        let search = self.search();
        json!({
            "failure": self.asked.id(),
            "result": match self.result() {
                Status::Fails => "present",
                Status::Passes => "absent",
                Status::PartlyChecked => "partly_checked",
                Status::NotChecked => "not_checked",
                Status::Incomplete => "truncated",
            },
            "is_new_run": search.is_some() && self.has_run(),
            "states": search.map_or(0, |it| it.searches.iter().map(|it| it.states).sum::<usize>()),
            "seeds": search.map_or(0, |answer| answer.seeds),
            "unchecked": search.map_or(&[][..], |answer| &answer.unchecked),
            "differences": self.differences,
            "other_errors": Vec::from_iter(self.other_errors.iter().map(|failure| failure.id())),
        })
    }
}
