//! What oracles need of a program, and what the user is told if it is missing.

use leasehold_history::words::duration;

use super::oracle_of;
use crate::inference::thresholds::{STEPS, TTLS_IN_A_RUN};
use crate::log::{Micros, SECOND};
use crate::profile::{Lock, Profile};
use crate::verdict::Outcome;
use crate::{Disturbance, Hazard};

pub(crate) const ONLY_COPIES: &str = "only copies can test this form of lock";

/// `Ok` if runs can look for a hazard, with its outcome if they hit and do not show it. Otherwise, its outcome.
pub(crate) type Aim = Result<Outcome, Outcome>;

/// What is known about a program and one of its locks, before any fault.
#[derive(Clone, Copy)]
pub(crate) struct Program<'a> {
    pub(crate) profile: &'a Profile,
    pub(crate) lock: &'a Lock,
    /// No run waits for a TTL above this.
    pub(crate) longest_ttl: Micros,
}

impl Program<'_> {
    /// Asks the oracle of a hazard.
    pub(crate) fn aim(self, hazard: Hazard) -> Aim {
        oracle_of(hazard).map_or_else(open, |oracle| oracle.requires(hazard, self))
    }

    pub(super) fn has_ttl(&self) -> Aim {
        self.lock.ttl.map_or(Err(Outcome::not_applicable("the lock has no TTL")), |_| open())
    }

    /// For hazards that show in how the command ends.
    pub(super) fn exits(&self) -> Aim {
        match self.profile.service_time {
            Some(_) => {
                Ok(Outcome::out_of_reach("it shows only in a command that ends with its job"))
            }
            None => open(),
        }
    }

    pub(super) fn releases(&self) -> Aim {
        let is_released = self.lock.leases().any(|lease| lease.is_released);
        if is_released || self.lock.is_released_at_shutdown() {
            open()
        } else if self.lock.is_kept() {
            let reason = "no release was seen, not even after SIGTERM";
            Err(Outcome::not_checked(reason, "if a job releases the lock later, raise --for"))
        } else {
            Err(Outcome::not_applicable("the lock is never released"))
        }
    }

    pub(super) fn renews(&self) -> Aim {
        let lock = self.lock;
        if lock.is_renewed() {
            return open();
        }
        let Some(ttl) = lock.ttl else {
            return self.has_ttl();
        };
        if lock.outlasts_renewal() || lock.was_stalled {
            return Err(Outcome::not_applicable("the lock is not renewed"));
        }
        let reason = "no renewal was seen, but the jobs may be too short for one";
        Err(Outcome::not_checked(reason, &format!("if the lock is renewed, {}", longer_job(ttl))))
    }

    pub(crate) fn shows_work(&self) -> Aim {
        if let Some(other) = self.profile.locks.iter().find(|lock| lock.is_opaque) {
            let reason = format!("work may belong to {}, whose leases are unknown", other.name());
            Err(Outcome::not_checked(reason, "test each lock with a command of its own"))
        } else if self.lock.has_work() && self.profile.work.problem.is_none() {
            open()
        } else {
            Err(self.no_work())
        }
    }

    pub(crate) fn no_work(&self) -> Outcome {
        let profile = self.profile;
        let problem = profile.work.problem.as_deref();
        let hint = match (problem, &profile.hidden_output) {
            (Some(_), _) if profile.work.has_other_lines => {
                "change --work, or leave it out to see which lines are taken for work"
            }
            (_, Some(hidden)) => &hidden.hint,
            (Some(_), None) => {
                "flush each line as it is printed, and let no pipe or test runner capture it"
            }
            (None, None) => profile.more_evidence(),
        };
        let outcome = Outcome::not_checked(problem.unwrap_or("no work was seen"), hint);
        Outcome { is_due_to_work_regex: problem.is_some(), ..outcome }
    }

    /// Steps that come only with renewals, and not before the first of those is due, may be a renewer's lines beside
    /// silent work. A loop that renews after each step looks the same, so `--require all` does not insist.
    pub(super) fn may_show_only_renewer(&self) -> Option<Outcome> {
        let work = &self.profile.work;
        let begins_late = self.lock.leases().all(|lease| 2 * lease.first_step > work.pace);
        let line =
            work.first_lines.values().next().filter(|_| work.follows_renewals && begins_late)?;
        Some(Outcome { is_out_of_reach: true, ..work.ask_about(line, "comes only with renewals") })
    }

    pub(super) fn unattributed_work(&self) -> Outcome {
        let hint = match self.profile.work.regex {
            Some(_) => {
                "let the first group of your expression pick out a part of the key, as in 'order (\\d+)'"
            }
            None if self.profile.work.lines.is_empty() => self.profile.more_evidence(),
            None => {
                "if each step has one key, let a group pick out a part of it, as in --work 'order (\\d+)'"
            }
        };
        Outcome::not_checked("several keys are held at once, and the work names none", hint)
    }

    /// For a hazard that needs steps which go on for this long.
    pub(crate) fn too_short(&self, needed: Micros) -> Outcome {
        let lock = self.lock;
        let needed = needed.max(lock.longest(|lease| lease.length));
        let would_overrun =
            !lock.is_renewed() && lock.ttl.is_some_and(|ttl| whole_seconds(needed) * SECOND >= ttl);
        let has_loop = lock.leases().any(|lease| lease.steps >= STEPS);
        if has_loop && !would_overrun {
            return ends_too_soon(needed);
        }
        let harness = &self.profile.harness;
        let loses_lock = harness.disturbances.contains(&Disturbance::LoseLock);
        let hint = match (harness.has_check(), loses_lock || self.profile.is_service()) {
            (true, false) => "if your data must survive a lost lock, add --lose-lock",
            _ => self.profile.more_evidence(),
        };
        Outcome::not_checked("a job has too few steps to show whether it stops", hint)
    }

    /// For scenarios that wait until a lease has ended.
    pub(crate) fn expires_in_time(&self) -> Aim {
        match self.lock.ttl {
            None => self.has_ttl(),
            Some(ttl) if ttl > self.longest_ttl => {
                let mut hint = "use a shorter TTL in the test".to_owned();
                if ttl < 3_600 * SECOND && self.lock.has_work() {
                    let factor = if self.profile.is_service() { 1 } else { TTLS_IN_A_RUN };
                    hint += &format!(", or add --timeout {}s", factor * (ttl / SECOND + 1));
                }
                Err(Outcome::not_checked(
                    format!("the TTL of {} is too long to wait for", duration(ttl)),
                    &hint,
                ))
            }
            Some(_) => open(),
        }
    }
}

