//! A backup that only one machine runs at a time, with the blocking API.
//!
//! `cargo run -p leasehold-examples --example backup -- redis://10.0.0.1 redis://10.0.0.2 redis://10.0.0.3`
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example prints what it does")]

use std::process::ExitCode;
use std::time::Duration;

use leasehold::blocking::Client;

fn main() -> ExitCode {
    if let Err(error) = run() {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn run() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(std::env::args().skip(1))?;
    println!("waiting for the lock");
    let guard = client.acquire_within("backup", Duration::from_secs(60))?;
    for file in ["accounts", "orders", "invoices"] {
        // Blocking code cannot be cancelled when the lock is lost, so check it before each file.
        guard.ensure_held()?;
        println!("copying {file}");
        std::thread::sleep(Duration::from_millis(100));
    }
    let released = guard.release()?;
    for node in released.unsettled {
        println!("{node} did not acknowledge the release; its key remains until the TTL ends");
    }
    Ok(())
}
