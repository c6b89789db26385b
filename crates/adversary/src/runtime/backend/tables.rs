//! The tables that SQL statements read and write.
//!
//! This is no parser. It errs on one side: it may name too many tables, and it gives up on whatever it does not know.
//! Views, triggers and foreign keys are beyond it.

use crate::log::Access;

/// The words that may come before a bracket without calling a function of the user's, which could do anything.
const HARMLESS: &str = "all and any array as between by case conflict distinct else exists filter from having in \
    index join key lateral like limit not offset on only or over returning row select set some then union using \
    value values when where \
    abs array_agg avg cast ceil char coalesce concat convert_tz count current_database current_schema \
    current_setting current_timestamp database date date_trunc decimal extract floor greatest if ifnull \
    last_insert_id least length lower max min now nullif numeric round row_number string_agg substring sum \
    timestamp to_regtype trim unnest upper varchar version";
/// A table follows each of these.
const BEFORE_TABLE: [&str; 6] = ["from", "join", "straight_join", "into", "update", "using"];
/// These words may stand between one of [`BEFORE_TABLE`] and its table.
const MODIFIERS: [&str; 4] = ["only", "lateral", "ignore", "low_priority"];
/// After these, a comma no longer leads to a table.
const AFTER_TABLES: [&str; 9] =
    ["select", "where", "set", "values", "group", "order", "limit", "returning", "with"];
/// `for` locks the rows that it reads, and `lock` does so in older MySQL.
const WRITING: [&str; 8] =
    ["insert", "update", "delete", "replace", "merge", "into", "for", "lock"];

#[derive(PartialEq)]
enum Token {
    /// In lower case, like the next.
    Word(String),
    /// In quotes, so it is no keyword.
    Name(String),
    Sign(char),
    Zero,
    /// Any other number, a string or a parameter.
    Value,
}

impl Token {
    fn word(&self) -> &str {
        if let Token::Word(word) = self { word } else { "" }
    }
}

/// `quote` is the letter around the names of tables and columns.
pub(super) fn access(bytes: &[u8], quote: char) -> Access {
    let Some(tokens) = tokens(&String::from_utf8_lossy(bytes), quote) else {
        return Access::default();
    };
    let mut all = Access::nothing();
    for statement in tokens.split(|token| *token == Token::Sign(';')) {
        all.join(&of_statement(statement).unwrap_or_default());
    }
    all
}

fn of_statement(tokens: &[Token]) -> Option<Access> {
    let Some(first) = tokens.iter().find(|token| **token != Token::Sign('(')) else {
        return Some(Access::nothing());
    };
    let has = |word| tokens.iter().any(|token| token.word() == word);
    match first.word() {
        "begin" | "start" if !has("atomic") && !has("snapshot") => {
            Some(Access { opens_transaction: true, ..Access::nothing() })
        }
        "commit" | "end" | "rollback" | "abort" if !has("to") && !has("prepared") => {
            Some(Access { ends_transaction: true, ..Access::nothing() })
        }
        "savepoint" | "release" | "show" | "deallocate" => Some(Access::nothing()),
        // These reach other sessions, or have a second statement inside.
        "set" if ["global", "persist", "statement"].into_iter().any(has) => None,
        // That is how drivers of MySQL begin a transaction, and turning it on commits.
        "set" if has("autocommit") => {
            let mut rest = tokens.iter().skip_while(|token| token.word() != "autocommit");
            let value = rest.nth(2)?;
            let is_off = *value == Token::Zero || ["off", "false"].contains(&value.word());
            let access = tables(tokens, |_| false)?;
            Some(Access { opens_transaction: is_off, ends_transaction: !is_off, ..access })
        }
        "select" | "with" | "insert" | "update" | "delete" | "replace" | "merge" | "set" => {
            let is_write = WRITING.into_iter().any(has);
            let only_inserts = ["insert", "replace"].contains(&first.word()) && !has("for");
            let access =
                tables(tokens, |word| if only_inserts { word == "into" } else { is_write })?;
            // MySQL does not insist on INTO.
            (!is_write || access.may_write()).then_some(access)
        }
        _ => None,
    }
}

/// Without their schemas. `is_written` gets the word before a table.
fn tables(tokens: &[Token], is_written: impl Fn(&str) -> bool) -> Option<Access> {
    let mut access = Access::nothing();
    // For each open bracket: whether a comma there leads to a table.
    let mut lists = vec![false];
    // The word that has announced the next table.
    let mut announced: Option<&str> = None;
    for (index, token) in tokens.iter().enumerate() {
        let (word, next) = (token.word(), tokens.get(index + 1));
        let before = index.checked_sub(1).map_or("", |index| tokens[index].word());
        let is_call = next == Some(&Token::Sign('('))
            && !HARMLESS.split(' ').any(|harmless| harmless == word);
        match token {
            Token::Sign('(') => lists.push(announced.is_some()),
            Token::Sign(')') => (_, announced) = (lists.pop(), None),
            Token::Sign(',') if *lists.last()? => announced = Some("from"),
            Token::Sign('.') => {}
            Token::Sign(_) | Token::Zero | Token::Value if announced.is_some() => return None,
            Token::Sign(_) | Token::Zero | Token::Value => {}
            _ if word == "update" && ["for", "key", "do", "then"].contains(&before) => {}
            _ if BEFORE_TABLE.contains(&word) => {
                (announced, *lists.last_mut()?) = (Some(word), true);
            }
            _ if AFTER_TABLES.contains(&word) => (announced, *lists.last_mut()?) = (None, false),
            _ if MODIFIERS.contains(&word) || next == Some(&Token::Sign('.')) => {}
            // The table of an INSERT has its columns in brackets.
            _ if is_call && announced != Some("into") => {
                (access.is_known, announced) = (false, None)
            }
            Token::Word(name) | Token::Name(name) => {
                announced.take().inspect(|word| access.add(name, is_written(word)));
            }
        }
    }
    Some(access)
}

