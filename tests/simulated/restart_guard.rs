//! The restart guard: the client ignores a server that has just started, and reports when it will
//! count.

use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, Product, User, Version};
use leasehold::{Client, Event, Events, Loss, Risk};
use tokio::time::{Instant, sleep, timeout};

use crate::{RECONNECT_TIME, at_once, flush, get, ms, settle, take};

fn newly_started(count: u64) -> Nodes {
    let options = |seed| Options { seed, uptime: Duration::ZERO, ..Options::default() };
    Nodes::with_options((0..count).map(options))
}

#[tokio::test(start_paused = true)]
async fn by_default_a_single_node_is_guarded_and_the_guard_can_be_turned_off() {
    let one = newly_started(1);
    let client = Client::connect(&one).await.unwrap();
    let began = Instant::now();
    assert!(client.try_acquire("k").await.unwrap().is_held());
    assert!((ms(10_000)..ms(12_000)).contains(&began.elapsed()), "{:?}", began.elapsed());
    let three = newly_started(3);
    let client = Client::builder().nodes(&three).restart_guard(false).connect().await.unwrap();
    assert!(at_once(client.try_acquire("k")).await.unwrap().is_held());
    let guarded = Client::builder().nodes(&one).restart_guard(true).connect().await.unwrap();
    assert!(guarded.acquire_within("l", ms(15_000)).await.is_err());
}

/// The failure that the guard prevents: A holds the lock at two of three nodes, one of them
/// restarts empty, and B, with a shorter TTL, finds two nodes without the key.
#[tokio::test(start_paused = true)]
async fn a_restarted_node_does_not_grant_a_second_lease() {
    let nodes = Nodes::start(3);
    let max_ttl = ms(2_500);
    let builder = || Client::builder().nodes(&nodes).max_ttl(max_ttl);
    let first = builder().ttl(max_ttl).connect().await.unwrap();
    let second = builder().ttl(ms(500)).connect().await.unwrap();
    // Acquire the lock at two nodes only: another value occupies the key at the third one.
    take(&nodes, 2, "k");
    let held = first.lock("k").no_renewal().try_acquire().await.unwrap();
    nodes.command(2, &["DEL", "k"]);
    assert_eq!(get(&nodes, 2, "k"), None);

    let mut events = second.events();
    nodes.restart(1, false);
    let restarted = Instant::now();
    let down = at_once(events.next()).await.unwrap();
    assert!(matches!(down, Event::NodeDown { .. }), "{down:?}");
    let up = events.next().await.unwrap();
    let Event::NodeUp { new_process: true, counts_in: Some(wait), .. } = up else {
        panic!("{up:?}")
    };
    assert!(wait <= max_ttl, "{wait:?}");
    // Two nodes do not have the key and would grant the lock, but one of them is guarded.
    let error = second.try_acquire("k").await.unwrap_err().to_string();
    assert!(held.is_held());
    assert!(error.contains("; 1 of 3 nodes may have restarted "), "{error}");

    let late = second.acquire("k").await.unwrap();
    assert!(!held.is_held() && late.is_held());
    assert!(restarted.elapsed() < max_ttl + ms(250), "{:?}", restarted.elapsed());

    // Without the guard, the restarted node grants the lock and there are two holders until the
    // first is connected to it again.
    let unguarded = || Client::builder().nodes(&nodes).restart_guard(false);
    let host = nodes.host(1, 0);
    let endpoints = (0..3).map(|node| host.endpoint(&format!("redis://node-{node}")).unwrap());
    let first = Client::builder().nodes(endpoints).restart_guard(false).connect().await.unwrap();
    let second = unguarded().ttl(ms(500)).connect().await.unwrap();
    take(&nodes, 2, "c");
    let held = first.lock("c").no_renewal().acquire().await.unwrap();
    nodes.command(2, &["DEL", "c"]);
    host.separate(1);
    nodes.restart(1, false);
    let both = second.acquire("c").await.unwrap();
    assert!(held.is_held() && both.is_held(), "without the guard there must be two holders");
}

