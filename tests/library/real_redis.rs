//! Locks on real Redis servers: what depends on the replies, scripts and sockets of a server.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use leasehold::Retry;
use leasehold::{
    AcquireError, Builder, Client, ConnectError, Event, ExtendError, Loss, ReleaseError, Risk, Vote,
};
use leasehold_tests::proxy::Proxy;
use leasehold_tests::{
    LONG_TTL, Program, Server, TIMEOUT, eventually, ms, now, servers, stored, urls,
};
use tokio::time::{sleep, timeout};

fn builder(servers: &[Server]) -> Builder {
    Client::builder().nodes(urls(servers)).connect_timeout(TIMEOUT).restart_guard(false)
}

async fn client(servers: &[Server], ttl: Duration) -> Client {
    builder(servers).ttl(ttl).connect().await.unwrap()
}

/// Whether the key disappears from all servers and is not set again within 50 ms by a late command.
fn is_gone_for_good(servers: &[Server], key: &str) -> bool {
    let is_gone = || stored(servers, key) == 0;
    let has_gone = eventually(is_gone);
    std::thread::sleep(ms(50));
    has_gone && is_gone()
}

/// The server was a replica for a moment, and has the data of its former primary now.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_with_the_data_of_another_one_is_reported() {
    let servers = servers(2);
    servers[1].query::<()>(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"]);
    let primary = Proxy::start(&servers[1]);
    let port = primary.url().rsplit_once(':').unwrap().1.to_owned();
    let client = client(&servers[..1], LONG_TTL).await;
    let mut events = client.events();
    servers[0].query::<()>(&["REPLICAOF", "127.0.0.1", &port]);
    let is_synchronised = || {
        let info: String = servers[0].query(&["INFO", "replication"]);
        info.contains("master_link_status:up")
    };
    assert!(eventually(is_synchronised));
    servers[0].query::<()>(&["REPLICAOF", "NO", "ONE"]);
    servers[0].query::<()>(&["CLIENT", "KILL", "TYPE", "normal"]);
    loop {
        if let Event::LocksAtRisk { risk, .. } = events.next().await.unwrap() {
            assert_eq!(risk, Risk::OtherData);
            break;
        }
    }
}

/// Someone has changed the policy since the client connected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_key_is_followed_by_a_warning_that_the_server_evicts_keys() {
    let servers = [Server::start_with(&["--maxmemory", "100mb"])];
    let client = client(&servers, LONG_TTL).await;
    let mut events = client.events();
    let held = client.acquire("k").await.unwrap();
    servers[0].query::<()>(&["CONFIG", "SET", "maxmemory-policy", "allkeys-lru"]);
    servers[0].query::<()>(&["DEL", "k"]);
    held.extend().await.unwrap_err();
    let next_risk = async {
        loop {
            if let Event::LocksAtRisk { risk, .. } = events.next().await.unwrap() {
                return risk;
            }
        }
    };
    let risk = timeout(TIMEOUT, next_risk).await.expect("a warning");
    assert_eq!(risk, Risk::Eviction { policy: "allkeys-lru".to_owned() });
}

