//! The words of a log, without the colours, escapes, case and punctuation that loggers change.

/// The most bytes that `…` in a phrase stands for: enough for a key, but not for a page of a log.
const LONGEST_GAP: usize = 200;

/// How the character that begins a colour is written, apart from JSON's `\u001b`.
const ESCAPES: [&str; 7] = ["\\x1b[", "\\x1B[", "\\033[", "#033[", "\\e[", "^[[", "ESC["];

/// Words in lower case, each between two spaces.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Words(pub(super) String);

impl Words {
    pub(super) fn of(text: &str) -> Words {
        // A shell removes the apostrophes from a line that is not quoted.
        let text = unescaped(text).to_lowercase().replace(['\'', '’'], "");
        // Only the `#` tells go-redsync's `node #0` from any other node.
        let text = text.replace('#', " # ");
        let words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '#');
        let words = words.filter(|word| !word.is_empty());
        Words(words.fold(" ".to_owned(), |all, word| all + word + " "))
    }

    /// Whether the words of `phrase` follow each other. One `…` in it stands for any words.
    pub(super) fn contains(&self, phrase: &str) -> bool {
        let Some((start, end)) = phrase.split_once('…') else {
            return self.0.contains(&Words::of(phrase).0);
        };
        let Words(start) = Words::of(start);
        let Words(end) = Words::of(end);
        self.0.match_indices(&start).any(|(at, _)| {
            let rest = &self.0.as_bytes()[at + start.len() - 1..];
            rest.windows(end.len()).take(LONGEST_GAP).any(|window| window == end.as_bytes())
        })
    }

    pub(super) fn without(&self, phrase: &str) -> Words {
        Words(self.0.replace(&Words::of(phrase).0, " … "))
    }
}

/// `text` without colour codes, and with the characters for the escapes of a quoted string.
pub(super) fn unescaped(text: &str) -> String {
    // Syslog writes a line break as `#012`.
    let text = ESCAPES
        .iter()
        .fold(text.replace("#012", " "), |text, escape| text.replace(escape, "\x1b["));
    let decoded = replace_after(&text, "\\", |rest| {
        let code = rest.strip_prefix('u').and_then(|rest| rest.get(..4));
        match code.and_then(|code| u32::from_str_radix(code, 16).ok()) {
            Some(code) => (char::from_u32(code), 5),
            None if rest.starts_with(['n', 'r', 't']) => (Some(' '), 1),
            None => (None, 0),
        }
    });
    let decoded =
        ["\x1b[m", "\x1b[K", "\x1b"].iter().fold(decoded, |it, code| it.replace(code, ""));
    // Copying from a terminal often loses the first character of a colour code.
    replace_after(&decoded, "[", |rest| {
        let digits = rest.bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b';')).count();
        let is_colour = digits > 0 && rest[digits..].starts_with('m');
        if is_colour { (None, digits + 1) } else { (Some('['), 0) }
    })
}

/// Replaces each `mark` and some bytes after it. `read` returns the replacement, and how many bytes.
fn replace_after(text: &str, mark: &str, read: impl Fn(&str) -> (Option<char>, usize)) -> String {
    let mut parts = text.split(mark);
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (replacement, length) = read(part);
        replaced.extend(replacement);
        replaced += &part[length..];
    }
    replaced
}
