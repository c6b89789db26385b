//! `leasehold test` with programs that outlive a run: `--worker`, the start of `--serve`, and their instances.

use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::process::Stdio;

use leasehold_tests::command::{Ended, command, leasehold};
use leasehold_tests::eventually;
use tempfile::TempDir;

use crate::test_hazards::without_waits;

const FUNCTIONS: &str = r#"
r() { redis-cli -u "$REDIS_URL" "$@"; }
lock() { until r set lock:job$OWN "token-of-${PROCESS:-$$}" nx px 600000 | grep -q OK; do sleep 0.05; done; }
unlock() {
    r eval "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end" 1 lock:job$OWN "token-of-${PROCESS:-$$}" >/dev/null
}
load() { paid=$(r get paid); }
pay() { [ -n "$paid" ] || { echo charged; r set paid 1 >/dev/null; }; }
queue() { r lpush jobs $$ >/dev/null; }
await() { r brpop done:$$ 0 >/dev/null; }
work() { while id=$(r brpop jobs 0 | tail -n 1); do bash job; r rpush "done:$id" 1 >/dev/null; done; }
get() { exec 3<>/dev/tcp/127.0.0.1/$LEASEHOLD_PORT && echo "$1" >&3 && cat <&3; }
"#;
/// Runs the line that a client sends.
const SERVER: &str = "import os, socketserver, subprocess
def handle(client, *_):
    subprocess.run(['bash', '-c', b'. ./functions; ' + client.recv(100)], stdout=client)
socketserver.ThreadingTCPServer(('127.0.0.1', int(os.environ['LEASEHOLD_PORT'])), handle).serve_forever()";
const WORKER: [&str; 2] = ["--worker", "bash worker"];
const SERVE: [&str; 2] = ["--serve", "python3 server.py"];
const ONCE: [&str; 2] = ["--once", "charged"];
const FAULTY: &str = "load; lock; pay; unlock";
const CORRECT: &str = "lock; load; pay; unlock";

struct Project(TempDir);

impl Project {
    fn new(job: &str) -> Project {
        let project = Project(tempfile::tempdir().unwrap());
        fs::write(project.0.path().join("functions"), FUNCTIONS).unwrap();
        fs::write(project.0.path().join("server.py"), SERVER).unwrap();
        project.script("job", job);
        // Only the runs for source lines have this variable. Each of those starts the worker anew.
        project
            .script("worker", "[ -v LEASEHOLD_USER_BASE ] || echo started >>starts; work & work");
        project
    }

    fn script(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), format!(". ./functions\n{text}")).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap_or_default()
    }

    fn test(&self, options: &[&[&str]], client: &str) -> Ended {
        self.test_in_real_time(&[&without_waits(&options.concat())], client)
    }

    fn test_in_real_time(&self, options: &[&[&str]], client: &str) -> Ended {
        self.script("client", client);
        let start = ["test", "--quiet", "--patience", "1s"];
        let arguments = [&start[..], &options.concat(), &["--", "bash", "client"]];
        leasehold(self.0.path(), &arguments.concat())
    }
}

/// Whatever the width of the lines.
#[track_caller]
fn assert_says(ended: &Ended, code: i32, texts: &[&str]) {
    let output = [&ended.stdout[..], &ended.stderr].join(" ");
    let output = Vec::from_iter(output.split_whitespace()).join(" ");
    assert!(ended.code == code && texts.iter().all(|text| output.contains(text)), "{ended:?}");
}

#[test]
#[ignore = "slow"]
fn a_worker_starts_once_and_its_output_is_checked() {
    let project = Project::new(FAULTY);
    let verify = ["--verify", "grep -q charged $LEASEHOLD_LOGS/worker.log"];
    let ended = project.test_in_real_time(
        &[&WORKER, &ONCE, &verify, &["--instances", "1", "--verbose"]],
        "queue; await",
    );
    assert_says(&ended, 1, &["[ran_twice]", "a running worker", "--worker 'bash worker'"]);
    assert!(!ended.stdout.contains("check of the data failed"), "{ended:?}");
    // The second start may follow the scenario that kills a copy while it waits for its job.
    assert!(project.read("starts").lines().count() <= 2, "{}", project.read("starts"));
}

#[test]
#[ignore = "slow"]
fn a_correct_worker_of_the_project_file_is_not_accused() {
    let project = Project::new(CORRECT);
    let file = "version = 1\n[test.a]\ncommand = 'false'\nworker = 'bash worker'\nonce = 'charged'";
    fs::write(project.0.path().join("leasehold.toml"), file).unwrap();
    let ended = project.test(&[&["a", "--allow", "crash_blocks_lock"]], "queue; await");
    assert_says(&ended, 0, &["Passed", "schedules played"]);
}

