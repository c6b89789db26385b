//! `leasehold run` and the processes that its command starts, with and without a terminal.
#![cfg(target_os = "linux")]

use std::fs;
use std::io::Write;
use std::process::{Child, Command, Stdio};

use leasehold_tests::{Server, binary, eventually, signal};
use tempfile::TempDir;

use crate::run::{await_renewal, id_in, is_alive};

/// `sh worker NAME` writes its id to NAME, survives SIGTERM, and ends with the test.
const WORKER: &str = "trap 'echo >$1.term' TERM; trap '' HUP; echo $$ >$1
                      while [ -e worker ]; do sleep 0.05; done";

/// A shell in a session of its own, with a server. `$RUN` is the start of a command line.
struct Shell {
    server: Server,
    directory: TempDir,
    process: Child,
}

impl Shell {
    /// Runs `script`. `job` is stored in a file of that name.
    fn start(on_terminal: bool, script: &str, job: &str) -> Shell {
        let server = Server::start();
        let directory = tempfile::tempdir().unwrap();
        // The terminal stays open, so that its hangup ends nothing.
        let script = format!("{script}\necho $? >code; while [ -e worker ]; do sleep 0.05; done");
        for (name, text) in [("worker", WORKER), ("job", job), ("main", &script)] {
            fs::write(directory.path().join(name), text).unwrap();
        }
        std::os::unix::fs::symlink(binary(), directory.path().join("leasehold")).unwrap();
        let mut command = Command::new("env");
        command.arg("--default-signal").env("SHELL", "/bin/sh");
        if on_terminal {
            command.args(["script", "-qc", "exec bash main", "/dev/null"]);
        } else {
            command.args(["setsid", "bash", "main"]);
        }
        command
            .env("RUN", format!("./leasehold run --fresh-servers --key k --node {}", server.url()));
        command.current_dir(&directory).stdin(Stdio::piped()).stdout(Stdio::null());
        Shell { server, process: command.spawn().unwrap(), directory }
    }

    /// Waits for the lines of a file.
    fn read(&self, name: &str) -> String {
        id_in(&self.directory.path().join(name))
    }

