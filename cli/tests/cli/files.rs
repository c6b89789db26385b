//! A temporary folder in which a test runs the program, with a copy of stored files as its inputs.

use std::fs;
use std::path::{Path, PathBuf};

use leasehold_tests::command::{Ended, command};
use serde_json::Value;
use tempfile::TempDir;

/// Searches the case in `expected.json`.
pub(crate) const CHECK_EXPECTED: &str = "check --scope hazards --lifecycle detached --extend touch \
    --transport fifo --expected expected.json";

/// A path in `tests/released`.
pub(crate) fn released(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(folder)
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        assert!(!target.exists(), "two releases have {}", target.display());
        if source.is_dir() {
            copy(&source, &target);
        } else {
            fs::copy(source, target).unwrap();
        }
    }
}

/// A temporary folder with a copy of the files.
pub(crate) struct Files(TempDir);

impl Files {
    pub(crate) fn new() -> Files {
        Files::copy_of(&["db5fa1c"])
    }

    /// Has the files of these folders of `tests/released` side by side.
    pub(crate) fn copy_of(folders: &[&str]) -> Files {
        let temporary = tempfile::tempdir().unwrap();
        folders.iter().for_each(|folder| copy(&released(folder), temporary.path()));
        Files(temporary)
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path().join(name)).unwrap()
    }

    pub(crate) fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::write(self.path().join(name), contents).unwrap();
    }

    /// Replaces the first `old` in a file.
    pub(crate) fn edit(&self, name: &str, old: &str, new: &str) {
        let text = self.read(name);
        assert!(text.contains(old), "{name} lacks {old}");
        self.write(name, text.replacen(old, new, 1));
    }

    /// Runs the program in the folder. The arguments are separated by spaces.
    pub(crate) fn run(&self, line: &str) -> Ended {
        command(self.path(), &line.split(' ').collect::<Vec<_>>()).output().unwrap().into()
    }

    /// Runs the program with `--json`, and returns its exit code and its output.
    pub(crate) fn json(&self, line: &str) -> (i32, Value) {
        let ended = self.run(&format!("{line} --json"));
        let output = serde_json::from_str(&ended.stdout);
        (ended.code, output.unwrap_or_else(|error| panic!("{line}: {error}: {ended:?}")))
    }
}
