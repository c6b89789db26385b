//! Shows a run in a terminal, with a lane each for the main task, its renewer, Redis and another client.
//!
//! Each row has one event, so Redis runs its requests from top to bottom. A request that does not arrive at once
//! goes down a *track* beside the lane of Redis, where later arrows cross it. Colons mark who works under the lock.

use leasehold_world::Property;

use crate::events::{Actor, Event, Request, events};
use crate::scene::Scene;
use crate::shapes::wrapped;

/// The column of the renewer's lane. Longer words of the main task run into it.
const RENEWER_AT: usize = 13;
/// No lane is wrapped to less than this.
const NARROWEST: usize = 14;
/// The room for an arrow without tracks, with a space on each side.
const ARROW: usize = 5;
/// A longer run is a list, because nobody follows an arrow across screens.
const MOST_EVENTS: usize = 100;

/// The lines of a run that ends with a violation of `main`, none of them wider than `width`.
pub(crate) fn lanes(scene: &Scene, main: Option<Property>, width: usize) -> Vec<String> {
    let events = events(scene);
    let name_of = |client: u8| format!("client {}", client + 1);
    let list =
        || events.iter().flat_map(|event| hanging(&event.sentence(name_of), width)).collect();
    let mut lines = Lanes::new(scene, &events).and_then(|it| it.draw(width)).unwrap_or_else(list);
    lines.extend(main.and_then(ending).into_iter().flat_map(|text| hanging(text, width)));
    lines
}

fn hanging(text: &str, width: usize) -> impl Iterator<Item = String> + use<> {
    let lines = wrapped(text, width.saturating_sub(2)).into_iter().enumerate();
    lines.map(|(index, line)| if index == 0 { line } else { format!("  {line}") })
}

/// The harm, for the failures whose last event does not show it.
fn ending(property: Property) -> Option<&'static str> {
    let endings = [
        (Property::WindowExclusion, "Now two clients hold the lock."),
        (
            Property::WorkExclusion,
            "Now two clients work: nothing has stopped the first when its lease ended.",
        ),
        (
            Property::ValidityBacked,
            "The holder works on, and does not know that it has lost the lock.",
        ),
        (
            Property::Continuity,
            "The first holder goes on, unaware that another had the lock meanwhile.",
        ),
        (Property::NoOrphan, "Nobody holds the lock, but this key blocks it until it expires."),
        (Property::NoRevival, "Nobody holds the lock, but this key blocks it until it expires."),
        (
            Property::Residue,
            "If the client crashes now, its key does not expire in time, and blocks all others.",
        ),
        (
            Property::StopEnds,
            "The main task now waits for its renewer to end. That never happens, because the main task has not cancelled it, or has its mutex.",
        ),
        (Property::BoundedStop, "The main task waits for this renewal, which has no timeout."),
        (Property::RenewalsRetried, "Nothing renews the lock any more, but the work goes on."),
        (
            Property::NoAbandonedRenewer,
            "Nobody works under this lock, and nobody will stop its renewer.",
        ),
        (Property::CallsEnd, "The vote is tied, and the call never returns."),
        (Property::MajoritySuffices, "The lock was free, but the client has no valid lease."),
    ];
    endings.into_iter().find(|(it, _)| *it == property).map(|(_, text)| text)
}

/// The three parts of a row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Own,
    Redis,
    Other,
}

/// A request on its way.
struct Track {
    request: Request,
    side: Side,
    /// The events that send it, and that run it last.
    from: usize,
    to: usize,
    /// Its place among the tracks of its side.
    slot: usize,
}

struct Lanes<'a> {
    scene: &'a Scene,
    events: &'a [Event],
    /// The client with the two lanes on the left.
    own: u8,
    other: Option<u8>,
    tracks: Vec<Track>,
}

/// The first column and the width of each [`Side`].
#[derive(Clone, Copy)]
struct Columns {
    starts: [usize; 3],
    widths: [usize; 3],
}

