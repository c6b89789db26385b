#[cfg(feature = "testing-data")]
mod aimed;
#[cfg(all(unix, feature = "testing-data"))]
mod broken_connections;
#[cfg(feature = "testing-data")]
mod data;
mod kills;
#[cfg(all(unix, feature = "testing-data"))]
mod other_locks;
mod pins;
mod plain_tasks;
mod promises;
#[cfg(feature = "testing-data")]
mod repetitions;
mod reports;
#[cfg(feature = "testing-data")]
mod story;
#[cfg(all(unix, feature = "testing-data"))]
mod urls;

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::sleep;

use super::draw::Lock;
use super::failure::Problem;
use super::limits::Limits;
use super::user_code::TestFn;
use super::*;
use crate::{Client, Lease};

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Short times need few retries, which keeps the tests quick.
fn seeds(count: u64) -> Seeds {
    let client = Client::builder().ttl(ms(400)).max_ttl(ms(400));
    Seeds::new(0..count).client(client).time_limit(ms(20_000))
}

fn check(
    seeds: Seeds,
    variables: Option<&Variables>,
    test: impl TestFn,
) -> Result<Coverage, Failure> {
    super::check(seeds, variables, Test::new(test))
}

#[track_caller]
fn assert_fails(result: Result<Coverage, Failure>, expected: &str) {
    let report = result.unwrap_err().to_string();
    assert!(report.contains(expected), "{report}");
}

/// Runs one process that nobody joins.
fn alone<R>(seeds: Seeds, main: fn(Process) -> R) -> Result<Coverage, Failure>
where
    R: Future<Output = TestResult> + Send + 'static,
{
    check(seeds, None, move |sim| async move {
        sim.process(main);
        sim.finished().await;
        Ok(())
    })
}

#[derive(Clone, Copy, PartialEq)]
enum Service {
    IgnoresLoss,
    ReadsEarly,
    ChecksLease,
    Fenced,
}

#[derive(Default)]
struct Counter {
    value: AtomicU64,
    writes: AtomicU64,
    token: AtomicU64,
}

async fn increment(service: Service, client: &Client, counter: &Counter) {
    let accepts = |lease: &Lease| {
        let token = lease.fencing_token();
        service != Service::Fenced || counter.token.fetch_max(token, Relaxed) <= token
    };
    let early = counter.value.load(Relaxed);
    let Ok(guard) = client.lock("counter").fenced().acquire().await else { return };
    if !accepts(&guard) {
        return;
    }
    let value = if service == Service::ReadsEarly { early } else { counter.value.load(Relaxed) };
    sleep(ms(600)).await;
    if (service != Service::ChecksLease || guard.is_held()) && accepts(&guard) {
        counter.value.store(value + 1, Relaxed);
        counter.writes.fetch_add(1, Relaxed);
    }
}

fn count(service: Service, seeds: Seeds, variable: Option<&str>) -> Result<Coverage, Failure> {
    let variables = Variables { seed: variable.map(Into::into), range: None };
    count_with(service, seeds, &variables)
}

fn count_with(service: Service, seeds: Seeds, variables: &Variables) -> Result<Coverage, Failure> {
    check(seeds, Some(variables), move |sim| async move {
        let counter = Arc::new(Counter::default());
        for _ in 0..2 {
            let counter = Arc::clone(&counter);
            sim.process(move |process| async move {
                increment(service, process.client(), &counter).await;
                Ok(())
            });
        }
        sim.finished().await;
        if counter.value.load(Relaxed) != counter.writes.load(Relaxed) {
            return Err("an update was lost".into());
        }
        Ok(())
    })
}

