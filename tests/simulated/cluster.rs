//! Clusters: each lock is stored by the shard that owns its key.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use leasehold::testing::server::{Options, Server, User, Version};
use leasehold::testing::{Direction, Host, Nodes};
use leasehold::{AcquireError, Builder, Client, Event, Guard};
use tokio::time::{Instant, sleep, timeout};

use crate::{get, ms, settle, take};

pub(crate) const URL: &str = "redis+cluster://node-0,node-1";
/// Keys in the slots 12182, 5061 and 866.
const KEYS: [&str; 3] = ["foo", "bar", "hello"];

/// The first and last slot of each shard, and the node that is its primary.
const SHARDS: [(usize, usize, usize); 3] = [(0, 4_999, 0), (5_000, 9_999, 1), (10_000, 16_383, 2)];

/// Lets every node announce these shards: their first and last slot, and the node that owns them.
fn announce(nodes: &Nodes, shards: &[(usize, usize, usize)]) {
    (0..nodes.len()).for_each(|node| announce_at(nodes, node, "node-", shards));
}

/// Lets one node announce these shards. The names of the nodes are `prefix` and their number.
fn announce_at(nodes: &Nodes, node: usize, prefix: &str, shards: &[(usize, usize, usize)]) {
    let shard = |&(first, last, primary): &(_, _, _)| (first, last, format!("{prefix}{primary}"));
    nodes.server(node, |server, _| server.announce_shards(shards.iter().map(shard)));
}

/// Lets a node answer every command on a key with an error.
fn refuse(nodes: &Nodes, node: usize, key: &str, error: &str) {
    answer(nodes, node, key, Some(&format!("-{error}\r\n")));
}

/// Without a reply, ends [`refuse`].
fn answer(nodes: &Nodes, node: usize, key: &str, reply: Option<&str>) {
    nodes.server(node, |server, _| {
        // An extend is a `SET`, too.
        server.answer(&["SET", key], reply);
        server.answer(&["DELIFEQ", key], reply);
    });
}

/// Three shards, whose primaries are the nodes 0 to 2, and a spare node.
fn cluster() -> Nodes {
    let options = |seed| Options { seed, version: Version::VALKEY_9_1, ..Options::default() };
    let nodes = Nodes::with_options((0..4).map(options));
    announce(&nodes, &SHARDS);
    nodes
}

fn builder(nodes: &Nodes) -> Builder {
    Client::builder().node(nodes.host(7, 0).endpoint(URL).unwrap())
}

#[tokio::test(start_paused = true)]
async fn the_shard_of_a_key_locks_it() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    assert_eq!(client.nodes(), ["redis+cluster://node-0:6379,node-1:6379"]);
    let mut events = client.events();
    let mut guards = Vec::new();
    for (key, node) in KEYS.into_iter().zip([2, 1, 0]) {
        guards.push(client.acquire(key).await.unwrap());
        assert!(get(&nodes, node, key).is_some());
        assert_eq!(nodes.holding(key), 1);
    }
    sleep(ms(60_000)).await;
    assert!(guards.iter().all(|guard| guard.is_held()));
    drop(guards);
    let released = client.shutdown().await.unwrap();
    assert!(released.unsettled.is_empty());
    assert_eq!(KEYS.map(|key| nodes.holding(key)), [0; 3]);
    let mut released = 0;
    while let Some(event) = events.next().await {
        released += usize::from(matches!(event, Event::Released { .. }));
    }
    assert_eq!(released, 3);
}

#[tokio::test(start_paused = true)]
async fn a_lock_survives_a_failover_of_its_shard() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    let guard = client.acquire("bar").await.unwrap();
    let other = client.acquire("foo").await.unwrap();
    let token = get(&nodes, 1, "bar").unwrap();
    nodes.command(3, &["SET", "bar", &token, "PX", "10000"]);
    // The old primary is a replica now.
    refuse(&nodes, 1, "bar", "MOVED 5061 node-3:6379");
    announce(&nodes, &[(0, 4_999, 0), (5_000, 9_999, 3), (10_000, 16_383, 2)]);
    sleep(ms(60_000)).await;
    assert!(guard.is_held() && other.is_held());
    guard.release().await.unwrap();
    assert_eq!(get(&nodes, 3, "bar"), None);
}

