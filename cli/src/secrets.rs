//! Keeps passwords and other secrets out of everything that the program prints and writes.
//!
//! [`remember`] finds those of arguments, and [`masked`] hides them wherever text leaves. Text
//! must be masked before it is wrapped or quoted, so `layout::printable` does that, too. A password
//! is recognised by what stands around it, as in `:lock@`, so the word "lock" stays elsewhere.
//!
//! A URL with a password in place of a file is refused: it would become the name of a file.

mod arguments;
mod clients;
#[cfg(test)]
#[cfg(servers)]
mod every_argument;
#[cfg(servers)]
pub(crate) mod program;
mod scan;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::ops::Range;
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use percent_encoding::percent_decode_str;

use arguments::in_arguments;

const HIDDEN: &str = "***";
/// So many characters beside a secret tell it from the same word elsewhere.
const CONTEXT: usize = 12;

/// The names of the values that may have a password: URLs, commands, and free text such as keys.
/// `validate` takes the further URLs of `--node A B` from among its traces.
const MAY_HAVE_PASSWORD: [&str; 9] =
    ["URL", "TRACE", "COMMAND", "ARGUMENTS", "KEY", "PATTERN", "PREFIX", "TEXT", "REGEX"];

static KNOWN: RwLock<Vec<Secret>> = RwLock::new(Vec::new());

/// A secret value, with the text around it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Secret {
    before: String,
    value: String,
    after: String,
}

impl Secret {
    fn new(before: &str, value: &str, after: &str) -> Secret {
        Secret { before: before.to_owned(), value: value.to_owned(), after: after.to_owned() }
    }

    /// `value` is a slice of `text`.
    fn within(text: &str, value: &str) -> Secret {
        let Range { start, end } = scan::place(text, value);
        match text[..start].char_indices().rev().take(CONTEXT).last() {
            Some((from, _)) => Secret::new(&text[from..start], value, ""),
            None => Secret::new("", value, &format!("{:.CONTEXT$}", &text[end..])),
        }
    }

    /// Its spellings in text, outside of a URL, in a shell and in a regular expression, each also in JSON and XML.
    fn spellings(&self) -> Vec<Secret> {
        let value = self.value.as_str();
        let mut values = vec![
            value.to_owned(),
            percent_decode_str(value).decode_utf8_lossy().into_owned(),
            value.replace('.', "\\.").replace('+', "\\+"),
            value.replace('.', "\\.").replace('+', "\\+").replace('-', "\\-"),
        ];
        values.extend(shlex::try_quote(value).map(Cow::into_owned));
        // `test` shows lines with `#` for their numbers, keys with `*`, and fields with `_` for spaces.
        #[cfg(servers)]
        {
            let pattern = leasehold_program_tester::template(value);
            if pattern.matches(char::is_alphabetic).count() > 3 {
                values.extend([pattern.replace('#', "*"), pattern.replace(' ', "_"), pattern]);
            }
            values.push(value.replace(' ', "_"));
        }
        let (before, after) =
            if scan::is_unusual(value) { ("", "") } else { (&*self.before, &*self.after) };
        let json = |text: &str| {
            let quoted = serde_json::Value::from(text).to_string();
            quoted[1..quoted.len() - 1].to_owned()
        };
        let escapes: [fn(&str) -> String; 3] =
            [str::to_owned, json, |text| quick_xml::escape::escape(text).into_owned()];
        let escaped = |value: &String| {
            escapes.map(|escape| Secret {
                before: escape(before),
                value: escape(value),
                after: escape(after),
            })
        };
        values.iter().flat_map(escaped).collect()
    }
}

/// All their spellings, each once.
fn spelled(secrets: &[Secret]) -> Vec<Secret> {
    let secrets = secrets.iter().filter(|secret| !secret.value.is_empty());
    Vec::from_iter(secrets.flat_map(Secret::spellings).collect::<BTreeSet<_>>())
}

fn known() -> RwLockReadGuard<'static, Vec<Secret>> {
    KNOWN.read().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(servers)]
fn add(secrets: Vec<Secret>) {
    KNOWN.write().unwrap_or_else(PoisonError::into_inner).extend(spelled(&secrets));
}

/// Adds the secrets in `arguments` to those that are hidden. Call it before they can be printed.
pub(crate) fn remember(arguments: &[OsString]) {
    let arguments: Vec<_> = arguments.iter().map(|argument| argument.to_string_lossy()).collect();
    KNOWN.write().unwrap_or_else(PoisonError::into_inner).extend(in_arguments(&arguments));
}

/// `text` with `***` for each secret that is known.
pub(crate) fn masked(text: &str) -> Cow<'_, str> {
    mask(text, &known())
}

/// Like [`masked`], for one argument of a command that is printed. It is hidden before it is quoted, or the
/// shell would expand the stars.
pub(crate) fn masked_argument(argument: &str) -> String {
    mask_argument(argument, &known())
}

