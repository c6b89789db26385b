//! Output files destroy nothing, and no report of an earlier run passes for a later one.

use std::fs;
use std::os::unix::fs::{FileTypeExt, PermissionsExt, symlink};
use std::process::Command;

use leasehold_tests::command::{Ended, command};
use leasehold_tests::eventually;

use crate::files::Files;

/// Commands that end with an option for a file, and a part of what they write there.
const WRITERS: [(&str, &str); 10] = [
    ("sim --seeds 0..2 --junit", "<testsuites"),
    ("replay 4 --description redis-py.toml --html", "<html"),
    ("replay 4 --description redis-py.toml --svg", "<svg"),
    ("replay 4 --description redis-py.toml --save", "leasehold trace"),
    ("replay plan.json --save", "\"clients\""),
    ("shrink ticks.trace --save", "leasehold trace"),
    ("shrink ticks.trace --svg", "<svg"),
    ("diagnose --example --html", "<html"),
    ("fake --port 0 --for 1ms --svg", "<svg"),
    ("test --project fails.toml --html", "<html"),
];

const OLD_PASS: &str = "<testsuites tests=\"25\" failures=\"0\" errors=\"0\"/>";

fn files() -> Files {
    let files = Files::copy_of(&["db5fa1c", "b36f5d9"]);
    files.write("fails.toml", "version = 1\n[test.billing]\ncommand = 'false'");
    files
}

