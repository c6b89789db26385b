//! Carries the messages of all servers to the analysis, in the order of time. Sending never blocks.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use leasehold_history::Event;

use super::guard::POLL_INTERVAL;
use crate::progress::now;

pub(super) const MAX_QUEUED_MIB: usize = 64;
/// How long a message waits for earlier ones from a server that is silent.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Times are microseconds on the server's clock.
pub(super) enum Message {
    Line {
        at: i64,
        line: String,
    },
    /// The monitor has shown one of our polls.
    Watching {
        at: i64,
    },
    /// A poll has waited for this time.
    Delayed(Range<i64>),
    Event(Event),
    Disconnected,
}

impl Message {
    fn time(&self) -> Option<i64> {
        if let Message::Line { at, .. } | Message::Watching { at } = self {
            Some(*at)
        } else {
            None
        }
    }

    fn size(&self) -> usize {
        size_of::<(Instant, Message)>()
            + if let Message::Line { line, .. } = self { line.len() } else { 0 }
    }
}

/// For the messages of one server.
pub(super) struct Sender {
    node: usize,
    channel: mpsc::Sender<(usize, Message)>,
    bytes: Arc<AtomicUsize>,
}

impl Sender {
    pub(super) fn send(&self, message: Message) {
        self.bytes.fetch_add(message.size(), Relaxed);
        // The queue outlives its senders.
        let _ = self.channel.send((self.node, message));
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes.load(Relaxed) > MAX_QUEUED_MIB << 20
    }
}

pub(super) struct Queue {
    channel: mpsc::Receiver<(usize, Message)>,
    bytes: Arc<AtomicUsize>,
    /// For each server, with the time of arrival.
    waiting: Vec<VecDeque<(Instant, Message)>>,
    clock_offsets: Vec<i64>,
}

impl Queue {
    pub(super) fn new(clock_offsets: Vec<i64>) -> (Queue, Vec<Sender>) {
        let (sender, channel) = mpsc::channel();
        let bytes = Arc::default();
        let ends = |node| {
            (VecDeque::new(), Sender { node, channel: sender.clone(), bytes: Arc::clone(&bytes) })
        };
        let (waiting, senders) = (0..clock_offsets.len()).map(ends).unzip();
        (Queue { channel, bytes, waiting, clock_offsets }, senders)
    }

    /// Waits briefly, and passes on the messages whose turn it is. Returns false after the last.
    pub(super) fn deliver(&mut self, mut handle: impl FnMut(usize, Message)) -> bool {
        // Taking batches spares the readers from waking this thread for each line.
        std::thread::sleep(POLL_INTERVAL);
        let now = now();
        let is_open = loop {
            match self.channel.try_recv() {
                Ok((node, message)) => self.waiting[node].push_back((now, message)),
                Err(error) => break error == mpsc::TryRecvError::Empty,
            }
        };
        while let Some((node, arrived)) = self.earliest()
            && (!is_open
                || now - arrived > MAX_WAIT
                || !self.waiting.iter().any(VecDeque::is_empty))
            && let Some((_, message)) = self.waiting[node].pop_front()
        {
            self.bytes.fetch_sub(message.size(), Relaxed);
            handle(node, message);
        }
        is_open
    }

    fn earliest(&self) -> Option<(usize, Instant)> {
        let first =
            self.waiting.iter().enumerate().filter_map(|(node, it)| Some((node, it.front()?)));
        first
            .min_by_key(|(node, (_, message))| {
                message.time().map(|at| at - self.clock_offsets[*node])
            })
            .map(|(node, (arrived, _))| (node, *arrived))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_blocks_nobody_and_delivers_by_corrected_time() {
        let (mut queue, senders) = Queue::new(vec![0, 100]);
        senders[0].send(Message::Watching { at: 1 });
        assert!(!senders[1].is_full());
        senders[0].send(Message::Line { at: 3, line: " ".repeat(MAX_QUEUED_MIB << 20) });
        assert!(senders[1].is_full());
        let mut times = Vec::new();
        assert!(queue.deliver(|_, message| times.extend(message.time())));
        senders[1].send(Message::Watching { at: 102 });
        drop(senders);
        assert!(!queue.deliver(|_, message| times.extend(message.time())));
        assert_eq!(times, [1, 102, 3]);
        assert_eq!(queue.bytes.load(Relaxed), 0);
    }
}
