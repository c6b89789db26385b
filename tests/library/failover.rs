//! A primary dies while clients take, renew and release locks, and a replica takes over. Or the slots of a
//! cluster move to other shards.
//!
//! `./test.sh after_a_failover --nocapture` prints the results in `docs/internals/client.md`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use leasehold::{Client, Guard};
use leasehold_test_servers::Server;
use leasehold_tests::{done, eventually, ms, now};
use tokio::task::JoinSet;
use tokio::time::sleep;

const CLIENTS: usize = 4;
/// The keys for which the clients compete. Each shard of the cluster has some of them.
const KEYS: usize = 12;
/// The locks that are held the whole time.
const HELD: usize = 30;
/// After this time without an answer, a server counts as dead. The defaults are 30 s for Sentinel and
/// 15 s for a cluster.
const DETECTION_MS: &str = "1000";
/// How long a failover may take. Sometimes the first election fails.
pub(crate) const LIMIT: Duration = Duration::from_secs(60);

/// The time in which a client believed to hold a lock.
#[derive(Clone, Copy, Debug)]
struct Hold {
    /// When it began to acquire the lock. A later `from` may still be the reply of a primary that has died since.
    asked: Instant,
    from: Instant,
    until: Instant,
    is_lost: bool,
}

type Holds = Arc<Mutex<BTreeMap<String, Vec<Hold>>>>;

/// Acquires and releases one lock again and again, until it has been asked for and granted after `killed`.
async fn compete(client: Client, key: String, holds: Holds, killed: Arc<Mutex<Option<Instant>>>) {
    let is_done = || {
        let killed = killed.lock().unwrap();
        let holds = holds.lock().unwrap();
        let last = holds.get(&key).and_then(|holds| holds.last());
        last.is_some_and(|last| killed.is_some_and(|killed| last.asked > killed))
    };
    while !is_done() {
        let asked = now();
        let Ok(guard) = client.acquire_within(&key, ms(500)).await else { continue };
        let from = now();
        tokio::select! {
            _ = guard.lost() => {}
            () = sleep(ms(5)) => {}
        }
        let is_lost = !guard.is_held();
        let until = if is_lost { guard.valid_until() } else { now() };
        let hold = Hold { asked, from, until, is_lost };
        holds.lock().unwrap().entry(key.clone()).or_default().push(hold);
        let _ = guard.release().await;
    }
}

/// Runs the load, and kills the primary with `kill`. Fails if a lock cannot be acquired afterwards, or
/// if it has two holders.
async fn measure(deployment: &str, url: &str, kill: impl FnOnce()) {
    let mut clients = Vec::new();
    for _ in 0..CLIENTS {
        clients.push(Client::builder().node(url).fresh_servers(true).connect().await.unwrap());
    }
    let mut held: Vec<Guard> = Vec::new();
    for number in 0..HELD {
        held.push(clients[0].acquire(&format!("held:{number}")).await.unwrap());
    }
    let (holds, killed_at) = (Holds::default(), Arc::default());
    let mut tasks = JoinSet::new();
    for client in &clients {
        for key in (0..KEYS).map(|number| format!("key:{number}")) {
            tasks.spawn(compete(client.clone(), key, Arc::clone(&holds), Arc::clone(&killed_at)));
        }
    }
    sleep(ms(1_000)).await;
    let started = now();
    while holds.lock().unwrap().len() < KEYS {
        assert!(started.elapsed() < LIMIT, "not every lock was acquired before the failover");
        sleep(ms(10)).await;
    }
    kill();
    let killed = now();
    *killed_at.lock().unwrap() = Some(killed);
    let finished = tokio::time::timeout(LIMIT, tasks.join_all()).await;

    let holds = std::mem::take(&mut *holds.lock().unwrap());
    let again = holds.values().filter(|holds| holds.last().unwrap().asked > killed).count();
    assert!(finished.is_ok(), "{again} of {KEYS} locks were acquired within {LIMIT:?}");
    let (mut count, mut lost, mut longest_gap) = (0, 0, Duration::ZERO);
    for (key, mut holds) in holds {
        holds.sort_by_key(|hold| hold.from);
        for pair in holds.windows(2) {
            longest_gap = longest_gap.max(pair[1].from.saturating_duration_since(pair[0].until));
            assert!(
                pair[0].until <= pair[1].from,
                "{key} had two holders: {pair:?}, killed at {killed:?}"
            );
        }
        count += holds.len();
        lost += holds.iter().filter(|hold| hold.is_lost).count();
    }
    let lost_held = held.iter().filter(|guard| !guard.is_held()).count();
    report(&format!(
        "{deployment}: no lock for {} ms; lost {lost_held} of {HELD} long and {lost} of {count} \
         short leases",
        longest_gap.as_millis(),
    ));
}