#[test]
#[ignore = "slow"]
fn a_file_of_another_kind_is_refused_and_stays() {
    let files = files();
    files.write("pom.xml", "<project/>");
    files.write("photo", [0xff, 0xd8, 0xff, 0xe0]);
    symlink("redis-py.toml", files.path().join("link")).unwrap();
    let others = ["diagnose --example --description"];
    for line in WRITERS.map(|(line, _)| line).into_iter().chain(others) {
        for name in ["redis-py.toml", "link", "settings.json", "pom.xml", "photo"] {
            let content = || fs::read(files.path().join(name)).unwrap();
            let before = content();
            let ended = files.run(&format!("{line} {name}"));
            assert!(ended.code == 2 && ended.stderr.contains("would replace"), "{line}: {ended:?}");
            assert_eq!(content(), before, "{line} {name}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_link_stays_and_its_target_keeps_its_permissions() {
    for (line, part) in WRITERS {
        let files = files();
        let (link, target) = (files.path().join("link"), files.path().join("new/target"));
        symlink("new/target", &link).unwrap();
        files.run(&format!("{line} link"));
        files.write("new/target", files.read("new/target") + "OUTDATED");
        fs::set_permissions(&target, PermissionsExt::from_mode(0o600)).unwrap();

        let ended = files.run(&format!("{line} link"));
        let text = files.read("new/target");
        assert!(text.contains(part) && !text.contains("OUTDATED"), "{line}: {ended:?}");
        assert!(link.is_symlink(), "{line}");
        assert_eq!(target.metadata().unwrap().permissions().mode() & 0o777, 0o600, "{line}");
    }
}

#[test]
fn a_link_within_a_folder_does_not_lead_to_another_file() {
    let files = files();
    let before = files.read("redis-py.toml");
    symlink("redis-py.toml", files.path().join("leasehold.1")).unwrap();
    let ended = files.run("man .");
    assert!(ended.code == 4 && ended.stderr.contains("it links to"), "{ended:?}");
    assert_eq!(files.read("redis-py.toml"), before);
}

#[test]
#[ignore = "slow"]
fn a_named_pipe_gets_the_file_and_is_an_error_without_a_reader() {
    let files = files();
    let pipe = files.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    for (line, part) in WRITERS {
        let path = pipe.clone();
        let reader = std::thread::spawn(|| fs::read_to_string(path).unwrap());
        let ended = files.run(&format!("{line} pipe"));
        assert!(eventually(|| reader.is_finished()), "{line}: {ended:?}");
        assert!(reader.join().unwrap().contains(part), "{line}");
    }
    let ended = files.run("sim --seeds 0..2 --junit pipe");
    assert!(ended.code == 4 && ended.stderr.contains("nobody reads"), "{ended:?}");
    assert!(pipe.metadata().unwrap().file_type().is_fifo());
}

#[test]
fn the_file_that_has_the_standard_output_keeps_it() {
    let files = files();
    let log = fs::File::create(files.path().join("log")).unwrap();
    let mut sim = command(files.path(), &["sim", "--seeds", "0..2", "--junit", "log"]);
    assert!(sim.stdout(log).output().unwrap().status.success());
    assert!(files.read("log").split_once("<?xml").unwrap().0.contains("seeds"));
}

#[test]
fn two_options_cannot_name_one_file() {
    let files = files();
    symlink("out", files.path().join("link")).unwrap();
    for line in [
        "replay ticks.trace --save out --svg ./out",
        "shrink ticks.trace --save out --svg link",
        "test --junit out --html out -- true",
    ] {
        let ended = files.run(line);
        assert!(ended.code == 2 && ended.stderr.contains("names it, too"), "{line}: {ended:?}");
    }
}

#[test]
fn bad_input_leaves_no_earlier_pass() {
    let files = files();
    for (line, project) in [
        ("test", "version = 1\njunit = 'r.xml'\n[test.a]\ncomand = 'true'"),
        ("test", "version = 1\nsave = [\njunit = 'r.xml'\n[test.a\ncommand = 'true"),
        ("test", "version = 9\njunit = 'r.xml'"),
        ("test --typo", "version = 1\njunit = 'r.xml'\n[test.a]\ncommand = 'true'"),
        ("sim --junit r.xml --typo", ""),
        ("check --timeout never --junit=r.xml", ""),
    ] {
        files.write("leasehold.toml", project);
        files.write("r.xml", OLD_PASS);
        assert_eq!(files.run(line).code, 2, "{line}: {project}");
        assert!(files.read("r.xml").contains("<error"), "{line}: {project}");
    }
    files.write("r.xml", OLD_PASS);
    for line in ["sim --junit r.xml --help", "test --typo -- job --junit r.xml"] {
        files.run(line);
        assert_eq!(files.read("r.xml"), OLD_PASS, "{line}");
    }
}

#[test]
fn a_killed_command_leaves_no_earlier_pass() {
    let files = files();
    files.write("r.xml", OLD_PASS);
    let arguments = ["fake", "--port", "0", "--for", "10m", "--junit", "r.xml"];
    let mut fake = command(files.path(), &arguments).spawn().unwrap();
    let is_outdated = eventually(|| files.read("r.xml").contains("<error"));
    fake.kill().unwrap();
    fake.wait().unwrap();
    assert!(is_outdated);
}

#[test]
fn annotations_name_their_test_and_stack_traces_keep_their_indent() {
    let files = files();
    files.write("job.sh", "printf 'Exception\\n\\tat Job.main\\n'; exit 1");
    files.edit("fails.toml", "'false'", "'sh job.sh'");
    let arguments = ["test", "--project", "fails.toml", "--junit", "r.xml"];
    let mut test = command(files.path(), &arguments);
    let ended = Ended::from(test.env("GITHUB_ACTIONS", "true").output().unwrap());
    assert!(ended.stdout.contains("::error title=undisturbed run::test billing: "), "{ended:?}");
    for text in [ended.stdout, files.read("r.xml")] {
        assert!(text.contains("    at Job.main"), "{text}");
    }
}

#[test]
fn a_kept_trace_survives_the_next_check() {
    let files = files();
    let lock =
        "library = 'go-redsync'\nnodes = 1\nttl = '8s'\nrenew_every = '2s'\noptions.tries = 1\n";
    files.write("lock.toml", lock);
    let first_trace = |line: &str| {
        let result: serde_json::Value = serde_json::from_str(&files.run(line).stdout).unwrap();
        result["files"][0]["findings"][0]["trace_file"].as_str().unwrap().to_owned()
    };
    let trace = first_trace("check lock.toml --json");
    files.write("lock.toml", lock.replace("'2s'", "'4s'"));
    assert_eq!(first_trace("check ./lock.toml --json"), trace);

    let kept = format!("# Keep this one.\n{}", files.read(&trace));
    files.write(&trace, &kept);
    assert_eq!(first_trace("check lock.toml --json"), trace.replace(".trace", ".2.trace"));
    assert_eq!(files.read(&trace), kept);
}

#[test]
#[ignore = "slow"]
fn a_verdict_keeps_its_exit_code_if_the_default_folder_cannot_be_written() {
    let files = files();
    // Unlike a read-only folder, a file in its place stops root too.
    files.write("counterexamples", "");
    files.write("reports", "");
    files.write("lock.toml", "library = 'go-redsync'\nnodes = 1\nttl = '8s'\nrenew_every = '2s'");
    for line in ["check lock.toml", "sim lock.toml --seeds 0..50"] {
        let Ended { code, stderr, .. } = files.run(line);
        assert!(code == 1 && stderr.contains("warning: cannot write"), "{line}: {stderr}");
        assert_eq!(files.run(&format!("{line} --save counterexamples")).code, 4, "{line}");
    }
}

#[test]
#[ignore = "slow"]
fn a_hang_up_cleans_up_like_ctrl_c_unless_it_is_ignored() {
    let files = files();
    let temporary = tempfile::tempdir().unwrap();
    let is_empty = || temporary.path().read_dir().unwrap().next().is_none();
    for line in ["validate", "soak --for 5m", "test -- sleep 300"] {
        let mut program = Command::new("env");
        program.arg("--default-signal").arg(leasehold_tests::binary()).args(line.split(' '));
        let mut program =
            program.current_dir(files.path()).env("TMPDIR", temporary.path()).spawn().unwrap();
        assert!(eventually(|| !is_empty()), "{line}");
        leasehold_tests::signal(program.id(), "HUP");
        assert!(program.wait().unwrap().code().is_some(), "{line}");
        assert!(is_empty(), "{line}");
    }
    let script = "nohup \"$0\" sim --for 2s & sleep 1; kill -HUP $!; wait $!";
    let mut ignoring = Command::new("sh");
    let ended =
        ignoring.args(["-c", script]).arg(leasehold_tests::binary()).current_dir(files.path());
    assert_eq!(Ended::from(ended.output().unwrap()).code, 0);
}
