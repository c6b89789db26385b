//! What one connection has asked the server: the faults of the replies that are due, and the
//! requests that wait to be recorded.

use std::time::{Duration, Instant};

use redis::Value;

use super::pairing::{Kind, Pairing, Received};
use super::transcript::{Sent, Transcript};
use crate::now;

/// A request that is about to be written to the server.
pub(super) struct Question {
    pub(super) kind: Kind,
    pub(super) request: Value,
    pub(super) reply_fault: ReplyFault,
}

#[derive(Clone, Copy, Default)]
pub(super) struct ReplyFault {
    pub(super) delay: Duration,
    pub(super) is_lost: bool,
    /// How long after a lost reply the connection is reset, if at all.
    pub(super) reset_after: Option<Duration>,
}

/// Dropping it records the requests that have got no reply.
pub(super) struct Conversation {
    pairing: Pairing<(ReplyFault, Option<Sent>)>,
    /// `None` unless the connection is recorded.
    transcript: Option<Transcript>,
    is_replica: bool,
}

impl Conversation {
    pub(super) fn new(transcript: Option<Transcript>) -> Conversation {
        Conversation { pairing: Pairing::default(), transcript, is_replica: false }
    }

    pub(super) fn sent(&mut self, Question { kind, request, reply_fault }: Question) {
        let sent = self.transcript.as_mut().map(|transcript| transcript.sent(request));
        self.pairing.sent(kind, (reply_fault, sent));
        if !self.pairing.is_reliable() {
            self.lose_track();
        }
        self.record_unanswered(now());
    }

    /// A message has come from the server `at` this time. Returns its fault; `None` for a push.
    pub(super) fn received(&mut self, message: &Value, at: Instant) -> Option<ReplyFault> {
        let was_reliable = self.pairing.is_reliable();
        let received = self.pairing.received(message);
        if was_reliable && !self.pairing.is_reliable() {
            self.lose_track();
        }
        let fault = match received {
            Received::Reply((fault, sent)) => {
                if let Some((transcript, sent)) = self.transcript.as_mut().zip(sent) {
                    transcript.answered(sent, message, at);
                }
                Some(fault)
            }
            Received::Unexpected => Some(ReplyFault::default()),
            Received::Push => None,
        };
        self.record_unanswered(at);
        fault
    }

    /// The client is a replica. What it sends is no longer parsed, but concerns no lock.
    pub(super) fn replicates(&mut self) {
        self.is_replica = true;
    }

    /// Data has passed that may have been any commands or replies.
    pub(super) fn lose_track(&mut self) {
        if let Some(transcript) = self.transcript.as_mut().filter(|_| !self.is_replica) {
            transcript.lose_track();
        }
    }

    fn record_unanswered(&mut self, at: Instant) {
        while let Some((_, sent)) = self.pairing.take_unanswered() {
            if let Some((transcript, sent)) = self.transcript.as_mut().zip(sent) {
                transcript.unanswered(sent, at);
            }
        }
    }
}

impl Drop for Conversation {
    fn drop(&mut self) {
        if let Some(transcript) = &mut self.transcript {
            transcript.end(self.pairing.take_all().filter_map(|(_, sent)| sent));
        }
    }
}
