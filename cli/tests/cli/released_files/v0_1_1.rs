//! The files of version 0.1.1 (commit 1d794d2) keep their meaning. `released/README.md` says where
//! each comes from. Never regenerate them.

use std::fs;

use serde_json::{Value, json};

use super::checks::{self, columns, errors, merge_shards};
use super::{Files, assert_read, assert_replayed, released};

const FOLDER: &str = "1d794d2";

fn files() -> Files {
    Files::copy_of(&[FOLDER])
}

/// Asserts that no list in `read` has more items than in `stored`, such as a further finding.
fn assert_same_lengths(stored: &Value, read: &Value) {
    if let Value::Object(fields) = stored {
        fields.iter().for_each(|(name, value)| assert_same_lengths(value, &read[name]));
    } else if let Value::Array(items) = stored {
        assert_eq!(read.as_array().map(Vec::len), Some(items.len()), "{stored} is now {read}");
        items.iter().enumerate().for_each(|(index, item)| assert_same_lengths(item, &read[index]));
    }
}

#[test]
fn every_file_is_used() {
    let files = files();
    let users = [
        include_str!("v0_1_1.rs"),
        include_str!("checks.rs"),
        include_str!("../released_json.rs"),
        include_str!("../../../../tools/playground/web/tests/link.js"),
        files.read("readings.json").as_str(),
        files.read("json-fields.txt").as_str(),
    ]
    .concat();
    let words: Vec<&str> = users.split([' ', '/', '"', '\n']).collect();
    for entry in fs::read_dir(released(FOLDER)).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        // The checks of shards take the name of their campaign.
        let is_used = match name.split_once("-shard-") {
            Some((campaign, _)) => users.contains(&format!("(&files(), \"{campaign}\", ")),
            None => words.contains(&name.as_str()),
        };
        assert!(is_used, "no test names {name}");
    }
}

/// These are the recordings of the proxy and of a client, a live capture, and a log with labels.
#[test]
fn logs_and_recordings_give_the_findings_and_figures_that_the_release_gave() {
    let files = files();
    for reading in checks::stored(&files, "readings.json").as_array().unwrap() {
        let line = reading["command"].as_str().unwrap();
        let (code, output) = files.json(line);
        assert_eq!(reading["code"], code, "{line}: {output}");
        assert_same_lengths(&reading["output"], &output);
        assert_read(&reading["output"], &output);
    }
}

#[cfg(all(feature = "servers", target_os = "linux"))]
#[test]
#[ignore = "slow"]
fn commands_keep_their_exit_codes() {
    checks::commands_keep_their_exit_codes(&files());
}

#[test]
fn failures_keep_their_names_and_aliases() {
    checks::failures_keep_their_names(&files());
}

/// Together, their scopes have every new field.
#[test]
fn traces_are_replayed() {
    let files = files();
    let stray = json!([
        ["no renewal after stop", 10],
        ["order at the node", 11],
        ["nothing reported after", 12],
        ["true cause", 12],
        ["no stray message", 12],
    ]);
    for (name, broken) in [
        ("seed.trace", stray),
        ("retry.trace", json!([["window exclusion", 13], ["validity is backed", 13]])),
        ("work.trace", json!([["residue", 2], ["timely grant", 10], ["work exclusion", 13]])),
        ("get-then-del.trace", json!([["own keys only", 15]])),
        ("late-grant.trace", json!([["timely grant", 6]])),
        ("tied-vote.trace", json!([["calls end", 13]])),
        ("using.trace", json!([["no orphan", 8]])),
        ("watchdog.trace", json!([["work exclusion", 9]])),
    ] {
        let replayed = assert_replayed(&files, name, 1);
        assert_eq!(columns(&replayed["broken"], &["property", "step"]), broken, "{name}");
    }
}

#[test]
fn a_campaign_of_the_model_is_read_whole_and_in_shards() {
    checks::campaign_is_read(&files(), "sim-campaign.json", 1);
    checks::shards_add_up(&files(), "sim", 1);
}

#[cfg(feature = "servers")]
#[test]
fn a_campaign_of_the_complete_client_is_read_whole_and_in_shards() {
    checks::campaign_is_read(&files(), "client-campaign.json", 0);
    checks::shards_add_up(&files(), "client", 0);
}

#[test]
fn shards_of_a_description_and_of_the_checker_are_merged() {
    let merged = merge_shards(&files(), "lock", 1);
    assert_read(&json!({ "digest": "c124195fb4cc3677", "seeds": { "end": 200 } }), &merged);
    assert_eq!(errors(&merged), ["work exclusion"]);
    checks::searches_are_merged(&files(), "hazards", 2);
}

