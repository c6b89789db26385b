//! Passes what the servers run to the shared lock history, as `diagnose` would read it.

use leasehold_history::monitor::{Item, Parser};
use leasehold_history::words::key_name;
use leasehold_history::{History, Note, Options, advice};

use super::node::PROBE;
use crate::trace::{Logged, Micros};

pub(super) struct Monitor {
    history: History,
    /// For each server, with the connection that the last probe has announced. On a unix socket,
    /// the server has one name for all.
    parsers: Vec<(Parser, Vec<u8>)>,
    /// The start of the run, since 1970.
    epoch: Micros,
}

impl Monitor {
    pub(super) fn new(nodes: usize, epoch: Micros) -> Monitor {
        let mut history = History::new(nodes, Options { assume_locks: true, ..Options::default() });
        // Stalls are measured apart, so a silence is that of the clients.
        for node in 0..nodes {
            history.request(node, &Note::Watching.request(epoch));
        }
        Monitor { history, parsers: vec![Default::default(); nodes], epoch }
    }

    /// A line of `MONITOR`. A probe follows each request on a key, and so completes it.
    pub(super) fn line(&mut self, node: usize, line: &[u8]) {
        let (parser, client) = &mut self.parsers[node];
        parser.line(line, &mut |item| {
            let Item::Request(request) = item else { return };
            let words: Vec<&[u8]> =
                request.commands().take(1).flat_map(|command| command.words()).collect();
            if let [_, script, .., link, _, _] = words[..]
                && script == PROBE.as_bytes()
            {
                *client = [b"connection ", link].concat();
            } else {
                let mut request = request.clone();
                request.client.clone_from(client);
                self.history.request(node, &request);
            }
        });
    }

    pub(super) fn finish(mut self, until: Micros) -> Vec<Logged> {
        self.history.advance(self.epoch + until);
        let findings = self.history.finish().findings;
        let logged = findings.iter().filter_map(|finding| {
            let last = finding.examples.first()?.evidence.last()?;
            Some(Logged {
                hazard: finding.cause.name().parse().ok()?,
                key: key_name(&finding.key, finding.database),
                at: last.mark.at - self.epoch + 1_000,
                count: finding.count,
                remedy: advice(finding.cause, &[finding]),
            })
        });
        logged.collect()
    }
}
