//! One secret for each way in. No command may print or save it, unless it is asked to.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use leasehold_tests::command::{Ended, command};
use leasehold_tests::{Server, eventually, signal};

/// Each secret has this word.
const SECRET: &str = "planted";
const RELEASE: &str =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0";

/// A lock, and data that is stored like one: sessions, throttles, a one-time code, and a key without a TTL.
fn traffic() -> Vec<Vec<&'static str>> {
    let lines = [
        "SET lock:report planted-token-0123456789 NX PX 60000",
        "EVAL RELEASE 1 lock:report planted-token-0123456789",
        "SET :1:django.contrib.sessions.cacheplanted7k2m9q4w planted-value NX EX 1209600",
        "SET throttle:login:planted@example.org 1 NX EX 60",
        "SET throttle:login:planted@example.org 1 NX EX 60",
        "DEL throttle:login:planted@example.org",
        "SET planted@example.org:seen 1 NX EX 60",
        "SET plantedcookie 1 NX EX 60",
        "SET otp:planted@example.org 482913 NX EX 60",
        "EVAL RELEASE 1 otp:planted@example.org 482913",
        "SET job:planted@example.org planted-a-0123456789 NX PX 60000",
        "FLUSHALL",
        "SET job:planted@example.org planted-b-0123456789 NX PX 60000",
        "DEL job:planted@example.org",
    ];
    let word = |word| if word == "RELEASE" { RELEASE } else { word };
    lines.map(|line| line.split(' ').map(word).collect()).into()
}

/// All that a command has printed, and all files in its folder.
fn outputs(ended: &Ended, folder: &Path) -> String {
    let files = walkdir::WalkDir::new(folder).into_iter().map(Result::unwrap);
    let files = files.filter(|entry| entry.file_type().is_file());
    let texts = files.map(|file| fs::read_to_string(file.path()).unwrap());
    texts.chain([ended.stdout.clone(), ended.stderr.clone()]).collect()
}

#[track_caller]
fn assert_hidden(ended: &Ended, folder: &Path, shown: &str) {
    let all = outputs(ended, folder);
    assert!(all.contains(shown), "{shown} is missing in {all}");
    assert!(!all.contains(SECRET), "{all}");
}

fn diagnose_in_all_forms(logs: &Path, shown: &str) {
    for options in [&["--verbose", "--html", "page.html"][..], &["--json"]] {
        let folder = tempfile::tempdir().unwrap();
        let ended = command(folder.path(), &["diagnose"]).args(options).arg(logs).output();
        assert_hidden(&ended.unwrap().into(), folder.path(), shown);
    }
}

#[test]
fn a_capture_and_its_results_have_only_the_keys_of_locks() {
    let (server, folder) = (Server::start(), tempfile::tempdir().unwrap());
    let arguments = ["diagnose", "--node", &server.url(), "--save", "logs", "--html", "page.html"];
    let capture = command(folder.path(), &arguments).spawn().unwrap();
    assert!(eventually(|| server.query::<String>(&["CLIENT", "LIST"]).contains("flags=O")));
    traffic().iter().for_each(|words| server.query::<()>(words));
    // The log is buffered, so it has all of the traffic once it has the start of this.
    let log = folder.path().join("logs/node0.log");
    assert!(eventually(|| {
        server.query::<()>(&["SET", "last:line", "1", "NX"]);
        fs::read_to_string(&log).unwrap().contains("last:")
    }));
    signal(capture.id(), "INT");
    let ended = capture.wait_with_output().unwrap().into();
    assert_hidden(&ended, folder.path(), "\"SET\" \"lock:report\"");
    diagnose_in_all_forms(&log, "lock:report");
}

