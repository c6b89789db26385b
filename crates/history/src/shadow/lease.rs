//! Leases while they are in use.

use slotmap::SlotMap;
use smallvec::SmallVec;

use super::node::{Gap, Loss};
use super::second_release::SecondRelease;
use super::silence::Pattern;
use super::state::{KeyId, LeaseId, ROUND, Trust};
use crate::Map;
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
    /// The token that its attempt has stored, if its client has since written another.
    pub(crate) first_token: Option<Box<Token>>,
    pub(crate) acquired_by: Option<ScriptId>,
    pub(crate) copies: SmallVec<[NodeLease; 1]>,
    /// The last lease before it with the same token.
    pub(crate) earlier: Option<LeaseId>,
    /// Whether its token has held the lock before, and has not released it.
    pub(crate) follows_own_hold: bool,
    /// Whether a later lease has the same token.
    pub(crate) is_superseded: bool,
    /// A bit for each node at which its token has made an attempt, also in earlier leases.
    pub(crate) nodes_tried: u128,
    /// The holder before it.
    pub(crate) predecessor: Option<LeaseId>,
    pub(crate) successor: Option<Box<(LeaseId, SecondHolder)>>,
    pub(crate) had_majority: bool,
    /// Whether the holder that seemed to deny it has turned out to have had the key.
    pub(crate) was_denied: bool,
    /// Whether its client came back when no majority had its token.
    pub(crate) is_lost: bool,
    pub(crate) waited: Option<i64>,
    /// How many attempts with its token were denied just before it, and when the first of them was.
    pub(crate) denials: (u32, i64),
}

impl Lease {
    pub(crate) fn at(&self, node: u8) -> Option<&NodeLease> {
        self.copies.iter().find(|copy| copy.first.node == node)
    }

    /// Begins at `mark` if the node has had no command of this lease.
    pub(crate) fn at_mut(&mut self, mark: Mark) -> &mut NodeLease {
        let index = self.copies.iter().position(|copy| copy.first.node == mark.node);
        let index = index.unwrap_or_else(|| {
            self.copies.reserve_exact(1 + self.copies.len().min(1));
            self.copies.push(NodeLease::new(mark));
            self.copies.len() - 1
        });
        &mut self.copies[index]
    }

    pub(crate) fn stored(&self) -> impl Iterator<Item = &NodeLease> + Clone {
        self.copies.iter().filter(|copy| copy.was_stored && !copy.is_doubted && !copy.has_moved)
    }

    pub(crate) fn reuses_token(&self) -> bool {
        self.earlier.is_some()
    }

    /// Whether its token is too long to equal another by chance.
    pub(crate) fn has_unique_token(&self) -> bool {
        self.token.reveal().len() >= crate::classify::MIN_UNIQUE_TOKEN
    }

    pub(crate) fn is_released(&self) -> bool {
        self.copies.iter().any(|copy| copy.release.is_some())
    }

    /// Whether its client may still believe that it holds the lock.
    pub(crate) fn is_open(&self) -> bool {
        self.had_majority && !self.is_lost && !self.is_released()
    }
}

/// A lease at one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeLease {
    pub(crate) first: Mark,
    pub(crate) last_write: Mark,
    /// Of its first and its last command.
    pub(crate) clients: [Client; 2],
    pub(crate) was_stored: bool,
    /// Whether it has turned out that the attempt was probably denied.
    pub(crate) is_doubted: bool,
    pub(crate) has_attempt: bool,
    pub(crate) is_acquired_late: bool,
    pub(crate) is_shared: bool,
    /// Whether its attempt would have stored it in a held key, too.
    pub(crate) is_unchecked: bool,
    /// Whether its holder has been granted the lock once more.
    pub(crate) is_reentered: bool,
    /// Whether the last renewal has shortened the TTL: some releases leave the key for a minimum time.
    pub(crate) is_shortened: bool,
    /// Whether an attempt was denied only because of it.
    pub(crate) has_denied: bool,
    /// Whether its connection has made another attempt since the key was lost.
    pub(crate) has_retried: bool,
    /// Whether the lease goes on at another server, after a failover or a move of its slot.
    pub(crate) has_moved: bool,
    /// Whether it is only taken to be stored because it was at that other server.
    pub(crate) is_inherited: bool,
    /// How many earlier attempts with its token were not released, and the connection of the last.
    pub(crate) open_tries: u16,
    pub(crate) open_try_client: Client,
    /// The longest TTL that it has had.
    pub(crate) full_ttl: i64,
    /// Once a renewal has set a longer TTL than the lease had.
    pub(crate) growth: Option<Box<Growth>>,
    pub(crate) blocked: Option<Box<Blocked>>,
    pub(crate) trust: Trust,
    pub(crate) ttl: i64,
    pub(crate) expires: i64,
    pub(crate) gone_at: Option<i64>,
    pub(crate) renewals: Spread,
    /// The time of the last of `renewals`.
    pub(crate) last_renewal: Option<i64>,
    pub(crate) renewals_sent: u32,
    pub(crate) unknown_outcomes: u32,
    pub(crate) closest_to_expiry: Option<i64>,
    pub(crate) release: Option<Attempt>,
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
    /// How many of them had its own token.
    pub(crate) own: u32,
    /// How many of them have set its TTL again.
    pub(crate) renewals: u32,
    /// One whose client has tried to renew all the same.
    pub(crate) renewer: Option<LeaseId>,
    /// How often a waiter has read the key instead of making an attempt.
    pub(crate) polls: u32,
    pub(crate) last_poll: Mark,
}

