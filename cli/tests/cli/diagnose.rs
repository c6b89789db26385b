//! `diagnose` on logs in files and pipes.

use std::fs;
use std::io::Write;
use std::process::Stdio;

use leasehold_history::monitor::EXAMPLE;
use leasehold_model::description::{Description, Library};
use leasehold_tests::command::{Ended, command, leasehold};
use serde_json::{Value, json};
use strum::VariantArray;
use tempfile::TempDir;

/// As MONITOR prints it: markup, an escape sequence, a line break, NUL, and two invisible characters.
pub(crate) const ODD_KEY: &str = r#"\"><img src=x>&amp;\x1b[2J\n\x00\xe2\x80\xae\xe2\x81\xa1"#;
pub(crate) const ODD_KEY_SHOWN: &str = r#""><img src=x>&amp;\u001b[2J\u000a\u0000\u202e\u2061"#;

fn record(ms: u64, client: &str, words: &[&str]) -> String {
    let seconds = 1_700_000_000 + ms / 1_000;
    format!("{seconds}.{:03}000 [0 {client}] \"{}\"\n", ms % 1_000, words.join("\" \""))
}

fn plain(ms: u64, words: &[&str]) -> String {
    record(ms, "10.0.0.9:1", words)
}

/// The lines of a lease with a TTL of 2 seconds.
struct Lease<'a> {
    key: &'a str,
    token: String,
    start: u64,
}

impl Lease<'_> {
    fn new(key: &str, start: u64) -> Lease<'_> {
        Lease { key, token: format!("secret-token-{start:08}"), start }
    }

    fn acquire(&self) -> String {
        record(self.start, "10.0.0.1:1", &["SET", self.key, &self.token, "NX", "PX", "2000"])
    }

    fn renew(&self, after: u64, succeeds: bool) -> String {
        self.script(after, "PEXPIRE", &["2000"], succeeds)
    }

    fn release(&self, after: u64, succeeds: bool) -> String {
        self.script(after, "DEL", &[], succeeds)
    }

    fn script(&self, after: u64, write: &str, ttl: &[&str], succeeds: bool) -> String {
        let at = self.start + after;
        let call = [&["EVAL", write, "1", self.key, &self.token], ttl].concat();
        let write = record(at, "lua", &[&[write, self.key], ttl].concat());
        record(at, "10.0.0.1:1", &call)
            + &record(at, "lua", &["GET", self.key])
            + if succeeds { &write } else { "" }
            + &plain(at, &["PING"])
    }
}

pub(crate) fn healthy(key: &str, start: u64) -> String {
    let lease = Lease::new(key, start);
    lease.acquire() + &lease.renew(500, true) + &lease.release(600, true)
}

pub(crate) fn race(key: &str, start: u64) -> String {
    healthy(key, start) + &Lease::new(key, start).renew(603, false)
}

fn taken(key: &str, start: u64) -> String {
    let lease = Lease::new(key, start);
    lease.acquire()
        + &lease.renew(500, true)
        + &healthy(key, start + 2_600)
        + &lease.renew(3_500, false)
}

fn removed(key: &str, start: u64, words: &[&str]) -> String {
    let lease = Lease::new(key, start);
    lease.acquire()
        + &lease.renew(500, true)
        + &plain(start + 600, words)
        + &lease.renew(900, false)
}

/// The same commands on the connections to another server.
pub(crate) fn at_server(server: usize, log: &str) -> String {
    log.replace(":1] ", &format!(":{}] ", server + 1))
}

/// A directory with the logs `0.log`, `1.log` and so on.
pub(crate) struct Folder(pub(crate) TempDir);

impl Folder {
    pub(crate) fn with(logs: &[impl AsRef<[u8]>]) -> Folder {
        let folder = tempfile::tempdir().unwrap();
        for (node, log) in logs.iter().enumerate() {
            fs::write(folder.path().join(format!("{node}.log")), log).unwrap();
        }
        Folder(folder)
    }