#[test]
fn settings_are_searched() {
    let files = files();
    checks::settings_are_searched(&files, "settings.json", &json!(["calls end", 13]));

    let (code, result) = files.json("check --settings settings-words.json");
    let expected = json!({
        "settings": { "ttl": 5, "renew_every": 2, "faults": { "crashes_losing": 1 } },
        "broken": [{ "property": "validity is backed", "steps": 5 }],
    });
    assert_eq!(code, 1, "{result}");
    assert_read(&expected, &result["verdicts"][0]);
}

#[test]
#[ignore = "slow"]
fn expected_verdicts_are_compared() {
    let line = "check --scope exclusion --lifecycle detached --extend touch --transport fifo \
        --expected expected-verdicts.json";
    let (code, result) = files().json(line);
    assert_eq!((code, &result["mismatches"]), (0, &json!([])));
    assert_eq!(result["verdicts"].as_array().unwrap().len(), 2);
}

#[cfg(feature = "servers")]
#[test]
#[ignore = "slow"]
fn plans_of_the_complete_client_play_their_episodes() {
    let files = files();
    for (name, situation) in [
        ("plan-race.json", "race"),
        ("plan-bare-majority.json", "bare_majority"),
        ("plan-cut-off-adopter.json", "cut_off_adopter"),
        ("plan-slot-move.json", "adoption_in_slot_move"),
        ("plan-lossy-failover.json", "lossy_failover"),
        ("plan-lossy-restart.json", "lossy_restart"),
    ] {
        checks::client_plan_is_replayed(&files, name, situation);
    }
}

const STRAY: &str = "no stray message";
const WINDOW: &str = "window exclusion";
const WORK: &str = "work exclusion";
const BACKED: &str = "validity is backed";
const RESIDUE: &str = "residue";
const OWN_KEYS: &str = "own keys only";

#[test]
#[ignore = "slow"]
fn descriptions_from_init_keep_their_verdicts() {
    let files = files();
    for (name, lock, expected) in [
        ("leasehold.toml", "leasehold, 3 nodes, TTL 8s, renewed every 2s", &[][..]),
        ("go-redsync.toml", "go-redsync, 3 nodes, TTL 8s", &[STRAY, WINDOW, WORK, BACKED]),
        ("node-redlock.toml", "node-redlock, 3 nodes, TTL 8s, renewed every 7.418s", &[WORK]),
        ("rslock.toml", "rslock, 3 nodes, TTL 8s, renewed every 7.418s", &[WINDOW, BACKED]),
        ("redis-py.toml", "redis-py, 1 node, TTL 8s, renewed every 2s", &[STRAY, WORK]),
        ("bsm-redislock.toml", "bsm-redislock, 1 node, TTL 8s, renewed every 2s", &[STRAY, WORK]),
        ("redisson.toml", "redisson, 1 node, TTL 8s, renewed every 2.666s", &[WORK]),
        (
            "custom.toml",
            "custom, 1 node, TTL 8s",
            &[STRAY, WINDOW, WORK, BACKED, RESIDUE, OWN_KEYS],
        ),
    ] {
        checks::description_fails(&files, name, lock, expected);
    }
}

/// With those from `init`, they have every value of the new fields.
#[test]
#[ignore = "slow"]
fn descriptions_from_diagnose_and_from_users_keep_their_verdicts() {
    let files = files();
    let custom = "custom, 1 node, TTL 8s, renewed every 2s";
    for (name, lock, expected) in [
        ("observed.toml", "custom, 1 node, TTL 5s", &[WINDOW, WORK, BACKED, RESIDUE, OWN_KEYS][..]),
        ("every-field.toml", custom, &[WINDOW, BACKED, OWN_KEYS]),
        ("other-values.toml", custom, &[WINDOW, "no revival", WORK, BACKED, RESIDUE, OWN_KEYS]),
        ("tied-vote.toml", "node-redlock, 2 nodes, TTL 8s", &[WORK, "calls end"]),
    ] {
        checks::description_fails(&files, name, lock, expected);
    }
}

#[cfg(feature = "servers")]
#[test]
fn a_stored_label_names_its_holder() {
    let files = files();
    let server = leasehold_tests::Server::start();
    server.query::<()>(&["SET", "job", files.read("label-value.txt").trim_end(), "PX", "600000"]);
    let (code, status) = files.json(&format!("status --node {} --key job", server.url()));
    assert_eq!(code, 73, "{status}");
    assert_read(&json!({ "label": "web-1: café", "lease_id": "46645368" }), &status);
}

