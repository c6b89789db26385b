//! `--explore` goes deeper in the table of faults, breadth first: each kind of request that has followed the last fault
//! of a plan gets each answer.

use strum::VariantArray;

use super::Campaign;
use super::follow_ups::extended;
use super::parallel::in_parallel;
use super::runner::Progress;
use super::scenarios::Scenario;
use super::table::servers_to_disturb;
use super::tally::Tally;
use crate::oracles::judgement::ONLY_IF_AIMED_AT;
use crate::oracles::requirements::Program;
use crate::results::Explored;
use crate::{Answer, Fault, Profile, Role, Share, Step};

impl Campaign<'_> {
    /// Adds the plans of up to `depth` faults to the scenarios that were `played`. The table is the first level, apart
    /// from the faults that are no answers. Only the first row of each kind of request is explored.
    pub(super) fn explore(
        &self,
        profile: &Profile,
        depth: usize,
        played: &mut Vec<(Scenario, Tally)>,
    ) -> Explored {
        let mut frontier = roots(played);
        for level in 1..=depth {
            let next =
                frontier.iter().map(|index| &played[*index]).flat_map(|(scenario, tally)| {
                    let program = self.program(profile, scenario.lock);
                    if level == 1 {
                        siblings(program, scenario)
                    } else {
                        extensions(program, scenario, tally)
                    }
                });
            let next = Vec::from_iter(next);
            self.runner
                .player
                .show(Progress::Phase(&format!("plans of depth {level}"), next.len()));
            frontier.retain(|_| level == 1);
            frontier.extend(played.len()..played.len() + next.len());
            played.extend(in_parallel(next, self.options.jobs, |scenario| {
                let tally = self.play_scenario(profile, &scenario);
                self.runner.player.show(Progress::Done);
                (scenario, tally)
            }));
        }
        let tallies =
            played.iter().filter(|(scenario, _)| scenario.cell.is_some()).map(|(_, tally)| tally);
        Explored {
            depth,
            plans: tallies.clone().count(),
            missed: tallies
                .clone()
                .filter(|tally| tally.observed.is_none() && !tally.is_spoilt())
                .count(),
            stalled: tallies.filter(|tally| tally.is_spoilt()).count(),
        }
    }
}

/// The index of one scenario for each kind of request and answer, at all servers and at a minority.
fn roots(played: &[(Scenario, Tally)]) -> Vec<usize> {
    let mut cells = Vec::from_iter(
        played.iter().enumerate().filter_map(|(index, (it, _))| Some((index, it.cell?))),
    );
    cells.retain(|(_, cell)| cell.share != Share::Majority);
    // The sort is stable, and a cell's own scenario comes before its follow-ups.
    cells.sort_by_key(|(_, it)| {
        (it.lock, it.role, it.answer as u8, it.share as u8, it.lease, it.number)
    });
    cells.dedup_by_key(|(_, it)| (it.lock, it.role, it.answer, it.share));
    cells.into_iter().map(|(index, _)| index).collect()
}

/// The faults that can meet a request with this role, and are no answers to it.
fn other_faults(program: Program<'_>, role: Role) -> impl Iterator<Item = Fault> {
    let faults = [
        (Fault::Kill, true),
        (Fault::Scripts, program.lock.usages.values().any(|usage| usage.needs_cache)),
        (Fault::Hold, role == Role::Renew),
        (Fault::Late, matches!(role, Role::Acquire | Role::Cleanup)),
    ];
    faults.into_iter().filter_map(|(fault, fits)| fits.then_some(fault))
}

/// The plans that have one of the [`other_faults`] in place of the lost request of this scenario, if it has one.
fn siblings(program: Program<'_>, scenario: &Scenario) -> Vec<Scenario> {
    let mut plan = scenario.plans[0].clone();
    let last = plan.steps.pop().filter(|step| step.fault == Fault::Reset && step.nodes == 0);
    let steps = last
        .into_iter()
        .flat_map(|step| other_faults(program, step.role).map(move |fault| Step { fault, ..step }));
    steps.filter_map(|step| extended(program, scenario, &plan, step)).collect()
}

/// The plans that add one fault to that of a scenario. There are none if that has shown a failure, or has cut the
/// program off for good. A fault at one server is followed by one at the next, so that they cost the majority together.
fn extensions(program: Program<'_>, scenario: &Scenario, tally: &Tally) -> Vec<Scenario> {
    let has_failed = tally.seen.keys().any(|hazard| !ONLY_IF_AIMED_AT.contains(hazard));
    let Some(run) = tally.observed.as_ref().filter(|_| !has_failed) else { return Vec::new() };
    let steps = &run.plan.steps;
    let server = servers_to_disturb(program)
        .into_iter()
        .find(|node| steps.iter().all(|step| step.fault.pauses() || !step.is_at(*node)));
    let lasts = |step: &Step| {
        step.number.is_none()
            || matches!(step.fault, Fault::Kill | Fault::Partition | Fault::Down | Fault::Outage)
    };
    if server.is_none() && steps.iter().any(lasts) {
        return Vec::new();
    }
    let answers = Answer::VARIANTS
        .iter()
        .filter(|answer| **answer != Answer::ErrorForGood)
        .map(|answer| answer.fault());
    let next = run.later_roles.iter().filter(|role| **role != Role::Fixture).flat_map(|&role| {
        answers
            .clone()
            .chain(other_faults(program, role))
            .map(move |fault| Step::first(fault, role).at(server))
    });
    next.filter_map(|step| extended(program, scenario, &run.plan, step)).collect()
}
