//! Remedies for the syntax errors of TOML files.

use crate::remedy_for_pasted;

/// A part of the parser's message, and the remedy for that mistake. The first that fits counts.
const REMEDIES: [(&str, &str); 15] = [
    (
        "duplicate key",
        "the file has this field or table already; keep one, and write the fields of a table below its \
         [line], without the table's name",
    ),
    ("cannot extend", "that field already has a value; remove one of the two lines"),
    ("unclosed array table", "end the line with ]]"),
    ("unclosed table", "end the line with ]"),
    ("unclosed array", "end the list with ]"),
    ("unclosed inline table", "end the value with }"),
    ("missing comma", "put a comma between the items"),
    ("escape", "put a text with \\ in single quotes"),
    ("invalid boolean", "write true or false in lower case, and put any other text in quotes"),
    ("leading zero", "remove the zeros before the number"),
    ("key with no value", "write name = value, and begin a comment with #"),
    ("expected newline", "write one field in each line, with only a # comment after its value"),
    ("invalid basic string", "end the text with \" in the same line"),
    ("invalid literal string", "end the text with ' in the same line"),
    ("must be quoted", "put the value in straight quotes, as in \"8s\""),
];

/// What to do about the `problem` that the parser has found in this `line`. `None` if only its own message tells.
pub fn remedy_for_syntax(problem: &str, line: &str) -> Option<&'static str> {
    if line.trim_end().ends_with('=') {
        return Some("write a value after the =");
    }
    let known = REMEDIES.iter().find(|(part, _)| problem.contains(part));
    remedy_for_pasted(line).or(known.map(|(_, remedy)| *remedy))
}
