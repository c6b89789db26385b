//! The rules in the manual, and what the commands send for users with those rules.

use std::fs;

use leasehold::conformance::counter_pattern;
use leasehold_protocol::permissions::{Feature, Needs};
use leasehold_tests::command::{Ended, leasehold};
use leasehold_tests::permissions::{
    Monitor, advised_rules, create_user, permit, rules_for, sets_of_rules,
};
use leasehold_tests::{Program, Server, is_installed, programs};
use serde_json::Value;

use crate::explain::{assert_generated, root};

/// The first cell of each row in the manual's table of rules, and its feature.
const ROWS: [(&str, Feature); 15] = [
    ("take a lock", Feature::Acquire),
    ("release it", Feature::Release),
    ("renew it", Feature::Renew),
    ("lock several keys", Feature::AcquireSeveral),
    ("adopt a lock", Feature::Adopt),
    ("adopt one on several keys", Feature::AdoptSeveral),
    ("get fencing tokens", Feature::Fencing),
    ("wait for replicas", Feature::Replicas),
    ("use a database other than 0", Feature::Database),
    ("use a cluster", Feature::Cluster),
    ("renew while the server is full", Feature::RenewWhenFull),
    ("use `Builder::wake_up`", Feature::WakeUp),
    ("ask who holds a lock", Feature::Status),
    ("notice a restart", Feature::Uptime),
    ("end a failed connection", Feature::Kill),
];

#[test]
fn the_generated_page_of_permissions_is_up_to_date() {
    let mut page = fs::read_to_string(root().join("docs/urls.md")).unwrap().replace("\r\n", "\n");
    // Replaces what stands between two texts.
    let mut fill = |before: &str, content: &str, after: &str| {
        let start = page.find(before).unwrap_or_else(|| panic!("no {before:?}")) + before.len();
        let length = page[start..].find(after).unwrap();
        page.replace_range(start..start + length, content);
    };
    let quote = |rule: &str| if rule.contains('|') { format!("'{rule}'") } else { rule.to_owned() };
    let advised: Vec<String> = advised_rules().split(' ').map(quote).collect();
    fill("'~leasehold:tenure*' \\\n  ", &advised.join(" "), "\n");
    fill("| any | `", &rules_for(Needs::ORDINARY.to_start()), "`");
    fill("| Valkey 9.0 and later | `", &Feature::Renew.ways()[0].needs.to_string(), "`");
    fill("only the hash of its script with `", &rules_for([Feature::CachedScript]), "`");
    let keys = counter_pattern("leasehold:fencing");
    fill("tokens](fencing.md) | `", &format!("{} {keys}", rules_for([Feature::Fencing])), "`");
    for (purpose, feature) in ROWS {
        let newer = feature.ways().iter().filter(|way| !way.is_portable());
        let ways = std::iter::once(feature.portable_way()).chain(newer.copied());
        let cells: Vec<String> = ways.map(|way| format!("`{}`", way.needs)).collect();
        fill(&format!("\n| {purpose} | "), &cells.join(", or ").replace('|', "\\|"), " | ");
    }
    assert_generated("docs/urls.md", &page);
}

/// Runs `doctor`, and returns its exit code and the rules that it advises for its errors.
fn doctor(url: &str) -> (i32, String) {
    let ended = run(&["doctor", "--json", "--for", "10ms", "--key", "job", "--node", url]);
    let report: Value = serde_json::from_str(&ended.stdout).unwrap();
    let errors = report["findings"].as_array().unwrap().iter().filter(|it| it["level"] == "error");
    let rules = errors.map(|error| {
        let advice = error["advice"].as_str().unwrap();
        let rules = advice.strip_prefix("`ACL SETUSER app ").and_then(|it| it.strip_suffix('`'));
        rules.unwrap_or_else(|| panic!("{error}"))
    });
    (ended.code, rules.collect::<Vec<_>>().join(" "))
}

fn may_ask_info(url: &str) -> bool {
    redis::cmd("INFO").exec(&mut redis::Client::open(url).unwrap()).is_ok()
}

