//! Replaces `clock_gettime` and `getrandom` in a test program, for the threads that ask for it.
//!
//! Only the macro defines these symbols, so a program that merely links this crate keeps the real ones.
//! The crate also has signal masks and settings for child processes, which need unsafe code too. It is internal to `leasehold`.

#[cfg(unix)]
pub mod children;
#[cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]
pub mod replacements;
#[cfg(unix)]
pub mod signal_set;

use std::cell::Cell;
use std::time::Duration;

/// What a thread reads in place of the real clocks and random numbers.
#[derive(Clone, Copy, Debug)]
pub struct Simulated {
    /// The time since 1970 at the start.
    pub epoch: Duration,
    /// The time since the start.
    pub elapsed: Duration,
    /// The state of SplitMix64.
    pub random: u64,
}

thread_local! {
    // Without a destructor, it can be read while an allocator starts or a thread ends.
    static SIMULATED: Cell<Option<Simulated>> = const { Cell::new(None) };
}

/// Sets what this thread reads from now on, and returns what it read before. `None` is the real thing.
pub fn replace(simulated: Option<Simulated>) -> Option<Simulated> {
    SIMULATED.replace(simulated)
}

/// Moves the clocks of this thread, if they are simulated.
pub fn set_elapsed(elapsed: Duration) {
    SIMULATED.set(SIMULATED.get().map(|simulated| Simulated { elapsed, ..simulated }));
}

/// Lets the seed decide `SystemTime`, `Instant`, `uuid`, `rand` and the order of a `HashMap` inside `simulate`.
///
/// Write it once in a test program, outside any function. Other threads keep the real clocks and random
/// numbers. It has an effect only in a test, on 64-bit Linux with glibc.
#[macro_export]
macro_rules! seed_clocks_and_randomness {
    () => {
        #[cfg(all(test, target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]
        const _: () = {
            use $crate::replacements::{self, timespec};

            #[unsafe(no_mangle)]
            unsafe extern "C" fn clock_gettime(clock: i32, time: *mut timespec) -> i32 {
                // SAFETY: the contract is that of the C function.
                unsafe { replacements::clock_gettime(clock, time) }
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn getrandom(bytes: *mut u8, length: usize, flags: u32) -> isize {
                // SAFETY: the contract is that of the C function.
                unsafe { replacements::getrandom(bytes, length, flags) }
            }
        };
    };
}
