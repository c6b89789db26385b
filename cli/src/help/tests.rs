//! Rules for the help and the options of all commands.

use std::collections::BTreeMap;

use super::*;
use crate::command;

fn commands() -> Vec<clap::Command> {
    let mut program = command();
    program.build();
    let is_listed = |found: &&clap::Command| !found.is_hide_set() && found.get_name() != "help";
    program.get_subcommands().filter(is_listed).cloned().collect()
}

/// Whether the values are accepted; other options may be missing.
fn accepts(name: &str, words: &[&str]) -> bool {
    let parsed = command().try_get_matches_from(["leasehold", name].iter().chain(words));
    parsed.err().is_none_or(|error| error.kind() == ErrorKind::MissingRequiredArgument)
}

#[test]
fn every_command_is_listed_once_and_has_examples_that_parse() {
    for found in commands() {
        let name = found.get_name();
        let tasks = TASKS.iter().flat_map(|(_, names)| names.iter());
        assert_eq!(tasks.filter(|listed| **listed == name).count(), 1, "{name}");
        let examples = topic(name).unwrap_or_else(|| panic!("{name} has no topic")).examples;
        assert!(!examples.is_empty(), "{name}");
        for (_, example) in examples {
            let words = shlex::split(example.trim_start_matches("source <(").trim_end_matches(')'));
            let parsed = command().try_get_matches_from(words.unwrap());
            let parsed = parsed.unwrap_or_else(|error| panic!("{example}: {error}"));
            assert_eq!(parsed.subcommand_name(), Some(name));
        }
    }
}

#[test]
fn the_options_for_research_come_last() {
    for found in commands() {
        let options = found.get_arguments().filter(|option| !option.is_hide_set());
        let headings: Vec<&str> = options.filter_map(clap::Arg::get_help_heading).collect();
        let (before, after) = headings.split_at(
            headings.iter().position(|heading| *heading == RESEARCH).unwrap_or(headings.len()),
        );
        let is_earlier = |heading: &&str| *heading == RESEARCH || before.contains(heading);
        assert!(after.iter().all(is_earlier), "{found}: {headings:?}");
    }
}

#[test]
fn all_help_fits_60_columns_except_for_examples() {
    for mut found in commands().into_iter().chain([command()]) {
        found = found.term_width(60);
        for line in fitted(&found.render_help().to_string(), 60).lines() {
            let is_example = line.trim_start_matches([' ', '$']).starts_with("leasehold ");
            assert!(line.chars().count() <= 60 || is_example, "{found}: {line}");
        }
    }
}

#[test]
fn an_option_takes_the_same_forms_in_every_command() {
    // These have another meaning: one lock instead of a pattern, one file instead of a directory,
    // and the time of the model.
    let own_meanings = ["--key <KEY>", "--save <FILE>", "--ttl <TICKS>"];
    let mut forms = BTreeMap::new();
    for found in commands() {
        let name = found.get_name();
        for option in found.get_arguments().filter(|option| !option.is_hide_set()) {
            let Some(flag) = option.get_long().map(|long| format!("--{long}")) else { continue };
            let value_name = option.get_value_names().map(|names| names[0].as_str());
            let samples: &[&[&str]] = match value_name.unwrap_or_default() {
                "TIME" => &[&["500ms"], &["8S"], &["PT8S"], &["1m 30s"]],
                "URL" => &[&["redis://a", "redis://b"], &["redis://a", &flag, "redis://b"]],
                "A..B" => &[&["0..20"]],
                "PATTERN" => &[&["a*", &flag, "b?"]],
                "PROGRAM" => &[&["valkey"], &["valkey-server"]],
                "FAILURE" => &[&["evicted,renewal_after_own_release", &flag, "Long-Hold"]],
                _ => &[],
            };
            for values in samples {
                let words = [&[flag.as_str()], *values].concat();
                assert!(accepts(name, &words), "{name} refuses {words:?}");
            }
            if !own_meanings.contains(&option.to_string().as_str()) {
                let action = format!("{:?}", option.get_action());
                let form = (option.get_short(), value_name.map(str::to_owned), action);
                let (first, its_form) =
                    forms.entry(flag).or_insert((name.to_owned(), form.clone()));
                assert_eq!(*its_form, form, "{option} in {first} and in {name}");
            }
        }
        // These pass their output on, serve a browser, or print for another program.
        let has_no_json = ["run", "explore", "completions", "man"].contains(&name);
        assert_eq!(accepts(name, &["--json"]), !has_no_json, "{name}");
    }
}
