//! What makes a key a lock. Caches, counters and sessions get the same commands.

use super::History;
use super::slot::KeyView;
use super::state::{Key, LeaseId, Leases};
use crate::classify::{Claim, MIN_UNIQUE_TOKEN, Outcome};
use crate::names::{
    CODE_WORDS, LINK_WORDS, WEAK_CODE_WORDS, has_word, looks_random, pattern, says_lock,
};
use crate::request::number;
use crate::{Cause, Incident, Severity, fingerprint};

/// A value with a longer TTL does not look like a lease, so a renewal or deletion without a token needs other evidence
/// to show a lock.
const MAX_LEASE: i64 = 300_000_000;
/// So many attempts, each with a new random token, are more than the duplicates of one message.
const MANY_TOKENS: u32 = 5;
const MAX_PATTERNS: usize = 100_000;

/// What speaks for and against a key being a lock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Signs {
    /// Whether a [`Sign`] has shown the key to be a lock. Only [`Key::note_sign`] sets this.
    is_proved: bool,
    /// Whether such a sign was a command that compares its token. A saved log then shows its name.
    pub(super) is_compared: bool,
    /// Whether the user has named the key as a lock.
    pub(crate) is_chosen: bool,
    /// Reads like those of a cache: neither after a denial nor before a deletion.
    pub(crate) cache_reads: u32,
    /// How many renewals and deletions without a token were taken for a holder's.
    pub(crate) tokenless_commands: u32,
    /// Whether the key was incremented or overwritten, as a counter or a cache is.
    pub(crate) is_data: bool,
    /// Whether the key has been incremented.
    pub(crate) is_counter: bool,
    /// How often a client has sent `GET` for the key.
    pub(crate) reads: u32,
    /// How many of those reads no write of a holder has followed.
    pub(crate) reads_without_write: u32,
    /// How many leases have held the key.
    pub(crate) grants: u32,
    /// How many leases a connection of their holder has ended with a plain `DEL`.
    pub(crate) own_deletions: u32,
    /// Whether several connections have tried to acquire the key.
    pub(crate) has_rivals: bool,
    /// How many attempts after the first had a new random token, up to [`MANY_TOKENS`].
    new_tokens: u32,
    /// Whether a token has got the key after several denials.
    pub(crate) has_had_waiter: bool,
}

impl Signs {
    /// Whether a single [`Sign`] has sufficed to show that the key is a lock.
    pub(super) fn is_proved(&self) -> bool {
        self.is_proved
    }

    /// Counts an attempt with a new random token. Many of those suggest clients that compete for a lock.
    pub(super) fn note_new_token(&mut self, token: &[u8]) {
        self.new_tokens += u32::from(self.new_tokens < MANY_TOKENS && looks_random(token));
    }

    /// Whether client after client tries to store a random token, and nobody reads the value. That suggests a lock even
    /// if it is stuck from the start, and so never shows a release.
    pub(super) fn is_contested(&self) -> bool {
        self.new_tokens == MANY_TOKENS && self.cache_reads == 0 && !self.is_data
    }

    /// Whether several clients take the key and delete it again, which makes it a lock whatever its name and value. A
    /// cache would be read more often, and a throttle would mostly be left to expire.
    fn is_taken_in_turns(&self) -> bool {
        let is_usually_released = self.own_deletions > 2 && self.own_deletions > self.grants / 2;
        let is_like_cache = self.is_data || self.reads_without_write >= self.own_deletions;
        self.has_rivals && is_usually_released && !is_like_cache
    }
}

/// Something that clients do to locks.
#[derive(Clone, Copy)]
pub(super) enum Sign<'a> {
    /// A renewal or release names a value that a client has tried to store.
    TokenPresented(Claim<'a>),
    /// A renewal or release names the holder's token, but comes from another client or is rejected.
    HoldersToken,
    /// A renewal or release names nearly the holder's token, or the token of a key with nearly this name.
    NearMiss,
    /// A renewal or release has an empty token, while this lease is open.
    EmptyToken(LeaseId),
    /// The holder's connection releases with an unrelated token.
    OtherTokenFromHolder,
    /// A client has tried more than once with a token, and releases it.
    ReleasedAfterRetry,
    /// A client asks whether the key has its token.
    AskedForToken,
    /// A client asks for its token after losing the key.
    AskedForLostToken,
    /// The token of this lease is denied again and again.
    Polled(LeaseId),
    /// A holder denies an attempt with this other value.
    RivalDenied(&'a [u8]),
    /// A holder denies attempts for longer than its TTL, or has none.
    BlockedForLong,
    /// A value that belongs to no lease denies attempts for too long.
    Occupied,
    /// A client that wanted a free key has got one that seemed to be held.
    HolderReplaced,
    /// A waiter replaces the deadline in the value.
    DeadlineTakenOver,
    /// The holder replaces the value.
    StatusStored,
    /// A client stores its token without a condition, and releases it with one.
    StoredUnchecked,
    /// A client reads the token, and then renews or deletes the key.
    ReadBeforeWrite,
    /// A command without a token renews or deletes a holder's key.
    ServedWithoutToken,
    /// A command without a token renews a holder's key.
    RenewedWithoutToken,
    /// A client deletes the key after another has got it.
    DeletedByRival,
}

impl Sign<'_> {
    fn compares_token(self) -> bool {
        use Sign::*;
        matches!(
            self,
            TokenPresented(_)
                | HoldersToken
                | NearMiss
                | EmptyToken(_)
                | OtherTokenFromHolder
                | ReleasedAfterRetry
                | AskedForToken
                | AskedForLostToken
                | StoredUnchecked
        )
    }
}

