//! The secrets of the program that `test` or `fake` runs: in its variables, its output and its keys.
//!
//! Runs are judged by the lines as they were printed, so hiding changes no verdict. A line is masked
//! when it is quoted, and before it is shortened.

use std::collections::BTreeSet;
use std::ops::Range;

use leasehold_program_tester::{Results, hide_secrets_with};

use super::scan::{self, place};
use super::{HIDDEN, Secret, add, arguments, known, places, replaced};

/// A shorter value is hidden only beside its name.
const SHORTEST: usize = 6;
/// So are these, which are ordinary words of a log.
const PLACEHOLDERS: &str =
    "password secret postgres default example testing enabled disabled required";

/// From now on, hides the secrets of the variables that the program inherits, and those in its lines.
pub(crate) fn protect() {
    for (name, value) in std::env::vars_os() {
        add(arguments::in_variable(&name.to_string_lossy(), &value.to_string_lossy()));
    }
    hide_secrets_with(masked_line);
}

/// Hides the secrets in what was learned about the program.
pub(crate) fn hide_in(results: &mut Results) {
    let profile = &mut results.profile;
    // Any sentence may name a key, and a plan repeats `--work`.
    let locks = profile.locks.iter().flat_map(|lock| [lock.name(), &lock.pattern]);
    let others =
        profile.skipped_keys.iter().chain(&profile.minor_locks).chain(&profile.work.writes);
    for key in BTreeSet::from_iter(locks.chain(others.map(String::as_str))) {
        let found = [bare(key, &known()), scan::secrets(key)].concat();
        let found = found.into_iter().filter(|value| value.len() >= SHORTEST);
        add(found.map(|value| Secret::within(key, value)).collect());
    }
    if let Some(regex) = &profile.work.regex {
        let found = bare(regex, &known());
        add(found.into_iter().map(|value| Secret::within(regex, value)).collect());
    }
    profile.work.lines = profile.work.lines.iter().map(|line| masked_line(line)).collect();
    results.output.iter_mut().for_each(|line| *line = masked_line(line));
}

/// A regular expression without its secrets, which still matches the same lines.
pub(crate) fn masked_regex(regex: &str) -> String {
    replaced(regex, places(regex, &known()), ".*").into_owned()
}

/// A line of output without its secrets.
pub(crate) fn masked_line(line: &str) -> String {
    mask_line(line, &known())
}

fn mask_line(line: &str, secrets: &[Secret]) -> String {
    let logins = scan::words(line).flat_map(scan::logins).collect();
    let found = [scan::secrets(line), logins, bare(line, secrets), cut_off(line, secrets)].concat();
    let found = found.iter().filter(|value| !value.is_empty());
    let mut all: Vec<Range<usize>> = found.map(|value| place(line, value)).collect();
    all.extend(places(line, secrets));
    replaced(line, all, HIDDEN).into_owned()
}

fn values(secrets: &[Secret]) -> impl Iterator<Item = &str> {
    let values = secrets.iter().map(|secret| secret.value.as_str());
    values.filter(|value| value.len() >= SHORTEST && !scan::is_among(PLACEHOLDERS, value))
}

/// The known values, also without their names. In finished JSON or XML, they could be part of the syntax.
fn bare<'a>(text: &'a str, secrets: &[Secret]) -> Vec<&'a str> {
    values(secrets).flat_map(|value| text.matches(value)).collect()
}

/// The start of a secret at the end of a line, of which a run keeps only so much.
fn cut_off<'a>(line: &'a str, secrets: &[Secret]) -> Vec<&'a str> {
    let starts = values(secrets).filter_map(|value| {
        let mut starts = (SHORTEST..value.len()).rev().filter_map(|length| value.get(..length));
        starts.find_map(|start| line.strip_suffix(start)).map(|before| &line[before.len()..])
    });
    let password = line.rsplit_once("://").and_then(|(_, login)| {
        let (_, password) = login.split_once(':')?;
        let port = password
            .trim_end_matches(|letter: char| letter.is_ascii_punctuation() && letter != '#');
        (!login.contains([' ', '"', '/', '@', '[']) && !scan::is_port(port)).then_some(password)
    });
    starts.chain(password).collect()
}

#[cfg(test)]
mod tests {
    use leasehold_program_tester::template;
    use proptest::prelude::*;

    use super::super::{mask, spelled};
    use super::*;