/// Services must be able to restart during an outage.
#[tokio::test(start_paused = true)]
async fn a_client_connects_while_one_shard_is_down() {
    for down in 0..3 {
        let nodes = cluster();
        nodes.stop(down);
        let client = builder(&nodes).connect().await.unwrap();
        for (key, node) in KEYS.into_iter().zip([2, 1, 0]) {
            assert_eq!(client.try_acquire(key).await.is_ok(), node != down, "{key}");
        }
        nodes.restart(down, true);
        sleep(ms(2_000)).await;
        for key in KEYS {
            assert!(client.try_acquire(key).await.is_ok(), "{key}");
        }
    }
}

/// A shard that is down does not disturb the others.
#[tokio::test(start_paused = true)]
async fn the_other_shards_go_on_while_one_is_down() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    let guard = client.acquire("foo").await.unwrap();
    nodes.stop(1);
    sleep(ms(60_000)).await;
    assert!(guard.is_held());
    assert!(client.try_acquire("hello").await.is_ok());
    let error = client.try_acquire("bar").await.unwrap_err();
    assert!(matches!(error, AcquireError::Unavailable { .. }), "{error}");
    assert!(error.to_string().contains("node-1:6379"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_cluster_without_a_majority_is_asked_again() {
    let nodes = cluster();
    let client = builder(&nodes).restart_guard(false).connect().await.unwrap();
    refuse(&nodes, 2, "foo", "CLUSTERDOWN The cluster is down");
    assert!(client.try_acquire("foo").await.is_err());
    announce(&nodes, &[(0, 4_999, 0), (5_000, 9_999, 1), (10_000, 16_383, 3)]);
    let _guard = client.acquire_within("foo", ms(2_000)).await.unwrap();
    assert!(get(&nodes, 3, "foo").is_some());
}

/// Moves the slot of `foo` with its key from node 2 to another node.
fn move_foo(nodes: &Nodes, new_owner: usize) {
    let token = get(nodes, 2, "foo").unwrap();
    nodes.command(new_owner, &["SET", "foo", &token, "PX", "9000"]);
    move_slot(nodes, new_owner);
}

/// Moves the slot of `foo` from node 2 to another node.
fn move_slot(nodes: &Nodes, new_owner: usize) {
    refuse(nodes, 2, "foo", &format!("MOVED 12182 node-{new_owner}:6379"));
    let others = [(0, 4_999, 0), (5_000, 9_999, 1), (10_000, 12_181, 2), (12_183, 16_383, 2)];
    announce(nodes, &[others.as_slice(), &[(12_182, 12_182, new_owner)]].concat());
}

/// Locks and requests go on at the new shard, whether it was known before or not.
#[tokio::test(start_paused = true)]
async fn a_lock_moves_to_another_shard_with_its_slot() {
    for new_owner in [1, 3] {
        let nodes = cluster();
        let connect = |seed| {
            let endpoint = nodes.host(seed, 0).endpoint(URL).unwrap();
            Client::builder().node(endpoint).connect()
        };
        let (client, other) = (connect(1).await.unwrap(), connect(2).await.unwrap());
        let guard = client.acquire("foo").await.unwrap();
        let waiter = tokio::spawn(async move { other.acquire("foo").await });
        sleep(ms(1_000)).await;
        move_foo(&nodes, new_owner);
        sleep(ms(60_000)).await;
        assert!(guard.is_held() && !waiter.is_finished());
        let error = client.acquire_within("foo", ms(500)).await.unwrap_err();
        assert!(matches!(error, AcquireError::TimedOut { .. }), "{error}");
        guard.release().await.unwrap();
        let next = waiter.await.unwrap().unwrap();
        assert!(next.is_held() && get(&nodes, new_owner, "foo").is_some());
        let error = client.acquire_within("foo", ms(500)).await.unwrap_err();
        assert!(error.is_taken(), "{error}");
        assert!(client.shutdown().await.unwrap().unsettled.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_follows_a_slot_that_has_moved() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    let guard = client.acquire("foo").await.unwrap();
    move_foo(&nodes, 3);
    let started = Instant::now();
    let released = guard.release().await.unwrap();
    assert!(released.unsettled.is_empty() && started.elapsed() < ms(1_000));
    assert_eq!(get(&nodes, 3, "foo"), None);
}

#[tokio::test(start_paused = true)]
async fn a_shard_without_slots_is_left_alone() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    let mut events = client.events();
    let connections = || nodes.server(2, |server, _| server.calls("ping"));
    let before = connections();
    refuse(&nodes, 2, "foo", "MOVED 12182 node-1:6379");
    announce(&nodes, &[(0, 4_999, 0), (5_000, 16_383, 1)]);
    // Makes the client ask for the new topology.
    nodes.reset_connections(0);
    assert!(client.acquire("foo").await.unwrap().is_held());
    nodes.stop(2);
    sleep(ms(60_000)).await;
    nodes.restart(2, false);
    sleep(ms(60_000)).await;
    assert_eq!(connections(), before);
    // It gets them back.
    answer(&nodes, 2, "foo", None);
    refuse(&nodes, 1, "foo", "MOVED 12182 node-2:6379");
    announce(&nodes, &SHARDS);
    assert!(client.acquire("foo").await.unwrap().is_held());
    assert!(get(&nodes, 2, "foo").is_some());
    drop(client);
    let mut failures = 0;
    while let Some(event) = events.next().await {
        failures += usize::from(matches!(event, Event::NodeDown { .. }));
    }
    assert_eq!(failures, 2, "the connection that was reset, and that to the shard that has left");
}

#[tokio::test(start_paused = true)]
async fn one_attempt_is_enough_after_a_slot_has_moved() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    refuse(&nodes, 2, "foo", "MOVED 12182 node-1:6379");
    assert!(client.try_acquire("foo").await.unwrap().is_held());
}

/// As after a migration that was interrupted.
#[tokio::test(start_paused = true)]
async fn shards_that_refer_to_each_other_are_not_asked_all_the_time() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    let guard = client.acquire("foo").await.unwrap();
    refuse(&nodes, 2, "foo", "MOVED 12182 node-1:6379");
    refuse(&nodes, 1, "foo", "MOVED 12182 node-2:6379");
    let messages = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&messages);
    nodes.set_delay(move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        ms(1)
    });
    drop(guard);
    assert!(timeout(ms(1_000), client.try_acquire("foo")).await.unwrap().is_err());
    sleep(ms(10_000)).await;
    let messages = messages.load(Ordering::Relaxed);
    assert!(messages < 200, "{messages}");
    answer(&nodes, 2, "foo", None);
    sleep(ms(2_000)).await;
    assert_eq!(get(&nodes, 2, "foo"), None);
}

