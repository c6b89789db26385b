//! `leasehold run` on real Redis servers.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use leasehold_tests::{Program, Server, binary, eventually, now, servers, signal, stored};

pub(crate) fn run(servers: &[Server], options: &[&str], command: &[&str]) -> Command {
    let mut run = Command::new(binary());
    run.arg("run").args(["--key", "k", "--fresh-servers"]);
    for server in servers {
        run.args(["--node", &server.url()]);
    }
    run.args(options).arg("--").args(command);
    run.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    run
}

pub(crate) fn finish(mut command: Command) -> (i32, String) {
    let Output { status, stderr, .. } = command.output().unwrap();
    (status.code().unwrap(), String::from_utf8(stderr).unwrap())
}

/// Asserts that `text` is one line. Every failure of `run` prints exactly one.
pub(crate) fn one_line(text: &str) -> &str {
    assert_eq!(text.trim_end().lines().count(), 1, "{text}");
    text
}

/// Starts `run` and waits until it holds the lock.
fn hold(servers: &[Server], options: &[&str], command: &[&str]) -> Child {
    let child = run(servers, options, command).spawn().unwrap();
    assert!(eventually(|| stored(servers, "k") * 2 > servers.len()));
    child
}

pub(crate) fn end(mut child: Child) -> (i32, String) {
    let status = child.wait().unwrap();
    let mut stderr = String::new();
    child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
    (status.code().unwrap(), stderr)
}

/// Waits until the holder of `k` renews it on this server.
pub(crate) fn await_renewal(server: &Server) {
    assert!(server.query::<bool>(&["PEXPIRE", "k", "7200000"]), "the key is gone");
    assert!(eventually(|| (0..3_600_000).contains(&server.query::<i64>(&["PTTL", "k"]))));
}

/// A command that runs until the test ends it.
pub(crate) struct Job(tempfile::NamedTempFile);

impl Job {
    pub(crate) fn new() -> Job {
        Job(tempfile::NamedTempFile::new().unwrap())
    }

    pub(crate) fn command(&self) -> [&str; 4] {
        let script = "echo $$ > $0; while [ -e $0 ]; do sleep 0.02; done; exit 7";
        ["sh", "-c", script, self.0.path().to_str().unwrap()]
    }

    /// Waits until it runs, and returns its process id.
    pub(crate) fn started(&self) -> String {
        id_in(self.0.path())
    }

    /// Lets it exit with 7.
    pub(crate) fn finish(self) {
        self.0.close().unwrap();
    }
}

#[test]
fn run_holds_the_lock_and_returns_the_exit_code_of_the_command() {
    let servers = servers(3);
    for code in [0, 7] {
        let script = format!("sleep 0.3; exit {code}");
        let (got, stderr) = end(hold(&servers, &["--ttl", "20s"], &["sh", "-c", &script]));
        assert_eq!((got, stderr.as_str()), (code, ""));
        assert_eq!(stored(&servers, "k"), 0);
    }
    let (code, _) = finish(run(&servers, &[], &["sh", "-c", "kill -9 $$"]));
    assert_eq!(code, 137);
}

#[test]
fn run_waits_for_servers_that_have_just_started_and_reports_that() {
    // With frozen clocks, the servers report no uptime however late `run` starts.
    let servers = [(); 3].map(|()| Server::start_with_clock(Program::Redis, &[]));
    let mut guarded = Command::new(binary());
    guarded.arg("run").args(["--key", "k", "--ttl", "1s", "--max-ttl", "3s"]);
    for server in &servers {
        guarded.args(["--node", &server.url()]);
    }
    guarded.args(["--", "true"]).stdin(Stdio::null());
    let (code, stderr) = finish(guarded);
    assert_eq!(code, 0);
    // A client starts with a majority, so on a busy machine it may not know the third node yet.
    let says = |count| stderr.contains(&format!("waiting: {count} of 3 nodes may have restarted "));
    assert!(says(3) || says(2), "{stderr}");
    assert!(one_line(&stderr).contains("use --fresh-servers"), "{stderr}");
}

