//! `leasehold sim --client`, and `replay` and `shrink` for its seeds and plans.

use std::fs;

use leasehold_client_sim::{Plan, Results};
use leasehold_tests::command::{Ended, leasehold};

/// A lock that two clients hold, because the clock of the only server jumps.
const PLAN: &str = r#"{"seed":1,"nodes":1,"delay_ms":1,"ttl_ms":5000,"clients":[
  {"requests":[{"at_ms":10,"keys":[0],"hold_ms":4000}]},
  {"requests":[{"at_ms":20,"keys":[0],"wait_ms":3000,"hold_ms":10}]}
],"faults":[
  {"kind":"jump","node":0,"at_ms":500,"lasts_ms":9000},
  {"kind":"reset","node":0,"at_ms":30000,"lasts_ms":0}
]}"#;

/// These seeds miss one of the rare situations by chance.
#[test]
#[ignore = "slow"]
fn a_campaign_covers_everything_and_finds_nothing_wrong() {
    let folder = tempfile::tempdir().unwrap();
    let arguments = ["sim", "--client", "--seeds", "8000..9000", "--json"];
    let Ended { code, stdout, stderr } = leasehold(folder.path(), &arguments);
    assert_eq!((code, stderr.as_str()), (0, ""), "{stdout}");
    let results: Results = serde_json::from_str(&stdout).unwrap();
    assert_eq!((results.runs(), results.failed), (1_000, 0));
    assert_eq!(results.not_covered(), Vec::<&str>::new());
}

#[test]
#[ignore = "slow"]
fn a_plan_is_shrunk_to_its_cause_and_replayed() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("plan.json"), PLAN).unwrap();
    let run = |arguments: &[&str], expected| {
        let Ended { code, stdout, stderr } = leasehold(folder.path(), arguments);
        assert_eq!((code, stderr.as_str()), (expected, ""), "{stdout}");
        stdout
    };
    let timeline = run(&["replay", "plan.json"], 1);
    for expected in
        ["node 0 has a clock that jumps 9s", "client 0 acquired key-0", "FAILURE client 1 acquired"]
    {
        let words: Vec<&str> = timeline.split_whitespace().collect();
        let expected: Vec<&str> = expected.split_whitespace().collect();
        assert!(words.windows(expected.len()).any(|it| it == expected), "{timeline}");
    }
    run(&["shrink", "plan.json", "--save", "cause.json"], 0);
    let plan: Plan = fs::read_to_string(folder.path().join("cause.json")).unwrap().parse().unwrap();
    assert_eq!(plan.faults.len(), 1, "{plan}");
    run(&["replay", "cause.json", "--json"], 1);
}

#[test]
#[ignore = "slow"]
fn the_printed_commands_lead_from_a_failing_seed_to_its_lease() {
    let folder = tempfile::tempdir().unwrap();
    let run = |line: &str| leasehold(folder.path(), &Vec::from_iter(line.split(' ')));
    let campaign = "sim --client --mutant foreign-is-granted --seeds 0..2";
    let Ended { code, stdout, .. } = run(campaign);
    let commands = stdout.lines().filter_map(|line| line.strip_prefix("    leasehold "));
    let commands = Vec::from_iter(commands);
    assert_eq!((code, commands.len()), (1, 2), "{stdout}");
    let story = |output: &str| {
        let lines = output.lines().skip_while(|line| !line.contains("[two_holders]"));
        Vec::from_iter(lines.take_while(|line| !line.contains('→')).map(str::to_owned))
    };
    assert!(story(&stdout).iter().any(|line| line.contains("acquired")), "{stdout}");
    for command in commands {
        let replayed = run(command);
        assert_eq!((replayed.code, story(&replayed.stdout)), (1, story(&stdout)), "{command}");
    }

    // A merge knows the mutant too, or it could not run the seed again.
    for part in 1..=2 {
        let shard = run(&format!("{campaign} --shard {part}/2 --json")).stdout;
        fs::write(folder.path().join(format!("{part}.json")), shard).unwrap();
    }
    let merged = run("merge 1.json 2.json");
    assert_eq!((merged.code, story(&merged.stdout)), (1, story(&stdout)), "{merged:?}");
}

#[test]
fn invalid_plans_and_seeds_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("plan.json"), PLAN.replace("\"node\":0", "\"node\":3")).unwrap();
    for (arguments, code, hint) in [
        (&["replay", "plan.json"][..], 2, "a node or client that does not exist"),
        (&["replay", "missing.json"], 4, "missing.json"),
        (&["replay", "--client", "x"], 2, "needs a seed or a plan"),
        (&["replay", "--client", "1", "--profile", "calm"], 2, "--profile"),
        (&["sim", "--client", "--mutant", "extend-adds-ttl"], 2, "a defect of a script"),
        (&["sim", "--client", "--mutant", "quorum-half", "--seeds", "0..1"], 2, "never reach it"),
        (&["shrink", "--client", "0"], 2, "no violation to shrink"),
    ] {
        let Ended { code: ended, stderr, .. } = leasehold(folder.path(), arguments);
        assert!(ended == code && stderr.contains(hint), "{arguments:?}: {ended} {stderr}");
    }
}