    pub(crate) fn of_servers(logs: &[impl AsRef<str>]) -> Folder {
        let logs = logs.iter().enumerate().map(|(server, log)| at_server(server, log.as_ref()));
        Folder::with(&logs.collect::<Vec<_>>())
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap()
    }

    /// Runs `diagnose`, which must end with `code`, and returns all that it prints.
    #[track_caller]
    pub(crate) fn run(&self, arguments: &str, code: i32) -> String {
        let words: Vec<_> = ["diagnose"].into_iter().chain(arguments.split_whitespace()).collect();
        let ended = leasehold(self.0.path(), &words);
        assert_eq!(ended.code, code, "{arguments}: {ended:?}");
        ended.stdout + &ended.stderr
    }

    #[track_caller]
    pub(crate) fn expect(&self, arguments: &str, code: i32, parts: &[&str]) {
        let output = self.run(arguments, code);
        let words = output.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in parts {
            assert!(words.contains(part), "no {part:?} in:\n{output}");
        }
    }

    pub(crate) fn json(&self, arguments: &str, code: i32) -> Value {
        serde_json::from_str(&self.run(&format!("{arguments} --json"), code)).unwrap()
    }
}

#[test]
fn an_expiry_comes_with_its_lines_and_what_differs() {
    let folder = Folder::with(&[taken("job", 0)]);
    let line = "0.log:6 +2100.000 ms SET another client acquires it";
    folder.expect("0.log", 1, &["1 with a second holder", "Renewals came every 500ms", line]);
    let json = folder.json("0.log", 1);
    for (pointer, expected) in [
        ("/version", json!(1)),
        ("/verdict", json!("failed")),
        ("/findings/0/key", json!("job")),
        ("/findings/0/cause", json!("taken_after_expiry")),
        ("/findings/0/count", json!(1)),
        ("/findings/0/seen", json!(1)),
        ("/findings/0/longest_silence_us", json!(3_000_000)),
        ("/findings/0/examples/0/lines/2/line", json!(6)),
        ("/keys/0/holds/count", json!(2)),
        ("/keys/0/closest_to_expiry_us", json!(1_500_000)),
    ] {
        assert_eq!(json.pointer(pointer), Some(&expected), "{pointer}");
    }
}

#[test]
fn only_errors_that_are_not_allowed_fail() {
    let folder = Folder::with(&[race("a", 0) + &taken("b", 1_000)]);
    let allow = "0.log --allow renewal_after_own_release";
    folder.expect(allow, 1, &["1 lock failure:", "[renewal_after_own_release, allowed]"]);
    folder.expect(&format!("{allow} --allow taken_after_expiry"), 0, &["but 2 allowed"]);
    folder.expect("0.log --allow expiry", 2, &["taken_after_expiry"]);
    let lease = Lease::new("a", 0);
    let abandoned = lease.acquire() + &lease.renew(500, true) + &healthy("a", 3_000);
    Folder::with(&[abandoned]).expect("0.log", 0, &["warning:", "[never_released]"]);
}

#[test]
fn many_causes_and_keys_fit_a_screen_unless_verbose() {
    let mut log = taken("a", 0) + &removed("b", 4_000, &["DEL", "b"]);
    log += &removed("c", 5_000, &["FLUSHALL"]);
    log.extend((10..60).map(|number| race(&format!("job:{number}"), number * 1_000)));
    let folder = Folder::with(&[log]);
    let output = folder.run("0.log", 1);
    assert!(output.lines().count() <= 40, "{output}");
    assert!(output.lines().all(|line| line.chars().count() <= 100), "{output}");
    folder.expect("0.log", 1, &["53 lock failures", "[flushed]", "50 times", "48 more keys"]);
    folder.expect("0.log --verbose", 1, &["of job:59, TTL 2s", "│ job:59", "deny FLUSHALL"]);
}

