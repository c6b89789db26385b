//! Scripted copies in virtual time, in place of the runtime. The scheduler, the oracles and the campaign are the real
//! ones, and a whole test takes milliseconds.
//!
//! `world` has the servers and does what the scheduler asks. A copy is one of two kinds:
//!
//! - A `script` is a few requests on a lock and on data, for the tests of schedules. Faults never hit it.
//!   `programs` generates them for the `laws` that verdicts obey.
//! - A `job` has a renewer and steps of work. Its requests meet faults on their `link`, and its `machine` stalls.
//!   `seeds` draws both, and checks the verdicts. `mutants` changes each of the job's `decisions`, and compares the
//!   verdicts with the `truth` under `random_faults`.

mod caller;
mod database;
mod decisions;
mod earned;
mod evidence;
mod experiments;
mod instances;
mod job;
mod laws;
mod link;
mod machine;
mod mistakes;
mod mutants;
mod pairs;
mod programs;
mod random_faults;
mod recovery;
mod reduced;
mod rest;
mod script;
mod seeds;
mod slow_replies;
mod table;
mod tests;
mod truth;
mod world;

use std::sync::{Mutex, OnceLock};

use crate::log::{MS, Micros, SECOND};
use crate::{Harness, Hazard, Log, Options, Order, Player, Progress, Task};
use job::Job;
use machine::Load;
use mistakes::Mistake;
use strum::VariantArray;
use truth::Truth;
use world::{Data, World};

/// Whether a simulated job has a mistake with this hazard. Tests in `seeds` and `recovery` show that each is found.
pub(crate) fn is_found_in_simulation(hazard: Hazard) -> bool {
    hazard == Hazard::NeverRecovers
        || Mistake::VARIANTS.iter().any(|mistake| mistake.hazard() == hazard)
}

/// A program with the commands around it.
pub(crate) struct Program {
    /// The command, and that of `--other`. See `script`.
    pub(crate) scripts: [&'static str; 2],
    /// If there is one, it runs in place of the scripts.
    job: Option<Job>,
    load: Load,
    /// `--verify`, which gets the data and the exit codes.
    pub(crate) verify: fn(&Data, &[i32]) -> bool,
    pub(crate) ttl: Micros,
    /// The item of a script that its web server keeps running.
    pub(crate) heartbeat: Option<&'static str>,
    pub(crate) releases_on_error: bool,
    pub(crate) options: Options,
    /// Those that were simulated so far.
    pub(crate) runs: Mutex<Vec<(Order, Log)>>,
    /// What has really happened in each of those runs.
    truths: Mutex<Vec<Truth>>,
    /// How many runs were over when the user first heard of a schedule that is left out.
    told_after: OnceLock<usize>,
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
            has_virtual_time: false,
            growing: crate::Growing::default(),
        };
        Program {
            scripts: [script; 2],
            job: None,
            load: Load::default(),
            verify: |data, exits| data.get("count") == Some(&exits.len()),
            ttl: 60_000 * MS,
            heartbeat: None,
            releases_on_error: false,
            options,
            runs: Mutex::default(),
            truths: Mutex::default(),
            told_after: OnceLock::new(),
        }
    }

    /// A job without a check of the user's.
    fn of_job(job: Job, servers: usize, load: Load) -> Program {
        let mut program = Program { job: Some(job), load, ..Program::new("") };
        program.options.harness = Harness::default();
        program.options.servers = servers;
        program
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
        let has_faults = order.play.is_some() && order.schedule().is_none();
        if has_faults && self.job.is_none() {
            return Ok(Log::default());
        }
        let mut runs = self.runs.lock().unwrap();
        let (log, truth) = World::play(self, order, order.scheduler(), runs.len());
        self.truths.lock().unwrap().push(truth);
        runs.push((order.clone(), log.clone()));
        Ok(log)
    }

    fn show(&self, progress: Progress<'_>) {
        if let Progress::LeftOut(..) = progress {
            self.told_after.get_or_init(|| self.runs.lock().unwrap().len());
        }
    }
}
