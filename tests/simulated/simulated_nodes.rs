//! Long periods of time, and faults that real servers do not have on demand.

use std::time::Duration;

use leasehold::testing::server::{Options, State, User};
use leasehold::testing::{Message, Nodes};
use leasehold::{AcquireError, Client, Loss};
use tokio::time::{Instant, sleep, timeout};

use crate::{ms, take};

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_lock_is_held_for_a_day_and_released() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    sleep(Duration::from_secs(86_400)).await;
    assert!(guard.is_held());
    assert_eq!(nodes.holding("k"), 3);
    guard.release().await.unwrap();
    assert_eq!(nodes.holding("k"), 0);
    client.shutdown().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_lock_that_is_taken_away_is_lost_at_the_next_renewal() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    nodes.take("k", Duration::from_secs(60));
    let before = Instant::now();
    assert_eq!(guard.lost().await, Loss::Taken);
    assert!(before.elapsed() < Duration::from_secs(4), "{:?}", before.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_minority_of_the_nodes_may_fail() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    nodes.stop(0);
    sleep(Duration::from_secs(60)).await;
    assert!(guard.is_held());
    nodes.stop(1);
    assert_eq!(guard.lost().await, Loss::Expired);
    nodes.restart(0, false);
    nodes.restart(1, false);
    let before = Instant::now();
    let _guard = client.acquire("k").await.unwrap();
    // The restart guard waits for the longest TTL.
    let waited = before.elapsed().as_secs();
    assert!((30..40).contains(&waited), "{waited}");
}

/// Nor does a message overtake one that an unreachable node has held, even if it is due in the same
/// millisecond in which the node is reachable again.
#[tokio::test(start_paused = true)]
async fn messages_on_a_connection_never_overtake_each_other() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    take(&nodes, 0, "taken");
    nodes.set_delay(|_| Duration::from_micros(4_700));
    nodes.isolate(0);
    let free = tokio::spawn({
        let client = client.clone();
        async move { client.try_acquire("free").await }
    });
    let reconnect = sleep(ms(11));
    tokio::pin!(reconnect);
    assert!(timeout(ms(6), &mut reconnect).await.is_err());
    let taken = tokio::spawn(async move { client.try_acquire("taken").await });
    reconnect.await;
    nodes.reconnect(0);
    assert!(free.await.unwrap().is_ok());
    assert!(taken.await.unwrap().is_err());
}

/// Each client is closest to another node, so at first each gets one vote.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn split_votes_are_resolved() {
    let nodes = Nodes::start(3);
    nodes.set_delay(|Message { host, node, .. }| {
        Duration::from_micros(if host == node as u64 { 100 } else { 1_100 })
    });
    let mut clients = Vec::new();
    for seed in 0..3 {
        let builder = Client::builder().nodes(&nodes.host(seed, 0));
        clients.push(builder.connect().await.unwrap());
    }
    let mut acquired = 0;
    for _ in 0..300 {
        let [a, b, c] = clients.as_slice() else { unreachable!() };
        let guards = tokio::join!(a.try_acquire("k"), b.try_acquire("k"), c.try_acquire("k"));
        let held = [guards.0, guards.1, guards.2].into_iter().flatten().collect::<Vec<_>>();
        assert!(held.len() <= 1);
        acquired += held.len();
        for guard in held {
            guard.release().await.unwrap();
        }
        sleep(Duration::from_millis(50)).await;
    }
    assert!(acquired >= 297, "{acquired} of 300");
}

#[tokio::test(start_paused = true)]
async fn after_a_failover_the_client_follows_the_address() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    nodes.fail_over(0, Options { seed: 1, ..Options::default() }, true);
    sleep(Duration::from_secs(60)).await;
    assert!(guard.is_held());
    guard.release().await.unwrap();
    assert_eq!(nodes.holding("k"), 0);
}

