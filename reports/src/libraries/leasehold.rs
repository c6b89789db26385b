//! The workloads of `tests/interop/README.md`, with this library.

use std::time::Duration;

use leasehold::Retry;
use leasehold::{Client, ExtendError, Guard, Loss, Vote, Votes};
use leasehold_test_servers::monotonic_us;
use leasehold_test_servers::rng::duration;
use leasehold_test_servers::{TIMEOUT, TestServerError, block_on};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use tokio::time::{sleep, timeout};

use leasehold_validate::worker::{Event, EventKind};

/// Runs a workload. The arguments are
/// `renew|contend KEY TTL_MS TASKS RUN_MS SEED guard|no-guard URL...`.
///
/// # Errors
/// If an argument is wrong or a server cannot be reached.
pub fn run_leasehold(arguments: &[String]) -> Result<(), TestServerError> {
    let wrong = || TestServerError::Unexpected(format!("{arguments:?}"));
    let [workload, key, ttl_ms, tasks, run_ms, seed, guard, urls @ ..] = arguments else {
        return Err(wrong());
    };
    let number = |text: &String| text.parse::<u32>().map_err(|_| wrong());
    let ttl = Duration::from_millis(number(ttl_ms)?.into());
    let deadline_us = monotonic_us() + i64::from(number(run_ms)?) * 1_000;
    let (tasks, seed) = (number(tasks)?, number(seed)?);
    block_on(async {
        let retry = Retry {
            attempts: Some(1),
            delay_min: Duration::from_millis(5),
            delay_max: Duration::from_millis(20),
        };
        let builder = Client::builder().nodes(urls).ttl(ttl).renew_every(ttl / 2).max_ttl(ttl);
        let builder = builder.restart_guard(guard == "guard").retry(retry).connect_timeout(TIMEOUT);
        let client = builder.connect().await?;
        let mut running = tokio::task::JoinSet::new();
        for number in 0..tasks {
            let renews = workload == "renew";
            let key = if renews { format!("{key}:{number}") } else { key.clone() };
            let mut rng = ChaCha8Rng::seed_from_u64(seed.into());
            rng.set_stream(number.into());
            let task = Task { number, key, ttl, deadline_us, client: client.clone(), rng };
            running.spawn(
                async move { if renews { task.renew().await } else { task.contend().await } },
            );
        }
        running.join_all().await;
        // Sends the pending releases. That fails if a server cannot be reached, which is no error
        // here.
        let _ = client.shutdown().await;
        Event::now(0, EventKind::Done).print();
        Ok(())
    })
}

struct Task {
    number: u32,
    key: String,
    ttl: Duration,
    deadline_us: i64,
    client: Client,
    rng: ChaCha8Rng,
}

impl Task {
    /// Repeatedly holds the lock for about one TTL, while the library renews it.
    async fn renew(mut self) {
        while let Some(guard) = self.acquire(true).await {
            let work = self.ttl - Duration::from_millis(4) + duration(&mut self.rng, 0..8_000);
            if let Ok(loss) = timeout(work, guard.lost()).await {
                self.report(EventKind::Failed, loss == Loss::Taken, &loss);
            }
            self.release(guard).await;
            sleep(duration(&mut self.rng, 0..10_000)).await;
        }
    }

    /// Repeatedly holds the lock for 4/5 of its TTL, and renews it once after half of that time.
    async fn contend(mut self) {
        while let Some(guard) = self.acquire(false).await {
            let part = self.ttl * 2 / 5;
            sleep(part).await;
            match guard.extend().await {
                Ok(_) => {
                    self.print(EventKind::Extended, Some(&guard));
                    sleep(part).await;
                }
                Err(error) => self.report(EventKind::Failed, is_taken(&error), &error),
            }
            self.release(guard).await;
            sleep(duration(&mut self.rng, 0..20_000)).await;
        }
    }

    /// Retries until the lock is acquired or the run time is over.
    async fn acquire(&mut self, renewed: bool) -> Option<Guard> {
        while monotonic_us() < self.deadline_us {
            self.print(EventKind::Asks, None);
            let lock = self.client.lock(&self.key);
            let lock = if renewed { lock } else { lock.no_renewal() };
            match lock.try_acquire().await {
                Ok(guard) => {
                    self.print(EventKind::Held, Some(&guard));
                    return Some(guard);
                }
                Err(error) => {
                    let is_taken = error.last_votes().is_some_and(has_taken);
                    self.report(EventKind::Denied, is_taken, &error);
                }
            }
            sleep(duration(&mut self.rng, 5_000..20_000)).await;
        }
        None
    }

    async fn release(&self, guard: Guard) {
        self.print(EventKind::Stops, None);
        match guard.release().await {
            Ok(_) => self.print(EventKind::Released, None),
            Err(error) => self.report(EventKind::Unreleased, false, &error),
        }
    }

    fn print(&self, kind: EventKind, guard: Option<&Guard>) {
        let event = Event::now(self.number, kind);
        let remaining_us = guard.map(|guard| guard.remaining().as_micros() as i64);
        Event { until_us: remaining_us.map(|us| event.at_us + us), ..event }.print();
    }

    fn report(&self, kind: EventKind, taken: bool, error: &impl ToString) {
        Event { taken, error: error.to_string(), ..Event::now(self.number, kind) }.print();
    }
}

fn has_taken(votes: &Votes) -> bool {
    votes.iter().any(|(_, vote)| *vote == Vote::Taken)
}

fn is_taken(error: &ExtendError) -> bool {
    match error {
        ExtendError::Failed { last, .. } => has_taken(last),
        ExtendError::Lost { loss, .. } => *loss == Loss::Taken,
        ExtendError::Closed | _ => false,
    }
}