/// `None` where the end of a string or a comment depends on the server.
fn tokens(mut text: &str, quote: char) -> Option<Vec<Token>> {
    let is_mysql = quote == '`';
    let is_in_word = |letter: char| letter.is_alphanumeric() || "_$".contains(letter);
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        let rest = &text[first.len_utf8()..];
        let after_dashes = text.strip_prefix("--");
        text = if first.is_whitespace() {
            rest
        } else if after_dashes.is_some_and(|it| !is_mysql || it.starts_with(char::is_whitespace))
            || is_mysql && first == '#'
        {
            rest.split_once('\n').unwrap_or_default().1
        } else if let Some(comment) = text.strip_prefix("/*") {
            // MySQL executes those with an exclamation mark, and PostgreSQL nests them.
            let is_plain = |it: &str| !it.contains("/*") && !it.trim_matches('M').starts_with('!');
            comment.split_once("*/").filter(|(inside, _)| is_plain(inside))?.1
        } else if first == quote || "'\"".contains(first) {
            let (inside, rest) = rest.split_once(first).filter(|(it, _)| !it.ends_with('\\'))?;
            tokens.push(if first == quote {
                Token::Name(inside.to_lowercase())
            } else {
                Token::Value
            });
            rest
        } else if is_in_word(first) {
            let (word, rest) = text.split_at(text.find(|it| !is_in_word(it)).unwrap_or(text.len()));
            tokens.push(match word.strip_prefix('$').unwrap_or(word).parse::<u128>() {
                Ok(0) => Token::Zero,
                Ok(_) => Token::Value,
                Err(_) if first == '$' => return None,
                Err(_) => Token::Word(word.to_lowercase()),
            });
            rest
        } else {
            tokens.push(Token::Sign(first));
            rest
        };
    }
    Some(tokens)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::access;

    /// A table that is written has `!`.
    fn tables(statement: &str, quote: char) -> String {
        let access = access(statement.as_bytes(), quote);
        let tables = access
            .subjects
            .iter()
            .map(|(it, is_write)| it.clone() + ["", "!"][usize::from(*is_write)]);
        let flags = [
            (access.ends_transaction, "end"),
            (access.opens_transaction, "open"),
            (!access.is_known, "?"),
        ];
        let flags = flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, it)| it.to_owned());
        Vec::from_iter(tables.chain(flags)).join(" ")
    }

    #[test]
    fn every_table_is_found_also_behind_a_string() {
        for (statement, expected) in [
            (r#"SELECT 'from x', count(*) FROM "public"."A" a JOIN b ON a.c = b.c, d"#, "a b d"),
            ("select 1 from a where b = 'it''s' and c in (select d, e from f, g)", "a f g"),
            (
                "select * from (a join b using (c)), (select 1 from only d) e order by f, g",
                "a b c d",
            ),
            ("(select 1 from a) union (select 1 from b)", "a b"),
            ("select * from a -- , b\n /* , c */ for update", "a!"),
            ("insert into a (b, c) values ($1, now()) on conflict (b) do update set c = 1", "a!"),
            ("with old as (delete from a returning b) select * from old", "a! old!"),
            ("insert into a select * from b", "a! b"),
            ("update a set b = 1, c = 2 from d", "a! d!"),
            ("select 1; set search_path = a; -- ping", ""),
            ("BEGIN; select * from a", "a open"),
            ("begin; update a set b = 1; commit", "a! end"),
            ("SET AUTOCOMMIT = 0", "open"),
            ("set @@session.autocommit = on", "end"),
            ("commit; begin", "end open"),
        ] {
            assert_eq!(tables(statement, '"'), expected, "{statement}");
        }
        assert_eq!(tables("update ignore `a`, b set c = \"from d\" # from e", '`'), "a! b!");
        assert_eq!(tables("select 1--1 from a lock in share mode", '`'), "a!");
    }

    #[test]
    fn whatever_could_hide_a_table_cannot_be_read() {
        for statement in [
            "select debit(1) from a",
            "select * from shop.totals()",
            "select pg_advisory_lock(1)",
            "call debit()",
            "execute plan",
            "insert a select * from b",
            r"select '\' from a' from b",
            "select $$ ' $$ from a",
            "select 1 /*! from a */",
            "select 'cut off",
            "rollback to savepoint a",
            "set global read_only = 1",
            "truncate a",
        ] {
            assert!(tables(statement, '"').ends_with('?'), "{statement}");
        }
    }

    proptest! {
        #[test]
        fn no_string_is_taken_for_a_table(before in r"[a-z(),.;\\ ]{0,12}", inside in r"[a-z\\ ]{0,12}") {
            let statement = format!("select {before}'{inside} from hunter'");
            prop_assert!(!tables(&statement, '"').contains("hunter"));
        }
    }
}
