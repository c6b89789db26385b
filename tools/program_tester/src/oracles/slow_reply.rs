//! Whether the reply of [`Fault::JustInTime`] has come in time. If the program has given up on it, the run has tested a
//! timeout instead, and has measured how long the next run may take.

use crate::analysis::Run;
use crate::analysis::activity::LockRequest;
use crate::guesses::thresholds::{GRACE, OUTPUT_LAG};
use crate::log::{Event, Events, Micros};
use crate::{Fault, Role};

/// The delay of a reply in another run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shorter {
    pub(crate) delay: Micros,
    /// Whether it is half of the rejected delay, because no timeout has shown. A longer one may then be accepted too.
    pub(crate) is_halved: bool,
}

/// The delay for another run, if the program has not accepted the slow reply of this one. That is a little less than
/// its timeout. If no timeout shows, the delay is halved, for as long as work that is so late could be seen. A
/// program that rejects even the shortest of these replies cannot be misled by one, so that run counts.
pub(crate) fn shorter_delay(run: &Run<'_>) -> Option<Shorter> {
    let slow = slow_requests(run).next()?;
    let replied = slow.request.replied.unwrap_or(run.log.until);
    let half = Shorter { delay: (replied - slow.request.arrived) / 2, is_halved: true };
    let before = |end| Shorter { delay: end - slow.request.arrived - OUTPUT_LAG, is_halved: false };
    if let Some(hang_up) = hang_up(run) {
        // A client that asks its servers in turn may have one timeout for all of them.
        let shorter = if hang_up <= replied { before(hang_up) } else { half };
        return (shorter.delay > OUTPUT_LAG).then_some(shorter);
    }
    let sign = sign_of_timeout(run, slow, replied).map(before);
    let is_accepted = has_relied_on(run, slow, replied).unwrap_or(sign.is_none());
    // An early sign may be a mere "still waiting", with the timeout much later.
    sign.into_iter().chain([half]).find(|shorter| !is_accepted && shorter.delay > GRACE)
}

/// Whether the run can end, because the program has hung up on the slow reply and another run follows.
pub(crate) fn has_timed_out(run: &Run<'_>) -> bool {
    hang_up(run).is_some() && shorter_delay(run).is_some()
}

fn slow_requests<'a>(run: &'a Run<'_>) -> impl Iterator<Item = &'a LockRequest<'a>> {
    run.first().requests.iter().filter(|it| it.request.fault == Some(Fault::JustInTime))
}

/// When the client closed the connection of a slow reply.
fn hang_up(run: &Run<'_>) -> Option<Micros> {
    slow_requests(run).filter_map(|it| it.request.hung_up).min()
}

/// The first thing before the reply that may mean that the program no longer waits: an exit, a new line, or a further
/// request to the same server. A client that shares one connection does not hang up at a timeout.
fn sign_of_timeout(run: &Run<'_>, slow: &LockRequest<'_>, replied: Micros) -> Option<Micros> {
    let times = run.log.events().filter_map(|(at, event)| match (event.request(), event.line()) {
        (Some(next), _) => ((next.node, &next.key) == (slow.request.node, &slow.request.key))
            .then_some(next.arrived),
        (_, Some(line)) => (!run.profile.is_usual(line)).then_some(at),
        (None, None) => matches!(event, Event::Exited(_)).then_some(at),
    });
    times.filter(|at| (slow.at + OUTPUT_LAG..replied).contains(at)).min()
}

/// Whether the work has used what the slow request got: it has begun under that grant, or has gone on beyond the lease
/// that the renewal extended. `None` if the work cannot show that.
fn has_relied_on(run: &Run<'_>, slow: &LockRequest<'_>, replied: Micros) -> Option<bool> {
    let copy = run.first();
    run.profile.shows_work_of(run.lock).then_some(())?;
    let mut attempts =
        copy.attempts().filter(|it| it.entry > slow.entry && it.request.key == slow.request.key);
    let next_try = attempts.find(|it| {
        it.request.node == slow.request.node && it.request.signature == slow.request.signature
    });
    let end =
        next_try.filter(|_| run.lock.contenders <= 1).map_or(Micros::MAX, |it| it.request.arrived);
    let has_worked_after = |time| copy.steps.iter().any(|step| (time..end).contains(&step.at));
    match (slow.role, &slow.request.before) {
        (Role::Acquire, None) | (Role::Arm, _) => Some(has_worked_after(slow.at)),
        (Role::Renew, Some(key)) if run.lock.outlasts_renewal() => {
            Some(has_worked_after(key.expires.max(replied)))
        }
        _ => None,
    }
}
