//! `leasehold test` on commands that never exit, and on keys and lines that only look like locks and work.

use std::fs;

use leasehold_tests::command::{Ended, leasehold};
use serde_json::json;

use crate::test_hazards::{Tested, test_in, without_waits};

/// Tests a shell script, in which `ask` sends a request and succeeds if that does. With a `plan`, it replays that
/// [without waits](without_waits).
fn test_script(options: &[&str], plan: Option<(&str, &str)>, script: &str) -> Ended {
    let folder = tempfile::tempdir().unwrap();
    let script =
        format!("ask() {{ redis-cli -u $REDIS_URL \"$@\" | grep -qxE 'OK|1'; }}\n{script}");
    let mut words = [&["test", "--patience", "2s"], options].concat();
    if let Some((hazard, fault)) = plan {
        let plan = format!(
            "version = 5\nhazard = '{hazard}'\nnodes = 1\nlock = 'leader'\nfaults = ['{fault}']"
        );
        fs::write(folder.path().join("plan.toml"), plan).unwrap();
        words.extend(without_waits(&["--replay", "plan.toml"]));
    }
    let mut ended = leasehold(folder.path(), &[&words[..], &["--", "sh", "-c", &script]].concat());
    ended.stdout = ended.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    ended
}

#[test]
#[ignore = "slow"]
fn a_correct_worker_passes_whatever_its_framework_stores() {
    let tested = Tested::new(&["--for", "3s"], "serves framework json no_renewal steps=12");
    tested.assert("found", "");
    tested.assert("not_checked", "release_fails_job never_recovers");
    let work = json!({"regex": null, "lines": ["charging customer=* level=info"], "writes": []});
    assert_eq!((tested.code, &tested.json["work"]), (0, &work));
    let notes = tested.json["notes"].to_string();
    assert!(
        notes.contains("data or a lock: job:*") && notes.contains("a moment: unacked_mutex"),
        "{notes}"
    );
}

#[test]
#[ignore = "slow"]
fn a_leader_is_watched_for_a_whole_ttl_and_findings_are_shown_at_once() {
    let script = format!("exec {} deaf ttl=6000 steps=9999", crate::test_hazards::homemade());
    let ended = test_script(&["--for", "1s"], None, &script);
    for text in ["FAILED: 4 hazards found", "[never_recovers]", "no release was seen", "--for 1s"] {
        assert!(ended.stdout.contains(text), "{text}: {ended:?}");
    }
    for text in ["s left", "runs that outlast the TTL", "found works_after_expiry"] {
        assert!(ended.stderr.contains(text), "{text}: {ended:?}");
    }
}

