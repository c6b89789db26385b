//! Runs `leasehold-reports`, and reads what it has written.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use leasehold_tests::binary;
use leasehold_tests::command::Ended;
use tempfile::TempDir;

/// The program is beside `leasehold`, so that `LEASEHOLD_BIN` chooses the build of both.
pub(crate) fn program() -> PathBuf {
    let path = binary().with_file_name("leasehold-reports");
    path.canonicalize().unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn committed_folder() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// A command that runs in the root of the repository, and writes its reports to `folder`.
pub(crate) fn command(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(program());
    command.arg("--folder").arg(folder).args(arguments).current_dir(committed_folder().join(".."));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Runs a command with a new folder for its reports.
pub(crate) fn write_reports(arguments: &[&str]) -> (TempDir, Ended) {
    let folder = tempfile::tempdir().unwrap();
    let ended = command(folder.path(), arguments).output().unwrap().into();
    (folder, ended)
}

pub(crate) fn read(folder: &TempDir, name: &str) -> String {
    fs::read_to_string(folder.path().join(name)).unwrap()
}

pub(crate) fn committed(name: &str) -> String {
    fs::read_to_string(committed_folder().join(name)).unwrap()
}

pub(crate) fn entries(folder: &TempDir) -> Vec<PathBuf> {
    folder.path().read_dir().unwrap().map(|entry| entry.unwrap().path()).collect()
}
