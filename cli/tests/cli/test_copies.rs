//! `leasehold test` with real copies of a home-made lock.

use std::fs;

use leasehold_tests::command::leasehold;
use serde_json::json;

use crate::test_hazards::{Tested, homemade, test_in, without_waits};

#[test]
#[ignore = "slow"]
fn a_plan_with_copies_shows_work_after_the_release_and_a_waiter_that_takes_a_live_key() {
    let plan = tempfile::NamedTempFile::new().unwrap();
    let text = "version = 2\nhazard = 'two_holders'\nnodes = 1\nlock = 'orders:*'\ncopies = 2\nfaults = []";
    fs::write(&plan, text).unwrap();
    let plan = plan.path().to_str().unwrap();
    let tested = Tested::new(
        &without_waits(&["--replay", plan, "--html", "r.html"]),
        "releases_first no_renewal steps=15",
    );
    tested.assert("found", "two_holders");
    let found = tested.hazard("two_holders");
    assert_eq!((tested.code, &found["plan"], &found["copies"]), (1, &json!([]), &json!(2)));
    let reason = found["reason"].as_str().unwrap();
    assert!(
        reason.contains("\"charging order 0\" in copy 2")
            && reason.ends_with("had released the lock"),
        "{reason}"
    );
    let page = fs::read_to_string(tested.folder.path().join("r.html")).unwrap();
    assert!(page.contains("Copy 1 works") && page.contains("Copy 2 works"));

    let replay = |options: &[&str], arguments| {
        let options = [&["--replay", plan], options].concat();
        test_in(&tested.folder, &without_waits(&options), arguments)
    };
    assert_eq!(replay(&[], "breaks_lock no_renewal steps=18").code, 1);
    assert_eq!(replay(&[], "no_renewal steps=15").code, 0);
    assert_eq!(replay(&[], "denied_by_error steps=15").code, 0);
    let refused = replay(&["--jobs", "1"], "steps=15");
    assert!(refused.code == 2 && refused.stderr.contains("runs 2 copies at once"), "{refused:?}");
    let flushing = replay(&[], "fixtures steps=5");
    assert!(flushing.code == 3 && flushing.stdout.contains("cannot meet"), "{flushing:?}");
}

#[test]
#[ignore = "slow"]
fn three_steps_after_a_pause_show_beside_a_copy_that_is_started_again() {
    let plan = tempfile::NamedTempFile::new().unwrap();
    let text = "version = 2\nhazard = 'works_after_pause'\nnodes = 1\nlock = 'orders:*'\ncopies = 2\nfaults = ['pause work#1']";
    fs::write(&plan, text).unwrap();
    let options = without_waits(&["--replay", plan.path().to_str().unwrap()]);
    let tested = Tested::new(&options, "checks_batches tries_once no_renewal steps=15");
    let found = tested.hazard("works_after_pause");
    assert_eq!(
        (&found["verdict"], &found["copies"]),
        (&json!("found"), &json!(2)),
        "{:#}",
        tested.json
    );
}

