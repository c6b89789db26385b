//! Confirms `reports/topologies.md` on real servers: one client holds a lock during a fault, and two
//! others want it.
//!
//! Power losses and MemoryDB are only computed. For the model, a power loss that loses a lock is the
//! same as a crash that loses it. Planned failovers and replicas whose clocks are ahead are confirmed
//! by replaying their counterexamples, and evictions in `tenure.rs`.

use std::os::unix::fs::symlink;
use std::time::Duration;
use std::{fs, iter, thread};

use leasehold::{Client, Guard};
use leasehold_model::topologies::{DURABLE, Fault, TOPOLOGIES, Topology};
use leasehold_test_servers::{Clock, Program, Replica, Server};
use leasehold_tests::{TIMEOUT, done, eventually, ms};

const KEY: &str = "lock";

/// The TTL if others must wait until the lease has ended.
const SAFE_TTL: Duration = ms(3_000);
/// The TTL if others must get the lock before that, also on a busy machine.
const UNSAFE_TTL: Duration = ms(30_000);

#[test]
#[ignore = "slow"]
fn crashes_are_as_safe_as_reported() {
    confirm("crash");
}

#[test]
#[ignore = "slow"]
fn failovers_are_as_safe_as_reported() {
    confirm("failover");
}

#[test]
#[ignore = "slow"]
fn clock_steps_are_as_safe_as_reported() {
    confirm("clock step");
}

/// Confirms all cells of a column at the same time.
fn confirm(column: &str) {
    thread::scope(|scope| {
        for topology in TOPOLOGIES.iter().filter(|topology| topology.name != DURABLE.name) {
            let faults = topology.faults.iter().filter(|(fault, _)| fault.name() == column);
            for (&(fault, survives), guard) in faults.flat_map(|it| [(it, false), (it, true)]) {
                scope.spawn(move || {
                    let (name, expected) = (topology.name, survives.is_safe(guard));
                    let ttl = if expected { SAFE_TTL } else { UNSAFE_TTL };
                    // The clients run on another thread, while this one waits for servers.
                    let mut runtime = tokio::runtime::Builder::new_multi_thread();
                    let runtime = runtime.worker_threads(1).enable_all().build().unwrap();
                    let safe = runtime.block_on(is_exclusive(topology, fault, guard, ttl));
                    assert_eq!(safe, expected, "{name}, {column}, restart guard: {guard}");
                });
            }
        }
    });
}

/// Whether other clients get the lock only after the lease of its holder has ended.
async fn is_exclusive(topology: &Topology, fault: Fault, guard: bool, ttl: Duration) -> bool {
    let mut servers: Vec<Server> = (0..topology.nodes).map(|_| start(topology)).collect();
    let (count, confirmations) = if let (Fault::Failover(confirmations), _) = topology.faults[0] {
        (2, confirmations)
    } else {
        (0, 0)
    };
    let start_replica = |primary: &Server| done(Replica::start(primary));
    let mut replicas: Vec<Replica> = (0..count).map(|_| start_replica(&servers[0])).collect();
    // The last replica takes over. It has the lock only if clients wait for both.
    replicas.iter().skip(confirmations.into()).for_each(Replica::interrupt);
    let others = servers[1..].iter().flat_map(|it| iter::repeat_n(it, confirmations.into()));
    let _other_replicas: Vec<Replica> = others.map(start_replica).collect();

    let urls: Vec<String> = servers.iter().map(Server::url).collect();
    let connect = async |urls: &[String]| {
        let builder = Client::builder().nodes(urls).connect_timeout(TIMEOUT).ttl(ttl).max_ttl(ttl);
        let builder = builder.node_timeout(ms(500)).restart_guard(guard).replicas(confirmations);
        builder.connect().await.unwrap()
    };
    let links = tempfile::tempdir().unwrap();
    let link = |(number, server): (usize, &Server)| {
        let path = links.path().join(number.to_string());
        symlink(server.socket(), &path).unwrap();
        format!("unix://{}", path.display())
    };
    let holder = connect(&Vec::from_iter(servers.iter().enumerate().map(link))).await;
    let second = connect(&urls).await;
    let awaited = replicas[..confirmations.into()].iter().map(Replica::server);
    let held = acquire_on_all(&holder, &servers.iter().chain(awaited).collect::<Vec<_>>()).await;
    // The holder cannot connect again. Otherwise it would notice a lost key at once, and only chance would
    // show that the lock had two holders.
    drop(links);
    // A majority of the servers is enough for a lock. The others may have missed it.
    for server in &servers[servers.len() / 2 + 1..] {
        done(server.query::<()>(&["DEL", KEY]));
    }
    let second = tokio::spawn(async move { second.acquire_within(KEY, TIMEOUT).await });

    match fault {
        Fault::Crash(_) => done(servers[0].restart()),
        Fault::Failover(_) => {
            servers[0].kill();
            let promoted = done(replicas.pop().unwrap().promote());
            fs::remove_file(servers[0].socket()).unwrap();
            symlink(promoted.socket(), servers[0].socket()).unwrap();
            replicas.extend((0..confirmations).map(|_| start_replica(&promoted)));
            servers.push(promoted);
        }
        Fault::ClockStep => {
            let by = ttl + ms(1_000);
            done(clock(&servers[0]).step(by.as_micros().try_into().unwrap()));
        }
        Fault::PowerLoss(_)
        | Fault::Eviction
        | Fault::PlannedFailover(_)
        | Fault::ReplicaAhead(_)
        | Fault::ReplicaFarAhead(_) => panic!("not produced here"),
    }
    servers.iter().for_each(|server| done(clock(server).run(0)));

    let third = connect(&urls).await;
    let other = tokio::select! {
        other = second => other.unwrap(),
        other = third.acquire_within(KEY, TIMEOUT) => other,
    };
    let is_exclusive = !held.is_held();
    assert!(other.is_ok(), "{}, restart guard: {guard}: {other:?}", topology.name);
    is_exclusive
}

/// Returns a lease that all of `servers` store, so that any majority of them could have granted it. While new
/// replicas are slow to confirm, a server may still have the key of a denied attempt.
async fn acquire_on_all(client: &Client, servers: &[&Server]) -> Guard {
    let value = |server: &Server| done(server.query::<Option<String>>(&["GET", KEY]));
    for _ in 0..100 {
        let guard = client.lock(KEY).no_renewal().acquire().await.unwrap();
        tokio::time::sleep(ms(100)).await;
        let first = value(servers[0]);
        if first.is_some() && servers.iter().all(|server| value(server) == first) {
            return guard;
        }
    }
    panic!("no lease has reached all servers");
}

/// Starts a server whose clock stands still, and that has been running for an hour according to it.
/// So the restart guard accepts it.
fn start(topology: &Topology) -> Server {
    let settings = match topology.name.strip_prefix("one server, appendfsync ") {
        Some(policy) => vec!["--appendonly", "yes", "--appendfsync", policy],
        None => Vec::new(),
    };
    let server = done(Server::start_with_clock(Program::Redis, &settings));
    done(clock(&server).step(3_600_000_000));
    let uptime_s = || done(server.info("server")).get("uptime_in_seconds");
    assert!(eventually(|| uptime_s() >= Some(3_600)));
    // With `everysec`, Redis syncs this in the background, which takes until the clock runs. Until
    // then, it answers without writing to the file.
    done(server.query::<()>(&["SET", "earlier", ""]));
    server
}

fn clock(server: &Server) -> &Clock {
    server.clock().unwrap()
}
