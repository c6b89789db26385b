//! The results of a campaign as JSON, and their sum over several files.

use std::ops::Range;

use leasehold_sim::{MergeError, Results, Statistics};
use leasehold_world::counted;
use serde::Serialize;

use crate::exit::{ExitStatus, Failure};
use crate::report::{Level, Report};
use crate::seeds::Seeds;
use crate::shard::parts::{Part, Parts};
use crate::shard::{BUILD, Stamp};

/// What `sim --json` prints.
#[derive(Debug, Serialize)]
#[serde(bound = "Results<S>: Serialize")]
pub(super) struct Stamped<S: Statistics> {
    #[serde(flatten)]
    pub(super) stamp: Stamp,
    #[serde(flatten)]
    pub(super) results: Results<S>,
}

impl<S: Statistics> Stamped<S> {
    /// A part of a campaign need not cover everything, and no campaign what was added after it ran.
    fn not_covered(&self) -> Vec<&'static str> {
        if !self.stamp.is_whole() {
            return Vec::new();
        }
        let mut names = self.results.not_covered();
        if self.stamp.comes_from_format_1() {
            names.retain(|name| S::is_in_format_1(name));
        } else if names.is_empty() && self.results.failed == 0 {
            names.extend(self.results.stats.untried(&self.results.options));
        }
        names
    }

    pub(super) fn status(&self) -> ExitStatus {
        let has_gap = self.stamp.truncated || !self.not_covered().is_empty();
        ExitStatus::of(self.results.failed == 0, has_gap)
    }

    /// Adds the digest, and what the results lack.
    pub(super) fn add_to<T: Serialize>(&self, report: &mut Report<T>) {
        report.text(format!("Digest of all runs: {:016x}", self.results.digest));
        for what in self.not_covered() {
            report.finding(Level::Error, format!("NOT COVERED: {what}"), "");
        }
        self.stamp.add_to(report);
        if self.stamp.truncated {
            report
                .text(format!("TRUNCATED: stopped after {}", counted(self.results.runs(), "seed")));
        }
    }

    /// The level of the statement that nothing was violated.
    pub(super) fn level_of_success(&self) -> Level {
        if self.status() == ExitStatus::Success { Level::Ok } else { Level::Note }
    }

    /// Whether this build has run the seeds, and not only merges them.
    pub(super) fn is_of_this_build(&self) -> bool {
        self.stamp.build.as_deref() == Some(BUILD)
    }

    /// The error for a seed that fails no more when it is run again to be saved. If another build ran it
    /// first, that is only a warning.
    pub(super) fn not_reproduced(&self, path: std::path::PathBuf) -> Result<(), Failure> {
        if self.is_of_this_build() {
            return Err(Failure::NotReproduced { path });
        }
        crate::exit::print_warning(&format!(
            "{} is not saved: this build runs the seed differently; merge with the one that ran it",
            path.display()
        ));
        Ok(())
    }
}

/// Adds up the results in `parts`, which must cover `wanted`.
pub(super) fn sum<S: Statistics>(
    parts: &Parts,
    wanted: Option<&Seeds>,
    read: impl Fn(&Part) -> Result<Results<S>, Failure>,
) -> Result<Stamped<S>, Failure> {
    let mut all = parts.files.iter().map(read).collect::<Result<Vec<_>, _>>()?;
    all.sort_by_key(|results| results.seeds.start);
    let mut stamp = parts.stamp.clone();
    let mut gaps: Vec<Range<u64>> = Vec::new();
    let mut total = all.remove(0);
    for next in &all {
        let (first, second) = (total.seeds.clone(), next.seeds.clone());
        // Unless something says that seeds are missing, a gap is a mistake in the list of files.
        if first.end < second.start && !stamp.truncated && wanted.is_none() {
            return Err(MergeError::NotAdjacent { first, second }.into());
        }
        gaps.push(first.end..second.start);
        total = total.merge(next)?;
    }
    if let Some(Seeds(wanted)) = wanted {
        if total.seeds.start < wanted.start || total.seeds.end > wanted.end {
            return Err(Failure::Argument(format!(
                "--seeds {wanted:?}: the files have the seeds {:?}; widen the range, or leave files out",
                total.seeds
            )));
        }
        gaps.insert(0, wanted.start..total.seeds.start);
        gaps.push(total.seeds.end..wanted.end);
        gaps.retain(|gap| !gap.is_empty());
        stamp.missing.extend(gaps.iter().map(|gap| format!("seeds {gap:?} are missing")));
        stamp.truncated = !stamp.missing.is_empty();
    }
    Ok(Stamped { stamp, results: total })
}
