//! Seeds whose requests differ from run to run.

use redis::AsyncCommands;

use super::*;

/// Writes a new id in each run, far into its request. In the message of a failure, it looks like a word.
fn with_ids(must_succeed: bool) -> Result<Coverage, Failure> {
    let ids = AtomicU64::new(0xaaa8);
    check(seeds(100), None, move |sim| {
        let id = format!("{:x}", ids.fetch_add(1, Relaxed));
        let name = String::from_iter(id.bytes().map(|digit| char::from(b'g' + digit % 19)));
        async move {
            sim.process(move |process| async move {
                let _guard = process.client().acquire("key").await;
                let written = process.redis().await.set::<_, _, ()>("x".repeat(200), &id).await;
                assert!(written.is_ok() || !must_succeed, "order {name} is lost");
                Ok(())
            });
            sim.finished().await;
            Ok(())
        }
    })
}

#[test]
fn a_failure_that_recurs_with_other_ids_is_reduced_and_can_be_replayed() {
    let report = with_ids(true).unwrap_err().to_string();
    for expected in ["reproduce it (1 of the", "The first difference", "xxx a", "To replay it"] {
        assert!(report.contains(expected), "{report}");
    }
}

#[test]
fn a_pass_warns_of_requests_that_differ_and_of_the_real_clock() {
    let coverage = with_ids(false).unwrap().to_string();
    for expected in ["non-deterministic", "xxx aaa9\n", "xxx aaaa\n", "wall clock, which was real"]
    {
        assert!(coverage.contains(expected), "{coverage}");
    }
    assert_eq!(count(Service::Fenced, seeds(3), None).unwrap().warning(), None);
}

#[test]
fn a_timer_of_another_thread_is_named_as_a_reason_for_an_endless_run() {
    assert_fails(check(seeds(1), None, |_| pending()), "a timer that is not tokio's");
}

#[test]
fn a_deadlock_on_a_key_with_an_id_can_be_replayed() {
    let ids = AtomicU64::new(0);
    let result = check(seeds(1).time_limit(ms(1_000)), None, move |sim| {
        let key = format!("order:{}", ids.fetch_add(1, Relaxed));
        let process = sim.process(|it| async move {
            let _guard = it.client().acquire(&key).await?;
            Ok(it.client().acquire(&key).await.is_ok())
        });
        async { Ok(process.await.map(drop)?) }
    });
    assert_fails(result, "To replay it");
}
