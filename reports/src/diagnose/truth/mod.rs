//! What really happened in a run, in the words of `diagnose`. It follows from the event log and the ledger alone;
//! only `traces` and `overlap` also read commands. Nothing here may ask the lock history, which is what gets measured.

mod losses;
mod mistakes;
mod overlap;
mod storage;
mod traces;

use std::collections::BTreeSet;

use leasehold_history::Cause;
use leasehold_program_tester::kept::{Events, Key};
use leasehold_program_tester::{End, Fault, Lock, Log, Micros, Role};
use serde::Serialize;

use super::LoggedRun;
use super::commands::Command;
use overlap::Overlap;
use storage::{Owner, Stay, Storage};
use traces::{Looks, Loss};

/// What really happened in a run. A finding is wrong if no fact has its key and its cause.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Truth {
    plan: Vec<String>,
    end: End,
    /// How many the program had.
    leases: usize,
    facts: Vec<Fact>,
    /// The keys that the proxy has followed. Only these can have facts.
    keys: BTreeSet<Key>,
    copies: usize,
    overlap: Option<Overlap>,
}

/// Something that `diagnose` may say.
#[derive(Clone, Debug, Serialize)]
struct Fact {
    cause: Cause,
    /// Other causes that describe it truly, but less well.
    vaguer: BTreeSet<Cause>,
    key: Key,
    /// From the start of the run.
    at_us: Micros,
    /// Whether something went wrong. Other facts are true, but need no finding: they have happened on a
    /// minority of the servers, or are usual.
    is_failure: bool,
    /// Only if a holder has lost its lease.
    loss: Option<Loss>,
}

impl Fact {
    fn new(cause: Cause, key: &str, at_us: Micros, is_failure: bool) -> Fact {
        Fact { cause, vaguer: BTreeSet::new(), key: key.to_owned(), at_us, is_failure, loss: None }
    }
}

/// One key of a run.
struct Scene<'a> {
    key: &'a str,
    lock: &'a Lock,
    log: &'a Log,
    storage: &'a Storage<'a>,
    commands: &'a [Command],
    looks: &'a Looks,
}

/// The truth of each run of a test.
pub(super) fn of(runs: &[LoggedRun<'_>]) -> Vec<Truth> {
    let replayed: Vec<_> =
        runs.iter().map(|run| Storage::replay(&run.play.profile.locks, &run.log)).collect();
    let mut looks = Looks::default();
    for (run, storage) in runs.iter().zip(&replayed).filter(|(run, _)| run.play.plan.others == 0) {
        looks.add(storage, &run.commands);
    }
    runs.iter().zip(&replayed).map(|(run, storage)| of_run(run, storage, &looks)).collect()
}

fn of_run(run: &LoggedRun<'_>, storage: &Storage<'_>, looks: &Looks) -> Truth {
    let LoggedRun { play, log, original, commands } = run;
    let keys = log.requests().filter_map(|(_, request)| Some((&request.key, request.part?.0)));
    let mut facts = Vec::new();
    for (key, lock) in keys.clone().collect::<BTreeSet<_>>() {
        let scene = Scene { key, lock: &play.profile.locks[lock], log, storage, commands, looks };
        facts.extend(scene.losses());
        facts.extend(scene.mistakes());
    }
    facts.sort_by_key(|fact| fact.at_us);
    Truth {
        plan: play.plan.steps.iter().map(ToString::to_string).collect(),
        end: log.end,
        leases: storage.ledger.leases.len(),
        facts,
        keys: keys.map(|(key, _)| key.clone()).collect(),
        copies: play.plan.others + 1,
        overlap: overlap::of(play, original),
    }
}

impl Scene<'_> {
    fn stays(&self) -> impl Iterator<Item = &Stay> + Clone {
        self.storage.stays.iter().filter(|stay| stay.key == self.key)
    }

    fn stays_of(&self, owner: Owner) -> impl Iterator<Item = &Stay> + Clone {
        self.stays().filter(move |stay| stay.owner == owner)
    }

    fn requests(&self) -> impl Iterator<Item = &storage::Ran<'_>> + Clone {
        self.storage.requests.iter().filter(|ran| ran.request.key == self.key)
    }

    /// The leases, and the rival if it has had a majority.
    fn holders(&self) -> Vec<Owner> {
        let owners: BTreeSet<Owner> = self.stays().map(|stay| stay.owner).collect();
        let is_holder = |owner: &Owner| match owner {
            Owner::Lease(_) => true,
            Owner::Rival => self.is_majority(self.stays_of(*owner).map(|stay| stay.node)),
            Owner::Try => false,
        };
        owners.into_iter().filter(is_holder).collect()
    }

    fn is_majority(&self, nodes: impl Iterator<Item = usize>) -> bool {
        nodes.collect::<BTreeSet<_>>().len() >= self.lock.quorum()
    }

    /// Whether the other servers are no majority.
    fn costs_majority(&self, nodes: impl Iterator<Item = usize>) -> bool {
        let nodes: BTreeSet<usize> = nodes.collect();
        !self.is_majority(self.lock.nodes.difference(&nodes).copied())
    }

    /// Whether the program has got the reply to the request that stored a key.
    fn is_heard(&self, stay: &Stay) -> bool {
        let Some(grant) = stay.grant.map(|grant| &self.storage.requests[grant]) else {
            return true;
        };
        let Some(replied) = grant.request.replied else { return false };
        let has_given_up = || {
            let mut later = self.requests().filter(|ran| ran.request.node == stay.node);
            later.any(|ran| (grant.at..replied).contains(&ran.request.arrived))
        };
        let is_delayed = grant.request.fault == Some(Fault::ReplyDelay);
        // Behind a slow reply, a client may already have sent the release of this try.
        let is_withdrawn = self.requests().any(|ran| {
            matches!(ran.role, Role::Release | Role::Cleanup)
                && (ran.request.node, ran.request.token) == (stay.node, grant.request.token)
                && (grant.request.arrived..replied).contains(&ran.request.arrived)
        });
        !(grant.request.is_abandoned || is_withdrawn || is_delayed && has_given_up())
    }
}
