//! The law that lets a run in virtual time skip ticks: a scheduler acts only after an event, or at a time that it has named.

use crate::log::End;
use crate::scheduler::{RunState, Scheduler};

/// Watches the ticks of a simulated run, none of which is skipped.
#[derive(Default)]
pub(super) struct Rest {
    /// The length of the log when the scheduler last analysed it, and needed no further tick.
    entries: Option<usize>,
}

impl Rest {
    /// Calls [`Scheduler::tick`], and panics if that acts in a tick which virtual time would have skipped.
    pub(super) fn tick(
        &mut self,
        scheduler: &mut dyn Scheduler,
        run: &mut RunState,
        may_analyse: bool,
    ) -> Option<End> {
        let entries = run.log.entries.len();
        let is_at_deadline = run.take_deadline(run.now());
        let is_resting = self.entries == Some(entries) && !is_at_deadline;

        let end = scheduler.tick(run, may_analyse);
        // Oracles name no deadline, because they only end a run early.
        let has_ended_it = end.is_some() && !may_analyse;
        let has_acted = has_ended_it || !run.actions.is_empty() || run.log.entries.len() > entries;
        assert!(
            !(is_resting && has_acted),
            "the scheduler has not named {} as a deadline; it gave {end:?} and {:?}",
            run.now(),
            &run.log.entries[entries..]
        );

        let may_rest = !run.needs_tick.take() && !has_acted && (is_resting || may_analyse);
        self.entries = may_rest.then_some(entries);
        end
    }
}
