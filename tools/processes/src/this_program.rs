//! Starts this program again, for its hidden subcommands.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A command that starts this program, under `name` in the list of processes.
pub(crate) fn this_program(name: &str) -> io::Result<Command> {
    // Unlike its path, /proc/self/exe is this program even if the file has been replaced.
    let link = Path::new("/proc/self/exe");
    let path = if link.exists() {
        link.to_owned()
    } else {
        // In a chroot without /proc, Linux does not tell the path.
        std::env::current_exe()
            .or_else(|error| std::env::args_os().next().map(PathBuf::from).ok_or(error))?
    };
    let mut command = Command::new(path);
    command.arg0(name);
    Ok(command)
}
