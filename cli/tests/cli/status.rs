//! `leasehold status`, and the keys that `run` leaves on real servers.

use std::io::{BufRead, BufReader};
use std::process::Command;
use std::sync::Once;

use leasehold::blocking::Client;
use leasehold_tests::relay::Relay;
use leasehold_tests::{LONG_TTL, Server, TIMEOUT, binary, ms, programs, servers, urls};

use crate::run::{finish, run};

fn status(urls: &[String], options: &[&str]) -> (i32, String) {
    let mut command = Command::new(binary());
    command.args(["status", "--key", "k", "--node-timeout", "2s"]).args(options);
    let output = command.args(urls.iter().flat_map(|url| ["--node", url])).output().unwrap();
    assert_eq!(output.stderr.is_empty(), output.status.code() != Some(2), "{output:?}");
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn the_answer_comes_first_and_is_the_exit_code() {
    let mut servers = servers(3);
    let urls = urls(&servers);
    let expect = |options: &[&str], expected, start| {
        let (code, text) = status(&urls, options);
        assert!(code == expected && text.starts_with(start), "{code} {text}");
    };
    expect(&["--max-ttl", "1h"], 69, "unknown");
    expect(&["--fresh-servers"], 0, "free");
    expect(&["--node", "nonsense"], 2, "");
    servers.iter().for_each(|server| server.query(&["HSET", "k", "field", "value"]));
    expect(&[], 73, "locked forever");
    servers.truncate(1);
    expect(&["--connect-timeout", "200ms"], 69, "unknown");
}

#[test]
fn a_pattern_is_not_called_free_without_a_note() {
    let servers = servers(1);
    servers[0].query::<()>(&["SET", "k:1", "token"]);
    let has_note = |key: &str| {
        let arguments =
            ["status", "--fresh-servers", "--node-timeout", "2s", "--key", key, "--node"];
        let output = Command::new(binary()).args(arguments).args(urls(&servers)).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(text.starts_with("free"), "{text}");
        text.contains("takes no pattern")
    };
    assert!(has_note("k:*") && !has_note("k:2"));
}

#[test]
#[ignore = "needs other programs"]
fn a_minimum_hold_outlasts_run_and_status_shows_it() {
    for program in programs() {
        let servers = [Server::start_program(program)];
        let options = ["--no-wait", "--min-hold", "1h"];
        assert_eq!(finish(run(&servers, &["--min-hold", "25h"], &["true"])).0, 2);
        let folder = tempfile::tempdir().unwrap();
        let mut first = run(&servers, &options, &["false"]);
        first.env("LEASEHOLD_RECORD", folder.path());
        assert_eq!(finish(first), (1, String::new()));
        assert_eq!(finish(run(&servers, &options, &["true"])).0, 73);
        let conform = Command::new(binary()).arg("conform").arg(folder.path()).output().unwrap();
        assert!(conform.status.success(), "{conform:?}");

        let (code, text) = status(&urls(&servers), &["--json"]);
        let json: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert!(code == 73 && json["state"] == "locked" && json["lease_id"].is_string(), "{text}");
        assert!((3_000_000..=3_600_001).contains(&json["expires_in_ms"].as_u64().unwrap()));
        assert!(!text.contains(&servers[0].get("k").unwrap()), "{text}");
    }
}

#[test]
fn status_shows_the_label_of_the_holder() {
    let servers = servers(1);
    let builder =
        leasehold::Client::builder().nodes(urls(&servers)).fresh_servers(true).ttl(LONG_TTL);
    let client = Client::connect_with(builder.connect_timeout(TIMEOUT).label("web-3")).unwrap();
    let _guard = client.acquire("k").unwrap();
    let (_, text) = status(&urls(&servers), &[]);
    assert!(text.starts_with(r#"locked by "web-3" for"#), "{text}");
    assert!(text.contains(r#" of "web-3", ends in"#), "{text}");
    let (_, json) = status(&urls(&servers), &["--json"]);
    let fields: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!([&fields["label"], &fields["nodes"][0]["label"]], ["web-3"; 2]);
    assert!(!(text + &json).contains(&servers[0].get("k").unwrap()[..16]));
}

#[test]
fn run_says_that_it_waits_for_a_key_without_a_ttl() {
    let servers = servers(1);
    servers[0].query::<()>(&["SET", "k", "data"]);
    let mut waiting = run(&servers, &["--node-timeout", "2s"], &["true"]).spawn().unwrap();
    let line = BufReader::new(waiting.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    servers[0].flush();
    assert!(waiting.wait().unwrap().success() && line.contains("no TTL"), "{line}");
}

#[test]
fn the_prefix_names_the_counter() {
    let servers = servers(1);
    assert_eq!(finish(run(&servers, &["--fenced", "--internal-prefix", "shop:"], &["true"])).0, 0);
    assert_eq!(servers[0].query::<Vec<String>>(&["KEYS", "*"]), ["shop:fencing"]);
    assert_eq!(finish(run(&servers, &["--fenced", "--internal-prefix", ""], &["true"])).0, 2);
}

#[test]
fn no_exit_code_cancels_a_minimum_hold() {
    for (script, code) in [("echo WORK; /no/such/program", 127), ("echo WORK; /dev/null", 126)] {
        let servers = servers(1);
        let options = ["--no-wait", "--min-hold", "1h"];
        assert_eq!(finish(run(&servers, &options, &["sh", "-c", script])).0, code);
        assert_eq!(finish(run(&servers, &options, &["true"])).0, 73);
    }
}

#[test]
fn status_waits_for_a_server_that_is_still_connecting() {
    let servers = servers(3);
    servers[1..].iter().for_each(|server| server.query(&["SET", "k", "data"]));
    let delay = Once::new();
    let slow =
        Relay::start(&servers[2], move |_| delay.call_once(|| std::thread::sleep(ms(1_000))));
    let mut command = Command::new(binary());
    command.args(["status", "--key", "k", "--node-timeout", "7s", "--connect-timeout", "30s"]);
    for url in [servers[0].url(), servers[1].url(), slow.url()] {
        command.args(["--node", &url]);
    }
    assert_eq!(finish(command), (73, String::new()));
}

#[test]
fn with_ordered_commands_a_token_is_counted_only_once() {
    for (options, calls) in [(&["--fenced"][..], 2), (&["--fenced", "--ordered-commands"], 1)] {
        let servers = servers(1);
        let options = [options, &["--ttl", "30s", "--node-timeout", "7s"]].concat();
        assert_eq!(finish(run(&servers, &options, &["true"])), (0, String::new()));
        let stats: String = servers[0].query(&["INFO", "commandstats"]);
        assert!(stats.contains(&format!("cmdstat_xadd:calls={calls},")), "{stats}");
    }
}
