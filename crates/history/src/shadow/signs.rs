//! What makes a key a lock. Caches, counters and sessions get the same commands.

use super::History;
use super::slot::Place;
use super::state::{Key, LeaseId, Leases};
use crate::classify::{Claim, MIN_UNIQUE_TOKEN, Outcome};
use crate::names::{has_word, looks_random, pattern, says_lock};
use crate::request::number;
use crate::{Cause, Incident, Severity, fingerprint};

/// Without a name that says so, a key with a longer TTL is not taken for a lock.
const MAX_LEASE: i64 = 300_000_000;
/// So many attempts, each with a new random token, are more than the duplicates of one message.
const MANY_TOKENS: u32 = 5;
const MAX_PATTERNS: usize = 100_000;

/// A key with such a word may be a one-time code, which is compared and deleted just as a lock is.
const CODE_WORDS: [&str; 7] = ["otp", "totp", "mfa", "captcha", "csrf", "passcode", "magic"];
/// So may one with these, if its value is short enough to be typed.
const WEAK_CODE_WORDS: [&str; 11] = [
    "code",
    "codes",
    "pin",
    "sms",
    "fa",
    "verify",
    "verification",
    "confirm",
    "reset",
    "login",
    "auth",
];

/// A key with one of each, such as `verify:email`, holds the token of a link.
const LINK_WORDS: [[&str; 4]; 2] =
    [["verify", "verification", "confirm", "reset"], ["email", "password", "link", "token"]];

/// What speaks for and against a key being a lock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Signs {
    /// Only [`Key::note`] sets it.
    is_proved: bool,
    /// Whether the user has named it.
    pub(crate) is_chosen: bool,
    /// Reads like those of a cache: neither after a denial nor before a deletion.
    pub(crate) lookups: u32,
    /// How many renewals and deletions without a token were taken for a holder's.
    pub(crate) tokenless_commands: u32,
    /// Whether it was used as a counter or a cache.
    pub(crate) is_data: bool,
    /// Whether it has been incremented.
    pub(crate) is_counter: bool,
    /// How often a client has sent `GET` for it, and how often no write of a holder has followed.
    pub(crate) reads: u32,
    pub(crate) idle_reads: u32,
    /// How many leases have held it, and how many of them the acquiring connection has deleted.
    pub(crate) grants: u32,
    pub(crate) own_deletions: u32,
    /// Whether several connections have tried to acquire it.
    pub(crate) has_rivals: bool,
    /// How many attempts after the first had a new random token, up to [`MANY_TOKENS`].
    new_tokens: u32,
    /// Whether a token has got it after several denials.
    pub(crate) has_had_waiter: bool,
}

impl Signs {
    /// Whether one [`Sign`] has sufficed.
    pub(super) fn is_proved(&self) -> bool {
        self.is_proved
    }

    pub(super) fn note_new_token(&mut self, token: &[u8]) {
        self.new_tokens += u32::from(self.new_tokens < MANY_TOKENS && looks_random(token));
    }

    /// Whether client after client tries to store a random token, and nobody needs the value.
    pub(super) fn is_contested(&self) -> bool {
        self.new_tokens == MANY_TOKENS && self.lookups == 0 && !self.is_data
    }

    /// Other keys are read, or mostly left to expire.
    fn is_taken_in_turns(&self) -> bool {
        self.has_rivals
            && self.own_deletions > 2
            && self.own_deletions > self.grants / 2
            && self.idle_reads < self.own_deletions
            && !self.is_data
    }
}

