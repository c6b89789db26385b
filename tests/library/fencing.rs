//! Fencing tokens on real servers.

use std::sync::atomic::{AtomicU64, Ordering};

use leasehold::{Client, Retry};
use leasehold_tests::{LONG_TTL, Server, TIMEOUT, ms, programs, urls};
use tokio::task::JoinSet;

/// Only writes with growing tokens are accepted.
static STORAGE: AtomicU64 = AtomicU64::new(0);

async fn acquire_often(servers: Vec<String>) {
    let builder = Client::builder().nodes(servers).connect_timeout(TIMEOUT).restart_guard(false);
    let client = builder.ttl(LONG_TTL).connect().await.unwrap();
    let retry = Retry { delay_min: ms(1), delay_max: ms(5), ..Retry::default() };
    let lock = client.lock("k").fenced().retry(retry);
    for _ in 0..10 {
        let guard = lock.acquire_within(TIMEOUT).await.unwrap();
        let token = guard.fencing_token();
        let last = STORAGE.fetch_max(token, Ordering::SeqCst);
        assert!(last < token, "{token} after {last}");
        guard.release().await.unwrap();
    }
    client.shutdown().await.unwrap();
}

/// Other clients want the lock all the time, so counters are ahead of the tokens that are stored.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs other programs"]
async fn tokens_grow_across_clients_server_programs_and_lost_data() {
    for program in programs() {
        for count in [1, 3] {
            let mut servers: Vec<Server> =
                (0..count).map(|_| Server::start_program(program)).collect();
            for restarted in 0..count {
                let mut clients = JoinSet::new();
                (0..3).for_each(|_| drop(clients.spawn(acquire_often(urls(&servers)))));
                clients.join_all().await;
                servers[restarted].restart();
            }
        }
    }
}
