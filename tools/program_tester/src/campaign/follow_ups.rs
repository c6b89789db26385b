//! Disturbs the requests that a program sends only after a fault. The run of a cell shows which those are.

use super::scenarios::Scenario;
use super::table::{why_left_out, with_next_renewal};
use super::tally::Tally;
use crate::analysis::observed::FollowUp;
use crate::oracles::requirements::Program;
use crate::{Answer, Experiment, Fault, Plan, Role, Step};

/// The scenarios that repeat the faults of a cell, and then disturb a request that has followed them.
pub(super) fn follow_ups(program: Program<'_>, parent: &Scenario, tally: &Tally) -> Vec<Scenario> {
    // A slow reply is no failure, so what follows it is usual, or follows the partition of another cell too.
    let cell = parent.cell.filter(|cell| cell.answer != Answer::Slow);
    let Some((cell, run)) = cell.zip(tally.observed.as_ref()) else { return Vec::new() };
    let scenario = |follow_up: &FollowUp| {
        let step = match *follow_up {
            FollowUp::Retry => Step::first(Fault::JustInTime, cell.role),
            FollowUp::Cleanup(role) => Step::first(Fault::Late, role),
            FollowUp::EarlyRelease(role) => Step::first(Fault::ReplyDelay, role),
            FollowUp::NewCommand(role) => Step::first(Fault::Steal, role),
        };
        let is_read_by_init = matches!(follow_up, FollowUp::EarlyRelease(_))
            && cell.role == Role::Renew
            && parent.experiment.is_some();
        let experiment =
            is_read_by_init.then_some(Experiment::SlowReleaseAfter(cell.answer, cell.share));
        Some(Scenario { experiment, ..extended(program, parent, &run.plan, step)? })
    };
    run.follow_ups.iter().filter_map(scenario).collect()
}

/// A further scenario in the cell of `parent`, which adds a fault to this plan. `None` if the table leaves that out.
pub(super) fn extended(
    program: Program<'_>,
    parent: &Scenario,
    plan: &Plan,
    step: Step,
) -> Option<Scenario> {
    let plan =
        Plan::alone(plan.skip, &[plan.steps.clone(), with_next_renewal(program, step)].concat());
    why_left_out(program, step)
        .is_none()
        .then(|| Scenario { cell: parent.cell, ..Scenario::optional(parent.lock, plan) })
}
