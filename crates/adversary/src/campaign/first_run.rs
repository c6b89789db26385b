//! The first run, which shows whether the program's client works with plain servers.

use super::Campaign;
use super::runner::Player;
use crate::{Deployment, End, Log, Pose};

/// A program with several primaries may miss one more name in each run.
const RUNS_FOR_NAMES: usize = 4;

impl<P: Player> Campaign<'_, P> {
    /// Some clients only ask about the topology. So the servers keep a pose only if the program gets further with it.
    pub(super) fn first_run(&self) -> (Log, Option<Pose>) {
        if let Some(pose) = self.options.pose.clone() {
            return self.posed_run(pose);
        }
        let first = self.runner.run_first();
        let Some(deployment) = self.missed_deployment(&first) else { return (first, None) };
        let (posed, pose) = self.posed_run(Pose::after(&first, deployment));
        let progress = |log: &Log| (log.has_requests(), self.has_lock(log), log.has_succeeded());
        // If neither has got anywhere, the second has the more telling error.
        if posed.expects().is_some()
            && (progress(&posed) > progress(&first) || !first.has_requests())
        {
            return (posed, pose);
        }
        self.runner.set_pose(None);
        (first, None)
    }

    /// Most versions of redis-py name their primary only once a Sentinel has answered, and has not listed it.
    fn posed_run(&self, mut pose: Pose) -> (Log, Option<Pose>) {
        let mut repetitions = 0;
        loop {
            self.runner.set_pose(Some(pose.clone()));
            let log = self.runner.run_first();
            // A test suite may ask for a missing primary on purpose.
            let is_done = !pose.lacks_a_name_in(&log) || log.has_succeeded() && self.has_lock(&log);
            if is_done || repetitions == RUNS_FOR_NAMES {
                return (log, Some(pose));
            }
            pose = pose.with_names_in(&log);
            repetitions += 1;
        }
    }

    fn missed_deployment(&self, log: &Log) -> Option<Deployment> {
        match log.expects() {
            Some(Deployment::Tls) => None,
            Some(asked) => (!log.has_succeeded() || !self.has_lock(log)).then_some(asked),
            // Older clients for a cluster give up when they have read `INFO`.
            None => (log.has_connected()
                && !log.has_requests()
                && !log.has_succeeded()
                && matches!(log.end, End::Exited(_)))
            .then_some(Deployment::Cluster),
        }
    }
}
