//! Lets one copy run as it is, to learn the program.

use super::{RunState, Scheduler};
use crate::log::{Effect, End, Events, MS, Micros, NEVER, SECOND};

/// How long the run of a service goes on after SIGTERM.
pub(super) const SHUTDOWN: Micros = 2 * SECOND;
/// How long a web server is watched after both its response and its last release.
const AFTER_RELEASE: Micros = 250 * MS;
/// How long a web server is watched after its response at most.
const AFTER_RESPONSE: Micros = 3 * SECOND;

/// The scheduler of an undisturbed run. A job ends by itself, and a service is shut down when its time is up.
pub(super) struct Undisturbed {
    /// How long after its first connection the command gets SIGTERM.
    pub(super) length: Option<Micros>,
    pub(super) has_instances: bool,
}

impl Scheduler for Undisturbed {
    /// Ends the run as soon as the command has ended. If the command is only the client of a web server or a worker,
    /// that may still be at work, and `tick` ends the run.
    fn logged(&mut self, _: usize, run: &mut RunState) {
        if let Some(end) = run.copies[0].end().filter(|_| !self.has_instances) {
            run.end(end);
        }
    }

    /// Ends a run that does not end with its command. A web server's handler may go on after its response, so the run
    /// waits a little for its release. A service gets SIGTERM when its time is up, and then a moment to release its
    /// lock.
    fn tick(&mut self, run: &mut RunState, _: bool) -> Option<End> {
        let copy = &run.copies[0];
        if let Some(exit) = copy.exit {
            let release =
                run.log.requests().rfind(|(_, request)| request.effect() == Effect::Removed);
            let after_release = release.map_or(NEVER, |(at, _)| at.max(exit.at) + AFTER_RELEASE);
            let end = after_release.min(exit.at + AFTER_RESPONSE);
            return copy.end().filter(|_| run.is_past(end));
        }
        if let Some(since) = copy.shutdown {
            return run.is_past(since + SHUTDOWN).then_some(End::Stopped);
        }
        if run.is_past(copy.connected? + self.length?) {
            run.shut_down(0);
        }
        None
    }
}
