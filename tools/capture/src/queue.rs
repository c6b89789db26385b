//! Carries the messages of all servers to the analysis, in the order of time. Sending never blocks.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use leasehold_history::{Event, Note};

use crate::guard::POLL_INTERVAL;
use crate::now;

pub(crate) const MAX_QUEUED_MIB: usize = 64;
/// How long every message waits, because what a watcher learns may concern lines that are already here.
const MIN_WAIT: Duration = Duration::from_millis(200);
/// How long a message waits for earlier ones from a server that is silent.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Times are microseconds on the server's clock.
pub(crate) enum Message {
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
    /// The answer to a question. It is delivered before the lines from this time on.
    Answer {
        at: i64,
        note: Note,
    },
    Event(Event),
    /// The server has become a replica. Its last lines may be those that its primary has sent.
    Demoted {
        primary_port: u16,
    },
    Disconnected,
    /// The server is no longer watched, so the messages of others need not wait for it.
    Retired,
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
pub(crate) struct Sender {
    node: usize,
    channel: mpsc::Sender<(usize, Message)>,
    bytes: Arc<AtomicUsize>,
}

impl Sender {
    pub(crate) fn send(&self, message: Message) {
        self.bytes.fetch_add(message.size(), Relaxed);
        // The queue outlives its senders.
        let _ = self.channel.send((self.node, message));
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes.load(Relaxed) > MAX_QUEUED_MIB << 20
    }
}

pub(crate) struct Queue {
    channel: mpsc::Receiver<(usize, Message)>,
    /// For further servers; `None` when there will be none.
    sender: Option<mpsc::Sender<(usize, Message)>>,
    bytes: Arc<AtomicUsize>,
    nodes: Vec<Node>,
}

struct Node {
    /// With the time of arrival.
    waiting: VecDeque<(Instant, Message)>,
    clock_offset: i64,
    is_retired: bool,
}

impl Queue {
    pub(crate) fn new() -> Queue {
        let (sender, channel) = mpsc::channel();
        Queue { channel, sender: Some(sender), bytes: Arc::default(), nodes: Vec::new() }
    }

    /// Adds the next node. `None` after [`close`](Self::close).
    pub(crate) fn add_node(&mut self, clock_offset: i64) -> Option<Sender> {
        let channel = self.sender.clone()?;
        self.nodes.push(Node { waiting: VecDeque::new(), clock_offset, is_retired: false });
        Some(Sender { node: self.nodes.len() - 1, channel, bytes: Arc::clone(&self.bytes) })
    }

    /// From now on, the queue ends with its last sender.
    pub(crate) fn close(&mut self) {
        self.sender = None;
    }

    /// Waits briefly, and passes on the messages whose turn it is. Returns false after the last.
    pub(crate) fn deliver(&mut self, mut handle: impl FnMut(usize, Message)) -> bool {
        // Taking batches spares the readers from waking this thread for each line.
        std::thread::sleep(POLL_INTERVAL);
        let now = now();
        let is_open = loop {
            match self.channel.try_recv() {
                Ok((node, message)) => self.receive(node, message, now),
                Err(error) => break error == mpsc::TryRecvError::Empty,
            }
        };
        while let Some((node, arrived)) = self.earliest()
            && (!is_open
                || now - arrived > MAX_WAIT
                || now - arrived >= MIN_WAIT
                    && self.nodes.iter().all(|node| node.is_retired || !node.waiting.is_empty()))
            && let Some((_, message)) = self.nodes[node].waiting.pop_front()
        {
            self.bytes.fetch_sub(message.size(), Relaxed);
            handle(node, message);
        }
        is_open
    }

    fn receive(&mut self, node: usize, message: Message, now: Instant) {
        let Node { waiting, is_retired, .. } = &mut self.nodes[node];
        *is_retired = matches!(message, Message::Retired);
        let mut position = waiting.len();
        if let Message::Answer { at, .. } = message {
            let is_earlier =
                |(_, other): &(Instant, Message)| other.time().is_some_and(|time| time < at);
            position = waiting.iter().rposition(is_earlier).map_or(0, |earlier| earlier + 1);
        }
        waiting.insert(position, (now, message));
        if let Some(&(_, Message::Demoted { primary_port })) = waiting.back() {
            // Otherwise the tokens of the new primary would seem to be sent to both servers, as in Redlock.
            let client_end = format!(":{primary_port}] ");
            waiting.retain(|(_, message)| {
                let Message::Line { line, .. } = message else { return true };
                let is_replicated =
                    line.split('"').next().is_some_and(|head| head.ends_with(&client_end));
                self.bytes.fetch_sub(if is_replicated { message.size() } else { 0 }, Relaxed);
                !is_replicated
            });
        }
    }

    fn earliest(&self) -> Option<(usize, Instant)> {
        let first = self
            .nodes
            .iter()
            .enumerate()
            .filter_map(|(index, node)| Some((index, node.waiting.front()?)));
        first
            .min_by_key(|(node, (_, message))| {
                message.time().map(|at| at - self.nodes[*node].clock_offset)
            })
            .map(|(node, (arrived, _))| (node, *arrived))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_blocks_nobody_and_delivers_by_corrected_time() {
        let mut queue = Queue::new();
        let senders = [0, 100].map(|offset| queue.add_node(offset).unwrap());
        queue.close();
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

    #[test]
    fn answers_take_their_place_and_replicated_lines_are_dropped() {
        let mut queue = Queue::new();
        let sender = queue.add_node(0).unwrap();
        queue.close();
        for (at, port) in [(1, 50_000), (3, 50_000), (4, 6_380)] {
            sender.send(Message::Line {
                at,
                line: format!("0.{at} [0 10.0.0.1:{port}] \"DEL\" \"k\""),
            });
        }
        sender.send(Message::Answer { at: 2, note: Note::Watching });
        sender.send(Message::Demoted { primary_port: 6_380 });
        drop(sender);
        let mut times = Vec::new();
        assert!(!queue.deliver(|_, message| times.push(message.time())));
        assert_eq!(times, [Some(1), None, Some(3), None]);
        assert_eq!(queue.bytes.load(Relaxed), 0);
    }
}
