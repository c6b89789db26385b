//! Keys and leases while they are in use.

use std::collections::BTreeMap;

use leasehold_protocol::quorum;
use slotmap::{SlotMap, new_key_type};
use smallvec::SmallVec;

use super::node::{Gap, Loss};
use crate::Map;
use crate::cause::{Cause, Clue};
use crate::classify::roles::{Role, ScriptId};
use crate::client::Client;
use crate::names::Token;
use crate::report::{Mark, Meaning, Reason, SecondHolder, Spread};

new_key_type! {
    pub(crate) struct KeyId;
    pub(crate) struct LeaseId;
}

/// Servers count in whole milliseconds, and a line is stamped a little before or after its command.
pub(crate) const TOLERANCE: i64 = 2_000;
/// The commands of one round reach all nodes within this time.
pub(crate) const ROUND: i64 = 20_000;
/// Clients clean up a denied attempt within this time. A later release comes from a holder.
pub(crate) const CLEAN_UP_WITHIN: i64 = 250_000;

/// How sure it is that a node stores a token, or that a key is free.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trust {
    /// The key may have a holder that the log has not shown.
    #[default]
    Guessed,
    /// Such a holder would need a longer TTL.
    Likely,
    Proved,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Key {
    pub(crate) name: SmallVec<[u8; 32]>,
    pub(crate) database: u32,
    pub(crate) fingerprint: u64,
    pub(crate) slots: SmallVec<[Slot; 1]>,
    /// The last lease with a majority.
    pub(crate) holder: Option<LeaseId>,
    /// How many leases refer to it.
    pub(crate) leases: usize,
    /// Whether it was used as only locks are.
    pub(crate) is_lock: bool,
    /// Whether it was used as a counter or a cache.
    pub(crate) is_data: bool,
    /// Whether a release has named its token.
    pub(crate) checks_token: bool,
    pub(crate) has_release_script: bool,
    /// Whether clients read it and then renew or delete it, without a script.
    pub(crate) is_read_first: bool,
    /// Whether a holder has released it in that way.
    pub(crate) is_read_before_release: bool,
    /// How often a client has sent `GET` for it, and how often no write of a holder has followed.
    pub(crate) reads: u32,
    pub(crate) idle_reads: u32,
    /// How many leases have held it, and how many of them the acquiring connection has deleted.
    pub(crate) grants: u32,
    pub(crate) own_deletions: u32,
    /// Whether it has been incremented.
    pub(crate) is_counter: bool,
    /// Whether scripts compare only a part of its value.
    pub(crate) compares_part: bool,
    /// Whether a client has tried again and again without cleaning up.
    pub(crate) skips_clean_up: bool,
    /// Whether a client has sent `WATCH` for it.
    pub(crate) is_watched: bool,
    /// How often a holder's key was deleted without a token.
    pub(crate) deletions: u32,
    /// Whether that has happened on another connection than the holder's.
    pub(crate) is_pooled: bool,
    /// The longest that a holder has asked for.
    pub(crate) ttl: Option<i64>,
    /// The same, without those that never end.
    pub(crate) finite_ttl: Option<i64>,
    /// The longest hold that has ended with a release.
    pub(crate) longest_hold: i64,
    /// Whether any client has renewed or released it.
    pub(crate) has_had_holder: bool,
    /// Whether several connections have tried to acquire it.
    pub(crate) has_rivals: bool,
    /// Whether a holder has been served from another machine than the one that acquired.
    pub(crate) crosses_hosts: bool,
    /// Whether a token has got it after several denials.
    pub(crate) has_had_waiter: bool,
    /// Whether clients release it after an attempt that was denied.
    pub(crate) cleans_up: bool,
    /// Whether a client has released it after another attempt with the same token was denied.
    pub(crate) shares_token: bool,
    /// Whether a command without a token has renewed or deleted it.
    pub(crate) skips_token: bool,
    /// Whether the script that acquires it also renews it, by storing it.
    pub(crate) renews_by_storing: bool,
    /// Whether the log has scripts with a reply, and without their calls.
    pub(crate) has_unseen_scripts: bool,
    /// Whether the outcomes of its commands are known.
    pub(crate) has_replies: bool,
    /// Whether clients try a renewal before they acquire it.
    pub(crate) renews_first: bool,
    /// Its entry in the tally.
    pub(crate) row: Option<usize>,
    /// Commands that belong to no lease.
    pub(crate) unexplained: BTreeMap<(Reason, String), (u64, Mark)>,
}

impl Key {
    /// `voters` is the number of Redlock's nodes, or 1. A client may also use only one of them.
    pub(crate) fn quorum(&self, voters: usize) -> usize {
        if self.slots.len() > 1 {
            quorum(u8::try_from(voters).unwrap_or(u8::MAX)).into()
        } else {
            1
        }
    }

