//! Reads `host=db port=5432` of libpq, `Server=db;Port=5432` of ADO.NET, ODBC and PDO, and the parameters of a URL.

use super::kinds::is_among;

/// The first group that is given counts: beside `hostaddr`, libpq does not connect to `host`, and beside `Host`,
/// Informix means an instance by `Server`. Names are compared without their spaces.
const HOSTS: [&str; 4] =
    ["hostaddr", "host hostname", "server servername", "datasource address addr networkaddress"];
const PORTS: &str = "port portnumber";
const DATABASES: &str = "dbname database databasename initialcatalog";
const SEPARATORS: [char; 2] = [';', '&'];

/// Names and their values. Those are parts of the text, without their quotes.
pub(super) struct Keywords<'a>(Vec<(String, &'a str)>);

impl<'a> Keywords<'a> {
    pub(super) fn parse(mut text: &'a str) -> Keywords<'a> {
        let mut pairs = Vec::new();
        while let Some((before, after)) = text.split_once('=') {
            // PDO has its driver before the first name, as in `pgsql:host=db`.
            let name = before.rsplit([';', '&', ':', '?']).next().unwrap_or(before);
            let start = after.trim_start();
            let (value, rest) = quoted(start).unwrap_or_else(|| match unquoted(start) {
                // An empty value, as in `password= host=db`.
                (next, _) if start != after && next.contains('=') => start.split_at(0),
                parts => parts,
            });
            pairs.push((name.split_whitespace().collect(), value));
            text = rest;
        }
        Keywords(pairs)
    }

    /// `None` unless the text follows libpq's grammar and has a host. Only white space ends a value there, so a password
    /// may have `;` and `&`.
    pub(super) fn of_libpq(text: &'a str) -> Option<Keywords<'a>> {
        let mut text = text.strip_prefix("pgsql:").unwrap_or(text);
        let mut pairs = Vec::new();
        while !text.trim_ascii().is_empty() {
            let (name, rest) = text.split_once('=')?;
            let name = name.trim_ascii();
            if !name.chars().all(|letter| letter.is_ascii_alphanumeric() || "_.".contains(letter)) {
                return None;
            }
            let (value, rest) = libpq_value(rest.trim_ascii_start())?;
            pairs.push((name.to_owned(), value));
            text = rest;
        }
        let keywords = Keywords(pairs);
        // `host=db;port=5432` follows that grammar too, as one long host.
        let address = keywords.values("host hostaddr port");
        let is_plain = !address.iter().any(|value| value.contains(SEPARATORS));
        (is_plain && !keywords.values("host hostaddr").is_empty()).then_some(keywords)
    }

    fn values(&self, names: &str) -> Vec<&'a str> {
        let pairs =
            self.0.iter().filter(|(name, value)| is_among(names, name) && !value.is_empty());
        pairs.map(|(_, value)| *value).collect()
    }

    /// All values of a repeated name, because drivers differ in which one counts.
    pub(super) fn hosts(&self) -> Vec<&'a str> {
        let mut groups = HOSTS.iter().map(|names| self.values(names));
        groups.find(|hosts| !hosts.is_empty()).unwrap_or_default()
    }

    /// That of the host with this index. libpq takes one port for all hosts, or a list.
    pub(super) fn port(&self, index: usize) -> Option<&'a str> {
        let ports = self.values(PORTS).pop()?;
        let port = if ports.contains(',') { ports.split(',').nth(index)? } else { ports };
        Some(port.trim()).filter(|port| !port.is_empty())
    }

    pub(super) fn names_database(&self) -> bool {
        !self.values(DATABASES).is_empty()
    }
}

/// The value at the start of `text` as libpq reads it, and what follows it. A backslash escapes the next character.
fn libpq_value(text: &str) -> Option<(&str, &str)> {
    let inside = text.strip_prefix('\'');
    let text = inside.unwrap_or(text);
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        let is_end = if inside.is_some() { letter == '\'' } else { letter.is_ascii_whitespace() };
        if is_end {
            return Some((&text[..at], &text[at + 1..]));
        } else if letter == '\\' {
            letters.next();
        }
    }
    inside.is_none().then_some((text, ""))
}

/// The value in quotes or braces at the start of `text`, and what follows it.
fn quoted(text: &str) -> Option<(&str, &str)> {
    let closing = match text.as_bytes().first()? {
        b'{' => b'}',
        quote @ (b'\'' | b'"') => *quote,
        _ => return None,
    };
    let mut at = 1;
    loop {
        match text.as_bytes().get(at..)? {
            // libpq escapes with a backslash, and the others double the character.
            [b'\\', _, ..] if closing == b'\'' => at += 2,
            [one, next, ..] if *one == closing && *next == closing => at += 2,
            [one, ..] if *one == closing => return Some((&text[1..at], &text[at + 1..])),
            _ => at += 1,
        }
    }
}

/// The same without quotes. A space ends it, except beside a comma, as in `Server=db, 1433`.
fn unquoted(text: &str) -> (&str, &str) {
    let mut end = 0;
    for (at, letter) in text.char_indices().filter(|(_, letter)| !letter.is_whitespace()) {
        let is_next_word = at > end && letter != ',' && !text[..end].ends_with(',');
        if SEPARATORS.contains(&letter) || is_next_word {
            break;
        }
        end = at + letter.len_utf8();
    }
    text.split_at(end)
}
