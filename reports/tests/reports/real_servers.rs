//! `validation.md` and `soak.md`.

use leasehold_tests::command::Ended;
use leasehold_tests::{Program, await_work, lengthening, ms, program_path, signal};

use crate::program::{command, committed, read, write_reports};

#[test]
#[ignore = "needs other programs"]
fn the_committed_report_is_up_to_date() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = command(folder.path(), &["validation"]);
    // The report covers both programs.
    command.envs(program_path(Program::Valkey).map(|path| ("VALKEY_SERVER", path)));
    let ended: Ended = command.output().unwrap().into();
    assert_eq!(ended.code, 0, "{ended:?}");
    let written = read(&folder, "validation.md");
    let comparable = |text: &str| {
        // Which servers are installed, and in which versions, depends on the computer.
        let lines =
            text.lines().filter(|line| !line.starts_with("Servers: ") && !line.starts_with("- "));
        lines.map(|line| format!("{line}\n")).collect::<String>()
    };
    assert!(written.contains("Servers: redis "), "{written}");
    assert!(
        comparable(&written) == comparable(&committed("validation.md")),
        "the report is outdated, run `leasehold-reports validation`:\n{written}"
    );
    assert_eq!(ended.stdout.lines().find(|line| line.chars().count() > 100), None);
}

#[test]
#[ignore = "needs other programs"]
fn ctrl_c_keeps_the_results_so_far() {
    lengthening(500, |run_ms| {
        let folder = tempfile::tempdir().unwrap();
        let child = command(folder.path(), &["validation"]).spawn().unwrap();
        await_work(child.id());
        std::thread::sleep(ms(run_ms));
        signal(child.id(), "INT");
        let ended: Ended = child.wait_with_output().unwrap().into();
        assert_eq!(ended.code, 3, "{ended:?}");
        assert!(ended.stdout.contains("TRUNCATED"), "{ended:?}");
        let written = read(&folder, "validation.truncated.md");
        assert!(written.contains("TRUNCATED"));
        assert!(!folder.path().join("validation.md").exists());
        written.contains("| counterexamples/")
    });
}

/// A run of this length may be too short for any fault, so its exit code is not checked.
#[test]
#[ignore = "slow"]
fn the_report_of_a_soak_has_its_results() {
    let (folder, ended) = write_reports(&["soak", "--for", "3s"]);
    let written = read(&folder, "soak.md");
    assert!(written.starts_with("# Soak of"), "{ended:?}");
    assert!(written.contains("- **ok**: 0 overlaps"), "{written}");
}
