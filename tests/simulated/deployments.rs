//! Servers behind Sentinels, credentials that expire, and connections that fail silently.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, State};
use leasehold::{Builder, Client};
use tokio::time::{Instant, sleep};

use crate::{get, ms};

pub(crate) const URL: &str = "redis+sentinel://node-0,node-1/mymaster";

/// Two Sentinels, and two servers of which they know the first as the primary.
pub(crate) fn sentinels() -> Nodes {
    let nodes = Nodes::start(4);
    announce(&nodes, 0, 2);
    announce(&nodes, 1, 2);
    nodes
}

/// Lets a Sentinel announce a primary.
pub(crate) fn announce(nodes: &Nodes, sentinel: usize, primary: usize) {
    let known = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"];
    let address = format!("*2\r\n$6\r\nnode-{primary}\r\n$4\r\n6379\r\n");
    nodes.server(sentinel, |server, _| {
        server.answer(&["SENTINEL"], None);
        server.answer(&known, Some(&address));
        server.answer(&["SENTINEL"], Some("*-1\r\n"));
        server.answer(&["INFO"], Some("$21\r\nredis_mode:sentinel\r\n\r\n"));
    });
}

fn builder(nodes: &Nodes, url: &str) -> Builder {
    Client::builder().node(nodes.host(7, 0).endpoint(url).unwrap())
}

async fn connect_error(nodes: &Nodes, url: &str) -> String {
    builder(nodes, url).connect().await.unwrap_err().to_string()
}

#[tokio::test(start_paused = true)]
async fn without_the_restart_guard_one_sentinel_leads_a_lock_to_the_new_primary() {
    let nodes = sentinels();
    let client = builder(&nodes, URL).restart_guard(false).connect().await.unwrap();
    assert_eq!(client.nodes(), ["redis+sentinel://node-0:26379,node-1:26379/mymaster"]);
    let guard = client.acquire("k").await.unwrap();
    let token = get(&nodes, 2, "k").unwrap();
    nodes.command(3, &["SET", "k", &token, "PX", "10000"]);
    nodes.server(2, |server, _| server.set_state(State::Replica));
    sleep(ms(4_000)).await;
    // Only the second Sentinel has heard of the failover.
    announce(&nodes, 1, 3);
    sleep(ms(60_000)).await;
    assert!(guard.is_held());
    guard.release().await.unwrap();
    assert_eq!(get(&nodes, 3, "k"), None);
}

#[tokio::test(start_paused = true)]
async fn one_sentinel_is_enough_to_connect() {
    let nodes = sentinels();
    nodes.stop(0);
    let before = Instant::now();
    builder(&nodes, URL).connect().await.unwrap();
    assert!(before.elapsed() < ms(100));
    nodes.restart(0, false);
    nodes.isolate(0);
    builder(&nodes, URL).connect().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn sentinels_with_a_password_get_the_login_of_the_url() {
    let with_password = |_| Options { password: Some("secret".to_owned()), ..Options::default() };
    let nodes = Nodes::with_options((0..2).map(with_password));
    announce(&nodes, 0, 1);
    let client = builder(&nodes, "redis+sentinel://:secret@node-0/mymaster").connect().await;
    assert!(client.unwrap().acquire("k").await.unwrap().is_held());
}

#[tokio::test(start_paused = true)]
async fn errors_name_the_url_that_fits_the_server() {
    let nodes = sentinels();
    let unknown = connect_error(&nodes, "redis+sentinel://node-0/other").await;
    assert!(unknown.contains("no primary \"other\"") && unknown.contains("MASTERS"), "{unknown}");
    let server = connect_error(&nodes, "redis+sentinel://node-2/mymaster").await;
    assert!(server.contains("write its URL as redis://"), "{server}");
    let sentinel = connect_error(&nodes, "redis://node-0").await;
    assert!(sentinel.contains("redis+sentinel://host:port/name"), "{sentinel}");
    announce(&nodes, 0, 9);
    let unreachable = connect_error(&nodes, "redis+sentinel://node-0/mymaster").await;
    assert!(unreachable.contains("node-9:6379: unknown host"), "{unreachable}");
}

/// While the address still leads to the old primary, connecting again at once does not help.
#[tokio::test(start_paused = true)]
async fn a_replica_is_not_flooded_with_connections() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    nodes.server(0, |server, _| server.set_state(State::Replica));
    drop(guard);
    let before = nodes.calls("client|id");
    sleep(ms(5_000)).await;
    let connections = nodes.calls("client|id") - before;
    assert!((5..20).contains(&connections), "{connections}");
    nodes.server(0, |server, _| server.set_state(State::Normal));
    sleep(ms(2_000)).await;
    assert_eq!(nodes.holding("k"), 0);
}

