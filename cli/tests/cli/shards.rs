//! `--shard` and `leasehold merge`.

use leasehold_tests::command::{Ended, command};
use leasehold_tests::signal;
use serde_json::{Value, json};

use crate::files::Files;

const CHECK: &str = "check --scope exclusion --lifecycle sleep";
const LOCK: &str = "library = 'go-redsync'\nttl = '8s'\nrenew_every = '2s'\n";

/// Runs the three shards of a command, and saves them as `1.json` to `3.json`.
fn shards(line: &str) -> Files {
    let files = Files::new();
    files.write("lock.toml", LOCK);
    for index in 1..=3 {
        files.write(
            &format!("{index}.json"),
            files.run(&format!("{line} --shard {index}/3 --json")).stdout,
        );
    }
    files
}

fn without_times((code, mut output): (i32, Value)) -> (i32, Value) {
    output.as_object_mut().unwrap().remove("elapsed_ms");
    for verdict in output.get_mut("verdicts").and_then(Value::as_array_mut).into_iter().flatten() {
        verdict["seconds"].take();
    }
    (code, output)
}

fn assert_ends(files: &Files, line: &str, code: i32, words: &str) {
    let ended = files.run(line);
    let text = format!("{} {}", ended.stdout, ended.stderr);
    assert_eq!(ended.code, code, "{line}: {text}");
    assert!(
        text.split_whitespace().collect::<Vec<_>>().join(" ").contains(words),
        "{line}: {text}"
    );
}

#[test]
#[ignore = "slow"]
fn the_merge_of_all_shards_equals_a_single_run() {
    for (line, code) in [
        ("sim --seeds 7..1500", 0),
        ("sim --lifecycle detached --seeds 0..100", 1),
        ("sim --client --seeds 0..20", 0),
        ("sim lock.toml", 1),
        (CHECK, 0),
    ] {
        let files = shards(line);
        let merged = without_times(files.json("merge 3.json 1.json 2.json"));
        assert_eq!(merged, without_times(files.json(line)), "{line}");
        assert_eq!(merged.0, code, "{line}");
    }
}

#[test]
#[ignore = "slow"]
fn a_missing_shard_is_named_and_does_not_pass() {
    for line in ["sim", "sim --client --seeds 0..6", CHECK] {
        let files = shards(line);
        files.write("empty.json", "");
        for (names, missing) in [
            ("2.json 3.json", "part 1/3 is missing"),
            ("1.json empty.json 3.json", "part 2/3 is missing"),
            ("1.json 2.json nowhere.json", "part 3/3 is missing"),
            ("1.json", "parts 2/3 to 3/3 are missing"),
        ] {
            assert_ends(&files, &format!("merge {names}"), 3, missing);
        }
        assert_eq!(files.json("merge 1.json 3.json").1["missing"], json!(["part 2/3 is missing"]));
        assert_ends(
            &files,
            "merge 1.json 2.json 3.json nowhere.json",
            4,
            "cannot read nowhere.json",
        );
        assert_ends(&files, "merge empty.json", 2, "the file is empty");
    }
}

#[test]
#[ignore = "slow"]
fn a_violation_is_final_and_the_merge_saves_its_trace() {
    let files = shards("check --scope hazards --lifecycle joined --mutant from-round-end");
    assert!(!files.path().join("counterexamples").exists());
    assert_ends(&files, "merge 1.json", 1, "\"held_without_majority\" must hold");
    let trace = "counterexamples/hazards-joined-touch-fifo-held_without_majority.trace";
    assert_ends(&files, &format!("replay {trace}"), 1, "held_without_majority");
}

