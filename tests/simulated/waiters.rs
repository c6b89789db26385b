//! Tasks of one client that wait for the same key: they acquire it in order of arrival, and only
//! the first one sends commands to the nodes.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use leasehold::Retry;
use leasehold::testing::{Direction, Message, Nodes};
use leasehold::{AcquireError, Client};
use tokio::task::{LocalSet, yield_now};
use tokio::time::{Instant, sleep, timeout};

use crate::{at_once, ms, settle};

/// Returns how often the nodes have run the commands that acquire, renew and release locks.
fn lock_commands(nodes: &Nodes) -> u64 {
    let names = ["set", "eval", "evalsha", "get", "del", "pexpire"];
    names.iter().map(|name| nodes.calls(name)).sum()
}

#[tokio::test(start_paused = true)]
async fn tasks_acquire_a_key_in_order_of_arrival_with_four_commands_each_per_node() {
    for count in [1, 3, 5] {
        let nodes = Nodes::start(count);
        nodes.set_delay(|_| ms(1));
        let client = Client::connect(&nodes).await.unwrap();
        let in_handshakes = lock_commands(&nodes);
        let (arrivals, granted) = (Rc::new(Cell::new(0)), Rc::new(RefCell::new(Vec::new())));
        let local = LocalSet::new();
        for _ in 0..64 {
            let (client, arrivals, granted) = (client.clone(), arrivals.clone(), granted.clone());
            local.spawn_local(async move {
                for _ in 0..4 {
                    let place = arrivals.replace(arrivals.get() + 1);
                    let guard = client.acquire("k").await.unwrap();
                    assert!(guard.is_held());
                    granted.borrow_mut().push(place);
                    yield_now().await;
                    drop(guard);
                }
            });
        }
        local.await;
        assert_eq!(*granted.borrow(), (0..256).collect::<Vec<_>>());
        assert!(client.shutdown().await.unwrap().unsettled.is_empty());
        let commands = lock_commands(&nodes) - in_handshakes;
        assert_eq!(commands, 4 * 256 * count as u64, "{count} nodes");
        assert_eq!(nodes.holding("k"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn when_a_waiter_leaves_the_queue_the_next_one_moves_up() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let holder = client.acquire("k").await.unwrap();
    let wait = |within: Duration| {
        let client = client.clone();
        tokio::spawn(async move { client.acquire_within("k", within).await })
    };
    let [aborted, timed_out, waiting] = [60_000, 50, 60_000].map(|within| wait(ms(within)));
    let started = Instant::now();
    let error = timed_out.await.unwrap().unwrap_err();
    assert_eq!(started.elapsed(), ms(50));
    let AcquireError::TimedOut { attempts: 0, last: None, .. } = &error else {
        panic!("{error:?}")
    };
    assert!(error.is_taken() && error.to_string().ends_with("came first"), "{error}");
    aborted.abort();
    drop(holder);
    let guard = at_once(waiting).await.unwrap().unwrap();
    assert!(guard.release().await.unwrap().unsettled.is_empty());
}

#[tokio::test(start_paused = true)]
async fn dropping_the_first_waiter_at_any_time_wakes_the_next_one() {
    let nodes = Nodes::start(3);
    nodes.set_delay(|_| ms(1));
    let other = Client::connect(&nodes).await.unwrap();
    let retry = Retry { attempts: None, delay_min: ms(5), delay_max: ms(5) };
    let client = Client::builder().nodes(&nodes).retry(retry).connect().await.unwrap();
    for step in 0..40 {
        let held = other.acquire("k").await.unwrap();
        let (dropped, next, ()) = tokio::join!(
            timeout(ms(step), client.acquire("k")),
            async {
                yield_now().await;
                // An attempt takes 2 ms, and the next one follows 5 ms later.
                timeout(ms(60), client.acquire("k")).await.unwrap().unwrap()
            },
            async {
                sleep(ms(45)).await;
                assert!(held.release().await.unwrap().unsettled.is_empty());
            }
        );
        assert!(dropped.is_err());
        assert!(next.release().await.unwrap().unsettled.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn while_another_client_holds_the_lock_only_the_first_waiter_retries() {
    let nodes = Nodes::start(3);
    let other = Client::connect(&nodes).await.unwrap();
    let retry = Retry { attempts: None, delay_min: ms(20), delay_max: ms(20) };
    let client = Client::builder().nodes(&nodes).retry(retry).connect().await.unwrap();
    let _held = other.acquire("k").await.unwrap();
    let before = nodes.calls("set");
    let waiting = (0..16).map(|_| {
        let client = client.clone();
        tokio::spawn(async move { client.acquire_within("k", ms(610)).await })
    });
    for (place, waiting) in waiting.collect::<Vec<_>>().into_iter().enumerate() {
        let error = waiting.await.unwrap().unwrap_err();
        let AcquireError::TimedOut { attempts, last, .. } = &error else { panic!("{error:?}") };
        // The first waiter tries every 20 ms.
        assert_eq!((*attempts, last.is_some()), if place == 0 { (31, true) } else { (0, false) });
    }
    settle().await;
    // When all waiters time out together, each of the others may make one attempt.
    let sets = nodes.calls("set") - before;
    assert!((3 * 31..=3 * (31 + 15)).contains(&sets), "{sets}");
}

#[tokio::test(start_paused = true)]
async fn try_acquire_does_not_wait_in_the_queue() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let _held = client.acquire("k").await.unwrap();
    let before = nodes.digest();
    let error = at_once(client.try_acquire("k")).await.unwrap_err();
    assert!(matches!(error, AcquireError::Occupied { ahead: 1, .. }), "{error:?}");
    settle().await;
    assert_eq!(nodes.digest(), before, "the node has received something");
    assert!(client.try_acquire("other").await.unwrap().is_held());
}

/// The client learns at the same moment that the holder and the only waiter have left.
#[tokio::test(start_paused = true)]
async fn try_acquire_succeeds_if_all_earlier_requests_have_left() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let holder = client.acquire("k").await.unwrap();
    let mut waiter = Box::pin(client.acquire("k"));
    assert!(timeout(ms(1), &mut waiter).await.is_err());
    drop(holder);
    drop(waiter);
    assert!(client.try_acquire("k").await.unwrap().is_held());
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_ends_waiting_acquisitions() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let _held = client.acquire("k").await.unwrap();
    let waiting = tokio::spawn({
        let client = client.clone();
        async move { client.acquire("k").await }
    });
    settle().await;
    assert!(client.shutdown().await.unwrap().unsettled.is_empty());
    assert_eq!(at_once(waiting).await.unwrap().unwrap_err(), AcquireError::Closed);
}

/// Without a retry delay and without reachable nodes, an attempt takes no time. The client must
/// still let other tasks run between attempts.
#[tokio::test(start_paused = true)]
async fn attempts_without_delay_do_not_starve_the_runtime() {
    let nodes = Nodes::start(3);
    let retry = Retry { attempts: None, delay_min: Duration::ZERO, delay_max: Duration::ZERO };
    let client = Client::builder().nodes(&nodes).retry(retry).connect().await.unwrap();
    (0..3).for_each(|node| nodes.stop(node));
    let started = Instant::now();
    let error = client.acquire_within("k", ms(200)).await.unwrap_err();
    assert_eq!(started.elapsed(), ms(200));
    let AcquireError::TimedOut { attempts, last: Some(last), .. } = &error else {
        panic!("{error:?}")
    };
    assert!((1..=201).contains(attempts), "{attempts}");
    assert!(last.to_string().contains("3 of 3 not sent: "), "{last}");
}

/// Two clients use two keys with all kinds of acquisitions, some of them cancelled. No acquisition
/// may hang afterwards.
#[tokio::test(start_paused = true)]
async fn all_kinds_of_acquisitions_exclude_each_other_and_never_block_the_queue() {
    let nodes = Nodes::start(3);
    // Each client is closest to another node, so votes can be split.
    nodes.set_delay(|Message { host, node, .. }| ms((host + node as u64) % 3));
    let retry = Retry { attempts: None, delay_min: ms(1), delay_max: ms(3) };
    let holders: [Arc<AtomicUsize>; 2] = Default::default();
    let mut tasks = Vec::new();
    let mut clients = Vec::new();
    for number in 0..2_u32 {
        let client = Client::builder().nodes(&nodes).retry(retry).connect().await.unwrap();
        clients.push(client.clone());
        for task in 0..8 {
            let (client, holders) = (client.clone(), holders.clone());
            tasks.push(tokio::spawn(async move {
                let mut state = 1 + number * 8 + task;
                let mut random = move |bound: u32| {
                    state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                    (state >> 16) % bound
                };
                for _ in 0..60 {
                    let at = random(2) as usize;
                    let key = ["a", "b"][at];
                    let within = ms(u64::from(random(20)));
                    let acquired = match random(3) {
                        0 => client.try_acquire(key).await,
                        1 => client.acquire_within(key, within).await,
                        _ => match timeout(within, client.acquire(key)).await {
                            Ok(acquired) => acquired,
                            Err(_) => continue,
                        },
                    };
                    let Ok(guard) = acquired else { continue };
                    assert_eq!(holders[at].fetch_add(1, Ordering::SeqCst), 0);
                    if random(4) == 0 {
                        guard.extend().await.unwrap();
                    }
                    sleep(ms(u64::from(random(3)))).await;
                    assert_eq!(holders[at].fetch_sub(1, Ordering::SeqCst), 1);
                    match random(2) {
                        0 => drop(guard),
                        _ => assert!(guard.release().await.unwrap().unsettled.is_empty()),
                    }
                }
            }));
        }
    }
    for task in tasks {
        timeout(ms(60_000), task).await.unwrap().unwrap();
    }
    for key in ["a", "b"] {
        for client in &clients {
            let guard = timeout(ms(1_000), client.acquire(key)).await.unwrap().unwrap();
            assert!(guard.release().await.unwrap().unsettled.is_empty());
        }
        assert_eq!(nodes.holding(key), 0);
    }
}

/// The client's task handles a limited number of requests before it flushes the sockets, so that
/// the nodes can start early. It must then handle the remaining requests without waiting for a
/// reply.
#[tokio::test(start_paused = true)]
async fn all_queued_requests_are_sent_before_the_first_reply() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    nodes.set_delay(|message| match message.direction {
        Direction::Request => Duration::ZERO,
        Direction::Reply => ms(60_000),
    });
    for at in 0..100 {
        let client = client.clone();
        tokio::spawn(async move { client.acquire(&format!("k{at}")).await });
    }
    settle().await;
    assert_eq!(nodes.command(0, &["DBSIZE"]), b":100\r\n");
}

const MINUTE: Duration = Duration::from_secs(60);

/// Returns how often each client acquires a lock within a minute, if `tasks` of it want it all the
/// time. Each request has the time limit `limit`.
async fn shares(tasks: [usize; 2], hold: Duration, wake_up: bool, limit: Duration) -> [u32; 2] {
    let nodes = Nodes::start(3);
    nodes.set_delay(|_| Duration::from_micros(200));
    let end = Instant::now() + ms(60_000);
    let shares: [Arc<AtomicU32>; 2] = Default::default();
    let mut running = Vec::new();
    for (tasks, share) in tasks.into_iter().zip(&shares) {
        let client = Client::builder().nodes(&nodes).wake_up(wake_up).connect().await.unwrap();
        for _ in 0..tasks {
            let (client, share) = (client.clone(), Arc::clone(share));
            running.push(tokio::spawn(async move {
                while Instant::now() < end {
                    let Ok(guard) = client.acquire_within("k", limit).await else { continue };
                    share.fetch_add(1, Ordering::Relaxed);
                    sleep(hold).await;
                    guard.release().await.unwrap();
                }
            }));
        }
    }
    for task in running {
        task.await.unwrap();
    }
    shares.map(|share| share.load(Ordering::Relaxed))
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn of_two_clients_none_gets_a_lock_much_more_often_than_the_other() {
    for tasks in [[20, 1], [1, 1], [20, 20]] {
        for (hold, wake_up) in [(10, false), (10, true), (1_000, false)] {
            let shares = shares(tasks, ms(hold), wake_up, MINUTE).await;
            let [small, large] = [shares[0].min(shares[1]), shares[0].max(shares[1])];
            let setting = format!("{tasks:?}, {hold} ms, wake_up: {wake_up}");
            assert!(small * 10 >= large * 4, "{setting}: {shares:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn leaving_the_lock_to_others_costs_a_client_a_twentieth_of_the_time() {
    let [alone, _] = shares([20, 0], ms(5), false, MINUTE).await;
    let without_pauses = 60_000 / 6;
    assert!(alone > without_pauses * 9 / 10, "{alone}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn leaving_the_lock_to_others_causes_no_timeout() {
    let nodes = Nodes::start(3);
    let client = Client::builder().nodes(&nodes).connect().await.unwrap();
    let end = Instant::now() + ms(20_000);
    while Instant::now() < end {
        let guard = client.acquire_within("k", ms(100)).await.unwrap();
        sleep(ms(5)).await;
        guard.release().await.unwrap();
    }
}

/// The requests spend most of their time in the queue of their own client.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn clients_with_time_limits_leave_the_lock_to_others_too() {
    let [many, one] = shares([20, 1], ms(10), false, ms(400)).await;
    assert!(one * 10 >= many * 4, "{many}, {one}");
}
