//! The code that `leasehold explain` shows. Its lines fit a terminal of 60 columns.

/// What a fix changes. Lists of failures are grouped by it, in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Deadline,
    Stop,
    Token,
    Acquire,
    Transaction,
    Errors,
    Servers,
    Failover,
}

impl Kind {
    pub(super) fn title(self) -> &'static str {
        match self {
            Kind::Deadline => "Stop the work when its lease ends",
            Kind::Stop => "Stop the renewer, then release",
            Kind::Token => "Renew and release only your own token, with a fixed TTL",
            Kind::Acquire => "Acquire with one command, and work only after a grant",
            Kind::Transaction => "Read, write and commit under the lock",
            Kind::Errors => "Handle errors and missing servers",
            Kind::Servers => "Let the servers keep their keys",
            Kind::Failover => "Wait for replicas, or fence the writes",
        }
    }
}

/// A few lines that fix a failure, or find out more about it.
#[derive(Clone, Copy)]
pub(super) struct Fix {
    pub(super) kind: Kind,
    pub(super) language: &'static str,
    pub(super) code: &'static str,
    /// Whether the recipes have this fix.
    pub(super) is_in_recipes: bool,
}

const fn fix(kind: Kind, language: &'static str, code: &'static str) -> Fix {
    Fix { kind, language, code: code.trim_ascii_end(), is_in_recipes: false }
}

const fn part_of_recipes(kind: Kind, code: &'static str) -> Fix {
    Fix { kind, language: "pseudo-code", code: code.trim_ascii_end(), is_in_recipes: true }
}

pub(super) const JOIN: Fix = part_of_recipes(Kind::Stop, include_str!("fixes/join.txt"));

pub(super) const DEADLINE: Fix =
    part_of_recipes(Kind::Deadline, include_str!("fixes/deadline.txt"));

pub(super) const RELEASE: Fix = fix(Kind::Token, "Lua", include_str!("fixes/release.txt"));

pub(super) const RENEW: Fix = fix(Kind::Token, "Lua", include_str!("fixes/renew.txt"));

pub(super) const ACQUIRE: Fix =
    fix(Kind::Acquire, "Redis commands", include_str!("fixes/acquire.txt"));

pub(super) const TRIES: Fix = part_of_recipes(Kind::Acquire, include_str!("fixes/tries.txt"));

pub(super) const RECOVER: Fix = fix(Kind::Errors, "pseudo-code", include_str!("fixes/recover.txt"));

pub(super) const SPLIT_VOTE: Fix =
    fix(Kind::Acquire, "pseudo-code", include_str!("fixes/split_vote.txt"));

pub(super) const FENCE: Fix = fix(Kind::Failover, "SQL", include_str!("fixes/fence.txt"));

pub(super) const FINALLY: Fix = part_of_recipes(Kind::Stop, include_str!("fixes/finally.txt"));

pub(super) const RETRY: Fix = part_of_recipes(Kind::Deadline, include_str!("fixes/retry.txt"));

pub(super) const RENEW_BETWEEN_STEPS: Fix =
    fix(Kind::Deadline, "pseudo-code", include_str!("fixes/renew_between_steps.txt"));

pub(super) const ONLY_GRANTED: Fix =
    part_of_recipes(Kind::Acquire, include_str!("fixes/only_granted.txt"));

pub(super) const MAJORITY: Fix =
    fix(Kind::Errors, "pseudo-code", include_str!("fixes/majority.txt"));

pub(super) const WAIT: Fix = fix(Kind::Failover, "Redis commands", include_str!("fixes/wait.txt"));

pub(super) const FSYNC: Fix = fix(Kind::Servers, "configuration", include_str!("fixes/fsync.txt"));

pub(super) const SLEW: Fix = fix(Kind::Servers, "configuration", include_str!("fixes/slew.txt"));

pub(super) const ERRORS: Fix =
    fix(Kind::Errors, "Redis commands", include_str!("fixes/errors.txt"));

pub(super) const MIN_REPLICAS: Fix =
    fix(Kind::Failover, "configuration", include_str!("fixes/min_replicas.txt"));