impl Columns {
    /// The room between a client's lane and that of Redis.
    fn gap(self, side: Side) -> std::ops::Range<usize> {
        let left = usize::from(side == Side::Other);
        self.starts[left] + self.widths[left] + 1..self.starts[left + 1] - 1
    }

    fn of_track(self, track: &Track) -> usize {
        let gap = self.gap(track.side);
        if track.side == Side::Own {
            gap.start + 1 + 2 * track.slot
        } else {
            gap.end - 2 - 2 * track.slot
        }
    }
}

/// A row of characters.
#[derive(Clone, Default)]
struct Row(Vec<char>);

impl Row {
    fn put(&mut self, at: usize, text: &str) {
        for (column, letter) in (at..).zip(text.chars()) {
            self.0.resize(self.0.len().max(column + 1), ' ');
            self.0[column] = letter;
        }
    }

    /// Draws a line that passes behind the tracks.
    fn connect(&mut self, one: usize, other: usize) {
        for column in one.min(other)..=one.max(other) {
            if self.0.get(column) != Some(&'|') {
                self.put(column, "-");
            }
        }
    }
}

impl<'a> Lanes<'a> {
    /// `None` if the run has too many events or clients.
    fn new(scene: &'a Scene, events: &'a [Event]) -> Option<Self> {
        let count =
            |client: &u8| events.iter().filter(|it| it.actor.client() == Some(*client)).count();
        let mut clients = Vec::from_iter((0..scene.clients).filter(|client| count(client) > 0));
        clients.sort_by_key(|client| std::cmp::Reverse(count(client)));
        if events.len() > MOST_EVENTS || clients.len() > 2 {
            return None;
        }
        let mut lanes = Lanes {
            scene,
            events,
            own: *clients.first()?,
            other: clients.get(1).copied(),
            tracks: Vec::new(),
        };
        for (from, event) in events.iter().enumerate().filter(|(_, it)| it.actor != Actor::Redis) {
            let Some(request) = event.request else { continue };
            let Some(to) = lanes.last_run(request).filter(|to| *to > from + 1) else { continue };
            let side = lanes.side_of(request.client);
            let is_free = |slot: &usize| {
                !lanes.tracks.iter().any(|it| (it.side, it.slot) == (side, *slot) && it.to > from)
            };
            let slot = (0..).find(is_free)?;
            lanes.tracks.push(Track { request, side, from, to, slot });
        }
        Some(lanes)
    }

    fn last_run(&self, request: Request) -> Option<usize> {
        self.events.iter().rposition(|it| it.actor == Actor::Redis && it.request == Some(request))
    }

    fn side_of(&self, client: u8) -> Side {
        if client == self.own { Side::Own } else { Side::Other }
    }

    /// The side of an event, its column within that, and its words.
    fn cell(&self, event: &Event) -> (Side, usize, String) {
        match event.actor {
            Actor::Main(client) => (self.side_of(client), 0, event.words()),
            Actor::Renewer(client) if client == self.own => (Side::Own, RENEWER_AT, event.words()),
            Actor::Renewer(_) => (Side::Other, 0, format!("renewer: {}", event.words())),
            Actor::Redis | Actor::Time => (Side::Redis, 0, event.words()),
        }
    }

    fn has_renewer(&self) -> bool {
        self.events.iter().any(|it| it.actor == Actor::Renewer(self.own))
    }

    /// Narrows the widest lane until all fit.
    fn columns(&self, width: usize) -> Option<Columns> {
        let indent = if self.has_renewer() { RENEWER_AT } else { 0 };
        let least = [indent + NARROWEST, NARROWEST, self.other.map_or(0, |_| NARROWEST)];
        let mut widths = least;
        for (side, indent, words) in self.events.iter().map(|event| self.cell(event)) {
            widths[side as usize] = widths[side as usize].max(indent + words.chars().count());
        }
        let gap = |side| {
            ARROW
                + self
                    .tracks
                    .iter()
                    .filter(|it| it.side == side)
                    .map(|it| 2 * it.slot + 1)
                    .max()
                    .unwrap_or(0)
        };
        let gaps = [gap(Side::Own), self.other.map_or(0, |_| gap(Side::Other))];
        while widths.iter().chain(&gaps).sum::<usize>() > width {
            let widest = (0..3)
                .filter(|side| widths[*side] > least[*side])
                .max_by_key(|side| widths[*side] - least[*side])?;
            widths[widest] -= 1;
        }
        let redis = widths[0] + gaps[0];
        Some(Columns { starts: [0, redis, redis + widths[1] + gaps[1]], widths })
    }