#[test]
fn no_locks_seen_is_said_with_the_remedy() {
    let log = Lease::new("mail:7", 0).acquire() + &plain(9, &["DEL", "mail:7"]);
    let folder = Folder::with(&[log]);
    folder.expect("0.log", 3, &["no locks seen", "replica", "--key PATTERN: mail:* (1)"]);
    assert_eq!(folder.json("0.log", 3)["verdict"], "no_locks_seen");
    folder.expect("0.log --key mail:* --key post", 3, &["1 lease of 1 key", "any text): post"]);
}

#[test]
fn every_limit_of_the_verdict_is_reported() {
    let good = healthy("a", 0);
    assert_eq!(Folder::with(&[&good]).json("0.log", 0)["caveats"], json!([]));
    let lines = || good.split_inclusive('\n');
    let lease = Lease::new("a", 0);
    let between = |words| lease.acquire() + &plain(5, words) + &lease.release(9, true);
    let script_free = lease.acquire() + &plain(5, &["DELEX", "a", "IFEQ", &lease.token]);
    let cases: [(&str, &[&String]); 14] = [
        ("unreadable", &[&format!("{good}what?\n")]),
        ("gaps", &[&format!("{good}...\n{}", healthy("a", 1_000))]),
        ("untimed", &[&lines().map(|line| line.split_once(' ').unwrap().1).collect()]),
        ("no_lua_lines", &[&lines().filter(|line| !line.contains("lua]")).collect()]),
        ("skipped_calls", &[&(record(0, "lua", &["GET", "a"]) + &good)]),
        ("unclassified", &[&between(&["FROB", "a"])]),
        ("unknown_outcomes", &[&script_free]),
        ("no_records", &[&good, &"OK\n".to_owned()]),
        ("form", &[&good, &healthy("a", 9_000)]),
        ("no_overlap", &[&good, &good, &healthy("a", 9_000)]),
        ("single_node", &[&good, &healthy("b", 1)]),
        ("clock_offset", &[&good, &good.replace("1700000000.", "1700000005.")]),
        ("late_renewals_at_minority", &[&good, &good, &race("a", 0)]),
        ("losses_at_minority", &[&good, &good, &removed("a", 0, &["FLUSHALL"])]),
    ];
    for (kind, logs) in cases {
        let folder = Folder::of_servers(logs);
        let files = ["0.log", "1.log", "2.log"][..logs.len()].join(" ");
        let is_gap = leasehold_history::GAPS.contains(&kind) || kind == "unknown_outcomes";
        let code = if is_gap { 3 } else { 0 };
        let json = folder.json(&files, code);
        let caveat = json["caveats"].as_array().unwrap().iter().find(|it| it["kind"] == kind);
        let text = caveat.unwrap_or_else(|| panic!("{kind}: {json}"))["text"].as_str().unwrap();
        folder.expect(&format!("{files} --html page.html"), code, &[text]);
        assert!(folder.read("page.html").contains(&*quick_xml::escape::escape(text)), "{kind}");
    }
}

#[test]
#[ignore = "slow"]
fn every_way_to_save_a_log_gives_the_same_result() {
    // Longer than the buffers.
    let log: String = (0..400).map(|number| race("🔒", number * 1_000)).collect();
    let expected = Folder::with(&[&log]).json("0.log", 1);
    assert_eq!(expected["failures"], 400);
    let windows = format!("\u{feff}{}", log.replace('\n', "\r\n"));
    for saved in [
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        windows.into_bytes(),
        log.replace('\n', "\r").into_bytes(),
        log.trim_end().into(),
    ] {
        assert_eq!(Folder::with(&[saved]).json("0.log", 1), expected);
    }
}

#[test]
fn a_line_that_is_too_long_is_skipped_and_counted() {
    let log = plain(0, &["SET", "page", &"x".repeat(5 << 20)]) + &race("a", 1);
    let parts = ["1 line over the limit of 4 MiB", "first line 1", "0.log:2 SET"];
    Folder::with(&[log]).expect("0.log", 1, &parts);
}

