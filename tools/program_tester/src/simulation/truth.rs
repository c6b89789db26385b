//! What has really happened in a simulated run. The servers and jobs note that themselves; no log is read.

use std::collections::{BTreeMap, BTreeSet};

use crate::log::Micros;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fact {
    /// A step was done while no majority of the servers had the job's key, or after the job had overwritten another's.
    WorkWithoutKey,
    /// A request has deleted a key that another try or another copy had stored.
    DeletedOthersKey,
    ChangedOthersKey,
    RenewalAfterRelease,
    RenewalStoredKey,
    KeyWithoutTtl,
    /// A key has denied a try of the copy that had stored it.
    DeniedByOwnKey,
    /// A try or a renewal has failed although a majority had agreed.
    MajorityIgnored,
    FailedRelease,
    /// A thread waits for ever, or a job has no renewer any more.
    Stuck,
}

/// A copy's ID, and the number of one of its tries. Unlike a token, this is never used twice.
pub(super) type Holder = (usize, u32);

#[derive(Clone, Debug, Default)]
pub(super) struct Truth {
    pub(super) facts: BTreeSet<Fact>,
    /// When each job has done its steps.
    pub(super) steps: BTreeMap<Holder, Vec<Micros>>,
    /// Who has last stored the key at each server. A rival is nobody.
    pub(super) owners: BTreeMap<usize, Holder>,
    /// The holders that have overwritten the key of another.
    pub(super) intruders: BTreeSet<Holder>,
    /// The servers at which each holder's release has run.
    pub(super) releases: BTreeSet<(usize, Holder)>,
}

impl Truth {
    /// The most steps that each of two jobs has done since the other began.
    pub(super) fn overlap(&self) -> usize {
        let since =
            |own: &[Micros], other: &[Micros]| own.iter().filter(|at| **at >= other[0]).count();
        let jobs = Vec::from_iter(self.steps.values());
        let pairs = jobs
            .iter()
            .enumerate()
            .flat_map(|(at, one)| jobs[..at].iter().map(move |other| (one, other)));
        pairs.map(|(one, other)| since(one, other).min(since(other, one))).max().unwrap_or(0)
    }
}
