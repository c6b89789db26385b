//! Generates `docs/commands.md` from the definitions of the commands.

use std::fmt::Write;
use std::path::Path;

use super::topics::{ENVIRONMENT, EXIT_CODES, FILE_ERROR, INVALID_FILE, PASSWORD, TOPICS, Topic};
use super::{HELP_ALL, TASKS};
use crate::command;

const INTRODUCTION: &str = "\
<!-- Generated from cli/src/help. To update it, run `.ci/docs --update PROGRAM`. -->

# Commands and exit codes

This page lists every command of the program `leasehold`, with its options. `leasehold COMMAND --help-all`
prints the same in a terminal. `leasehold --version` prints the version, the commit and the
[build](ci.md#what-a-merge-accepts).
";

const CONVENTIONS: &str = "
## Forms of options

An option takes the same forms in every command that has it.

| value | forms |
|---|---|
| `TIME` | a number with a unit, such as `500ms`, `10s`, `2m` or `1h`; also `8S` and `PT8S` |
| `URL` | [the URL of a server](urls.md); for several, write `--node A B` or `--node A --node B` |
| `A..B` | the seeds from A to B - 1; a seed is a number that decides the random faults of a run |
| `FAILURE` | [the name of a failure](causes.md); for several, repeat the option or separate them by commas |
| `PATTERN` | keys, where `*` is any text and `?` one character; for several, repeat the option |

Put a password in the variable `REDISCLI_AUTH`, not in a URL: other users can see the arguments of a process.

## Output

In a terminal, text and tables fit its width, down to 60 columns. Commands and paths are not broken,
so that you can copy them. In a pipe or a file, the output is always the same: paragraphs and tables
are 100 columns wide, and there are no colours and no progress bars. For scripts, use `--json`.

A secret in an argument is shown as `***`, also in files and in the commands that Leasehold prints:
put it back before you run one. Secrets are recognised in URLs, in `user:password@host:port`, and
after the names of passwords, tokens, API keys, credentials and DSNs, such as `--password` and
`API_TOKEN=`, and in the short options of database clients, such as `mysql -pSECRET`. A URL with a password is refused where a file belongs. A variable such as `STRIPE_KEY`
is a secret if its value has 8 characters or more, unless it names data, as `QUEUE_KEY=…` and
`BILLING_KEY=billing:1` do.

`test` and `fake` also hide secrets in the output that they quote, and there the values of variables with such
names too, if they have at least 6 characters. They miss those that are encoded or have no such name.
`--work` sees the lines as they were printed. What your own command writes
directly to the terminal, as under `run`, is not filtered.

Control characters and characters that change the direction of writing are shown as escapes, such as
`\\u001b`. So is the start of any text that GitHub Actions would take for a workflow command.

## Output files

An option such as `--junit`, `--html`, `--svg` or `--save` replaces only an empty file or one of its
own kind. Any other file is refused before the work begins.

Within a directory, such as `counterexamples`, Leasehold chooses the names of traces, diagrams and
plans. It replaces such a file only if it has written it for the same description or command, and
nobody has edited it since. Otherwise `NAME.trace` stays, and it writes `NAME.2.trace`. The hidden
folder `.leasehold` there has the hashes for this. Git ignores it, so a fresh clone replaces nothing.
If you have not named the directory and it cannot be written, the verdict keeps its exit code.

A file is replaced in one step, and keeps its permissions. A symbolic link is followed. A pipe or a
device such as `/dev/stdout` is written to; a named pipe needs a reader within 5 seconds.
";

/// The words of a help text. An argument in single quotes, such as `'delay 50ms SET'`, is one word.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let mut previous = ' ';
    text.split(move |character| {
        if character == '\'' {
            // An apostrophe, as in "the server's", opens no quotation.
            is_quoted = !is_quoted && previous == ' ';
        }
        previous = character;
        character == ' ' && !is_quoted
    })
}

/// Help text as Markdown: options, quoted arguments, and words that Markdown would change, become code.
fn markdown(text: &str) -> String {
    let word = |word: &str| {
        let core = word.trim_start_matches('(').trim_end_matches([',', '.', ';', ':', ')', ']']);
        let is_argument = core.starts_with("--") || core.starts_with('\'');
        let is_code = is_argument || core.contains(['*', '<', '_', '|']) || core.contains("://");
        if is_code { word.replacen(core, &format!("`{core}`"), 1) } else { word.to_owned() }
    };
    let parts = text.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => words(part).map(word).collect::<Vec<_>>().join(" "),
        _ => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join("`")
}

fn table(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let mut text = format!("\n| {} |\n|{}\n", header.join(" | "), "---|".repeat(header.len()));
    for row in rows {
        let cells: Vec<String> = row.iter().map(|cell| cell.replace('|', "\\|")).collect();
        writeln!(text, "| {} |", cells.join(" | ")).unwrap();
    }
    text
}

