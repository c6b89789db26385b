//! Holds the requests that a copy does not send when it runs alone, such as a flag that it sets after a denial.
//!
//! Such a request comes only while, or after, another message is held. So the schedule that has shown it is played again
//! with a second hold at that request, during which the first goes on.

use std::collections::{BTreeMap, BTreeSet};

use super::execution::Execution;
use super::points::{HoldPoint, Rank};
use super::reduction::Holds;
use super::search::Search;
use crate::Schedule;
use crate::analysis::branches::BranchRequest;
use crate::log::quoting::shortened;
use crate::log::{Admission, Call, SUBSCRIPTIONS, Until};
use crate::oracles::void::Void;
use crate::schedule::{CallId, Target};

/// The branch requests that the search has seen.
#[derive(Default)]
pub(super) struct BranchHolds {
    /// The branch requests that are still to be held, each with the schedule that has shown it.
    pending: Vec<(Schedule, BranchRequest)>,
    /// In how many runs each kind has come.
    runs: BTreeMap<String, usize>,
    /// One request of each kind that needs a hold.
    needed: BTreeMap<String, Call>,
    /// The kinds that have come again when their schedule was repeated, and those whose hold has also counted.
    recurring: BTreeSet<String>,
    held: BTreeSet<String>,
}

impl BranchHolds {
    /// Takes in a run that has counted. Copies that take turns have no race.
    pub(super) fn note(&mut self, execution: &Execution) {
        let schedule = &execution.schedule;
        for request in
            execution.branch_requests.iter().filter(|_| schedule.admission != Admission::Serial)
        {
            *self.runs.entry(request.call.kind()).or_default() += 1;
            self.pending.push((schedule.clone(), request.clone()));
        }
    }
}

impl Search<'_> {
    /// Takes the pending requests that need a hold. Two kinds only look like them: one that a slow timer of the user's server
    /// sends, and one with a random label, which never recurs and has a usual hold under its verb.
    fn take_branch_requests(&mut self, holds: &Holds) -> Vec<(Schedule, BranchRequest)> {
        let mut pending = std::mem::take(&mut self.branches.pending);
        pending.retain(|(_, BranchRequest { call, .. })| {
            let mut usual = holds.points.iter().filter_map(|point| point.schedule.call());
            let has_random_label = self.branches.runs[&call.kind()] == 1
                && call.label != call.verb()
                && usual.any(|id| id.server == call.server && id.request == call.verb());
            !self.is_over() && !has_random_label && !self.is_sent_by_timer(call)
        });
        self.branches
            .needed
            .extend(pending.iter().map(|(_, it)| (it.call.kind(), it.call.clone())));
        pending
    }

    /// Holds each branch request in each schedule with a single hold that has shown it. Lockstep has no hold that another
    /// could follow, and a run has room for only two.
    pub(super) fn hold_branch_requests(&mut self, holds: &Holds) {
        let mut points = Vec::new();
        let of_other_layout = Vec::from_iter(
            self.branches
                .pending
                .extract_if(.., |(first, _)| self.has_own_instances && !first.has_own_instances),
        );
        let mut subscribers = BTreeSet::new();
        for (first, BranchRequest { copy, call, number }) in self.take_branch_requests(holds) {
            // A subscription races only with the release, so it does not matter where the holder was held before that.
            if first.rules.len() == 1
                && SUBSCRIPTIONS.contains(&call.verb())
                && !subscribers.insert((copy, call.access.subjects.clone()))
            {
                continue;
            }
            let id = CallId { server: call.server, request: call.label, number };
            if first.rules.len() == 1 {
                let rules =
                    [first.rules.clone(), Schedule::hold(Target::Request(id), copy).rules].concat();
                let until = if self.has_shortened { Until::OthersWait } else { Until::AllWait };
                let schedule =
                    Schedule { rules, overlaps_holds: true, ..first }.with(|it| it.until = until);
                points.push(HoldPoint {
                    schedule,
                    is_in_every_run: false,
                    is_locked: false,
                    rank: Rank::Other,
                    position: 0,
                });
            }
        }
        self.branches.pending = of_other_layout;
        if points.is_empty() {
            return;
        }
        let executions =
            self.play_and_confirm("holds of requests that a copy never sends alone", &points);
        for execution in executions.iter().filter(|it| it.void != Some(Void::NotReached)) {
            let kind = execution.schedule.call().map(|id| format!("{} {}", id.server, id.request));
            let has_counted = execution.void.is_none() && !execution.was_stuck;
            self.branches.held.extend(kind.clone().filter(|_| has_counted));
            self.branches.recurring.extend(kind);
        }
    }

    /// Lists the branch requests that have never been held, which make a pass "Partly checked". But a web server or worker
    /// may have timers that are slower than we watch for, such as BullMQ's every 30 s. Its request only gets a note if it
    /// has not recurred with its schedule.
    pub(super) fn account_for_branch_requests(&mut self, holds: &Holds) {
        self.take_branch_requests(holds);
        let BranchHolds { needed, recurring, held, .. } = &self.branches;
        for (kind, call) in needed.iter().filter(|(kind, _)| !held.contains(*kind)) {
            let label = shortened(&call.label);
            let reason = format!(
                "\"{label}\" at {} was left out: it comes only in some runs, and could not be held",
                call.server
            );
            if self.profile.harness.has_instances() && !recurring.contains(kind) {
                self.coverage.notes.insert(reason);
            } else {
                let hint = "test the path that sends it with a command of its own, as --other";
                self.partly_checked.push((None, (reason, hint)));
            }
        }
    }
}
