//! Tells which request of a connection a message from the server answers.
//!
//! Replies come in the order of the requests, with three exceptions: pushes answer nothing, a
//! subscription gets one confirmation per channel, and `CLIENT REPLY` turns replies off.

use std::collections::VecDeque;

use redis::Value;

use super::resp::words;

/// How a request changes what the server sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It gets one reply.
    Plain,
    /// A request without words, which the server ignores.
    Empty,
    /// RESP, but no list of strings. The server may take it for any number of commands.
    Malformed,
    /// It gets a confirmation for each channel.
    Subscription {
        /// The command.
        change: Change,
        /// 0 for all of them.
        channels: usize,
    },
    /// `CLIENT REPLY ON`.
    RepliesOn,
    /// `CLIENT REPLY OFF`.
    RepliesOff,
    /// `CLIENT REPLY SKIP`.
    SkipReply,
    /// `HELLO`, which may change the protocol.
    Hello,
    /// `MONITOR`.
    Monitor,
    /// `RESET`.
    Reset,
}

/// One of the six commands that subscribe and unsubscribe, and the name of its confirmations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    family: Family,
    subscribes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Family {
    Channels,
    Patterns,
    ShardChannels,
}

/// What a message from the server is.
#[derive(Debug, PartialEq, Eq)]
pub enum Received<T> {
    /// The reply to this request.
    Reply(T),
    /// A reply, although none is due.
    Unexpected,
    /// A published message, a confirmation, an invalidation, or a line of `MONITOR`.
    Push,
}

/// The requests of one connection that wait for replies, each with a `T` of the caller.
#[derive(Debug)]
pub struct Pairing<T> {
    waiting: VecDeque<Waiting<T>>,
    are_replies_off: bool,
    skips_reply: bool,
    /// Nothing has been answered since `CLIENT REPLY`, so the next error may be its refusal.
    may_be_refused: bool,
    /// For each [`Family`].
    subscriptions: [i64; 3],
    is_resp3: bool,
    is_monitor: bool,
    is_reliable: bool,
}

#[derive(Debug)]
struct Waiting<T> {
    kind: Kind,
    gets_reply: bool,
    request: T,
}

impl Kind {
    /// `words` are those of `request`.
    pub fn of(request: &Value, words: &[&[u8]]) -> Kind {
        let is = |position: usize, name: &str| {
            words.get(position).is_some_and(|word| word.eq_ignore_ascii_case(name.as_bytes()))
        };
        let is_list = matches!(request, Value::Array(items) if items.len() == words.len());
        let sets_replies =
            |mode| words.len() == 3 && is(0, "CLIENT") && is(1, "REPLY") && is(2, mode);
        if !is_list {
            Kind::Malformed
        } else if words.is_empty() {
            Kind::Empty
        } else if let Some(change) = Change::named(words[0]) {
            Kind::Subscription { change, channels: words.len() - 1 }
        } else if sets_replies("ON") {
            Kind::RepliesOn
        } else if sets_replies("OFF") {
            Kind::RepliesOff
        } else if sets_replies("SKIP") {
            Kind::SkipReply
        } else if is(0, "HELLO") {
            Kind::Hello
        } else if is(0, "MONITOR") {
            Kind::Monitor
        } else if is(0, "RESET") && words.len() == 1 {
            Kind::Reset
        } else {
            Kind::Plain
        }
    }
}

impl Change {
    fn named(name: &[u8]) -> Option<Change> {
        let all = [
            ("subscribe", Family::Channels, true),
            ("unsubscribe", Family::Channels, false),
            ("psubscribe", Family::Patterns, true),
            ("punsubscribe", Family::Patterns, false),
            ("ssubscribe", Family::ShardChannels, true),
            ("sunsubscribe", Family::ShardChannels, false),
        ];
        let (_, family, subscribes) =
            all.into_iter().find(|(known, ..)| name.eq_ignore_ascii_case(known.as_bytes()))?;
        Some(Change { family, subscribes })
    }

    /// What a message confirms, and the number of subscriptions in it.
    fn confirmed_by(message: &Value) -> Option<(Change, i64)> {
        if let Value::Push { kind, data } = message
            && let [_, Value::Int(count)] = data[..]
        {
            Some((Change::named(kind.to_string().as_bytes())?, count))
        } else if let Value::Array(items) = message
            && let [Value::BulkString(name), _, Value::Int(count)] = &items[..]
        {
            Some((Change::named(name)?, *count))
        } else {
            None
        }
    }
}

impl<T> Default for Pairing<T> {
    fn default() -> Pairing<T> {
        Pairing {
            waiting: VecDeque::new(),
            are_replies_off: false,
            skips_reply: false,
            may_be_refused: false,
            subscriptions: [0; 3],
            is_resp3: false,
            is_monitor: false,
            is_reliable: true,
        }
    }
}

impl<T> Pairing<T> {
    /// Whether no request waits for a reply.
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whether the client listens on any channel.
    pub fn is_subscribed(&self) -> bool {
        self.subscriptions != [0; 3]
    }