/// A server with an outdated topology sends the client away from the shard that holds a lock, and back. The
/// reply to the first renewal must not count for the last one, which is never executed.
#[tokio::test(start_paused = true)]
async fn a_late_reply_of_a_shard_does_not_renew_a_lock_that_has_come_back() {
    let nodes = cluster();
    let host = nodes.host(1, 0);
    let client = Client::builder().node(host.endpoint(URL).unwrap()).connect().await.unwrap();
    let guard = client.acquire("foo").await.unwrap();
    nodes.set_delay(|message| {
        let is_slow = (message.node, message.direction) == (2, Direction::Reply);
        if is_slow { ms(450) } else { ms(0) }
    });
    let extend = || {
        let lease = guard.lease().clone();
        tokio::spawn(async move { lease.extend().await })
    };
    let first = extend();
    settle().await;
    refuse(&nodes, 1, "foo", "MOVED 12182 node-2:6379");
    announce(&nodes, &[(0, 4_999, 0), (5_000, 16_383, 1)]);
    nodes.reset_connections(0);
    assert!(first.await.unwrap().is_err());
    assert!(extend().await.unwrap().is_err());
    announce(&nodes, &SHARDS);
    sleep(ms(400)).await;
    nodes.lose(2, Direction::Request);
    assert!(extend().await.unwrap().is_err());
    (0..3).for_each(|node| host.separate(node));
    let other = builder(&nodes).connect().await.unwrap();
    assert!(other.acquire("foo").await.unwrap().is_held() && !guard.is_held());
}

