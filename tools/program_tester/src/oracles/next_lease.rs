//! Compares the leases that follow a fault with those of the undisturbed runs. A new grant alone is no recovery, since
//! the fault may have ended the renewer for good.

use super::stalls::has_heavy_stalls;
use crate::analysis::Run;
use crate::analysis::ledger::Lease;
use crate::guesses::thresholds::{PACES_AT_WORK, RENEWAL_ROUND, SLOW_START, TIGHT_RENEWAL};
use crate::log::Micros;
use crate::profile::Lock;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Health {
    /// The lease has run its usual course. For a leader, that means a whole TTL.
    Healthy,
    /// The lease has ended as usual, but before a renewal was due.
    Short,
    /// The lease was in use while a renewal was overdue.
    NotRenewed,
    /// The lease has ended without work, although all undisturbed ones had some.
    Unused,
    /// The lease still goes on, or stalls of the machine may have cost it.
    Unknown,
}

/// The health of each lease that has begun since the faults ended, or that a leader has kept through them.
pub(super) fn leases_since(run: &Run<'_>, since: Micros) -> Vec<Health> {
    let leases = run.first().ledger.leases.iter().enumerate();
    let of_lock = leases.filter(|(_, lease)| lease.lock == run.play.lock && lease.until > since);
    let health = |(index, lease): (usize, &Lease)| {
        let last_step = run.first().steps_of(index).last();
        let health = health(run, lease, last_step, since);
        // A lease that the fault itself has met may rightly be lost, and the program may never have heard of its grant.
        let has_met_grant = run
            .first()
            .attempts()
            .any(|it| it.request.fault.is_some() && (it.at - lease.from).abs() <= RENEWAL_ROUND);
        let is_used = last_step.is_some() || !lease.renewals.is_empty();
        let has_survived =
            health == Health::Healthy && (run.lock.is_kept() || has_met_grant) && is_used;
        (lease.from > since && !has_met_grant || has_survived).then_some(health)
    };
    of_lock.filter_map(health).collect()
}

/// Whether each undisturbed lease has shown work, and that of a leader until its end.
fn always_works(Run { lock, profile, .. }: &Run<'_>) -> bool {
    let mut whole_leases = lock.leases().filter(|usual| lock.is_kept() || !usual.is_cut_off);
    profile.shows_work_of(lock)
        && whole_leases.all(|usual| {
            let works_until_end =
                usual.length - usual.last_step < PACES_AT_WORK * profile.work.pace;
            usual.steps > 0 && (!lock.is_kept() || works_until_end)
        })
}

/// How long after a grant or renewal the next renewal is overdue. `None` if the lock is not renewed.
fn longest_silence(lock: &Lock) -> Option<Micros> {
    let (interval, ttl) = lock.interval.zip(lock.ttl)?;
    let usual = TIGHT_RENEWAL.of(interval.max(lock.longest(|usual| usual.quiet)));
    Some(usual.max((SLOW_START * interval).min(ttl / 2)))
}

fn health(run: &Run<'_>, lease: &Lease, last_step: Option<Micros>, since: Micros) -> Health {
    let Run { lock, log, .. } = run;
    let (from, until) = (lease.from.max(since), lease.until.min(log.until));
    let has_ended =
        lease.until < log.until || lease.let_go.is_some() || log.end.has_command_ended();
    let always_works = always_works(run);
    let lacks_work = always_works && last_step.is_none_or(|at| at <= since);
    let used_until =
        if always_works { last_step.unwrap_or(from) } else { lease.let_go.unwrap_or(until) };
    let is_overdue =
        longest_silence(lock).is_some_and(|it| used_until.min(until) - lease.last_grant() > it);
    let whole_term = lock.ttl.unwrap_or(0).min(lock.longest(|usual| usual.length));
    // Without renewals, nothing more is to be seen once the work has begun.
    let is_whole = match (lock.interval, lock.is_kept()) {
        (None, _) => true,
        (Some(_), true) => lease.last_grant() - from > whole_term,
        (Some(_), false) => has_ended || lease.last_grant() - from > whole_term,
    };
    if is_whole && !is_overdue && !lacks_work {
        if lock.interval.is_some() && lease.renewals.is_empty() {
            Health::Short
        } else {
            Health::Healthy
        }
    } else if !has_ended || has_heavy_stalls(log, lock, from, until) {
        Health::Unknown
    } else if is_overdue {
        Health::NotRenewed
    } else if lacks_work {
        Health::Unused
    } else {
        Health::Unknown
    }
}
