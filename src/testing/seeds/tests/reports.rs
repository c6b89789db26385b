//! What a failure shows, and what a pass admits.

use super::*;

/// Each process takes its first lock, and then its second, which it waits for at most `patience_ms`.
fn nested(seeds: Seeds, keys: &'static [[&str; 2]], patience_ms: u64) -> Result<Coverage, Failure> {
    check(seeds, None, move |sim| async move {
        for (&[first, second], turn) in keys.iter().zip(1..) {
            sim.process(move |process| async move {
                let _first = process.client().acquire(first).await;
                sleep(ms(50)).await;
                let second = process.client().acquire(second);
                let _second = tokio::time::timeout(ms(turn * patience_ms), second).await;
                Ok(())
            });
        }
        sim.finished().await;
        Ok(())
    })
}

const FOR_EVER: u64 = 1 << 32;

#[test]
#[ignore = "slow"]
fn a_cycle_of_waiters_is_a_deadlock() {
    // The last process only waits for the cycle.
    let keys = &[["ann", "bob"], ["bob", "cy"], ["cy", "ann"], ["dee", "ann"]];
    let report = nested(seeds(1), keys, FOR_EVER).unwrap_err().to_string();
    let waits = report.lines().filter_map(|line| line.strip_prefix("  since ")?.split_once(": "));
    let mut waits: Vec<&str> = waits.map(|(_, wait)| wait).collect();
    waits.sort_unstable();
    let expected = [
        "process 0 waits for bob, which process 1 holds",
        "process 1 waits for cy, which process 2 holds",
        "process 2 waits for ann, which process 0 holds",
    ];
    assert_eq!(waits, expected, "{report}");
    assert!(report.contains(": deadlock: "), "{report}");
    let twice = nested(seeds(1), &[["ann", "ann"]], FOR_EVER);
    assert_fails(twice, "deadlock: the test did not end");
}

#[test]
fn a_cycle_that_a_timer_of_the_test_ends_is_no_failure() {
    let keys = &[["ann", "bob"], ["bob", "ann"]];
    nested(Seeds::new(0..1).nodes(1), keys, 600_000).unwrap();
}

#[test]
fn processes_that_stand_by_for_each_other_are_in_no_deadlock() {
    let result = check(seeds(1), None, |sim| async move {
        for shards in [["a", "b"], ["b", "a"]] {
            sim.process(move |process| async move {
                for shard in shards {
                    let client = process.client().clone();
                    process.spawn(async move { Ok(client.acquire(shard).await?.lost().await) });
                    sleep(ms(50)).await;
                }
                Ok(())
            });
        }
        sim.finished().await;
        Ok(())
    });
    let report = result.unwrap_err().to_string();
    assert!(report.contains(" s: the test did not end\n"), "{report}");
    assert!(report.contains("process 0 waits for b, which process 1 holds"), "{report}");
}

#[test]
fn the_history_has_at_most_twenty_lines_and_no_control_characters() {
    let report = alone(seeds(1), |process| async move {
        for number in 0..30 {
            process.client().acquire(&format!("key\n\x1b{number}")).await?.release().await?;
        }
        Err("the end".into())
    });
    let report = report.unwrap_err().to_string();
    let history = report.split("\n\n").find(|part| part.starts_with("The last events")).unwrap();
    assert_eq!(history.lines().count(), 20, "{report}");
    assert!(history.contains(r"process 0 releases the lock key\n\u{1b}29: "), "{report}");
}

#[test]
fn the_history_says_why_each_lock_was_released() {
    let report = alone(seeds(1), |process| async move {
        let client = process.client();
        client.acquire("a").await?.release().await?;
        drop(client.acquire("b").await?);
        client.with_lock("c", |_| sleep(ms(5))).await?;
        let _ = tokio::time::timeout(ms(50), client.with_lock("d", |_| pending::<()>())).await;
        sleep(ms(5)).await;
        Err("the end".into())
    });
    let report = report.unwrap_err().to_string();
    for expected in [
        "a: it has called `release`",
        "b: its guard",
        "c: its work has returned",
        "d: its guard, or the future",
    ] {
        assert!(report.contains(&format!("releases the lock {expected}")), "{report}");
    }
}

#[test]
#[ignore = "slow"]
fn a_pass_without_a_lost_lease_names_the_setting_that_loses_one() {
    let main = |process: Process| async move {
        let _ = process.client().with_lock("key", |_| sleep(ms(5))).await;
        Ok(())
    };
    let gaps = alone(seeds(100), main).unwrap().gaps();
    assert!(matches!(&gaps[..], [gap] if gap.contains("`Seeds::long_pauses(true)`")), "{gaps:?}");
    assert_eq!(alone(seeds(100).long_pauses(true), main).unwrap().gaps(), [""; 0]);
}
