//! What `leasehold fake` makes of the commands of its clients.

use std::io::{BufRead, BufReader, Read};
use std::time::Duration;

use leasehold_tests::command::command;
use leasehold_tests::signal;
use serde_json::Value;

pub(crate) const RENEW: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('pexpire', KEYS[1], ARGV[2]) end";
pub(crate) const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end";

/// Runs steps such as `a0 SET k v`, in which client `a` sends a command to node 0. Returns the exit
/// code and the output. The picture and the log are checked here.
fn observe(options: &[&str], steps: &str) -> (i32, String) {
    let folder = tempfile::tempdir().unwrap();
    let arguments = [&["fake", "--port=0", "--for=2m", "--svg=x.svg"], options].concat();
    let mut fake = command(folder.path(), &arguments).spawn().unwrap();
    let mut log = BufReader::new(fake.stderr.take().unwrap());
    let mut line = String::new();
    log.read_line(&mut line).unwrap();
    let urls: Vec<&str> = line.split_whitespace().skip(2).collect();
    let mut clients = std::collections::BTreeMap::new();
    for step in steps.split("; ") {
        let words: Vec<&str> = step.split(' ').collect();
        let request = match words[1..] {
            ["sleep"] => {
                std::thread::sleep(Duration::from_millis(30));
                continue;
            }
            ["acquire", token] => vec!["SET", "k", token, "NX", "PX", "600000"],
            ["renew", token] => vec!["EVAL", RENEW, "1", "k", token, "600000"],
            ["release", token] => vec!["EVAL", RELEASE, "1", "k", token],
            _ => words[1..].to_vec(),
        };
        let url = urls[words[0][1..].parse::<usize>().unwrap()];
        let connect = || redis::Client::open(url).unwrap().get_connection().unwrap();
        let client = clients.entry(words[0]).or_insert_with(connect);
        let reply = redis::cmd(request[0]).arg(&request[1..]).exec(client);
        assert!(reply.is_ok() || request[0].starts_with("UNKNOWN"), "{step}: {reply:?}");
    }
    signal(fake.id(), "INT");
    let output = fake.wait_with_output().unwrap();
    let picture = std::fs::read_to_string(folder.path().join("x.svg")).unwrap();
    roxmltree::Document::parse(&picture).unwrap();
    log.read_to_string(&mut line).unwrap();
    assert!(!line.contains('\x1b'), "{line:?}");
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

#[track_caller]
fn assert_says(options: &[&str], steps: &str, code: i32, says: &str) {
    let (actual, text) = observe(options, steps);
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(actual == code && text.contains(says), "{steps}: exit {actual}\n{text}");
}

/// A short token only joins a round that is quick, which no test on several nodes can promise.
fn with_unique_token(steps: &str) -> String {
    let steps = steps.split("; ").map(|step| match step.strip_suffix(" a") {
        Some(command) => format!("{command} holder-a"),
        None => step.to_owned(),
    });
    Vec::from_iter(steps).join("; ")
}

#[test]
fn a_first_renewal_after_the_release_is_an_error() {
    for release in ["release a", "DEL k"] {
        let steps = format!("a0 acquire a; a0 {release}; a0 renew a");
        assert_says(&["--nodes=1"], &steps, 1, "own_release] 1 lease renewed after the release");
        assert_says(&["--allow=renewal_after_own_release"], &steps, 0, "note: A renewal arrived");
    }
}

#[test]
fn a_late_renewal_at_one_of_three_nodes_is_an_error() {
    let steps = "a0 acquire a; a0 sleep; a1 acquire a; a1 sleep; a2 acquire a; a0 renew a; \
        a1 renew a; a0 release a; a1 release a; a2 release a; b2 renew a";
    assert_says(&[], &with_unique_token(steps), 1, "renewed after the release");
}

/// What go-redsync sends when its first try times out.
#[test]
fn a_retry_with_the_same_token_may_renew() {
    let steps = "a2 acquire a; a2 release a; a0 release a; a1 release a; b1 acquire a; \
        a0 acquire a; a1 acquire a; a2 acquire a; a0 renew a; a1 renew a; a2 renew a; \
        a0 release a; a1 release a; a2 release a";
    assert_says(&["--json"], &with_unique_token(steps), 0, "\"findings\": []");
    let steps = with_unique_token(&format!("{steps}; a1 renew a"));
    assert_says(&[], &steps, 1, "renewed after the release");
}

#[test]
fn clean_ups_counters_and_caches_are_no_second_holders() {
    for steps in [
        "a0 acquire a; a0 FLUSHDB; a0 acquire b; a0 release b",
        "a0 SET rate 0 NX EX 600; a0 INCR rate; b0 INCR rate",
        "a0 SET page old NX EX 600; b0 SET page new EX 600",
        "a0 acquire a; b0 MULTI; b0 SETNX k b; b0 EXPIRE k 600; b0 EXEC; a0 release a",
    ] {
        // Where there is no lock, nothing is checked.
        let code = if steps.contains("acquire") { 0 } else { 3 };
        assert_says(&["--nodes=1", "--json"], steps, code, "\"overlaps\": []");
    }
}

#[test]
fn a_destroyed_lease_is_an_error_unless_its_cause_is_allowed() {
    for destroy in ["FLUSHDB", "DEL k", "SET k other"] {
        let steps = format!("a0 acquire a; b0 {destroy}; a0 release a");
        assert_says(&["--nodes=1"], &steps, 1, "] 1 lease of k: ");
    }
    let steps = "a0 acquire a; b0 FLUSHDB; b0 acquire b; a0 renew a";
    for says in
        ["[two_holders] b got k at", "[flushed]", "→ Keep locks on a server that nobody flushes"]
    {
        assert_says(&["--nodes=1"], steps, 1, says);
    }
    assert_says(&["--nodes=1", "--allow=flushed"], steps, 0, "note: Two clients held");
}

#[test]
fn two_holders_after_a_fault_fail_until_its_cause_is_allowed() {
    for (fault, cause) in [
        ("JUMP 1h", "clock_jumped"),
        ("AMNESIA 0", "restarted_empty"),
        ("FAILOVER 0", "restarted_empty"),
    ] {
        let steps = format!("a0 acquire a; c0 FAKE {fault}; b0 acquire b; b0 release b");
        assert_says(&["--nodes=1"], &steps, 1, &format!("[{cause}]"));
        assert_says(&["--nodes=1", "--allow", cause], &steps, 0, "note: Two clients held");
    }
}

#[test]
fn a_clean_up_after_a_fault_that_keeps_the_keys_gives_no_two_holders() {
    let steps = "a0 acquire a; c0 FAKE CRASH 0; d0 FLUSHALL; b0 acquire b; b0 release b";
    assert_says(&["--nodes=1"], steps, 0, "2 leases");
}

#[test]
fn a_late_del_that_frees_anothers_lock_is_an_error() {
    for expiry in ["a0 SET k a NX PX 10; a0 sleep", "a0 acquire a; c0 FAKE JUMP 1h"] {
        let steps = format!("{expiry}; b0 acquire b; a0 DEL k");
        assert_says(&["--nodes=1"], &steps, 1, "[deleted_by_anothers_release]");
    }
}

#[test]
fn a_client_of_one_node_among_many_is_followed() {
    let says = "k was used on only one of the 99 servers";
    assert_says(&["--nodes=99"], "a98 acquire a; a98 release a; a98 renew a", 1, says);
}

#[test]
fn a_fault_that_never_happens_is_reported() {
    let steps = "a0 acquire a; a0 release a";
    assert_says(&["--fault=reset EVALSAH"], steps, 3, "'reset EVALSAH' matched no request");
    assert_says(&["--fault=reset SET #9"], steps, 3, "matched 1 request, but was never injected");
}

#[test]
fn json_has_findings_and_unclassified_commands() {
    let steps = "a0 acquire a; a0 release a; a0 renew a; a0 INCR k";
    let report: Value = serde_json::from_str(&observe(&["--json"], steps).1).unwrap();
    let finding = &report["findings"][0];
    assert!(finding["cause"] == "renewal_after_own_release" && finding["seen"] == 1, "{report}");
    assert_eq!(report["unclassified"][0]["command"], "INCR");
}

#[test]
fn keys_and_tokens_stay_text() {
    let steps = "a0 SET \x1b[2J\nok:<\u{ffff} \x07\0 NX; a0 UNKNOWN\x1b[2J";
    let (_, text) = observe(&["--nodes=1", "--fault=delay 1ms"], steps);
    assert!(
        text.contains("\\u001b[2J\\u000aok:<") && !text.contains(['\x1b', '\x07', '\0']),
        "{text}"
    );
}