    /// Whether the client has sent `CLIENT REPLY OFF`.
    pub fn are_replies_off(&self) -> bool {
        self.are_replies_off
    }

    /// False from the moment at which a reply may have been given to the wrong request.
    pub(super) fn is_reliable(&self) -> bool {
        self.is_reliable
    }

    /// A request goes to the server. Call [`take_unanswered`](Self::take_unanswered) afterwards.
    pub fn sent(&mut self, kind: Kind, request: T) {
        let is_skipped = std::mem::replace(&mut self.skips_reply, kind == Kind::SkipReply);
        if matches!(kind, Kind::RepliesOn | Kind::RepliesOff | Kind::Reset) {
            self.are_replies_off = kind == Kind::RepliesOff;
        }
        let is_silent = is_skipped || self.are_replies_off;
        let gets_reply =
            kind == Kind::RepliesOn || !is_silent && !matches!(kind, Kind::Empty | Kind::SkipReply);
        let needs_reply =
            matches!(kind, Kind::Subscription { .. } | Kind::Hello | Kind::Monitor | Kind::Reset);
        self.is_reliable &= kind != Kind::Malformed && (gets_reply || !needs_reply);
        self.waiting.push_back(Waiting { kind, gets_reply, request });
    }

    /// Removes the oldest request if the server will not answer it.
    pub fn take_unanswered(&mut self) -> Option<T> {
        if self.waiting.front()?.gets_reply {
            return None;
        }
        let Waiting { kind, request, .. } = self.waiting.pop_front()?;
        self.may_be_refused |= matches!(kind, Kind::RepliesOff | Kind::SkipReply);
        Some(request)
    }

    /// Removes all requests, oldest first.
    pub(super) fn take_all(&mut self) -> impl Iterator<Item = T> {
        self.waiting.drain(..).map(|waiting| waiting.request)
    }

    /// A message has come. Call [`take_unanswered`](Self::take_unanswered) afterwards.
    pub fn received(&mut self, message: &Value) -> Received<T> {
        if self.take_confirmation(message) || self.is_push(message) {
            return Received::Push;
        }
        let error = if let Value::ServerError(error) = message { Some(error.code()) } else { None };
        if std::mem::take(&mut self.may_be_refused) {
            self.is_reliable &= !matches!(error, Some("ERR" | "NOPERM" | "NOAUTH"));
        }
        let Some(Waiting { kind, request, .. }) = self.waiting.pop_front() else {
            self.is_reliable = false;
            return Received::Unexpected;
        };
        let is_queued = matches!(message, Value::SimpleString(status) if status == "QUEUED");
        match kind {
            _ if error.is_some() => {}
            Kind::Plain | Kind::Empty | Kind::Malformed => {}
            Kind::RepliesOn | Kind::RepliesOff | Kind::SkipReply => {}
            // In a transaction, its confirmations can overflow the reply of `EXEC`.
            Kind::Subscription { .. } => self.is_reliable = false,
            Kind::Hello | Kind::Monitor if is_queued => self.is_reliable = false,
            Kind::Hello => self.is_resp3 = matches!(message, Value::Map(_)),
            Kind::Monitor => self.is_monitor = true,
            Kind::Reset => {
                self.subscriptions = [0; 3];
                self.is_resp3 = false;
                self.is_monitor = false;
            }
        }
        Received::Reply(request)
    }

    /// In RESP 2, a subscriber can run no command whose reply looks like a push.
    fn is_resp2_subscriber(&self) -> bool {
        !self.is_resp3 && self.is_subscribed()
    }

    fn is_push(&self, message: &Value) -> bool {
        let is_published = || words(message).first().is_some_and(|kind| kind.ends_with(b"message"));
        let is_monitored = |line: &str| line.starts_with(|first: char| first.is_ascii_digit());
        matches!(message, Value::Push { .. })
            || self.is_resp2_subscriber() && is_published()
            || self.is_monitor && matches!(message, Value::SimpleString(line) if is_monitored(line))
    }

    /// Returns whether the message confirms a change of the subscriptions.
    fn take_confirmation(&mut self, message: &Value) -> bool {
        let Some((change, count)) = Change::confirmed_by(message) else { return false };
        let is_push = matches!(message, Value::Push { .. }) || self.is_resp2_subscriber();
        let due = self.waiting.front_mut().and_then(|waiting| {
            let Kind::Subscription { change: asked, channels } = &mut waiting.kind else {
                return None;
            };
            (*asked == change).then_some(channels)
        });
        if due.is_none() && !is_push {
            return false;
        }
        // The server counts channels and patterns together.
        let others = match change.family {
            Family::Channels => self.subscriptions[Family::Patterns as usize],
            Family::Patterns => self.subscriptions[Family::Channels as usize],
            Family::ShardChannels => 0,
        };
        let left = count.saturating_sub(others);
        self.subscriptions[change.family as usize] = left;
        match due {
            Some(0) if left > 0 => {}
            Some(0 | 1) => drop(self.waiting.pop_front()),
            Some(channels) => *channels -= 1,
            None => {}
        }
        true
    }
}
