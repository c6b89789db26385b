//! Exit codes, errors, and printing.

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::OnceLock;

use leasehold_model::case::CaseError;
use leasehold_model::description::InvalidFile;
use leasehold_model::verdict::Status;
use leasehold_record::RecordingError;
use leasehold_sim::{MergeError, ShrinkError};
use leasehold_world::{ReplayError, ScopeError, TraceError};

use crate::layout::{Stream, printable, printable_lines};
use crate::secrets::masked;

/// The outcome of a command that ran without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitStatus {
    Success,
    /// The results are not as expected.
    Failed,
    /// Nothing has failed, but the command was stopped early, or has not checked all that it promises.
    Incomplete,
    /// `doctor`: the servers are not suitable for locks.
    Unsuitable,
}

impl ExitStatus {
    /// The status of every command that checks a lock. A failure is final, so it counts whatever else was not checked.
    pub fn of(as_expected: bool, has_gap: bool) -> ExitStatus {
        match (as_expected, has_gap) {
            (false, _) => ExitStatus::Failed,
            (true, true) => ExitStatus::Incomplete,
            (true, false) => ExitStatus::Success,
        }
    }

    /// The status of two checks together.
    pub fn and(self, other: ExitStatus) -> ExitStatus {
        let both = [self, other];
        ExitStatus::of(!both.contains(&ExitStatus::Failed), both.contains(&ExitStatus::Incomplete))
    }
}

impl From<Status> for ExitStatus {
    fn from(status: Status) -> ExitStatus {
        ExitStatus::of(status != Status::Fails, status != Status::Passes)
    }
}

/// An error that ends a command.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("{0}")]
    Argument(String),
    /// A command of the user is broken. The text may quote lines of its output.
    #[error("{0}")]
    Command(String),
    /// The constants of a scope contradict each other.
    #[error(transparent)]
    Scope(#[from] ScopeError),
    #[error("{case}: {error}")]
    Case { case: String, error: CaseError },
    #[error("{}: {error}", path.display())]
    Trace { path: PathBuf, error: TraceError },
    #[error("{}: {error}", path.display())]
    Recording { path: PathBuf, error: RecordingError },
    #[error("{}: {error}", path.display())]
    Replay { path: PathBuf, error: ReplayError },
    #[error("{}: {error}", path.display())]
    Shrink { path: PathBuf, error: ShrinkError },
    /// A file is invalid. `reason` has the place and the remedy.
    #[error("{}: {reason}", path.display())]
    Input { path: PathBuf, reason: String },
    #[error("{}: {error}", path.display())]
    Lock { path: PathBuf, error: InvalidFile },
    #[error(
        "{}: the seed no longer violates this property when it is run again, although every run \
         must be deterministic; this is a bug, please report it",
        path.display()
    )]
    NotReproduced { path: PathBuf },
    /// Results of `sim` that cannot be merged.
    #[error(transparent)]
    Merge(#[from] MergeError),
    #[error("the result cannot be written as JSON: {0}; this is a bug, please report it")]
    Json(serde_json::Error),
    /// A command for real servers failed.
    #[error("{0}")]
    Server(String),
    #[error("cannot read {}: {error}; check the path and its permissions", path.display())]
    Read { path: PathBuf, error: std::io::Error },
    #[error("cannot write {}: {error}; choose another path or fix its permissions", path.display())]
    Write { path: PathBuf, error: std::io::Error },
}

impl Failure {
    /// Not exit code 1, which says that the mutant was found.
    pub(crate) fn unnoticed(mutant: &str, remedy: &str) -> Failure {
        Failure::Argument(format!(
            "--mutant {mutant}: nothing is violated, so these options may never reach it; try {remedy}"
        ))
    }

    fn code(&self) -> u8 {
        match self {
            Failure::Case { error: CaseError::Size { .. }, .. }
            | Failure::Argument(_)
            | Failure::Command(_)
            | Failure::Scope(_)
            | Failure::Trace { .. }
            | Failure::Recording { .. }
            | Failure::Replay { .. }
            | Failure::Shrink { .. }
            | Failure::Input { .. }
            | Failure::Lock { .. }
            | Failure::Merge(_) => 2,
            Failure::Case { .. } | Failure::NotReproduced { .. } => 1,
            Failure::Read { .. }
            | Failure::Write { .. }
            | Failure::Json(_)
            | Failure::Server(_) => 4,
        }
    }
}

