//! Lets one copy run as it is, to learn the program.

use super::{RunState, Scheduler};
use crate::log::{End, Micros, SECOND};

/// How long the run of a service goes on after SIGTERM.
const SHUTDOWN: Micros = 2 * SECOND;

/// A job ends by itself. A service is a command that has not when its time is up.
pub(super) struct Undisturbed {
    /// How long after its first connection the command gets SIGTERM.
    pub(super) length: Option<Micros>,
}

impl Scheduler for Undisturbed {
    fn logged(&mut self, _: usize, run: &mut RunState) {
        if let Some(end) = run.copies[0].end() {
            run.end(end);
        }
    }

    fn tick(&mut self, run: &mut RunState, _: bool) -> Option<End> {
        let copy = &run.copies[0];
        if let Some(since) = copy.shutdown {
            return (run.now() > since + SHUTDOWN).then_some(End::Stopped);
        }
        if run.now() > copy.connected? + self.length? {
            run.shut_down(0);
        }
        None
    }
}
