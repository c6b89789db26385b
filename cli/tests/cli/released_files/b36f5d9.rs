//! The files of release b36f5d9 keep their meaning. That release wrote those in `released/b36f5d9`,
//! except `settings-*`, `every-field*` and the expected verdicts, which it only reads, and
//! `fake-client.sh` and `json-fields.txt`, which are for `released_json`. Never regenerate them.

use serde_json::{Value, json};

use super::{Files, assert_read, assert_replayed};

/// The values of some fields, for each element of an array.
fn columns(array: &Value, names: &[&str]) -> Value {
    let row = |element: &Value| Value::from_iter(names.iter().map(|name| element[name].clone()));
    array.as_array().unwrap().iter().map(row).collect()
}

/// The properties for which a description fails.
fn errors(result: &Value) -> Vec<&str> {
    let findings = result["findings"].as_array().unwrap().iter();
    let errors = findings.filter(|finding| finding["severity"] == "error");
    errors.map(|finding| finding["property"].as_str().unwrap()).collect()
}

fn stored(files: &Files, name: &str) -> Value {
    files.read(name).parse().unwrap()
}

/// Asserts that the results of one campaign come out of a merge as they went in.
fn assert_campaign_is_read(name: &str, expected_code: i32) {
    let files = Files::of_all_releases();
    let (code, merged) = files.json(&format!("merge {name}"));
    assert_eq!(code, expected_code, "{name}: {merged}");
    assert_read(&stored(&files, name), &merged);
}

/// Asserts that two shards merge with `expected_code`, and that one alone does not pass.
fn merge_shards(files: &Files, campaign: &str, expected_code: i32) -> Value {
    let (code, part) = files.json(&format!("merge {campaign}-shard-2.json"));
    let incomplete_code = if expected_code == 0 { 3 } else { expected_code };
    assert_eq!((code, &part["missing"]), (incomplete_code, &json!(["shard 1/2 is missing"])));
    let (code, merged) =
        files.json(&format!("merge {campaign}-shard-2.json {campaign}-shard-1.json"));
    assert_eq!((code, &merged["truncated"]), (expected_code, &json!(false)), "{merged}");
    merged
}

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
    assert_campaign_is_read("sim-campaign.json", 0);
    assert_campaign_is_read("sim-campaign-detached.json", 1);
}

#[cfg(feature = "servers")]
#[test]
fn a_campaign_of_the_complete_client_is_read() {
    assert_campaign_is_read("client-campaign.json", 0);
}

#[cfg(feature = "servers")]
#[test]
fn a_campaign_of_the_complete_client_must_cover_hand_overs() {
    let files = Files::of_all_releases();
    let mut results = stored(&files, "client-campaign.json");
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
    let files = Files::of_all_releases();
    let merged = merge_shards(&files, "client", 0);
    let whole = stored(&files, "client-campaign.json");
    for field in ["seeds", "failed", "digest_hex", "stats"] {
        assert_read(&whole[field], &merged[field]);
    }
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
    for (scope, searches) in [("handover", 13), ("hazards", 6)] {
        let merged = merge_shards(&files, scope, 0);
        let verdicts = merged["verdicts"].as_array().unwrap();
        assert_eq!((verdicts.len(), &merged["mismatches"]), (searches, &json!([])), "{scope}");
        for shard in 1..=2 {
            let results = stored(&files, &format!("{scope}-shard-{shard}.json"));
            for verdict in results["verdicts"].as_array().unwrap() {
                let read = verdicts.iter().find(|read| read["case"] == verdict["case"]).unwrap();
                for field in ["states", "broken", "settings", "confirmed"] {
                    assert_read(&verdict[field], &read[field]);
                }
            }
        }
    }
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
        let (code, result) = files.json(&format!("check --settings {name}"));
        let verdict = &result["verdicts"][0];
        assert_eq!(code, 1, "{name}: {result}");
        assert_read(&stored(&files, name), &verdict["settings"]);
        let broken = columns(&verdict["broken"], &["property", "steps"]);
        assert!(broken.as_array().unwrap().contains(&violation), "{name}: {broken}");
    }
}

#[test]
fn all_expected_verdicts_are_met() {
    let (code, result) = Files::of_all_releases().json("check --expected expected-verdicts.json");
    assert_eq!((code, &result["mismatches"]), (0, &json!([])));
}

/// Together, the plans have every field and every fault that seeds use.
#[cfg(feature = "servers")]
#[test]
fn plans_are_replayed() {
    let files = Files::of_all_releases();
    for (name, situation) in [
        ("plan-nodes.json", "shutdown"),
        ("plan-fresh-servers.json", "acquired"),
        ("plan-handover.json", "adopted"),
        ("plan-sentinels.json", "sentinel"),
        ("plan-cluster.json", "cluster"),
    ] {
        let (code, replayed) = files.json(&format!("replay {name}"));
        let outcome = &replayed["outcome"];
        assert_eq!((code, &outcome["violations"]), (0, &json!([])), "{name}");
        assert_read(&stored(&files, name), &replayed["plan"]);
        assert!(outcome["stats"]["situations"][situation].is_object(), "{name}: no {situation}");
    }
}

#[test]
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
        let expected_code = i32::from(!expected.is_empty());
        let (code, checked) = files.json(&format!("check {name}.toml"));
        let result = &checked["files"][0];
        assert_eq!((code, &errors(result)[..]), (expected_code, expected), "{name}");
        assert!(result["lock"].as_str().unwrap().starts_with(lock), "{result}");
        let (code, simulated) = files.json(&format!("sim {name}.toml"));
        let is_expected = errors(&simulated).iter().all(|error| expected.contains(error));
        assert!(code == expected_code && is_expected, "{name}: {simulated}");
    }
}

#[test]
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
    use leasehold::blocking::Client;
    use leasehold::{AcquireError, Ticket};
    use leasehold_tests::{servers, urls};

    let tickets = Files::of_all_releases().read("tickets.txt");
    let all_keys = [&["orders:42"][..], &["café:1", "with space"]];
    assert_eq!(tickets.lines().count(), all_keys.len());
    let servers = servers(1);
    let urls = urls(&servers);
    let client = Client::connect(&urls).unwrap();
    let mut server = redis::Client::open(urls[0].as_str()).unwrap().get_connection().unwrap();
    for (text, keys) in tickets.lines().zip(all_keys) {
        let ticket: Ticket = text.parse().unwrap();
        assert_eq!(ticket.keys().collect::<Vec<_>>(), keys);
        assert_eq!(ticket.to_string(), text);

        // This is what the giver has left on the server.
        let token = text.split(':').nth(1).unwrap();
        for key in keys {
            redis::cmd("SET").arg(&[*key, token, "PX", "600000"]).exec(&mut server).unwrap();
        }
        let guard = client.adopt(&ticket).unwrap();
        assert_eq!(guard.keys().collect::<Vec<_>>(), keys);
        guard.release().unwrap();
        assert!(matches!(client.adopt(&ticket), Err(AcquireError::TicketExpired { .. })));
    }
}
