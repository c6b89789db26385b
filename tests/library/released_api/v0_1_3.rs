//! What version 0.1.3 (commit dfb613dc) added to the public API: `testing::simulate`. The numbers in the
//! tests are those that the release's library gave.

use std::cell::Cell;
use std::error::Error;
use std::fmt::{Debug, Display};
use std::ops::Range;
use std::panic::catch_unwind;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use leasehold::testing::{Coverage, Process, Seeds, Sim, TestResult, simulate};
use leasehold::{Builder, Client};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::{gives, is};

fn seeds() {
    implements!(Seeds: Clone, Debug, Send, Sync);
    is::<fn(Range<u64>) -> Seeds>(Seeds::new);
    is::<fn(Seeds, usize) -> Seeds>(Seeds::nodes);
    is::<fn(Seeds, Builder) -> Seeds>(Seeds::client);
    is::<[fn(Seeds, bool) -> Seeds; 2]>([Seeds::long_pauses, Seeds::unguarded_data_loss]);
    is::<fn(Seeds, Duration) -> Seeds>(Seeds::time_limit);
}

fn coverage() {
    implements!(Coverage: Clone, Debug, Default, Display, Eq, Send, Sync);
    is::<[fn(&Coverage) -> u64; 4]>([
        Coverage::seeds,
        Coverage::leases,
        Coverage::lost_leases,
        Coverage::faults,
    ]);
}

fn results(unit: TestResult, number: TestResult<u8>) {
    is::<Result<(), Box<dyn Error>>>(unit);
    is::<Result<u8, Box<dyn Error>>>(number);
}

/// A test need not be `Sync` or `Clone`, and its future need not be `Send`.
fn simulating(seeds: Seeds, test: Box<dyn Fn(Sim) -> LocalFuture + Send>) {
    is::<Coverage>(simulate(seeds, test));
}

type LocalFuture = std::pin::Pin<Box<dyn Future<Output = TestResult>>>;
type Task = std::pin::Pin<Box<dyn Future<Output = TestResult<Cell<u8>>> + Send>>;

/// The tasks and their results need only be `Send`.
fn handles(
    sim: &Sim,
    process: &Process,
    main: Box<dyn FnOnce(Process) -> Task + Send>,
    tasks: [Task; 2],
) {
    implements!(Sim: Clone, Debug, Send, Sync);
    implements!(Process: Clone, Debug, Send, Sync);
    let [outside, inside] = tasks;
    is::<[JoinHandle<Cell<u8>>; 3]>([sim.process(main), sim.spawn(outside), process.spawn(inside)]);
    gives::<()>(sim.finished());
    is::<fn(&Sim, Range<u64>) -> u64>(Sim::random);
    is::<fn(&Process) -> &Client>(Process::client);
}

#[derive(Clone, Copy, PartialEq)]
enum OnLoss {
    GoesOn,
    StartsAgain,
}

/// Two processes add to a balance, for longer than the TTL.
fn deposits(seeds: Seeds, on_loss: OnLoss) -> Coverage {
    simulate(seeds, move |sim| async move {
        let balance = Arc::new(Mutex::new(0));
        for _ in 0..2 {
            let balance = Arc::clone(&balance);
            sim.process(move |process| async move {
                loop {
                    let guard = process.client().acquire("account").await?;
                    let before = *balance.lock().unwrap();
                    tokio::select! {
                        biased;
                        _ = guard.lost(), if on_loss == OnLoss::StartsAgain => continue,
                        () = sleep(Duration::from_secs(15)) => {}
                    }
                    *balance.lock().unwrap() = before + 100;
                    return Ok(());
                }
            });
        }
        sim.finished().await;
        assert_eq!(*balance.lock().unwrap(), 200);
        Ok(())
    })
}

#[test]
#[ignore = "slow"]
fn a_correct_test_passes_the_same_runs() {
    let coverage = deposits(Seeds::new(0..300), OnLoss::StartsAgain);
    let counts = [coverage.seeds(), coverage.leases(), coverage.lost_leases(), coverage.faults()];
    assert_eq!(counts, [300, 699, 99, 1_065], "{coverage}");
}

#[test]
#[ignore = "slow"]
fn work_that_ignores_a_lost_lease_fails_at_the_same_seed_or_earlier() {
    let panic = catch_unwind(|| deposits(Seeds::new(0..1_000), OnLoss::GoesOn)).unwrap_err();
    let message = panic.downcast_ref::<String>().unwrap();
    let seed: u64 = message.rsplit_once("LEASEHOLD_TEST_SEED=").unwrap().1.parse().unwrap();
    assert!(seed <= 81, "{message}");
}

#[test]
#[ignore = "slow"]
fn the_variable_selects_one_seed() {
    if std::env::var_os("LEASEHOLD_TEST_SEED").is_some() {
        assert_eq!(deposits(Seeds::new(0..20), OnLoss::StartsAgain).seeds(), 1);
        return;
    }
    let mut this_test = Command::new(std::env::current_exe().unwrap());
    this_test.args(["--ignored", "v0_1_3::the_variable_selects_one_seed"]);
    this_test.env("LEASEHOLD_TEST_SEED", "81");
    let output = String::from_utf8(this_test.output().unwrap().stdout).unwrap();
    assert!(output.contains("1 passed"), "{output}");
}
