//! `leasehold test --virtual-time`, on jobs that would take minutes or hours in real time.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::time::Duration;
use std::{fs, thread};

use leasehold_tests::command::leasehold;
use leasehold_tests::{Program, program_path, programs};
use tempfile::TempDir;

use crate::test_hazards::{CLIENT, test_in};

/// Tests a script for bash, and returns the exit code and the JSON.
fn test(folder: &TempDir, options: &[&str], script: &str) -> (i32, String) {
    fs::write(folder.path().join("job"), format!("{CLIENT}{script}")).unwrap();
    let words = [&["test", "--quiet", "--json", "--virtual-time"], options, &["--", "bash", "job"]];
    let ended = leasehold(folder.path(), &words.concat());
    (ended.code, ended.stdout + &ended.stderr)
}

/// A job with a TTL of a minute, which waits four minutes for its lock, and then does this.
fn impatient(then: &str) -> String {
    format!(
        r#"until ask SET lock:job "$token" NX PX 60000; do ((++tries < 8)) || {then}; sleep 30; done
        work; release lock:job"#
    )
}

#[test]
#[ignore = "slow"]
fn a_wait_of_minutes_is_seen_to_end_and_its_plan_keeps_that_patience() {
    let folder = tempfile::tempdir().unwrap();
    let (code, json) = test(&folder, &[], &impatient("break"));
    assert!(code == 1 && json.contains("works_after_denial.toml --virtual-time"), "{json}");
    let replay = ["--replay", "counterexamples/works_after_denial.toml"];
    let plan = fs::read_to_string(folder.path().join(replay[1])).unwrap();
    assert!(plan.contains("patience = \"5m\""), "{plan}");

    let (code, json) = test(&folder, &replay, &impatient("{ sleep 40; break; }"));
    assert_eq!(code, 1, "a longer wait is no fix: {json}");
    let (code, json) = test(&folder, &replay, &impatient("exit 3"));
    assert!(code == 0 && json.contains("time was virtual"), "{json}");
}

#[test]
#[ignore = "slow"]
fn one_denied_copy_is_watched_for_ten_minutes_unless_that_takes_real_time() {
    let folder = tempfile::tempdir().unwrap();
    let job =
        |waiting: &str| format!("until take lock:job; do {waiting}; done; work; release lock:job");
    let impatient = job("((++tries < 9)) || break; sleep 60");
    let (code, json) = test(&folder, &[], &impatient);
    let replay = ["--replay", "counterexamples/works_after_denial.toml"];
    let plan = fs::read_to_string(folder.path().join(replay[1])).unwrap();
    assert!(code == 1 && plan.contains("patience = \"10m\""), "{plan}{json}");
    assert_eq!(test(&folder, &replay, &impatient).0, 1);

    fs::write(folder.path().join(replay[1]), plan.replace("patience", "#")).unwrap();
    assert_eq!(test(&folder, &[&replay[..], &["--patience", "1m"]].concat(), &impatient).0, 0);
    for (waiting, said) in [("sleep 60", "after 10m;"), ("sleep 0.01", "would take real time")] {
        let (code, json) = test(&folder, &replay, &job(waiting));
        assert!(code == 0 && json.contains(said), "{json}");
    }
}

#[test]
#[ignore = "slow"]
fn what_nearly_every_lock_has_is_a_note_in_the_text_and_a_warning_in_json() {
    let folder = tempfile::tempdir().unwrap();
    let run = |options: &[&str]| {
        let options = [&["--virtual-time", "--patience", "3s"], options].concat();
        test_in(&folder, &options, "no_cleanup raises no_renewal steps=8").quiet()
    };
    let (code, text) = run(&[]);
    assert!(
        code == 0 && text.contains(": 0 hazards found, ") && !text.contains("warning"),
        "{text}"
    );
    assert!(
        text.contains("[blocked_by_own_key]") && text.contains("[release_fails_job]"),
        "{text}"
    );
    let (_, json) = run(&["--json"]);
    assert!(json.contains(": 2 warnings, "), "{json}");
}

