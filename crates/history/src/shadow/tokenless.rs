//! Who has sent a `DEL`, `PEXPIRE` or `GETSET`, which name no token. We infer that from the connection and the machine.

use super::read::WRITE_WITHIN;
use super::signs::Sign;
use super::slot::{KeyView, Source};
use super::state::{CLEAN_UP_WITHIN, Certainty, NodeLease, Sender};
use crate::cause::Cause;
use crate::report::Reason;

/// Whether a plain `DEL` has removed this copy. That was probably its own release.
pub(super) fn was_deleted(copy: &NodeLease) -> bool {
    copy.problems().loss.as_ref().is_some_and(|loss| loss.cause == Cause::DeletedByThirdParty)
}

impl KeyView<'_> {
    /// Whether the command comes on a connection that a current holder has used.
    pub(super) fn is_holder(&self, source: Source<'_>) -> bool {
        self.holders().any(|copy| copy.has_used(source.client))
    }

    /// Whether a write without a token probably comes from a client that wants the lock, and not from another
    /// connection of the holder: it closely follows the holder's grant or its own denial, or it comes from another
    /// machine.
    pub(super) fn is_from_rival(&self, source: Source<'_>) -> bool {
        let has_raced = self.holders().any(|copy| self.mark.at - copy.first.at < WRITE_WITHIN);
        !self.is_holder(source)
            && (has_raced
                || self.follows_denial(Some(source.client))
                || self.is_from_other_host(source))
    }

    /// Whether the sender of a command was just denied the lock: on the same connection, or on the same machine if that
    /// is not the holder's.
    pub(super) fn is_from_denied(&self, source: Source<'_>) -> bool {
        self.follows_denial(Some(source.client))
            || (self.is_from_other_host(source)
                && self.follows_denial_of_host(source, CLEAN_UP_WITHIN))
    }

    /// Who has sent a `DEL` or `PEXPIRE`, if its connection or its machine shows that the holder has not. The
    /// connection of a former holder tells that only if the clients use no pool. If they release with a token, a
    /// command without one is no lock client's at all.
    pub(super) fn other_sender(&self, source: Source<'_>) -> Option<Sender> {
        let is_traceable =
            !self.is_holder(source) && !self.key.habits.checks_token && !self.key.habits.is_pooled;
        let former = self.former_holder(|_, copy| {
            is_traceable && copy.is_likely_sender(source.client) && !was_deleted(copy)
        });
        former
            .map(Sender::FormerHolder)
            .or_else(|| self.sender_by_host(None, source).filter(|_| !self.key.habits.checks_token))
    }

    /// Notes that a command without a token was taken for a holder's renewal or release. That suggests a lock, and one
    /// whose failures may leave no trace.
    pub(super) fn note_tokenless(&mut self) {
        self.note_sign(Sign::ServedWithoutToken);
        self.key.signs.tokenless_commands = self.key.signs.tokenless_commands.saturating_add(1);
        self.key.has_had_holder = true;
        self.key.habits.skips_token = true;
    }

    /// Reports a `DEL` or `PEXPIRE` that fits no holder as unexplained, but only if the key is at least likely to be
    /// free. Otherwise it may belong to a lease that began before the log.
    pub(super) fn note_no_holder(&mut self) {
        if self.slot().certainty > Certainty::Guessed {
            self.key.cannot_explain(Reason::NoHolder, self.mark.command(), self.mark);
        }
    }
}
