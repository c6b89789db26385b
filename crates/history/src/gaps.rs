//! What keeps a log without errors from passing, and the names with which a user accepts it.

use std::collections::BTreeSet;
use std::str::FromStr;

use leasehold_failures::is_same_name;

use crate::{Cause, Severity, Summary};

/// The kinds of [`Caveat`](crate::Caveat) behind which a failure may hide.
pub const GAPS: [&str; 13] = [
    "forgotten",
    "gaps",
    "no_lua_lines",
    "no_overlap",
    "no_records",
    "no_trace",
    "replaced",
    "skipped_calls",
    "unclassified",
    "unexplained",
    "unmatched_key",
    "unreadable",
    "untimed",
];

/// A value of `--allow`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allowed {
    /// A failure, also if it is only possible.
    Failure(Cause),
    /// One of the [`GAPS`].
    Gap(&'static str),
}

impl Allowed {
    /// The name in JSON and on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Allowed::Failure(cause) => cause.name(),
            Allowed::Gap(kind) => kind,
        }
    }

    /// The failures among `allowed`.
    pub fn failures(allowed: &[Allowed]) -> Vec<Cause> {
        let failure = |allowed: &Allowed| match allowed {
            Allowed::Failure(cause) => Some(*cause),
            Allowed::Gap(_) => None,
        };
        allowed.iter().filter_map(failure).collect()
    }
}

impl FromStr for Allowed {
    type Err = String;

    fn from_str(name: &str) -> Result<Allowed, String> {
        match GAPS.into_iter().find(|kind| is_same_name(kind, name)) {
            Some(kind) => Ok(Allowed::Gap(kind)),
            None => name.parse().map(Allowed::Failure),
        }
    }
}

impl Summary<'_> {
    /// The names of what may hide a failure: caveats, and failures that the log can neither prove nor rule out.
    pub fn gaps(&self) -> BTreeSet<&'static str> {
        let report = &self.reading.report;
        let kinds = self.caveats(1).into_iter().map(|caveat| caveat.kind);
        // The key may have no TTL, which only a capture could tell.
        let blocked = report.findings.iter().filter(|it| it.cause == Cause::BlockedByOlderKey);
        let assumed = report.findings.iter().filter(|it| it.assumed > 0);
        let errors = assumed
            .chain(&report.possible_findings)
            .filter(|it| it.cause.severity() == Severity::Error);
        let causes = errors.chain(blocked).map(|finding| finding.cause);
        let open = causes.filter(|cause| !self.options.allowed.contains(cause));
        kinds.filter(|kind| GAPS.contains(kind)).chain(open.map(Cause::name)).collect()
    }

    /// Whether the logs show neither a lease nor a failure of any lock.
    pub fn has_checked_nothing(&self) -> bool {
        let report = &self.reading.report;
        report.findings.is_empty() && report.keys.iter().all(|key| key.holds.count == 0)
    }
}
