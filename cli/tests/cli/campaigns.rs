//! `leasehold sim`: complete, stopped and merged campaigns.

use std::fs;
use std::path::{Path, PathBuf};

use leasehold_sim::Results;
use leasehold_tests::command::{Ended, command, leasehold};
use leasehold_tests::signal;
use leasehold_world::Trace;

/// Runs a command that must print no errors. Returns its exit code and output.
fn run(folder: &Path, arguments: &[&str]) -> (i32, String) {
    leasehold(folder, arguments).quiet()
}

/// Asserts that the command prints nothing but an error that contains `expected`, and ends with
/// `code`.
fn refused(folder: &Path, arguments: &[&str], code: i32, expected: &[&str]) {
    let Ended { code: ended, stdout, stderr: error } = leasehold(folder, arguments);
    assert_eq!((ended, stdout.as_str()), (code, ""), "{arguments:?}: {error}");
    for word in expected {
        assert!(error.contains(word), "{arguments:?}: {error}");
    }
}

/// All files in `folder` and its subfolders.
fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    // That folder has the receipts of the files beside it.
    let entries = entries.filter(|path| !path.ends_with(".leasehold"));
    let mut found: Vec<PathBuf> =
        entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect();
    found.sort();
    found
}

/// A result without the line with the elapsed time.
fn without_time(json: &str) -> String {
    let kept: Vec<&str> = json.lines().filter(|line| !line.contains("\"elapsed_ms\"")).collect();
    assert_eq!(kept.len() + 1, json.lines().count(), "{json}");
    kept.join("\n")
}

const DETACHED: [&str; 3] = ["sim", "--lifecycle", "detached"];

#[test]
#[ignore = "slow"]
fn the_lifecycle_joined_violates_nothing_and_the_tables_fit() {
    let folder = tempfile::tempdir().unwrap();
    let (code, text) = run(folder.path(), &["sim", "--verbose"]);
    assert_eq!(code, 0, "{text}");
    for expected in [
        "Seeds 0..1000",
        "loss",
        "a release takes time",
        "seeds/s",
        "steps/s",
        "virtual s/s",
        "no failure",
    ] {
        assert!(text.contains(expected), "{expected:?} is not in\n{text}");
    }
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
    assert_eq!(files(folder.path()), Vec::<PathBuf>::new());
}

#[test]
#[ignore = "slow"]
fn failing_seeds_of_other_lifecycles_are_saved_only_with_the_option_save() {
    let folder = tempfile::tempdir().unwrap();
    let (code, text) = run(folder.path(), &DETACHED);
    assert_eq!(code, 1, "{text}");
    assert!(text.contains("logs \"lock already taken\""), "{text}");
    assert_eq!(files(folder.path()), Vec::<PathBuf>::new());

    let (code, text) = run(folder.path(), &[&DETACHED[..], &["--save", "kept", "-v"]].concat());
    assert_eq!(code, 1, "{text}");
    assert!(text.contains("Root causes of \"lock already taken\""), "{text}");
    let saved = files(&folder.path().join("kept/detached-touch-fifo"));
    assert!(saved.len() >= 4, "{saved:?}");
    assert_eq!(files(folder.path()), saved);
    for path in &saved {
        let name = path.file_name().unwrap().to_str().unwrap();
        assert!(text.contains(name), "{name} in\n{text}");
        let trace: Trace = fs::read_to_string(path).unwrap().parse().unwrap();
        let property = trace.breaks.unwrap().name();
        assert!(name.contains(&property.replace(' ', "-")), "{name}: {property}");
        let (code, timeline) = run(folder.path(), &["replay", "--verbose", path.to_str().unwrap()]);
        assert!(
            code == 1
                && timeline.contains(&format!("*** {}\n", trace.breaks.unwrap().failure().id())),
            "{name}: {timeline}"
        );
    }
    // The same seeds give the same files.
    let (_, _) =
        run(folder.path(), &[&DETACHED[..], &["--save", "again", "--threads", "1"]].concat());
    for path in saved {
        let again = folder
            .path()
            .join("again")
            .join(path.strip_prefix(folder.path().join("kept")).unwrap());
        assert_eq!(fs::read(&path).unwrap(), fs::read(again).unwrap(), "{}", path.display());
    }
}

#[test]
#[ignore = "slow"]
fn a_replay_ends_with_the_violation_of_the_given_property() {
    let folder = tempfile::tempdir().unwrap();
    let replay = |property: &str| {
        run(
            folder.path(),
            &["replay", "1", "-v", "--lifecycle", "detached", "--property", property],
        )
    };
    for failure in ["renewal_after_stop", "release_overtakes_renewal", "renewal_after_own_release"]
    {
        let (code, text) = replay(failure);
        assert_eq!(code, 1);
        let last = text.lines().rfind(|line| line.contains("*** ")).unwrap();
        // Only the root causes and the remedy follow.
        let rest = text.split_once(last).unwrap().1;
        assert!(rest.starts_with("\nerror: ") || rest.starts_with("\nStep "), "{text}");
        assert!(text.contains(&format!("*** {failure}\n")), "{text}");
    }
    let unbroken = ["replay", "1", "--property", "acquired_after_own_release"];
    refused(
        folder.path(),
        &unbroken,
        2,
        &["seed 1 does not have acquired_after_own_release", "--property"],
    );
    let unknown = ["replay", "1", "--property", "nothing"];
    refused(folder.path(), &unknown, 2, &["nothing", "acquired_after_own_release", "two_holders"]);
    let former = ["replay", "1", "--property", "no-stray-message"];
    refused(folder.path(), &former, 2, &["it is now called renewal_after_own_release"]);
    let file = ["replay", "x.trace", "--property", "acquired_after_own_release"];
    refused(folder.path(), &file, 2, &["--property needs a seed", "x.trace"]);
}

