//! `leasehold test`: replays, outputs, bad input, and what it leaves behind.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use leasehold_program_tester::{Fault, Hazard, PlanFile, Role};
use leasehold_tests::command::{Ended, command, leasehold};
use leasehold_tests::{eventually, program_path, programs, signal};
use quick_xml::escape::escape;
use serde_json::json;
use strum::{IntoEnumIterator, VariantArray};
use tempfile::TempDir;

use crate::browser::Browser;
use crate::test_hazards::{Tested, homemade, test_in};

/// A plan as `test` writes it.
const PLAN: &str = r#"# leasehold test --replay FILE -- COMMAND
version = 6
hazard = "deleted_by_anothers_release"
nodes = 1
lock = "orders:*"
faults = ["steal release#1"]
"#;

fn with_plan(text: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("plan.toml"), text).unwrap();
    folder
}

fn shell(folder: &TempDir, options: &[&str], script: &str) -> Ended {
    leasehold(folder.path(), &[&["test", "--quiet"], options, &["--", "sh", "-c", script]].concat())
}

#[test]
#[ignore = "needs other programs"]
fn a_plan_shows_its_timeline_on_every_server_until_the_mistake_is_fixed() {
    let folder = with_plan(&format!("\u{feff}{}", PLAN.replace('\n', "\r\n")));
    for server in programs().step_by(leasehold_test_size::sized(3, 1)) {
        let options =
            ["--replay", "plan.toml", "--server", program_path(server).unwrap().to_str().unwrap()];
        let (code, text) = test_in(&folder, &options, "plain_del steps=6").quiet();
        assert_eq!(code, 1, "{server:?}: {text}");
        let story = [
            "plan: steal release#1",
            "it acquires the lock",
            "a rival has the lock",
            "FOUND its release deleted",
        ];
        assert!(
            story
                .map(|part| text.find(part).unwrap_or_else(|| panic!("{part}: {text}")))
                .is_sorted()
        );
        let (code, text) = test_in(&folder, &options, "steps=6").quiet();
        assert!(
            code == 0 && text.starts_with("Passed: 0 hazards found, 1 clean\n"),
            "{server:?}: {text}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_replay_that_passes_shows_its_timeline_with_verbose() {
    let (code, text) =
        test_in(&with_plan(PLAN), &["--replay", "plan.toml", "-v"], "steps=6").quiet();
    let story = ["it acquires the lock", "a rival has the lock", "but does not own it"];
    let places = story.map(|part| text.find(part));
    assert!(code == 0 && places[0].is_some() && places.is_sorted(), "{text}");
    assert!(!text.contains("FOUND"), "{text}");
}

#[test]
fn the_manual_lists_every_hazard_point_and_fault() {
    let page = include_str!("../../../docs/internals/hazards.md");
    let severity = |hazard: Hazard| format!("{:?}", hazard.severity()).to_lowercase();
    let hazards = Hazard::iter().map(|hazard| format!("| `{hazard}` | {} |", severity(hazard)));
    let words = Role::VARIANTS
        .iter()
        .map(|role| role.word())
        .chain(Fault::VARIANTS.iter().map(|fault| fault.word()));
    for row in hazards.chain(words.map(|word| format!("| `{word}` |"))) {
        assert!(page.lines().any(|line| line.starts_with(&row)), "{row}");
    }
    let example = page.split("```").nth(1).unwrap().trim_start_matches("toml");
    assert_eq!(example.parse::<PlanFile>().unwrap().plan().skip, 2);
}

#[test]
#[ignore = "slow"]
fn a_complaint_counts_even_if_a_test_runner_prints_it_at_its_end() {
    let race = "\"short_stall work#9\", \"hold renew#1\"";
    let plan = PLAN.replace("deleted_by_anothers_release", "renewal_after_own_release");
    let folder = with_plan(&plan.replace("\"steal release#1\"", race));
    let script = format!(
        "{} unjoined steps=10 | tee $TMPDIR/log | grep --line-buffered -v taken; grep taken $TMPDIR/log; true",
        homemade()
    );
    let (code, text) = shell(&folder, &["--replay", "plan.toml"], &script).quiet();
    assert!(
        code == 1 && text.contains("and later it printed: the lock is already taken"),
        "{text}"
    );
}

#[test]
#[ignore = "slow"]
fn a_key_that_may_be_a_second_lock_is_named_although_it_is_not_tested() {
    let cli = "redis-cli -h $REDIS_HOST -p $REDIS_PORT";
    let script = format!(
        "{cli} SET lock:a $$ NX PX 300; {cli} DEL lock:a; {cli} SET billing:2 $$ NX PX 300; {cli} DEL billing:2"
    );
    let options = ["--patience", "300ms", "--json"];
    let stdout = shell(&tempfile::tempdir().unwrap(), &options, &script).stdout;
    assert!(stdout.contains("may be data or a lock: billing:*;"), "{stdout}");
}

#[test]
#[ignore = "slow"]
fn a_plan_whose_fault_never_happens_is_inconclusive() {
    let folder = with_plan(&PLAN.replace("release#1", "release#2"));
    let (code, text) = test_in(&folder, &["--replay", "plan.toml"], "steps=2").quiet();
    assert!(code == 3 && text.contains("inconclusive: the fault hit in 0 of 5 runs"), "{text}");
}

#[test]
#[ignore = "needs other programs"]
fn a_finding_saves_its_plan_and_reaches_junit_annotations_and_the_page() {
    let tested =
        Tested::new(&["--junit", "r.xml", "--html", "r.html"], "plain_del no_cleanup steps=8");
    let read = |name: &str| fs::read_to_string(tested.folder.path().join(name)).unwrap();
    assert_eq!(
        read(tested.hazard("deleted_by_anothers_release")["plan_file"].as_str().unwrap()),
        PLAN
    );

    let xml = read("r.xml");
    let xml = roxmltree::Document::parse(&xml).unwrap();
    let cases = |tag| {
        xml.descendants()
            .filter(move |node| node.has_tag_name(tag))
            .map(|node| node.parent().unwrap())
    };
    let failed: Vec<_> = cases("failure").map(|case| case.attribute("name").unwrap()).collect();
    assert_eq!(failed, ["deleted_by_anothers_release"]);
    assert!(cases("skipped").any(|case| case.attribute("name") == Some("needs_all_nodes")));

    let plan = "counterexamples/deleted_by_anothers_release.toml";
    let mut replay = command(
        tested.folder.path(),
        &["test", "--replay", plan, "--", &homemade(), "plain_del", "steps=1"],
    );
    let ended = Ended::from(replay.env("GITHUB_ACTIONS", "true").output().unwrap());
    assert!(
        ended.stdout.contains("\n::error title=deleted_by_anothers_release::lock orders:"),
        "{ended:?}"
    );
    assert!(
        ended.stderr.starts_with("leasehold test: the command will run many times"),
        "{ended:?}"
    );

    let Some(browser) = Browser::find() else { return };
    let page = escape(read("r.html"));
    let measure = "<script>onload = () => document.body.textContent = JSON.stringify([...document.querySelectorAll('iframe')]\
        .map(frame => frame.contentDocument.documentElement).map(page => [page.scrollWidth <= page.clientWidth, \
        page.querySelectorAll('figure').length, page.querySelectorAll('.track .point:is(.error, .warning)').length, \
        [...page.querySelectorAll('nav a')].filter(link => page.querySelector(link.getAttribute('href'))).length]))</script>";
    let frames = [1400, 390]
        .map(|width| format!("<iframe width={width} srcdoc=\"{page}\"></iframe>"))
        .concat();
    let file = tested.folder.path().join("frames.html");
    fs::write(&file, format!("<!doctype html><meta charset=utf-8>{measure}{frames}")).unwrap();
    // The other finding is `blocked_by_own_key`.
    assert_eq!(
        browser.measure(file.to_str().unwrap(), &[]),
        json!([[true, 2, 2, 2], [true, 2, 2, 2]])
    );
}

#[test]
#[ignore = "slow"]
fn a_command_that_cannot_be_tested_never_passes() {
    let folder = tempfile::tempdir().unwrap();
    let ask = |words: &str| format!("redis-cli -u $REDIS_URL {words}");
    let tls =
        "bash -c 'printf \"\\026\\003\\001\" >/dev/tcp/127.0.0.1/$REDIS_PORT; sleep 0.2'; exit 1";
    for (script, reason) in [
        ("true".to_owned(), "no lock was seen, because no request"),
        (format!("{}; {}", ask("set cache 1"), ask("del cache")), "no lock was seen, and no work"),
        ("printf 'oh \\033[1mno\\007\\n::error::x'; exit 7".to_owned(), "ended with exit code 7"),
        (
            format!("{}; {}", ask("setnx lock $(($(date +%s) + 9))"), ask("del lock")),
            "no lock was seen, and no work",
        ),
        ("sleep 60".to_owned(), "did not end within 3s"),
        (ask("cluster slots; exit 1"), "expects a cluster"),
        (ask("sentinel get-master-addr-by-name main; exit 1"), "expects Sentinels"),
        (tls.to_owned(), "expects TLS"),
    ] {
        let (code, text) = shell(&folder, &["--timeout", "3s"], &script).quiet();
        assert!(
            code == 3 && text.starts_with("Nothing checked: ") && text.contains(reason),
            "{script}: {text}"
        );
        assert!(
            !text.contains(['\u{1b}', '\u{7}'])
                && text.lines().all(|line| !line.trim().starts_with("::")),
            "{text}"
        );
    }
    let (code, text) = test_in(&folder, &["--key", "jobs:*"], "steps=1").quiet();
    assert!(
        code == 3 && text.contains("no lock matches the pattern; the program has orders:42"),
        "{text}"
    );
}

#[test]
#[ignore = "slow"]
fn bad_input_is_refused_with_its_remedy() {
    let refuses = |plan: &str, options: &[&str], code: i32, message: &str| {
        let ended = shell(&with_plan(plan), options, "exec no-such-program");
        assert!(ended.code == code && ended.stderr.contains(message), "{options:?}: {ended:?}");
    };
    refuses("", &[], 2, "cannot run sh: it or a program that it needs was not found");
    refuses("", &["--work", "a("], 2, "unclosed group; write a regular expression");
    refuses("", &["--allow", "no_tll"], 2, "\"no_tll\" is not a hazard; choose one of");
    refuses("", &["--server", "redis-cli"], 2, "it is not a server");
    refuses(PLAN, &["--html", "plan.toml"], 2, "which is not a page");
    refuses(PLAN, &["--replay", "plan.toml", "--nodes", "3"], 2, "differs from the plan");
    for (from, to, message) in [
        ("version = 6", "version = 7\nnew = 1", "has version 7, and this program reads 1 to 6"),
        ("nodes = 1", "nodes = 1\ncopies = 0", "copies = 0: choose 1 to 3"),
        ("#1", "#1 c2", "needs copies = 2"),
        ("steal", "term", "term happens at work"),
        ("steal", "stael", "line 6: invalid plan: \"stael\" is not a fault; choose one of steal"),
        ("#1", "#1 n1", "the servers are n0 to n0"),
        ("lock =", "lock\u{a0}=", "replace the no-break spaces"),
        ("lock =", "locks =", "line 5: invalid plan: unknown field `locks`"),
    ] {
        refuses(&PLAN.replace(from, to), &["--replay", "plan.toml"], 2, message);
    }
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    refuses(
        "",
        &["--port", &taken.local_addr().unwrap().port().to_string()],
        4,
        "cannot listen on",
    );

    let folder = tempfile::tempdir().unwrap();
    let mut bare = command(folder.path(), &["test", "--", "true"]);
    bare.env("PATH", folder.path())
        .env_remove("LEASEHOLD_REDIS_SERVER")
        .env_remove("VALKEY_SERVER");
    let ended = Ended::from(bare.output().unwrap());
    assert!(ended.code == 4 && ended.stderr.contains("or install it:\n    "), "{ended:?}");
}

#[test]
#[ignore = "slow"]
fn runs_take_turns_if_they_disturb_each_other() {
    let folder = with_plan(PLAN);
    let script = format!("exec flock --nonblock busy {} plain_del steps=15", homemade());
    let (code, text) = shell(&folder, &["--replay", "plan.toml"], &script).quiet();
    assert!(
        code == 1 && text.contains("1 hazard found") && text.contains("the runs took turns"),
        "{text}"
    );
}

/// The states of the processes that have this folder in their environment.
fn processes(folder: &Path) -> Vec<char> {
    let has_folder = |path: &Path| {
        fs::read(path.join("environ"))
            .is_ok_and(|text| String::from_utf8_lossy(&text).contains(folder.to_str().unwrap()))
            || fs::read_link(path.join("cwd")).is_ok_and(|cwd| cwd.starts_with(folder))
    };
    let paths = fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| has_folder(path));
    let stats = paths.filter_map(|path| fs::read_to_string(path.join("stat")).ok());
    stats.filter_map(|stat| stat.rsplit_once(") ")?.1.chars().next()).collect()
}

#[test]
#[ignore = "slow"]
fn nothing_is_left_behind_when_the_test_is_ended_while_the_program_is_paused() {
    let pause = PLAN.replace("steal release", "pause work").replace("nodes", "copies = 3\nnodes");
    let script = format!(
        "touch $TMPDIR/own; setsid env -i sleep 600 & exec {} ttl=30000 steps=8",
        homemade()
    );
    for name in ["INT", "TERM", "KILL"] {
        let folder = with_plan(&pause);
        let temporary = folder.path().join("tmp");
        fs::create_dir(&temporary).unwrap();
        let arguments = ["test", "--replay", "plan.toml", "--", "sh", "-c", &script];
        let test = command(folder.path(), &arguments).env("TMPDIR", &temporary).spawn().unwrap();
        assert!(eventually(|| processes(folder.path()).contains(&'T')));
        signal(test.id(), name);
        // The runs have its standard error, so this also waits for them.
        let output = test.wait_with_output().unwrap();
        if name != "KILL" {
            assert!(
                output.status.code() == Some(3) && output.stdout.starts_with(b"Interrupted"),
                "{output:?}"
            );
        }
        assert!(eventually(|| processes(folder.path()).is_empty()), "SIG{name}");
        assert_eq!(temporary.read_dir().unwrap().count(), 0, "SIG{name}");
    }
}
