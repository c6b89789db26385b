//! The answer in a few words, and what it is based on.

use std::collections::BTreeSet;

use crate::words::{counted, duration};
use crate::{Cause, Finding, Report, Severity};

impl Report {
    /// How many incidents are errors that are not `allowed`.
    pub fn failures(&self, allowed: &[Cause]) -> u64 {
        let errors = self
            .findings_but(allowed)
            .filter(|finding| finding.cause.severity() == Severity::Error);
        errors.map(|finding| finding.count - finding.assumed).sum()
    }

    /// The answer, and how bad it is; `None` if nothing is wrong.
    pub fn verdict(&self, allowed: &[Cause]) -> (Option<Severity>, String) {
        let stuck = self.findings_but(allowed).filter(|finding| finding.cause.is_stuck());
        let stuck: BTreeSet<_> = stuck.map(|finding| (&finding.key, finding.database)).collect();
        let count = |is_counted: &dyn Fn(Cause) -> bool| -> u64 {
            self.findings
                .iter()
                .filter(|finding| is_counted(finding.cause))
                .map(|finding| finding.count)
                .sum()
        };
        let refused = count(&|cause| cause == Cause::ReleaseRefused && !allowed.contains(&cause));
        let unexplained = self.unexplained.iter().map(|command| command.count).sum();
        let possible =
            self.possible_findings.iter().filter(|finding| !allowed.contains(&finding.cause));
        let assumed = self.findings_but(allowed).map(|finding| finding.assumed);
        let doubts = [
            (possible.map(|finding| finding.count).chain(assumed).sum(), "possible lock failure"),
            (stuck.len() as u64, "stuck lock"),
            (refused, "refused release"),
            (unexplained, "unexplained command"),
        ];
        let doubts: Vec<String> = doubts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, noun)| counted(*count, noun))
            .collect();
        match (self.failures(allowed), count(&|cause| allowed.contains(&cause))) {
            (0, _) if !doubts.is_empty() => (Some(Severity::Warning), doubts.join(" and ")),
            (0, _) if self.keys.is_empty() => (Some(Severity::Warning), "no locks seen".to_owned()),
            (0, 0) => (None, "no lock failure found".to_owned()),
            (0, allowed) => (None, format!("no lock failure but {allowed} allowed")),
            (failures, _) => (Some(Severity::Error), counted(failures, "lock failure")),
        }
    }

    fn findings_but<'a>(&'a self, allowed: &'a [Cause]) -> impl Iterator<Item = &'a Finding> {
        self.findings.iter().filter(|finding| !allowed.contains(&finding.cause))
    }

    /// The times of the first and the last command.
    pub fn period(&self) -> (i64, i64) {
        let nodes = || self.nodes.iter().filter(|node| node.requests > 0);
        let first = nodes().map(|node| node.first).min().unwrap_or(0);
        (first, nodes().map(|node| node.last).max().unwrap_or(first))
    }

    /// What the verdict is based on.
    pub fn coverage(&self) -> String {
        let commands = counted(self.nodes.iter().map(|node| node.requests).sum::<u64>(), "command");
        let mut text = format!("{commands} on {}", counted(self.nodes.len(), "server"));
        let (first, last) = self.period();
        if first > 0 {
            text += &format!(" in {}", duration(last - first));
        }
        if self.keys.is_empty() {
            return text;
        }
        let leases = counted(self.keys.iter().map(|key| key.holds.count).sum::<u64>(), "lease");
        let at_least =
            if self.keys.iter().any(|stats| stats.key.contains('*')) { "at least " } else { "" };
        format!("{leases} of {at_least}{}; {text}", counted(self.keys.len(), "key"))
    }
}
