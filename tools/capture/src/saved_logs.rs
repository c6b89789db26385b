//! The files in the folder of `--save`: one log per server. `leasehold proxy` writes the same files.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The log of one of `nodes` servers.
pub fn path(folder: &Path, node: usize, nodes: usize) -> PathBuf {
    // So that a shell lists the files in the order of the nodes.
    let digits = if nodes > 10 { 2 } else { 1 };
    folder.join(format!("node{node:0digits$}.log"))
}

/// For the hashes in all logs of one directory. It is never stored.
pub fn salt() -> u128 {
    let random = || u128::from(RandomState::new().hash_one(0));
    (random() << 64) | random()
}

/// Creates a file that only the user can read, and its folder. Nothing may have its name yet.
pub fn create_private(path: &Path) -> io::Result<File> {
    path.parent().map(fs::create_dir_all).transpose()?;
    File::options().write(true).create_new(true).mode(0o600).open(path)
}