impl Key {
    /// Marks the key as a lock for good if this sign, which was seen at a node, suffices.
    #[inline]
    pub(super) fn note_sign(&mut self, sign: Sign<'_>, node: u8, leases: &Leases) {
        let is_news = !self.signs.is_proved || !self.signs.is_compared && sign.compares_token();
        if is_news && self.is_proved_by(sign, node, leases) {
            self.signs.is_proved = true;
            self.signs.is_compared |= sign.compares_token();
        }
    }

    /// Whether one sign suffices to call the key a lock. What only locks do suffices alone, such as presenting a stored
    /// token again, unless that may be a one-time code or a small number. What caches, sessions or throttles do too
    /// needs support, such as a name that says "lock" or a random token.
    fn is_proved_by(&self, sign: Sign<'_>, node: u8, leases: &Leases) -> bool {
        let Signs { is_data, reads, has_had_waiter, .. } = self.signs;
        let is_named = || says_lock(&self.name);
        let is_random = |id: LeaseId| looks_random(leases.all[id].token.reveal());
        match sign {
            Sign::TokenPresented(Claim { ttl: None, token, .. })
                if self.is_one_time_code(token) =>
            {
                false
            }
            // A small number may be equal by chance.
            Sign::TokenPresented(Claim { token, outcome, .. }) => {
                outcome == Outcome::Done
                    || token.len() >= MIN_UNIQUE_TOKEN
                    || number(token).is_none()
            }
            Sign::HoldersToken
            | Sign::NearMiss
            | Sign::ReleasedAfterRetry
            | Sign::AskedForLostToken
            | Sign::DeadlineTakenOver => true,
            Sign::OtherTokenFromHolder
            | Sign::AskedForToken
            | Sign::Occupied
            | Sign::HolderReplaced
            | Sign::StoredUnchecked
            | Sign::StatusStored => is_named(),
            Sign::EmptyToken(id) => is_random(id),
            Sign::Polled(id) => reads == 0 && is_random(id),
            Sign::RivalDenied(token) => looks_random(token) && !is_data && is_named(),
            Sign::BlockedForLong => !is_data && is_named(),
            // Sessions are read and prolonged too, but not in a transaction.
            Sign::ReadBeforeWrite => !is_data && (self.habits.is_watched || is_named()),
            // Caches, and keys that only mark a job as done, are deleted too.
            Sign::ServedWithoutToken => has_had_waiter || is_named(),
            // Sessions are prolonged too, but they are read.
            Sign::RenewedWithoutToken => reads == 0 && self.looks_like_lease(node, leases),
            Sign::DeletedByRival => self.looks_like_lease(node, leases),
        }
    }

    /// Whether the key seems to hold a one-time code or the token of a link, such as `otp:1` or `verify:email`. These
    /// are stored with `NX`, compared and deleted just as a lock is, but their expiry is no failure.
    fn is_one_time_code(&self, value: &[u8]) -> bool {
        let is_typed = (4..=MIN_UNIQUE_TOKEN).contains(&value.len());
        let has = |words: &[&str]| has_word(&self.name, words);
        let is_code = is_typed && (has(&CODE_WORDS) || has(&WEAK_CODE_WORDS));
        // If clients compete with long tokens, the name may only say what the lock protects, as in `otp:send`.
        let is_link = !self.signs.has_rivals
            && (has(&CODE_WORDS) || LINK_WORDS.iter().all(|words| has(words)));
        (is_code || is_link) && !says_lock(&self.name)
    }

    /// Whether the key may be a lock that counts its holders in transactions, as in Dramatiq. Its plain writes would
    /// otherwise mark it as data.
    pub(super) fn may_count_holders(&self) -> bool {
        self.habits.is_watched && says_lock(&self.name)
    }

