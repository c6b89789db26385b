//! A ticket shop that is written for production, with a `ConnectionManager`, a pool, a sorted set and
//! scripts. The tests only give it another URL and another lock client. Seeds find its three mistakes,
//! and the fixed shop passes both under seeds and on a real Redis server:
//! `cargo test -p leasehold-examples --test shop -- --include-ignored --nocapture`.
#![cfg(unix)]
#![allow(clippy::unwrap_used, reason = "these are tests")]

mod service;

use std::collections::BTreeMap;
use std::panic::catch_unwind;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode};
use leasehold::Client;
use leasehold::testing::{FaultKind, Seeds, TestResult, simulate};
use redis::AsyncCommands;
use redis::aio::MultiplexedConnection;
use serde_json::{Value, json};
use service::Config;
use tower::ServiceExt;

const USERS: [&str; 2] = ["ann", "bob"];
const PRICE: i64 = 30;
const DEPOSIT: i64 = 100;

/// Repeats a request after the status 503, as the shop asks its callers to.
async fn call(shop: &Router, method: &str, path: &str, body: Value) {
    loop {
        let request = Request::builder().method(method).uri(path);
        let request = request.header("content-type", "application/json");
        let request = request.body(Body::from(body.to_string())).unwrap();
        match shop.clone().oneshot(request).await.unwrap().status() {
            StatusCode::SERVICE_UNAVAILABLE => tokio::time::sleep(Duration::from_secs(1)).await,
            StatusCode::OK | StatusCode::CONFLICT => return,
            other => unreachable!("{path} has answered {other}"),
        }
    }
}

/// One instance of the shop serves one customer. After a crash, the customer repeats all requests.
async fn serve(url: &str, locks: Client, config: Config, customer: usize) -> TestResult {
    let shop = service::app(url, locks, config).await.map_err(|error| error.to_string())?;
    let (user, other) = (USERS[customer], USERS[1 - customer]);
    call(&shop, "PUT", "/seats/a1", json!({ "price": PRICE })).await;
    call(&shop, "POST", "/deposits", json!({ "id": 1, "user": user, "amount": DEPOSIT })).await;
    call(&shop, "POST", "/seats/a1/buy", json!({ "user": user })).await;
    call(&shop, "POST", "/transfers", json!({ "id": 1, "from": user, "to": other, "amount": 5 }))
        .await;
    call(&shop, "GET", "/report", Value::Null).await;
    Ok(())
}

async fn check_books(mut data: MultiplexedConnection) -> TestResult {
    let revenue: i64 = data.get("shop:revenue").await?;
    assert_eq!(revenue, PRICE, "the seat was sold twice");
    let wallets: BTreeMap<String, i64> = data.hgetall("shop:wallets").await?;
    let money = revenue + wallets.values().sum::<i64>();
    assert!(money <= 2 * DEPOSIT, "a deposit was credited twice");
    assert!(money >= 2 * DEPOSIT, "money has vanished");
    Ok(())
}

fn run_shops(seeds: Seeds, config: Config) {
    simulate(seeds, move |sim| async move {
        for customer in 0..USERS.len() {
            sim.restartable_process(move |process| async move {
                serve(&process.redis_url(), process.client().clone(), config, customer).await
            });
        }
        sim.finished().await;
        check_books(sim.redis().await).await
    });
}

/// The report must have these words, and be the same each time.
fn assert_found(seeds: fn() -> Seeds, config: Config, expected: [&str; 2]) {
    let [report, again] = [(); 2].map(|()| {
        *catch_unwind(|| run_shops(seeds(), config)).unwrap_err().downcast::<String>().unwrap()
    });
    assert!(expected.iter().all(|words| report.contains(words)), "{report}");
    assert!(report.contains("To replay it"), "{report}");
    assert_eq!(report, again);
}

#[test]
#[ignore = "slow"]
fn a_check_before_the_lock_sells_a_seat_twice() {
    let config = Config { check_before_lock: true, ..Config::default() };
    assert_found(|| Seeds::new(0..100), config, ["sold twice", "gets the lock shop:lock:a1"]);
}

#[test]
#[ignore = "slow"]
fn a_retry_after_a_timeout_credits_a_deposit_twice() {
    let config = Config { blind_retry: true, ..Config::default() };
    assert_found(
        || Seeds::new(0..100),
        config,
        ["credited twice", "(a timeout?) to MULTI; HINCRBY"],
    );
}

/// A timeout can lose the credit too, so the faults that cause one are switched off.
#[test]
#[ignore = "slow"]
fn a_crash_after_the_debit_loses_the_credit() {
    let seeds = || Seeds::new(0..100).without(FaultKind::SlowData).without(FaultKind::Pause);
    let config = Config { split_transfer: true, ..Config::default() };
    assert_found(seeds, config, ["money has vanished", "is killed"]);
}

#[test]
#[ignore = "slow"]
fn the_fixed_shop_keeps_its_books() {
    let seeds = Seeds::new(leasehold_test_size::seeds(100, 4_000)).broken_connections(true);
    run_shops(seeds, Config::default());
}

#[tokio::test]
async fn the_fixes_work_on_real_redis() -> TestResult {
    let server = leasehold_tests::Server::start();
    let url = server.url();
    let instance = async |customer| {
        serve(
            &url,
            Client::builder().node(url.as_str()).fresh_servers(true).connect().await?,
            Config::default(),
            customer,
        )
        .await
    };
    tokio::try_join!(instance(0), instance(1))?;
    check_books(redis::Client::open(url.as_str())?.get_multiplexed_async_connection().await?).await
}
