//! `replay --description` asks whether a lock still has a failure, and only a search says no.

use serde_json::json;
use strum::VariantArray;

use crate::own_lock::Folder;

const RACY: &str = "library = 'go-redsync'\nnodes = 1\nttl = '8s'\nrenew_every = '2s'\n\
    lifecycle.stop = ['cancel', 'release']\nlifecycle.work_ends = 'never'\noptions.tries = 1\n";
const RACE: &str = "renewal_after_own_release";

fn joined() -> String {
    RACY.replace("'cancel', ", "'cancel', 'join', ")
}

fn fixed() -> String {
    joined().replace("never", "at_expiry")
}

/// A folder with the traces that `command` saves for a description.
fn failing(command: &str, text: &str) -> Folder {
    let folder = Folder::with("lock.toml", text);
    folder.run(&format!("{command} lock.toml --save ."), 1);
    folder
}

/// The field `answer` of a replay with this description.
fn answer(folder: &Folder, run: &str, text: &str, code: i32) -> serde_json::Value {
    folder.write("new.toml", text);
    let result = folder.json(&format!("replay {run} --description new.toml"), code);
    assert_eq!(result["passed"], code == 0);
    result["answer"].clone()
}

#[test]
#[ignore = "slow"]
fn no_seed_confirms_a_wrong_fix() {
    let folder = Folder::with("lock.toml", RACY);
    let sleeps = RACY.replace("'cancel', ", "'cancel', 'sleep', ");
    let mut searches = 0;
    for seed in 0..4 {
        for text in [&sleeps, &RACY.replace("8s", "9s")] {
            let answer = answer(&folder, &format!("{seed} --property {RACE}"), text, 1);
            assert_eq!(answer["result"], "present");
            searches += usize::from(answer["is_new_run"] == true);
        }
    }
    assert!(searches > 0);
}

#[test]
#[ignore = "slow"]
fn a_seed_confirms_a_fix_only_with_a_search() {
    let folder = Folder::with("lock.toml", fixed());
    folder.expect("replay 0 --description lock.toml", 0, "One run confirms no fix");
    let answer = answer(&folder, &format!("0 --property {RACE}"), &fixed(), 0);
    assert_eq!((&answer["result"], &answer["seeds"]), (&json!("absent"), &json!(1_000)));
}

