//! What the undisturbed runs measure, and when the work ends if its lease is lost.

use leasehold_program_tester::{Answer, Cell, CellResult, Hazard, Role, Share, Verdict};

use super::renewal::{delay_one_renewal, refuse_renewals};
use super::{Basis, Evidence, NOISE, Observation, disturbed, first, seconds};
use crate::rules::{NODES, RENEW_EVERY, TTL};

/// Work that has never had a lease, or goes on after its release. No field states that, but work that ignores its lease
/// has the same effect.
const WITHOUT_LEASE: [Hazard; 3] =
    [Hazard::WorksAfterDenial, Hazard::FailsOpen, Hazard::TwoHolders];

pub(super) fn fields(evidence: Evidence<'_>) -> Vec<Observation> {
    let lock = evidence.lock;
    let mut fields = vec![
        nodes(evidence),
        Observation::seen(TTL, &seconds(lock.ttl.unwrap_or(0)), "the TTL of the key"),
        renew_every(evidence),
        ends(evidence),
    ];
    fields.extend(during_renewal(evidence));
    fields.extend(faults(evidence));
    fields
}

/// The model takes for granted that each call needs a true majority. Only the cells at a bare majority can refute that,
/// and only if the work shows what the program has made of their answers.
fn nodes(evidence: Evidence<'_>) -> Observation {
    let count = evidence.lock.nodes.len();
    let is_missed = |(cell, result): &(Cell, CellResult)| {
        cell.share == Share::Majority
            && matches!(cell.role, Role::Acquire | Role::Renew)
            && *result == CellResult::Missed
    };
    let hazards = [
        Hazard::WorksAfterDenial,
        Hazard::FailsOpen,
        Hazard::WorksAfterRefusedRenewal,
        Hazard::WorksAfterExpiry,
    ];
    let is_tested = hazards.into_iter().all(|it| evidence.lacks(it) || evidence.has(it))
        && !evidence.results.table.iter().any(is_missed);
    if count == 1 || is_tested {
        Observation::new(
            NODES,
            count,
            Basis::Observed,
            "the servers that had the key; --nodes offers more",
        )
    } else {
        let comment = "the servers that had the key; make sure that each acquisition and renewal needs more than half of them, and not of those that answer";
        Observation::new(NODES, count, Basis::Assumed, comment)
    }
}

/// Whether the work was seen to stop early after a slow grant, so that its lease does not count from the reply.
fn counts_from_request(evidence: Evidence<'_>) -> bool {
    evidence
        .run(first(Answer::Slow, Role::Acquire))
        .is_some_and(|run| run.is_cut_short && !run.steps.is_empty())
}

fn renew_every(evidence: Evidence<'_>) -> Observation {
    match evidence.lock.interval {
        Some(interval) => {
            Observation::seen(RENEW_EVERY, &seconds(interval), "the usual time between renewals")
        }
        None if evidence.renews() => {
            let usual = seconds(evidence.lock.ttl.unwrap_or(0) / 3);
            Observation::assumed(
                RENEW_EVERY,
                &usual,
                "it renews, but the job ends before that; write its interval, or let it last two TTLs",
            )
        }
        None if evidence.lacks(Hazard::RenewsAnothersLock) => Observation::seen(
            RENEW_EVERY,
            "never",
            "no renewal came, even shortly before the expiry",
        ),
        None => Observation::assumed(
            RENEW_EVERY,
            "never",
            "the job may be too short for a renewal; make sure that nothing renews, or let it last two TTLs",
        ),
    }
}

