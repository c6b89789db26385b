//! A service that loses an update after a pause, and its fix with a fencing token, both under seeded
//! faults. It needs no server: `cargo test -p leasehold-examples --test lost_update -- --include-ignored --nocapture`.

use std::sync::Arc;
use std::time::Duration;

use leasehold::testing::{Seeds, Sim, TestResult, simulate};
use leasehold::{Client, Lease};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::sleep;

#[derive(Default)]
struct Account {
    cents: u64,
    greatest_token: Option<u64>,
}

/// Stands in for the real one.
#[derive(Default)]
struct Database(Mutex<Account>);

impl Database {
    /// Returns `None` if a later holder has accessed the account. Where servers can fail over, equal
    /// tokens need a check too: see `deposit.rs`.
    async fn access(&self, token: Option<u64>) -> Option<MutexGuard<'_, Account>> {
        // The way to the database. A process can be paused only where it waits.
        sleep(Duration::from_millis(10)).await;
        let mut account = self.0.lock().await;
        if token < account.greatest_token {
            return None;
        }
        account.greatest_token = token;
        Some(account)
    }
}

/// Returns `None` if nothing was written.
async fn add_100(database: &Database, lease: &Lease) -> Option<()> {
    let token = lease.try_fencing_token();
    let cents = database.access(token).await?.cents;
    // This is not enough: the pause can come after it.
    lease.ensure_held().ok()?;
    let mut account = database.access(token).await?;
    account.cents = cents + 100;
    Some(())
}

async fn deposit(client: &Client, database: &Database, is_fenced: bool) {
    let lock = client.lock("account").ttl(Duration::from_secs(1));
    let lock = if is_fenced { lock.fenced() } else { lock };
    loop {
        if let Ok(guard) = lock.acquire().await
            && add_100(database, &guard).await.is_some()
        {
            return;
        }
    }
}

async fn two_deposits(sim: Sim, is_fenced: bool) -> TestResult {
    let database = Arc::new(Database::default());
    for _ in 0..2 {
        let database = Arc::clone(&database);
        sim.process(move |process| async move {
            deposit(process.client(), &database, is_fenced).await;
            Ok(())
        });
    }
    sim.finished().await;
    assert_eq!(database.0.lock().await.cents, 200, "an update was lost");
    Ok(())
}

#[test]
#[should_panic = "an update was lost"]
#[ignore = "slow"]
fn a_pause_loses_an_update_without_a_fencing_token() {
    simulate(Seeds::new(0..100).long_pauses(true).broken_connections(true), |sim| {
        two_deposits(sim, false)
    });
}

#[test]
#[ignore = "slow"]
fn a_fencing_token_saves_the_update() {
    let coverage = simulate(Seeds::new(0..100).long_pauses(true).broken_connections(true), |sim| {
        two_deposits(sim, true)
    });
    assert!(coverage.lost_leases() > 0, "{coverage}");
}
