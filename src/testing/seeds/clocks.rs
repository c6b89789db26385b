//! Clocks and random numbers that follow the seed, in a program with `seed_clocks_and_randomness!`.

#![allow(unexpected_cfgs, reason = "`tokio_unstable` is a flag of tokio")]

use std::time::{Duration, UNIX_EPOCH};

use leasehold_libc::Simulated;

use super::draw::Stream;
use super::watchdog;
use crate::testing::network;
use crate::testing::server::Options;

/// When each run begins: at the time that the simulated servers show.
pub(super) fn epoch() -> Duration {
    Duration::from_micros(Options::default().clock.now_us(Duration::ZERO).unsigned_abs())
}

/// Calls `code` with these clocks and random numbers, or else with the real ones.
pub(super) fn with<T>(simulated: Option<Simulated>, code: impl FnOnce() -> T) -> T {
    let before = leasehold_libc::replace(simulated);
    let result = code();
    leasehold_libc::replace(before);
    result
}

/// Whether the macro is in this program, and has an effect on this system.
pub(super) fn are_seeded() -> bool {
    let in_1970 = Simulated { epoch: Duration::ZERO, elapsed: Duration::ZERO, random: 0 };
    with(Some(in_1970), || UNIX_EPOCH.elapsed().is_ok_and(|time| time.is_zero()))
}

/// Calls `run` on a new thread, because `rand` and `HashMap` draw their seeds once for each thread.
pub(super) fn on_seeded_thread<T: Send>(seed: u64, run: impl FnOnce() -> T + Send) -> T {
    let random = Stream::System.of(seed).between(0, u64::MAX);
    let simulated = Simulated { epoch: epoch(), elapsed: Duration::ZERO, random };
    let run = watchdog::with_subscriber(|| with(Some(simulated), run));
    std::thread::scope(|scope| {
        #[expect(clippy::expect_used, reason = "it fails the test, and says why")]
        let thread = watchdog::thread().spawn_scoped(scope, run).expect("a run needs a thread");
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Lets the clocks of a seeded thread follow its runtime, whose time moves while the thread is parked.
pub(super) fn follow(runtime: &mut tokio::runtime::Builder) {
    let started = network::now();
    runtime.on_thread_unpark(move || leasehold_libc::set_elapsed(network::now() - started));
}

/// Lets the seed choose among the branches of `select!`.
#[cfg(tokio_unstable)]
pub(super) fn seed_select(runtime: &mut tokio::runtime::Builder, seed: u64) {
    runtime.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
}

/// Tokio has no stable way to seed `select!`.
#[cfg(not(tokio_unstable))]
pub(super) fn seed_select(_: &mut tokio::runtime::Builder, _: u64) {}
