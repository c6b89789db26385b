//! Finds the secrets in a script or a line of output by what stands around them, in linear time.

use std::ops::Range;

use super::clients::passwords_in_text;

/// The ends of secret names, without their separators.
const NAMES: &str = "password passwd passphrase secret token credential credentials dsn authorization \
    cookie connectionstring apikey accesskey accesskeyid privatekey secretkey secretkeybase signingkey \
    encryptionkey masterkey licensekey accountkey authkey sshkey amzsignature";
/// These count only as a whole word: `DB_PASS`, but not `bypass`.
const LAST_WORDS: &str = "pass pwd pw auth jwt";
/// These may follow a secret name, as in `API_KEY_PROD`.
const VARIANTS: &str = "prod production live staging dev test ci old new base64 b64";
/// Their tokens and keys are what the user wants to read about.
const LOCKS: &str = "lock lease fence fencing owner mutex leader idempotency";
/// A variable with such a word, like `QUEUE_KEY`, names data.
const DATA: &str = "redis cache queue stream job task routing partition sort";
const SWITCHES: &str = "true false yes no on off none null nil undefined";
const AUTH_SCHEMES: &str = "bearer basic token";

pub(super) fn is_among(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known.eq_ignore_ascii_case(word))
}

pub(super) fn is_in_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "_-".contains(letter)
}

/// No ordinary output has such a word.
pub(super) fn is_unusual(value: &str) -> bool {
    value.len() >= 8 && value.contains(char::is_alphabetic) && value.contains(char::is_numeric)
}

/// What a name says about its value.
#[derive(Clone, Copy, PartialEq)]
enum Name {
    Secret,
    /// A number is rather a fencing token or a count.
    SecretUnlessNumber,
    /// A variable such as `STRIPE_KEY`. A value such as `orders:42` is a key in Redis.
    SecretUnlessRedisKey,
    /// Other keys, such as `QUEUE_KEY` or the field `order_key` of a log, are mostly data.
    SecretIfRandom,
}

impl Name {
    fn of(name: &str) -> Option<Name> {
        if name.starts_with("--no-") || name == "PWD" {
            return None;
        }
        let is_variable = !name.contains(char::is_lowercase);
        let name = name.to_ascii_lowercase();
        let mut words: Vec<&str> = name.split(['_', '-']).filter(|word| !word.is_empty()).collect();
        words.pop_if(|last| is_among(VARIANTS, last) || last.parse::<u8>().is_ok());
        let (last, joined) = (*words.last()?, words.concat());
        let is_of_lock = words.iter().any(|word| is_among(LOCKS, word.trim_end_matches("token")));
        if joined.ends_with("token") {
            (!is_of_lock).then_some(Name::SecretUnlessNumber)
        } else if name == "pass" || name == "auth" {
            Some(Name::SecretUnlessNumber)
        } else if NAMES.split(' ').any(|end| joined.ends_with(end)) || is_among(LAST_WORDS, last) {
            Some(Name::Secret)
        } else if last != "key" || words.len() == 1 || is_of_lock {
            None
        } else if is_variable && !words.iter().any(|word| is_among(DATA, word)) {
            Some(Name::SecretUnlessRedisKey)
        } else {
            Some(Name::SecretIfRandom)
        }
    }

    fn hides(self, value: &str) -> bool {
        // Patterns have `#` or `*` in place of a value.
        let is_empty = value.trim_matches(['#', '*']).is_empty() || is_among(SWITCHES, value);
        !is_empty
            && match self {
                Name::Secret => true,
                Name::SecretUnlessNumber => value.parse::<u64>().is_err(),
                Name::SecretUnlessRedisKey => {
                    value.len() >= 8 && !value.trim_start_matches("base64:").contains(':')
                }
                Name::SecretIfRandom => {
                    value.len() >= 20 && is_unusual(value) && !value.contains(':')
                }
            }
    }
}

/// Whether an option or a variable with this name and value is a secret.
pub(super) fn is_secret(name: &str, value: &str) -> bool {
    // A fencing token is not known before the program starts.
    let is_long = |name| name == Name::SecretUnlessNumber && value.len() >= 6;
    Name::of(name).is_some_and(|name| name.hides(value) || is_long(name))
}

