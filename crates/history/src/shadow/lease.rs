//! Leases while they are in use.

use smallvec::SmallVec;

use super::node::{Gap, Loss};
use super::refusals::Refusals;
use super::replaced::Replaced;
use super::second_release::SecondRelease;
use super::silence::SilencePattern;
use super::state::{CLEAN_UP_WITHIN, Certainty, KeyId, LeaseId, ROUND};
use super::vacancy::Vacancy;
use super::wait::Wait;
use crate::cause::{Cause, Clue};
use crate::classify::roles::{Role, ScriptId};
use crate::client::Client;
use crate::names::Token;
use crate::report::{Mark, Meaning, SecondHolder, Spread};

/// One attempt to acquire a lock, and all that follows from it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lease {
    pub(crate) key: KeyId,
    pub(crate) token: Token,
    /// The token that the attempt has stored, if its client has since written another.
    pub(crate) first_token: Option<Box<Token>>,
    pub(crate) acquired_by: Option<ScriptId>,
    pub(crate) copies: SmallVec<NodeLease, 1>,
    /// The last lease before this one with the same token.
    pub(crate) earlier: Option<LeaseId>,
    /// Whether the token has held the lock before, and has not released it.
    pub(crate) follows_own_hold: bool,
    /// Whether a later lease has the same token.
    pub(crate) is_superseded: bool,
    /// A bit for each node at which the token has made an attempt, also in earlier leases.
    pub(crate) nodes_tried: u128,
    /// The lease that held the lock before this one.
    pub(crate) predecessor: Option<LeaseId>,
    /// The lease that got the lock next, if this one had not been released by then.
    pub(crate) successor: Option<Box<(LeaseId, SecondHolder)>>,
    pub(crate) had_majority: bool,
    /// Whether the holder that seemed to deny this attempt has turned out to have had the key.
    pub(crate) was_denied: bool,
    /// Whether the client came back when no majority had its token.
    pub(crate) is_lost: bool,
    /// The wait whose latest try this is.
    pub(crate) wait: Option<Box<Wait>>,
}

impl Lease {
    /// The lease's copy at this node, if the node has had a command of it.
    pub(crate) fn at(&self, node: u8) -> Option<&NodeLease> {
        self.copies.iter().find(|copy| copy.first.node == node)
    }

    /// The lease's copy at the node of `mark`. If that node has had no command of this lease, a copy begins at `mark`.
    pub(crate) fn at_mut(&mut self, mark: Mark) -> &mut NodeLease {
        let index = self.copies.iter().position(|copy| copy.first.node == mark.node);
        let index = index.unwrap_or_else(|| {
            self.copies.reserve_exact(1 + self.copies.len().min(1));
            self.copies.push(NodeLease::new(mark));
            self.copies.len() - 1
        });
        &mut self.copies[index]
    }

    /// The copies that count toward the lease's majority: those that a node has stored at some time, even if they are
    /// gone by now, unless the grant was retracted. A lease that has moved to another server counts only there.
    pub(crate) fn stored_copies(&self) -> impl Iterator<Item = &NodeLease> + Clone {
        self.copies.iter().filter(|copy| copy.was_granted() && !copy.has_moved)
    }

    pub(crate) fn was_stored_anywhere(&self) -> bool {
        self.stored_copies().next().is_some()
    }

    /// Whether an earlier lease of this key had the same token, as with retries or a fixed value.
    pub(crate) fn reuses_token(&self) -> bool {
        self.earlier.is_some()
    }

    /// Whether the token is too long to equal that of another client by chance, as `1` or `locked` may.
    pub(crate) fn has_unique_token(&self) -> bool {
        self.token.reveal().len() >= crate::classify::MIN_UNIQUE_TOKEN
    }

    pub(crate) fn is_released(&self) -> bool {
        self.copies.iter().any(|copy| copy.release.is_some())
    }

