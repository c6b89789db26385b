//! `leasehold test` with a project file, and with several plans.

use std::fs;
use std::path::Path;

use leasehold_tests::command::leasehold;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::test_hazards::{homemade, test_in};

/// A repository in which `./job` is the home-made lock.
fn project(tests: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join(".git")).unwrap();
    std::os::unix::fs::symlink(homemade(), folder.path().join("job")).unwrap();
    fs::write(folder.path().join("leasehold.toml"), format!("version = 1\n{tests}")).unwrap();
    folder
}

fn add_plan(folder: &TempDir, name: &str, hazard: &str, lock: &str, faults: &[&str]) {
    let path = folder.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let text = format!(
        "version = 1\nhazard = {hazard:?}\nnodes = 1\nlock = {lock:?}\nfaults = {faults:?}"
    );
    fs::write(path, text).unwrap();
}

fn test(folder: &Path, arguments: &str) -> (i32, Value) {
    let words: Vec<_> =
        ["test", "--quiet", "--json"].into_iter().chain(arguments.split_whitespace()).collect();
    let (code, text) = leasehold(folder, &words).quiet();
    (code, serde_json::from_str(&text).unwrap())
}

const DELETES: &str = "deleted_by_anothers_release";

#[test]
#[ignore = "slow"]
fn what_is_allowed_at_one_lock_still_fails_at_another() {
    let folder = project(&format!(
        "[test.jobs]\ncommand = './job get_then_del reports steps=4 silent'\npatience = '500ms'\n\
         key = ['orders:*', 'lock:*']\nallow = '{DELETES}@orders:*'"
    ));
    let (code, json) = test(folder.path(), "");
    let entries = json["hazards"].as_array().unwrap().iter().filter(|it| it["name"] == DELETES);
    let seen: Vec<_> = entries.map(|it| json!([it["lock"], it["allowed"]])).collect();
    assert_eq!((code, seen), (1, vec![json!(["lock:report", false]), json!(["orders:*", true])]));

    let replay = format!("--replay counterexamples/jobs/{DELETES}");
    assert!(
        json.to_string().contains(&format!("\"leasehold test jobs {replay}.toml\"")),
        "{json:#}"
    );
    assert_eq!(test(folder.path(), &format!("{replay}-allowed.toml")).0, 0);
    assert_eq!(test(folder.path(), &format!("{replay}.toml")).0, 1);
}

#[test]
#[ignore = "slow"]
fn each_test_replays_its_own_plans_from_anywhere_in_the_repository() {
    let folder = project(
        "junit = 'r.xml'\nhtml = 'r.html'\n[test.old]\ncommand = './job $MISTAKE steps=4 --token hidden1word'\n\
         env.MISTAKE = 'plain_del'\n[test.new]\ncommand = './job steps=4'",
    );
    for name in ["plans/old/a.toml", "plans/new/a.toml"] {
        add_plan(&folder, name, DELETES, "orders:*", &["steal release#1"]);
    }
    let below = folder.path().join("plans");
    let (code, json) = test(&below, "--replay .");
    assert_eq!((code, &json["summary"]), (1, &json!("FAILED: 1 of 2 tests")), "{json:#}");
    assert_eq!(json["tests"][0]["hazards"][0]["plan_file"], "./old/a.toml");
    for name in ["r.xml", "r.html"] {
        let text = fs::read_to_string(folder.path().join(name)).unwrap();
        assert!(text.contains("new") && text.contains(DELETES) && !text.contains("hidden1word"));
    }
    assert_eq!(test(&below, "new --replay .").0, 0);

    let refuses = |arguments: &[&str], message: &str| {
        let ended = leasehold(&below, &[&["test"], arguments].concat());
        assert!(ended.code == 2 && ended.stderr.contains(message), "{ended:?}");
    };
    refuses(&["olde"], "did you mean `old`?");
    refuses(&["--replay", "../.git"], "has no plans");
    add_plan(&folder, "plans/loose.toml", DELETES, "orders:*", &[]);
    refuses(&["--replay", "."], "could be a plan of any test");
    fs::remove_dir(folder.path().join(".git")).unwrap();
    refuses(&[], "there is no leasehold.toml");
}

#[test]
#[ignore = "slow"]
fn findings_come_in_the_order_of_their_triggers_and_a_plan_without_its_lock_fails() {
    let folder = project("");
    let add = |name, hazard, faults: &[&str]| add_plan(&folder, name, hazard, "orders:*", faults);
    add("plans/a.toml", DELETES, &["steal release#1"]);
    add("plans/b.toml", "works_after_pause", &["pause work#1"]);
    add("plans/c.toml", "renews_anothers_lock", &["stall work#3", "steal renew#1"]);
    add("plans/d.toml", "renewal_recreates_key", &["stall work#3", "amnesia renew#1"]);
    add("plans/e.toml", "blocked_by_own_key", &["reply_loss acquire#1"]);
    let job = "ttl=5000 steps=9";
    let mistakes = format!("{job} plain_del blind_expire deaf no_cleanup");
    let (code, text) = test_in(&folder, &["--replay", "plans"], &mistakes).quiet();
    let story = [
        "FAILED: 4 hazards found, 1 clean",
        "After an everyday event",
        "[blocked_by_own_key]",
        "beyond the TTL",
        "[deleted_by_anothers_release]",
        "[renews_anothers_lock]",
        "One fix for these 2",
        "[works_after_pause]",
        "leasehold explain deleted_by_anothers_release",
        "leasehold test --replay plans/a.toml -- ",
    ];
    let places = story.map(|part| text.find(part).unwrap_or_else(|| panic!("{part}: {text}")));
    assert!(code == 1 && places.is_sorted(), "{text}");

    add_plan(&folder, "gone.toml", DELETES, "jobs:*", &["steal release#1"]);
    let (code, text) = test_in(&folder, &["--replay", "plans/a.toml", "gone.toml"], job).quiet();
    assert!(code == 1 && text.contains("the program has no lock jobs:* [gone.toml]"), "{text}");
}