pub(crate) fn report(text: &str) {
    println!("{text}");
}

/// Starts a server on a free TCP port, and returns the port.
fn start(settings: &[&str]) -> (Server, String) {
    let common = ["--bind", "127.0.0.1", "--repl-diskless-sync-delay", "0"];
    let (server, port) = done(Server::start_on_free_port("--port", &[&common, settings].concat()));
    (server, port.to_string())
}

fn run(server: &Server, command: &[&str]) {
    done(server.query::<()>(command));
}

/// Waits until the reply to a command contains a text.
fn wait_for(server: &Server, command: &[&str], text: &str) {
    let contains = || done(server.query::<String>(command)).contains(text);
    assert!(eventually(contains), "no {text} in {command:?}");
}

/// A primary with one replica and three Sentinels.
pub(crate) struct WithSentinels {
    pub(crate) primary: Server,
    pub(crate) replica: Server,
    pub(crate) sentinels: [Server; 3],
    pub(crate) url: String,
}

impl WithSentinels {
    pub(crate) fn start(detection_ms: &str) -> WithSentinels {
        let (primary, port) = start(&[]);
        let (replica, _) = start(&["--replicaof", "127.0.0.1", &port]);
        wait_for(&replica, &["INFO", "replication"], "master_link_status:up");
        let sentinels = [(); 3].map(|()| {
            let (sentinel, sentinel_port) = start(&["--sentinel"]);
            run(&sentinel, &["SENTINEL", "MONITOR", "main", "127.0.0.1", &port, "2"]);
            let set = ["SENTINEL", "SET", "main", "down-after-milliseconds", detection_ms];
            run(&sentinel, &[set.as_slice(), &["failover-timeout", "5000"]].concat());
            (sentinel, sentinel_port)
        });
        for (sentinel, _) in &sentinels {
            // They find the replica and each other through the primary.
            wait_for(sentinel, &["INFO", "sentinel"], "slaves=1,sentinels=3");
        }
        let hosts = sentinels.each_ref().map(|(_, port)| format!("127.0.0.1:{port}")).join(",");
        let url = format!("redis+sentinel://{hosts}/main");
        WithSentinels { primary, replica, sentinels: sentinels.map(|(sentinel, _)| sentinel), url }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn locks_go_on_after_a_failover_by_sentinels() {
    let mut servers = WithSentinels::start(DETECTION_MS);
    measure("Sentinel", &servers.url, || servers.primary.kill()).await;
}

/// Starts a cluster. The first three servers are the primaries.
fn start_cluster(count: usize) -> Vec<(Server, String)> {
    let settings = ["--cluster-enabled", "yes", "--cluster-node-timeout", DETECTION_MS];
    let servers: Vec<(Server, String)> = (0..count).map(|_| start(&settings)).collect();
    for (epoch, (server, _)) in (1..).zip(&servers) {
        run(server, &["CLUSTER", "SET-CONFIG-EPOCH", &epoch.to_string()]);
        if epoch > 1 {
            run(server, &["CLUSTER", "MEET", "127.0.0.1", &servers[0].1]);
        }
    }
    for ((server, _), slots) in servers.iter().zip([0..=5460, 5461..=10922, 10923..=16383]) {
        // Redis 6.2 has no ADDSLOTSRANGE.
        let slots: Vec<String> = slots.map(|slot| slot.to_string()).collect();
        let command = ["CLUSTER", "ADDSLOTS"].into_iter().chain(slots.iter().map(String::as_str));
        run(server, &Vec::from_iter(command));
    }
    for (server, _) in &servers {
        wait_for(server, &["CLUSTER", "INFO"], &format!("cluster_known_nodes:{count}"));
        wait_for(server, &["CLUSTER", "INFO"], "cluster_state:ok");
    }
    servers
}

fn url_of_cluster(servers: &[(Server, String)]) -> String {
    format!("redis+cluster://127.0.0.1:{},127.0.0.1:{}", servers[1].1, servers[0].1)
}

fn id(server: &Server) -> String {
    done(server.query(&["CLUSTER", "MYID"]))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn locks_go_on_after_a_failover_in_a_cluster() {
    let mut servers = start_cluster(6);
    for shard in 0..3 {
        let replica = &servers[shard + 3].0;
        run(replica, &["CLUSTER", "REPLICATE", &id(&servers[shard].0)]);
        wait_for(replica, &["INFO", "replication"], "master_link_status:up");
    }
    measure("cluster", &url_of_cluster(&servers), || servers[0].0.kill()).await;
}

/// The move of a slot to the next shard, as `redis-cli --cluster reshard` does it.
struct SlotMove<'a> {
    slot: String,
    source: &'a Server,
    target: &'a (Server, String),
    other: &'a Server,
}

impl SlotMove<'_> {
    /// Begins to move the slot of `key`.
    fn start<'a>(servers: &'a [(Server, String)], key: &str) -> SlotMove<'a> {
        let slot: u16 = done(servers[0].0.query(&["CLUSTER", "KEYSLOT", key]));
        let from = usize::from(slot > 5460) + usize::from(slot > 10_922);
        let [source, target, other] = [from, from + 1, from + 2].map(|shard| &servers[shard % 3]);
        let slot = slot.to_string();
        let moving = SlotMove { slot, source: &source.0, target, other: &other.0 };
        moving.set_slot(&target.0, "IMPORTING", moving.source);
        moving.set_slot(moving.source, "MIGRATING", &target.0);
        moving
    }

    fn set_slot(&self, at: &Server, state: &str, other: &Server) {
        run(at, &["CLUSTER", "SETSLOT", &self.slot, state, &id(other)]);
    }

    fn migrate(&self, key: &str) {
        let port = &self.target.1;
        run(self.source, &["MIGRATE", "127.0.0.1", port, "", "0", "5000", "KEYS", key]);
    }

    /// The number of keys of the slot at the target.
    fn migrated(&self) -> usize {
        done(self.target.0.query(&["CLUSTER", "COUNTKEYSINSLOT", &self.slot]))
    }

    fn finish(&self) {
        let target = &self.target.0;
        for server in [target, self.source, self.other] {
            self.set_slot(server, "NODE", target);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn locks_are_held_while_their_slots_move_to_other_shards() {
    let ttl = ms(2_000);
    let servers = start_cluster(3);
    let url = url_of_cluster(&servers);
    let connect = || Client::builder().node(url.as_str()).fresh_servers(true).ttl(ttl).connect();
    let (client, other) = (connect().await.unwrap(), connect().await.unwrap());
    let keys: Vec<String> = (0..HELD).map(|number| format!("held:{number}")).collect();
    let mut guards = Vec::new();
    for key in &keys {
        guards.push(client.acquire(key).await.unwrap());
    }
    // This move is interrupted.
    let migrated = client.acquire("{open}1").await.unwrap();
    let open = SlotMove::start(&servers, "{open}");
    open.migrate("{open}1");
    let new = client.try_acquire("{open}2").await.unwrap();
    for key in &keys {
        let moving = SlotMove::start(&servers, key);
        moving.migrate(key);
        // The key is at its new server, but the slot is not yet.
        std::thread::sleep(ms(5));
        moving.finish();
        assert!(other.try_acquire(key).await.is_err(), "{key} has two holders");
    }
    sleep(ttl * 2).await;
    for (guard, key) in guards.into_iter().zip(&keys) {
        guard.ensure_held().unwrap();
        assert!(other.try_acquire(key).await.unwrap_err().is_taken());
        guard.release().await.unwrap();
        assert!(other.try_acquire(key).await.is_ok());
    }
    assert_eq!(open.migrated(), 2);
    for (guard, key) in [(migrated, "{open}1"), (new, "{open}2")] {
        guard.ensure_held().unwrap();
        assert!(other.try_acquire(key).await.unwrap_err().is_taken());
        guard.release().await.unwrap();
    }
    assert_eq!(open.migrated(), 0);
}
