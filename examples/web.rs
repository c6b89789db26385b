//! A web service that processes each order only once at a time, even with many instances of the
//! service. A request for an order that is being processed gets the status 409 and can be repeated.
//!
//! `cargo run -p leasehold-examples --example web -- redis://10.0.0.1 redis://10.0.0.2 redis://10.0.0.3`, then
//! `curl -X POST http://127.0.0.1:8080/orders/42`. The variable `LISTEN` sets another address.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example prints what it does")]

use std::process::ExitCode;
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::post;
use leasehold::{Client, WithLockError};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> ExitCode {
    if let Err(error) = run().await {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn run() -> Result<(), Box<dyn std::error::Error>> {
    // One client is enough for the whole service: it can hold any number of locks.
    let client = Client::connect(std::env::args().skip(1)).await?;
    let app = Router::new().route("/orders/{id}", post(pay)).with_state(client.clone());
    let address = std::env::var("LISTEN").unwrap_or_else(|_| "127.0.0.1:8080".to_owned());
    let listener = tokio::net::TcpListener::bind(address).await?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    println!("listening on {}", listener.local_addr()?);
    let stop = async move {
        interrupt.recv().await;
    };
    axum::serve(listener, app).with_graceful_shutdown(stop).await?;
    // After the last request: releases all locks that are still held.
    client.shutdown().await?;
    Ok(())
}

async fn pay(
    State(client): State<Client>,
    Path(id): Path<u64>,
) -> Result<String, (StatusCode, String)> {
    let key = format!("orders:{id}");
    // If the HTTP client disconnects, this future is dropped, and the guard releases the lock.
    let guard = match client.acquire_within(&key, Duration::from_millis(200)).await {
        Ok(guard) => guard,
        Err(error) if error.is_taken() => {
            return Err((StatusCode::CONFLICT, error.to_string()));
        }
        Err(error) => return Err((StatusCode::SERVICE_UNAVAILABLE, error.to_string())),
    };
    tokio::select! {
        receipt = charge(id) => {
            let _ = guard.release().await;
            Ok(receipt)
        }
        loss = guard.lost() => {
            let lost = WithLockError::Lost { key, loss, last: guard.last_failure() };
            Err((StatusCode::SERVICE_UNAVAILABLE, lost.to_string()))
        }
    }
}

async fn charge(id: u64) -> String {
    tokio::time::sleep(Duration::from_secs(1)).await;
    format!("order {id} is paid\n")
}