    fn variable(name: &str, value: &str) -> Vec<Secret> {
        spelled(&arguments::in_variable(name, value))
    }

    #[test]
    fn secrets_that_only_the_output_has_are_hidden_also_in_patterns() {
        for expected in [
            "see postgres://app:***@db/app or https://***@sentry.invalid/1",
            "dial app:***@tcp(db:3306)/app and app:***@db:5432",
            "GET /pay?access_token=***&page=2",
            r#"{"apiKey":"***","auth":{"password":"***"},"token":7,"msg":"paid"}"#,
            r#"{"msg":"sent {\"client_secret\": \"***\"}"}"#,
            "{'Authorization': 'Bearer ***', 'db_pass': b'***'}",
            "Authorization: Basic *** X-Api-Key: ***",
            "Command '['pay', '--token', '***']' failed",
            "{User:app Password:***} API_KEY_PROD = ***",
            "{'auth': {'password': '***'}} auth={password: ***} credentials=Login(pwd='***')",
            "API key: *** for /file?X-Amz-Signature=***",
            "cut off at postgres://app:***",
        ] {
            let line = expected.replace("***", "Horse-7-Battery");
            assert_eq!(mask_line(&line, &[]), expected);
            assert!(!mask_line(&template(&line), &[]).contains("Battery"), "{line}");
        }
    }

    #[test]
    fn keys_counts_and_the_tokens_of_locks_stay() {
        for line in [
            "--key orders:42 LOCK_KEY=nightly-billing-run-2026 MAX_TOKENS=5 lock:token:abc",
            "QUEUE_KEY=nightly-billing BILLING_KEY=billing:nightly order_key=order-1234",
            "token=42 fencing_token=a7 lockToken: 3f2504e0 token=#",
            "wrong token: lock is not held at redis://127.0.0.1:6379.",
            "--- PASS: TestJob pass=3 auth=false TOKEN= PWD=/srv --password-file a.txt",
        ] {
            assert_eq!(mask_line(line, &[]), line);
        }
    }

    #[test]
    fn the_value_of_a_variable_is_hidden_without_its_name() {
        for (name, value, printed) in [
            ("CI_JOB_TOKEN", "swordfish", "swordfish"),
            ("STRIPE_KEY", "sk_live_4eC39HqLyjWDarjt", "sk_live_4eC3"),
            ("STRIPE_KEY", "sk_test_abcdef", "sk_test_abcdef"),
            ("APP_KEY", "base64:c2VjcmV0", "base64:c2VjcmV0"),
            ("DB_PASSWORD", "Horse 7 Battery", "Horse_#_Battery"),
            ("DATABASE_URL", "postgres://app:sword%40fish@db", "sword@fish"),
            ("PRIVATE_KEY", "-----BEGIN-----\nMIIEvQIBADAN\n-----END-----", "MIIEvQIBADAN"),
        ] {
            assert_eq!(mask_line(&format!("got {printed}"), &variable(name, value)), "got ***");
        }
    }

    #[test]
    fn a_secret_with_an_ordinary_value_leaves_other_text_alone() {
        let line = "test 1 is true for postgres at #-#-#-#-#";
        let document = r#"<testsuite tests="1"/> {"passed": true, "at_ms": 123456}"#;
        for value in ["", "1", "true", "test", "postgres", "passed", "123456", "\"", "a1-b2-c3-d4"]
        {
            let secrets = variable("APP_SECRET", value);
            assert_eq!(mask_line(line, &secrets), line);
            assert_eq!(mask(document, &secrets), document);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn a_secret_at_the_end_of_a_long_line_is_hidden() {
        for part in ["token=", "?token=1&", "a://b:c@", "token='", "a_key=", "auth={", " "] {
            let line = part.repeat(150_000 / part.len()) + " and password=Horse-7-Battery";
            assert!(mask_line(&line, &[]).ends_with(HIDDEN), "{part}");
        }
    }

    proptest! {
        #[test]
        fn a_known_secret_is_hidden_beside_any_text(line in r#"(token|-u|Bearer|://|[ä=:@ "'\\\[{?&a1]){0,20}"#) {
            let mut secrets = variable("TOKEN", &line);
            secrets.extend(variable("APP_SECRET", "swordfish"));
            for line in [format!("{line}swordfish"), format!("swordfish{line}")] {
                prop_assert!(!mask_line(&line, &secrets).contains("swordfish"));
            }
        }
    }
}
