//! Transfers money between two accounts. One lock covers both accounts, so that two transfers in
//! opposite directions cannot deadlock.
//!
//! `cargo run -p leasehold-examples --example transfer -- redis://10.0.0.1 redis://10.0.0.2 redis://10.0.0.3`
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example prints what it does")]

use std::cell::Cell;
use std::process::ExitCode;
use std::time::Duration;

use leasehold::{Client, Loss, WithLockError};

/// Stands for a row in a database. A real database should also check a fencing token or use a
/// transaction: a lock cannot stop a process that is paused between its check of the lock and its
/// write.
struct Account {
    name: &'static str,
    cents: Cell<i64>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    if let Err(error) = run().await {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn run() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(std::env::args().skip(1)).await?;
    let [ann, bob] = ["ann", "bob"].map(|name| Account { name, cents: Cell::new(1_000) });
    let (there, back) =
        tokio::join!(transfer(&client, &ann, &bob, 700), transfer(&client, &bob, &ann, 200));
    there??;
    back??;
    println!("ann has {}, bob has {}", ann.cents.get(), bob.cents.get());
    client.shutdown().await?;
    Ok(())
}

async fn transfer(
    client: &Client,
    from: &Account,
    to: &Account,
    cents: i64,
) -> Result<Result<(), Loss>, WithLockError> {
    let both = [from, to].map(|account| format!("account:{}", account.name));
    let lock = client.lock_all(both).ttl(Duration::from_secs(5));
    lock.run(|lease| async move {
        let (left, right) = (from.cents.get() - cents, to.cents.get() + cents);
        // The other transfer runs in the meantime, but the lock prevents it from changing these
        // accounts.
        tokio::time::sleep(Duration::from_millis(20)).await;
        lease.ensure_held()?;
        from.cents.set(left);
        to.cents.set(right);
        Ok(())
    })
    .await
}