/// The first failed write to standard output. The command goes on, so that it saves its files and
/// stops its servers.
static OUTPUT_ERROR: OnceLock<io::Error> = OnceLock::new();

/// The exit code for this result, or 4 if output was lost. A failure is also printed to standard
/// error, on one line unless it quotes the output of a server or a command.
pub fn code(result: Result<ExitStatus, Failure>) -> ExitCode {
    let code = match result {
        Ok(ExitStatus::Success) => 0,
        Ok(ExitStatus::Failed) => 1,
        Ok(ExitStatus::Incomplete) => 3,
        Ok(ExitStatus::Unsuitable) => 5,
        Err(failure) => {
            let text = failure.to_string();
            let may_quote_log = matches!(failure, Failure::Server(_) | Failure::Command(_));
            print_error(&if may_quote_log { printable_lines(&text) } else { printable(&text) });
            failure.code()
        }
    };
    let Some(error) = OUTPUT_ERROR.get() else { return ExitCode::from(code) };
    print_error(&format!(
        "cannot write to standard output: {error}; free some space, or redirect it elsewhere"
    ));
    ExitCode::from(4)
}

/// Prints a warning to standard error, on one line.
pub(crate) fn print_warning(text: &str) {
    print_error(&format!("warning: {}", printable(text)));
}

pub(crate) fn print_error(text: &str) {
    print_to_stderr(&format!("leasehold: {text}"));
}

/// Prints a line about the command's progress to standard error.
pub fn print_notice(text: &str) {
    print_to_stderr(&printable(text));
}

pub(crate) fn print_to_stderr(text: &str) {
    // `eprintln!` would panic if standard error cannot be written.
    let _ = writeln!(anstream::stderr(), "{}", guarded(&Stream::Error.fitted(text)));
}

/// Prints lines to standard output, with control characters escaped, and wrapped if a terminal is
/// too narrow for them. After a failed write, [`code`] returns 4. A closed pipe is not an error.
pub fn print_line(text: impl std::fmt::Display) {
    print_styled(&Stream::Output.fitted(&printable_lines(&text.to_string())));
}

/// Like [`print_line`], but never wraps a line: for JSON and the text of files.
pub(crate) fn print_verbatim(text: impl std::fmt::Display) {
    print_styled(&printable_lines(&text.to_string()));
}

/// Like [`print_verbatim`], for text with colours. The caller makes the user's part of it
/// [`printable`].
pub(crate) fn print_styled(text: &str) {
    print_unchanged(&guarded(text));
}

/// Prints lines that are meant for another program, such as workflow commands.
pub(crate) fn print_unchanged(text: &str) {
    let written = writeln!(anstream::stdout(), "{text}").and_then(|()| io::stdout().flush());
    if let Err(error) = written
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        OUTPUT_ERROR.get_or_init(|| error);
    }
}

/// The last step for finished lines, before they leave the program.
pub(crate) fn guarded(text: &str) -> String {
    without_workflow_commands(&masked(text))
}

/// Escapes what GitHub Actions would execute: `::name::` at the start of a line, even after spaces,
/// and `##[name]` anywhere. The escapes are those of JSON. This does not depend on `GITHUB_ACTIONS`,
/// which a container within a job lacks.
fn without_workflow_commands(text: &str) -> String {
    let is_command = |line: &str| {
        let plain = anstream::adapter::strip_str(line).to_string();
        plain.trim_start().strip_prefix("::").is_some_and(|rest| rest.contains("::"))
    };
    let mut harmless = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        if line.contains("::") && is_command(line) {
            harmless += &line.replacen(':', "\\u003a", 1);
        } else {
            harmless += line;
        }
    }
    harmless.replace("##[", "##\\u005b")
}
