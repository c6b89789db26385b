//! Compares what the readers make of generated statements and messages with what real databases do.

mod mysql;
mod postgres;

use std::cell::Cell;
use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use super::label::{Labeller, Piece};
use super::tables::access;

/// Each has the columns `x` and `limit`. Most of the names are keywords in one of the databases.
const TABLES: [&str; 8] = ["a", "b", "c", "ignore", "only", "set", "values", "order"];

/// Tables, and whether each is written.
type Used = BTreeMap<String, bool>;

/// A regular expression for statements, many of which are invalid in one database or both. `"` stands for its quote.
fn grammar() -> String {
    let rules = [
        (
            "QUERY",
            "(select ITEM from SOURCES( where TEST)?( union (select x from TABLE|table TABLE))?ENDING)",
        ),
        (
            "SOURCES",
            "(SOURCE(, SOURCE| (left join|join|straight_join) SOURCE (on TEST|using \\(x\\))){0,2})",
        ),
        (
            "SOURCE",
            "((TABLE|TABLE|TABLE|INNER [p-t]|\\(TABLE cross join TABLE\\))|TABLE ALIAS|only TABLE)",
        ),
        (
            "TEST",
            "(true|1 = 1|x = 1|[abc]\\.limit = 1|@limit is null|1 in INNER|exists INNER|1 is distinct from 2)",
        ),
        ("ITEM", "(1|1|1\\.|1e1|1 as from|'from b'|count\\(1\\)|INNER)"),
        (
            "INNER",
            "\\((select x from TABLE|select max\\(1\\) from TABLE, TABLE u|table TABLE|values \\(1\\))\\)",
        ),
        ("ENDING", "(||| limit 1| order by 1| for update)"),
        ("ALIAS", "([p-t]|as [p-t]|set|values|returning|update|use index for order by \\(\\))"),
        ("TABLE", "([abc]|[abc]|shop\\.(a|order|set)|\"(b|order)\"|ignore|only|set|values)"),
    ];
    let statements = [
        "QUERY",
        "QUERY",
        "with w as \\((QUERY|delete from TABLE returning x)\\) select 1 from w, SOURCE",
        "(insert|replace|insert ignore)( into)? TABLE \\(x\\) (values \\(1\\), \\(INNER\\)|QUERY)",
        "update (ignore )?(TABLE|SOURCES) set x = (2|INNER)( from SOURCES)?( where TEST)?",
        "delete from TABLE( using SOURCES)?( where TEST)?( returning 1, INNER)?",
    ];
    rules.iter().fold(statements.join("|"), |text, (name, rule)| text.replace(name, rule))
}

/// Statements of the [`grammar`], with a comment or nothing in the place of one space.
fn statements(quote: char) -> impl Strategy<Value = String> {
    let text = proptest::string::string_regex(&grammar().replace('"', &quote.to_string())).unwrap();
    let gap = r" | | ||/\*, c \*/|/\* /\*/ \*/ \*/|--\r| -- '\n|\n";
    (text, gap, any::<prop::sample::Index>()).prop_map(|(mut text, gap, place)| {
        let spaces = Vec::from_iter(text.match_indices(' ').map(|(at, _)| at));
        let at = *place.get(&spaces);
        text.replace_range(at..=at, &gap);
        text
    })
}

/// A statement that counts as known must name all tables that the database uses for it. `run` returns those, or `None` if
/// the statement fails.
fn compare_tables(quote: char, run: impl Fn(&str) -> Option<Used>) {
    const CASES: u32 = 3000;
    let compared = Cell::new(0);
    let result = runner(CASES).run(&statements(quote), |statement| {
        let access = access(statement.as_bytes(), quote);
        let Some(used) = access.is_known.then(|| run(&statement)).flatten() else { return Ok(()) };
        compared.set(compared.get() + 1);
        for (table, is_write) in used {
            let is_named = access.subjects.get(&table).is_some_and(|named| *named || !is_write);
            prop_assert!(is_named, "{table} (written: {is_write}) is missing in {access:?}");
        }
        Ok(())
    });
    result.unwrap();
    println!("{} statements were compared", compared.get());
    assert!(compared.get() > CASES / 50, "too few statements were both valid and known");
}

fn runner(cases: u32) -> TestRunner {
    TestRunner::new(ProptestConfig {
        cases,
        failure_persistence: None,
        ..ProptestConfig::default()
    })
}

/// The pieces of `bytes` if they arrive in reads of this `size`, without a pause.
fn pieces(labeller: &mut Labeller, bytes: &[u8], size: usize) -> Vec<Piece> {
    let mut pieces = Vec::new();
    let mut start = 0;
    for end in (size..bytes.len()).step_by(size).chain([bytes.len()]) {
        while start < end
            && let Some(piece) = labeller.next(&bytes[start..end], start > 0)
        {
            start += piece.length;
            pieces.push(piece);
        }
    }
    assert_eq!(start, bytes.len(), "the proxy would keep the last bytes back");
    pieces
}
