//! The help of the program, and its answer to an invalid command line.

#[cfg(test)]
#[cfg(servers)]
mod reference;
#[cfg(test)]
#[cfg(servers)]
mod tests;
mod topics;

use std::ffi::OsString;
use std::fmt::Write;
use std::process::ExitCode;

use clap::error::ErrorKind;

use crate::exit::{ExitStatus, code, print_error, print_styled, print_to_stderr};
use crate::layout::{fitted, printable, printable_lines, width};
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
/// The heading of the options that test Leasehold's own lock.
pub(crate) const LIBRARY: &str = "Leasehold's library";
/// The heading of the options that users do not need for their own lock. They come last.
pub(crate) const RESEARCH: &str = "For research and for work on Leasehold itself";

/// The option for the help that leaves nothing out.
pub(crate) const HELP_ALL: &str = "help-all";

/// The commands by task, in the order of the README. `--help` describes the first [`MAIN_TASKS`], and names the
/// commands of the next.
const TASKS: [(&str, &[&str]); 8] = [
    ("Check a design", &["init", "check", "sim"]),
    ("Replay and validate", &["replay", "validate"]),
    ("Test a program", &["test", "diagnose", "explain"]),
    ("On your servers", &["doctor", "run", "status"]),
    ("Tune, split and shorten a check", &["advise", "merge", "shrink"]),
    ("Inject faults yourself", &["proxy", "fake"]),
    ("Set up your shell", &["completions", "man"]),
    (RESEARCH, &["explore", "soak", "conform"]),
];
const MAIN_TASKS: usize = 3;

const INTRODUCTION: &str = "{about}\n\n{usage-heading} {usage}\n";

fn topic(name: &str) -> Option<&'static Topic> {
    TOPICS.iter().find(|topic| topic.name == name)
}

/// The command line, with all commands grouped by task in its help. [`shown`] wraps that help.
pub(crate) fn added_to(program: clap::Command) -> clap::Command {
    let command = program.term_width(width()).arg(help_all()).mut_subcommands(with_topic);
    let mut template = INTRODUCTION.to_owned();
    // Writing to a string cannot fail.
    for (task, names) in TASKS {
        let first = names.iter().find(|name| command.find_subcommand(name).is_some());
        let Some(first) = first.and_then(|first| topic(first)) else { continue };
        let list = described(&command, names);
        let _ = writeln!(template, "\n{}\n{list}  $ {}", heading(task), first.examples[0].1);
    }
    let _ = write!(template, "\n{}\n{{options}}{{after-help}}", heading("Options"));
    let more = "`leasehold COMMAND --help` has examples and options. `run` and `status` have their \
                own exit codes.";
    command.help_template(template).after_help(format!("{}\n\n{more}", exit_codes(EXIT_CODES)))
}

/// The same for `--help`: the main commands on one screen, and no options for research.
fn brief(program: clap::Command) -> clap::Command {
    let mut template = format!("{INTRODUCTION}\n");
    for (task, names) in &TASKS[..MAIN_TASKS] {
        let _ = write!(template, "{}\n{}", heading(task), described(&program, names));
    }
    let (task, names) = TASKS[MAIN_TASKS];
    if names.iter().all(|name| program.find_subcommand(name).is_some()) {
        let _ = writeln!(template, "{} {}", heading(task), names.join(", "));
    }
    template += "\n`leasehold COMMAND --help` has examples and options.\n\
                 `leasehold --help-all` lists all commands and the exit codes.";
    program.help_template(template).mut_subcommands(|command| {
        command.mut_args(|option| {
            let is_hidden = option.is_hide_set() || is_for_research(&option);
            option.hide(is_hidden)
        })
    })
}

/// A line for each of these commands that this build has.
fn described(program: &clap::Command, names: &[&str]) -> String {
    let width = names.iter().map(|name| name.len()).fold("diagnose".len(), usize::max);
    let lines = names.iter().filter_map(|name| {
        Some(format!("  {name:width$}  {}\n", program.find_subcommand(name)?.get_about()?))
    });
    lines.collect()
}

fn help_all() -> clap::Arg {
    let help = "Print help, with everything that --help leaves out";
    clap::Arg::new(HELP_ALL).long(HELP_ALL).action(clap::ArgAction::Help).help(help)
}

fn is_for_research(option: &clap::Arg) -> bool {
    option.get_help_heading() == Some(RESEARCH)
}

/// Prints the help, the version or the error with which the parser has answered the command line,
/// and returns the exit code.
pub(crate) fn usage(
    program: clap::Command,
    answer: &clap::Error,
    arguments: &[OsString],
) -> ExitCode {
    let wants_all = arguments.iter().any(|argument| *argument == *format!("--{HELP_ALL}"));
    let program = if wants_all { program } else { brief(program) };
    if !answer.use_stderr() {
        let again = program.try_get_matches_from(arguments).err();
        print_styled(&shown(again.as_ref().unwrap_or(answer)));
        return code(Ok(ExitStatus::Success));
    }
    // The parser quotes arguments and parts of them between its own escape sequences, so it needs
    // arguments without control characters and passwords.
    let arguments = arguments.iter().map(|argument| printable(&argument.to_string_lossy()));
    match program.try_get_matches_from(arguments) {
        Err(error) if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            print_to_stderr(&shown(&error));
        }
        Err(error) if error.use_stderr() => {
            print_to_stderr(error.render().ansi().to_string().trim_end());
        }
        Ok(_) | Err(_) => print_error(&printable_lines(answer.to_string().trim_end())),
    }
    ExitCode::from(2)
}

/// The help or the version with which the parser has answered, as wide as the output may be.
fn shown(answer: &clap::Error) -> String {
    let text = answer.render().ansi().to_string();
    fitted(text.trim_end(), width())
}

/// Puts the examples before the options, and the notes and exit codes after them.
fn with_topic(command: clap::Command) -> clap::Command {
    let command = command.mut_subcommands(with_topic);
    let Some(topic) = topic(command.get_name()) else { return command };
    let leaves_out = command.get_arguments().any(is_for_research);
    // A command may end with options under a heading, which would also be this one's.
    let command = command.arg(help_all().hide(!leaves_out).help_heading(None));
    let mut examples = heading("Examples");
    for (purpose, example) in topic.examples {
        let _ = write!(examples, "\n  # {purpose}\n  {example}");
    }
    let mut notes: Vec<String> = topic.notes.iter().map(|note| (*note).to_owned()).collect();
    #[cfg(servers)]
    if command.get_arguments().any(|option| option.get_long() == Some("fault")) {
        notes.push(leasehold_test_servers::proxy::SYNTAX.to_owned());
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