#[test]
#[ignore = "slow"]
fn a_shutdown_that_releases_while_the_work_drains_has_two_holders() {
    let folder = tempfile::tempdir().unwrap();
    let plan = "version = 2\nhazard = 'two_holders'\nnodes = 1\nlock = 'lock'\ncopies = 2\nfaults = ['term work#1']";
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    for (handler, code) in [("ask del lock", 1), ("exit", 0)] {
        let script = format!(
            "ask() {{ redis-cli -u $REDIS_URL \"$@\" | grep -q OK; }}; test \"$LEASEHOLD_PORT\" -gt 0 || exit 1
             until ask set lock $$ nx px 9000; do sleep 0.1; done
             trap '{handler}' TERM
             for step in $(seq 20); do echo step $step; sleep 0.1; done; ask del lock; true"
        );
        let test = without_waits(&["test", "--replay", "plan.toml"]);
        let ended = leasehold(folder.path(), &[&test[..], &["--", "sh", "-c", &script]].concat());
        assert_eq!(ended.code, code, "{ended:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_shutdown_that_ends_the_work_but_not_the_renewals_is_found() {
    let folder = tempfile::tempdir().unwrap();
    let plan = "version = 2\nhazard = 'renewer_never_stops'\nnodes = 1\nlock = 'lock'\ncopies = 2\nfaults = ['term work#1']";
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    for (handler, is_found) in [("wait", true), ("exit", false)] {
        let script = format!(
            "ask() {{ redis-cli -u $REDIS_URL \"$@\" | grep -q OK; }}
             until ask set lock $$ nx px 3000; do sleep 0.1; done
             while sleep 0.4; do ask pexpire lock 3000; done &
             trap '{handler}' TERM
             for step in $(seq 10); do echo step $step; sleep 0.1; done; kill $!; ask del lock; true"
        );
        let test = without_waits(&["test", "--replay", "plan.toml"]);
        let ended = leasehold(folder.path(), &[&test[..], &["--", "sh", "-c", &script]].concat());
        assert_eq!(
            (ended.code, ended.stdout.contains("after SIGTERM, it still renewed")),
            (0, is_found),
            "{ended:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_holder_that_releases_when_its_connection_drops_has_two_holders_nightly() {
    let tested = Tested::new(&[], "releases_on_error steps=15");
    assert_eq!(tested.hazard("two_holders")["plan"], json!(["reset renew#1"]), "{:#}", tested.json);
}

#[test]
#[ignore = "slow"]
fn a_key_that_differs_in_each_copy_is_an_error() {
    let tested = Tested::new(&without_waits(&[]), "random_key no_renewal steps=8");
    tested.assert("found", "key_per_instance");
    assert_eq!((tested.code, &tested.hazard("two_holders")["verdict"]), (1, &json!("not_checked")));
}

#[test]
#[ignore = "slow"]
fn a_lock_whose_leases_are_unknown_is_tested_with_copies_alone_nightly() {
    let careful = Tested::new(&[], "zset no_renewal steps=15");
    careful.assert("clean", "two_holders key_per_instance works_after_pause no_ttl");
    // Its job ends before a lease that is cut off does.
    assert_eq!(careful.hazard("works_after_expiry")["verdict"], "not_checked");
    assert_eq!(careful.code, 0);
    Tested::new(&[], "deadline no_renewal deaf steps=15").assert("found", "works_after_pause");
}

#[test]
#[ignore = "slow"]
fn what_only_a_rival_from_an_earlier_run_suggests_is_not_reported_nightly() {
    let tested = Tested::new(&[], "deadline key_ttl=2500 no_renewal steps=15");
    assert_eq!(tested.code, 0, "{:#}", tested.json);
    assert_eq!(tested.hazard("works_after_denial")["verdict"], "not_checked");
    assert_eq!(tested.hazard("two_holders")["verdict"], "clean");
}

#[test]
#[ignore = "slow"]
fn a_line_that_a_waiter_prints_too_is_no_work_nightly() {
    let tested = Tested::new(&[], "ticks steps=12");
    tested.assert("found", "");
    assert_eq!(tested.json["work"]["lines"], json!(["charging order #"]));
    let verdict = &tested.hazard("works_after_denial")["verdict"];
    assert_eq!((tested.code, verdict), (0, &json!("not_checked")));
}

#[test]
#[ignore = "slow"]
fn a_key_like_a_cache_entry_is_a_lock_if_it_keeps_a_copy_from_its_work_nightly() {
    let lock = Tested::new(&[], "imports tries_once steps=25");
    let found = lock.hazard("works_after_pause");
    assert!(lock.code == 1 && found["lock"] == "import:running", "{:#}", lock.json);

    let cache = Tested::new(&[], "imports caches steps=8");
    cache.assert("found", "");
    assert!(cache.json["notes"].to_string().contains("import:running"));
}

#[test]
#[ignore = "slow"]
fn leases_that_cannot_be_followed_leave_the_work_under_other_locks_unchecked_nightly() {
    let tested = Tested::new(&[], "imports deadline no_renewal steps=8");
    assert_eq!(tested.hazard("fails_open")["verdict"], "not_checked");
    assert_ne!(tested.hazard("works_after_pause")["verdict"], "clean");
}

#[test]
#[ignore = "slow"]
fn a_pause_that_does_not_stop_the_program_proves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let plan = "version = 1\nhazard = 'works_after_pause'\nnodes = 1\nlock = 'orders:*'\nfaults = ['pause work#1']";
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    // A daemon runs the job for each client that leaves it a request.
    let daemon = format!(
        "while [ -e plan.toml ]; do for request in *.request; do [ -e \"$request\" ] || continue; job=${{request%.*}}
         mv $request $job.urls; (REDIS_URLS=$(cat $job.urls) {} deaf no_renewal steps=15 >$job.out 2>&1) & done; sleep 0.02; done",
        homemade()
    );
    let mut daemon = std::process::Command::new("sh")
        .args(["-c", &daemon])
        .current_dir(folder.path())
        .spawn()
        .unwrap();
    let client = "mkfifo $$.out; echo $REDIS_URLS >$$.new; mv $$.new $$.request; cat $$.out";
    let ended =
        leasehold(folder.path(), &["test", "--replay", "plan.toml", "--", "sh", "-c", client]);
    fs::remove_file(folder.path().join("plan.toml")).unwrap();
    daemon.wait().unwrap();
    assert!(
        ended.code == 3 && ended.stdout.contains("went on while its processes were stopped"),
        "{ended:?}"
    );
}