#[test]
fn a_recording_of_the_proxy_has_only_the_keys_of_locks() {
    let (server, folder) = (Server::start(), tempfile::tempdir().unwrap());
    let arguments = ["proxy", "--listen", "127.0.0.1:0", "--to", &server.url(), "--save", "logs"];
    let mut proxy = command(folder.path(), &arguments).spawn().unwrap();
    let mut notices = std::io::BufReader::new(proxy.stderr.as_mut().unwrap());
    let mut first = String::new();
    std::io::BufRead::read_line(&mut notices, &mut first).unwrap();
    let url = first.split(' ').find(|word| word.starts_with("redis://")).unwrap();
    let mut client = redis::Client::open(url).unwrap().get_connection().unwrap();
    for words in traffic() {
        redis::cmd(words[0]).arg(&words[1..]).exec(&mut client).unwrap();
    }
    signal(proxy.id(), "HUP");
    let ended: Ended = proxy.wait_with_output().unwrap().into();
    assert_eq!(ended.code, 0, "a hang-up ends it like Ctrl-C: {ended:?}");
    assert_hidden(&ended, folder.path(), "\"SET\" \"lock:report\"");
    diagnose_in_all_forms(&folder.path().join("logs"), "lock:report");
}

#[test]
fn the_result_of_a_raw_log_hides_the_keys_that_may_be_no_locks() {
    let record = |(second, words): (usize, Vec<&str>)| {
        format!("17000000{second:02}.000000 [0 10.0.0.1:{second}] \"{}\"\n", words.join("\" \""))
    };
    let inputs = tempfile::tempdir().unwrap();
    let log = inputs.path().join("node0.log");
    let possible = include_str!("../released/d72e991/possible.log");
    let key = possible.split('"').nth(3).unwrap();
    let private = possible.replace(&format!("\"{key}\""), "\"job:planted@example.org\"");
    let data = traffic().into_iter().skip(2).enumerate().map(record).collect();
    for (text, shown) in [(private, "job:???????@???????.???"), (data, "throttle:*")] {
        fs::write(&log, text).unwrap();
        diagnose_in_all_forms(&log, shown);
        let asked = command(inputs.path(), &["diagnose", "--show-tokens", "node0.log"]).output();
        assert!(Ended::from(asked.unwrap()).stdout.contains(SECRET));
    }
}

#[test]
#[ignore = "slow"]
fn no_command_shows_the_password_of_a_database_client() {
    let tools = tempfile::tempdir().unwrap();
    for client in ["mysql", "mongosh", "sqlcmd"] {
        symlink("/bin/echo", tools.path().join(client)).unwrap();
    }
    let path = format!("{}:{}", tools.path().display(), std::env::var("PATH").unwrap());
    let job = "redis-cli -u $REDIS_URL SET lock:a t$$ NX PX 9000; mongosh -u app -p plantedtwo shop; \
               echo charged; redis-cli -u $REDIS_URL DEL lock:a";
    let server = Server::start();
    let url = server.url();
    let commands: [(&[&str], &str); 4] = [
        (
            &[
                "test",
                "--fail-fast",
                "--once",
                "charged",
                "--junit",
                "r.xml",
                "--html",
                "r.html",
                "--setup",
                "mysql -uroot -pplantedone shop",
                "--",
                "sh",
                "-c",
                job,
            ],
            "-p***",
        ),
        (&["test", "--json", "--setup", "sqlcmd -P plantedone; exit 1", "--", "true"], "-P ***"),
        (
            &[
                "fake",
                "--port",
                "0",
                "--seeds",
                "0..2",
                "--",
                "sh",
                "-c",
                "mysql -pplanted; echo $API_TOKEN; exit 1",
            ],
            "-p***",
        ),
        (
            &["run", "--node", &url, "--key", "k", "--", "missing/mysql", "-pplanted"],
            "missing/mysql",
        ),
    ];
    for (arguments, shown) in commands {
        let folder = tempfile::tempdir().unwrap();
        let mut program: Command = command(folder.path(), arguments);
        let ended = program
            .env("PATH", &path)
            .env("GITHUB_ACTIONS", "true")
            .env("API_TOKEN", "plantedthree")
            .output();
        assert_hidden(&ended.unwrap().into(), folder.path(), shown);
    }
}
