//! A lock is handed over and adopted, and nobody else gets it in between.

use leasehold::testing::Nodes;
use leasehold::{AcquireError, Client, Event, HandoverError, Loss, Ticket};
use leasehold_client_sim::cancel_after;
use tokio::time::sleep;

use crate::{at_once, get, ms, settle, take, ttl};

async fn connect(nodes: &Nodes) -> Client {
    Client::builder().nodes(nodes).ttl(ms(3_000)).repair(true).connect().await.unwrap()
}

/// Acquires the keys with a new client, hands them over, and shuts the client down.
async fn ticket_for(nodes: &Nodes, keys: &[&str]) -> Ticket {
    let giver = connect(nodes).await;
    let guard = giver.lock_all(keys.iter().copied()).acquire().await.unwrap();
    let text = guard.hand_over().await.unwrap().to_string();
    giver.shutdown().await.unwrap();
    text.parse().unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_lock_stays_taken_until_the_adopter_releases_it() {
    let nodes = Nodes::start(3);
    let (giver, adopter) = (connect(&nodes).await, connect(&nodes).await);
    let guard = giver.lock("k").fenced().acquire().await.unwrap();
    let (lease, token, mut events) = (guard.lease().clone(), get(&nodes, 0, "k"), giver.events());
    let ticket = guard.hand_over().await.unwrap();
    assert_eq!(lease.ensure_held(), Err(Loss::Released));
    assert_eq!(events.try_next(), Some(Event::HandedOver { key: "k".to_owned() }));
    assert!(ticket.remaining_at_handover() > ms(2_900));

    sleep(ms(2_000)).await;
    assert!(giver.try_acquire("k").await.unwrap_err().is_taken());
    let adopted = adopter.lock("k").ttl(ms(5_000)).fenced().adopt(&ticket).await.unwrap();
    assert!(adopted.fencing_token() > lease.fencing_token());
    assert!(get(&nodes, 0, "k") != token && ttl(&nodes, 0, "k") > Some(ms(4_900)));

    sleep(ms(20_000)).await;
    assert!(
        adopted.is_held() && events.try_next().is_some_and(|it| matches!(it, Event::Denied { .. }))
    );
    adopted.release().await.unwrap();
    assert_eq!((nodes.holding("k"), Nodes::unfinished_requests(&giver)), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_ticket_is_adopted_once() {
    let nodes = Nodes::start(3);
    let ticket = ticket_for(&nodes, &["k"]).await;
    let (first, second) = (connect(&nodes).await, connect(&nodes).await);
    let guard = first.adopt(&ticket).await.unwrap();
    assert!(matches!(second.adopt(&ticket).await, Err(AcquireError::Taken { .. })));
    assert!(matches!(first.adopt(&ticket).await, Err(AcquireError::Occupied { .. })));
    guard.extend().await.unwrap();
    guard.release().await.unwrap();
    assert!(matches!(second.adopt(&ticket).await, Err(AcquireError::TicketExpired { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_late_or_wrong_ticket_creates_no_key() {
    let nodes = Nodes::start(3);
    let ticket = ticket_for(&nodes, &["k"]).await;
    let client = connect(&nodes).await;
    let error = client.lock("other").adopt(&ticket).await.unwrap_err();
    assert_eq!(error, AcquireError::OtherKey { key: "other".to_owned(), ticket: "k".to_owned() });
    sleep(ms(3_100)).await;
    let error = client.adopt(&ticket).await.unwrap_err();
    assert!(error.to_string().contains("expired") && !error.is_taken(), "{error}");
    assert_eq!((nodes.holding("k"), nodes.holding("other")), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn a_ticket_is_worth_another_attempt_only_while_a_majority_may_have_it() {
    let nodes = Nodes::start(3);
    let ticket = ticket_for(&nodes, &["k"]).await;
    let client = connect(&nodes).await;
    nodes.stop(0);
    sleep(ms(3_100)).await;
    assert!(matches!(client.adopt(&ticket).await, Err(AcquireError::TicketExpired { .. })));
    nodes.stop(1);
    settle().await;
    assert!(matches!(client.adopt(&ticket).await, Err(AcquireError::Unavailable { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_ends_the_wait_of_a_hand_over() {
    let nodes = Nodes::start(3);
    let client = connect(&nodes).await;
    nodes.isolate(2);
    let handing_over = tokio::spawn(client.acquire("k").await.unwrap().hand_over());
    settle().await;
    client.shutdown().await.unwrap();
    assert_eq!(handing_over.await.unwrap(), Err(HandoverError::Closed));
    assert_eq!(nodes.holding("k"), 0);
}

#[tokio::test(start_paused = true)]
async fn several_keys_are_adopted_together_or_not_at_all() {
    let nodes = Nodes::start(1);
    let client = connect(&nodes).await;
    let guard = client.adopt(&ticket_for(&nodes, &["a", "b"]).await).await.unwrap();
    assert_eq!(get(&nodes, 0, "a"), get(&nodes, 0, "b"));
    let ticket = guard.hand_over().await.unwrap();
    let before = get(&nodes, 0, "a");
    take(&nodes, 0, "b");
    assert!(client.adopt(&ticket).await.unwrap_err().is_taken());
    assert_eq!(get(&nodes, 0, "a"), before);
}

#[tokio::test(start_paused = true)]
async fn an_adopter_goes_ahead_of_waiters_of_its_client() {
    // The waiter is in its first attempt, or waits for the next.
    for waited in [1, 30] {
        let nodes = Nodes::start(3);
        let ticket = ticket_for(&nodes, &["k"]).await;
        let client = connect(&nodes).await;
        nodes.set_delay(|_| ms(2));
        let waiter = tokio::spawn({
            let client = client.clone();
            async move { client.acquire("k").await }
        });
        sleep(ms(waited)).await;
        let guard = client.adopt(&ticket).await.unwrap();
        sleep(ms(500)).await;
        assert!(!waiter.is_finished());
        guard.release().await.unwrap();
        assert!(waiter.await.unwrap().unwrap().is_held());
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_fails_during_the_lease_does_not_delay_the_hand_over() {
    let nodes = Nodes::start(3);
    let (giver, adopter) = (connect(&nodes).await, connect(&nodes).await);
    let guard = giver.acquire("k").await.unwrap();
    settle().await;
    nodes.isolate(2);
    guard.extend().await.unwrap();
    let ticket = at_once(guard.hand_over()).await.unwrap();
    assert!(adopter.adopt(&ticket).await.unwrap().is_held());
}

#[tokio::test(start_paused = true)]
async fn with_an_unanswered_set_the_lock_is_released_instead() {
    for is_dropped in [false, true] {
        let nodes = Nodes::start(3);
        let client = connect(&nodes).await;
        nodes.isolate(2);
        let handing_over = client.acquire("k").await.unwrap().hand_over();
        if is_dropped {
            assert_eq!(cancel_after(1, handing_over).await, None);
            settle().await;
        } else {
            assert_eq!(handing_over.await, Err(HandoverError::Released { key: "k".to_owned() }));
        }
        assert_eq!(nodes.holding("k"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_lease_is_not_handed_over() {
    let nodes = Nodes::start(1);
    let client = connect(&nodes).await;
    let guard = client.acquire("k").await.unwrap();
    take(&nodes, 0, "k");
    guard.lost().await;
    assert!(matches!(guard.hand_over().await, Err(HandoverError::Lost { loss: Loss::Taken, .. })));
    let guard = client.acquire("other").await.unwrap();
    client.shutdown().await.unwrap();
    assert_eq!(guard.hand_over().await, Err(HandoverError::Closed));
}

#[tokio::test(start_paused = true)]
async fn an_adopter_repairs_a_lost_key_with_a_set() {
    let nodes = Nodes::start(3);
    let client = connect(&nodes).await;
    let guard = client.adopt(&ticket_for(&nodes, &["k"]).await).await.unwrap();
    nodes.command(0, &["DEL", "k"]);
    guard.extend().await.unwrap();
    settle().await;
    assert_eq!(get(&nodes, 0, "k"), get(&nodes, 1, "k"));
    guard.release().await.unwrap();
    settle().await;
    assert_eq!(nodes.holding("k"), 0);
}

#[tokio::test(start_paused = true)]
async fn a_ticket_is_adopted_while_its_slot_moves() {
    let nodes = Nodes::start(2);
    nodes.form_cluster();
    nodes.move_slot("k", 0);
    let endpoint = nodes.host(1, 0).endpoint(crate::cluster::URL).unwrap();
    let client = Client::connect([endpoint]).await.unwrap();
    let ticket = client.acquire("k").await.unwrap().hand_over().await.unwrap();
    let before = get(&nodes, 0, "k");
    nodes.open_slot("k", 1);
    nodes.migrate("k");
    let guard = client.adopt(&ticket).await.unwrap();
    assert!(guard.is_held() && get(&nodes, 1, "k").is_some_and(|now| Some(now) != before));
}
