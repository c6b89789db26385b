//! The Go code of the tutorial, `tests/interop/go-redsync/tutorial`, on three servers.

use std::ffi::OsString;

use super::late_renewal::LATE_RENEWAL;
use super::programs::Program;
use super::replay::Replay;

/// Starts to play against one lease of `bug` or `fix`.
fn play(lifecycle: &str) -> Option<Replay> {
    let program = Program::build("tutorial", |paths| paths.go_program("go-redsync/tutorial"))?;
    let shell =
        ["bash", "-o", "pipefail", "-c", r#"echo --- >>log; "$@" | tee -a log"#, "tutorial"];
    let mut command = Vec::from(shell.map(OsString::from));
    // One renewal, which is well clear of the release unless the plan holds it.
    command.extend(program.with_arguments(&["-renew-every=400ms", "-work=700ms", lifecycle, "1"]));
    Some(LATE_RENEWAL.play_command(3, "tutorial:*", &command))
}

#[test]
#[ignore = "needs other programs"]
fn the_bug_logs_lock_already_taken() {
    let Some(replay) = play("bug") else { return };
    replay.found().assert_reason("it printed: extend: lock already taken, locked nodes: [");
}

#[test]
#[ignore = "needs other programs"]
fn the_fix_logs_nothing() {
    let Some(replay) = play("fix") else { return };
    assert_eq!(replay.clean().log, [r#"{"acquired": 1, "raced": 1}"#]);
}