#[test]
fn a_missing_permission_is_only_logged_for_the_first_connection() {
    let servers = [Server::start()];
    servers[0].query::<()>(&["ACL", "SETUSER", "default", "-info"]);
    let child = run(&servers, &[], &["sleep", "1"]).env("RUST_LOG", "warn").spawn().unwrap();
    assert!(eventually(|| stored(&servers, "k") == 1));
    servers[0].query::<()>(&["CLIENT", "KILL", "TYPE", "normal"]);
    let (code, stderr) = end(child);
    assert_eq!(code, 0, "{stderr}");
    assert!(stderr.contains("connection to node failed"), "{stderr}");
    assert_eq!(
        stderr.matches("the user lacks +info: the restart guard counts").count(),
        1,
        "{stderr}"
    );
}

/// Other users can see the arguments of a process, but not its environment.
#[test]
fn the_password_comes_from_a_variable_and_is_never_printed() {
    let servers = [Server::start()];
    let without_auth = [Server::start_with(&["--rename-command", "AUTH", "LOGIN"])];
    let run_with = |servers: &[Server], password: &str| {
        let mut run = run(servers, &[], &["true"]);
        run.env("REDISCLI_AUTH", password).env("RUST_LOG", "debug");
        let (code, stderr) = finish(run);
        assert!(!stderr.contains("secret"), "{stderr}");
        (code, stderr)
    };
    // This server repeats the arguments of the unknown command.
    let (code, stderr) = run_with(&without_auth, "secret");
    assert!(code == 69 && stderr.contains("AUTH was refused"), "{stderr}");
    let with_password = |password| run_with(&servers, password);
    let (code, stderr) = with_password("secret");
    assert!(code == 69 && stderr.contains("remove the password"), "{stderr}");
    servers[0].query::<()>(&["CONFIG", "SET", "requirepass", "secret"]);
    assert_eq!(with_password("secret").0, 0);
    let (code, stderr) = with_password("another secret");
    assert!(code == 69 && stderr.contains("WRONGPASS"), "{stderr}");
    let (code, stderr) = with_password("");
    assert!(code == 69 && stderr.contains("variable REDISCLI_AUTH"), "{stderr}");
}

#[test]
#[ignore = "slow"]
fn run_waits_for_a_lock_that_is_held() {
    let servers = servers(1);
    let first = hold(&servers, &[], &["sleep", "2"]);
    let (code, stderr) = finish(run(&servers, &["--wait"], &["true"]));
    assert_eq!(code, 0, "{stderr}");
    assert!(one_line(&stderr).contains("waiting: 1 of 1 taken"), "{stderr}");
    assert!(stderr.contains(&format!("pid {}\"", first.id())), "{stderr}");
    let (code, stderr) = finish(run(&servers, &[], &["true"]));
    assert_eq!((code, stderr.as_str()), (0, ""));
    // The others acquired the lock when the first released it, long before its TTL had ended.
    assert_eq!(end(first).0, 0);
}

#[test]
fn a_lock_that_is_not_acquired_has_its_own_exit_code() {
    let servers = servers(3);
    for server in &servers {
        server.query::<()>(&["SET", "k", "another"]);
    }
    for options in [&["--no-wait"][..], &["--timeout", "300ms"][..], &["--timeout", "0s"][..]] {
        let (code, stderr) = finish(run(&servers, options, &["false"]));
        assert_eq!(code, 73, "{stderr}");
        assert!(one_line(&stderr).contains("taken"), "{stderr}");
    }
}

#[test]
#[ignore = "slow"]
fn the_lock_of_a_killed_run_expires_after_its_ttl() {
    let servers = servers(3);
    let mut first = hold(&servers, &["--ttl", "2s"], &["sleep", "3"]);
    first.kill().unwrap();
    let killed = now();
    first.wait().unwrap();
    let (code, _) = finish(run(&servers, &["--timeout", "20s"], &["true"]));
    assert_eq!(code, 0);
    assert!(killed.elapsed().as_secs() < 10);
}