#[test]
#[ignore = "slow"]
fn each_job_goes_to_a_worker_of_its_own_although_the_other_is_blocked_for_one() {
    let project = Project::new(CORRECT);
    project.script("worker", "export OWN=:${TMPDIR: -1}; work & work & work");
    let ended = project.test(&[&WORKER, &ONCE, &["--fail-fast"]], "queue; await");
    assert_says(&ended, 1, &["[ran_twice]", "it needs two instances"]);
    let replay = ["--replay", "counterexamples/ran_twice.toml"];
    assert_says(&project.test(&[&WORKER, &ONCE, &replay], "queue; await"), 1, &["two instances"]);
    let ended = project.test(&[&WORKER, &ONCE, &replay, &["--instances", "1"]], "queue; await");
    assert_says(&ended, 2, &["the plan needs two instances"]);
}

#[test]
#[ignore = "slow"]
fn each_copy_has_its_own_server_and_the_log_has_the_output_of_both() {
    let project = Project::new(&format!("echo served by $LEASEHOLD_PORT >&2; {CORRECT}"));
    let verify = "test $(grep 'served by' $LEASEHOLD_LOGS/server.log | sort -u | wc -l) = 1";
    let ended = project.test(&[&SERVE, &["--verify", verify]], "get 'bash job'");
    assert_says(&ended, 3, &["Partly checked", "the check fails on two even without any overlap"]);
}

#[test]
#[ignore = "slow"]
fn a_second_instance_that_cannot_start_leaves_a_partial_result() {
    let project = Project::new(CORRECT);
    let serve = [
        "--serve",
        "flock -n pid python3 server.py || { echo at redis://me:hunter22@db; exit 3; }",
    ];
    let ended = project.test(&[&serve, &ONCE, &["--require", "ran_twice"]], "get 'bash job'");
    assert_says(
        &ended,
        3,
        &["Partly checked", "only one instance was tested", "exit code 3 (at redis"],
    );
    assert!(!ended.stdout.contains("hunter22"), "{ended:?}");
    let ended = project.test(&[&serve, &ONCE, &["--instances", "1"]], "get 'bash job'");
    assert_says(&ended, 0, &["Passed", "were held, on one instance"]);
}

