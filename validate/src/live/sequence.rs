//! Runs a list of commands on a server, and compares the answers and keys with the expected ones.

use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::{Duration, Instant};

use leasehold::conformance::MissingPermission;
use leasehold_protocol::permissions::{Feature, Needs, RedisCommand};
use leasehold_protocol::{Answer, Command, Extend};
use redis::Value;

use super::expiry::{longest_life, shortest_life};
use super::link::{describe, is_forbidden};
use super::session::{Lease, Session};
use super::{Problem, TTL, unless_stopped};
use crate::home_made::PlainCommand;

/// The TTL of a key that is to expire before the next command.
const EXPIRING: Duration = Duration::from_millis(1);

/// A command and its expected answer.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) lease: Lease,
    pub(super) command: Command,
    /// What a home-made lock sends in place of the library's command.
    pub(super) plain: Option<PlainCommand>,
    /// The numbers of its keys.
    pub(super) keys: Range<usize>,
    pub(super) ttl: Duration,
    pub(super) answer: Answer,
}

impl Call {
    /// A command for the first key, with the full TTL.
    pub(super) fn new(lease: Lease, command: Command, answer: Answer) -> Call {
        Call { lease, command, plain: None, keys: 0..1, ttl: TTL, answer }
    }

    /// Halves the TTL as if time had passed, so that the effect of the next renewal shows.
    pub(super) fn age(holder: Lease) -> Call {
        Call { ttl: TTL / 2, ..Call::new(holder, Command::Extend, Answer::Done) }
    }

    /// Lets the key expire.
    pub(super) fn expire(holder: Lease) -> Call {
        Call { ttl: EXPIRING, ..Call::age(holder) }
    }

    pub(super) fn on(self, keys: Range<usize>) -> Call {
        Call { keys, ..self }
    }
}

#[derive(Debug)]
pub(super) struct Sequence {
    pub(super) extend: Extend,
    /// Each with the number of its step.
    pub(super) calls: Vec<(usize, Call)>,
}

/// What a key must store.
#[derive(Clone, Copy)]
struct Stored {
    lease: Lease,
    ttl: Duration,
    sent: Instant,
}

impl Stored {
    fn least_remaining(&self) -> Duration {
        shortest_life(self.ttl).saturating_sub(self.sent.elapsed())
    }
}

impl Sequence {
    /// Runs the commands on new keys.
    pub(super) fn run(&self, session: &mut Session, stop: &AtomicBool) -> Result<(), Problem> {
        unless_stopped(stop)?;
        let usual = session.capabilities.clone();
        if self.extend != Extend::Touch {
            session.capabilities = session.load_script(self.extend)?;
        }
        let result = self.run_calls(session, stop);
        session.capabilities = usual;
        result
    }

    fn run_calls(&self, session: &mut Session, stop: &AtomicBool) -> Result<(), Problem> {
        let count = self.calls.iter().map(|(_, call)| call.keys.end).max().unwrap_or(0);
        let keys: Vec<String> = (0..count).map(|_| session.new_key()).collect();
        let mut stored = vec![None; count];
        for (step, call) in &self.calls {
            unless_stopped(stop)?;
            let stored = &mut stored[call.keys.clone()];
            let result = self.run_call(session, call, &keys[call.keys.clone()], stored);
            result.map_err(|problem| judge(problem, &format!("step {step}"), stored))?;
        }
        compare_keys(session, &keys, &stored).map_err(|it| judge(it, "at the end", &stored))
    }

    fn run_call(
        &self,
        session: &mut Session,
        call: &Call,
        keys: &[String],
        stored: &mut [Option<Stored>],
    ) -> Result<(), Problem> {
        let Call { lease, command, plain, ttl, answer, .. } = *call;
        let needs = Needs { several_keys: keys.len() > 1, ..Needs::ORDINARY };
        if let Some(missing) = MissingPermission::of_lease(session.capabilities.support, needs) {
            return Err(Problem::Skipped(missing.to_string()));
        }
        let exchange = match plain {
            Some(plain) => session.run_plain(lease, (command, plain), keys, ttl)?,
            None => session.run(lease, command, keys, ttl)?,
        };
        let is_optional = plain.is_some() || self.extend != Extend::Touch;
        if is_optional && is_forbidden(&exchange.reply) {
            return Err(Problem::Skipped(describe(&exchange.reply)));
        }
        // DELIFEQ and DELEX reply the same for a missing key as for that of another lease.
        let is_ambiguous = plain.is_none()
            && command == Command::Release
            && session.capabilities.support.command(Feature::Release.on(keys.len() > 1))
                != RedisCommand::Eval
            && (answer, exchange.answer) == (Answer::Missing, Some(Answer::Foreign));
        if !is_ambiguous {
            exchange.require(answer)?;
        }
        if ttl == EXPIRING {
            stored.fill(None);
            thread::sleep(longest_life(ttl));
            // Reading the key would delete it. The next command must be the first to find it expired.
            return Ok(());
        }
        if answer == Answer::Done && !matches!(plain, Some(PlainCommand::Get { .. })) {
            stored.fill((command != Command::Release).then_some(Stored {
                lease,
                ttl,
                sent: exchange.sent,
            }));
        }
        compare_keys(session, keys, stored)
    }
}

/// Adds the place to a difference. It proves nothing if a key has had the time to expire.
fn judge(problem: Problem, place: &str, stored: &[Option<Stored>]) -> Problem {
    let Problem::Failed(difference) = problem else { return problem };
    if stored.iter().flatten().any(|stored| stored.least_remaining().is_zero()) {
        return Problem::too_slow();
    }
    Problem::Failed(format!("{place}, {difference}"))
}

fn compare_keys(
    session: &mut Session,
    keys: &[String],
    stored: &[Option<Stored>],
) -> Result<(), Problem> {
    let differs = |command: &str, expected: &str, actual: &Value| {
        let actual = describe(actual);
        Err(Problem::Failed(format!("{command}: expected {expected}, the server says {actual}")))
    };
    for (key, stored) in keys.iter().zip(stored) {
        if session.may_get {
            let (expected, text) = match stored {
                Some(it) => {
                    (Value::BulkString(it.lease.commands(keys)?.value()), "the holder's token")
                }
                None => (Value::Nil, "no key"),
            };
            let actual = session.read("GET", key)?;
            if actual != expected {
                return differs("GET", text, &actual);
            }
        }
        if let Some(stored) = stored.filter(|_| session.may_pttl) {
            let actual = session.read("PTTL", key)?;
            let least = stored.least_remaining().as_millis() as i64;
            let most = longest_life(stored.ttl).as_millis() as i64;
            if !matches!(actual, Value::Int(ms) if (least..=most).contains(&ms)) {
                return differs("PTTL", &format!("{least} to {most} ms"), &actual);
            }
        }
    }
    Ok(())
}
