//! The steps of tests/interop/README.md, with rslock.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rslock::{LockError, LockManager};
use tokio::task::spawn_blocking;

/// Reads on another thread, so that a renewal continues meanwhile.
async fn next_step() -> Option<String> {
    let line = spawn_blocking(|| std::io::stdin().lines().next());
    Some(line.await.expect("reading does not panic")?.expect("a line of text"))
}

#[expect(clippy::disallowed_methods, reason = "rslock counts its validity in real time")]
#[tokio::main(flavor = "current_thread")]
async fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [key, ttl, _option, urls @ ..] = words.as_slice() else {
        panic!("arguments: KEY TTL_MS OPTION URL...");
    };
    let ttl = Duration::from_millis(ttl.parse().expect("a whole number"));
    let locks = LockManager::new(urls.to_vec());
    let mut held = None;
    let mut valid_until = Instant::now();
    let mut renewal = None;
    while let Some(step) = next_step().await {
        let result = match step.as_str() {
            "acquire" => {
                // Counting from before the call can only shorten the validity.
                let asked = Instant::now();
                locks.lock(key.as_bytes(), ttl).await.map(|lock| {
                    valid_until = asked + Duration::from_millis(lock.validity_time as u64);
                    held = Some(Arc::new(lock));
                })
            }
            "valid" if Instant::now() < valid_until => Ok(()),
            "valid" => Err(LockError::TtlExceeded),
            "renew" => {
                let lock = held.clone().expect("an earlier `acquire`");
                let renew = async move { lock.lock_manager.extend(&lock, ttl).await.map(drop) };
                renewal = Some(tokio::spawn(renew));
                Ok(())
            }
            "join" => renewal.take().expect("an earlier `renew`").await.expect("no task panics"),
            "release" => {
                locks.unlock(held.as_ref().expect("an earlier `acquire`")).await;
                Ok(())
            }
            _ => panic!("unknown step {step:?}"),
        };
        match result {
            Ok(()) => println!("ok"),
            Err(error) => println!("error {error}"),
        }
    }
}