/// Whether the process exists and is not a zombie.
pub(crate) fn is_alive(process: &str) -> bool {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"));
    stat.is_ok_and(|stat| !stat.contains(") Z "))
}

/// Waits until a script has written its process id to `file`, and returns the id.
pub(crate) fn id_in(file: &Path) -> String {
    let id = || fs::read_to_string(file).unwrap_or_default();
    assert!(eventually(|| id().ends_with('\n')));
    id().trim_end().to_owned()
}

#[test]
#[ignore = "slow"]
fn sigterm_is_sent_at_the_grace_time_before_the_lease_expires() {
    const TTL: Duration = Duration::from_secs(4);
    let servers = servers(3);
    let directory = tempfile::tempdir().unwrap();
    let (file, terminated) = (directory.path().join("id"), directory.path().join("terminated"));
    let script = "trap 'touch $1' TERM; echo $$ > $0; while :; do sleep 0.01; done";
    let paths = [file.to_str().unwrap(), terminated.to_str().unwrap()];
    let command = ["sh", "-c", script, paths[0], paths[1]];
    let child = hold(&servers, &["--ttl", "4s", "--grace", "1500ms"], &command);
    let id = id_in(&file);
    servers[..2].iter().for_each(Server::pause);
    // No renewal can succeed from now on, so the lease expires after at most one TTL.
    let paused = now();
    assert!(eventually(|| terminated.exists()));
    let terminated_after = paused.elapsed();
    assert!(is_alive(&id), "killed without grace");
    assert!(terminated_after < TTL - Duration::from_millis(1_400), "{terminated_after:?}");
    assert!(eventually(|| !is_alive(&id)));
    let ended_after = paused.elapsed();
    assert!(ended_after < TTL, "{ended_after:?}");
    // The command gets the whole grace, except for a margin before the lease expires.
    assert!(
        ended_after - terminated_after > Duration::from_millis(1_000),
        "{terminated_after:?} {ended_after:?}"
    );
    let (code, stderr) = end(child);
    assert_eq!(code, 75, "{stderr}");
}

