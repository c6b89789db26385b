//! The parts of the pages that commands write. A page has no scripts and loads nothing.

#[cfg(servers)]
pub(crate) mod folds;
pub(crate) mod timeline;

use leasehold_world::counted;
use quick_xml::escape::escape;

use crate::layout::printable_quote;

const STYLE: &str = include_str!("style.css");
const DOCTYPE: &str = "<!doctype html>";

/// A page with this markup as its title and its body. It is also XML if they are.
pub(crate) fn document(title: &str, body: &str) -> String {
    format!(
        r#"{DOCTYPE}
<html lang="en">
<head>
<meta charset="utf-8"/>
<meta name="viewport" content="width=device-width, initial-scale=1"/>
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'"/>
<title>{title}</title>
<style>{STYLE}</style>
</head>
<body>
{body}
</body>
</html>
"#
    )
}

/// Any text as the content of an element or an attribute.
pub(crate) fn escaped(text: &str) -> String {
    escape(printable_quote(text)).into_owned()
}

pub(crate) fn element(name: &str, text: &str) -> String {
    format!("<{name}>{}</{name}>", escaped(text))
}

/// Text in which backticks enclose code.
pub(crate) fn with_code(text: &str) -> String {
    let parts = text.split('`').zip([false, true].into_iter().cycle());
    parts
        .map(|(part, is_code)| if is_code { element("code", part) } else { escaped(part) })
        .collect()
}

/// The first `open` parts, and the others behind a click. `join` makes markup of each half.
pub(crate) fn folded(
    parts: &[String],
    open: usize,
    noun: &str,
    join: impl Fn(&[String]) -> String,
) -> String {
    match parts.split_at(open.min(parts.len())) {
        (all, []) => join(all),
        (first, rest) => {
            let label = element("summary", &counted(rest.len(), &format!("more {noun}")));
            format!("{}<details>{label}{}</details>\n", join(first), join(rest))
        }
    }
}
