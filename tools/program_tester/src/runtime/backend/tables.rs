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
/// After these, a comma no longer leads to a table. All databases reserve them, so none can be an alias.
const AFTER_TABLES: [&str; 5] = ["select", "where", "group", "order", "limit"];
/// MySQL allows these between `INSERT` or `UPDATE` and the table.
const MYSQL_MODIFIERS: [&str; 4] = ["ignore", "low_priority", "high_priority", "delayed"];
/// `for` locks the rows that it reads, and `lock` does so in older MySQL.
const WRITING: [&str; 8] =
    ["insert", "update", "delete", "replace", "merge", "into", "for", "lock"];
/// PostgreSQL cuts longer names, so two spellings can mean one table.
const LONGEST_NAME: usize = 63;

#[derive(PartialEq)]
enum Token {
    /// In lower case, like the next.
    Word(String),
    /// In quotes, so it is no keyword.
    Name(String),
    Sign(char),
    Integer(u128),
    /// Any other number, a string, a parameter or a user variable.
    Value,
}

impl Token {
    fn word(&self) -> &str {
        if let Token::Word(word) = self { word } else { "" }
    }
}

/// `quote` is the letter around the names of tables and columns.
pub(super) fn access(bytes: &[u8], quote: char) -> Access {
    // In encodings such as Shift JIS, the second byte of a letter can look like a quote.
    let Some(tokens) = str::from_utf8(bytes).ok().and_then(|text| tokens(text, quote)) else {
        return Access::default();
    };
    let mut all = Access::nothing();
    for statement in tokens.split(|token| *token == Token::Sign(';')) {
        all.join(&of_statement(statement, quote == '`').unwrap_or_default());
    }
    all
}

fn of_statement(tokens: &[Token], is_mysql: bool) -> Option<Access> {
    let Some(first) = tokens.iter().find(|token| **token != Token::Sign('(')) else {
        return Some(Access::nothing());
    };
    let has = |word| tokens.iter().any(|token| token.word() == word);
    let begin = Access { opens_transaction: true, ..Access::nothing() };
    match first.word() {
        "begin" if !has("atomic") => Some(begin),
        "start" if has("transaction") && !has("snapshot") => Some(begin),
        "commit" | "end" | "rollback" | "abort" if !has("to") && !has("prepared") => {
            let opens_transaction = has("chain") && !has("no");
            Some(Access { ends_transaction: true, opens_transaction, ..Access::nothing() })
        }
        "savepoint" | "release" | "deallocate" => Some(Access::nothing()),
        "show" if !is_mysql => Some(Access::nothing()),
        // MySQL shows not only settings, but also which tables exist and how many rows they have.
        "show" if ["variables", "warnings", "collation"].into_iter().any(has) => {
            tables(tokens, is_mysql, |_| false)
        }
        // These reach other sessions, or have a second statement inside.
        "set" if ["global", "persist", "statement"].into_iter().any(has) => None,
        // That is how drivers of MySQL begin a transaction, and turning it on commits.
        "set" if has("autocommit") => {
            let position = tokens.iter().rposition(|token| token.word() == "autocommit")?;
            let setting = tokens[position..].split(|token| *token == Token::Sign(',')).next()?;
            let is_off = match setting {
                [_, _, Token::Integer(value)] => *value == 0,
                [_, _, value] if ["off", "false"].contains(&value.word()) => true,
                [_, _, value] if ["on", "true"].contains(&value.word()) => false,
                _ => return None,
            };
            let access = tables(tokens, is_mysql, |_| false)?;
            Some(Access { opens_transaction: is_off, ends_transaction: !is_off, ..access })
        }
        "select" | "with" | "insert" | "update" | "delete" | "replace" | "merge" | "set" => {
            let is_insert = ["insert", "replace"].contains(&first.word());
            // MySQL does not insist on INTO, and then no word announces the table.
            if is_insert && !has("into") {
                return None;
            }
            let is_write = WRITING.into_iter().any(has);
            let only_inserts = is_insert && !has("for");
            let is_written = |word: &str| if only_inserts { word == "into" } else { is_write };
            let access = tables(tokens, is_mysql, is_written)?;
            (!is_write || access.may_write()).then_some(access)
        }
        _ => None,
    }
}

/// What a token means for the search for tables.
#[derive(PartialEq)]
enum Meaning {
    /// A table comes next. If it starts a list, each later comma announces another.
    AnnouncesTable {
        starts_list: bool,
    },
    /// The word may stand between the announcement and the table, like `ONLY`.
    Modifier,
    /// The bracket before the word has a query, where a table could have stood.
    StartsSubquery,
    EndsList,
    /// The token is no keyword that we look for.
    Other,
}

