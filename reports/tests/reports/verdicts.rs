//! A report on searches is only written if it is complete.

use std::fs;

use leasehold_tests::command::{Ended, leasehold};

use crate::program::{command, entries, read, write_reports};

#[test]
fn an_unwritable_folder_for_reports_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    fs::write(&file, "content").unwrap();
    let ended: Ended = command(&file.join("reports"), &["verdicts"]).output().unwrap().into();
    assert_eq!(ended.code, 4, "{ended:?}");
    assert!(ended.stderr.contains("cannot write"), "{ended:?}");
    assert_eq!(entries(&folder), [file]);
}

/// The partial report has another name, so that it does not replace a complete one.
#[test]
#[ignore = "slow"]
fn the_partial_results_of_a_stopped_search_are_written() {
    let (folder, ended) = write_reports(&["verdicts", "--timeout", "1s"]);
    assert_eq!(ended.code, 3, "{ended:?}");
    assert_eq!(entries(&folder).len(), 1);
    assert!(read(&folder, "verdicts.truncated.md").contains("TRUNCATED"));
}

#[test]
#[ignore = "slow"]
fn a_stopped_sweep_has_no_report() {
    let (folder, ended) = write_reports(&["sweep", "drift", "--timeout", "1s"]);
    assert_eq!(ended.code, 3, "{ended:?}");
    assert!(ended.stdout.contains("TRUNCATED"), "{ended:?}");
    assert_eq!(entries(&folder).len(), 0);
}

#[test]
#[ignore = "slow"]
fn only_the_shards_of_a_complete_scope_are_merged_into_a_report() {
    let shards = tempfile::tempdir().unwrap();
    let shard = shards.path().join("1.json");
    for (line, reason) in [
        ("check --scope hazards --lifecycle joined", "needs a complete scope"),
        ("sim --seeds 0..3", "results of `sim`"),
    ] {
        let arguments: Vec<&str> = line.split(' ').chain(["--shard", "1/3", "--json"]).collect();
        fs::write(&shard, leasehold(shards.path(), &arguments).stdout).unwrap();
        let (folder, ended) = write_reports(&["merge", shard.to_str().unwrap()]);
        assert_eq!((ended.code, entries(&folder).len()), (2, 0), "{ended:?}");
        assert!(ended.stderr.contains(reason), "{ended:?}");
    }
}
