//! `leasehold test` on a home-made lock: each mistake is found, and nothing else.

mod replays;
pub(crate) mod store;

use std::collections::BTreeSet;
use std::path::Path;

use leasehold_test_servers::Program;
use leasehold_test_size::sized;
use leasehold_tests::command::{Ended, leasehold};
use leasehold_tests::homemade::homemade_lock;
use leasehold_tests::is_installed;
use serde_json::Value;
use tempfile::TempDir;

pub(crate) const CLIENT: &str = include_str!("test_hazards/client.sh");

/// The path of `homemade_lock`.
pub(crate) fn homemade() -> String {
    homemade_lock(Path::new(env!("CARGO_TARGET_TMPDIR")))
}

/// These options, and those that skip the time in which everything sleeps. A busy machine then changes no verdict.
///
/// The clock stays real in the large size, for runs that are stored, and where virtual time does not exist.
pub(crate) fn without_waits<'a>(options: &[&'a str]) -> Vec<&'a str> {
    let mut options = options.to_vec();
    let is_possible = cfg!(all(target_os = "linux", target_arch = "x86_64"));
    if is_possible && sized(true, false) && !store::is_asked() {
        options.push("--virtual-time");
        // By default the timeout would grow with the TTL, and more scenarios would wait for that.
        if !options.contains(&"--timeout") {
            options.extend(["--timeout", "5m"]);
        }
    }
    options
}

/// Runs `test OPTIONS -- homemade_lock ARGUMENTS` in a folder.
pub(crate) fn test_in(folder: &TempDir, options: &[&str], arguments: &str) -> Ended {
    let program = homemade();
    let command: Vec<&str> =
        ["--", &program].into_iter().chain(arguments.split_whitespace()).collect();
    leasehold(folder.path(), &[&["test", "--quiet"], options, &command].concat())
}

pub(crate) struct Tested {
    pub(crate) code: i32,
    pub(crate) json: Value,
    pub(crate) folder: TempDir,
}

impl Tested {
    pub(crate) fn new(options: &[&str], arguments: &str) -> Tested {
        let folder = tempfile::tempdir().unwrap();
        // The program gives up at once or not in time, so a longer wait would show nothing.
        let options = [&["--patience", "3s"], options].concat();
        let store = store::Store::if_asked();
        let keep = store.as_ref().map_or(Vec::new(), store::Store::options);
        let (code, json) =
            test_in(&folder, &[&["--json"], &options[..], &keep].concat(), arguments).quiet();
        let json = serde_json::from_str(&json).unwrap();
        if let Some(store) = store {
            store.save(&options, arguments, &json);
        }
        Tested { code, json, folder }
    }

    /// Tests a script for bash, which has the functions of [`CLIENT`].
    pub(crate) fn script(options: &[&str], script: &str) -> Tested {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("job"), format!("{CLIENT}{script}")).unwrap();
        let words =
            [&["test", "--quiet", "--json", "--patience", "3s"], options, &["--", "bash", "job"]];
        let (code, json) = leasehold(folder.path(), &words.concat()).quiet();
        Tested { code, json: serde_json::from_str(&json).unwrap(), folder }
    }

    /// Replays a plan with these lines against a script, [without waits](without_waits).
    pub(crate) fn replay(plan: &str, options: &[&str], script: &str) -> Tested {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("version = 3\nnodes = 1\n{plan}")).unwrap();
        let options = [&["--replay", file.path().to_str().unwrap()], options].concat();
        Tested::script(&without_waits(&options), script)
    }

    pub(crate) fn summary(&self) -> &str {
        self.json["summary"].as_str().unwrap()
    }

    pub(crate) fn hazard(&self, name: &str) -> &Value {
        self.json["hazards"]
            .as_array()
            .unwrap()
            .iter()
            .find(|hazard| hazard["name"] == name)
            .unwrap()
    }

    #[track_caller]
    pub(crate) fn assert(&self, verdict: &str, names: &str) {
        let hazards = self.json["hazards"].as_array().unwrap().iter();
        let with_verdict = hazards.filter(|hazard| hazard["verdict"] == verdict);
        let got: BTreeSet<&str> =
            with_verdict.map(|hazard| hazard["name"].as_str().unwrap()).collect();
        let all = self.json["hazards"].as_array().unwrap().iter();
        let all = all
            .map(|it| format!("{} {} {} {}", it["name"], it["verdict"], it["plan"], it["reason"]));
        let all = all.collect::<Vec<_>>().join("\n");
        let (summary, locks) = (&self.json["summary"], &self.json["locks"]);
        assert!(
            got == names.split_whitespace().collect(),
            "{verdict}: {got:?}\n{summary}\n{locks}\n{all}"
        );
    }
}

