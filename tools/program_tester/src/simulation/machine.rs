//! A busy machine: stalls, late lines of output and slow starts.

use std::cell::{Cell, RefCell};

use leasehold::testing::rng::Rng;

use crate::log::{MS, Micros, SECOND};

/// Stalls are drawn for this much of a run. No run of a simulated job takes longer.
const HORIZON: Micros = 120 * SECOND;

/// How busy the machine is during one test. The default is an idle one with exact timing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Load {
    pub(super) seed: u64,
    /// The mean time between two stalls.
    pub(super) stalls_every: Option<Micros>,
    pub(super) longest_stall: Micros,
    /// The percentage of replies after which `test` loses its core, as to the program that it has just woken.
    pub(super) stalls_after_replies: u64,
    /// Whether the machine keeps up with one copy, and stalls only in runs with several.
    pub(super) copes_with_one_copy: bool,
    /// Whether some stalls stop only the program. `test` cannot see those.
    pub(super) stalls_program_alone: bool,
    /// The percentage of lines that are read late, and by how much at most.
    pub(super) late_lines: u64,
    pub(super) latest_line: Micros,
    /// What a start takes at most, beyond the usual time.
    pub(super) slowest_start: Micros,
    /// By how much each request and each sleep may take longer.
    pub(super) jitter: Micros,
}

/// Who needs a core.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    /// `test` itself: its proxies, and what reads the output and sends the signals.
    Tester,
    Program,
}

struct Stall {
    from: Micros,
    until: Micros,
    /// `None` if it stops both sides.
    only: Option<Side>,
}

/// The machine during one run.
pub(super) struct Machine {
    load: Load,
    /// In the order of time.
    stalls: Vec<Stall>,
    /// The end of the latest stall after a reply.
    preempted_until: Cell<Micros>,
    rng: RefCell<Rng>,
}

impl Machine {
    pub(super) fn new(load: Load, run: usize, copies: usize) -> Machine {
        let calm = Load { stalls_every: None, stalls_after_replies: 0, ..load };
        let load = if load.copes_with_one_copy && copies == 1 { calm } else { load };
        // The stream 0 of a seed draws the program and the load.
        let mut rng = Rng::new(load.seed, run as u64 + 1);
        let mut stalls = Vec::new();
        let mut until = 0;
        while let Some(mean) = load.stalls_every.filter(|_| until < HORIZON) {
            let from = until + rng.between(0, (2 * mean / MS) as u64) as Micros * MS;
            until = from + rng.log_between(10, (load.longest_stall / MS) as u64) as Micros * MS;
            let alone = load.stalls_program_alone.then_some(Side::Program);
            stalls.push(Stall { from, until, only: rng.pick(&[None, Some(Side::Tester), alone]) });
        }
        Machine { load, stalls, preempted_until: Cell::new(0), rng: RefCell::new(rng) }
    }

    /// A proxy has sent a reply.
    pub(super) fn note_reply(&self, now: Micros) {
        if self.rng.borrow_mut().percent(self.load.stalls_after_replies) {
            self.preempted_until.set(now + self.up_to(self.load.longest_stall));
        }
    }

    /// When the stall ends that keeps a side from running at this time, if one does.
    pub(super) fn stalled_until(&self, side: Side, now: Micros) -> Option<Micros> {
        if side == Side::Tester && now < self.preempted_until.get() {
            return Some(self.preempted_until.get());
        }
        let stall = self.stalls.get(self.stalls.partition_point(|stall| stall.until <= now))?;
        (stall.from <= now && stall.only.is_none_or(|only| only == side)).then_some(stall.until)
    }

    pub(super) fn start_up(&self) -> Micros {
        self.up_to(self.load.slowest_start)
    }

    pub(super) fn jitter(&self) -> Micros {
        self.up_to(self.load.jitter)
    }

    /// How long a line stays in the pipe, if no stall adds to that.
    pub(super) fn output_lag(&self) -> Micros {
        let is_late = self.rng.borrow_mut().percent(self.load.late_lines);
        self.up_to(if is_late { self.load.latest_line } else { self.load.jitter })
    }

    /// Whole milliseconds, because tokio's timers round up to those.
    fn up_to(&self, most: Micros) -> Micros {
        self.rng.borrow_mut().between(0, (most / MS) as u64) as Micros * MS
    }
}