    pub(crate) fn slot(&self, node: u8) -> Option<usize> {
        self.slots.iter().position(|slot| slot.node == node)
    }

    pub(crate) fn cannot_explain(&mut self, reason: Reason, command: String, mark: Mark) {
        let mut id = (reason, command);
        if self.unexplained.len() >= 8 && !self.unexplained.contains_key(&id) {
            id.1 = "other commands".to_owned();
        }
        self.unexplained.entry(id).or_insert((0, mark)).0 += 1;
    }

    /// Whether its use shows that it is a lock.
    pub(crate) fn is_used_as_lock(&self) -> bool {
        // Other keys are read, or mostly left to expire.
        let is_taken_in_turns = self.has_rivals
            && self.own_deletions > 2
            && self.own_deletions > self.grants / 2
            && self.idle_reads < self.own_deletions
            && !self.is_data;
        (self.is_lock || is_taken_in_turns) && (self.checks_token || !self.is_counter)
    }

    pub(crate) fn note_ttl(&mut self, ttl: Option<i64>) {
        self.ttl = self.ttl.max(ttl);
        self.finite_ttl = self.finite_ttl.max(ttl.filter(|ttl| *ttl < crate::NEVER));
    }
}

/// A key at one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slot {
    pub(crate) node: u8,
    pub(crate) holders: SmallVec<[LeaseId; 2]>,
    /// That it is free, if it has no holders.
    pub(crate) trust: Trust,
    /// What denies attempts, if no holder does.
    pub(crate) occupant: Option<Box<Occupant>>,
    /// When the last holder that was not released has expired.
    pub(crate) expired_at: i64,
    /// Leases that have lost the key, and whose clients may not know. The latest is last.
    pub(crate) former: SmallVec<[LeaseId; 2]>,
    pub(crate) last_try: Option<Try>,
    /// When a client last sent `EXISTS` or `WATCH` for it, if its name says "lock".
    pub(crate) checked_at: i64,
    /// How many attempts there were.
    pub(crate) tries: u32,
    pub(crate) last: Option<LeaseId>,
    /// When and from which connection the last `GET` came, unless a write has followed.
    pub(crate) last_read: Option<(i64, Client)>,
    pub(crate) known_events: usize,
    pub(crate) waiters: Vec<Waiter>,
}

impl Slot {
    /// Until when it has a value that is no token.
    pub(crate) fn occupied_until(&self) -> i64 {
        self.occupant.as_ref().map_or(0, |occupant| occupant.until)
    }
}

/// A value in the key that belongs to no lease of the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Occupant {
    /// The line that shows it: data is stored, a live capture asks, or an attempt is denied.
    pub(crate) shown_by: (Mark, Meaning),
    /// Until when it is known to be there.
    pub(crate) until: i64,
    pub(crate) denials: u32,
    /// Until when it has denied attempts that seemed to be granted.
    pub(crate) denied_all_until: i64,
    /// When it has turned out to be a lease that began before the log.
    pub(crate) released_at: i64,
}

/// The latest attempt on a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Try {
    pub(crate) lease: LeaseId,
    pub(crate) client: Client,
    pub(crate) at: i64,
    pub(crate) is_denied: bool,
    /// Whether it has set no TTL, so that its client may send one next.
    pub(crate) lacks_ttl: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiter {
    pub(crate) client: Client,
    /// The fingerprint, if it is unique.
    pub(crate) token: Option<u64>,
    pub(crate) since: i64,
    pub(crate) last: i64,
}

/// One attempt to acquire a lock, and all that follows from it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lease {
    pub(crate) key: KeyId,
    pub(crate) token: Token,
    pub(crate) acquired_by: Option<ScriptId>,
    pub(crate) copies: SmallVec<[NodeLease; 1]>,
    /// The last lease before it with the same token.
    pub(crate) earlier: Option<LeaseId>,
    /// A bit for each node at which its token has made an attempt, also in earlier leases.
    pub(crate) nodes_tried: u64,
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

/// The attempts that a holder's key has denied.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Blocked {
    pub(crate) count: u32,
    pub(crate) last: Mark,
    /// How many of them had its own token.
    pub(crate) own: u32,
    /// How many of them have set its TTL again.
    pub(crate) renewals: u32,
    /// One whose client has tried to renew all the same.
    pub(crate) renewer: Option<LeaseId>,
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
        let earlier = self.all[id].earlier.and_then(|earlier| self.all.get(earlier));
        self.all[id].nodes_tried = earlier.map_or(0, |earlier| earlier.nodes_tried);
        self.recent.push_back(id);
        id
    }

    pub(crate) fn remove(&mut self, id: LeaseId) {
        let Some(lease) = self.all.get(id) else { return };
        let entry = self.by_token.entry(crate::fingerprint((lease.key, lease.token.reveal())));
        entry.and_replace_entry_with(|_, latest| (latest != id).then_some(latest));
        self.all.remove(id);
    }
}
