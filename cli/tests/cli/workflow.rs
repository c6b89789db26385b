//! `check`, `sim`, `replay` and `validate` agree about a description, and each leads to the next.

use std::cell::RefCell;
use std::collections::BTreeSet;

use leasehold_model::description::Library;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde_json::{Value, json};
use strum::VariantArray;

use crate::own_lock::Folder;

const RACY: &str = "library = 'go-redsync'\nttl = '8s'\nrenew_every = '2s'\n\
    lifecycle = { stop = ['cancel', 'release'], work_ends = 'never' }\n";

/// A lock with this library that has no error.
pub(crate) fn safe(library: Library) -> String {
    let joins = "lifecycle.stop = ['cancel', 'join', 'release']\n";
    let own = match library.name() {
        "leasehold" | "redisson" => String::new(),
        // A failed renewal of your own releases the lock.
        "rslock" => "renew_every = 'never'\noptions.tries = 1\n".to_owned(),
        "custom" => format!(
            "{joins}options = {{ token = 'unique', acquire = 'set_nx_px', renewal = 'compare', \
             release = 'compare', cancel = 'waits' }}\n"
        ),
        _ => format!("{joins}options.tries = 1\n"),
    };
    format!("library = '{}'\nttl = '8s'\nlifecycle.work_ends = 'at_expiry'\n{own}", library.name())
}

fn descriptions() -> impl Strategy<Value = String> {
    let mistakes = vec![
        ("at_expiry", "never"),
        ("'join', ", ""),
        ("tries = 1", "tries = 3"),
        ("unique", "constant"),
    ];
    let lines = vec![
        "faults = ['pause', 'amnesia']",
        "clocks.jump = '7s'",
        "clocks.drift = '3%'",
        "properties.allow = ['works_after_expiry', 'held_without_majority', 'false_lock_taken']",
        "properties.deny = ['acquired_after_own_release', 'renewal_after_stop']",
    ];
    let parts =
        (select(Library::VARIANTS), subsequence(mistakes, 0..=4), subsequence(lines, 0..=5));
    parts.prop_map(|(library, mistakes, lines)| {
        let text = mistakes.iter().fold(safe(library), |text, (old, new)| text.replace(old, new));
        text + &lines.join("\n")
    })
}

#[test]
#[ignore = "slow"]
fn replay_and_sim_give_each_seed_the_same_failures_and_severities() {
    let rng_seed = RngSeed::Fixed(158);
    let config = Config { cases: 150, rng_seed, failure_persistence: None, ..Config::default() };
    let severities = RefCell::new(BTreeSet::new());
    let result = TestRunner::new(config).run(&(descriptions(), 0..1_000_000), |(text, seed)| {
        let folder = Folder::with("lock.toml", &text);
        let findings = |line: String| {
            let ended = folder.ended(&format!("{line} --json"));
            let output: Value = ended.stdout.parse().unwrap_or_else(|_| panic!("{ended:?}"));
            let row = |it: &Value| json!([it["severity"], it["failure"], it["cause"]]);
            (ended.code, Vec::from_iter(output["findings"].as_array().unwrap().iter().map(row)))
        };
        let (_, simulated) = findings(format!("sim lock.toml --seeds {seed}..{}", seed + 1));
        let (code, replayed) = findings(format!("replay {seed} --description lock.toml"));
        prop_assert_eq!(&replayed, &simulated);
        prop_assert_eq!(code, i32::from(simulated.iter().any(|row| row[0] == "error")));
        severities.borrow_mut().extend(simulated.iter().map(|row| row[0].to_string()));
        Ok(())
    });
    result.unwrap();
    assert_eq!(severities.borrow().len(), 4, "{severities:?}");
}

#[test]
#[ignore = "slow"]
fn a_failing_seed_fits_a_screen_and_passes_after_the_fix() {
    let folder = Folder::with("lock.toml", RACY);
    let result = folder.json("sim lock.toml --junit sim.xml", 1);
    let errors = result["findings"].as_array().unwrap().iter();
    for error in errors.filter(|it| it["severity"] == "error") {
        let command = error["seed_command"].as_str().unwrap().replace("leasehold ", "");
        assert!(folder.read("sim.xml").contains(&command));
        folder.write("lock.toml", RACY);
        let text = folder.run(&format!("replay {} --description lock.toml", error["seed"]), 1);
        assert!(text.contains(error["failure"].as_str().unwrap()), "{text}");
        assert!(
            text.contains("go-redsync, 3 nodes, TTL 8s") && text.lines().count() <= 45,
            "{text}"
        );
        if error["failure"] == "works_after_expiry" {
            folder.expect(&format!("{command} --verbose"), 1, "DELAYED: ");
        }
        folder.write("lock.toml", safe(Library::GoRedsync) + "nodes = 1");
        folder.expect(&format!("{command} --html run.html"), 0, "ok: lock.toml does not have");
        assert!(folder.read("run.html").contains("<h1>the lock does not have"));
    }
}