    /// For a key that is not known to be a lock: whether this incident deserves a warning all the same, because it is
    /// unlikely for a cache, a throttle or a one-time code.
    pub(super) fn may_be_lock(&self, incident: &Incident) -> bool {
        if self.signs.is_data {
            // A lock that counts its holders is overwritten by design, so only an overlap after an expiry counts.
            return incident.cause == Cause::TakenAfterExpiry;
        }
        let is_suspicious =
            self.is_stuck_like_lock(incident.cause) || self.has_failed_like_lock(incident);
        is_suspicious && !self.is_one_time_code(incident.token.reveal())
    }

    /// Whether the key looks like a lock that is stuck from the start. Such a lock has no release to show, so we go by
    /// many clients that try random tokens, or by the name of a key that nobody reads.
    fn is_stuck_like_lock(&self, cause: Cause) -> bool {
        let is_named_and_unread = || self.signs.cache_reads == 0 && says_lock(&self.name);
        matches!(cause, Cause::NoTtl | Cause::KeyHoldsData)
            && (self.signs.is_contested() || is_named_and_unread())
    }

    /// Whether the incident would be serious for a lock, and the key is otherwise used like one: it is usually released
    /// and not read like a cache, or its only such read may be a late holder's check of its token.
    fn has_failed_like_lock(&self, incident: &Incident) -> bool {
        let Signs { cache_reads, grants, tokenless_commands, own_deletions, .. } = self.signs;
        // The mark of a finished job blocks on purpose, and was deleted once if the job failed.
        let is_usually_freed = own_deletions > u32::from(incident.cause == Cause::CrashBlocksLock);
        let is_serious = incident.cause.severity() == Severity::Error
            || (incident.cause.is_stuck() && is_usually_freed);
        // Throttles and marks of finished jobs are mostly left to expire.
        let is_released =
            self.habits.checks_token || tokenless_commands.saturating_mul(2) >= grants;
        // A holder that compares by itself sends nothing but one read when it comes too late.
        let has_compared = cache_reads == 1
            && looks_random(incident.token.reveal())
            && incident.second_holder.is_some();
        let is_used_like_lock = has_compared || (is_released && cache_reads == 0);
        is_serious && is_used_like_lock
    }

    /// Whether the key has recently had a random value with a TTL of at most five minutes at this node, and is hardly
    /// read. A session or a cache entry is read, and usually lives longer.
    fn looks_like_lease(&self, node: u8, leases: &Leases) -> bool {
        let slots = self.slots.iter().filter(|slot| slot.node == node);
        let mut latest = slots.flat_map(|slot| slot.last.iter().chain(&slot.former));
        let is_lease = |id: &LeaseId| {
            let lease = leases.all.get(*id).filter(|lease| looks_random(lease.token.reveal()));
            lease.and_then(|lease| lease.at(node)).is_some_and(|copy| copy.full_ttl <= MAX_LEASE)
        };
        !self.signs.is_data && self.signs.reads_without_write <= 1 && latest.any(is_lease)
    }

    /// Whether the commands on the key show it to be a lock. A key that is incremented is taken for a rate limiter,
    /// even if it is named like `login_lock`, unless clients release it with a token.
    pub(super) fn is_used_as_lock(&self) -> bool {
        (self.signs.is_proved || self.signs.is_taken_in_turns())
            && (self.habits.checks_token || !self.signs.is_counter)
    }
}

impl KeyView<'_> {
    #[inline]
    pub(super) fn note_sign(&mut self, sign: Sign<'_>) {
        self.key.note_sign(sign, self.mark.node, self.leases);
    }
}

impl History {
    /// Whether a key counts as a lock: by its use, because the user has named it, or because a key that differs only in
    /// its numbers is one. If `order:17` is a lock, so is `order:18`, even if its only lease shows no sign, unless it
    /// is used as data.
    pub(super) fn is_lock(&self, key: &Key) -> bool {
        let is_like_one = || {
            self.lock_patterns.contains_key(&fingerprint((key.database, &pattern(&key.name)[..])))
        };
        key.is_used_as_lock() || key.signs.is_chosen || (!key.signs.is_data && is_like_one())
    }

    /// Counts an `MGET` of the key against its being a lock, because caches are read several keys at a time.
    pub(super) fn note_lookup(&mut self, name: (u32, &[u8])) {
        if let Some(id) = self.key_ids.get(&fingerprint(name)) {
            let cache_reads = &mut self.keys[*id].signs.cache_reads;
            *cache_reads = cache_reads.saturating_add(1);
        }
    }

    /// Remembers that keys which differ from this lock only in their numbers are locks too. A name without letters is
    /// skipped, because its pattern would match unrelated keys.
    pub(super) fn add_lock_pattern(&mut self, (database, name): (u32, &[u8])) {
        let pattern = pattern(name);
        if self.lock_patterns.len() < MAX_PATTERNS && pattern.iter().any(u8::is_ascii_alphabetic) {
            self.lock_patterns.insert(fingerprint((database, &pattern[..])), ());
        }
    }
}