impl Blocked {
    /// How often a client has found the lock taken, by an attempt or by a poll.
    pub(crate) fn waits(&self) -> u32 {
        self.count.saturating_add(self.polls)
    }

    pub(crate) fn last_wait(&self) -> Mark {
        if self.count == 0 || self.last_poll.at > self.last.at { self.last_poll } else { self.last }
    }
}

/// A renewal, a release, or a question for the token.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    pub(crate) mark: Mark,
    pub(crate) script: ScriptId,
    /// It may have been guessed.
    pub(crate) role: Role,
    pub(crate) has_succeeded: bool,
    /// Whether the log proves that.
    pub(crate) is_proved: bool,
}

/// What only few leases have.
#[derive(Clone, Debug, Default)]
pub(crate) struct Problems {
    /// Since the last write.
    pub(crate) gap: Option<Gap>,
    pub(crate) loss: Option<Loss>,
    pub(crate) failure: Option<Failure>,
    /// A failure, and the success that shows that the token was there all along.
    pub(crate) refusal: Option<(Failure, Attempt)>,
    /// A failed renewal of a token that the log does not show being stored.
    pub(crate) unexplained: Option<Attempt>,
    pub(crate) late_renewal: Option<Attempt>,
    pub(crate) late_renewals: u32,
    pub(crate) is_stored_again: bool,
    /// A renewal or release that the server has not run.
    pub(crate) rejection: Option<Attempt>,
    /// The release that has removed the key, if another client may have sent it.
    pub(crate) suspect: Option<Suspect>,
    /// A command that was meant for this lease, and has missed it.
    pub(crate) near_miss: Option<(Attempt, Clue)>,
    /// Whether this is no lease, but a command that is explained with another one.
    pub(crate) is_stray: bool,
    /// Why its attempt was denied, if not by a holder, and the line that shows it.
    pub(crate) denied_by: Option<(Cause, (Mark, Meaning))>,
    /// Its renewal that has changed the TTL of the next holder.
    pub(crate) renewed_another: Option<Mark>,
    /// Whether its release has deleted the key of the next holder.
    pub(crate) has_deleted_another: bool,
    /// Whether its failure is a `GET` from a connection that it has never used.
    pub(crate) is_read_elsewhere: bool,
    /// Its last release that has only counted down.
    pub(crate) counted_down: Option<Mark>,
    /// A release that has found nothing, because one like it had worked before.
    pub(crate) second_release: Option<SecondRelease>,
    /// The write with which its own connection has replaced its token. It is a loss if that token comes back.
    pub(crate) own_write: Option<Loss>,
    /// The plain `SET` that has stored its token.
    pub(crate) unchecked_store: Option<Mark>,
}

/// See [`Problems::suspect`].
#[derive(Clone, Debug)]
pub(crate) struct Suspect {
    pub(crate) sender: Sender,
    /// As it is if the suspicion is right.
    pub(crate) loss: Loss,
}

/// Who may have sent a release that looks like the holder's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    /// The client of this lease, which had lost the key.
    FormerHolder(LeaseId),
    /// A client that had just been denied.
    DeniedClient,
    /// The holder, before it got the lock.
    EarlierTry,
    /// Some connection other than the holder's.
    Unknown,
}

/// The holder has come back and not found its token. The other fields are as they were then.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) attempt: Attempt,
    pub(crate) last_write: Mark,
    pub(crate) expires: i64,
    pub(crate) gap: Option<Gap>,
    pub(crate) loss: Option<Loss>,
    pub(crate) trust: Trust,
    /// Whether the node had stored no other token after it.
    pub(crate) was_last: bool,
    /// Those of the server while the lease ran out.
    pub(crate) silences: Option<Box<Pattern>>,
    /// Whether the token has been stored again since.
    pub(crate) is_repaired: bool,
}

impl Failure {
    /// Whether the node lacked the token at this time.
    pub(crate) fn covers(&self, at: i64) -> bool {
        let noticed = self.attempt.mark.at;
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
    refusal: None,
    unexplained: None,
    late_renewal: None,
    late_renewals: 0,
    is_stored_again: false,
    rejection: None,
    suspect: None,
    near_miss: None,
    is_stray: false,
    denied_by: None,
    renewed_another: None,
    has_deleted_another: false,
    is_read_elsewhere: false,
    counted_down: None,
    second_release: None,
    own_write: None,
    unchecked_store: None,
};

impl NodeLease {
    /// Before the node has stored anything.
    pub(crate) fn new(first: Mark) -> NodeLease {
        NodeLease { first, ..NodeLease::default() }
    }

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