    /// Whether the lease's client may still believe that it holds the lock.
    pub(crate) fn is_open(&self) -> bool {
        self.had_majority && !self.is_lost && !self.is_released()
    }
}

/// A lease at one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeLease {
    pub(crate) first: Mark,
    pub(crate) last_write: Mark,
    /// The connection of the attempt.
    pub(crate) first_client: Client,
    /// The connection of the latest renewal or release with the token, or else that of the attempt.
    pub(crate) last_client: Client,
    /// The connection of `last_write`.
    pub(crate) writer: Client,
    pub(crate) was_stored: bool,
    /// Whether it has turned out that the attempt was probably denied.
    pub(crate) is_retracted: bool,
    pub(crate) has_attempt: bool,
    /// Whether the attempt was granted after the release of its own token.
    pub(crate) is_acquired_late: bool,
    /// Whether the key may have other holders at the same time, as a semaphore does.
    pub(crate) is_shared: bool,
    /// Whether the attempt would have stored its token in a held key, too.
    pub(crate) is_unchecked: bool,
    /// Whether a script has granted the holder the lock once more, too early for a renewal.
    pub(crate) is_reentered: bool,
    /// Whether the last renewal has shortened the TTL: some releases leave the key for a minimum time.
    pub(crate) is_shortened: bool,
    /// Whether a trim of the sorted set has removed it. Unlike the end of a TTL, that has an exact place in the log.
    pub(crate) is_trimmed: bool,
    /// Whether we took an attempt for denied only because this copy seemed to have the key, or because the copy's own
    /// client has tried again.
    pub(crate) has_inferred_denial: bool,
    /// Whether the holder's connection has made another attempt since the key was lost.
    pub(crate) has_retried: bool,
    /// Whether the lease goes on at another server, after a failover or a move of its slot.
    pub(crate) has_moved: bool,
    /// Whether the copy is only taken to be stored because the lease was stored at the server that it came from.
    pub(crate) is_inherited: bool,
    /// How many other attempts with this token were not released.
    pub(crate) unreleased_attempts: u16,
    /// The connection of the last of those attempts.
    pub(crate) unreleased_client: Client,
    /// The longest TTL that the copy has had. If it had no TTL or a provisional one, the next TTL replaces that.
    pub(crate) full_ttl: i64,
    /// Is set once a renewal has set a longer TTL than the lease had.
    pub(crate) growth: Option<Box<Growth>>,
    pub(crate) blocked: Option<Box<Blocked>>,
    pub(crate) certainty: Certainty,
    pub(crate) ttl: i64,
    pub(crate) expires: i64,
    pub(crate) gone_at: Option<i64>,
    pub(crate) renewals: Spread,
    /// The time of the last of `renewals`.
    pub(crate) last_renewal: Option<i64>,
    /// When the last wait for a renewal began that took less than twice the mean of those before it.
    pub(crate) last_punctual_wait: i64,
    pub(crate) renewals_sent: u32,
    pub(crate) unknown_outcomes: u32,
    pub(crate) closest_to_expiry: Option<i64>,
    pub(crate) release: Option<HolderCommand>,
    problems: Option<Box<Problems>>,
}

/// How the TTLs of a holder's renewals have developed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Growth {
    pub(crate) first: i64,
    pub(crate) longest: i64,
    /// How many renewals have set a longer TTL than all before them, and when the last one did.
    pub(crate) rises: u32,
    pub(crate) last_rise: i64,
}

impl Growth {
    /// Records a renewal that has set a longer TTL than all before it.
    pub(crate) fn note(&mut self, ttl: i64, at: i64) {
        let first = if self.rises == 0 { ttl } else { self.first };
        *self = Growth { first, longest: ttl, rises: self.rises.saturating_add(1), last_rise: at };
    }
}

