//! Errors report the vote of each node, and their messages are readable.

use std::time::Duration;

use leasehold::Retry;
use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, State};
use leasehold::{AcquireError, Client, Event, ExtendError, Loss, ReleaseError};
use leasehold::{Shortfall, Vote, Votes};
use tokio::time::{sleep, timeout};

use crate::{at_once, flush, ms, settle, take, without_client_kill};

fn last_votes(error: &AcquireError) -> &Votes {
    error.last_votes().unwrap_or_else(|| panic!("{error:?}"))
}

fn vote(votes: &Votes, node: usize) -> Vote {
    votes.iter().nth(node).unwrap().1.clone()
}

#[tokio::test(start_paused = true)]
async fn a_failed_acquisition_reports_the_vote_of_each_node() {
    // Four of nine nodes grant the lock. A fifth grant would be a majority, so the attempt only
    // ends when no node can grant it any more.
    let nodes = Nodes::start(9);
    let client = Client::connect(&nodes).await.unwrap();
    take(&nodes, 1, "orders:42");
    nodes.server(2, |server, _| server.set_state(State::OutOfMemory));
    nodes.freeze(3);
    nodes.stop(4);
    nodes.delay_requests(5, ms(1_000));
    settle().await;
    let mut events = client.events();
    // The votes are split, so the client tries again.
    tokio::spawn(async move { client.acquire("orders:42").await });
    sleep(ms(100)).await;
    nodes.reset_connections(5);
    let votes = loop {
        if let Event::Denied { attempt: 1, votes, .. } = events.next().await.unwrap() {
            break votes;
        }
    };
    let text = votes.to_string();
    assert_eq!(vote(&votes, 0), Vote::Granted);
    assert_eq!(vote(&votes, 1), Vote::Taken);
    assert!(matches!(vote(&votes, 2), Vote::Refused { reply } if reply.contains("OOM")), "{text}");
    assert_eq!(vote(&votes, 3), Vote::NoAnswer { after: ms(500) });
    assert!(matches!(vote(&votes, 4), Vote::NotSent { .. }), "{text}");
    assert_eq!(vote(&votes, 5), Vote::CutOff);
    assert_eq!(votes.shortfall(), Shortfall::NoQuorum);
    assert!(text.starts_with("4 of 9 granted (node-0, "), "{text}");
    for words in
        ["1 taken (", "1 refused: OOM", "1 no answer in ", "1 not sent: ", "1 connection failed"]
    {
        assert!(text.contains(words), "{words} in {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_without_an_answer_is_reported_with_the_time_waited() {
    let nodes = Nodes::start(3);
    let client = Client::builder().nodes(&nodes).node_timeout(ms(50)).connect().await.unwrap();
    nodes.freeze(1);
    nodes.freeze(2);
    let error = client.try_acquire("k").await.unwrap_err();
    let text = error.to_string();
    assert!(text.starts_with("\"k\" was not acquired: 1 of 3 granted (node-0)"), "{text}");
    assert!(text.contains("2 no answer in "), "{text}");
    let silent = Vote::NoAnswer { after: ms(50) };
    assert_eq!([1, 2].map(|node| vote(last_votes(&error), node)), [silent.clone(), silent]);
    let few = Retry { attempts: Some(3), delay_min: ms(1), delay_max: ms(1) };
    let error = client.lock("k").retry(few).acquire().await.unwrap_err();
    assert!(error.to_string().contains("in 3 attempts; last attempt: "), "{error}");
    let error = client.acquire_within("k", ms(400)).await.unwrap_err();
    let AcquireError::TimedOut { attempts, last, .. } = &error else { panic!("{error:?}") };
    assert!(*attempts >= 1 && last.is_some(), "{error}");
    assert!(error.to_string().contains("no answer within 50ms"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_held_lock_is_taken_while_a_minority_is_down() {
    for (count, down, is_taken) in [(3, 1, true), (5, 1, true), (5, 2, true), (3, 2, false)] {
        let nodes = Nodes::start(count);
        let client = Client::connect(&nodes).await.unwrap();
        nodes.take("everywhere", ms(10_000));
        (0..=count / 2).for_each(|node| take(&nodes, node, "at a bare majority"));
        (0..down).for_each(|node| nodes.stop(node));
        settle().await;
        for key in ["everywhere", "at a bare majority"] {
            let error = client.try_acquire(key).await.unwrap_err();
            let names_holder = matches!(error, AcquireError::Taken { holder: Some(_), .. });
            assert_eq!(names_holder, is_taken, "{error}");
            let error = client.acquire_within(key, ms(500)).await.unwrap_err();
            assert_eq!(error.is_taken(), is_taken, "{error}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_renewal_does_not_call_a_lock_taken_that_is_still_held() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    take(&nodes, 2, "k");
    let guard = client.acquire("k").await.unwrap();
    nodes.stop(0);
    guard.extend().await.unwrap_err();
    assert!(guard.is_held() && !guard.last_failure().unwrap().is_taken());
}

#[tokio::test(start_paused = true)]
async fn a_lease_that_expires_during_a_renewal_reports_a_cause() {
    for was_refused in [true, false] {
        let nodes = Nodes::start(1);
        let client = Client::connect(&nodes).await.unwrap();
        let guard = client.lock("k").no_renewal().acquire().await.unwrap();
        let mut cause = Vote::NoAnswer { after: ms(20) };
        if was_refused {
            nodes.server(0, |server, _| server.set_state(State::Busy));
            guard.extend().await.unwrap_err();
            cause = vote(&guard.last_failure().unwrap(), 0);
        }
        sleep(guard.remaining().saturating_sub(ms(20))).await;
        nodes.freeze(0);
        let error = guard.extend().await.unwrap_err();
        let ExtendError::Lost { loss: Loss::Expired, last: Some(last), .. } = &error else {
            panic!("{error:?}")
        };
        assert_eq!(vote(last, 0), cause);
    }
}

/// Two of three answers decide an attempt that is not the last.
#[tokio::test(start_paused = true)]
async fn a_node_whose_answer_is_not_needed_is_not_blamed() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    (0..2).for_each(|node| take(&nodes, node, "k"));
    nodes.delay_requests(2, ms(100));
    let error = client.lock("k").acquire_within(ms(20)).await.unwrap_err();
    assert_eq!(vote(last_votes(&error), 2), Vote::NotNeeded);
    assert!(error.to_string().contains("1 not needed (node-2)"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn an_acquisition_with_too_little_validity_left_fails() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    // 1 % of the TTL and 2 ms are subtracted for the drift of clocks.
    let short = client.lock("k").ttl(ms(20_000)).min_validity(ms(19_750));
    nodes.freeze(0);
    let attempt = tokio::spawn(async move { short.try_acquire().await });
    sleep(ms(100)).await;
    nodes.reconnect(0);
    let error = at_once(attempt).await.unwrap().unwrap_err();
    let expected = Shortfall::ShortValidity { left: ms(19_698), minimum: ms(19_750) };
    assert_eq!(last_votes(&error).shortfall(), expected);
    assert!(error.to_string().contains("of the lease left, but min_validity is 19.75s"), "{error}");
    settle().await;
    assert_eq!(nodes.holding("k"), 0);
}

#[tokio::test(start_paused = true)]
async fn a_renewal_with_too_little_validity_left_fails_but_extends_the_lease() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let lock = client.lock("k").ttl(ms(20_000)).no_renewal().min_validity(ms(19_650));
    let guard = lock.acquire().await.unwrap();
    let before = guard.valid_until();
    sleep(ms(100)).await;
    nodes.freeze(0);
    let lease = guard.lease().clone();
    let renewal = tokio::spawn(async move { lease.extend().await });
    sleep(ms(200)).await;
    nodes.reconnect(0);
    let error = at_once(renewal).await.unwrap().unwrap_err();
    let ExtendError::Failed { last, .. } = &error else { panic!("{error:?}") };
    let expected = Shortfall::ShortValidity { left: ms(19_598), minimum: ms(19_650) };
    assert_eq!(last.shortfall(), expected);
    assert!(guard.is_held());
    assert_eq!(guard.valid_until(), before + ms(100));
    assert_eq!(guard.extend().await.unwrap(), before + ms(300));
}

#[tokio::test(start_paused = true)]
async fn a_failed_renewal_reports_the_vote_of_each_node() {
    let nodes = Nodes::start(3);
    let client = Client::builder().nodes(&nodes).repair(false).connect().await.unwrap();
    (0..3).for_each(|node| take(&nodes, node, "k"));
    let mut events = client.events();
    // A renewal waits for 200 ms, but a connection is only replaced after 500 ms.
    let lock = client.lock("k").ttl(ms(4_000)).no_renewal();
    let acquisition = tokio::spawn(async move { lock.acquire().await });
    let denied = at_once(events.next()).await;
    assert!(matches!(denied, Some(Event::Denied { .. })), "{denied:?}");
    // Delete the keys before the next attempt, so that all three nodes grant it.
    flush(&nodes);
    let guard = acquisition.await.unwrap().unwrap();
    assert_eq!(guard.last_failure(), None, "a failed attempt to acquire is not a failed renewal");
    let before = guard.valid_until();
    sleep(ms(50)).await;
    assert_eq!(guard.extend().await.unwrap(), before + ms(50));
    assert_eq!(guard.last_failure(), None);
    // `extend` returns after two of the three answers. Wait for the last one.
    settle().await;

    nodes.command(0, &["DEL", "k"]);
    nodes.freeze(1);
    let mut events = client.events();
    let error = guard.extend().await.unwrap_err();
    let ExtendError::Failed { last, .. } = &error else { panic!("{error:?}") };
    let silent = Vote::NoAnswer { after: ms(200) };
    assert_eq!([0, 1, 2].map(|node| vote(last, node)), [Vote::Missing, silent, Vote::Granted]);
    assert!(error.to_string().contains("still held: 1 of 3 granted"), "{error}");
    assert!(guard.is_held() && guard.last_failure().as_ref() == Some(last));
    let event = at_once(events.next()).await.unwrap();
    assert!(matches!(event, Event::RenewalFailed { key, votes } if key == "k" && votes == *last));

    // Node 1 has not answered the previous command yet, so it is not asked.
    let error = guard.extend().await.unwrap_err();
    let ExtendError::Failed { last, .. } = &error else { panic!("{error:?}") };
    assert_eq!(vote(last, 1), Vote::Busy);

    // Node 1 now answers the outstanding command.
    nodes.reconnect(1);
    take(&nodes, 2, "k");
    settle().await;
    let error = guard.extend().await.unwrap_err();
    let ExtendError::Lost { loss: Loss::Taken, last: Some(last), .. } = &error else {
        panic!("{error:?}")
    };
    assert_eq!((vote(last, 0), vote(last, 2)), (Vote::Missing, Vote::Taken));
    assert!(!guard.is_held() && guard.ensure_held() == Err(Loss::Taken));
    let late = guard.release().await.unwrap_err();
    let ReleaseError::Lost { loss: Loss::Taken, last: Some(votes) } = &late else {
        panic!("{late:?}")
    };
    assert_eq!(votes, last);
}

// ---- servers that refuse CLIENT KILL ------------------------------------------------------------

/// If a connection fails and cannot be killed, a renewal on it may still run at any time. It does
/// no harm, because it only does what later renewals do too.
#[tokio::test(start_paused = true)]
async fn without_client_kill_leases_are_still_renewed_after_a_connection_failure() {
    let nodes = Nodes::with_options([without_client_kill()]);
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.lock("k").no_renewal().acquire().await.unwrap();
    nodes.delay_requests(0, ms(1_000));
    assert!(timeout(ms(50), guard.extend()).await.is_err());
    nodes.reset_connections(0);
    settle().await;
    assert!(guard.extend().await.is_ok());
    let before = nodes.calls("evalsha");
    sleep(ms(1_000)).await;
    assert_eq!(nodes.calls("evalsha"), before + 1, "the delayed renewal runs");
    assert!(guard.extend().await.is_ok());
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    assert_eq!(nodes.holding("k"), 0);
    assert!(client.shutdown().await.unwrap().unsettled.is_empty());
}

/// If a connection fails and cannot be killed, a `SET` on it may still store the key. So that node
/// gets no renewals. If the `SET` runs after the release, the key stays for one TTL; an event
/// reports the node as unsettled.
#[tokio::test(start_paused = true)]
async fn without_client_kill_a_node_where_a_set_may_still_run_is_reported_as_unsettled() {
    let options = |seed| Options { seed, ..Options::default() };
    let nodes = Nodes::with_options([without_client_kill(), options(1), options(2)]);
    let client = Client::connect(&nodes).await.unwrap();
    nodes.delay_requests(0, ms(1_500));
    let guard = client.lock("k").ttl(ms(2_000)).no_renewal().acquire().await.unwrap();
    let mut events = client.events();
    nodes.reset_connections(0);
    while !matches!(events.next().await.unwrap(), Event::NodeUp { .. }) {}
    let scripts = || nodes.server(0, |server, _| server.calls("evalsha"));
    let in_handshakes = scripts();
    for _ in 0..5 {
        sleep(ms(20)).await;
        assert!(guard.extend().await.is_ok());
    }
    assert_eq!(scripts(), in_handshakes);
    assert_eq!(nodes.holding("k"), 2);
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    assert_eq!(nodes.holding("k"), 0);
    let mut reported = async || loop {
        if let Event::Unsettled { nodes, .. } = events.next().await.unwrap() {
            break nodes;
        }
    };
    assert_eq!(timeout(ms(501), reported()).await.unwrap(), client.nodes()[..1]);
    drop(client);
    // The delayed `SET` runs. The key disappears when its TTL ends.
    sleep(ms(1_000)).await;
    assert_eq!(nodes.holding("k"), 1);
    sleep(Duration::from_secs(2)).await;
    assert_eq!(nodes.holding("k"), 0);
}
