//! The work that the Rust programs of the report card share; see ../../README.md.

use std::ops::RangeInclusive;
use std::time::Duration;

pub const KEY: &str = "orders:42";
pub const TTL: Duration = Duration::from_secs(2);
pub const STEPS: RangeInclusive<u32> = 1..=40;
const STEP_TIME: Duration = Duration::from_millis(120);

pub type Outcome = Result<(), Box<dyn std::error::Error>>;

/// The first argument.
pub fn mode() -> String {
    std::env::args().nth(1).unwrap_or_default()
}

pub fn urls() -> Result<Vec<String>, std::env::VarError> {
    Ok(std::env::var("REDIS_URLS")?.split(',').map(String::from).collect())
}

pub async fn step(order: u32) {
    println!("charging order {order}");
    tokio::time::sleep(STEP_TIME).await;
}

pub async fn work(orders: RangeInclusive<u32>) {
    for order in orders {
        step(order).await;
    }
}
