//! Compares the node of `model/world` with real servers: random operations must give the same replies
//! and leave the same keys, to the millisecond. The simulated server of `leasehold::testing` is
//! compared in the same way. See `docs/internals/conformance.md`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "these are tests")]
#![allow(clippy::wildcard_enum_match_arm, reason = "replies of Redis")]

/// Defines a test for each server program. `from_7` leaves out Redis 6.2, whose commands and errors
/// the simulated server does not imitate.
macro_rules! test_on_each_server {
    ($name:ident, $test:path) => {
        test_on_each_server!($name, $test, from_7, redis_6_2: Redis6_2);
    };
    ($name:ident, $test:path, from_7 $($older:tt)*) => {
        test_on_each_server!(
            $name, $test;
            redis: Redis, redis_8_0: Redis8_0, redis_8_6: Redis8_6,
            valkey: Valkey, valkey_9_1: Valkey9_1 $($older)*
        );
    };
    ($name:ident, $test:path; $($function:ident: $program:ident),*) => {
        mod $name {
            $(#[test]
            #[ignore = "slow, and most need another server"]
            fn $function() {
                $test(leasehold_tests::Program::$program);
            })*
        }
    };
}

mod connection;
mod differences;
mod expiry;
mod harness;
mod model;
mod mutants;
mod sequence;
mod several;
mod simulated_server;
mod uptime;

use std::cell::RefCell;

use leasehold_protocol::{Micros, Mutant};
use leasehold_test_size::sized;
use leasehold_tests::{Program, is_installed};
use leasehold_world::WorldTime;
use proptest::test_runner::{Config, RngSeed, TestCaseError, TestError, TestRunner};

use harness::{Harness, Outcome};
use model::{Defect, Model};
use sequence::{Sequence, sequences};

/// For each server.
const SEQUENCES: u32 = 3_000;

/// For the installed Redis, among the quick tests.
const QUICK_SEQUENCES: u32 = 60;

fn env_number(name: &str, default: u64) -> u64 {
    let text = std::env::var(name).ok();
    text.map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name}={text}: a number")))
}

/// The number of sequences to run: `all` in the large size, and a fifth in the small one.
fn sequence_count(all: u64) -> u32 {
    env_number("LEASEHOLD_SEQUENCES", sized(all / 5, all)) as u32
}

/// Runs `count` sequences on a server and on models with the clock `I`.
///
/// # Errors
/// With the first difference, reduced to the operations that matter.
fn run_sequences<I: WorldTime>(
    harness: &mut Harness,
    count: u32,
    mutant: Option<Mutant>,
    defect: Option<Defect>,
) -> Result<(), (String, Sequence)> {
    let seed = RngSeed::Fixed(env_number("LEASEHOLD_SEED", 0));
    let config = Config {
        cases: count,
        rng_seed: seed,
        failure_persistence: None,
        max_shrink_iters: 5_000,
        ..Config::default()
    };
    let harness = RefCell::new(harness);
    let run = |sequence: &Sequence| {
        harness.borrow_mut().run(sequence, Model::<I>::new(sequence, mutant, defect))
    };
    let result = TestRunner::new(config)
        .run(&sequences(3), |sequence| run(&sequence).map_err(TestCaseError::fail));
    result.map_err(|error| match error {
        TestError::Fail(why, sequence) => minimize(why.message().to_owned(), sequence, run),
        TestError::Abort(why) => panic!("{why}"),
    })
}

/// Removes operations while there is still a difference. Proptest does this too, but does not try
/// again to remove one after simplifying the others.
fn minimize(
    mut why: String,
    mut sequence: Sequence,
    run: impl Fn(&Sequence) -> Outcome,
) -> (String, Sequence) {
    let mut at = 0;
    while at < sequence.ops.len() {
        let mut shorter = sequence.clone();
        shorter.ops.remove(at);
        match run(&shorter) {
            Err(still) => (why, sequence, at) = (still, shorter, 0),
            Ok(()) => at += 1,
        }
    }
    (why, sequence)
}

fn compare(program: Program) {
    compare_sequences(program, sequence_count(SEQUENCES.into()));
}

#[test]
fn the_world_agrees_with_redis_on_a_few_sequences() {
    compare_sequences(Program::Redis, QUICK_SEQUENCES);
}

fn compare_sequences(program: Program, count: u32) {
    if !is_installed(program) {
        return;
    }
    let mut harness = Harness::start(program);
    let began = leasehold_tests::now();
    if let Err((why, sequence)) = run_sequences::<Micros>(&mut harness, count, None, None) {
        panic!("{} and the model differ: {why}\n{sequence:#?}", program.name());
    }
    println!("{}: {count} sequences in {:.1?}", harness.version(), began.elapsed());
    harness.coverage.iter().for_each(|(what, times)| println!("{times:>9}  {what}"));
    if count >= SEQUENCES {
        let missed: Vec<&&str> = REQUIRED_COVERAGE
            .iter()
            .filter(|&&what| !harness.coverage.contains_key(what))
            .collect();
        assert!(missed.is_empty(), "not covered by {count} sequences: {missed:?}");
    }
}

/// Cases that a run of full length must include.
const REQUIRED_COVERAGE: [&str; 26] = [
    "Set: Done",
    "Set: Foreign",
    "Set: Refused",
    "Extend: Done",
    "Extend: Foreign",
    "Extend: Missing",
    "Extend: Refused",
    "Release: Done",
    "Release: Foreign",
    "Release: Missing",
    "stray Set: Done",
    "stray Extend: Done",
    "stray Extend: Refused",
    "stray Release: Done",
    "Set in the last microsecond of a key: Foreign",
    "Extend in the last microsecond of a key: Done",
    "Release in the last microsecond of a key: Done",
    "Set in the first microsecond without a key: Done",
    "Extend in the first microsecond without a key: Missing",
    "Release in the first microsecond without a key: Missing",
    "kill of strays",
    "several commands in one message",
    "clock jumped back",
    "crash, state kept",
    "crash, state lost",
    "taken as Stream: 1",
];

test_on_each_server!(the_world_agrees_with, crate::compare);
