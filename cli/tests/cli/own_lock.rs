//! A user's own lock, in an empty directory: `init`, and `check`, `sim` and `advise` with a file.

use std::fs;
use std::io::{BufRead, BufReader};

use leasehold_model::description::{Description, Library, Severity, Usage};
use leasehold_sim::{DescribedLock, record_plan};
use leasehold_tests::command::{Ended, command, leasehold};
use leasehold_world::{Property, Scope, Trace, replay};
use serde_json::Value;
use strum::VariantArray;
use tempfile::TempDir;

/// Accepts the failures of every lock whose work ends only when a renewal fails.
pub(crate) const NEVER_PAUSED: &str =
    "properties.allow = ['works_after_pause', 'holder_in_between']\n";

const TUTORIAL: &str = include_str!("../../../docs/tutorial.md");

fn blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let blocks = page.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

fn bug() -> &'static str {
    blocks(TUTORIAL, "toml")[0]
}

/// The fix of #158 alone.
fn joined() -> &'static str {
    blocks(TUTORIAL, "toml")[1]
}

fn recipe() -> &'static str {
    blocks(TUTORIAL, "toml")[2]
}

/// A lock that passes, in few states.
fn fix() -> String {
    recipe().replace("nodes = 3", "nodes = 1")
}

pub(crate) struct Folder(TempDir);

impl Folder {
    pub(crate) fn with(name: &str, contents: impl AsRef<[u8]>) -> Folder {
        let folder = Folder(tempfile::tempdir().unwrap());
        folder.write(name, contents);
        folder
    }