/// Where `part`, which is a slice of `text`, is in it.
pub(super) fn place(text: &str, part: &str) -> Range<usize> {
    let start = part.as_ptr().addr() - text.as_ptr().addr();
    start..start + part.len()
}

pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| letter.is_whitespace() || letter == '"')
}

/// The secrets in `text`, as slices of it. `sync:acme@db:5432` is none, because it may be a key.
pub(super) fn secrets(text: &str) -> Vec<&str> {
    let addresses = words(text).filter(|word| word.contains("://") || is_go_dsn(word));
    addresses.flat_map(logins).chain(named(text)).chain(passwords_in_text(text)).collect()
}

fn is_go_dsn(word: &str) -> bool {
    ["@tcp(", "@unix(", "@(", "@/"].iter().any(|host| word.contains(host))
}

/// The scheme at the end of the text before `://`.
pub(super) fn scheme(start: &str) -> &str {
    let is_other = |letter: char| !letter.is_ascii_alphanumeric() && !"+-.".contains(letter);
    start.rsplit(is_other).next().unwrap_or_default()
}

/// The pattern of a line has `#` for it.
pub(super) fn is_port(text: &str) -> bool {
    text.parse::<u16>().is_ok() || text == "#"
}

/// The passwords of `scheme://user:password@host`, `user:password@host:port` and `user:password@tcp(host)`.
pub(super) fn logins<'a>(word: &'a str) -> Vec<&'a str> {
    let parts: Vec<&str> = word.split("://").collect();
    if let [address] = parts[..] {
        // Without a port, it could as well be a key such as `lock:ann@example.org`.
        let password = address.rsplit_once('@').and_then(|(login, host)| {
            let (user, password) = login.split_once(':')?;
            let port = host.split(['/', '?']).next()?.rsplit_once(':');
            let has_port = port.is_some_and(|(_, port)| is_port(port));
            (user.is_empty() || has_port || is_go_dsn(address)).then_some(password)
        });
        return password.into_iter().collect();
    }
    let password = |pair: &[&'a str]| {
        let scheme = scheme(pair[0]).to_ascii_lowercase();
        let is_redis = ["redis", "valkey", "unix"].iter().any(|name| scheme.contains(name));
        let (login, _) = pair[1].rsplit_once('@').filter(|(login, _)| !login.starts_with('/'))?;
        match login.split_once(':') {
            // The `@` is in the path of `https://host:443/@name`.
            Some((_, rest))
                if !is_redis && rest.split_once('/').is_some_and(|(port, _)| is_port(port)) =>
            {
                None
            }
            Some((_, password)) => Some(password),
            // A login without a colon is a password for redis-cli, and a token on the web.
            None => (is_redis || scheme.starts_with("http") && !login.contains(['/', '?']))
                .then_some(login),
        }
    };
    parts.windows(2).filter_map(password).collect()
}

/// The values of `name=value`, `"name": "value"`, `--name value` and `Bearer value`.
fn named(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut end = 0;
    let mut is_redis_cli = false;
    let has_curl = text.contains("curl");
    for name in text.split(|letter| !is_in_name(letter)).filter(|name| !name.is_empty()) {
        let at = place(text, name);
        is_redis_cli |= name.ends_with("-cli");
        if at.start < end {
            continue;
        }
        let Some((separator, rest)) = after_separator(name, &text[at.end..]) else { continue };
        let is_login = matches!(name, "-u" | "--user") && has_curl;
        let before = text[..at.start].strip_suffix(' ').unwrap_or_default();
        let is_two_words = name.eq_ignore_ascii_case("key")
            && before
                .rsplit(' ')
                .next()
                .is_some_and(|word| is_among("api access secret private", word));
        let takes_secret =
            is_login || is_two_words || name == "Bearer" || name == "-a" && is_redis_cli;
        let Some(kind) = takes_secret.then_some(Name::Secret).or_else(|| Name::of(name)) else {
            continue;
        };
        let ends = match kind {
            // It must not take a secret with it, as in `sort_key=id,password=…`.
            Name::SecretUnlessRedisKey | Name::SecretIfRandom => "&,;",
            _ if text[..at.start].ends_with(['?', '&']) => "&",
            Name::Secret | Name::SecretUnlessNumber => "",
        };
        let value = value(rest, ends);
        // As in "wrong token: lock is not held", and Go's "PASS: TestJob".
        let is_prose = separator == ": "
            && kind == Name::SecretUnlessNumber
            && (name == "PASS" || value.len() <= 8 && value.chars().all(char::is_lowercase));
        // In `auth: password: …`, the value is the next name.
        end = place(
            text,
            value.strip_suffix(':').map_or(value, |name| name.trim_end_matches(is_in_name)),
        )
        .end;
        if is_login {
            found.extend(password_of_user(value));
        } else if kind.hides(value) && !is_prose {
            found.push(value);
        }
    }
    found
}

