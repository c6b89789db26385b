//! Lines and progress bars that fit a terminal.

use indicatif::{ProgressBar, ProgressStyle};

/// Maximum width of a line, in columns.
pub(crate) const WIDTH: usize = 100;

/// The width for text on standard output.
pub(crate) fn width() -> usize {
    WIDTH
}

/// Wraps `text` at [`WIDTH`] columns and indents every line but the first by `indent` spaces.
pub(crate) fn wrapped(text: &str, indent: usize) -> String {
    let indent = " ".repeat(indent);
    // An option stays on one line, so that it can be copied.
    let splitter = textwrap::WordSplitter::Custom(|word| {
        if word.starts_with("--") {
            Vec::new()
        } else {
            textwrap::WordSplitter::HyphenSplitter.split_points(word)
        }
    });
    let options = textwrap::Options::new(WIDTH).subsequent_indent(&indent).word_splitter(splitter);
    let Some((first, rest)) = text.split_once('\n') else { return textwrap::fill(text, options) };
    // The library measures the line after a break with the initial indent.
    textwrap::fill(first, &options) + "\n" + &textwrap::fill(rest, options.initial_indent(&indent))
}

/// `text` on one line, with an escape like `\u001b` for each character that would control the
/// terminal or the direction of writing. The escapes are those of JSON, which thus keeps its meaning.
pub(crate) fn printable(text: &str) -> String {
    escaped(text, &[])
}

/// Like [`printable`], but keeps line breaks and tabs.
pub(crate) fn printable_lines(text: &str) -> String {
    escaped(text, &['\n', '\t'])
}

/// Like [`leasehold_world::counted`], for a noun whose plural is not made with "s".
pub(crate) fn counted_as(count: u64, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

/// A path as one word of a command that can be copied into a shell.
pub(crate) fn shell_word(path: &std::path::Path) -> String {
    let path = printable(&path.to_string_lossy());
    if path.starts_with('-') { shell_argument(&format!("./{path}")) } else { shell_argument(&path) }
}

/// Like [`shell_word`], for any argument: an option or a script stays as it is.
pub(crate) fn shell_argument(text: &str) -> String {
    let escaped = printable(text);
    if escaped != text {
        // In these quotes, bash and zsh turn the escapes back into their characters.
        return format!("$'{}'", printable(&text.replace('\\', "\\\\").replace('\'', "\\'")));
    }
    shlex::try_quote(text).map_or(escaped, Into::into)
}

fn escaped(text: &str, kept: &[char]) -> String {
    let is_plain = |byte: u8| matches!(byte, b' '..=b'~') || byte == b'\n' && kept.contains(&'\n');
    if text.bytes().all(is_plain) {
        return text.to_owned();
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        let reorders = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        let breaks_xml = matches!(character, '\u{fffe}' | '\u{ffff}');
        if (character.is_control() || reorders || breaks_xml) && !kept.contains(&character) {
            escaped += &format!("\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// A progress bar with `length` units. `template` is in the syntax of indicatif.
pub(crate) fn bar(length: u64, template: &str, hidden: bool) -> ProgressBar {
    let bar = if hidden { ProgressBar::hidden() } else { ProgressBar::new(length) };
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar
}
