//! An ordinary async program that does what the description of a home-made lock says, with Redis
//! commands, under [`simulate`].
//!
//! It is written from the manual alone, so it is a second meaning of a description, to hold against
//! the model's. Where the manual leaves a choice, the seed makes it; such places are marked "Open".

mod calls;
mod client;
mod connection;
mod lifecycle;
mod observation;
mod parse;
mod run;

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::str::FromStr;
use std::sync::{Arc, Mutex};

use leasehold::testing::{FaultKind, Seeds, TestResult, simulate};

use crate::observation::Findings;
use crate::parse::Description;
use crate::run::locked;

/// The program that a description stands for.
#[derive(Clone, Debug)]
pub struct Program(Arc<Description>);

/// Names the field or fault that the program cannot play.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotCompared(pub String);

/// What can go wrong in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mishap {
    /// A step of work follows a step of a later holder.
    TwoHolders,
    /// At a step of work, no majority has a key that its lease has stored or renewed.
    WorksWithoutLease,
    /// A renewal runs after the release of its lease, and stores the key or reports it as lost.
    RenewsAfterRelease,
}

impl fmt::Display for NotCompared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NotCompared {}

impl FromStr for Program {
    type Err = NotCompared;

    fn from_str(text: &str) -> Result<Program, NotCompared> {
        parse::description(text).map(|description| Program(Arc::new(description)))
    }
}

impl Program {
    /// Returns every mishap that these seeds show.
    ///
    /// # Panics
    /// If the seeded test itself is faulty, as with an empty range. Never for a mishap.
    pub fn mishaps(&self, seeds: Range<u64>) -> BTreeSet<Mishap> {
        let seen = Arc::new(Mutex::new(BTreeSet::new()));
        let shared = Arc::clone(&seen);
        self.simulate(seeds, move |findings| {
            locked(&shared).extend(findings.into_keys());
            Ok(())
        });
        locked(&seen).clone()
    }

    /// Fails the seeded test at this mishap, and returns its report, or `None` if no seed shows it.
    pub fn report(&self, seeds: Range<u64>, mishap: Mishap) -> Option<String> {
        let judge = move |mut findings: Findings| match findings.remove(&mishap) {
            Some(story) => Err(format!("{mishap:?}: {story}").into()),
            None => Ok(()),
        };
        let panic = catch_unwind(AssertUnwindSafe(|| self.simulate(seeds, judge))).err()?;
        Some(panic.downcast().map_or_else(|_| "a panic without a text".to_owned(), |text| *text))
    }

    fn simulate(
        &self,
        range: Range<u64>,
        judge: impl Fn(Findings) -> TestResult + Clone + Send + Sync + 'static,
    ) {
        let seeds = Seeds::new(range)
            .broken_connections(true)
            .without(FaultKind::Drift)
            .without(FaultKind::Restart)
            .time_limit(self.0.longest_wait() * 10_000);
        let seeds =
            if self.0.pauses { seeds.long_pauses(true) } else { seeds.without(FaultKind::Pause) };
        let description = Arc::clone(&self.0);
        simulate(seeds, move |sim| {
            let (description, judge) = (Arc::clone(&description), judge.clone());
            async move { judge(run::play(sim, description).await?) }
        });
    }
}
