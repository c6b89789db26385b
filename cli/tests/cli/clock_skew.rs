//! The table `clocks` of a description, in `check`, `sim` and `validate`.

use leasehold_model::description::{Description, Library};
use serde_json::Value;

use crate::own_lock::Folder;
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
fn every_library_survives_a_drift_within_its_margin_and_no_large_jump() {
    for library in Library::ALL {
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
fn a_margin_covers_a_jump_up_to_its_own_size() {
    let lock = safe(Library::RedisPy);
    let folder = assert_verdict(&lock, "jump = '3s', margin = '3s'", false);
    folder.write("lock.toml", lock + "clocks = { jump = '3001ms', margin = '3s' }");
    folder.expect("check lock.toml", 1, "can expire 3.001s early; that is beyond the margin of 3s");
    folder.expect("sim lock.toml", 1, "no seed hit that moment");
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
fn real_servers_repeat_a_jump_of_the_given_size() {
    let folder = assert_verdict(&safe(Library::Leasehold), "jump = '7123ms'", true);
    for name in ["lock-two_holders", "lock-sim-two_holders"] {
        folder.expect(
            &format!("validate counterexamples/{name}.trace"),
            0,
            "reproduced two_holders",
        );
    }
    folder.expect("replay counterexamples/lock-sim-two_holders.trace", 1, "JUMPS ahead by 7.123s");
}

#[test]
fn a_seed_whose_clock_jumps_back_is_shrunk() {
    let folder = Folder::with("unused", "");
    folder.expect("replay 2 --profile jump", 1, "Reduced to the steps that matter");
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
    Folder::with("unused", "").expect("explain 'clock skew'", 0, "[clocks]");
}
