//! What the aimed runs of a test have covered.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::fault::{FaultKind, Trigger};
use super::requests::{RequestKind, kinds};
use super::run::Outcome;

/// A pass names so many kinds of request.
const MOST_KINDS: usize = 4;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct AimedCoverage {
    runs: u64,
    columns: usize,
    kinds: BTreeMap<RequestKind, Row>,
    /// Only the kinds that have begun.
    pub(super) faults: BTreeMap<FaultKind, u64>,
    pub(super) lost_leases: u64,
    /// The names of the keys that have expired.
    pub(super) expired: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Row {
    /// Whether a run without faults sends it.
    is_usual: bool,
    is_hit: bool,
    /// The columns whose fault has also ended as it was aimed.
    played: BTreeSet<usize>,
}

impl AimedCoverage {
    /// Takes the kinds of a run without faults.
    pub(super) fn note_usual<'a>(
        &mut self,
        kinds: impl Iterator<Item = &'a RequestKind>,
        columns: usize,
    ) {
        self.columns = self.columns.max(columns);
        kinds.for_each(|kind| self.row(kind).is_usual = true);
    }

    /// Takes the kinds of a run with faults.
    pub(super) fn note_seen(&mut self, run: &Outcome) {
        let is_hit = |number| run.injected.iter().any(|it| it.trigger == Trigger::Sent(number));
        for (number, kind) in kinds(&run.sent).into_iter().enumerate() {
            // A fault can change what follows its request, which then is of another kind.
            self.kinds.entry(kind).or_default().is_hit |= is_hit(number);
        }
    }

    /// A fault has begun at a request. It has a column if it has also ended as it was aimed.
    pub(super) fn note_hit(&mut self, kind: &RequestKind, column: Option<usize>) {
        let row = self.row(kind);
        row.is_hit = true;
        row.played.extend(column);
    }

    /// Counts a run, apart from its first `earlier` faults, which another run has had.
    pub(super) fn add(&mut self, run: &Outcome, earlier: usize) {
        self.runs += 1;
        self.note_seen(run);
        self.lost_leases += run.lost_leases;
        for fault in run.injected.iter().skip(earlier) {
            *self.faults.entry(fault.kind.class()).or_default() += 1;
        }
        let expired = run.keys.iter().filter(|(_, count)| count.expired > 0);
        self.expired.extend(expired.map(|(name, _)| name.clone()));
    }

    fn row(&mut self, kind: &RequestKind) -> &mut Row {
        self.kinds.entry(kind.clone()).or_default()
    }

    /// Whether any run has sent a request while faults could still begin.
    pub(super) fn has_requests(&self) -> bool {
        !self.kinds.is_empty()
    }

    pub(super) fn cells(&self) -> u64 {
        self.kinds.values().map(|row| row.played.len() as u64).sum()
    }

    /// The kinds that no aimed fault has reached: the usual ones, or those that only follow a fault.
    fn unreached(&self, are_usual: bool) -> Vec<String> {
        let rows = self.kinds.iter().filter(|(_, row)| !row.is_hit && row.is_usual == are_usual);
        let count = rows.clone().count();
        let mut names = Vec::from_iter(rows.take(MOST_KINDS).map(|(kind, _)| kind.to_string()));
        if count > MOST_KINDS {
            names.push(format!("and {} more", count - MOST_KINDS));
        }
        names
    }

    /// The entry of [`Coverage::gaps`](super::Coverage::gaps) for the usual requests that no fault has reached.
    pub(super) fn gap(&self) -> Option<String> {
        let names = self.unreached(true);
        let remedy = "run more seeds, or switch fewer faults off";
        (!names.is_empty()).then(|| {
            format!(
                "these requests, because no aimed fault has reached them; {remedy}:\n  {}",
                names.join("\n  ")
            )
        })
    }
}

impl fmt::Display for AimedCoverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (runs, cells, kinds) = (self.runs, self.cells(), self.kinds.len());
        let reached = self.kinds.values().filter(|row| row.is_hit).count();
        let all = kinds * self.columns;
        writeln!(
            f,
            "Aimed:   runs {runs}, kinds of request {reached} of {kinds}, pairs of request and fault {cells} of {all}"
        )?;
        if !self.faults.is_empty() {
            let counts =
                self.faults.iter().map(|(kind, count)| format!("{} {count}", kind.plural()));
            writeln!(f, "         {}", Vec::from_iter(counts).join(", "))?;
        }
        let names = self.unreached(false);
        if !names.is_empty() {
            writeln!(
                f,
                "         no fault has hit these requests, which only follow another fault:"
            )?;
        }
        names.iter().try_for_each(|name| writeln!(f, "           {name}"))
    }
}
