//! Passes what the servers run to the shared lock history, as `diagnose` would read it, and with the replies.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::rc::Rc;

use leasehold_history::monitor::{Item, Parser};
use leasehold_history::words::key_name;
use leasehold_history::{
    Assumption, Cause, Event, History, Note, Options, Reply, Request, Waits, advice,
};
use leasehold_test_servers::proxy::resp;
use redis::Value;
use tokio::net::unix::OwnedWriteHalf;

use super::node::{Messages, Probe, Upstream};
use super::proxy::Proxy;
use super::request::{Received, Words};
use crate::log::{Log, Logged, Micros};

pub(super) struct Monitor {
    history: History,
    feeds: Vec<Feed>,
    /// The connection on which each server runs `MONITOR`.
    connections: BTreeMap<usize, Rc<OwnedWriteHalf>>,
    /// The start of the run, since 1970.
    epoch: Micros,
}

impl Monitor {
    pub(super) fn new(nodes: usize, epoch: Micros) -> Monitor {
        let options = Options { assume_locks: true, starts_empty: true, ..Options::default() };
        let mut history = History::new(nodes, options);
        // Stalls are measured apart, so a silence is that of the clients.
        for node in 0..nodes {
            history.request(node, &Note::Watching.request(epoch));
        }
        Monitor {
            history,
            feeds: vec![Feed::default(); nodes],
            connections: BTreeMap::new(),
            epoch,
        }
    }

    /// A line of `MONITOR` that belongs to no probe.
    pub(super) fn line(&mut self, node: usize, line: &[u8]) {
        self.feeds[node].line(line, &mut |request| _ = self.history.request(node, request));
    }

    /// `MONITOR` has shown a probe.
    pub(super) fn probe(&mut self, node: usize, probe: Probe) {
        self.feeds[node].probe(probe, &mut |request| _ = self.history.request(node, request));
    }

    /// Call this between the two probes of a request.
    pub(super) fn reply(
        &mut self,
        node: usize,
        link: u32,
        received: &Received,
        reply: Option<&Value>,
    ) {
        self.feeds[node].reply(link, received, reply);
    }

    /// Ends `MONITOR` for as long as the caller holds the server's `admin`.
    pub(super) fn suspend(&mut self, node: usize) {
        if let Some(connection) = self.connections.remove(&node) {
            self.feeds[node].is_suspended = true;
            // If this fails, it has ended already.
            let _ = connection.try_write(b"QUIT\r\n");
        }
    }

    pub(super) fn is_suspended(&self, node: usize) -> bool {
        self.feeds[node].is_suspended
    }

    /// `MONITOR` begins anew. Replies that still wait for their lines will never get them.
    fn resume(&mut self, node: usize) {
        self.probe(node, Probe::Before);
        let feed = &mut self.feeds[node];
        feed.held = None;
        feed.is_suspended = false;
        if !std::mem::take(&mut feed.replies).is_empty() {
            self.history.event(node, Event::Gap, None, 0);
        }
    }

    /// A log with nothing but what the history knows.
    pub(super) fn finish(mut self, until: Micros) -> Log {
        self.history.advance(self.epoch + until);
        let report = self.history.finish();
        // The user may have named such a key as a lock.
        let possible = report.possible_findings.iter().filter(|it| it.cause == Cause::Overwritten);
        let logged = report.findings.iter().chain(possible).filter_map(|finding| {
            let last = finding.examples.first()?.evidence.last()?;
            // Nothing keeps an undisturbed program from any server, so one that uses a single server means to.
            let guess = finding.assumption().filter(|it| *it != Assumption::IndependentServers);
            Some(Logged {
                hazard: finding.cause.name().parse().ok()?,
                key: key_name(&finding.key, finding.database),
                at: last.mark.at - self.epoch + 1_000,
                count: finding.count,
                remedy: guess.map_or(String::new(), |it| format!("{} ", it.words()))
                    + &advice(finding.cause, &[finding]),
                is_assumed: guess.is_some(),
            })
        });
        let sure = report.keys.iter().filter(|key| key.is_confirmed);
        let sure_locks = sure.map(|key| key_name(&key.key, key.database)).collect();
        let waited = report.keys.iter().filter(|key| key.all_waits.count() > 0);
        let waits = waited.map(|key| {
            let Range { start, end } = key.all_waits.silence;
            let silence = start - self.epoch..end - self.epoch;
            (key_name(&key.key, key.database), Waits { silence, ..key.all_waits })
        });
        Log { logged: logged.collect(), waits: waits.collect(), sure_locks, ..Log::default() }
    }
}

/// Follows `MONITOR`, and starts it again after [`Monitor::suspend`] or a program's `CLIENT KILL`.
pub(super) async fn follow(
    proxy: Rc<Proxy>,
    node: usize,
    mut upstream: Upstream,
) -> io::Result<()> {
    loop {
        let connection = Rc::new(upstream.writer);
        if let Some(monitor) = &mut *proxy.monitor.borrow_mut() {
            monitor.connections.insert(node, Rc::clone(&connection));
        }
        read_lines(&proxy, node, upstream.messages).await;
        let _no_probes = proxy.nodes[node].admin.lock().await;
        if let Some(monitor) = &mut *proxy.monitor.borrow_mut() {
            monitor.resume(node);
        }
        upstream = Upstream::open(&proxy.nodes[node].server.socket()).await?;
        if upstream.ask(&[b"MONITOR"]).await? != Value::Okay {
            return Ok(());
        }
    }
}

