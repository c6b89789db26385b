//! For how long a copy was seen to rest.
//!
//! Time in which one of its threads was ready to run, or in which the machine has kept the scheduler from running, is
//! no silence. Nor is the time since its threads were last sampled. So load only makes a silence begin later.

use crate::log::{MS, Micros};
use crate::scheduler::RunState;

/// A tick that comes later than this was delayed.
const PUNCTUAL: Micros = 25 * MS;

/// The silence of one copy, or of several whose requests cannot be told apart.
#[derive(Default)]
pub(super) struct Silence {
    /// The time from which the silence counts. Each tick moves this later by the time that was no silence.
    pub(super) since: Micros,
    /// The time of the latest sample. Whether the copies have been busy since is not known yet.
    pub(super) until: Micros,
    last_tick: Micros,
    /// The number of each copy, and its [busy](crate::scheduler::CopyState::busy) time at the last tick.
    copies: Vec<(usize, Micros)>,
}

impl Silence {
    /// Begins to measure. Only the busy time of these `copies` is discounted.
    pub(super) fn new(
        since: Micros,
        copies: impl Iterator<Item = usize>,
        run: &RunState,
    ) -> Silence {
        let copies = copies.map(|copy| (copy, run.copies[copy].busy)).collect();
        Silence { since, until: run.now(), last_tick: run.now(), copies }
    }

    /// How long the silence has lasted, as of the last tick.
    pub(super) fn length(&self) -> Micros {
        self.until - self.since
    }

    /// Takes the time since the last tick out of the silence, as far as a copy was busy or this tick is late.
    pub(super) fn tick(&mut self, run: &RunState) {
        let now = run.now();
        let passed = now - std::mem::replace(&mut self.last_tick, now);
        let (mut total, mut longest) = (0, 0);
        self.until = now;
        for (copy, before) in &mut self.copies {
            let copy = &run.copies[*copy];
            let busy = copy.busy - std::mem::replace(before, copy.busy);
            (total, longest) = (total + busy, longest.max(busy));
            self.until = self.until.min(copy.sampled.unwrap_or(now));
        }
        // The times of several copies may overlap. But samples and ticks are not in step, so one copy's busy time can
        // exceed the time since the last tick.
        let busy = total.min(passed).max(longest);
        // A stall can show twice, as a late tick and then as busy time. That must not reach into the future. Only a
        // silence that was still to begin, as after a start-up, may be put off further.
        let most = if self.since > now { passed } else { now - self.since };
        self.since += busy.max(passed - PUNCTUAL).min(most);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const COPIES: usize = 2;

    /// Each step lets some time pass. Then the copy with this number is sampled, or with `None` the scheduler ticks.
    fn steps(longest: Micros) -> impl Strategy<Value = Vec<(Micros, Option<usize>)>> {
        prop::collection::vec((0..longest, prop::option::weighted(0.6, 0..COPIES)), 0..200)
    }

    fn begin() -> (Silence, RunState) {
        let mut run = RunState::new(COPIES, Vec::new());
        (0..COPIES).for_each(|copy| run.note_sample(copy, 0));
        (Silence::new(0, 0..COPIES, &run), run)
    }

    fn sample(run: &mut RunState, copy: usize, is_busy: bool) {
        let passed = run.now() - run.copies[copy].sampled.unwrap();
        run.note_sample(copy, if is_busy { passed } else { 0 });
    }

    proptest! {
        #[test]
        fn a_copy_that_is_always_busy_is_never_silent(steps in steps(60 * MS)) {
            let (mut silence, mut run) = begin();
            for (time, copy) in steps {
                run.log.until += time;
                match copy {
                    Some(copy) => sample(&mut run, copy, copy == 0),
                    None => silence.tick(&run),
                }
                prop_assert!(silence.length() <= 0);
            }
        }

        #[test]
        fn a_rest_counts_in_full_whatever_came_before(steps in steps(2000 * MS)) {
            let (mut silence, mut run) = begin();
            for (time, copy) in steps.into_iter().chain([(0, Some(0)), (0, Some(1)), (0, None)]) {
                run.log.until += time;
                match copy {
                    Some(copy) => sample(&mut run, copy, true),
                    None => silence.tick(&run),
                }
            }
            let before = silence.length();
            for _ in 0..10 {
                run.log.until += PUNCTUAL;
                (0..COPIES).for_each(|copy| sample(&mut run, copy, false));
                silence.tick(&run);
            }
            prop_assert_eq!((before, silence.length()), (0, 10 * PUNCTUAL));
        }
    }

    #[test]
    fn a_stall_of_the_scheduler_is_no_silence() {
        let (mut silence, mut run) = begin();
        run.log.until = 500 * MS;
        (0..COPIES).for_each(|copy| sample(&mut run, copy, false));
        silence.tick(&run);
        assert_eq!(silence.length(), PUNCTUAL);
    }

    #[test]
    fn a_web_server_that_all_copies_share_counts_once() {
        let (mut silence, mut run) = begin();
        for is_busy in [false, false, true] {
            run.log.until += 20 * MS;
            (0..COPIES).for_each(|copy| sample(&mut run, copy, is_busy));
            silence.tick(&run);
        }
        assert_eq!(silence.length(), 40 * MS);
    }
}
