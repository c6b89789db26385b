//! The user's commands before and after a run: `--setup` and `--verify`.

use std::io::{Read, Seek, SeekFrom};
use std::time::Duration;

use leasehold_program_tester::{Endpoints, RequestId, Verified};
use leasehold_virtual_time::RealSpeed;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use crate::environment::{Environment, Launch, shell};
use crate::error::{Error, system};
use crate::job::Job;

/// So many bytes from the end of an output are kept.
pub(crate) const TAIL: usize = 16 << 10;
/// So many of its lines are quoted in an error, and in a finding.
const LINES_IN_ERROR: usize = 8;
const LINES_IN_FINDING: usize = 3;

/// The user's shell lines beside the command itself, and their limits.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Commands {
    /// `--setup`, which resets the data before each run.
    pub setup: Option<String>,
    /// `--verify`, which checks the data after a run.
    pub verify: Option<String>,
    /// `--other`, the command of the second copy, if it differs.
    pub other: Option<String>,
    /// `--serve`, a web server that the command calls.
    pub serve: Option<String>,
    /// `--worker`, which does the jobs that the command enqueues.
    pub worker: Option<String>,
    /// Whether `--allow-server` covers every port of this machine.
    pub allows_any_port: bool,
    /// How long `--setup` and `--verify` may take, and how long a server or worker may be idle while it starts.
    pub limit: Duration,
    /// How long such a start may take in all.
    pub start_limit: Duration,
    /// The names in the project file's `env`.
    pub variables: Vec<String>,
    /// The requests whose origins the run is to find.
    pub questions: Vec<RequestId>,
}

pub(crate) struct Hooks<'a> {
    pub(crate) commands: &'a Commands,
    pub(crate) environment: &'a Environment,
    pub(crate) endpoints: Endpoints,
}

impl Hooks<'_> {
    /// Each command is added to `jobs` at its start, so that it is ended even if this is cancelled. The error of one
    /// that fails has the `rule`.
    pub(crate) async fn setup(&self, rule: &str, jobs: &mut Vec<Job>) -> Result<(), Error> {
        let Some(line) = &self.commands.setup else { return Ok(()) };
        match self.run("setup", line, None, jobs).await? {
            (Some(0), _) => Ok(()),
            (code, output) => {
                Err(failure(&format!("--setup ended with {}{rule}", ending(code)), &output))
            }
        }
    }

    pub(crate) async fn verify(
        &self,
        exits: &str,
        jobs: &mut Vec<Job>,
    ) -> Result<Option<Verified>, Error> {
        let Some(line) = &self.commands.verify else { return Ok(None) };
        match self.run("verify", line, Some(exits), jobs).await? {
            // These are the codes of a shell that cannot execute a program.
            (code @ (None | Some(126 | 127)), output) => {
                let text = format!(
                    "--verify could not check anything: it ended with {}; try it in a shell",
                    ending(code)
                );
                Err(failure(&text, &output))
            }
            (Some(code), output) => {
                Ok(Some(Verified { code, output: last_lines(&output, LINES_IN_FINDING) }))
            }
        }
    }

    /// Returns the exit code and the end of the output. That goes to a file, since a terminal would start pagers.
    async fn run(
        &self,
        name: &str,
        line: &str,
        exits: Option<&str>,
        jobs: &mut Vec<Job>,
    ) -> Result<(Option<i32>, Vec<u8>), Error> {
        let mut file = tempfile::tempfile().map_err(system("creating a temporary file"))?;
        let launch = Launch {
            name,
            command: &shell(line),
            instance: 0,
            endpoints: &self.endpoints,
            output: &file,
            exits,
        };
        let _may_use_any_server = RealSpeed::with_peers();
        let index = jobs.len();
        jobs.push(self.environment.start(&launch).map_err(system("starting a shell"))?);
        let status = tokio::time::timeout(self.commands.limit, jobs[index].command_ended()).await;
        let mut output = Vec::new();
        let start = file.seek(SeekFrom::End(-(TAIL as i64))).map(drop).or_else(|_| file.rewind());
        start
            .and_then(|()| file.take(TAIL as u64).read_to_end(&mut output))
            .map_err(system("reading a temporary file"))?;
        let limit = humantime::format_duration(self.commands.limit);
        match status {
            Ok(status) => Ok((status.code(), output)),
            Err(_) => {
                // The test may go on, if this was the `--setup` before a server's start.
                jobs[index].send(Signal::KILL);
                let text = format!(
                    "--{name} did not end within {limit}; let it exit by itself, or raise --timeout"
                );
                Err(failure(&text, &output))
            }
        }
    }
}

/// How a command has ended, such as "exit code 1" or "a signal".
pub fn ending(code: Option<i32>) -> String {
    code.map_or("a signal".to_owned(), |code| format!("exit code {code}"))
}

/// An error with the end of a command's output. The reader of the worker hides the secrets in that.
pub(crate) fn failure(text: &str, output: &[u8]) -> Error {
    let lines: String =
        last_lines(output, LINES_IN_ERROR).iter().map(|line| format!("\n  | {line}")).collect();
    Error::Command(format!(
        "{text}{}{lines}",
        if lines.is_empty() { "" } else { ". Its output ends with:" }
    ))
}

fn last_lines(output: &[u8], count: usize) -> Vec<String> {
    let text = anstream::adapter::strip_str(&String::from_utf8_lossy(output)).to_string();
    // A line without its start could have half a secret.
    let whole = text.lines().skip(usize::from(output.len() >= TAIL));
    // A progress bar ends its lines with a carriage return.
    let whole = whole.flat_map(|line| line.split('\r'));
    let mut lines: Vec<String> =
        whole.filter(|line| !line.trim().is_empty()).map(str::to_owned).collect();
    lines.split_off(lines.len().saturating_sub(count))
}
