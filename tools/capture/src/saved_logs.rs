//! The files in the folder of `--save`: one log per server. `leasehold proxy` writes the same files.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use leasehold_history::ReadableKeys;
use tempfile::NamedTempFile;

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

/// Replaces a finished log with one that has the names of these keys. After an error, it stays as it was.
pub fn reveal(path: &Path, keys: &ReadableKeys) -> io::Result<()> {
    if keys.is_empty() {
        return Ok(());
    }
    // Only the user can read a temporary file, too.
    let mut new = BufWriter::new(NamedTempFile::new_in(path.parent().unwrap_or(Path::new(".")))?);
    for line in BufReader::new(File::open(path)?).lines() {
        writeln!(new, "{}", keys.revealed(&line?))?;
    }
    new.into_inner()?.persist(path)?;
    Ok(())
}
