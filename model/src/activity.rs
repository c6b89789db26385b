//! What happened at least once in a search. One in which nothing happened has checked nothing.

use std::sync::atomic::{AtomicU32, Ordering};

use leasehold_protocol::Ticks;
use leasehold_world::{Effects, Faults, Report, Step};

use crate::model::TickWorld;

/// The lower bits stand for the [budgets](Faults::budgets) of faults.
const ACQUIRED: u32 = 1 << 30;
const RENEWED: u32 = 1 << 31;

/// What a search has not seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unseen {
    /// No client acquired the lock.
    pub acquisition: bool,
    /// No renewal succeeded.
    pub renewal: bool,
    /// The faults that the scope permits and that never happened.
    pub faults: Vec<&'static str>,
}

/// Collects [`Unseen`] from the threads of a search.
#[derive(Debug)]
pub(crate) struct Activity(AtomicU32);

impl Activity {
    pub(crate) fn new(faults: Faults) -> Activity {
        Activity(AtomicU32::new(ACQUIRED | RENEWED | bits(faults)))
    }

    /// Notes a step that was taken in the state `before`.
    #[inline]
    pub(crate) fn note<const N: usize, const C: usize>(
        &self,
        before: &TickWorld<N, C>,
        step: Step<Ticks, N, C>,
        effects: &Effects<Ticks>,
    ) {
        let unseen = self.0.load(Ordering::Relaxed);
        let mut seen = match effects.report {
            Some(Report::Acquired { .. }) => ACQUIRED,
            Some(Report::Extended { .. }) => RENEWED,
            _ => 0,
        };
        if unseen & !(ACQUIRED | RENEWED) != 0 {
            seen |= bits(faults_in(before, step));
        }
        if unseen & seen != 0 {
            self.0.fetch_and(!seen, Ordering::Relaxed);
        }
    }

    pub(crate) fn unseen(&self) -> Unseen {
        let unseen = self.0.load(Ordering::Relaxed);
        let names = Faults::default().budgets().map(|(name, _)| name);
        let faults = names.into_iter().enumerate().filter(|(bit, _)| unseen >> bit & 1 == 1);
        Unseen {
            acquisition: unseen & ACQUIRED != 0,
            renewal: unseen & RENEWED != 0,
            faults: faults.map(|(_, name)| name).collect(),
        }
    }
}

fn bits(mut faults: Faults) -> u32 {
    faults.budgets().iter().rev().fold(0, |bits, (_, count)| bits << 1 | u32::from(**count > 0))
}

/// The faults in one step. The world's budgets cannot tell: an unlimited one never shrinks.
fn faults_in<const N: usize, const C: usize>(
    before: &TickWorld<N, C>,
    step: Step<Ticks, N, C>,
) -> Faults {
    let client = |c: u8| &before.clients[usize::from(c)];
    let mut faults = Faults::default();
    match step {
        Step::Start(c) | Step::Adopt(c) => faults.overlaps = (!client(c).may_start(false)).into(),
        Step::Stop(c) => faults.cancels = (!client(c).may_believe()).into(),
        Step::Stall(_) => faults.stalls = 1,
        Step::Pause(_) => faults.pauses = 1,
        Step::Reset { .. } => faults.resets = 1,
        Step::Crash { keeps: true, .. } => faults.crashes_keeping = 1,
        Step::Crash { keeps: false, .. } => faults.crashes_losing = 1,
        Step::FailOver(_) | Step::Promote(_) => faults.failovers = 1,
        Step::Resend { .. } => faults.resends = 1,
        Step::Refuse { .. } => faults.refusals = 1,
        Step::LoseScripts(_) => faults.script_losses = 1,
        Step::Heal(_) => faults.heals = 1,
        Step::Advance { nodes, clients } => {
            // Only one clock slips at a time, but unused nodes follow the first client.
            if clients != [Ticks(1); C] {
                faults.client_slips = 1;
            } else if nodes != [Ticks(1); N] {
                faults.node_slips = 1;
            }
        }
        Step::Tick(_)
        | Step::HandOver(_)
        | Step::Task(..)
        | Step::Resume(_)
        | Step::Run { .. }
        | Step::Reply { .. }
        | Step::Connect { .. }
        | Step::Restart(_)
        | Step::Follow { .. }
        | Step::MeetRival { .. }
        | Step::LoadScripts(_)
        | Step::Replicate(_) => {}
    }
    faults
}
