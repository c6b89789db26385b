//! Watches a run: counts what happens, writes the timeline, and notices violations.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use leasehold::testing::{Host, Nodes};
use leasehold_failures::former;
use leasehold_record::Recorder;
use leasehold_world::{LockFailure, judge_recording};
use serde::{Deserialize, Serialize};
use strum::VariantArray;
use tokio::time::Instant;

use crate::deployment::history::{Cause, History};
use crate::fault::Fault;
use crate::holders::Holders;
use crate::plan::{ClientPlan, Plan};
use crate::run::Outcome;
use crate::stats::{Situation, Stats};
use crate::tickets::Tickets;
use crate::timeline::{Entry, PREDICTION, VIOLATION};

/// Something that must never happen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// When it was noticed, in milliseconds since the start of the run.
    pub at_ms: u64,
    pub kind: ViolationKind,
    pub text: String,
}

/// A violation that no client can prevent with the settings of the plan. It is no failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Predicted {
    /// The limit of Redis that the run shows.
    pub cause: Cause,
    /// Two holders, or a fencing token that is too small.
    pub violation: Violation,
}

/// What must never happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "&str", try_from = "String")]
#[derive(VariantArray)]
pub enum ViolationKind {
    /// Two clients held a lock at the same time.
    Overlap,
    /// A client believed in a lock for longer than a majority of the nodes stored it.
    Validity,
    /// A fencing token was not greater than all that were used before.
    Token,
    /// A lock was lost although most nodes worked.
    Lost,
    /// Without faults, a lock could not be acquired, renewed or released in time.
    Stuck,
    /// Several clients tried to get a free lock, and none got it.
    NoWinner,
    /// A client did not get a lock that another one released again and again.
    Starved,
    /// A release took long although most nodes worked.
    Slow,
    /// A key was left on a node after its release.
    KeyLeft,
    /// A client that had finished everything still had requests, connections or unread replies.
    Leak,
    /// A client retried more often than its settings permit.
    Retries,
    /// A client stopped working.
    Broken,
    /// An error, an event or a status is untrue, as when it blames a node that had no time to answer.
    Blame,
    /// A client did something that is impossible in the model of the model checker.
    Model,
    /// A client counted a server that had restarted or taken over too recently, or that no witnesses confirmed.
    Unguarded,
    /// A client reported a jump of a clock that had not jumped.
    FalseClockStep,
    /// An error did not say that someone else held the lock, although most nodes worked.
    FalseOutage,
    /// The votes of an expired lease do not show why it was not renewed.
    NoCause,
    /// A ticket was adopted twice, or after someone else had held the lock.
    Succession,
    /// An adoption that could not succeed made its ticket useless.
    TicketWasted,
    /// A client went on believing in a lease that its new primary lacked.
    LateLoss,
}

impl From<ViolationKind> for &str {
    fn from(kind: ViolationKind) -> Self {
        kind.failure().id()
    }
}

impl TryFrom<String> for ViolationKind {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        former::FAILURES.variant(&name)
    }
}

impl ViolationKind {
    /// Sorts the worst first. A run that the model does not permit comes last, because that says least about the harm.
    pub fn rank(self) -> impl Ord {
        (self == ViolationKind::Model, self)
    }

    /// The failure under which all commands report this variant.
    pub fn failure(self) -> LockFailure {
        match self {
            ViolationKind::Overlap => LockFailure::TwoHolders,
            ViolationKind::Validity => LockFailure::HeldWithoutMajority,
            ViolationKind::Token => LockFailure::FencingTokenTooSmall,
            ViolationKind::Lost => LockFailure::NeedlessLoss,
            ViolationKind::Stuck => LockFailure::CallStuck,
            ViolationKind::NoWinner => LockFailure::NoWinner,
            ViolationKind::Starved => LockFailure::Starved,
            ViolationKind::Slow => LockFailure::SlowRelease,
            ViolationKind::KeyLeft => LockFailure::KeyLeft,
            ViolationKind::Leak => LockFailure::ResourceLeak,
            ViolationKind::Retries => LockFailure::TooManyAttempts,
            ViolationKind::Broken => LockFailure::ClientBroken,
            ViolationKind::Blame => LockFailure::WrongError,
            ViolationKind::Model => LockFailure::NotInTheModel,
            ViolationKind::Unguarded => LockFailure::RestartNotGuarded,
            ViolationKind::FalseClockStep => LockFailure::FalseClockStep,
            ViolationKind::FalseOutage => LockFailure::FalseOutage,
            ViolationKind::NoCause => LockFailure::ExpiryWithoutCause,
            ViolationKind::Succession => LockFailure::HolderBeforeAdopter,
            ViolationKind::TicketWasted => LockFailure::TicketWasted,
            ViolationKind::LateLoss => LockFailure::FailoverNoticedLate,
        }
    }
}

/// Shared by all tasks of a run. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Monitor(Arc<Shared>);

struct Shared {
    plan: Plan,
    nodes: Nodes,
    hosts: Vec<Host>,
    started: Instant,
    has_timeline: bool,
    state: Mutex<State>,
    holders: Mutex<Holders>,
    history: Mutex<History>,
    tickets: Tickets,
}

#[derive(Default)]
struct State {
    stats: Stats,
    violations: Vec<Violation>,
    predicted: Vec<Predicted>,
    timeline: Vec<Entry>,
    /// The recordings of all clients, with their numbers.
    recorders: Vec<(usize, Arc<Recorder>)>,
}

#[expect(clippy::disallowed_methods, reason = "virtual time")]
fn now() -> Instant {
    Instant::now()
}

