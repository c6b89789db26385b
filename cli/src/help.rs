//! The help of the program, its man pages, and completions for shells.

use std::fmt::Write;
use std::path::PathBuf;

use clap::CommandFactory;

use crate::Cli;
use crate::exit::{self, ExitStatus, Failure, print_line, print_styled};
use crate::layout::shell_word;

/// Printed by `--version`.
pub(crate) const VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    " (commit ",
    env!("LEASEHOLD_COMMIT"),
    ", build ",
    env!("LEASEHOLD_BUILD"),
    ")"
);

/// The heading of the options that say what is printed and written.
pub(crate) const OUTPUT: &str = "Output";
/// The heading of the options that users do not need for their own lock. They come last.
pub(crate) const RESEARCH: &str = "For research and for work on Leasehold itself";

/// The commands by task, each task with an example.
const TASKS: [(&str, &[&str], &str); 6] = [
    ("Test your program", &["test", "fake"], "leasehold test -- ./my-program"),
    ("Find out why a lock fails", &["diagnose", "proxy"], "leasehold diagnose --example"),
    (
        "Check your lock",
        &["init", "check", "sim", "advise", "merge"],
        "leasehold init --library go-redsync && leasehold check lock.toml",
    ),
    (
        "Study a failure",
        &["replay", "shrink", "explore"],
        "leasehold shrink 1 --lifecycle detached --svg race.svg",
    ),
    (
        "Use and test real servers",
        &["doctor", "run", "status", "validate", "soak", "conform"],
        "leasehold run --node redis://localhost --key backup -- ./backup.sh",
    ),
    ("Set up your shell", &["completions", "man"], "source <(leasehold completions bash)"),
];

/// The command line, with the commands grouped by task in its help.
pub(crate) fn command() -> clap::Command {
    let command = Cli::command();
    let header = command.get_styles().get_header();
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    // Writing to a string cannot fail.
    for (task, names, example) in TASKS {
        let _ = writeln!(template, "\n{header}{task}:{header:#}");
        for found in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = found.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(template, "  {:12} {about}", found.get_name());
        }
        let _ = writeln!(template, "  $ {example}");
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(template).after_help(exit::EXIT_CODES)
}

/// Options of `leasehold completions`.
#[derive(clap::Args, Debug)]
pub(crate) struct CompletionsArgs {
    /// The shell
    shell: clap_complete::Shell,
}

/// Runs `leasehold completions`.
pub(crate) fn completions(args: &CompletionsArgs) -> ExitStatus {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command(), "leasehold", &mut script);
    print_styled(String::from_utf8_lossy(&script).trim_end());
    ExitStatus::Success
}

/// Options of `leasehold man`.
#[derive(clap::Args, Debug)]
pub(crate) struct ManArgs {
    /// The folder, such as ~/.local/share/man/man1
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

/// Runs `leasehold man`.
pub(crate) fn man(args: &ManArgs) -> Result<ExitStatus, Failure> {
    std::fs::create_dir_all(&args.folder)
        .and_then(|()| clap_mangen::generate_to(command(), &args.folder))
        .map_err(|error| Failure::Write { path: args.folder.clone(), error })?;
    print_line(format!(
        "Written. To read one: man {}",
        shell_word(&args.folder.join("leasehold.1"))
    ));
    Ok(ExitStatus::Success)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_lists_every_command_once() {
        let listed: Vec<&str> =
            TASKS.iter().flat_map(|(_, names, _)| names.iter().copied()).collect();
        for found in command().get_subcommands().filter(|it| !it.is_hide_set()) {
            assert_eq!(
                listed.iter().filter(|name| **name == found.get_name()).count(),
                1,
                "{found}"
            );
        }
    }

    #[cfg(servers)]
    #[test]
    fn the_examples_are_accepted() {
        for line in TASKS.iter().flat_map(|(_, _, example)| example.split("leasehold").skip(1)) {
            let words = line.trim_end_matches([')', '&', ' ']).split_whitespace();
            command().try_get_matches_from(["leasehold"].into_iter().chain(words)).unwrap();
        }
    }
}