const DEAF: &str = "works_after_refused_renewal works_after_expiry works_after_pause";

#[test]
#[ignore = "slow"]
fn a_correct_lock_is_clean_although_another_thread_prints_all_the_time_nightly() {
    let tested = Tested::new(&["--nodes", "3", "--require", "all"], "heartbeat ttl=3000 steps=42");
    tested.assert("found", "");
    tested.assert("not_applicable", "needs_script_cache ran_twice verify_failed");
    tested.assert("not_checked", "");
    tested.assert("inconclusive", "");
    assert_eq!(tested.json["work"]["lines"], serde_json::json!(["charging order #"]));
    assert_eq!((tested.code, tested.folder.path().read_dir().unwrap().count()), (0, 0));
}

#[test]
#[ignore = "slow"]
fn mistakes_of_the_renewer_are_found() {
    let tested = Tested::new(&[], "unjoined deaf renewer_quits only_evalsha");
    tested.assert(
        "found",
        &format!("{DEAF} renewal_after_own_release renewer_dies needs_script_cache"),
    );
    let reason = tested.hazard("renewal_after_own_release")["reason"].as_str().unwrap();
    assert!(reason.ends_with("it printed: the lock is already taken"), "{reason}");
    assert_eq!(tested.code, 1);
}

#[test]
#[ignore = "slow"]
fn a_script_that_is_sent_again_needs_no_cache_nightly() {
    let tested = Tested::new(&[], "evalsha steps=12");
    tested.assert("found", "");
    assert_eq!(tested.hazard("needs_script_cache")["verdict"], "clean");
}

#[test]
#[ignore = "slow"]
fn commands_without_the_token_are_found() {
    let tested = Tested::new(&without_waits(&[]), "plain_del blind_expire silent steps=8");
    tested.assert(
        "found",
        "deleted_by_anothers_release renews_anothers_lock deleted_by_late_cleanup",
    );
    let summary = tested.json["summary"].as_str().unwrap();
    assert!(summary.ends_with("; work after a lost lock was not checked"), "{summary}");
    assert!(tested.hazard("works_after_expiry")["hint"].as_str().unwrap().contains("--work"));
}

#[test]
#[ignore = "slow"]
fn work_in_redis_stays_visible_in_a_partition_nightly() {
    let tested = Tested::new(&[], "ledger deaf workers=2");
    tested.assert("found", DEAF);
    assert_eq!(tested.json["work"]["writes"], serde_json::json!(["INCR charged"]));
}

#[test]
#[ignore = "slow"]
fn work_on_several_keys_is_not_checked_until_it_names_its_key_nightly() {
    let anonymous =
        Tested::new(&["--require", "works_after_refused_renewal"], "workers=2 own_keys");
    anonymous.assert("found", "");
    assert_eq!(anonymous.hazard("works_after_refused_renewal")["verdict"], "not_checked");
    // A partition takes all keys, so no step needs a name.
    assert_eq!(anonymous.hazard("works_after_expiry")["verdict"], "clean");
    assert_eq!(anonymous.code, 1);

    let named = Tested::new(
        &["--work", r"of job (\d+)", "--key", "orders:1"],
        "workers=2 own_keys names_key deaf",
    );
    named.assert("found", DEAF);
    named.assert("not_checked", "");
    assert_eq!(named.json["locks"][0]["pattern"], "orders:1");
}

#[test]
#[ignore = "slow"]
fn a_race_is_found_in_jobs_of_random_length_but_a_harmless_one_is_no_error_nightly() {
    let jobs = "unjoined silent random workers=3 own_keys jobs=3 steps=15";
    Tested::new(&[], jobs).assert("found", "renewal_after_own_release");
    let harmless = Tested::new(&[], "unjoined quiet_renewer");
    harmless.assert("found", "");
    assert_eq!(harmless.hazard("renewal_after_own_release")["verdict"], "clean");
}