fn option_row(option: &clap::Arg) -> Vec<String> {
    let short = option.get_short().map(|short| format!("`-{short}`, ")).unwrap_or_default();
    let mut help = option.get_help().unwrap().to_string();
    if option.get_action().takes_values() {
        let values = option.get_possible_values();
        let names: Vec<&str> = values.iter().map(|value| value.get_name()).collect();
        if !names.is_empty() && !option.is_hide_possible_values_set() {
            write!(help, ": {}", names.join(", ")).unwrap();
        }
        if let [default] = option.get_default_values() {
            write!(help, " [default: {}]", default.display()).unwrap();
        }
    }
    vec![format!("{short}`{option}`"), markdown(&help)]
}

fn section(command: &mut clap::Command, topic: &Topic) -> String {
    let about = markdown(&command.get_about().unwrap().to_string());
    let mut text = format!("\n### {}\n\n{about}.", topic.name);
    if let Some(page) = topic.page {
        write!(text, " [More in the manual]({page}).").unwrap();
    }
    writeln!(text, "\n\n```text\n{}\n```\n\n```sh", command.render_usage()).unwrap();
    for (purpose, example) in topic.examples {
        writeln!(text, "# {purpose}\n{example}").unwrap();
    }
    text += "```\n";
    let is_listed = |option: &&clap::Arg| {
        !option.is_hide_set() && !["help", HELP_ALL].contains(&option.get_id().as_str())
    };
    let options: Vec<&clap::Arg> = command.get_arguments().filter(is_listed).collect();
    let mut headings = vec![None];
    for heading in options.iter().map(|option| option.get_help_heading()) {
        if !headings.contains(&heading) {
            headings.push(heading);
        }
    }
    for heading in headings {
        let group = options.iter().filter(|option| option.get_help_heading() == heading);
        let mut group: Vec<_> = group.collect();
        group.sort_by_key(|option| (!option.is_positional(), option.get_display_order()));
        if !group.is_empty() {
            let rows = group.into_iter().map(|option| option_row(option));
            text += &table(&[heading.unwrap_or("Argument or option"), "Meaning"], rows);
        }
    }
    // The page says once where passwords belong.
    for note in topic.notes.iter().filter(|note| **note != PASSWORD) {
        match note.starts_with(' ') {
            true => writeln!(text, "\n```text\n{}```", textwrap::dedent(&format!("{note}\n"))),
            false => writeln!(text, "\n{}", markdown(note)),
        }
        .unwrap();
    }
    text
}

fn page() -> String {
    let mut program = command();
    program.build();
    let link = |name: &str| format!("[`{name}`](#{name})");
    let pair = |(name, meaning): &(&str, &str)| vec![(*name).to_owned(), markdown(meaning)];
    let topic = |name: &str| TOPICS.iter().find(|topic| topic.name == name).unwrap();
    let mut text = INTRODUCTION.to_owned();
    text += &table(
        &["Task", "Commands"],
        TASKS.iter().map(|(task, names)| {
            let links: Vec<String> = names.iter().map(|name| link(name)).collect();
            vec![(*task).to_owned(), links.join(", ")]
        }),
    );
    text += "\n## Exit codes\n\nAll commands but `run` and `status` share these codes.\n";
    text += &table(&["Code", "Meaning"], EXIT_CODES.iter().map(pair));
    text += "\nThis table adds what is particular to each command, and the codes of `run` and `status`.\n";
    let names = TASKS.iter().flat_map(|(_, names)| names.iter());
    let rows = names.flat_map(|name| {
        let codes = topic(name).exit_codes.iter();
        let particular = codes.filter(|code| ![INVALID_FILE, FILE_ERROR].contains(code));
        particular.enumerate().map(move |(index, code)| {
            [vec![if index == 0 { link(name) } else { String::new() }], pair(code)].concat()
        })
    });
    text += &table(&["Command", "Code", "Meaning"], rows);
    text += CONVENTIONS;
    text += "\n## Environment variables\n";
    text += &table(&["Variable", "Meaning"], ENVIRONMENT.iter().map(pair));
    for (task, names) in TASKS {
        writeln!(text, "\n## {task}").unwrap();
        for name in names {
            text += &section(program.find_subcommand_mut(name).unwrap(), topic(name));
        }
    }
    text
}

#[test]
fn a_quoted_argument_becomes_one_piece_of_code() {
    assert_eq!(
        markdown("A server's fault, such as 'reply_loss SET #3'; see --help"),
        "A server's fault, such as `'reply_loss SET #3'`; see `--help`"
    );
}

#[test]
fn the_generated_page_of_commands_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/commands.md");
    if std::env::var_os("LEASEHOLD_UPDATE_DOCS").is_some_and(|value| value == "1") {
        std::fs::write(&path, page()).unwrap();
    }
    assert!(
        std::fs::read_to_string(&path).unwrap() == page(),
        "docs/commands.md is outdated; run this test with LEASEHOLD_UPDATE_DOCS=1"
    );
}
