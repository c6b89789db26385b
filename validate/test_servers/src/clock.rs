//! The wall clock of a server, which can be frozen, moved and made to drift.
//!
//! With a frozen clock real Redis runs in virtual time: keys only expire when the clock is moved.
//! The server reads the clock from a file, through the preloaded library `clock/preload.rs`.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::time::{ClockId, clock_gettime};

use crate::TestServerError;

/// The library that a server preloads; empty on platforms that it does not support.
const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/libleasehold_clock.so"));

const NORMAL_RATE_PPM: i64 = 1_000_000;

/// The wall clock of one server, in microseconds since 1970.
#[derive(Debug)]
pub struct Clock {
    library: PathBuf,
    path: PathBuf,
    file: File,
    state: Mutex<State>,
}

/// The contents of the file: the wall clock showed `wall_us` at `monotonic_us`, and has run at
/// `rate_ppm` since then.
#[derive(Clone, Copy, Debug)]
struct State {
    version: i64,
    wall_us: i64,
    monotonic_us: i64,
    rate_ppm: i64,
}

impl State {
    fn at(&self, monotonic_us: i64) -> i64 {
        let passed = i128::from(monotonic_us - self.monotonic_us) * i128::from(self.rate_ppm);
        self.wall_us + (passed / i128::from(NORMAL_RATE_PPM)) as i64
    }
}

impl Clock {
    /// The time that a new clock shows. Any whole second would do.
    pub const START_US: i64 = 1_800_000_000_000_000;

    /// Creates a clock that is frozen at [`START_US`](Self::START_US), with its files in
    /// `directory`.
    pub(crate) fn create(directory: &Path) -> Result<Clock, TestServerError> {
        if LIBRARY.is_empty() {
            return Err(TestServerError::NoClock);
        }
        let library = directory.join("clock.so");
        std::fs::write(&library, LIBRARY)
            .map_err(TestServerError::system("writing the library of a clock"))?;
        let path = directory.join("clock");
        let file =
            File::create(&path).map_err(TestServerError::system("creating the file of a clock"))?;
        let state = State { version: 0, wall_us: 0, monotonic_us: 0, rate_ppm: 0 };
        let clock = Clock { library, path, file, state: Mutex::new(state) };
        clock.set(Clock::START_US)?;
        Ok(clock)
    }

    /// Makes the server that `command` starts use this clock.
    pub(crate) fn preload(&self, command: &mut Command) {
        command.env("LD_PRELOAD", &self.library).env("LEASEHOLD_CLOCK", &self.path);
    }

    /// The current time of this clock.
    pub fn now_us(&self) -> i64 {
        self.locked().at(monotonic_us())
    }

    /// Sets the time. The rate does not change.
    ///
    /// # Errors
    /// If the file of the clock cannot be written.
    pub fn set(&self, wall_us: i64) -> Result<(), TestServerError> {
        self.update(|state| state.wall_us = wall_us)
    }

    /// Moves the clock by `by_us`, which may be negative.
    ///
    /// # Errors
    /// If the file of the clock cannot be written.
    pub fn step(&self, by_us: i64) -> Result<(), TestServerError> {
        self.update(|state| state.wall_us += by_us)
    }

    /// Starts the clock, `drift_ppm` parts per million too fast, or too slow if negative.
    ///
    /// # Errors
    /// If the file of the clock cannot be written.
    pub fn run(&self, drift_ppm: i64) -> Result<(), TestServerError> {
        self.update(|state| state.rate_ppm = NORMAL_RATE_PPM + drift_ppm)
    }

    /// Stops the clock at its current time.
    ///
    /// # Errors
    /// If the file of the clock cannot be written.
    pub fn freeze(&self) -> Result<(), TestServerError> {
        self.update(|state| state.rate_ppm = 0)
    }

    fn locked(&self) -> MutexGuard<'_, State> {
        // No panic can leave the state half changed, so a poisoned lock is harmless.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes a new state. The version is odd during the write, so that no server uses half of it.
    fn update(&self, change: impl FnOnce(&mut State)) -> Result<(), TestServerError> {
        let mut state = self.locked();
        let now_us = monotonic_us();
        state.wall_us = state.at(now_us);
        state.monotonic_us = now_us;
        change(&mut state);
        let write = |words: &[i64], offset| {
            let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_ne_bytes()).collect();
            self.file
                .write_all_at(&bytes, offset)
                .map_err(TestServerError::system("writing the file of a clock"))
        };
        write(&[state.version + 1], 0)?;
        write(&[state.wall_us, state.monotonic_us, state.rate_ppm], 8)?;
        state.version += 2;
        write(&[state.version], 0)
    }
}

/// Reads `CLOCK_MONOTONIC`, which all processes of a machine share.
pub fn monotonic_us() -> i64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec * 1_000_000 + now.tv_nsec / 1_000
}