/// Without permission for `INFO` and `CLIENT KILL`, the first lock waits for the restart guard, but
/// a lost connection does not start the wait again.
#[tokio::test(start_paused = true)]
async fn forbidden_commands_cost_one_wait() {
    let restricted = || User::new("default", "on nopass ~* &* +@all -@dangerous").unwrap();
    let options = |seed| Options { seed, users: vec![restricted()], ..Options::default() };
    let nodes = Nodes::with_options((0..3).map(options));
    let client = Client::connect(&nodes).await.unwrap();
    client.acquire("k").await.unwrap().release().await.unwrap();
    (0..3).for_each(|node| nodes.reset_connections(node));
    let before = Instant::now();
    let _guard = client.acquire("k").await.unwrap();
    assert!(before.elapsed() < Duration::from_secs(1), "{:?}", before.elapsed());
}

/// A connection without answers is replaced long before a short lease ends.
#[tokio::test(start_paused = true)]
async fn silent_connections_do_not_end_short_leases() {
    let nodes = Nodes::start(3);
    let builder = Client::builder().nodes(&nodes).ttl(Duration::from_secs(2));
    let client = builder.connect().await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    for _ in 0..100 {
        (0..3).for_each(|node| nodes.silence_connections(node));
        sleep(Duration::from_secs(1)).await;
        assert!(guard.is_held());
    }
}

/// While one of three nodes does not answer, work goes on: only the first release waits for it.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_silent_node_does_not_slow_down_every_lock() {
    let nodes = Nodes::start(3);
    nodes.set_delay(|_| Duration::from_millis(1));
    let client = Client::connect(&nodes).await.unwrap();
    let count = async |seconds| {
        let end = Instant::now() + Duration::from_secs(seconds);
        let mut locks = 0;
        while Instant::now() < end {
            client.acquire("k").await.unwrap().release().await.unwrap();
            locks += 1;
        }
        locks
    };
    let healthy = count(60).await;
    nodes.isolate(0);
    let with_silent_node = count(60).await;
    assert!(with_silent_node * 10 > healthy * 9, "{with_silent_node} instead of {healthy}");
}

/// "Held by someone else" and "nothing works" are different errors, and what cannot succeed is not
/// tried forever.
#[tokio::test(start_paused = true)]
async fn errors_tell_contention_from_an_outage() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    nodes.take("k", Duration::from_secs(3_600));
    let taken = client.try_acquire("k").await.unwrap_err();
    assert!(taken.is_taken() && matches!(taken, AcquireError::Taken { .. }), "{taken}");
    let taken = client.acquire_within("k", Duration::from_secs(1)).await.unwrap_err();
    assert!(taken.is_taken(), "{taken}");

    for node in 0..2 {
        nodes.server(node, |server, _| server.set_state(State::OutOfMemory));
    }
    let before = Instant::now();
    let error = client.acquire("free").await.unwrap_err();
    assert!(!error.is_taken() && error.to_string().contains("OOM"), "{error}");
    assert!((30..32).contains(&before.elapsed().as_secs()), "{:?}", before.elapsed());
    for node in 0..2 {
        nodes.stop(node);
    }
    let error = client.acquire_within("free", Duration::from_secs(1)).await.unwrap_err();
    assert!(!error.is_taken(), "{error}");
}

/// The time limit is shorter than the node timeout, so the first attempt is still undecided.
#[tokio::test(start_paused = true)]
async fn silent_nodes_are_no_contention() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    (0..3).for_each(|node| nodes.freeze(node));
    let error = client.acquire_within("k", ms(200)).await.unwrap_err();
    assert!(!error.is_taken() && error.to_string().contains("too few nodes"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn new_servers_grant_the_first_lock_at_once_if_they_are_declared_as_fresh() {
    let options = |seed| Options { seed, uptime: Duration::ZERO, ..Options::default() };
    let nodes = Nodes::with_options((0..3).map(options));
    for (fresh, expected) in [(true, 0..1), (false, 29..32)] {
        let client = Client::builder().nodes(&nodes).fresh_servers(fresh).connect().await.unwrap();
        let before = Instant::now();
        let guard = client.acquire("k").await.unwrap();
        let waited = before.elapsed().as_secs();
        assert!(expected.contains(&waited), "{fresh}: {waited}");
        guard.release().await.unwrap();
    }
}
