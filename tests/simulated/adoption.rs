//! An adoption that cannot succeed leaves its ticket for another one.

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, User};
use leasehold::{AcquireError, Client, Ticket};
use tokio::time::sleep;

use crate::{RECONNECT_TIME, at_once, get, ms, settle, take};

async fn hand_over(nodes: &Nodes) -> (Client, Ticket) {
    let client = Client::builder().nodes(nodes).ttl(ms(20_000)).connect().await.unwrap();
    let ticket = client.acquire("k").await.unwrap().hand_over().await.unwrap();
    (client, ticket)
}

#[tokio::test(start_paused = true)]
async fn a_ticket_survives_while_too_few_nodes_can_exchange_it() {
    let down: fn(&Nodes) = |nodes| nodes.stop(2);
    let empty: fn(&Nodes) = |nodes| drop(nodes.command(2, &["DEL", "k"]));
    let taken: fn(&Nodes) = |nodes| take(nodes, 2, "k");
    for (number, third) in [down, empty, taken].into_iter().enumerate() {
        for second in [Nodes::stop, Nodes::isolate, Nodes::freeze] {
            let nodes = Nodes::start(3);
            let (client, ticket) = hand_over(&nodes).await;
            let before = get(&nodes, 0, "k");
            third(&nodes);
            second(&nodes, 1);
            settle().await;
            let error = client.adopt(&ticket).await.unwrap_err();
            assert!(matches!(error, AcquireError::Unavailable { .. }), "{number}: {error}");
            settle().await;
            assert_eq!(get(&nodes, 0, "k"), before, "{number}: {error}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_same_ticket_works_when_a_node_is_back() {
    let nodes = Nodes::start(3);
    let (client, ticket) = hand_over(&nodes).await;
    nodes.stop(2);
    nodes.isolate(1);
    assert!(client.adopt(&ticket).await.is_err());
    nodes.reconnect(1);
    sleep(RECONNECT_TIME * 2).await;
    assert!(client.adopt(&ticket).await.unwrap().is_held());
}

#[tokio::test(start_paused = true)]
async fn neither_a_silent_minority_nor_a_user_who_may_not_read_delays_an_adoption() {
    let options = |seed| {
        let user = User::new("default", "on nopass ~* &* +@all -pttl").unwrap();
        Options { seed, users: vec![user], ..Options::default() }
    };
    for nodes in [Nodes::start(3), Nodes::with_options((0..3).map(options))] {
        let (client, ticket) = hand_over(&nodes).await;
        nodes.freeze(0);
        assert!(at_once(client.adopt(&ticket)).await.unwrap().is_held());
    }
}

#[tokio::test(start_paused = true)]
async fn one_other_value_is_not_reported_as_a_holder() {
    let nodes = Nodes::start(3);
    let (client, ticket) = hand_over(&nodes).await;
    nodes.stop(2);
    take(&nodes, 1, "k");
    settle().await;
    let error = client.adopt(&ticket).await.unwrap_err();
    assert!(!error.is_taken(), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_fenced_adoption_waits_for_the_end_of_a_slot_move() {
    let nodes = Nodes::start(2);
    nodes.form_cluster();
    nodes.move_slot("k", 0);
    let endpoint = nodes.host(1, 0).endpoint(crate::cluster::URL).unwrap();
    let client = Client::connect([endpoint]).await.unwrap();
    let ticket = client.acquire("k").await.unwrap().hand_over().await.unwrap();
    nodes.open_slot("k", 1);
    let lock = client.lock("k").fenced();
    let error = lock.adopt(&ticket).await.unwrap_err();
    assert!(matches!(error, AcquireError::Unavailable { .. }), "{error}");
    nodes.migrate("k");
    nodes.move_slot("k", 1);
    assert!(lock.adopt(&ticket).await.unwrap().fencing_token() > 0);
}

#[tokio::test(start_paused = true)]
async fn the_client_adopts_with_fencing_if_the_giver_had_it() {
    let nodes = Nodes::start(3);
    let (client, unfenced) = hand_over(&nodes).await;
    assert_eq!(client.adopt(&unfenced).await.unwrap().try_fencing_token(), None);
    let guard = client.lock("fenced").fenced().acquire().await.unwrap();
    let token = guard.try_fencing_token();
    let text = guard.hand_over().await.unwrap().to_string();
    assert!(text.starts_with("leasehold-ticket-1:"));
    assert!(client.adopt(&text.parse().unwrap()).await.unwrap().try_fencing_token() > token);
}
