//! Output in a narrow terminal, in a pipe, and under GitHub Actions.

use std::fs::File;
use std::io::Read;
use std::process::Command;

use leasehold_tests::command::{Ended, command};
use rustix::pty::{self, OpenptFlags};
use rustix::termios::{Winsize, tcsetwinsize};

use crate::files::Files;

/// The standard output of the program in a terminal of this width.
fn in_terminal(files: &Files, columns: u16, line: &str) -> String {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let screen = pty::openpt(flags).unwrap();
    pty::unlockpt(&screen).unwrap();
    tcsetwinsize(&screen, Winsize { ws_row: 24, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 })
        .unwrap();
    let mut program = command(files.path(), &line.split(' ').collect::<Vec<_>>());
    program.env("NO_COLOR", "1").stdout(pty::ioctl_tiocgptpeer(&screen, flags).unwrap());
    let child = program.spawn().unwrap();
    drop(program);
    let mut bytes = Vec::new();
    // The end of a terminal's output is an error.
    let _ = File::from(screen).read_to_end(&mut bytes);
    child.wait_with_output().unwrap();
    String::from_utf8(bytes).unwrap().replace("\r\n", "\n")
}

/// The rows that a text takes in 80 columns.
fn rows(shown: &str) -> usize {
    shown.lines().map(|row| row.chars().count().div_ceil(80).max(1)).sum()
}

#[test]
#[ignore = "slow"]
fn output_fits_a_terminal_and_loses_no_word() {
    let files = Files::new();
    for line in [
        "diagnose --example",
        "check --settings settings.json",
        "sim --seeds 0..2",
        "replay ticks.trace --verbose",
        "shrink ticks.trace",
        "check --help",
    ] {
        let shown = in_terminal(&files, 60, line);
        for row in shown.lines().filter(|row| !row.contains("leasehold ")) {
            assert!(row.chars().count() <= 60, "{line}: {row}");
        }
        let piped = files.run(line).stdout;
        for word in piped.split(|letter: char| !letter.is_ascii_alphabetic()) {
            assert!(shown.contains(word), "{line}: no {word} in\n{shown}");
        }
    }
    let json = "replay ticks.trace --json";
    assert_eq!(in_terminal(&files, 60, json), files.run(json).stdout);
}

#[test]
#[ignore = "slow"]
fn the_failing_lock_of_the_readme_takes_at_most_36_rows() {
    let files = Files::new();
    assert_eq!(files.run("init --library go-redsync mine.toml").code, 0);
    for line in ["check mine.toml", "sim mine.toml"] {
        let shown = in_terminal(&files, 80, line);
        let rows = rows(&shown);
        assert!(rows <= 36 && shown.matches('→').count() == 3, "{rows} rows:\n{shown}");
    }
}

/// Asserts that the output has 24 rows at most if it ends with a pass, and else 36.
#[track_caller]
fn assert_fits_a_screen(line: &str, passes: bool) {
    let shown = in_terminal(&Files::new(), 80, line);
    let verdict = shown.lines().rfind(|row| row.starts_with("ok: ") || row.starts_with("error: "));
    assert_eq!(verdict.map(|row| row.starts_with("ok: ")), Some(passes), "{line}:\n{shown}");
    assert!(rows(&shown) <= if passes { 24 } else { 36 }, "{line}:\n{shown}");
    assert!(!shown.contains("c0/1") && !shown.contains("{\""), "{line}:\n{shown}");
}

#[test]
#[ignore = "slow"]
fn the_jobs_for_our_own_library_fit_a_screen() {
    assert_fits_a_screen("check --scope pause", true);
    assert_fits_a_screen("check --scope pause --mutant extend-after-expiry", false);
    for lifecycle in ["detached", "sleep", "double_check"] {
        assert_fits_a_screen(&format!("sim --lifecycle {lifecycle} --seeds 0..200"), false);
    }
}

#[cfg(all(feature = "servers", target_os = "linux"))]
#[test]
#[ignore = "slow"]
fn the_complete_client_and_real_servers_fit_a_screen() {
    assert_fits_a_screen("validate --server redis", true);
    for seed in leasehold_test_size::seeds(20, 2_000) {
        assert_fits_a_screen(&format!("replay --client {seed}"), true);
    }
    assert_fits_a_screen("sim --client --mutant foreign-is-granted --seeds 0..3", false);
}

#[test]
fn piped_output_does_not_depend_on_the_variable_columns() {
    let files = Files::new();
    for arguments in [["diagnose", "--example"], ["check", "--help"]] {
        let printed = |columns| {
            let output = command(files.path(), &arguments).env("COLUMNS", columns).output();
            Ended::from(output.unwrap()).stdout
        };
        assert_eq!(printed("60"), printed("200"));
        let widest = printed("60").lines().map(|row| row.chars().count()).max().unwrap();
        assert!(widest > 90, "{arguments:?}");
    }
}

#[test]
#[ignore = "slow"]
fn the_log_of_run_has_no_colours_in_a_pipe() {
    let files = Files::new();
    let node = format!("unix://{}/missing.sock", files.path().display());
    let arguments =
        ["run", "--fresh-servers", "--node", &node, "--key", "k", "--no-wait", "--", "true"];
    let mut program = command(files.path(), &arguments);
    program.env("RUST_LOG", "trace").env_remove("NO_COLOR").env_remove("CLICOLOR_FORCE");
    let log = Ended::from(program.output().unwrap()).stderr;
    assert!(log.lines().count() > 1 && !log.contains('\u{1b}'), "{log:?}");
}

#[test]
fn no_text_of_the_user_becomes_a_workflow_command() {
    let files = Files::new();
    let script = "echo ::error::a; echo '  ::stop-commands::b'; echo 'c ##[error]d'; exit 1";
    let arguments = ["fake", "--seeds", "0..2", "--", "sh", "-c", script];
    let output = command(files.path(), &arguments).env("GITHUB_ACTIONS", "true").output();
    let Ended { stdout, stderr, .. } = output.unwrap().into();
    let text = stdout + &stderr;
    let (own, others): (Vec<_>, Vec<_>) =
        text.lines().partition(|row| row.starts_with("::error title="));
    assert!(!own.is_empty() && text.contains("stop-commands::b\n"), "{text}");
    assert!(
        others.iter().all(|row| !row.trim().starts_with("::") && !row.contains("##[")),
        "{text}"
    );
}

#[test]
fn a_printed_command_works_for_any_file_name() {
    let files = Files::new();
    let odd = "a b'\u{1b}1\n\u{200f}\u{61c}\u{2028}\u{2062}##[c]";
    let output = command(files.path(), &["shrink", "ticks.trace", "--save", odd]).output();
    let text = Ended::from(output.unwrap()).stdout;
    assert!(!text.contains(['\u{1b}', '\u{200f}', '\u{61c}', '\u{2028}']), "{text}");
    let (_, word) = text.lines().find_map(|row| row.split_once("leasehold replay ")).unwrap();
    let mut bash = Command::new("bash");
    bash.args(["-c", &format!("test -f {word}")]).env("LC_ALL", "C").current_dir(files.path());
    assert!(bash.status().unwrap().success(), "{word}");
}
