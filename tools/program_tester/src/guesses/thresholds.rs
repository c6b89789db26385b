//! The numbers by which a log is read. Each is a guess about how programs behave, and can decide a verdict.
//!
//! The scheduler decides how long faults and runs last, and the campaign how often they are played.

use std::ops::Range;

use crate::log::{MS, Micros, SECOND};

/// A share of a time.
#[derive(Clone, Copy)]
pub(crate) struct Percent(pub(crate) i64);

impl Percent {
    pub(crate) fn of(self, time: Micros) -> Micros {
        time.saturating_mul(self.0) / 100
    }

    /// The time of which `part` is this share.
    pub(crate) fn whole(self, part: Micros) -> Micros {
        part * 100 / self.0
    }
}

// Steps of work

/// This many similar lines under one lease are work. And this many steps without a lease count, since no lease can
/// prevent the step in flight.
pub(crate) const STEPS: usize = 3;
/// Work without a lease must also last this long.
pub(crate) const GRACE: Micros = 400 * MS;
/// A line may be read this long after it was printed.
pub(crate) const OUTPUT_LAG: Micros = 50 * MS;
/// Steps within this time are one beat: they were printed or read together.
pub(crate) const BEAT: Micros = 20 * MS;
/// A time between steps that differs from the usual one by more than this factor is not that of work.
pub(crate) const GAP_SPREAD: Micros = 4;
/// A write is work if the undisturbed runs have this many of it together.
pub(crate) const WRITES: usize = 2;
/// A pattern with a `*` needs this many lines in each run, because it matches more by chance.
pub(crate) const LINES_OF_A_PATTERN: usize = 2 * STEPS;
/// A line that is this many times rarer than the most frequent one is not work.
pub(crate) const RARE: usize = 5;
/// Like [`RARE`], for a line that only comes with renewals.
pub(crate) const RARE_WITH_RENEWALS: usize = 2;
/// A line this close to a renewal may be the renewer's.
pub(crate) const NEAR_RENEWAL: Micros = 30 * MS;
/// A line this close to a denial may be a waiter's.
pub(crate) const NEAR_DENIAL: Micros = 100 * MS;
/// A shorter lease without a request on another key has protected nothing, as after a forgotten `await`.
pub(crate) const EMPTY_LEASE: Micros = 50 * MS;
/// Lines that begin within this time after such a lease may be its work.
pub(crate) const ESCAPED_WORK: Micros = SECOND;
/// Work that prints nothing for this long waits for something.
pub(crate) const WAIT_IN_WORK: Micros = 50 * MS;
/// This many leases are searched for the one that a step belongs to.
pub(crate) const RECENT_LEASES: usize = 1_000;

// Kinds of lines

/// A `*` stands for up to this many words, as in a name.
pub(crate) const LONGEST_GAP: usize = 3;
/// Fewer templates that are alike are rather the phases of a job.
pub(crate) const VARIANTS: usize = 4;
/// A wider pattern replaces a closer one if it has this many times as many variants.
pub(crate) const WIDER_PATTERN: usize = 3;
/// Patterns are learned from this many templates at most.
pub(crate) const SAMPLE: usize = 2_000;
/// This many patterns are kept, because each line is compared with each.
pub(crate) const PATTERNS: usize = 16;
/// This many hexadecimal digits and hyphens are one ID.
pub(crate) const UUID_LENGTH: usize = 32;
/// A longer random part of a line may name a job.
pub(crate) const PROCESS_ID_LENGTH: usize = 7;
/// A field whose name is no longer than this and ends with "id" is an ID, as `pid` is and `paid` is not.
pub(crate) const ID_FIELD_LENGTH: usize = 3;

// Locks and their leases

/// A lock that is never held for this long, nor for [`STEPS`] steps, guards no job.
pub(crate) const BRIEF_LEASE: Micros = 200 * MS;
/// The requests of one acquisition or renewal reach all servers within this time.
pub(crate) const RENEWAL_ROUND: Micros = 20 * MS;
/// Any renewer renews before this much of the TTL has passed.
pub(crate) const LATEST_RENEWAL: Percent = Percent(90);
/// A renewer that is overdue renews within this much of the TTL, and within [`LONGEST_STALL_MARGIN`].
pub(crate) const STALL_MARGIN: Percent = Percent(15);
/// The most that a stall leaves of a lease.
pub(crate) const LONGEST_STALL_MARGIN: Micros = SECOND;
/// Leases are equally long if they differ by no more than this, or than [`LENGTH_NOISE`].
pub(crate) const LENGTH_SPREAD: Percent = Percent(10);
/// By this much, the lengths of equal jobs differ on a busy machine.
pub(crate) const LENGTH_NOISE: Micros = 60 * MS;
/// A lease with more than this of the lock's usual TTL comes from other code.
pub(crate) const USUAL_TTL: Percent = Percent(150);
/// A run of a job may take this many TTLs.
pub(crate) const TTLS_IN_A_RUN: Micros = 4;
/// What stands in for the TTL of a lock that has none, or an unknown one.
pub(crate) const ASSUMED_TTL: Micros = SECOND;
/// A value that is a time this many seconds ahead is a deadline.
pub(crate) const DEADLINE_SECONDS: Range<f64> = 0.1..86_400.0;
/// A shorter argument must equal a token to present it. It could be a part of one by chance.
pub(crate) const SHORTEST_TOKEN_PART: usize = 12;
/// For this many keys that may be locks, the work under them is looked for. A cache may have thousands.
pub(crate) const GUESSES: usize = 32;
/// This many of those are put to the test with two copies.
pub(crate) const TRIALS: usize = 8;