#[test]
#[cfg(unix)]
#[ignore = "slow"]
fn a_pipe_gets_its_verdict_after_ctrl_c() {
    let folder = tempfile::tempdir().unwrap();
    let mut child =
        command(folder.path(), &["diagnose", "-"]).stdin(Stdio::piped()).spawn().unwrap();
    // More than a pipe holds, so the program has begun to read.
    writeln!(child.stdin.as_mut().unwrap(), "{EXAMPLE}#{}", "x".repeat(2 << 20)).unwrap();
    let kill = format!("kill -INT {}", child.id());
    assert!(std::process::Command::new("sh").args(["-c", &kill]).status().unwrap().success());
    std::io::Read::read_exact(child.stderr.as_mut().unwrap(), &mut [0]).unwrap();
    let Ended { code, stdout, .. } = child.wait_with_output().unwrap().into();
    assert_eq!(code, 1);
    assert!(stdout.contains("stdin:61") && stdout.contains("Ctrl-C"), "{stdout}");
}

#[test]
fn wrong_files_are_refused_with_a_remedy() {
    let logs = [EXAMPLE.as_bytes(), b"BZh91", b"notes\n", b"OK\n", b"NOAUTH required\n", b"O\0K\0"];
    let folder = Folder::with(&logs);
    for (arguments, expected) in [
        ("", "--example"),
        ("1.log", "bzip2 -dc"),
        ("- -", "named twice"),
        ("0.log 2.log", "leave this one out"),
        ("0.log 2.log", "explain"),
        ("2.log", "explain"),
        ("3.log", "3.log: no record"),
        ("4.log", "may run MONITOR"),
        ("5.log", "UTF-16 without a byte order mark"),
        ("-", "stdin: no record"),
    ] {
        folder.expect(arguments, 2, &[expected]);
    }
    folder.expect("missing.log", 4, &["missing.log"]);
    Folder::of_servers(&[&healthy("a", 0); 65]).expect(".", 2, &["the limit is 64"]);
}

#[test]
fn only_a_page_is_ever_replaced() {
    let folder = Folder::with(&[EXAMPLE, EXAMPLE]);
    folder.run("0.log --html page.html --description lock.toml", 1);
    folder.run("0.log --html page.html", 1);
    for output in [
        "--html 0.log",
        "--html 1.log",
        "--html -",
        "--description 0.log",
        "--description lock.toml",
        "--html new --description ./new",
    ] {
        folder.expect(&format!("0.log {output}"), 2, &["name another file"]);
    }
    assert_eq!([folder.read("0.log"), folder.read("1.log")], [EXAMPLE; 2]);
}

#[test]
fn tokens_are_hashed_and_keys_stay_text() {
    let folder = Folder::with(&[taken(ODD_KEY, 0)]);
    for (option, is_shown) in [("--description lock.toml", false), ("--show-tokens", true)] {
        let text = folder.run(&format!("0.log --verbose --html page.html {option}"), 1);
        assert!(text.contains(ODD_KEY_SHOWN), "{text}");
        let json =
            folder.run(if is_shown { "0.log --json --show-tokens" } else { "0.log --json" }, 1);
        for output in [text, json, folder.read("page.html")] {
            assert_eq!(output.contains("secret-token"), is_shown, "{output}");
            assert!(!output.contains(['\x1b', '\0', '\u{202e}']), "{output}");
        }
    }
}