fn run(arguments: &[&str]) -> Ended {
    leasehold(&std::env::temp_dir(), arguments)
}

#[test]
#[ignore = "needs other programs"]
fn doctor_agrees_with_run_and_its_advice_suffices() {
    for program in programs() {
        let server = Server::start_program(program);
        for rules in sets_of_rules(&server) {
            let url = create_user(&server, &format!("~* {}", rules.join(" ")));
            let job =
                || run(&["run", "--node", &url, "--key", "job", "--fresh-servers", "--", "true"]);
            let ((code, advised), ended) = (doctor(&url), job());
            // Without `INFO`, doctor cannot check how the server is set up.
            let without_error = if may_ask_info(&url) { 0 } else { 3 };
            assert_eq!(
                (code, ended.code),
                if advised.is_empty() { (without_error, 0) } else { (5, 69) },
                "{rules:?}"
            );
            if !advised.is_empty() {
                assert!(
                    ended.stderr.replace("\n  ", " ").contains(&advised),
                    "{advised}: {ended:?}"
                );
                permit(&server, &advised);
                assert_eq!(
                    (doctor(&url).0, job().code),
                    (without_error, 0),
                    "{program:?} {rules:?} {advised}"
                );
            }
            assert_eq!(server.query::<u64>(&["DBSIZE"]), 0);
        }
    }
}

/// The probes of a client do not know its keys, but `doctor --key` does.
#[test]
#[ignore = "needs other programs"]
fn doctor_finds_rules_that_hold_only_for_other_keys() {
    for program in programs().filter(|program| *program != Program::Redis6_2) {
        let server = Server::start_program(program);
        for rules in ["%W~job ~job:* +@all", "~job* +set (+@all ~cache:*)"] {
            let url = create_user(&server, rules);
            let (code, advised) = doctor(&url);
            if code == 0 {
                // Valkey can lock without reading a key in a script.
                assert_eq!(program, Program::Valkey9_1, "{rules}");
                continue;
            }
            permit(&server, &advised);
            assert_ne!(
                doctor(&url).1,
                advised,
                "{program:?} {rules}: the advice has changed nothing"
            );
        }
    }
}

/// Runs each command that locks on a live server. Returns the conditional `SET`s that it has got from each.
fn conditional_sets(server: &Server, rules: &str) -> [Vec<String>; 4] {
    let url = create_user(server, &format!("~* &* {rules}"));
    let mut monitor = Monitor::start(server);
    // The job outlasts a renewal, and its release keeps the key.
    let job = ["--key", "job", "--ttl", "900ms", "--min-hold", "1s", "--", "sleep", "0.4"];
    let commands: [(&str, &[&str]); 4] = [
        ("run", &job),
        ("status", &["--key", "job"]),
        ("doctor", &["--for", "10ms"]),
        ("validate", &[]),
    ];
    commands.map(|(command, options)| {
        let ended = run(&[&[command, "--node", &url], options].concat());
        assert_ne!(ended.code, 2, "{ended:?}");
        server.flush();
        monitor.conditional_sets(server)
    })
}

#[test]
#[ignore = "needs other programs"]
fn no_command_sends_a_conditional_set_to_redis() {
    if !is_installed(Program::Redis8_6) || !is_installed(Program::Valkey9_1) {
        return;
    }
    let start = || Server::start_program(Program::Redis8_6);
    // `validate` mostly waits for keys to expire, so each user gets a server and a thread.
    std::thread::scope(|scope| {
        for rules in sets_of_rules(&start()) {
            scope.spawn(move || {
                let sent = conditional_sets(&start(), &rules.join(" "));
                assert_eq!(sent.concat(), [""; 0], "{rules:?}");
            });
        }
    });
    // Valkey shows that the monitor would see the command. Even `status` sends it as a probe.
    let sent = conditional_sets(&Server::start_program(Program::Valkey9_1), "+set +delifeq");
    assert!(sent.iter().all(|lines| !lines.is_empty()), "{sent:?}");
}
