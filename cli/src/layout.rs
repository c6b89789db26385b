//! Lines and progress bars that fit a terminal.

mod fit;

use std::fmt::Write;
use std::sync::OnceLock;
use std::time::Duration;

use console::Term;
use indicatif::{HumanDuration, ProgressBar, ProgressState, ProgressStyle};

pub(crate) use fit::fitted;

use crate::secrets::{masked, masked_argument};

/// The width of text in a pipe or a file, and its greatest width in a terminal.
pub(crate) const WIDTH: usize = 100;

/// A narrower terminal gets lines of this width.
const NARROWEST: usize = 40;

/// Where text is printed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stream {
    Output,
    Error,
}

impl Stream {
    /// The width of the terminal, or `None` for a pipe or a file, whatever `COLUMNS` says.
    pub(crate) fn columns(self) -> Option<usize> {
        static COLUMNS: OnceLock<[Option<usize>; 2]> = OnceLock::new();
        let columns = |terminal: Term| Some(usize::from(terminal.size_checked()?.1).max(NARROWEST));
        COLUMNS.get_or_init(|| [Term::stdout(), Term::stderr()].map(columns))[self as usize]
    }

    /// `text`, [`fitted`] if this is a terminal.
    pub(crate) fn fitted(self, text: &str) -> String {
        self.columns().map_or_else(|| text.to_owned(), |columns| fitted(text, columns))
    }
}

/// Whether a log on standard error may have colours: in a terminal, or if the environment says so.
pub(crate) fn log_has_colours() -> bool {
    anstream::AutoStream::choice(&std::io::stderr()) != anstream::ColorChoice::Never
}

/// The width for text on standard output.
pub(crate) fn width() -> usize {
    Stream::Output.columns().map_or(WIDTH, |columns| columns.min(WIDTH))
}

/// Wraps `text` for standard output, and indents every line but the first by `indent` spaces.
pub(crate) fn wrapped(text: &str, indent: usize) -> String {
    wrapped_for(Stream::Output.columns(), &masked(text), indent)
}

/// Like [`wrapped`], for a terminal with so many columns, or else for a pipe.
pub(crate) fn wrapped_for(terminal: Option<usize>, text: &str, indent: usize) -> String {
    let indent = " ".repeat(indent);
    // An option stays on one line, so that it can be copied.
    let splitter = textwrap::WordSplitter::Custom(|word| {
        if word.starts_with("--") {
            Vec::new()
        } else {
            textwrap::WordSplitter::HyphenSplitter.split_points(word)
        }
    });
    let options = match terminal {
        Some(columns) => fit::options(columns.min(WIDTH)),
        None => textwrap::Options::new(WIDTH).word_splitter(splitter),
    };
    let options = options.subsequent_indent(&indent);
    let Some((first, rest)) = text.split_once('\n') else { return textwrap::fill(text, options) };
    // The library measures the line after a break with the initial indent.
    textwrap::fill(first, &options) + "\n" + &textwrap::fill(rest, options.initial_indent(&indent))
}

/// `text` on one line and without passwords, with an escape like `\u001b` for each character that
/// would control the terminal or the direction of writing. The escapes are those of JSON, which thus
/// keeps its meaning.
pub(crate) fn printable(text: &str) -> String {
    escaped(&masked(text), &[])
}

/// Like [`printable`], for text that may quote a program's output. Its tabs, as in a stack trace,
/// become spaces.
pub(crate) fn printable_quote(text: &str) -> String {
    escaped(&masked(text), &['\t']).replace('\t', "    ")
}

/// Like [`printable`], but keeps line breaks and tabs.
pub(crate) fn printable_lines(text: &str) -> String {
    escaped(&masked(text), &['\n', '\t'])
}

