//! Invalid settings are rejected with a message that names the value, the rule and the remedy.

use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::{AcquireError, Builder, Client, ConnectError, SettingsError};
use tokio::time::Instant;

use crate::ms;

/// Returns the error of a client that cannot connect, and its message.
async fn refusal(builder: Builder) -> (ConnectError, String) {
    let error = builder.connect().await.unwrap_err();
    let text = error.to_string();
    (error, text)
}

#[tokio::test(start_paused = true)]
async fn a_client_without_nodes_is_rejected() {
    let (error, text) = refusal(Client::builder()).await;
    assert!(matches!(error, ConnectError::NoNode));
    assert!(text.contains("redis://"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn invalid_urls_are_reported_without_their_passwords() {
    for url in ["host:6379", "redis://", "redis-sentinel://:secret@h/m", "redis://u:secret@h:x"] {
        let (error, text) = refusal(Client::builder().node(url)).await;
        assert!(matches!(error, ConnectError::BadUrl { .. }), "{error:?}");
        assert!(!text.contains("secret"), "{text}");
        assert!(text.starts_with(&url[..5]), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn ttls_and_intervals_that_cannot_work_are_rejected() {
    let nodes = Nodes::start(1);
    let builder = || Client::builder().nodes(&nodes);
    let (error, text) = refusal(builder().ttl(Duration::ZERO)).await;
    assert!(matches!(error, ConnectError::Settings(_)));
    assert!(text.contains("TTL of 0") && text.contains("drift allowance of 2ms"), "{text}");
    // A lock with such a TTL would never become free after a crash of its holder.
    let (_, text) = refusal(builder().ttl(Duration::MAX)).await;
    assert!(text.contains("at most 86400s"), "{text}");
    let (_, text) = refusal(builder().ttl(ms(2))).await;
    assert!(text.contains("2ms") && text.contains("drift"), "{text}");
    let (_, text) = refusal(builder().renew_every(Duration::from_secs(20))).await;
    assert!(text.contains("renew_every is 20s"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn too_many_nodes_are_rejected() {
    let (_, text) = refusal(Client::builder().nodes(&Nodes::start(300))).await;
    assert!(text.contains("at most 16"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn without_a_reachable_majority_the_error_gives_a_reason_for_each_node() {
    let nodes = Nodes::start(3);
    nodes.freeze(1);
    nodes.stop(2);
    let started = Instant::now();
    let builder = Client::builder().nodes(&nodes).connect_timeout(ms(1_500));
    let (error, text) = refusal(builder).await;
    assert_eq!(started.elapsed(), ms(1_500));
    let ConnectError::Unreachable { ready: 1, nodes, .. } = error else { panic!("{error:?}") };
    assert!(nodes[0].1.is_none() && nodes[1].1.is_some() && nodes[2].1.is_some());
    for part in ["1 of 3", "no answer within 1s", "node-2: connection refused", "is running"] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lock_with_invalid_settings_is_refused_with_their_values() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let refusal = async |lock: leasehold::Lock| lock.acquire().await.unwrap_err();
    let ttl = ms(10_000);
    for grace in [ms(9_898), Duration::MAX] {
        let error = refusal(client.lock("k").grace(grace)).await;
        assert_eq!(error, AcquireError::Settings(SettingsError::Grace { grace, ttl }));
    }
    let error = refusal(client.lock("k").min_validity(ttl)).await;
    let expected = SettingsError::MinValidity { minimum: ttl, ttl, validity: ms(9_898) };
    assert_eq!(error, AcquireError::Settings(expected));
    let error = refusal(client.lock_all(Vec::<String>::new())).await;
    assert_eq!(error, AcquireError::Settings(SettingsError::NoKey));
    let error = refusal(client.lock("k").ttl(ms(1))).await;
    assert!(matches!(error, AcquireError::Settings(SettingsError::Rule(_))), "{error:?}");
}
