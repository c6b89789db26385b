//! Finds the secrets in arguments and variables.
//!
//! Leasehold's own arguments have only passwords: their keys and tokens are those of locks. The user's
//! command, after `--`, may have any kind.

use std::borrow::Cow;

use super::scan::{self, is_in_name, is_secret, place, scheme};
use super::{Secret, clients, spelled};

pub(super) fn in_arguments(arguments: &[Cow<'_, str>]) -> Vec<Secret> {
    let mut secrets = Vec::new();
    for (index, argument) in arguments.iter().enumerate() {
        let known = secrets.len();
        let is_in_command = arguments[..index].iter().any(|earlier| earlier == "--");
        let previous = arguments[..index].last().map_or("", |previous| previous);
        let is_key = argument.starts_with("--key=") || previous == "--key";
        let value_of = |options: &[&str]| {
            let joined = argument
                .split_once('=')
                .filter(|(name, _)| options.contains(name))
                .map(|(_, value)| value);
            joined.or(options.contains(&previous).then_some(argument)).filter(|_| !is_in_command)
        };
        if let Some(script) = value_of(&["--setup", "--verify", "--other", "--serve", "--worker"]) {
            secrets.extend(in_arguments(&["--", "sh", "-c", script].map(Cow::from)));
            continue;
        }
        if value_of(&["--work", "--once"]).is_some() {
            secrets.extend(in_regex(argument));
            continue;
        }
        // A URL by itself may have spaces in its password. In a script, a space ends it.
        let value = argument.strip_prefix("--").and_then(|option| option.split_once('='));
        let value = value.map_or(&**argument, |(_, value)| value);
        let is_url = value.split_once("://").is_some_and(|(start, _)| scheme(start) == start);
        let words = if is_url { vec![value] } else { argument.split_whitespace().collect() };
        let found = words.into_iter().flat_map(|word| logins(word).chain(named(word)));
        // In a script, `$PASSWORD` only says where the password is.
        secrets.extend(
            found.filter(|secret| is_url || !secret.value.trim_start_matches('"').starts_with('$')),
        );
        // Without a scheme, `sync:acme@db:5432` may as well be a key, which must stay as it is. A printed
        // command still hides it: see `masked_argument`.
        if is_key || is_in_command {
            let is_certain = |secret: &Secret| {
                argument.contains("://") || is_in_command && secret.after.is_empty()
            };
            let found = secrets.split_off(known);
            secrets.extend(found.into_iter().filter(is_certain));
        }
        if is_in_command {
            secrets.extend(in_command(previous, argument));
        }

        let Some((flag, earlier)) = arguments[..index].split_last() else { continue };
        let is_redis_cli = || earlier.iter().any(|program| program.ends_with("-cli"));
        let takes_password =
            flag.starts_with("--") && !flag.starts_with("--no-") && is_name_of_password(flag)
                || matches!(&**flag, "-a" | "--pass") && is_redis_cli();
        if takes_password && !argument.starts_with("--") {
            secrets.push(Secret::new(&format!("{flag} "), argument, ""));
        }
    }
    let command = arguments.iter().skip_while(|argument| *argument != "--");
    for password in clients::passwords(command.map(|argument| &**argument)) {
        let gap = if password.is_next_word { " " } else { "" };
        secrets.push(Secret::new(&format!("{}{gap}", password.before), password.value, ""));
    }
    spelled(&secrets)
}

/// The secrets in one argument of the user's command, which follows `previous`.
fn in_command(previous: &str, argument: &str) -> Vec<Secret> {
    let is_option = previous.starts_with('-') && previous.chars().all(is_in_name);
    let is_script = is_option && !previous.starts_with("--") && previous.ends_with('c');
    let mut secrets = match argument.split_once('=') {
        Some((name, value)) if !is_script && name.chars().all(is_in_name) => {
            in_variable(name, value)
        }
        Some(_) | None => in_text(argument),
    };
    if is_script {
        secrets.retain(|secret| !secret.value.starts_with('$'));
        // In `TOKEN=abc;./job`, the program gets only the first part.
        let parts = secrets.iter().filter_map(|Secret { before, value, .. }| {
            value.split_once([';', '&', '|']).map(|(part, _)| Secret::new(before, part, ""))
        });
        secrets.extend(parts.collect::<Vec<_>>());
    }
    if is_option && !argument.starts_with("--") && is_secret(previous, argument) {
        secrets.push(Secret::new(&format!("{previous} "), argument, ""));
    } else if matches!(previous, "-u" | "--user") {
        secrets
            .extend(scan::password_of_user(argument).map(|value| Secret::within(argument, value)));
    }
    secrets
}

/// The whole value if the name is secret, and the secrets within it.
pub(super) fn in_variable(name: &str, value: &str) -> Vec<Secret> {
    let mut secrets = in_text(value);
    if is_secret(name, value) {
        // A private key is printed line by line.
        let parts = value.lines().map(str::trim).chain([value]);
        secrets.extend(parts.map(|part| Secret::new(&format!("{name}="), part, "")));
    }
    secrets
}

fn in_text(text: &str) -> Vec<Secret> {
    scan::secrets(text).into_iter().map(|value| Secret::within(text, value)).collect()
}

/// The secrets that `--work` spells out. `token=\w+` has none.
fn in_regex(regex: &str) -> impl Iterator<Item = Secret> {
    let values = scan::secrets(regex).into_iter().map(|value| value.trim_end_matches('$'));
    let is_literal = |value: &&str| {
        !value
            .replace("\\.", "")
            .replace("\\-", "")
            .contains(|letter| "\\[](){}*+?|".contains(letter))
    };
    values.filter(is_literal).map(|value| Secret::within(regex, value))
}

fn logins(word: &str) -> impl Iterator<Item = Secret> {
    scan::logins(word).into_iter().map(|password| {
        let has_user = word[..place(word, password).start].ends_with(':');
        Secret::new(if has_user { ":" } else { "//" }, password, "@")
    })
}

/// The passwords of `?pass=…`, `--password=…`, `REDIS_PASSWORD=…` and the like.
fn named(word: &str) -> impl Iterator<Item = Secret> {
    word.match_indices('=').filter_map(|(at, _)| {
        let name = word[..at].rsplit(|letter| !is_in_name(letter)).next()?;
        let is_in_query = word[..at - name.len()].ends_with(['?', '&', ',', ';', '#']);
        let value = &word[at + 1..];
        let password = if is_in_query { value.split('&').next()? } else { value };
        (is_name_of_password(name) || is_in_query && name.eq_ignore_ascii_case("pass"))
            .then(|| Secret::new(&word[at - name.len()..=at], password, ""))
    })
}

fn is_name_of_password(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["password", "passwd", "_pass", "secret", "rediscli_auth"].iter().any(|end| name.ends_with(end))
}
