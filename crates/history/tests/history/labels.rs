//! Values of the `leasehold` library with a label behind the token.

use leasehold::Ticket;
use leasehold_history::{Options, Report, Token};

use crate::redacted::redact;
use crate::{HEALTHY, found, log, read};

const TOKEN: &str = "c2VjcmV0/HRva2Vu";
const MARKER: &str = ":leasehold-label-1:";

fn label(value: &[u8]) -> Option<String> {
    Token::from(value).label().map(str::to_owned)
}

#[test]
fn exactly_the_labels_that_the_library_accepts_are_read() {
    let characters = ('\0'..='\u{ffff}').map(|character| format!("a{character}"));
    for text in characters.chain((0..70).map(|length| "x".repeat(length))) {
        let ticket = format!("leasehold-ticket-2:{TOKEN}:{}:{text}:1:1:k", text.len());
        let expected = ticket.parse::<Ticket>().is_ok().then(|| text.clone());
        assert_eq!(label(format!("{TOKEN}{MARKER}{text}").as_bytes()), expected, "{text:?}");
    }
    for token in ["", "short", "c2VjcmV0-HRva2Vu", "c2VjcmV0/HRva2Vu0"] {
        assert_eq!(label(format!("{token}{MARKER}web").as_bytes()), None, "{token}");
    }
}

#[test]
fn a_label_changes_no_finding_and_outlasts_the_hashing_of_tokens() {
    let cases = [
        "100 a lock; 110 a unlock; 120 a renew!",
        "100 a lock; 1200 b lock; 1300 a renew!; 1310 a unlock!; 1400 b unlock",
        // The clean-up after a denial presents a value that differs from the holder's only in its token.
        "100 a lock; 110 b lock; 111 b unlock!; 120 c unlock!; 130 a unlock",
        "100 a lock; 110 a SET k $ IFEQ $ PX 1000 GET; 120 b DELIFEQ k $; 130 a DELEX k IFEQ $",
        "100 a lock; 110 b DEL k; 120 b lock; 130 a renew!",
    ];
    let summary = |report: &Report| (found(report), report.unexplained.len(), report.keys.len());
    let options = || Options { leases: 100, ..Options::default() };
    for steps in cases {
        let logs = |suffix: &str| {
            let mut text = log(&format!("{HEALTHY}; {steps}"));
            for client in ["a", "b", "c", "h"] {
                let value = format!("secret7{}{suffix}", client.repeat(9));
                text = text.replace(&format!("token-of-{client}"), &value);
            }
            [text]
        };
        let expected = summary(&read(&logs(""), options()));
        for name in ["w", "web-3:4711", "a-host-name-that-is-longer-than-the-token pid 7"] {
            let plain = logs(&format!("{MARKER}{name}"));
            let hashed = redact(&plain, 1, false, true);
            assert!(!hashed[0].contains("secret"), "{}", hashed[0]);
            for logs in [&plain[..], &hashed] {
                let report = read(logs, options());
                assert_eq!(summary(&report), expected, "{}", logs[0]);
                assert_eq!(report.leases[0].token.label(), Some(name));
            }
        }
    }
}
