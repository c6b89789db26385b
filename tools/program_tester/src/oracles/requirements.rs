//! What oracles need of a program, and what the user is told if it is missing.

use leasehold_history::words::duration;

use super::oracle_of;
use crate::guesses::thresholds::{STEPS, TTLS_IN_A_RUN};
use crate::log::{Micros, SECOND};
use crate::profile::{Lock, Profile};
use crate::results::Outcome;
use crate::{Disturbance, Hazard};

pub(crate) const ONLY_COPIES: &str = "only copies can test this form of lock";

/// Whether runs can look for a hazard. `Ok` has the outcome in case they hit and do not show it, which is usually
/// clean. `Err` has the outcome of a hazard for which no run is played.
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
    /// Whether runs can look for a hazard in this program, according to the hazard's oracle.
    pub(crate) fn aim(self, hazard: Hazard) -> Aim {
        oracle_of(hazard).map_or_else(checkable, |oracle| oracle.requires(hazard, self))
    }

    /// Requires a lock with a TTL. Hazards that concern an expiry do not apply to a lock without one.
    pub(super) fn has_ttl(&self) -> Aim {
        self.lock.ttl.map_or(Err(Outcome::not_applicable("the lock has no TTL")), |_| checkable())
    }

    /// Requires a command that exits by itself, for hazards that show in how it ends. For a service, the runs are still
    /// played and may find the hazard, but cannot make it clean.
    pub(super) fn exits(&self) -> Aim {
        match self.profile.service_time() {
            Some(_) => {
                let reason = "it shows only in a command that ends with its job";
                Ok(Outcome { is_for_other_test: true, ..Outcome::out_of_reach(reason) })
            }
            None => checkable(),
        }
    }

    /// Requires a lock that the program releases, at the latest at its shutdown. A service that still held the lock
    /// whenever we stopped it may release it later, so the hazard is then not checked. For any other program without a
    /// release, the hazard does not apply.
    pub(crate) fn releases(&self) -> Aim {
        let is_released = self.lock.leases().any(|lease| lease.is_released);
        if is_released || self.lock.is_released_at_shutdown() {
            checkable()
        } else if self.lock.is_kept() {
            let reason = "no release was seen, not even after SIGTERM";
            Err(Outcome::not_checked(reason, "if a job releases the lock later, raise --for"))
        } else {
            Err(Outcome::not_applicable("the lock is never released"))
        }
    }

    /// Requires a lock that is renewed. If no renewal was seen, the hazard does not apply if the lock has no TTL, or if
    /// a lease has come so close to its end that any renewer would have acted: in a long job, or while we stalled the
    /// program. Otherwise the jobs may just be too short, and the hazard is not checked.
    pub(super) fn renews(&self) -> Aim {
        let lock = self.lock;
        if lock.is_renewed() {
            return checkable();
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

    /// Requires steps of work that show when the program works without this lock. If the leases of any lock are
    /// unknown, one of those may cover a step that seems to have none, so nothing can be judged.
    pub(crate) fn shows_work(&self) -> Aim {
        if let Some(other) = self.profile.locks.iter().find(|lock| lock.is_opaque) {
            let reason = format!("work may belong to {}, whose leases are unknown", other.name());
            Err(Outcome::not_checked(reason, "test each lock with a command of its own"))
        } else if self.lock.has_work() && self.profile.work.problem.is_none() {
            checkable()
        } else {
            Err(self.no_work())
        }
    }

    /// The outcome for a hazard that needs steps of work, if none were seen. The hint names the likely cause: a
    /// `--work` that matches none of the lines, a test runner or a buffer that holds output back, or a program that
    /// prints no steps.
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

    /// Asks the user about lines that we took for work, but that may be a renewer's log messages beside silent work:
    /// they come only with renewals, and none comes at the start of a lease. A loop that renews after each step looks
    /// the same, so `--require all` does not fail for this.
    pub(super) fn may_show_only_renewer(&self) -> Option<Outcome> {
        let work = &self.profile.work;
        let begins_late = self.lock.leases().all(|lease| 2 * lease.first_step > work.pace);
        let line =
            work.first_lines.values().next().filter(|_| work.follows_renewals && begins_late)?;
        Some(Outcome { is_out_of_reach: true, ..work.ask_about(line, "comes only with renewals") })
    }

    /// The outcome for a program that holds several keys at once, and whose steps do not say which key they need. Work
    /// without one key then looks like work under another. The hint says how to name the key with `--work`.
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

    /// The outcome for a hazard that shows only if the steps of work go on for the time `needed`, which no job's do.
    /// The hint asks for a longer job if that would help. It would not if a job has no loop of steps, or if the longer
    /// job would outlast a lease that is not renewed. The hint then suggests the user's own checks, or `--lose-lock`
    /// for a job that has some.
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
        let could_add_lose_lock = harness.has_check()
            && !harness.disturbances.contains(&Disturbance::LoseLock)
            && !self.profile.is_service();
        let hint = if could_add_lose_lock {
            "if your data must survive a lost lock, add --lose-lock"
        } else {
            self.profile.more_evidence()
        };
        Outcome::not_checked("a job has too few steps to show whether it stops", hint)
    }

    /// Requires a TTL that a run can wait out, for scenarios that go on until a lease has ended. Without a TTL, the
    /// hazard does not apply. If the TTL is too long, the hint asks for a shorter one. It also offers the `--timeout`
    /// that would do, if work shows and the TTL is below an hour.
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
            Some(_) => checkable(),
        }
    }
}

/// The answer that runs can look for a hazard, and that it is clean if they hit and do not show it.
pub(crate) fn checkable() -> Aim {
    Ok(Outcome::clean())
}

impl Profile {
    /// A hint with the options that would show more of a program, without those that the user has already given. The
    /// hint is empty if the user has given a check.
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

/// The outcome if no second copy began to work after the holder was disturbed. Only a successor would have shown the
/// hazard or ruled it out.
pub(super) fn no_takeover() -> Outcome {
    Outcome::not_checked("no other copy took over", "if one does later, raise --patience")
}

/// The outcome for a hazard that shows only in a job which works for the time `needed`.
pub(super) fn ends_too_soon(needed: Micros) -> Outcome {
    Outcome::not_checked("the work ends too soon", &longer_job(needed))
}

/// The next whole number of seconds above a time.
fn whole_seconds(time: Micros) -> i64 {
    time / SECOND + 1
}

/// A hint on how to let a job last for the time `needed`. Beyond a minute, it only suggests a shorter TTL.
fn longer_job(needed: Micros) -> String {
    if needed > 60 * SECOND {
        return "use a TTL of a few seconds in the test".to_owned();
    }
    format!("let a job work for {}s, or use a shorter TTL in the test", whole_seconds(needed))
}