#[test]
#[ignore = "needs other programs"]
fn the_clock_of_each_server_follows_the_jumps() {
    let folder = tempfile::tempdir().unwrap();
    let job = r#"for _ in {1..100}; do
            ask SET probe 1 PX 100; read -t 0.2 -r <&3; ask EXISTS probe && exit 8
        done; exit 7"#;
    for server in programs() {
        let options = ["--server", program_path(server).unwrap().to_str().unwrap()];
        let (_, json) = test(&folder, &options, job);
        assert!(json.contains("exit code 7"), "{server:?}: {json}");
    }
}

#[test]
fn the_first_run_gets_more_time_for_a_long_ttl_unless_the_user_has_set_it() {
    let folder = tempfile::tempdir().unwrap();
    let job = r#"ask SET lock:job "$token" NX PX 500000; sleep 400; release lock:job; exit 7"#;
    let (_, json) = test(&folder, &[], job);
    assert!(json.contains("exit code 7"), "{json}");
    let (_, json) = test(&folder, &["--timeout", "5m"], job);
    assert!(json.contains("within 5m"), "{json}");
}

#[test]
fn a_blocking_command_times_out_as_punctually_as_in_real_time() {
    let job = r#"began=${EPOCHREALTIME//[.,]/}
        for _ in {1..10}; do ask BLPOP jobs 0.15; done
        exit $(( (${EPOCHREALTIME//[.,]/} - began) < 4000000 ? 7 : 8 ))"#;
    let (_, json) = test(&tempfile::tempdir().unwrap(), &[], job);
    assert!(json.contains("exit code 7"), "{json}");
}

#[test]
fn another_server_is_refused_unless_via_names_it_and_then_it_has_its_time() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let _ = BufReader::new(&client).read_line(&mut String::new());
            for part in ["o", "k\n"] {
                thread::sleep(Duration::from_millis(800));
                let _ = client.write_all(part.as_bytes());
            }
        }
    });
    let folder = tempfile::tempdir().unwrap();
    let job =
        r#"exec 4<>"/dev/tcp/127.0.0.1/${MOCK##*:}"; echo hello >&4; read -t 10 -r <&4 && exit 7"#;
    let project = format!(
        "version = 1\n[test.job]\ncommand = 'bash job'\nvirtual-time = true\nenv.MOCK = '{address}'\n"
    );
    fs::write(folder.path().join("job"), job).unwrap();
    fs::write(folder.path().join("leasehold.toml"), project).unwrap();

    let refused = leasehold(folder.path(), &["test", "--quiet"]);
    let said = refused.stderr;
    assert!(
        said.contains(&format!("bash connects to {address}")) && said.contains("--via"),
        "{said}"
    );
    assert_eq!(refused.code, 2);
    let options = ["test", "--json", "--via", "MOCK", "--verify", "true"];
    let json = leasehold(folder.path(), &options).stdout;
    assert!(json.contains("exit code 7"), "{json}");
    assert!(json.contains("real speed while runs waited for a server of --via"), "{json}");
}

#[test]
fn a_long_test_in_real_time_suggests_the_option_once() {
    program_path(Program::Redis).expect("install redis-server");
    let folder = tempfile::tempdir().unwrap();
    let hints = |options: &[&str]| {
        let ended = leasehold(folder.path(), &[&["test"], options, &["--", "false"]].concat());
        ended.stderr.matches("--virtual-time skips the waiting").count()
    };
    assert_eq!(hints(&["--for", "1m"]), 1);
    assert_eq!(hints(&["--for", "1s"]), 0);
    assert_eq!(hints(&["--for", "1m", "--virtual-time"]), 0);
}

#[test]
#[ignore = "waits for five minutes"]
fn a_run_that_stays_at_real_speed_ends_at_the_limit_in_real_time_nightly() {
    let folder = tempfile::tempdir().unwrap();
    let file = fs::File::create(folder.path().join("busy")).unwrap();
    rustix::fs::flock(&file, rustix::fs::FlockOperation::LockExclusive).unwrap();
    let began = leasehold_tests::now();
    let (code, said) =
        test(&folder, &[], r#"ask SET lock:job "$token" NX PX 60000; flock busy true"#);
    assert!(code == 2 && began.elapsed() >= Duration::from_secs(300), "{said}");
}