#[test]
fn a_replay_warns_if_nobody_acquired_the_lock() {
    let folder = Folder::with("lock.toml", "library = 'redis-py'\nttl = '8s'");
    let warning = "no client acquired the lock";
    folder.expect("sim lock.toml --seeds 39..40", 3, warning);
    folder.expect("replay 39 --description lock.toml", 3, warning);
    assert!(!folder.run("replay 0 --description lock.toml", 1).contains(warning));
}

#[test]
fn a_description_says_what_the_failure_of_a_trace_means() {
    let folder = Folder::with("lock.toml", safe(Library::GoRedsync) + "nodes = 1");
    folder.run("check lock.toml --save .", 0);
    let line = "replay lock-acquired_after_own_release.trace";
    folder.expect(line, 1, "error: An attempt");
    folder.expect(&format!("{line} --description lock.toml"), 0, "warning: An attempt");
}

#[test]
#[ignore = "slow"]
fn our_own_library_gets_rough_seeds_too() {
    let folder = Folder::with("lock.toml", safe(Library::Leasehold).replace("at_expiry", "never"));
    for seeds in ["0..1000", "1000..2000"] {
        folder.expect(&format!("sim lock.toml --seeds {seeds}"), 1, "[works_after_expiry]");
    }
    folder.expect("sim --seeds 0..5", 0, "lock.toml was not simulated");
}

#[test]
#[ignore = "slow"]
fn one_mistake_is_one_error() {
    let text = safe(Library::Custom).replace("release = 'compare'", "release = 'del'");
    let output = Folder::with("lock.toml", text).run("sim lock.toml", 1);
    assert_eq!(output.matches("error: ").count(), 1, "{output}");
    assert!(output.contains("It also leads to held_without_majority"), "{output}");
}

#[cfg(all(feature = "servers", target_os = "linux"))]
mod on_real_redis {
    use super::*;

    #[test]
    fn the_printed_commands_repeat_a_seed() {
        let folder = Folder::with("lock.toml", RACY);
        for line in ["replay 4 --description lock.toml", "replay 1 --lifecycle detached"] {
            let text = folder.run(line, 1);
            let commands = text.lines().filter_map(|line| line.strip_prefix("    leasehold "));
            let outputs: String = commands.map(|command| folder.run(command, 0)).collect();
            assert!(outputs.contains("reproduced renewal_after_own_release"), "{outputs}");
        }
        folder.expect("test --replay 1.trace -- true", 2, "`leasehold replay 1.trace`");
        folder.write("0.trace", "not a trace");
        folder.expect("validate .", 2, "The servers confirmed 1 of 2 traces");
    }

    #[test]
    #[ignore = "slow"]
    fn every_command_of_a_home_made_lock_is_repeated() {
        let server = leasehold_tests::Server::start();
        for (options, failure) in [
            ("token = 'unique', release = 'get_then_del', renewal = 'compare'", "two_holders"),
            ("token = 'unique', release = 'del', renewal = 'expire'", "two_holders"),
            (
                "token = 'constant', release = 'get_then_del', renewal = 'acquire_again'",
                "two_holders",
            ),
            ("token = 'unique', release = 'compare', renewal = 'compare'", "no_ttl"),
        ] {
            let acquire = if failure == "no_ttl" { "setnx_then_expire" } else { "set_nx_px" };
            let text = format!(
                "library = 'custom'\nttl = '8s'\noptions = {{ {options}, acquire = '{acquire}' }}"
            );
            let folder = Folder::with("lock.toml", text);
            folder.expect("sim lock.toml --save runs", 1, "runs/");
            for seed in 0..10 {
                folder.ended(&format!(
                    "replay {seed} --description lock.toml --save runs/{seed}.trace"
                ));
            }
            folder.expect("validate runs", 0, &format!("reproduced {failure}"));
            let line = format!("validate runs --node {}", server.url());
            if failure == "no_ttl" {
                folder.expect(&line, 1, "stores a key without a TTL");
            } else {
                let text = folder.run(&line, 0);
                assert!(text.starts_with("REPRODUCED") && text.contains(failure), "{text}");
            }
        }
    }
}
