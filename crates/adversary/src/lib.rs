//! Finds the lock hazards of any program, by injecting faults between it and real Redis servers. It knows no lock
//! library. Start at [`test()`].
//!
//! A *run* starts one or more *copies* of the program behind proxies. Undisturbed runs come first, and yield a
//! [`Profile`]: which keys are locks, and which lines or writes are *steps* of work. Further runs follow a [`Plan`]
//! of faults, or a [`Schedule`] for the messages of several copies. Most schedules are judged by the checks in the
//! user's [`Harness`], and need neither a known lock nor steps.
//!
//! | module | job | uses |
//! |---|---|---|
//! | `log` | the events of a run, in one order, each with its copy | |
//! | `inference` | makes the profile; has the guesses, with their `thresholds` and `words` | log, analysis |
//! | `analysis` | finds leases, steps and overlaps in a log | log, profile, thresholds |
//! | `oracles` | one file for each property: is it violated, held or unknown in this run? | analysis |
//! | `scheduler` | one for each run: holds, changes or delivers each message, and ends the run | oracles, to end early |
//! | `runtime` | servers and proxies: asks the scheduler and writes the log; the only I/O | scheduler |
//! | `campaign` | chooses and repeats runs, and gives each [`Hazard`] a [`Verdict`] | all but the runtime |
//! | `conclusion` | turns the verdicts and the user's policy into a [`Headline`] and an exit code | |
//!
//! A run *hits* if it has come to the situation that its plan aims at: its faults have happened, and a second copy, if
//! it has one, has tried to get the lock. A violation that a stall of the machine may have caused does not count, and
//! its run does not hit. A hazard is
//!
//! - **found** if its oracle reports a violation in two runs with the same plan;
//! - **clean** if no run shows it, and the runs that aim at it hit without the oracle calling it unknown;
//! - **not checked** if it is unknown, and **not applicable** if the program has nothing that it could concern;
//! - **inconclusive** if it was seen only once, or if repeated runs do not hit and no oracle can tell why.
//!
//! | term | meaning |
//! |---|---|
//! | lock | keys that differ only in their numbers, such as `orders:*` |
//! | lease | a time in which a majority of the servers has promised a key to one token |
//! | opaque lock | one whose leases cannot be followed, so that only the steps of two copies can test it |
//! | pace | the usual time between two steps |
//! | signature | what stays the same in a request between runs: a script's digest, or `SET NX` |
//! | leader, follower | in a schedule: the copy that begins and is held, and one that runs meanwhile |
//! | conflict | two requests on the same key, table or server of HTTP, of which one may write |
//! | survey | a run that no check judges, and that tells which holds need not be played |
//! | rival | an imitation of another holder: the program's key from an undisturbed run, restored |
//! | service | a command that runs until it gets SIGTERM; a *job* exits by itself |
//!
//! `oracles/mod.rs` and `disturbances/mod.rs` say how to add one, and `simulation` tests them without servers.
//! `measure` stands apart: it turns runs into server logs with known answers, to measure `diagnose`.

mod allowance;
mod analysis;
mod campaign;
mod conclusion;
mod disturbances;
mod harness;
mod hazard;
mod inference;
mod log;
mod measure;
mod oracles;
mod plan;
mod play;
mod pose;
mod profile;
mod runtime;
mod schedule;
mod scheduler;
mod secrets;
#[cfg(test)]
mod simulation;
mod trigger;
mod verdict;
mod work;

pub use allowance::Allowance;
pub use analysis::timeline::{Moment, MomentKind, Row, Timeline};
pub use campaign::{Options, Player, Progress, Task, test};
pub use conclusion::{Assessment, Conclusion, Headline, Policy, Required};
pub use disturbances::Disturbance;
pub use harness::Harness;
pub use hazard::Hazard;
pub use inference::template::template;
pub use inference::test_runner::{CommandWords, TestRunner};
pub use log::{Deployment, End, Log, Micros, SECOND, Verified, rounded};
pub use measure::traffic::Traffic;
pub use measure::{KeptRun, RunLogs, Truth, logs};
pub use plan::{Fault, Plan, PlanFile, Role, Step};
pub use play::Play;
pub use pose::Pose;
pub use profile::{Lock, Profile};
pub use runtime::{Backend, CopyHandle, Endpoints, MAX_EVENTS, Runtime, Servers};
pub use schedule::Schedule;
pub use scheduler::{Control, Order};
pub use secrets::hide_secrets_with;
pub use trigger::Trigger;
pub use verdict::{Coverage, Explored, Finding, Outcome, Refusal, Results, Scope, Verdict};
pub use work::{Work, check_work_regex, shortened};

/// The most servers of a run.
pub const MAX_NODES: usize = 9;
/// The most copies of the program in a run with faults.
pub const MAX_COPIES: usize = 3;
/// The most in a run with a schedule.
pub const MAX_SCHEDULED_COPIES: usize = 4;
