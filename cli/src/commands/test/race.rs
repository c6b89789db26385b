//! The story of a schedule, with the two copies side by side.

use leasehold_adversary::{Moment, MomentKind, Timeline};

use super::text::shown;
use crate::page::{element, escaped};

const HEADINGS: [&str; 2] = ["copy 1", "copy 2"];
/// For a moment of a web server that may belong to either of its clients.
const UNKNOWN: &str = "either copy:";

/// The finding itself is said elsewhere.
fn moments(timeline: &Timeline) -> impl Iterator<Item = &Moment> {
    timeline.moments.iter().filter(|moment| moment.kind != MomentKind::Finding)
}

/// Two columns, which are at most `width` wide together.
pub(super) fn columns(timeline: &Timeline, width: usize) -> String {
    let half = (width - 3) / 2;
    let row = |left: &str, right: &str| {
        let padding = " ".repeat(half.saturating_sub(textwrap::core::display_width(left)));
        format!("{left}{padding} | {right}").trim_end().to_owned() + "\n"
    };
    let wrapped = |text: &str, width| {
        textwrap::fill(text, textwrap::Options::new(width).subsequent_indent("  "))
    };
    let mut table = row(HEADINGS[0], HEADINGS[1]) + &format!("{0}-+-{0}\n", "-".repeat(half));
    for moment in moments(timeline) {
        // The library takes an ellipsis for two columns.
        let text = shown(&moment.text).replace('…', "...");
        match moment.copy {
            Some(0) => table.extend(wrapped(&text, half).lines().map(|line| row(line, ""))),
            Some(_) => table.extend(wrapped(&text, half).lines().map(|line| row("", line))),
            None => table += &(wrapped(&format!("{UNKNOWN} {text}"), width) + "\n"),
        }
    }
    table
}

/// The same as HTML, with the times and the finding.
pub(super) fn table(timeline: &Timeline) -> String {
    let rows = timeline.moments.iter().map(|moment| {
        let text = escaped(&moment.text);
        let class = match moment.kind {
            MomentKind::Program => "held",
            MomentKind::Rival => "second",
            MomentKind::Fault => "fault",
            MomentKind::Finding => "found",
        };
        let cells = match moment.copy {
            Some(0) => format!("<td class=\"{class}\">{text}</td><td></td>"),
            Some(_) => format!("<td></td><td class=\"{class}\">{text}</td>"),
            None if moment.kind == MomentKind::Finding => {
                format!("<td class=\"{class}\" colspan=\"2\">{text}</td>")
            }
            None => format!("<td class=\"note\" colspan=\"2\">{UNKNOWN} {text}</td>"),
        };
        format!("<tr><th>{:.3}s</th>{cells}</tr>\n", moment.at as f64 / 1e6)
    });
    let headings = HEADINGS.map(|heading| element("th", heading)).concat();
    format!(
        "<table class=\"race\"><tr><th></th>{headings}</tr>\n{}</table>",
        rows.collect::<String>()
    )
}
