//! The calm phase that ends a seed of a described lock: does the lock work again?
//!
//! All faults and all work end, clocks agree, and messages take no time. One client, the *waiter*, wants the lock.
//! With another library it is a new process, so whatever its last process left behind stays. The other clients live
//! on, and run their stops. A minority of the nodes may stay silent.
//!
//! The waiter tries when every key of the past has expired. If it is denied, it tries again when every stop must
//! have ended too. The world enforces these pauses, so a shrunk trace proves as much as the whole run.

use std::hash::{Hash, Hasher};

use leasehold_protocol::{Answer, Command, NodeSet, Span};
use serde::{Deserialize, Serialize};

use crate::effects::{Effects, Report};
use crate::program::{ClientProgram, Program};
use crate::scope::{Faults, Scope};
use crate::step::Step;
use crate::task_client::TaskClient;
use crate::time::WorldTime;
use crate::world::World;

/// Redis keeps a key for up to a millisecond longer than its TTL.
const EXPIRY_ROUNDING: Span = 2_000;

/// The constants of a calm phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Calm {
    /// How many nodes run no command. They are the last ones, and a minority.
    pub silent_nodes: u8,
}

/// How far the waiter has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Waiter {
    /// It has not tried yet.
    #[default]
    BeforeFirstTry,
    /// Its first try is under way.
    InFirstTry,
    /// Its first try was denied.
    BeforeSecondTry,
    /// Its second try is under way.
    InSecondTry,
    /// It has the lock despite silent nodes, and must keep it until a renewal has ended.
    BeforeRenewal,
    /// It got the lock with its first try.
    Served,
    /// It got the lock with its second try.
    ServedLate,
    /// Both tries failed, although all nodes answer.
    Blocked,
    /// The silent nodes kept it from getting or keeping a free lock.
    DefeatedBySilence,
    /// The lock was not free, so the run says nothing about silent nodes.
    Inconclusive,
}

/// The checker has no calm phase, so its waiter never tries, and adds nothing to the hash of a state. The hash decides
/// which of several shortest traces a search reports.
impl Hash for Waiter {
    #[inline(always)]
    fn hash<H: Hasher>(&self, state: &mut H) {
        if *self != Waiter::BeforeFirstTry {
            (*self as u8).hash(state);
        }
    }
}

impl Waiter {
    /// Whether the waiter has shown if the lock works.
    pub fn has_result(self) -> bool {
        matches!(
            self,
            Waiter::Served | Waiter::ServedLate | Waiter::Blocked | Waiter::DefeatedBySilence
        )
    }
}

impl Scope {
    /// The nodes that run no command in the calm phase.
    pub fn silent_nodes(&self) -> NodeSet {
        let silent = self.settings().calm.map_or(0, |calm| calm.silent_nodes);
        NodeSet::all(self.config.nodes()).without(NodeSet::all(self.config.nodes() - silent))
    }

    /// The longest time that a key lasts without a renewal.
    fn key_lifetime(&self) -> Span {
        self.longest_ttl() + EXPIRY_ROUNDING
    }

