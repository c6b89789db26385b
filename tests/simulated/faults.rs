//! Nodes that stop, restart or do not answer, and connections that fail.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use leasehold::Retry;
use leasehold::testing::server::{Options, User};
use leasehold::testing::{Message, Nodes};
use leasehold::{Client, Event, Loss};
use tokio::time::{Instant, sleep, timeout};

use crate::{RECONNECT_TIME, at_once, get, ms, settle, take};

// ---- nodes that are stopped ---------------------------------------------------------------------

#[tokio::test(start_paused = true)]
async fn a_stopped_minority_delays_no_acquisition_or_release_and_ends_no_lease() {
    for (count, stopped) in [(3, 1), (5, 2)] {
        let nodes = Nodes::start(count);
        let client = Client::connect(&nodes).await.unwrap();
        (0..stopped).for_each(|node| nodes.freeze(node));
        let guard = at_once(client.acquire("k")).await.unwrap();
        sleep(ms(20_000)).await;
        assert!(guard.is_held());

        let mut events = client.events();
        assert!(at_once(guard.release()).await.unwrap().unsettled.is_empty());
        let key = || String::from("k");
        assert_eq!(at_once(events.next()).await, Some(Event::Released { key: key() }));
        // The default time limit is two seconds.
        sleep(ms(2_001)).await;
        let unsettled = Event::Unsettled { key: key(), nodes: client.nodes()[..stopped].to_vec() };
        assert_eq!(at_once(events.next()).await, Some(unsettled));
        (0..stopped).for_each(|node| nodes.reconnect(node));
        sleep(RECONNECT_TIME).await;
        assert_eq!(nodes.holding("k"), 0);
    }
}

/// Until the time limit, a majority may still acknowledge the release.
#[tokio::test(start_paused = true)]
async fn a_release_waits_for_a_majority_until_its_time_limit() {
    let nodes = Nodes::start(3);
    let client = Client::builder().nodes(&nodes).release_within(ms(300)).connect().await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    (0..2).for_each(|node| nodes.freeze(node));
    let started = Instant::now();
    assert_eq!(guard.release().await.unwrap().unsettled, client.nodes()[..2]);
    assert_eq!(started.elapsed(), ms(300));
}

#[tokio::test(start_paused = true)]
async fn a_failed_acquisition_leaves_no_key_at_a_stopped_node() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    take(&nodes, 1, "k");
    take(&nodes, 2, "k");
    nodes.freeze(0);
    assert!(client.try_acquire("k").await.is_err());
    assert!(timeout(ms(20), client.acquire("k")).await.is_err());
    nodes.reconnect(0);
    for _ in 0..50 {
        settle().await;
        assert_eq!(get(&nodes, 0, "k"), None);
    }
}

#[tokio::test(start_paused = true)]
async fn connecting_does_not_wait_for_a_stopped_minority() {
    let nodes = Nodes::start(3);
    nodes.freeze(2);
    let started = Instant::now();
    let client = Client::connect(&nodes).await.unwrap();
    assert_eq!(started.elapsed(), ms(250));
    assert!(at_once(client.try_acquire("k")).await.unwrap().is_held());
    nodes.reconnect(2);
    settle().await;
    // The client uses the third node once that answers.
    let _guard = client.acquire("k").await.unwrap();
    settle().await;
    assert_eq!(nodes.holding("k"), 3);
}