#[test]
#[ignore = "slow"]
fn a_command_that_ends_after_sigterm_is_not_killed() {
    let servers = servers(3);
    let directory = tempfile::tempdir().unwrap();
    let (file, tidied) = (directory.path().join("id"), directory.path().join("tidied"));
    let script = "trap 'sleep 0.2; touch $1; exit 0' TERM; echo $$ > $0; \
                    while :; do sleep 0.01; done";
    let paths = [file.to_str().unwrap(), tidied.to_str().unwrap()];
    let command = ["sh", "-c", script, paths[0], paths[1]];
    let child = hold(&servers, &["--ttl", "3s", "--grace", "1s"], &command);
    id_in(&file);
    servers[..2].iter().for_each(Server::pause);
    let (code, stderr) = end(child);
    assert!(tidied.exists());
    // The command ended with 0, but only because it was stopped.
    assert_eq!(code, 75, "{stderr}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_signal_that_is_ignored_remains_ignored() {
    let servers = servers(1);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("id");
    let script = "trap 'exit 3' TERM; echo $$ > $0; while :; do sleep 0.02; done";
    let run = run(&servers, &[], &["sh", "-c", script, file.to_str().unwrap()]);
    let mut under_nohup = Command::new("sh");
    under_nohup.args(["-c", "trap '' HUP; exec \"$0\" \"$@\""]).arg(run.get_program());
    under_nohup.args(run.get_args()).stdin(Stdio::null()).stderr(Stdio::piped());
    let child = under_nohup.spawn().unwrap();
    let id = id_in(&file);
    signal(child.id(), "HUP");
    signal(id.parse().unwrap(), "HUP");
    signal(child.id(), "TERM");
    assert_eq!(end(child).0, 3);
}

#[test]
#[ignore = "slow"]
fn a_signal_while_waiting_ends_the_wait() {
    let servers = servers(1);
    servers[0].query::<()>(&["SET", "k", "another"]);
    for (name, code) in [("TERM", 143), ("USR1", 138)] {
        let mut waiting = run(&servers, &[], &["false"]).spawn().unwrap();
        // Once it says that it waits, it also handles signals.
        let line = BufReader::new(waiting.stderr.as_mut().unwrap()).lines().next();
        assert!(line.unwrap().unwrap().contains("waiting: "));
        signal(waiting.id(), name);
        let (got, stderr) = end(waiting);
        assert_eq!(got, code, "{stderr}");
        assert!(one_line(&stderr).contains("while waiting"), "{stderr}");
    }
}

#[test]
fn options_that_contradict_each_other_are_refused() {
    for options in [
        &["--wait", "--no-wait"][..],
        &["--wait", "--timeout", "1s"][..],
        &["--timeout", "1s", "--no-wait"][..],
        &["--ttl", "10s", "--grace", "6s"][..],
        &["--repair", "--no-repair"][..],
        &["--label", "a", "--no-label"][..],
        &["--stop-leftovers", "--leave-leftovers"][..],
    ] {
        let mut run = Command::new(binary());
        run.args(["run", "--node", "redis://h", "--key", "k"]).args(options).args(["--", "true"]);
        let (code, stderr) = finish(run);
        assert_eq!(code, 2, "{stderr}");
        assert!(stderr.contains(options[0]) || stderr.contains(options[2]), "{stderr}");
    }
}

#[test]
fn the_help_explains_exit_codes_fencing_and_sigkill() {
    let output = Command::new(binary()).args(["run", "--help"]).output().unwrap();
    let help = String::from_utf8(output.stdout).unwrap();
    for code in ["69", "73", "75", "126", "127"] {
        assert!(help.contains(code), "{help}");
    }
    assert!(help.contains("--fenced") && help.contains("SIGKILL"), "{help}");
    let commands = Command::new(binary()).arg("--help").output().unwrap();
    let commands = String::from_utf8(commands.stdout).unwrap();
    assert!(commands.contains("doctor") && !commands.contains("run-guardian"), "{commands}");
}

#[test]
fn the_command_is_stopped_when_the_keys_are_gone() {
    let servers = servers(3);
    let child = hold(&servers, &["--ttl", "1500ms"], &["sleep", "60"]);
    servers.iter().for_each(Server::flush);
    let (code, stderr) = end(child);
    assert_eq!(code, 75, "{stderr}");
    assert!(one_line(&stderr).contains("lost") && stderr.contains("gone"), "{stderr}");
}

#[test]
#[ignore = "slow"]
fn a_command_that_ignores_sigterm_is_killed_before_the_lock_expires() {
    let servers = servers(3);
    let script = "trap '' TERM; while :; do sleep 0.05; done";
    let child = hold(&servers, &["--ttl", "2s"], &["sh", "-c", script]);
    servers[0].pause();
    servers[1].pause();
    let paused = now();
    let (code, stderr) = end(child);
    assert_eq!(code, 75, "{stderr}");
    assert!(one_line(&stderr).contains("about to expire"), "{stderr}");
    assert!(paused.elapsed().as_secs() < 15);
}

/// Whether this process ignores a signal.
fn is_ignored(number: u32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|set| u64::from_str_radix(set.trim(), 16).ok());
    ignored.is_some_and(|set| set >> (number - 1) & 1 == 1)
}

