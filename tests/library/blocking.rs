//! The blocking API, for programs without async code.

use std::thread;
use std::time::Duration;

use leasehold::blocking::Client;
use leasehold::{AcquireError, ConnectError, Loss, WithLockError};
use leasehold_tests::{Server, eventually, servers, stored, urls};

fn client(servers: &[Server]) -> Client {
    let builder = leasehold::Client::builder().nodes(urls(servers)).restart_guard(false);
    Client::connect_with(builder.ttl(Duration::from_millis(900))).unwrap()
}

#[test]
fn a_lock_is_acquired_renewed_and_released() {
    let servers = servers(3);
    let client = client(&servers);
    let guard = client.acquire("k").unwrap();
    let until = guard.valid_until();
    // Three renewals happen in the background, without a call from this thread.
    assert!(eventually(|| guard.valid_until() > until + Duration::from_millis(600)));
    assert!(guard.ensure_held().is_ok() && guard.extend().is_ok());
    assert!(matches!(client.try_acquire("k"), Err(AcquireError::Occupied { .. })));
    let short = Duration::from_millis(20);
    assert!(matches!(client.acquire_within("k", short), Err(AcquireError::TimedOut { .. })));
    let waited = client.lock("k").run_within(short, |_| ());
    assert!(matches!(waited, Err(WithLockError::Acquire(AcquireError::TimedOut { .. }))));
    assert!(guard.release().unwrap().unsettled.is_empty());
    assert_eq!(stored(&servers, "k"), 0);
    assert!(client.shutdown().unwrap().unsettled.is_empty());
}

#[test]
fn waiting_threads_acquire_the_lock_one_after_the_other() {
    let servers = servers(1);
    let client = client(&servers);
    let mut held = client.acquire("k").unwrap();
    for _ in 0..3 {
        let next = client.clone();
        let waiting = thread::spawn(move || next.acquire("k").unwrap());
        held.release().unwrap();
        held = waiting.join().unwrap();
        assert!(held.is_held());
    }
}

#[test]
fn dropping_the_client_and_the_guard_releases_the_keys() {
    let servers = servers(3);
    let client = client(&servers);
    let guard = client.lock_all(["a", "b"]).acquire().unwrap();
    drop(client);
    assert!(guard.is_held());
    drop(guard);
    // Dropping the last handle waits for the release.
    assert_eq!([stored(&servers, "a"), stored(&servers, "b")], [0, 0]);
}

#[test]
fn with_lock_returns_an_error_if_the_lock_is_lost_during_the_work() {
    let servers = servers(1);
    let client = client(&servers);
    assert!(client.with_lock("k", |lease| lease.is_held()).unwrap());
    assert_eq!(stored(&servers, "k"), 0);
    let lost = client.with_lock("k", |lease| {
        servers[0].query::<()>(&["SET", "k", "another's"]);
        assert!(eventually(|| !lease.is_held()));
    });
    let Err(WithLockError::Lost { loss, .. }) = lost else { panic!("{lost:?}") };
    assert_eq!(loss, Loss::Taken);
    assert_eq!(servers[0].get("k").unwrap(), "another's");
}

#[test]
fn lost_returns_when_the_lease_expires() {
    let servers = servers(1);
    let client = client(&servers);
    let guard = client.lock("k").with(|lock| lock.no_renewal()).acquire().unwrap();
    assert_eq!(guard.lost(), Loss::Expired);
    assert!(!guard.is_held());
}

#[test]
fn connecting_to_an_unreachable_server_is_an_error() {
    let builder = leasehold::Client::builder().node("unix:///nowhere");
    let error = Client::connect_with(builder.connect_timeout(Duration::from_millis(50)));
    assert!(matches!(error, Err(ConnectError::Unreachable { .. })), "{error:?}");
}
