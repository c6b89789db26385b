//! How far work moves the clock: as if each thread had a core of its own.

use std::collections::BTreeMap;

use libc::clockid_t;

use super::clock::{MILLISECOND, Nanos, real};
use super::kernel::{Pid, cpu_clock};
use super::thread::Thread;

/// The most CPU time that counts at once. If the machine has kept the tracer waiting, more would make timers late.
pub(super) const LONGEST_STEP: Nanos = 10 * MILLISECOND;

/// The CPU clock of each process, and its last reading. That is cheap, and tells whose threads have run.
#[derive(Default)]
pub(super) struct CpuTime(BTreeMap<Pid, (clockid_t, Nanos)>);

impl CpuTime {
    /// Moves each thread on by the CPU time that it has used since the last call, which was at `since`. Returns the
    /// furthest instant that one has reached, or `None` if no process has used a CPU.
    ///
    /// A thread that has not rested goes on from where it was, even if others have moved the clock meanwhile. So it
    /// does not matter whether threads that are all ready have run at once or in turns.
    pub(super) fn count(
        &mut self,
        threads: &mut BTreeMap<Pid, Thread>,
        since: Nanos,
        now: Nanos,
    ) -> Option<Nanos> {
        self.0.retain(|id, _| threads.contains_key(id));
        for (id, thread) in threads.iter() {
            if *id == thread.process && !self.0.contains_key(id) {
                self.0.extend(cpu_clock(*id).map(|clock| (*id, (clock, 0))));
            }
        }
        let mut furthest = None;
        for (process, (clock, last)) in &mut self.0 {
            let reading = real(*clock);
            let of_process = reading - std::mem::replace(last, reading);
            if of_process <= 0 {
                continue;
            }
            furthest = furthest.max(Some(since));
            for thread in threads.values_mut().filter(|it| it.process == *process) {
                let used = thread.take_cpu_time().unwrap_or(of_process).min(LONGEST_STEP);
                if used > 0 {
                    // Readings have moved the clock too, and must not count twice.
                    let reached = thread.reached.unwrap_or(since) + used.max(now - since);
                    thread.reached = Some(reached);
                    furthest = furthest.max(Some(reached));
                }
            }
        }
        furthest
    }
}
