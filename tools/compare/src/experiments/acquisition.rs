//! How the program acquires its lock: its tries, their clean-ups, and its waits.

use leasehold_program_tester::{Answer, Experiment, Hazard, Lock, Micros, Observed, Role, Share};

use super::{
    Basis, Evidence, LOOK_UP_TIMEOUT, NOISE, Observation, RELEASES, disturbed, first,
    late_at_one_server, release, renewal, rounds, seconds,
};

/// A rival has the lock for good.
fn deny_all_tries() -> Experiment {
    first(Answer::DeniedForGood, Role::Acquire)
}

fn fail_first_try() -> Experiment {
    first(Answer::Error, Role::Acquire)
}

/// Every try is delayed, and so is each resend.
fn delay_all_tries() -> Experiment {
    first(Answer::LateRequest, Role::Acquire)
}

fn tie_the_vote(lock: &Lock) -> Option<Experiment> {
    lock.nodes.len().is_multiple_of(2).then_some(Experiment::Cell(
        Role::Acquire,
        Answer::DeniedForGood,
        Share::Majority,
    ))
}

pub(super) fn fields(evidence: Evidence<'_>) -> Vec<Observation> {
    let always = [timeout(evidence), retries(evidence), cleanup(evidence), late_reply(evidence)];
    let waits = waits_for(evidence);
    let fail_fast = waits
        .as_ref()
        .map(|it| Observation::new("options.fail_fast", it.is("majority"), it.basis, &it.comment));
    always
        .into_iter()
        .chain(tries(evidence))
        .chain(waits)
        .chain(fail_fast)
        .chain(tied_vote(evidence))
        .collect()
}

/// How long a delayed call waited. A resend has the same arguments, so it takes another sign that the call has returned.
fn time_to_give_up(evidence: Evidence<'_>) -> Option<Micros> {
    let run = evidence.run(delay_all_tries())?;
    let held = disturbed(run)?;
    let next_try =
        run.requests.iter().find(|it| it.role == Role::Acquire && it.arguments != held.arguments);
    let sign = [release(run), run.complaint, run.exit].into_iter().flatten().min();
    let sign =
        sign.into_iter().chain(next_try.filter(|_| held.is_abandoned).map(|it| it.sent)).min()?;
    let ended = || run.requests.iter().filter(|it| it.has_met_fault && it.ran <= sign + NOISE);
    // A pause may lie between the timeout and its sign, so the last hang-up is the better measure.
    let hang_up = ended().filter(|it| it.is_abandoned).map(|it| it.ran).max();
    ended().all(|it| it.is_abandoned || it.ran > sign).then(|| hang_up.unwrap_or(sign).min(sign))
}

pub(super) fn timeout(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "timeouts.acquire";
    let hang_up = evidence.run(delay_all_tries()).and_then(disturbed).filter(|it| it.is_abandoned);
    let assumed = |value: &str, seen| {
        Observation::assumed(FIELD, value, &format!("{seen}; {LOOK_UP_TIMEOUT}"))
    };
    match (time_to_give_up(evidence), hang_up) {
        (Some(time), _) => {
            Observation::seen(FIELD, &seconds(time), "it gave up on a delayed try after this time")
        }
        (None, Some(held)) => {
            assumed(&seconds(held.ran), "it hung up on a delayed try after this time")
        }
        (None, None) => assumed("never", "no end of a delayed try was seen"),
    }
}

/// Whether a try that may have stored its token, or is cleaned up, is followed by one with the same token. On a single
/// server, a denied try without a clean-up leaves nothing behind, so the model does not count it.
fn reuses_token(evidence: Evidence<'_>) -> Option<bool> {
    if evidence.has(Hazard::DeletedByLateCleanup)
        && evidence.lacks(Hazard::DeletedByAnothersRelease)
    {
        return Some(true);
    }
    let denied = evidence.run(deny_all_tries())?;
    let tries_after_error =
        || Some(rounds(evidence.run(fail_first_try())?, &[Role::Acquire]).next().is_some());
    match Vec::from_iter(rounds(denied, &[Role::Acquire]).take(2))[..] {
        [one, next] if one.arguments != next.arguments => Some(false),
        [_, _] if evidence.lock.nodes.len() > 1 || release(denied).is_some() => Some(true),
        // A try that follows an error may have a new token, or be a resend of the Redis client.
        _ => tries_after_error().filter(|tries_again| !tries_again),
    }
}

fn retries(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "calls.retries";
    let (tries, renewals) = (reuses_token(evidence), renewal::is_retried(evidence));
    let (value, evidence) = match (tries.unwrap_or(true), renewals.unwrap_or(true)) {
        (false, false) => ("none", "no failed try or refused renewal was repeated with its token"),
        (true, false) => ("acquire", "a failed try was repeated with the same token"),
        (false, true) => ("renewal", "a refused renewal was repeated before its next turn"),
        (true, true) => {
            ("both", "a failed try and a refused renewal were repeated with the same token")
        }
    };
    match tries.and(renewals) {
        Some(_) if tries == Some(true) => {
            Observation::seen(FIELD, value, evidence).causing(Hazard::DeletedByLateCleanup)
        }
        Some(_) => Observation::seen(FIELD, value, evidence),
        None => {
            Observation::unseen(FIELD, value, "look for loops that try again with the same token")
        }
    }
}

