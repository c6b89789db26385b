//! The result of a command as text for a terminal, as Markdown for a file, or as JSON for a
//! program.

use anstyle::{AnsiColor, Style};
use comfy_table::{
    CellAlignment, ColumnConstraint, ContentArrangement, Table as Grid, Width, presets,
};
use serde::Serialize;
use strum::IntoStaticStr;

use crate::exit::{ExitStatus, Failure, print_styled, print_verbatim};
use crate::layout::{Stream, WIDTH, fitted, printable_lines, wrapped_for};

/// How serious a finding is. The order is that in which findings are sorted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "snake_case")]
pub enum Level {
    Error,
    Warning,
    Note,
    Ok,
}

/// The result of a command.
///
/// `--json` prints `data`, a type that derives [`Serialize`]. The blocks are the same result as
/// text.
#[derive(Debug)]
pub struct Report<T> {
    data: T,
    blocks: Vec<Block>,
}

#[derive(Debug)]
enum Block {
    Heading { depth: usize, text: String },
    Text(String),
    Item(String),
    Advice(String),
    Code(String),
    Verbatim(String),
    Table { header: Vec<String>, rows: Vec<Vec<String>> },
    Finding { level: Level, text: String, advice: String },
}

impl<T: Serialize> Report<T> {
    pub fn new(data: T) -> Report<T> {
        Report { data, blocks: Vec::new() }
    }

    /// Adds a heading; `depth` is 1 for the title.
    pub fn heading(&mut self, depth: usize, text: impl Into<String>) {
        self.blocks.push(Block::Heading { depth, text: shown(text) });
    }

    /// Adds a paragraph.
    pub fn text(&mut self, text: impl Into<String>) {
        self.blocks.push(Block::Text(shown(text)));
    }

    /// Adds an entry of a list.
    pub(crate) fn item(&mut self, text: impl Into<String>) {
        self.blocks.push(Block::Item(shown(text)));
    }

    /// Says what to do about the last finding, below its details.
    pub(crate) fn advice(&mut self, text: impl Into<String>) {
        self.blocks.push(Block::Advice(shown(text)));
    }

    /// Sets what follows apart, unless that was just done.
    pub(crate) fn blank_line(&mut self) {
        if !matches!(self.blocks.last(), Some(Block::Text(text)) if text.is_empty()) {
            self.text("");
        }
    }

    /// Adds preformatted lines, such as the steps of a run. A narrow terminal wraps them, except
    /// for the commands of this program.
    pub fn code(&mut self, text: impl Into<String>) {
        self.blocks.push(Block::Code(shown(text)));
    }

    /// Adds lines to copy, such as source code. They are never wrapped.
    pub(crate) fn verbatim(&mut self, text: impl Into<String>) {
        self.blocks.push(Block::Verbatim(shown(text)));
    }

    /// Adds a table, unless it has no rows. Columns of numbers are right-aligned.
    pub fn table<Row: IntoIterator<Item: Into<String>>>(
        &mut self,
        header: impl IntoIterator<Item: Into<String>>,
        rows: impl IntoIterator<Item = Row>,
    ) {
        let header = header.into_iter().map(shown).collect();
        let cells = |row: Row| row.into_iter().map(shown).collect();
        let rows: Vec<Vec<String>> = rows.into_iter().map(cells).collect();
        if !rows.is_empty() {
            self.blocks.push(Block::Table { header, rows });
        }
    }

    /// Adds a finding. `advice` tells the user what to do, and may be empty.
    pub fn finding(&mut self, level: Level, text: impl Into<String>, advice: impl Into<String>) {
        self.blocks.push(Block::Finding { level, text: shown(text), advice: shown(advice) });
    }

    /// Adds one finding that only names several, unless there are none.
    pub(crate) fn names(
        &mut self,
        level: Level,
        label: &str,
        names: impl Iterator<Item: Into<String>>,
    ) {
        let mut names: Vec<String> = names.map(Into::into).collect();
        names.dedup();
        if !names.is_empty() {
            self.finding(level, format!("{label}{}", names.join(", ")), "");
        }
    }