    pub(crate) fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, contents).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    pub(crate) fn ended(&self, line: &str) -> Ended {
        let words = shlex::split(line).unwrap();
        leasehold(self.0.path(), &words.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Runs a command line that must end with `code`, and returns all that it prints.
    pub(crate) fn run(&self, line: &str, code: i32) -> String {
        let ended = self.ended(line);
        assert_eq!(ended.code, code, "{line}: {}{}", ended.stdout, ended.stderr);
        ended.stdout + &ended.stderr
    }

    pub(crate) fn expect(&self, line: &str, code: i32, words: &str) {
        let output = self.run(line, code);
        assert!(
            output.split_whitespace().collect::<Vec<_>>().join(" ").contains(words),
            "{output}"
        );
    }

    pub(crate) fn json(&self, line: &str, code: i32) -> Value {
        serde_json::from_str(&self.run(&format!("{line} --json"), code)).unwrap()
    }

    /// Runs a command that fails, and then the replay that it suggests.
    fn replay_after(&self, line: &str) -> String {
        let output = self.run(line, 1);
        let (_, rest) = output.split_once("leasehold replay").unwrap_or_else(|| panic!("{output}"));
        self.run(&format!("replay{}", rest.lines().next().unwrap()), 1)
    }
}

#[test]
fn the_tutorial_shows_tested_code() {
    let go = blocks(TUTORIAL, "go");
    assert!(include_str!("../../../tests/interop/go-redsync/tutorial/bug.go").contains(go[0]));
    assert!(include_str!("../../../tests/interop/go-redsync/tutorial/fix.go").contains(go[1]));
    assert!(include_str!("../../../tests/interop/go-redsync/tutorial/safe.go").contains(go[2]));
}

#[test]
#[ignore = "slow"]
fn the_recipe_has_two_holders_without_any_of_its_parts() {
    for (part, instead, failure, root) in [
        ("tries = 1", "", "two_holders", "deleted_by_late_cleanup"),
        ("at_expiry", "on_failure", "works_after_expiry", "works_after_expiry"),
        ("at_expiry", "never", "works_after_expiry", "works_after_expiry"),
    ] {
        let folder = Folder::with("lock.toml", recipe().replace(part, instead));
        for command in ["check", "sim"] {
            let result = folder.json(&format!("{command} lock.toml"), 1);
            let first = &result.get("files").map_or(&result, |files| &files[0])["findings"][0];
            assert_eq!(first["failure"], failure, "{command} {part}");
            assert_eq!(first["cause"].as_str().or(first["failure"].as_str()), Some(root));
            assert!(first["remedy"].as_str().unwrap().contains(part), "{first}");
            folder.expect(&format!("replay {}", first["trace_file"]), 1, root);
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_simulator_agrees_with_the_checker_on_every_usage() {
    let table = include_str!("../../../reports/library_verdicts.md");
    for usage in Usage::all() {
        let start = format!("| {} | {} |", usage.library, usage.name);
        let row = table.lines().find(|row| row.starts_with(&start)).unwrap();
        let description: Description = usage.text().parse().unwrap();
        let lock =
            DescribedLock { scope: Scope::new(description.with_faults()).unwrap(), skew: None };
        let broken = lock.campaign(0..1_000, 1, &|_| true).stats.broken;
        let is_error =
            |property: &Property| description.policy.severity(*property) == Severity::Error;
        let errors: Vec<Property> =
            broken.iter().map(|(property, _)| property).filter(is_error).collect();
        assert_eq!(errors.is_empty(), row.contains("| passes |"), "{row}: {errors:?}");
    }
}

/// An attempt that ends at a deadline changes the amounts of clocks, here beyond the original's skew.
#[test]
#[ignore = "slow"]
fn a_shrunk_trace_keeps_its_clocks_and_its_renewer() {
    let text =
        "library = 'go-redsync'\nttl = '8s'\nrenew_every = '2s'\nlifecycle.work_ends = 'never'";
    let folder = Folder::with("lock.toml", text);
    let result = folder.json("sim lock.toml", 1);
    for failure in ["two_holders", "works_after_expiry"] {
        let mut findings = result["findings"].as_array().unwrap().iter();
        let finding = findings.find(|finding| finding["failure"] == failure).unwrap();
        let trace: Trace = folder.read(finding["trace_file"].as_str().unwrap()).parse().unwrap();
        assert!(trace.scope.renews() || failure != "works_after_expiry", "{trace}");
    }
}

#[test]
#[ignore = "slow"]
fn what_was_not_tried_does_not_pass() {
    let folder = Folder::with("mutant.json", r#"{"ttl": 4, "mutant": "adopt-on-trust"}"#);
    for (line, code, words) in [
        ("sim --profile stall", 2, "it needs a lifecycle with a renewer task"),
        ("sim --profile reset --transport pooled", 2, "it needs --transport fifo"),
        ("sim --profile restart --lifecycle sleep", 2, "it needs --lifecycle joined"),
        ("sim --profile crash --seeds 1..2", 3, "NOT COVERED: crash"),
        ("sim --seeds 0..100000000 --for 1ms", 3, "TRUNCATED"),
        ("sim --mutant adopt-on-trust --seeds 0..50", 2, "--profile handover"),
        (
            "check --scope hazards --lifecycle joined --mutant adopt-on-trust",
            2,
            "may never reach it",
        ),
        ("check mutant.json", 3, "may never reach the mutant"),
    ] {
        folder.expect(line, code, words);
    }
    folder.run("sim --mutant adopt-on-trust --profile handover --seeds 0..200", 1);
}

#[test]
#[ignore = "slow"]
fn the_bug_fails_and_replays_and_the_fix_passes() {
    for name in ["check", "sim"] {
        let folder = Folder::with("it's $mine.toml", bug());
        let line = format!(r#"{name} "it's \$mine.toml""#);
        assert!(folder.replay_after(&line).contains("[renewal_after_own_release]"));
        folder.write("it's $mine.toml", fix());
        folder.expect(&line, 0, "known limits of the library");
    }
}

#[test]
fn the_file_from_init_fails_with_issue_158() {
    let folder = Folder::with("other.toml", "");
    folder.run("init --library redis-py", 0);
    folder.expect("check lock.toml", 1, "[renewal_after_own_release]");
}

#[test]
#[ignore = "slow"]
fn init_writes_a_file_for_every_command_and_replaces_none() {
    for &library in Library::VARIANTS {
        let code = i32::from(library != Library::Leasehold);
        let folder = Folder::with("mine.toml", "# mine");
        folder.expect(&format!("init --library {} mine.toml", library.name()), 2, "exists");
        assert_eq!(folder.read("mine.toml"), "# mine");
        folder.run(&format!("init --library {}", library.name()), 0);
        folder.run("check lock.toml", code);
        folder.run("sim lock.toml", code);
        folder.expect("advise lock.toml --target-loss-per-day 20", 0, "no pauses of the client");
    }
}

#[test]
#[ignore = "slow"]
fn advise_counts_every_lease_that_another_library_loses() {
    let line = "advise lock.toml --pause 9s --pauses-per-hour 6 --target-loss-per-day 10";
    let advice = Folder::with("lock.toml", joined()).json(line, 0);
    let is_given = |it: &&Value| it["ttl_us"] == 8_000_000 && it["renew_every_us"] == 2_000_000;
    let given = advice["estimates"].as_array().unwrap().iter().find(is_given).unwrap();
    assert!((100.0..200.0).contains(&given["losses_per_day"].as_f64().unwrap()), "{given}");
    assert_eq!(advice["recommended"]["ttl_us"], 16_000_000);
    assert_eq!(advice["recommended"]["node_timeout_us"], 20_000_000);
}

#[test]
#[ignore = "slow"]
fn simulated_runs_have_the_exact_durations_and_miss_no_violation() {
    for steps in [
        "'take_mutex', 'cancel', 'join', 'release', 'drop_mutex'",
        "'cancel', 'take_mutex', 'release', 'drop_mutex'",
    ] {
        for on_failure in ["continue", "quit", "stop"] {
            let text = format!(
                "library = 'node-redlock'\nttl = '8123ms'\nfaults = ['pause', 'reset', 'crash']\n\
                 [lifecycle]\nstop = [{steps}]\non_failure = '{on_failure}'\n\
                 renewer = ['take_mutex', 'check_flag', 'extend', 'drop_mutex']"
            );
            let scope = Scope::new(text.parse::<Description>().unwrap().with_faults()).unwrap();
            let lock = DescribedLock { scope, skew: None };
            for seed in 0..150 {
                let (outcome, trace) = record_plan(&lock.plan(seed));
                assert_eq!(outcome.settings.ttl, 8_123_000);
                let found: Vec<_> =
                    outcome.broken.iter().map(|it| (it.step as usize, it.property)).collect();
                assert_eq!(replay(&trace).unwrap().broken, found, "seed {seed}: {text}");
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_simulation_does_not_depend_on_threads() {
    let folder = Folder::with("lock.toml", bug());
    assert_eq!(
        folder.json("sim lock.toml --threads 1", 1),
        folder.json("sim lock.toml --threads 3", 1)
    );
}

#[test]
fn the_file_denies_and_allows_and_harmless_steps_are_hidden() {
    let folder =
        Folder::with("deny.toml", fix() + "[properties]\ndeny = ['acquired_after_own_release']");
    folder.expect("check deny.toml", 1, "error: denied by the file: An attempt stored");
    folder.write(
        "allow.toml",
        fix() + "[properties]\nallow = ['acquired_after_own_release', 'false_lock_taken', 'holder_in_between']",
    );
    let output = folder.run("check allow.toml", 0);
    let warnings = output.matches("warning").count();
    assert!(
        warnings == output.matches("warning: not in the model").count()
            && !output.contains("release_overtakes_renewal"),
        "{output}"
    );
    folder.expect(
        "check allow.toml --verbose",
        0,
        "harmless by itself: On one server, the release",
    );
}

#[test]
#[ignore = "slow"]
fn a_check_that_checked_nothing_does_not_pass() {
    for (settings, reason) in [
        (r#""roles": [{}]"#, "no client acquired"),
        (r#""renew_every": 2, "roles": [{"starts": 1, "stops": true}]"#, "no renewal succeeded"),
        (r#""faults": {"failover": 1}"#, "\"failover\" never happened"),
        (r#""faults": {"stall": 255, "heals": 1}"#, "renewal task\" never happened"),
        (r#""transport": "pooled", "faults": {"reset": 1}"#, "reset\" never happened"),
        (r#""lifecycle": "detached""#, "lock already taken"),
    ] {
        let folder = Folder::with("mine.json", format!(r#"{{"ttl": 4, {settings}}}"#));
        let code = if settings.contains("detached") { 1 } else { 3 };
        folder.expect("check --settings mine.json", 1, reason);
        folder.expect("check mine.json", code, reason);
    }
    let folder = Folder::with("lock.toml", fix());
    folder.expect("sim lock.toml --seeds 0..1", 3, "NOT CHECKED");
    folder.expect("sim lock.toml --seeds 0..9000000000 --for 100ms", 3, "TRUNCATED");
    folder.run("sim --nodes 1", 0);
    folder.expect("check lock.toml --memory 0", 3, "TRUNCATED");
    let changed = "check --ttl 3 --nodes 1 --lifecycle detached --scope hazards --extend touch";
    assert!(folder.replay_after(changed).contains("lock already taken"));
    folder.write("sensible.json", r#"{"ttl": 4}"#);
    assert!(!folder.run("check --settings sensible.json", 0).contains("NOT COVERED"));
}

#[test]
fn json_settings_have_units_or_few_ticks() {
    for (settings, code, words) in [
        (r#""ttl": "8s", "renew_every": "2s""#, 0, "5 ticks for 8s (ttl"),
        (r#""ttl": "8s", "renew_every": 2"#, 2, "line 2: renew_every: 2 has no unit"),
        (r#""ttl": "8s", "nodes": 1, "nodes": 2"#, 2, "duplicate field"),
        (r#""ttl": "8s", "faults": {"node_slips": 1}"#, 2, "clocks slip by ticks"),
        (r#""ttl": 8000"#, 2, "line 2: ttl: 8000 exceeds the limit of 127"),
        (r#""ttl": 4, "node_timeout": 128"#, 2, "node_timeout: 128 exceeds"),
        (r#""ttl": 4, "restart_delay": -5"#, 2, "restart_delay: -5 is negative"),
        (
            r#""ttl": 127, "renew_every": 126, "lifecycle": "detached", "renewal_timeout": 2"#,
            1,
            "divide all durations",
        ),
    ] {
        Folder::with("mine.json", format!("{{\n{settings}}}")).expect(
            "check --settings mine.json",
            code,
            words,
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_violation_in_a_stopped_search_fails_with_its_trace() {
    let settings = r#"{"nodes": 5, "ttl": 8, "mutant": "quorum-less-one",
        "roles": [{"starts": 9}, {"starts": 9}]}"#;
    let folder = Folder::with("mine.json", settings);
    let result = folder.json("check --settings mine.json --timeout 3s", 1);
    assert_eq!(result["verdicts"][0]["truncated"], true);
    assert!(folder.replay_after("check mine.json --timeout 3s").contains("held_without_majority"));
}

#[test]
fn every_printed_name_of_a_property_is_accepted() {
    let folder = Folder::with("unused", "");
    let replayed = folder.replay_after("sim --lifecycle detached --seeds 0..100");
    assert!(replayed.contains("[renewal_after_own_release]"));
    for name in ["renewal_after_own_release", "Renewal-After-Own-Release"] {
        assert_eq!(Property::named(name), Some(Property::NoStrayMessage));
    }
}

#[test]
fn a_file_from_windows_reads_like_a_clean_one() {
    let clean = Folder::with("lock.toml", fix()).json("check lock.toml", 0);
    let text = format!("\u{feff}{}\n\n", fix()).replace('\n', "\r\n");
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(Folder::with("lock.toml", utf16).json("check lock.toml", 0), clean);
}

/// The suite, the name and the kind of each test in a JUnit file that did not pass.
fn problems(xml: &str) -> Vec<String> {
    let document = roxmltree::Document::parse(xml).unwrap();
    let problems =
        document.descendants().filter(|it| it.has_tag_name("failure") || it.has_tag_name("error"));
    let describe = |it: roxmltree::Node| {
        let [suite, name] =
            ["classname", "name"].map(|name| it.parent().unwrap().attribute(name).unwrap());
        format!("{suite}: {name}: {}", it.tag_name().name())
    };
    problems.map(describe).collect()
}

#[test]
#[ignore = "slow"]
fn junit_files_agree_with_the_exit_code() {
    let folder = Folder::with("<&>.toml", fix().replace(r#""join", "#, ""));
    folder.write("fix.toml", fix());
    folder.expect("check --junit fix.toml '<&>.toml'", 2, "would replace fix.toml");
    folder.write("bad.toml", "\"\\u001b\" = 1");
    for (line, code, expected) in [
        ("check '<&>.toml' fix.toml", 1, "<&>.toml: renewal_after_own_release: failure"),
        ("sim '<&>.toml'", 1, "<&>.toml: renewal_after_own_release: failure"),
        ("check fix.toml", 0, ""),
        ("sim --seeds 0..10", 0, ""),
        ("check fix.toml --memory 0", 3, "fix.toml: the check is complete: error"),
        ("check fix.toml bad.toml", 2, "bad.toml: leasehold check: error"),
    ] {
        folder.run(&format!("{line} --junit out/results.xml"), code);
        assert_eq!(problems(&folder.read("out/results.xml")).join(" "), expected, "{line}");
    }
}

#[test]
#[ignore = "slow"]
fn annotations_point_to_the_line_and_artifacts_do_not_collide() {
    let folder = Folder::with("a,b/lock.toml", bug());
    folder.write("c/lock.toml", bug());
    let root = folder.0.path();
    let mut check =
        command(&root.join("a,b"), &["check", "lock.toml", "../c/lock.toml", "--save", "out"]);
    let ended = Ended::from(
        check.env("GITHUB_ACTIONS", "true").env("GITHUB_WORKSPACE", root).output().unwrap(),
    );
    for line in [
        "\n::error file=a%2Cb/lock.toml,line=7,title=renewal_after_own_release::A renewal",
        "\n::warning file=c/lock.toml,line=1,title=acquired_after_own_release::",
    ] {
        assert!(ended.stdout.contains(line), "{}", ended.stdout);
    }
    for name in [
        "lock-renewal_after_own_release",
        "c-lock-renewal_after_own_release",
        "lock-acquired_after_own_release",
    ] {
        assert!(folder.read(&format!("a,b/out/{name}.svg")).starts_with("<svg"));
    }
}

#[test]
#[ignore = "slow"]
fn a_bare_check_begins_with_one_screen_of_answers() {
    let folder = Folder::with("unused", "");
    let mut check = command(folder.0.path(), &["check"]).spawn().unwrap();
    let lines = BufReader::new(check.stdout.take().unwrap()).lines().map(Result::unwrap);
    let screen: Vec<String> = lines.take_while(|line| !line.starts_with("Scope: ")).collect();
    check.kill().unwrap();
    check.wait().unwrap();
    assert!(screen.len() < 24 && screen[0].contains("lock already taken"), "{screen:#?}");
    let has_row = |name, verdict| screen.iter().any(|it| it.contains(name) && it.contains(verdict));
    assert!(has_row("cancel, release", "occurs") && has_row("wait for the renewer", "fixed"));
    assert!(has_row("wait for the renewer", "FAILS") && has_row("TryLock", "passes"));
}

#[test]
#[ignore = "slow"]
fn a_renewer_of_ones_own_is_not_taken_for_that_of_the_library() {
    let lock = "library = 'rslock'\nttl = '8s'\nrenew_every = '2s'\n";
    let folder = Folder::with("lock.toml", lock);
    folder.expect("check lock.toml", 2, "line 3: renew_every: LockManager::using has no interval");
    let own = "[lifecycle]\nstop = ['cancel', 'join', 'release']\non_failure = 'stop'";
    folder.write("lock.toml", format!("{lock}{own}"));
    folder.expect("check lock.toml", 1, "[two_holders] Cause: A renewal failed, and the library");
    folder.expect("sim lock.toml", 1, "[released_by_failed_renewal]");
    folder.expect("sim lock.toml --verbose", 1, "[held_without_majority]");
    folder.write("lock.toml", "library = 'node-redlock'\nttl = '400ms'");
    folder.expect("check lock.toml", 2, "is below the 600ms");
}

#[test]
fn a_broken_obligation_is_confirmed_with_real_clients_or_marked_as_possible() {
    let check = |settings: &str| {
        let text =
            format!(r#"{{"rivals": true, "ttl": 3, "roles": [{{"starts": 1}}], {settings}}}"#);
        let folder = Folder::with("mine.json", text);
        let findings = folder.json("check mine.json", 1)["files"][0]["findings"].clone();
        for finding in findings.as_array().unwrap() {
            let trace = finding["trace_file"].as_str().unwrap();
            folder.run(&format!("replay {trace} --svg picture.svg"), 1);
            folder.run(&format!("shrink {trace}"), 0);
        }
        let describe = |it: &Value| format!("{} {}", it["failure"], it["possible_only"]);
        findings.as_array().unwrap().iter().map(describe).collect::<Vec<_>>().join(", ")
    };
    let amnesia = r#""faults": {"amnesia": 1}"#;
    assert_eq!(check(amnesia), r#""two_holders" false, "held_without_majority" false"#);
    // Only a client with a longer TTL would be harmed, and there is none.
    let short_guard = format!(r#"{amnesia}, "max_ttl": 5, "mutant": "guard-own-ttl""#);
    assert_eq!(check(&short_guard), r#""restart_not_guarded" true"#);
    let careless = check(r#""nodes": 3, "mutant": "foreign-is-granted""#);
    assert!(
        careless.starts_with(r#""two_holders" false"#) && !careless.contains("true"),
        "{careless}"
    );
}

/// Shrinking would round these durations.
const UNEVEN: &str = "library = 'go-redsync'\nnodes = 1\nttl = '45s'\nrenew_every = '15s'\n\
                      [lifecycle]\nstop = ['cancel', 'release']\nwork_ends = 'never'\n";

fn simulated_errors() -> (Folder, Vec<Value>) {
    let folder = Folder::with("my lock.toml", UNEVEN);
    let json = folder.json("sim 'my lock.toml' --seeds 0..200", 1);
    let mut errors = json["findings"].as_array().unwrap().clone();
    errors.retain(|finding| finding["severity"] == "error");
    assert!(errors.len() > 2, "{json}");
    (folder, errors)
}

#[test]
#[ignore = "slow"]
fn a_printed_seed_replays_its_failure() {
    let (folder, errors) = simulated_errors();
    let text = folder.run("sim 'my lock.toml' --seeds 0..200 --verbose", 1);
    for error in errors {
        let command = error["seed_command"].as_str().unwrap();
        assert!(text.contains(command), "{text}");
        let failure = format!("[{}]", error["failure"].as_str().unwrap());
        folder.expect(&command.replace("leasehold ", ""), 1, &failure);
        folder.expect(&command.replace("leasehold replay", "shrink"), 0, "TTL 45s");
        let line = format!("replay {} --description 'my lock.toml'", error["seed"]);
        folder.expect(&line, 1, "of my lock.toml FAILS");
    }
}

#[test]
fn a_bare_seed_says_whose_lock_it_shows() {
    let folder = Folder::with("lock.toml", UNEVEN);
    folder.expect("replay 76", 0, "seed 76 of the built-in lock");
    folder.expect("replay 76", 0, "add --description FILE");
    folder.expect("shrink 76", 2, "seed 76 of the built-in lock");
    folder.expect("replay 76 --description lock.toml --nodes 3", 2, "cannot be used with");
}

#[test]
#[ignore = "slow"]
fn a_simulated_trace_has_the_durations_of_the_description() {
    let (folder, errors) = simulated_errors();
    for error in errors {
        let trace: Trace = folder.read(error["trace_file"].as_str().unwrap()).parse().unwrap();
        let settings = trace.scope.settings();
        assert_eq!((settings.ttl, settings.renew_every), (45_000_000, 15_000_000));
    }
}

#[test]
#[ignore = "slow"]
fn each_trace_is_saved_once_under_the_name_of_its_error() {
    let (folder, errors) = simulated_errors();
    for error in &errors {
        let failure = error["failure"].as_str().unwrap();
        assert_eq!(error["trace_file"], format!("counterexamples/my-lock-sim-{failure}.trace"));
        assert_eq!(error.get("property"), None);
    }
    let files = fs::read_dir(folder.0.path().join("counterexamples")).unwrap();
    let files = files.filter(|file| file.as_ref().unwrap().file_name() != ".leasehold");
    assert_eq!(files.count(), 2 * errors.len(), "a trace and a diagram for each error");
}

#[test]
#[ignore = "slow"]
fn every_warning_has_a_name_that_can_be_allowed() {
    let lock = "library = 'go-redsync'\nnodes = 1\nttl = '8s'\nrenew_every = '7500ms'\n\
                options.tries = 1\ncalls.retries = 'acquire'\n\
                lifecycle = { stop = ['cancel', 'join', 'release'], work_ends = 'at_expiry' }\n";
    let folder = Folder::with("lock.toml", lock);
    let annotations = |code| {
        let mut check = command(folder.0.path(), &["check", "lock.toml"]);
        let ended = Ended::from(check.env("GITHUB_ACTIONS", "true").output().unwrap());
        assert_eq!(ended.code, code, "{ended:?}");
        let lines = ended.stdout.lines().filter(|line| line.starts_with("::warning"));
        lines.map(|line| line.split(['[', ']']).nth(1).unwrap().to_owned()).collect::<Vec<_>>()
    };
    let names = annotations(3);
    // This lock cannot have these. `clock_skew`, `exit_codes`, `test_init` and `premises` test them.
    let elsewhere = [
        "margin_not_kept",
        "assumed_end_of_the_work",
        "assumed_values",
        "found_in_the_program",
        "retries_not_checked",
        "ticker_from_request",
    ];
    let kinds = leasehold_model::description::Caution::KINDS.into_iter();
    for (id, _) in kinds.filter(|(id, _)| !elsewhere.contains(id)) {
        assert!(names.iter().any(|name| name == id), "{names:?}");
        folder.expect(&format!("explain {id}"), 0, "allow = ");
    }
    folder.write("lock.toml", format!("{lock}properties.allow = {names:?}"));
    assert_eq!(annotations(0), [""; 0]);
    folder.expect("check lock.toml", 0, "note: allowed by the file: not in the model");
    folder.write("lock.toml", format!("{lock}properties.deny = ['late_renewal']"));
    folder.expect("check lock.toml", 2, "can only be allowed");
}
