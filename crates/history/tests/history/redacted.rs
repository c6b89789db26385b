//! Logs of a live capture: with notes, only the lock traffic, and no secrets.

use leasehold_history::monitor::{Item, Parser, eviction_line, write};
use leasehold_history::{Cause, Event, HiddenKeys, History, Note, Options, Redactor};

use crate::{HEALTHY, found, log, read};

fn note(note: Note, at: i64) -> String {
    write(&note.request(at), |_, _, word| word.to_vec())
}

/// Redacts logs. With `filters`, a note takes the place of each request that concerns no lock.
pub(crate) fn redact(
    logs: &[String],
    salt: u128,
    keeps_values: bool,
    filters: bool,
) -> Vec<String> {
    let hidden_keys = HiddenKeys::new(salt, &[]);
    let mut redactor = Redactor::new(hidden_keys.clone(), keeps_values);
    let options = Options { lists_compared_keys: true, ..Options::default() };
    let readable = hidden_keys.readable(read(logs, options).compared_keys);
    let redact = |log: &String| {
        let mut history = History::new(1, Options::default());
        let mut text = String::new();
        let mut add = |item: Item<'_>| match item {
            Item::Request(it) if history.request(0, it) || !filters => text += &redactor.write(it),
            Item::Request(it) => {
                text.extend(redactor.new_script(it).map(|load| redactor.write(&load)));
                text += &note(Note::Watching, it.at);
            }
            Item::Event(Event::Evicted { from, until }, _) => {
                text += &(eviction_line(from, until) + "\n")
            }
            Item::Event(event, _) => text += if event == Event::Gap { "...\n" } else { "OK\n" },
        };
        let mut parser = Parser::default();
        log.lines().for_each(|line| parser.line(line.as_bytes(), &mut add));
        parser.end(&mut add);
        readable.revealed(&text)
    };
    logs.iter().map(redact).collect()
}

#[test]
fn findings_stay_and_secrets_go() {
    let cases = [
        "100 a lock; 110 a unlock; 120 a renew!",
        "100 a lock; 110 a renew; 120 b SET k 4711 EX 5; 130 a renew!",
        "100 a lock; 110 a DELEX k IFEQ $; 120 a SET k $ IFEQ $ PX 1000",
        // The token is a key, or a part of an argument.
        "100 a lock; 110 a EVALSHA x 2 k $ | GET k | DEL k; 120 a renew!",
        "100 a EVALSHA x 1 k secret$ | SET k $ NX PX 1000; 110 a unlock; 120 a renew!",
        // Only the text says that the script renews.
        "100 a lock; 110 a unlock; 120 a EVAL call('pexpire',secret) 1 k $ | GET k",
    ];
    for steps in cases {
        let logs = [log(&format!("{HEALTHY}; 30 c SET secret secret; {steps}"))];
        let redacted = redact(&logs, 1, false, true);
        let expected = found(&read(&logs, Options::default()));
        assert!(!expected.is_empty(), "{steps}");
        assert_eq!(found(&read(&redacted, Options::default())), expected, "{}", redacted[0]);
        assert!(
            ["secret", "token-of", "4711"].iter().all(|it| !redacted[0].contains(it)),
            "{}",
            redacted[0]
        );
        assert_ne!(redact(&logs, 2, false, true), redacted);
    }
}

#[test]
fn passwords_go_even_if_values_stay() {
    let steps = "0 a lock; 1 a auth secret; 2 a HELLO 3 AUTH u secret; 3 a MIGRATE h 1  0 9 AUTH2 keys secret KEYS moved";
    let text = redact(&[log(steps)], 1, true, false).concat();
    assert!(
        text.contains("token-of-a") && text.contains("moved") && !text.contains("secret"),
        "{text}"
    );
}

#[test]
fn notes_replace_the_guess_that_a_server_has_stalled() {
    let start = 1_700_000_000_000_000;
    let steps =
        log(&format!("{HEALTHY}; 30 a lock; 40 a renew; 41 b PING; 3000 a renew!; 3001 b PING"));
    let cause =
        |notes: String| found(&read(&[steps.replace("OK\n", &notes)], Options::default()))[0].0;
    assert_eq!(cause(String::new()), Cause::ServerStalled);
    assert_eq!(cause(note(Note::Watching, start)), Cause::ExpiredNobodyHolds);
    let stall = Note::Stalled { from: start + 50_000, until: start + 3_000_000 };
    assert_eq!(cause(note(stall, start)), Cause::ServerStalled);
}

#[test]
fn only_a_key_whose_token_is_compared_stays_readable() {
    let private = [
        (":1:django.contrib.sessions.cachex7k2secret", "\":"),
        ("throttle:login:secret@example.org", "\"throttle:"),
        ("secret@example.org:throttle", "\""),
        ("x7k2secret:session", "\""),
        ("secret", "\""),
        ("otp:secret@example.org", "\"otp:"),
    ];
    for (key, start) in private {
        let uses = [
            "SET KEY 1 NX EX 60",
            "WATCH other KEY",
            "GET KEY",
            "EVALSHA x 1 KEY | GET KEY | EXPIRE KEY 9",
            "EVALSHA y 0 KEY",
            "MIGRATE host 1 KEY 0 9",
            "ZREMRANGEBYSCORE KEY 0 1",
            "RENAME other KEY",
            "DEL KEY",
        ];
        let steps = uses.map(|step| format!("30 c {}", step.replace("KEY", key))).join("; ");
        let found = Note::Found { database: 0, key: key.into(), ttl_ms: 5 };
        let logs = [log(&format!("{HEALTHY}; {steps}")) + &note(found, 1_700_000_001_000_000)];
        let text = redact(&logs, 1, false, false).concat();
        assert!(!text.contains("secret") && text.contains("\"SET\" \"k\""), "{text}");
        let name = String::from_utf8(HiddenKeys::new(1, &[]).saved_name(key.as_bytes())).unwrap();
        assert!(format!("\"{name}").starts_with(start), "{name}");
        assert_eq!(text.matches(&name).count(), logs[0].matches(key).count(), "{text}");
    }
}

#[test]
fn a_one_time_code_keeps_its_key_hidden_although_it_is_compared() {
    let steps = "30 c SET otp:secret 482913 NX EX 60; 40 c EVALSHA x 1 otp:secret 482913 | GET otp:secret | DEL otp:secret";
    let logs = redact(&[log(steps)], 1, false, true);
    assert!(!logs[0].contains("secret"), "{}", logs[0]);
    assert!(read(&logs, Options::default()).keys.is_empty(), "{}", logs[0]);
}

#[test]
fn a_key_like_a_lock_is_still_judged_as_one_without_its_numbers() {
    let steps = "0 a SET order:17 $ NX PX 1000; 10 a DELEX order:17 IFEQ $; 20 b SET order:4711 $ NX PX 1000";
    let logs = redact(&[log(steps)], 1, false, true);
    let keys = Vec::from_iter(read(&logs, Options::default()).keys.into_iter().map(|it| it.key));
    assert!(
        matches!(&keys[..], [lock, like] if lock == "order:17" && like.starts_with("order:hash")),
        "{keys:?}"
    );
}
