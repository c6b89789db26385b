//! With no option set, a lock has one holder through restarts, failovers and evictions, and its holder keeps it.

use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::testing::server::Monitored;
use leasehold::{Client, Guard};
use tokio::time::{Instant, sleep};

use crate::{at_once, get, ms};

const OLD: usize = 0;
const NEW: usize = 1;
const SENTINELS: [usize; 3] = [2, 3, 4];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    Restart,
    Eviction,
    SentinelFailover,
    ClusterFailover,
}

const EVENTS: [Event; 4] =
    [Event::Restart, Event::Eviction, Event::SentinelFailover, Event::ClusterFailover];

/// Servers whose primary for the key `b` is [`OLD`]. Its replica, if it has one, never gets a write in time.
struct Servers {
    nodes: Nodes,
    event: Event,
}

impl Servers {
    fn before(event: Event) -> Servers {
        let nodes = match event {
            Event::Restart | Event::Eviction => Nodes::start(1),
            Event::SentinelFailover => Nodes::start(5),
            Event::ClusterFailover => Nodes::start(4),
        };
        if nodes.len() > 1 {
            nodes.replicate(NEW, OLD);
            nodes.set_lag(NEW, Duration::from_secs(3_600));
        }
        let servers = Servers { nodes, event };
        match event {
            Event::Restart => {}
            Event::Eviction => servers.nodes.server(OLD, |server, _| server.enable_eviction()),
            Event::SentinelFailover => servers.announce(OLD),
            Event::ClusterFailover => servers.nodes.form_cluster(),
        }
        servers
    }

    fn announce(&self, primary: usize) {
        let host = format!("node-{primary}");
        let monitored =
            Monitored { announced: host.clone(), host, epoch: primary, other_sentinels: 2 };
        for sentinel in SENTINELS {
            self.nodes.server(sentinel, |server, now| server.monitor(now, monitored.clone()));
            self.nodes.command(sentinel, &["PUBLISH", "+switch-master", "mymaster"]);
        }
    }

    /// Afterwards, the primary lacks the key `b`.
    fn lose_key(&self) {
        match self.event {
            Event::Restart => self.nodes.restart(OLD, false),
            Event::Eviction => self.nodes.server(OLD, |server, now| server.evict(now, "b")),
            Event::SentinelFailover => {
                self.nodes.promote(NEW);
                self.announce(NEW);
            }
            Event::ClusterFailover => self.nodes.promote(NEW),
        }
    }

    fn primary(&self) -> usize {
        if self.nodes.len() > 1 { NEW } else { OLD }
    }

    fn builder(&self, host: u64) -> leasehold::Builder {
        let url = match self.event {
            Event::Restart | Event::Eviction => "redis://node-0",
            Event::SentinelFailover => "redis+sentinel://node-2,node-3,node-4/mymaster",
            Event::ClusterFailover => "redis+cluster://node-2,node-3",
        };
        Client::builder().node(self.nodes.host(host, 0).endpoint(url).unwrap())
    }

    async fn client(&self, host: u64) -> Client {
        self.builder(host).connect().await.unwrap()
    }