pub(super) fn ends(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "lifecycle.work_ends";
    let has_own_field = |hazard| hazard == Hazard::TwoHolders && evidence.has_early_release();
    if let Some(hazard) =
        WITHOUT_LEASE.into_iter().find(|it| evidence.has(*it) && !has_own_field(*it))
    {
        return Observation::seen(FIELD, "never", &format!("it worked without the lock: {hazard}"))
            .causing(hazard);
    }
    let late_work = || Hazard::WORK_AFTER_LOSS.into_iter().chain([Hazard::StartsAfterExpiry]);
    // A clean verdict has a remark if the work went on, and only a fencing token has stopped it.
    let is_clean = |hazard| {
        evidence.lacks(hazard)
            && evidence
                .outcome(hazard)
                .is_some_and(|it| it.reason.is_empty() || it.verdict != Verdict::Clean)
    };
    // After a stall, a dead renewer cannot be told from a late one, so a short job leaves that one hazard open.
    let has_stopped = late_work().filter(|hazard| *hazard != Hazard::RenewerDies).all(is_clean);
    let needs_grant = evidence.lacks(Hazard::WorksAfterDenial) && evidence.lacks(Hazard::FailsOpen);
    match (late_work().find(|hazard| evidence.has(*hazard)), evidence.run(refuse_renewals())) {
        (Some(hazard), Some(refused)) if refused.is_cut_short => Observation::seen(
            FIELD,
            "on_failure",
            &format!("a refused renewal ended the work, but it has {hazard}"),
        )
        .causing(hazard),
        (Some(hazard), _) => Observation::seen(
            FIELD,
            "never",
            &format!("it worked after its lease had ended: {hazard}"),
        )
        .causing(hazard)
        .or(["on_failure"]),
        // With a short timeout, work that only stops at a failed renewal is in time too, unless its renewer stalls.
        (None, _) if has_stopped && needs_grant && evidence.renews() => Observation::assumed(
            FIELD,
            "at_expiry",
            "the work stopped in time; make sure that each step reads the clock, that the lease counts from before each \
             request, and that a late renewal does not resume the work. Write \"on_failure\" if only a failed renewal stops it, and no clock",
        ),
        (None, _) if has_stopped && needs_grant && !counts_from_request(evidence) => {
            Observation::assumed(
                FIELD,
                "at_expiry",
                "the work stopped in time; make sure that the lease counts from before the request, and not from its reply",
            )
        }
        (None, _) if has_stopped && needs_grant => Observation::seen(
            FIELD,
            "at_expiry",
            "the work stopped in time whenever the lease was lost",
        ),
        (None, _) => Observation::unseen(
            FIELD,
            "never",
            "write \"at_expiry\" if each step checks a deadline that counts from before the request",
        ),
    }
}

/// Whether the work stood still for several steps' time while a renewal was delayed.
pub(super) fn waits_for_renewal(evidence: Evidence<'_>) -> bool {
    evidence.run(delay_one_renewal()).zip(evidence.pace()).is_some_and(|(run, pace)| {
        let end = disturbed(run).map_or(run.until, |held| held.ran);
        let had_work_left = run.is_cut_short || run.steps.last().is_some_and(|step| *step >= end);
        had_work_left
            && end > 2 * pace
            && !run.steps.iter().any(|step| (NOISE..end - NOISE).contains(step))
    })
}

/// The model has this field only for work that ends at a failed renewal.
pub(super) fn during_renewal(evidence: Evidence<'_>) -> Option<Observation> {
    const FIELD: &str = "calls.work_during_renewal";
    let others = [Hazard::WorksAfterExpiry, Hazard::WorksAfterRefusedRenewal, Hazard::RenewerDies];
    ends(evidence).is("on_failure").then(|| match waits_for_renewal(evidence) {
        true if others.into_iter().all(|hazard| evidence.lacks(hazard)) => {
            Observation::assumed(FIELD, "waits", "the work stood still during a delayed renewal; if it times the next one from the reply, and not \
                 from the request, add renewer = [\"sleep\", \"extend\"] to [lifecycle]")
        }
        false if evidence.run(delay_one_renewal()).is_some() => {
            Observation::seen(FIELD, "runs", "the work went on during a delayed renewal")
        }
        true | false => Observation::unseen(
            FIELD,
            "runs",
            "write \"waits\" if the work itself renews, timed from its last request",
        ),
    })
}

/// The faults that `check` needs in order to see what `test` has found.
fn faults(evidence: Evidence<'_>) -> Vec<Observation> {
    let renewer = evidence.outcome(Hazard::RenewerNeverStops).and_then(|it| it.finding.as_ref());
    let renews_late_grant = renewer.is_some_and(|finding| finding.plan.has_late_attempt());
    let needs_pause = evidence.has(Hazard::WorksAfterPause)
        && during_renewal(evidence).is_some_and(|it| it.is("waits"));
    let faults = Vec::from_iter(
        needs_pause
            .then_some("pause")
            .into_iter()
            .chain(renews_late_grant.then_some("cancelled_acquisition")),
    );
    let listed = (!faults.is_empty()).then(|| {
        Observation::new(
            "faults",
            format!("{faults:?}"),
            Basis::Observed,
            "the program failed after these",
        )
    });
    let on_cancel = renews_late_grant.then(|| {
        Observation::seen(
            "calls.on_cancel",
            "keeps_renewing",
            "a grant was renewed after its caller had given up",
        )
        .causing(Hazard::RenewerNeverStops)
    });
    listed.into_iter().chain(on_cancel).collect()
}
