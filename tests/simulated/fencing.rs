//! Fencing tokens.

use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, ServerClock};
use leasehold::{AcquireError, Client, Retry, Vote};
use tokio::time::Instant;

use crate::{RECONNECT_TIME, get, ms, settle};

async fn connect(nodes: &Nodes) -> Client {
    Client::builder().nodes(nodes).restart_guard(false).connect().await.unwrap()
}

/// Acquires and releases the lock, and returns its token.
async fn next_token(client: &Client) -> u64 {
    let guard = client.lock("k").fenced().acquire().await.unwrap();
    let token = guard.fencing_token();
    guard.release().await.unwrap();
    token
}

#[tokio::test(start_paused = true)]
async fn each_holder_gets_a_greater_token() {
    for count in [1, 3, 5] {
        let nodes = Nodes::start(count);
        let clients = [connect(&nodes).await, connect(&nodes).await];
        let mut last = 0;
        for at in 0..20 {
            let token = next_token(&clients[at % 2]).await;
            assert!(token > last && token < 1 << 53, "{token} after {last}");
            last = token;
        }
        assert_eq!(clients[0].acquire("k").await.unwrap().fencing_token(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn tokens_grow_whichever_minority_is_down_and_whatever_the_clocks_show() {
    const DAY_US: i64 = 86_400_000_000;
    let nodes = [2, 0, 1].map(|day| {
        let clock = ServerClock::new(1_800_000_000_000_000 + day * DAY_US);
        Options { clock, seed: day.unsigned_abs(), ..Options::default() }
    });
    let nodes = Nodes::with_options(nodes);
    let client = connect(&nodes).await;
    let mut last = 0;
    for down in [2, 0, 1, 0, 2] {
        nodes.isolate(down);
        let token = next_token(&client).await;
        assert!(token > last, "{token} after {last}, without node {down}");
        last = token;
        nodes.reconnect(down);
        tokio::time::sleep(RECONNECT_TIME).await;
    }
}

/// The new primary has not received the last token, so it counts on from its clock.
#[tokio::test(start_paused = true)]
async fn after_a_failover_tokens_grow_if_the_clock_is_behind_by_less_than_it_takes() {
    for (behind_s, grows) in [(1, true), (10, false)] {
        let options = |behind_s: i64| {
            let clock = ServerClock::new(1_800_000_000_000_000 - behind_s * 1_000_000);
            Options { clock, seed: behind_s.unsigned_abs(), ..Options::default() }
        };
        let nodes = Nodes::with_options([options(0)]);
        let client = connect(&nodes).await;
        let last = next_token(&client).await;
        tokio::time::sleep(ms(3_000)).await;
        nodes.fail_over(0, options(behind_s), false);
        let _ = client.try_acquire("k").await;
        tokio::time::sleep(RECONNECT_TIME).await;
        assert_eq!(next_token(&client).await > last, grows, "{behind_s} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_token_takes_a_round_trip_to_recount_and_one_to_store_it() {
    for (count, is_ordered, round_trips) in
        [(1, true, 1), (3, true, 2), (1, false, 2), (3, false, 3)]
    {
        let nodes = Nodes::start(count);
        let client =
            Client::builder().nodes(&nodes).ordered_commands(is_ordered).connect().await.unwrap();
        nodes.set_delay(|_| ms(5));
        let start = Instant::now();
        let guard = client.lock("k").fenced().no_renewal().acquire().await.unwrap();
        assert_eq!(start.elapsed().as_millis() / 10, round_trips, "{count} nodes");
        assert!(guard.is_held());
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_counter_the_lock_is_not_acquired_and_leaves_no_key() {
    let nodes = Nodes::start(1);
    let client = connect(&nodes).await;
    let reply = "-NOPERM User worker has no permissions to run the 'xadd' command\r\n";
    nodes.server(0, |server, _| server.answer(&["XADD"], Some(reply)));
    let error = client.lock("k").fenced().acquire().await.unwrap_err();
    assert!(matches!(error, AcquireError::Unavailable { .. }), "{error:?}");
    assert!(error.to_string().contains("permissions to run the 'xadd' command"), "{error}");
    settle().await;
    assert_eq!(get(&nodes, 0, "k"), None);
}

/// The second round asks only the nodes that have replied to the first.
#[tokio::test(start_paused = true)]
async fn a_node_that_fails_between_the_rounds_delays_the_lock_but_not_for_long() {
    let nodes = Nodes::start(3);
    let client = connect(&nodes).await;
    nodes.set_delay(|_| ms(5));
    nodes.delay_requests(2, ms(1));
    let lock = client.lock("k").fenced().no_renewal();
    let acquiring = lock.acquire_within(Duration::from_secs(5));
    let stop = async {
        tokio::time::sleep(ms(12)).await;
        nodes.isolate(0);
    };
    let (guard, ()) = tokio::join!(acquiring, stop);
    assert!(guard.unwrap().fencing_token() > 0);
}

/// Lets a node count, but refuse to store a token.
fn refuse_tokens(nodes: &Nodes, node: usize) {
    let request = ["XADD", "leasehold:fencing", "MAXLEN", "1", "*"];
    nodes.server(node, |server, _| {
        server.answer(&request, Some("$15\r\n1800000000000-0\r\n"));
        server.answer(&request[..4], Some("-OOM command not allowed\r\n"));
    });
}

#[tokio::test(start_paused = true)]
async fn an_attempt_ends_soon_if_the_nodes_refuse_the_token() {
    let nodes = Nodes::start(3);
    let client = connect(&nodes).await;
    (0..3).for_each(|node| refuse_tokens(&nodes, node));
    for (lock, limit_s) in [
        (client.lock("k").fenced().retry(Retry::NEVER), 0..1),
        // This long, the library waits for nodes that refuse every attempt.
        (client.lock("k").fenced(), 30..32),
    ] {
        let start = Instant::now();
        let error = lock.acquire().await.unwrap_err();
        assert!(limit_s.contains(&start.elapsed().as_secs()), "{:?}", start.elapsed());
        assert!(matches!(error, AcquireError::Unavailable { .. }), "{error:?}");
        let votes = error.last_votes().unwrap().iter();
        let refusals = votes.filter(|(_, vote)| matches!(vote, Vote::Refused { .. }));
        assert!(refusals.count() >= 2, "{error}");
        settle().await;
        assert_eq!(nodes.holding("k"), 0);
    }
}

/// It answers the first round before another node, which therefore has no part in the second one.
#[tokio::test(start_paused = true)]
async fn one_node_that_refuses_the_token_is_no_obstacle() {
    let nodes = Nodes::start(3);
    let client = connect(&nodes).await;
    refuse_tokens(&nodes, 0);
    nodes.set_delay(|message| ms(if message.node == 2 { 7 } else { 5 }));
    let guard = client.lock("k").fenced().try_acquire().await.unwrap();
    assert!(guard.fencing_token() > 0);
}
