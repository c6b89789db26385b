//! A new version of a service takes the lock over from the old one, and nobody gets it in between.
//!
//! `cargo run -p leasehold-examples --example handover -- redis://10.0.0.1` works until Ctrl-C, and then prints a ticket.
//! With that in the variable `TICKET`, the next process continues.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example prints what it does")]

use std::process::ExitCode;

use leasehold::Client;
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
    let client = Client::connect(std::env::args().skip(1)).await?;
    let guard = match std::env::var("TICKET") {
        Ok(ticket) => client.adopt(&ticket.parse()?).await?,
        Err(_) => client.acquire("service").await?,
    };
    println!("working");
    tokio::select! {
        loss = guard.lost() => return Err(loss.into()),
        _ = stop.recv() => {}
    }
    // The work under the lock must have ended by now.
    println!("{}", guard.hand_over().await?);
    client.shutdown().await?;
    Ok(())
}
