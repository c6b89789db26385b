//! The descriptions of real locks in `examples/descriptions`, and what `check` and `sim` show of a lock.

use std::fs;

use leasehold_world::Trace;

use crate::own_lock::Folder;

const CAREFUL: &str = "ttl = '8s'\noptions.tries = 1\n\
    lifecycle = { stop = ['cancel', 'join', 'release'], work_ends = 'at_expiry' }\n";

fn example(name: &str) -> String {
    fs::read_to_string(format!("../examples/descriptions/{name}.toml")).unwrap()
}

/// The root cause of each error that `check` finds.
#[track_caller]
fn errors(text: &str) -> Vec<String> {
    let result = Folder::with("lock.toml", text).json("check lock.toml", 1);
    let findings = result["files"][0]["findings"].as_array().unwrap().iter();
    let mut causes: Vec<String> = findings
        .filter(|it| it["severity"] == "error")
        .map(|it| it["cause"].as_str().or(it["failure"].as_str()).unwrap().to_owned())
        .collect();
    causes.sort();
    causes.dedup();
    causes
}

fn nodes_in(folder: &Folder, name: &str) -> u8 {
    let trace: Trace = folder.read(&format!("counterexamples/{name}.trace")).parse().unwrap();
    trace.scope.config.nodes()
}

#[test]
#[ignore = "slow"]
fn each_has_the_errors_of_its_library() {
    let (race, overrun) = ("renewal_after_own_release", "works_after_expiry");
    let (between, late_start) = ("holder_in_between", "starts_after_expiry");
    let mutex = example("redis-semaphore-mutex");
    assert_eq!(errors(&mutex), [between, late_start, overrun]);
    assert_eq!(
        errors(&mutex.replace("until_stop", "always")),
        [between, race, late_start, overrun]
    );
    assert_eq!(
        errors(&example("redis-semaphore-redlock")),
        [between, "released_by_failed_renewal", late_start, overrun]
    );
    assert_eq!(errors(&example("aioredlock")), [between, race, overrun]);
}

#[test]
#[ignore = "slow"]
fn reported_bugs_are_found_until_they_are_fixed() {
    for (name, cause, [bug, fix], [before, wrong_fix]) in [
        (
            "go-redsync-4.12.0",
            "released_by_failed_renewal",
            ["on_error", "never"],
            ["either", "resend"],
        ),
        (
            "redisson-interrupted",
            "renewer_never_stops",
            ["keeps_renewing", "releases"],
            ["30s", "5s"],
        ),
    ] {
        let text = example(name);
        assert_eq!(errors(&text.replace(before, wrong_fix)), [cause]);
        let folder = Folder::with("lock.toml", &text);
        folder.write("fixed.toml", text.replace(bug, fix));
        for command in ["check", "sim"] {
            folder.expect(&format!("{command} lock.toml"), 1, cause);
            folder.expect(&format!("{command} fixed.toml"), 0, "fixed.toml passes");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_fault_at_one_server_is_shown_with_all_servers() {
    for (library, fields, nodes) in [
        ("go-redsync", "faults = ['amnesia']", 2),
        ("go-redsync", "faults = ['amnesia']", 3),
        ("go-redsync", "faults = ['amnesia']\ntimeouts.command = 'never'", 3),
        ("go-redsync", "faults = ['failover']", 3),
        ("go-redsync", "calls.renewal_releases = 'on_error'", 3),
        ("node-redlock", "faults = ['amnesia']", 4),
    ] {
        let text = format!("library = '{library}'\nnodes = {nodes}\n{CAREFUL}{fields}");
        let folder = Folder::with("lock.toml", &text);
        folder.run("check lock.toml", 1);
        for name in ["lock-two_holders", "lock-held_without_majority"] {
            assert_eq!(nodes_in(&folder, name), nodes, "{name}: {text}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_seed_keeps_its_servers_only_if_they_matter() {
    for fault in ["faults = ['amnesia']", "clocks.jump = '7s'"] {
        let racy = CAREFUL.replace("'join', ", "");
        let folder = Folder::with("lock.toml", format!("library = 'go-redsync'\n{racy}{fault}"));
        // In seed 1, the late renewal needs a silent server.
        folder.expect("sim lock.toml --seeds 2..1000", 1, "The 3 servers are shown as 1.");
        assert_eq!(nodes_in(&folder, "lock-sim-held_without_majority"), 3, "{fault}");
        assert_eq!(nodes_in(&folder, "lock-sim-renewal_after_own_release"), 1, "{fault}");
    }
}

#[test]
#[ignore = "slow"]
fn a_pass_of_the_checker_names_what_it_leaves_to_the_simulator() {
    let folder = Folder::with(
        "lock.toml",
        "library = 'redisson'\nttl = '8s'\nlifecycle.work_ends = 'at_expiry'",
    );
    folder.expect("check lock.toml", 0, "`leasehold sim` tests whether the lock works again");
}

/// A home-made Redlock whose work waits for each renewal.
const WAITING: &str = "library = 'custom'\nnodes = 3\nttl = '10s'\nrenew_every = '3s'\n\
    lifecycle = { stop = ['cancel', 'join', 'release'], work_ends = 'on_failure' }\n\
    options = { token = 'unique', acquire = 'set_nx_px', renewal = 'compare', release = 'compare', \
    cancel = 'waits' }\ncalls.work_during_renewal = 'waits'\ntimeouts.acquire = '3s'\n";

#[test]
#[ignore = "slow"]
fn two_holders_on_several_servers_are_found_without_rivals() {
    // No rival stands for a client with two commands. And on one server, the error also fails the renewal.
    let text = WAITING.replace("set_nx_px", "setnx_then_expire")
        + "calls.late_reply = 'rejected'\ncalls.renewal_releases = 'on_error'\n\
           properties.allow = ['no_ttl', 'held_without_majority', 'works_after_pause', 'holder_in_between']\n";
    let folder = Folder::with("lock.toml", &text);
    let cause = "[two_holders] Cause: A renewal failed, and the library released the lock before it \
        told the holder. [released_by_failed_renewal]";
    folder.expect("check lock.toml", 1, cause);
    assert_eq!(nodes_in(&folder, "lock-two_holders"), 3);
    let result = folder.json("replay 0 --description lock.toml --property two_holders", 1);
    assert_eq!(result["answer"]["seeds"], 0, "{}", result["answer"]);

    folder.write("lock.toml", text.replace("on_error", "never"));
    folder.expect("check lock.toml", 0, "lock.toml passes");
}

#[test]
#[ignore = "slow"]
fn the_remedies_for_work_that_waits_give_a_file_that_passes() {
    let remedy =
        "work_ends = \"at_expiry\" in [lifecycle], and work_during_renewal = \"runs\" in [calls]";
    let folder = Folder::with("lock.toml", WAITING);
    folder.expect("check lock.toml", 1, remedy);

    let paused = format!("{WAITING}calls.late_reply = 'rejected'\nfaults = ['pause']\n");
    folder.write("lock.toml", &paused);
    folder.expect("check lock.toml", 1, remedy);
    let fixed =
        paused.replace("on_failure", "at_expiry").replace("renewal = 'waits'", "renewal = 'runs'");
    folder.write("lock.toml", fixed);
    folder.expect("check lock.toml", 0, "lock.toml passes");
}