impl Monitor {
    /// Must be called in a tokio runtime.
    pub(crate) fn new(plan: &Plan, nodes: Nodes, has_timeline: bool) -> Monitor {
        let host = |(number, client): (usize, &ClientPlan)| {
            nodes
                .host(plan.host_seed(number), client.drift_ppm)
                .with_mutants(plan.mutant, plan.tenure_mutant)
        };
        let hosts = plan.clients.iter().enumerate().map(host).collect();
        Monitor(Arc::new(Shared {
            plan: plan.clone(),
            nodes,
            hosts,
            started: now(),
            has_timeline,
            state: Mutex::default(),
            holders: Mutex::default(),
            history: Mutex::default(),
            tickets: Tickets::default(),
        }))
    }

    pub(crate) fn holders(&self) -> MutexGuard<'_, Holders> {
        self.0.holders.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn tickets(&self) -> &Tickets {
        &self.0.tickets
    }

    /// The history up to now. It is empty for independent nodes.
    pub(crate) fn history(&self) -> MutexGuard<'_, History> {
        let mut history = self.0.history.lock().unwrap_or_else(PoisonError::into_inner);
        if self.plan().deployment.is_some() {
            self.nodes().take_writes().into_iter().for_each(|write| history.written(write));
        }
        history
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn plan(&self) -> &Plan {
        &self.0.plan
    }

    pub(crate) fn nodes(&self) -> &Nodes {
        &self.0.nodes
    }

    pub(crate) fn host(&self, client: usize) -> &Host {
        &self.0.hosts[client]
    }

    /// The machine of a client that the plan does not have. It gets no mutant, because `LEASEHOLD_RECORD` records it.
    pub(crate) fn spare_host(&self) -> Host {
        let plan = self.plan();
        self.nodes().host(plan.host_seed(plan.clients.len()), 0)
    }

    pub(crate) fn at(&self, at_ms: u64) -> Instant {
        self.0.started + Duration::from_millis(at_ms)
    }

    pub(crate) fn now_ms(&self) -> u64 {
        u64::try_from((now() - self.0.started).as_millis()).unwrap_or(u64::MAX)
    }

    /// Adds an entry to the timeline, if there is one.
    pub(crate) fn tell(&self, entry: impl FnOnce() -> (String, String)) {
        if self.0.has_timeline {
            let (who, what) = entry();
            self.state().timeline.push(Entry { at_ms: self.now_ms(), who, what });
        }
    }

    /// Keeps the recording of a client for [`check_recordings`](Self::check_recordings).
    pub(crate) fn record(&self, client: usize, recorder: Arc<Recorder>) {
        self.state().recorders.push((client, recorder));
    }

    /// What the clients did must be possible in the model.
    pub(crate) fn check_recordings(&self) {
        let recorders = std::mem::take(&mut self.state().recorders);
        for (client, recorder) in recorders {
            if let Some(recording) = recorder.take()
                && let Err(error) = judge_recording(&recording)
            {
                self.violation(ViolationKind::Model, format!("client {client}: {error}"));
            }
        }
    }

    pub(crate) fn count(&self, situation: Situation) {
        self.state().stats.situations.count(situation, self.0.plan.seed);
    }

    pub(crate) fn fault_begins(&self, fault: Fault) {
        self.state().stats.faults.count(fault.kind, self.0.plan.seed);
        self.tell(|| (format!("node {}", fault.node), fault.in_words()));
    }

    pub(crate) fn fault_ends(&self, fault: Fault) {
        if fault.kind.has_end() {
            let what = || format!("has the fault \"{}\" no more", fault.kind.name());
            self.tell(|| (format!("node {}", fault.node), what()));
        }
    }

    pub(crate) fn violation(&self, kind: ViolationKind, text: String) {
        self.tell(|| (String::from(VIOLATION), format!("{}: {text}", kind.failure().id())));
        let violation = Violation { at_ms: self.now_ms(), kind, text };
        self.state().violations.push(violation);
    }

    /// Reports two holders or a token that is too small, with the cause for which it is no failure.
    pub(crate) fn predicted(&self, kind: ViolationKind, cause: Cause, text: String) {
        self.tell(|| {
            (
                String::from(PREDICTION),
                format!("{} ({}): {text}", kind.failure().id(), cause.failure().id()),
            )
        });
        let violation = Violation { at_ms: self.now_ms(), kind, text };
        self.state().predicted.push(Predicted { cause, violation });
    }

    /// Returns what was found. Each kind of violation counts once per run, and so does each cause.
    pub(crate) fn finish(self) -> Outcome {
        let State { mut stats, violations, predicted, timeline, .. } =
            std::mem::take(&mut *self.state());
        let seed = self.plan().seed;
        stats.virtual_ms = self.now_ms();
        for kind in BTreeSet::from_iter(violations.iter().map(|it| it.kind)) {
            stats.violations.count(kind, seed);
        }
        for (kind, cause) in
            BTreeSet::from_iter(predicted.iter().map(|it| (it.violation.kind, it.cause)))
        {
            if kind == ViolationKind::Token {
                stats.predicted_tokens.count(cause, seed);
            } else {
                stats.predicted_overlaps.count(cause, seed);
            }
        }
        Outcome { violations, predicted, stats, digest: self.nodes().digest(), timeline }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "these are tests")]

    use leasehold::Client;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lease_is_stored_only_where_its_own_token_is() {
        let plan = Plan { nodes: 3, ..Plan::from_seed(0) };
        let nodes = Nodes::start(3);
        nodes.command(0, &["SET", "key-0", "another"]);
        let monitor = Monitor::new(&plan, nodes.clone(), false);
        let client = Client::connect(&nodes).await.unwrap();
        let guard = client.acquire("key-0").await.unwrap();
        let belief = monitor.acquired(0, &[0], guard.lease());
        assert_eq!(belief.storing_nodes(), [1, 2]);
    }
}
