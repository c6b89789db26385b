//! `SENTINEL FAILOVER` on real Sentinels, while clients compete for locks. The old primary accepts writes
//! for about ten more seconds.
//!
//! `./test.sh planned_failover --nocapture` prints the results in `docs/internals/client.md`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use leasehold::Client;
use leasehold_tests::{done, eventually, ms, now};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::failover::{LIMIT, WithSentinels, report};

/// Shorter than the time for which the old primary goes on, so that a lease that stayed there would be lost.
const TTL: Duration = Duration::from_secs(8);
/// For two seconds, two more clients connect at this interval and compete for a new lock.
const INTERVAL: Duration = Duration::from_millis(100);
const LOCKS: u32 = 20;
const REPLICATED: usize = 10;

struct Hold {
    key: u32,
    from: Instant,
    until: Instant,
    token: u64,
}

#[derive(Debug, Default)]
struct Results {
    leases: usize,
    overlaps: usize,
    longest_overlap: Duration,
    repeated_tokens: usize,
    replicated_lost: usize,
    /// The longest time in which no lock was granted, and in which one lock had no holder.
    without_any_lock: Duration,
    without_one_lock: Duration,
}

/// Takes the lock again and again, until it has had it after `end`.
async fn compete(client: Client, key: u32, end: Instant) -> Vec<Hold> {
    let lock = client.lock(&format!("key:{key}")).fenced();
    let mut holds: Vec<Hold> = Vec::new();
    while holds.last().is_none_or(|last| last.from < end) {
        let Ok(guard) = lock.try_acquire().await else {
            sleep(ms(5)).await;
            continue;
        };
        let from = now();
        let _ = timeout(ms(400), guard.lost()).await;
        holds.push(Hold { key, from, until: now(), token: guard.fencing_token() });
        let _ = guard.release().await;
        sleep(ms(20)).await;
    }
    holds
}

async fn fail_over(replicas: u8, results: &mut Results) {
    let servers = WithSentinels::start("30000");
    let builder = || Client::builder().node(servers.url.as_str()).ttl(TTL).replicas(replicas);
    // Waiting for all replicas must be safe by itself.
    let builder = || if replicas > 0 { builder().restart_guard(false) } else { builder() };
    let holder = builder().connect().await.unwrap();
    let mut held = Vec::new();
    for number in 0..REPLICATED {
        held.push(holder.acquire(&format!("held:{number}")).await.unwrap());
    }
    assert!(eventually(|| done(servers.replica.query::<usize>(&["DBSIZE"])) == REPLICATED));

    let end = now() + TTL + INTERVAL * LOCKS;
    let mut tasks = JoinSet::new();
    for key in 0..LOCKS {
        for _ in 0..2 {
            tasks.spawn(compete(builder().connect().await.unwrap(), key, end));
        }
        if key == 4 {
            // The last in the URL, so that the others hear of it later.
            let leader = &servers.sentinels[2];
            assert!(eventually(|| leader.query::<()>(&["SENTINEL", "FAILOVER", "main"]).is_ok()));
        }
        sleep(INTERVAL).await;
    }
    let holds = timeout(LIMIT, tasks.join_all()).await.unwrap();
    assert!(
        done(servers.replica.query::<String>(&["INFO", "replication"])).contains("role:master")
    );
    for (number, guard) in held.iter().enumerate() {
        let is_stored: bool = done(servers.replica.query(&["EXISTS", &format!("held:{number}")]));
        assert!(is_stored || !guard.is_held(), "the new primary would grant a lock that is held");
        results.replicated_lost += usize::from(!guard.is_held());
    }
    results.add(holds.into_iter().flatten().collect());
}

impl Results {
    fn add(&mut self, mut holds: Vec<Hold>) {
        self.leases += holds.len();
        let tokens: BTreeSet<_> = holds.iter().map(|hold| (hold.key, hold.token)).collect();
        self.repeated_tokens += holds.len() - tokens.len();
        holds.sort_by_key(|hold| hold.from);
        let mut held_until = [None; LOCKS as usize];
        for pair in holds.windows(2) {
            self.without_any_lock = self.without_any_lock.max(pair[1].from - pair[0].from);
        }
        for hold in holds {
            let before = held_until[hold.key as usize].get_or_insert(hold.from);
            let overlap = hold.until.min(*before).saturating_duration_since(hold.from);
            self.overlaps += usize::from(!overlap.is_zero());
            self.longest_overlap = self.longest_overlap.max(overlap);
            self.without_one_lock =
                self.without_one_lock.max(hold.from.saturating_duration_since(*before));
            *before = hold.until.max(*before);
        }
    }
}

async fn measure(replicas: u8) -> Results {
    let failovers = std::env::var("FAILOVERS").map_or(1, |count| count.parse().unwrap());
    let mut results = Results::default();
    for _ in 0..failovers {
        fail_over(replicas, &mut results).await;
    }
    report(&format!("failovers: {failovers}, replicas awaited: {replicas}, {results:?}"));
    results
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn by_default_held_locks_survive_and_none_has_two_holders() {
    let results = measure(0).await;
    assert_eq!((results.replicated_lost, results.overlaps, results.repeated_tokens), (0, 0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn with_all_replicas_no_lock_has_two_holders() {
    let results = measure(1).await;
    assert_eq!((results.overlaps, results.repeated_tokens), (0, 0));
}
