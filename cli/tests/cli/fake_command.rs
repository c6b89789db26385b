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
#[ignore = "slow"]
fn the_exit_code_is_the_verdict() {
    let seeds = "--seeds=0..2";
    let expires = "acquire 10; sleep 0.05; release";
    for (options, script, code, says) in [
        (&[][..], "acquire; release; echo hello", 0, "hello\nPassed: 1 lease, only observed"),
        (&[], "true", 3, "warning: no locks seen"),
        (&[], "acquire; release; exit 7", 1, "the command failed (exit status: 7)"),
        (&[], "kill -9 $$", 1, "SIGKILL"),
        (&[], expires, 1, "error: The lock expired before its holder came back. Nobody"),
        (
            &[seeds],
            expires,
            1,
            "error: seed 0: The lock expired before its holder came back. Nobody",
        ),
        (&[seeds, "--allow=expired_nobody_holds"], expires, 0, "Passed after 2 seeds"),
        (&[seeds], "true", 3, "warning: seed 0: no locks seen"),
        (&[seeds], "ask SET cache v NX; ask EXISTS cache", 3, "no locks seen"),
        (&[seeds], "ask SET cache v NX; ask DEL cache", 3, "as in a cache"),
        (&[seeds], "ask SET lock v NX; ask DEL lock", 0, "Passed after 2 seeds"),
        (&["--json"], "acquire", 3, "k of e40c292c is still stored"),
        (&["--json", "--show-tokens"], "acquire", 3, "k of a is still stored"),
        (&[seeds], "((LEASEHOLD_SEED)) || { acquire; release; }", 3, "seed 1: no locks seen"),
        (&[seeds, "--fault=reset EVALSAH"], "acquire; release", 3, "no fault was injected"),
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

/// Checks the exit code, and that the report has each text wherever its lines are wrapped.
#[track_caller]
fn assert_report(options: &[&str], script: &str, code: i32, texts: &[&str]) -> String {
    let ended = fake(options, script);
    let report = ended.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(ended.code == code && texts.iter().all(|text| report.contains(text)), "{ended:?}");
    report
}

#[test]
fn a_pass_says_whether_a_renewal_and_a_release_have_raced() {
    let none = "No race between a renewal and a release was exercised";
    // A transaction, so that no pause of the client comes between the two.
    let together = "acquire; ask MULTI; renew; release; ask EXEC; sleep 0.1";
    for (script, says) in [
        ("acquire; release", &[none, "no lease was renewed"][..]),
        ("acquire; renew; read -r <&3; sleep 0.1; release", &[none, "in 1 renewed lease,"]),
        (together, &["close enough to race in 1 of 1 renewed lease"]),
    ] {
        assert_report(&["--seeds=0..1"], script, 0, &[says, &["`leasehold test"]].concat());
    }
}

#[test]
fn an_attempt_whose_reply_is_lost_is_no_lost_lease() {
    let options = ["--seeds=0..1", "--fault=reply_loss SET #1"];
    let gives_up = "send SET k a NX PX 20; sleep 0.2; exec 3<>/dev/tcp/$REDIS_HOST/$REDIS_PORT; \
        release; acquire; release";
    assert_report(
        &options,
        gives_up,
        3,
        &["warning: seed 0: The lock expired", "] 1 lease", "`leasehold test"],
    );
    let overruns = "acquire 20; sleep 0.2; release";
    assert_report(
        &options,
        &format!("{gives_up}; {overruns}"),
        1,
        &["error: seed 0: The lock expired", "] 2 leases"],
    );
    assert_report(&["--seeds=0..1", "--fault=delay 1ms"], overruns, 1, &["would have sufficed"]);
}

#[test]
fn the_late_watchdog_of_a_reentrant_lock_is_a_note() {
    let script = r#"on_hash() { ask EVAL "local function r(c, ...) return redis.call(c, KEYS[1], ...) end $1" 1 k owner-1234; }
        on_hash "if r('exists') == 0 then r('hincrby', ARGV[1], 1) r('pexpire', 60000) end return 0"
        extend() { on_hash "if r('hexists', ARGV[1]) == 1 then r('pexpire', 60000) end return 0"; }
        extend
        on_hash "if r('hexists', ARGV[1]) == 1 and r('hincrby', ARGV[1], -1) == 0 then r('del') end return 0"
        extend"#;
    let says = "note: seed 0: A renewal arrived after the release";
    let report = assert_report(&["--seeds=0..1"], script, 0, &[says]);
    assert!(!report.contains('→'), "{report}");
}

#[test]
#[ignore = "slow"]
fn an_endless_hold_is_a_warning_if_other_leases_are_released() {
    // The last TTL is the one that counts, and must outlast the run.
    let endless = r#"acquire; for _ in {1..8}; do sleep 0.4; ask EVAL "$RENEW" 1 k a 1000; done"#;
    assert_report(&[], endless, 0, &["note: The lock was held", "[long_hold] 1 lease of k"]);
    let says =
        ["warning: The lock was held for many TTLs", "[long_hold]", "released its other leases"];
    assert_report(&[], &format!("acquire; release; {endless}"), 0, &says);
}

#[test]
fn a_lock_on_a_sorted_set_does_not_pass_if_its_holders_are_not_understood() {
    let take = "redis.call('zcard', KEYS[1]) return redis.call('zadd', KEYS[1], 1, ARGV[1])";
    let two_holders = format!(
        r#"for token in first-holder-4711 other-holder-4712; do ask EVAL "{take}" 1 lock:z $token; done
        ask ZREM lock:z first-holder-4711; ask ZREM lock:z other-holder-4712"#
    );
    assert_report(&["--key=lock:z"], &two_holders, 3, &["not understood", "Use real servers"]);
}

#[test]
#[ignore = "slow"]
fn refused_commands_are_named_and_prevent_a_pass_if_they_concern_a_lock() {
    for (script, code, says) in [
        ("acquire; ask DUMP k; release", 3, "lack DUMP, needed by the lock k"),
        ("acquire; ask SET k a IFNE b; release", 3, "lack SET with IFNE, needed by the lock k"),
        ("acquire; release; ask FCALL take 1 my:lock", 3, "lack FCALL, needed by the lock my:lock"),
        (r#"acquire; ask EVAL "redis.pcall('dump', 'x')" 1 k; release"#, 3, "lack DUMP, needed"),
        ("acquire; ask EVAL 'return cmsgpack.pack(1)' 1 k; release", 3, "lack cmsgpack, needed"),
        ("acquire; ask EVAL 'redis.setresp(3)' 1 k; release", 3, "lack redis.setresp, needed"),
        (
            r#"ask EVAL "redis.call('bitcount', KEYS[1])" 1 k"#,
            3,
            "lack BITCOUNT, needed by a script",
        ),
        ("ask GETBIT k 0", 3, "warning: the simulated servers lack GETBIT"),
        ("acquire; ask PFADD tags lock; release", 0, "warning: the simulated servers lack PFADD"),
        ("ask CLIENT TRACKING ON; ask CLIENT PAUSE 1", 3, "CLIENT PAUSE, CLIENT TRACKING without"),
    ] {
        let report = assert_report(&[], script, code, &[says, "Use real servers: `leasehold test"]);
        assert!(!report.contains("run code that takes a lock"), "{report}");
    }
    let report = assert_report(&[], "ask CLIENT SETINFO LIB-NAME x; acquire; release", 0, &[]);
    assert!(!report.contains("warning"), "{report}");
}

#[test]
#[ignore = "slow"]
fn the_manual_lists_exactly_the_commands_that_exist() {
    let page = include_str!("../../../docs/internals/fake.md");
    let section = page.split("\n## Commands of Redis\n").nth(1).unwrap();
    let rows = section.lines().filter(|line| line.starts_with('|'));
    let names: Vec<&str> = rows.flat_map(|row| row.split('`').skip(1).step_by(2)).collect();
    let send = |name| format!("(exec 3<>/dev/tcp/$REDIS_HOST/$REDIS_PORT; ask {name}); ");
    let script = names.iter().map(send).collect::<String>() + "ask COMMAND COUNT; echo $reply";
    let ended = fake(&["--json"], &script);
    assert_eq!(json(&ended)["runs"][0]["refused"], json!([]));
    // The server also counts the commands that have subcommands.
    let parents = names.iter().filter_map(|name| name.split(' ').next());
    let all: std::collections::BTreeSet<&str> = parents.chain(names.iter().copied()).collect();
    assert_eq!(ended.stderr.trim(), format!(":{}", all.len()));
}

#[test]
fn key_patterns_say_what_is_a_lock() {
    let plain = "ask SET job:1 v NX PX 60000; ask DEL job:1";
    let seeds = "--seeds=0..1";
    assert_report(&[seeds], plain, 3, &["name them with --key"]);
    assert_report(&[seeds, "--key=job:*"], plain, 0, &["1 lease, 1 injected fault"]);
    let others = format!("{plain}; acquire; release; renew; ask HKEYS my:lock");
    assert_report(&[seeds, "--key=job:?"], &others, 0, &["1 lease, 1 injected fault"]);
    assert_report(&[seeds, "--key=job"], plain, 3, &["matches --key"]);
}

#[test]
fn a_run_without_locks_does_not_say_that_it_passed() {
    for script in ["true", "ask SET cache v NX; ask DEL cache"] {
        let ended = fake(&[], script);
        assert!(ended.code == 3 && ended.stdout.starts_with("Nothing checked: "), "{ended:?}");
        assert_eq!(json(&fake(&["--json"], script))["passed"], false);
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
#[ignore = "slow"]
fn a_command_that_hangs_ends_the_campaign() {
    let ended = fake(&["--seeds=0..9", "--timeout=200ms", "--json"], "trap '' TERM; sleep 600");
    let report = json(&ended);
    assert!(ended.code == 1 && report["truncated"] == true, "{report}");
    assert!(report["runs"][0]["timed_out"] == true && report["runs"][1].is_null(), "{report}");
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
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
#[ignore = "needs other programs"]
fn the_bug_of_the_tutorial_fails_and_its_fix_passes() {
    let program = library_paths().go_program("go-redsync/tutorial");
    let Some(program) = available(program) else { return };
    let program = std::fs::canonicalize(&program[0]).unwrap();
    let folder = tempfile::tempdir().unwrap();
    for (version, code, says) in [
        ("bug", 1, "renewal_after_own_release"),
        ("fix", 0, "160 leases"),
        ("safe", 0, "160 leases"),
    ] {
        let arguments = ["fake", "--seeds=0..4", "--", program.to_str().unwrap(), version, "40"];
        let ended = leasehold(folder.path(), &arguments);
        assert!(ended.code == code && ended.stdout.contains(says), "{ended:?}");
    }
}
