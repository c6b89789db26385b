//! What a server can do is tried, and what it does not promise is not assumed.

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, State, User, Version};
use leasehold::{AcquireError, Client, Loss};
use tokio::time::{Instant, sleep};

use crate::{get, ms};

fn node(version: Version, rules: &str) -> Nodes {
    let user = User::new("default", &format!("on nopass &* +@all {rules}")).unwrap();
    Nodes::with_options([Options { version, users: vec![user], ..Options::default() }])
}

fn answer(nodes: &Nodes, request: &[&str], reply: Option<&str>) {
    (0..nodes.len()).for_each(|node| nodes.server(node, |server, _| server.answer(request, reply)));
}

const UNSUPPORTED: Option<&str> = Some("-ERR not like this\r\n");

#[tokio::test(start_paused = true)]
async fn set_ifeq_is_tried_on_an_internal_key_or_else_by_the_first_renewal() {
    for (prefix, script) in [("app:", "evalsha"), ("forbidden:", "eval")] {
        let nodes = node(Version::VALKEY_9_1, "~app:*");
        answer(&nodes, &["SET", "app:handshake"], UNSUPPORTED);
        let client =
            Client::builder().nodes(&nodes).internal_prefix(prefix).connect().await.unwrap();
        let guard = client.acquire("app:k").await.unwrap();
        answer(&nodes, &["SET", "app:k", &get(&nodes, 0, "app:k").unwrap(), "IFEQ"], UNSUPPORTED);
        // A renewal that was refused is repeated with the whole script.
        for script in [script, "evalsha"] {
            let before = nodes.calls(script);
            guard.extend().await.unwrap();
            assert_eq!(nodes.calls(script), before + 1, "{prefix}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_lock_leaves_out_the_nodes_where_it_could_not_be_renewed() {
    for lacking in 1..=2 {
        let options = |node: u64| {
            let lack = if node < lacking { "-eval" } else { "" };
            let user = User::new("default", &format!("on nopass ~* +@all {lack}")).unwrap();
            Options {
                version: Version::REDIS_8_6,
                users: vec![user],
                seed: node,
                ..Options::default()
            }
        };
        let nodes = Nodes::with_options((0..3).map(options));
        let client = Client::connect(&nodes).await.unwrap();
        let ticket = client.lock("given").no_renewal().acquire().await.unwrap().hand_over().await;
        let given = get(&nodes, 2, "given");
        let results = [client.acquire("k").await, client.adopt(&ticket.unwrap()).await];
        sleep(ms(100)).await;
        if lacking == 1 {
            sleep(ms(60_000)).await;
            assert!(results.iter().all(|guard| guard.as_ref().unwrap().is_held()));
            assert_eq!((nodes.holding("k"), nodes.holding("given")), (2, 2));
        } else {
            for error in results.map(Result::unwrap_err) {
                assert!(
                    matches!(error, AcquireError::Unavailable { attempts: 1, .. }),
                    "{error:?}"
                );
                assert!(
                    error.to_string().contains("2 of 3 not sent: the user lacks +eval"),
                    "{error}"
                );
            }
            assert_eq!((nodes.holding("k"), get(&nodes, 2, "given")), (0, given));
        }
    }
}

/// The address of a node may lead to another product after a failover.
#[tokio::test(start_paused = true)]
async fn a_lock_that_moves_from_valkey_to_redis_sends_no_set_ifeq_there() {
    let nodes = node(Version::VALKEY_9_1, "~* -@scripting");
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.lock("k").min_hold(ms(60_000)).acquire().await.unwrap();
    let users = vec![User::new("default", "on nopass ~* +@all -@scripting").unwrap()];
    let redis = Options { version: Version::REDIS_8_6, users, seed: 1, ..Options::default() };
    nodes.fail_over(0, redis, true);
    // The client connects again, and its probes include a plain `SET`.
    guard.extend().await.unwrap_err();
    sleep(ms(1_000)).await;
    let before = nodes.calls("set");
    assert_eq!(guard.lost().await, Loss::Expired);
    sleep(ms(5_000)).await;
    assert_eq!(nodes.calls("set"), before);
}

/// The script that replaces a refused renewal must not run after the release.
#[tokio::test(start_paused = true)]
async fn a_renewal_is_repeated_only_while_the_lock_is_held() {
    for is_released in [false, true] {
        let nodes = node(Version::REDIS_8_6, "~*");
        let client = Client::connect(&nodes).await.unwrap();
        let guard = client.acquire("k").await.unwrap();
        nodes.command(0, &["SCRIPT", "FLUSH"]);
        nodes.set_delay(|_| ms(10));
        let (lease, before) = (guard.lease().clone(), nodes.calls("eval"));
        let work = async {
            sleep(ms(if is_released { 1 } else { 100 })).await;
            guard.release().await.unwrap();
        };
        assert_eq!(tokio::join!(lease.extend(), work).0.is_ok(), !is_released);
        sleep(ms(100)).await;
        assert_eq!(nodes.calls("eval") - before, u64::from(!is_released));
    }
}

#[tokio::test(start_paused = true)]
async fn a_renewal_is_repeated_only_once() {
    let nodes = node(Version::REDIS_7_0, "~*");
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    nodes.set_delay(|_| ms(1));
    for command in ["EVAL", "EVALSHA"] {
        answer(&nodes, &[command], Some("-NOSCRIPT No matching script\r\n"));
    }
    let started = Instant::now();
    let error = guard.extend().await.unwrap_err().to_string();
    assert!(error.contains("NOSCRIPT") && started.elapsed() < ms(10), "{error}");
}

/// Each round trip takes 20 ms, and the first opens the socket.
#[tokio::test(start_paused = true)]
async fn the_probes_of_a_user_with_all_commands_take_one_round_trip_or_two_on_valkey() {
    let round_trips = async |version, keys| {
        let nodes = node(version, keys);
        nodes.set_delay(|_| ms(10));
        let started = Instant::now();
        let client = Client::connect(&nodes).await.unwrap();
        let connected = started.elapsed();
        let guard = client.acquire("k").await.unwrap();
        guard.extend().await.unwrap();
        guard.release().await.unwrap();
        [connected, started.elapsed() - connected].map(|time| time.as_millis() / 20)
    };
    for keys in ["~*", "~k"] {
        assert_eq!(round_trips(Version::REDIS_7_0, keys).await, [2, 3]);
        assert_eq!(round_trips(Version::REDIS_8_6, keys).await, [2, 3]);
    }
    assert_eq!(round_trips(Version::VALKEY_9_1, "~*").await, [3, 3]);
    assert_eq!(round_trips(Version::VALKEY_9_1, "~k").await, [2, 3]);
}

/// Like ElastiCache Serverless.
#[tokio::test(start_paused = true)]
async fn scripts_that_are_refused_without_a_key_are_tried_with_one() {
    for keys in ["~*", "~k"] {
        let nodes = node(Version::REDIS_7_0, keys);
        nodes.set_delay(|_| ms(10));
        let refuse_first_scripts = async {
            answer(&nodes, &["EVAL"], UNSUPPORTED);
            answer(&nodes, &["EVALSHA"], UNSUPPORTED);
            while nodes.calls("ping") == 0 {
                sleep(ms(1)).await;
            }
            answer(&nodes, &["EVAL"], None);
            answer(&nodes, &["EVALSHA"], None);
        };
        let (client, ()) = tokio::join!(Client::connect(&nodes), refuse_first_scripts);
        let client = client.unwrap();
        assert_eq!(nodes.calls("ping"), 1, "the first connection is used");
        let guard = client.acquire("k").await.unwrap();
        let before = nodes.calls("evalsha");
        guard.extend().await.unwrap();
        assert_eq!(nodes.calls("evalsha"), before + 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_replica_is_recognized_without_info() {
    for (rules, hello) in [("~* -@dangerous", None), ("~* -info", UNSUPPORTED)] {
        let nodes = node(Version::REDIS_7_0, rules);
        answer(&nodes, &["HELLO"], hello);
        Client::connect(&nodes).await.unwrap();
        nodes.server(0, |server, _| server.set_state(State::Replica));
        let error = Client::connect(&nodes).await.unwrap_err().to_string();
        assert!(error.contains("is a replica"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_client_id_a_lease_survives_a_silent_connection() {
    for ttl in [ms(1_000), ms(10_000)] {
        let nodes = node(Version::REDIS_7_0, "~* -client|id");
        let client = Client::builder().nodes(&nodes).ttl(ttl).connect().await.unwrap();
        let guard = client.acquire("k").await.unwrap();
        nodes.silence_connections(0);
        sleep(ttl * 3).await;
        assert!(guard.is_held(), "{ttl:?}");
    }
}

/// Like Kvrocks, where a marker script proves nothing either.
#[tokio::test(start_paused = true)]
async fn without_a_run_id_a_new_connection_is_no_restart() {
    for (process_id, uptime_s, counts) in [(7, 1_010, true), (8, 1_010, false), (7, 0, false)] {
        let nodes = node(Version::REDIS_7_0, "~* -script");
        let report = |process_id, uptime_s| {
            let info = format!("process_id:{process_id}\r\nuptime_in_seconds:{uptime_s}\r\n");
            answer(&nodes, &["INFO"], Some(&format!("${}\r\n{info}\r\n", info.len())));
        };
        report(7, 1_000);
        let client = Client::builder().nodes(&nodes).restart_guard(true).connect().await.unwrap();
        sleep(ms(10_000)).await;
        report(process_id, uptime_s);
        nodes.reset_connections(0);
        sleep(ms(100)).await;
        assert_eq!(client.acquire_within("k", ms(100)).await.is_ok(), counts);
    }
}

/// Like a TCP forwarder in front of a dead server, or like twemproxy.
#[tokio::test(start_paused = true)]
async fn a_connection_that_is_closed_in_the_handshake_points_to_a_dead_server_and_then_to_a_proxy()
{
    let nodes = Nodes::start(1);
    answer(&nodes, &["PING"], Some(""));
    let close = async {
        sleep(ms(10)).await;
        nodes.reset_connections(0);
    };
    let builder = Client::builder().nodes(&nodes).connect_timeout(ms(15));
    let error = tokio::join!(builder.connect(), close).0.unwrap_err().to_string();
    let causes = [error.find("server behind it is running"), error.find("twemproxy")];
    assert!(causes[0].is_some() && causes.is_sorted(), "{error}");
}

/// Behind one address, the counter's shard may have answered before the previous holder came.
#[tokio::test(start_paused = true)]
async fn tokens_grow_if_the_count_overtakes_the_lock() {
    for count in [1, 3] {
        let nodes = Nodes::start(count);
        let client = Client::connect(&nodes).await.unwrap();
        let lock = client.lock("k").fenced();
        let earlier = lock.acquire().await.unwrap().fencing_token();
        sleep(ms(100)).await;
        nodes.set_delay(|_| ms(10));
        answer(&nodes, &["XADD"], Some("$3\r\n1-0\r\n"));
        let end_of_overtaking = async {
            sleep(ms(15)).await;
            answer(&nodes, &["XADD"], None);
        };
        let later = tokio::join!(lock.acquire(), end_of_overtaking).0.unwrap().fencing_token();
        assert!(later > earlier, "{later} after {earlier}");
    }
}
