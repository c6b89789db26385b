//! Explains the "lock already taken" errors and lost leases of any trace: their root causes, and
//! the steps that led to them.

use leasehold_world::{
    Effects, LockFailure, Observer, Property, Replay, ReplayError, Scope, Step, Trace, World,
    WorldTime, failure_of, observe, replay,
};

use crate::cause::Cause;
use crate::cause_tracker::{CauseTracker, Failure};
use crate::event_log::EventLog;
use crate::evidence::{FailureDetails, chain};
use crate::stats::ReportKind;

/// The explanation of a "lock already taken" error or of a lost lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// What the client reported: "lock already taken", or how the lease was lost.
    pub reported: ReportKind,
    /// The client that reported it to its user.
    pub client: u8,
    /// The step in which it was reported, counted from 1.
    pub step: usize,
    /// The root cause.
    pub cause: Cause,
    /// The root cause as all commands name it.
    pub failure: LockFailure,
    /// The steps that led to it, in order. The last one is the step in which it was reported.
    pub chain: Vec<Reason>,
}

impl Explanation {
    /// Explains the cause in one sentence.
    pub fn explanation(&self) -> &'static str {
        self.cause.explanation_of(self.reported)
    }

    /// Names and explains it as the root cause of a trace.
    pub fn sentence(&self) -> String {
        format!("Root cause: {}", self.failure.labelled())
    }

    /// The steps that prove it, each with its sentence.
    pub fn reasons(&self) -> Vec<(usize, String)> {
        self.chain.iter().map(|reason| (reason.step, reason.sentence.clone())).collect()
    }
}

/// The violation to tell a user about first: that of the property which the trace names, or else the
/// worst. An intermediate step counts only if nothing came of it.
pub fn main_violation(trace: &Trace, replayed: &Replay) -> Option<(usize, Property)> {
    replayed.broken.iter().copied().min_by_key(|&(step, property)| {
        let is_named = trace.breaks == Some(property);
        let is_158 = property == Property::NoStrayMessage;
        (!is_named, property.is_intermediate(), !is_158, !property.harms_users(), step)
    })
}

/// A step that is part of an explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The number of the step in the trace, counted from 1.
    pub step: usize,
    /// What the step contributes.
    pub sentence: String,
}

/// Explains every "lock already taken" error and every lost lease of `trace`, in order.
///
/// # Errors
/// As for [`leasehold_world::replay()`]: a line is not a step, or the step is not permitted there.
pub fn explain(trace: &Trace) -> Result<Vec<Explanation>, ReplayError> {
    let mut explainer = Explainer::default();
    observe(trace, &mut explainer)?;
    Ok(explainer.explained)
}

/// Returns the root cause of the last "lock already taken" error or lost lease of `trace`, if there
/// is one.
///
/// # Errors
/// As for [`explain`].
pub fn cause_of(trace: &Trace) -> Result<Option<Cause>, ReplayError> {
    Ok(explain(trace)?.last().map(|explained| explained.cause))
}

/// The steps of `trace` up to the first failure that has this `cause`. A violated property is preferred to a lost
/// lease or an error.
///
/// # Errors
/// As for [`explain`].
pub fn up_to_cause(trace: &Trace, cause: LockFailure) -> Result<Option<Trace>, ReplayError> {
    let mut broken = replay(trace)?.broken.into_iter();
    let violation = broken.find(|(_, property)| failure_of(*property, trace).cause == Some(cause));
    let explained =
        explain(trace)?.into_iter().find(|it| [it.failure, it.cause.failure()].contains(&cause));
    let last_step = violation.map(|(step, _)| step).or(explained.map(|it| it.step));
    Ok(last_step.map(|step| {
        let mut cut = Trace { breaks: violation.map(|(_, property)| property), ..trace.clone() };
        cut.truncate(step);
        cut
    }))
}

#[derive(Default)]
struct Explainer {
    causes: CauseTracker,
    log: EventLog,
    explained: Vec<Explanation>,
}

impl Observer for Explainer {
    fn after<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    ) {
        let Explainer { causes, log, explained } = self;
        causes.after(world, scope, step, effects);
        log.after(world, scope, step, effects);
        for &Failure { client, report, cause } in causes.failures() {
            let renewal = causes.renewal(client);
            let lease = world.clients[usize::from(client)].value(client);
            let details = FailureDetails {
                report,
                step: log.steps(),
                cause,
                value: if report.is_loss() { lease } else { renewal.value },
                denying_nodes: causes.denying_nodes(scope, client, cause),
                extended_at: renewal.extended_at,
                caused_by_client: causes.caused_by_client(world, client),
            };
            let chain = chain(log, &details);
            // A renewal that was sent before the stop, and that the release has overtaken.
            let is_overtaken = cause == Cause::LateOrRepeatedCommand
                && report == ReportKind::AlreadyTaken
                && renewal.was_denied_after_release()
                && !world.clients[usize::from(client)].ghost.extended_after_release.is_empty();
            let failure =
                if is_overtaken { LockFailure::RenewalAfterOwnRelease } else { cause.failure() };
            explained.push(Explanation {
                reported: report,
                client,
                step: details.step,
                cause,
                failure,
                chain,
            });
        }
    }
}