#[test]
fn merged_results_are_those_of_a_single_campaign() {
    let folder = tempfile::tempdir().unwrap();
    let sim = |seeds: &str, json: bool| {
        let json: &[&str] = if json { &["--json"] } else { &[] };
        run(folder.path(), &[&DETACHED[..], &["--seeds", seeds], json].concat())
    };
    for (name, seeds) in [("b.json", "300..633"), ("a.json", "100..300"), ("d.json", "700..710")] {
        let (code, json) = sim(seeds, true);
        assert_eq!(code, 1, "{json}");
        fs::write(folder.path().join(name), json).unwrap();
    }
    let merge = ["merge", "b.json", "a.json"];
    let (code, merged) = run(folder.path(), &[&merge[..], &["--json"]].concat());
    assert_eq!((code, without_time(&merged)), (1, without_time(&sim("100..633", true).1)));
    let tables = |text: String| {
        let lines = text.lines().filter(|line| !line.contains("seeds/s")).map(str::to_owned);
        lines.collect::<Vec<_>>()
    };
    assert_eq!(tables(run(folder.path(), &merge).1), tables(sim("100..633", false).1));

    let refused = |files: &[&str], code: i32, expected: &[&str]| {
        refused(folder.path(), &[&["merge"], files].concat(), code, expected);
    };
    refused(&["a.json", "d.json"], 2, &["100..300", "700..710", "not adjacent"]);
    refused(&["a.json", "a.json"], 2, &["not adjacent"]);
    refused(&["nowhere.json"], 4, &["cannot read nowhere.json"]);
    refused(&[], 2, &["FILE"]);
    fs::write(folder.path().join("cut.json"), &merged[..200]).unwrap();
    refused(&["cut.json"], 2, &["cut.json: ", "line "]);
}

#[test]
#[ignore = "slow"]
fn a_campaign_ends_after_the_given_time() {
    let folder = tempfile::tempdir().unwrap();
    let arguments = ["sim", "--for", "1200ms", "--seeds", "500..18446744073709551615", "--json"];
    let (code, timed) = run(folder.path(), &arguments);
    assert_eq!(code, 0, "{timed}");
    let results: Results = serde_json::from_str(&timed).unwrap();
    assert!(results.elapsed_ms >= 1_200, "{timed}");
    let seeds = format!("500..{}", results.seeds.end);
    let (_, same) = run(folder.path(), &["sim", "--seeds", &seeds, "--json"]);
    assert_eq!(without_time(&timed), without_time(&same));
}

#[test]
#[ignore = "slow"]
fn an_interrupted_campaign_prints_its_results_so_far() {
    let folder = tempfile::tempdir().unwrap();
    let campaigns = [
        &["sim", "--for", "1h"][..],
        &["sim", "--seeds", "0..1000000000", "--threads", "1"],
        &["sim", "--seeds", "0..1000000000", "--json"],
    ];
    let running =
        campaigns.map(|arguments| (arguments, command(folder.path(), arguments).spawn().unwrap()));
    for (_, child) in &running {
        leasehold_tests::await_work(child.id());
        signal(child.id(), "INT");
    }
    for (arguments, child) in running {
        let (code, text) = Ended::from(child.wait_with_output().unwrap()).quiet();
        assert_eq!(code, 3, "{arguments:?}: {text}");
        if arguments.contains(&"--json") {
            assert!(serde_json::from_str::<Results>(&text).unwrap().runs() > 0, "{text}");
        } else {
            assert!(text.contains("\nTRUNCATED: ") && text.contains("Digest"), "{text}");
        }
    }
}

#[test]
fn invalid_options_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let refused = |arguments: &[&str], expected: &[&str]| {
        refused(folder.path(), &[&["sim"], arguments].concat(), 2, expected);
    };
    refused(&["--for", "0s"], &["--for", "more than 0"]);
    refused(&["--seeds", "9..3"], &["A below B"]);
    refused(&["--nodes", "10"], &["10", "1..=9"]);
    refused(&["--profile", "nope"], &["--profile", "swarm"]);
    refused(&["--seeds", "0..9", "merge", "x.json"], &["merge"]);
    assert_eq!(files(folder.path()), Vec::<PathBuf>::new());
}

#[test]
fn an_unwritable_folder_is_reported_before_the_campaign() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("file"), "content").unwrap();
    let arguments = ["sim", "--for", "1h", "--save", "file/below"];
    refused(folder.path(), &arguments, 4, &["cannot write", "below"]);
}

#[test]
#[ignore = "slow"]
fn each_pass_has_at_most_ten_lines_besides_its_warnings_and_ends_with_its_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let lock = "library = 'redis-py'\nttl = '8s'\nrenew_every = '2s'\n[lifecycle]\nstop = ['cancel', 'join', 'release']\nwork_ends = 'at_expiry'";
    std::fs::write(folder.path().join("own.toml"), lock).unwrap();
    for line in [
        "check own.toml",
        "sim own.toml",
        "sim",
        "replay 1",
        "replay 1 --description own.toml",
        "replay 1 --description own.toml --property two_holders",
    ] {
        let (code, text) = run(folder.path(), &Vec::from_iter(line.split(' ')));
        let mut is_warning = false;
        let others = Vec::from_iter(text.lines().filter(|row| {
            is_warning = row.starts_with("warning") || is_warning && row.starts_with(' ');
            !is_warning
        }));
        assert!(
            code == 0 && others.len() <= 10 && text.lines().last().unwrap().starts_with("ok: "),
            "{line}:\n{text}"
        );
    }
}
