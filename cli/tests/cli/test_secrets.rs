//! `leasehold test` keeps the secrets of a program out of all that it prints and writes.

use std::fs;

use leasehold_tests::command::{Ended, command};
use serde_json::Value;

/// The first line is cut within its password wherever it is quoted.
const JOB: &str = r#"cli="redis-cli -u $REDIS_URL"; key="lock:$TENANT_SECRET"; start=hid
[ "$($cli SET $key "t$$" NX PX 2000)" = OK ] ||
    echo "the lock is taken, so please have a look at postgres://app:${start}den-and-rather-long@db"
for step in 1 2 3 4; do echo "paid $step with $PAY_TOKEN at a bank whose name is so long that it is cut"; sleep 0.05; done
$cli DEL $key > /dev/null; true --api-key 'hidden in script'"#;

#[test]
#[ignore = "slow"]
fn no_report_has_a_secret_and_the_plan_still_replays() {
    let folder = tempfile::tempdir().unwrap();
    let test = |options: &[&str]| -> Ended {
        let job = ["--", "sh", "-c", JOB, "job", "--token", "hiddenoption"];
        let arguments = [&["test", "--quiet", "--patience", "300ms"], options, &job].concat();
        let variables = [
            ("TENANT_SECRET", "hidden-7-tenant"),
            ("PAY_TOKEN", "hiddenvariableoflength"),
            ("OTHER_SECRET", "true"),
            ("GITHUB_ACTIONS", "true"),
        ];
        command(folder.path(), &arguments).envs(variables).output().unwrap().into()
    };
    let work = r"^paid \d with hiddenvariableoflength at";
    let first = test(&["--json", "--html", "r.html", "--junit", "r.xml", "--work", work]);
    serde_json::from_str::<Value>(&first.stdout).unwrap();

    let plan = "counterexamples/fails_open.toml";
    let replay = test(&["--replay", plan]);
    assert!(replay.code == 1 && replay.stdout.contains("paid 1 with ***"), "{}", replay.stdout);

    let files =
        ["r.xml", "r.html", plan].map(|name| fs::read_to_string(folder.path().join(name)).unwrap());
    roxmltree::Document::parse(&files[0]).unwrap();
    for text in files.iter().chain([&first.stdout, &first.stderr, &replay.stdout, &replay.stderr]) {
        assert!(!text.contains("hidden"), "{text}");
    }
}
