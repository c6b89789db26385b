//! One run: starts the clients, sees to it that everything ends, and has the result judged.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use leasehold::testing::{Process, Sim, TestResult};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use crate::client;
use crate::observation::{Findings, Observer};
use crate::parse::Description;

#[expect(clippy::disallowed_methods, reason = "tokio's clock is virtual in a seeded test")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A flag that tasks can wait for. It is no `watch` channel, which would wake them in an order that no seed decides.
#[derive(Default)]
pub(crate) struct Flag {
    value: AtomicBool,
    changed: Notify,
}

impl Flag {
    pub(crate) fn set(&self, value: bool) {
        self.value.store(value, Ordering::Relaxed);
        self.changed.notify_waiters();
    }

    pub(crate) fn is_set(&self) -> bool {
        self.value.load(Ordering::Relaxed)
    }

    pub(crate) async fn until(&self, value: bool) {
        while self.is_set() != value {
            self.changed.notified().await;
        }
    }

    /// Returns `None` if the flag is set before the future is ready.
    pub(crate) async fn interrupts<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.until(true) => None,
            value = future => Some(value),
        }
    }
}

/// What all clients of a run share.
pub(crate) struct Run {
    sim: Sim,
    pub(crate) description: Arc<Description>,
    pub(crate) observer: Observer,
    /// Ends what would not end by itself: deadlocks, calls that hang, and forgotten renewers.
    over: Flag,
}

impl Run {
    pub(crate) fn random(&self, range: Range<u64>) -> u64 {
        self.sim.random(range)
    }

    pub(crate) fn one_in(&self, count: u64) -> bool {
        self.random(0..count) == 0
    }

    /// Returns whole milliseconds, from zero to `longest`.
    pub(crate) fn up_to(&self, longest: Duration) -> Duration {
        Duration::from_millis(self.random(0..longest.as_millis() as u64 + 1))
    }

    /// Starts a task that ends with the run at the latest.
    pub(crate) fn spawn(
        self: &Arc<Run>,
        process: &Process,
        task: impl Future<Output = TestResult> + Send + 'static,
    ) -> JoinHandle<()> {
        let run = Arc::clone(self);
        process.spawn(async move { run.over.interrupts(task).await.unwrap_or(Ok(())) })
    }
}

pub(crate) async fn play(sim: Sim, description: Arc<Description>) -> TestResult<Findings> {
    let mut redis = sim.redis().await;
    let observer = Observer::new(&mut redis).await?;
    let run = Arc::new(Run { sim: sim.clone(), description, observer, over: Flag::default() });
    let clients = (0..run.random(2..4)).map(|_| {
        let run = Arc::clone(&run);
        sim.process(move |process| async move {
            run.over.interrupts(client::compete(Arc::clone(&run), process)).await;
            Ok(())
        })
    });
    let unit = run.description.longest_wait();
    let _ = timeout(unit * 20, join_all(clients)).await;
    // A renewer may outlive its client, and do its harm only now.
    let _ = timeout(unit * 4, sim.finished()).await;
    run.over.set(true);
    sim.finished().await;

    let journal = run.observer.journal(&mut redis).await?;
    if !journal.has_key_with_ttl() {
        // Faults can keep every client from storing a TTL, which `simulate` takes for an idle test.
        sim.end_faults().await;
        let ttl = run.description.ttl.as_millis() as u64;
        sim.process(move |process| async move {
            let mut redis = process.redis().await;
            Ok(redis::cmd("SET").arg(("spare", 1, "PX", ttl)).exec_async(&mut redis).await?)
        });
        sim.finished().await;
    }
    Ok(run.observer.judge(&journal, &run.description))
}
