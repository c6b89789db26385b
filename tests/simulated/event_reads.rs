//! Reading events without async.

use leasehold::testing::Nodes;
use leasehold::{Client, Event};

#[tokio::test(start_paused = true)]
async fn a_thread_reads_events_until_the_client_ends() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let mut events = client.events();
    let reader = std::thread::spawn(move || {
        std::iter::from_fn(|| events.blocking_next()).collect::<Vec<_>>()
    });
    client.acquire("k").await.unwrap().release().await.unwrap();
    client.shutdown().await.unwrap();
    crate::settle().await;
    let read = reader.join().unwrap();
    assert!(matches!(read[..], [Event::Acquired { .. }, Event::Released { .. }]), "{read:?}");
}

#[tokio::test(start_paused = true)]
async fn try_next_never_waits_and_reports_missed_events() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let mut events = client.events();
    assert_eq!(events.try_next(), None);
    let guard = client.acquire("k").await.unwrap();
    assert!(matches!(events.try_next(), Some(Event::Acquired { .. })));
    assert_eq!(events.try_next(), None);
    for _ in 0..1_030 {
        guard.extend().await.unwrap();
    }
    assert_eq!(events.try_next(), Some(Event::Missed(6)));
}