async fn read_lines(proxy: &Proxy, node: usize, mut messages: Messages) {
    let mut is_probing = false;
    while let Ok(message) = messages.next().await
        && message != b"+OK\r\n"
    {
        let line = &message[1..];
        let is_call = line.split(|byte| *byte == b' ').nth(2) == Some(b"lua]");
        let probe = Probe::shown_in(line);
        is_probing = probe.is_some() || is_probing && is_call;
        if !is_probing {
            proxy.tap.line(node, line);
        }
        match (&mut *proxy.monitor.borrow_mut(), probe) {
            (Some(monitor), Some(probe)) => monitor.probe(node, probe),
            (Some(monitor), None) if !is_probing => monitor.line(node, line),
            _ => {}
        }
    }
}

/// Joins the lines of one server with the replies that the proxy has seen.
#[derive(Clone, Default)]
struct Feed {
    parser: Parser,
    is_suspended: bool,
    /// The connection of the latest probed request. On a unix socket, the server has one name for all.
    client: Vec<u8>,
    /// What has run since a probe before a request. `None` after the probe that follows it.
    held: Option<Vec<Request>>,
    /// For each request whose second probe is still to be shown: its connection, and its commands.
    replies: VecDeque<(u32, Vec<(Words, Reply)>)>,
}

impl Feed {
    fn reply(&mut self, link: u32, received: &Received, reply: Option<&Value>) {
        let replies = match (received.verb == "EXEC", reply) {
            (true, Some(Value::Array(replies))) => &replies[..],
            (false, Some(reply)) => std::slice::from_ref(reply),
            _ => &[],
        };
        let commands = received.commands.iter().cloned().zip(replies.iter().map(resp::reply));
        self.replies.push_back((link, commands.collect()));
    }

    fn line(&mut self, line: &[u8], sink: &mut impl FnMut(&Request)) {
        self.parser.line(line, &mut |item| pass_on(item, &self.client, &mut self.held, sink));
    }

    fn probe(&mut self, probe: Probe, sink: &mut impl FnMut(&Request)) {
        self.parser.flush(&mut |item| pass_on(item, &self.client, &mut self.held, sink));
        let held = std::mem::replace(&mut self.held, (probe == Probe::Before).then(Vec::new));
        let mut replies = Vec::new().into_iter().peekable();
        // A probe is shown twice if the server lacked its script.
        if probe == Probe::After
            && held.is_some()
            && let Some((link, commands)) = self.replies.pop_front()
        {
            self.client = format!("connection {link}").into_bytes();
            replies = commands.into_iter().peekable();
        }
        // Requests of other connections that are not probed may be among them.
        for mut request in held.unwrap_or_default() {
            let is_own = |(words, _): &(Words, Reply)| {
                let first = request.commands().next();
                first.is_some_and(|command| command.words().eq(words.iter().map(Vec::as_slice)))
            };
            request.reply = replies.next_if(is_own).map(|(_, reply)| reply);
            request.client.clone_from(&self.client);
            sink(&request);
        }
    }
}

fn pass_on(
    item: Item<'_>,
    client: &[u8],
    held: &mut Option<Vec<Request>>,
    sink: &mut impl FnMut(&Request),
) {
    let Item::Request(request) = item else { return };
    let mut request = request.clone();
    request.client = client.to_vec();
    match held {
        Some(held) => held.push(request),
        None => sink(&request),
    }
}

#[cfg(test)]
mod tests {
    use super::super::request::Reader;
    use super::*;

    /// The reply and the client of each request, after a connection has sent `commands` and got `reply`.
    fn joined(commands: &str, reply: &str, shown: &[&str]) -> Vec<(Option<Reply>, String)> {
        let mut reader = Reader::default();
        reader.push(commands.as_bytes());
        let received = std::iter::from_fn(|| reader.next(0).unwrap()).last().unwrap();
        let mut joined = Vec::new();
        let mut sink = |request: &Request| {
            joined.push((request.reply.clone(), request.client.escape_ascii().to_string()));
        };
        let mut feed = Feed::default();
        feed.probe(Probe::Before, &mut sink);
        for words in shown {
            feed.line(format!("1.000000 [0 unix:s] {words}").as_bytes(), &mut sink);
        }
        feed.reply(7, &received, resp::parse(reply.as_bytes()).ok().as_ref());
        feed.probe(Probe::After, &mut sink);
        joined
    }

    #[test]
    fn a_reply_goes_to_its_request_and_not_to_one_that_ran_beside_it() {
        let joined =
            joined("SETNX k t\n", ":0\r\n", &[r#""PING""#, r#""SETNX" "k" "t""#, r#""PING""#]);
        assert_eq!(joined[1], (Some(Reply::Zero), "connection 7".to_owned()));
        assert_eq!((&joined[0].0, &joined[2].0), (&None, &None));
    }

    #[test]
    fn each_command_of_a_transaction_gets_its_own_reply() {
        let shown = [r#""GET" "k""#, r#""DEL" "k""#, r#""EXEC""#];
        let joined = joined("MULTI\nGET k\nDEL k\nEXEC\n", "*2\r\n$1\r\nt\r\n:1\r\n", &shown);
        let replies: Vec<_> = joined.into_iter().map(|(reply, _)| reply).collect();
        assert_eq!(replies, [Some(Reply::Value(b"t".to_vec())), Some(Reply::One), None]);
    }
}
