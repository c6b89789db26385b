//! A job leaves no key that locks out its next run, unless it means to.
//!
//! - **Violated** if an undisturbed run leaves a key that a second run was seen to be denied by, and the job has tried to
//!   release that key, has overwritten its own token, or has failed while it held the key.
//!
//! A cron lock shows none of these signs. A marker of finished work is overwritten, but nobody tries to release it, and
//! the next run succeeds. A release that is simply refused is left to `futile_release`.

use leasehold_history::words::duration;
use leasehold_history::{LockFailure, Severity};

use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::ledger::Lease;
use crate::log::{Effect, End, Micros, NEVER};
use crate::profile::LockedOut;
use crate::{Hazard, Role};

pub(super) struct Lockout;

impl Oracle for Lockout {
    /// `key_left` has the oracle that can call this hazard clean.
    fn hazards(&self) -> &[Hazard] {
        &[]
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        suspicious_keys(run).filter_map(|key| key.violation(run)).collect()
    }
}

/// A key that is still there when its job has exited.
pub(crate) struct LeftKey<'a> {
    pub(crate) lease: &'a Lease,
    expires: Micros,
    sign: Sign<'a>,
}

/// Why a key does not seem to stay on purpose.
enum Sign<'a> {
    Overwritten {
        has_tried_release: bool,
    },
    /// The last request with the token has got this error.
    Error(&'a str),
    JobFailed,
}

/// The keys that an undisturbed job has left, and may not have meant to. A test suite may leave any on purpose.
pub(crate) fn suspicious_keys<'a>(run: &'a Run<'_>) -> impl Iterator<Item = LeftKey<'a>> {
    let is_judged =
        run.play.plan.is_plain() && matches!(run.log.end, End::Exited(_)) && !run.profile.is_suite;
    let ledger = &run.first().ledger;
    let may_stay = move |lease: &&Lease| {
        let is_latest = ledger.latest(&lease.key).is_some_and(|latest| latest.from == lease.from);
        is_judged
            && is_latest
            && (!lease.is_released || run.profile.locks[lease.lock].stores_result())
    };
    ledger.leases.iter().filter(may_stay).filter_map(|lease| LeftKey::of(run, lease))
}

impl<'a> LeftKey<'a> {
    fn of(run: &'a Run<'_>, lease: &'a Lease) -> Option<Self> {
        let entries = run.log.between(lease.from, run.log.until).iter();
        let on_key =
            entries.filter_map(|entry| entry.event.request()).filter(|it| it.key == lease.key);
        let last = on_key.clone().next_back()?;
        let expires =
            last.after.as_ref().map(|key| key.expires).filter(|at| *at > run.log.until)?;
        let sign = if lease.is_released {
            let mut futile = on_key.filter(|it| it.effect() == Effect::None);
            Sign::Overwritten {
                has_tried_release: futile
                    .any(|it| matches!(it.role(), Some(Role::Release | Role::Cleanup))),
            }
        } else if let Some(error) = last.error.as_ref().filter(|_| last.token.is_some()) {
            Sign::Error(error)
        } else if matches!(run.log.end, End::Exited(Some(1..))) && lease.let_go.is_none() {
            Sign::JobFailed
        } else {
            return None;
        };
        Some(LeftKey { lease, expires, sign })
    }

    /// An overwritten key is an error only if both the attempt to release it and the next run have failed. With just
    /// one of these, it may still be a marker.
    fn violation(&self, run: &Run<'_>) -> Option<Violation> {
        let Lease { key, lock, .. } = self.lease;
        let has_next_failed = run.profile.locks[*lock].locked_out? == LockedOut::Fails;
        let (what, remedy, is_error) = match self.sign {
            Sign::Overwritten { has_tried_release: false } if !has_next_failed => return None,
            Sign::Overwritten { has_tried_release } => (
                format!("it overwrote its own token in {key}"),
                LockFailure::KeyHoldsData.remedy(),
                has_tried_release && has_next_failed,
            ),
            Sign::Error(code) => (
                format!("its last request on {key} got {code}"),
                LockFailure::of_error_reply(code)
                    .map_or("Do not ignore the error of the release.", LockFailure::remedy),
                false,
            ),
            Sign::JobFailed => (
                format!("it failed while it held {key}"),
                "Unless the key is meant to stay, release it on every path, also after an exception.",
                false,
            ),
        };
        let time = if self.expires < NEVER {
            duration(self.expires - run.log.until)
        } else {
            "ever".to_owned()
        };
        let text = format!("{what}; the key stays for {time}, and the next run was denied");
        Some(Violation {
            remedy: remedy.to_owned(),
            severity: if is_error { Severity::Error } else { Severity::Warning },
            ..Violation::new(Hazard::KeyLeft, run.log.until, key, text).on(Basis::Requests)
        })
    }
}