    /// Prints the report to standard output.
    pub fn print(&self, json: bool) -> Result<(), Failure> {
        if json {
            print_verbatim(self.json()?);
        } else {
            print_styled(&self.terminal(Stream::Output.columns()));
        }
        Ok(())
    }

    pub(crate) fn json(&self) -> Result<String, Failure> {
        serde_json::to_string_pretty(&self.data).map_err(Failure::Json)
    }

    /// The report as text with colours, for a terminal with so many columns, or else for a pipe.
    pub(crate) fn terminal(&self, columns: Option<usize>) -> String {
        let wrapped = |text: &str, indent| wrapped_for(columns, text, indent);
        let indented =
            |text: &str| text.lines().map(|line| format!("    {line}\n")).collect::<String>();
        let mut text = String::new();
        for block in &self.blocks {
            let lines = match block {
                Block::Heading { text: heading, .. } => {
                    let gap = if text.is_empty() { "" } else { "\n" };
                    let bold = Style::new().bold();
                    format!("{gap}{bold}{}{bold:#}", wrapped(heading, 0))
                }
                Block::Text(text) => wrapped(text, 0),
                Block::Item(text) => wrapped(&format!("- {text}"), 2),
                Block::Advice(text) => wrapped(&format!("  → {text}"), 2),
                Block::Code(text) => columns
                    .map_or_else(|| indented(text), |columns| fitted(&indented(text), columns)),
                Block::Verbatim(text) => indented(text),
                Block::Table { header, rows } => match columns {
                    Some(columns) => fitted_table(header, rows, columns.min(WIDTH)),
                    None => grid(header, rows).to_string(),
                },
                Block::Finding { level, text, advice } => {
                    let arrow = if advice.is_empty() { "" } else { "\n→ " };
                    let word = coloured(*level, level.name());
                    wrapped(&format!("{word}: {text}{arrow}{advice}"), 2)
                }
            };
            text += lines.trim_end();
            text.push('\n');
        }
        paint(text.trim_end())
    }

    pub fn markdown(&self) -> String {
        let mut text = String::new();
        let mut in_list = false;
        for block in &self.blocks {
            let is_item = matches!(block, Block::Finding { .. });
            let is_next_item = in_list && is_item;
            if !text.is_empty() && !is_next_item {
                text.push('\n');
            }
            in_list = is_item;
            text += &match block {
                Block::Heading { depth, text } => format!("{} {text}", "#".repeat(*depth)),
                Block::Text(text) | Block::Advice(text) => text.clone(),
                Block::Item(text) => format!("- {text}"),
                Block::Code(text) | Block::Verbatim(text) => {
                    format!("```text\n{}\n```", text.trim_end())
                }
                Block::Table { header, rows } => markdown_table(header, rows),
                Block::Finding { level, text, advice } => {
                    let stop = if advice.is_empty() { "" } else { ". " };
                    format!("- **{}**: {text}{stop}{advice}", level.name())
                }
            };
            text.push('\n');
        }
        text.replace(MARKS, "")
    }
}

/// Any text of a report may quote a file, an argument or a server.
fn shown(text: impl Into<String>) -> String {
    printable_lines(&text.into())
}

impl From<ExitStatus> for Level {
    fn from(status: ExitStatus) -> Level {
        match status {
            ExitStatus::Success => Level::Ok,
            ExitStatus::Incomplete => Level::Warning,
            ExitStatus::Failed | ExitStatus::Unsuitable => Level::Error,
        }
    }
}

impl Level {
    pub(crate) fn name(self) -> &'static str {
        self.into()
    }

    fn style(self) -> Style {
        let colour = match self {
            Level::Error => AnsiColor::Red,
            Level::Warning => AnsiColor::Yellow,
            Level::Note => return Style::new(),
            Level::Ok => AnsiColor::Green,
        };
        Style::new().fg_color(Some(colour.into()))
    }
}

