//! `leasehold init -- COMMAND` on real servers. Each experiment has its test in the simulation of `tools/program_tester`.

use std::fs;
use std::path::Path;

use leasehold_tests::command::leasehold;

use crate::test_hazards::{homemade, without_waits};

/// Runs a command line in which `JOB` is the home-made lock, and asserts its exit code and a text in its output.
#[track_caller]
fn expect(folder: &Path, line: &str, code: i32, text: &str) {
    let job = homemade();
    let words = Vec::from_iter(line.split(' ').map(|word| if word == "JOB" { &job } else { word }));
    let ended = leasehold(folder, &words);
    let output =
        Vec::from_iter(ended.stdout.split_whitespace().chain(ended.stderr.split_whitespace()));
    assert!(ended.code == code && output.join(" ").contains(text), "{line}: {ended:?}");
}

#[test]
#[ignore = "slow"]
fn a_learned_file_passes_only_once_its_assumptions_are_confirmed() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, file) = (folder.path(), folder.path().join("lock.toml"));
    expect(
        folder,
        "init --patience 3s -- JOB stops no_cleanup no_timeout",
        0,
        "leasehold check lock.toml",
    );
    expect(folder, "check lock.toml", 3, "partly checked");
    expect(folder, "check lock.toml", 3, "[assumed_values]");

    let learned = fs::read_to_string(&file).unwrap();
    fs::write(&file, learned.replace("\nassumed = [", "\nassumed = ['tll', ")).unwrap();
    expect(folder, "check lock.toml", 2, "is no field of this file");
    fs::write(&file, learned.replace("\nassumed =", "\n# assumed =")).unwrap();
    expect(folder, "check lock.toml", 0, "lock.toml passes");
}

#[test]
#[ignore = "slow"]
fn what_no_description_can_state_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let init = without_waits(&["init", "--patience", "2s"]).join(" ");
    for (job, text) in [
        ("zset no_renewal steps=15", "no key shows the holder"),
        ("reports steps=4", "choose one with --key"),
    ] {
        expect(folder.path(), &format!("{init} -- JOB {job}"), 1, text);
    }
    expect(folder.path(), "init -- false", 1, "Nothing written");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn bad_arguments_cost_no_run() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("lock.toml"), "mine").unwrap();
    expect(folder.path(), "init -- touch ran", 2, "exists and is left as it is");
    expect(folder.path(), "init --library custom --nodes 3 new.toml", 2, "COMMAND");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
}
