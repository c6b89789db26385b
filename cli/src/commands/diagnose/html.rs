//! The diagnosis as one page, without scripts or anything to load.

use leasehold_history::{Caveat, Group, KEY_COLUMNS, Summary, advice};

use super::timelines;
use crate::page::{document, element, escaped, folded, with_code};
use crate::report::Level;

const LIST_ITEMS: usize = 20;
const EXAMPLES: usize = 20;
/// Further rows are folded.
const OPEN_ROWS: usize = 10;

pub(super) fn page(summary: &Summary<'_>) -> String {
    let (severity, verdict) = summary.verdict();
    let level = severity.map_or(Level::Ok, Level::from).name();
    let (urgent, others) = summary.caveats_by_urgency(LIST_ITEMS);
    let lines = [summary.reading.report.coverage()]
        .into_iter()
        .chain(urgent.into_iter().map(|caveat| caveat.text));
    let coverage: String = lines.map(|line| element("p", &line)).collect();
    let causes: String = summary.groups.iter().map(|group| cause(summary, group)).collect();
    let limits = limits(&others);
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

fn limits(caveats: &[Caveat]) -> String {
    let mut items = String::new();
    for caveat in caveats {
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
    let waits = summary.keys.iter().filter_map(|stats| summary.waits(stats));
    let waits = Vec::from_iter(waits.map(|line| element("p", &line)));
    let waits = if waits.is_empty() {
        String::new()
    } else {
        folded(&waits, OPEN_ROWS, "key", <[String]>::concat)
    };
    format!("<h2>Keys</h2>{}{waits}", folded(&rows, OPEN_ROWS, "key", table))
}
