//! Ordinary mistakes of Redis locks, each beside its fix. A hundred seeds find each of them, and the line that
//! pins the failure survives an edit of the program. It needs no server:
//! `cargo test -p leasehold-examples --test mistakes -- --include-ignored --nocapture`.
#![cfg(unix)]
#![allow(clippy::unwrap_used, reason = "these are tests")]

mod acquiring;
mod data;
mod holding;
mod lock;
mod releasing;

use std::panic::{AssertUnwindSafe, catch_unwind};

use leasehold::testing::{Seeds, Sim, TestResult, simulate};

/// Which version of a program runs.
#[derive(Clone, Copy, Default)]
struct Version {
    is_fixed: bool,
    /// The edit has nothing to do with the mistake: see [`lock::connect`].
    is_edited: bool,
}

struct Pair<R> {
    program: fn(Sim, Version) -> R,
    breaks_connections: bool,
}

impl<R: Future<Output = TestResult> + 'static> Pair<R> {
    /// Returns the report of a failure.
    fn run(&self, seeds: Seeds, version: Version) -> Option<String> {
        let (seeds, program) = (seeds.broken_connections(self.breaks_connections), self.program);
        let result = catch_unwind(AssertUnwindSafe(|| {
            simulate(seeds, move |sim| program(sim, version));
        }));
        result.err().map(|report| *report.downcast().unwrap())
    }

    /// The report must have each of the `expected` texts.
    fn assert_found_and_pinned(&self, expected: &[&str]) {
        let report = self.run(Seeds::new(0..100), Version::default()).unwrap();
        assert!(expected.iter().all(|text| report.contains(text)), "{report}");
        let pin = report.split(".pin(\"").nth(1).unwrap().split('"').next().unwrap();
        let pinned = || Seeds::new(0..2).pin(pin);

        let edited = Version { is_fixed: false, is_edited: true };
        let again = self.run(pinned(), edited).unwrap();
        assert!(again.starts_with("Pin 1 failed") && again.contains(expected[0]), "{again}");
        assert_eq!(self.run(pinned(), Version { is_fixed: true, ..edited }), None);
    }

    fn assert_fixed(&self) {
        let seeds = Seeds::new(leasehold_test_size::seeds(20, 1_000));
        assert_eq!(self.run(seeds, Version { is_fixed: true, is_edited: false }), None);
    }
}

/// Makes two tests of each program.
macro_rules! pairs {
    (breaks_connections: $breaks:literal, $($module:ident::$name:ident: $expected:expr,)*) => {$(
        mod $name {
            use super::*;

            #[test]
            #[ignore = "slow"]
            fn is_found_and_pinned() {
                Pair { program: $module::$name, breaks_connections: $breaks }
                    .assert_found_and_pinned(&$expected);
            }

            #[test]
            #[ignore = "slow"]
            fn passes_with_its_fix() {
                Pair { program: $module::$name, breaks_connections: $breaks }.assert_fixed();
            }
        }
    )*};
}

pairs! {
    breaks_connections: false,
    acquiring::setnx_then_expire: ["the lock is stuck", "stores the key without a TTL", "IS KILLED"],
    acquiring::dropped_acquire: ["has no holder", "stores the key"],
    acquiring::retry_meets_own_key: ["lock already taken", "NO REPLY"],
    acquiring::minority_redlock: ["two holders", "STILL WORKS"],
    holding::deadline_from_reply: ["two holders", "gets a reply after", "EXPIRED"],
    holding::ignores_lost_lease: ["two holders", "EXPIRED", "STILL WORKS"],
    releasing::plain_del: ["two holders", "EXPIRED", "DELETES the key that process"],
    releasing::get_then_del: ["two holders", "runs GET", "DELETES the key that process"],
    releasing::renewer_not_joined: ["lock already taken", "deletes the key"],
    data::read_before_lock: ["charged twice", "EXISTS paid"],
    data::no_fencing: ["a deposit is lost", "LATE"],
    data::retried_write: ["counted twice", "NO REPLY"],
    data::requeue_in_two_steps: ["a job is lost", "(2 of the 2 injected)", "LPOP"],
}

pairs! {
    breaks_connections: true,
    holding::never_reconnects: ["there is no leader", "LOSES a connection"],
}
