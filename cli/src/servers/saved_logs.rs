//! The directory of `--save`, for `proxy` and `diagnose`: one log per server.

use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};

use crate::exit::Failure;
use crate::layout::shell_word;
use crate::output::check_folder;

/// Another file in the folder would count as a server in `diagnose DIR/*`.
pub(crate) fn check(folder: &Path) -> Result<(), Failure> {
    if folder.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(Failure::Argument(format!(
            "--save {}: it is not empty; name a new directory",
            folder.display()
        )));
    }
    check_folder(folder)
}

/// The log of one of `nodes` servers.
pub(crate) fn path(folder: &Path, node: usize, nodes: usize) -> PathBuf {
    // So that a shell lists the files in the order of the nodes.
    let digits = if nodes > 10 { 2 } else { 1 };
    folder.join(format!("node{node:0digits$}.log"))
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
