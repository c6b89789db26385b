//! The root cause of a schedule, which must stay the same while the schedule gets shorter.

use leasehold_world::{
    Effects, LockFailure, Observer, Property, ReplayError, Scope, Step, Trace, World, WorldTime,
    failure_of, observe,
};

use crate::explain::{Explanation, explain};

/// Explains what the client reports in the last step of `trace`; `None` if it reports no failure
/// there. Earlier reports are not part of the failure.
pub(super) fn reported_last(trace: &Trace) -> Result<Option<Explanation>, ReplayError> {
    let last = explain(trace)?.pop();
    Ok(last.filter(|explained| explained.step == trace.steps.len()))
}

/// Whether `trace` blames a server's clock for its violation of `property`.
pub(super) fn blames_clock(trace: &Trace, property: Property) -> bool {
    failure_of(property, trace).cause == Some(LockFailure::ClockJumped)
}

/// Whether the clock of a client stops when it is paused.
pub(super) fn has_suspension(trace: &Trace) -> Result<bool, ReplayError> {
    let mut suspension = Suspension::default();
    observe(trace, &mut suspension)?;
    Ok(suspension.is_seen)
}

#[derive(Default)]
struct Suspension {
    /// The clients that have been paused since time last passed.
    just_paused: Vec<usize>,
    is_seen: bool,
}

impl Observer for Suspension {
    fn after<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        _: &World<I, N, C>,
        _: &Scope,
        step: &Step<I, N, C>,
        _: &Effects<I>,
    ) {
        if let Step::Pause(client) = step {
            self.just_paused.push(usize::from(*client));
        } else if let Step::Advance { clients, .. } = step {
            self.is_seen |= self.just_paused.drain(..).any(|client| clients[client].offset() == 0);
        }
    }
}
