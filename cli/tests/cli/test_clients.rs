//! `leasehold test` takes a program as it is configured, and its faults reach it.

use std::fs;

use leasehold_tests::command::leasehold;
use serde_json::Value;

use crate::test_hazards::{CLIENT, Tested, without_waits};

const PLAIN_DEL: &str = "take lock:a || exit 0; ask DEL lock:a";
const CLI: &str = "redis-cli -p $REDIS_PORT";

/// The notes for a job that begins like this, except that on the clock. Its mistake must be found.
#[track_caller]
fn notes(options: &[&str], start: &str) -> String {
    let plan =
        "hazard = 'deleted_by_anothers_release'\nlock = 'lock:a'\nfaults = ['steal release#1']";
    let tested = Tested::replay(plan, options, &format!("{start} || exit 1; {PLAIN_DEL}"));
    tested.assert("found", "deleted_by_anothers_release");
    let mut notes = tested.json["notes"].as_array().unwrap().clone();
    notes.retain(|note| !note.to_string().contains("time was virtual"));
    Value::from(notes).to_string()
}

#[test]
#[ignore = "slow"]
fn any_login_is_accepted_until_the_program_sets_up_its_own_users() {
    let hello = format!("{CLI} HELLO 2 SETNAME auth AUTH app secret | grep -q proto");
    let start = format!(
        "ask AUTH secret && ask AUTH app secret && {hello} && ask ACL SETUSER app on '>right' && ! ask AUTH app wrong"
    );
    assert_eq!(notes(&[], &start), "[]");
}

#[test]
#[ignore = "slow"]
fn wait_is_confirmed_and_the_result_says_so() {
    assert!(
        notes(&[], "ask WAIT 2 0 && [ $reply = :2 ]").contains("without a replica, so failovers")
    );
}

#[test]
#[ignore = "slow"]
fn the_servers_pose_only_for_a_client_that_insists() {
    let slots = format!("{CLI} CLUSTER SLOTS | grep -qx $REDIS_PORT");
    let listed = format!("{CLI} SENTINEL MASTERS | grep -qx shop");
    for (start, pose) in [
        (slots.clone(), "as a cluster"),
        (format!("ask INCR starts; until {slots}; do sleep 0.2; done"), "as a cluster"),
        (format!("{CLI} INFO | grep -q cluster_enabled:1 && {slots}"), "as a cluster"),
        (
            format!("{CLI} SENTINEL get-master-addr-by-name \"it's\" | grep -qx $REDIS_PORT"),
            "as Sentinels",
        ),
        (format!("{listed} || ! echo \"No master found for 'shop'\""), "as Sentinels"),
        (
            "! ask SENTINEL MASTERS && ! ask CLUSTER NODES && ! ask CLUSTER NODES && sleep 6"
                .to_owned(),
            "[]",
        ),
    ] {
        assert!(notes(&[], &start).contains(pose), "{start}");
    }
    assert!(notes(&["--master-name", "shop"], &listed).contains("failovers were not tested"));
    assert!(notes(&["--setup", &slots], "true").contains("as a cluster"));
}

#[test]
#[ignore = "slow"]
fn the_name_of_a_primary_is_also_read_from_the_run_that_met_a_sentinel() {
    // As redis-py 6, this client names no primary if the server is no Sentinel.
    let needs = |name: &str| {
        format!(
            "{{ {CLI} SENTINEL MASTERS | grep -qx mymaster && {{ {CLI} SENTINEL MASTERS | grep -qx {name} \
             || ! echo \"No master found for '{name}'\"; }}; }}"
        )
    };
    let two_primaries = format!("{} && {}", needs("shop"), needs("jobs"));
    let retrying = format!("until {}; do sleep 0.2; done", needs("shop"));
    assert!(notes(&[], &two_primaries).contains("as Sentinels"));
    assert!(notes(&[], &retrying).contains("as Sentinels"));
    assert!(notes(&["--setup", &needs("shop")], "true").contains("as Sentinels"));
}

