//! Files as editors and shells save them read like clean ones; for others, the cause is named.

use crate::files::{CHECK_EXPECTED, Files, released};

/// A file of each format, and a command that reads it.
const FORMATS: [(&str, &str); 6] = [
    ("settings.json", "check --settings settings.json"),
    ("results-0.json", "merge results-0.json"),
    ("ticks.trace", "replay ticks.trace"),
    ("recording.jsonl", "conform recording.jsonl"),
    ("plan.json", "replay plan.json"),
    ("expected.json", CHECK_EXPECTED),
];

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

fn assert_refused(files: &Files, line: &str, expected: &[&str]) {
    let ended = files.run(line);
    assert_eq!((ended.code, ended.stderr.lines().count()), (2, 1), "{line}: {ended:?}");
    assert!(expected.iter().all(|part| ended.stderr.contains(part)), "{expected:?}: {ended:?}");
}

#[test]
fn what_users_write_reads_the_same_with_a_byte_order_mark_crlf_or_utf16() {
    let files = Files::new();
    std::fs::create_dir(files.path().join("plans")).unwrap();
    // Each command shows what it has read, and needs neither a server nor a long search.
    let cases = [
        ("1d794d2/redis-py.toml", "sim FILE --seeds 0..1", "TTL 8s"),
        ("1d794d2/unexplained.log", "diagnose FILE", "FILE:"),
        #[cfg(feature = "servers")]
        ("db5fa1c/plan.json", "replay FILE", "fails with two_holders"),
        #[cfg(feature = "servers")]
        (
            "1d794d2/test-nodes.toml",
            "test --replay FILE --nodes 2 -- true",
            "the plan, which has 3",
        ),
        #[cfg(feature = "servers")]
        ("d72e991/leasehold.toml", "test --project FILE other", "one of early, drops"),
    ];
    for (stored, line, expected) in cases {
        let name = stored.rsplit('/').next().unwrap();
        let result = |bytes: Vec<u8>| {
            files.write(name, bytes);
            let ended = files.run(&line.replace("FILE", name));
            let output = format!("{}\n{}{}", ended.code, ended.stdout, ended.stderr);
            // The speed of a simulation differs from run to run.
            Vec::from_iter(output.lines().filter(|line| !line.contains("seeds/s"))).join("\n")
        };
        let text = std::fs::read_to_string(released(stored)).unwrap();
        let clean = result(text.clone().into_bytes());
        assert!(clean.contains(&expected.replace("FILE", name)), "{clean}");
        let crlf = text.replace('\n', "\r\n");
        let marked = format!("\u{feff}{crlf}");
        for (form, bytes) in [
            ("a byte order mark", format!("\u{feff}{text}").into_bytes()),
            ("CRLF", crlf.into_bytes()),
            ("UTF-16LE", utf16(&marked, u16::to_le_bytes)),
            ("UTF-16BE", utf16(&marked, u16::to_be_bytes)),
        ] {
            assert_eq!(result(bytes), clean, "{name} with {form}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn encodings_line_ends_and_comments_change_nothing() {
    let files = Files::new();
    for (name, line) in FORMATS {
        let result = || {
            let (code, mut output) = files.json(line);
            output.pointer_mut("/verdicts/0/seconds").map(serde_json::Value::take);
            (code, output)
        };
        let clean = result();
        let text = files.read(name).replace('\n', "\n\n  # it's \"é\n\t// 🔒\n");
        let windows = format!("\u{feff}# first\n{text}  \n").replace('\n', "\r\n");
        for bytes in [
            utf16(&windows, u16::to_le_bytes),
            utf16(&windows, u16::to_be_bytes),
            windows.into_bytes(),
        ] {
            files.write(name, bytes);
            assert_eq!(result(), clean, "{name}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn an_invalid_encoding_is_named() {
    let files = Files::new();
    for (name, line) in FORMATS {
        for (bytes, cause) in [
            (&b"\n# caf\xe9\n"[..], "line 2: the byte 0xe9 is not valid UTF-8"),
            (b"#\0\n\0", "UTF-16 without a byte order mark"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
        ] {
            files.write(name, bytes);
            assert_refused(&files, line, &[name, cause, "save the file as UTF-8"]);
        }
    }
}

#[test]
#[ignore = "slow"]
fn huge_and_endless_files_are_refused() {
    let files = Files::new();
    for (name, line) in FORMATS {
        let path = files.path().join(name);
        // It begins well, or else its first line would be refused.
        let file = std::fs::File::options().append(true).open(&path).unwrap();
        file.set_len(5 << 30).unwrap();
        assert_refused(&files, line, &[name, "larger than the limit of"]);
        std::fs::remove_file(&path).unwrap();
        std::os::unix::fs::symlink("/dev/zero", path).unwrap();
        assert_refused(&files, line, &[name, "limit of 64 MiB"]);
    }
}

#[test]
fn errors_in_json_name_line_field_and_remedy() {
    let files = Files::new();
    for (text, line, cause) in [
        ("/* a\nb */\n[{\"case\": \"#//\",\n\"states\": \"8s\"}]", 4, "field `[0].states`"),
        ("[\n{\"cases\": 1}]", 2, "unknown field `cases`"),
        ("# a\n[\n/ b\n]", 3, "expected value"),
        ("[]\n/* open\n\n", 2, "trailing characters"),
        ("[]\n[]", 2, "trailing characters"),
        ("# nothing", 1, "the file is empty"),
    ] {
        files.write("expected.json", text);
        let place = format!("expected.json: line {line}");
        assert_refused(&files, CHECK_EXPECTED, &[&place, cause, "; write a list"]);
    }
}

#[test]
fn line_numbers_count_comments() {
    for (old, new, expected) in [
        ("trace 1", "trace 9", "line 3: trace version"),
        ("unit ticks", "unit moons", "line 4: "),
        ("\"ttl\":6", "\"ttl\":\"6s\"", "line 5: the scope is malformed: ttl: "),
        ("start c0", "dance c0", "line 7: "),
    ] {
        let files = Files::new();
        files.edit("ticks.trace", "", "# a\n\n");
        files.edit("ticks.trace", old, new);
        assert_refused(&files, "replay ticks.trace", &[expected]);
    }
    let files = Files::new();
    files.edit("recording.jsonl", "\n", "\n# a\n\n");
    files.edit("recording.jsonl", "\"held\"", "\"lost\"");
    let index = files.read("recording.jsonl").lines().position(|it| it.contains("\"lost\""));
    let (code, results) = files.json("conform recording.jsonl");
    let place = format!("line {}: ", index.unwrap() + 1);
    assert!(code == 1 && results[0]["error"].as_str().unwrap().starts_with(&place), "{results}");
}

#[test]
fn a_recording_may_end_within_a_character() {
    let files = Files::new();
    let text = files.read("recording.jsonl");
    let (steps, _) = text.split_once("{\"end\"").unwrap();
    files.write("recording.jsonl", [steps.as_bytes(), b"{\"lease\":{\"key\":\"\xc3"].concat());
    let (code, results) = files.json("conform recording.jsonl");
    assert!(code == 0 && results[0]["complete"] == false, "{results}");
}

#[test]
fn a_large_file_of_another_kind_is_refused_at_its_first_lines() {
    let files = Files::new();
    let log = "1700000000.000001 [0 10.0.0.1:1024] \"GET\" \"page:1\"\n".repeat(2_000);
    // A command that read this far would complain of the byte.
    files.write("node0.log", [log.as_bytes(), b"\xff\n"].concat());
    for command in ["replay", "shrink", "conform"] {
        assert_refused(
            &files,
            &format!("{command} node0.log"),
            &["this is a log of Redis commands"],
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_large_file_that_is_no_log_is_refused_at_its_start() {
    let files = Files::new();
    let text = format!("INFO {}\n", "the application works ".repeat(400)).repeat(1_000);
    // A command that read this far would give a verdict.
    files.write("app.log", text + "1700000000.000001 [0 10.0.0.1:1024] \"GET\" \"page:1\"\n");
    assert_refused(&files, "diagnose app.log", &["no record like", "leasehold explain"]);
}