/// Changes whenever the faults are drawn differently, or the library sends something at another time.
#[test]
#[ignore = "slow"]
fn a_seed_gives_the_same_report_everywhere_and_in_its_replay() {
    let expected = "\
Seed 4 failed at 1.067 s: the test returned an error: an update was lost

Faults that reproduce it (1 of the 5 injected):
  at 0.136 s: process 1 is cut off from nodes 1, 2 for 0.332 s
    (it has just sent renew counter; the fault ends 1 ms after another process has got the lock)

The last events:
  at 0.003 s: process 1 asks for the lock counter
  at 0.005 s: process 0 asks for the lock counter
  at 0.006 s: process 1 gets the lock counter
  at 0.399 s: process 1 LOSES the lock counter: the lease expired before a renewal succeeded
  at 0.467 s: process 0 gets the lock counter
  at 1.067 s: process 0 releases the lock counter: its guard, or the future of `with_lock`, was dropped

To keep it in the test, add this to `Seeds::new(…)`:
  .pin(\"v1 seed 4; cut off, at renew counter, then renew counter, skip 2, on 1 2, until granted + 1 ms\")
To replay it, run this test with LEASEHOLD_TEST_SEED=4";
    assert_eq!(count(Service::IgnoresLoss, seeds(100), None).unwrap_err().to_string(), expected);
    let seed = expected.rsplit('=').next();
    assert_eq!(count(Service::IgnoresLoss, seeds(1), seed).unwrap_err().to_string(), expected);
}

#[test]
fn a_plain_race_is_not_blamed_on_faults() {
    assert_fails(count(Service::ReadsEarly, seeds(1), None), "It fails without any fault.");
}

#[test]
#[ignore = "slow"]
fn default_faults_stay_within_what_the_settings_promise() {
    let client = seeds(1).client;
    for (nodes, client, assumption) in [
        (3, client.clone(), "no pause outlasts"),
        (1, client.clone(), "no pause outlasts"),
        (3, client.clone().restart_guard(false), "no restart loses"),
        (1, client.restart_guard(true).drift(0, ms(0)), "at most 0 ppm"),
    ] {
        let coverage =
            count(Service::ChecksLease, seeds(25).nodes(nodes).client(client), None).unwrap();
        assert!(coverage.lost_leases() > 0, "{coverage}");
        assert!(coverage.to_string().contains(assumption), "{coverage}");
    }
}

#[test]
fn fencing_survives_the_faults_that_must_be_asked_for() {
    let seeds = seeds(50).nodes(1).long_pauses(true).unguarded_data_loss(true);
    assert!(count(Service::Fenced, seeds, None).unwrap().lost_leases() > 0);
}

#[test]
#[ignore = "slow"]
fn a_node_without_the_guard_loses_data_on_request() {
    let main = |process: Process| async move {
        let guard = process.client().acquire("key").await?;
        let loss = tokio::time::timeout(ms(600), guard.lost()).await;
        assert_ne!(loss, Ok(crate::Loss::Gone));
        Ok(())
    };
    let unguarded = || seeds(100).nodes(1).client(seeds(1).client.restart_guard(false));
    alone(seeds(100).nodes(1), main).unwrap();
    alone(unguarded(), main).unwrap();
    assert_fails(alone(unguarded().unguarded_data_loss(true), main), "loses the locks");
}

#[test]
fn only_a_long_pause_outlasts_a_lease_that_a_task_has_just_checked() {
    let main = |process: Process| async move {
        let Ok(guard) = process.client().lock("key").ttl(ms(100)).no_renewal().acquire().await
        else {
            return Ok(());
        };
        process.spawn(async move {
            while guard.remaining() > ms(6) {
                sleep(ms(5)).await;
                guard.ensure_held()?;
            }
            Ok(())
        });
        Ok(())
    };
    alone(seeds(100).nodes(1), main).unwrap();
    assert_fails(alone(seeds(100).long_pauses(true), main), "process 0 is paused");
}

#[test]
fn faults_are_spread_over_short_and_long_work() {
    for length_ms in [50, 3_600_000] {
        let seeds = Seeds::new(0..10).nodes(1).client(Client::builder().ttl(ms(120_000)));
        let test = move |sim: Sim| async move {
            let process = sim.process(move |process| async move {
                let _guard = process.client().acquire("key").await;
                sleep(ms(length_ms)).await;
                Ok(())
            });
            Ok(process.await?)
        };
        let config = seeds.validate().unwrap();
        let search = Search::new(seeds, config, Arc::default(), Test::new(test));
        let calm = search.run(0, Lock::Client, &[]);
        let limits = Limits::new(&search.seeds, &search.config, Lock::Client, &calm).unwrap();
        let faults = |seed| draw::faults(seed, &limits);
        let injected = (0..10).flat_map(|seed| search.run(0, Lock::Client, &faults(seed)).injected);
        let thirds: Vec<u64> = injected.map(|fault| 3 * fault.at_ms / calm.end_ms).collect();
        assert!((0..3).all(|third| thirds.contains(&third)), "{length_ms}: {thirds:?}");
    }
}

#[test]
fn bad_settings_and_variables_do_not_pass() {
    let run = |seeds, variable| count(Service::Fenced, seeds, variable);
    assert_fails(run(seeds(0), None), "has no seeds");
    assert_fails(run(seeds(1).nodes(0), None), "0 nodes");
    assert_fails(run(seeds(1).client(Client::builder().replicas(1)), None), "replicas(1)");
    assert_fails(run(seeds(1).client(Client::builder().label("")), None), "label");
    for text in ["", "x", "-1", "1..5", "18446744073709551616"] {
        assert_fails(run(seeds(1), Some(text)), "a seed is a whole number");
    }
    assert_eq!(run(seeds(5), Some("18446744073709551615")).unwrap().seeds(), 1);
}

#[test]
fn a_variable_replaces_the_range_unless_one_seed_is_chosen() {
    let run = |seed: Option<&str>, range: &str| {
        let variables = Variables { seed: seed.map(Into::into), range: Some(range.into()) };
        count_with(Service::Fenced, seeds(1), &variables)
    };
    let seeds = Seeds { range: 7..10, ..seeds(1) };
    assert_eq!(run(None, "7..10").unwrap(), count(Service::Fenced, seeds, None).unwrap());
    assert_eq!(run(Some("3"), "7..10").unwrap().seeds(), 1);
    for text in ["", "7", "7..7", "9..7", "7..=9", "7..", "-1..2"] {
        assert_fails(run(None, text), "a range has two whole numbers");
    }
}

#[test]
fn a_test_without_a_lock_does_not_pass() {
    assert_fails(alone(seeds(3), |_| async { Ok(()) }), "never acquired a lock");
}

#[test]
#[ignore = "slow"]
fn a_test_that_never_ends_does_not_pass() {
    assert_fails(check(Seeds::new(0..1), None, |_| pending()), "did not end");
    let renews = |process: Process| async move {
        process.client().acquire("key").await?.lost().await;
        Ok(())
    };
    assert_fails(alone(seeds(1), renews), "did not end");
    let spins = |_| async {
        loop {
            tokio::task::yield_now().await;
        }
    };
    assert_fails(alone(seeds(1), spins), "busy loop");
}

#[test]
fn a_test_that_blocks_its_thread_does_not_pass() {
    let (_unblocks_when_dropped, blocked) = std::sync::mpsc::channel::<()>();
    let seeds = Seeds { blocking_limit: ms(100), ..seeds(1) };
    let result =
        check(seeds, None, move |_| std::future::ready(blocked.recv().map_err(Into::into)));
    assert_fails(result, "Seed 0 blocked its thread");
}

#[test]
fn a_task_that_nobody_joins_can_fail_the_test() {
    let fails = |process: Process| async move {
        process.spawn::<()>(async { Err("no disk".into()) });
        Ok(())
    };
    assert_fails(alone(seeds(1), fails), "process 0 returned an error: no disk");
    let panics = |process: Process| async move {
        process.spawn::<()>(async { panic!("no disk") });
        Ok(())
    };
    assert_fails(alone(seeds(1), panics), "panicked at src/testing/seeds/tests.rs");
}

#[test]
fn tasks_must_end_or_be_aborted_before_the_test_returns() {
    let run = |aborts: bool| {
        check(seeds(5), None, move |sim| async move {
            let database = sim.spawn::<()>(pending());
            sim.process(|it| async move { Ok(it.client().acquire("key").await.is_ok()) }).await?;
            if aborts {
                database.abort();
            }
            Ok(())
        })
    };
    assert_fails(run(false), "still running");
    assert_eq!(run(true).unwrap().leases(), 5);
}

#[test]
fn a_process_can_start_during_an_outage() {
    let coverage = check(Seeds::new(0..30).nodes(1), None, |sim| async move {
        for _ in 0..2 {
            sim.process(|it| async move { Ok(it.client().acquire("key").await.is_ok()) }).await?;
        }
        Ok(())
    });
    assert_eq!(coverage.unwrap().leases(), 60);
}

#[test]
fn a_failure_that_does_not_recur_is_shown_with_a_warning() {
    let runs = AtomicU64::new(0);
    let result = check(seeds(1), None, move |sim| {
        let is_first = runs.fetch_add(1, Relaxed) == 0;
        async move {
            sim.process(|it| async move { Ok(it.client().acquire("key").await.is_ok()) }).await?;
            assert!(!is_first, "only once");
            Ok(())
        }
    });
    let report = result.unwrap_err().to_string();
    for expected in ["only once", "process 0 gets the lock key", "the test is non-deterministic"] {
        assert!(report.contains(expected), "{report}");
    }
    assert!(!report.contains("To replay it"), "{report}");
}

#[test]
fn a_reduced_failure_may_differ_only_in_its_numbers() {
    let is_same = |text| Problem::from_panic("a.rs:1\n5 lost").is_like(&Problem::from_panic(text));
    assert!(is_same("a.rs:1\n12 lost"));
    assert!(!is_same("a.rs:2\n5 lost"));
    assert!(!is_same("a.rs:1\n5 duplicated"));
}