/// The meaning of the token at `index`. `None` for syntax that can name a table in a way that we do not follow.
///
/// A word that ends a list or hides a name must be reserved in that database: in PostgreSQL, `FROM a set, ignore` reads
/// two tables.
fn meaning(tokens: &[Token], index: usize, is_mysql: bool) -> Option<Meaning> {
    let back = |steps| index.checked_sub(steps).map(|index| &tokens[index]);
    let before = [2, 1].map(|steps| back(steps).map_or("", Token::word));
    let next = tokens.get(index + 1);
    let follows_bracket = back(1) == Some(&Token::Sign('('));
    let follows_insert = ["insert", "replace", "merge"].contains(&before[1])
        || is_mysql && MYSQL_MODIFIERS.contains(&before[1]);
    let locks_rows = next.is_some_and(|it| ["update", "share", "no", "key"].contains(&it.word()));
    let meaning = match (before, tokens[index].word()) {
        (_, "") => Meaning::Other,
        // In `a.order`, the keyword is a name. In `1.from a`, it is not.
        _ if back(1) == Some(&Token::Sign('.')) => {
            let is_number = matches!(back(2), Some(Token::Integer(_) | Token::Value));
            return (!is_number).then_some(Meaning::Other);
        }
        // `TABLE a` is a query, `SELECT … INTO` creates a table, and `NEXT VALUE FOR` writes a sequence.
        (_, "table") => return None,
        (_, "into") if !follows_insert => return None,
        (_, "for") if !locks_rows => return None,
        (["duplicate", "key"] | [_, "do"], "update") => Meaning::EndsList,
        (["no", "key"] | [_, "for" | "then"], "update") => Meaning::Other,
        (_, word) if BEFORE_TABLE.contains(&word) => {
            let has_one_table = word == "into" || word == "update" && !is_mysql;
            Meaning::AnnouncesTable { starts_list: !has_one_table }
        }
        (_, "select" | "with") if follows_bracket => Meaning::StartsSubquery,
        (_, "values") if follows_bracket && next == Some(&Token::Sign('(')) => {
            Meaning::StartsSubquery
        }
        (_, word) if AFTER_TABLES.contains(&word) => Meaning::EndsList,
        (_, "set") if is_mysql => Meaning::EndsList,
        (_, "returning") if !is_mysql => Meaning::EndsList,
        (_, word) if is_mysql && MYSQL_MODIFIERS.contains(&word) => Meaning::Modifier,
        (_, "only" | "lateral") if !is_mysql => Meaning::Modifier,
        _ => Meaning::Other,
    };
    // MySQL takes a keyword before a dot for a name, but only if no space follows.
    (meaning == Meaning::Other || next != Some(&Token::Sign('.'))).then_some(meaning)
}

/// Whether the token at `index` may call a function of the user's.
fn is_call(tokens: &[Token], index: usize) -> bool {
    let has_own_schema =
        matches!(&tokens[..index], [.., schema, Token::Sign('.')] if schema.word() != "pg_catalog");
    let is_harmless = || HARMLESS.split(' ').any(|harmless| harmless == tokens[index].word());
    tokens.get(index + 1) == Some(&Token::Sign('(')) && (has_own_schema || !is_harmless())
}

/// The tables of one statement, without their schemas. `is_written` gets the word before a table. `None` unless each
/// announced table has come and each bracket is closed.
fn tables(tokens: &[Token], is_mysql: bool, is_written: impl Fn(&str) -> bool) -> Option<Access> {
    let mut access = Access::nothing();
    // For each open bracket: whether a comma there leads to a table.
    let mut lists = vec![false];
    // The word that has announced the next table.
    let mut announced: Option<&str> = None;
    for (index, token) in tokens.iter().enumerate() {
        let is_schema = tokens.get(index + 1) == Some(&Token::Sign('.'));
        match (meaning(tokens, index, is_mysql)?, token) {
            (Meaning::Modifier, _) | (_, Token::Sign('.')) => {}
            (Meaning::StartsSubquery, _) => (announced, *lists.last_mut()?) = (None, false),
            (_, Token::Sign('(')) => lists.push(announced.is_some()),
            (Meaning::Other, Token::Word(_) | Token::Name(_)) if is_schema => {}
            // The table of an INSERT has its columns in brackets.
            (Meaning::Other, Token::Word(_) | Token::Name(_) | Token::Value)
                if is_call(tokens, index) && announced != Some("into") =>
            {
                (access.is_known, announced) = (false, None);
            }
            (Meaning::Other, Token::Word(name) | Token::Name(name)) => {
                if let Some(word) = announced.take() {
                    access.is_known &= name.len() <= LONGEST_NAME;
                    access.add(name, is_written(word));
                }
            }
            _ if announced.is_some() => return None,
            (Meaning::AnnouncesTable { starts_list }, _) => {
                announced = Some(token.word());
                *lists.last_mut()? |= starts_list;
            }
            (Meaning::EndsList, _) => *lists.last_mut()? = false,
            (_, Token::Sign('[')) => lists.push(false),
            (_, Token::Sign(')' | ']')) => _ = lists.pop()?,
            (_, Token::Sign(',')) if *lists.last()? => announced = Some("from"),
            (Meaning::Other, _) => {}
        }
    }
    (announced.is_none() && lists.len() == 1).then_some(access)
}