    fn header(&self, Columns { starts, .. }: Columns) -> Row {
        let mut row = Row::default();
        row.put(0, "main task");
        row.put(RENEWER_AT, if self.has_renewer() { "renewer" } else { "" });
        match self.scene.nodes {
            1 => row.put(starts[1], "Redis"),
            nodes => row.put(starts[1], &format!("{nodes} Redis servers")),
        }
        row.put(starts[2], self.other.map_or("", |_| "another client"));
        row
    }

    /// What passes between event number `index` and the next: tracks, and the work of holders.
    fn background(&self, index: usize, columns: Columns) -> Row {
        let mut row = Row::default();
        for client in &self.scene.steps[self.events[index].step].believers {
            row.put(columns.starts[self.side_of(*client) as usize], ":");
        }
        for track in self.tracks.iter().filter(|it| (it.from..it.to).contains(&index)) {
            row.put(columns.of_track(track), "|");
        }
        row
    }

    fn draw(&self, width: usize) -> Option<Vec<String>> {
        let columns = self.columns(width)?;
        let mut rows = vec![self.header(columns)];
        let mut index = 0;
        while let Some(event) = self.events.get(index) {
            let arrives_at_once = event.actor != Actor::Redis
                && event.request.is_some()
                && self.events.get(index + 1).is_some_and(|next| next.request == event.request);
            let last = index + usize::from(arrives_at_once);
            rows.extend(self.rows(index, last, columns)?);
            index = last + 1;
        }
        Some(rows.into_iter().map(|row| String::from_iter(row.0)).collect())
    }

    /// The rows of one event, or of a request and its immediate arrival. `None` if a word is too long for its lane.
    fn rows(&self, first: usize, last: usize, columns: Columns) -> Option<Vec<Row>> {
        let mut cells =
            Vec::from_iter(self.events[first..=last].iter().map(|event| self.cell(event)));
        let request = self.events[first].request;
        let never_arrives = request.is_some_and(|it| self.last_run(it).is_none());
        cells.extend(never_arrives.then(|| (Side::Redis, 0, "(delayed)".to_owned())));
        let mut rows = Vec::new();
        // Where the words of each side end in the first row.
        let mut ends = [None; 3];
        for (side, indent, words) in cells {
            let (start, room) =
                (columns.starts[side as usize] + indent, columns.widths[side as usize] - indent);
            let lines = wrapped(&words, room);
            rows.resize(rows.len().max(lines.len()), self.background(last, columns));
            for (row, line) in rows.iter_mut().zip(&lines) {
                let length = Some(line.chars().count()).filter(|length| *length <= room)?;
                row.put(start, line);
                ends[side as usize].get_or_insert(start + length);
            }
        }
        let Some(request) = request else { return Some(rows) };
        let side = self.side_of(request.client);
        let gap = columns.gap(side);
        let (tail, head, tip) = if side == Side::Own {
            (ends[0].map(|end| end + 1), ends[1].map(|_| gap.end - 1), ">")
        } else {
            (ends[2].map(|_| gap.end - 1), ends[1].map(|end| end + 1), "<")
        };
        let track = self.tracks.iter().find(|it| it.request == request);
        let bend = track.map(|track| columns.of_track(track));
        rows[0].connect(tail.or(bend)?, head.or(bend)?);
        if let Some(head) = head {
            rows[0].put(head, if never_arrives { "-" } else { tip });
        }
        if let Some(track) = track {
            let corner = if head.is_none() {
                "."
            } else if track.to == last {
                "'"
            } else {
                "+"
            };
            rows[0].put(columns.of_track(track), corner);
        }
        Some(rows)
    }
}
