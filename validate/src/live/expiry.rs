//! Checks in real time that a key lives as long as its TTL says.

use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::Duration;

use leasehold_protocol::{Answer, Command, Settings};

use super::session::{HOLDER, RIVAL, Session};
use super::{Problem, unless_stopped};

/// The checks, each with the command that sets the TTL.
pub(super) const CHECKS: [(&str, Command); 2] = [
    ("a new key lives for its TTL", Command::Set),
    ("a renewed key lives for its new TTL", Command::Extend),
];

/// A late expiry only delays the next holder, so it gets more tolerance than an early one.
const LATE_TOLERANCE: Duration = Duration::from_millis(50);

/// The library's default drift allowance.
fn allowance(ttl: Duration) -> Duration {
    let ttl_us = ttl.as_micros() as i64;
    Duration::from_micros(Settings::defaults(1, ttl_us).drift.allowance(ttl_us).unsigned_abs())
}

/// How long a key must exist after the request that set its TTL.
pub(super) fn shortest_life(ttl: Duration) -> Duration {
    ttl.saturating_sub(allowance(ttl))
}

/// How long a key may exist after the reply.
pub(super) fn longest_life(ttl: Duration) -> Duration {
    ttl + allowance(ttl) + LATE_TOLERANCE
}

/// Checks the TTL that `command` sets. Uses a longer one if the replies are too slow to tell.
pub(super) fn check(
    session: &mut Session,
    command: Command,
    stop: &AtomicBool,
) -> Result<(), Problem> {
    for ttl in [1, 4, 16].map(Duration::from_secs) {
        unless_stopped(stop)?;
        if watch(session, command, ttl, stop)? {
            return Ok(());
        }
    }
    Err(Problem::too_slow())
}

/// Lets a rival ask for a key until it is granted. Returns whether the key was seen in the last
/// quarter of its TTL: otherwise it may have expired early without a sign.
fn watch(
    session: &mut Session,
    command: Command,
    ttl: Duration,
    stop: &AtomicBool,
) -> Result<bool, Problem> {
    let key = [session.new_key()];
    let first_ttl = if command == Command::Set { ttl } else { ttl / 2 };
    let mut write = session.run(HOLDER, Command::Set, &key, first_ttl)?;
    write.require(Answer::Done)?;
    if command == Command::Extend {
        let renewal = session.run(HOLDER, command, &key, ttl)?;
        if renewal.received - write.sent >= shortest_life(first_ttl) {
            return Ok(false);
        }
        renewal.require(Answer::Done)?;
        write = renewal;
    }
    let failed = |what: &str, age: Duration| {
        Err(Problem::Failed(format!(
            "a key with a TTL of {} ms was {what} after {} ms; `leasehold doctor` checks the \
             server's clock and eviction policy",
            ttl.as_millis(),
            age.as_millis()
        )))
    };
    let mut seen_at_age = Duration::ZERO;
    loop {
        unless_stopped(stop)?;
        let attempt = session.run(RIVAL, Command::Set, &key, ttl)?;
        if attempt.answer == Some(Answer::Done) {
            let age = attempt.received - write.sent;
            if age < shortest_life(ttl) {
                return failed("granted again", age);
            }
            return Ok(seen_at_age >= ttl * 3 / 4);
        }
        attempt.require(Answer::Foreign)?;
        seen_at_age = attempt.sent - write.received;
        if seen_at_age > longest_life(ttl) {
            return failed("still taken", seen_at_age);
        }
        thread::sleep(ttl / 100);
    }
}
