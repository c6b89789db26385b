//! The table `clocks` of a description, in `check`, `sim` and `validate`.

use leasehold_model::description::{Description, Library};
use serde_json::Value;
use strum::VariantArray;

use crate::own_lock::{Folder, NEVER_PAUSED};
use crate::workflow::safe;

/// Asserts that both commands pass a lock with these clocks, or that both blame the clocks alone.
#[track_caller]
fn assert_verdict(lock: &str, clocks: &str, fails: bool) -> Folder {
    let text = format!("{lock}clocks = {{ {clocks} }}");
    let folder = Folder::with("lock.toml", &text);
    for command in ["check", "sim"] {
        let output = folder.json(&format!("{command} lock.toml"), fails.into());
        let result = output.get("files").map_or(&output, |files| &files[0]);
        let findings = result["findings"].as_array().unwrap().iter();
        let errors: Vec<&Value> = findings.filter(|it| it["severity"] == "error").collect();
        assert_eq!(errors.iter().any(|it| it["failure"] == "two_holders"), fails, "{result:#}");
        for error in errors {
            assert_eq!(error["cause"], "clock_jumped", "{command} {text}: {error:#}");
            assert_eq!(error["line"], text.lines().count());
        }
    }
    folder
}

#[test]
#[ignore = "slow"]
fn every_library_survives_a_drift_within_its_margin_and_no_large_jump() {
    for &library in Library::VARIANTS {
        let lock = safe(library) + "nodes = 1\n";
        // Some libraries have no margin, so their users must keep one.
        let has_none = lock.parse::<Description>().unwrap().scope.settings().drift_ppm == 0;
        let margin = if has_none { ", margin = '80ms'" } else { "" };
        assert_verdict(&lock, &format!("drift = '0.5%'{margin}"), false);
        assert_verdict(&lock, &format!("drift = '0.52%'{margin}"), true);
        assert_verdict(&lock, "jump = '7s'", true);
    }
}

#[test]
#[ignore = "slow"]
fn a_margin_covers_a_jump_up_to_its_own_size() {
    let lock = safe(Library::RedisPy);
    let folder = assert_verdict(&lock, "jump = '3s', margin = '3s'", false);
    folder.write("lock.toml", lock + "clocks = { jump = '3001ms', margin = '3s' }");
    folder.expect("check lock.toml", 1, "can expire 3.001s early; that is beyond the margin of 3s");
    folder.expect("sim lock.toml", 3, "no seed hit that moment");
}

#[test]
#[ignore = "slow"]
fn max_hold_covers_a_jump_only_up_to_what_it_leaves_of_the_ttl() {
    let lock = safe(Library::Leasehold) + "nodes = 1\noptions.max_hold = '5s'\n";
    assert_verdict(&lock, "jump = '7s'", true);
    let folder = assert_verdict(&format!("{lock}{NEVER_PAUSED}"), "jump = '2600ms'", false);
    folder.expect("check lock.toml", 0, "within the margin of 2.6s that max_hold leaves");
    // It counts from the grant, which can come a timeout after the request, or after a pause.
    for fields in [&format!("{NEVER_PAUSED}clocks.jump = '3s'"), "clocks.jump = '2s'"] {
        folder.write("lock.toml", format!("{lock}{fields}"));
        folder.expect("check lock.toml", 1, "[clock_jumped]");
    }
}

const USING: &str = "library = 'rslock'\nnodes = 1\nttl = '8s'\noptions.tries = 1\n";

#[test]
#[ignore = "slow"]
fn work_that_is_suspended_for_a_renewal_survives_a_small_skew() {
    let lock = format!("{USING}{NEVER_PAUSED}");
    assert_verdict(&lock, "jump = '300ms'", false);
    assert_verdict(&lock, "drift = '2%'", false);
    assert_verdict(&lock, "drift = '5%'", true);
    // A pause or a late reply lets the work go on after its timer.
    for field in ["", &format!("{NEVER_PAUSED}timeouts.command = 'never'")] {
        let text = format!("{USING}clocks.jump = '300ms'\n{field}");
        Folder::with("lock.toml", text).expect("check lock.toml", 1, "[clock_jumped]");
    }
}

#[test]
#[ignore = "slow"]
fn a_margin_that_nobody_can_keep_does_not_count() {
    let folder =
        assert_verdict(&format!("{USING}{NEVER_PAUSED}"), "jump = '7s', margin = '4s'", true);
    folder.write("lock.toml", format!("{USING}clocks = {{ jump = '3s', margin = '3s' }}"));
    folder.expect("check lock.toml", 1, "margin_not_kept");
    folder.expect("check lock.toml", 1, "LockManager::using cannot end the work earlier");
    folder.expect("explain margin_not_kept", 0, "allow = ");
    folder.write(
        "lock.toml",
        format!(
            "{USING}clocks.margin = '3s'\n{}",
            NEVER_PAUSED.replace('[', "['margin_not_kept', ")
        ),
    );
    folder.expect("check lock.toml", 0, "allowed by the file: clocks.margin does not count");
}