#[test]
#[ignore = "slow"]
fn signals_are_forwarded_and_the_lock_is_released() {
    let servers = servers(3);
    let signals = [(15, "TERM"), (2, "INT"), (1, "HUP"), (3, "QUIT"), (10, "USR1"), (12, "USR2")];
    // Under nohup or in the background of a shell, some signals are ignored, also by child
    // processes.
    let not_ignored: Vec<&str> =
        signals.iter().filter(|(number, _)| !is_ignored(*number)).map(|(_, name)| *name).collect();
    assert!(not_ignored.contains(&"TERM"));
    for name in not_ignored {
        let script = format!("trap 'exit 3' {name}; touch $0; while :; do sleep 0.02; done");
        let directory = tempfile::tempdir().unwrap();
        let started = directory.path().join("started");
        let command = ["sh", "-c", &script, started.to_str().unwrap()];
        let child = hold(&servers, &["--ttl", "30s"], &command);
        assert!(eventually(|| started.exists()));
        signal(child.id(), name);
        assert_eq!(end(child).0, 3);
        assert_eq!(stored(&servers, "k"), 0);
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn any_other_signal_that_would_end_run_stops_the_job_and_releases_the_lock() {
    let servers = servers(1);
    // From SIGILL to SIGSYS, and real-time signals at both ends of their range.
    let fatal = [4, 5, 6, 7, 8, 11, 14, 16, 24, 26, 27, 29, 30, 31, 35, 64];
    for number in fatal.into_iter().filter(|number| !is_ignored(*number)) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let script = format!(
            "setsid sleep 30 2>&- & echo $! > $0; kill -{number} ${{LEASEHOLD_HELD%% *}}; wait"
        );
        let command = ["sh", "-c", &script, file.path().to_str().unwrap()];
        let (code, stderr) = end(run(&servers, &[], &command).spawn().unwrap());
        assert_eq!(code, 128 + number.cast_signed(), "{stderr}");
        assert!(one_line(&stderr).contains("so the command was stopped"), "{stderr}");
        assert!(!is_alive(&id_in(file.path())), "{number}");
        assert_eq!(stored(&servers, "k"), 0);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn the_command_inherits_no_blocked_signal() {
    let command = ["grep", "-q", "^SigBlk:.0*$", "/proc/self/status"];
    assert_eq!(finish(run(&servers(1), &[], &command)), (0, String::new()));
}

#[test]
#[ignore = "slow"]
fn errors_are_printed_on_one_line() {
    let nowhere = |options: &[&str]| {
        let mut run = Command::new(binary());
        run.args(["run", "--key", "k"]).args(options).args(["--", "true"]);
        finish(run)
    };
    let (code, stderr) = nowhere(&["--node", "unix:///nowhere/s"]);
    assert_eq!(code, 69, "{stderr}");
    assert!(one_line(&stderr).contains("unix:///nowhere/s"), "{stderr}");
    let (code, stderr) = nowhere(&["--node", "http://:secret@host"]);
    assert_eq!(code, 2, "{stderr}");
    assert!(one_line(&stderr).contains("not a Redis URL") && !stderr.contains("secret"));
    let (code, stderr) = nowhere(&["--node", "redis://host", "--ttl", "0s"]);
    assert_eq!(code, 2, "{stderr}");
    assert!(one_line(&stderr).contains("drift allowance of 2ms"), "{stderr}");
    let (code, stderr) = nowhere(&["--node", "redis://host", "--ttl", "10"]);
    assert_eq!(code, 2);
    assert!(stderr.contains("500ms, 10s, 2m"), "{stderr}");
    assert_eq!(nowhere(&[]).0, 2);
}

#[test]
fn a_command_that_cannot_start_releases_the_lock() {
    let servers = servers(1);
    let (code, stderr) = finish(run(&servers, &[], &["/nowhere/command"]));
    assert_eq!(code, 127);
    assert!(one_line(&stderr).contains("/nowhere/command"), "{stderr}");
    let (code, _) = finish(run(&servers, &[], &[Path::new("/").to_str().unwrap()]));
    assert_eq!(code, 126);
    assert_eq!(stored(&servers, "k"), 0);
}
