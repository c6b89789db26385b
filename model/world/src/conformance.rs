//! Checks that recordings of real clients are paths of the model.
//!
//! Each lease of a recording is followed in a separate [`World`](crate::World) with one client.
//! Every input becomes a step. The step must be [permitted](crate::World::permits), send the same
//! commands, report the same event, and lead to the same state of the lease, without a
//! [`Violation`](crate::Violation).
//!
//! A recording does not contain what the servers stored, and other clients use them too. So before
//! a command runs, the key of the node is set to a value that leads to the recorded reply. A
//! command runs when its reply arrives, or never.

mod judge;
mod path;

use std::collections::{BTreeMap, BTreeSet};

use leasehold_protocol::{Command, Config};
use leasehold_record::{ClusterLine, LeaseStart, Line, Recording, Step as Recorded};

use crate::narrate::verb;
use crate::properties::Property;
use crate::scope::{Faults, Role, Scope, ScopeError, Settings};
use path::Path;

pub use judge::{CheckError, CheckedRecording, judge, judge_recording};

/// The results for the leases of a recording.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Followed {
    /// Leases that are complete paths of the model.
    pub leases: u64,
    /// The number of steps of the model.
    pub steps: u64,
    /// Leases with an event that the model does not have, counted by that event. They are paths up
    /// to there.
    pub beyond: BTreeMap<&'static str, u64>,
}

impl Followed {
    /// The sum of both.
    #[must_use]
    pub fn and(mut self, other: &Followed) -> Followed {
        self.leases += other.leases;
        self.steps += other.steps;
        for (what, count) in &other.beyond {
            *self.beyond.entry(what).or_default() += count;
        }
        self
    }
}

/// A recorded lease is not a path of the model.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: lease {lease}: {kind}")]
pub struct PathMismatch {
    /// The line number, starting at 1.
    pub line: usize,
    /// The number of the lease.
    pub lease: u64,
    pub kind: PathMismatchKind,
}

/// Why a recorded lease is not a path of the model.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PathMismatchKind {
    /// The step is impossible in this state.
    #[error("\"{0}\" is not enabled in the model")]
    NotEnabled(String),
    /// The client in the model sends or reports something else.
    #[error("\"{0}\" has another output in the model")]
    OtherOutput(String),
    /// The client in the model is in another state.
    #[error("\"{0}\" leads to another state in the model")]
    OtherState(String),
    /// The step has a violation.
    #[error("\"{step}\" violates \"{}\": {}", property.name(), property.verdict())]
    Violation { step: String, property: Property },
    /// The reply belongs to a command that is not the next one.
    #[error("the reply to {} is not the next one on its connection", verb(*.0))]
    NotNext(Command),
    /// The model does not support the configuration.
    #[error("{0}")]
    Scope(ScopeError),
}

/// Why a lease cannot be followed any further.
enum Stop {
    Mismatch(PathMismatchKind),
    NotModelled(&'static str),
}

impl From<PathMismatchKind> for Stop {
    fn from(kind: PathMismatchKind) -> Stop {
        Stop::Mismatch(kind)
    }
}

type Lines<'a> = [(usize, &'a Recorded)];

/// The configuration of a lease, and its steps with their line numbers.
type RecordedLease<'a> = (Config, Vec<(usize, &'a Recorded)>);

/// Follows every lease of a recording, which must [conform](leasehold_record::conform).
///
/// # Errors
/// The first lease that is not a path of the model.
pub fn follow(recording: &Recording) -> Result<Followed, PathMismatch> {
    let mut leases: BTreeMap<u64, RecordedLease<'_>> = BTreeMap::new();
    let mut first_shards = BTreeMap::new();
    // Slot moves have a model of their own.
    let mut moved = BTreeSet::new();
    for (line, number) in recording.lines.iter().zip(2..) {
        match line {
            Line::Lease(LeaseStart { lease, config, .. }) => {
                leases.insert(*lease, (*config, Vec::new()));
            }
            Line::Cluster(ClusterLine::Placed { lease, shard, importer }) => {
                if *importer || *first_shards.entry(lease).or_insert(shard) != shard {
                    moved.insert(*lease);
                }
            }
            Line::Step(step) if moved.contains(&step.lease) => {}
            Line::Step(step) => {
                let known = leases.get_mut(&step.lease);
                known.into_iter().for_each(|(_, steps)| steps.push((number, step)));
            }
            Line::Begin(_) | Line::Node(_) | Line::Cluster(_) | Line::End(_) => {}
        }
    }
    let mut found = Followed::default();
    for (lease, (config, steps)) in leases {
        let (progress, result) = follow_lease(&config, &steps);
        found.steps += progress.steps;
        match result {
            Ok(()) if moved.contains(&lease) => {
                *found.beyond.entry("a slot move").or_default() += 1
            }
            Ok(()) => found.leases += 1,
            Err(Stop::NotModelled(what)) => *found.beyond.entry(what).or_default() += 1,
            Err(Stop::Mismatch(kind)) => {
                return Err(PathMismatch { line: progress.line, lease, kind });
            }
        }
    }
    Ok(found)
}

/// How far a lease was followed.
#[derive(Clone, Copy, Default)]
struct Progress {
    line: usize,
    steps: u64,
}

fn follow_lease(config: &Config, steps: &Lines<'_>) -> (Progress, Result<(), Stop>) {
    let adopts = steps.first().is_some_and(|(_, start)| start.transfers);
    let scope = match scope_of(config, adopts) {
        Ok(scope) => scope,
        Err(error) => return (Progress::default(), Err(PathMismatchKind::Scope(error).into())),
    };
    if usize::from(config.nodes()) > path::NODES {
        return (Progress::default(), Err(Stop::NotModelled("more than five nodes")));
    }
    let mut path = Path::new(&scope);
    let result = path.follow(steps);
    (path.progress, result)
}

/// A scope with one client that may do anything, and all faults that affect it.
fn scope_of(config: &Config, adopts: bool) -> Result<Scope, ScopeError> {
    const ANY: u8 = u8::MAX;
    let settings = config.settings();
    let role = Role { starts: 1, renewals: ANY, stops: true, ttl: None, hands_over: true, adopts };
    Scope::new(Settings {
        extend: settings.extend.name().to_owned(),
        transport: settings.transport.name().to_owned(),
        nodes: settings.nodes,
        ttl: settings.ttl,
        drift_ppm: settings.drift.factor_ppm,
        drift_floor: settings.drift.floor,
        renew_every: settings.renew_every.unwrap_or(1),
        renews_any_time: true,
        renew_retry: settings.renew_retry,
        node_timeout: settings.node_timeout,
        release_within: settings.release_within,
        min_validity: settings.min_validity,
        max_hold: settings.max_hold,
        roles: vec![role],
        faults: Faults {
            resets: ANY,
            crashes_losing: ANY,
            pauses: ANY,
            refusals: ANY,
            cancels: ANY,
            ..Faults::default()
        },
        max_ttl: settings.max_ttl,
        repair: settings.repair,
        ..Settings::default()
    })
}
