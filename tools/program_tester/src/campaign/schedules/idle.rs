//! Finds the requests that the user's web server or worker sends without any job, such as heartbeats. Their holds are
//! skipped, unless they are on a lock or cannot be read.

use std::collections::BTreeSet;

use super::execution::Execution;
use super::search::Search;
use crate::log::{Call, MS, Micros, SECOND, calls, is_readable};
use crate::oracles::void::Void;
use crate::profile::baseline::Baseline;
use crate::schedule::Survey;

/// An idle server is watched for at least this long, unless `--patience` is shorter.
const SHORTEST_WATCH: Micros = 200 * MS;

impl Search<'_> {
    /// Learns which kinds of requests the user's server sends while idle, so that they are not taken for those of a
    /// job. If the server sends anything, it is watched a second time, since the first may have seen the end of the
    /// last job. Each time lasts as long as a job, up to `--patience`, to see the timers that fire during every job.
    pub(super) fn find_idle_requests(&mut self) {
        if !self.profile.harness.has_instances() {
            return;
        }
        let jobs = self.profile.baselines.iter().map(|usual| usual.lead + usual.length);
        let time = jobs.fold(SHORTEST_WATCH, Ord::max).min(self.profile.patience);
        let first = self.kinds_while_idle(time);
        if !first.is_empty() {
            self.profile.idle = &first & &self.kinds_while_idle(time);
        }
        let is_unreadable =
            |kind: &String| !kind.split_once(' ').is_some_and(|(_, label)| is_readable(label));
        for (usual, runs) in self.profile.baselines.iter_mut().zip(&self.solo_runs) {
            let of_job = Baseline::times_without(&self.profile.idle, runs);
            usual.gap = usual.gap.max(of_job.gap);
            // The client of a queue has waited for its job. A web server may leave the rest of its work to a timer.
            if self.profile.harness.has_queue() {
                usual.tail = of_job.tail;
            }
            for section in usual.sections.values_mut() {
                section
                    .calls
                    .retain(|kind, _| !self.profile.idle.contains(kind) || is_unreadable(kind));
            }
        }

        if self.profile.idle.iter().any(is_unreadable) {
            let server = self.profile.harness.instance_name();
            let reason = format!(
                "the idle {server} sends requests that cannot be read, so a hold may have met one of those"
            );
            let hint = "in the test, turn off TLS, or the timer that sends them";
            self.partly_checked.push((None, (reason, hint)));
        }
    }

    /// Whether the hold of `call` was not reached because a slow timer of the user's server sends that request. Such a
    /// timer can fire during the first jobs by chance, and then looks like a part of every job. To tell, the idle
    /// server is watched once more, for longer than `--patience`.
    pub(super) fn comes_from_timer(&mut self, execution: &Execution, call: &Call) -> bool {
        let is_missing = execution.is_in_every_run && execution.void == Some(Void::NotReached);
        is_missing && self.is_sent_by_timer(call)
    }

    /// Whether the user's server, if there is one, sends this kind of request while it is idle for a long time.
    pub(super) fn is_sent_by_timer(&mut self, call: &Call) -> bool {
        if !self.profile.harness.has_instances() {
            return false;
        }
        let kinds = self.timer_requests.take();
        let kinds = kinds.unwrap_or_else(|| self.kinds_while_idle(self.profile.patience + SECOND));
        self.timer_requests.insert(kinds).contains(&call.kind())
    }

    /// The kinds of requests that the user's server sends in this time while no copy runs.
    fn kinds_while_idle(&self, time: Micros) -> BTreeSet<String> {
        calls(&self.survey(0, Survey::Idle(time)).entries).map(Call::kind).collect()
    }
}
