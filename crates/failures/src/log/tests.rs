use strum::VariantArray;

use super::symptoms::{DENIED, LOST, NO_ANSWER, NOT_RELEASED, NOT_RENEWED, REFUSED};
use super::*;

#[test]
fn no_message_is_hidden_by_an_earlier_one() {
    for message in Message::all() {
        let found = Message::find(&message.text.replace('…', " orders:42 ")).unwrap();
        assert_eq!(
            (found.libraries, found.symptom),
            (message.libraries, message.symptom),
            "{message:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn every_message_is_found_in_every_form_of_log() {
    let forms = [
        "2026-03-01T10:00:00Z ERROR 1 --- [main] job: @\r\n",
        r#"{"level":"error","stack":"Traceback\n@\n\tat job"}"#,
        r#"{"log":"{\"msg\":\"job\\n\\u001b[31m@\\u001b[0m\"}"}"#,
        "level=warn msg=\"@\" größe=3",
        "\x1b[1;31m\x1b[K@\x1b[m",
        "job#012#033[31m@#033[0m",
        "[31m@[0m",
    ];
    for row in MESSAGES {
        for text in row.texts.iter().map(|text| text.replace('…', " orders:42 ")) {
            let quoted = ["\\u0027", "\\'", "’", ""].map(|quote| text.replace('\'', quote));
            for text in quoted.into_iter().chain([text.to_uppercase(), text.replace(' ', "\n  ")]) {
                for line in forms.map(|form| form.replace('@', &text)) {
                    assert_eq!(
                        Message::find(&line).map(|it| it.symptom),
                        Some(row.symptom),
                        "{line}"
                    );
                }
            }
        }
    }
}

#[test]
fn the_words_around_a_message_narrow_it_down() {
    let quorum =
        "ExecutionError: The operation was unable to achieve a quorum during its retry window.";
    for (line, symptom) in [
        ("Failed to extend lock: lock already taken, locked nodes: [0]", &NOT_RENEWED),
        ("could not acquire the lock: lock already taken", &DENIED),
        ("job cache-refresh: lock already taken", &REFUSED),
        ("acquire lock: ok; extend lock: redislock: not obtained", &REFUSED),
        (&format!("{quorum}\n  at async Redlock.acquire (index.js:207:34)"), &DENIED),
        ("redis.exceptions.LockNotOwnedError", &LOST),
        ("LockNotOwnedError: Cannot release a lock that's no longer owned", &NOT_RELEASED),
        ("aioredlock.errors.LockRuntimeError: Can not set lock", &NO_ANSWER),
    ] {
        assert_eq!(Message::find(line).unwrap().symptom, symptom, "{line}");
    }
}

#[test]
fn a_line_of_other_software_is_not_explained() {
    for line in [
        "",
        "\\u00é \\u [3 \\",
        "the account is not locked",
        "block already taken",
        "503: resource is unavailable",
        "icmp_seq=1 TTL exceeded",
        "E: Could not get lock /var/lib/dpkg/lock (11: Resource temporarily unavailable)",
        "CannotAcquireLockException: Lock wait timeout exceeded; try restarting transaction",
        "IllegalMonitorStateException at java.util.concurrent.locks.ReentrantLock.unlock",
        "graphql.ExecutionError: no such field",
        "terraform: failed to acquire lock",
        "pod web-1 [evicted], contention is high",
        "login failed: too_many_attempts",
        "kubelet: node web-1: dial tcp 10.0.0.1:443: i/o timeout",
        "pressed KEY_LEFT",
    ] {
        assert_eq!((Message::find(line), failures_in(line)), (None, vec![]), "{line}");
    }
}

#[test]
#[ignore = "slow"]
fn our_own_lines_name_their_failure() {
    for &failure in LockFailure::VARIANTS {
        let json = format!(r#"{{"failure": "{}"}}"#, failure.id());
        for line in [failure.labelled(), failure.hint(), failure.sentence().to_owned(), json] {
            assert_eq!(failures_in(&format!("10:00 \x1b[31merror\x1b[0m: {line}")), [failure]);
        }
    }
}
