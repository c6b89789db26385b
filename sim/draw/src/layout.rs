//! Computes all positions: a column for each lane and a row for each step.
//!
//! Time runs downwards, so every step has room for text. The clients are on both sides of the
//! nodes, so the direction of an arrow shows which client a message belongs to.

use leasehold_world::LockFailure;

use crate::header::clock;
use crate::legend;
use crate::scene::{Lane, Scene};
use crate::shapes::wrapped;

pub(crate) const BAR_HALF_WIDTH: f64 = 15.0;
/// The right edge of the step numbers.
pub(crate) const STEP_X: f64 = 38.0;
/// The width reserved for labels next to a client.
const CLIENT_LABEL_WIDTH: f64 = 166.0;
/// The distance between two nodes, with room for labels.
const NODE_GAP: f64 = 132.0;
/// The distance between a client and the nearest node.
const CLIENT_GAP: f64 = 118.0;
/// The width of the sentences, in pixels and in characters.
const SENTENCE_WIDTH: f64 = 352.0;
const SENTENCE_COLUMNS: usize = 56;
pub(crate) const LINE_HEIGHT: f64 = 12.5;
/// The height of a row with one line of text.
const ROW_HEIGHT: f64 = 22.0;
/// The height of a row in which only time passes.
const TIME_ROW_HEIGHT: f64 = 18.0;
/// The lane names are repeated after this distance.
const NAMES_EVERY: f64 = 1000.0;
const NAMES_HEIGHT: f64 = 34.0;
/// The lanes continue this far below the last step.
const LANE_TAIL: f64 = 40.0;

/// What is around the lanes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    /// A heading and a legend.
    Complete,
    /// Nothing.
    Bare,
}

/// The position and text of one step.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) top: f64,
    /// The y coordinate at which messages and bars start and end.
    pub(crate) y: f64,
    pub(crate) bottom: f64,
    /// The clock reading, if it is shown.
    pub(crate) clock: Option<String>,
    /// What the step did, split into lines.
    pub(crate) sentence: Vec<String>,
    pub(crate) captions: Vec<Caption>,
}

/// A line below the sentence of a step.
#[derive(Clone, Debug)]
pub(crate) struct Caption {
    pub(crate) text: String,
    pub(crate) kind: CaptionKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CaptionKind {
    /// The main failure.
    Breaks,
    /// Another failure.
    AlsoBreaks,
    /// The step is part of the root cause.
    Reason,
}

/// All positions of a diagram.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    pub(crate) width: f64,
    pub(crate) height: f64,
    /// The right edge of the clock readings.
    pub(crate) clock_x: f64,
    /// The left and right edge of the lanes' background.
    pub(crate) background: (f64, f64),
    /// The left edge of the sentences.
    pub(crate) sentence_x: f64,
    /// The top and bottom of the lanes.
    pub(crate) lanes: (f64, f64),
    /// The y coordinates at which the lane names are shown.
    pub(crate) names: Vec<f64>,
    /// The y coordinate and the label of each long period without events.
    pub(crate) idle_gaps: Vec<(f64, String)>,
    /// One row per step.
    pub(crate) rows: Vec<Row>,
    clients: Vec<f64>,
    nodes: Vec<f64>,
}

impl Layout {
    /// Lays out `scene`. `label_lines` returns the largest number of labels that a lane has at a
    /// step.
    pub(crate) fn new(scene: &Scene, frame: Frame, label_lines: impl Fn(usize) -> usize) -> Layout {
        let clock_x = STEP_X + if scene.in_ticks { 38.0 } else { 74.0 };
        let left = clock_x + 14.0;
        let mut x = left;
        let mut clients = Vec::new();
        for _ in (0..scene.clients).filter(|&c| is_left(c, scene.clients)) {
            x += CLIENT_LABEL_WIDTH + BAR_HALF_WIDTH;
            clients.push(x);
        }
        x += CLIENT_GAP - NODE_GAP;
        let mut nodes = Vec::new();
        for _ in 0..scene.nodes {
            x += NODE_GAP;
            nodes.push(x);
        }
        let mut gap = CLIENT_GAP;
        for _ in (0..scene.clients).filter(|&c| !is_left(c, scene.clients)) {
            x += gap;
            clients.push(x);
            gap = CLIENT_LABEL_WIDTH + BAR_HALF_WIDTH;
        }
        x += BAR_HALF_WIDTH + if scene.clients > 1 { CLIENT_LABEL_WIDTH } else { CLIENT_GAP - 8.0 };
        let (width, heading, legend) = match frame {
            Frame::Complete => {
                let width = (x + SENTENCE_WIDTH).max(legend::WIDTH);
                (width, scene.annotations.height(width), legend::height(scene))
            }
            Frame::Bare => (x + SENTENCE_WIDTH, 0.0, 0.0),
        };
        let Rows { rows, names, idle_gaps } = Rows::new(scene, heading, label_lines);
        let bottom = rows.last().map_or(heading + NAMES_HEIGHT, |row| row.bottom) + LANE_TAIL;
        Layout {
            width,
            height: bottom + legend,
            clock_x,
            background: (left, x),
            sentence_x: x + 10.0,
            lanes: (heading + NAMES_HEIGHT, bottom),
            names,
            idle_gaps,
            rows,
            clients,
            nodes,
        }
    }

    /// The x coordinate of a lane's center.
    pub(crate) fn x(&self, lane: Lane) -> f64 {
        let found = match lane {
            Lane::Client(c) => self.clients.get(usize::from(c)),
            Lane::Node(n) => self.nodes.get(usize::from(n)),
        };
        found.copied().unwrap_or(0.0)
    }