/// As after a migration that was interrupted. It is finished or cancelled later.
#[tokio::test(start_paused = true)]
async fn locks_can_be_used_while_their_slot_is_moving() {
    for last_owner in [1, 2] {
        let nodes = Nodes::start(3);
        nodes.form_cluster();
        let client = builder(&nodes).connect().await.unwrap();
        let left = client.acquire("{foo}left").await.unwrap();
        let moved = client.acquire("{foo}moved").await.unwrap();
        let several = client.lock_all(["{foo}1", "{foo}2"]).acquire().await.unwrap();
        nodes.open_slot("foo", 1);
        ["{foo}moved", "{foo}1", "{foo}2"].iter().for_each(|key| nodes.migrate(key));
        let new = client.try_acquire("foo").await.unwrap();
        sleep(ms(60_000)).await;
        let other = builder(&nodes).connect().await.unwrap();
        for (key, node) in [("{foo}left", 2), ("{foo}moved", 1), ("{foo}1", 1), ("foo", 1)] {
            assert!(get(&nodes, node, key).is_some(), "{key}");
            assert!(other.try_acquire(key).await.unwrap_err().is_taken(), "{key}");
        }
        moved.release().await.unwrap();
        assert_eq!(nodes.holding("{foo}moved"), 0);
        nodes.move_slot("foo", last_owner);
        sleep(ms(60_000)).await;
        assert!(get(&nodes, last_owner, "foo").is_some());
        for guard in [left, several, new] {
            guard.ensure_held().unwrap();
            guard.release().await.unwrap();
        }
        assert!(["{foo}left", "{foo}1", "foo"].iter().all(|key| nodes.holding(key) == 0));
    }
}

/// `ASKING` is for one command, but without scripts there is one for each key.
#[tokio::test(start_paused = true)]
async fn several_keys_without_scripts_wait_until_their_slot_has_moved() {
    let users = || vec![User::new("default", "on nopass ~* &* +@all -@scripting").unwrap()];
    let version = Version::VALKEY_9_1;
    let options = |seed| Options { seed, version, users: users(), ..Options::default() };
    let nodes = Nodes::with_options((0..3).map(options));
    nodes.form_cluster();
    let client = builder(&nodes).connect().await.unwrap();
    let mut events = client.events();
    let other = client.acquire("{foo}3").await.unwrap();
    let guard = client.lock_all(["{foo}1", "{foo}2"]).acquire().await.unwrap();
    nodes.open_slot("foo", 1);
    ["{foo}1", "{foo}2", "{foo}3"].iter().for_each(|key| nodes.migrate(key));
    sleep(ms(5_000)).await;
    nodes.move_slot("foo", 1);
    sleep(ms(60_000)).await;
    assert!(guard.is_held() && other.is_held());
    drop((client, guard, other));
    while let Some(event) = events.next().await {
        assert!(!matches!(event, Event::NodeDown { .. }), "{event:?}");
    }
}

/// The first slot of a new shard is moving, so the topology does not contain it.
#[tokio::test(start_paused = true)]
async fn a_lock_can_be_at_a_shard_without_slots() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    refuse(&nodes, 2, "foo", "ASK 12182 node-3:6379");
    let guard = client.acquire_within("foo", ms(1_000)).await.unwrap();
    sleep(ms(60_000)).await;
    nodes.reset_connections(3);
    sleep(ms(60_000)).await;
    assert!(guard.is_held() && get(&nodes, 3, "foo").is_some());
    guard.release().await.unwrap();
    assert_eq!(get(&nodes, 3, "foo"), None);
}

/// For instance after a failover: its replicas do not know that the slot is moving.
#[tokio::test(start_paused = true)]
async fn a_lock_is_lost_if_the_owner_of_its_slot_grants_it_to_others() {
    let nodes = cluster();
    let connect = |seed| {
        let endpoint = nodes.host(seed, 0).endpoint(URL).unwrap();
        Client::builder().node(endpoint).connect()
    };
    let (client, other) = (connect(1).await.unwrap(), connect(2).await.unwrap());
    refuse(&nodes, 2, "foo", "ASK 12182 node-1:6379");
    let guard = client.acquire("foo").await.unwrap();
    sleep(ms(60_000)).await;
    answer(&nodes, 2, "foo", None);
    let _other = other.acquire("foo").await.unwrap();
    assert!(timeout(ms(5_000), guard.lost()).await.is_ok());
}

