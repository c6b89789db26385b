//! The variables with which test runners pass output on as it happens, and do not cache results.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;
use std::process::Command;

use leasehold_program_tester::CommandWords;
use tempfile::NamedTempFile;

/// Options that no plugin has to know. pytest would report an exception of a thread only at its end.
const PYTEST: &str = "--capture=no -o log_cli=true -o log_cli_level=INFO -p no:threadexception";
/// `go test` holds the output of several packages back, unless they take turns.
const GO: &str = "-v -count=1 -p=1";
/// Neither Jest nor Vitest has a variable for this, but Node can load a file before them.
const NODE: &str = include_str!("live_output.cjs");
const NODE_PROGRAMS: [&str; 8] =
    ["jest", "jest.js", "vitest", "vitest.mjs", "npm", "npx", "yarn", "pnpm"];

/// The variables for one command. They may name a temporary file, which exists as long as this value.
pub struct LiveOutput {
    /// What to add to the command's environment.
    pub variables: BTreeMap<&'static str, String>,
    _script: Option<NamedTempFile>,
}

impl LiveOutput {
    /// Chooses the variables for the command `line`, which runs in `directory`. The user's own values, from the project
    /// file or the environment, come last, and so win.
    pub fn arrange(
        line: &str,
        directory: &Path,
        of_project: &BTreeMap<String, String>,
    ) -> io::Result<LiveOutput> {
        let own = |name: &str| of_project.get(name).cloned().or(std::env::var(name).ok());
        let before =
            |ours: &str, own: Option<String>| format!("{ours} {}", own.unwrap_or_default());
        let mut variables = BTreeMap::from([
            ("PYTEST_ADDOPTS", before(PYTEST, own("PYTEST_ADDOPTS"))),
            ("PYTEST_XDIST_AUTO_NUM_WORKERS", "0".to_owned()),
        ]);
        let words = CommandWords::new(line);
        // These variables concern other programs too, so they are set only where a runner is likely.
        let may_wrap = |manifest: &str| {
            let is_script =
                line.contains(".sh") || words.after(&["make", "just", "task"]).is_some();
            is_script && directory.join(manifest).exists()
        };
        if words.runs_go_test() || may_wrap("go.mod") {
            variables.insert("GOFLAGS", before(GO, own("GOFLAGS").or_else(saved_go_flags)));
        }
        let mut script = None;
        if words.after(&NODE_PROGRAMS).is_some() || may_wrap("package.json") {
            let file = script.insert(NamedTempFile::with_suffix("-leasehold.cjs")?);
            file.write_all(NODE.as_bytes())?;
            // The command may change its user.
            file.as_file().set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o644))?;
            let quoted = serde_json::Value::from(file.path().to_string_lossy());
            variables.insert(
                "NODE_OPTIONS",
                before(&format!("--require {quoted}"), own("NODE_OPTIONS")),
            );
        }
        Ok(LiveOutput { variables, _script: script })
    }
}

/// What `go env -w` has saved, which the variable would replace.
fn saved_go_flags() -> Option<String> {
    let output =
        Command::new("go").args(["env", "GOFLAGS"]).env("GOTOOLCHAIN", "local").output().ok()?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
