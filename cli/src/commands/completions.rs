//! `leasehold completions`: prints the script that completes commands and options in a shell.

use crate::exit::{ExitStatus, print_unchanged};

/// Options of `leasehold completions`.
#[derive(clap::Args, Debug)]
pub(crate) struct CompletionsArgs {
    /// The shell
    shell: clap_complete::Shell,
}

/// Runs `leasehold completions`.
pub(crate) fn run(args: &CompletionsArgs, mut program: clap::Command) -> ExitStatus {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut program, "leasehold", &mut script);
    print_unchanged(String::from_utf8_lossy(&script).trim_end());
    ExitStatus::Success
}