/// Like [`leasehold_world::counted`], for a noun whose plural is not made with "s".
pub(crate) fn counted_as(count: u64, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

/// A path as one word of a command that can be copied into a shell.
pub(crate) fn shell_word(path: &std::path::Path) -> String {
    let word = shell_argument(path);
    if path.to_string_lossy().starts_with('-') { format!("./{word}") } else { word }
}

/// A command as it can be copied into a shell.
pub(crate) fn shell_command(command: &[std::ffi::OsString]) -> String {
    let program = command.iter().take(1).map(|program| shell_word(program.as_ref()));
    let arguments = command.iter().skip(1).map(shell_argument);
    program.chain(arguments).collect::<Vec<_>>().join(" ")
}

/// Like [`shell_word`], for any argument: an option or a script stays as it is.
pub(crate) fn shell_argument(argument: impl AsRef<std::ffi::OsStr>) -> String {
    let argument = argument.as_ref();
    let lossy = argument.to_string_lossy();
    let text = masked_argument(&lossy);
    // Printing would change these: the marks of colours, and a workflow command.
    let is_changed = text
        .contains(|letter| is_hidden(letter) || matches!(letter, '\u{2061}'..='\u{2064}'))
        || text.contains("##[");
    if !is_changed
        && argument.to_str().is_some()
        && let Ok(quoted) = shlex::try_quote(&text)
    {
        return quoted.into();
    }
    // In these quotes, bash and zsh turn octal escapes into bytes, in any locale.
    let bytes = if text == lossy { argument.as_encoded_bytes() } else { text.as_bytes() };
    let mut word = "$'".to_owned();
    for &byte in bytes {
        if matches!(byte, b' '..=b'~') && !b"\\'[".contains(&byte) {
            word.push(char::from(byte));
        } else {
            // Writing to a string cannot fail.
            let _ = write!(word, "\\{byte:03o}");
        }
    }
    word + "'"
}

/// Whether a character would act on the text around it, or hide in it, instead of being shown.
fn is_hidden(character: char) -> bool {
    let sets_direction = matches!(
        character,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{206f}'
    );
    let breaks_line = matches!(character, '\u{2028}' | '\u{2029}');
    // The joiners U+200C and U+200D are parts of words and of emoji.
    let is_invisible =
        matches!(character, '\u{200b}' | '\u{2060}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}');
    let breaks_xml = matches!(character, '\u{fffe}' | '\u{ffff}');
    character.is_control() || sets_direction || breaks_line || is_invisible || breaks_xml
}

fn escaped(text: &str, kept: &[char]) -> String {
    let is_plain = |byte: u8| matches!(byte, b' '..=b'~') || byte == b'\n' && kept.contains(&'\n');
    if text.bytes().all(is_plain) {
        return text.to_owned();
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_hidden(character) && !kept.contains(&character) {
            escaped += &format!("\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// A progress bar with `length` units. `template` is in the syntax of indicatif, and `{time}` in it
/// shows the time so far and the time left.
pub(crate) fn bar(length: u64, template: &str, hidden: bool) -> ProgressBar {
    let bar = if hidden { ProgressBar::hidden() } else { ProgressBar::new(length) };
    // The message is cut off at the edge of the terminal.
    if let Ok(style) = ProgressStyle::with_template(&template.replace("{msg}", "{wide_msg}")) {
        bar.set_style(style.with_key("time", |state: &ProgressState, text: &mut dyn Write| {
            let _ =
                text.write_str(&time_text(state.elapsed(), state.pos(), state.len().unwrap_or(0)));
        }));
    }
    bar
}

/// Has no estimate until there is something to base it on. The estimate of indicatif begins with 0.
fn time_text(elapsed: Duration, done: u64, total: u64) -> String {
    let so_far = format!("{:#}", HumanDuration(elapsed));
    if elapsed < Duration::from_secs(1) || done == 0 || done >= total {
        return so_far;
    }
    let left = elapsed.as_secs_f64() * (total - done) as f64 / done as f64;
    format!(
        "{so_far}, about {:#} left",
        HumanDuration(Duration::from_secs_f64(left.clamp(1.0, 1e9)))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_is_shown_once_it_can_be_estimated() {
        assert_eq!(time_text(Duration::from_secs(5), 0, 40), "5s");
        assert_eq!(time_text(Duration::ZERO, 1, 40), "0s");
        assert_eq!(time_text(Duration::from_secs(5), 10, 40), "5s, about 15s left");
    }
}