    /// As of the last command on its key at its node.
    pub(crate) fn is_stored(&self) -> bool {
        self.was_stored && self.gone_at.is_none()
    }

    /// Whether it was stored until its TTL ended.
    pub(crate) fn has_expired(&self) -> bool {
        self.gone_at == Some(self.expires)
    }

    pub(crate) fn has_denied_own_token(&self) -> bool {
        self.blocked.as_ref().is_some_and(|blocked| blocked.own > 0)
    }

    /// Whether its client has tried to store it. Otherwise it may be any argument of a script.
    pub(crate) fn is_token(&self) -> bool {
        self.was_stored || self.has_attempt && self.ttl < crate::NEVER
    }

    pub(crate) fn is_proved(&self) -> bool {
        self.trust == Trust::Proved && self.problems().gap.is_none()
    }

    /// Whether it is only guessed to be stored, and its own connection goes on trying.
    pub(crate) fn may_be_waiter(&self) -> bool {
        self.trust == Trust::Guessed
            && self.open_tries > 1
            && self.open_try_client == self.clients[0]
    }

    /// Whether it has lost the key, and its client has not released it yet.
    pub(crate) fn is_former_holder(&self) -> bool {
        let problems = self.problems();
        let has_come_back = problems
            .failure
            .as_ref()
            .is_some_and(|failure| !failure.is_repaired && failure.attempt.role == Role::Release);
        self.was_stored
            && !self.is_stored()
            && !self.is_doubted
            && self.release.is_none()
            && !has_come_back
            // A test suite cleans up after itself.
            && !problems.loss.as_ref().is_some_and(|loss| loss.cause == Cause::Flushed && loss.is_own)
            && problems.gap.is_none()
            && (!self.is_shortened || self.ttl == 0)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.problems().failure.as_ref().is_some_and(|failure| !failure.is_repaired)
    }
}

/// The leases that are not judged yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Leases {
    pub(crate) all: SlotMap<LeaseId, Lease>,
    /// The latest lease, by the fingerprint of its key and token.
    pub(crate) by_token: Map<u64, LeaseId>,
    /// Oldest first.
    pub(crate) recent: std::collections::VecDeque<LeaseId>,
    /// See [`Options::tokens_are_fresh`](crate::Options::tokens_are_fresh).
    pub(crate) tokens_are_fresh: bool,
}

impl Leases {
    pub(crate) fn latest(&self, key: KeyId, token: &[u8]) -> Option<LeaseId> {
        self.by_token.get(&crate::fingerprint((key, token))).copied()
    }

    pub(crate) fn insert(&mut self, key: KeyId, token: &[u8]) -> LeaseId {
        let id = self.all.insert_with_key(|id| Lease {
            key,
            token: Token(SmallVec::from_slice(token)),
            earlier: self.by_token.insert(crate::fingerprint((key, token)), id),
            ..Lease::default()
        });
        if let Some(earlier) = self.all[id].earlier.and_then(|earlier| self.all.get_mut(earlier)) {
            earlier.is_superseded = true;
            let has_held =
                (earlier.had_majority || earlier.follows_own_hold) && !earlier.is_released();
            self.all[id].nodes_tried = earlier.nodes_tried;
            self.all[id].follows_own_hold = has_held;
        }
        self.recent.push_back(id);
        id
    }

    /// From now on, the lease has this token. Its first one still leads to it.
    pub(crate) fn replace_token(&mut self, id: LeaseId, token: &[u8]) {
        let lease = &mut self.all[id];
        let (key, old) = (lease.key, std::mem::replace(&mut lease.token, Token::from(token)));
        if lease.first_token.is_none() {
            lease.first_token = Some(Box::new(old));
        } else {
            forget_token(&mut self.by_token, id, key, &old);
        }
        let earlier = self.by_token.insert(crate::fingerprint((key, token)), id);
        if let Some(earlier) = earlier.filter(|it| *it != id).and_then(|it| self.all.get_mut(it)) {
            earlier.is_superseded = true;
        }
    }

    pub(crate) fn remove(&mut self, id: LeaseId) {
        let Some(lease) = self.all.get(id) else { return };
        for token in std::iter::once(&lease.token).chain(lease.first_token.as_deref()) {
            forget_token(&mut self.by_token, id, lease.key, token);
        }
        self.all.remove(id);
    }
}

#[inline]
fn forget_token(by_token: &mut Map<u64, LeaseId>, id: LeaseId, key: KeyId, token: &Token) {
    let entry = by_token.entry(crate::fingerprint((key, token.reveal())));
    entry.and_replace_entry_with(|_, latest| (latest != id).then_some(latest));
}