#[test]
#[ignore = "slow"]
fn a_saved_trace_is_a_regression_test() {
    for (command, prefix) in [("check", "lock"), ("sim", "lock-sim")] {
        let (folder, trace) = (failing(command, RACY), format!("{prefix}-{RACE}.trace"));
        assert_eq!(answer(&folder, &trace, RACY, 1)["is_new_run"], false, "{command}");
        assert_eq!(answer(&folder, &trace, &fixed(), 0)["result"], "absent");
        // The renewal takes the lock again, which violates another property with the same name.
        for wrong in
            ["lifecycle.renewer = ['check_flag', 'extend']", "options.set_nx_on_extend = true"]
        {
            let answer = answer(&folder, &trace, &format!("{RACY}{wrong}"), 1);
            assert_eq!(answer["result"], "present", "{wrong}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_new_run_can_be_saved_and_no_run_replaces_no_file() {
    let folder = failing("check", RACY);
    let line =
        format!("replay lock-{RACE}.trace --description new.toml --save new.trace --html a.html");
    folder.write("new.toml", RACY.replace("'cancel', ", "'cancel', 'sleep', "));
    folder.expect(&line, 1, "a new run of new.toml FAILS");
    folder.expect("replay new.trace", 1, "stop: cancel, sleep, release");
    let saved = folder.read("new.trace");
    folder.write("new.toml", fixed());
    folder.expect(&line, 0, "--save is ignored");
    assert_eq!(folder.read("new.trace"), saved);
    assert!(folder.read("a.html").contains(&format!("<h1>the lock does not have {RACE}</h1>")));
}

#[test]
#[ignore = "slow"]
fn another_error_is_named_and_does_not_cut_the_search_short() {
    let (folder, trace) = (failing("check", RACY), format!("lock-{RACE}.trace"));
    let answer = answer(&folder, &trace, &joined(), 0);
    assert_eq!(answer["other_errors"], json!(["works_after_expiry", "holder_in_between"]));
    folder.write("all.toml", joined() + "properties.allow = ['works_after_expiry']");
    let complete = folder.json("check all.toml", 0);
    let searches = complete["files"][0]["searches"].as_array().unwrap().iter();
    assert_eq!(answer["states"], searches.map(|it| it["states"].as_u64().unwrap()).sum::<u64>());
}

#[test]
#[ignore = "slow"]
fn to_allow_a_failure_does_not_remove_it() {
    let folder = failing("check", RACY);
    let sleeps = fixed().replace("join", "sleep");
    folder.write("new.toml", format!("{sleeps}properties.allow = ['{RACE}']"));
    let line = format!("replay lock-{RACE}.trace --description new.toml");
    folder.expect(&line, 0, &format!("new.toml still has {RACE}, which it allows"));
}

#[test]
#[ignore = "slow"]
fn what_is_only_assumed_or_sampled_confirms_no_fix() {
    let folder = failing("check", RACY);
    let work = "lock-works_after_expiry.trace";
    assert_eq!(answer(&folder, work, &fixed(), 0)["result"], "absent");
    let silent = RACY.replace("lifecycle.work_ends = 'never'", "");
    assert_eq!(answer(&folder, work, &silent, 1)["result"], "present");
    for (run, text, remedy) in [
        ("0 --property adopted_twice", fixed(), "no search of this description"),
        ("0 --property two_holders", fixed().replace("nodes = 1", "nodes = 6"), "nodes = 3"),
    ] {
        let answer = answer(&folder, run, &text, 3);
        assert_eq!(answer["result"], "not_checked");
        assert!(answer["unchecked"][0].as_str().unwrap().contains(remedy), "{answer}");
    }
}

#[test]
#[ignore = "slow"]
fn a_lock_that_only_one_command_can_run_gets_an_answer() {
    let folder = failing("check", RACY);
    let fails_over = fixed() + "faults = ['failover']";
    assert_eq!(answer(&folder, "0 --property two_holders", &fails_over, 1)["result"], "present");
    let large = RACY.replace("nodes = 1", "nodes = 6");
    assert_eq!(answer(&folder, &format!("lock-{RACE}.trace"), &large, 1)["result"], "present");
}

#[test]
#[ignore = "slow"]
fn a_pass_names_what_the_description_no_longer_has() {
    let lock = "library = 'redis-py'\nttl = '8s'\nrenew_every = 'never'\nlifecycle.work_ends = 'at_expiry'\n";
    for (line, text, words) in [
        ("faults = ['amnesia']", lock.to_owned(), "the fault \"amnesia\""),
        ("clocks.jump = '7s'", lock.to_owned(), "a wrong clock"),
        ("faults = ['amnesia']", lock.replace("redis-py", "redisson"), "one of redis-py"),
    ] {
        let folder = failing("check", &format!("{lock}{line}"));
        folder.write("new.toml", text);
        folder.expect("replay lock-two_holders.trace --description new.toml", 0, words);
    }
}

#[test]
#[ignore = "slow"]
fn the_answer_has_the_name_that_was_asked_for() {
    let safe = crate::workflow::safe(leasehold_model::description::Library::Custom);
    let folder = Folder::with("lock.toml", safe.replace("release = 'compare'", "release = 'del'"));
    let ask = |name| format!("replay 0 --description lock.toml --property {name}");
    for name in ["deleted_by_anothers_release", "changed_anothers_lock"] {
        folder.expect(&ask(name), 1, "lock.toml still has deleted_by_anothers_release");
    }
    folder.write("lock.toml", &safe);
    folder.expect(&ask("no_ttl"), 0, "lock.toml does not have no_ttl");
}

/// The lock of the tutorial: three servers, and `Lock` with its further tries.
fn on_three_nodes(text: &str) -> String {
    text.replace("nodes = 1", "nodes = 3").replace("options.tries = 1\n", "")
}

#[test]
#[ignore = "slow"]
fn the_join_alone_needs_no_search_on_several_servers() {
    let folder = failing("check", &on_three_nodes(RACY));
    let trace = format!("lock-{RACE}.trace");
    let confirmed = answer(&folder, &trace, &on_three_nodes(&joined()), 0);
    assert!(confirmed["states"].as_u64().unwrap() < 500_000, "{confirmed}");
    let join_too_late = RACY.replace("'release'", "'release', 'join'");
    assert_eq!(answer(&folder, &trace, &on_three_nodes(&join_too_late), 1)["result"], "present");
}

#[test]
fn a_failure_that_needs_several_servers_is_still_searched_there() {
    let tie = "library = 'node-redlock'\nnodes = 2\nttl = '8s'\nproperties.allow = ['works_after_expiry']";
    Folder::with("lock.toml", tie).expect("check lock.toml", 1, "hangs_on_tied_vote");
}

#[test]
fn a_search_that_times_out_confirms_nothing_and_says_what_is_left() {
    let folder = Folder::with("lock.toml", fixed().replace("nodes = 1", "nodes = 5"));
    let line = "replay 0 --description lock.toml --property two_holders --timeout 1ms";
    folder.expect(line, 3, "TRUNCATED: lock.toml may still have two_holders");
    folder.expect(
        line,
        3,
        "any number of clients on 3 nodes, each renews once, in place of 5 nodes",
    );
}

#[test]
#[ignore = "slow"]
fn a_late_renewal_under_another_name_is_not_denied() {
    let line = format!("replay 0 --description lock.toml --property {RACE}");
    let text = fixed() + "timeouts.command = '200ms'\n";
    Folder::with("lock.toml", &text).expect(&line, 0, "[release_overtakes_renewal]");
    let folder = Folder::with("lock.toml", text + "options.set_nx_on_extend = true");
    folder.expect(&line, 0, "in the form of renewal_recreates_key, which is only a warning");
}

#[test]
#[ignore = "slow"]
fn the_clean_up_of_a_try_is_not_taken_for_the_release() {
    let is_blamed = |text: &str| {
        let result = Folder::with("lock.toml", on_three_nodes(text)).json("sim lock.toml", 1);
        !result["stats"]["already_taken"]["renewal_after_own_release"].is_null()
    };
    assert_eq!([is_blamed(RACY), is_blamed(&joined())], [true, false]);
}

#[test]
#[ignore = "slow"]
fn every_cause_can_be_asked_for() {
    let folder = Folder::with("lock.toml", fixed());
    let of_leases = leasehold_sim::Cause::VARIANTS.iter().map(|cause| cause.failure());
    for cause in of_leases.chain(leasehold_world::Named::CAUSES).map(|it| it.id()) {
        let answer = answer(&folder, &format!("0 --property {cause}"), &fixed(), 0);
        let is_expiry = matches!(cause, "taken_after_expiry" | "expired_nobody_holds");
        assert_eq!(answer["failure"], cause);
        assert_eq!(answer["result"], if is_expiry { "present" } else { "absent" }, "{cause}");
    }
    folder.write("lock.toml", fixed().replace("options.tries = 1\n", ""));
    let line = "replay 0 --description lock.toml --property deleted_by_late_cleanup";
    folder.expect(line, 1, "still has deleted_by_late_cleanup");
}

#[test]
#[ignore = "slow"]
fn a_directory_passes_once_all_its_failures_are_fixed() {
    let folder = failing("check", RACY);
    for (text, code, passing) in [(RACY.to_owned(), 1, 0), (joined(), 1, 1), (fixed(), 0, 2)] {
        folder.write("new.toml", text);
        let result = folder.json("replay . --description new.toml", code);
        let traces = result["traces"].as_array().unwrap().iter();
        let absent = traces.filter(|it| it["answer"]["result"] == "absent");
        let of_errors = absent.filter(|it| it["answer"]["failure"] != "holder_in_between");
        assert_eq!(of_errors.count(), passing, "{result}");
    }
    folder.expect("replay .", 1, RACE);
    folder.expect("replay . --svg run.svg", 2, "--svg is about one run");
    folder.write("broken.trace", "not a trace");
    folder.expect("replay .", 2, RACE);
}

#[test]
#[ignore = "slow"]
fn a_seed_that_is_cut_at_a_cause_keeps_its_verdict() {
    let folder = Folder::with("lock.toml", RACY);
    for lock in ["--description lock.toml", "--lifecycle detached"] {
        let sim = folder.json(&format!("sim {}", lock.trim_start_matches("--description ")), 1);
        let seed = &sim["stats"]["already_taken"]["expired_nobody_holds"]["first_seed"];
        let findings =
            |option| folder.json(&format!("replay {seed} {lock} {option}"), 1)["findings"].clone();
        assert_eq!(findings("--property expired_nobody_holds"), findings(""), "{lock}");
    }
}
