//! Leader election: one of several processes is the leader as long as it can renew its lease. If it
//! crashes, another one takes over. After Ctrl-C another one takes over at once. Those that wait tell
//! who leads.
//!
//! `cargo run -p leasehold-examples --example leader -- redis://10.0.0.1 redis://10.0.0.2 redis://10.0.0.3`
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example prints what it does")]

use std::process::ExitCode;
use std::time::Duration;

use leasehold::{AcquireError, Client, Guard, Loss};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    if let Err(error) = run().await {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn run() -> Result<(), Box<dyn std::error::Error>> {
    // Install the handler first, so that Ctrl-C is never missed.
    let mut stop = signal(SignalKind::interrupt())?;
    // After a crash there is no leader until the TTL ends, so it is short. With `wake_up`, waiting
    // processes are notified of a release.
    let builder = Client::builder().nodes(std::env::args().skip(1)).ttl(Duration::from_secs(5));
    let host = std::env::var("HOSTNAME").unwrap_or_else(|_| "localhost".to_owned());
    // A label has at most 64 bytes.
    let label = format!("{host:.48} pid {}", std::process::id());
    let client = builder.wake_up(true).label(&label).connect().await?;
    loop {
        println!("waiting to become the leader");
        let guard = tokio::select! {
            guard = become_leader(&client) => guard?,
            _ = stop.recv() => break,
        };
        println!("now the leader");
        tokio::select! {
            loss = lead(&guard) => println!("no longer the leader: {loss}"),
            _ = stop.recv() => {
                guard.release().await?;
                break;
            }
        }
    }
    client.shutdown().await?;
    Ok(())
}

/// Waits for the lock, and prints the label of each new leader until then.
async fn become_leader(client: &Client) -> Result<Guard, AcquireError> {
    let mut known = String::new();
    loop {
        let error = match client.acquire_within("leader", Duration::from_secs(1)).await {
            Err(error @ AcquireError::TimedOut { .. }) => error,
            result => return result,
        };
        if let Some(leader) = error.holder().and_then(|holder| holder.label.as_ref())
            && *leader != known
        {
            println!("the leader is {leader}");
            known.clone_from(leader);
        }
    }
}

/// Does the work of the leader until the lease is lost. It checks the lease before each piece of
/// work.
async fn lead(guard: &Guard) -> Loss {
    let mut heartbeat = tokio::time::interval(Duration::from_millis(200));
    loop {
        tokio::select! {
            loss = guard.lost() => return loss,
            _ = heartbeat.tick() => {
                if let Err(loss) = guard.ensure_held() {
                    return loss;
                }
                // Do here what only the leader may do.
            }
        }
    }
}
