//! Breaks the lines that are wider than the terminal.

use console::measure_text_width;
use textwrap::core::Word;
use textwrap::{Options, WordSeparator, WordSplitter};

/// With less room than this, the last column of a row moves to the next line.
const NARROWEST_COLUMN: usize = 30;
/// It is then indented by this much.
const MOVED_COLUMN: &str = "          ";

/// Wraps each line that is wider than `columns` and keeps its indentation. In a row, whose columns
/// are two or more spaces apart, the last column is wrapped. Commands and paths stay unbroken.
pub(crate) fn fitted(text: &str, columns: usize) -> String {
    text.split('\n').map(|line| fitted_line(line, columns)).collect::<Vec<_>>().join("\n")
}

/// Wraps only between words, and not within a command.
pub(super) fn options<'a>(columns: usize) -> Options<'a> {
    Options::new(columns)
        .break_words(false)
        .word_splitter(WordSplitter::NoHyphenation)
        .word_separator(WordSeparator::Custom(words))
}

fn fitted_line(line: &str, columns: usize) -> String {
    if measure_text_width(line) <= columns {
        return line.to_owned();
    }
    let line = line.trim_end();
    let fill = |start: &str, text: &str| {
        let indent = " ".repeat(measure_text_width(start));
        textwrap::fill(text, options(columns).initial_indent(start).subsequent_indent(&indent))
    };
    let indent = line.len() - line.trim_start().len();
    let prose = &line[indent..command_start(line).unwrap_or(line.len())];
    let Some(gap) = prose.rfind("  ") else {
        let (start, text) = line.split_at(indent + marker(&line[indent..]));
        return fill(start, text);
    };
    let (start, last) = line.split_at(indent + gap + 2);
    if measure_text_width(start) + NARROWEST_COLUMN <= columns {
        fill(start, last)
    } else {
        fitted_line(start.trim_end(), columns) + "\n" + &fill(MOVED_COLUMN, last)
    }
}

/// The length of the number or the sign with which an item begins, as in `12. ` and `# `.
fn marker(text: &str) -> usize {
    let is_marker = |word: &str| word.len() <= 5 && !word.contains(char::is_alphabetic);
    text.split_once(' ').filter(|(word, _)| is_marker(word)).map_or(0, |(word, _)| word.len() + 1)
}

/// Where a command begins that is the whole line, or follows a label such as `replay:`.
fn command_start(line: &str) -> Option<usize> {
    const PROGRAM: &str = "leasehold ";
    line.match_indices(PROGRAM).map(|(at, _)| at).find(|&at| {
        let before = line[..at].trim();
        // `leasehold run: …` is a message.
        let is_message = line[at..].split(' ').nth(1).is_some_and(|word| word.ends_with(':'));
        (before.is_empty() || before.ends_with([':', '$', '→'])) && !is_message
    })
}

/// A command counts as one word, and so does what stands between backticks.
fn words(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    let end = command_start(line).unwrap_or(line.len());
    let mut words = Vec::new();
    let mut start = 0;
    let mut is_in_code = false;
    for (at, character) in line.char_indices().take_while(|(at, _)| *at <= end) {
        if !is_in_code && character != ' ' && line[..at].ends_with(' ') {
            words.push(Word::from(&line[start..at]));
            start = at;
        }
        if character == '`' {
            is_in_code = !is_in_code && line[at + 1..].contains('`');
        }
    }
    words.push(Word::from(&line[start..]));
    Box::new(words.into_iter())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_continued_below_their_text() {
        let text = "  12. the client sends its renewal to the server
  7  n0  the server executes the late renewal
  8  n0 n1 n2 | c0 believes  the key has expired";
        let expected = "  12. the client sends its renewal to
      the server
  7  n0  the server executes the late
         renewal
  8  n0 n1 n2 | c0 believes
          the key has expired";
        assert_eq!(fitted(text, 40), expected);
    }

    #[test]
    fn commands_and_paths_stay_unbroken() {
        let command = "leasehold test --replay 'my  plans/no-ttl.toml' -- python3 job.py";
        for start in ["", "    ", "  $ ", "replay:  "] {
            assert_eq!(fitted(&format!("{start}{command}"), 40), format!("{start}{command}"));
        }
        assert_eq!(fitted(&format!("then run: {command}"), 40), format!("then run:\n{command}"));
        let path = "counterexamples/lock-renewal-after-own-release.svg";
        assert_eq!(fitted(&format!("see {path}"), 40), format!("see\n{path}"));
        let text = "To learn more, you can run `leasehold explain no_ttl`.";
        assert_eq!(fitted(text, 40), "To learn more, you can run\n`leasehold explain no_ttl`.");
    }
}
