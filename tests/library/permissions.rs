//! Locks of users with few permissions, on each installed server. `docs/urls.md` lists what they need.

mod features;

use leasehold::{AcquireError, Client};
use leasehold_tests::permissions::{KEYS, Monitor, advised_rules, create_user, permit};
use leasehold_tests::{LONG_TTL, Program, Server, TIMEOUT, eventually, is_installed, programs};

fn builder(url: &str) -> leasehold::Builder {
    Client::builder().node(url).fresh_servers(true).ttl(LONG_TTL).connect_timeout(TIMEOUT)
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn locks_work_on_a_new_connection_without_dangerous_commands() {
    for program in programs() {
        let server = Server::start_program(program);
        let url = create_user(&server, "~lock:* +@all -@dangerous");
        let client = builder(&url).connect().await.unwrap();
        for _ in 0..2 {
            let guard = client.lock_all(["lock:k", "lock:l"]).acquire().await.unwrap();
            guard.extend().await.unwrap();
            assert!(guard.release().await.unwrap().unsettled.is_empty());
            assert_eq!(server.query::<u64>(&["DBSIZE"]), 0);
            server.query::<()>(&["CLIENT", "KILL", "TYPE", "normal"]);
        }
    }
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn probes_leave_no_denials_for_a_user_with_the_internal_keys() {
    for program in programs() {
        let server = Server::start_program(program);
        // Since version 7, the key that earlier releases have named is enough.
        let keys = if program == Program::Redis6_2 { "handshake*" } else { "handshake" };
        let url =
            create_user(&server, &format!("~leasehold:{keys} +@all -@dangerous +info +client"));
        builder(&url).connect().await.unwrap();
        assert_eq!(server.query::<Vec<redis::Value>>(&["ACL", "LOG"]), [], "{program:?}");
        assert_eq!(server.query::<u64>(&["DBSIZE"]), 0);
    }
}

/// With the prefix `shop:`, the key of the probes may well be the application's.
#[tokio::test]
#[ignore = "needs other programs"]
async fn probes_spare_a_key_of_their_name() {
    for program in programs() {
        let server = Server::start_program(program);
        for (value, lack) in [("", ""), ("data", "-del"), ("", "-@scripting"), ("data", "-eval")] {
            server.query::<()>(&["SET", "shop:handshake", value]);
            let url = create_user(&server, &format!("~* +@all {lack}"));
            // Older servers refuse a user without scripts, but only after the probes.
            let _ = builder(&url).internal_prefix("shop:").connect().await;
            assert_eq!(server.get("shop:handshake").as_deref(), Some(value), "{program:?} {lack}");
            assert_eq!(server.query::<i64>(&["PTTL", "shop:handshake"]), -1);
            assert_eq!(server.query::<u64>(&["DBSIZE"]), 1);
        }
    }
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn a_user_who_cannot_renew_on_redis_keeps_what_needs_no_renewal() {
    if !is_installed(Program::Redis8_6) {
        return;
    }
    let server = Server::start_program(Program::Redis8_6);
    let client =
        builder(&create_user(&server, "~lock:* +set +delex +get +pttl")).connect().await.unwrap();
    let mut monitor = Monitor::start(&server);
    let refused = client.acquire("lock:k").await.unwrap_err();
    assert!(matches!(refused, AcquireError::Unavailable { attempts: 1, .. }), "{refused:?}");
    assert!(refused.to_string().contains("the user lacks +pexpire +eval: "), "{refused}");
    assert!(!monitor.lines(&server).iter().any(|line| line.contains("lock:k")));

    let guard = client.lock("lock:k").no_renewal().acquire().await.unwrap();
    assert!(client.status("lock:k").await.nodes[0].1.holder().is_some());
    let refused = guard.extend().await.unwrap_err().to_string();
    assert!(refused.contains("the user lacks +pexpire +eval: ") && guard.is_held(), "{refused}");
    // A new connection to the same server keeps the lock, too.
    server.query::<()>(&["CLIENT", "KILL", "USER", "app"]);
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    assert_eq!(server.get("lock:k"), None);
    assert_eq!(monitor.conditional_sets(&server), [""; 0]);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_cluster_needs_the_rules_that_its_error_names() {
    let (server, port) = Server::start_on_free_port("--port", &["--cluster-enabled", "yes"]);
    server.query::<()>(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
    assert!(eventually(|| server.query::<String>(&["CLUSTER", "INFO"]).contains("state:ok")));
    create_user(&server, &format!("{KEYS} {}", advised_rules()));
    let url = format!("redis+cluster://app:secret@127.0.0.1:{port}");
    let error = builder(&url).connect().await.unwrap_err().to_string();
    assert!(error.contains("'cluster|slots'"), "{error}");
    permit(&server, "+cluster|slots");
    let client = builder(&url).connect().await.unwrap();
    let error = client.acquire_within("lock:k", TIMEOUT).await.unwrap_err();
    assert!(matches!(error, leasehold::AcquireError::Unavailable { .. }), "{error:?}");
    assert!(error.to_string().contains("+cluster|nodes"), "{error}");
    permit(&server, "+cluster|nodes");
    let client = builder(&url).connect().await.unwrap();
    let guard = client.acquire("lock:k").await.unwrap();
    guard.extend().await.unwrap();
    assert!(guard.release().await.unwrap().unsettled.is_empty());
}