/// A library's option for the number of tries.
fn tries(evidence: Evidence<'_>) -> Option<Observation> {
    let retries = retries(evidence);
    if retries.basis != Basis::Observed {
        return None;
    }
    // The model only tells one try from several.
    let (tries, comment) = if retries.is("none") {
        (1, retries.comment)
    } else {
        (2, format!("{}; 2 stands for any higher number", retries.comment))
    };
    Some(Observation::new("options.tries", tries, Basis::Observed, &comment))
}

fn cleanup(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "calls.cleanup";
    let runs = [deny_all_tries(), fail_first_try()].map(|experiment| evidence.run(experiment));
    let cleanup = |run: &Observed| {
        rounds(run, RELEASES).find(|it| it.role == Role::Cleanup).map(|it| it.sent)
    };
    let is_between_tries = |run: &&Observed| {
        let second = rounds(run, &[Role::Acquire]).find(|it| !it.has_met_fault);
        cleanup(run).zip(second).is_some_and(|(cleanup, next)| cleanup < next.sent)
    };
    // Without retries, each try is the last of its call.
    let is_same = reuses_token(evidence) == Some(false);
    if evidence.has(Hazard::DeletedByLateCleanup) || runs.iter().flatten().any(is_between_tries) {
        Observation::seen(FIELD, "each_try", "a release followed each failed try")
            .causing(Hazard::DeletedByLateCleanup)
            .or(is_same.then_some("last_try"))
    } else if runs.into_iter().flatten().any(|run| cleanup(run).is_some()) {
        Observation::seen(FIELD, "last_try", "a release followed the last failed try")
            .or(is_same.then_some("each_try"))
    } else if runs.iter().any(Option::is_none) {
        Observation::assumed(
            FIELD,
            "each_try",
            "see whether a release follows each failed try; if not, write \"last_try\" or \"none\"",
        )
    } else if is_same || runs[0].is_some_and(|denied| denied.exit.is_some()) {
        Observation::seen(FIELD, "none", "no release followed a failed try")
    } else {
        Observation::assumed(
            FIELD,
            "none",
            "it never gave up; write \"last_try\" if it then sends a release. Make sure that the lease counts from the first try with its token",
        )
    }
}

fn late_reply(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "calls.late_reply";
    let held = evidence.run(delay_all_tries()).and_then(disturbed);
    let wait = held.map(|held| time_to_give_up(evidence).unwrap_or(held.ran).min(held.ran));
    if evidence.has(Hazard::StartsAfterExpiry) {
        Observation::seen(FIELD, "accepted", "the work began after a grant that came too late")
            .causing(Hazard::StartsAfterExpiry)
    } else if evidence.lacks(Hazard::StartsAfterExpiry) && wait > evidence.lock.ttl {
        // The caller's own deadline may have rejected what its library has accepted.
        Observation::seen(FIELD, "rejected", "no work began after a grant that came too late")
            .or(["accepted"])
    } else {
        Observation::unseen(
            FIELD,
            "accepted",
            "write \"rejected\" if the call compares its duration with the TTL",
        )
    }
}

fn waits_for(evidence: Evidence<'_>) -> Option<Observation> {
    const FIELD: &str = "calls.acquire_waits_for";
    let run = evidence
        .run(late_at_one_server(Role::Acquire, evidence.lock)?)
        .filter(|_| evidence.pace().is_some());
    let (usual_start, _) = evidence.results.profile.around_work(evidence.lock);
    let has_begun_at_once = run.map(|run| {
        let end_of_wait = disturbed(run).map_or(run.until, |held| held.ran);
        run.steps.first().is_some_and(|step| *step < end_of_wait.min(usual_start + 2 * NOISE))
    });
    Some(match has_begun_at_once {
        Some(true) => {
            Observation::seen(FIELD, "majority", "the work began while one server was silent")
        }
        Some(false) => Observation::seen(FIELD, "all", "one silent server delayed the work"),
        None => Observation::assumed(
            FIELD,
            "all",
            "see whether an acquisition returns as soon as it has a majority",
        ),
    })
}

fn tied_vote(evidence: Evidence<'_>) -> Option<Observation> {
    const FIELD: &str = "calls.tied_vote";
    let run = evidence.run(tie_the_vote(evidence.lock)?);
    let goes_on =
        |run: &Observed| run.exit.is_some() || run.requests.len() > evidence.lock.nodes.len();
    Some(match run.map(goes_on) {
        Some(true) => {
            Observation::seen(FIELD, "fails", "it went on after half of the servers had denied it")
        }
        Some(false) => Observation::seen(
            FIELD,
            "hangs",
            "it did nothing after half of the servers had denied it",
        ),
        None => Observation::unseen(
            FIELD,
            "hangs",
            "write \"fails\" if a call returns once all servers have answered",
        ),
    })
}
