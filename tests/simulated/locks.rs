//! Options of a lock, work under a lock, and events.

use std::future::Future;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::{AcquireError, Client, Event, Lease, Loss, ReleaseError, WithLockError};
use tokio::time::{Instant, advance, sleep};

use crate::{RECONNECT_TIME, at_once, flush, ms, settle, take, ttl};

// ---- options ------------------------------------------------------------------------------------

#[tokio::test(start_paused = true)]
async fn each_lock_can_have_its_own_ttl() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let _long = client.acquire("long").await.unwrap();
    let short = client.lock("short").ttl(ms(5_000)).acquire().await.unwrap();
    assert_eq!(ttl(&nodes, 0, "short"), Some(ms(5_001)));
    assert!(short.remaining() < ms(5_000));
    assert_eq!(ttl(&nodes, 0, "long"), Some(ms(10_001)));
    sleep(ms(100)).await;
    assert!(short.extend().await.is_ok());
    assert_eq!(ttl(&nodes, 0, "short"), Some(ms(5_001)));
    let error = client.lock("k").ttl(ms(1)).acquire().await.unwrap_err();
    assert!(matches!(error, AcquireError::Settings(_)), "{error:?}");
}

#[tokio::test(start_paused = true)]
async fn without_renewal_a_lease_expires_unless_it_is_extended() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let lock = |key| client.lock(key).ttl(ms(900)).no_renewal();
    let expiring = lock("expiring").acquire().await.unwrap();
    let extended = lock("extended").acquire().await.unwrap();
    let until = expiring.valid_until();
    for count in 1..=5 {
        sleep(ms(250)).await;
        assert_eq!(extended.extend().await.unwrap(), until + ms(250) * count);
    }
    assert!(!expiring.is_held() && extended.is_held());
    assert_eq!(at_once(expiring.lost()).await, Loss::Expired);
    assert!(expiring.extend().await.is_err());
    let late = expiring.release().await;
    assert_eq!(late, Err(ReleaseError::Lost { loss: Loss::Expired, last: None }));
    assert!(extended.release().await.unwrap().unsettled.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_lock_is_released_after_its_maximum_hold_time() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let lock = client.lock("k").ttl(ms(2_000)).max_hold(ms(300));
    let started = Instant::now();
    let guard = lock.acquire().await.unwrap();
    assert_eq!(guard.remaining(), ms(300));
    let end = (started + ms(300)).into_std();
    assert_eq!(guard.extend().await.unwrap(), end, "extended beyond the hold time");
    assert_eq!(guard.lost().await, Loss::HeldTooLong);
    assert!(!guard.is_held());
    assert_eq!(started.elapsed(), ms(300));
    // The key is released at once, even though the guard still exists.
    let next = at_once(client.acquire("k")).await.unwrap();
    assert!(matches!(
        guard.release().await,
        Err(ReleaseError::Lost { loss: Loss::HeldTooLong, .. })
    ));
    assert!(next.is_held());
}

#[tokio::test(start_paused = true)]
async fn a_lease_handle_can_be_used_in_another_task() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    let lease = guard.lease().clone();
    let observer = tokio::spawn({
        let lease = lease.clone();
        async move { lease.lost().await }
    });
    assert!(lease.is_held() && lease.ensure_held().is_ok() && lease.key() == "k");
    assert!(lease.remaining() > Duration::ZERO && lease.extend().await.is_ok());
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    assert_eq!(at_once(observer).await.unwrap(), Loss::Released);
    assert_eq!(lease.ensure_held(), Err(Loss::Released));
    assert!(lease.extend().await.is_err() && lease.remaining().is_zero());
}

// ---- work under a lock --------------------------------------------------------------------------

/// When this is dropped, it stores the remaining validity of the lease.
struct RecordOnDrop(Lease, Arc<Mutex<Option<Duration>>>);

impl Drop for RecordOnDrop {
    fn drop(&mut self) {
        *self.1.lock().unwrap() = Some(self.0.remaining());
    }
}

#[tokio::test(start_paused = true)]
async fn with_lock_holds_the_lock_during_the_work_and_then_releases_it() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let done = client
        .with_lock("k", |lease| async move {
            // Longer than the TTL, so the lease must be renewed.
            sleep(ms(25_000)).await;
            lease.is_held()
        })
        .await;
    assert_eq!(done, Ok(true));
    assert_eq!(nodes.holding("k"), 0);
    let failed: Result<Result<(), &str>, _> = client.with_lock("k", |_| async { Err("no") }).await;
    assert_eq!(failed, Ok(Err("no")));
    assert_eq!(nodes.holding("k"), 0);
}

