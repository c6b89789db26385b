//! A label tells others who holds a lock, and changes nothing else.

use std::sync::Arc;

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, User, Version};
use leasehold::{AcquireError, Builder, Client, KeyState, Loss, Retry, Ticket, WithLockError};
use leasehold_record::{Recorder, Recording, conform};
use tokio::time::{Instant, sleep, timeout};

use crate::{get, ms, settle, ttl};

const LABEL: &str = "wéb-3: pid 4711";

/// Servers for each way to renew and release: scripts, `DELEX` and `DELIFEQ`, with and without scripts.
fn all_kinds() -> [Nodes; 5] {
    let kinds = [
        (Version::REDIS_7_0, "+@all"),
        (Version::REDIS_8_6, "+@all"),
        (Version::REDIS_8_6, "+@all -del"),
        (Version::VALKEY_9_1, "+@all"),
        (Version::VALKEY_9_1, "+@all -@scripting"),
    ];
    kinds.map(|(version, commands)| {
        let user = || User::new("default", &format!("on nopass ~* &* {commands}")).unwrap();
        let options = |seed| Options { version, seed, users: vec![user()], ..Options::default() };
        Nodes::with_options((0..3).map(options))
    })
}

async fn connect(nodes: &Nodes, label: Option<&str>) -> Client {
    let builder = label.into_iter().fold(Client::builder(), Builder::label);
    builder.nodes(nodes).repair(true).max_ttl(ms(10_000)).connect().await.unwrap()
}

/// The label in the status of a key that is locked.
async fn label_of(client: &Client, key: &str) -> Option<String> {
    let state = client.status(key).await.state;
    let KeyState::Locked { label, .. } = state else { panic!("{state:?}") };
    label
}

#[tokio::test(start_paused = true)]
async fn errors_and_status_show_the_label_but_not_the_token() {
    let nodes = Nodes::start(3);
    let (holder, other) = (connect(&nodes, Some(LABEL)).await, connect(&nodes, None).await);
    let guard = holder.acquire("k").await.unwrap();
    let value = get(&nodes, 0, "k").unwrap();
    let (token, rest) = value.split_at(16);
    assert_eq!(rest, format!(":leasehold-label-1:{LABEL}"));

    let status = other.status("k").await;
    assert!(status.state.to_string().starts_with(&format!("locked by \"{LABEL}\" for ")));
    assert!(!format!("{status:?}").contains(token));
    // Versions without labels hash the whole value.
    let fnv = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let lease_id = format!("{:08x}", value.bytes().fold(0x811c_9dc5, fnv));
    let denied = other.try_acquire("k").await.unwrap_err();
    let timed_out = other.acquire_within("k", ms(1_000)).await.unwrap_err();
    for error in [denied, timed_out] {
        assert_eq!(error.holder().unwrap().label.as_deref(), Some(LABEL));
        let text = format!("{error} {error:?}");
        assert!(text.contains(&format!("lease {lease_id} of \"{LABEL}\", ends in")), "{text}");
        assert!(!text.contains(token), "{text}");
    }

    guard.release().await.unwrap();
    let _guard = other.try_acquire("k").await.unwrap();
    assert_eq!(get(&nodes, 0, "k").unwrap().len(), 16);
    assert_eq!(holder.try_acquire("k").await.unwrap_err().holder().unwrap().label, None);
}

#[tokio::test(start_paused = true)]
async fn only_a_majority_in_the_exact_format_names_the_holder() {
    let nodes = Nodes::start(3);
    let client = connect(&nodes, None).await;
    let store = |node, value: &str| nodes.command(node, &["SET", "k", value]);
    for value in [
        "AAAAAAAAAAAAAAAA:secret",
        "AAAAAAAAAAAAAAAA:leasehold-label-2:secret",
        "AAAAAAAAAAAAAAA:leasehold-label-1:secret",
        "AAAAAAAA-AAAAAAA:leasehold-label-1:secret",
        "AAAAAAAAAAAAAAAA:leasehold-label-1:secret\x1b[2J",
        "AAAAAAAAAAAAAAAA:leasehold-label-1:secret\u{202e}",
        &format!("AAAAAAAAAAAAAAAA:leasehold-label-1:{}", "secret".repeat(11)),
    ] {
        (0..3).for_each(|node| drop(store(node, value)));
        assert!(!format!("{:?}", client.status("k").await).contains("secret"), "{value:?}");
    }
    store(0, "AAAAAAAAAAAAAAAA:leasehold-label-1:minority");
    assert_eq!(label_of(&client, "k").await, None);
    (1..3).for_each(|node| drop(store(node, "BBBBBBBBBBBBBBBB:leasehold-label-1:majority")));
    assert_eq!(label_of(&client, "k").await.as_deref(), Some("majority"));
}

