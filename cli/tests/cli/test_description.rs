//! `leasehold test --description`. The rules of the comparison have their tests in `tools/compare`.

use std::fs;

use leasehold_tests::command::leasehold;
use serde_json::Value;
use tempfile::TempDir;

use crate::test_hazards::{homemade, test_in};

const LOCK: &str = r#"library = "custom"
ttl = "8s"
renew_every = "2s"
[lifecycle]
stop = ["cancel", "join", "release"]
on_failure = "stop"
work_ends = "at_expiry"
[options]
token = "unique"
acquire = "set_nx_px"
renewal = "compare"
release = "compare"
cancel = "waits"
"#;

/// What makes the home-made lock the one of [`LOCK`].
const AS_DESCRIBED: &str = "stops no_cleanup no_timeout";

const REPLAY: [&str; 4] = ["--replay", "plan.toml", "--description", "lock.toml"];

/// Has `lock.toml`, and a `plan.toml` that shows a release which does not compare.
fn folder(description: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let plan = "version = 1\nhazard = 'deleted_by_anothers_release'\nnodes = 1\nlock = 'orders:*'\n\
                faults = ['steal release#1']";
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    fs::write(folder.path().join("lock.toml"), description).unwrap();
    folder
}

fn fields_with<'a>(json: &'a Value, standing: &str) -> Vec<&'a str> {
    let fields = json["description"]["fields"].as_array().unwrap().iter();
    fields.filter(|it| it["standing"] == standing).map(|it| it["name"].as_str().unwrap()).collect()
}

fn in_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
#[ignore = "slow"]
fn a_contradiction_fails_even_if_its_hazard_is_allowed() {
    let folder = folder(LOCK);
    let test = |options: &[&str], job| {
        let options = [&["--allow", "deleted_by_anothers_release"], options].concat();
        test_in(&folder, &options, job).quiet()
    };
    let (code, json) = test(&["--replay", "plan.toml", "--json"], "plain_del steps=4");
    assert!(
        code == 0 && serde_json::from_str::<Value>(&json).unwrap().get("description").is_none()
    );

    let with_reports = [&REPLAY[..], &["--junit", "r.xml", "--html", "r.html"]].concat();
    let report = |name| fs::read_to_string(folder.path().join(name)).unwrap();
    let (code, text) = test(&with_reports, "plain_del steps=4");
    let untrue = r#"line 12: options.release = "compare" is probably untrue"#;
    assert!(code == 1 && in_one_line(&text).contains(untrue), "{text}");
    assert!(in_one_line(&text).contains("ttl is 8s in the file"), "{text}");
    assert!(report("r.html").contains("is probably untrue"));
    let case = r#"<testcase name="options.release" classname="lock.toml">"#;
    assert!(in_one_line(&report("r.xml")).contains(&format!("{case} <failure")));

    let (code, text) = test(&with_reports, "steps=4");
    assert!(code == 0 && in_one_line(&text).contains("lock.toml: not fully observed"), "{text}");
    assert!(in_one_line(&report("r.xml")).contains(&format!("{case} <skipped")));
}

#[test]
#[ignore = "slow"]
fn the_path_starts_at_the_project_file_and_the_replay_line_keeps_the_option() {
    let folder = folder(LOCK);
    let project = format!(
        "version = 1\n[test.job]\ncommand = [{:?}, 'plain_del', 'steps=4']\nreplay = 'plan.toml'\n\
         description = 'lock.toml'",
        homemade()
    );
    fs::write(folder.path().join("leasehold.toml"), project).unwrap();
    let below = folder.path().join(".git");
    fs::create_dir(&below).unwrap();
    for option in [&[][..], &["--description", "../lock.toml"]] {
        let (code, json) =
            leasehold(&below, &[&["test", "--quiet", "--json"], option].concat()).quiet();
        let json: Value = serde_json::from_str(&json).unwrap();
        assert_eq!((code, fields_with(&json, "contradicted")), (1, vec!["options.release"]));
        let replay = json["hazards"][0]["replay"].as_str().unwrap();
        assert_eq!(replay.contains("--description ../lock.toml"), !option.is_empty(), "{replay}");
    }
}

#[test]
fn an_invalid_description_is_refused_before_the_first_run() {
    for (description, message) in [
        (LOCK.replace("join", "wait"), "line 5"),
        ("library = 'go-redsync'\nttl = '8s'\nnodes = 7".to_owned(), "the checker's limit"),
    ] {
        let folder = folder(&description);
        let arguments = ["test", "--description", "lock.toml", "--", "touch", "ran"];
        let ended = leasehold(folder.path(), &arguments);
        assert!(ended.code == 2 && ended.stderr.contains(message), "{ended:?}");
        assert!(!folder.path().join("ran").exists());
    }
}

#[test]
#[ignore = "slow"]
fn a_description_that_fails_its_check_rules_nothing_out_and_does_not_pass() {
    let folder = folder(&LOCK.replace("at_expiry", "never"));
    for (job, relation) in [("steps=4", Value::Null), ("plain_del steps=4", "undecided".into())] {
        let (code, json) = test_in(&folder, &[&REPLAY[..], &["--json"]].concat(), job).quiet();
        let json: Value = serde_json::from_str(&json).unwrap();
        assert_eq!((code, &json["description"]["findings"][0]["relation"]), (1, &relation));
        assert!(json["summary"].as_str().unwrap().ends_with("lock.toml fails `check`"), "{json:#}");
    }
}

#[test]
#[ignore = "slow"]
fn a_whole_test_observes_true_fields_and_warns_of_an_untrue_one_without_a_hazard() {
    let options = ["--description", "lock.toml", "--json", "--patience", "3s"];
    let file = format!("{LOCK}[calls]\ncleanup = 'each_try'");
    let (code, json) = test_in(&folder(&file), &options, AS_DESCRIBED).quiet();
    let json: Value = serde_json::from_str(&json).unwrap();
    let observed = "lifecycle.stop lifecycle.on_failure lifecycle.work_ends options.token \
                    options.acquire options.renewal options.release options.cancel nodes";
    assert_eq!((code, &*fields_with(&json, "observed").join(" ")), (0, observed), "{json:#}");
    assert_eq!(fields_with(&json, "differs"), ["ttl", "renew_every", "calls.cleanup"]);
    assert_eq!(fields_with(&json, "not_observable"), ["library"]);
    assert!(
        json["description"].to_string().contains("if only a failed renewal stops it"),
        "{json:#}"
    );
}

#[test]
#[ignore = "slow"]
fn the_file_names_the_number_of_servers_unless_the_option_does() {
    let folder = folder(&format!("nodes = 3\n{}", LOCK.replace("at_expiry", "never")));
    for (options, servers) in [(&[][..], 3), (&["--nodes", "1"], 1)] {
        let job = ["--", "sh", "-c", "echo $REDIS_URLS >urls; exit 1"];
        leasehold(
            folder.path(),
            &[&["test", "--description", "lock.toml"], options, &job].concat(),
        );
        let urls = fs::read_to_string(folder.path().join("urls")).unwrap();
        assert_eq!(urls.split(',').count(), servers);
    }
}
