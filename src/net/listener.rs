//! Release notifications: waiters retry as soon as another process releases their key, instead of
//! only after their retry delay.
//!
//! One connection, to one node at a time, subscribes to the keys whose first waiter was denied; the
//! release script publishes there. Notifications are only a hint: a lost one costs the usual retry
//! delay, a superfluous one costs an attempt.

use std::collections::BTreeMap;
use std::task::{Context, Poll};
use std::time::Duration;

use redis::Value;

use crate::clock::span_of;
use crate::connect_error::NodeError;
use crate::key::Key;
use crate::net::connection::{Connection, ConnectionEvent};
use crate::net::resp;
use crate::protocol::{Instant, Micros, Span};

/// Longest random delay before a notified waiter retries, so that the waiters of different clients
/// do not all retry at once.
const WAKE_JITTER: Span = 4_000;

/// A subscriber may hear nothing for a long time, so it checks its connection this often.
const PING_INTERVAL: Span = 1_000_000;

pub(crate) struct Listener {
    /// The channel for the releases of a key is this prefix and the key.
    pub(crate) channel_prefix: String,
    /// One per node, of which only `connections[active]` is in use.
    connections: Vec<Connection>,
    active: usize,
    /// When something was last received.
    heard_at: Micros,
    /// When the unanswered `PING` was sent.
    pinged_at: Option<Micros>,
    /// A connection that does not answer a `PING` for this long counts as dead.
    silence_timeout: Duration,
    /// The keys with a waiter, by channel. An entry is removed when a notification finds no waiter, or
    /// when this client stops using the key: if its holder has died, there is no notification.
    channels: BTreeMap<String, Vec<Key>>,
}

impl Listener {
    pub(crate) fn new(
        connections: Vec<Connection>,
        silence_timeout: Duration,
        channel_prefix: String,
    ) -> Listener {
        let (heard_at, pinged_at, channels) = (Micros::default(), None, BTreeMap::new());
        Listener {
            channel_prefix,
            connections,
            active: 0,
            heard_at,
            pinged_at,
            silence_timeout,
            channels,
        }
    }

    /// Subscribes to the releases of `key`.
    pub(crate) fn subscribe(&mut self, key: &Key) {
        for name in key.names() {
            let channel = format!("{}{name}", self.channel_prefix);
            let keys = self.channels.entry(channel.clone()).or_default();
            if keys.contains(key) {
                continue;
            }
            keys.push(key.clone());
            if let Some(connection) = self.connections.get_mut(self.active) {
                connection.request(|out| resp::subscribe(out, &channel));
            }
        }
    }

    /// Ends the subscription to the releases of `key`.
    pub(crate) fn unsubscribe(&mut self, key: &Key) {
        if self.channels.is_empty() {
            return;
        }
        for name in key.names() {
            let channel = format!("{}{name}", self.channel_prefix);
            let Some(keys) = self.channels.get_mut(&channel) else { continue };
            keys.retain(|other| other != key);
            if keys.is_empty() {
                self.leave_channel(&channel);
            }
        }
    }

    fn leave_channel(&mut self, channel: &str) {
        self.channels.remove(channel);
        if let Some(connection) = self.connections.get_mut(self.active) {
            connection.request(|out| resp::unsubscribe(out, channel));
        }
    }

    /// The connection in use. `None` until the first waiter needs it, so that it is opened only
    /// then.
    fn active_connection(&mut self) -> Option<&mut Connection> {
        let connection = self.connections.get_mut(self.active)?;
        (!self.channels.is_empty() || !connection.is_down()).then_some(connection)
    }

    /// Call when the task wakes up: the socket may be readable or writable again.
    pub(crate) fn on_wake(&mut self) {
        self.connections.iter_mut().for_each(Connection::on_wake);
    }

    /// Whether there are unsent subscriptions.
    pub(crate) fn wants_to_write(&self) -> bool {
        self.connections.get(self.active).is_some_and(Connection::wants_to_write)
    }

    /// When to poll again even if the socket has no event.
    pub(crate) fn deadline(&self) -> Option<Micros> {
        let connection = self.connections.get(self.active)?;
        match self.channels.is_empty() {
            false if connection.is_up() => Some(self.next_check()),
            true if connection.is_down() => None,
            true | false => connection.deadline(),
        }
    }

    /// When to send the next `PING`, or to give up waiting for the answer.
    fn next_check(&self) -> Micros {
        match self.pinged_at {
            Some(pinged_at) => pinged_at.plus(span_of(self.silence_timeout)),
            None => self.heard_at.plus(PING_INTERVAL),
        }
    }

    fn check_connection(&mut self, now: Micros) {
        let next_check = self.next_check();
        let Some(connection) = self.connections.get_mut(self.active) else { return };
        if self.channels.is_empty() || !connection.is_up() || now < next_check {
            return;
        }
        if self.pinged_at.is_some() {
            self.use_next_node(&NodeError::Silent(self.silence_timeout), now);
        } else {
            self.pinged_at = Some(now);
            connection.request(|out| redis::cmd("PING").write_packed_command(out));
        }
    }

    fn use_next_node(&mut self, error: &NodeError, now: Micros) {
        if let Some(connection) = self.connections.get_mut(self.active) {
            connection.fail(error, now);
        }
        self.active = (self.active + 1) % self.connections.len().max(1);
    }

    /// Makes progress without blocking. Calls `wake` for each key that may be free now; it returns
    /// whether the key has a waiter.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        now: Micros,
        mut wake: impl FnMut(&Key) -> bool,
    ) {
        while let Some(Poll::Ready(event)) =
            self.active_connection().map(|connection| connection.poll(cx, now))
        {
            (self.heard_at, self.pinged_at) = (now, None);
            match event {
                ConnectionEvent::Up(_) => self.subscribe_all(),
                ConnectionEvent::Reply(reply) => self.handle_reply(&reply, &mut wake),
                ConnectionEvent::Down { error, .. } => self.use_next_node(&error, now),
            }
        }
        self.check_connection(now);
    }

    fn subscribe_all(&mut self) {
        let Some(connection) = self.connections.get_mut(self.active) else { return };
        for channel in self.channels.keys() {
            connection.request(|out| resp::subscribe(out, channel));
        }
    }

    /// Handles a release notification. The start of a subscription counts as one, because a release
    /// before it may have been missed.
    fn handle_reply(&mut self, reply: &Value, wake: &mut impl FnMut(&Key) -> bool) {
        let Some(channel) = resp::notified_channel(reply) else { return };
        let Some(keys) = self.channels.get(channel) else { return };
        // `filter` and `count` call `wake` for every key; `any` would stop at the first waiter.
        let with_waiter = keys.iter().filter(|key| wake(key)).count();
        if with_waiter == 0 {
            let channel = String::from(channel);
            self.leave_channel(&channel);
        }
    }
}

/// When a waiter that was notified at `now` retries. `random` is uniform over all of `u32`.
pub(crate) fn retry_time(now: Micros, random: u32) -> Micros {
    now.plus((i64::from(random) * WAKE_JITTER) >> 32)
}