#[test]
#[ignore = "slow"]
fn the_advised_margin_is_accepted_and_passes() {
    for (jump, advice) in [
        ("3s", "margin = \"3s\" in [clocks]"),
        ("5s", "ttl = \"16s\", margin = \"5s\" in [clocks]"),
        ("15s", "ttl = \"32s\", max_ttl = \"32s\" in [options], margin = \"15s\" in [clocks]"),
    ] {
        let lock = "library = 'leasehold'\nnodes = 1\noptions.restart_guard = true\n";
        let lock = format!("{lock}lifecycle.work_ends = 'at_expiry'\nclocks.jump = '{jump}'\n");
        let folder = Folder::with("lock.toml", format!("{lock}ttl = '8s'"));
        let remedy = &folder.json("check lock.toml", 1)["files"][0]["findings"][0]["remedy"];
        assert!(remedy.as_str().unwrap().ends_with(&format!(": {advice}")), "{remedy}");
        let fields = advice.split(", ").map(|field| match field.split_once(" in [") {
            Some((field, table)) => format!("{}.{field}\n", table.trim_end_matches(']')),
            None => format!("{field}\n"),
        });
        let ttl = if advice.starts_with("ttl") { "" } else { "ttl = '8s'" };
        folder.write("lock.toml", format!("{lock}{}{ttl}", fields.collect::<String>()));
        folder.run("check lock.toml", 0);
    }
}

#[test]
#[ignore = "slow"]
fn sim_passes_a_jump_beyond_the_margin_only_if_both_of_its_failures_are_allowed() {
    let lock = safe(Library::Leasehold) + "nodes = 1\nclocks.jump = '1s'\n";
    let folder = Folder::with("unused", "");
    for (allowed, code) in
        [("'held_without_majority'", 1), ("'held_without_majority', 'two_holders'", 0)]
    {
        folder.write("lock.toml", format!("{lock}properties.allow = [{allowed}]"));
        folder.run("check lock.toml", code);
        folder.run("sim lock.toml", code);
    }
}

#[test]
fn one_jump_among_an_even_number_of_servers_gives_no_second_holder() {
    let text = safe(Library::Leasehold) + "nodes = 2\nrenew_every = 'never'\nclocks.jump = '7s'";
    let result = Folder::with("lock.toml", text).json("check lock.toml", 1);
    let [only] = &result["files"][0]["findings"].as_array().unwrap()[..] else {
        panic!("{result}")
    };
    assert_eq!([&only["failure"], &only["cause"]], ["held_without_majority", "clock_jumped"]);
}

#[cfg(all(feature = "servers", target_os = "linux"))]
#[test]
#[ignore = "slow"]
fn real_servers_repeat_a_jump_of_the_given_size() {
    let folder = assert_verdict(&safe(Library::Leasehold), "jump = '7123ms'", true);
    for name in ["lock-two_holders", "lock-sim-two_holders"] {
        folder.expect(
            &format!("validate counterexamples/{name}.trace"),
            0,
            "reproduced two_holders",
        );
    }
    folder.expect("replay counterexamples/lock-sim-two_holders.trace", 1, "clock jumps +7123 ms");
}

#[test]
fn a_seed_whose_clock_jumps_back_is_shrunk() {
    let folder = Folder::with("unused", "");
    folder.expect("replay 2 --profile jump", 1, "its clock jumps -");
    folder.expect("shrink 2 --profile jump", 0, "[key_outlives_ttl]");
}

#[test]
fn a_suspended_client_is_not_blamed_on_the_server() {
    let folder = Folder::with("unused", "");
    for (command, code) in [("replay", 1), ("shrink", 0), ("replay -v --nodes 1 --clients 1", 1)] {
        let text = folder.run(&format!("{command} 1 --profile suspend"), code);
        assert!(!text.contains("JUMPS") && !text.contains("clock_jumped"), "{text}");
        assert!(text.to_lowercase().contains("pause"), "{text}");
    }
}

#[test]
fn invalid_clocks_are_refused_with_a_remedy() {
    for (clocks, remedy) in [
        ("drift = 0.01", "\"200ppm\""),
        ("drift = '50ms'", "use jump for a time"),
        ("drift = '11%'", "from 0 to 10 %"),
        ("drift = '-1ppm'", "from 0 to 10 %"),
        ("jump = '-5s'", "largest jump ahead"),
        ("margin = '5s'", "half of the TTL"),
        ("skew = '5s'", "drift, jump, margin"),
    ] {
        let text = format!("library = 'leasehold'\nttl = '8s'\nclocks.{clocks}");
        Folder::with("lock.toml", text).expect("check lock.toml", 2, remedy);
    }
    Folder::with("unused", "").expect("explain clock_jumped", 0, "[clocks]");
}