#[tokio::test(start_paused = true)]
async fn a_server_that_is_reached_late_is_fresh_only_if_it_ran_when_the_client_connected() {
    for restarts in [false, true] {
        let nodes = newly_started(3);
        sleep(ms(2_000)).await;
        let host = nodes.host(7, 0);
        host.separate(0);
        let client = Client::builder().nodes(&host).fresh_servers(true).connect().await.unwrap();
        let mut events = client.events();
        sleep(ms(100)).await;
        if restarts {
            nodes.restart(0, false);
        }
        host.rejoin(0);
        assert_eq!(next_wait(&mut events).await.is_some(), restarts);
    }
}

/// As when a program and its servers are started together.
#[tokio::test(start_paused = true)]
async fn a_server_that_starts_while_the_client_connects_is_fresh() {
    let nodes = newly_started(1);
    nodes.stop(0);
    let builder = Client::builder().nodes(&nodes).restart_guard(true).fresh_servers(true);
    let client = tokio::spawn(builder.connect());
    sleep(ms(1_000)).await;
    nodes.restart(0, false);
    assert!(client.await.unwrap().unwrap().try_acquire("k").await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_pause_during_a_handshake_is_no_clock_step() {
    let nodes = Nodes::start(3);
    nodes.set_delay(|_| ms(10));
    let host = nodes.host(7, 0);
    let client = Client::connect(&host).await.unwrap();
    let held = client.acquire("k").await.unwrap();
    settle().await;
    let mut events = client.events();
    let reset = || (0..3).for_each(|node| nodes.reset_connections(node));
    reset();
    // The handshake is sent after 20 ms, and its replies arrive after 40 ms.
    sleep(ms(25)).await;
    host.pause();
    sleep(ms(4_000)).await;
    host.resume();
    sleep(ms(1_000)).await;
    reset();
    sleep(ms(20_000)).await;
    assert_eq!(held.ensure_held(), Ok(()));
    while let Ok(event) = timeout(ms(1), events.next()).await {
        assert!(!matches!(event.unwrap(), Event::LocksAtRisk { .. }));
    }
}

/// Waits for the next connection to a node. Returns how long the node is ignored.
async fn next_wait(events: &mut Events) -> Option<Duration> {
    loop {
        if let Event::NodeUp { counts_in, .. } = events.next().await.unwrap() {
            return counts_in;
        }
    }
}

/// Redis computes its uptime from the wall clock. If that is set after the start, for instance on a
/// machine without a battery, a new process claims to be old.
#[tokio::test(start_paused = true)]
async fn a_clock_step_does_not_end_the_wait() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let mut events = client.events();
    let step = || nodes.server(1, |server, _| server.clock().step(3_600_000_000));
    nodes.restart(1, false);
    step();
    assert_eq!(next_wait(&mut events).await, Some(ms(30_000)));
    sleep(ms(10_000)).await;
    nodes.reset_connections(1);
    assert_eq!(next_wait(&mut events).await, Some(ms(20_000)));
}

/// Connects to a node again. Returns how long it is ignored, and why it may have lost locks.
async fn next_risk(nodes: &Nodes, node: usize, events: &mut Events) -> (Option<Duration>, Risk) {
    nodes.reset_connections(node);
    let wait = next_wait(events).await;
    let risk = at_once(events.next()).await.unwrap();
    let Event::LocksAtRisk { risk, .. } = risk else { panic!("{risk:?}") };
    (wait, risk)
}

/// What a server reports that evicts locks.
const EVICTING: &str = "maxmemory:1000\r\nmaxmemory_policy:allkeys-lru\r\n";

/// What a server reports that has the data of another one.
const OTHER_DATA: &str = "role:master\r\nmaster_replid:1\r\nmaster_replid2:2\r\n";

/// Sets what the server of a node replies to `INFO`, or to `INFO` with a section.
fn report(nodes: &Nodes, node: usize, request: &[&str], lines: &str) {
    let reply = format!("${}\r\n{lines}\r\n", lines.len());
    nodes.server(node, |server, _| server.answer(request, Some(&reply)));
}

/// A server that may have lost locks without a restart is ignored as if it had restarted.
#[tokio::test(start_paused = true)]
async fn other_signs_of_lost_data_are_reported() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let mut events = client.events();
    let step = |node, seconds: i64| {
        nodes.server(node, |server, _| server.clock().step(seconds * 1_000_000));
    };
    step(0, 60);
    let ahead = next_risk(&nodes, 0, &mut events).await;
    assert_eq!(ahead, (Some(ms(30_000)), Risk::ClockStep { seconds: 60 }));
    step(1, -60);
    let back = next_risk(&nodes, 1, &mut events).await;
    assert_eq!(back, (None, Risk::ClockStep { seconds: -60 }));

    report(&nodes, 2, &["INFO", "replication"], OTHER_DATA);
    let other = next_risk(&nodes, 2, &mut events).await;
    assert_eq!(other, (Some(ms(30_000)), Risk::OtherData));
    assert!(
        client.acquire_within("k", ms(100)).await.unwrap_err().to_string().contains("2 of 3 nodes")
    );

    report(&nodes, 1, &["INFO", "memory"], EVICTING);
    let (wait, risk) = next_risk(&nodes, 1, &mut events).await;
    assert_eq!((wait, risk), (None, Risk::Eviction { policy: "allkeys-lru".to_owned() }));
}