    /// After this time, a stop has ended and its keys are gone, unless that never happens. The stop may sleep, and
    /// wait for a renewer that sleeps, whose last renewal may store the key again.
    fn time_to_settle(&self) -> Span {
        let interval = self.settings().renew_every;
        let backoff = self.tasks().backoff.map_or(0, |it| it.longest);
        self.tasks().sleep.unwrap_or(interval) + 2 * interval + backoff + self.key_lifetime()
    }
}

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// The number of the waiter, if the calm phase has begun. Only the simulator has that phase.
    #[inline]
    pub(crate) fn waiter(&self, scope: &Scope) -> Option<u8> {
        self.recovery.survivor().filter(|_| !I::IN_TICKS && scope.settings().calm.is_some())
    }

    pub(crate) fn may_begin_calm(&self, scope: &Scope) -> bool {
        !I::IN_TICKS && scope.settings().calm.is_some() && self.recovery.survivor().is_none()
    }

    pub(crate) fn begin_calm(&mut self, scope: &Scope, waiter: u8, effects: &mut Effects<I>) {
        self.faults = Faults::default();
        self.recovery.survivor = waiter + 1;
        effects.calm = Some(scope.silent_nodes());
        for c in 0..scope.clients() as u8 {
            self.clients[usize::from(c)].paused = false;
            self.fail_lost_releases(scope, c);
        }
        if let Program::Tasks(tasks) = &mut self.clients[usize::from(waiter)].program {
            *tasks = TaskClient::default();
        }
    }

    /// The model leaves a release unanswered if its connection has failed. A real call returns an error, and its
    /// stop goes on.
    fn fail_lost_releases(&mut self, scope: &Scope, c: u8) {
        let context = self.context(scope, c);
        let Program::Tasks(tasks) = &mut self.clients[usize::from(c)].program else { return };
        for (pipe, node) in self.pipes[usize::from(c)].iter().zip(0..) {
            let may_be_answered =
                pipe.iter().any(|it| it.command() == Command::Release && it.age() == 0);
            while !may_be_answered && tasks.awaits_release_at(node) {
                let failure = (node, Command::Release, Answer::Unknown);
                tasks.answer(&context, failure, context.generation);
            }
        }
    }

    /// How long the waiter pauses before its next try; `None` if no try is to come.
    fn time_until_try(&self, scope: &Scope, waiter: u8) -> Option<Span> {
        let pause = if self.recovery.waiter == Waiter::BeforeFirstTry {
            scope.key_lifetime()
        } else if self.recovery.waiter == Waiter::BeforeSecondTry {
            scope.time_to_settle()
        } else {
            return None;
        };
        let now = self.clients[usize::from(waiter)].now;
        let restart_guards = self.guarded_until[usize::from(waiter)].iter().map(|at| at.since(now));
        restart_guards.chain([pause - self.recovery.waited.offset()]).max()
    }

    pub(crate) fn starts_in_calm(&self, scope: &Scope, c: u8) -> bool {
        self.waiter(scope) == Some(c) && self.time_until_try(scope, c).is_some_and(|left| left <= 0)
    }

    pub(crate) fn stops_in_calm(&self, scope: &Scope, c: u8) -> bool {
        self.waiter(scope) != Some(c) || self.recovery.waiter != Waiter::BeforeRenewal
    }

    /// How much time may pass until something happens in the calm phase; `None` if nothing is left to find out.
    pub fn next_pause_in_calm(&self, scope: &Scope) -> Option<Span> {
        let waiter = self.waiter(scope)?;
        let is_decided =
            self.recovery.waiter.has_result() || self.recovery.waiter == Waiter::Inconclusive;
        if is_decided && !self.has_uncancelled_renewer(scope) {
            return None;
        }
        let until_settled = scope.time_to_settle() - self.recovery.waited.offset();
        let until_try = self.time_until_try(scope, waiter);
        let own = until_try.into_iter().chain([until_settled]).filter(|left| *left > 0).min()?;
        let deadlines =
            self.clients.iter().filter_map(|it| Some(it.next_due(scope)?.since(it.now)));
        deadlines.chain([own]).min()
    }

    /// Whether a renewer still runs, long after all work has ended.
    pub(crate) fn renewer_outlives_work(&self, scope: &Scope) -> bool {
        self.waiter(scope).is_some()
            && self.recovery.waited.offset() >= scope.time_to_settle()
            && self.has_uncancelled_renewer(scope)
    }

    fn has_uncancelled_renewer(&self, scope: &Scope) -> bool {
        let renewing = self.clients.iter().filter(|client| client.renewals_left > 0);
        scope.silent_nodes().is_empty()
            && renewing.filter_map(|client| client.task_client()).any(TaskClient::renews_after_stop)
    }

    /// Follows the waiter through a step. `waited` counts from its last change.
    pub(crate) fn observe_waiter(
        &mut self,
        scope: &Scope,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    ) {
        let Some(waiter) = self.waiter(scope) else { return };
        let report = effects.report.filter(|_| step.client() == Some(waiter));
        let is_start = *step == Step::Start(waiter);
        let next = if scope.silent_nodes().is_empty() {
            self.waiter_with_all_nodes(is_start, report)
        } else {
            self.waiter_with_silent_nodes(scope, waiter, is_start, report)
        };
        if next != self.recovery.waiter {
            self.recovery.waiter = next;
            self.recovery.waited = I::default();
        }
    }

    fn waiter_with_all_nodes(&self, is_start: bool, report: Option<Report<I>>) -> Waiter {
        match (self.recovery.waiter, report) {
            (Waiter::BeforeFirstTry, _) if is_start => Waiter::InFirstTry,
            (Waiter::InFirstTry, Some(Report::Acquired { .. })) => Waiter::Served,
            (Waiter::InFirstTry, Some(Report::Denied { .. })) => Waiter::BeforeSecondTry,
            (Waiter::BeforeSecondTry, _) if is_start => Waiter::InSecondTry,
            (Waiter::InSecondTry, Some(Report::Acquired { .. })) => Waiter::ServedLate,
            (Waiter::InSecondTry, Some(Report::Denied { .. })) => Waiter::Blocked,
            (unchanged, _) => unchanged,
        }
    }

    fn waiter_with_silent_nodes(
        &self,
        scope: &Scope,
        waiter: u8,
        is_start: bool,
        report: Option<Report<I>>,
    ) -> Waiter {
        let client = &self.clients[usize::from(waiter)];
        let answering = NodeSet::all(scope.config.nodes()).without(scope.silent_nodes());
        let mut keys = answering.into_iter().map(|node| self.nodes[usize::from(node)].key);
        let is_taken = keys.any(|key| !key.is_none() && key != client.value(waiter));
        let work_rests = client.task_client().is_some_and(|tasks| tasks.work_rests(scope));
        let has_expired = client.may_believe() && !client.believes() && !work_rests;
        let is_too_late = has_expired || self.recovery.waited.offset() >= scope.time_to_settle();
        match (self.recovery.waiter, report) {
            (Waiter::BeforeFirstTry, _) if is_start && is_taken => Waiter::Inconclusive,
            (Waiter::BeforeFirstTry, _) if is_start => Waiter::InFirstTry,
            (Waiter::InFirstTry, _) if is_taken => Waiter::Inconclusive,
            (Waiter::InFirstTry | Waiter::BeforeRenewal, _) if is_too_late => {
                Waiter::DefeatedBySilence
            }
            (Waiter::InFirstTry, Some(Report::Acquired { .. })) if client.renewals_left > 0 => {
                Waiter::BeforeRenewal
            }
            (Waiter::InFirstTry, Some(Report::Acquired { .. }))
            | (Waiter::BeforeRenewal, Some(Report::Extended { .. })) => Waiter::Served,
            (Waiter::InFirstTry, Some(Report::Denied { .. }))
            | (Waiter::BeforeRenewal, Some(Report::RenewalFailed | Report::AlreadyTaken)) => {
                Waiter::DefeatedBySilence
            }
            (unchanged, _) => unchanged,
        }
    }
}
