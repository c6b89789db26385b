//! `leasehold run` when one of three servers fails.

use std::process::Child;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Once};
use std::thread::sleep;
use std::time::Duration;

use leasehold_tests::proxy::Proxy;
use leasehold_tests::relay::Relay;
use leasehold_tests::{Server, eventually, servers, stored};

use crate::run::{Job, await_renewal, end, run};

/// Each host is first at one server, and hears the refusal of the other before its grant. Exit code
/// 73 on both would say that the job runs elsewhere.
#[test]
fn a_split_vote_does_not_make_all_hosts_skip_a_cron_job() {
    let mut down = servers(1);
    down[0].kill();
    let servers = Arc::new(servers(2));
    let splits_seen = Arc::new(AtomicUsize::new(0));
    let hosts = [0, 1].map(|host| {
        let near = Proxy::start(&servers[host]);
        near.add("reply_delay 400ms SET with=k #1".parse().unwrap());
        // The release of the first to be refused must not let the other in.
        near.add("delay 200ms EVAL,EVALSHA,DELEX,DELIFEQ with=k #1".parse().unwrap());
        let (both, splits_seen) = (Arc::clone(&servers), Arc::clone(&splits_seen));
        let first_attempt = Once::new();
        let far = Relay::start(&servers[1 - host], move |words| {
            if words[0] == "SET" && words[1] == "k" {
                first_attempt.call_once(|| {
                    assert!(eventually(|| stored(&both, "k") == 2));
                    splits_seen.fetch_add(1, Ordering::Relaxed);
                    assert!(eventually(|| splits_seen.load(Ordering::Relaxed) == 2));
                });
            }
        });
        let nodes = ["--node", &near.url(), "--node", &far.url()];
        let cron = ["--no-wait", "--min-hold", "5m", "--ttl", "30s", "--node-timeout", "7s"];
        let child = run(&down, &[&nodes[..], &cron].concat(), &["true"]).spawn().unwrap();
        (child, near, far)
    });
    let mut ended = hosts.map(|(child, _near, _far)| end(child));
    ended.sort();
    assert_eq!(splits_seen.load(Ordering::Relaxed), 2, "{ended:?}");
    assert!(matches!([ended[0].0, ended[1].0], [0 | 69, 69 | 73]), "{ended:?}");
}

const TTL: Duration = Duration::from_secs(2);

/// Starts the job while a rival, who then gives up, has the key on the last server.
fn win_a_bare_majority(servers: &[Server], options: &[&str], job: &Job) -> Child {
    servers[2].query::<()>(&["SET", "k", "rival"]);
    let times = ["--ttl", &format!("{TTL:?}"), "--grace", "10ms"];
    let child = run(servers, &[&times, options].concat(), &job.command()).spawn().unwrap();
    job.started();
    await_renewal(&servers[0]);
    servers[2].flush();
    child
}

#[test]
#[ignore = "slow"]
fn a_job_that_won_a_bare_majority_survives_the_loss_of_a_server() {
    let mut servers = servers(3);
    let job = Job::new();
    let child = win_a_bare_majority(&servers, &[], &job);
    assert!(eventually(|| stored(&servers, "k") == 3));
    servers[0].kill();
    // Without a successful renewal, the lease ends in this time.
    sleep(TTL);
    job.finish();
    let (code, stderr) = end(child);
    assert_eq!(code, 7, "{stderr}");
}

#[test]
#[ignore = "slow"]
fn without_repair_a_bare_majority_stays_one() {
    let servers = servers(3);
    let job = Job::new();
    let child = win_a_bare_majority(&servers, &["--no-repair"], &job);
    // The first would lead to the repair.
    await_renewal(&servers[0]);
    await_renewal(&servers[0]);
    assert_eq!(stored(&servers, "k"), 2);
    job.finish();
    assert_eq!(end(child).0, 7);
}