    pub(crate) fn y(&self, step: usize) -> f64 {
        self.rows.get(step).map_or(self.lanes.1, |row| row.y)
    }

    /// The y coordinate at which a bar ends: that of step `to`, or the end of the diagram.
    pub(crate) fn end(&self, to: Option<usize>) -> f64 {
        to.map_or(self.lanes.1, |step| self.y(step))
    }

    /// The direction from a client to the nodes: 1 is right, -1 is left.
    pub(crate) fn inward(&self, client: u8) -> f64 {
        if is_left(client, self.clients.len() as u8) { 1.0 } else { -1.0 }
    }
}

fn is_left(client: u8, clients: u8) -> bool {
    2 * client < clients
}

/// Everything whose position depends on the previous steps.
struct Rows {
    rows: Vec<Row>,
    names: Vec<f64>,
    idle_gaps: Vec<(f64, String)>,
}

impl Rows {
    fn new(scene: &Scene, heading: f64, label_lines: impl Fn(usize) -> usize) -> Rows {
        let mut rows: Vec<Row> = Vec::with_capacity(scene.steps.len());
        let mut names = vec![heading + NAMES_HEIGHT / 2.0];
        let mut idle_gaps = Vec::new();
        let mut top = heading + NAMES_HEIGHT + if scene.in_ticks { 16.0 } else { 8.0 };
        let mut named = top;
        // The time without events since the last one; `None` before the first.
        let mut idle_time: Option<i64> = None;
        for (index, step) in scene.steps.iter().enumerate() {
            let Some(row) = Row::new(scene, index, top, label_lines(index)) else {
                let passed = step.passed.unwrap_or(0);
                idle_time = idle_time.map(|idle_time| idle_time.saturating_add(passed));
                rows.push(Row::empty(top));
                continue;
            };
            let gap = idle_time
                .filter(|_| !scene.in_ticks)
                .map_or(0.0, |span| (span as f64 / scene.ttl.max(1) as f64 * 120.0).min(30.0));
            if gap > 12.0 {
                let milliseconds = idle_time.unwrap_or(0) / 1000;
                idle_gaps.push((top + gap / 2.0, format!("{milliseconds} ms pass")));
            }
            let mut down = gap;
            if top - named > NAMES_EVERY {
                names.push(top + gap + NAMES_HEIGHT / 2.0);
                down += NAMES_HEIGHT;
                named = top + down;
            }
            let row = row.moved(down);
            top = row.bottom;
            rows.push(row);
            idle_time = Some(0);
        }
        // Bars that end while only time passes end at the next event.
        let mut next = top;
        for row in rows.iter_mut().rev() {
            if row.top < row.bottom {
                next = row.top;
            } else {
                *row = Row::empty(next);
            }
        }
        Rows { rows, names, idle_gaps }
    }
}

impl Row {
    /// Returns the row of a step; `None` if only time passes and there is nothing to say about it.
    fn new(scene: &Scene, index: usize, top: f64, label_lines: usize) -> Option<Row> {
        let step = &scene.steps[index];
        let captions = captions(scene, index);
        let reading = clock(step.clock, scene.in_ticks);
        if step.passed.is_none() {
            let sentence = wrapped(&crate::events::sentence(scene, index), SENTENCE_COLUMNS);
            let lines = label_lines.max(sentence.len() + captions.len()).max(1);
            let clock = (!scene.in_ticks).then_some(reading);
            let bottom = top + ROW_HEIGHT + LINE_HEIGHT * (lines - 1) as f64;
            return Some(Row { top, y: top + ROW_HEIGHT / 2.0, bottom, clock, sentence, captions });
        }
        let lines = label_lines.max(captions.len());
        (scene.in_ticks || lines > 0).then(|| {
            let bottom = top + TIME_ROW_HEIGHT + LINE_HEIGHT * lines.saturating_sub(1) as f64;
            let (y, clock) = (top + TIME_ROW_HEIGHT / 2.0, Some(reading));
            Row { top, y, bottom, clock, sentence: Vec::new(), captions }
        })
    }

    fn empty(at: f64) -> Row {
        let (clock, sentence, captions) = (None, Vec::new(), Vec::new());
        Row { top: at, y: at, bottom: at, clock, sentence, captions }
    }

    fn moved(self, by: f64) -> Row {
        Row { top: self.top + by, y: self.y + by, bottom: self.bottom + by, ..self }
    }
}

/// The captions of a step: its failures, and its part in the root cause. Failures are only named: the
/// heading explains the one that matters.
fn captions(scene: &Scene, index: usize) -> Vec<Caption> {
    let caption = |lead: &str, failures: &[LockFailure], kind| {
        let names: Vec<&str> = failures.iter().map(|failure| failure.id()).collect();
        (!names.is_empty()).then(|| (format!("{lead}: {}", names.join(", ")), kind))
    };
    let (own, others) = scene.steps[index].failures.split_at(scene.breaks_in(index).into());
    let own = caption("FAILURE", own, CaptionKind::Breaks);
    let others = caption("also", others, CaptionKind::AlsoBreaks);
    let reason = scene.annotations.reason(index).into_iter();
    let reason = reason.map(|reason| (format!("WHY: {reason}"), CaptionKind::Reason));
    let lines = |(text, kind): (String, CaptionKind)| {
        wrapped(&text, SENTENCE_COLUMNS - 4).into_iter().map(move |text| Caption { text, kind })
    };
    own.into_iter().chain(others).chain(reason).flat_map(lines).collect()
}
