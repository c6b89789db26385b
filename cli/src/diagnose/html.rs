//! The diagnosis as one page, without scripts or anything to load.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use leasehold_history::{Group, KEY_COLUMNS, NO_TRACE, Summary, advice};
use leasehold_world::counted;
use quick_xml::escape::escape;

use super::timelines;
use crate::layout::printable;
use crate::report::Level;

const STYLE: &str = include_str!("page.css");
const DOCTYPE: &str = "<!doctype html>";
const LIST_ITEMS: usize = 20;
const EXAMPLES: usize = 20;
/// Further rows are folded.
const OPEN_ROWS: usize = 10;

/// Whether the file is empty or a page.
pub(crate) fn may_replace(path: &Path) -> bool {
    let mut start = Vec::new();
    let read = |file: File| file.take(DOCTYPE.len() as u64).read_to_end(&mut start);
    path.is_file()
        && File::open(path).and_then(read).is_ok()
        && (start.is_empty() || start.eq_ignore_ascii_case(DOCTYPE.as_bytes()))
}

pub(super) fn page(summary: &Summary<'_>) -> String {
    let (severity, verdict) = summary.verdict();
    let level = severity.map_or(Level::Ok, Level::from).name();
    let blind_spots =
        summary.caveats(LIST_ITEMS).into_iter().filter(|caveat| caveat.kind == NO_TRACE);
    let lines = [summary.reading.report.coverage()]
        .into_iter()
        .chain(blind_spots.map(|caveat| caveat.text));
    let coverage: String = lines.map(|line| element("p", &line)).collect();
    let causes: String = summary.groups.iter().map(|group| cause(summary, group)).collect();
    let limits = limits(summary);
    let keys = keys(summary);
    let timelines = timelines::of_keys(summary);
    let logs = escaped(&summary.reading.names.join(", "));
    let tokens = if summary.options.shows_tokens { "shown in full" } else { "hashed" };
    let version = env!("CARGO_PKG_VERSION");
    let body = format!(
        r#"<header class="{level}"><h1>{verdict}</h1>{coverage}</header>
<main>{causes}{limits}{keys}{timelines}</main>
<footer><p>Seen: the log proves it. Inferred: it is the most likely explanation.</p>
<p>Written by leasehold {version} from {logs}. Tokens are {tokens}.</p></footer>"#
    );
    document(&format!("{verdict} · leasehold diagnose"), &body)
}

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
    escape(printable(text)).into_owned()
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
pub(super) fn folded(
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

fn cause(summary: &Summary<'_>, group: &Group<'_>) -> String {
    let examples = group.examples().into_iter().take(EXAMPLES).map(|(finding, incident)| {
        let caption = element("figcaption", &summary.caption(finding, incident));
        let timeline = timelines::of_incident(summary, finding, incident);
        format!("<figure>{caption}{timeline}</figure>\n")
    });
    format!(
        "<section class=\"cause {level}\"><p class=\"level\">{level} · {}</p>{}{}\
         <p><strong>What to change.</strong> {}</p>{}</section>\n",
        element("code", &group.label()),
        element("h2", group.cause.description()),
        element("p", &group.extent(LIST_ITEMS)),
        with_code(&advice(group.cause, &group.findings)),
        folded(&examples.collect::<Vec<_>>(), 1, "example", <[String]>::concat),
        level = Level::from(group.severity()).name(),
    )
}

fn limits(summary: &Summary<'_>) -> String {
    let mut items = String::new();
    for caveat in summary.caveats(LIST_ITEMS).into_iter().filter(|caveat| caveat.kind != NO_TRACE) {
        let level = Level::from(caveat.level).name();
        let text = escaped(&caveat.text);
        items += &format!("<li><span class=\"level {level}\">{level}:</span> {text}</li>\n");
    }
    if items.is_empty() {
        items
    } else {
        format!("<h2>Limits of this verdict</h2><ul>{items}</ul>")
    }
}

fn keys(summary: &Summary<'_>) -> String {
    if summary.keys.is_empty() {
        return String::new();
    }
    let row = |cells: [String; 8]| {
        // A narrow screen shows the name of the column in each cell.
        let cell = |(name, text): (&&str, &String)| {
            format!("<td data-column=\"{name}\">{}</td>", escaped(text))
        };
        format!("<tr>{}</tr>\n", KEY_COLUMNS.iter().zip(&cells).map(cell).collect::<String>())
    };
    let rows: Vec<String> = summary.keys.iter().map(|stats| row(summary.key_row(stats))).collect();
    let header = KEY_COLUMNS.map(|name| element("th", name)).concat();
    let table = |rows: &[String]| {
        format!("<table><thead><tr>{header}</tr></thead><tbody>{}</tbody></table>", rows.concat())
    };
    format!("<h2>Keys</h2>{}", folded(&rows, OPEN_ROWS, "key", table))
}
