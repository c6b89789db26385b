//! The code around a [job](super::job): how often it is run, and what happens when it fails.

use std::future::pending;
use std::rc::Rc;

use super::job::Worker;
use super::link::Verb;
use crate::log::{MS, Micros};

/// The pause between two jobs of a service.
const BREAK: Micros = 300 * MS;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Caller {
    /// For a service, how many jobs it has before it is idle. `None` for a command that exits after one.
    pub(super) jobs: Option<usize>,
    /// Whether it sends a renewal before each attempt, to ask whether it still leads.
    pub(super) renews_first: bool,
    pub(super) after_failed_attempt: Reaction,
    pub(super) after_lost_lease: Reaction,
    pub(super) after_failed_release: Reaction,
    /// The caller stops waiting for its acquisition after this time, which the library does not notice.
    pub(super) deadline: Option<Micros>,
    /// Whether the library then renews a late grant, instead of releasing it.
    pub(super) leaks_late_grant: bool,
    /// The release waits for the renewer for at most this time.
    pub(super) join_timeout: Option<Micros>,
    /// Whether a renewer that gives up releases the lock before it tells the work, which then sends no release.
    pub(super) releases_in_renewer: bool,
    /// Whether the renewer repeats a renewal at once after an error.
    pub(super) retries_renewal: bool,
    /// After a timeout, the connection stays open for this time, as if only the program's exit closed it.
    pub(super) hangs_up_after: Micros,
    /// Whether it sends no release, and lets its key expire.
    pub(super) keeps_key: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Reaction {
    #[default]
    GoesOn,
    BacksOff(Micros),
    Exits,
    /// The caller waits for ever, as for a mutex that it has kept.
    Hangs,
    RenewsForEver,
}

impl Caller {
    /// Returns whether the command has succeeded, if it ends.
    pub(super) async fn run(self, worker: &mut Worker) -> bool {
        let jobs = self.jobs.or(worker.job.mutant.map(|mutant| mutant.jobs())).unwrap_or(1);
        for number in 1..=jobs {
            if self.renews_first {
                worker.ask_all(&[Verb::Renew]).await;
            }
            let is_granted = self.acquire(worker).await;
            let is_done = is_granted && worker.work_and_release().await;
            let reaction = match (is_granted, worker.has_lost_lease()) {
                (false, _) => self.after_failed_attempt,
                (true, true) => self.after_lost_lease,
                (true, false) if is_done => Reaction::GoesOn,
                (true, false) => self.after_failed_release,
            };
            match reaction {
                Reaction::GoesOn => {}
                Reaction::BacksOff(time) => worker.sleep(time).await,
                Reaction::Exits => return false,
                Reaction::Hangs => pending().await,
                Reaction::RenewsForEver => loop {
                    worker.ask_all(&[Verb::Renew]).await;
                    worker.sleep(worker.job.ttl / 4).await;
                },
            }
            if self.jobs.is_none() && number == jobs {
                return is_done;
            }
            worker.sleep(BREAK).await;
        }
        pending().await
    }

    async fn acquire(self, worker: &mut Worker) -> bool {
        let Some(deadline) = self.deadline else { return worker.acquire().await };
        let mut library = worker.clone();
        let mut attempt = worker
            .world
            .spawn_thread(worker.id, async move { library.acquire().await.then_some(library) });
        tokio::select! {
            biased;
            holder = &mut attempt => return holder.unwrap().map(|holder| *worker = holder).is_some(),
            () = worker.sleep(deadline) => {}
        }
        worker.world.spawn_thread(worker.id, async move {
            match attempt.await.unwrap() {
                Some(holder) if self.leaks_late_grant => holder.renew(Rc::default()).await,
                Some(holder) => _ = holder.release().await,
                None => {}
            }
        });
        false
    }
}
