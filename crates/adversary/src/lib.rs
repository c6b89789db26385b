//! Finds the lock hazards of any program, by playing faults against it on real servers. It knows no
//! lock library.
//!
//! 1. **Learn.** Two undisturbed runs show which keys are locks, the role of each request, and how
//!    work looks, and two copies show whether one waits for the other. `learn` turns them into a [`Profile`].
//! 2. **Play.** `campaign` chooses a [`Plan`] for each [`Hazard`]. `runtime` plays it on fresh servers, and
//!    records a [`Log`]. This is the only part with I/O.
//! 3. **Judge.** `judge` finds the symptoms in a log, and names the hazards that they prove. `campaign`
//!    repeats runs until each hazard has a [`Verdict`].
//!
//! [`test()`] does all three. The files beside these folders have the types that the phases share. Apart from
//! that, `measure` makes logs of the runs, with what really happened, to measure `diagnose`.
//!
//! | term | meaning |
//! |---|---|
//! | lock | keys that differ only in their numbers, such as `orders:*` |
//! | signature | what stays the same in a request between runs: a script's digest, or `SET NX PX` |
//! | lease | a time in which a majority of the servers has promised a key to one token |
//! | step | a line of output or a write that shows work; in a plan, one fault |
//! | copy | one of several instances of the program in a run. The first gets the lock, and the others wait |
//! | service | a command that has not ended by itself when its time is up, and gets SIGTERM |
//! | rival | an imitation of another instance: the program's key from an undisturbed run, restored |
//! | hit | a run in which the faults have created the situation that they aim at |

mod allowance;
mod analysis;
mod campaign;
mod hazard;
mod inference;
mod log;
mod measure;
mod oracles;
mod plan;
mod play;
mod profile;
mod runtime;
mod scheduler;
mod secrets;
mod trigger;
mod verdict;
mod work;

pub use allowance::Allowance;
pub use analysis::timeline::{Moment, MomentKind, Row, Timeline};
pub use campaign::{Options, Player, Progress, Task, test};
pub use hazard::Hazard;
pub use inference::template::template;
pub use inference::test_runner::{CommandWords, TestRunner};
pub use log::{Deployment, End, Log, Micros, SECOND, rounded};
pub use measure::traffic::Traffic;
pub use measure::{KeptRun, RunLogs, Truth, logs};
pub use oracles::requirements::PRINT_STEPS;
pub use plan::{Fault, Plan, PlanFile, Role, Step};
pub use play::Play;
pub use profile::{Lock, Profile};
pub use runtime::{CopyHandle, MAX_EVENTS, Runtime, Servers};
pub use scheduler::{Control, Order};
pub use secrets::hide_secrets_with;
pub use trigger::Trigger;
pub use verdict::{Explored, Finding, Outcome, Refusal, Results, Scope, Verdict};
pub use work::{Work, check_work_regex, shortened};

/// The most servers of a run.
pub const MAX_NODES: usize = 9;
/// The most copies of the program in a run.
pub const MAX_COPIES: usize = 3;