/// Invisible characters that mark where a colour begins or ends until [`paint`] replaces them. They
/// have no width; escape sequences would be counted as text when the columns of a table are
/// measured.
const MARKS: [char; 4] = ['\u{2061}', '\u{2062}', '\u{2063}', '\u{2064}'];
const END: char = MARKS[3];

/// Marks `text` with the colour of `level`, for a paragraph or a table cell.
pub fn coloured(level: Level, text: &str) -> String {
    let mark = match level {
        Level::Error => MARKS[0],
        Level::Warning => MARKS[1],
        Level::Ok => MARKS[2],
        Level::Note => return text.to_owned(),
    };
    // Each word separately, because a line may be wrapped between any two of them.
    let words: Vec<String> = text.split(' ').map(|word| format!("{mark}{word}{END}")).collect();
    words.join(" ")
}

/// Escapes the characters in a user's text that would be taken for marks of [`coloured`].
pub(crate) fn uncoloured(text: &str) -> String {
    let escape = |text: String, mark| text.replace(mark, &format!("\\u{:04x}", u32::from(mark)));
    MARKS.into_iter().fold(text.to_owned(), escape)
}

/// Replaces the marks of [`coloured`] by escape sequences.
fn paint(text: &str) -> String {
    let mut text = text.replace(END, &format!("{:#}", Level::Error.style()));
    for (mark, level) in MARKS.into_iter().zip([Level::Error, Level::Warning, Level::Ok]) {
        text = text.replace(mark, &level.style().to_string());
    }
    text
}

fn is_numeric(rows: &[Vec<String>], column: usize) -> bool {
    let mut cells = rows.iter().filter_map(|row| row.get(column)).filter(|cell| *cell != "-");
    cells.all(|cell| cell.starts_with(|first: char| first.is_ascii_digit()))
}

