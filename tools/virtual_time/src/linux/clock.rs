//! The virtual clock, in memory that the tracer shares with all traced processes.

use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::SeqCst;
use std::{io, mem, ptr};

use libc::{CLOCK_BOOTTIME, CLOCK_MONOTONIC, CLOCK_REALTIME, clockid_t};

use super::kernel::{checked, last_error};
use crate::Guard;

/// Nanoseconds. An instant is a reading of the monotonic clock.
pub(super) type Nanos = i64;
pub(super) const MICROSECOND: Nanos = 1000;
pub(super) const MILLISECOND: Nanos = 1000 * MICROSECOND;
pub(super) const SECOND: Nanos = 1000 * MILLISECOND;

/// Each reading moves the clock by about its real cost. Otherwise two processes could make the same token of it.
pub(super) const READING: Nanos = 50;
/// The number of Linux's clocks with a fixed ID.
pub(super) const CLOCKS: usize = 12;
/// A bit for each of those that is virtual. The IDs 2 and 3 measure CPU time, and 10 is unused.
pub(super) const VIRTUAL_CLOCKS: u32 = 0b1011_1111_0011;

/// The code in `vdso` relies on the order of the first two fields.
#[repr(C)]
pub(super) struct Clock {
    now: AtomicI64,
    /// By the ID of a clock: how far it is ahead of the monotonic one.
    offsets: [Nanos; CLOCKS],
    /// How many [`RealSpeed`](crate::RealSpeed) exist, for each [`Guard`].
    pub(super) guards: [AtomicI64; 3],
    /// The sum of all jumps.
    pub(super) skipped: AtomicI64,
    /// The ID of this memory, for `shmat`.
    pub(super) segment: i32,
}

/// Reads a clock of the system. The CPU clock of a process that has ended reads 0.
pub(super) fn real(id: clockid_t) -> Nanos {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` outlives the call.
    unsafe { libc::clock_gettime(id, &mut time) };
    time.tv_sec * SECOND + time.tv_nsec
}

impl Clock {
    /// A clock that starts at the real time. A program can map System V memory with one call, and without a file.
    pub(super) fn create() -> io::Result<&'static Clock> {
        let now = real(CLOCK_MONOTONIC);
        let readings: [Nanos; CLOCKS] = std::array::from_fn(|id| real(id as clockid_t));
        let offsets = std::array::from_fn(|id| match id as clockid_t {
            CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE => 0,
            libc::CLOCK_REALTIME_COARSE | libc::CLOCK_REALTIME_ALARM => {
                readings[CLOCK_REALTIME as usize] - now
            }
            libc::CLOCK_BOOTTIME_ALARM => readings[CLOCK_BOOTTIME as usize] - now,
            _ => readings[id] - now,
        });
        // SAFETY: the segment is new, aligned to a page, large enough, and never detached.
        unsafe {
            let segment = checked(libc::shmget(libc::IPC_PRIVATE, size_of::<Clock>(), 0o600))?;
            let address = libc::shmat(segment, ptr::null(), 0);
            let address = if address as isize == -1 { Err(last_error()) } else { Ok(address) };
            // Linux removes the segment with its last process, and lets others attach it until then.
            libc::shmctl(segment, libc::IPC_RMID, ptr::null_mut());
            let clock = address?.cast::<Clock>();
            clock.write(Clock {
                now: now.into(),
                offsets,
                guards: Default::default(),
                skipped: 0.into(),
                segment,
            });
            Ok(&*clock)
        }
    }

    /// Lets this user attach the clock, besides its creator. A process of root may have changed its user.
    pub(super) fn share_with(&self, user: u32) {
        // SAFETY: the structure has only integers, and outlives both calls.
        unsafe {
            let mut state: libc::shmid_ds = mem::zeroed();
            if libc::shmctl(self.segment, libc::IPC_STAT, &mut state) == 0
                && user != state.shm_perm.cuid
            {
                state.shm_perm.uid = user;
                libc::shmctl(self.segment, libc::IPC_SET, &mut state);
            }
        }
    }

    pub(super) fn has(&self, guard: Guard) -> bool {
        self.guards[guard as usize].load(SeqCst) > 0
    }

    pub(super) fn now(&self) -> Nanos {
        self.now.load(SeqCst)
    }

    /// Moves the clock to an instant, unless it is past that.
    pub(super) fn advance_to(&self, instant: Nanos) {
        self.now.fetch_max(instant, SeqCst);
    }

    /// How far a clock is ahead of the monotonic one. `None` if it is not virtual.
    pub(super) fn offset(&self, id: clockid_t) -> Option<Nanos> {
        self.offsets.get(id as usize).copied().filter(|_| VIRTUAL_CLOCKS >> id & 1 == 1)
    }

    /// Reads a clock for a traced process.
    pub(super) fn read(&self, id: clockid_t) -> Option<Nanos> {
        Some(self.offset(id)? + self.now.fetch_add(READING, SeqCst))
    }
}
