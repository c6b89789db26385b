//! Once a fault has ended and the lock is free, the work goes on.
//!
//! - **Violated** if a job neither ends nor asks for the lock, or if a service that usually keeps its lock, or takes it
//!   again and again, neither has a [healthy lease](super::next_lease) again nor exits. Also if the later leases of a job
//!   are not renewed. That is a warning, since a backoff may be longer than we wait.
//!   It is an error, for any service, if the program is still renewing a lease that it has lost.
//! - **Held** if the program has exited, a job is still asking, or a service has had a healthy lease.
//! - **Unknown** if a service takes its lock only once, if the work still goes on, or if the key is not free yet.

use std::collections::BTreeSet;

use leasehold_failures::counted;
use leasehold_history::Severity;
use leasehold_history::words::{duration, list};

use super::next_lease::{Health, leases_since};
use super::requirements::{Aim, Program, checkable};
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::activity::LockRequest;
use crate::analysis::recovery::end_of_faults;
use crate::guesses::template::mask;
use crate::guesses::thresholds::{ENDLESS_RENEWALS, SLOW_START};
use crate::log::quoting::shortened;
use crate::log::{End, Entry, Event, Events, Micros, rounded, tokens};
use crate::profile::{Lock, Profile};
use crate::results::Outcome;
use crate::{Hazard, Role};

const SINGLE_JOB: &str = "the service does not take its lock again and again until its shutdown";
const GO_ON: &str = "After an error or a lost lease, free what the process holds, and acquire again or exit. If it only \
                     has a long backoff, raise --patience.";
const ACQUIRE_AGAIN: &str =
    "When a renewal is refused, end the work and the renewer, and acquire again or exit.";
const NEW_RENEWER: &str =
    "Start a new renewer for each lease, and keep nothing from a renewal that has failed.";

pub(super) struct Recovery;

impl Oracle for Recovery {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::NeverRecovers]
    }

    /// A service that has done its only job may rightly stay idle. Runs can still show that it renews a lost lease.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        if must_go_on(program.profile, program.lock) {
            return checkable();
        }
        let hint = "give it one job after another, for all of --for";
        Ok(Outcome { is_out_of_reach: true, ..Outcome::not_checked(SINGLE_JOB, hint) })
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(after) = AfterFaults::of(run) else { return Vec::new() };
        if run.log.end == End::CutOff && !after.has_gone_on() {
            return Vec::from_iter(after.verdict().ok());
        }
        let has_job_ended = !run.profile.is_service() && run.log.end.has_command_ended();
        Vec::from_iter(
            after.dead_renewer().filter(|_| has_job_ended && run.profile.shows_work_of(run.lock)),
        )
    }

    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        // An exit is a recovery. A run whose fault has not happened is void, and needs no further reason.
        if run.log.end.has_command_ended() || run.log.fired(0).is_none() {
            return None;
        }
        let reason = match AfterFaults::of(run) {
            Some(after) if after.has_gone_on() => return None,
            Some(after) => after.verdict().err()?,
            None => "a plan for this hazard needs faults that end",
        };
        Some(Outcome::out_of_reach(reason))
    }

    /// A job is watched until it ends. A service with a single job is watched until its renewals have ended.
    fn has_held(&self, run: &Run<'_>) -> bool {
        AfterFaults::of(run).filter(|_| run.profile.is_service()).is_some_and(|after| {
            after.has_gone_on() || !must_go_on(run.profile, run.lock) && after.has_renewer_ended()
        })
    }
}

/// Whether the undisturbed runs show what the program must do after a fault: end, or hold the lock again.
pub(crate) fn must_go_on(profile: &Profile, lock: &Lock) -> bool {
    !profile.is_service() || lock.period.is_some() || lock.is_kept()
}

/// The part of a run after its last fault has ended.
struct AfterFaults<'a> {
    run: &'a Run<'a>,
    since: Micros,
    /// The key that the faults have met.
    key: &'a str,
}

impl<'a> AfterFaults<'a> {
    fn of(run: &'a Run<'a>) -> Option<Self> {
        let (_, key) = run.log.fired(0).filter(|_| run.play.tests_recovery())?;
        Some(AfterFaults { run, since: end_of_faults(run.play, run.log)?, key })
    }

