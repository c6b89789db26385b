//! The first run, which shows whether the program's client works with plain servers.

use super::Campaign;
use super::runner::Player;
use crate::{Deployment, End, Log, Pose};

impl<P: Player> Campaign<'_, P> {
    /// Some clients only ask about the topology. So the servers keep a pose only if the program gets further with it.
    pub(super) fn first_run(&self) -> (Log, Option<Pose>) {
        self.runner.set_pose(self.options.pose.clone());
        let first = self.runner.run_first();
        let Some(deployment) =
            self.missed_deployment(&first).filter(|_| self.options.pose.is_none())
        else {
            return (first, self.options.pose.clone());
        };
        let pose = Some(Pose::after(&first, deployment));
        self.runner.set_pose(pose.clone());
        let posed = self.runner.run_first();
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