/// The owner may have forgotten the move, and granted the lock to others.
#[tokio::test(start_paused = true)]
async fn a_moving_lock_is_not_renewed_while_the_owner_of_its_slot_cannot_be_reached() {
    let nodes = cluster();
    let host = nodes.host(7, 0);
    let client = Client::builder().node(host.endpoint(URL).unwrap()).connect().await.unwrap();
    refuse(&nodes, 2, "foo", "ASK 12182 node-1:6379");
    let guard = client.acquire("foo").await.unwrap();
    sleep(ms(60_000)).await;
    assert!(guard.is_held());
    host.separate(2);
    assert!(timeout(ms(20_000), guard.lost()).await.is_ok());
}

/// Every new connection asks for the topology, which has not changed.
#[tokio::test(start_paused = true)]
async fn a_moving_lock_stays_where_it_is_when_the_client_reconnects() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    refuse(&nodes, 2, "foo", "ASK 12182 node-1:6379");
    let guard = client.acquire("foo").await.unwrap();
    let mut events = client.events();
    for _ in 0..10 {
        nodes.reset_connections(0);
        sleep(ms(5_000)).await;
    }
    guard.release().await.unwrap();
    drop(client);
    while let Some(event) = events.next().await {
        assert!(!matches!(event, Event::RenewalFailed { .. }), "{event:?}");
    }
}

/// The process is suspended right after `ASK`. Meanwhile, the move is cancelled.
#[tokio::test(start_paused = true)]
async fn a_stale_redirection_does_not_give_a_lock_two_holders() {
    let nodes = cluster();
    let hosts = [1, 2].map(|seed| nodes.host(seed, 0));
    let connect = |host: &Host| Client::builder().node(host.endpoint(URL).unwrap()).connect();
    let (client, other) = (connect(&hosts[0]).await.unwrap(), connect(&hosts[1]).await.unwrap());
    refuse(&nodes, 2, "foo", "ASK 12182 node-1:6379");
    let attempt = tokio::spawn(async move { client.try_acquire("foo").await });
    settle().await;
    hosts[0].pause();
    answer(&nodes, 2, "foo", None);
    let _guard = other.acquire("foo").await.unwrap();
    sleep(ms(1_000)).await;
    hosts[0].resume();
    assert!(attempt.await.unwrap().unwrap_err().is_taken());
}

/// The slot of "foo" is moving from node 2 to node 1, which is 50 ms away. An attempt gets `ASK` at once,
/// and its second `SET` runs at node 1 after 60 ms.
async fn with_distant_importer() -> (Nodes, Client) {
    let nodes = Nodes::start(3);
    nodes.form_cluster();
    let endpoint = nodes.host(1, 0).endpoint(URL).unwrap();
    let client = Client::builder().node(endpoint).connect().await.unwrap();
    nodes.open_slot("foo", 1);
    nodes.set_delay(|message| if message.node == 1 { ms(50) } else { ms(0) });
    (nodes, client)
}

/// Tries to lock "foo", and runs `change` while the `SET` is on its way to the importing shard.
async fn attempt_during(
    client: &Client,
    change: impl AsyncFnOnce(),
) -> Result<Guard, AcquireError> {
    let change = async {
        sleep(ms(30)).await;
        change().await;
    };
    tokio::join!(client.try_acquire("foo"), change).0
}

/// The move is cancelled and started again.
#[tokio::test(start_paused = true)]
async fn an_importing_shard_cannot_grant_a_lock_that_the_owner_has_granted() {
    let (nodes, client) = with_distant_importer().await;
    let other = builder(&nodes).connect().await.unwrap();
    let mut guard = None;
    let attempt = attempt_during(&client, async || {
        nodes.move_slot("foo", 2);
        guard = Some(other.try_acquire("foo").await.unwrap());
        nodes.open_slot("foo", 1);
    });
    assert!(attempt.await.unwrap_err().is_taken());
    sleep(ms(200)).await;
    assert_eq!(get(&nodes, 1, "foo"), None);
}

#[tokio::test(start_paused = true)]
async fn a_move_may_be_finished_or_cancelled_during_an_attempt() {
    for owner in [1, 2] {
        let (nodes, client) = with_distant_importer().await;
        let guard = attempt_during(&client, async || nodes.move_slot("foo", owner)).await.unwrap();
        assert!(guard.is_held() && get(&nodes, owner, "foo").is_some());
    }
}