#[test]
fn labels_are_shown_as_text_without_their_tokens() {
    let log = taken("k", 0)
        .replace("secret-token-00000000", "secret0000000000:leasehold-label-1:<b>web-1")
        .replace("secret-token-00002600", "secret0000002600:leasehold-label-1:web-2");
    let folder = Folder::with(&[log]);
    let (text, json) = (folder.run("0.log --html page.html", 1), folder.run("0.log --json", 1));
    assert!(text.contains(r#"("<b>web-1") of k"#) && text.contains(r#"("web-2")"#), "{text}");
    let example = &serde_json::from_str::<Value>(&json).unwrap()["findings"][0]["examples"][0];
    assert_eq!([&example["label"], &example["second_holder_label"]], ["<b>web-1", "web-2"]);
    let page = folder.read("page.html");
    assert!(page.contains("&lt;b&gt;web-1") && !page.contains("<b>web-1"), "{page}");
    assert!([text, json, page].iter().all(|output| !output.contains("secret0")));
}

#[test]
fn the_description_has_what_was_observed() {
    let lease = Lease::new("a", 0);
    let folder = Folder::with(&[race("a", 0), lease.acquire() + &lease.release(9, true)]);
    for name in Library::VARIANTS.iter().copied().map(Library::name) {
        for (log, code, renews) in [(0, 1, true), (1, 0, false)] {
            folder.run(&format!("{log}.log --library {name} --description {name}{log}"), code);
            let Description { scope, .. } = folder.read(&format!("{name}{log}")).parse().unwrap();
            let settings = scope.settings();
            assert_eq!((settings.nodes, settings.ttl, scope.renews()), (1, 2_000_000, renews));
            assert!(!renews || name == "rslock" || settings.renew_every == 500_000, "{name}");
        }
    }
    // A log does not show the work, so nothing may be assumed in its favour.
    let checked = leasehold(folder.0.path(), &["check", "redis-py1"]);
    assert!(checked.code == 1 && checked.stdout.contains("[works_after_expiry]"), "{checked:?}");

    let folder = Folder::of_servers(&[&race("a", 0); 3]);
    let all = "0.log 1.log 2.log --description lock.toml";
    folder.expect(&format!("{all} --library redis-py"), 2, &["1 lock failure", "on one server"]);
    folder.expect(&format!("{all} --key b"), 2, &["no locks seen", "not written"]);
    folder.run(all, 1);
    let text = folder.read("lock.toml");
    assert!(
        text.contains("\nnodes = 3 ") && text.contains("\"go-redsync\"    # ASSUMED"),
        "{text}"
    );
}

#[test]
fn a_saved_capture_that_was_cut_short_does_not_pass() {
    let folder = tempfile::tempdir().unwrap();
    let log = "1.0 [0 h:1] \"PING\"\n# leasehold 1 warns: TRUNCATED: ended by Ctrl-C\n";
    std::fs::write(folder.path().join("a.log"), log).unwrap();
    let ended = leasehold(folder.path(), &["diagnose", "--json", "a.log"]);
    assert!(ended.code == 3 && ended.stdout.contains("\"truncated\""), "{ended:?}");
}

#[test]
fn a_doubt_replaces_the_pass_and_has_a_field_of_its_own() {
    let stray = healthy("k", 0) + &Lease::new("k", 5_000).release(0, false);
    let attempts: String = (0..9)
        .map(|second| {
            plain(1_000 * second, &["SET", "lock", &format!("0f8fad5bd9cb469f{second}"), "NX"])
        })
        .collect();
    for (log, code, first_line, unexplained) in [
        (stray, 3, "1 unexplained command: ", json!(["release_without_grant"])),
        (attempts, 1, "1 lock failure: ", json!([])),
    ] {
        let folder = Folder::with(&[log]);
        let text = folder.run("0.log", code);
        assert!(text.starts_with(first_line) && !text.contains("no lock failure"), "{text}");
        let document = folder.json("0.log", code);
        let reasons: Value = document["unexplained"]
            .as_array()
            .unwrap()
            .iter()
            .map(|command| command["reason"].clone())
            .collect();
        assert_eq!(reasons, unexplained);
    }
}

#[test]
fn the_first_warning_says_that_a_lock_without_a_token_can_fail_unseen() {
    let log = plain(0, &["SET", "lock", "1", "NX", "PX", "2000"]) + &plain(10, &["DEL", "lock"]);
    let text = Folder::with(&[log]).run("0.log --allow no_trace", 0);
    assert!(
        text.lines()
            .find(|line| line.starts_with("warning"))
            .unwrap()
            .contains("can fail without a trace"),
        "{text}"
    );
}
