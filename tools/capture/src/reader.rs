//! Empties a `MONITOR` connection.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};

use leasehold::NodeError;
use leasehold::conformance::Link;
use redis::Value;

use crate::control::Control;
use crate::queue::{MAX_QUEUED_MIB, Message, Sender};
use crate::server::OWN_COMMANDS;

/// What the reading thread shares with the watcher.
#[derive(Default)]
pub(crate) struct Reader {
    read_until: AtomicI64,
    is_closed: AtomicBool,
}

impl Reader {
    /// Reads until the connection fails or is to be closed.
    pub(crate) fn run(&self, mut link: Link, sender: &Sender, control: &Control) {
        while !self.is_closed() {
            let line = match link.reply() {
                Ok(Value::SimpleString(line)) => line,
                // No reply is owed, so the connection stays usable.
                Err(NodeError::Silent(_)) => continue,
                Ok(_) | Err(_) => break,
            };
            let at = time(&line).unwrap_or_else(|| self.read_until());
            sender.send(if is_poll(&line) {
                Message::Watching { at }
            } else {
                Message::Line { at, line }
            });
            self.read_until.fetch_max(at, SeqCst);
            if sender.is_full() {
                control.end_early(&format!("the analysis, the terminal or the disk fell behind by {MAX_QUEUED_MIB} MiB; capture when there is less traffic"));
                break;
            }
        }
        self.close();
    }

    /// The latest time of a line.
    pub(crate) fn read_until(&self) -> i64 {
        self.read_until.load(SeqCst)
    }

    /// Takes effect with the next line or timeout.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, SeqCst);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(SeqCst)
    }
}

fn time(line: &str) -> Option<i64> {
    let (seconds, micros) = line.split_once(' ')?.0.split_once('.')?;
    seconds.parse::<i64>().ok()?.checked_mul(1_000_000)?.checked_add(micros.parse().ok()?)
}

fn is_poll(line: &str) -> bool {
    line.split('"').nth(1).is_some_and(|command| OWN_COMMANDS.contains(&command))
}
