//! Connections that break while their server runs.

use std::collections::BTreeSet;
use std::sync::Mutex;

use redis::AsyncCommands;
use redis::aio::MultiplexedConnection;

use super::*;

async fn connect(process: &Process, uses_url: bool) -> redis::RedisResult<MultiplexedConnection> {
    if uses_url {
        redis::Client::open(process.redis_url())?.get_multiplexed_async_connection().await
    } else {
        Ok(process.redis().await)
    }
}

/// Returns whether the requests that have lost their connection had run.
fn fates_of_broken_requests(seeds: Seeds, uses_url: bool) -> BTreeSet<bool> {
    let fates = Arc::new(Mutex::new(BTreeSet::new()));
    let noted = Arc::clone(&fates);
    let result = check(seeds, None, move |sim| {
        let fates = Arc::clone(&noted);
        async move {
            let own = sim.clone();
            let process = sim.process(move |process| async move {
                let Ok(mut data) = connect(&process, uses_url).await else { return Ok(()) };
                let result = data.set_ex::<_, _, ()>("lock", 1, 60).await;
                if result.is_err_and(|error| !error.is_timeout()) {
                    own.end_faults().await;
                    assert!(data.exists::<_, bool>("lock").await.is_err(), "it is whole again");
                    let has_run = connect(&process, uses_url).await?.exists("lock").await?;
                    fates.lock().unwrap().insert(has_run);
                }
                Ok(())
            });
            Ok(process.await?)
        }
    });
    result.unwrap();
    fates.lock().unwrap().clone()
}

#[test]
#[ignore = "slow"]
fn a_connection_breaks_before_or_after_its_request_has_run_and_a_new_one_works() {
    for uses_url in [false, true] {
        let fates = fates_of_broken_requests(seeds(40).broken_connections(true), uses_url);
        assert_eq!(Vec::from_iter(fates), [false, true]);
    }
}

#[test]
#[ignore = "slow"]
fn no_connection_breaks_unless_the_test_asks_for_it() {
    let left_out = seeds(40).broken_connections(true).without(FaultKind::BrokenConnection);
    for seeds in [seeds(40), left_out] {
        assert_eq!(fates_of_broken_requests(seeds, false), BTreeSet::new());
    }
    let coverage = check(seeds(1), None, super::aimed::take_turns).unwrap().to_string();
    assert!(coverage.contains("no connection breaks while its server runs"), "{coverage}");
}

#[test]
#[ignore = "slow"]
fn the_lock_of_leasehold_survives_broken_connections() {
    let coverage = count(Service::ChecksLease, seeds(40).broken_connections(true), None).unwrap();
    assert!(coverage.to_string().contains(", broken connections "), "{coverage}");
}
