//! Finds the lock hazards of any program, by playing faults against it on real servers. It knows no
//! lock library.
//!
//! 1. **Learn.** Two undisturbed runs show which keys are locks, the role of each request, and how
//!    work looks. `learn` turns them into a [`Profile`].
//! 2. **Play.** `scenarios` chooses a [`Plan`] for each [`Hazard`]. A [`Stage`] plays it on fresh
//!    servers, and records a [`Trace`]. This is the only part with I/O.
//! 3. **Judge.** `judge` finds the symptoms in a trace, without knowing its plan. `evidence` names the
//!    hazards that they prove, and [`test()`] repeats runs until each has a [`Verdict`].
//!
//! Apart from that, [`logs()`] makes logs of the runs, with what really happened, to measure `diagnose`.
//!
//! | term | meaning |
//! |---|---|
//! | lock | keys that differ only in their numbers, such as `orders:*` |
//! | signature | what stays the same in a request between runs: a script's digest, or `SET NX PX` |
//! | lease | a time in which a majority of the servers has promised a key to one token |
//! | step | a line of output or a write that shows work; in a plan, one fault |
//! | rival | another instance of the program: its key from an undisturbed run, restored |
//! | hit | a run in which the faults have created the situation that they aim at |

mod campaign;
#[cfg(test)]
mod campaign_tests;
mod choice;
mod evidence;
mod explore;
mod hazard;
mod judge;
mod learn;
mod ledger;
mod logs;
mod plan;
mod profile;
mod runner;
mod scenarios;
mod stage;
mod symptoms;
mod tally;
mod timeline;
mod trace;
mod traffic;
mod undisturbed;
mod verdict;
mod work;

pub use campaign::{Options, Task, test};
pub use hazard::Hazard;
pub use logs::{KeptRun, RunLogs, Truth, logs};
pub use plan::{Fault, Plan, PlanFile, Role, Step};
pub use profile::{Lock, Profile};
pub use runner::{Order, Play, Player, Progress};
pub use stage::{Cue, MAX_EVENTS, Servers, Stage};
pub use timeline::{Moment, MomentKind, Timeline};
pub use trace::{Deployment, End, Micros, SECOND, Trace};
pub use traffic::Traffic;
pub use verdict::{Explored, Finding, Outcome, Refusal, Results, Verdict};
pub use work::{Work, check_work_regex, template};

/// The most servers of a run.
pub const MAX_NODES: usize = 9;
