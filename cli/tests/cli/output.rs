//! What reaches the user: nothing is lost or ignored without a word, and the text is readable.

use std::process::Command;

use leasehold_tests::command::{Ended, command};

use crate::files::Files;

fn program(files: &Files, line: &str) -> Command {
    command(files.path(), &line.split(' ').collect::<Vec<_>>())
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow"]
fn a_failed_write_exits_4_but_a_closed_pipe_is_no_error() {
    let files = Files::new();
    let servers = leasehold_tests::servers(1);
    let url = &leasehold_tests::urls(&servers)[0];
    for line in [
        "--help",
        "--version",
        "check --settings settings.json",
        "conform recording.jsonl",
        "sim --seeds 0..2 --json",
        "sim --client --seeds 0..1",
        "merge results-0.json",
        "replay ticks.trace",
        "shrink ticks.trace --json",
        "advise --ttl 10s --latency 1ms,2ms,3ms --max-hours 1 --target-loss-per-day 1000",
        "validate ticks.trace",
        "fake --port 0 --for 1ms",
        &format!("doctor --node {url} --for 100ms"),
        &format!("proxy --to {url} --for 1ms"),
    ] {
        let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
        let ended = Ended::from(program(&files, line).stdout(full).output().unwrap());
        let messages = ended.stderr.matches("cannot write to standard output").count();
        assert_eq!((ended.code, messages), (4, 1), "{line}: {ended:?}");
    }
    for (line, code) in [("--help", 0), ("conform recording.jsonl", 0), ("replay ticks.trace", 1)] {
        let (_, closed) = std::io::pipe().unwrap();
        let ended = Ended::from(program(&files, line).stdout(closed).output().unwrap());
        assert_eq!(ended.quiet().0, code, "{line}");
    }
}

#[test]
#[ignore = "slow"]
fn options_without_an_effect_get_a_warning() {
    let files = Files::new();
    // Some of the values are the defaults.
    let for_seeds = "--profile=swarm --lifecycle=joined --extend=touch --transport=pooled \
        --nodes=3 --clients=1 --mutant=no-drift";
    let for_traces = "--svg=a.svg --property=no_ttl";
    for command in ["replay", "shrink --attempts=1"] {
        for (source, options) in [
            ("ticks.trace", for_seeds),
            ("plan.json", for_seeds),
            ("plan.json", for_traces),
            ("--client 0", for_traces),
        ] {
            let plain = files.run(&format!("{command} {source}"));
            let ended = files.run(&format!("{command} {source} {options}"));
            assert!(!plain.stderr.contains("warning"), "{plain:?}");
            assert_eq!((ended.code, ended.stdout), (plain.code, plain.stdout));
            for (flag, _) in options.split(' ').map(|option| option.split_once('=').unwrap()) {
                let warning = format!("warning: {flag} is ignored");
                assert!(ended.stderr.contains(&warning), "{command} {source} {flag}");
            }
        }
    }
    files.run(&format!("replay 0 {for_seeds} --svg=a.svg")).quiet();
}

#[test]
fn control_characters_do_not_reach_the_terminal() {
    let files = Files::new();
    let odd = "\u{1b}[2J\u{7}\u{9b}\r\u{202e}";
    files.write("field.json", serde_json::json!({ odd: 1 }).to_string());
    files.write(odd, files.read("recording.jsonl").lines().next().unwrap());
    for line in [
        "check --settings field.json",
        "replay field.json",
        "replay ODD.missing",
        "replay 1 --lifecycle ODD",
        "replay --ODD",
        "conform ODD",
        "conform ODD --json",
        "shrink ticks.trace --save ODD.trace",
    ] {
        // Escape sequences pass as they do on a terminal.
        let mut program = program(&files, &line.replace("ODD", odd));
        program.env("CLICOLOR_FORCE", "1").env_remove("NO_COLOR");
        let ended = Ended::from(program.output().unwrap());
        let text = ended.stdout + &ended.stderr;
        assert!(text.contains("\\u001b[2J"), "{line}: {text:?}");
        assert!(!text.contains(['\u{7}', '\u{9b}', '\r', '\u{202e}']), "{line}: {text:?}");
    }
    assert_eq!(files.json(&format!("conform {odd}")).1[0]["file"], odd);
}

#[test]
fn a_replay_keeps_its_columns() {
    let files = Files::new();
    let line = "replay 1 --nodes 5 --clients 1 --verbose";
    let text = files.run(line).stdout;
    let column = text.lines().nth(1).unwrap().find("what happens").unwrap();
    let (_, replayed) = files.json(line);
    let rows: Vec<&str> = text.lines().filter(|row| row.contains(" |")).collect();
    for row in &rows {
        let number: usize = row.split_whitespace().next().unwrap().parse().unwrap();
        // Only the text gives times a unit.
        let note = replayed["steps"][number - 1]["note"].as_str().unwrap();
        assert!(
            note.ends_with(" pass")
                || row[column..].starts_with(note.split(" until ").next().unwrap()),
            "{row}"
        );
        assert_eq!(row.find('|'), rows[0].find('|'), "{row}");
    }
    assert!(text.contains("5 nodes, 1 client, ") && text.contains("| c0 believes"), "{text}");
}

#[test]
fn a_diagram_has_one_unit_and_short_captions() {
    let files = Files::new();
    files.run("replay micros.trace --svg a.svg");
    let svg = files.read("a.svg");
    assert!(svg.contains("TTL 10000 ms") && !svg.contains("000000"), "{svg}");
    assert!(svg.contains("FAILURE: renewal_after_own_release"), "{svg}");
    assert!(!svg.contains("also: "), "{svg}");
}

#[test]
fn conform_describes_a_difference_in_words() {
    for (old, new, expected) in [
        ("\"set\":[0,1,2]", "\"set\":[0]", "was \"send SET to n0\", but the replay gives \"send"),
        ("\"began\":4515", "\"began\":1", "was \"acquired from 1 until 2972515 us\""),
        ("\"held\"", "\"lost\"", "was \"lost, valid until 2972515 us, "),
        ("\"reachable\":[0,1,2]", "\"reachable\":[0,1]", "gives \"send SET to n0 n1\""),
    ] {
        let files = Files::new();
        files.edit("recording.jsonl", old, new);
        let (_, results) = files.json("conform recording.jsonl");
        let error = results[0]["error"].as_str().unwrap();
        assert!(error.contains(expected) && !error.contains('{'), "{error}");
    }
}