#[test]
#[ignore = "slow"]
fn the_release_of_a_leader_is_tested_at_its_shutdown() {
    let own = r#"eval "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])" 1 leader id$$"#;
    for (release, code) in [("del leader", 1), (own, 0)] {
        let script = format!(
            "stop() {{ ask {release}; exit 143; }}; trap stop TERM
             until ask set leader id$$ nx px 60000; do sleep 0.1; done
             while true; do sleep 0.1; done"
        );
        let plan = ("deleted_by_anothers_release", "steal release#1");
        let ended = test_script(&["--for", "1s"], Some(plan), &script);
        assert_eq!(
            (ended.code, ended.stdout.contains("deleted a rival's key")),
            (code, code == 1),
            "{ended:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn what_every_instance_of_a_silent_leader_prints_and_writes_is_no_work() {
    let script = "while true; do
        if [ $leads ]; then ask pexpire leader 9000; else ask set leader $$ nx px 9000 && leads=yes; fi
        echo polling; ask set heartbeat:$$ up; sleep 0.2; done";
    for jobs in ["1", "3"] {
        let plan = ("works_after_denial", "steal acquire#1");
        let ended = test_script(&["--for", "2s", "--jobs", jobs], Some(plan), script);
        assert!(ended.stdout.contains("not checked: \"polling\" is also printed"), "{ended:?}");
    }
}

#[test]
#[ignore = "slow"]
fn the_slow_second_job_of_a_leader_is_work_too() {
    let script = "until ask set leader $$ nx px 2000; do sleep 0.1; done
        while sleep 0.7; do echo billing; done &
        while ask set leader $$ xx px 2000; do for row in 1 2 3 4 5; do echo row $row; sleep 0.1; done; done; wait";
    let ended =
        test_script(&["--for", "3s"], Some(("works_after_expiry", "outage renew#1")), script);
    assert!(ended.code == 1 && ended.stdout.contains("such as \"billing\""), "{ended:?}");
}

#[test]
#[ignore = "slow"]
fn without_a_known_key_only_the_same_job_overlaps_nightly() {
    let service = "serves zset no_renewal deaf steps=15";
    Tested::new(&["--for", "2s"], &format!("{service} framework"))
        .assert("found", "works_after_pause");
    let queue = Tested::new(&["--for", "2s"], &format!("{service} queued"));
    let verdict = &queue.hazard("works_after_pause")["verdict"];
    assert_eq!((queue.code, verdict), (0, &json!("not_checked")));
}

#[test]
#[ignore = "slow"]
fn data_is_not_accused_and_the_refusal_says_what_was_seen() {
    let steps = "for row in $(seq 15); do echo row $row; sleep 0.1; done";
    let cache = format!("ask set report 1 nx px 2000; {steps}; ask del report");
    // The first instance takes every job.
    let queue = format!(
        "ask rpush jobs 1; ask incr workers || sleep 99; while sleep 0.1; do ask lpop jobs && {steps}; done"
    );
    for (options, script, text) in [
        (&["--for", "4s"][..], queue, "each copy offers a job of its own"),
        (&[], format!("{cache}; true"), "no lock was seen for sure; report may be one"),
        (
            &["--for", "2s"],
            format!("{cache}; sleep 99"),
            "printed \"row #\" at once; report may be one",
        ),
        (
            &["--jobs", "1"],
            format!("ask pubsub numsub job; {steps}"),
            "because the runs take turns",
        ),
        (&["--timeout", "1s"], "ask get job; sleep 99".to_owned(), "add --for"),
        (&["--timeout", "1s", "--for", "1s"], "sleep 99".to_owned(), "never connected"),
    ] {
        let ended = test_script(&without_waits(options), None, &script);
        let is_refused = ended.code == 3 && ended.stdout.starts_with("Nothing checked");
        assert!(
            is_refused && ended.stdout.contains(text) && !ended.stdout.contains("error:"),
            "{ended:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_job_whose_errors_are_allowed_is_tested_without_proof_of_its_lock() {
    let script = "ask set report 1 nx px 500 && ask del report; true";
    let ended = test_script(&["--allow", "deleted_by_anothers_release", "--verbose"], None, script);
    assert!(ended.code == 3 && ended.stdout.contains("report may be a lock"), "{ended:?}");
}

#[test]
#[ignore = "slow"]
fn a_mistyped_key_is_refused_although_copies_could_test_the_lock() {
    let script = "until ask set report 1 nx px 60000; do sleep 0.1; done
        for row in $(seq 12); do echo row $row; sleep 0.1; done; ask del report";
    let ended = test_script(&["--key", "reprot"], None, script);
    assert!(ended.code == 3 && ended.stdout.contains("the program has report"), "{ended:?}");
}

#[test]
#[ignore = "slow"]
fn binary_output_is_no_line() {
    let ended = test_script(&[], None, r"printf 'gzip\001\377\nGr\366sse\n'; exit 1");
    assert!(ended.stdout.contains("| Gr") && !ended.stdout.contains("gzip"), "{ended:?}");
}

#[test]
#[ignore = "slow"]
fn without_work_the_first_line_says_what_was_not_checked_and_the_next_what_to_add() {
    let folder = tempfile::tempdir().unwrap();
    let (code, text) =
        test_in(&folder, &without_waits(&["--for", "1m", "--patience", "1s"]), "silent steps=3")
            .quiet();
    let (first, next) = text.split_once("\n→ ").unwrap();
    assert!(first.starts_with("Partly checked: the lock's requests, but no overlaps"), "{text}");
    assert!(
        code == 3 && next.starts_with("say what must hold") && !first.contains("orders"),
        "{text}"
    );
    let accepting = Vec::from_iter(text.lines().last().unwrap().split_whitespace());
    let options = without_waits(&[&["--for", "1m", "--patience", "1s"], &accepting[..]].concat());
    let (code, text) = test_in(&folder, &options, "silent steps=3").quiet();
    assert!(code == 0 && text.starts_with("Passed"), "{accepting:?}: {text}");
}

#[test]
#[ignore = "slow"]
fn jobs_that_re_enter_a_leaked_lock_do_not_hide_it() {
    let plan = ("renewer_never_stops", "overdue acquire#1");
    let functions = r#"
        enter() { timeout 1 redis-cli -u $REDIS_URL eval "
            if redis.call('exists', KEYS[1]) > redis.call('hexists', KEYS[1], ARGV[1]) then return 0 end
            redis.call('hincrby', KEYS[1], ARGV[1], 1) return redis.call('pexpire', KEYS[1], 2000)" 1 leader thread$$ | grep -qx 1; }
        own() { ask eval "return redis.call('hexists', KEYS[1], ARGV[1]) == 1 and $1" 1 leader thread$$; }
        leave() { own "redis.call('hincrby', KEYS[1], ARGV[1], -1) == 0 and redis.call('del', KEYS[1])"; }
        work() { for step in 1 2 3; do echo step $step; sleep 0.2; own "redis.call('pexpire', KEYS[1], 2000)"; done; }"#;
    for (after_timeout, text) in [("true", "only re-entered it"), ("leave", "no longer shows")] {
        let script = format!(
            "{functions}
             while true; do if enter; then work; leave; else sleep 0.5; {after_timeout}; fi; sleep 0.2; done"
        );
        let ended = test_script(&["--for", "3s"], Some(plan), &script);
        assert!(ended.stdout.contains(text), "{ended:?}");
        assert_eq!(ended.stdout.contains("ok: "), after_timeout == "leave", "{ended:?}");
    }
}
