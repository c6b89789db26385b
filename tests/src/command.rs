//! Runs the program `leasehold` and returns its output.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::binary;

/// The output and the exit code of a command.
#[derive(Debug, PartialEq, Eq)]
pub struct Ended {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Ended {
    /// Returns the exit code and the standard output of a command that wrote nothing to standard
    /// error.
    ///
    /// # Panics
    /// If standard error is not empty.
    pub fn quiet(self) -> (i32, String) {
        assert_eq!(self.stderr, "", "{}", self.stdout);
        (self.code, self.stdout)
    }
}

impl From<Output> for Ended {
    /// # Panics
    /// If the command was killed by a signal, or its output is not UTF-8.
    fn from(output: Output) -> Ended {
        let code = output.status.code().unwrap_or_else(|| panic!("{output:?}"));
        let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
        Ended { code, stdout: text(output.stdout), stderr: text(output.stderr) }
    }
}

/// Returns a command that runs the program with these arguments. Its working directory is `folder`,
/// so that files with relative paths are written there. Its standard input is empty.
pub fn command(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary().canonicalize().expect("the program exists"));
    command.args(arguments).current_dir(folder).stdin(Stdio::null());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    // `test` and `init` would stop because of the developer's own servers.
    for (name, _) in std::env::vars_os() {
        if ["_URL", "_URI", "_DSN", "HOST"].iter().any(|end| name.to_string_lossy().ends_with(end))
            && matches!(arguments.first(), Some(&("test" | "init")))
        {
            command.env_remove(name);
        }
    }
    command
}

/// Runs the program in `folder` and waits until it exits.
pub fn leasehold(folder: &Path, arguments: &[&str]) -> Ended {
    command(folder, arguments).output().expect("the program starts").into()
}
