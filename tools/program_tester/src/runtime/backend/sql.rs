//! An SQL statement without its values.

use super::label::Label;
use super::tables::access;
use crate::guesses::template::runs;

/// Only so many bytes of a statement are read, and so many letters of its outline are kept.
pub(super) const LONGEST_TEXT: usize = 8_000;
const LONGEST_OUTLINE: usize = 200;
/// A longer list of columns would hide the table.
const LONGEST_COLUMNS: usize = 30;

/// Statements about data. Others, such as `SET ROLE`, may have a login without quotes.
const SHOWN: [&str; 8] =
    ["select", "insert", "update", "delete", "replace", "merge", "with", "call"];
/// Of these, only the verb is shown.
const NAMED: [&str; 14] = [
    "begin",
    "start",
    "commit",
    "end",
    "rollback",
    "savepoint",
    "release",
    "lock",
    "set",
    "show",
    "create",
    "alter",
    "drop",
    "truncate",
];

/// `quote` is the letter around the names of tables and columns.
pub(super) fn statement(bytes: &[u8], quote: char) -> Label {
    Label { text: outline(bytes, quote), access: access(bytes, quote) }
}

/// Numbers become `?`. Where a string ends depends on the server's settings, so the outline ends at the first.
/// The ping of a pool has an empty outline.
fn outline(bytes: &[u8], quote: char) -> Option<String> {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(LONGEST_TEXT)]);
    let text = without_leading_comments(&text)?;
    if matches!(text, "" | ";") {
        return Some(String::new());
    }
    let verb = text.split(|letter: char| !letter.is_ascii_alphabetic()).next()?;
    let is_among = |verbs: &[&str]| verbs.iter().any(|known| known.eq_ignore_ascii_case(verb));
    if !is_among(&SHOWN) {
        return is_among(&NAMED).then(|| verb.to_uppercase());
    }
    let is_end = |&(index, letter): &(usize, char)| {
        let rest = &text[index + letter.len_utf8()..];
        match letter {
            '\'' | '"' | '#' | ';' => letter != quote,
            '$' => !rest.starts_with(|next: char| next.is_ascii_digit()),
            '-' => rest.starts_with('-'),
            '/' => rest.starts_with('*'),
            _ => letter.is_control() && !letter.is_whitespace(),
        }
    };
    let (start, rest) =
        text.split_at(text.char_indices().find(is_end).map_or(text.len(), |(index, _)| index));
    let start = start.replace(quote, "");
    let words =
        runs(&start, |letter| letter.is_alphanumeric() || "_$".contains(letter)).map(|word| {
            let is_truth = word.eq_ignore_ascii_case("true") || word.eq_ignore_ascii_case("false");
            if is_truth || word.starts_with(|first: char| first.is_ascii_digit() || first == '$') {
                "?"
            } else {
                word
            }
        });
    let mut outline = words
        .collect::<String>()
        .replace("?.?", "?")
        .replace("-?", "?")
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    if let Some(from) = outline.to_ascii_lowercase().find(" from ")
        && is_among(&["select"])
        && from > verb.len() + LONGEST_COLUMNS
    {
        outline.replace_range(verb.len()..from, " …");
    }
    Some(format!(
        "{outline:.LONGEST_OUTLINE$}{}",
        if matches!(rest.trim(), "" | ";") { "" } else { " …" }
    ))
}

fn without_leading_comments(mut text: &str) -> Option<&str> {
    loop {
        text = text.trim_start();
        if text.starts_with("--") {
            text = text.split_once('\n').unwrap_or_default().1;
        } else if let Some(rest) = text.strip_prefix("/*") {
            text = rest.split_once("*/").filter(|(comment, _)| !comment.contains("/*"))?.1;
        } else {
            return Some(text);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::outline;

    #[test]
    fn an_outline_has_names_and_no_values() {
        for (statement, expected) in [
            (
                "update a set b = -1.5, c = TRUE, d = 0xAB\n where id = $1;",
                "update a set b = ?, c = ?, d = ? where id = ?",
            ),
            ("/* user:ada */ -- name\nSELECT \"a\".\"b\" FROM \"a\"", "SELECT a.b FROM a"),
            ("select one, two, three, four, five, six from t1", "select … from t1"),
            ("insert into t values (1, 'it''s', 2)", "insert into t values (?, …"),
            ("set role ada", "SET"),
        ] {
            assert_eq!(outline(statement.as_bytes(), '"').as_deref(), Some(expected));
        }
    }

    proptest! {
        #[test]
        fn nothing_after_the_start_of_a_string_or_comment_is_kept(
            before in "[ -~é]{0,12}", start in r#"'|"|\$\$|\$tag\$|--|/\*|#"#, inside in "[ -~é]{0,12}",
        ) {
            let statement = format!("select {before}{start}{inside}hunter");
            prop_assert!(!outline(statement.as_bytes(), '`').unwrap().contains("hunter"));
        }
    }
}
