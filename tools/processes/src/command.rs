//! Runs the user's command on servers that were started for it, for `fake` and `test`.

use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use tokio::time::sleep;

use crate::error::Error;
use crate::job::Job;

const POLL: Duration = Duration::from_millis(10);
/// How long processes get to end after SIGKILL.
const AFTER_KILL: Duration = Duration::from_secs(4);

/// Starts the command with the addresses of the servers in its environment. `prepare` sets its streams.
/// The addresses also tell which orphans are its own, unless there is another `mark`.
pub fn start(
    command: &[OsString],
    servers: &[SocketAddr],
    mark: Option<String>,
    prepare: impl FnOnce(&mut Command) -> io::Result<()>,
) -> io::Result<Job> {
    let first = servers.first().ok_or(io::ErrorKind::InvalidInput)?;
    let urls: Vec<String> = servers.iter().map(|address| format!("redis://{address}")).collect();
    Job::start(
        command,
        mark.unwrap_or_else(|| format!("REDIS_URLS={}", urls.join(","))),
        |command| {
            command
                .env("REDIS_URLS", urls.join(","))
                .env("REDIS_URL", &urls[0])
                .env("REDIS_HOST", first.ip().to_string())
                .env("REDIS_PORT", first.port().to_string());
            prepare(command)
        },
    )
}

/// Ends the command and all that it has started: by SIGTERM, and after `grace` by SIGKILL. Returns
/// whether they are gone.
pub async fn stop(job: &mut Job, grace: Duration) -> bool {
    if job.is_running() {
        job.send(Signal::TERM);
    }
    let mut waited = Duration::ZERO;
    while job.is_running() && waited < grace + AFTER_KILL {
        if waited >= grace {
            job.send(Signal::KILL);
        }
        sleep(POLL).await;
        waited += POLL;
    }
    !job.is_running()
}

/// For a command that has sent no request: fails if its exit code says that it never ran.
pub fn check_executed(command: &[OsString], exit_code: Option<i32>) -> Result<(), Error> {
    // These are the codes of a shell, and of launchers such as `env`.
    let reason = match exit_code {
        Some(126) => "is not executable",
        Some(127) => "was not found",
        _ => return Ok(()),
    };
    Err(cannot_execute(command, &format!("it or a program that it needs {reason}")))
}

/// The error for a command that could not be started. `command` must not be empty.
pub fn cannot_execute(command: &[OsString], reason: &str) -> Error {
    let program = command[0].to_string_lossy();
    Error::Unusable(format!("cannot run {program}: {reason}; check the command after --"))
}
