//! Logs of runs, each with what really happened, to measure `diagnose` against. No I/O.
//!
//! `commands` joins the program's commands with the lines of `MONITOR`, `rival` adds those of the rival,
//! and `write` makes logs of them. `truth` reads none of that, but only the trace.

mod commands;
mod rival;
mod truth;
mod write;

use serde::{Deserialize, Serialize};

use crate::learn::with_roles;
use crate::{Play, Profile, Trace};
pub use truth::Truth;
pub use write::ServerLogs;

/// All that is kept of one run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeptRun {
    /// `None` for a run from which the program was learned.
    pub play: Option<Play>,
    /// With its traffic.
    pub trace: Trace,
}

impl KeptRun {
    /// What really happened. `learned` is the profile that the test has ended with.
    pub fn truth(&self, learned: &Profile) -> Truth {
        match &self.play {
            Some(play) => truth::of(&play.profile.locks, &play.plan, &self.trace),
            None => {
                truth::of(&learned.locks, &Default::default(), &with_roles(learned, &self.trace))
            }
        }
    }

    /// The logs of each server. `all` are the runs of the test: one of them has the rival's requests.
    ///
    /// # Errors
    /// What keeps the logs from being complete.
    pub fn logs(&self, all: &[KeptRun]) -> Result<Vec<ServerLogs>, String> {
        let traffic = self.trace.traffic.as_ref().ok_or("the run has no traffic")?;
        let mut commands = commands::of(traffic)?;
        if let Some(play) = self.play.as_ref().filter(|_| !traffic.rivals.is_empty()) {
            let instance = rival::Instance::find(&play.profile.locks[play.lock], all)?;
            commands.extend(traffic.rivals.iter().flat_map(|rival| instance.commands(rival)));
        }
        let at_node = |node| {
            let own: Vec<_> = commands.iter().filter(|command| command.node == node).collect();
            write::logs(&own, traffic.until)
        };
        Ok((0..traffic.monitors.len()).map(at_node).collect())
    }
}
