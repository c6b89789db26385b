//! The first run, which shows whether the program's client works with plain servers.

use super::Campaign;
use crate::{Deployment, End, Log, Pose};

/// A program with several primaries may miss one more name in each run.
const RUNS_FOR_NAMES: usize = 4;

impl Campaign<'_> {
    /// Runs the program for the first time, and finds out whether the servers must pose as a cluster or a Sentinel.
    /// Unless the user has said so, they begin as plain servers. Some clients only ask about the topology and then use
    /// any server, so a pose that we have guessed is kept only if the client asks for it and gets further with it, or
    /// has sent no request without it.
    pub(super) fn first_run(&self) -> (Log, Option<Pose>) {
        if let Some(pose) = self.options.pose.clone() {
            return self.posed_run(pose);
        }
        let first = self.runner.run_first();
        let Some(deployment) = self.missed_deployment(&first) else { return (first, None) };
        let (posed, pose) = self.posed_run(Pose::after(&first, deployment));
        let progress = |log: &Log| (log.has_requests(), self.has_lock(log), log.has_succeeded());
        // If neither run has sent a request, the posed one has the more telling error.
        let is_better = || progress(&posed) > progress(&first) || !first.has_requests();
        if posed.expects().is_some() && is_better() {
            return (posed, pose);
        }
        self.runner.set_pose(None);
        (first, None)
    }

    /// Runs the program on servers that pose as a cluster or a Sentinel, and returns the last run with its pose. Most
    /// versions of redis-py name their primary only in an error, once a Sentinel has not listed it. So the run is
    /// repeated a few times, each with the names that the one before has missed.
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

    /// The cluster or Sentinel that the program seems to need, after a run on plain servers. A client that has asked
    /// for one needs it only if the program has then failed or taken no lock. The servers cannot pose as ones with TLS.
    fn missed_deployment(&self, log: &Log) -> Option<Deployment> {
        match log.expects() {
            Some(Deployment::Tls) => None,
            Some(asked) => (!log.has_succeeded() || !self.has_lock(log)).then_some(asked),
            None => {
                // Older clients for a cluster never ask for one. They give up when they have read `INFO`.
                let has_only_connected = log.has_connected() && !log.has_requests();
                let has_failed = !log.has_succeeded() && matches!(log.end, End::Exited(_));
                (has_only_connected && has_failed).then_some(Deployment::Cluster)
            }
        }
    }
}