// Jobs, and copies beside each other

/// Beside others, a copy may take this many times as long as usual to get to its first step.
pub(crate) const SLOW_START: Micros = 2;
/// A copy that begins this much later still has waited for something other than the key.
pub(crate) const LATE_START: Micros = 200 * MS;
/// A job goes on unless its next step is overdue by this multiple of its pace.
pub(crate) const PACES_AT_WORK: Micros = 2;
/// In a service, a break of this multiple of the pace ends a job, if it also lasts [`TIME_BETWEEN_JOBS`].
pub(crate) const PACES_BETWEEN_JOBS: Micros = 4;
/// The shortest break between two jobs of a service.
pub(crate) const TIME_BETWEEN_JOBS: Micros = 500 * MS;
/// After a break of this multiple of the pace, a worker may have begun the job of another copy.
pub(crate) const PACES_BEFORE_HANDOVER: Micros = 3;
/// A copy may have released its lock this long before it exits.
pub(crate) const EXIT_LAG: Micros = 100 * MS;
/// A run alone may take this much of the time of one beside a copy, for the same steps.
pub(crate) const SLOWER_ALONE: Percent = Percent(125);
/// A copy does the jobs of another if it has more steps than alone by this multiple of their spread.
pub(crate) const STEP_SPREAD: usize = 2;
/// Steps that are further apart than this much of the pace are not one stretch of work.
pub(crate) const BREAK_IN_WORK: Percent = Percent(250);
/// Two copies must work at once for longer than their output can lag.
pub(crate) const SHORTEST_OVERLAP: Micros = 2 * OUTPUT_LAG;
/// Their steps may take this much of the usual time meanwhile.
pub(crate) const SLOWEST_OVERLAP: Percent = Percent(150);
/// Lines that usually follow each other within this time are written in batches.
pub(crate) const BATCHED_GAP: Micros = MS;

// Whether a run counts

/// The machine may stall for this much of the TTL, within the next two limits.
pub(crate) const TOLERATED_STALL: Percent = Percent(10);
/// A stall up to this length costs no lease, and fires no timeout.
pub(crate) const HARMLESS_STALL: Micros = 100 * MS;
/// A longer stall always may.
pub(crate) const HARMFUL_STALL: Micros = 400 * MS;
/// What was on its way when a pause began has arrived after this time.
pub(crate) const PAUSE_SETTLING: Micros = 300 * MS;
/// A release within this time after a renewal's reply has waited for it.
pub(crate) const JOIN: Micros = 250 * MS;
/// Up to this much of the usual time between the last step and the release is added to that.
pub(crate) const LONGEST_TAIL: Micros = SECOND;

// Single oracles

/// A line within this time after a stray renewal is about it.
pub(crate) const PROMPT_COMPLAINT: Micros = 20 * MS;
/// A retry within this time has had no pause.
pub(crate) const NO_PAUSE: Micros = 4 * MS;
/// This many of them in a row are a loop. Some libraries only begin a new series at once.
pub(crate) const SPINS: usize = 6;
/// A key whose grant was lost may stay unused for this much of its TTL.
pub(crate) const IDLE_KEY: Percent = Percent(50);
/// A renewal is too short if it sets less than this of the first TTL, and less than [`TIGHT_RENEWAL`].
pub(crate) const SHORT_RENEWAL: Percent = Percent(75);
/// A renewal needs this much of the interval to last safely until the next.
pub(crate) const TIGHT_RENEWAL: Percent = Percent(125);
/// Fewer renewals after the end of a job may have been on their way.
pub(crate) const ENDLESS_RENEWALS: usize = 3;
/// Work that does not show may last this much of the longest other lease.
pub(crate) const HIDDEN_WORK: Percent = Percent(200);
/// A crash may block a lock for this much of its first TTL.
pub(crate) const GROWN_TTL: Percent = Percent(300);
/// A crash may block a lock for this long, or for [`BLOCKED_JOBS`], whichever is longer.
pub(crate) const LONGEST_BLOCK: Micros = 300 * SECOND;
/// A crash may block a lock for the time of this many jobs.
pub(crate) const BLOCKED_JOBS: Micros = 100;
/// A measured TTL may exceed the configured one by this much.
pub(crate) const TTL_ROUNDING: Micros = SECOND;
/// Without visible work, a shorter lease cannot be told from an attempt that was given up.
pub(crate) const SHORTEST_SILENT_LEASE: Micros = 100 * MS;
/// If leases vary, it suffices that the longest lasts this long.
pub(crate) const SHORTEST_RANDOM_LEASE: Micros = 500 * MS;
/// A lease with this much of the usual steps or length has run its course.
pub(crate) const WHOLE_STEADY_JOB: Percent = Percent(80);
/// Like [`WHOLE_STEADY_JOB`], if the lengths of jobs vary.
pub(crate) const WHOLE_RANDOM_JOB: Percent = Percent(50);
