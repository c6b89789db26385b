//! A cron job that many hosts start at the same time, but only one of them runs.
//!
//! `cargo run -p leasehold-examples --example cron -- redis://10.0.0.1 redis://10.0.0.2 redis://10.0.0.3`
//!
//! The hosts do not start at exactly the same moment. If a job took one second, a host that starts
//! two seconds later would run it again. So the lock stays taken for as long as the start
//! times may differ, even if this process has exited by then.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example prints what it does")]

use std::process::ExitCode;
use std::time::Duration;

use leasehold::Client;

/// The maximum difference between the start times of two hosts.
const MAX_START_DIFFERENCE: Duration = Duration::from_secs(60);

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
    let lock = client.lock("cron:nightly-report").min_hold(MAX_START_DIFFERENCE);
    let guard = match lock.try_acquire().await {
        Ok(guard) => guard,
        Err(error) if error.is_taken() => {
            println!("skipped on this host: {error}");
            return Ok(());
        }
        Err(error) => return Err(error.into()),
    };
    tokio::select! {
        () = write_report() => {}
        loss = guard.lost() => return Err(loss.into()),
    }
    guard.release().await?;
    // Sends everything that is still queued. Without this, it is lost when the runtime ends.
    client.shutdown().await?;
    Ok(())
}

async fn write_report() {
    println!("writing the report");
}