/// The attempts that a holder's key has denied.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Blocked {
    pub(crate) count: u32,
    pub(crate) last: Mark,
    pub(crate) last_client: Client,
    /// How many of the attempts had the holder's own token.
    pub(crate) own: u32,
    /// How many of the attempts have set the key's TTL again.
    pub(crate) renewals: u32,
    /// A denied lease whose client has tried to renew all the same.
    pub(crate) renewer: Option<LeaseId>,
    /// How often a waiter has read the key instead of making an attempt.
    pub(crate) polls: u32,
    pub(crate) last_poll: Mark,
    /// When the first attempt came, and on which connection.
    pub(crate) first: Option<(i64, Client)>,
    /// The times of the waits before and after the latest pause in them.
    last_pause: (i64, i64),
}

impl Blocked {
    /// Call this before a wait at this time is counted.
    pub(crate) fn note_pause(&mut self, at: i64) {
        if at - self.last_wait().at > CLEAN_UP_WITHIN {
            self.last_pause = (self.last_wait().at, at);
        }
    }

    /// Until when the key has kept a client waiting. One that removes the key as soon as it meets it has not waited.
    pub(crate) fn waited_until(&self, gone_at: Option<i64>) -> i64 {
        let (before, after) = self.last_pause;
        if gone_at.is_some_and(|at| at - after < CLEAN_UP_WITHIN) {
            before
        } else {
            self.last_wait().at
        }
    }

    /// How often a client has found the lock taken, by an attempt or by a poll.
    pub(crate) fn waits(&self) -> u32 {
        self.count.saturating_add(self.polls)
    }

    /// The last line at which a client found the lock taken, by an attempt or by a poll.
    pub(crate) fn last_wait(&self) -> Mark {
        if self.count == 0 || self.last_poll.at > self.last.at { self.last_poll } else { self.last }
    }
}

/// A renewal, a release, or a query for the token.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HolderCommand {
    pub(crate) mark: Mark,
    pub(crate) script: ScriptId,
    /// What the command seemed to be for when it ran. This may be a guess.
    pub(crate) role: Role,
    pub(crate) has_succeeded: bool,
    /// Whether the log proves `has_succeeded`.
    pub(crate) is_proved: bool,
}

/// What only few copies have. It is boxed, so that a healthy lease stays small.
#[derive(Clone, Debug, Default)]
pub(crate) struct Problems {
    /// A gap in the log, or a command with an unknown effect, since the token was last proved to be stored.
    pub(crate) gap: Option<Gap>,
    pub(crate) loss: Option<Loss>,
    pub(crate) failure: Option<Failure>,
    /// A failure, and the success that shows that the token was there all along.
    pub(crate) refused_write: Option<(Failure, HolderCommand)>,
    /// A failed renewal of a token that the log does not show being stored.
    pub(crate) renewal_without_grant: Option<HolderCommand>,
    /// The first renewal after the release.
    pub(crate) late_renewal: Option<HolderCommand>,
    pub(crate) late_renewals: u32,
    pub(crate) is_stored_again: bool,
    /// A renewal or release that the server has not run.
    pub(crate) rejection: Option<HolderCommand>,
    /// The release that has removed the key, if another client may have sent it.
    pub(crate) suspect: Option<Suspect>,
    /// A command that was meant for this lease, and has missed it.
    pub(crate) near_miss: Option<(HolderCommand, Clue)>,
    /// Whether this is no lease of its own, but stands for a command that was meant for another one.
    pub(crate) is_misdirected: bool,
    /// Why the attempt was denied, if not by a holder, and the line that shows it.
    pub(crate) denied_by: Option<(Cause, (Mark, Meaning))>,
    /// The renewal with which this lease has changed the TTL of the next holder.
    pub(crate) renewed_another: Option<Mark>,
    /// Whether this lease's release has deleted the key of the next holder.
    pub(crate) has_deleted_another: bool,
    /// A plain `DEL` that we have charged to another client than the holder, and that holder. This lease is one of the two.
    pub(crate) guessed_deletion: Option<(Mark, LeaseId)>,
    /// Whether the holder has asked for its key soon after the expiry. What it did next may be its reaction.
    pub(crate) has_asked: bool,
    /// Whether `failure` is a `GET` that neither its connection nor its machine ties to the holder.
    pub(crate) is_read_on_other_connection: bool,
    /// The last release that has only counted down.
    pub(crate) counted_down: Option<Mark>,
    /// A release that has found nothing, because one like it had worked before.
    pub(crate) second_release: Option<SecondRelease>,
    /// The write with which the holder's connection has replaced its token. It is a loss if the old token is used
    /// again.
    pub(crate) own_write: Option<Loss>,
    /// The `SET` without `NX` that has stored the token.
    pub(crate) unchecked_store: Option<Mark>,
    /// Set if a `SET` without `NX` has stored the token, and another has replaced it before its first use.
    pub(crate) replaced: Option<Box<Replaced>>,
    pub(crate) refusals: Option<Box<Refusals>>,
    /// The periods without a holder in which this copy has denied attempts.
    pub(crate) vacancies: Vec<Vacancy>,
}