#[test]
#[ignore = "slow"]
fn a_stall_makes_a_renewal_due_in_work_that_is_much_shorter_than_the_ttl_nightly() {
    let tested = Tested::new(&[], "ttl=8000 steps=18 deaf");
    tested.assert("found", DEAF);
    tested.assert("not_checked", "renewer_dies expires_despite_renewals");
    let plan = &tested.hazard("works_after_expiry")["plan"];
    assert!(
        plan[0].as_str().unwrap().starts_with("stall work#") && plan[1] == "partition renew#1",
        "{plan}"
    );
    assert_eq!(tested.json["locks"][0]["ttl_ms"], 8_000);
}

#[test]
#[ignore = "slow"]
fn what_fixtures_plant_delete_and_flush_is_no_lease_and_no_mistake_nightly() {
    let allowed = DEAF.replace(' ', ",");
    let tested = Tested::new(&["--require", "all", "--allow", &allowed], "fixtures deaf");
    tested.assert("found", DEAF);
    assert_eq!(tested.code, 0);
    tested.assert("not_checked", "two_holders");
    assert_eq!(tested.json["locks"][0]["ttl_ms"], 2_000);
}

#[test]
#[ignore = "slow"]
fn work_that_is_careless_only_in_its_second_phase_or_changes_its_words_is_not_clean_nightly() {
    Tested::new(&[], "deaf_upload steps=60").assert("found", DEAF);
    Tested::new(&[], "degrades").assert("not_checked", DEAF);
}

#[test]
#[ignore = "slow"]
fn a_pause_outlasts_a_renewal_that_was_on_its_way_when_it_began() {
    let folder = tempfile::tempdir().unwrap();
    let plan = r#"
        version = 1
        hazard = "works_after_pause"
        nodes = 1
        lock = "orders:*"
        faults = ["delay renew#1", "pause work#1"]
    "#;
    std::fs::write(folder.path().join("plan.toml"), plan).unwrap();
    let (code, text) =
        test_in(&folder, &without_waits(&["--replay", "plan.toml"]), "deaf steps=20").quiet();
    assert!(code == 1 && text.starts_with("FAILED: 1 hazard found"), "{text}");
}

#[test]
#[ignore = "slow"]
fn the_undisturbed_run_is_judged_too_nightly() {
    let futile = Tested::new(&[], "empty_token deaf silent");
    assert_eq!(futile.hazard("expires_despite_renewals")["plan"], serde_json::json!([]));
    futile.assert("found", "expires_despite_renewals");
    Tested::new(&[], "leaks jobs=2 steps=8").assert("found", "renewer_never_stops");
}

#[test]
#[ignore = "slow"]
fn an_overrun_is_blamed_on_no_fault_nightly() {
    let tested = Tested::new(&[], "no_renewal deaf");
    tested.assert("found", "works_after_expiry expired_nobody_holds works_after_pause");
    assert_eq!(tested.hazard("works_after_expiry")["plan"], serde_json::json!([]));
    assert_eq!(tested.json["hazards"][0]["name"], "works_after_expiry");
}

#[test]
#[ignore = "slow"]
fn an_overrun_is_an_error_if_the_program_then_fails() {
    let folder = tempfile::tempdir().unwrap();
    let (code, text) =
        test_in(&folder, &without_waits(&[]), "no_renewal deaf silent raises").quiet();
    assert!(code == 1 && text.starts_with("FAILED: without any fault, the lock expired"), "{text}");
    assert!(text.contains("\nerror: The lock expired before its holder came back"), "{text}");
}

#[test]
#[ignore = "slow"]
fn a_release_that_never_works_is_an_error_and_one_that_shortens_the_ttl_is_none_nightly() {
    let refused = Tested::new(&[], "wrong_release ttl=600000 steps=3");
    assert_eq!(
        (refused.code, &refused.hazard("release_refused")["severity"]),
        (1, &"error".into())
    );
    let cooldown = Tested::new(&[], "cooldown steps=12");
    assert_eq!(cooldown.code, 0, "{:#}", cooldown.json);
}

