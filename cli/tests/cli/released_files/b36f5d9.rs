//! The files of release b36f5d9 keep their meaning. That release wrote those in `released/b36f5d9`,
//! except `settings-*`, `every-field*` and the expected verdicts, which it only reads, and
//! `fake-client.sh` and `json-fields.txt`, which are for `released_json`. Never regenerate them.

use serde_json::json;

use super::checks::{self, columns, errors, merge_shards};
use super::{Files, assert_read, assert_replayed};

#[test]
fn traces_with_the_new_steps_are_replayed() {
    let files = Files::of_all_releases();
    for (name, broken) in [
        ("seed.trace", json!([])),
        ("abort.trace", json!([])),
        ("rivals.trace", json!([])),
        ("mutex.trace", json!([["order at the node", 18], ["no zombie", 18]])),
        ("handover.trace", json!([["validity is backed", 11], ["window exclusion", 13]])),
        ("planned-failover.trace", json!([["validity is backed", 8], ["window exclusion", 9]])),
        ("replica-clock.trace", json!([["validity is backed", 8], ["window exclusion", 12]])),
    ] {
        let replayed = assert_replayed(&files, name, i32::from(broken != json!([])));
        assert_eq!(columns(&replayed["broken"], &["property", "step"]), broken, "{name}");
    }
}

#[test]
fn recordings_of_version_3_conform() {
    let files = Files::of_all_releases();
    for (name, expected) in [
        ("recording-nodes.jsonl", json!({ "leases": 1, "steps": 104, "paths": 1 })),
        ("recording-cluster.jsonl", json!({ "steps": 33, "not_modelled": { "a slot move": 1 } })),
        ("recording-handover.jsonl", json!({ "leases": 4, "steps": 20 })),
    ] {
        let (code, results) = files.json(&format!("conform {name}"));
        assert_eq!((code, &results[0]["complete"]), (0, &json!(true)), "{name}: {results}");
        assert_read(&expected, &results[0]);
    }
}

#[test]
fn campaigns_of_the_model_are_read() {
    let files = Files::of_all_releases();
    checks::campaign_is_read(&files, "sim-campaign.json", 0);
    checks::campaign_is_read(&files, "sim-campaign-detached.json", 1);
}

#[cfg(feature = "servers")]
#[test]
fn a_campaign_of_the_complete_client_is_read() {
    checks::campaign_is_read(&Files::of_all_releases(), "client-campaign.json", 0);
}

#[cfg(feature = "servers")]
#[test]
fn a_campaign_of_the_complete_client_must_cover_hand_overs() {
    let files = Files::of_all_releases();
    let mut results = checks::stored(&files, "client-campaign.json");
    results["stats"]["situations"].as_object_mut().unwrap().remove("adopted");
    files.write("a.json", results.to_string());
    let merged = files.run("merge a.json");
    assert_eq!(merged.code, 1, "{merged:?}");
    assert!(merged.stdout.contains("NOT COVERED: ticket adopted"), "{merged:?}");
}

#[test]
fn shards_of_the_model_are_merged() {
    let expected = json!({
        "options": { "profile": "handover" },
        "seeds": { "start": 0, "end": 2_000 },
        "digest_hex": "c5044cd05a7c7e71",
        "stats": { "reports": { "handed_over": { "times": 3_225 } } },
    });
    assert_read(&expected, &merge_shards(&Files::of_all_releases(), "sim", 0));
}

#[cfg(feature = "servers")]
#[test]
fn shards_of_the_complete_client_add_up_to_the_whole_campaign() {
    checks::shards_add_up(&Files::of_all_releases(), "client", 0);
}

#[test]
fn shards_of_a_description_are_merged() {
    let merged = merge_shards(&Files::of_all_releases(), "lock", 1);
    assert_read(&json!({ "digest": "9645d7465967d024", "seeds": { "end": 1_000 } }), &merged);
    assert_eq!(errors(&merged), ["no stray message"]);
}

#[test]
fn shards_of_the_checker_are_merged() {
    let files = Files::of_all_releases();
    checks::searches_are_merged(&files, "handover", 13);
    checks::searches_are_merged(&files, "hazards", 6);
}

#[test]
fn counterexamples_in_shards_are_saved_and_replayed() {
    let files = Files::of_all_releases();
    assert_eq!(files.run("merge hazards-shard-1.json hazards-shard-2.json --save out").code, 0);
    let name = "out/hazards-detached-touch-fifo-no-stray-message.trace";
    let broken = columns(&assert_replayed(&files, name, 1)["broken"], &["property", "step"]);
    assert!(broken.as_array().unwrap().contains(&json!(["no stray message", 25])), "{broken}");
}

#[test]
fn settings_with_the_new_fields_are_searched() {
    let files = Files::of_all_releases();
    for (name, violation) in [
        ("settings-handover.json", json!(["validity is backed", 4])),
        ("settings-tasks.json", json!(["no zombie", 18])),
    ] {
        checks::settings_are_searched(&files, name, &violation);
    }
}

