//! Reads the logs of several servers side by side.

use super::{Item, LineCounts, Parser};
use crate::report::Report;
use crate::shadow::{History, Options};
use crate::{Map, fingerprint};

/// Smaller differences between logs are delays of the network rather than of clocks.
const MIN_CLOCK_OFFSET: i64 = 20_000;

/// The logs of all nodes. Pass the next line of [`next_node`](Self::next_node) until there is none.
#[derive(Clone, Debug)]
pub struct Logs {
    history: History,
    logs: Vec<Log>,
}

#[derive(Clone, Debug, Default)]
struct Log {
    parser: Parser,
    clock_offset: i64,
    has_ended: bool,
}

impl Logs {
    /// `starts` has the first bytes of each log, up to [`MAX_NODES`](crate::MAX_NODES) of them. Commands that
    /// they share show how the clocks differ; a megabyte is plenty, and nothing is fine if clocks agree.
    pub fn new(starts: &[&[u8]], options: Options) -> Logs {
        let mut history = History::new(starts.len(), options);
        let mut logs = vec![Log::default(); starts.len()];
        if let [first, _, ..] = starts {
            let first = unique_commands(first);
            for (node, log) in logs.iter_mut().enumerate().skip(1) {
                log.clock_offset = clock_offset(&first, &unique_commands(starts[node]));
                history.set_clock_offset(node, log.clock_offset);
            }
        }
        Logs { history, logs }
    }

    /// Reads logs that are in memory.
    pub fn read(texts: &[&[u8]], options: Options) -> (Report, Vec<LineCounts>) {
        let starts: Vec<_> = texts.iter().map(|text| &text[..text.len().min(1 << 20)]).collect();
        let mut logs = Logs::new(&starts, options);
        let mut lines: Vec<_> =
            texts.iter().map(|it| it.split_inclusive(|&byte| byte == b'\n')).collect();
        while let Some(node) = logs.next_node() {
            match lines[node].next() {
                Some(line) => logs.line(node, line),
                None => logs.end(node),
            }
        }
        logs.finish()
    }

    /// The log that is furthest behind; `None` when all have ended.
    pub fn next_node(&self) -> Option<usize> {
        let open = self.logs.iter().enumerate().filter(|(_, log)| !log.has_ended);
        open.min_by_key(|(_, log)| log.parser.pending.at - log.clock_offset).map(|(node, _)| node)
    }

    /// Reads the next line of a log.
    pub fn line(&mut self, node: usize, line: &[u8]) {
        self.logs[node].parser.line(line, &mut |item| pass(&mut self.history, node, item));
    }

    /// A log has no more lines.
    pub fn end(&mut self, node: usize) {
        self.logs[node].has_ended = true;
        self.logs[node].parser.end(&mut |item| pass(&mut self.history, node, item));
    }

    /// Ends all logs, and judges them.
    pub fn finish(mut self) -> (Report, Vec<LineCounts>) {
        while let Some(node) = self.next_node() {
            self.end(node);
        }
        (self.history.finish(), self.logs.iter().map(|log| log.parser.counts()).collect())
    }
}

fn pass(history: &mut History, node: usize, item: Item<'_>) {
    match item {
        Item::Request(request) => {
            history.request(node, request);
        }
        Item::Event(event, line) => history.event(node, event, None, line),
    }
}

/// When each command that may carry a token ran; `None` if it ran more than once.
fn unique_commands(text: &[u8]) -> Map<u64, Option<i64>> {
    let mut times = Map::default();
    let mut parser = Parser::default();
    for line in text.split(|&byte| byte == b'\n') {
        parser.line(line, &mut |item| {
            if let Item::Request(request) = item
                && let Some(command) = request.commands().next().filter(|it| it.words().len() >= 5)
            {
                let id = fingerprint(command.words().collect::<Vec<_>>());
                times.entry(id).and_modify(|at| *at = None).or_insert(Some(request.at));
            }
        });
    }
    times
}

/// How far the clock of `other` is ahead: the median difference, if most differences are close to it.
fn clock_offset(first: &Map<u64, Option<i64>>, other: &Map<u64, Option<i64>>) -> i64 {
    let difference = |(id, at): (&u64, &Option<i64>)| Some((*at)? - (*first.get(id)?)?);
    let mut differences: Vec<i64> = other.iter().filter_map(difference).collect();
    differences.sort_unstable();
    let median = differences.get(differences.len() / 2).copied().unwrap_or(0);
    let close = differences.iter().filter(|it| (*it - median).abs() < MIN_CLOCK_OFFSET).count();
    let is_clear = close >= 2 && close > differences.len() - close;
    if is_clear && median.abs() >= MIN_CLOCK_OFFSET { median } else { 0 }
}
