//! The terminal, pages, pictures and JUnit reports give the same result for a description.

use std::collections::BTreeMap;

use leasehold_model::description::Library;
use strum::VariantArray;

use crate::own_lock::Folder;
use crate::workflow::safe;

const RACY: &str = "library = 'go-redsync'\nnodes = 1\nttl = '8s'\nrenew_every = '2s'\n\
    lifecycle = { stop = ['cancel', 'release'], work_ends = 'never' }\n";

#[test]
#[ignore = "slow"]
fn a_failure_has_a_fix_for_each_error_and_leaves_the_method_to_verbose() {
    let folder = Folder::with("lock.toml", RACY);
    for command in ["check", "sim"] {
        let output = folder.run(&format!("{command} lock.toml"), 1);
        let ending = Vec::from_iter(output.lines().rev().take(23)).join("\n");
        assert!(!output.contains("Model: "), "{output}");
        assert_eq!(ending.matches('→').count(), output.matches("\nerror: ").count(), "{output}");
        for name in ["renewal_after_own_release", "two_holders", "works_after_expiry"] {
            assert!(ending.contains(name), "{output}");
        }
        folder.expect(&format!("{command} lock.toml --verbose"), 1, "Model: ");
        assert!(folder.json(&format!("{command} lock.toml"), 1).to_string().contains("Model: "));
    }
}

#[test]
#[ignore = "slow"]
fn a_pass_names_the_faults_that_were_not_checked() {
    let said = |faults: &str| {
        let lock = format!(
            "library = 'leasehold'\nnodes = 1\nttl = '8s'\nlifecycle.work_ends = 'at_expiry'\nfaults = [{faults}]\n"
        );
        let output = Folder::with("lock.toml", &lock).run("check lock.toml", 0);
        output.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let (without, with) = (said(""), said("'crash'"));
    assert!(
        without.contains("Faults not checked: crash, amnesia, failover, cancelled_acquisition."),
        "{without}"
    );
    assert!(
        with.contains("Faults not checked: amnesia, failover, cancelled_acquisition."),
        "{with}"
    );

    let plain = Folder::with("plain.json", r#"{"ttl": 4}"#).run("check plain.json", 0);
    let plain = plain.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(plain.contains("Faults not checked: pause, reset, resend, crash,"), "{plain}");
}

#[test]
#[ignore = "slow"]
fn the_page_and_the_picture_of_a_seed_have_the_steps_of_the_terminal() {
    let folder = Folder::with("lock.toml", RACY);
    let seed = &folder.json("sim lock.toml", 1)["findings"][0]["seed"];
    let line = format!("replay {seed} --description lock.toml --html a.html --svg a.svg");
    let rows = || folder.read("a.html").matches("<tr id=").count();
    folder.run(&line, 1);
    let last =
        folder.json("sim lock.toml", 1)["findings"][0]["steps"].as_u64().map(|it| it as usize);
    assert_eq!(Some(rows()), last);
    assert!(folder.read("a.svg").contains(&format!("Step {}: ", rows())));
    folder.run(&format!("{line} --verbose"), 1);
    assert!(Some(rows()) > last);
}

#[test]
#[ignore = "slow"]
fn pictures_name_every_library() {
    for &library in Library::VARIANTS {
        let name = if library == Library::Custom { "a home-made lock" } else { library.name() };
        let folder = Folder::with("lock.toml", safe(library));
        folder.run("replay 0 --description lock.toml --save a.trace", 0);
        folder.ended("replay a.trace --svg a.svg");
        assert!(folder.read("a.svg").contains(&format!("Lock: {name}")), "{name}");
    }
}

#[cfg(all(feature = "servers", target_os = "linux"))]
#[test]
#[ignore = "slow"]
fn validate_names_the_library() {
    let folder = Folder::with("lock.toml", RACY);
    folder.run("check lock.toml --save .", 1);
    folder.expect("validate lock-renewal_after_own_release.trace", 0, "go-redsync (stop: cancel");
}

/// The result of each test that a command reports for a description.
fn junit(command: &str, text: &str, code: i32) -> BTreeMap<String, String> {
    let folder = Folder::with("lock.toml", text);
    folder.run(&format!("{command} lock.toml --junit a.xml"), code);
    let xml = folder.read("a.xml");
    let document = roxmltree::Document::parse(&xml).unwrap();
    let cases = document.descendants().filter(|node| node.has_tag_name("testcase"));
    let entry = |case: roxmltree::Node| {
        let result = case.first_element_child().map(|child| child.tag_name().name());
        let result = result.filter(|name| *name != "system-out").unwrap_or("passed");
        (case.attribute("name").unwrap().to_owned(), result.to_owned())
    };
    cases.map(entry).collect()
}

#[test]
#[ignore = "slow"]
fn a_test_that_has_failed_passes_after_its_fix() {
    let careless =
        "library = 'custom'\nttl = '8s'\nrenew_every = 'never'\nlifecycle.work_ends = 'never'";
    for (before, after) in [
        (RACY.to_owned(), safe(Library::GoRedsync) + "nodes = 1"),
        (careless.to_owned(), safe(Library::Custom)),
    ] {
        for command in ["check", "sim"] {
            let after = junit(command, &after, 0);
            for (name, _) in junit(command, &before, 1).iter().filter(|(_, it)| *it == "failure") {
                assert_eq!(after.get(name).map(String::as_str), Some("passed"), "{command} {name}");
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_test_that_was_not_decided_is_skipped() {
    let tests = junit("check", RACY, 1);
    // The searches for this failure end early.
    assert_eq!(tests["key_outlives_ttl"], "skipped");
}
