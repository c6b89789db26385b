//! Carries commands from a proxy to the thread that records them. The proxy never waits: what does
//! not fit is dropped, and leaves a gap.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::time::Instant;

use leasehold_history::Reply;

use crate::now;

/// For all commands that wait for their reply or for the disk.
pub(super) const MAX_BYTES: usize = 64 << 20;
/// Longer words are cut, as when a log is read. They are neither keys nor tokens.
const MAX_WORD: usize = 1 << 16;

#[derive(Debug)]
pub(super) enum Entry {
    Exchange(Exchange),
    /// Commands are missing.
    Gap(Instant),
    /// The server accepts connections again, after it has refused one.
    Reconnected(Instant),
}

/// A command that ran between `since` and `at`, if it ran.
#[derive(Debug)]
pub(super) struct Exchange {
    pub(super) command: Command,
    pub(super) reply: Option<Reply>,
    pub(super) client: SocketAddr,
    pub(super) database: u32,
    pub(super) since: Instant,
    pub(super) at: Instant,
}

/// The words of a command. They count towards [`MAX_BYTES`] until they are dropped.
#[derive(Debug)]
pub(super) struct Command {
    pub(super) words: Vec<Vec<u8>>,
    bytes: usize,
    total: Arc<AtomicUsize>,
}

impl Command {
    /// Returns false if there is no room.
    fn grow(&mut self, bytes: usize) -> bool {
        self.bytes += bytes;
        self.total.fetch_add(bytes, Relaxed) + bytes <= MAX_BYTES
    }
}

impl Drop for Command {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Relaxed);
    }
}

/// The end of the queue that a proxy writes to.
#[derive(Debug)]
pub(super) struct Queue {
    entries: mpsc::Sender<Entry>,
    bytes: Arc<AtomicUsize>,
    /// Gaps take no room, because none follows another.
    ends_with_gap: AtomicBool,
    is_server_down: AtomicBool,
    /// Commands for which there was no room.
    pub(super) dropped: AtomicU64,
    /// Whether a connection could not be followed.
    pub(super) has_unreadable: AtomicBool,
}

impl Queue {
    pub(super) fn new() -> (Queue, mpsc::Receiver<Entry>) {
        let (entries, receiver) = mpsc::channel();
        let queue = Queue {
            entries,
            bytes: Arc::default(),
            ends_with_gap: AtomicBool::new(false),
            is_server_down: AtomicBool::new(false),
            dropped: AtomicU64::new(0),
            has_unreadable: AtomicBool::new(false),
        };
        (queue, receiver)
    }

    /// `None` if there is no room for these words.
    pub(super) fn reserve(&self, mut words: Vec<Vec<u8>>) -> Option<Command> {
        let bytes: usize = words.iter_mut().map(cut).sum();
        let mut command = Command { words, bytes: 0, total: Arc::clone(&self.bytes) };
        command.grow(size_of::<Entry>() + bytes).then_some(command)
    }

    pub(super) fn push(&self, mut exchange: Exchange) {
        if let Some(Reply::Value(value)) = &mut exchange.reply
            && !exchange.command.grow(cut(value))
        {
            return self.dropped();
        }
        self.ends_with_gap.store(false, Relaxed);
        self.send(Entry::Exchange(exchange));
    }

    /// A command is missing, because there was no room for it.
    pub(super) fn dropped(&self) {
        self.dropped.fetch_add(1, Relaxed);
        self.gap();
    }

    /// Commands may be missing, because their connection cannot be followed.
    pub(super) fn unreadable(&self) {
        self.has_unreadable.store(true, Relaxed);
        self.gap();
    }

    /// Notes whether the server has accepted a connection.
    pub(super) fn connected(&self, is_accepted: bool) {
        if self.is_server_down.swap(!is_accepted, Relaxed) && is_accepted {
            self.send(Entry::Reconnected(now()));
        }
    }

    fn gap(&self) {
        if !self.ends_with_gap.swap(true, Relaxed) {
            self.send(Entry::Gap(now()));
        }
    }

    fn send(&self, entry: Entry) {
        // This fails when the recording has ended, which the traffic outlives.
        let _ = self.entries.send(entry);
    }
}

/// Shortens a long word, and returns the memory that it takes.
fn cut(word: &mut Vec<u8>) -> usize {
    if word.len() > MAX_WORD {
        *word = word[..MAX_WORD].to_vec();
    }
    size_of::<Vec<u8>>() + word.capacity()
}
