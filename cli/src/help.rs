//! The help of the program, its man pages, and completions for shells.

#[cfg(test)]
#[cfg(servers)]
mod reference;
#[cfg(test)]
#[cfg(servers)]
mod tests;
mod topics;

use std::fmt::Write;
use std::path::PathBuf;

use clap::CommandFactory;

use crate::Cli;
use crate::exit::{ExitStatus, Failure, print_line, print_unchanged};
use crate::layout::{fitted, shell_word, width};
use crate::output::write;
use topics::{EXIT_CODES, TOPICS, Topic};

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
/// The heading of the options that say how to reach the user's servers.
#[cfg(servers)]
pub(crate) const CONNECTION: &str = "Connection";
/// The heading of the options that users do not need for their own lock. They come last.
pub(crate) const RESEARCH: &str = "For research and for work on Leasehold itself";

/// The commands by task.
const TASKS: [(&str, &[&str]); 8] = [
    ("Test your program", &["test"]),
    ("Find out why a lock fails", &["diagnose", "explain", "proxy"]),
    ("Check the design of your lock", &["init", "check", "sim", "advise", "merge"]),
    ("Study a failure", &["replay", "shrink"]),
    ("Use and test your servers", &["doctor", "run", "status", "validate"]),
    ("Set up your shell", &["completions", "man"]),
    (RESEARCH, &["explore", "soak", "conform"]),
    ("If no Redis server can be installed", &["fake"]),
];

fn topic(name: &str) -> Option<&'static Topic> {
    TOPICS.iter().find(|topic| topic.name == name)
}

/// The command line, with the commands grouped by task in its help. [`shown`] wraps that help.
pub(crate) fn command() -> clap::Command {
    let command = Cli::command().term_width(width()).mut_subcommands(with_topic);
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    // Writing to a string cannot fail.
    for (task, names) in TASKS {
        let commands: Vec<_> =
            names.iter().filter_map(|name| command.find_subcommand(name)).collect();
        let Some(first) = commands.first().and_then(|first| topic(first.get_name())) else {
            continue;
        };
        let _ = writeln!(template, "\n{}", heading(task));
        for found in commands {
            let about = found.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(template, "  {:12} {about}", found.get_name());
        }
        let _ = writeln!(template, "  $ {}", first.examples[0].1);
    }
    let _ = write!(template, "\n{}\n{{options}}{{after-help}}", heading("Options"));
    let more = "`leasehold COMMAND --help` has examples and options. `run` and `status` have their \
                own exit codes.";
    command.help_template(template).after_help(format!("{}\n\n{more}", exit_codes(EXIT_CODES)))
}

/// The help or the version with which the parser has answered, as wide as the output may be.
pub(crate) fn shown(answer: &clap::Error) -> String {
    let text = answer.render().ansi().to_string();
    fitted(text.trim_end(), width())
}

/// Puts the examples before the options, and the notes and exit codes after them.
fn with_topic(command: clap::Command) -> clap::Command {
    let command = command.mut_subcommands(with_topic);
    let Some(topic) = topic(command.get_name()) else { return command };
    let mut examples = heading("Examples");
    for (purpose, example) in topic.examples {
        let _ = write!(examples, "\n  # {purpose}\n  {example}");
    }
    let mut notes: Vec<String> = topic.notes.iter().map(|note| (*note).to_owned()).collect();
    #[cfg(servers)]
    if command.get_arguments().any(|option| option.get_long() == Some("fault")) {
        notes.push(leasehold_rig::proxy::SYNTAX.to_owned());
    }
    if !topic.exit_codes.is_empty() {
        notes.push(exit_codes(topic.exit_codes));
    }
    let template = "{about}\n\n{usage-heading} {usage}\n\n{before-help}{all-args}{after-help}";
    command.help_template(template).before_help(examples).after_help(notes.join("\n\n"))
}

fn heading(text: &str) -> String {
    let style = *clap::builder::Styles::default().get_header();
    format!("{style}{text}:{style:#}")
}

fn exit_codes(codes: &[(&str, &str)]) -> String {
    let width = codes.iter().map(|(code, _)| code.len()).max().unwrap_or(0);
    let rows = codes.iter().map(|(code, meaning)| format!("\n  {code:>width$}  {meaning}"));
    heading("Exit codes") + &rows.collect::<String>()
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
    print_unchanged(String::from_utf8_lossy(&script).trim_end());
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
    // Man pages have no text before the options.
    let pages = command().mut_subcommands(|command| {
        let parts = command.get_before_help().into_iter().chain(command.get_after_help());
        let text = parts.map(ToString::to_string).collect::<Vec<_>>().join("\n\n");
        command.after_help(text)
    });
    let mut pages = pages.disable_help_subcommand(true);
    pages.build();
    write_pages(&pages, &args.folder)?;
    print_line(format!(
        "Written. To read one: man {}",
        shell_word(&args.folder.join("leasehold.1"))
    ));
    Ok(ExitStatus::Success)
}

/// Writes the man pages of a command and of its subcommands.
fn write_pages(command: &clap::Command, folder: &std::path::Path) -> Result<(), Failure> {
    let page = clap_mangen::Man::new(command.clone());
    let path = folder.join(page.get_filename());
    let mut text = Vec::new();
    page.render(&mut text).map_err(|error| Failure::Write { path: path.clone(), error })?;
    write(&path, &String::from_utf8_lossy(&text))?;
    let mut shown = command.get_subcommands().filter(|command| !command.is_hide_set());
    shown.try_for_each(|command| write_pages(command, folder))
}