    async fn holder(&self) -> Guard {
        let guard = self.client(1).await.try_acquire("b").await.unwrap();
        assert!(get(&self.nodes, OLD, "b").is_some(), "{:?}", self.event);
        guard
    }
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_hears_nothing_has_no_rival_unless_the_guard_is_off() {
    for (event, is_guarded) in EVENTS.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let servers = Servers::before(event);
        let held = servers.holder().await;
        (0..servers.nodes.len()).for_each(|node| servers.nodes.host(1, 0).separate(node));
        servers.lose_key();
        let (builder, began) = (servers.builder(2), Instant::now());
        let builder = if is_guarded { builder } else { builder.restart_guard(false) };
        let _rival = builder.connect().await.unwrap().try_acquire("b").await.unwrap();
        assert_eq!(held.is_held(), !is_guarded, "{event:?}");
        assert!(began.elapsed() < ms(12_500), "{event:?}: {:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_lock_outlasts_the_event_at_any_moment() {
    for (event, after) in EVENTS.into_iter().flat_map(|it| (0..12).map(move |n| (it, ms(300 * n))))
    {
        let servers = Servers::before(event);
        let held = servers.holder().await;
        sleep(after).await;
        servers.lose_key();
        let rival = servers.client(2).await;
        assert!(rival.acquire_within("b", ms(40_000)).await.is_err(), "{event:?} {after:?}");
        assert_eq!(held.ensure_held(), Ok(()), "{event:?} {after:?}");
        assert!(get(&servers.nodes, servers.primary(), "b").is_some(), "{event:?} {after:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_released_lock_never_comes_back() {
    for (event, after) in EVENTS.into_iter().flat_map(|it| (0..60).map(move |n| (it, ms(97 * n)))) {
        let servers = Servers::before(event);
        servers.nodes.set_delay(|_| ms(20));
        let held = servers.holder().await;
        servers.lose_key();
        sleep(after).await;
        let _ = held.release().await;
        for _ in 0..20 {
            sleep(ms(200)).await;
            assert_eq!(get(&servers.nodes, servers.primary(), "b"), None, "{event:?} {after:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_is_deleted_without_an_event_ends_the_lease() {
    for event in EVENTS {
        let servers = Servers::before(event);
        let held = servers.holder().await;
        servers.nodes.command(OLD, &["DEL", "b"]);
        sleep(ms(4_000)).await;
        assert!(!held.is_held() && get(&servers.nodes, OLD, "b").is_none(), "{event:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_later_client_does_not_wait_again() {
    for event in EVENTS {
        let servers = Servers::before(event);
        let _held = servers.holder().await;
        servers.lose_key();
        sleep(ms(60_000)).await;
        let later = servers.client(2).await;
        // In a cluster, this key is at the same shard.
        assert!(at_once(later.try_acquire("{b}2")).await.is_ok(), "{event:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_stays_with_the_old_primary_loses_the_lock_before_another_gets_it() {
    let servers = Servers::before(Event::SentinelFailover);
    let held = servers.holder().await;
    SENTINELS.into_iter().for_each(|node| servers.nodes.host(1, 0).separate(node));
    servers.lose_key();
    let _rival = servers.client(2).await.try_acquire("b").await.unwrap();
    assert!(!held.is_held());
}

#[tokio::test(start_paused = true)]
async fn locks_need_most_sentinels_and_the_error_names_the_others() {
    let servers = Servers::before(Event::SentinelFailover);
    let client = servers.client(1).await;
    servers.nodes.stop(4);
    sleep(ms(3_000)).await;
    assert!(at_once(client.try_acquire("a")).await.is_ok());
    servers.nodes.stop(3);
    sleep(ms(3_000)).await;
    let error = client.try_acquire("b").await.unwrap_err().to_string();
    assert!(
        error.contains("node-3:26379 does not answer, node-4:26379 does not answer"),
        "{error}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_client_finds_the_witnesses_of_a_cluster_that_has_changed_elsewhere() {
    for has_grown in [false, true] {
        let nodes = Nodes::start(3);
        nodes.replicate(2, 1);
        nodes.form_cluster();
        let announce = |shards: &[(usize, usize, &str)]| {
            for node in 0..2 {
                let shards =
                    shards.iter().map(|&(first, last, host)| (first, last, host.to_owned()));
                nodes.server(node, |server, _| server.announce_shards(shards));
            }
        };
        if has_grown {
            announce(&[(0, 16_383, "node-0")]);
        }
        let url = nodes.host(1, 0).endpoint("redis+cluster://node-0").unwrap();
        let client = Client::connect([url]).await.unwrap();
        let held = client.try_acquire("b").await.unwrap();
        if has_grown {
            announce(&[(0, 8_191, "node-0"), (8_192, 16_383, "node-1")]);
        } else {
            nodes.promote(2);
            nodes.replicate(1, 2);
        }
        sleep(ms(30_000)).await;
        assert_eq!(held.ensure_held(), Ok(()), "grown: {has_grown}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_keeps_evicting_fails_the_call_unless_that_is_allowed() {
    let servers = Servers::before(Event::Eviction);
    let nodes = servers.nodes.clone();
    tokio::spawn(async move {
        loop {
            nodes.command(OLD, &["SET", "cached", "1"]);
            nodes.server(OLD, |server, now| server.evict(now, "cached"));
            sleep(ms(500)).await;
        }
    });
    sleep(ms(100)).await;
    let began = Instant::now();
    let error = servers.client(1).await.acquire("b").await.unwrap_err().to_string();
    assert!(error.contains("allow_eviction") && began.elapsed() < ms(10_000), "{error}");
    let client = servers.builder(2).allow_eviction(true).connect().await.unwrap();
    assert!(at_once(client.try_acquire("b")).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_call_that_would_wait_for_more_than_a_minute_fails_at_once() {
    let servers = Servers::before(Event::Restart);
    servers.lose_key();
    let client = servers.builder(1).ttl(ms(300_000)).connect().await.unwrap();
    let error = at_once(client.acquire("b")).await.unwrap_err().to_string();
    assert!(error.contains("no lock can be acquired for"), "{error}");
}

/// A proxy or a managed service may leave fields out of `INFO`.
#[tokio::test(start_paused = true)]
async fn an_eviction_gives_no_second_holder_whichever_field_is_hidden() {
    for field in ["evicted_keys:", "maxmemory:", "maxmemory_policy:", "maxmemory"] {
        let servers = Servers::before(Event::Eviction);
        servers.nodes.server(OLD, |server, _| server.hide_from_info(field));
        let rival = servers.client(2).await;
        let held = servers.client(1).await.try_acquire("b").await;
        servers.nodes.host(1, 0).separate(OLD);
        servers.lose_key();
        let second = rival.acquire_within("b", ms(1_000)).await;
        assert!(second.is_err(), "{field}");
        match held {
            Ok(_) => assert_ne!(field, "evicted_keys:"),
            Err(error) => assert!(error.to_string().contains("(evicted_keys)"), "{field} {error}"),
        }
        let client = servers.builder(3).allow_eviction(true).connect().await.unwrap();
        assert!(client.acquire_within("c", ms(1_000)).await.is_ok(), "{field}");
    }
}
