//! Adds money to an account in Redis. If this process is paused for so long that its lock expires and
//! another process has accessed the account, Redis rejects the late write.
//!
//! `cargo run -p leasehold-examples --example deposit -- redis://10.0.0.1 redis://10.0.0.2 redis://10.0.0.3`. The account is on
//! the first server. `fencing/deposit.sh` does the same with PostgreSQL.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example prints what it does")]

use std::process::ExitCode;
use std::time::Duration;

use leasehold::Client;
use tokio::time::sleep;

/// Takes a fencing token and the id of its holder. Reads an account or, with a third argument, writes it.
/// Returns nil if it has been accessed with a greater token, or with the same one by another holder: during
/// a failover, two primaries can issue the same token. Reads count too: the next holder may have read the
/// account, but not written.
const ACCESS: &str = "\
local token = tonumber(ARGV[1])
local last = tonumber(redis.call('HGET', KEYS[1], 'fencing_token') or 0)
if token == 0 or token < last then return nil end
if token == last and redis.call('HGET', KEYS[1], 'holder') ~= ARGV[2] then return nil end
redis.call('HSET', KEYS[1], 'fencing_token', ARGV[1], 'holder', ARGV[2])
if ARGV[3] then redis.call('HSET', KEYS[1], 'cents', ARGV[3]) end
return redis.call('HGET', KEYS[1], 'cents') or 0
";

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    if let Err(error) = run().await {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn run() -> Result<(), Box<dyn std::error::Error>> {
    let nodes: Vec<String> = std::env::args().skip(1).collect();
    let storage = nodes.first().ok_or("usage: deposit URL...")?.as_str();
    let mut storage = redis::Client::open(storage)?.get_connection()?;
    let client = Client::connect(nodes).await?;

    let lock = client.lock("account:ann").ttl(Duration::from_secs(2)).fenced();
    let guard = lock.acquire().await?;
    let holder = getrandom::u64().map_err(|error| error.to_string())?;
    let mut access = |cents: Option<i64>| -> redis::RedisResult<Option<i64>> {
        let mut access = redis::cmd("EVAL");
        access.arg(ACCESS).arg(1).arg("ann").arg(guard.fencing_token()).arg(holder).arg(cents);
        access.query(&mut storage)
    };
    let cents = access(None)?.ok_or("rejected: another holder has accessed the account")?;
    println!("ann has {cents}");
    // The calculation takes a moment.
    sleep(Duration::from_millis(500)).await;
    match access(Some(cents + 100))? {
        Some(cents) => println!("ann has {cents}"),
        None => println!("rejected: another process has accessed the account since"),
    }
    client.shutdown().await?;
    Ok(())
}
