//! `leasehold test` with schedules. The programs are shell scripts; tests/races has real clients and databases.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use leasehold_tests::command::{Ended, command, leasehold};
use leasehold_tests::{eventually, signal};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::test_hazards::store::Store;
use crate::test_hazards::without_waits;

const FUNCTIONS: &str = r#"
r() { redis-cli -u "$REDIS_URL" "$@"; }
try() { r set lock:job "token-of-$$" nx px "${TTL:-600000}" | grep -q OK; }
lock() { until try; do sleep 0.05; done; }
unlock() {
    r eval "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end" 1 lock:job "token-of-$$" >/dev/null
}
load() { n=$(r get count); }
store() { r set count $((n + 1)) >/dev/null; }
"#;
const CORRECT: &str = "lock; load; store; unlock";
const VERIFY: [&str; 2] =
    ["--verify", r#"n=$(redis-cli -u $REDIS_URL get count); echo "count is $n"; test "$n" = 2"#];

struct Project {
    folder: TempDir,
    skips_waits: bool,
}

struct Report {
    code: i32,
    json: Value,
}

impl Project {
    fn new() -> Project {
        let project = Project { folder: tempfile::tempdir().unwrap(), skips_waits: false };
        project.write("functions", FUNCTIONS);
        project
    }

    /// A project whose tests run [without waits](without_waits).
    fn without_waits() -> Project {
        Project { skips_waits: true, ..Project::new() }
    }

    /// Its test `job` reaches a server through `PAY`, which answers each line.
    fn with_mock(answer: fn(&str) -> &'static [u8]) -> Project {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let project = Project::new();
        let address = listener.local_addr().unwrap();
        project.write(
            "leasehold.toml",
            &format!(
                "version = 1\n[test.job]\ncommand = 'false'\nvia = 'PAY'\nenv.PAY = '{address}'"
            ),
        );
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                std::thread::spawn(move || {
                    BufReader::new(&client)
                        .lines()
                        .try_for_each(|line| (&client).write_all(answer(&line?)))
                });
            }
        });
        project
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.folder.path().join(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join(name)).unwrap_or_default()
    }

    fn run(&self, options: &[&str], job: &str) -> Ended {
        self.write("job", &format!(". ./functions\n{job}"));
        let patience: &[&str] =
            if options.contains(&"--patience") { &[] } else { &["--patience", "2s"] };
        let options = if self.skips_waits { &without_waits(options) } else { options };
        leasehold(
            self.folder.path(),
            &[&["test", "--quiet"], patience, options, &["--", "bash", "job"]].concat(),
        )
    }

    fn test(&self, options: &[&str], job: &str) -> Report {
        let ended = self.run(&[&["--json"], options].concat(), job);
        Report {
            code: ended.code,
            json: serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{ended:?}")),
        }
    }

    fn verify(&self, options: &[&str], job: &str) -> Report {
        self.test(&[&VERIFY, options].concat(), job)
    }

    /// A test that `.ci/store-runs` keeps under this name.
    fn stored(&self, name: &str, options: &[&str], job: &str) -> Report {
        let Some(store) = Store::if_asked() else { return self.test(options, job) };
        let report = self.test(&[options, &store.options()].concat(), job);
        store.save_checked(name, options, &report.json);
        report
    }
}

impl Report {
    /// The hazard has this verdict, and `text` somewhere in its entry.
    #[track_caller]
    fn has(&self, hazard: &str, verdict: &str, text: &str) -> &Report {
        let entry = self.json["hazards"]
            .as_array()
            .unwrap()
            .iter()
            .find(|it| it["name"] == hazard)
            .unwrap();
        assert!(
            entry["verdict"] == verdict && entry.to_string().contains(text),
            "{} {entry:#}",
            self.json["summary"]
        );
        self
    }

    #[track_caller]
    fn is(&self, hazard: &str, verdict: &str) -> &Report {
        self.has(hazard, verdict, "")
    }

    #[track_caller]
    fn exits(&self, code: i32) -> &Report {
        self.says(code, "")
    }

    #[track_caller]
    fn says(&self, code: i32, start: &str) -> &Report {
        assert!(
            self.code == code && self.json["summary"].as_str().unwrap().starts_with(start),
            "{}",
            self.json
        );
        self
    }
}