fn mask_argument(argument: &str, secrets: &[Secret]) -> String {
    if secrets.iter().any(|secret| secret.before.ends_with(' ') && secret.value == argument) {
        return HIDDEN.to_owned();
    }
    mask(&mask(argument, secrets), &in_arguments(&[argument.into()])).into_owned()
}

/// Fails if a URL with a password stands where a file, a name or a number belongs.
pub(crate) fn refuse_misplaced(
    command: &clap::Command,
    matches: &clap::ArgMatches,
) -> Result<(), String> {
    if let Some((name, matches)) = matches.subcommand() {
        let command = command.find_subcommand(name);
        return command.map_or(Ok(()), |command| refuse_misplaced(command, matches));
    }
    for option in command.get_arguments() {
        let Some([value_name, ..]) = option.get_value_names() else { continue };
        let values = matches.try_get_raw(option.get_id().as_str()).ok().flatten();
        let mut values = values.into_iter().flatten().map(|value| value.to_string_lossy());
        if !MAY_HAVE_PASSWORD.contains(&value_name.as_str())
            && let Some(url) = values.find(|value| value.contains("://") && masked(value) != *value)
        {
            let flag = option.get_long().map(|long| format!("--{long} ")).unwrap_or_default();
            let mut flags = command.get_arguments().filter_map(clap::Arg::get_long);
            let remedy = match flags.find(|long| matches!(*long, "node" | "to")) {
                Some(long) => format!("name a server with --{long} URL"),
                None => format!("see `leasehold {} --help`", command.get_name()),
            };
            return Err(format!(
                "{url} is a URL with a password, but {flag}<{value_name}> takes no URL; {remedy}"
            ));
        }
    }
    Ok(())
}

fn mask<'a>(text: &'a str, secrets: &[Secret]) -> Cow<'a, str> {
    replaced(text, places(text, secrets), HIDDEN)
}

fn places(text: &str, secrets: &[Secret]) -> Vec<Range<usize>> {
    let mut places = Vec::new();
    for Secret { before, value, after } in secrets {
        let whole = format!("{before}{value}{after}");
        let starts = text.match_indices(&whole).map(|(at, _)| at + before.len());
        places.extend(starts.map(|start| start..start + value.len()));
    }
    places
}