#[tokio::test(start_paused = true)]
async fn work_that_panics_releases_the_lock() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let working = tokio::spawn({
        let client = client.clone();
        async move { client.with_lock("k", |_| async { panic!("on purpose") }).await }
    });
    let ended: Result<Result<(), WithLockError>, _> = working.await;
    assert!(ended.unwrap_err().is_panic());
    assert!(client.try_acquire("k").await.unwrap().is_held());
}

#[tokio::test(start_paused = true)]
async fn work_is_stopped_before_the_lease_expires_if_renewals_fail() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let left = Arc::new(Mutex::new(None));
    let working = client.with_lock("k", |lease| {
        let recorder = RecordOnDrop(lease, Arc::clone(&left));
        async move {
            let _recorder = recorder;
            std::future::pending::<()>().await;
        }
    });
    let stopping = async {
        settle().await;
        assert_eq!(nodes.holding("k"), 3);
        nodes.freeze(0);
        nodes.freeze(1);
    };
    let (result, ()) = tokio::join!(working, stopping);
    // The work is stopped 1/20 of the TTL before the lease ends.
    assert_eq!(*left.lock().unwrap(), Some(ms(500)));
    let error = result.unwrap_err();
    let WithLockError::Lost { loss: Loss::Expired, last: Some(_), .. } = &error else {
        panic!("{error:?}")
    };
    assert!(error.to_string().contains("no answer within 1s"), "{error}");
    nodes.reconnect(0);
    nodes.reconnect(1);
    sleep(RECONNECT_TIME).await;
    assert_eq!(nodes.holding("k"), 0);
}

#[tokio::test(start_paused = true)]
async fn work_is_stopped_when_a_renewal_finds_that_the_lock_is_lost() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let work = client.with_lock("k", |lease| {
        flush(&nodes);
        async move {
            let _lease = lease;
            std::future::pending::<()>().await;
        }
    });
    let error = work.await.unwrap_err();
    let WithLockError::Lost { loss: Loss::Gone, last: Some(_), .. } = &error else {
        panic!("{error:?}")
    };
    assert!(error.to_string().contains(" missing ("), "{error}");
}

/// If a single poll takes longer than the lease, the work cannot be stopped in time. Its result is
/// discarded, because it was not done under the lock.
#[tokio::test(start_paused = true)]
async fn the_result_of_work_that_ends_after_its_lease_is_discarded() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let lock = client.lock("k").ttl(ms(200)).no_renewal();
    let slow_poll = std::future::poll_fn(|cx| {
        // The time advances at the first poll.
        let _ = pin!(advance(ms(300))).poll(cx);
        Poll::Ready(())
    });
    let late = lock.run(|_| slow_poll).await;
    assert!(matches!(late, Err(WithLockError::Lost { loss: Loss::Expired, .. })), "{late:?}");
    let never = client.lock("k").ttl(ms(1)).run(|_| async {}).await;
    assert!(matches!(never, Err(WithLockError::Acquire(AcquireError::Settings(_)))), "{never:?}");
}

// ---- events -------------------------------------------------------------------------------------

#[tokio::test(start_paused = true)]
async fn events_report_changes_of_leases_and_nodes() {
    let nodes = Nodes::start(3);
    let client = Client::builder().nodes(&nodes).restart_guard(false).connect().await.unwrap();
    let mut events = client.events();
    let guard = client.acquire("k").await.unwrap();
    assert!(matches!(events.next().await, Some(Event::Acquired { key, .. }) if key == "k"));
    assert!(matches!(events.next().await, Some(Event::Extended { key, .. }) if key == "k"));
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    let released = Event::Released { key: String::from("k") };
    assert_eq!(at_once(events.next()).await, Some(released));
    (0..3).for_each(|node| take(&nodes, node, "t"));
    assert!(client.try_acquire("t").await.is_err());
    let denied = at_once(events.next()).await.unwrap();
    assert!(matches!(denied, Event::Denied { key, attempt: 1, .. } if key == "t"));
    nodes.restart(2, false);
    let down = at_once(events.next()).await.unwrap();
    assert!(matches!(down, Event::NodeDown { node, .. } if node == client.nodes()[2]));
    let up = at_once(events.next()).await.unwrap();
    assert!(
        matches!(&up, Event::NodeUp { node, new_process: true, counts_in: None }
            if *node == client.nodes()[2]),
        "{up:?}"
    );
    drop(client);
    assert_eq!(at_once(events.next()).await, None);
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