// ---- nodes that work ----------------------------------------------------------------------------

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_client_excludes_another() {
    for count in [1, 3, 5] {
        let servers = servers(count);
        let (first, second) = (client(&servers, LONG_TTL).await, client(&servers, LONG_TTL).await);
        let guard = first.acquire_within("k", Duration::MAX).await.unwrap();
        assert!(guard.is_held());
        assert_eq!(guard.key(), "k");
        assert!(guard.remaining() <= LONG_TTL && guard.valid_until() > now());

        let denied = second.try_acquire("k").await.unwrap_err();
        let AcquireError::Taken { last, .. } = denied else { panic!("{denied}") };
        let taken = last.iter().filter(|&(_, vote)| *vote == Vote::Taken).count();
        assert!(taken > count / 2, "{last}");
        let late = second.acquire_within("k", ms(300)).await.unwrap_err();
        assert!(matches!(late, AcquireError::TimedOut { last: Some(_), .. }), "{late}");

        assert!(guard.release().await.unwrap().unsettled.is_empty());
        assert!(second.try_acquire("k").await.unwrap().is_held());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_one_of_several_clients_holds_the_lock_at_a_time() {
    let servers = servers(3);
    let holders = Arc::new(AtomicUsize::new(0));
    let mut tasks = Vec::new();
    for _ in 0..4 {
        let retry = Retry {
            attempts: None,
            delay_min: Duration::from_millis(1),
            delay_max: Duration::from_millis(20),
        };
        let client = builder(&servers).ttl(LONG_TTL).retry(retry).connect().await.unwrap();
        let holders = Arc::clone(&holders);
        tasks.push(tokio::spawn(async move {
            for _ in 0..10 {
                let guard = client.acquire("k").await.unwrap();
                assert_eq!(holders.fetch_add(1, Ordering::SeqCst), 0);
                sleep(ms(1)).await;
                assert_eq!(holders.fetch_sub(1, Ordering::SeqCst), 1);
                assert!(guard.release().await.unwrap().unsettled.is_empty());
            }
        }));
    }
    for task in tasks {
        task.await.unwrap();
    }
    assert_eq!(stored(&servers, "k"), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_key_is_stored_verbatim_with_a_unique_value() {
    let servers = servers(1);
    let client = client(&servers, LONG_TTL).await;
    let mut values = Vec::new();
    for _ in 0..3 {
        let guard = client.acquire("a key: verbatim\r\n").await.unwrap();
        let value = servers[0].get("a key: verbatim\r\n").unwrap();
        assert_eq!(value.len(), 16);
        assert!(!values.contains(&value));
        values.push(value);
        let left: i64 = servers[0].query(&["PTTL", "a key: verbatim\r\n"]);
        assert!((50_000..=60_001).contains(&left), "{left}");
        assert!(guard.release().await.unwrap().unsettled.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_acquisition_dropped_at_any_moment_leaves_no_key() {
    let servers = servers(3);
    let client = client(&servers, LONG_TTL).await;
    for step in 0..60 {
        let acquiring = client.acquire("k");
        if let Ok(guard) = timeout(Duration::from_micros(step * 25), acquiring).await {
            drop(guard.unwrap());
        }
    }
    assert!(is_gone_for_good(&servers, "k"));
    assert!(client.try_acquire("k").await.unwrap().is_held());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_can_hold_thousands_of_leases() {
    let servers = servers(3);
    let client = builder(&servers).ttl(LONG_TTL).node_timeout(TIMEOUT).connect().await.unwrap();
    let mut tasks = Vec::new();
    for lease in 0..2_000 {
        let client = client.clone();
        tasks.push(tokio::spawn(async move { client.try_acquire(&format!("k{lease}")).await }));
    }
    let mut guards = Vec::new();
    for task in tasks {
        guards.push(task.await.unwrap().unwrap());
    }
    assert!(guards.iter().all(|guard| guard.is_held()));
    let all_have = |keys| servers.iter().all(|server| server.query::<usize>(&["DBSIZE"]) == keys);
    assert!(eventually(|| all_have(2_000)));
    drop(guards);
    assert!(eventually(|| all_have(0)));
}

// ---- several keys -------------------------------------------------------------------------------

const PAIR: [&str; 2] = ["account:2", "account:1"];

#[tokio::test]
async fn all_keys_are_held_extended_and_released_together() {
    for (count, quorum) in [(1, 1), (3, 2)] {
        let servers = servers(count);
        let client = client(&servers, ms(5_000)).await;
        let guard = client.lock_all(PAIR).try_acquire().await.unwrap();
        assert_eq!(guard.key(), "account:1, account:2");
        assert_eq!(guard.keys().collect::<Vec<_>>(), ["account:1", "account:2"]);
        for server in &servers {
            let [first, second] = PAIR.map(|key| server.get(key));
            assert_eq!(first.unwrap(), second.unwrap());
            for key in PAIR {
                server.query::<()>(&["PEXPIRE", key, "1000"]);
            }
        }
        guard.extend().await.unwrap();
        // Not all nodes need to be extended: one that has not answered the acquisition yet is not
        // asked.
        let is_extended = |server: &&Server, key| server.query::<i64>(&["PTTL", key]) > 1_000;
        for key in PAIR {
            assert!(servers.iter().filter(|server| is_extended(server, key)).count() >= quorum);
        }
        assert!(guard.release().await.unwrap().unsettled.is_empty());
        assert_eq!(PAIR.map(|key| stored(&servers, key)), [0, 0]);
    }
}

#[tokio::test]
async fn a_node_without_free_memory_stores_none_of_the_keys() {
    let server = Server::start_with(&["--maxmemory", "1", "--maxmemory-policy", "noeviction"]);
    let servers = [server];
    let client = client(&servers, ms(5_000)).await;
    let error = client.lock_all(PAIR).try_acquire().await.unwrap_err();
    assert!(error.to_string().contains("OOM"), "{error}");
    assert_eq!(PAIR.map(|key| stored(&servers, key)), [0, 0]);
}

// ---- notifications ------------------------------------------------------------------------------

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_release_wakes_a_waiter_of_another_client() {
    // Longer than any test: only a notification can lead to a second attempt.
    let retry = Retry {
        attempts: None,
        delay_min: Duration::from_secs(60),
        delay_max: Duration::from_secs(60),
    };
    for count in [1, 3] {
        let servers = servers(count);
        let connect = || builder(&servers).ttl(LONG_TTL).retry(retry).wake_up(true).connect();
        let (first, second) = (connect().await.unwrap(), connect().await.unwrap());
        let held = first.acquire("k").await.unwrap();
        let waiter = tokio::spawn(async move { second.acquire("k").await.unwrap() });
        let channels = || servers[0].query::<Vec<String>>(&["PUBSUB", "CHANNELS"]);
        assert!(eventually(|| channels() == ["leasehold:released:k"]));
        // After subscribing, the client tries once more, in case it has missed a release.
        sleep(ms(50)).await;
        assert!(!waiter.is_finished());
        let _ = held.release().await.unwrap();
        let guard = timeout(TIMEOUT, waiter).await.expect("woken before the retry").unwrap();
        assert!(guard.is_held());
        // No task waits any more. The client unsubscribes when it receives the next notification.
        let _ = guard.release().await.unwrap();
        assert!(eventually(|| channels().is_empty()));
    }
}

// ---- loss ---------------------------------------------------------------------------------------

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_whose_keys_are_overwritten_is_lost_as_taken() {
    let servers = servers(3);
    let client = client(&servers, ms(1_500)).await;
    let guard = client.acquire("k").await.unwrap();
    servers[0].query::<()>(&["SET", "k", "another"]);
    servers[1].query::<()>(&["DEL", "k"]);
    servers[1].query::<()>(&["LPUSH", "k", "another type"]);
    assert_eq!(timeout(TIMEOUT, guard.lost()).await.unwrap(), Loss::Taken);
    drop(guard);
    assert!(eventually(|| servers[2].get("k").is_none()));
    assert_eq!(servers[0].get("k").as_deref(), Some("another"));
    assert_eq!(servers[1].query::<String>(&["TYPE", "k"]), "list");
}

// ---- restarts and failed connections ------------------------------------------------------------

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_is_lost_when_its_only_node_restarts() {
    let mut servers = servers(1);
    let client = builder(&servers).ttl(LONG_TTL).renew_every(ms(300)).connect().await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    servers[0].restart();
    assert_eq!(timeout(TIMEOUT, guard.lost()).await.unwrap(), Loss::Gone);
    assert!(timeout(TIMEOUT, client.acquire("k")).await.unwrap().unwrap().is_held());
}

#[tokio::test]
async fn with_newly_started_servers_the_error_says_when_leases_can_start() {
    // With frozen clocks, the servers report no uptime however late the client connects.
    let servers = [(); 3].map(|()| Server::start_with_clock(Program::Redis, &[]));
    let client = builder(&servers).restart_guard(true).max_ttl(ms(90_000)).connect().await.unwrap();
    let error = client.try_acquire("k").await.unwrap_err();
    let AcquireError::Unavailable { attempts: 1, last, .. } = &error else { panic!("{error:?}") };
    let all = last.iter().all(|(_, vote)| matches!(vote, Vote::Guarded { .. }));
    assert!(all, "{error}");
    let wait = last.guarded_for().unwrap();
    assert!(wait > Duration::from_secs(60) && wait <= Duration::from_secs(91), "{wait:?}");
    let text = error.to_string();
    assert!(text.starts_with("\"k\" was not acquired: 3 of 3 nodes may have restarted "), "{text}");
    assert!(text.contains("; no lock can be acquired for "), "{text}");
    // The client sent no SET, because it does not ask guarded nodes.
    assert_eq!(stored(&servers, "k"), 0);
    let sets: String = servers[0].query(&["INFO", "commandstats"]);
    assert!(!sets.contains("cmdstat_set:"), "{sets}");
}

/// The reply arrives in the meantime, but the runtime has not noticed it when the client's task runs.
#[tokio::test]
async fn connections_survive_code_that_blocks_the_runtime() {
    let servers = servers(1);
    let timeout = Duration::from_millis(50);
    let client = builder(&servers).node_timeout(timeout).connect().await.unwrap();
    let guard = client.acquire("a").await.unwrap();
    let mut events = client.events();
    let (acquired, ()) = tokio::join!(client.acquire("b"), async {
        tokio::task::yield_now().await;
        std::thread::sleep(4 * timeout);
        drop(guard);
    });
    drop(acquired.unwrap());
    while let Ok(Some(event)) = tokio::time::timeout(timeout, events.next()).await {
        assert!(!matches!(event, Event::NodeDown { .. }), "{event:?}");
    }
}

/// When a connection fails, a `SET` on it can arrive after the release on the next connection. The
/// client kills the old connection first, so that the server does not execute it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_connection_is_killed_before_the_release() {
    let server = Server::start();
    let proxy = Proxy::start(&server);
    let node = Client::builder()
        .node(proxy.url())
        .fresh_servers(true)
        .ttl(LONG_TTL)
        .node_timeout(ms(14_000));
    let client = node.connect().await.unwrap();
    for _ in 0..5 {
        proxy.hold();
        let attempt = tokio::spawn({
            let client = client.clone();
            async move { client.try_acquire("k").await }
        });
        sleep(ms(20)).await;
        proxy.cut();
        assert!(timeout(TIMEOUT, attempt).await.unwrap().unwrap().is_err());
        // On the new connection this follows the release of "k".
        let guard = timeout(TIMEOUT, client.acquire("next")).await.unwrap().unwrap();
        proxy.deliver();
        assert!(guard.release().await.unwrap().unsettled.is_empty());
        assert!(is_gone_for_good(std::slice::from_ref(&server), "k"));
    }
}

/// If the server does not permit `CLIENT KILL`, the release is sent anyway.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_permission_for_client_kill_leases_are_still_released() {
    let server = Server::start();
    server.query::<()>(&["ACL", "SETUSER", "default", "-client|kill"]);
    let proxy = Proxy::start(&server);
    let client = Client::builder()
        .node(proxy.url())
        .fresh_servers(true)
        .ttl(LONG_TTL)
        .connect()
        .await
        .unwrap();
    server.pause();
    assert!(timeout(ms(10), client.acquire("k")).await.is_err());
    let before = proxy.connections();
    proxy.cut();
    assert!(eventually(|| proxy.connections() > before));
    server.resume();
    let guard = timeout(TIMEOUT, client.acquire("next")).await.unwrap().unwrap();
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    // Every release was acknowledged.
    assert!(client.shutdown().await.unwrap().unsettled.is_empty());
}

// ---- shutdown -----------------------------------------------------------------------------------

#[test]
fn calls_fail_instead_of_hanging_after_the_runtime_has_ended() {
    let servers = servers(1);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = runtime.block_on(client(&servers, ms(500)));
    let guard = runtime.block_on(client.acquire("k")).unwrap();
    let second = runtime.block_on(client.acquire("l")).unwrap();
    drop(runtime);
    let other = tokio::runtime::Runtime::new().unwrap();
    other.block_on(async {
        let late = timeout(TIMEOUT, client.acquire("k")).await.unwrap();
        assert!(matches!(late, Err(AcquireError::Closed)));
        assert_eq!(timeout(TIMEOUT, guard.lost()).await.unwrap(), Loss::Expired);
        assert!(!guard.is_held());
        assert_eq!(timeout(TIMEOUT, second.release()).await.unwrap(), Err(ReleaseError::Closed));
    });
}

#[test]
fn calls_from_another_runtime_fail_after_the_runtime_of_the_client_has_ended() {
    let servers = servers(1);
    let own = tokio::runtime::Runtime::new().unwrap();
    let client = own.block_on(builder(&servers).ttl(ms(700)).connect()).unwrap();
    let held = own.block_on(client.acquire("k")).unwrap();
    let other = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    // Until then, the client can be used from other runtimes.
    other.block_on(async {
        let guard = timeout(TIMEOUT, client.acquire("elsewhere")).await.unwrap().unwrap();
        assert!(guard.extend().await.is_ok());
        assert!(guard.release().await.unwrap().unsettled.is_empty());
    });
    let waiting = {
        let client = client.clone();
        std::thread::spawn(move || {
            let third = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            third.block_on(async { timeout(TIMEOUT, client.acquire("k")).await.unwrap() })
        })
    };
    std::thread::sleep(ms(50));
    let mut events = client.events();
    drop(own);
    assert_eq!(waiting.join().unwrap().unwrap_err(), AcquireError::Closed);
    other.block_on(async {
        let late = timeout(TIMEOUT, client.acquire("l")).await.unwrap();
        assert_eq!(late.unwrap_err(), AcquireError::Closed);
        let within = timeout(TIMEOUT, client.acquire_within("l", LONG_TTL)).await.unwrap();
        assert_eq!(within.unwrap_err(), AcquireError::Closed);
        let work = timeout(TIMEOUT, client.with_lock("l", |_| async {})).await.unwrap();
        assert!(work.is_err());
        let extended = timeout(TIMEOUT, held.extend()).await.unwrap();
        assert_eq!(extended.unwrap_err(), ExtendError::Closed);
        while timeout(TIMEOUT, events.next()).await.unwrap().is_some() {}
        assert_eq!(client.events().next().await, None);
        assert_eq!(timeout(TIMEOUT, held.lost()).await.unwrap(), Loss::Expired);
        assert_eq!(timeout(TIMEOUT, held.release()).await.unwrap(), Err(ReleaseError::Closed));
        let down = timeout(TIMEOUT, client.shutdown()).await.unwrap();
        assert_eq!(down, Err(ReleaseError::Closed));
    });
}

// ---- connecting ---------------------------------------------------------------------------------

#[tokio::test]
async fn the_same_server_under_two_urls_is_rejected() {
    let server = Server::start();
    let url = server.url();
    let error = Client::builder().node(&url).node(&url).connect().await.unwrap_err();
    assert!(matches!(error, ConnectError::DuplicateNode { .. }));

    let other_name = tempfile::tempdir().unwrap();
    let link = other_name.path().join("s");
    std::os::unix::fs::symlink(server.socket(), &link).unwrap();
    let other_url = format!("unix://{}", link.display());
    let error = Client::builder().nodes([&url, &other_url]).connect().await.unwrap_err();
    assert!(matches!(error, ConnectError::DuplicateNode { .. }), "{error:?}");
    let text = error.to_string();
    assert!(text.contains(&url) && text.contains(&other_url), "{text}");
}

#[tokio::test]
async fn a_wrong_password_is_reported_with_the_error_of_the_server() {
    let server = Server::start();
    server.query::<()>(&["CONFIG", "SET", "requirepass", "right"]);
    let quick = |url: String| Client::builder().node(url).connect_timeout(ms(500));
    let text = quick(server.url()).connect().await.unwrap_err().to_string();
    assert!(text.contains("NOAUTH"), "{text}");
    let wrong = quick(format!("{}?pass=wrong", server.url())).connect().await;
    let text = wrong.unwrap_err().to_string();
    assert!(text.contains("AUTH was refused") && !text.contains("wrong"), "{text}");
    let right = quick(format!("{}?pass=right&db=3", server.url())).connect_timeout(TIMEOUT);
    let client = right.connect().await.unwrap();
    assert!(client.try_acquire("k").await.unwrap().is_held());
}