#[test]
#[ignore = "slow"]
fn a_renewal_that_stores_a_new_value_has_not_lost_the_key_nightly() {
    let tested = Tested::new(&[], "progress steps=18");
    assert_eq!(tested.code, 0, "{:#}", tested.json);
}

#[test]
#[ignore = "needs other programs"]
fn a_hash_whose_fields_all_expire_has_a_ttl() {
    if !is_installed(Program::Redis8_6) {
        return;
    }
    let server = Program::Redis8_6.path().unwrap().unwrap().to_str().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let plan =
        "version = 1\nhazard = 'no_ttl'\nnodes = 1\nlock = 'lock'\nfaults = ['kill acquire#1']";
    std::fs::write(folder.path().join("plan.toml"), plan).unwrap();
    for (fields, code) in [("2, 'owner', 'host'", 0), ("1, 'owner'", 1)] {
        let script = format!(
            "redis-cli -u $REDIS_URL eval \"redis.call('hset', KEYS[1], 'owner', ARGV[1], 'host', 'a')
             redis.call('hpexpire', KEYS[1], 9000, 'FIELDS', {fields})\" 1 lock job$$
             redis-cli -u $REDIS_URL del lock"
        );
        let options = ["test", "--jobs", "1", "--server", server, "--replay", "plan.toml"];
        let ended =
            leasehold(folder.path(), &[&options[..], &["--", "sh", "-c", &script]].concat());
        assert_eq!(ended.code, code, "{ended:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_cell_finds_a_hazard_that_it_does_not_aim_at() {
    let tested =
        Tested::new(&without_waits(&["--explore", "1"]), "trusts_errors no_renewal steps=8");
    assert_eq!(tested.hazard("fails_open")["plan"], serde_json::json!(["refusal acquire#1"]));
    assert_eq!(tested.hazard("fails_open")["verdict"], "found");
    let cells = tested.json["faults"].as_array().unwrap();
    let error =
        cells.iter().find(|it| it["request"] == "acquire#1" && it["answer"] == "error").unwrap();
    assert_eq!(error["hazards"], serde_json::json!(["fails_open"]));
    assert!(tested.json["explored"]["plans"].as_u64().unwrap() > cells.len() as u64);
}

#[test]
#[ignore = "slow"]
fn a_waiter_that_replaces_a_rivals_key_is_accused_only_if_it_does_that_to_a_live_copy_nightly() {
    let verdict = |millis: &str, may_take_over: &str| {
        let job = format!(
            r#"now=$(date +%s{millis}); token=until-$((now + 2000))
            take lock:a || {{
                ask EVAL "return tonumber(redis.call('getrange', KEYS[1], 6, -1))" 1 lock:a || exit 1
                (({may_take_over})) && ask SET lock:a $token XX PX 2000 || exit 0
            }}; work; release lock:a"#
        );
        Tested::script(&["--key", "lock:a"], &job).hazard("renews_anothers_lock")["verdict"].clone()
    };
    assert_ne!(verdict("%3N", "${reply#:} < now"), "found");
    assert_eq!(verdict("%3N", "1"), "found");
    // With whole seconds, two copies nearly always have the same token.
    assert_eq!(verdict("000", "1"), "found");
}

#[test]
#[ignore = "hundreds of runs"]
fn exploring_two_faults_finds_a_mistake_in_an_error_path_and_none_in_a_correct_lock_nightly() {
    // A second copy shows this one without exploring, but only by losing its connection.
    assert_eq!(
        Tested::new(&[], "cleanup_del").hazard("deleted_by_anothers_release")["verdict"],
        "found"
    );
    // No plan of the table has these two faults.
    let mistake = "trusts_loss_after_refusal";
    Tested::new(&[], mistake).assert("found", "");
    let tested = Tested::new(&["--explore", "2"], mistake);
    let plan = serde_json::json!(["refusal acquire#1", "reset acquire#1"]);
    assert_eq!(tested.hazard("fails_open")["plan"], plan);
    tested.assert("found", "fails_open");
    Tested::new(&["--explore", "2"], "").assert("found", "");
}
