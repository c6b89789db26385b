//! Commands and files of the first release (commit 4f57b8e) work, or are refused with the reason.
//! The traces in `tests/first_release` are from its reports. Its client wrote `hand-over.jsonl`;
//! `recording.jsonl` is constructed from its format and state machine, with every kind of event.

use leasehold_tests::command::Ended;

use crate::files::Files;

const RECORDING: &str = include_str!("../first_release/recording.jsonl");

fn files() -> Files {
    let files = Files::new();
    files.write("old.jsonl", RECORDING);
    files.write("old.trace", include_str!("../first_release/stray-message.trace"));
    files.write("adopt.trace", include_str!("../first_release/adopt-on-trust.trace"));
    files
}

#[track_caller]
fn assert_ends(ended: &Ended, code: i32, text: &str) {
    let has_text = ended.stdout.contains(text) || ended.stderr.contains(text);
    assert!(ended.code == code && has_text, "expected {code} and {text:?}: {ended:?}");
}

#[test]
#[ignore = "slow"]
fn the_hand_over_has_the_same_names() {
    let files = files();
    assert_ends(&files.run("replay adopt.trace --verbose"), 1, "*** two_holders");
    files.write("old.jsonl", include_str!("../first_release/hand-over.jsonl"));
    assert_ends(&files.run("conform old.jsonl"), 0, "followed 3 leases");
    assert_ends(&files.run("shrink adopt.trace"), 0, "c1 tries to adopt");
    assert_ends(
        &files.run("sim --profile handover --seeds 0..1000 --verbose"),
        0,
        "a ticket is adopted",
    );
    let mutated = "sim --profile handover --seeds 0..1000 --mutant hand-over-undrained";
    assert_ends(&files.run(mutated), 1, "write_after_hand_over");
    assert_ends(&files.run("sim --profile handover --lifecycle sleep"), 2, "lifecycle joined");
}

#[test]
fn a_trace_violates_the_same_property() {
    assert_ends(&files().run("replay old.trace --verbose"), 1, "*** renewal_after_own_release");
}

#[test]
fn a_recording_of_version_1_conforms() {
    let files = files();
    assert_ends(&files.run("conform old.jsonl"), 0, "1 of 1 recording conforms: replayed 4 leases");
    // The process was killed in the middle of a line.
    files.write("old.jsonl", &RECORDING[..RECORDING.len() - 60]);
    assert_ends(&files.run("conform old.jsonl"), 0, "did not end normally");
}

#[test]
fn a_changed_recording_of_version_1_does_not_conform() {
    for (old, new) in [
        ("{\"valid_until\":9899000}", "{\"valid_until\":9999000}"),
        ("\"lost\":\"taken\"", "\"lost\":\"gone\""),
        ("\"denied\":{\"foreign\"", "\"denied\":{\"missing\""),
        ("{\"extended\":", "{\"acquired\":"),
        ("[501000,", "[502000,"),
        ("6f1c0002", "6f1c0001"),
        ("\"node\":0,\"command\"", "\"node\":200,\"command\""),
    ] {
        let files = files();
        files.edit("old.jsonl", old, new);
        let line = RECORDING.lines().position(|line| line.contains(old)).unwrap() + 1;
        assert_ends(&files.run("conform old.jsonl"), 1, &format!("line {line}:"));
    }
}

#[test]
fn a_recording_of_version_1_with_a_repair_or_a_broken_line_is_refused() {
    let files = files();
    files.edit("old.jsonl", "\"repair\":false", "\"repair\":true");
    assert_eq!(files.run("conform old.jsonl").code, 0);
    files.edit("old.jsonl", "\"extend\",\"answer\":\"done\"", "\"extend\",\"answer\":\"missing\"");
    assert_ends(&files.run("conform old.jsonl"), 2, "line 7: the lease repairs a lost key");
    for line in
        ["7", "{\"step\":[]}", "{\"step\":{\"lease\":1,\"after\":3,\"output\":{\"tell\":1}}}"]
    {
        let start: Vec<&str> = RECORDING.lines().take(3).chain([line, ""]).collect();
        files.write("old.jsonl", start.join("\n"));
        assert_ends(&files.run("conform old.jsonl"), 2, "line 4: not a valid line");
    }
}

#[cfg(feature = "servers")]
#[test]
fn run_without_the_restart_guard_uses_new_servers_and_passes_old_options_on() {
    let servers = leasehold_tests::servers(3);
    let nodes = leasehold_tests::urls(&servers).join(" --node ");
    let run = format!("run --node {nodes} --key k --no-wait");
    let files = files();
    assert_ne!(files.run(&format!("{run} -- true")).code, 0);
    let ended = files.run(&format!("{run} --no-restart-guard -- echo --profile handover"));
    assert_eq!((ended.code, ended.stdout.as_str()), (0, "--profile handover\n"), "{ended:?}");
}
