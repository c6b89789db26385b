//! Lets one copy run as it is, to learn the program.

use super::{RunState, Scheduler};
use crate::log::{Effect, End, Events, MS, Micros, NEVER, SECOND};

/// How long the run of a service goes on after SIGTERM.
pub(super) const SHUTDOWN: Micros = 2 * SECOND;
/// How long a web server is watched after its response: at least, and at most while it has not released a key.
const AFTER_RESPONSE: [Micros; 2] = [250 * MS, 3 * SECOND];

/// A job ends by itself. A service is a command that has not when its time is up.
pub(super) struct Undisturbed {
    /// How long after its first connection the command gets SIGTERM.
    pub(super) length: Option<Micros>,
    pub(super) has_server: bool,
}

impl Scheduler for Undisturbed {
    fn logged(&mut self, _: usize, run: &mut RunState) {
        if let Some(end) = run.copies[0].end().filter(|_| !self.has_server) {
            run.end(end);
        }
    }

    fn tick(&mut self, run: &mut RunState, _: bool) -> Option<End> {
        let copy = &run.copies[0];
        if let Some(exit) = copy.exit {
            let release =
                run.log.requests().rfind(|(_, request)| request.effect() == Effect::Removed);
            let [shortest, longest] = AFTER_RESPONSE;
            let end =
                release.map_or(NEVER, |(at, _)| at.max(exit.at) + shortest).min(exit.at + longest);
            return copy.end().filter(|_| run.now() > end);
        }
        if let Some(since) = copy.shutdown {
            return (run.now() > since + SHUTDOWN).then_some(End::Stopped);
        }
        if run.now() > copy.connected? + self.length? {
            run.shut_down(0);
        }
        None
    }
}
