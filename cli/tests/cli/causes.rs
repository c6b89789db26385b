//! The root causes in the output of `replay` and `sim`, as text, as JSON and in diagrams.

use std::fs;
use std::path::{Path, PathBuf};

use leasehold_sim::{Cause, Count, Results};
use leasehold_tests::command;

/// Runs a command that must print no errors. Returns its exit code and output.
fn leasehold(arguments: &[&str]) -> (i32, String) {
    command::leasehold(Path::new("."), arguments).quiet()
}

fn scenario(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/scenarios");
    folder.join(name).with_extension("trace")
}

fn assert_fits_100_columns(text: &str) {
    let too_wide: Vec<&str> = text.lines().filter(|line| line.chars().count() > 100).collect();
    assert_eq!(too_wide, Vec::<&str>::new());
}

#[test]
fn a_replay_ends_with_the_root_cause_and_the_steps_that_prove_it() {
    let path = scenario("03-tick-wins-tie-with-cancel");
    let (code, text) = leasehold(&["replay", "--verbose", path.to_str().unwrap()]);
    assert_eq!(code, 1);
    let end = &text[text.find("Step 13: c0 reads").unwrap()..]
        .replace(&*shlex::try_quote(path.to_str().unwrap()).unwrap(), "FILE");
    let wanted = "\
Step 13: c0 reads \"lock already taken\".
    Cause: A renewal arrived after the release of the same lease. [renewal_after_own_release]
         6  c0 has finished its work under c0/1
         9  c0 sends the renewal of c0/1
        10  n0 runs the release of c0/1
        12  n0 runs the renewal sent in step 9: the key is missing
        13  c0 reports \"lock already taken\"
error: step 13: A renewal arrived after the release of the same lease.
  [renewal_after_own_release]
  → Change the order of calls: cancel the renewer, wait until it has ended, then release.
To repeat it on real Redis:
    leasehold validate FILE
More: leasehold explain renewal_after_own_release
error: this run fails with renewal_after_own_release
";
    assert_eq!(end, wanted);
    assert_fits_100_columns(end);
}

#[test]
fn a_lost_lease_is_explained() {
    let path = scenario("loss-renewal-unanswered");
    let (code, text) = leasehold(&["replay", path.to_str().unwrap()]);
    assert_eq!(code, 0);
    let wanted = "c0 has lost its lease (lost: expired).\n        Cause: ";
    assert!(text.contains(wanted) && text.contains("[late_or_repeated_command]"), "{text}");
    let path = scenario("01-renewal-before-release");
    let (_, text) = leasehold(&["replay", path.to_str().unwrap()]);
    assert!(!text.contains("Cause"), "{text}");
}

#[test]
fn json_contains_the_same_causes() {
    let path = scenario("10-stalled-renewal-gives-two-messages");
    let (_, text) = leasehold(&["replay", path.to_str().unwrap(), "--json"]);
    let json: serde_json::Value = serde_json::from_str(&text).unwrap();
    let explained = json["explained"].as_array().unwrap();
    let steps: Vec<u64> = explained.iter().map(|one| one["step"].as_u64().unwrap()).collect();
    assert_eq!(steps, [16, 20]);
    for one in explained {
        assert_eq!(one["failure"], "renewal_after_own_release");
        assert_eq!(one["reported"], "lock already taken");
        let chain = one["chain"].as_array().unwrap();
        assert_eq!(chain.last().unwrap()["step"], one["step"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_diagram_shows_the_root_cause_and_marks_the_steps_that_prove_it() {
    let folder = tempfile::tempdir().unwrap();
    let mut diagrams_with_cause = 0;
    for entry in fs::read_dir(scenario("01").parent().unwrap()).unwrap() {
        let (trace, diagram) = (entry.unwrap().path(), folder.path().join("diagram.svg"));
        let file = (trace.to_str().unwrap(), diagram.to_str().unwrap());
        leasehold(&["replay", file.0, "--svg", file.1]);
        let svg = fs::read_to_string(&diagram).unwrap();
        let steps = fs::read_to_string(&trace).unwrap().parse().unwrap();
        let replayed = leasehold_sim::Replayed::new(&steps).unwrap();
        assert_eq!(svg.contains("WHY: "), !replayed.explained.is_empty(), "{trace:?}");
        let Some(root) = replayed.root_cause() else { continue };
        let cause = replayed.cause().unwrap_or(root.failure);
        assert!(svg.contains(&format!("[{}]", cause.id())), "{trace:?}");
        assert!(svg.matches("WHY: ").count() >= root.chain.len(), "{trace:?}");
        diagrams_with_cause += 1;
    }
    assert!(diagrams_with_cause > 10, "{diagrams_with_cause}");
}

#[test]
#[ignore = "slow"]
fn a_campaign_lists_the_first_seed_of_each_cause() {
    let detached = ["--lifecycle", "detached"];
    let sim = [&["sim", "--seeds", "0..300", "--verbose"], &detached[..]].concat();
    let (code, text) = leasehold(&sim);
    assert_eq!(code, 1);
    assert_fits_100_columns(&text);
    let (_, json) = leasehold(&[&sim[..], &["--json"]].concat());
    let causes = serde_json::from_str::<Results>(&json).unwrap().stats.already_taken;
    assert!(causes.iter().count() > 1, "{json}");
    for (cause, Count { times, first_seed }) in causes.iter() {
        let is_row = |line: &&str| {
            let words = [cause.failure().id(), &times.to_string(), &first_seed.to_string()];
            words.iter().all(|word| line.contains(word))
        };
        assert!(text.lines().any(|line| is_row(&line)), "{cause:?} in {text}");
        let seed = first_seed.to_string();
        let (_, replayed) = leasehold(&[&["replay", &seed], &detached[..]].concat());
        // A replay ends with the first violation. A "lock already taken" with another cause may
        // follow only after that.
        if cause == Cause::StrayRenewalAfterRelease {
            assert!(replayed.contains(cause.failure().id()), "seed {seed}: {replayed}");
        }
    }
}
