//! Limits the clock skew of a shortened schedule to that of the original. Otherwise it might show
//! another failure, which only occurs with clocks that run at very different rates.

use leasehold_protocol::Span;

use super::schedule::Schedule;
use super::sizes::Durations;

const MILLION: i128 = 1_000_000;

/// The difference that rounding to whole microseconds can cause between two clocks.
const ROUNDING: Span = 2;

/// Shorter advances of time are too short to measure a rate.
const MIN_ADVANCE: Span = 1_000;

/// The greatest difference between any clock and the fastest one, in parts per million of the time
/// that passes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ClockSkew {
    max_ppm: i128,
    /// A jump that stays a step of its own and keeps its size, because a user has given that.
    jump: Option<Span>,
}

impl ClockSkew {
    /// Returns the skew of `schedule`. If a clock stops, or a jump is not kept, it is a million or more.
    pub(super) fn of(schedule: &Schedule, durations: Durations) -> ClockSkew {
        let jump = advances(schedule).find_map(|amounts| jump_in(schedule, &amounts));
        let jump = jump.filter(|_| durations == Durations::Kept);
        let ppm = |(apart, most): (Span, Span)| {
            (i128::from((apart - ROUNDING).max(0)) * MILLION + i128::from(most) - 1)
                / i128::from(most)
        };
        // If a clock jumps back, no time passes on any other.
        let measurable =
            skews(schedule, jump).filter(|&(apart, most)| apart.max(most) >= MIN_ADVANCE);
        ClockSkew { max_ppm: measurable.map(ppm).max().unwrap_or(0), jump }
    }

    pub(super) fn has_jump(self) -> bool {
        self.jump.is_some()
    }

    /// Whether the clocks of `schedule` stay within this skew.
    pub(super) fn allows(self, schedule: &Schedule) -> bool {
        let within = |(apart, most): (Span, Span)| {
            i128::from(apart - ROUNDING) * MILLION <= self.max_ppm * i128::from(most)
        };
        skews(schedule, self.jump).all(within)
    }
}

/// The amounts of each advance of time. Skips the first step, which sets the clocks.
fn advances(schedule: &Schedule) -> impl Iterator<Item = Vec<Span>> + '_ {
    schedule.steps.iter().skip(1).filter_map(|step_ref| schedule.amounts(step_ref))
}

/// The amount of a node's clock, if that is the only one that moves.
fn jump_in(schedule: &Schedule, amounts: &[Span]) -> Option<Span> {
    let nodes = &amounts[..schedule.scope.config.nodes().into()];
    let is_alone = amounts.iter().filter(|by| **by != 0).count() == 1;
    nodes.iter().copied().find(|by| is_alone && *by >= MIN_ADVANCE)
}

/// Returns the difference between the slowest and the fastest clock in each advance of time except
/// `jump`, and the amount of the fastest.
fn skews(schedule: &Schedule, jump: Option<Span>) -> impl Iterator<Item = (Span, Span)> + '_ {
    let amounts =
        advances(schedule).filter(move |it| jump.is_none() || jump_in(schedule, it) != jump);
    amounts.map(|amounts| {
        let most = amounts.iter().copied().max().unwrap_or(0);
        let least = amounts.iter().copied().min().unwrap_or(0);
        (most - least, most.max(1))
    })
}