/// See [`Problems::suspect`].
#[derive(Clone, Debug)]
pub(crate) struct Suspect {
    pub(crate) sender: Sender,
    /// The holder's loss, if the suspicion is right.
    pub(crate) loss: Loss,
}

/// Who may have sent a release that looks like the holder's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    /// The client of this lease, which had lost the key.
    FormerHolder(LeaseId),
    /// A client that had just been denied.
    DeniedClient,
    /// The holder, cleaning up an attempt from before it got the lock.
    EarlierAttempt,
    /// Some connection other than the holder's.
    Unknown,
}

/// The holder has come back and not found its token. The other fields are as they were then.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) command: HolderCommand,
    pub(crate) last_write: Mark,
    pub(crate) expires: i64,
    pub(crate) gap: Option<Gap>,
    pub(crate) loss: Option<Loss>,
    pub(crate) certainty: Certainty,
    /// Whether the node had stored no other token after the holder's.
    pub(crate) was_last: bool,
    /// The silences of the server while the lease ran out, if the same slow command may have caused them all.
    pub(crate) silences: Option<Box<SilencePattern>>,
    /// Whether the holder's connection has sent other commands while its renewal was overdue.
    pub(crate) was_active: Option<bool>,
    /// Whether the token has been stored again since.
    pub(crate) is_repaired: bool,
}

impl Failure {
    /// Whether the node lacked the holder's token at this time. That period begins with the removal or expiry of the
    /// key, or, if neither is known, at most one round before the holder noticed. If the token has been stored again,
    /// the period ends when the holder noticed.
    pub(crate) fn lacked_token_at(&self, at: i64) -> bool {
        let noticed = self.command.mark.at;
        let since = match &self.loss {
            Some(loss) => loss.mark.at,
            None if self.expires < noticed => self.expires,
            None => self.last_write.at.max(noticed - ROUND),
        };
        since <= at && (at <= noticed || !self.is_repaired)
    }
}

static NO_PROBLEMS: Problems = Problems {
    gap: None,
    loss: None,
    failure: None,
    refused_write: None,
    renewal_without_grant: None,
    late_renewal: None,
    late_renewals: 0,
    is_stored_again: false,
    rejection: None,
    suspect: None,
    near_miss: None,
    is_misdirected: false,
    denied_by: None,
    renewed_another: None,
    has_deleted_another: false,
    guessed_deletion: None,
    has_asked: false,
    is_read_on_other_connection: false,
    counted_down: None,
    second_release: None,
    own_write: None,
    unchecked_store: None,
    replaced: None,
    refusals: None,
    vacancies: Vec::new(),
};

impl NodeLease {
    /// A copy that the node has not stored yet.
    pub(crate) fn new(first: Mark) -> NodeLease {
        NodeLease { first, ..NodeLease::default() }
    }

    /// The copy's problems, or a shared empty set, so that reading them allocates nothing.
    pub(crate) fn problems(&self) -> &Problems {
        self.problems.as_deref().unwrap_or(&NO_PROBLEMS)
    }