/// Something that clients do to locks.
#[derive(Clone, Copy)]
pub(super) enum Sign<'a> {
    /// A renewal or release names a value that a client has tried to store.
    TokenPresented(Claim<'a>),
    /// One names the holder's token, but comes from another client or is rejected.
    HoldersToken,
    /// One names nearly that token, or the token of a key with nearly this name.
    NearMiss,
    /// One has an empty token, while this lease is open.
    EmptyToken(LeaseId),
    /// The holder's connection releases with an unrelated token.
    OtherTokenFromHolder,
    /// A client has tried more than once with a token, and releases it.
    ReleasedAfterRetry,
    /// A client asks whether the key has its token.
    AskedForToken,
    /// It does so after losing the key.
    AskedForLostToken,
    /// The token of this lease is denied again and again.
    Polled(LeaseId),
    /// A holder denies an attempt with this other value.
    RivalDenied(&'a [u8]),
    /// A holder denies attempts for longer than its TTL, or has none.
    BlockedForLong,
    /// So does a value that belongs to no lease.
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
    /// The same, for a renewal.
    RenewedWithoutToken,
    /// A client deletes the key after another has got it.
    DeletedByRival,
}

impl Key {
    /// Weighs a sign that was seen at a node.
    #[inline]
    pub(super) fn note(&mut self, sign: Sign<'_>, node: u8, leases: &Leases) {
        self.signs.is_proved = self.signs.is_proved || self.is_proved_by(sign, node, leases);
    }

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
            Sign::ReadBeforeWrite => !is_data && (self.clients.is_watched || is_named()),
            // Caches, and keys that only mark a job as done, are deleted too.
            Sign::ServedWithoutToken => has_had_waiter || is_named(),
            // Sessions are prolonged too, but they are read.
            Sign::RenewedWithoutToken => reads == 0 && self.looks_like_lease(node, leases),
            Sign::DeletedByRival => self.looks_like_lease(node, leases),
        }
    }

    fn is_one_time_code(&self, value: &[u8]) -> bool {
        let is_typed = (4..=MIN_UNIQUE_TOKEN).contains(&value.len());
        let has = |words: &[&str]| has_word(&self.name, words);
        let is_code = is_typed && (has(&CODE_WORDS) || has(&WEAK_CODE_WORDS));
        // If clients compete with long tokens, the name may only say what the lock protects.
        let is_link = !self.signs.has_rivals
            && (has(&CODE_WORDS) || LINK_WORDS.iter().all(|words| has(words)));
        (is_code || is_link) && !says_lock(&self.name)
    }

    /// Whether it may be a lock that counts its holders in transactions, as in Dramatiq.
    pub(super) fn may_count_holders(&self) -> bool {
        self.clients.is_watched && says_lock(&self.name)
    }

    /// For a key that is not known to be a lock: whether this incident is unlikely for ordinary data.
    pub(super) fn may_be_lock(&self, incident: &Incident) -> bool {
        if self.signs.is_data {
            // A counter is overwritten by design.
            return incident.cause == Cause::TakenAfterExpiry;
        }
        let Signs { lookups, grants, tokenless_commands, own_deletions, .. } = self.signs;
        let token = incident.token.reveal();
        // A holder that compares by itself sends nothing but one read when it comes too late.
        let has_compared = lookups == 1 && looks_random(token) && incident.second_holder.is_some();
        // Throttles and marks of finished jobs are mostly left to expire.
        let is_released =
            self.clients.checks_token || tokenless_commands.saturating_mul(2) >= grants;
        // The mark of a finished job blocks on purpose, and was deleted once if the job failed.
        let is_usually_freed = own_deletions > u32::from(incident.cause == Cause::CrashBlocksLock);
        let is_failure = incident.cause.severity() == Severity::Error
            || (incident.cause.is_stuck() && is_usually_freed);
        // A lock that is stuck from the start has no release to show.
        let is_stuck = matches!(incident.cause, Cause::NoTtl | Cause::KeyHoldsData)
            && (self.signs.is_contested() || (lookups == 0 && says_lock(&self.name)));
        (is_stuck || (is_failure && (has_compared || (is_released && lookups == 0))))
            && !self.is_one_time_code(token)
    }

    /// Whether it has had a random value with a short TTL.
    fn looks_like_lease(&self, node: u8, leases: &Leases) -> bool {
        let slots = self.slots.iter().filter(|slot| slot.node == node);
        let mut latest = slots.flat_map(|slot| slot.last.iter().chain(&slot.former));
        let is_lease = |id: &LeaseId| {
            let lease = leases.all.get(*id).filter(|lease| looks_random(lease.token.reveal()));
            lease.and_then(|lease| lease.at(node)).is_some_and(|copy| copy.full_ttl <= MAX_LEASE)
        };
        !self.signs.is_data && self.signs.idle_reads <= 1 && latest.any(is_lease)
    }

    pub(super) fn is_used_as_lock(&self) -> bool {
        (self.signs.is_proved || self.signs.is_taken_in_turns())
            && (self.clients.checks_token || !self.signs.is_counter)
    }
}

impl Place<'_> {
    #[inline]
    pub(super) fn note(&mut self, sign: Sign<'_>) {
        self.key.note(sign, self.mark.node, self.leases);
    }
}

impl History {
    /// By its use, by the user's word, or because a key with other numbers in its name is one.
    pub(super) fn is_lock(&self, key: &Key) -> bool {
        let is_like_one = || {
            self.lock_patterns.contains_key(&fingerprint((key.database, &pattern(&key.name)[..])))
        };
        key.is_used_as_lock() || key.signs.is_chosen || (!key.signs.is_data && is_like_one())
    }

    /// A client reads several keys at once, as from a cache.
    pub(super) fn note_lookup(&mut self, name: (u32, &[u8])) {
        if let Some(id) = self.key_ids.get(&fingerprint(name)) {
            let lookups = &mut self.keys[*id].signs.lookups;
            *lookups = lookups.saturating_add(1);
        }
    }

    pub(super) fn add_lock_pattern(&mut self, (database, name): (u32, &[u8])) {
        let pattern = pattern(name);
        if self.lock_patterns.len() < MAX_PATTERNS && pattern.iter().any(u8::is_ascii_alphabetic) {
            self.lock_patterns.insert(fingerprint((database, &pattern[..])), ());
        }
    }
}
