//! The worker process of a soak test. Its tasks acquire random locks, hold them for a while, and
//! then release or drop them.

use std::io::BufRead;
use std::time::Duration;

use leasehold::{AcquireError, Client, Guard, Loss};
use leasehold_test_servers::rng::{duration, number};
use leasehold_test_servers::{TIMEOUT, TestServerError, block_on, now};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::{KEYS, TASKS, TTL};
use crate::worker::{Event, EventKind};

const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(5);

/// An acquisition that takes longer counts as hung. Pauses of the process are much shorter.
const HANGS_AFTER: Duration = Duration::from_secs(20);

/// How often a task checks whether its lock was renewed.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Runs a worker until its standard input is closed. `arguments` are the seed, the number of the
/// worker and the URLs of the servers.
///
/// # Errors
/// If an argument is wrong, or the client cannot connect.
pub fn run_worker(arguments: &[String]) -> Result<(), TestServerError> {
    let wrong = || TestServerError::Unexpected(format!("{arguments:?}"));
    let [seed, worker, urls @ ..] = arguments else { return Err(wrong()) };
    let number = |text: &String| text.parse::<u64>().map_err(|_| wrong());
    let (seed, worker) = (number(seed)?, number(worker)?);
    block_on(async {
        let client = Client::builder().nodes(urls).ttl(TTL).max_ttl(TTL).connect_timeout(TIMEOUT);
        let client = client.connect().await?;
        let (stop, stopped) = watch::channel(false);
        std::thread::spawn(move || {
            // Returns when the parent process closes the pipe.
            let _ = std::io::stdin().lock().read_line(&mut String::new());
            stop.send_replace(true);
        });
        let mut running = tokio::task::JoinSet::new();
        for task in 0..TASKS {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            // Stream 0 is used for the faults.
            rng.set_stream(worker * u64::from(TASKS) + u64::from(task) + 1);
            let (client, stopped) = (client.clone(), stopped.clone());
            running.spawn(Task { number: task, client, rng }.run(stopped));
        }
        running.join_all().await;
        let released = client.shutdown().await;
        released.map(drop).map_err(|error| TestServerError::Unexpected(error.to_string()))
    })
}

struct Task {
    number: u32,
    client: Client,
    rng: ChaCha8Rng,
}

impl Task {
    async fn run(mut self, stopped: watch::Receiver<bool>) {
        while !*stopped.borrow() {
            let key = format!("soak:{}", number(&mut self.rng, 0..KEYS));
            if let Some(guard) = self.acquire(&key).await {
                self.hold(guard, key).await;
            }
            sleep(duration(&mut self.rng, 0..60_000)).await;
        }
    }

    fn report(&self, kind: EventKind, error: impl ToString) {
        Event { error: error.to_string(), ..Event::now(self.number, kind) }.print();
    }

    async fn acquire(&mut self, key: &str) -> Option<Guard> {
        let started = now();
        let acquiring = self.client.acquire_within(key, ACQUIRE_TIMEOUT);
        // One acquisition in eight is cancelled early, by dropping its future.
        let is_cancelled = number(&mut self.rng, 0..8) == 0;
        let cancel_after =
            if is_cancelled { duration(&mut self.rng, 0..30_000) } else { Duration::MAX };
        let acquired = timeout(cancel_after, acquiring).await;
        if started.elapsed() > HANGS_AFTER {
            let error = format!("an acquisition took {:?}", started.elapsed());
            self.report(EventKind::Wrong, error);
        }
        match acquired {
            Ok(Ok(guard)) => return Some(guard),
            Ok(Err(AcquireError::TimedOut { .. })) => self.report(EventKind::Denied, "timeout"),
            Ok(Err(AcquireError::Lost { .. })) => self.report(EventKind::Denied, "lost"),
            // The faults cannot cause any other error.
            Ok(Err(error)) => self.report(EventKind::Wrong, error),
            Err(_) => self.report(EventKind::Denied, "dropped"),
        }
        None
    }

    async fn hold(&mut self, guard: Guard, key: String) {
        let lease = |kind| {
            // Read the clock first: if the lease is still held afterwards, it was held at this
            // time.
            let event = Event::now(self.number, kind);
            let remaining_us = guard.remaining().as_micros() as i64;
            Event { key: key.clone(), until_us: Some(event.at_us + remaining_us), ..event }
        };
        let held = lease(EventKind::Held);
        if !guard.is_held() {
            return self.report(EventKind::Denied, "lost");
        }
        held.print();
        // Usually the lock is held briefly, but sometimes for several renewals.
        let longest_us = if number(&mut self.rng, 0..6) == 0 { 4_000_000 } else { 150_000 };
        let end = now() + duration(&mut self.rng, 0..longest_us);
        let mut valid_until = guard.valid_until();
        let loss = loop {
            let left = end.saturating_duration_since(now());
            match timeout(POLL_INTERVAL.min(left), guard.lost()).await {
                Ok(loss) => break Some(loss),
                Err(_) if now() >= end => break None,
                Err(_) if guard.valid_until() > valid_until && guard.is_held() => {
                    valid_until = guard.valid_until();
                    lease(EventKind::Extended).print();
                }
                Err(_) => {}
            }
        };
        let reason = match loss {
            None if number(&mut self.rng, 0..5) == 0 => "dropped",
            None => "released",
            Some(Loss::Expired) => "expired",
            Some(Loss::Gone) => "gone",
            Some(Loss::Taken) => "taken",
            Some(_) => "closed",
        };
        self.report(EventKind::Stops, reason);
        if reason == "released" {
            // Errors are expected: a server that misses the release keeps the key until its TTL
            // ends.
            let _ = guard.release().await;
        }
    }
}