fn grid(header: &[String], rows: &[Vec<String>]) -> Grid {
    let mut grid = Grid::new();
    grid.load_style(presets::UTF8_BORDERS_ONLY)
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(WIDTH as u16)
        .set_header(header)
        .add_rows(rows);
    for (index, column) in grid.column_iter_mut().enumerate() {
        if is_numeric(rows, index) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    grid
}

/// Column widths of at most `room` in all, with which no word is broken, if there are any.
fn column_widths(header: &[String], rows: &[Vec<String>], room: usize) -> Option<Vec<usize>> {
    let widest = |column: usize, separators: &[char]| {
        let cells = rows.iter().filter_map(|row| row.get(column)).chain([&header[column]]);
        let parts = cells.flat_map(|cell| cell.split(separators));
        parts.map(console::measure_text_width).max().unwrap_or(0).max(1)
    };
    let columns = 0..header.len();
    let unwrapped: Vec<usize> = columns.clone().map(|column| widest(column, &['\n'])).collect();
    let mut widths: Vec<usize> =
        columns.clone().map(|column| widest(column, &[' ', '\n'])).collect();
    // The rest goes to the narrowest of the columns that are wrapped.
    for _ in 0..room.checked_sub(widths.iter().sum())? {
        let wrapped = columns.clone().filter(|&column| widths[column] < unwrapped[column]);
        let Some(narrowest) = wrapped.min_by_key(|&column| widths[column]) else { break };
        widths[narrowest] += 1;
    }
    Some(widths)
}

/// A table in which no word is broken. If there is no room for that, it loses its frame, and at last
/// each cell gets a line.
fn fitted_table(header: &[String], rows: &[Vec<String>], width: usize) -> String {
    let count = header.len();
    let styles = [
        (presets::UTF8_BORDERS_ONLY, (1, 1), 3 * count + 1),
        (presets::NOTHING, (0, 2), 2 * count.saturating_sub(1)),
    ];
    for (style, padding, spacing) in styles {
        let Some(widths) = column_widths(header, rows, width.saturating_sub(spacing)) else {
            continue;
        };
        let mut grid = grid(header, rows);
        grid.load_style(style).set_content_arrangement(ContentArrangement::Disabled);
        for (column, width) in grid.column_iter_mut().zip(widths) {
            let width = Width::Fixed(width as u16 + padding.0 + padding.1);
            column.set_padding(padding).set_constraint(ColumnConstraint::Absolute(width));
        }
        return grid.trim_fmt();
    }
    let paragraph = |row: &Vec<String>| {
        let cells = header.iter().zip(row).filter(|(_, cell)| !cell.is_empty());
        let cells = cells.map(|(name, cell)| match name.as_str() {
            "" => cell.replace('\n', " "),
            name => format!("{name}: {cell}").replace('\n', " "),
        });
        wrapped_for(Some(width), &cells.collect::<Vec<_>>().join("\n"), 2) + "\n"
    };
    rows.iter().map(paragraph).collect()
}

fn markdown_table(header: &[String], rows: &[Vec<String>]) -> String {
    let line = |cells: &[String]| format!("| {} |", cells.join(" | "));
    let alignment = |column| if is_numeric(rows, column) { "---:" } else { "---" }.to_owned();
    let alignments: Vec<String> = (0..header.len()).map(alignment).collect();
    let mut lines = vec![line(header), line(&alignments)];
    for row in rows {
        let escaped: Vec<String> = row.iter().map(|cell| cell.replace('|', "\\|")).collect();
        lines.push(line(&escaped));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> Report<[u8; 2]> {
        let mut report = Report::new([1, 2]);
        report.heading(1, "Servers");
        report.text("Two servers were checked.");
        let rows = [["a|b", "7"], ["c", "12"]];
        report.table(["server", "keys"], rows.map(|row| row.map(str::to_owned)));
        report.finding(Level::Warning, "one is slow", "choose another");
        report.finding(Level::Ok, coloured(Level::Ok, "all answer"), "");
        report
    }

    #[test]
    fn colours_do_not_change_the_layout_of_terminal_output() {
        let plain = anstream::adapter::strip_str(&report().terminal(None)).to_string();
        let expected = "\
Servers
Two servers were checked.
┌───────────────┐
│ server   keys │
╞═══════════════╡
│ a|b         7 │
│ c          12 │
└───────────────┘
warning: one is slow
  → choose another
ok: all answer";
        assert_eq!(plain, expected);
        let green = Level::Ok.style();
        assert!(report().terminal(None).contains(&format!("{green}all{green:#}")));
    }

    #[test]
    fn a_narrow_table_loses_its_frame_and_then_its_columns_but_breaks_no_word() {
        let mut report = Report::new(());
        report.table(["failure", "verdict"], [["works_after_pause", "not checked"]]);
        let framed = "\
┌─────────────────────────────┐
│ failure             verdict │
╞═════════════════════════════╡
│ works_after_pause   not     │
│                     checked │
└─────────────────────────────┘";
        assert_eq!(report.terminal(Some(31)), framed);
        let plain = "failure            verdict\nworks_after_pause  not checked";
        assert_eq!(report.terminal(Some(30)), plain);
        assert_eq!(
            report.terminal(Some(25)),
            "failure:\n  works_after_pause\n  verdict: not checked"
        );
    }

    #[test]
    fn markdown_and_json_contain_the_same_report() {
        let expected = "\
# Servers

Two servers were checked.

| server | keys |
| --- | ---: |
| a\\|b | 7 |
| c | 12 |

- **warning**: one is slow. choose another
- **ok**: all answer
";
        assert_eq!(report().markdown(), expected);
        assert_eq!(report().json().unwrap(), "[\n  1,\n  2\n]");
    }

    #[test]
    fn long_lines_are_wrapped_and_empty_tables_are_omitted() {
        let mut report = Report::new(());
        report.text("word ".repeat(60));
        report.table(["cell"], [[coloured(Level::Error, &"word ".repeat(60))]]);
        report.table(["nothing"], [[""; 1]; 0]);
        let text = anstream::adapter::strip_str(&report.terminal(None)).to_string();
        assert!(text.lines().all(|line| line.chars().count() <= WIDTH), "{text}");
        assert!(!text.contains("nothing"), "{text}");
    }
}