#[test]
#[ignore = "slow"]
fn all_expected_verdicts_are_met() {
    let (code, result) = Files::of_all_releases().json("check --expected expected-verdicts.json");
    assert_eq!((code, &result["mismatches"]), (0, &json!([])));
}

/// Together, the plans have every field and every fault that seeds use.
#[cfg(feature = "servers")]
#[test]
#[ignore = "slow"]
fn plans_are_replayed() {
    let files = Files::of_all_releases();
    for (name, situation) in [
        ("plan-nodes.json", "shutdown"),
        ("plan-fresh-servers.json", "acquired"),
        ("plan-handover.json", "adopted"),
        ("plan-sentinels.json", "sentinel"),
        ("plan-cluster.json", "cluster"),
    ] {
        checks::client_plan_is_replayed(&files, name, situation);
    }
}

#[test]
#[ignore = "slow"]
fn descriptions_from_init_and_diagnose_fail_only_where_the_real_library_does() {
    let files = Files::of_all_releases();
    let stray = &["no stray message"][..];
    let tries = &["no stray message", "window exclusion", "validity is backed"][..];
    for (name, lock, expected) in [
        ("leasehold", "leasehold, 3 nodes, TTL 8s, renewed every 2s", &[][..]),
        ("go-redsync", "go-redsync, 3 nodes, TTL 8s, renewed every 2s", tries),
        (
            "node-redlock",
            "node-redlock, 3 nodes, TTL 8s, renewed every 7.418s",
            &["work exclusion"],
        ),
        ("rslock", "rslock, 3 nodes, TTL 8s, renewed every 7.418s", &tries[1..]),
        ("redis-py", "redis-py, 1 node, TTL 8s, renewed every 2s", stray),
        ("bsm-redislock", "bsm-redislock, 1 node, TTL 8s, renewed every 2s", stray),
        ("observed", "go-redsync, 3 nodes, TTL 2s, renewed every 11ms", tries),
    ] {
        let expected_code =
            checks::description_fails(&files, &format!("{name}.toml"), lock, expected);
        let (code, simulated) = files.json(&format!("sim {name}.toml"));
        let is_expected = errors(&simulated).iter().all(|error| expected.contains(error));
        assert!(code == expected_code && is_expected, "{name}: {simulated}");
    }
}

#[test]
#[ignore = "slow"]
fn descriptions_with_every_field_keep_their_verdicts() {
    let files = Files::of_all_releases();
    let (code, checked) = files.json("check every-field-leasehold.toml");
    assert_eq!((code, &checked["files"][0]["passed"]), (0, &json!(true)), "{checked}");

    let (code, checked) = files.json("check every-field.toml");
    let result = &checked["files"][0];
    assert_eq!(
        (code, errors(result)),
        (1, vec!["window exclusion", "no zombie", "validity is backed"])
    );
    let severities = columns(&result["findings"], &["property", "severity"]);
    assert!(severities.as_array().unwrap().contains(&json!(["no orphan", "allowed"])), "{result}");
}

#[test]
fn a_capture_of_three_servers_keeps_its_findings() {
    let line = "diagnose capture-node0.log capture-node1.log capture-node2.log";
    let (code, result) = Files::of_all_releases().json(line);
    let expected = json!([
        ["orders:2", "taken_after_expiry", 1],
        ["orders:3", "deleted_by_third_party", 1],
        ["orders:1", "renewal_after_own_release", 1],
    ]);
    assert_eq!((code, columns(&result["findings"], &["key", "cause", "count"])), (1, expected));
    let healthy = json!({ "key": "orders:0", "holds": { "count": 5 }, "renewals": { "count": 5 } });
    assert_read(&healthy, &result["keys"][0]);
    assert_eq!(columns(&result["logs"], &["unreadable"]), json!([[0], [0], [0]]));
}

#[test]
fn a_capture_keeps_what_its_polls_saw() {
    let (code, result) = Files::of_all_releases().json("diagnose capture-polls.log");
    let expected = json!([
        ["restarted", "restarted_empty"],
        ["evicted", "evicted"],
        ["stalled", "server_stalled"],
    ]);
    assert_eq!((code, columns(&result["findings"], &["key", "cause"])), (1, expected));
}

#[test]
fn an_interrupted_capture_stays_truncated() {
    let (code, result) = Files::of_all_releases().json("diagnose capture-truncated.log");
    assert_eq!((code, &result["findings"]), (3, &json!([])));
    assert_read(&json!({ "verdict": "truncated", "keys": [{ "holds": { "count": 3 } }] }), &result);
}

#[cfg(feature = "servers")]
#[test]
fn tickets_are_adopted_once() {
    use checks::Left;

    let left = [
        Left { keys: &["orders:42"], value: "ErJVfGZNywwADjTe", is_fenced: false },
        Left { keys: &["café:1", "with space"], value: "J/XMycCvYavGK1UV", is_fenced: false },
    ];
    checks::tickets_are_adopted_once(&Files::of_all_releases(), &left);
}
