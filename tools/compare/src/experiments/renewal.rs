//! How the program renews its lock, and what it does when that fails.

use leasehold_program_tester::{Answer, Experiment, Hazard, Micros, Observed, Role};

use super::{
    Basis, Evidence, LOOK_UP_TIMEOUT, NOISE, Observation, disturbed, early_release, first,
    late_at_one_server, release, rounds, seconds, stop, work,
};

/// A rival has the key from the first renewal on.
pub(super) fn refuse_renewals() -> Experiment {
    first(Answer::DeniedForGood, Role::Renew)
}

fn fail_one_renewal() -> Experiment {
    first(Answer::Error, Role::Renew)
}

fn lose_reply() -> Experiment {
    first(Answer::ReplyLost, Role::Renew)
}

pub(super) fn delay_one_renewal() -> Experiment {
    first(Answer::LateRequest, Role::Renew)
}

pub(super) fn fields(evidence: Evidence<'_>) -> Vec<Observation> {
    if !evidence.renews() {
        return Vec::new();
    }
    let command = command(evidence);
    let may_store = evidence.has(Hazard::RenewalRecreatesKey) || command.basis != Basis::Observed;
    let set_nx =
        Observation::new("options.set_nx_on_extend", may_store, command.basis, &command.comment);
    let others =
        [on_failure, timeout, early_release::field, reports_loss].map(|field| field(evidence));
    [command, set_nx]
        .into_iter()
        .chain(others)
        .chain(on_error(evidence))
        .chain(waits_for(evidence))
        .collect()
}

fn command(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "options.renewal";
    let look_for = "see whether a renewal compares the token, and whether it stores a missing key";
    if stop::has_constant_token(evidence) == Some(true) {
        // The rival has the same token, so no comparison could show.
        Observation::unseen(FIELD, "expire", look_for)
    } else if evidence.has(Hazard::RenewsAnothersLock) {
        Observation::seen(FIELD, "expire", "a renewal changed a rival's key")
            .causing(Hazard::RenewsAnothersLock)
    } else if !evidence.lacks(Hazard::RenewsAnothersLock) {
        Observation::unseen(FIELD, "expire", look_for)
    } else if evidence.has(Hazard::RenewalRecreatesKey) {
        Observation::seen(FIELD, "acquire_again", "a renewal stored a key that was gone")
            .causing(Hazard::RenewalRecreatesKey)
    } else if evidence.lacks(Hazard::RenewalRecreatesKey) {
        Observation::seen(
            FIELD,
            "compare",
            "a renewal changed neither a rival's key nor a missing one",
        )
    } else {
        Observation::unseen(FIELD, "acquire_again", look_for)
    }
}

/// When the renewal after the disturbed one was sent. If the fault was at one server, the other servers get the disturbed
/// one a moment later.
fn next_renewal(run: &Observed, is_at_one_server: bool) -> Option<Micros> {
    let renewals = rounds(run, &[Role::Renew]).filter(|it| !it.has_met_fault);
    renewals.map(|it| it.sent).find(|sent| !is_at_one_server || *sent > NOISE)
}

/// Whether a refused renewal is repeated before the renewer's next turn.
pub(super) fn is_retried(evidence: Evidence<'_>) -> Option<bool> {
    if !evidence.renews() {
        return Some(false);
    }
    let turn = evidence.lock.interval?;
    let next = next_renewal(evidence.run(refuse_renewals())?, false);
    Some(next.is_some_and(|sent| sent < turn - 2 * NOISE))
}

/// Whether no renewal is sent again after its connection has failed: the job ends, or the next one comes at its turn.
pub(super) fn is_sent_once(evidence: Evidence<'_>) -> bool {
    let is_once = |(run, turn): (&Observed, Micros)| match next_renewal(run, false) {
        Some(sent) => (sent - turn).abs() < 2 * NOISE,
        None => has_ended_work(run),
    };
    !evidence.renews()
        || evidence.run(lose_reply()).zip(evidence.lock.interval).is_some_and(is_once)
}

/// Whether the failure of a renewal has ended the work, and not the expiry: the last step is closer to the failure.
fn has_ended_work(run: &Observed) -> bool {
    run.is_cut_short && run.steps.last().is_some_and(|step| 2 * step < run.expiry)
}

fn on_failure(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "lifecycle.on_failure";
    // A program may stop at a refusal and go on after an error. To go on after both is the worse case.
    let stops_at_refusal = evidence.run(refuse_renewals()).is_none_or(|run| run.is_cut_short);
    if work::ends(evidence).is("on_failure") {
        return Observation::seen(FIELD, "stop", "a refused renewal ended the work");
    }
    after_error(FIELD, evidence).or(stops_at_refusal.then_some("stop"))
}

/// Work that ends at a refusal has `on_failure = "stop"`, so another reaction to an error needs a field of its own.
fn on_error(evidence: Evidence<'_>) -> Option<Observation> {
    work::during_renewal(evidence).filter(|it| it.is("runs"))?;
    Some(after_error("lifecycle.on_error", evidence))
        .filter(|it| it.basis == Basis::Observed && !it.is("stop"))
}

