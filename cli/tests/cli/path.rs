//! The path from `check` or `sim` over `replay` to `validate`: one layout, and no dead end.

use crate::own_lock::Folder;

fn readme_lock() -> Folder {
    let folder = Folder::with("empty", "");
    folder.run("init --library go-redsync", 0);
    folder
}

/// The rows of the lanes in the output of a command.
fn lanes(folder: &Folder, line: &str) -> Vec<String> {
    let output = folder.ended(line).stdout;
    let from_header = output.lines().skip_while(|line| !line.starts_with("    main task"));
    from_header.take_while(|line| line.starts_with("    ")).map(str::to_owned).collect()
}

#[test]
#[ignore = "slow"]
fn every_command_shows_a_run_in_the_same_few_rows() {
    let folder = readme_lock();
    for (command, prefix) in [("check", "lock"), ("sim", "lock-sim")] {
        let first = lanes(&folder, &format!("{command} lock.toml"));
        for (failure, most) in
            [("renewal_after_own_release", 12), ("two_holders", 18), ("works_after_expiry", 18)]
        {
            let trace = format!("counterexamples/{prefix}-{failure}.trace");
            let replayed = lanes(&folder, &format!("replay {trace}"));
            assert!((5..=most).contains(&replayed.len()), "{}", replayed.join("\n"));
            assert_eq!(lanes(&folder, &format!("validate {trace}")), replayed);
            assert_eq!(replayed == first, failure == "renewal_after_own_release");
        }
    }
}

#[test]
fn a_counterexample_has_no_needless_try_and_is_still_a_run_of_its_lock() {
    let folder = readme_lock();
    folder.run("check lock.toml", 1);
    let trace = "counterexamples/lock-two_holders.trace";
    assert_eq!(folder.read(trace).matches(" retry ").count(), 1);
    let replayed = folder.json(&format!("replay {trace} --description lock.toml"), 1);
    assert_eq!(replayed["answer"]["is_new_run"], false);
}

#[test]
#[ignore = "slow"]
fn sim_leads_to_replay_and_that_to_validate_which_both_end_with_their_verdicts() {
    let folder = readme_lock();
    let mut output = folder.ended("sim lock.toml").stdout;
    let expected = [
        (1, "error: lock.toml has", "failures=\"1\""),
        (0, "ok: the servers behaved", "failures=\"0\""),
    ];
    for (code, verdict, count) in expected {
        let line = output
            .lines()
            .rfind(|line| line.starts_with("    ") && line.contains("leasehold "))
            .unwrap();
        let command = format!("{} --junit run.xml", line.split_once("leasehold ").unwrap().1);
        let ended = folder.ended(&command);
        assert_eq!(ended.code, code, "{command}");
        assert!(ended.stdout.lines().last().unwrap().starts_with(verdict), "{}", ended.stdout);
        let junit = folder.read("run.xml");
        assert!(junit.contains(count) && junit.contains("renewal_after_own_release"), "{junit}");
        output = ended.stdout;
    }
    folder.expect(
        "validate 0 --description lock.toml --property no_ttl --junit run.xml",
        2,
        "does not have no_ttl",
    );
    assert!(folder.read("run.xml").contains("errors=\"1\""));
    folder.expect("validate 0", 2, "--description");
}

#[test]
#[ignore = "slow"]
fn each_command_names_the_right_one_for_each_of_its_neighbours_files() {
    let folder = readme_lock();
    folder.run("replay 0 --description lock.toml --save run.trace", 1);
    folder.write("plan.toml", include_str!("../released/726dfce2/plans/denied-release.toml"));
    folder.write("project.toml", include_str!("../released/726dfce2/leasehold.toml"));
    folder.write("shard.json", include_str!("../released/726dfce2/calm-shard-1.json"));
    folder.write("redis.log", include_str!("../released/d72e991/possible.log"));
    folder.write("client.jsonl", include_str!("../released/1d794d2/recording.jsonl"));
    let readers: [(&str, &[&str]); 7] = [
        ("lock.toml", &["check FILE", "sim FILE"]),
        ("run.trace", &["replay FILE", "validate FILE", "shrink FILE"]),
        ("plan.toml", &["test --replay FILE -- COMMAND"]),
        ("project.toml", &["test --project FILE"]),
        ("shard.json", &["merge FILE"]),
        ("redis.log", &["diagnose FILE"]),
        ("client.jsonl", &["conform FILE"]),
    ];
    for (file, own) in readers {
        let right = format!("`leasehold {}`", own[0].replace("FILE", file));
        for command in readers.iter().filter(|it| it.0 != file).flat_map(|it| it.1) {
            folder.expect(&command.replace("FILE", file).replace("COMMAND", "true"), 2, &right);
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_template_of_our_own_library_passes() {
    let folder = Folder::with("empty", "");
    folder.run("init --library leasehold", 0);
    folder.expect("check lock.toml", 0, "lock.toml passes");
}
