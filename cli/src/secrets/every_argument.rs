//! Gives the program a URL with a password as every argument of every command.

use std::net::TcpListener;
use std::path::Path;

use leasehold_tests::command::{Ended, command};

/// No part of it may be shown. Some options split their value at these characters.
const PASSWORD: &str = "Swordfish,Tango..Kilo=Zulu";

/// The other arguments with which a command gets to work, and ends soon. NODE is a socket that does
/// not exist.
fn other_arguments(command: &str) -> &'static [&'static str] {
    match command {
        "test" => &["--junit junit.xml", "--html page.html", "--jobs 1", "-- true"],
        "fake" => &["--port 0", "--seeds 0..2", "--junit junit.xml", "-- false"],
        "diagnose" => &["--example", "--html page.html"],
        "proxy" => &["--to NODE", "--for 1ms", "--save logs"],
        "doctor" => &["--node NODE", "--for 1ms", "--connect-timeout 10ms"],
        "status" => &["--node NODE", "--key k", "--connect-timeout 10ms", "--json"],
        "run" => &["--node NODE", "--key k", "--connect-timeout 10ms", "--no-wait", "-- true"],
        "validate" => &["--node NODE", "--connect-timeout 10ms"],
        "soak" => &["--for 1s"],
        "init" => &["--library rslock"],
        "check" | "sim" | "merge" => &["--junit junit.xml", "missing.toml"],
        "replay" | "shrink" => &["missing.trace"],
        "advise" => &["missing.toml"],
        _ => &[],
    }
}

/// The command lines for `command` and those below it, with URL for the value to try.
fn lines(path: &str, command: &clap::Command) -> Vec<String> {
    let mut lines = vec![format!("{path} URL")];
    for option in command.get_arguments().filter(|option| option.get_action().takes_values()) {
        let flag = match option.get_long() {
            Some(long) => format!("--{long} "),
            None if option.is_last_set() => "-- ".to_owned(),
            None => String::new(),
        };
        let is_replaced = |other: &str| match flag.as_str() {
            "" => !other.starts_with('-') || other == "--example",
            flag => other.starts_with(flag) || flag == "--node " && other == "--example",
        };
        let others = other_arguments(command.get_name()).iter().copied();
        let others = others.filter(|other| !is_replaced(other)).collect::<Vec<_>>().join(" ");
        if option.is_last_set() {
            lines.push(format!("{path} {others} -- URL"));
            lines.push(format!("{path} {others} -- ls URL"));
        } else {
            lines.push(format!("{path} {flag}URL {others}"));
        }
    }
    // The others are parts of a command, which starts them with arguments of its own.
    let is_for_users = |below: &&clap::Command| {
        !matches!(below.get_name(), "worker" | "run-guardian" | "run-waker" | "test-run")
    };
    for below in command.get_subcommands().filter(is_for_users) {
        lines.extend(self::lines(&format!("{path} {}", below.get_name()), below));
    }
    lines
}

/// The names and the contents of all files below `folder`.
fn files(folder: &Path) -> String {
    let file = |path: &Path| {
        let content =
            if path.is_dir() { files(path) } else { std::fs::read_to_string(path).unwrap() };
        format!("{}\n{content}\n", path.display())
    };
    std::fs::read_dir(folder).unwrap().map(|entry| file(&entry.unwrap().path())).collect()
}

fn assert_hidden(line: &str, url: &str) {
    let folder = tempfile::tempdir().unwrap();
    let socket = format!("unix://{}/missing.sock", folder.path().display());
    let words = line.split_whitespace().map(|word| word.replace("URL", url));
    let words: Vec<String> = words.map(|word| word.replace("NODE", &socket)).collect();
    let mut program = command(folder.path(), &[]);
    program.args(&words).env("GITHUB_ACTIONS", "true").env("RUST_LOG", "trace");
    let Ended { code, stdout, stderr } = program.output().unwrap().into();
    assert_ne!(code, 101, "{words:?}: {stderr}");
    let all = format!("{stdout}{stderr}{}", files(folder.path())).to_lowercase();
    for part in PASSWORD.to_lowercase().split([',', '.', '=']).filter(|part| !part.is_empty()) {
        assert!(!all.contains(part), "{words:?} shows {part}:\n{all}");
    }
}

#[test]
#[ignore = "slow"]
fn no_argument_of_any_command_shows_a_password() {
    // This port closes every connection at once.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let in_login = format!("redis://ann:{PASSWORD}@{}", listener.local_addr().unwrap());
    std::thread::spawn(move || listener.incoming().for_each(drop));
    let in_query = format!("NODE?pass={PASSWORD}");
    let lines = lines("", &crate::command());
    assert!(lines.len() > 150, "{lines:?}");
    std::thread::scope(|scope| {
        for url in [&in_login, &in_query] {
            scope.spawn(|| lines.iter().for_each(|line| assert_hidden(line, url)));
        }
    });
}