    pub(crate) fn has_problems(&self) -> bool {
        self.problems.is_some()
    }

    pub(crate) fn problems_mut(&mut self) -> &mut Problems {
        self.problems.get_or_insert_default()
    }

    pub(crate) fn existing_problems(&mut self) -> Option<&mut Problems> {
        self.problems.as_deref_mut()
    }

    /// The connections that the holder is known to use. With a pool, it may use others too.
    pub(crate) fn clients(&self) -> [Client; 2] {
        [self.first_client, self.last_client]
    }

    pub(crate) fn has_used(&self, client: Client) -> bool {
        self.clients().contains(&client)
    }

    /// Whether the node has stored the token at some time, and nothing has since shown the attempt to be denied.
    pub(crate) fn was_granted(&self) -> bool {
        self.was_stored && !self.is_retracted
    }

    /// Whether the node stores the token, as of the last command on the key at that node.
    pub(crate) fn is_stored(&self) -> bool {
        self.was_stored && self.gone_at.is_none()
    }

    /// Whether the holder is taken to have removed its key itself, as by a release with a plain `DEL`.
    pub(crate) fn is_removed_by_holder(&self) -> bool {
        self.problems().loss.as_ref().is_some_and(|loss| loss.is_own)
    }

    /// Whether the token was stored until its TTL ended.
    pub(crate) fn has_expired(&self) -> bool {
        self.gone_at == Some(self.expires)
    }

    /// Whether the key has denied an attempt with the holder's own token: a retry, a re-entry, or another client with
    /// the same value.
    pub(crate) fn has_denied_own_token(&self) -> bool {
        self.blocked.as_ref().is_some_and(|blocked| blocked.own > 0)
    }

    /// Whether the value is known to be meant as a token, because it was stored, or a client has tried to store it with
    /// a TTL. Otherwise it may be any argument of a script.
    pub(crate) fn is_token(&self) -> bool {
        self.was_stored || (self.has_attempt && self.ttl < crate::NEVER)
    }

    /// Whether the log proves that the node has stored the token, and has no gap since in which that may have changed.
    pub(crate) fn is_proved(&self) -> bool {
        self.certainty == Certainty::Proved && self.problems().gap.is_none()
    }

    /// Whether the supposed holder is rather a waiter: its grant is only a guess, and its own connection goes on
    /// trying.
    pub(crate) fn may_be_waiter(&self) -> bool {
        self.certainty == Certainty::Guessed
            && self.unreleased_attempts > 1
            && self.unreleased_client == self.first_client
    }

    /// Whether the lease has lost its key while its client may still be at work, so that a later `DEL` or `PEXPIRE` may
    /// be that client's. This ends once the client has let go in any way, or a gap in the log may hide that it has.
    pub(crate) fn is_former_holder(&self) -> bool {
        let has_lost_key = self.was_granted() && !self.is_stored();
        has_lost_key && !self.has_let_go() && self.problems().gap.is_none()
    }

    /// Whether the client is done with the lease. Besides a release, successful or not, that is a flush from its own
    /// connection, as when a test suite cleans up, or a shortened TTL, which leaves the key for a minimum hold.
    fn has_let_go(&self) -> bool {
        let Problems { failure, loss, .. } = self.problems();
        let has_failed_release = failure
            .as_ref()
            .is_some_and(|failure| !failure.is_repaired && failure.command.role == Role::Release);
        let has_flushed = loss.as_ref().is_some_and(Loss::is_own_flush);
        let has_left_minimum_hold = self.is_shortened && self.ttl != 0;
        self.release.is_some() || has_failed_release || has_flushed || has_left_minimum_hold
    }

    /// Whether the holder has missed its token at this node, and has not stored it again since.
    pub(crate) fn has_failed(&self) -> bool {
        self.problems().failure.as_ref().is_some_and(|failure| !failure.is_repaired)
    }
}
