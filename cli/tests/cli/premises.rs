//! What a verdict of `check` rests on: margins, guesses, and what `init` has seen.

use crate::own_lock::{Folder, NEVER_PAUSED};

const HOME_MADE: &str = "library = 'custom'\nttl = '8s'\nrenew_every = '2s'\n\
    options = { token = 'unique', acquire = 'set_nx_px', renewal = 'compare', release = 'compare', cancel = 'waits' }\n";
const JOINS: &str = "lifecycle.stop = ['cancel', 'join', 'release']\n";
const IN_TIME: &str = "lifecycle.work_ends = 'at_expiry'\n";
const WAITS: &str = "lifecycle.work_ends = 'on_failure'\ncalls = { work_during_renewal = 'waits', late_reply = 'rejected' }\n\
    timeouts.acquire = '1s'\n";

fn lock(fields: &[&str]) -> Folder {
    Folder::with("lock.toml", fields.concat())
}

#[test]
#[ignore = "slow"]
fn work_that_waits_has_only_the_margin_that_its_renewer_leaves() {
    for (renewer, jump, code) in [
        ("'extend'", 5, 0),
        ("'sleep', 'extend'", 3, 0),
        ("'sleep', 'extend'", 4, 1),
        ("'wait', 'extend'", 4, 1),
        ("'take_mutex', 'extend', 'drop_mutex'", 1, 1),
    ] {
        let fields = format!(
            "timeouts.command = '3s'\nclocks.jump = '{jump}s'\nlifecycle.renewer = [{renewer}]"
        );
        lock(&[HOME_MADE, JOINS, NEVER_PAUSED, WAITS, &fields]).expect(
            "check lock.toml",
            code,
            "Clocks:",
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_holder_in_between_is_rated_by_its_cause() {
    let severity = |fields: &[&str], code| {
        let result = lock(fields).json("check lock.toml", code);
        let mut findings = result["files"][0]["findings"].as_array().unwrap().iter();
        findings.find(|it| it["failure"] == "holder_in_between").unwrap()["severity"].clone()
    };
    let stores =
        HOME_MADE.replace("renewal = 'compare'", "renewal = 'acquire_again'") + JOINS + WAITS;
    assert_eq!(severity(&[&stores], 1), "error");
    assert_eq!(
        severity(&[&stores, "properties.allow = ['holder_in_between', 'works_after_pause']"], 0),
        "allowed"
    );
    assert_eq!(severity(&[&stores, "properties.allow = ['works_after_expiry']"], 0), "allowed");
    // Here it takes an acquisition that the Redis client has sent twice.
    assert_eq!(severity(&[HOME_MADE, JOINS, WAITS], 1), "error");
    // Only rivals show it for this lock, which is no proof, and no pass either.
    let using = "library = 'rslock'\nttl = '8s'\noptions.tries = 1\nproperties.allow = ['works_after_pause']";
    assert_eq!(severity(&[using], 3), "warning");
}

#[test]
#[ignore = "slow"]
fn what_no_search_covers_keeps_a_file_from_passing() {
    lock(&[HOME_MADE, JOINS, IN_TIME]).expect("check lock.toml", 0, "lock.toml passes");
    let found = lock(&[HOME_MADE, JOINS, IN_TIME, "found = ['works_after_expiry']"]);
    for command in ["check lock.toml", "sim lock.toml"] {
        let output = found.run(command, 3);
        assert!(
            output.contains("partly checked") && output.contains("works_after_expiry"),
            "{output}"
        );
    }
    let retries = "calls = { retries = 'acquire', cleanup = 'each_try' }\ntimeouts.command = '1s'";
    let two_commands = HOME_MADE.replace("set_nx_px", "setnx_then_expire");
    lock(&[&two_commands, JOINS, IN_TIME, retries]).expect(
        "check lock.toml",
        1,
        "retries_not_checked",
    );
    lock(&[HOME_MADE, JOINS, IN_TIME, retries]).expect(
        "check lock.toml",
        1,
        "deleted_by_late_cleanup",
    );
}

#[test]
#[ignore = "slow"]
fn an_error_of_the_program_that_no_field_states_fails_until_it_is_allowed() {
    let found = "found = ['needs_all_nodes', 'key_left', 'no_ttl']\n";
    for (allowed, code, ending) in [
        (
            "",
            1,
            "lock.toml FAILS: needs_all_nodes, key_left More: leasehold explain needs_all_nodes",
        ),
        ("'needs_all_nodes'", 1, "lock.toml FAILS: key_left More"),
        ("'needs_all_nodes', 'key_left'", 3, "lock.toml partly checked"),
        ("'found_in_the_program'", 0, "lock.toml passes"),
    ] {
        let allow = format!("properties.allow = [{allowed}]");
        lock(&[HOME_MADE, JOINS, IN_TIME, found, &allow]).expect("check lock.toml", code, ending);
    }
}

#[test]
#[ignore = "slow"]
fn the_first_wait_of_work_that_waits_begins_at_the_grant() {
    let waits = WAITS.replace("timeouts.acquire = '1s'", "timeouts.command = '1s'");
    for renewer in ["'wait', 'extend'", "'sleep', 'extend'"] {
        // The TTL is 8 s, and the first renewal comes 2 s after the grant.
        for (timeout, code, text) in [(5, 0, "lock.toml passes"), (7, 1, "works_after_expiry")] {
            let fields =
                format!("timeouts.acquire = '{timeout}s'\nlifecycle.renewer = [{renewer}]");
            lock(&[HOME_MADE, JOINS, NEVER_PAUSED, &waits, &fields]).expect(
                "check lock.toml",
                code,
                text,
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_pass_says_if_it_needs_a_ticker_that_counts_from_the_request() {
    lock(&[HOME_MADE, JOINS, NEVER_PAUSED, WAITS]).expect("check lock.toml", 0, "lock.toml passes");
    let slow = lock(&[HOME_MADE, JOINS, NEVER_PAUSED, &WAITS.replace("'1s'", "'7s'")]);
    let output = slow.run("check lock.toml", 3);
    assert!(
        output.contains("partly checked") && output.contains("[ticker_from_request]"),
        "{output}"
    );
}

#[test]
#[ignore = "slow"]
fn a_margin_ends_no_key_under_work_that_waits() {
    let slow =
        HOME_MADE.replace("'2s'", "'4s'") + &WAITS.replace("acquire = '1s'", "command = '3s'");
    let fields = "lifecycle.renewer = ['wait', 'extend']\nclocks.margin = '2500ms'";
    lock(&[&slow, JOINS, NEVER_PAUSED, fields]).expect("check lock.toml", 0, "lock.toml passes");
}

#[test]
fn a_failure_names_the_guesses_of_its_file() {
    let guess = "not_observed = ['lifecycle.work_ends']\n";
    let folder = lock(&[HOME_MADE, JOINS, guess, "lifecycle.work_ends = 'never'"]);
    folder.expect("check lock.toml", 1, "unsafe values: lifecycle.work_ends.");
    lock(&[HOME_MADE, JOINS, guess, IN_TIME]).expect("check lock.toml", 0, "lock.toml passes");
}

#[test]
#[ignore = "slow"]
fn a_backoff_that_ignores_the_stop_needs_a_join() {
    let backoff = "lifecycle.on_failure = 'stop'\nlifecycle.on_error = 'continue'\nlifecycle.backoff = '100ms'\n\
                   lifecycle.max_backoff = '1s'\ncalls.on_disconnect = 'fail'\n";
    let folder = lock(&[HOME_MADE, IN_TIME, backoff]);
    folder.expect("check lock.toml", 1, "renewal_after_own_release");
    let validate = "validate counterexamples/lock-renewal_after_own_release.trace";
    folder.expect(validate, 0, "reproduced renewal_after_own_release");
    for command in ["check lock.toml", "sim lock.toml"] {
        lock(&[HOME_MADE, IN_TIME, backoff, JOINS]).expect(command, 0, "lock.toml passes");
    }
}

#[test]
#[ignore = "slow"]
fn no_pass_denies_what_a_warning_beside_it_says() {
    let output = lock(&[HOME_MADE, JOINS, IN_TIME]).run("check lock.toml", 0);
    assert!(
        output.contains("rule this out in your code") && !output.contains("gives two holders"),
        "{output}"
    );
    lock(&[HOME_MADE, JOINS, IN_TIME, "found = ['two_holders']"]).expect(
        "replay 0 --description lock.toml --property two_holders",
        3,
        "partly checked: two_holders was not found",
    );
}

#[test]
fn a_failure_says_which_value_of_its_file_was_ignored() {
    let fields = "lifecycle.work_ends = 'on_failure'\nlifecycle.on_failure = 'continue'";
    lock(&[HOME_MADE, JOINS, fields]).expect("check lock.toml", 1, "'continue' contradicts");
}