#[tokio::test(start_paused = true)]
async fn an_invalid_label_is_refused_with_the_rule() {
    let nodes = Nodes::start(1);
    let longest = "é".repeat(Builder::LABEL_MAX / 2);
    connect(&nodes, Some(&longest)).await;
    for (label, expected) in [
        ("", "is empty"),
        (&format!("{longest}x"), "65 bytes is too long; shorten it to at most 64"),
        ("a\nb", "U+000A"),
        ("a\u{200f}", "U+200F"),
    ] {
        let builder = Client::builder().label(label).nodes(&nodes);
        let error = builder.connect().await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_labelled_lease_is_renewed_repaired_and_released_on_every_kind_of_server() {
    for nodes in all_kinds() {
        let (client, twin) =
            (connect(&nodes, Some(LABEL)).await, connect(&nodes, Some(LABEL)).await);
        for keys in [&["a"][..], &["a", "b"]] {
            let lock = client.lock_all(keys.iter().copied()).fenced();
            let guard = lock.acquire().await.unwrap();
            assert!(twin.try_acquire("a").await.unwrap_err().is_taken());
            nodes.command(2, &[&["DEL"], keys].concat());
            sleep(ms(30_000)).await;
            assert_eq!(get(&nodes, 2, "a"), get(&nodes, 0, "a"));
            assert_eq!(label_of(&twin, keys[keys.len() - 1]).await.as_deref(), Some(LABEL));
            let earlier = guard.fencing_token();
            guard.release().await.unwrap();
            settle().await;
            assert_eq!(nodes.holding("a") + nodes.holding("b"), 0);

            let guard = lock.min_hold(ms(60_000)).try_acquire().await.unwrap();
            assert!(guard.fencing_token() > earlier);
            guard.release().await.unwrap();
            assert!(ttl(&nodes, 0, "a") > Some(ms(59_000)));
            assert_eq!(label_of(&twin, "a").await.as_deref(), Some(LABEL));
            sleep(ms(61_000)).await;
        }
        // The same label with another token is another holder.
        let guard = client.acquire("a").await.unwrap();
        crate::flush(&nodes);
        let _taken = twin.try_acquire("a").await.unwrap();
        assert_eq!(guard.lost().await, Loss::Taken);
        settle().await;
        assert_eq!(nodes.holding("a"), 3);
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_hand_over_the_key_has_the_label_of_the_adopter() {
    for nodes in all_kinds() {
        let mut giver = (connect(&nodes, None).await, None);
        let mut guard = giver.0.acquire("k").await.unwrap();
        for label in [Some(LABEL), Some("next"), None, None] {
            let text = guard.hand_over().await.unwrap().to_string();
            assert_eq!(text.starts_with("leasehold-ticket-1:"), giver.1.is_none(), "{text}");
            let (adopter, ticket) = (connect(&nodes, label).await, text.parse::<Ticket>().unwrap());
            guard = adopter.adopt(&ticket).await.unwrap();
            assert!(giver.0.adopt(&ticket).await.unwrap_err().is_taken());
            guard.extend().await.unwrap();
            assert_eq!(label_of(&adopter, "k").await.as_deref(), label);
            giver = (adopter, label);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_labelled_release_wakes_a_waiter() {
    for prefix in ["leasehold:", "shop:"] {
        let nodes = Nodes::start(1);
        let retry = Retry { attempts: None, delay_min: ms(60_000), delay_max: ms(60_000) };
        let builder = Client::builder().label(LABEL).retry(retry);
        let builder = builder.wake_up(true).internal_prefix(prefix);
        let holder = builder.clone().nodes(&nodes).connect().await.unwrap();
        let waiter = builder.nodes(&nodes).connect().await.unwrap();
        let guard = holder.acquire("k").await.unwrap();
        let waiting = tokio::spawn(async move { waiter.acquire("k").await });
        sleep(ms(50)).await;
        guard.release().await.unwrap();
        assert!(timeout(ms(10), waiting).await.unwrap().unwrap().is_ok());
    }
}

#[tokio::test(start_paused = true)]
async fn a_labelled_lease_follows_its_slot_and_its_recording_conforms() {
    for nodes in all_kinds() {
        nodes.form_cluster();
        let recorder = Arc::new(Recorder::in_memory(&["cluster".to_owned()]));
        let endpoint = nodes.host(1, 0).endpoint(crate::cluster::URL).unwrap();
        let builder = Client::builder().node(endpoint).label(LABEL);
        let client = builder.record_with(Arc::clone(&recorder)).connect().await.unwrap();
        let moved = client.acquire("{foo}moved").await.unwrap();
        nodes.open_slot("foo", 1);
        nodes.migrate("{foo}moved");
        let new = client.acquire("foo").await.unwrap();
        sleep(ms(30_000)).await;
        nodes.move_slot("foo", 1);
        sleep(ms(30_000)).await;
        for (key, guard) in [("{foo}moved", moved), ("foo", new)] {
            assert_eq!(label_of(&client, key).await.as_deref(), Some(LABEL));
            guard.release().await.unwrap();
            assert_eq!(nodes.holding(key), 0);
        }
        let text = recorder.take().unwrap().write().unwrap();
        assert!(conform(&Recording::read(&text).unwrap()).unwrap().leases >= 2);
    }
}

#[tokio::test(start_paused = true)]
async fn run_within_limits_the_wait_and_not_the_work() {
    let nodes = Nodes::start(3);
    let (holder, other) = (connect(&nodes, Some(LABEL)).await, connect(&nodes, None).await);
    let (guard, lock) = (holder.acquire("k").await.unwrap(), other.lock("k"));
    let started = Instant::now();
    let result = lock.run_within(ms(2_000), |_| async { panic!("the lock is taken") }).await;
    let Err(WithLockError::Acquire(error @ AcquireError::TimedOut { .. })) = result else {
        panic!("{result:?}")
    };
    assert_eq!(started.elapsed(), ms(2_000));
    assert_eq!(error.holder().unwrap().label.as_deref(), Some(LABEL));
    guard.release().await.unwrap();
    assert_eq!(lock.run_within(ms(2_000), |_| sleep(ms(60_000))).await, Ok(()));
    assert_eq!(nodes.holding("k"), 0);
}