#[test]
#[ignore = "slow"]
fn a_write_after_the_release_is_shown_side_by_side_and_replayed_until_it_is_fixed() {
    let project = Project::without_waits();
    let faulty = "lock; load; unlock; store";
    let (code, text) =
        project.run(&[&VERIFY[..], &["--fail-fast", "--html", "r.html"]].concat(), faulty).quiet();
    let story = [
        "--verify said: count is 1",
        "Commit before the release",
        "HELD: the reply to its release",
        "| SET count",
        "THE HOLD ENDS",
    ];
    assert!(
        code == 1
            && story
                .map(|part| text.find(part).unwrap_or_else(|| panic!("{part}: {text}")))
                .is_sorted(),
        "{text}"
    );
    let page = project.read("r.html");
    assert!(page.contains("<td></td><td class=\"second\">GET count</td>"));
    assert!(page.contains("<td class=\"found\">GET count &lt;- STALE</td>"));

    let replay = ["--replay", "counterexamples/verify_failed.toml"];
    project.verify(&replay, faulty).says(1, "FAILED");
    project.verify(&replay, CORRECT).says(0, "Passed");
    // The plan's script is gone, and the race is not.
    project.verify(&replay, "lock; load; r del lock:job; store").says(1, "FAILED");
    let both = [&replay[..], &["--once", "sent"]].concat();
    project.verify(&both, &format!("{CORRECT}; echo sent")).says(1, "FAILED").has(
        "ran_twice",
        "found",
        "",
    );
    let unchecked = project.run(&replay, faulty);
    assert!(
        unchecked.code == 2 && unchecked.stderr.contains("saved with --verify"),
        "{unchecked:?}"
    );
}

#[test]
#[ignore = "slow"]
fn the_page_folds_the_requests_that_the_screen_leaves_out() {
    let project = Project::without_waits();
    let job = "lock; load; unlock; store; for key in {a..j}; do r incr $key; done";
    let (code, text) =
        project.run(&[&VERIFY[..], &["--fail-fast", "--html", "r.html"]].concat(), job).quiet();
    assert!(
        code == 1 && text.contains("(shortened;") && text.matches("INCR").count() < 10,
        "{text}"
    );
    let page = project.read("r.html");
    let folded = |part: &str| {
        page.lines()
            .filter(|row| row.starts_with("<tr class=\"minor\"") && row.contains(part))
            .count()
    };
    assert_eq!(folded("INCR") + text.matches("INCR").count(), 20, "{page}");
    assert!(folded("STALE") == 0 && page.contains("Show all"), "{page}");
}

#[test]
#[ignore = "slow"]
fn a_pass_counts_its_schedules_and_single_requests_are_still_judged() {
    let report = Project::new().stored("plain_del", &VERIFY, "lock; load; store; r del lock:job");
    report.has("verify_failed", "clean", "").has("deleted_by_anothers_release", "found", "").has(
        "works_after_pause",
        "not_checked",
        "--work",
    );
    // Serial, lockstep, the two requests on the lock and their replies, two on the count, and the long hold.
    assert_eq!(
        report.json["schedules"],
        json!({
            "played": 9, "skipped": 2, "idle": 0, "lost_keys": 0, "crashes": 0, "failed_requests": 0, "unreached": 0,
            "servers": ["Redis"], "control": "lockstep",
        })
    );
}

#[test]
#[ignore = "slow"]
fn a_race_is_announced_at_once_but_shown_only_once_and_fail_fast_ends_the_test_there() {
    let project = Project::without_waits();
    let job = "r get session; load; r get settings; lock; store; r del lock:job";
    project.write("job", &format!(". ./functions\n{job}"));
    let words =
        [&["test", "--patience", "2s"], &without_waits(&VERIFY)[..], &["--", "bash", "job"]]
            .concat();
    let whole = leasehold(project.folder.path(), &words);
    let places = ["found verify_failed", "scenarios:"].map(|part| whole.stderr.find(part));
    assert!(
        places[0].is_some() && places.is_sorted() && !whole.stderr.contains("STALE"),
        "{whole:?}"
    );
    assert!(
        whole.stdout.matches("GET count <- STALE").count() == 1
            && !whole.stdout.contains("session"),
        "{whole:?}"
    );
    assert!(whole.stdout.contains("[deleted_by_anothers_release]"), "{whole:?}");
    let report = project.verify(&["--fail-fast"], job);
    report.says(1, "FAILED").has("verify_failed", "found", "SET count <- makes it STALE");
    report.has("deleted_by_anothers_release", "not_checked", "--fail-fast");
}

