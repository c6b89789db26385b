//! The story of a schedule, with the copies side by side.

use leasehold_program_tester::{MomentKind, Timeline};
use textwrap::core::display_width;

use super::text::shown;
use crate::page::{element, escaped};

/// For a moment of a web server that may belong to any of its clients.
const UNKNOWN: &str = "either copy:";

/// With their indent, the columns take at most 80.
pub(super) fn text_width() -> usize {
    crate::layout::width().min(80) - 4
}

/// One for each copy.
fn headings(timeline: &Timeline) -> Vec<String> {
    let last = timeline.moments.iter().filter_map(|moment| moment.copy).fold(1, usize::max);
    (0..=last).map(|copy| format!("copy {}", copy + 1)).collect()
}

/// Shortens a list of columns or tables until its request takes two rows, but keeps a mark such as `<- STALE`, and an
/// outcome such as "but is refused".
fn in_two_rows(text: &str, width: usize) -> String {
    let (mut request, mark) =
        text.split_at(text.rfind(" <- ").or(text.rfind(", but ")).unwrap_or(text.len()));
    let mut rows = wrapped(text, width);
    while let Some((shorter, _)) = request.rsplit_once(", ").filter(|_| rows.lines().count() > 2) {
        request = shorter;
        rows = wrapped(&format!("{request}, ...{mark}"), width);
    }
    rows
}

fn wrapped(text: &str, width: usize) -> String {
    textwrap::fill(text, textwrap::Options::new(width).subsequent_indent("  "))
}

/// A column for each copy. They are at most `width` wide together. Minor moments need `is_whole`.
pub(super) fn columns(timeline: &Timeline, width: usize, is_whole: bool) -> String {
    let headings = headings(timeline);
    let count = headings.len();
    let each = (width.saturating_sub(3 * (count - 1)) / count).max(1);
    let padded =
        |text: &str| text.to_owned() + &" ".repeat(each.saturating_sub(display_width(text)));
    let row = |cells: Vec<String>| cells.join(" | ").trim_end().to_owned() + "\n";

    let mut table = row(headings.iter().map(|heading| padded(heading)).collect());
    table += &(vec!["-".repeat(each); count].join("-+-") + "\n");
    // The finding itself is said elsewhere.
    let moments = timeline.moments.iter().filter(|moment| moment.kind != MomentKind::Finding);
    for moment in moments.filter(|moment| is_whole || !moment.is_minor) {
        // The library takes an ellipsis for two columns.
        let text = shown(&moment.text).replace('…', "...");
        let place = shown(&moment.place());
        let Some(copy) = moment.copy else {
            table += &(wrapped(&format!("{UNKNOWN} {text}{place}"), width) + "\n");
            continue;
        };
        let cell = if is_whole { wrapped(&text, each) } else { in_two_rows(&text, each) };
        let fits =
            display_width(cell.lines().last().unwrap_or_default()) + display_width(&place) <= each;
        let is_worth_row =
            is_whole || moment.is_about_stale_value() || moment.kind == MomentKind::Fault;
        let cell = match (fits, is_worth_row) {
            (true, _) => cell + &place,
            (false, true) => format!("{cell}\n{}", wrapped(&format!(" {place}"), each)),
            (false, false) => cell,
        };
        for line in cell.lines() {
            table +=
                &row((0..count).map(|it| padded(if it == copy { line } else { "" })).collect());
        }
    }
    if !is_whole && has_minor(timeline) {
        table += "(shortened; --verbose and --html show more)\n";
    }
    table
}

fn has_minor(timeline: &Timeline) -> bool {
    timeline.moments.iter().any(|moment| moment.is_minor)
}

/// The timeline as an HTML table, with the times and the finding. Minor moments are folded.
pub(super) fn table(timeline: &Timeline) -> String {
    let headings = headings(timeline);
    let count = headings.len();
    let rows = timeline.moments.iter().map(|moment| {
        let text = escaped(&(moment.text.clone() + &moment.place()));
        let class = match moment.kind {
            _ if moment.is_about_stale_value() => "found",
            MomentKind::Program => "held",
            MomentKind::Rival => "second",
            MomentKind::Fault => "fault",
            MomentKind::Finding => "found",
        };
        let empty = |cells| "<td></td>".repeat(cells);
        let cells = match moment.copy {
            Some(copy) => format!(
                "{}<td class=\"{class}\">{text}</td>{}",
                empty(copy),
                empty(count - copy - 1)
            ),
            None if moment.kind == MomentKind::Finding => {
                format!("<td class=\"{class}\" colspan=\"{count}\">{text}</td>")
            }
            None => format!("<td class=\"note\" colspan=\"{count}\">{UNKNOWN} {text}</td>"),
        };
        let class = if moment.is_minor { " class=\"minor\"" } else { "" };
        format!("<tr{class}><th>{:.3}s</th>{cells}</tr>\n", moment.at as f64 / 1e6)
    });
    let rows: String = rows.collect();
    let headings: String = headings.iter().map(|heading| element("th", heading)).collect();
    let switch = if has_minor(timeline) { super::page::show_all(timeline) } else { String::new() };
    format!("{switch}<table class=\"race\"><tr><th></th>{headings}</tr>\n{rows}</table>")
}

#[cfg(test)]
mod tests {
    use super::in_two_rows;

    #[test]
    fn a_list_is_shortened_but_not_what_has_become_of_its_request() {
        let read = in_two_rows("select from orders, customers, invoices, payments <- STALE?", 24);
        assert_eq!(read, "select from orders, ...\n  <- STALE?");
        let denial = in_two_rows("tries to acquire shop:locks:orders:4711, but is refused", 26);
        assert!(denial.ends_with("but is refused"), "{denial}");
    }
}