/// A stopped server delays the end of the shutdown. Meanwhile the key is already released at the
/// other servers, so another client can acquire the lock.
#[tokio::test(start_paused = true)]
async fn a_guard_is_not_held_once_its_client_starts_to_shut_down() {
    let nodes = Nodes::start(3);
    let builder = || Client::builder().nodes(&nodes).release_within(ms(5_000));
    let (first, second) = (builder().connect().await.unwrap(), builder().connect().await.unwrap());
    let guard = first.acquire("k").await.unwrap();
    assert!(guard.is_held());
    nodes.freeze(2);
    let shutdown = tokio::spawn(first.shutdown());
    settle().await;

    let next = at_once(second.acquire("k")).await.unwrap();
    assert!(next.is_held() && !shutdown.is_finished());
    assert!(!guard.is_held(), "two guards are held");
    assert!(guard.remaining().is_zero() && guard.valid_until() <= Instant::now().into_std());
    assert_eq!(at_once(guard.lost()).await, Loss::Closed);

    assert!(at_once(guard.release()).await.unwrap().unsettled.is_empty());
    assert!(!shutdown.is_finished());
    nodes.reconnect(2);
    assert!(at_once(shutdown).await.unwrap().unwrap().unsettled.is_empty());
    assert!(next.is_held());
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_does_not_wait_forever_for_a_stopped_node() {
    let nodes = Nodes::start(3);
    let client = Client::builder().nodes(&nodes).release_within(ms(300)).connect().await.unwrap();
    let _guard = client.acquire("k").await.unwrap();
    nodes.freeze(1);
    let names = client.nodes().to_vec();
    let started = Instant::now();
    assert_eq!(client.shutdown().await.unwrap().unsettled, names[1..2]);
    assert_eq!(started.elapsed(), ms(300));
    // The release was sent before the client ended. The node runs it when it resumes.
    nodes.reconnect(1);
    for _ in 0..50 {
        settle().await;
        assert_eq!(nodes.holding("k"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_minority_is_used_again() {
    let nodes = Nodes::start(3);
    let client = Client::builder().nodes(&nodes).restart_guard(false).connect().await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    nodes.restart(0, false);
    sleep(ms(15_000)).await;
    assert!(guard.is_held());
    assert_eq!(nodes.holding("k"), 3);
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    nodes.stop(1);
    let guard = client.acquire("k").await.unwrap();
    assert!(get(&nodes, 0, "k").is_some());
    assert!(guard.release().await.unwrap().unsettled.is_empty());
}

// ---- connections that fail ----------------------------------------------------------------------

#[tokio::test(start_paused = true)]
async fn killed_connections_are_replaced_and_the_lease_is_still_renewed() {
    let nodes = Nodes::start(3);
    let client = Client::builder().nodes(&nodes).ttl(ms(2_000)).connect().await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    for _ in 0..50 {
        (0..3).for_each(|node| nodes.reset_connections(node));
        sleep(ms(500)).await;
        assert!(guard.is_held());
        assert_eq!(nodes.holding("k"), 3);
    }
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    assert_eq!(nodes.holding("k"), 0);
}

/// While a node was down, many locks were released.
#[tokio::test(start_paused = true)]
async fn all_missed_releases_are_sent_at_once() {
    let nodes = Nodes::start(3);
    nodes.set_delay(|_| ms(5));
    let client = Client::builder().nodes(&nodes).restart_guard(false).connect().await.unwrap();
    let mut guards = Vec::new();
    for at in 0..400 {
        guards.push(client.acquire(&format!("k{at}")).await.unwrap());
    }
    settle().await;
    nodes.stop(0);
    drop(guards);
    sleep(ms(100)).await;
    let mut events = client.events();
    nodes.restart(0, true);
    while !matches!(events.next().await, Some(Event::NodeUp { .. })) {}
    assert_eq!(nodes.command(0, &["DBSIZE"]), b":400\r\n");
    sleep(ms(6)).await;
    assert_eq!(nodes.command(0, &["DBSIZE"]), b":0\r\n");
}

/// A connection on which nothing arrives is replaced. What arrives later has no effect, because the
/// client has killed the connection.
#[tokio::test(start_paused = true)]
async fn a_silent_connection_is_replaced() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    client.acquire("k").await.unwrap().release().await.unwrap();
    nodes.delay_requests(0, ms(5_000));
    let guard = timeout(ms(1_000), client.acquire("k")).await.unwrap().unwrap();
    let token = get(&nodes, 0, "k");
    sleep(ms(5_000)).await;
    assert!(guard.is_held());
    assert_eq!(get(&nodes, 0, "k"), token);
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    assert!(client.shutdown().await.unwrap().unsettled.is_empty());
    assert_eq!(nodes.holding("k"), 0);
}

/// Without `CLIENT ID`, the old connection cannot be killed, so the client waits longer for it.
#[tokio::test(start_paused = true)]
async fn a_silent_connection_that_cannot_be_killed_is_replaced_too() {
    let user = User::new("default", "on nopass ~* &* +@all -client|id").unwrap();
    let nodes = Nodes::with_options([Options { users: vec![user], ..Options::default() }]);
    let client = Client::connect(&nodes).await.unwrap();
    nodes.silence_connections(0);
    let started = Instant::now();
    let guard = client.acquire_within("k", ms(15_000)).await.unwrap();
    assert!(guard.is_held());
    assert!(started.elapsed() >= ms(2_500), "{:?}", started.elapsed());
}

/// One node of three does not matter, until a second one fails.
#[tokio::test(start_paused = true)]
async fn a_node_that_refuses_the_client_after_a_restart_is_reported_once() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let mut events = client.events();
    nodes.fail_over(2, Options { password: Some("new".to_owned()), ..Options::default() }, false);
    nodes.reset_connections(2);
    let mut errors = Vec::new();
    while let Ok(event) = timeout(ms(60_000), events.next()).await {
        let Some(Event::NodeDown { node, error }) = event else { panic!("{event:?}") };
        assert_eq!(node, client.nodes()[2]);
        errors.push(error);
    }
    assert_eq!(errors.len(), 2, "{errors:?}");
    assert!(errors[1].contains("NOAUTH"), "{errors:?}");
}

/// The name of a lock may be that of something else.
#[tokio::test(start_paused = true)]
async fn a_large_value_under_the_name_of_a_lock_disturbs_nothing() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    nodes.command(0, &["SET", "k", &"x".repeat(2 << 20)]);
    let mut events = client.events();
    assert!(client.try_acquire("k").await.unwrap_err().is_taken());
    while let Ok(Some(event)) = timeout(ms(1_000), events.next()).await {
        assert!(matches!(event, Event::Denied { .. }), "{event:?}");
    }
}

// ---- all faults together ------------------------------------------------------------------------

/// How long faults are injected.
const FAULT_DURATION: Duration = Duration::from_secs(60);

/// An xorshift random number generator.
struct Rng(u64);

impl Rng {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }
}

/// Injects one fault after the other, at one node at a time. All faults have ended when it returns.
async fn inject(nodes: &Nodes, seed: u64) {
    let mut rng = Rng(seed);
    let started = Instant::now();
    while started.elapsed() < FAULT_DURATION {
        let node = rng.below(nodes.len() as u64) as usize;
        match rng.below(4) {
            0 => nodes.reset_connections(node),
            1 => {
                nodes.freeze(node);
                sleep(ms(rng.below(60))).await;
                nodes.reconnect(node);
            }
            2 => {
                // Requests arrive when the client already uses the next connection.
                nodes.delay_requests(node, ms(30 + rng.below(60)));
                sleep(ms(rng.below(30))).await;
                nodes.reset_connections(node);
            }
            _ => drop(nodes.command(node, &["SCRIPT", "FLUSH"])),
        }
        sleep(ms(rng.below(40))).await;
    }
}

/// Acquires and releases the lock until `stop` is set, and cancels some acquisitions. Returns the
/// number of successful acquisitions.
async fn contend(
    client: Client,
    seed: u64,
    stop: Arc<AtomicBool>,
    holders: Arc<AtomicUsize>,
) -> u32 {
    let mut rng = Rng(seed);
    let mut acquisitions = 0;
    while !stop.load(Ordering::SeqCst) {
        let cancel_after = ms(rng.below(200));
        let Ok(acquired) = timeout(cancel_after, client.acquire("k")).await else { continue };
        let guard = acquired.unwrap();
        assert_eq!(holders.fetch_add(1, Ordering::SeqCst), 0, "two clients hold the lock");
        sleep(ms(rng.below(3))).await;
        assert!(guard.is_held());
        holders.fetch_sub(1, Ordering::SeqCst);
        acquisitions += 1;
        if rng.below(2) == 0 {
            drop(guard);
        } else {
            let _ = guard.release().await.unwrap();
        }
    }
    acquisitions
}

/// Clients whose connections fail at the same moment connect again at different ones.
#[tokio::test(start_paused = true)]
async fn clients_do_not_reconnect_all_at_once() {
    let nodes = Nodes::start(1);
    let mut clients = Vec::new();
    for _ in 0..20 {
        clients.push(Client::connect(&nodes).await.unwrap());
    }
    nodes.stop(0);
    sleep(ms(10_000)).await;
    nodes.restart(0, false);
    let before = nodes.calls("client|id");
    sleep(ms(500)).await;
    let early = nodes.calls("client|id") - before;
    assert!((5..=15).contains(&early), "{early}");
}

/// Clients compete for a lock while connections are cut and nodes are stopped again and again: only
/// one client holds the lock at a time, and no key is left behind.
async fn contend_under_faults(repair: bool, seed: u64) {
    let nodes = Nodes::start(3);
    nodes.set_delay(|Message { host, node, .. }| ms((host + node as u64) % 3));
    let stop = Arc::new(AtomicBool::new(false));
    let holders = Arc::new(AtomicUsize::new(0));
    let (mut clients, mut tasks) = (Vec::new(), Vec::new());
    for contender in 1..=3 {
        let client = Client::builder()
            .nodes(&nodes)
            .ttl(Duration::from_secs(600))
            .restart_guard(false)
            .repair(repair)
            .renew_every(ms(2))
            .node_timeout(ms(30))
            .release_within(ms(5_000))
            .retry(Retry { attempts: None, delay_min: ms(1), delay_max: ms(10) })
            .connect()
            .await
            .unwrap();
        let (stop, holders) = (Arc::clone(&stop), Arc::clone(&holders));
        tasks.push(tokio::spawn(contend(client.clone(), seed + contender, stop, holders)));
        clients.push(client);
    }
    inject(&nodes, seed).await;
    stop.store(true, Ordering::SeqCst);
    let mut acquisitions = 0;
    for task in tasks {
        acquisitions += task.await.unwrap();
    }
    assert!(acquisitions > 150, "{acquisitions}");
    // The TTL is ten minutes, so a key can only disappear by a release.
    for client in clients {
        assert!(client.shutdown().await.unwrap().unsettled.is_empty());
    }
    assert_eq!(nodes.holding("k"), 0);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn under_faults_the_lock_excludes_and_leaves_no_keys() {
    contend_under_faults(false, 1).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn under_faults_the_lock_with_repair_excludes_and_leaves_no_keys() {
    contend_under_faults(true, 2).await;
}