/// A connection lasts for weeks, so what the server reported at its start may be outdated.
#[tokio::test(start_paused = true)]
async fn a_server_that_has_lost_the_key_of_a_lease_is_asked_why() {
    for (reported, cause) in [
        (Some(EVICTING), Risk::Eviction { policy: "allkeys-lru".to_owned() }),
        (Some(OTHER_DATA), Risk::OtherData),
        (None, Risk::ClockStep { seconds: 60 }),
    ] {
        let nodes = Nodes::start(1);
        let client = Client::connect(&nodes).await.unwrap();
        let held = client.acquire("k").await.unwrap();
        let mut events = client.events();
        match reported {
            Some(lines) => report(&nodes, 0, &["INFO"], lines),
            None => nodes.server(0, |server, _| server.clock().step(60_000_000)),
        }
        nodes.command(0, &["DEL", "k"]);
        held.extend().await.unwrap_err();
        let lost = at_once(events.next()).await.unwrap();
        assert!(matches!(lost, Event::Lost { loss: Loss::Gone, .. }), "{lost:?}");
        let why = at_once(events.next()).await.unwrap();
        assert!(matches!(&why, Event::LocksAtRisk { risk, .. } if *risk == cause), "{why:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_is_asked_at_most_once_a_minute_why_it_has_lost_keys() {
    let nodes = Nodes::start(3);
    // The restart guard has its own questions.
    let client = Client::builder().nodes(&nodes).restart_guard(false).connect().await.unwrap();
    let count = || nodes.server(0, |server, _| server.calls("info"));
    let at_connect = count();
    // The first node never had the key of this lease, so it has not lost it.
    take(&nodes, 0, "k");
    let held = client.acquire("k").await.unwrap();
    held.extend().await.unwrap();
    nodes.command(0, &["DEL", "k"]);
    held.extend().await.unwrap();
    let _ = held.release().await.unwrap();
    settle().await;
    assert_eq!(count(), at_connect);
    for (wait, questions) in [(0, 1), (59_000, 1), (1_000, 2)] {
        sleep(ms(wait)).await;
        let held = client.acquire("k").await.unwrap();
        flush(&nodes);
        held.extend().await.unwrap_err();
        settle().await;
        assert_eq!(count(), at_connect + questions, "after {wait} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_does_not_permit_info_is_not_asked() {
    let user = User::new("default", "on nopass ~* &* +@all -info").unwrap();
    let nodes = Nodes::with_options([Options { users: vec![user], ..Options::default() }]);
    let client = Client::connect(&nodes).await.unwrap();
    let held = client.acquire("k").await.unwrap();
    let mut events = client.events();
    // The client would report this reply.
    report(&nodes, 0, &["INFO"], EVICTING);
    nodes.command(0, &["DEL", "k"]);
    held.extend().await.unwrap_err();
    assert!(matches!(at_once(events.next()).await, Some(Event::Lost { .. })));
    assert!(timeout(ms(1_000), events.next()).await.is_err());
}

/// A replica may accept writes, but it forgets them.
#[tokio::test(start_paused = true)]
async fn a_replica_is_not_used() {
    let nodes = Nodes::start(3);
    report(&nodes, 1, &["INFO", "replication"], "role:slave\r\n");
    let client = Client::connect(&nodes).await.unwrap();
    drop(client.acquire("k").await.unwrap());
    assert_eq!(nodes.server(1, |server, _| server.calls("set")), 0);
    report(&nodes, 2, &["INFO", "replication"], "role:slave\r\n");
    let error = Client::connect(&nodes).await.unwrap_err().to_string();
    assert!(error.contains("is a replica") && error.contains("address of the primary"), "{error}");
}

/// A holds the lock at two of three nodes, and one of them fails over to a replica that has been
/// running for a day, but did not receive the key.
#[tokio::test(start_paused = true)]
async fn after_a_failover_no_second_lease_is_granted() {
    let nodes = Nodes::start(3);
    let (first, second) =
        (Client::connect(&nodes).await.unwrap(), Client::connect(&nodes).await.unwrap());
    take(&nodes, 2, "k");
    let held = first.lock("k").no_renewal().try_acquire().await.unwrap();
    nodes.command(2, &["DEL", "k"]);
    nodes.fail_over(1, Options { seed: 7, ..Options::default() }, false);
    // The old primary refuses this command, so the client connects to the new one.
    drop(second.acquire("other").await.unwrap());
    sleep(RECONNECT_TIME).await;
    let error = second.try_acquire("k").await.unwrap_err().to_string();
    assert!(held.is_held());
    assert!(error.contains("; 1 of 3 nodes may have restarted "), "{error}");
    let late = second.acquire("k").await.unwrap();
    assert!(!held.is_held() && late.is_held());
}

/// A new connection to the same server process is not a restart.
#[tokio::test(start_paused = true)]
async fn a_server_is_not_guarded_again_after_a_reconnection() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let mut events = client.events();
    sleep(ms(1_000)).await;
    (0..3).for_each(|node| nodes.reset_connections(node));
    let mut up = 0;
    while up < 3 {
        if let Event::NodeUp { new_process, counts_in, .. } = at_once(events.next()).await.unwrap()
        {
            assert_eq!((new_process, counts_in), (false, None));
            up += 1;
        }
    }
}

/// Without `INFO`, the client recognizes a server process by a script. Redis 6 stores scripts with the
/// data, so a restarted server that has lost its latest keys still has the script.
#[tokio::test(start_paused = true)]
async fn without_info_a_restarted_server_is_guarded_in_every_version() {
    let old = Version::new(Product::Redis, 6, 2, 14);
    for (version, restarts, counts) in [
        (Version::REDIS_7_0, false, true),
        (Version::VALKEY_8_0, false, true),
        (Version::REDIS_7_0, true, false),
        (old, true, false),
        // Every new connection may lead to another process.
        (old, false, false),
    ] {
        let user = User::new("default", "on nopass ~* &* +@all -@dangerous").unwrap();
        let nodes =
            Nodes::with_options([Options { version, users: vec![user], ..Options::default() }]);
        let builder = Client::builder().nodes(&nodes).restart_guard(true).fresh_servers(true);
        let client = builder.connect().await.unwrap();
        assert!(client.try_acquire("k").await.unwrap().is_held());
        settle().await;
        if restarts {
            nodes.restart(0, true)
        } else {
            nodes.reset_connections(0)
        }
        sleep(RECONNECT_TIME).await;
        let acquired = client.acquire_within("k", ms(100)).await;
        assert_eq!(acquired.is_ok(), counts, "{version}, restarts: {restarts}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_ttl_above_max_ttl_is_rejected() {
    let builder = Client::builder().nodes(&Nodes::start(3)).ttl(Duration::from_secs(60));
    let text = builder.connect().await.unwrap_err().to_string();
    assert!(text.contains("60s") && text.contains("30s") && text.contains("max_ttl"), "{text}");
}