#[test]
#[ignore = "slow"]
fn duplicates_and_strangers_are_refused() {
    let files = shards("sim --seeds 0..30");
    assert_ends(&files, "merge 1.json 2.json 2.json 3.json", 2, "are both part 2/3");
    for (line, reason) in [
        ("sim --seeds 0..31 --shard 3/3", "different campaigns"),
        ("sim --seeds 0..30 --shard 3/4", "different campaigns"),
        ("sim --seeds 20..30", "different campaigns"),
        ("sim --seeds 0..30 --shard 3/3 --nodes 1", "other options"),
        ("sim --seeds 0..30 --shard 3/3 --client", "different commands"),
        ("sim lock.toml --seeds 0..30", "not a part of a campaign"),
    ] {
        files.write("other.json", files.run(&format!("{line} --json")).stdout);
        assert_ends(&files, "merge 1.json 2.json other.json", 2, reason);
    }
    files.write("other.json", files.read("3.json"));
    files.edit("other.json", "\"build\": \"", "\"build\": \"other");
    assert_ends(&files, "merge 1.json 2.json other.json", 2, "different builds");
    files.edit("other.json", "\"format\": 2", "\"format\": 3");
    assert_ends(&files, "merge other.json", 2, "format 3 is newer");
    assert_ends(&files, "merge results-0.json 1.json", 2, "different builds");

    let files = shards("sim lock.toml --seeds 0..30");
    files.edit("2.json", "ttl = '8s'", "ttl = '9s'");
    assert_ends(&files, "merge 1.json 2.json 3.json", 2, "different descriptions");
}

#[test]
fn shards_without_work_or_without_an_end_are_refused() {
    let files = Files::new();
    assert_ends(&files, "sim --shard 0/4", 2, "I from 1 to N");
    assert_ends(&files, "sim --seeds 0..3 --shard 1/4", 2, "are only 3 seeds; use at most 3 parts");
    assert_ends(&files, "sim --seeds 0..1 --shard 1/2", 2, "is only 1 seed; use at most 1 part");
    assert_ends(&files, "sim --for 1h --shard 1/4", 2, "also give --seeds");
    assert_ends(&files, &format!("{CHECK} --shard 1/99"), 2, "only 5 searches");
    assert_ends(&files, "check lock.toml --shard 1/2", 2, "cannot be used with");
}

#[test]
fn ranges_of_seeds_must_cover_what_the_merge_is_told() {
    let files = Files::new();
    for (name, seeds) in [("a.json", "10..20"), ("b.json", "25..30")] {
        files.write(name, files.run(&format!("sim --seeds {seeds} --json")).stdout);
    }
    let (code, merged) = files.json("merge a.json b.json --seeds 0..40");
    let missing = ["0..10", "20..25", "30..40"].map(|gap| format!("seeds {gap} are missing"));
    assert_eq!((code, &merged["missing"], &merged["skipped"]), (3, &json!(missing), &json!(5)));
    assert_ends(&files, "merge a.json --seeds 10..20", 0, "no failure");
    assert_ends(&files, "merge a.json --seeds 10..15", 2, "widen the range");
}

#[test]
fn a_rounded_digest_beside_the_exact_one_is_ignored() {
    let files = shards("sim --seeds 0..30");
    let exact = files.json("merge 1.json 2.json 3.json");
    let mut shard: Value = files.read("2.json").parse().unwrap();
    assert_eq!(shard.get("digest"), None);
    shard["digest"] = 1.into();
    files.write("2.json", shard.to_string());
    assert_eq!(files.json("merge 1.json 2.json 3.json"), exact);
}

#[test]
#[ignore = "slow"]
fn sigterm_keeps_the_results_so_far() {
    let files = Files::new();
    files.write(
        "lock.toml",
        format!(
            "{LOCK}options.tries = 1\n\
             lifecycle = {{ stop = ['cancel', 'join', 'release'], work_ends = 'at_expiry' }}"
        ),
    );
    let lines = [
        "sim --seeds 0..1000000000 --shard 1/1",
        "sim --seeds 0..1000000000",
        "sim --client --seeds 0..1000000000 --shard 1/1",
        "sim lock.toml --seeds 0..1000000000 --shard 1/1",
        "check --scope combined --shard 1/1",
    ];
    for line in lines {
        let arguments: Vec<&str> = line.split(' ').chain(["--json"]).collect();
        let child = command(files.path(), &arguments).spawn().unwrap();
        leasehold_tests::await_work(child.id());
        // As `timeout` does.
        signal(child.id(), "TERM");
        signal(child.id(), "TERM");
        let (code, output) = Ended::from(child.wait_with_output().unwrap()).quiet();
        assert_eq!(code, 3, "{line}: {output}");
        files.write("part.json", output);
        let words =
            if line.contains("--shard") { "part 1/1 was interrupted" } else { "part.json lacks" };
        assert_ends(&files, "merge part.json", 3, words);
    }
}
