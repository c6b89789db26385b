//! What the private servers pretend to be, for a client that does not work with a plain server.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::log::{Deployment, Events, Log};

/// The name of the primary in Redis's example configuration.
const USUAL_NAME: &str = "mymaster";

/// The first server answers as a cluster of one shard, and as a Sentinel that names it as the primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pose {
    /// What the client has asked for.
    pub deployment: Deployment,
    /// The primaries that a Sentinel lists. A client that asks for a name gets any.
    pub(crate) names: BTreeSet<String>,
}

impl Pose {
    /// Sentinels that list this primary.
    pub fn sentinel(name: &str) -> Pose {
        Pose { deployment: Deployment::Sentinel, names: BTreeSet::from([name.to_owned()]) }
    }

    /// The pose for the client of this run.
    pub(crate) fn after(log: &Log, deployment: Deployment) -> Pose {
        Pose { deployment, ..Pose::sentinel(USUAL_NAME) }.with_names_in(log)
    }

    /// Also lists the primaries that the client of this run has missed.
    pub(crate) fn with_names_in(mut self, log: &Log) -> Pose {
        self.names.extend(missed_names(log).map(str::to_owned));
        self
    }

    pub(crate) fn lacks_a_name_in(&self, log: &Log) -> bool {
        missed_names(log).any(|name| !self.names.contains(name))
    }
}

/// redis-py asks for all primaries and picks its own, so the name is in no request, but only in its error.
fn missed_names(log: &Log) -> impl Iterator<Item = &str> {
    log.lines().filter_map(|(_, line)| {
        Some(line.split_once("No master found for '")?.1.split_once('\'')?.0)
    })
}