/// While the confirmation is on its way, an outdated `MOVED` for another key names the importer as the owner.
#[tokio::test(start_paused = true)]
async fn an_owner_that_serves_the_key_again_outweighs_news_of_a_move() {
    let (nodes, client) = with_distant_importer().await;
    refuse(&nodes, 2, "{foo}other", "MOVED 12182 node-1:6379");
    nodes.server(2, |server, _| server.answer(&["EVAL"], Some(":0\r\n")));
    let attempt = attempt_during(&client, async || {
        nodes.set_delay(|message| if message.node == 1 { ms(50) } else { ms(100) });
        let _ = client.try_acquire("{foo}other").await;
    });
    assert!(matches!(attempt.await, Err(AcquireError::Unavailable { .. })));
}

/// The connection to the owner fails before or after the client has asked for the confirmation.
#[tokio::test(start_paused = true)]
async fn an_importing_shard_cannot_grant_a_lock_without_the_owner() {
    for fail in [Nodes::stop, Nodes::isolate] {
        let (nodes, client) = with_distant_importer().await;
        let error = attempt_during(&client, async || fail(&nodes, 2)).await.unwrap_err();
        assert!(matches!(error, AcquireError::Unavailable { .. }), "{error}");
        sleep(ms(2_000)).await;
        assert_eq!(get(&nodes, 1, "foo"), None);
        nodes.reconnect(2);
        sleep(ms(10_000)).await;
        assert_eq!(Nodes::unfinished_requests(&client), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn an_error_says_why_the_owner_has_not_confirmed_a_lock() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    refuse(&nodes, 2, "foo", "ASK 12182 node-1:6379");
    let elsewhere = Some("-ASK 12182 node-0:6379\r\n");
    nodes.server(2, |server, _| server.answer(&["DELIFEQ", "foo"], elsewhere));
    let error = client.try_acquire("foo").await.unwrap_err().to_string();
    assert!(error.contains("ASK 12182 node-0"), "{error}");
}

/// To the lease, its `SET` is still unanswered. Without a `CLIENT KILL`, the shard would count as one whose
/// connections cannot be killed.
#[tokio::test(start_paused = true)]
async fn a_connection_that_fails_during_a_confirmation_is_killed() {
    let (nodes, client) = with_distant_importer().await;
    let kills = || nodes.server(1, |server, _| server.calls("client|kill"));
    let before = kills();
    // The handshake has a `CLIENT KILL` of its own.
    nodes.reset_connections(1);
    sleep(ms(2_000)).await;
    let in_handshake = kills() - before;
    let attempt = attempt_during(&client, async || {
        nodes.set_delay(|_| ms(0));
        nodes.silence_connections(2);
        sleep(ms(50)).await;
        nodes.reset_connections(1);
    });
    let _ = attempt.await;
    sleep(ms(1_000)).await;
    assert_eq!(kills() - before, 2 * in_handshake + 1);
}

/// The counter may still be at the old shard.
#[tokio::test(start_paused = true)]
async fn a_lock_with_a_fencing_token_waits_until_its_slot_has_moved() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    refuse(&nodes, 2, "foo", "ASK 12182 node-1:6379");
    let lock = client.lock("foo").fenced();
    let mut acquisition = Box::pin(lock.acquire());
    assert!(timeout(ms(60_000), &mut acquisition).await.is_err());
    refuse(&nodes, 2, "foo", "MOVED 12182 node-1:6379");
    assert!(acquisition.await.unwrap().is_held());
    assert!(get(&nodes, 1, "foo").is_some());
}

/// That does not need the counter.
#[tokio::test(start_paused = true)]
async fn a_lock_with_a_fencing_token_can_be_released_while_its_slot_is_moving() {
    let nodes = Nodes::start(3);
    nodes.form_cluster();
    let client = builder(&nodes).connect().await.unwrap();
    let guard = client.lock("foo").fenced().acquire().await.unwrap();
    nodes.open_slot("foo", 1);
    nodes.migrate("foo");
    guard.release().await.unwrap();
    assert_eq!(nodes.holding("foo"), 0);
}

/// Its servers may have lost their configuration, and get it back later.
#[tokio::test(start_paused = true)]
async fn a_cluster_that_had_no_slots_for_a_while_is_used_again() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    announce(&nodes, &[]);
    (0..3).for_each(|node| nodes.restart(node, false));
    sleep(ms(5_000)).await;
    announce(&nodes, &SHARDS);
    sleep(ms(2_000)).await;
    for key in KEYS {
        assert!(client.try_acquire(key).await.unwrap().is_held());
    }
}

