//! Finds the lock hazards of any program, by injecting faults between it and real Redis servers. It knows no lock
//! library. Start at [`test()`].
//!
//! A *run* starts one or more *copies* of the program behind proxies. Undisturbed runs come first, and yield a
//! [`Profile`]: which keys are locks, and which lines or writes are *steps* of work. Further runs follow a [`Plan`]
//! of faults, or a [`Schedule`] for the messages of several copies. Most schedules are judged by the checks in the
//! user's [`Harness`], and need neither a known lock nor steps.
//!
//! `plan`, `schedule` and `disturbances` say what a run is to do, and `log` what has happened in it. The other modules
//! are layers, and each uses only those above it in this table.
//!
//! | module | job |
//! |---|---|
//! | `guesses` | the thresholds, words and templates by which a log is read |
//! | `profile` | what is known about the program: its locks and its work |
//! | `analysis` | finds leases, steps and overlaps in a log |
//! | `results` | a [`Verdict`] for each [`Hazard`]; with the user's policy, these give a [`Headline`] and an exit code |
//! | `inference` | learns the profile from undisturbed runs |
//! | `oracles` | one file for each property: is it violated, held or unknown in this run? |
//! | `scheduler` | one for each run: holds, changes or delivers each message, and ends the run |
//! | `campaign` | chooses and repeats runs, and sums them up |
//! | `runtime` | servers and proxies: asks the scheduler and writes the log; the only I/O |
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
//! | scenario | the plans that look for some hazards; an *optional* one can find hazards, but makes none clean |
//! | cell | one answer to one request at some servers, in the table of faults; a *follow-up* also disturbs what that provokes |
//! | void | a run that does not count, because it has not hit or its schedule has upset the program |
//! | spoilt | a run that is void, and for which a stall may be to blame; it is repeated |
//! | caveat | what a run says of a hazard in place of a plain "clean": why it is not checked, or a remark |
//! | stall | a time in which the machine has not run `test`; see `oracles/stalls.rs`. Also a fault that stops the program |
//! | rival | an imitation of another holder: the program's key from an undisturbed run, restored |
//! | service | a command that runs until it gets SIGTERM; a *job* exits by itself |
//!
//! `oracles/mod.rs` and `disturbances/mod.rs` say how to add one, and `simulation` tests them without servers.
//! [`kept`] stands apart: it has what `leasehold-reports` needs to measure `diagnose` on the runs of a test.

mod analysis;
mod campaign;
mod disturbances;
mod guesses;
mod inference;
pub mod kept;
mod log;
mod oracles;
mod plan;
mod profile;
mod results;
mod runtime;
mod schedule;
mod scheduler;
#[cfg(test)]
mod simulation;

pub use analysis::failed_run::FailedRun;
pub use analysis::observed::{Experiment, Observed, Sent};
pub use analysis::timeline::{Moment, MomentKind, Row, Timeline};
pub use campaign::{Options, Player, Progress, Task, test, test_if};
pub use disturbances::Disturbance;
pub use guesses::template::template;
pub use inference::test_runner::{CommandWords, TestRunner};
pub use kept::KeptRun;
pub use log::quoting::{hide_secrets_with, shortened};
pub use log::traffic::Traffic;
pub use log::{
    Deployment, End, ErrorReply, Log, Micros, Origin, RequestId, SECOND, Verified, rounded,
};
pub use plan::harness::{Harness, Layout, ProgramKind};
pub use plan::hazard::Hazard;
pub use plan::pose::Pose;
pub use plan::table::{Answer, Cell, Share};
pub use plan::trigger::Trigger;
pub use plan::{Fault, Plan, PlanFile, Role, Step};
pub use profile::play::Play;
pub use profile::shape::Shape;
pub use profile::work::{Work, check_work_regex};
pub use profile::{Lock, Profile};
pub use results::allowance::Allowance;
pub use results::conclusion::{Assessment, Conclusion, Headline, Policy, Required};
pub use results::{
    CellResult, Coverage, Explored, Finding, Form, Outcome, Refusal, Results, Scope, Verdict,
};
pub use runtime::{Backend, CopyHandle, Endpoints, MAX_EVENTS, Ports, Question, Runtime, Servers};
pub use schedule::Schedule;
pub use scheduler::limits::Growing;
pub use scheduler::{Control, Order};

/// The most servers of a run.
pub const MAX_NODES: usize = 9;
/// The most copies of the program in a run with faults.
pub const MAX_COPIES: usize = 3;
/// The most copies in a run with a schedule.
pub const MAX_SCHEDULED_COPIES: usize = 4;

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use walkdir::WalkDir;

    const LAYERS: [&str; 10] = [
        "log",
        "guesses",
        "profile",
        "analysis",
        "results",
        "inference",
        "oracles",
        "scheduler",
        "campaign",
        "runtime",
    ];

    fn files_in(path: &Path) -> Vec<PathBuf> {
        let paths = WalkDir::new(path).into_iter().map(|entry| entry.unwrap().into_path());
        paths.filter(|path| path.is_file()).collect()
    }

    #[test]
    fn no_layer_uses_a_later_one_and_only_the_runtime_does_io() {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        for (index, layer) in LAYERS.iter().enumerate().take(LAYERS.len() - 1) {
            let later = LAYERS[index + 1..].iter().map(|later| format!("crate::{later}::"));
            let forbidden = Vec::from_iter(later.chain(["tokio::".to_owned()]));
            for path in files_in(&source.join(layer)) {
                let text = fs::read_to_string(&path).unwrap();
                let used = forbidden.iter().find(|module| text.contains(*module));
                assert_eq!(used, None, "{}", path.display());
            }
        }
    }
}