    fn press(&mut self, keys: &str) {
        self.process.stdin.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
#[ignore = "slow"]
fn all_descendants_are_stopped_when_renewals_fail() {
    let job = "(sh worker orphan &); (env -i setsid sh worker daemon &); sh worker child; true";
    for on_terminal in [false, true] {
        let shell = Shell::start(on_terminal, "$RUN --ttl 4s -- sh job 2>errors", job);
        let workers = ["orphan", "daemon", "child"].map(|name| (name, shell.read(name)));
        shell.server.pause();
        assert_eq!(shell.read("code"), "75");
        for (name, id) in workers {
            assert!(!is_alive(&id), "{name}, on a terminal: {on_terminal}");
            shell.read(&format!("{name}.term"));
        }
    }
}

#[test]
fn processes_that_the_command_did_not_start_are_spared() {
    let script = "(sh worker other & exec $RUN --ttl 3s -- sh job 2>errors)";
    let shell = Shell::start(true, script, "(setsid sh worker daemon &); sh worker child");
    let workers = ["other", "daemon", "child"].map(|name| shell.read(name));
    shell.server.flush();
    assert_eq!(shell.read("code"), "75");
    assert_eq!(workers.map(|id| is_alive(&id)), [true, false, false]);
}

/// Leaves the worker `left` behind.
const LEAVES: &str = "echo ${LEASEHOLD_HELD%% *} >run; $1 sh worker left &
                      until [ -s left ]; do sleep 0.01; done; exit 7";

#[test]
fn the_lock_is_held_until_the_leftovers_have_ended() {
    // `timeout` leaves the process group, and `env -i` drops the variables.
    for (on_terminal, launcher) in [(false, "'env -i timeout 99'"), (true, "")] {
        let script = format!("$RUN --ttl 3s -- sh job {launcher} 2>errors");
        let shell = Shell::start(on_terminal, &script, LEAVES);
        let (worker, notice) = (shell.read("left"), shell.read("errors"));
        let parts = [&format!("{worker} (sh)"), "setsid", "--stop-leftovers", "--leave-leftovers"];
        assert!(parts.iter().all(|part| notice.contains(part)), "{notice}");
        await_renewal(&shell.server);
        signal(worker.parse().unwrap(), "KILL");
        assert_eq!(shell.read("code"), "7");
        assert_eq!(shell.server.get("k"), None);
    }
}

#[test]
fn each_way_out_releases_the_lock_without_waiting() {
    for (options, launcher, lives_on) in
        [("", "setsid", true), ("--leave-leftovers", "", true), ("--stop-leftovers", "", false)]
    {
        let script = format!("$RUN {options} --grace 50ms -- sh job {launcher}");
        let shell = Shell::start(false, &script, LEAVES);
        assert_eq!(shell.read("code"), "7");
        assert_eq!(shell.server.get("k"), None);
        assert_eq!(is_alive(&shell.read("left")), lives_on, "{script}");
    }
}

#[test]
fn leftovers_are_stopped_like_the_command() {
    for code in ["143", "75"] {
        let shell = Shell::start(false, "$RUN --ttl 3s --grace 50ms -- sh job 2>errors", LEAVES);
        shell.read("errors");
        if code == "75" {
            shell.server.flush();
        } else {
            signal(shell.read("run").parse().unwrap(), "TERM");
        }
        assert_eq!(shell.read("code"), code);
        assert!(!is_alive(&shell.read("left")));
    }
}

#[test]
#[ignore = "slow"]
fn a_leftover_that_keeps_changing_its_process_is_waited_for() {
    let job = "if [ $1 -lt 500 ]; then sh job $(($1 + 1)) & else echo >last; fi";
    let shell = Shell::start(false, "setsid -w $RUN -- sh job 0 2>errors; ls last", job);
    assert_eq!(shell.read("code"), "0");
}

#[test]
fn the_whole_job_ends_in_time_if_run_or_its_guardian_is_killed() {
    let job = "echo ${LEASEHOLD_HELD%% *} >run; echo $PPID >guardian
               (env -i sh worker orphan &); (env -i setsid sh worker daemon &); sh worker child; true";
    let kills = ["kill -9 $(cat run)", "kill -9 -- -$(cat run)", "kill -9 $(cat guardian)"];
    for (on_terminal, kill) in [false, true].into_iter().flat_map(|it| kills.map(|kill| (it, kill)))
    {
        let shell = Shell::start(on_terminal, "set -m; $RUN --ttl 30s --grace 50ms -- sh job", job);
        let workers = ["orphan", "daemon", "child"].map(|name| shell.read(name));
        let killed = Command::new("bash").args(["-c", kill]).current_dir(&shell.directory).status();
        assert!(killed.unwrap().success());
        // The key is read first, so a worker that still lives has outlived it.
        assert!(eventually(|| {
            let is_locked = shell.server.get("k").is_some();
            let works = workers.iter().any(|id| is_alive(id));
            assert!(is_locked || !works, "{kill}, on a terminal: {on_terminal}");
            !works
        }));
    }
}

#[test]
#[ignore = "slow"]
fn the_job_of_a_paused_run_ends_before_the_lease() {
    let job = "echo ${LEASEHOLD_HELD%% *} >run; sh worker child; true";
    let shell = Shell::start(false, "$RUN --ttl 4s -- sh job 2>errors", job);
    let (worker, run) = (shell.read("child"), shell.read("run").parse().unwrap());
    await_renewal(&shell.server);
    signal(run, "STOP");
    assert!(eventually(|| shell.server.get("k").is_none()));
    assert!(!is_alive(&worker));
    signal(run, "CONT");
    assert_eq!(shell.read("code"), "75");
}

/// Each process of the job holds the write end of a pipe, which the next holder finds closed.
#[test]
#[ignore = "slow"]
fn nothing_of_a_large_or_forking_job_works_beside_the_next_holder() {
    let many = "for _ in $(seq 1000); do sleep 99 & done";
    let forking =
        "for _ in 1 2; do (while [ -e worker ]; do (setsid sleep 9 &); done) & done; sleep 1";
    let changing = "echo '[ -e worker ] && sh next &' >next; sh next; setsid sh next; sleep 1";
    for on_terminal in [false, true] {
        for processes in [many, forking, changing] {
            let job =
                format!("exec 3>pipe; {processes}; kill -9 ${{LEASEHOLD_HELD%% *}}; sleep 99");
            let script = "mkfifo pipe; (cat pipe; echo >closed) &
                          $RUN --ttl 3s -- sh job; $RUN -- test -e closed 2>errors";
            assert_eq!(Shell::start(on_terminal, script, &job).read("code"), "0", "{processes}");
        }
    }
}

#[test]
fn an_interrupted_command_leaves_nothing_behind_at_the_release() {
    for by_terminal in [false, true] {
        let script = "trap : INT; true | $RUN --grace 300ms -- sh job 2>errors";
        let job = "trap 'exit 3' INT; echo ${LEASEHOLD_HELD%% *} >run; sh worker left & wait";
        let mut shell = Shell::start(true, script, job);
        let worker = shell.read("left");
        if by_terminal {
            shell.press("\x03");
        } else {
            signal(shell.read("run").parse().unwrap(), "INT");
        }
        assert!(eventually(|| shell.server.get("k").is_none()));
        assert!(!is_alive(&worker));
        assert_eq!(shell.read("code"), "3");
    }
}

#[test]
fn a_command_with_piped_input_can_prompt() {
    let mut shell =
        Shell::start(true, "true | $RUN -- sh job", "read a </dev/tty; echo $a >answer");
    shell.press("yes\n");
    assert_eq!(shell.read("answer"), "yes");
}

#[test]
fn a_suspended_job_can_be_continued() {
    let script = "set -m; true | $RUN --ttl 30s -- sh job; echo >suspended; fg";
    let mut shell = Shell::start(true, script, "echo >started; read a </dev/tty; exit $a");
    shell.read("started");
    shell.press("\x1a");
    shell.read("suspended");
    shell.press("7\n");
    assert_eq!(shell.read("code"), "7");
}

#[test]
#[ignore = "slow"]
fn a_job_that_stays_suspended_is_stopped() {
    let script = "set -m; true | $RUN --ttl 4s -- sh job 2>errors";
    let mut shell =
        Shell::start(true, script, "exec 2>&-; setsid sh worker daemon & sh worker child");
    let workers = ["daemon", "child"].map(|name| shell.read(name));
    shell.press("\x1a");
    assert!(shell.read("errors").contains("while the job was suspended"));
    assert_eq!(workers.map(|id| is_alive(&id)), [false, false]);
}

#[test]
fn a_log_from_the_background_does_not_suspend_the_job() {
    let script = "stty tostop; set -m; RUST_LOG=debug $RUN -- sh job & wait $!";
    assert_eq!(Shell::start(true, script, "exit 7").read("code"), "7");
}

#[test]
fn a_log_file_that_is_too_large_does_not_end_the_job() {
    // The limit would leave an empty recording among those that CI replays.
    let script =
        "(ulimit -f 0; unset LEASEHOLD_RECORD; RUST_LOG=debug exec $RUN -- sh job 2>errors)";
    assert_eq!(Shell::start(false, script, "exit 7").read("code"), "7");
}

#[test]
fn a_daemon_may_take_the_lock_that_it_was_started_under() {
    let job = "setsid sh -c 'while [ -e worker -a ! -e code ]; do sleep 0.05; done; $RUN -- true; echo $? >inner' &";
    assert_eq!(Shell::start(false, "$RUN -- sh job 2>errors", job).read("inner"), "0");
}
