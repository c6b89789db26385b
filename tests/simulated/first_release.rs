//! Names of the first release (commit 4f57b8e) do what they did, or are refused with the reason.
#![allow(deprecated, reason = "these are the tests of deprecated names")]

use std::time::Duration;

use leasehold::driver::{Builder, Client, ConnectError, SettingsError, UrlProblem};
use leasehold::protocol::{self, Extend};
use leasehold::testing::Nodes;
use leasehold::{AcquireError, ClientConfig, Endpoint, Loss, Retry, WithLockError};

use crate::ms;

fn config(text: &str) -> Result<ClientConfig, serde_json::Error> {
    serde_json::from_str(text)
}

#[tokio::test(start_paused = true)]
async fn removed_settings_are_refused_unless_they_are_the_default() {
    let nodes = Nodes::start(1);
    let builder = || Client::builder().nodes(&nodes);
    let from_file = |text| Builder::from(config(text).unwrap()).nodes(&nodes);
    for (builder, remedy) in [
        (builder().redact_keys(true), "hash the secret parts"),
        (builder().extend(Extend::TouchOrSet), "use repair"),
        (from_file(r#"{"nodes": [], "redact_keys": true}"#), "hash the secret parts"),
        (from_file(r#"{"nodes": [], "extend": "touch_or_set"}"#), "use repair"),
    ] {
        let error = builder.connect().await.unwrap_err();
        assert!(matches!(error, ConnectError::Settings(_)), "{error:?}");
        assert!(error.to_string().contains(remedy), "{error}");
    }
    let client = builder().redact_keys(false).extend(Extend::Touch).connect().await.unwrap();
    assert!(client.acquire("k").await.is_ok());
}

#[test]
fn every_setting_of_a_configuration_reaches_the_builder() {
    let all = config(
        r#"{"nodes": ["redis://u:secret@a", "redis://b"], "ttl_ms": 20000, "drift_ppm": 1,
            "drift_floor_ms": 3, "renew_every_ms": 4, "node_timeout_ms": 5, "release_within_ms": 6,
            "connect_timeout_ms": 7, "retry_attempts": 8, "retry_delay_min_ms": 9,
            "retry_delay_max_ms": 10, "extend": "touch", "max_ttl_ms": 11, "repair": true,
            "restart_guard": true, "redact_keys": false, "wake_up": true}"#,
    )
    .unwrap();
    assert!(!format!("{all:?}").contains("secret"));
    let expected = Builder::default()
        .nodes(["redis://a", "redis://b"])
        .ttl(ms(20_000))
        .drift(1, ms(3))
        .renew_every(ms(4))
        .node_timeout(ms(5))
        .release_within(ms(6))
        .connect_timeout(ms(7))
        .retry(protocol::Retry { attempts: Some(8), delay_min: 9_000, delay_max: 10_000 }.into())
        .max_ttl(ms(11))
        .repair(true)
        .restart_guard(true)
        .wake_up(true);
    assert_eq!(format!("{:?}", Builder::from(all)), format!("{expected:?}"));
    let defaults = Builder::from(config(r#"{"nodes": []}"#).unwrap());
    assert_eq!(format!("{defaults:?}"), format!("{:?}", Builder::default()));
    assert!(config(r#"{"nodes": [], "ttl": 5}"#).unwrap_err().to_string().contains("`ttl_ms`"));
}

#[tokio::test(start_paused = true)]
async fn work_is_stopped_its_grace_before_the_lease_ends() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let started = tokio::time::Instant::now();
    let lock = client.lock("k").no_renewal().grace(ms(4_000));
    let error = lock.run(|_| std::future::pending::<()>()).await.unwrap_err();
    assert!(matches!(error, WithLockError::Lost { loss: Loss::Expired, .. }), "{error:?}");
    // The lease is valid for 9,898 ms.
    assert!((ms(5_890)..ms(5_910)).contains(&started.elapsed()), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn errors_have_their_former_variants() {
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
    assert_eq!(Endpoint::parse("redis://a,b").unwrap_err().problem, UrlProblem::List);
}

#[test]
fn former_paths_name_todays_types() {
    let error = leasehold::record::Recording::read("").unwrap_err();
    assert_eq!(error.kind, leasehold::record::Flaw::Empty);
    assert_eq!(Retry::from(protocol::Retry::NEVER), Retry::NEVER);
    let _: fn(&leasehold::blocking::Guard) -> &leasehold::Lease = leasehold::blocking::Guard::lease;
}

#[test]
fn crates_whose_types_are_in_the_api_are_exported() {
    let node = leasehold::redis::Client::open("redis://a").unwrap();
    let tls = |config: leasehold::rustls::ClientConfig| Client::builder().node(node).tls(config);
    let error = AcquireError::NoRandomness(leasehold::getrandom::Error::UNSUPPORTED);
    drop((tls, error));
}
