//! Keeps a monitor connected to one server for as long as that is safe.

use std::collections::VecDeque;
use std::thread;
use std::time::Duration;

use leasehold::NodeError;
use leasehold::conformance::Link;
use leasehold_failures::counted;
use leasehold_history::Event;
use redis::{Cmd, Value, cmd, from_redis_value};

use crate::control::Control;
use crate::guard::POLL_INTERVAL;
use crate::now;
use crate::questions::Questioner;
use crate::queue::{Message, Sender};
use crate::reader::Reader;
use crate::recorder::MIN_STALL;
use crate::roster::Roster;
use crate::server::{CLIENT, INFO, Links, Problem, Sample, Server};

const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// A server that is silent for longer counts as gone rather than stalled.
const MAX_STALL: Duration = Duration::from_secs(30);

/// How well a server was watched, and what happened to it.
#[derive(Default)]
pub(crate) struct Coverage {
    /// Why its capture never began.
    pub(crate) refusal: Option<String>,
    /// Why it was not watched at the end.
    pub(crate) absence: Option<String>,
    restarts: u64,
    /// Without a restart.
    gaps: u64,
    evicted_keys: u64,
    is_backlog_unknown: bool,
    /// It became a replica, and nobody named the new primary.
    was_demoted: bool,
    /// Its log has moved to a server with another time.
    has_other_clock: bool,
    /// The command with which a question has failed, and the error.
    refused_question: Option<String>,
}

impl Coverage {
    pub(crate) fn caveats(&self, name: &str) -> Vec<String> {
        let caveats = [
            (
                self.restarts > 0,
                format!("restarted or failed over {}", counted(self.restarts, "time")),
            ),
            (
                self.gaps > 0,
                format!("kept running during {} in the capture", counted(self.gaps, "gap")),
            ),
            (self.evicted_keys > 0, format!("evicted {}", counted(self.evicted_keys, "key"))),
            (
                self.is_backlog_unknown,
                "refused CLIENT ID or LIST, so only lag and free memory were guarded".to_owned(),
            ),
            (
                self.was_demoted,
                "became a replica, as in a failover, and its new primary was not captured; name its Sentinels with redis+sentinel://".to_owned(),
            ),
            (self.has_other_clock, "has a new primary whose clock differs, so times after the failover are off".to_owned()),
            (
                self.refused_question.is_some(),
                format!(
                    "refused {}, so it is not known whether keys that were only denied have a TTL; permit +pttl +select and the keys",
                    self.refused_question.as_deref().unwrap_or_default()
                ),
            ),
        ];
        caveats
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| format!("{name} {text}"))
            .collect()
    }
}

/// What all watchers share.
#[derive(Clone, Copy)]
pub(crate) struct Shared<'a> {
    pub(crate) control: &'a Control,
    pub(crate) roster: &'a Roster,
    /// How many servers there are at the start. If one of those refuses a monitor, nothing is captured.
    pub(crate) first_nodes: usize,
    /// The keys that `--key` names without a wildcard. They are read at the start and at the end.
    pub(crate) named_keys: &'a [String],
}

struct Watcher<'a> {
    node: usize,
    server: Server,
    sender: &'a Sender,
    control: &'a Control,
    roster: &'a Roster,
    named_keys: &'a [String],
    coverage: Coverage,
}

/// Captures the server of a node until the end, or for as long as it is a primary after a failover.
pub(crate) fn watch(node: usize, server: Server, sender: &Sender, shared: Shared<'_>) -> Coverage {
    let Shared { control, roster, first_nodes, named_keys } = shared;
    let name = server.name.clone();
    let mut watcher = Watcher {
        node,
        server,
        sender,
        control,
        roster,
        named_keys,
        coverage: Coverage::default(),
    };
    // The address of the last monitor.
    let mut watched = None;
    loop {
        watcher.server.target = roster.target(node);
        let monitoring = control.delay_suspension();
        let links = watcher.server.start_monitor();
        let has_connected = links.is_ok();
        let result = links.and_then(|links| {
            let address = watcher.server.target.address();
            if let Some(before) = watched.replace(address.clone()) {
                watcher.resume(&links.sample, before != address);
            }
            watcher.monitor(links)
        });
        drop(monitoring);
        let Err(problem) = result else { return watcher.coverage };
        let error = problem.to_string();
        if watched.is_none() && node < first_nodes {
            control.end_early(&error);
            return Coverage { refusal: Some(format!("{name}: {error}")), ..watcher.coverage };
        }
        watcher.coverage.was_demoted |=
            matches!(problem, Problem::Replica { .. }) && !watcher.server.is_followed;
        if !watcher.has_moved() {
            thread::sleep(RETRY_INTERVAL);
        }
        while control.is_suspending() {
            thread::sleep(POLL_INTERVAL);
        }
        let may_be_done = || !matches!(problem, Problem::Refusal(_)) && roster.is_superseded(node);
        // A monitor that was only disconnected gets another try.
        if !has_connected && may_be_done() {
            sender.send(Message::Retired);
            while may_be_done() && !control.has_ended() {
                thread::sleep(POLL_INTERVAL);
            }
        }
        if control.has_ended() && may_be_done() {
            return watcher.coverage;
        } else if control.has_ended() {
            sender.send(Message::Event(Event::Gap));
            let error = error.lines().next().unwrap_or_default();
            let absence = Some(format!("{name} was not watched until the end: {error}"));
            return Coverage { absence, ..watcher.coverage };
        }
    }
}