    /// The requests on the lock that the program has sent in this part.
    fn requests(&self) -> impl DoubleEndedIterator<Item = &LockRequest<'a>> {
        let of_lock = self.run.first().requests.iter().filter(|it| it.lock == self.run.play.lock);
        of_lock.filter(|it| it.request.arrived > self.since)
    }

    /// Whether something has happened so recently that the program is still doing it. This reads the log from that time
    /// on, so it must not be asked for each request: a program that spins sends many thousands.
    fn is_recent(&self, at: Micros) -> bool {
        let Run { log, profile, lock, .. } = self.run;
        let usual_gap = lock.interval.unwrap_or(0).max(profile.work.pace);
        at > self.since && !log.has_had(profile.patience.max(SLOW_START * usual_gap), at)
    }

    /// Whether a job is still asking for the lock, or a service has had a healthy lease again.
    fn has_gone_on(&self) -> bool {
        if self.run.profile.is_service() {
            let leases = leases_since(self.run, self.since);
            // A short lease says nothing about the renewer, so it counts only if no longer one has come in time.
            let has_only_short =
                leases.contains(&Health::Short) && !leases.contains(&Health::NotRenewed);
            leases.contains(&Health::Healthy) || has_only_short && self.run.log.end == End::CutOff
        } else {
            let last_attempt = self.requests().rfind(|it| it.role == Role::Acquire);
            last_attempt.is_some_and(|it| self.is_recent(it.at))
        }
    }

    /// The violation of a program whose later leases lack their renewals. A single one convicts only if no other has
    /// begun, since its grant may have been left over from the fault.
    fn dead_renewer(&self) -> Option<Violation> {
        let leases = leases_since(self.run, self.since);
        let count = leases.iter().filter(|it| **it == Health::NotRenewed).count();
        let is_clear = count > usize::from(leases.contains(&Health::Unknown))
            && !leases.contains(&Health::Healthy);
        let interval = duration(rounded(self.run.lock.interval.filter(|_| is_clear)?));
        let text = format!(
            "after the fault, it got the lock again, but did not keep renewing {}; without a fault, it renews every {interval}",
            counted(count, "lease")
        );
        Some(self.violation(text, NEW_RENEWER))
    }

    fn violation(&self, text: String, remedy: &str) -> Violation {
        Violation::new(Hazard::NeverRecovers, self.run.log.until, self.key, text)
            .advising(Some(remedy.to_owned()))
            .on(Basis::Requests)
    }

    /// Whether the next renewal of the disturbed key is overdue.
    fn has_renewer_ended(&self) -> bool {
        let Run { log, lock, .. } = self.run;
        let last = self.renewals().next_back().map_or(self.since, |renewal| renewal.at);
        let gap = lock.interval.map(|interval| SLOW_START * interval).or(lock.ttl);
        log.has_had(gap.unwrap_or(0), last)
    }

    fn renewals(&self) -> impl DoubleEndedIterator<Item = &LockRequest<'a>> {
        self.requests().filter(|it| it.role == Role::Renew && it.request.key == self.key)
    }

    /// How many rounds of renewals in a row have found no key, if those still go on.
    fn renewals_of_lost_lease(&self) -> Option<usize> {
        let futile = self.renewals().rev().take_while(|it| tokens(&it.request.after).is_empty());
        let rounds = futile.count() / self.run.lock.nodes.len();
        (rounds >= ENDLESS_RENEWALS && !self.has_renewer_ended() && !self.renews_to_ask())
            .then_some(rounds)
    }

    /// Whether the program has sent a renewal before its first attempt. It then uses renewals to ask whether it leads,
    /// and they do not show that it believes so.
    fn renews_to_ask(&self) -> bool {
        let on_key = self.run.first().requests.iter().filter(|it| it.request.key == self.key);
        on_key.take_while(|it| it.role != Role::Acquire).any(|it| it.role == Role::Renew)
    }

    /// Whether a key that the program no longer renews is still in its way, as a stored result or a grown TTL may be.
    fn is_key_yet_to_expire(&self) -> bool {
        let mut requests = self.run.first().requests.iter();
        let key = requests
            .rfind(|it| it.request.key == self.key)
            .and_then(|it| it.request.after.as_ref());
        key.is_some_and(|key| key.expires > self.run.log.until) && self.has_renewer_ended()
    }

    /// The violation of a program that has had its time and has not gone on, or else why it cannot be accused.
    fn verdict(&self) -> Result<Violation, &'static str> {
        let Run { log, profile, lock, .. } = self.run;
        let waited = duration(log.until - self.since);
        let leases = leases_since(self.run, self.since);
        let is_at_work = self.run.first().steps.last().is_some_and(|step| self.is_recent(step.at));
        // A job that takes unusually long may still end, and its renewer with it. A leader's work never ends.
        let may_still_end = is_at_work && !lock.is_kept();
        if let Some(rounds) = self.renewals_of_lost_lease().filter(|_| !may_still_end) {
            let renewals = counted(rounds, "refused renewal");
            let text = format!(
                "{waited} after the fault, it still renews the lease that it has lost: {renewals}, and nobody has the lock"
            );
            return Ok(Violation {
                severity: Severity::Error,
                ..self.violation(text, ACQUIRE_AGAIN)
            });
        }
        if !must_go_on(profile, lock) {
            Err(SINGLE_JOB)
        } else if let Some(violation) = self.dead_renewer() {
            Ok(violation)
        } else if profile.is_service()
            && !is_at_work
            && leases.iter().filter(|it| **it == Health::Unused).count() > 1
        {
            Ok(self.violation(
                format!(
                    "{waited} after the fault, it takes the lock again and again, but does no work"
                ),
                GO_ON,
            ))
        } else if profile.is_service() && leases.contains(&Health::Unknown) {
            Err("after a fault, the next lease could not be followed to its end")
        } else if is_at_work {
            Err("long after a fault, the job that it had met was still at work")
        } else if profile.is_service() && self.is_key_yet_to_expire() {
            Err("after a fault, the key did not expire in time")
        } else {
            let missing = if profile.is_service() && !leases.is_empty() {
                "neither worked under the lock again nor exited"
            } else if profile.is_service() {
                "neither taken the lock again nor exited"
            } else {
                "not ended, and no longer asks for the lock"
            };
            Ok(self.violation(
                format!(
                    "{waited} after the fault, it has {missing}; {}",
                    self.what_is_still_sent()
                ),
                GO_ON,
            ))
        }
    }

    /// Lists the recent requests on locks, and writes to other keys. A run with faults does not log other reads.
    fn what_is_still_sent(&self) -> String {
        let entries = &self.run.log.entries;
        let recent = &entries[entries.partition_point(|it| !self.is_recent(it.at))..];
        let kinds = BTreeSet::from_iter(recent.iter().filter_map(|Entry { event, .. }| {
            if let Event::Write { signature, key } = event {
                return Some(shortened(&format!("{signature} {}", mask(key, '*'))));
            }
            let request = event.request()?;
            Some(format!(
                "the {} of {}",
                request.role()?.text(),
                shortened(&mask(&request.key, '*'))
            ))
        }));
        if kinds.is_empty() {
            "it sends no more writes or requests on a lock".to_owned()
        } else {
            format!("it still sends {}", list(kinds, 3))
        }
    }
}
