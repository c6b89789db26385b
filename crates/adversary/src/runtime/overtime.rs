//! While logs are kept, a run with several copies goes on after its verdict, so that a late holder can come back.

use super::run::Run;
use crate::Fault;
use crate::log::{End, Micros, SECOND};
use crate::play::Play;

/// How long the other copies get to notice what the first has done last.
const AFTERMATH: Micros = SECOND;

#[derive(Default)]
pub(super) struct Overtime {
    /// Once the run has its verdict: how it ends, and when.
    ending: Option<(End, Micros)>,
}

impl Overtime {
    /// How the run ends, once it does. `reason` is how it would end now if no logs were kept.
    pub(super) fn end(&mut self, any: &Run, reason: Option<End>, now: Micros) -> Option<End> {
        let Some(play) = any.play.as_ref().filter(|play| any.tap.is_on() && may_return(play))
        else {
            return reason;
        };
        if let (None, Some(end @ (End::Decided | End::CutOff))) = (self.ending, reason) {
            let job = play.profile.locks[play.lock].longest(|lease| lease.length);
            self.ending = Some((end, now + job + AFTERMATH));
            any.tap.overtime_begins(now);
        }
        let Some((end, deadline)) = self.ending else { return reason };
        let is_done = done_at(&any.cast.in_order()[0], play).is_some_and(|at| now > at + AFTERMATH);
        let is_exceeded = matches!(reason, Some(End::TimedOut | End::TooLong));
        (is_done || is_exceeded || now > deadline).then_some(end)
    }
}

/// A partition never ends, and `Linger` only lets two copies meet.
fn may_return(play: &Play) -> bool {
    play.plan.others > 0 && !play.plan.has(Fault::Partition) && !play.plan.has(Fault::Linger)
}

/// When a copy released the disturbed lease, or else when it exited.
fn done_at(run: &Run, play: &Play) -> Option<Micros> {
    let state = run.state.borrow();
    let mut leases = state.ledger.leases.iter().filter(|lease| lease.lock == play.lock);
    let released = leases.nth(play.plan.skip).and_then(|lease| lease.let_go);
    released.or(run.exit.get().map(|(at, _)| at))
}