#[test]
#[ignore = "slow"]
fn fail_fast_leaves_out_later_tests_and_keeps_the_form_of_the_json() {
    let project = Project::new();
    project.write("job", ". ./functions; load; lock; echo sent$n; store; unlock");
    let test = "command = 'bash job'\nonce = 'sent.*'";
    project.write("leasehold.toml", &format!("version = 1\n[test.a]\n{test}\n[test.b]\n{test}"));
    let ended = leasehold(project.folder.path(), &["test", "--fail-fast", "--json"]);
    let json: Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!(json["tests"].as_array().map(Vec::len), Some(1), "{json}");
    assert!(ended.code == 1 && ended.stderr.contains("has left out 1 test"), "{ended:?}");
}

#[test]
#[ignore = "slow"]
fn a_script_may_use_keys_that_it_does_not_name() {
    let add = |key| format!(r#"r eval "redis.call('incr', '{key}')" 1 unrelated"#);
    let job = format!("lock; r incr runs; {}; {}; unlock", add("debit"), add("credit"));
    // It is denied the lock only after it has compared the two.
    let other =
        r#". ./functions; test "$(r get debit)" = "$(r get credit)" || r set torn 1; lock; unlock"#;
    let verify = r#"test -z "$(redis-cli -u $REDIS_URL get torn)""#;
    let report =
        Project::without_waits().test(&["--fail-fast", "--other", other, "--verify", verify], &job);
    report.has("verify_failed", "found", "HELD: script");
}

/// The stored runs have the remedy of each.
#[test]
#[ignore = "slow"]
fn each_kind_of_race_is_found_nightly() {
    let other = ". ./functions; r set lock:other 1 nx px 9000; load; store; r del lock:other";
    for (name, options, job) in [
        ("early_read", &[][..], "load; lock; store; unlock"),
        (
            "check_then_set",
            &[],
            "while r get mutex | grep -q 1; do sleep 0.05; done; r set mutex 1; load; store; r del mutex",
        ),
        ("own_keys", &["--other", other], CORRECT),
        ("lost_key", &["--lose-lock"], CORRECT),
    ] {
        let report = Project::new().stored(name, &[&VERIFY, options].concat(), job);
        report.exits(1).is("verify_failed", "found");
    }
}

#[test]
#[ignore = "slow"]
fn a_waiter_may_give_up_but_not_go_on() {
    let wait = "wait() { for i in 1 2 3 4 5 6 7 8; do try && return; sleep 0.1; done; false; }";
    let project = Project::without_waits();
    // A waiter that outlasts the patience passes, and its tries are slow on a busy machine.
    project
        .verify(
            &["--patience", "20s", "--fail-fast"],
            &format!("{wait}; wait; load; store; unlock"),
        )
        .has("verify_failed", "found", "until the waiter gives up");
    project
        .stored("gives_up", &VERIFY, &format!("{wait}; wait || exit 0; load; store; unlock"))
        .has("verify_failed", "clean", "");
}

#[test]
#[ignore = "slow"]
fn the_control_lets_each_renewal_and_release_succeed() {
    // A control that only removed the key would fail this check, and so call it strict enough.
    let owns = r#"test "$(r get lock:job)" = "token-of-$$" || exit 1"#;
    Project::without_waits()
        .test(
            &["--verify", r#"test "$LEASEHOLD_EXITS" = "0 0""#],
            &format!("lock; load; {owns}; unlock"),
        )
        .says(3, "Partly checked")
        .has("verify_failed", "clean", "also passed");
}

#[test]
#[ignore = "slow"]
fn a_hold_outlasts_a_copy_that_is_busy_for_longer_than_usual() {
    // As under load, the work takes far longer once the write is held. It sends and prints nothing.
    let work = "end=$(($(date +%s%3N) + 1000)); while kill -0 $! 2>&- && test $(date +%s%3N) -lt $end; do :; done";
    let job = format!("lock; load; store & {work}; unlock; wait");
    Project::new().verify(&["--fail-fast"], &job).has("verify_failed", "found", "SET count");
}

#[test]
#[ignore = "slow"]
fn a_thread_whose_read_is_overtaken_by_its_own_job_is_no_timeout() {
    let send = "if r get draft | grep -q thanks; then r incr count >/dev/null; fi";
    let job = format!("lock; r set draft thanks; {send} & sleep 0.3; r del draft; unlock; wait");
    Project::without_waits().verify(&["--fail-fast"], &job).has(
        "verify_failed",
        "found",
        "HELD: GET draft",
    );
}

#[test]
#[ignore = "slow"]
fn a_crash_is_replayed_until_the_job_can_be_repeated() {
    let project = Project::without_waits();
    project.write(
        "leasehold.toml",
        "version = 1\n[test.job]\ncommand = 'false'\ncrash = true\npatience = '2s'",
    );
    let check =
        ["job", "--fail-fast", "--verify", "test $(redis-cli -u $REDIS_URL get charges) = 1"];
    let job = |charge| format!("lock; load; test -n \"$n\" || r {charge}; store; unlock");
    let report = project.test(&check, &job("incr charges"));
    report.says(1, "FAILED").has("verify_failed", "found", "STARTS AGAIN");
    let replay = [&check[..], &["--replay", "counterexamples/job/verify_failed.toml"]].concat();
    project.test(&replay, &job("incr charges")).says(1, "FAILED");
    let fixed = project.test(&replay, &job("set charges 1"));
    assert!(
        fixed.has("verify_failed", "clean", "").json["schedules"]["crashes"].as_u64() > Some(8)
    );
}

#[test]
#[ignore = "slow"]
fn a_request_can_fail_after_it_has_run() {
    static CHARGES: AtomicUsize = AtomicUsize::new(0);
    let project = Project::with_mock(|line| match line {
        "reset" => {
            CHARGES.store(0, Ordering::SeqCst);
            b"\n"
        }
        "charge" => {
            CHARGES.fetch_add(1, Ordering::SeqCst);
            b"\n"
        }
        _ if CHARGES.load(Ordering::SeqCst) == 1 => b"once\n",
        _ => b"wrong\n",
    });
    project
        .write("ask", r"exec 3<>/dev/tcp/${PAY/://}; echo $1 >&3; read answer <&3 && echo $answer");
    let options = [
        "job",
        "--fail-requests",
        "--fail-fast",
        "--setup",
        "bash ask reset",
        "--verify",
        "bash ask count | grep once",
    ];
    let job = "lock; trap unlock EXIT; load; test -n \"$n\" || bash ask charge || exit 1; store";
    project.test(&options, job).has("verify_failed", "found", "CONNECTION LOST AT: the reply");
}

#[test]
#[ignore = "slow"]
fn waiters_that_go_on_together_are_shown_in_three_columns() {
    let project = Project::without_waits();
    let check = [
        "--verify",
        "test $(redis-cli -u $REDIS_URL get count) = $(ls $LEASEHOLD_LOGS/*.out | wc -l)",
    ];
    let job =
        "try || while r exists lock:job | grep -q 1; do sleep 0.05; done; load; store; unlock";
    let (code, text) =
        project.run(&[&check[..], &["--copies", "3", "--fail-fast"]].concat(), job).quiet();
    assert!(code == 1 && text.contains("| copy 3"), "{text}");
    // The plan has the number of copies.
    let replay = [&check[..], &["--replay", "counterexamples/verify_failed.toml"]].concat();
    project.test(&replay, job).says(1, "FAILED");
    project.test(&replay, CORRECT).says(0, "Passed");
}

/// The job's parent has the proxy and the scheduler of its run. It is stopped for longer than the copies get for a job.
#[test]
#[ignore = "slow"]
fn a_stall_of_the_machine_does_not_use_up_the_time_of_a_schedule() {
    let project = Project::new();
    let stall = "kill -STOP $PPID; sleep 6; kill -CONT $PPID; touch stalled";
    // The first run with two copies is the serial one, which has no time limit. The next two have holds.
    let is_due = r#"[ "$n" = 1 ] && echo >>pairs && [[ $(wc -l <pairs) = [23] ]]"#;
    let job = format!("lock; load; if {is_due}; then {stall}; fi; store; unlock");
    project.verify(&["--jobs", "1"], &job).has("verify_failed", "clean", r#""reason":"""#);
    assert!(project.folder.path().join("stalled").exists());
}

#[test]
#[ignore = "slow"]
fn two_locks_in_opposite_orders_are_a_deadlock_nightly() {
    let job = |first, second| {
        let take = |key| {
            format!("until r set lock:{key} $$ nx px 600000 | grep -q OK; do sleep 0.05; done")
        };
        format!("{}; {}; r del lock:{second}; r del lock:{first}", take(first), take(second))
    };
    let other = format!(". ./functions; {}", job("b", "a"));
    Project::new()
        .stored("deadlock", &["--verify", "true", "--other", &other], &job("a", "b"))
        .exits(1)
        .is("lock_order_deadlock", "found");
}

#[test]
#[ignore = "slow"]
fn a_hold_beyond_a_timeout_neither_convicts_nor_acquits_nightly() {
    let hangs_up = "timeout 1 redis-cli -u $REDIS_URL get a || exit 1";
    let keeps_connection =
        "s=$(date +%s%3N); r get a; test $(($(date +%s%3N) - s)) -lt 1000 || exit 1";
    for (name, start) in [("hangs_up", hangs_up), ("deadline", keeps_connection)] {
        let job = format!("{start}; sleep 1.1; r incr count");
        let report = Project::new().stored(name, &VERIFY, &job);
        report.exits(0).is("verify_failed", "not_checked");
    }
}

#[test]
#[ignore = "slow"]
fn a_mistyped_key_does_not_pass_beside_a_check() {
    Project::without_waits()
        .verify(&["--key", "lokc:*"], CORRECT)
        .says(3, "Nothing checked: no lock matches");
}

#[test]
#[ignore = "slow"]
fn both_commands_of_a_service_are_held_nightly() {
    let other = ". ./functions; load; lock; store; unlock; exec sleep 60";
    Project::new()
        .verify(&["--for", "1s", "--other", other], &format!("{CORRECT}; exec sleep 60"))
        .is("verify_failed", "found");
}

#[test]
#[ignore = "slow"]
fn a_text_may_be_printed_once() {
    let once = ["--once", r"charged \d+"];
    let project = Project::without_waits();
    let charge = "test -n \"$n\" || printf '%0600d charged 7\\n'; store";
    project.stored("charged_twice", &once, &format!("load; lock; {charge}; unlock")).has(
        "ran_twice",
        "found",
        "Read again",
    );
    project.test(&[&once[..], &["--fail-fast"]].concat(), "lock; echo charged 7; unlock").has(
        "ran_twice",
        "found",
        "did not overlap",
    );
    project
        .stored("charged_once", &once, "echo charged $(r incr next)")
        .says(3, "Partly checked")
        .has("ran_twice", "clean", "no lock was recognised");
}

#[test]
#[ignore = "slow"]
fn a_test_without_work_checks_nothing() {
    for (options, job, reason) in [
        (["--once", "charged"], CORRECT, "--once matches no line"),
        (["--once", "charged"], "lock; echo charged; echo charged; unlock", "--once cannot tell"),
        (
            ["--once", "charged"],
            "lock; test -e done || echo charged; touch done; unlock",
            "later runs find the work",
        ),
        (["--verify", "test -e done"], "lock; touch done; unlock", "later runs find the work"),
        (
            ["--verify", "true"],
            "mkdir $LEASEHOLD_STATE/port || exit 1; r incr a; rmdir $LEASEHOLD_STATE/port",
            "no schedule could be judged, because the second copy failed",
        ),
        (["--verify", "true"], "r ping", "no lock was seen, because no request"),
        (
            ["--verify", "true"],
            "lock; unlock; false",
            "a copy that ran alone ended with exit code 1",
        ),
    ] {
        Project::without_waits().test(&options, job).says(3, &format!("Nothing checked: {reason}"));
    }
    let job = "lock; test -e done || echo charged; touch done; unlock";
    Project::without_waits()
        .test(&["--setup", "true", "--verify", "true", "--require", "verify_failed"], job)
        .says(3, "Partly checked")
        .has("verify_failed", "clean", "also passed when the lock let every copy in");
}

#[test]
#[ignore = "slow"]
fn the_check_sees_state_logs_and_exit_codes_also_from_the_project_file() {
    let project = Project::without_waits();
    project.write(
        "leasehold.toml",
        r#"version = 1
[test.job]
command = "false"
setup = 'test ! -e $LEASEHOLD_STATE/seed && echo sown >$LEASEHOLD_STATE/seed'
verify = 'echo $LEASEHOLD_EXITS $(cat $LEASEHOLD_LOGS/*.out) end; false'
"#,
    );
    let report = project.test(
        &["job", "--fail-fast"],
        "cat $LEASEHOLD_STATE/seed; test $(r incr runs) = 1 || exit 7",
    );
    report.says(1, "FAILED").has("verify_failed", "found", "said: 0 7 sown sown end");
}

#[test]
#[ignore = "slow"]
fn requests_to_a_mock_are_held_and_shown_without_their_secrets() {
    let project = Project::with_mock(|_| b"OK\n");
    let job = r"r get a; n=$(cat $LEASEHOLD_STATE/n); exec 3<>/dev/tcp/${PAY/://}
        printf 'POST /charges/Xy?card=hunter HTTP/1.1\r\n' >&3; read <&3; echo $((n + 1)) >$LEASEHOLD_STATE/n";
    let report =
        project.test(&["job", "--fail-fast", "--verify", "grep 2 $LEASEHOLD_STATE/n"], job);
    report.has("verify_failed", "found", "HELD: POST /charges/*");
    let plan = project.read("counterexamples/job/verify_failed.toml");
    assert!(
        plan.contains("server = \"PAY\"") && !format!("{plan}{}", report.json).contains("hunter"),
        "{plan}"
    );
}

#[test]
#[ignore = "slow"]
fn a_race_at_another_server_is_found_without_any_request_to_redis() {
    let job = r"n=$(cat $LEASEHOLD_STATE/n); exec 3<>/dev/tcp/${PAY/://}
        printf 'POST /charges HTTP/1.1\r\n' >&3; read <&3; echo $((n + 1)) >$LEASEHOLD_STATE/n";
    let options = ["job", "--fail-fast", "--verify", "grep 2 $LEASEHOLD_STATE/n"];
    Project::with_mock(|_| b"OK\n").test(&options, job).has("verify_failed", "found", "HELD: POST");
}

#[test]
#[ignore = "slow"]
fn it_does_not_matter_which_side_ends_a_tls_connection_first() {
    let project = Project::with_mock(|line| {
        if line.ends_with("soon") { b"\x17\x03\x03\0\x13close_notify______\n" } else { b"" }
    });
    // Only in the first run does the server's alert come before the client has left.
    let job = r"load; lock; store; unlock; exec 3<>/dev/tcp/${PAY/://}
        if mkdir first 2>&-; then printf '\27\3\3\0\5soon\n' >&3; read <&3; else printf '\27\3\3\0\5late\n' >&3; fi
        printf '\27\3\3\0\23close_notify______\n' >&3";
    project.verify(&["job", "--fail-fast"], job).has("verify_failed", "found", "count is 1");
}

#[test]
#[ignore = "needs other programs"]
fn a_web_server_in_one_instance_is_started_once_and_must_overlap_its_requests() {
    let project = Project::new();
    project.write("handler", ". ./functions; load; lock; store; unlock");
    project.write("server.py", "import os, socketserver, sys
kind = getattr(socketserver, sys.argv[1])
kind.verify_request = lambda self, request, _: request.recv(1)
kind(('127.0.0.1', int(os.environ['LEASEHOLD_PORT'])), lambda *_: os.system('bash handler')).serve_forever()");
    let test = |kind| {
        let server = format!("echo started >>starts; python3 server.py {kind}");
        project.stored(
            kind,
            &[&VERIFY[..], &["--serve", &server, "--instances", "1"]].concat(),
            "exec 3<>/dev/tcp/127.0.0.1/$LEASEHOLD_PORT; echo >&3; cat <&3",
        )
    };
    test("ThreadingTCPServer").has("verify_failed", "found", "").has(
        "deleted_by_anothers_release",
        "clean",
        "",
    );
    assert_eq!(
        project.read("starts").lines().count(),
        2,
        "for all schedules, and for source lines"
    );
    test("TCPServer").says(
        3,
        "Nothing checked: no schedule could be judged, because the web server handles one",
    );
}

#[test]
#[ignore = "slow"]
fn a_broken_option_is_an_error() {
    for (options, error) in [
        (&["--setup", "echo no such table; exit 3"][..], "| no such table"),
        (&["--setup", "sleep 60", "--timeout", "1s"], "--setup did not end within 1s"),
        (&["--verify", "sleep 60", "--timeout", "1s"], "--verify did not end within 1s"),
        (&["--verify", "./missing"], "--verify could not check anything"),
        (&["--verify", " "], "the command is empty"),
        (&["--serve", "exit 4"], "--serve ended with exit code 4"),
        (&["--serve", "sleep 60", "--timeout", "1s"], "--serve did not listen"),
        (&["--via", "PATH"], "has no address"),
        (&["--via", "postgres://localhost:1"], "the name of a variable"),
        (&["--lose-lock"], "needs a check"),
        (&["--crash"], "--crash needs a check"),
        (&["--copies", "3"], "--copies needs a check"),
        (&["--copies", "5"], "5"),
        (&["--verify", "true", "--fail-requests"], "name its variable with --via"),
        (&["--instances", "1"], "--instances needs --serve or --worker"),
        (&["--serve", "true", "--instances", "0"], "0"),
        (&["--require", "ran_twice"], "add --once"),
    ] {
        let ended = Project::new().run(options, CORRECT);
        assert!(ended.code == 2 && ended.stderr.contains(error), "{options:?}: {ended:?}");
    }
}

#[test]
#[ignore = "slow"]
fn ctrl_c_ends_the_users_commands() {
    for option in ["--setup", "--verify", "--serve"] {
        let project = Project::new();
        let arguments =
            ["test", "--quiet", option, "setsid sleep 600 & echo $! >pid; wait", "--", "true"];
        let mut test = command(project.folder.path(), &arguments).spawn().unwrap();
        assert!(eventually(|| project.read("pid").ends_with('\n')));
        signal(test.id(), "INT");
        assert!(!test.wait().unwrap().success());
        assert!(!Path::new("/proc").join(project.read("pid").trim()).exists(), "{option}");
    }
}

#[test]
#[ignore = "slow"]
fn without_options_a_read_before_the_lock_is_a_warning_nightly() {
    for (job, verdict) in [
        ("load; lock; store; unlock", "found"),
        ("r hget h a; lock; r hset h a $$; unlock", "found"),
        ("r hget h a; lock; r hset h b $$; unlock", "clean"),
        ("r hget h a; lock; r hget h a; r hset h a $$; unlock", "clean"),
        ("load; lock; r incr count; unlock", "clean"),
    ] {
        let report = Project::new().test(&[], &format!("TTL=2000; {job}"));
        report.has("read_before_lock", verdict, "\"severity\":\"warning\"");
    }
}

#[test]
#[ignore = "slow"]
fn without_options_check_then_set_has_two_holders_nightly() {
    let work = "for step in $(seq 15); do echo step $step; sleep 0.1; done";
    let project = Project::new();
    let job = format!(
        "sleep 0.$((RANDOM % 5)); r get mutex | grep -q 1 && exit; r setex mutex 3 1; {work}; r del mutex"
    );
    project.test(&[], &job).exits(1).is("two_holders", "found");
    project
        .test(&["--replay", "counterexamples/two_holders.toml"], &format!("lock; {work}; unlock"))
        .exits(0)
        .is("two_holders", "clean");
}

#[test]
#[ignore = "slow"]
fn a_waiter_that_subscribes_too_late_misses_the_release_nightly() {
    let job = |after_subscription: &str| {
        format!(
            r#"if ! try; then
                exec 3<>/dev/tcp/127.0.0.1/${{REDIS_URL##*:}}
                printf '*2\r\n$9\r\nSUBSCRIBE\r\n$4\r\nfree\r\n' >&3
                until read -r line <&3 && [[ $line = :1* ]]; do :; done
                {after_subscription} || {{ read -r line <&3; lock; }}
            fi
            load; store; unlock; r publish free 1"#
        )
    };
    Project::new().verify(&["--fail-fast"], &job("false")).is("lock_order_deadlock", "found");
    Project::new().verify(&[], &job("try")).exits(0).is("verify_failed", "clean");
}

#[test]
#[ignore = "slow"]
fn a_pass_is_short_and_keeps_its_own_gaps_in_view() {
    let text = Project::new().run(&VERIFY, &format!("TTL=9000; {CORRECT}")).stdout;
    let lines = Vec::from_iter(
        text.lines().filter(|it| !it.starts_with("warning") && !it.starts_with("  ")),
    );
    assert!(
        lines.len() <= 10 && lines[0].starts_with("Passed: ") && !lines[0].contains("not "),
        "{text}"
    );
    assert!(text.contains("still waited after") && !text.contains("equivalent"), "{text}");
    assert!(text.ends_with("ok: your check passed while messages to Redis were held\n"), "{text}");
}

#[test]
#[ignore = "slow"]
fn three_correct_copies_pass() {
    let verify = r#"test "$(redis-cli -u "$REDIS_URL" get count)" = 3"#;
    Project::without_waits()
        .test(&["--verify", verify, "--copies", "3"], CORRECT)
        .says(0, "Passed");
}
