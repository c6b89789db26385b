//! What goes wrong when a file is pasted from a web page or a chat.

/// What to do about a line of TOML with a syntax error, if the way in which it was pasted explains that.
pub fn remedy_for_pasted(line: &str) -> Option<&'static str> {
    if line.trim_start().starts_with("```") {
        Some("remove the lines of the Markdown fence")
    } else if line.contains(['\u{a0}', '\u{202f}']) {
        Some("replace the no-break spaces with ordinary ones")
    } else if line.contains(['\u{200b}', '\u{2060}', '\u{feff}']) {
        Some("the line has an invisible character, so type it again")
    } else if line.contains(['“', '”', '„', '‘', '’']) {
        Some("replace the curly quotes with straight quotes")
    } else {
        None
    }
}
