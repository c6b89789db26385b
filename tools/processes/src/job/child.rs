//! Kills the command when `run` is killed, even by SIGKILL.
//!
//! A process can request that only for itself (`PR_SET_PDEATHSIG`). So `run` starts this program
//! again, which makes the request and then executes the command. The request remains in force
//! unless the command changes its user. It applies to the death of the *thread* that started the
//! process, which is the main thread here.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use super::fault_signals;

/// The hidden subcommand that executes the command.
const NAME: &str = "run-child";

/// A command that starts this program again.
pub(crate) fn this_program() -> io::Result<Command> {
    // Unlike its path, /proc/self/exe is this program even if the file has been replaced.
    let path =
        if cfg!(target_os = "linux") { "/proc/self/exe".into() } else { std::env::current_exe()? };
    let mut command = Command::new(path);
    command.arg0("leasehold");
    Ok(command)
}

/// A command that executes `command` and is killed when this process dies. `None` on systems other
/// than Linux.
pub(super) fn killed_with_parent(command: &[OsString]) -> Option<Command> {
    if !cfg!(target_os = "linux") {
        return None;
    }
    let mut child = this_program().ok()?;
    let parent = std::process::id().to_string();
    child.args([NAME, "--parent", &parent, "--"]).args(command);
    Some(child)
}

/// Executes the command in this process. Returns only if that fails; `report` then gets the program and the error.
pub fn become_command(
    expected_parent: u32,
    command: &[OsString],
    report: fn(OsString, io::Error) -> ExitCode,
) -> ExitCode {
    let Some((program, arguments)) = command.split_first() else {
        return ExitCode::from(126);
    };
    #[cfg(target_os = "linux")]
    {
        use rustix::process::{Signal, getppid, set_parent_process_death_signal};
        // If the system refuses this, the command may outlive `run`, as on other systems.
        let _ = set_parent_process_death_signal(Some(Signal::KILL));
        let parent = getppid().map(|parent| parent.as_raw_nonzero().get().cast_unsigned());
        if parent != Some(expected_parent) {
            // `run` died before the request was made.
            return ExitCode::from(137);
        }
    }
    #[cfg(not(target_os = "linux"))]
    let _ = expected_parent;
    fault_signals::unblock();
    let error = Command::new(program).args(arguments).exec();
    report(program.clone(), error)
}