/// The first shard has left the cluster. The last one is lost, and nobody has assigned its slots yet.
#[tokio::test(start_paused = true)]
async fn a_slot_without_a_shard_does_not_disturb_the_others() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    announce(&nodes, &[(0, 9_999, 1)]);
    refuse(&nodes, 1, "foo", "CLUSTERDOWN Hash slot not served");
    for node in [0, 2] {
        nodes.stop(node);
    }
    nodes.reset_connections(1);
    sleep(ms(2_000)).await;
    let mut waiter = Box::pin(client.acquire("foo"));
    for _ in 0..20 {
        assert!(timeout(ms(500), &mut waiter).await.is_err());
        assert!(client.try_acquire("hello").await.unwrap().is_held());
    }
    answer(&nodes, 1, "foo", None);
    assert!(timeout(ms(1_000), waiter).await.unwrap().unwrap().is_held());
}

/// A server that was removed from the cluster may still be in the URL, and know shards that have left.
#[tokio::test(start_paused = true)]
async fn a_client_connects_although_the_first_server_has_an_outdated_topology() {
    let nodes = cluster();
    announce(&nodes, &[(0, 9_999, 1), (10_000, 16_383, 2)]);
    announce_at(&nodes, 0, "node-", &[(0, 4_999, 3), (5_000, 9_999, 1), (10_000, 16_383, 2)]);
    nodes.stop(3);
    let client = builder(&nodes).connect().await.unwrap();
    assert!(client.try_acquire("hello").await.unwrap().is_held());
}

/// The first server in the URL takes one that is down for the only shard, and would say so again.
#[tokio::test(start_paused = true)]
async fn each_attempt_to_connect_asks_another_server_first() {
    let nodes = cluster();
    announce_at(&nodes, 0, "node-", &[(0, 16_383, 3)]);
    nodes.stop(3);
    let client = builder(&nodes).restart_guard(false).connect().await.unwrap();
    assert!(client.acquire_within("foo", ms(3_000)).await.unwrap().is_held());
}

#[tokio::test(start_paused = true)]
async fn clients_of_one_builder_do_not_share_what_they_know_of_the_cluster() {
    let nodes = cluster();
    let builder = builder(&nodes);
    let first = builder.clone().connect().await.unwrap();
    let second = builder.connect().await.unwrap();
    move_slot(&nodes, 3);
    for client in [first, second] {
        assert!(client.acquire("foo").await.unwrap().is_held());
    }
}

