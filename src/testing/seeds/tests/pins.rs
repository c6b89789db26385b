//! Pins: their stored text, and how they are played.

use proptest::prelude::*;

use super::super::pin::Pin;
use super::*;

/// The pins that 0.1.7 has stored have every fault and field of version 1.
#[test]
fn texts_of_version_1_are_read_whole() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/cli/tests/released/16df302e/pins.txt");
    for text in std::fs::read_to_string(path).unwrap().lines() {
        assert_eq!(text.parse::<Pin>().unwrap().to_string(), text);
        let wrapped = format!(" {}\r\n", text.replace("; ", ";\n    "));
        assert_eq!(wrapped.parse::<Pin>(), text.parse());
    }
}

proptest! {
    #[test]
    fn any_key_survives_a_string_literal(name in "(?s).+", next in proptest::option::of("(?s).+")) {
        let mut pin: Pin = LOSES_AN_UPDATE.parse().unwrap();
        let request = &mut pin.faults[0].at.as_mut().unwrap().request;
        (request.name, request.next) = (name.into(), next.map(Into::into));
        let text = pin.to_string();
        prop_assert_eq!(format!("{text:?}"), format!("\"{text}\""));
        prop_assert_eq!(text.parse(), Ok(pin));
    }
}

#[test]
fn an_invalid_pin_fails_the_test_with_its_reason() {
    for (text, reason) in [
        ("", "does not begin with `v1 seed`"),
        ("v2 seed 1", "needs a later Leasehold"),
        ("v1 seed 1; melt, at GET a", "`melt` is no fault"),
        ("v1 seed 1; pause, at GET a, for 5 s", "`for 5 s` is no field"),
        ("v1 seed 1; pause, skip 1, at GET a, for 5 ms", "`skip 1` is no field"),
        ("v1 seed 1; pause, for 5 ms", "needs `at`"),
        ("v1 seed 1; pause, at GET a", "needs `for` or `until`"),
    ] {
        assert_fails(count(Service::Fenced, seeds(1).pin(text), None), reason);
    }
}

const LOSES_AN_UPDATE: &str = "v1 seed 0; cut off, at acquire counter, then renew counter, after 50 ms, on 0 1 2, until granted + 5 ms";

#[test]
#[ignore = "slow"]
fn a_pin_runs_before_the_seeds_and_counts_once_it_passes() {
    let pinned = || seeds(1).pin("v1 seed 18446744073709551615").pin(LOSES_AN_UPDATE);
    let report = count(Service::IgnoresLoss, pinned(), None).unwrap_err().to_string();
    assert!(
        report.starts_with("Pin 2 failed") && report.contains("an update was lost"),
        "{report}"
    );
    let fixed = count(Service::ChecksLease, pinned(), None).unwrap();
    assert!(fixed.to_string().contains("Pins:    played 2 of 2\n"), "{fixed}");
    assert_eq!(count(Service::ChecksLease, pinned(), Some("3")).unwrap().played_pins(), 0);
}

#[test]
#[ignore = "slow"]
fn a_pin_that_cannot_hit_gets_a_note_and_does_not_count() {
    let of_other_key = seeds(1).pin(&LOSES_AN_UPDATE.replace("counter", "total"));
    let forbidden = seeds(1).pin(LOSES_AN_UPDATE).without(FaultKind::Partition);
    let of_other_process =
        seeds(1).pin("v1 seed 0; pause, at acquire counter, process 9, for 5 ms");
    let of_other_node = seeds(1).pin("v1 seed 0; isolate, at acquire counter, on 9, for 5 ms");
    let unkillable = seeds(1).pin("v1 seed 0; kill, at acquire counter, for 5 ms");
    for seeds in [of_other_key, forbidden, of_other_process, of_other_node, unkillable] {
        let coverage = count(Service::ChecksLease, seeds, None).unwrap();
        assert_eq!(coverage.played_pins(), 0, "{coverage}");
        assert!(coverage.gaps().iter().any(|gap| gap.starts_with("pin 1, because")), "{coverage}");
    }
}

#[test]
#[ignore = "slow"]
fn a_pin_keeps_the_promises_of_the_settings() {
    let pause = "v1 seed 0; pause, at acquire counter, after 100 ms, for 1000 ms";
    let main = |process: Process| async move {
        let Ok(guard) = process.client().acquire("counter").await else { return Ok(()) };
        sleep(ms(200)).await;
        Ok(guard.ensure_held()?)
    };
    let only_pauses = || {
        use FaultKind::{Delay, Drift, Partition, Restart};
        [Delay, Drift, Partition, Restart].into_iter().fold(seeds(5).pin(pause), Seeds::without)
    };
    assert_eq!(alone(only_pauses(), main).unwrap().played_pins(), 0, "the pause was cut short");
    assert_fails(alone(only_pauses().long_pauses(true), main), "Pin 1 failed");
}

#[test]
#[cfg(feature = "testing-data")]
fn a_pin_holds_up_no_data_if_the_test_has_switched_that_off() {
    let main = |process: Process| async move {
        let mut data = process.redis().await;
        Ok(redis::cmd("PSETEX").arg(("lock", 2_000, 1)).exec_async(&mut data).await?)
    };
    for pin in [
        "v1 seed 0; hold request, at PSETEX lock, on 0, for 5000 ms",
        "v1 seed 0; cut off, at PSETEX lock, on 0 data, for 5000 ms",
    ] {
        assert_fails(alone(seeds(3).pin(pin), main), "Pin 1 failed");
        let coverage = alone(seeds(3).pin(pin).without(FaultKind::SlowData), main).unwrap();
        assert_eq!(coverage.played_pins(), 0, "{pin}");
    }
}
