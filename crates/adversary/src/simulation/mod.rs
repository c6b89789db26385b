//! Scripted copies in virtual time, in place of the runtime. The scheduler, the oracles and the campaign are the real
//! ones, and a whole test takes milliseconds.
//!
//! `world` has the servers and does what the scheduler asks, and `script` runs a copy. Runs with faults are not
//! simulated, and never hit.

mod earned;
mod reduced;
mod script;
mod tests;
mod world;

use std::sync::Mutex;

use crate::log::{MS, Micros, SECOND};
use crate::{Harness, Log, Options, Order, Player, Progress, Task};
use world::{Data, World};

/// A program with the commands around it.
pub(crate) struct Program {
    /// The command, and that of `--other`. See `script`.
    pub(crate) scripts: [&'static str; 2],
    /// `--verify`, which gets the data and the exit codes.
    pub(crate) verify: fn(&Data, &[i32]) -> bool,
    pub(crate) ttl: Micros,
    /// The item of a script that its web server keeps running.
    pub(crate) heartbeat: Option<&'static str>,
    pub(crate) releases_on_error: bool,
    pub(crate) options: Options,
    /// Those that were simulated so far.
    pub(crate) runs: Mutex<Vec<(Order, Log)>>,
}

impl Program {
    /// Its check wants each copy to have added 1 to `count`.
    pub(crate) fn new(script: &'static str) -> Program {
        let via = Vec::from_iter(script.contains("db ").then(|| world::DATABASE.to_owned()));
        let options = Options {
            task: Task::Scenarios,
            keys: Vec::new(),
            allowed: Vec::new(),
            command: String::new(),
            work: None,
            patience: 2 * SECOND,
            servers: 1,
            jobs: 3,
            service_time: None,
            timeout: 300 * SECOND,
            harness: Harness { has_setup: true, has_verify: true, via, ..Harness::default() },
            pose: None,
            fails_fast: false,
            plays_all_holds: false,
        };
        Program {
            scripts: [script; 2],
            verify: |data, exits| data.get("count") == Some(&exits.len()),
            ttl: 60_000 * MS,
            heartbeat: None,
            releases_on_error: false,
            options,
            runs: Mutex::default(),
        }
    }

    pub(crate) fn with(mut self, change: impl FnOnce(&mut Program)) -> Program {
        change(&mut self);
        self
    }

    pub(crate) fn beside(mut self, other: &'static str) -> Program {
        self.scripts[1] = other;
        self.options.harness.has_other = true;
        self
    }
}

impl Player for Program {
    type Error = ();

    fn play(&self, order: &Order, _: &mut dyn FnMut()) -> Result<Log, ()> {
        if order.play.is_some() && order.schedule().is_none() {
            return Ok(Log::default());
        }
        let mut runs = self.runs.lock().unwrap();
        let log = World::play(self, order, runs.len());
        runs.push((order.clone(), log.clone()));
        Ok(log)
    }

    fn show(&self, _: Progress<'_>) {}
}