/// For instance host names instead of addresses, after a change of the settings.
#[tokio::test(start_paused = true)]
async fn servers_may_announce_other_names_while_slots_move() {
    let nodes = cluster();
    let client = builder(&nodes).restart_guard(false).connect().await.unwrap();
    let shards = [(0, 99, 1), (100, 4_999, 0), (5_000, 9_999, 1), (10_000, 16_383, 2)];
    // The simulated network ignores the additional zero.
    (0..4).for_each(|node| announce_at(&nodes, node, "node-0", &shards));
    nodes.reset_connections(2);
    sleep(ms(2_000)).await;
    for key in KEYS {
        assert!(client.try_acquire(key).await.unwrap().is_held());
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_subscribes_although_the_first_shard_is_down() {
    let nodes = cluster();
    let client = builder(&nodes).wake_up(true).connect().await.unwrap();
    take(&nodes, 2, "foo");
    nodes.stop(0);
    let _ = client.acquire_within("foo", ms(2_000)).await.unwrap_err();
    assert_eq!(nodes.calls("subscribe"), 1);
}

/// The new connection for subscriptions may be the first to hear of a new shard.
#[tokio::test(start_paused = true)]
async fn a_shard_can_be_used_while_the_client_subscribes() {
    let nodes = cluster();
    let client = builder(&nodes).wake_up(true).connect().await.unwrap();
    take(&nodes, 2, "foo");
    nodes.set_delay(|_| ms(10));
    let waiter = client.clone();
    tokio::spawn(async move { waiter.acquire("foo").await });
    sleep(ms(30)).await;
    move_slot(&nodes, 3);
    // Between the reply to `CLUSTER SLOTS` and the next message.
    sleep(ms(40)).await;
    assert!(client.acquire("{foo}2").await.unwrap().is_held());
}

/// A shard that joins the cluster may get its password, or the permissions of its users, a little later.
#[tokio::test(start_paused = true)]
async fn a_new_shard_can_be_used_once_it_accepts_the_client() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    let refused = "-NOAUTH Authentication required.\r\n";
    nodes.server(3, |server, _| server.answer(&["CLIENT", "ID"], Some(refused)));
    move_slot(&nodes, 3);
    let error = client.acquire("foo").await.unwrap_err();
    assert!(matches!(error, AcquireError::Unavailable { .. }), "{error}");
    sleep(ms(5_000)).await;
    let error = client.acquire("foo").await.unwrap_err().to_string();
    assert!(error.contains("NOAUTH"), "{error}");
    nodes.server(3, |server, _| server.answer(&["CLIENT", "ID"], None));
    sleep(ms(2_000)).await;
    assert!(client.acquire("foo").await.unwrap().is_held());
}

#[tokio::test(start_paused = true)]
async fn a_time_limit_includes_the_attempts_at_an_earlier_shard() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    (1..3).for_each(|node| take(&nodes, node, "foo"));
    let started = Instant::now();
    let move_slot = async {
        sleep(ms(600)).await;
        refuse(&nodes, 2, "foo", "MOVED 12182 node-1:6379");
    };
    let (acquired, ()) = tokio::join!(client.acquire_within("foo", ms(1_000)), move_slot);
    assert_eq!(started.elapsed(), ms(1_000));
    let error = acquired.unwrap_err().to_string();
    assert!(error.contains("within 1s"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn several_keys_need_a_common_slot() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    let error = client.lock_all(["a", "b"]).acquire().await.unwrap_err().to_string();
    assert!(error.contains("{order:7}:stock"), "{error}");
    let _guard = client.lock_all(["{a}1", "{a}2"]).acquire().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn errors_name_the_url_that_fits_the_server() {
    let nodes = cluster();
    let connect = |url: &str| {
        let connecting = Client::builder().node(nodes.host(7, 0).endpoint(url).unwrap()).connect();
        async { connecting.await.unwrap_err().to_string() }
    };
    let mode = "$20\r\nredis_mode:cluster\r\n\r\n";
    nodes.server(0, |server, _| server.answer(&["INFO", "server"], Some(mode)));
    let server = connect("redis://node-0").await;
    assert!(server.contains("write its URL as redis+cluster://"), "{server}");
    announce(&nodes, &[]);
    let empty = connect(URL).await;
    assert!(empty.contains("no hash slots"), "{empty}");
    let disabled = "-ERR This instance has cluster support disabled\r\n";
    nodes.server(0, |server, _| server.answer(&["CLUSTER", "SLOTS"], Some(disabled)));
    let standalone = connect("redis+cluster://node-0").await;
    assert!(standalone.contains("write its URL as redis://"), "{standalone}");
    announce(&nodes, &[(0, 4_999, 0), (5_000, 16_383, 1)]);
    (0..2).for_each(|node| nodes.stop(node));
    let all_are_down = connect(URL).await;
    assert!(all_are_down.contains("0 of 1 nodes can be used"), "{all_are_down}");
    let several = [URL, "redis://node-3"].map(|url| nodes.host(7, 0).endpoint(url).unwrap());
    let error = Client::connect(several).await.unwrap_err().to_string();
    assert!(error.contains("cannot be combined"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_fencing_token_is_counted_in_the_slot_of_the_lock() {
    let nodes = cluster();
    let client = builder(&nodes).connect().await.unwrap();
    let mut last = 0;
    for _ in 0..3 {
        let token = client.lock("bar").fenced().acquire().await.unwrap().fencing_token();
        assert!(token > last, "{token} after {last}");
        last = token;
    }
    for node in 0..3 {
        let is_counter = |name: &[u8]| name.starts_with(b"leasehold:fencing:{");
        let counters = |server: &mut Server, now| {
            server.keys(now).filter(|stored| is_counter(stored.name)).count()
        };
        assert_eq!(nodes.server(node, counters), usize::from(node == 1));
    }
}
