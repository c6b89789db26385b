//! The event stream of a client.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::broadcast;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};

use crate::error::Loss;
use crate::protocol::process::DataLoss;
use crate::votes::Votes;

/// How many unread events are kept for a slow reader.
const CAPACITY: usize = 1_024;

/// An event of a lease or a node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// A lock was acquired.
    Acquired {
        /// The key.
        key: String,
        /// The time since the call.
        waited: Duration,
        /// The number of denied attempts before.
        denied: u32,
    },
    /// An attempt was denied. The client may try again.
    Denied {
        /// The key.
        key: String,
        /// The number of the attempt, starting at 1.
        attempt: u32,
        /// What each node answered.
        votes: Votes,
    },
    /// A lease was renewed.
    Extended {
        /// The key.
        key: String,
        /// How long the lease was still valid before the renewal.
        left: Duration,
        /// How long the lease is valid now.
        valid_for: Duration,
    },
    /// A renewal failed. The lease is still held, and the client tries again before it expires.
    RenewalFailed {
        /// The key.
        key: String,
        /// What each node answered.
        votes: Votes,
    },
    /// A lease ended without being released.
    Lost {
        /// The key.
        key: String,
        /// Why the lease ended.
        loss: Loss,
        /// What each node answered in the last renewal, if it failed.
        votes: Option<Votes>,
    },
    /// A lock was released: a majority of the nodes has acknowledged it.
    Released {
        /// The key.
        key: String,
    },
    /// A lock was [handed over](crate::Guard::hand_over).
    HandedOver {
        /// The key.
        key: String,
    },
    /// Some nodes have not acknowledged a release in time. The client keeps trying to release the
    /// key there; if it ends before, the key expires with its TTL.
    Unsettled {
        /// The key.
        key: String,
        /// The nodes.
        nodes: Vec<String>,
    },
    /// The connection to a node is ready.
    NodeUp {
        /// The name of the node.
        node: String,
        /// Whether the server is known to be a different process than before, which may have lost
        /// data.
        new_process: bool,
        /// How long the restart guard still ignores the node; `None` if it does not.
        counts_in: Option<Duration>,
    },
    /// The connection to a node failed, or could not be opened. The client keeps trying. It reports
    /// another failure only if the reason has changed.
    NodeDown {
        /// The name of the node.
        node: String,
        /// Why it failed.
        error: String,
    },
    /// A server may have lost locks, or may lose them later. The client notices that when it connects, acquires or
    /// renews.
    LocksAtRisk {
        /// The name of the node.
        node: String,
        /// Why.
        risk: Risk,
    },
    /// This many events were dropped because they were not read in time.
    Missed(u64),
}

/// Why a server may have lost locks, or may lose them later. The client compares what the server
/// reports on each new connection, and while it uses the server.
///
/// The restart guard waits for a server that may have lost locks, as for one that has restarted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Risk {
    /// It says that it has been running for longer than possible.
    #[error(
        "another server has taken over, or its clock was changed after its start; it may have \
         forgotten locks"
    )]
    ImpossibleUptime,
    /// Its clock was set forward or, with a negative number, back. That is harmless: locks only last
    /// longer.
    #[error("its clock jumped by {seconds} s; after a jump ahead, locks have expired early")]
    ClockStep {
        /// About this many seconds.
        seconds: i64,
    },
    /// It has replaced its data by that of another server.
    #[error("it has replaced its data by that of another server, and may have forgotten locks")]
    OtherData,
    /// The server has evicted keys, and locks may be among them.
    #[error(
        "it has evicted keys, so it grants no lock until those that it may have lost have expired; set \
         maxmemory-policy to noeviction, or accept the risk with Builder::allow_eviction"
    )]
    Evicted,
    /// It deletes locks when its memory is full. The client still uses it, since it may never
    /// happen.
    #[error(
        "it deletes locks when its memory is full ({policy}); set maxmemory-policy to noeviction"
    )]
    Eviction {
        /// The `maxmemory-policy`.
        policy: String,
    },
}

impl From<DataLoss> for Risk {
    fn from(data_loss: DataLoss) -> Risk {
        match data_loss {
            DataLoss::ImpossibleUptime => Risk::ImpossibleUptime,
            DataLoss::ClockStep(seconds) => Risk::ClockStep { seconds },
            DataLoss::OtherData => Risk::OtherData,
        }
    }
}

/// The event stream returned by [`Client::events`](crate::Client::events).
#[derive(Debug)]
pub struct Events {
    receiver: Option<broadcast::Receiver<Option<Event>>>,
}

impl Events {
    /// Waits for the next event. Returns `None` once the client has ended.
    ///
    /// Cancel safe: dropping the future loses no event.
    pub async fn next(&mut self) -> Option<Event> {
        let received = self.receiver.as_mut()?.recv().await;
        self.event(received)
    }

    /// Like [`next`](Self::next), for code without async: blocks the calling thread.
    ///
    /// # Panics
    /// In async code, like the calls of [`blocking`](crate::blocking).
    pub fn blocking_next(&mut self) -> Option<Event> {
        let received = self.receiver.as_mut()?.blocking_recv();
        self.event(received)
    }

    /// Returns the next event without waiting, in any code. Returns `None` if there is none yet, or if
    /// the client has ended.
    pub fn try_next(&mut self) -> Option<Event> {
        let received = match self.receiver.as_mut()?.try_recv() {
            Ok(event) => Ok(event),
            Err(TryRecvError::Empty) => return None,
            Err(TryRecvError::Lagged(count)) => Err(RecvError::Lagged(count)),
            Err(TryRecvError::Closed) => Err(RecvError::Closed),
        };
        self.event(received)
    }

    fn event(&mut self, received: Result<Option<Event>, RecvError>) -> Option<Event> {
        match received {
            Ok(Some(event)) => Some(event),
            Err(RecvError::Lagged(count)) => Some(Event::Missed(count)),
            Ok(None) | Err(RecvError::Closed) => {
                self.receiver = None;
                None
            }
        }
    }
}

/// Sends events to all subscribers. The channel is created with the first one.
#[derive(Debug, Default)]
pub(crate) struct EventSender {
    /// `None` in the channel marks the end of the client.
    sender: OnceLock<broadcast::Sender<Option<Event>>>,
    /// Whether the client has ended.
    is_closed: AtomicBool,
}

impl EventSender {
    pub(crate) fn subscribe(&self) -> Events {
        let sender = self.sender.get_or_init(|| broadcast::channel(CAPACITY).0);
        let receiver = sender.subscribe();
        // Read after subscribing: if the client ends later, the receiver gets the end marker.
        let is_closed = self.is_closed.load(Ordering::SeqCst);
        Events { receiver: (!is_closed).then_some(receiver) }
    }

    /// Calls `event` only if there are subscribers.
    pub(crate) fn send(&self, event: impl FnOnce() -> Event) {
        if let Some(sender) = self.sender.get().filter(|sender| sender.receiver_count() > 0) {
            // This fails if the last subscriber has just left.
            let _ = sender.send(Some(event()));
        }
    }

    /// Call it when no more events come.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
        if let Some(sender) = self.sender.get() {
            // This fails without subscribers.
            let _ = sender.send(None);
        }
    }
}
