//! The failures of a replayed trace, as a user reads them.

use leasehold_sim::{Explanation, failures};
use leasehold_world::{Named, Replay, Trace, counted};

use crate::report::{Level, Report};

/// The failures that a trace shows, each with its step. The main one comes first.
pub(crate) struct Findings(Vec<(usize, Named)>);

impl Findings {
    pub(crate) fn of(trace: &Trace, replayed: &Replay) -> Findings {
        Findings(failures(trace, replayed).iter().map(|found| (found.step, found.named)).collect())
    }

    /// The failures that happen in this step.
    pub(crate) fn in_step(&self, number: usize) -> impl Iterator<Item = Named> {
        self.0.iter().filter(move |(step, _)| *step == number).map(|(_, named)| *named)
    }

    /// Each failure with its remedy, or else the remedy for the last lost lease.
    pub(crate) fn report(&self, steps: usize, explained: &[Explanation]) -> Report<()> {
        let mut report = Report::new(());
        for (step, named) in &self.0 {
            let text = format!("step {step}: {}", named.labelled());
            report.finding(Level::Error, text, named.remedy());
        }
        if self.0.is_empty() {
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

    /// The last line of the output.
    pub(crate) fn hint(&self, explained: &[Explanation]) -> Option<String> {
        let main = self.0.first().map(|(_, named)| named.root());
        Some(main.or(explained.last().map(|last| last.failure))?.hint())
    }
}
