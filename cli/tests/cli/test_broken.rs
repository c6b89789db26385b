//! `leasehold test` names what is wrong with a lock that fails without any fault.

use crate::test_hazards::{Tested, without_waits};

fn is_found(tested: &Tested, name: &str) -> bool {
    let mut hazards = tested.json["hazards"].as_array().unwrap().iter();
    hazards.any(|hazard| hazard["name"] == name && hazard["verdict"] == "found")
}

#[test]
#[ignore = "slow"]
fn the_requests_of_a_run_that_fails_are_judged() {
    let job =
        "take lock:a || exit 0; ask SETEX lock:a 600 done; release lock:a; [[ $reply == :1 ]]";
    let tested = Tested::script(&[], job);
    assert!(is_found(&tested, "overwritten"), "{:#}", tested.json);
    assert!(tested.hazard("overwritten")["remedy"].to_string().contains("own connection"));
}

#[test]
fn a_lock_without_nx_is_found_if_its_name_or_the_user_says_that_it_is_one() {
    let job = |key| format!("ask SET {key} $token PX 2000; release {key}");
    let by_name = Tested::script(&[], &job("lock:a"));
    assert!(is_found(&by_name, "overwritten") && by_name.code == 1, "{:#}", by_name.json);
    assert!(is_found(&Tested::script(&["--key", "job:*"], &job("job:7")), "overwritten"));
    let without_token = "ask SET job:7 1 PX 2000; ask DEL job:7";
    assert!(is_found(&Tested::script(&["--key", "job:*"], without_token), "overwritten"));
    assert!(!is_found(&Tested::script(&[], &job("session:7")), "overwritten"));
}

#[test]
#[ignore = "slow"]
fn a_release_that_is_never_sent_after_its_comparison_is_found() {
    let job = "take lock:a || exit 0; ask GET lock:a; exit 0";
    let plan = "hazard = 'key_left'\nlock = 'lock:a'\nfaults = []";
    let tested = Tested::replay(plan, &["--key", "lock:a"], job);
    assert!(tested.hazard("key_left")["reason"].to_string().contains("it read lock:a"));
}

#[test]
#[ignore = "slow"]
fn a_copy_that_fails_after_its_wait_is_found_unless_it_fails_after_any_other() {
    let job = |end| {
        format!(
            "waited=0; until take lock:a; do waited=1; sleep 0.05; done
            ask INCR runs; sleep 0.3; earlier=$((${{reply#:}} - 1)); release lock:a; exit {end}"
        )
    };
    assert!(is_found(&Tested::script(&without_waits(&[]), &job("$waited")), "fails_after_waiting"));
    assert!(!is_found(
        &Tested::script(&without_waits(&[]), &job("$earlier")),
        "fails_after_waiting"
    ));
}

#[test]
#[ignore = "slow"]
fn a_service_that_checks_and_then_sets_is_not_told_of_clocks() {
    let service = "while true; do
        ask EXISTS lock:a || { ask SET lock:a 1 EX 5; work; ask DEL lock:a; }; sleep 0.3; done";
    let tested = Tested::script(&without_waits(&["--for", "3s", "--fail-fast"]), service);
    assert!(tested.hazard("two_holders")["remedy"].to_string().contains("NX"), "{:#}", tested.json);
}