/// The hazard is clean if runs hit and do not show it.
pub(crate) fn open() -> Aim {
    Ok(Outcome::clean())
}

impl Profile {
    /// The options that would show more of a program, without those that the user has given.
    pub fn more_evidence(&self) -> &'static str {
        match (self.harness.has_check(), self.is_work_named) {
            (false, false) => {
                "say what must hold: --once REGEX for a line that must not be printed twice, or \
                 --verify COMMAND to check the data; --work names steps that it already shows"
            }
            (false, true) => {
                "say what must hold: --once REGEX for a line that must not be printed twice, or \
                 --verify COMMAND to check the data"
            }
            (true, _) => "",
        }
    }
}

pub(super) fn no_takeover() -> Outcome {
    Outcome::not_checked("no other copy took over", "if one does later, raise --patience")
}

pub(super) fn ends_too_soon(needed: Micros) -> Outcome {
    Outcome::not_checked("the work ends too soon", &longer_job(needed))
}

fn whole_seconds(time: Micros) -> i64 {
    time / SECOND + 1
}

fn longer_job(needed: Micros) -> String {
    if needed > 60 * SECOND {
        return "use a TTL of a few seconds in the test".to_owned();
    }
    format!("let a job work for {}s, or use a shorter TTL in the test", whole_seconds(needed))
}
