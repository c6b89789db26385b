//! What a report cannot tell: commands that nothing explains, locks that can fail without a trace, and guesses.

use crate::report::Mark;

/// What keeps a command from being explained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// Its effect is not known.
    UnknownEffect,
    /// A script has only read a key that had its token.
    OnlyRead,
    /// A renewal has failed, and the grant of its lease is not in the log.
    RenewalWithoutGrant,
    /// A release has failed, and the grant of its lease is not in the log.
    ReleaseWithoutGrant,
    /// A command of a holder has failed, and no cause fits.
    Failed,
    /// What the reply of a script means is not known.
    UnclearReply,
    /// It has changed the TTL of a lock whose holders name their token.
    WithoutToken,
    /// It has changed a key that had no holder.
    NoHolder,
    /// It has removed a held lock, whose holder did not come back.
    RemovedWhileHeld,
    /// An attempt may have been granted or denied.
    UnconfirmedAttempt,
    /// It has stored a value, whoever had the lock.
    PlainWrite,
    /// It has deleted a lock just after its grant, while an expired holder had not come back.
    EarlyDeletion,
}

impl Reason {
    /// In words, to stand after the command.
    pub fn words(self) -> &'static str {
        match self {
            Reason::UnknownEffect => "its effect is not known",
            Reason::OnlyRead => "a script that only read",
            Reason::RenewalWithoutGrant => {
                "a failed renewal of a lease whose grant is not in the log"
            }
            Reason::ReleaseWithoutGrant => {
                "a failed release of a lease whose grant is not in the log"
            }
            Reason::Failed => "it did not find the holder's token",
            Reason::UnclearReply => {
                "its reply may mean either: record after SCRIPT FLUSH, or if that does not help, with MONITOR"
            }
            Reason::WithoutToken => "it changed the TTL of a held lock without its token",
            Reason::PlainWrite => "it stored the key whether that was free or not",
            Reason::EarlyDeletion => {
                "it came just after a grant: a very short job, or else taken_after_expiry"
            }
            Reason::NoHolder => "the lock had no holder",
            Reason::RemovedWhileHeld => "it removed a held lock, whose holder did not come back",
            Reason::UnconfirmedAttempt => {
                "nobody renews or releases, so an older key may deny all attempts"
            }
        }
    }

    /// Whether it is not even known what the command was for.
    pub fn is_unclassified(self) -> bool {
        self <= Reason::RenewalWithoutGrant
    }
}

/// Commands of one kind on the key of a lock, which neither a healthy lease nor a finding explains.
#[derive(Clone, Debug)]
pub struct Unexplained {
    pub reason: Reason,
    pub key: String,
    pub database: u32,
    /// The name of the command, without its arguments.
    pub command: String,
    pub count: u64,
    pub example: Mark,
}

impl Unexplained {
    /// The command, with the reason if there is more to say than that its effect is not known.
    pub fn label(&self) -> String {
        if self.reason == Reason::UnknownEffect {
            self.command.clone()
        } else {
            format!("{} ({})", self.command, self.reason.words())
        }
    }
}

/// Why a lock can fail without a trace in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum BlindSpot {
    /// No command checks the token.
    NoToken,
    /// Several leases have the same token.
    SharedToken,
    /// A renewal stores a missing key like an existing one.
    RenewalStoresKey,
    /// The replies of scripts are read without their texts.
    UnknownScripts,
    /// Commands check the token, but only their replies tell the outcome.
    NoReplies,
}

impl BlindSpot {
    pub fn words(self) -> &'static str {
        match self {
            BlindSpot::NoToken => "no command checks its token",
            BlindSpot::SharedToken => "its holders share a token",
            BlindSpot::RenewalStoresKey => "a renewal stores a missing key",
            BlindSpot::UnknownScripts => {
                "the texts of its scripts are missing; record after SCRIPT FLUSH"
            }
            BlindSpot::NoReplies => "only replies show its outcomes",
        }
    }
}

/// A guess without which an error would be none. Such an error is only a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Assumption {
    /// A `DEL` without a token did not come from the holder.
    SenderOfDeletion,
    /// One of several servers grants the lock alone.
    IndependentServers,
    /// A client has used a grant that it released at once.
    GrantWasUsed,
    /// The replies of scripts without a text mean what they seem to.
    MeaningOfReplies,
}

impl Assumption {
    /// The guess, and what would settle it.
    pub fn words(self) -> &'static str {
        match self {
            Assumption::SenderOfDeletion => {
                "This assumes that a plain DEL did not come from the holder, as its address suggests. The holder \
                 has not come back to show that."
            }
            Assumption::IndependentServers => {
                "This assumes that each server grants the lock alone. If they vote, as in Redlock, this attempt \
                 never held it. If they do not, diagnose each log by itself."
            }
            Assumption::GrantWasUsed => {
                "This assumes that the client has used the lock. It released at once, as one does that rejects a \
                 grant whose deadline has passed. If this recurs, compare the clocks of client and server."
            }
            Assumption::MeaningOfReplies => {
                "This assumes what the replies of scripts mean, because their texts are missing. Record after \
                 SCRIPT FLUSH."
            }
        }
    }
}