/// `None` where the end of a token or a comment depends on the server.
fn tokens(mut text: &str, quote: char) -> Option<Vec<Token>> {
    let is_mysql = quote == '`';
    let line_ends: &[char] = if is_mysql { &['\n'] } else { &['\n', '\r'] };
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        let rest = &text[first.len_utf8()..];
        // In MySQL, `1--1` is a subtraction.
        let is_line_comment = match text.as_bytes() {
            [b'-', b'-', next, ..] if is_mysql => *next == b' ' || next.is_ascii_control(),
            [b'-', b'-', ..] => true,
            _ => is_mysql && first == '#',
        };
        let is_user_variable = is_mysql && first == '@' && rest.starts_with(is_in_word);
        text = if first.is_ascii() && first.is_whitespace() {
            rest
        } else if is_line_comment {
            rest.split_once(line_ends).unwrap_or_default().1
        } else if let Some(comment) = text.strip_prefix("/*") {
            let (inside, rest) = comment.split_once("*/")?;
            // MySQL executes those with an exclamation mark, and PostgreSQL nests them.
            let is_nested = inside.contains("/*") || inside.ends_with('/');
            (!is_nested && !inside.trim_matches('M').starts_with('!')).then_some(rest)?
        } else if first == quote || "'\"".contains(first) {
            let (inside, rest) = rest.split_once(first).filter(|(it, _)| !it.ends_with('\\'))?;
            // A name with a doubled quote in it would be read as two.
            if first == quote && rest.starts_with(quote) {
                return None;
            }
            tokens.push(if first == quote {
                Token::Name(inside.to_lowercase())
            } else {
                Token::Value
            });
            rest
        } else if let Some(setting) = text.strip_prefix("@@") {
            tokens.push(Token::Sign('@'));
            setting
        } else if is_user_variable {
            tokens.push(Token::Value);
            rest.trim_start_matches(is_in_word)
        } else if first == '\\' || text.starts_with("u&\"") || text.starts_with("U&\"") {
            // MySQL's `\N` needs no space after it, and PostgreSQL's `U&"…"` spells a name with escapes.
            return None;
        } else if is_in_word(first) {
            let (word, rest) = text.split_at(text.find(|it| !is_in_word(it)).unwrap_or(text.len()));
            tokens.push(unquoted(word)?);
            rest
        } else {
            tokens.push(Token::Sign(first));
            rest
        };
    }
    Some(tokens)
}

fn is_in_word(letter: char) -> bool {
    !letter.is_ascii() || letter.is_ascii_alphanumeric() || "_$".contains(letter)
}

/// `None` for the start of a string in dollar quotes, and for a number that runs into a word, as in `1e1from`.
fn unquoted(word: &str) -> Option<Token> {
    let word = word.to_lowercase();
    if !word.starts_with(|first: char| first.is_ascii_digit() || first == '$') {
        return Some(Token::Word(word));
    }
    let is_value = match word.strip_prefix('$') {
        Some(parameter) => parameter.parse::<u32>().is_ok(),
        None => word.chars().all(|letter| letter.is_ascii_hexdigit() || letter == 'x'),
    };
    word.parse().map(Token::Integer).ok().or(is_value.then_some(Token::Value))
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
            ("commit and chain", "end open"),
            ("select * from a set, ignore join s.order on ignore.limit = 1, b", "a b ignore order"),
            (
                "select * from (values (1), (2)) v, unnest(array[1, 2]) with ordinality, a",
                "a unnest",
            ),
            ("select pg_catalog.version() -- \r from a", "a"),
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
            "select * from a union table b",
            "select * into temp b from a",
            "select * from",
            "select * from (a",
            "select shop.max(1)",
            "select 1from a",
            "select 1 /* /*/ ' */ */ from a -- '",
            r#"select * from U&"\0061""#,
            "set autocommit = 'off'",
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