pub(super) const KEY_PERMISSIONS: Fix =
    fix(Kind::Servers, "Redis commands", include_str!("fixes/key_permissions.txt"));

pub(super) const NO_FLUSH: Fix =
    fix(Kind::Servers, "Redis commands", include_str!("fixes/no_flush.txt"));

pub(super) const NO_EVICTION: Fix =
    fix(Kind::Servers, "configuration", include_str!("fixes/no_eviction.txt"));

pub(super) const SERVER_HISTORY: Fix =
    fix(Kind::Servers, "Redis commands", include_str!("fixes/server_history.txt"));

pub(super) const SLOW_LOG: Fix =
    fix(Kind::Servers, "Redis commands", include_str!("fixes/slow_log.txt"));

pub(super) const BALANCED: Fix = fix(Kind::Stop, "pseudo-code", include_str!("fixes/balanced.txt"));

pub(super) const INSPECT_KEY: Fix =
    fix(Kind::Acquire, "Redis commands", include_str!("fixes/inspect_key.txt"));

pub(super) const CHECKED_RELEASE: Fix =
    fix(Kind::Token, "pseudo-code", include_str!("fixes/checked_release.txt"));

pub(super) const ONE_CONNECTION: Fix =
    fix(Kind::Stop, "pseudo-code", include_str!("fixes/one_connection.txt"));

pub(super) const SHORT_HOLD: Fix =
    fix(Kind::Acquire, "pseudo-code", include_str!("fixes/short_hold.txt"));

pub(super) const DEADLINE_AND_FENCE: Fix =
    part_of_recipes(Kind::Deadline, include_str!("fixes/deadline_and_fence.txt"));

pub(super) const CHECKED_GRANT: Fix =
    part_of_recipes(Kind::Deadline, include_str!("fixes/checked_grant.txt"));

pub(super) const EVAL_AGAIN: Fix =
    fix(Kind::Errors, "pseudo-code", include_str!("fixes/eval_again.txt"));

pub(super) const MARGIN: Fix = fix(Kind::Deadline, "pseudo-code", include_str!("fixes/margin.txt"));

pub(super) const LATE_REPLY: Fix =
    part_of_recipes(Kind::Deadline, include_str!("fixes/late_reply.txt"));

pub(super) const LEASE_LOST: Fix =
    fix(Kind::Errors, "pseudo-code", include_str!("fixes/lease_lost.txt"));

pub(super) const JOIN_UNLOCKED: Fix =
    part_of_recipes(Kind::Stop, include_str!("fixes/join_unlocked.txt"));

pub(super) const TIMEOUT: Fix = fix(Kind::Stop, "Python", include_str!("fixes/timeout.txt"));

pub(super) const ODD_SERVERS: Fix =
    fix(Kind::Errors, "pseudo-code", include_str!("fixes/odd_servers.txt"));

pub(super) const RELEASE_EVERYWHERE: Fix =
    fix(Kind::Stop, "pseudo-code", include_str!("fixes/release_everywhere.txt"));

pub(super) const COMPARE_CLOCKS: Fix =
    fix(Kind::Failover, "shell", include_str!("fixes/compare_clocks.txt"));

pub(super) const SHARED_KEY: Fix =
    fix(Kind::Acquire, "pseudo-code", include_str!("fixes/shared_key.txt"));

pub(super) const QUIET_RELEASE: Fix =
    fix(Kind::Errors, "pseudo-code", include_str!("fixes/quiet_release.txt"));

pub(super) const TRANSACTION: Fix =
    fix(Kind::Transaction, "pseudo-code", include_str!("fixes/transaction.txt"));

pub(super) const LOCK_ORDER: Fix =
    fix(Kind::Acquire, "pseudo-code", include_str!("fixes/lock_order.txt"));

pub(super) const COUNT_REENTRY: Fix =
    fix(Kind::Token, "pseudo-code", include_str!("fixes/count_reentry.txt"));

pub(super) const LEASE_OF_LAST_TRY: Fix =
    fix(Kind::Deadline, "pseudo-code", include_str!("fixes/lease_of_last_try.txt"));
