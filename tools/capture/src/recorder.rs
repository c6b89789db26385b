//! Turns the messages of all servers into a history, and into saved logs that have the same history.

use std::collections::VecDeque;
use std::ops::Range;

use leasehold_history::monitor::{Item, LineCounts, Parser};
use leasehold_history::{History, Note, Report, Request};

use crate::questions::Question;
use crate::queue::Message;
use crate::save::Saver;

/// In microseconds.
pub(crate) const MIN_STALL: i64 = 50_000;
/// How many silences and delays wait for their counterpart.
const MAX_PERIODS: usize = 32;

pub(crate) struct Recorder {
    output: Output,
    logs: Vec<Log>,
}

struct Output {
    history: History,
    saver: Option<Saver>,
}

#[derive(Default)]
struct Log {
    parser: Parser,
    /// Whether the server is known not to vote with others.
    decides_alone: bool,
    /// The time of the last line on this connection.
    last: Option<i64>,
    /// Times without any line. Our polls may just have been late.
    silences: VecDeque<Range<i64>>,
    /// Times for which a poll has waited. Only its connection may have been slow.
    delays: VecDeque<Range<i64>>,
    /// Answers with their times. They wait for the line of their poll, which is never amid a script.
    answers: Vec<(i64, Note)>,
}

impl Recorder {
    pub(crate) fn new(
        history: History,
        nodes: usize,
        decides_alone: bool,
        saver: Option<Saver>,
    ) -> Recorder {
        Recorder {
            output: Output { history, saver },
            logs: (0..nodes).map(|_| Log { decides_alone, ..Log::default() }).collect(),
        }
    }

    /// Adds a server that has become a primary.
    pub(crate) fn add_node(&mut self, name: &str, clock_offset: i64) {
        // The roster admits no more servers than a history takes.
        let Some(node) = self.output.history.add_node() else { return };
        self.output.history.set_clock_offset(node, clock_offset);
        self.logs.push(Log::default());
        if let Some(saver) = &mut self.output.saver {
            saver.add(name);
        }
    }

    /// What the history wants to know, and of which node.
    pub(crate) fn take_questions(&mut self) -> impl Iterator<Item = (usize, Question)> {
        let questions = self.output.history.take_questions().into_iter();
        questions
            .map(|(node, database, key)| (node, Question { database, key, is_redirected: false }))
    }

    pub(crate) fn handle(&mut self, node: usize, message: Message) {
        let log = &mut self.logs[node];
        let mut sink = |item: Item<'_>| self.output.add(node, item);
        match message {
            Message::Line { at, line } => {
                log.advance(at, &mut sink);
                log.parser.line(line.as_bytes(), &mut sink);
            }
            Message::Watching { at } => {
                log.parser.flush(&mut sink);
                log.advance(at, &mut sink);
                for (at, note) in log.answers.extract_if(.., |(answered, _)| *answered <= at) {
                    sink(Item::Request(&note.request(at)));
                }
            }
            Message::Answer { at, note } => log.answers.push((at, note)),
            Message::Demoted { .. } | Message::Retired => {}
            Message::Delayed(delay) => {
                log.delays.push_front(delay);
                log.find_stalls(&mut sink);
            }
            Message::Event(event) => sink(Item::Event(event, log.parser.counts().lines)),
            Message::Disconnected => {
                // The note comes first, so that in a saved log, too, only an unfinished request is the last.
                if let Some(at) = log.last.take() {
                    sink(Item::Request(&Note::Watching.request(at)));
                }
                log.parser.end(&mut sink);
                log.answers.clear();
            }
        }
    }

    pub(crate) fn finish(self) -> (Report, Vec<LineCounts>, Option<Saver>) {
        let counts = self.logs.iter().map(|log| log.parser.counts()).collect();
        (self.output.history.finish(), counts, self.output.saver)
    }
}

impl Log {
    fn advance(&mut self, at: i64, sink: &mut impl FnMut(Item<'_>)) {
        match self.last.replace(at) {
            None => {
                sink(Item::Request(&Note::Watching.request(at)));
                if self.decides_alone {
                    sink(Item::Request(&Note::Alone.request(at)));
                }
            }
            Some(last) if at - last >= MIN_STALL => {
                self.silences.push_front(last..at);
                self.find_stalls(sink);
            }
            Some(_) => {}
        }
    }

    /// A stall is a silence during a delay. Two threads report them, in any order.
    fn find_stalls(&mut self, sink: &mut impl FnMut(Item<'_>)) {
        self.silences.truncate(MAX_PERIODS);
        self.delays.truncate(MAX_PERIODS);
        self.silences.retain(|silence| {
            let overlaps = |delay: &&Range<i64>| {
                delay.end.min(silence.end) - delay.start.max(silence.start) >= MIN_STALL
            };
            let Some(delay) = self.delays.iter().find(overlaps) else { return true };
            let stall = Note::Stalled { from: delay.start.max(silence.start), until: silence.end };
            sink(Item::Request(&stall.request(silence.end)));
            false
        });
    }
}

impl Output {
    /// With saved logs, findings name the lines in them.
    fn add(&mut self, node: usize, item: Item<'_>) {
        match (item, &mut self.saver) {
            (Item::Request(request), _) if is_login(request) => {}
            (Item::Request(request), None) => {
                self.history.request(node, request);
            }
            (Item::Request(request), Some(saver)) => {
                let mut request = request.clone();
                request.line = saver.next_line(node);
                let concerns_lock = self.history.request(node, &request);
                saver.request(node, &request, concerns_lock);
            }
            (Item::Event(event, line), None) => self.history.event(node, event, None, line),
            (Item::Event(event, _), Some(saver)) => {
                self.history.event(node, event, None, saver.next_line(node));
                saver.event(node, event);
            }
        }
    }
}

/// With `--key '*'`, its first argument would be taken for a key.
fn is_login(request: &Request) -> bool {
    let name = request.commands().next().and_then(|command| command.words().next());
    name.is_some_and(|name| {
        name.eq_ignore_ascii_case(b"AUTH") || name.eq_ignore_ascii_case(b"HELLO")
    })
}