#[test]
#[ignore = "slow"]
fn a_crash_kills_the_server_or_worker_and_starts_it_again() {
    let verify = ["--verify", "test $(redis-cli -u $REDIS_URL get charges) = 1"];
    let options = ["--crash", "--instances", "1", "--fail-fast"];
    for (daemon, client) in [(SERVE, "get 'bash job'"), (WORKER, "queue; await")] {
        let project =
            Project::new(r#"lock; load; [ -n "$paid" ] || r incr charges; r set paid 1; unlock"#);
        let ended = project.test(&[&daemon, &verify, &options], client);
        assert_says(&ended, 1, &["[verify_failed]", "KILLED AT", "STARTS AGAIN"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_key_of_a_server_gives_an_error_only_if_it_is_named_or_has_kept_a_copy_out() {
    let project = Project::new("lock; load; pay; r del lock:job");
    let test = |options: &[&str]| project.test(&[&SERVE, options], "get 'bash job'");
    assert_says(&test(&[]), 3, &["[deleted_by_anothers_release]", "name it with --key"]);
    assert_says(
        &test(&["--key", "lock:job", "--fail-fast"]),
        1,
        &["[deleted_by_anothers_release]"],
    );
    assert_says(
        &test(&["--once", "charged", "--instances", "1"]),
        1,
        &["[deleted_by_anothers_release]"],
    );
}

#[test]
#[ignore = "slow"]
fn a_server_with_one_token_for_all_its_leases_is_not_accused_by_its_own_key() {
    let project = Project::new(&format!("PROCESS=$LEASEHOLD_PORT; {CORRECT}"));
    let ended = project.test(&[&SERVE, &["--key", "lock:job", "--verbose"]], "get 'bash job'");
    assert_says(&ended, 3, &["have the same token"]);
}

#[test]
#[ignore = "slow"]
fn a_web_server_queues_jobs_for_a_worker() {
    let ended = Project::new(FAULTY)
        .test(&[&SERVE, &WORKER, &ONCE, &["--fail-fast"]], "get 'queue; await'");
    assert_says(&ended, 1, &["[ran_twice]"]);
}

#[test]
#[ignore = "slow"]
fn a_command_that_does_not_wait_for_its_job_is_not_judged() {
    // An early check would accuse this job, and so would a run that ends during its lease.
    let project = Project::new("lock; load; sleep 4; pay; unlock");
    let verify = ["--verify", "test $(redis-cli -u $REDIS_URL get paid) = 1"];
    let ended = project.test(&[&WORKER, &verify], "queue; sleep 0.7");
    assert_says(&ended, 3, &["Nothing checked: the command does not wait for its job"]);
    assert!(!ended.stdout.contains("error:") && !ended.stdout.contains("warning:"), "{ended:?}");

    let project = Project::new(CORRECT);
    project.script("other", "queue");
    let ended = project.test(&[&WORKER, &ONCE, &["--other", "bash other"]], "queue; await");
    assert_says(&ended, 3, &["Nothing checked: the command of --other does not wait"]);
}

#[test]
#[ignore = "slow"]
fn a_job_that_its_copy_has_given_up_on_does_not_reach_the_next_run() {
    let slow = "if rm slow 2>&-; then echo began >>job.log; sleep 3; echo ended >>job.log; fi";
    let project = Project::new(&format!("{slow}; {CORRECT}"));
    // The second copy gives up, once in the whole test.
    let client = "if ! mkdir $LEASEHOLD_STATE/first && mkdir once; then
        touch slow; queue; until [ -e job.log ]; do sleep 0.05; done; exit 1; fi; queue; await";
    project.test(&[&WORKER, &ONCE], client);
    assert_eq!(project.read("job.log"), "began\n");
}

#[test]
#[ignore = "slow"]
fn a_broken_worker_is_an_error() {
    let project = Project::new(CORRECT);
    project.script("dies", "r brpop jobs 0; echo out of memory; exit 5");
    for (options, error) in [
        (&["--worker", "exit 4"][..], "--worker ended with exit code 4"),
        (&["--worker", "bash dies"], "--worker ended with exit code 5"),
        (&["--worker", "sleep 60", "--timeout", "1s"], "sent no request to Redis within 1s"),
        (&["--worker", "true", "--for", "1s"], "--worker excludes --for"),
    ] {
        assert_says(&project.test(&[options], "queue; await"), 2, &[error]);
    }
}

#[test]
#[ignore = "slow"]
fn setup_may_fail_only_before_the_start() {
    let project = Project::new(FAULTY);
    project.script("setup", "get 'r del paid'");
    let ended =
        project.test(&[&SERVE, &ONCE, &["--setup", "bash setup", "--fail-fast"]], "get 'bash job'");
    assert_says(&ended, 1, &["[ran_twice]"]);

    let setup = ["--setup", "echo no table; exit 3"];
    assert_says(&project.test(&[&SERVE, &setup], ""), 2, &["it must succeed before every run"]);
    let ended = project.test(&[&["--serve", "echo no data; exit 4"], &setup], "");
    let both = "| no data Before its start, --setup ended with exit code 3. Its output ends with: | no table";
    assert_says(&ended, 2, &["--serve ended with exit code 4", both]);
}

#[test]
#[ignore = "slow"]
fn only_an_allowed_stranger_on_the_port_gets_a_connection() {
    for allowed in [&[][..], &["--allow-server", "localhost"]] {
        let project = Project::new("");
        let serve = "echo $LEASEHOLD_PORT >port; sleep 60";
        let arguments = [&["test", "--quiet", "--serve", serve], allowed, &["--", "true"]].concat();
        let mut test = command(project.0.path(), &arguments);
        let test = test.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        assert!(eventually(|| project.read("port").ends_with('\n')));
        let stranger = TcpListener::bind(format!("127.0.0.1:{}", project.read("port").trim()));
        let stranger = stranger.unwrap();
        let error = String::from_utf8(test.wait_with_output().unwrap().stderr).unwrap();
        stranger.set_nonblocking(true).unwrap();
        let is_spared = stranger.accept().is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
        assert_eq!(is_spared, allowed.is_empty(), "{error}");
        assert_eq!(error.contains("is no process of --serve"), allowed.is_empty(), "{error}");
    }
}

#[test]
#[ignore = "slow"]
fn a_server_that_is_still_starting_gets_more_than_a_minute_nightly() {
    let serve =
        "for step in $(seq 62); do echo migration $step; sleep 1; done; echo >migrated; exit 7";
    let project = Project::new("");
    let ended = project.test_in_real_time(&[&["--serve", serve]], "");
    assert_eq!((ended.code, project.read("migrated").as_str()), (2, "\n"), "{ended:?}");
}

#[test]
#[ignore = "slow"]
fn a_failed_command_is_quoted_line_by_line() {
    let project = Project::new("");
    project.script(
        "fails",
        r"printf 'one\rtwo\nredis://me:hunter22@db\n\xe2\x80\xae\a\e[2J.\n'; exit 3",
    );
    for option in ["--setup", "--serve", "--worker"] {
        let Ended { stderr, code, .. } = project.test(&[&[option, "bash fails"]], "");
        assert!(code == 2 && stderr.contains(":\n  | one\n  | two\n  | redis://"), "{stderr}");
        assert!(!stderr.contains("hunter22") && !stderr.contains(['\u{202e}', '\x07', '\x1b']));
    }
}