#[tokio::test(start_paused = true)]
async fn every_connection_asks_for_credentials() {
    let password = |number| format!("token-{number}");
    let options = Options { password: Some(password(0)), ..Options::default() };
    let nodes = Nodes::with_options([options]);
    let calls = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&calls);
    let client = Client::builder().nodes(&nodes).credentials(move |node| {
        assert_eq!(node, "redis://node-0:6379");
        let number = counter.fetch_add(1, Ordering::Relaxed);
        async move {
            // Longer than the limit for the connection itself.
            sleep(ms(1_500)).await;
            Ok(("default".to_owned(), password(number)))
        }
    });
    assert!(!format!("{client:?}").contains("token"));
    let client = client.connect().await.unwrap();
    let options = Options { password: Some(password(1)), ..Options::default() };
    nodes.fail_over(0, options, true);
    nodes.reset_connections(0);
    sleep(ms(2_000)).await;
    assert!(client.acquire("k").await.unwrap().is_held());
    assert_eq!(calls.load(Ordering::Relaxed), 2);
}

#[tokio::test(start_paused = true)]
async fn an_error_of_the_credentials_function_is_reported() {
    let builder = Client::builder().nodes(&Nodes::start(1));
    let slow = builder.clone().credentials(|_| async {
        sleep(ms(8_000)).await;
        Ok((String::new(), String::new()))
    });
    let error = slow.connect().await.unwrap_err().to_string();
    assert!(error.contains("no credentials: no answer from the function within 3s"), "{error}");
    let builder = builder.credentials(|_| async { Err("the role has no permission".into()) });
    let error = builder.connect().await.unwrap_err().to_string();
    assert!(error.contains("no credentials: the role has no permission"), "{error}");
}

/// It is code of the user, like any other that may panic.
#[tokio::test(start_paused = true)]
async fn a_panic_in_the_credentials_function_does_not_end_the_client() {
    let nodes = Nodes::start(1);
    let calls = Arc::new(AtomicUsize::new(0));
    let client = Client::builder().nodes(&nodes).credentials(move |_| {
        assert_ne!(calls.fetch_add(1, Ordering::Relaxed), 1, "the second call panics");
        async { Ok(("default".to_owned(), "any".to_owned())) }
    });
    let client = client.connect().await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    nodes.reset_connections(0);
    sleep(ms(60_000)).await;
    assert!(guard.is_held());
}

/// Looking up the address and logging in take two seconds each.
#[tokio::test(start_paused = true)]
async fn a_longer_time_limit_also_applies_to_each_connection() {
    let nodes = Nodes::start(1);
    nodes.set_delay(|_| ms(1_000));
    let builder = || Client::builder().nodes(&nodes);
    assert!(builder().connect().await.is_err());
    let client = builder().connect_timeout(ms(9_000)).connect().await.unwrap();
    assert_eq!(client.nodes().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn silent_seeds_do_not_keep_the_client_from_asking_the_others() {
    let nodes = Nodes::start(5);
    nodes.form_cluster();
    nodes.move_slot("k", 4);
    (0..4).for_each(|node| nodes.isolate(node));
    let url = "redis+cluster://node-0,node-1,node-2,node-3,node-4";
    // With the restart guard, one primary of five could grant no lock.
    let client = builder(&nodes, url).restart_guard(false).connect().await.unwrap();
    assert!(client.try_acquire("k").await.is_ok());
}
