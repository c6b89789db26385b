//! `leasehold fake -- COMMAND`.

use std::io::{BufRead, BufReader};
use std::process::Command;

use leasehold_tests::command::{Ended, command, leasehold};
use leasehold_tests::{binary, library_paths, signal};
use serde_json::{Value, json};

use crate::fake::available;
use crate::fake_findings::{RELEASE, RENEW};

/// A Redis client in bash. `send` does not wait for the reply.
const CLIENT: &str = r#"exec 3<>/dev/tcp/$REDIS_HOST/$REDIS_PORT
send() { printf '*%d\r\n' $#; for word; do printf '$%d\r\n%s\r\n' ${#word} "$word"; done; } >&3
ask() { send "$@"; read -r reply <&3; }
acquire() { ask SET k a NX PX ${1:-600000}; [[ $reply == +OK* ]] || exit 9; }
release() { ask EVAL "$RELEASE" 1 k a; }
renew() { send EVAL "$RENEW" 1 k a 600000; }"#;

/// Runs a script on one node. Also checks that the JUnit file agrees with the exit code.
fn fake(options: &[&str], script: &str) -> Ended {
    let folder = tempfile::tempdir().unwrap();
    let script = format!("RELEASE={RELEASE:?} RENEW={RENEW:?}\n{CLIENT}\n{script}");
    let start = ["fake", "--nodes=1", "--junit=x.xml"];
    let ended =
        leasehold(folder.path(), &[&start, options, &["--", "bash", "-c", &script]].concat());
    let xml = std::fs::read_to_string(folder.path().join("x.xml")).unwrap();
    let xml = roxmltree::Document::parse(&xml).unwrap();
    assert_eq!(
        xml.descendants().any(|it| it.has_tag_name("failure")),
        ended.code == 1,
        "{ended:?}"
    );
    ended
}

fn json(ended: &Ended) -> Value {
    serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{ended:?}"))
}

fn exists(process: &str) -> bool {
    let id = rustix::process::Pid::from_raw(process.trim().parse().unwrap()).unwrap();
    rustix::process::test_kill_process(id).is_ok()
}

#[test]
fn the_exit_code_is_the_verdict() {
    let seeds = "--seeds=0..2";
    let expires = "acquire 10; sleep 0.05; release";
    for (options, script, code, says) in [
        (&[][..], "acquire; release; echo hello", 0, "hello\nPassed: 1 lease, only observed"),
        (&[], "true", 0, "warning: no locks seen"),
        (&[], "acquire; release; exit 7", 1, "the command failed (exit status: 7)"),
        (&[], "kill -9 $$", 1, "SIGKILL"),
        (&[], expires, 0, "warning: 1 lease of k [expired_nobody_holds"),
        (&[seeds], expires, 1, "error: seed 0: 1 lease of k [expired_nobody_holds"),
        (&[seeds, "--allow=expired_nobody_holds"], expires, 0, "Passed after 2 seeds"),
        (&[seeds], "true", 1, "error: seed 0: no locks seen"),
        (&[seeds], "ask SET cache v NX; ask EXISTS cache", 1, "no locks seen"),
        (&[seeds], "ask SET cache v NX; ask DEL cache", 1, "as in a cache"),
        (&[seeds], "ask SET lock v NX; ask DEL lock", 0, "Passed after 2 seeds"),
        (&["--json"], "acquire", 0, "k of e40c292c is still stored"),
        (&["--json", "--show-tokens"], "acquire", 0, "k of a is still stored"),
        (&[seeds], "((LEASEHOLD_SEED)) || { acquire; release; }", 1, "seed 1: no locks seen"),
        (&[seeds, "--fault=reset EVALSAH"], "acquire; release", 1, "no fault was injected"),
        (&[seeds], r"printf '\e[2J\xef\xbf\xbf'; false", 1, "    \\u001b[2J"),
        // The second run would find the key of the first.
        (&[seeds], "acquire; renew", 0, "Passed after 2 seeds: 2 leases, 2 injected faults"),
        // The renewal arrives after the end of the command.
        (&[seeds], "acquire; release; renew", 1, "FAILED in 2 of 2 seeds"),
        (&["--fault=delay 200ms EVAL #2"], "acquire; release; renew", 1, "after the release"),
    ] {
        let ended = fake(options, script);
        assert!(ended.code == code && ended.stdout.contains(says), "{script}: {ended:?}");
    }
}

#[test]
fn a_run_without_locks_does_not_say_that_it_passed() {
    for script in ["true", "ask SET cache v NX; ask DEL cache"] {
        let ended = fake(&[], script);
        assert!(ended.code == 0 && ended.stdout.starts_with("Nothing checked: "), "{ended:?}");
        assert_eq!(json(&fake(&["--json"], script))["passed"], true);
    }
}

#[test]
fn the_printed_command_repeats_a_failing_seed() {
    let script = "acquire; release; echo \"it's $LEASEHOLD_SEED\"; ((LEASEHOLD_SEED != 4))";
    let report = json(&fake(&["--seeds=3..6", "--json", "--fault=delay 1ms"], script));
    assert_eq!(report["failed_seeds"], json!([4]));
    assert_eq!(report["runs"][1]["output"], json!(["it's 4"]));
    let repeat = report["repeat"].as_str().unwrap().replacen("leasehold", "\"$0\"", 1);
    let again: Ended =
        Command::new("bash").args(["-c", &repeat]).arg(binary()).output().unwrap().into();
    assert!(again.stdout.starts_with("it's 4\nFAILED in 1 of 1 seed: 1 lease, 2 inj"), "{again:?}");
    assert!(again.stdout.contains("own timing is not controlled"), "{again:?}");
}

#[test]
fn a_command_that_hangs_ends_the_campaign() {
    let ended = fake(&["--seeds=0..9", "--timeout=200ms", "--json"], "trap '' TERM; sleep 600");
    let report = json(&ended);
    assert!(ended.code == 1 && report["truncated"] == true, "{report}");
    assert!(report["runs"][0]["timed_out"] == true && report["runs"][1].is_null(), "{report}");
}

#[test]
#[cfg(target_os = "linux")]
fn no_process_outlives_its_run() {
    let ended = fake(&["--json"], "trap '' TERM; setsid sleep 600 &>/dev/null & echo $!");
    assert!(!exists(&ended.stderr) && ended.stdout.contains("left processes running"), "{ended:?}");
}

#[test]
fn an_interrupted_campaign_does_not_pass() {
    let folder = tempfile::tempdir().unwrap();
    let arguments =
        ["fake", "--seeds=0..1", "--json", "--", "sh", "-c", "sleep 600 & echo $!; wait"];
    let mut fake = command(folder.path(), &arguments).spawn().unwrap();
    let mut log = BufReader::new(fake.stderr.take().unwrap()).lines();
    let process = log.next().unwrap().unwrap();
    signal(fake.id(), "TERM");
    let ended: Ended = fake.wait_with_output().unwrap().into();
    assert!(ended.code == 3 && json(&ended)["passed"] == false && !exists(&process), "{ended:?}");
}

#[test]
fn what_cannot_run_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    for (line, says) in [
        ("fake --seeds=0..9 -- ./missing", "cannot run ./missing"),
        ("fake --seeds=0..9", "<COMMAND>"),
        ("fake --seeds=0..9 --for=1s", "cannot be used with"),
        ("fake --seeds=0..9 --seed=1 -- true", "cannot be used with"),
        ("fake --allow=all -- true", "taken_after_expiry"),
    ] {
        let ended = leasehold(folder.path(), &line.split(' ').collect::<Vec<_>>());
        assert!(ended.code == 2 && ended.stderr.contains(says), "{line}: {ended:?}");
    }
}

/// One late renewal among 160 leases is enough.
#[test]
fn the_bug_of_the_tutorial_fails_and_its_fix_passes() {
    let program = library_paths(Vec::new()).go_program("go-redsync/tutorial");
    let Some(program) = available(program) else { return };
    let program = std::fs::canonicalize(&program[0]).unwrap();
    let folder = tempfile::tempdir().unwrap();
    for (version, code, says) in [("bug", 1, "renewal_after_own_release"), ("fix", 0, "160 leases")]
    {
        let arguments = ["fake", "--seeds=0..4", "--", program.to_str().unwrap(), version, "40"];
        let ended = leasehold(folder.path(), &arguments);
        assert!(ended.code == code && ended.stdout.contains(says), "{ended:?}");
    }
}
