//! Logs of runs, each with what really happened, to measure `diagnose` against. `.ci/diagnose` scores them.
//!
//! `commands` joins the program's commands with the lines of `MONITOR`, `rival` adds those of the rival,
//! and `write` makes logs of them. `truth` tells what happened, and whether a log can show it. For that, `merge`
//! tells the tokens of several copies apart. Only `folders` does I/O.

mod commands;
mod folders;
mod merge;
mod rival;
mod truth;
mod write;

use std::borrow::Cow;

use leasehold_program_tester::kept::with_roles;
use leasehold_program_tester::{KeptRun, Log, Play, Profile};

use commands::Command;
pub(crate) use folders::write_logs;
use truth::Truth;

/// What is made of a [`KeptRun`].
#[derive(Clone, Debug)]
struct RunLogs {
    /// The path of each log in the run's folder, and its text.
    files: Vec<(String, String)>,
    /// What really happened.
    truth: Truth,
}

/// A run with the roles of its requests, and with its commands.
struct LoggedRun<'a> {
    play: Cow<'a, Play>,
    /// The events of all copies.
    log: Cow<'a, Log>,
    /// As it was kept.
    original: &'a Log,
    commands: Vec<Command>,
}

/// The logs of all runs of a test, which has ended with the profile `learned`.
///
/// # Errors
/// What keeps the logs from being complete.
fn logs(learned: &Profile, kept: &[KeptRun]) -> Result<Vec<RunLogs>, String> {
    let runs = kept.iter().map(|KeptRun { play, log: original }| {
        let commands = commands::of(original.traffic.as_ref().ok_or("a run has no traffic")?)?;
        let log = match play {
            Some(play) if play.plan.others == 0 => Cow::Borrowed(original),
            Some(play) => Cow::Owned(merge::merged(&play.profile.locks, original)),
            None => Cow::Owned(with_roles(learned, original)),
        };
        let play =
            play.as_ref().map_or_else(|| Cow::Owned(Play::undisturbed(learned)), Cow::Borrowed);
        Ok(LoggedRun { play, log, original, commands })
    });
    let runs: Vec<LoggedRun<'_>> = runs.collect::<Result<_, String>>()?;
    let traffics = kept.iter().filter_map(|run| run.log.traffic.as_deref());
    let logs = runs.iter().zip(traffics).zip(truth::of(&runs)).map(|((run, traffic), truth)| {
        let mut commands = run.commands.clone();
        if !traffic.rivals.is_empty() {
            let instance = rival::Instance::find(&run.play.profile.locks[run.play.lock], &runs)?;
            commands.extend(traffic.rivals.iter().flat_map(|rival| instance.commands(rival)));
        }
        // A run from which the program is learned begins without scripts.
        let has_scripts = matches!(run.play, Cow::Borrowed(_));
        let loaded: Vec<_> = run.play.profile.scripts.iter().filter(|_| has_scripts).collect();
        Ok(RunLogs { files: write::files(traffic, &loaded, &commands), truth })
    });
    logs.collect()
}