fn replaced<'a>(text: &'a str, mut places: Vec<Range<usize>>, substitute: &str) -> Cow<'a, str> {
    if places.is_empty() {
        return text.into();
    }
    places.sort_by_key(|place| place.start);
    let mut shown = String::new();
    let mut end = 0;
    for place in places {
        // Places may overlap.
        if place.start >= end {
            shown += &text[end..place.start];
            shown += substitute;
        }
        end = end.max(place.end);
    }
    (shown + &text[end..]).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(arguments: &[&str], text: &str) -> String {
        let arguments: Vec<_> = arguments.iter().copied().map(Cow::from).collect();
        mask(text, &in_arguments(&arguments)).into_owned()
    }

    #[test]
    fn passwords_are_hidden_in_every_form() {
        for (argument, expected) in [
            ("redis://ann:a@b/c d:e@host:1/2", "redis://ann:***@host:1/2"),
            ("redis://lock@host", "redis://***@host"),
            ("--node=REDISS://:$ä@host", "--node=REDISS://:***@host"),
            ("redis://:a@one,redis://:b@two", "redis://:***@one,redis://:***@two"),
            ("unix:///s?pass=a b&db=1", "unix:///s?pass=***&db=1"),
            ("redis://host?sentinel_password=a@b", "redis://***"),
            ("ann:lock@host:6379", "ann:***@host:6379"),
            ("host:6379,password=lock", "host:6379,password=***"),
            ("URL=postgres://ann:a/b@db ./job a@b", "URL=postgres://ann:***@db ./job a@b"),
            ("REDISCLI_AUTH=lock ./job", "REDISCLI_AUTH=*** ./job"),
        ] {
            assert_eq!(shown(&[argument], argument), expected);
        }
        assert_eq!(shown(&["job", "--password", "a b"], "--password 'a b'"), "--password ***");
        assert_eq!(shown(&["redis-cli", "-a", "lock"], "-a lock"), "-a ***");
        assert_eq!(shown(&["redis://:<\"@h"], r#":<\"@ :&lt;&quot;@"#), ":***@ :***@");
        assert_eq!(shown(&["redis://:hunter22@h"], "AUTH hunter22"), "AUTH ***");
    }

    #[test]
    fn a_key_that_looks_like_a_login_is_hidden_only_in_a_printed_command() {
        for key in ["sync:acme@db:5432", "reset:password=1"] {
            assert_eq!(shown(&["status", "--key", key], key), key);
        }
        let key = "sync:acme@db:5432";
        assert_eq!(shown(&["test", "--", "./job", key], key), key);
        assert_eq!(mask_argument(key, &[]), "sync:***@db:5432");
        assert_eq!(shown(&["run", "--key", "redis://:a@h"], "redis://:a@h"), "redis://:***@h");
    }

    #[test]
    fn the_value_of_an_option_is_hidden_before_it_is_quoted() {
        let secrets =
            in_arguments(&["--password", "lock", "--no-password", "a.csv"].map(Cow::from));
        assert_eq!(["lock", "a.csv"].map(|word| mask_argument(word, &secrets)), ["***", "a.csv"]);
    }

    #[cfg(servers)]
    #[test]
    fn a_password_is_hidden_in_the_pattern_of_a_line() {
        let url = "redis://:Horse-7-Battery@host";
        assert_eq!(shown(&[url], &leasehold_program_tester::template(url)), "redis://:***@host");
    }

    #[test]
    fn a_command_hides_every_kind_of_secret() {
        for expected in [
            &["env", "API_KEY=***", "job", "--token", "***", "-access-key=***"][..],
            &["job", "--db", "app:***@tcp(db:3306)/app", "--dsn", "***"],
            &["curl", "-H", "Authorization: Bearer ***", "-u", "ann:***"],
            &["sh", "-ec", "TOKEN=*** job --credentials '***'; redis-cli -a *** --token $TOKEN"],
            &[
                "env",
                "LOCK_KEY=orders",
                "MAX_TOKENS=5",
                "job",
                "--key",
                "orders:42",
                "--token",
                "7",
            ],
        ] {
            let words = ["--"].iter().chain(expected);
            let command: Vec<Cow<'_, str>> =
                words.map(|word| word.replace("***", "fish").into()).collect();
            let secrets = in_arguments(&command);
            let shown = command[1..].iter().map(|word| mask_argument(word, &secrets));
            assert_eq!(shown.collect::<Vec<_>>(), expected);
        }
        assert_eq!(shown(&["--", "API_KEY=a b"], "API_KEY=a b"), "API_KEY=***");
        assert_eq!(shown(&["--", "sh", "-c", "TOKEN=hunter22;job"], "hunter22"), "***");
        let work = r"password=(\w+) token=fish$";
        assert_eq!(shown(&["--work", work], work), r"password=(\w+) token=***$");
    }

    #[test]
    fn the_passwords_of_database_clients_are_hidden() {
        for expected in [
            "mysql -uroot -p*** shop",
            "/usr/bin/mariadb-dump -h db -P 3306 -p*** shop",
            "docker exec db mysqladmin -p*** ping",
            "mongosh --host mysql -u app -p *** shop",
            "mongoimport -p*** shop",
            "cqlsh -u app -p ***",
            "sqlcmd -U sa -P *** -p",
            "valkey-benchmark -a ***",
            "sqlplus -S app/***@db @reset.sql",
        ] {
            let line = expected.replace("***", "fish");
            let words = Vec::from_iter(["--"].into_iter().chain(line.split(' ')).map(Cow::from));
            let secrets = in_arguments(&words);
            let printed = words[1..].iter().map(|word| mask_argument(word, &secrets));
            assert_eq!(Vec::from_iter(printed).join(" "), expected);
            for script in [line.clone(), format!("cd db && sh -c '{line}'")] {
                let expected = script.replace("fish", "***");
                assert_eq!(shown(&["--setup", &script], &script), expected);
                assert_eq!(shown(&["--", "bash", "-lc", &script], &script), expected);
            }
        }
        let quoted = "mysql -p'a b' shop";
        assert_eq!(shown(&["--setup", quoted], quoted), "mysql -p'***' shop");
        for script in
            ["psql -p 5432", "mysql -p shop", "mysql -p$PASS; mkdir -pv a", "mongosh -p -q"]
        {
            assert_eq!(shown(&["--setup", script], script), script);
        }
    }

    #[test]
    fn what_is_remembered_adds_up() {
        remember(&["redis://:first-4711@host".into()]);
        remember(&["--", "DB_PASSWORD=second-4711", "./job"].map(OsString::from));
        assert_eq!(masked("first-4711 second-4711"), "*** ***");
    }

    #[test]
    fn other_text_stays_as_it_is() {
        let text = "the lock is locked: lock:1, password, redis://host";
        assert_eq!(shown(&["redis://:lock@host", "unix:///s?pass=password"], text), text);
        for argument in [
            "lock:ann@example.org",
            "image:tag@sha256:12ab",
            "ssh://git@host/repository",
            "https://host:443/@name",
            "unix:///run/redis@1.sock",
            "./job redis://:$PASSWORD@$REDIS_HOST:$REDIS_PORT",
            "--bypass=true",
        ] {
            assert_eq!(shown(&[argument], argument), argument);
        }
        assert_eq!(shown(&["ls", "-a", "folder"], "ls -a folder"), "ls -a folder");
    }
}