impl Watcher<'_> {
    /// Whether the log of the node is to go on at another server.
    fn has_moved(&self) -> bool {
        self.roster.has_moved(self.node, &self.server.target)
    }

    fn resume(&mut self, sample: &Sample, has_moved: bool) {
        if sample.run_id == self.server.sample.run_id {
            self.coverage.gaps += 1;
            return self.sender.send(Message::Event(Event::Gap));
        }
        if has_moved {
            self.coverage.has_other_clock |= sample.clock_offset(&self.server.sample) != 0;
        } else {
            self.coverage.restarts += 1;
        }
        self.sender.send(Message::Event(Event::Reconnected));
    }

    /// Fails if the monitor is disconnected before the capture has ended.
    fn monitor(&mut self, links: Links) -> Result<(), Problem> {
        let Links { monitor, mut polls, id, sample } = links;
        self.note(sample);
        let Watcher { sender, control, .. } = *self;
        let reader = Reader::default();
        let result = thread::scope(|scope| {
            scope.spawn(|| reader.run(monitor, sender, control));
            let result = self.poll(&mut polls, id, &reader);
            reader.close();
            // `KILL` frees the server's buffer even if the monitor's connection is stuck. Where it is refused,
            // `INFO` makes a line that wakes the reader. Failing both, the reader has a timeout.
            if let Some(id) = id {
                polls.queue(&cmd(CLIENT).arg("KILL").arg("ID").arg(id).get_packed_command());
            }
            let _ = polls.ask(&cmd(INFO));
            result
        });
        if let Err(Problem::Replica { primary_port, .. }) = result {
            sender.send(Message::Demoted { primary_port });
        }
        sender.send(Message::Disconnected);
        result
    }

    fn poll(
        &mut self,
        link: &mut Link,
        mut id: Option<u64>,
        reader: &Reader,
    ) -> Result<(), Problem> {
        let Server { target, sample, .. } = &self.server;
        let mut questioner =
            Questioner::new(self.roster, self.node, target.clone(), sample.is_in_cluster);
        let disconnected = |why: &str| Err(Problem::Connection(why.to_owned()));
        // The times of the polls that the monitor has not shown yet.
        let mut unread = VecDeque::new();
        let mut end = None;
        questioner.ask_next(self.named_keys);
        while end.is_none_or(|end| reader.read_until() < end) {
            if self.control.is_suspending() {
                return Err(Problem::Refusal("the capture was suspended".to_owned()));
            }
            if reader.is_closed() {
                return disconnected("the monitor was disconnected");
            }
            if self.has_moved() {
                return disconnected("it failed over");
            }
            let has_ended = self.control.has_ended();
            if has_ended && end.is_none() {
                questioner.ask_next(self.named_keys);
            }
            let asked = now();
            // In one write, so that a stall delays `INFO`, which tells when it and the questions ran.
            questioner.ask(link);
            link.queue(&cmd(INFO).get_packed_command());
            link.queue(&id.map(list).as_ref().map(Cmd::get_packed_command).unwrap_or_default());
            let answers = questioner.answers(|| self.reply(link, reader))?;
            self.note(Sample::read(self.reply(link, reader)?, asked)?);
            for note in answers {
                self.sender.send(Message::Answer { at: self.server.sample.at, note });
            }
            if let Some(refusal) = questioner.refusal.take() {
                self.coverage.refused_question = Some(refusal);
            }
            let backlog = if id.is_some() { backlog(self.reply(link, reader)?) } else { None };
            if backlog.is_none() {
                self.coverage.is_backlog_unknown = true;
                id = None;
            }
            let Server { name, guard, sample, .. } = &self.server;
            unread.push_back(sample.at);
            unread.retain(|&at| at > reader.read_until());
            if let Err(danger) = guard.check(sample.headroom, backlog.unwrap_or(0), unread.len()) {
                self.control.end_early(&format!("{name}: {danger}"));
                break;
            }
            // What ran before the end is still read.
            end = end.or(has_ended.then_some(sample.at));
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Waits through a stall, during which the server adds nothing to its buffer.
    fn reply(&self, link: &mut Link, reader: &Reader) -> Result<Value, Problem> {
        let started = now();
        let mut read_until = None;
        loop {
            let reply = link.reply();
            let is_stalled = matches!(reply, Err(NodeError::Silent(_)))
                && *read_until.get_or_insert(reader.read_until()) == reader.read_until()
                && started.elapsed() < MAX_STALL
                && !self.has_moved();
            if !is_stalled || self.control.is_suspending() || self.control.has_ended() {
                return Ok(reply?);
            }
        }
    }

    /// Reports what has happened since the last sample.
    fn note(&mut self, sample: Sample) {
        let before = &self.server.sample;
        if sample.run_id == before.run_id {
            // `CONFIG RESETSTAT` starts the count again.
            let evicted =
                sample.evicted_keys.checked_sub(before.evicted_keys).unwrap_or(sample.evicted_keys);
            if evicted > 0 {
                self.coverage.evicted_keys += evicted;
                self.sender
                    .send(Message::Event(Event::Evicted { from: before.at, until: sample.at }));
            }
            let delay = sample.delay(before);
            if delay >= MIN_STALL {
                self.sender.send(Message::Delayed(sample.at - delay..sample.at));
            }
        }
        self.server.sample = sample;
    }
}

fn list(id: u64) -> Cmd {
    cmd(CLIENT).arg("LIST").arg("ID").arg(id).clone()
}

/// The unread output in an answer to `CLIENT LIST`. A client that is gone has none.
fn backlog(reply: Value) -> Option<u64> {
    let client: String = from_redis_value(reply).ok()?;
    if client.is_empty() {
        return Some(0);
    }
    client.split(' ').find_map(|field| field.strip_prefix("omem="))?.parse().ok()
}
