//! What cannot succeed until someone changes the settings fails at once, and the error says what to
//! change.

use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, State, User};
use leasehold::{AcquireError, Client, Event};
use tokio::time::{Instant, sleep, timeout};

use crate::ms;

/// Two of three nodes, with a server for each from `options`.
fn two_nodes_with(options: impl Fn() -> Options) -> Nodes {
    let with_seed = |seed, options| Options { seed, ..options };
    let nodes =
        [with_seed(0, options()), with_seed(1, options()), with_seed(2, Options::default())];
    Nodes::with_options(nodes)
}

/// Returns the error of an acquisition that fails before anyone would lose patience.
async fn failure(client: &Client) -> String {
    let started = Instant::now();
    let error = client.acquire("k").await.unwrap_err();
    assert!(started.elapsed() < ms(600), "{:?}: {error}", started.elapsed());
    assert!(matches!(error, AcquireError::Unavailable { .. }), "{error:?}");
    error.to_string()
}

#[tokio::test(start_paused = true)]
async fn a_missing_password_is_reported_at_once() {
    let password = || Options { password: Some("secret".to_owned()), ..Options::default() };
    let nodes = two_nodes_with(password);
    let started = Instant::now();
    let error = Client::connect(&nodes).await.unwrap_err().to_string();
    assert_eq!(started.elapsed(), Duration::ZERO);
    assert!(error.contains("1 of 3 nodes can be used"), "{error}");
    assert!(error.contains("NOAUTH") && error.contains("add the password to the URL"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn an_acquisition_fails_if_the_password_has_changed() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    drop(client.acquire("k").await.unwrap());
    for node in 0..2 {
        let password = Some("secret".to_owned());
        let options = Options { password, seed: 7 + node as u64, ..Options::default() };
        nodes.fail_over(node, options, true);
    }
    let error = failure(&client).await;
    assert!(error.contains("NOAUTH") && error.contains("add the password to the URL"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn an_acquisition_fails_without_permission_for_it() {
    let user = || User::new("default", "on nopass ~* &* +@all -set").unwrap();
    let nodes = two_nodes_with(|| Options { users: vec![user()], ..Options::default() });
    let client = Client::connect(&nodes).await.unwrap();
    let error = failure(&client).await;
    assert!(error.contains("lacks +set") && error.contains("ACL SETUSER"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn an_acquisition_fails_at_a_read_only_address() {
    // Without INFO, ROLE and HELLO, the client learns it only from the reply to its first command.
    let user = || User::new("default", "on nopass ~* &* +@all -info -role").unwrap();
    let nodes = two_nodes_with(|| Options { users: vec![user()], ..Options::default() });
    for node in 0..2 {
        nodes.server(node, |server, _| {
            server.set_state(State::Replica);
            server.answer(&["HELLO"], Some("-ERR unknown command\r\n"));
        });
    }
    let client = Client::builder().nodes(&nodes).restart_guard(false).connect().await.unwrap();
    let error = failure(&client).await;
    assert!(error.contains("READONLY") && error.contains("address of the primary"), "{error}");
}

/// Each failover happens while the client has nothing to write.
#[tokio::test(start_paused = true)]
async fn an_idle_client_notices_two_failovers() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    for seed in 1..3 {
        nodes.fail_over(0, Options { seed, ..Options::default() }, false);
        assert!(client.try_acquire(&format!("k{seed}")).await.is_err());
        sleep(Duration::from_secs(5)).await;
    }
    nodes.fail_over(0, Options { seed: 3, ..Options::default() }, false);
    assert!(client.acquire("k").await.is_ok());
}

/// A server that has become a replica refuses renewals, with another error if it has no primary.
#[tokio::test(start_paused = true)]
async fn a_connection_to_a_replica_is_replaced() {
    for state in [State::Replica, State::MasterDown] {
        let nodes = Nodes::start(1);
        let client = Client::connect(&nodes).await.unwrap();
        let guard = client.acquire("k").await.unwrap();
        nodes.server(0, |server, _| server.set_state(state));
        assert!(guard.extend().await.is_err());
        let mut events = client.events();
        nodes.server(0, |server, _| server.set_state(State::Normal));
        let up = timeout(ms(50), events.next()).await;
        assert!(matches!(up, Ok(Some(Event::NodeUp { .. }))), "{state:?}: {up:?}");
        assert!(guard.extend().await.is_ok());
    }
}

/// During a failover, the address still leads to the old primary for a while.
#[tokio::test(start_paused = true)]
async fn an_acquisition_outlasts_a_failover() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    client.acquire("k").await.unwrap().release().await.unwrap();
    let set =
        |state| (0..2).for_each(|node| nodes.server(node, |server, _| server.set_state(state)));
    set(State::Replica);
    let acquisition = tokio::spawn({
        let client = client.clone();
        async move { client.acquire("k").await }
    });
    sleep(Duration::from_secs(20)).await;
    set(State::Normal);
    assert!(acquisition.await.unwrap().is_ok());
    // But it does not wait forever.
    set(State::Replica);
    let started = Instant::now();
    let error = client.acquire("k").await.unwrap_err().to_string();
    assert!((30..35).contains(&started.elapsed().as_secs()), "{:?}", started.elapsed());
    assert!(error.contains("address of the primary"), "{error}");
}

/// A server that loads its data will be ready again. Waiting for it makes as much sense as for one that
/// is down.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn an_acquisition_outlasts_a_long_start_of_the_servers() {
    for state in [State::Loading, State::Busy] {
        let nodes = Nodes::start(1);
        let client = Client::connect(&nodes).await.unwrap();
        nodes.server(0, |server, _| server.set_state(state));
        let mut acquisition = Box::pin(client.acquire("k"));
        assert!(timeout(Duration::from_secs(300), &mut acquisition).await.is_err(), "{state:?}");
        nodes.server(0, |server, _| server.set_state(State::Normal));
        assert!(acquisition.await.unwrap().is_held());
    }
}
