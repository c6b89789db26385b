//! Reads the logs of several servers side by side.

use super::{Item, LineCounts, Parser};
use crate::report::Report;
use crate::shadow::{History, Options};
use crate::{Map, fingerprint};

/// Smaller differences between logs are delays of the network rather than of clocks.
const MIN_CLOCK_OFFSET: i64 = 20_000;
/// So many bytes of all logs together are searched for the offsets of their clocks.
const PREVIEW: usize = 3 << 20;

/// The lines of one server.
pub(super) trait Feed {
    type Error;

    /// Passes the next line to the parser. Returns its length, or `None` at the end.
    fn step(
        &mut self,
        parser: &mut Parser,
        sink: &mut impl FnMut(Item<'_>),
    ) -> Result<Option<usize>, Self::Error>;
}

impl<'a, I: Iterator<Item = &'a [u8]>> Feed for I {
    type Error = std::convert::Infallible;

    fn step(
        &mut self,
        parser: &mut Parser,
        sink: &mut impl FnMut(Item<'_>),
    ) -> Result<Option<usize>, Self::Error> {
        Ok(self.next().inspect(|line| parser.line(line, sink)).map(<[u8]>::len))
    }
}

/// The logs of all servers, after they have been read.
#[derive(Debug)]
pub struct Logs {
    pub(super) report: Report,
    pub(super) parsers: Vec<Parser>,
}

impl Logs {
    /// Reads one log for each server, each in the order of its lines. [`read`](super::read()) also finds
    /// out which lines belong to which server.
    pub fn read(texts: &[&[u8]], options: Options) -> (Report, Vec<LineCounts>) {
        let open = |node: usize| Ok(texts[node].split_inclusive(|&byte| byte == b'\n'));
        let Ok((logs, _)) = Logs::judge(texts.len(), open, options);
        (logs.report, logs.parsers.iter().map(Parser::counts).collect())
    }

    /// Reads the logs of up to [`MAX_NODES`](crate::MAX_NODES) servers. Also returns the feeds that have ended.
    pub(super) fn judge<F: Feed>(
        nodes: usize,
        open: impl Fn(usize) -> Result<F, F::Error>,
        options: Options,
    ) -> Result<(Logs, Vec<F>), F::Error> {
        let mut history = History::new(nodes, options);
        let mut offsets = vec![0; nodes];
        if nodes > 1 {
            let first = unique_commands(open(0)?, PREVIEW / nodes)?;
            for (node, offset) in offsets.iter_mut().enumerate().skip(1) {
                *offset = clock_offset(&first, &unique_commands(open(node)?, PREVIEW / nodes)?);
                history.set_clock_offset(node, *offset);
            }
        }
        let mut feeds = (0..nodes).map(open).collect::<Result<Vec<F>, _>>()?;
        let mut parsers = vec![Parser::default(); nodes];
        let mut unfinished: Vec<usize> = (0..nodes).collect();
        // The log that is furthest behind is next.
        while let Some(&node) =
            unfinished.iter().min_by_key(|&&node| parsers[node].pending.at - offsets[node])
        {
            let mut sink = |item: Item<'_>| pass(&mut history, node, item);
            let (feed, parser) = (&mut feeds[node], &mut parsers[node]);
            let mut has_more = feed.step(parser, &mut sink)?.is_some();
            while has_more && unfinished.len() == 1 {
                has_more = feed.step(parser, &mut sink)?.is_some();
            }
            if !has_more {
                parser.end(&mut sink);
                unfinished.retain(|&other| other != node);
            }
        }
        Ok((Logs { report: history.finish(), parsers }, feeds))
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

/// When each command that may carry a token ran in the first bytes; `None` if it ran more than once.
fn unique_commands<F: Feed>(
    mut feed: F,
    mut bytes: usize,
) -> Result<Map<u64, Option<i64>>, F::Error> {
    let mut times = Map::default();
    let mut parser = Parser::default();
    let mut sink = |item: Item<'_>| {
        if let Item::Request(request) = item
            && let Some(command) =
                request.commands().next().filter(|command| command.words().len() >= 5)
        {
            let id = fingerprint(command.words().collect::<Vec<_>>());
            times.entry(id).and_modify(|at| *at = None).or_insert(Some(request.at));
        }
    };
    while bytes > 0
        && let Some(length) = feed.step(&mut parser, &mut sink)?
    {
        bytes = bytes.saturating_sub(length);
    }
    Ok(times)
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
