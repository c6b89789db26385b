//! Keeps a monitor connected to one server for as long as that is safe.

use std::collections::VecDeque;
use std::thread;
use std::time::Duration;

use leasehold::NodeError;
use leasehold::conformance::Link;
use leasehold_history::Event;
use leasehold_world::counted;
use redis::{Cmd, Value, cmd, from_redis_value};

use super::control::Control;
use super::guard::POLL_INTERVAL;
use super::queue::{Message, Sender};
use super::reader::Reader;
use super::recorder::MIN_STALL;
use super::server::{CLIENT, INFO, Links, Sample, Server, describe};
use crate::progress::now;

const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// A server that is silent for longer counts as gone rather than stalled.
const MAX_STALL: Duration = Duration::from_secs(30);
const SUSPENDED: &str = "the capture was suspended";

/// How well a server was watched, and what happened to it.
#[derive(Default)]
pub(super) struct Coverage {
    /// Why its capture never began.
    pub(super) refusal: Option<String>,
    /// Why it was not watched at the end.
    pub(super) absence: Option<String>,
    restarts: u64,
    /// Without a restart.
    gaps: u64,
    evicted_keys: u64,
    is_backlog_unknown: bool,
}

impl Coverage {
    pub(super) fn caveats(&self, name: &str) -> Vec<String> {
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
        ];
        caveats
            .into_iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| format!("{name} {text}"))
            .collect()
    }
}

struct Watcher<'a> {
    server: Server,
    sender: &'a Sender,
    control: &'a Control,
    coverage: Coverage,
}

/// Captures a server until the end.
pub(super) fn watch(server: Server, sender: &Sender, control: &Control) -> Coverage {
    let name = server.name.clone();
    let mut watcher = Watcher { server, sender, control, coverage: Coverage::default() };
    let mut has_begun = false;
    loop {
        let monitoring = control.delay_suspension();
        let result = watcher.server.start_monitor().and_then(|links| {
            if std::mem::replace(&mut has_begun, true) {
                watcher.resume(&links.sample);
            }
            watcher.monitor(links)
        });
        drop(monitoring);
        let Err(error) = result else { return watcher.coverage };
        if !has_begun {
            control.end_early(&error);
            return Coverage { refusal: Some(format!("{name}: {error}")), ..watcher.coverage };
        }
        thread::sleep(RETRY_INTERVAL);
        while control.is_suspending() {
            thread::sleep(POLL_INTERVAL);
        }
        if control.has_ended() {
            sender.send(Message::Event(Event::Gap));
            let error = error.lines().next().unwrap_or_default();
            let absence = Some(format!("{name} was not watched until the end: {error}"));
            return Coverage { absence, ..watcher.coverage };
        }
        watcher.server.locate_again();
    }
}

impl Watcher<'_> {
    fn resume(&mut self, sample: &Sample) {
        if sample.run_id == self.server.sample.run_id {
            self.coverage.gaps += 1;
            self.sender.send(Message::Event(Event::Gap));
        } else {
            self.coverage.restarts += 1;
            self.sender.send(Message::Event(Event::Reconnected));
        }
    }

    /// Fails if the monitor is disconnected before the capture has ended.
    fn monitor(&mut self, links: Links) -> Result<(), String> {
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
        sender.send(Message::Disconnected);
        result
    }

    fn poll(
        &mut self,
        link: &mut Link,
        mut id: Option<u64>,
        reader: &Reader,
    ) -> Result<(), String> {
        // The times of the polls that the monitor has not shown yet.
        let mut unread = VecDeque::new();
        let mut end = None;
        while end.is_none_or(|end| reader.read_until() < end) {
            if self.control.is_suspending() {
                return Err(SUSPENDED.to_owned());
            }
            if reader.is_closed() {
                return Err("the monitor was disconnected".to_owned());
            }
            let has_ended = self.control.has_ended();
            let asked = now();
            // In one write, so that a stall delays `INFO`, which tells when it ran.
            link.queue(&cmd(INFO).get_packed_command());
            link.queue(&id.map(list).as_ref().map(Cmd::get_packed_command).unwrap_or_default());
            self.note(Sample::read(self.reply(link, reader)?, asked)?);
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
    fn reply(&self, link: &mut Link, reader: &Reader) -> Result<Value, String> {
        let started = now();
        let mut read_until = None;
        loop {
            let reply = link.reply();
            let is_stalled = matches!(reply, Err(NodeError::Silent(_)))
                && *read_until.get_or_insert(reader.read_until()) == reader.read_until()
                && started.elapsed() < MAX_STALL;
            if !is_stalled || self.control.is_suspending() || self.control.has_ended() {
                return reply.map_err(describe);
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
