//! `leasehold test` follows every key, and lets real copies overrule its imitated rival.

use crate::test_hazards::{Tested, without_waits};

#[test]
#[ignore = "slow"]
fn a_key_that_stays_is_reported_if_it_is_a_known_lock_and_else_a_doubt_nightly() {
    let job = r#"take lock:payer || exit 0; take lock_of_payee; ask INCR paid; release lock:payer"#;
    let check = ["--verify", "true"];
    let guessed = Tested::script(&check, job);
    assert_eq!(guessed.hazard("key_left")["verdict"], "not_checked", "{:#}", guessed.json);

    let named = Tested::script(&["--verify", "true", "--key", "lock*"], job);
    assert_eq!(named.hazard("key_left")["verdict"], "found", "{:#}", named.json);

    let by_script = r#"take() { ask EVAL "return redis.call('set',KEYS[1],ARGV[1],'NX','PX',2000)" 1 $1 $token; }"#;
    let known = Tested::script(&check, &format!("{by_script}; {job}"));
    assert_eq!(known.hazard("key_left")["verdict"], "found", "{:#}", known.json);
}

#[test]
#[ignore = "slow"]
fn each_key_of_a_group_is_denied_up_to_a_limit_that_is_named_nightly() {
    let job = |count, at_denial| {
        format!(
            "all() {{ for n in $(seq {count}); do release lock:$n; done; }}
            for n in $(seq {count}); do take lock:$n || {{ {at_denial}; exit; }}; done; all"
        )
    };
    let key_left = |job: String| Tested::script(&[], &job).hazard("key_left")["verdict"].clone();
    assert_eq!(key_left(job(3, "release lock:1")), "found");
    assert_eq!(key_left(job(3, "all")), "clean");
    assert_eq!(key_left(job(9, "all")), "not_checked");
}

#[test]
#[ignore = "slow"]
fn a_result_that_replaces_the_marker_ends_the_lease() {
    let job = r#"take page:7 || exit 0; sleep 0.3
        ask EVAL "redis.call('setex',KEYS[1],900,'html')" 1 page:7; release page:7"#;
    let tested = Tested::script(&without_waits(&["--key", "page:*"]), job);
    assert_eq!(tested.json["locks"][0]["ttl_ms"], 2_000);
    for name in ["crash_blocks_lock", "renews_anothers_lock", "renewal_recreates_key"] {
        assert_ne!(tested.hazard(name)["verdict"], "found", "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn a_member_of_a_set_blocks_for_ever_after_a_crash() {
    let plan = "hazard = 'no_ttl'\nlock = ''\ncopies = 2\nfaults = ['kill work#1']";
    let job = "ask SADD running import || exit 0; work; ask SREM running import";
    let tested = Tested::replay(plan, &[], job);
    assert_eq!(tested.hazard("no_ttl")["verdict"], "found", "{:#}", tested.json);
}

#[test]
#[ignore = "slow"]
fn a_job_that_deletes_its_lock_at_the_start_does_not_pass() {
    let job = "ask DEL lock:a; take lock:a || exit 0; work; release lock:a";
    let tested = Tested::script(
        &without_waits(&["--allow", "works_after_pause,works_after_expiry,starts_after_expiry"]),
        job,
    );
    assert!(tested.summary().starts_with("Partly checked"), "{:#}", tested.json);
    assert!(tested.hazard("two_holders")["reason"].to_string().contains("deletes its lock"));
}

#[test]
#[ignore = "slow"]
fn the_plan_of_a_paused_writer_passes_once_the_storage_rejects_old_tokens_nightly() {
    let job = |at_rejection| {
        format!(
            r#"until take lock:a; do sleep 0.05; done; ask INCR fence; own=${{reply#:}}
            for row in $(seq 12); do
                ask EVAL "return redis.call('get','fence') == ARGV[1]" 0 $own || {at_rejection}
                echo "writing row $row"; sleep 0.1
            done; release lock:a"#
        )
    };
    let unfenced = Tested::script(&[], &job(":"));
    let plan = unfenced.hazard("works_after_pause")["plan_file"].as_str().unwrap();
    let plan = unfenced.folder.path().join(plan);
    for options in [&["--replay", plan.to_str().unwrap()][..], &[]] {
        let fenced = Tested::script(options, &job("exit 1"));
        assert_eq!(fenced.hazard("works_after_pause")["verdict"], "clean", "{:#}", fenced.json);
    }
}