/// That of curl's `--user name:password`. Docker's `--user 1000:1000` has none.
pub(super) fn password_of_user(value: &str) -> Option<&str> {
    let (_, password) = value.split_once(':')?;
    (!password.starts_with("//") && !is_port(password)).then_some(password)
}

/// Splits what follows a name where its value begins, if it has one.
fn after_separator<'a>(name: &str, text: &'a str) -> Option<(&'a str, &'a str)> {
    let unquoted = text.trim_start_matches(['\\', '"', '\'', ']']);
    let next = unquoted.trim_start();
    let rest = if let Some(rest) = next.strip_prefix("=>").or(next.strip_prefix('=')) {
        // `TOKEN= ./job` has no value.
        if next.len() < text.len() { rest.trim_start() } else { rest }
    } else if let Some(rest) = next.strip_prefix(':') {
        // `lock:token:7` is a key, and `{Token:abc}` a struct of Go.
        let is_field = unquoted.len() < text.len()
            || rest.starts_with([' ', '"', '\''])
            || name.starts_with(char::is_uppercase);
        is_field.then(|| rest.trim_start())?
    } else if name.starts_with('-') || name == "Bearer" {
        // A list of arguments has commas.
        let rest = next.trim_start_matches([',', ' ']);
        (rest.len() < unquoted.len() && !rest.starts_with('-')).then_some(rest)?
    } else {
        return None;
    };
    Some(text.split_at(text.len() - rest.len()))
}

/// The value at the start of `text`, without its quotes. If it has none, a space or one of `ends` ends it.
fn value<'a>(text: &'a str, ends: &str) -> &'a str {
    let text = text.trim_start_matches('[');
    // Python prints bytes as b'…', and JSON within JSON has \"…\".
    for (open, close) in [("\"", "\""), ("'", "'"), ("b'", "'"), ("\\\"", "\\\"")] {
        if let Some(rest) = text.strip_prefix(open).map(without_auth_scheme) {
            let mut ends = rest.match_indices(close).map(|(end, _)| &rest[..end]);
            return ends.find(|value| !value.ends_with('\\')).unwrap_or(rest);
        }
    }
    if is_object(text) {
        return &text[..0];
    }
    let is_end = |letter: char| letter.is_whitespace() || letter == '"' || ends.contains(letter);
    let text = without_auth_scheme(text);
    let word = text.split(is_end).next().unwrap_or(text);
    word.trim_end_matches(['\'', '\\', ',', ';', ')', ']', '}'])
}

/// Whether `text` begins like `{'user': …` or `Login(user=…`, whose fields have names of their own.
fn is_object(text: &str) -> bool {
    text.trim_start_matches(is_in_name).strip_prefix(['{', '(']).is_some_and(|fields| {
        let rest =
            fields.trim_start_matches(|letter| is_in_name(letter) || " \\\"'".contains(letter));
        fields.is_empty() || rest.starts_with([':', '='])
    })
}

fn without_auth_scheme(text: &str) -> &str {
    let rest = text.trim_start_matches(|letter: char| letter.is_ascii_alphabetic());
    let is_scheme = is_among(AUTH_SCHEMES, &text[..text.len() - rest.len()]);
    rest.strip_prefix(' ').filter(|_| is_scheme).unwrap_or(text)
}