#[test]
#[ignore = "slow"]
fn only_the_variables_of_the_test_are_expanded_and_spring_gets_its_own() {
    let folder = tempfile::tempdir().unwrap();
    let project = "version = 1\n[test.job]\ncommand = 'bash job'\n\
                   env = { CELERY_BROKER_URL = '${REDIS_URL}/1', KEPT = '${HOME}${', SPRING_REDIS_PORT = 7 }";
    let job = r#"echo "<$CELERY_BROKER_URL $KEPT $SPRING_DATA_REDIS_URL $SPRING_REDIS_PORT ${SPRING_REDIS_URL-unset}>" | sed "s|$REDIS_URL|ours|g""#;
    fs::write(folder.path().join("leasehold.toml"), project).unwrap();
    fs::write(folder.path().join("job"), job).unwrap();
    let (_, text) = leasehold(folder.path(), &["test", "--quiet"]).quiet();
    assert!(text.contains("<ours/1 ${HOME}${ ours 7 unset>"), "{text}");
}

#[test]
#[ignore = "slow"]
fn a_flood_of_output_is_refused_while_it_lasts() {
    let folder = tempfile::tempdir().unwrap();
    let flood = "yes 'importing one more order' | head -n 1000000; touch ended";
    let (_, text) = leasehold(folder.path(), &["test", "--quiet", "--", "sh", "-c", flood]).quiet();
    assert!(text.contains("has more than 500000 requests and lines"), "{text}");
    assert!(!folder.path().join("ended").exists());
}

#[test]
#[ignore = "slow"]
fn sigterm_reaches_a_job_once_behind_launchers() {
    let plan = "hazard = 'two_holders'\nlock = 'lock:a'\ncopies = 2\nfaults = ['term work#1']";
    let dying = "sh -c 'JOB; true' | cat";
    let forwarding = r#"JOB & trap "kill $!; sleep 0.3; exit" TERM; wait"#;
    for (launchers, then, verdict) in
        [(dying, ":", "found"), (dying, "exit", "clean"), (forwarding, "trap - TERM", "found")]
    {
        let job = tempfile::NamedTempFile::new().unwrap();
        let script = format!(
            "trap 'release lock:a; {then}' TERM; until ask SET lock:a $token NX PX 5000; do sleep 0.05; done; work; work; release lock:a"
        );
        fs::write(&job, format!("{CLIENT}{script}")).unwrap();
        let launchers = format!("exec 3>&-; {launchers}")
            .replace("JOB", &format!("bash {}", job.path().display()));
        Tested::replay(plan, &["--work", "importing"], &launchers).assert(verdict, "two_holders");
    }
}

#[test]
#[ignore = "slow"]
fn a_holder_in_a_partition_does_not_learn_that_its_connection_was_killed() {
    // A waiter ends the connection of a holder whose counter stands still. The holder stops if it notices.
    let job = r#"
        until ask SADD running import; do
            ask INCRBY beats 0; before=$reply; sleep 0.8; ask INCRBY beats 0
            [ $reply != $before ] || { ask CLIENT KILL TYPE normal; ask SREM running import; }
        done
        exec 4<>/dev/tcp/$REDIS_HOST/$REDIS_PORT
        for row in {1..35}; do
            echo "importing row $row"; echo INCR beats >&4; sleep 0.1
            ! read -t 0 <&3 || exit 1
        done
        ask SREM running import"#;
    let plan =
        "hazard = 'works_after_expiry'\nlock = ''\ncopies = 2\nfaults = ['partition work#1']";
    Tested::replay(plan, &[], job).assert("found", "works_after_expiry");
}

#[test]
#[ignore = "slow"]
fn the_plan_of_a_service_keeps_its_time() {
    let service = format!("{PLAIN_DEL}; exec sleep 600");
    let tested = Tested::script(
        &without_waits(&["--for", "1s", "--key", "lock:a", "--fail-fast"]),
        &service,
    );
    let plan = tested.hazard("deleted_by_anothers_release")["plan_file"].as_str().unwrap();
    let plan = tested.folder.path().join(plan);
    let options = ["--replay", plan.to_str().unwrap(), "--timeout", "20s"];
    Tested::script(&without_waits(&options), &service)
        .assert("found", "deleted_by_anothers_release");
}