#[cfg(feature = "servers")]
#[test]
fn tickets_are_adopted_once() {
    use checks::Left;

    let left = [
        Left { keys: &["service"], value: "7A9TsT9at7eUttUY", is_fenced: false },
        Left {
            keys: &["orders:42"],
            value: "LE8rLhgNm72lChFY:leasehold-label-1:released: café",
            is_fenced: true,
        },
        Left {
            keys: &["b", "café:1"],
            value: "7n07VAVT+Gfn7pEi:leasehold-label-1:released: café",
            is_fenced: true,
        },
    ];
    checks::tickets_are_adopted_once(&files(), &left);
}

#[cfg(feature = "servers")]
mod plans_of_test {
    use leasehold_program_tester::{Fault, PlanFile, Role};
    use serde_json::{Value, json};

    use super::files;

    /// The hazard, nodes, lock, work, skip and faults.
    fn fields(file: &PlanFile) -> Value {
        let plan = file.plan();
        let faults: Vec<String> = plan.steps.iter().map(ToString::to_string).collect();
        json!([file.hazard.name(), file.nodes, file.lock, file.work, plan.skip, faults])
    }

    #[test]
    fn every_field_is_read() {
        let files = files();
        let simple =
            |hazard: &str, faults: &[&str]| json!([hazard, 1, "orders:*", null, 0, faults]);
        for (name, expected) in [
            ("test-one-fault.toml", simple("deleted_by_anothers_release", &["steal release#1"])),
            (
                "test-two-faults.toml",
                simple("deleted_by_late_cleanup", &["busy acquire#1", "late cleanup#1"]),
            ),
            ("test-each.toml", simple("renewal_after_own_release", &["hold renew#each"])),
            ("test-no-fault.toml", simple("expires_despite_renewals", &[])),
            ("test-logged.toml", json!(["expired_nobody_holds", 1, "lock:orders", null, 0, []])),
            (
                "test-nodes.toml",
                json!(["fails_open", 3, "orders:*", null, 0, ["down acquire#1 n0 n1"]]),
            ),
            (
                "test-skip-work.toml",
                json!(["works_after_pause", 1, "orders:*", r"of job (\d+)", 1, ["pause work#1"]]),
            ),
        ] {
            assert_eq!(fields(&files.read(name).parse().unwrap()), expected, "{name}");
        }
    }

    #[test]
    fn every_word_keeps_its_meaning() {
        let file: PlanFile = files().read("test-every-word.toml").parse().unwrap();
        let start = json!(["deleted_by_anothers_release", 9, "orders:\"é\"*", r"^job (\d+)", 2]);
        super::assert_read(&start, &fields(&file));
        let expected = [
            (Fault::Steal, Role::Acquire, "#1"),
            (Fault::Busy, Role::Acquire, "#2 n0"),
            (Fault::Amnesia, Role::Renew, "#each"),
            (Fault::Scripts, Role::Check, "#3 n8"),
            (Fault::Refusal, Role::Arm, "#1 n1 n2"),
            (Fault::Reset, Role::Release, "#1"),
            (Fault::ReplyLoss, Role::Fixture, "#1"),
            (Fault::ReplyDelay, Role::Other, "#1"),
            (Fault::Hold, Role::Renew, "#40"),
            (Fault::Late, Role::Cleanup, "#1"),
            (Fault::Delay, Role::Acquire, "#1"),
            (Fault::Partition, Role::Renew, "#1"),
            (Fault::Down, Role::Acquire, "#1"),
            (Fault::Kill, Role::Acquire, "#each n3"),
            (Fault::Pause, Role::Work, "#1"),
            (Fault::Stall, Role::Work, "#2"),
            (Fault::ShortStall, Role::Work, "#3"),
        ];
        super::checks::steps_are(&file.plan(), &expected);
    }

    /// Asserts that a replay finds just this hazard, by this fault, and has the released fields.
    #[cfg(target_os = "linux")]
    fn assert_found(line: &str, hazard: &str, fault: &str) {
        let (code, output) = files().with_homemade_lock().json(line);
        let found = super::columns(&output["hazards"], &["name", "verdict", "plan"]);
        assert_eq!((code, found), (1, json!([[hazard, "found", [fault]]])), "{output}");
        crate::released_json::assert_released_fields(line, &output);
    }

    #[cfg(target_os = "linux")]
    #[test]
    #[ignore = "slow"]
    fn a_replay_on_one_server_has_the_same_finding() {
        let line = "test --json --quiet --replay test-one-fault.toml --work charging -- \
            ./homemade_lock plain_del steps=4";
        assert_found(line, "deleted_by_anothers_release", "steal release#1");
    }

    #[cfg(target_os = "linux")]
    #[test]
    #[ignore = "slow"]
    fn a_replay_on_three_servers_has_the_same_finding() {
        let line =
            "test --json --quiet --replay test-nodes.toml -- ./homemade_lock one_suffices steps=4";
        assert_found(line, "fails_open", "down acquire#1 n0 n1");
    }
}