fn after_error(field: &'static str, evidence: Evidence<'_>) -> Observation {
    let has_missed_turn = |run: &Observed| {
        evidence
            .lock
            .interval
            .is_some_and(|turn| release(run).unwrap_or(run.until) > turn + 2 * NOISE)
    };
    let has_retried = |run: &Observed| {
        next_renewal(run, false)
            .zip(evidence.lock.interval)
            .is_some_and(|(sent, turn)| sent < turn - 2 * NOISE)
    };
    match evidence.run(fail_one_renewal()) {
        Some(run) if has_retried(run) => Observation::assumed(
            field,
            "continue",
            "it retried after an error; if the last retry fails, does it \"quit\" or \"stop\"?",
        ),
        Some(run) if next_renewal(run, false).is_some() => {
            Observation::seen(field, "continue", "it renewed again after an error")
        }
        Some(run) if has_ended_work(run) => {
            Observation::seen(field, "stop", "the error of a renewal ended the work")
        }
        Some(run) if has_missed_turn(run) => {
            Observation::seen(field, "quit", "after an error, the job went on without renewals")
                .causing(Hazard::RenewerDies)
        }
        Some(_) | None => Observation::unseen(
            field,
            "quit",
            "after an error, does the renewer \"continue\", or \"stop\" the work?",
        ),
    }
}

/// A client that hangs up may resend, and one that gives up near the expiry may have been cancelled. So the timeout is only
/// known if the call has visibly failed well before that.
pub(super) fn timeout(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "timeouts.command";
    let Some(run) = evidence.run(delay_one_renewal()) else {
        return Observation::assumed(FIELD, "never", LOOK_UP_TIMEOUT);
    };
    let held = disturbed(run);
    let is_before_exit =
        |at: &Micros| run.exit.is_none_or(|exit| at + NOISE < exit) || run.is_cut_short;
    let hang_up = held.filter(|held| held.is_abandoned).map(|held| held.ran).filter(is_before_exit);
    let failure = release(run).filter(|_| run.is_cut_short).into_iter().chain(run.complaint).min();
    let is_unanswered = |at: &Micros| held.is_none_or(|held| held.is_abandoned || held.ran > *at);
    match (failure.filter(|at| 2 * at < run.expiry && is_unanswered(at)), hang_up) {
        (Some(time), _) => Observation::seen(
            FIELD,
            &seconds(hang_up.unwrap_or(time).min(time)),
            "a delayed renewal failed after this time",
        ),
        (None, Some(time)) => Observation::assumed(
            FIELD,
            &seconds(time),
            &format!("it hung up on a delayed renewal after this time; {LOOK_UP_TIMEOUT}"),
        ),
        (None, None) => Observation::assumed(
            FIELD,
            "never",
            &format!("no timeout of a delayed renewal was seen; {LOOK_UP_TIMEOUT}"),
        ),
    }
}

fn reports_loss(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "calls.reports_loss";
    let refused = evidence.run(refuse_renewals());
    let prints_loss = refused
        .is_some_and(|run| run.complaint.is_some_and(|at| release(run).is_none_or(|end| at < end)));
    let is_stray_ignored =
        evidence.lacks(Hazard::RenewalAfterOwnRelease) && stop::has_awaited_stray(evidence);
    if evidence.has(Hazard::RenewalAfterOwnRelease) && !evidence.has(Hazard::RenewalRecreatesKey) {
        Observation::seen(
            FIELD,
            "always",
            "it complained about a renewal that ran after the release",
        )
        .causing(Hazard::RenewalAfterOwnRelease)
    } else if prints_loss && is_stray_ignored {
        Observation::seen(
            FIELD,
            "until_stop",
            "it reported a refused renewal, but not one after the release",
        )
    } else if is_stray_ignored && refused.is_some_and(|run| !run.is_cut_short) {
        Observation::assumed(
            FIELD,
            "never",
            "no refused renewal was reported; write \"always\" if they go to a log file",
        )
    } else {
        Observation::unseen(
            FIELD,
            "always",
            "write \"until_stop\" if the renewer ignores a failure once it is cancelled",
        )
    }
}

fn waits_for(evidence: Evidence<'_>) -> Option<Observation> {
    const FIELD: &str = "calls.renewal_waits_for";
    let run = evidence.run(late_at_one_server(Role::Renew, evidence.lock)?);
    let is_delayed = run.zip(evidence.lock.interval).and_then(|(run, turn)| {
        let next = next_renewal(run, true);
        if next.or(release(run)).unwrap_or(run.until) > turn + 2 * NOISE {
            return Some(true);
        }
        // If the silent server has timed out before the next turn, both kinds of call look the same. A timeout
        // need not close the connection, but it also shows when all servers are silent.
        let all_silent = evidence.run(delay_one_renewal())?;
        let timeouts = [
            disturbed(run).map(|held| held.ran),
            next_renewal(all_silent, false),
            release(all_silent),
            all_silent.complaint,
        ];
        (next? + NOISE < timeouts.into_iter().flatten().fold(run.until, Micros::min))
            .then_some(false)
    });
    Some(match is_delayed {
        Some(true) => Observation::seen(FIELD, "all", "one silent server delayed the next renewal"),
        Some(false) => Observation::seen(
            FIELD,
            "majority",
            "the next renewal came while one server was silent",
        ),
        None => Observation::assumed(
            FIELD,
            "all",
            "see whether a renewal returns as soon as it has a majority",
        ),
    })
}
