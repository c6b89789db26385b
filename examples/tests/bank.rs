//! A small bank with three mistakes, each beside its fix. Seeds find the mistakes, and the fixed
//! handlers pass both under seeds and on a real Redis server:
//! `cargo test -p leasehold-examples --test bank -- --include-ignored --nocapture`.
#![allow(clippy::unwrap_used, reason = "these are tests")]

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::{Request, StatusCode};
use axum::routing::post;
use leasehold::testing::{Seeds, simulate};
use leasehold::{Client, WithLockError};
use redis::aio::MultiplexedConnection;
use redis::{AsyncCommands, RedisResult};
use tokio::sync::Mutex;
use tower::ServiceExt;

// The service. Nothing in it knows about the tests.

#[derive(Clone)]
struct Bank {
    locks: Client,
    /// `WATCH` belongs to a connection, so requests take turns. A busy service would open several.
    data: Arc<Mutex<MultiplexedConnection>>,
}

fn router(locks: Client, mut data: MultiplexedConnection) -> Router {
    // Longer than a lease, so that a slow request is ended by `with_lock` and not by a timeout.
    data.set_response_timeout(Duration::from_secs(60));
    Router::new()
        .route("/deposit-stale/{account}/{amount}", post(deposit_stale))
        .route("/deposit/{account}/{amount}", post(deposit))
        .route("/transfer-nested/{from}/{to}/{amount}", post(transfer_nested))
        .route("/transfer-both/{from}/{to}/{amount}", post(transfer_both))
        .route("/transfer-split/{from}/{to}/{amount}", post(transfer_split))
        .route("/transfer-atomic/{from}/{to}/{amount}", post(transfer_atomic))
        .with_state(Bank { locks, data: Arc::new(Mutex::new(data)) })
}

type Deposit = Path<(String, i64)>;
type Transfer = Path<(String, String, i64)>;

/// Mistake 1: the balance can change between the read and the lock.
async fn deposit_stale(State(bank): State<Bank>, Path((account, amount)): Deposit) -> StatusCode {
    let Ok(balance) = bank.data.lock().await.get::<_, i64>(&account).await else {
        return StatusCode::SERVICE_UNAVAILABLE;
    };
    let work = |_lease| async { bank.data.lock().await.set(&account, balance + amount).await };
    status(bank.locks.with_lock(&lock_of(&account), work).await)
}

/// Fix 1: read under the lock. That alone is not enough, because a delayed write can arrive after
/// the lease has ended. With `WATCH`, Redis refuses it if the balance has changed since the read.
async fn deposit(State(bank): State<Bank>, Path((account, amount)): Deposit) -> StatusCode {
    let work = |_lease| async {
        let mut data = bank.data.lock().await;
        loop {
            redis::cmd("WATCH").arg(&account).exec_async(&mut *data).await?;
            let balance: i64 = data.get(&account).await?;
            let mut write = redis::pipe();
            write.atomic().set(&account, balance + amount);
            // A refused transaction returns nil and has written nothing, so it is safe to repeat.
            if let Some(()) = write.query_async(&mut *data).await? {
                return Ok(());
            }
        }
    };
    status(bank.locks.with_lock(&lock_of(&account), work).await)
}

/// Mistake 2: transfers in opposite directions each take one lock and wait for the other forever.
async fn transfer_nested(State(bank): State<Bank>, Path((from, to, sum)): Transfer) -> StatusCode {
    let work = |_lease| move_money(&bank, &from, &to, sum);
    let inner = |_lease| async { bank.locks.with_lock(&lock_of(&to), work).await };
    status(bank.locks.with_lock(&lock_of(&from), inner).await.and_then(|result| result))
}

/// Fix 2: `lock_all` takes both locks or neither, so nobody holds one while waiting for the other.
async fn transfer_both(State(bank): State<Bank>, Path((from, to, sum)): Transfer) -> StatusCode {
    let lock = bank.locks.lock_all([lock_of(&from), lock_of(&to)]);
    status(lock.run(|_lease| move_money(&bank, &from, &to, sum)).await)
}

