//! The directory of `--save`, for `proxy` and `diagnose`: one log per server.

use std::path::Path;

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

/// The command that reads the logs.
pub(crate) fn diagnose_command(folder: &Path) -> String {
    format!("leasehold diagnose {}/*.log", shell_word(folder))
}
