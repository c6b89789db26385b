//! `leasehold test` shows what a program did with its keys, also if it hangs or its leases cannot be followed.

use crate::test_hazards::Tested;

#[test]
#[ignore = "slow"]
fn a_run_that_hangs_shows_its_key_its_wait_and_its_last_requests() {
    let hang = |job| {
        let tested = Tested::script(&["--timeout", "2s"], job);
        assert_ne!(tested.json["refusal"]["timeline"], serde_json::json!([]), "{:#}", tested.json);
        tested.json["refusal"]["hang"].to_string()
    };
    let holds = hang("ask SET export $token NX PX 600000; sleep 60");
    assert!(holds.contains("the program has export, for another"), "{holds}");
    assert!(holds.contains("last requests: SET") && !holds.contains("denied"), "{holds}");
    let waits =
        hang("ask SET export $token NX; until ask SET export a$token NX; do sleep 0.1; done");
    assert!(waits.contains("without a TTL; the program was denied it"), "{waits}");
}

#[test]
#[ignore = "slow"]
fn a_run_that_waits_for_its_key_is_not_blamed_on_the_run_beside_it() {
    // Only the second run forgets its release. That is one of the two that start together.
    let folder = tempfile::tempdir().unwrap();
    let job = format!(
        "take() {{ until ask SET export:lock $token NX PX 600000; do sleep 0.1; done; }}
        take; mkdir {runs}/1 || {{ mkdir {runs}/2 && take; }}; ask DEL export:lock",
        runs = folder.path().display()
    );
    let tested = Tested::script(&["--timeout", "3s", "--jobs", "2"], &job);
    let hang = tested.json["refusal"]["hang"].to_string();
    assert!(hang.contains("the program was denied it"), "{:#}", tested.json);
}

#[test]
#[ignore = "slow"]
fn a_holder_that_counts_its_heartbeats_in_the_value_has_not_lost_its_lease_nightly() {
    let job = "ask SET leader 0:$token NX PX 1500 || exit 0
        for beat in $(seq 8); do
            echo scheduling tick $beat; sleep 0.3
            ask GET leader; ask SET leader $beat:$token PX 1500
        done
        ask DEL leader";
    let tested = Tested::script(&["--key", "leader", "--fail-fast"], job);
    let mut hazards = tested.json["hazards"].as_array().unwrap().iter();
    let needs_no_fault = hazards.find(|it| it["verdict"] == "found" && it["trigger"] == "no_fault");
    assert_eq!(needs_no_fault, None);
    assert!(tested.json["locks"][0]["renewal_interval_ms"].is_number(), "{:#}", tested.json);
}

#[test]
#[ignore = "slow"]
fn a_named_key_that_cannot_be_followed_gets_the_reason_and_no_request_to_name_it() {
    let tested = Tested::script(&["--key", "turns"], "ask RPUSH turns $token; ask LPOP turns");
    let result = tested.json.to_string();
    assert!(result.contains("the leases of turns cannot be followed, because"), "{result}");
    assert!(!result.contains("with --key"), "{result}");
}

#[test]
fn a_rejected_request_is_shown_without_its_token() {
    let tested = Tested::script(&[], "ask SET lock:a hunter2 NX PX -5");
    assert_eq!(tested.json["refusal"]["errors"][0]["request"], "SET lock:a <text> NX PX -5");
}