/// Mistake 3: axum drops a handler when its caller hangs up, so the transfer gets its own task.
/// But `with_lock` drops its work too, when the lease ends, and that can be after the debit.
async fn transfer_split(State(bank): State<Bank>, Path((from, to, sum)): Transfer) -> StatusCode {
    let task = tokio::spawn(async move {
        let work = |_lease| async {
            let mut data = bank.data.lock().await;
            let () = data.decr(&from, sum).await?;
            data.incr(&to, sum).await
        };
        status(bank.locks.with_lock("lock:ledger", work).await)
    });
    task.await.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// Fix 3: debit and credit are one transaction, so there is no point between them to stop at.
async fn transfer_atomic(State(bank): State<Bank>, Path((from, to, sum)): Transfer) -> StatusCode {
    let task = tokio::spawn(async move {
        let work = |_lease| move_money(&bank, &from, &to, sum);
        status(bank.locks.with_lock("lock:ledger", work).await)
    });
    task.await.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// Accounts may be overdrawn, so this depends on no read and does no harm if it arrives late.
async fn move_money(bank: &Bank, from: &str, to: &str, sum: i64) -> RedisResult<()> {
    let mut data = bank.data.lock().await;
    redis::pipe().atomic().decr(from, sum).incr(to, sum).exec_async(&mut *data).await
}

/// A lock is a key too. If it shares a server with the data, it needs a name of its own.
fn lock_of(account: &str) -> String {
    format!("lock:{account}")
}

/// After an error the outcome is unknown: the write may have been made, or may still arrive.
fn status(result: Result<RedisResult<()>, WithLockError>) -> StatusCode {
    match result {
        Ok(Ok(())) => StatusCode::OK,
        Ok(Err(_)) | Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

// The tests.

/// Enough for every build. After you change a handler, run more with `LEASEHOLD_TEST_SEEDS=0..5000`.
const SEEDS: Range<u64> = 0..100;
const OPENING: [(&str, i64); 2] = [("ann", 100), ("bob", 100)];

/// Returns whether the service has confirmed the request.
async fn call(service: Router, path: String) -> bool {
    let request = Request::post(path).body(Body::empty()).unwrap();
    let status = service.oneshot(request).await.unwrap().status();
    // A mistyped route would otherwise pass every test.
    assert!(!status.is_client_error(), "bad request: {status}");
    status.is_success()
}

/// Three instances of the service each take a deposit of 10.
fn deposits(route: &'static str) {
    simulate(Seeds::new(SEEDS), move |sim| async move {
        let mut data = sim.redis().await;
        let () = data.mset(&OPENING).await?;
        let confirmed = Arc::new(Mutex::new(0));
        for _ in 0..3 {
            let confirmed = confirmed.clone();
            sim.process(move |process| async move {
                let service = router(process.client().clone(), process.redis().await);
                if call(service, format!("/{route}/ann/10")).await {
                    *confirmed.lock().await += 10;
                }
                Ok(())
            });
        }
        sim.finished().await;
        // A deposit that was not confirmed may have been made all the same.
        let (added, confirmed) = (data.get::<_, i64>("ann").await? - 100, *confirmed.lock().await);
        assert!(added >= confirmed, "a deposit is lost: {confirmed} confirmed, {added} added");
        assert!(added <= 30, "a deposit was made twice");
        Ok(())
    });
}

/// Two instances of the service transfer money in opposite directions.
fn transfers(route: &'static str) {
    simulate(Seeds::new(SEEDS), move |sim| async move {
        let mut data = sim.redis().await;
        let () = data.mset(&OPENING).await?;
        for transfer in ["ann/bob/10", "bob/ann/25"] {
            sim.process(move |process| async move {
                let service = router(process.client().clone(), process.redis().await);
                call(service, format!("/{route}/{transfer}")).await;
                Ok(())
            });
        }
        sim.finished().await;
        let (ann, bob): (i64, i64) = data.mget(&["ann", "bob"]).await?;
        assert_eq!(ann + bob, 200, "money has vanished");
        Ok(())
    });
}

#[test]
#[should_panic(expected = "a deposit is lost")]
#[ignore = "slow"]
fn a_read_before_the_lock_loses_a_deposit() {
    deposits("deposit-stale");
}

#[test]
#[ignore = "slow"]
fn a_watched_read_keeps_every_deposit() {
    deposits("deposit");
}

#[test]
#[should_panic(expected = "wait for each other")]
#[ignore = "slow"]
fn locks_in_opposite_orders_wait_forever() {
    transfers("transfer-nested");
}

#[test]
#[ignore = "slow"]
fn locks_taken_together_always_finish() {
    transfers("transfer-both");
}

/// Expects the event and not only the wrong sum, which a timeout could cause too.
#[test]
#[should_panic(expected = "DROPS its work")]
#[ignore = "slow"]
fn a_split_transfer_loses_money() {
    transfers("transfer-split");
}

#[test]
#[ignore = "slow"]
fn an_atomic_transfer_keeps_the_money() {
    transfers("transfer-atomic");
}

#[tokio::test]
async fn the_fixes_work_on_real_redis() -> Result<(), Box<dyn std::error::Error>> {
    let server = leasehold_tests::Server::start();
    let url = server.url();
    let redis = redis::Client::open(url.as_str())?;
    let mut data = redis.get_multiplexed_async_connection().await?;
    let () = data.mset(&OPENING).await?;
    let mut requests = tokio::task::JoinSet::new();
    for transfer in ["ann/bob/10", "bob/ann/25"] {
        let locks = Client::builder().node(url.as_str()).fresh_servers(true).connect().await?;
        let service = router(locks, redis.get_multiplexed_async_connection().await?);
        requests.spawn(call(service.clone(), "/deposit/ann/10".into()));
        requests.spawn(call(service.clone(), format!("/transfer-both/{transfer}")));
        requests.spawn(call(service, format!("/transfer-atomic/{transfer}")));
    }
    // Without faults, every request must succeed, so the balances are known exactly.
    assert_eq!(requests.join_all().await, [true; 6]);
    let balances: (i64, i64) = data.mget(&["ann", "bob"]).await?;
    assert_eq!(balances, (150, 70));
    Ok(())
}
