//! The directory of `--save`, for `proxy` and `diagnose`: one log per server.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use crate::exit::{Failure, check_writable};
use crate::layout::shell_word;

/// Another file in the folder would count as a server in `diagnose DIR/*`.
pub(crate) fn check(folder: &Path) -> Result<(), Failure> {
    if folder.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(Failure::Argument(format!(
            "--save {}: it is not empty; name a new directory",
            folder.display()
        )));
    }
    check_writable(folder)
}

/// The log of one of `nodes` servers.
pub(crate) fn path(folder: &Path, node: usize, nodes: usize) -> PathBuf {
    // So that a shell lists the files in the order of the nodes.
    let digits = if nodes > 10 { 2 } else { 1 };
    folder.join(format!("node{node:0digits$}.log"))
}

/// Creates a log that only the user can read, and its folder.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    path.parent().map(fs::create_dir_all).transpose()?;
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

/// For the hashes in all logs of one directory. It is never stored.
pub(crate) fn salt() -> u128 {
    let random = || u128::from(RandomState::new().hash_one(0));
    (random() << 64) | random()
}

/// The command that reads the logs.
pub(crate) fn diagnose_command(folder: &Path) -> String {
    format!("leasehold diagnose {}/*.log", shell_word(folder))
}
