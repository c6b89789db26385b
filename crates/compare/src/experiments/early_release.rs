//! Whether a failed renewal releases the lock before the work has heard of the failure. A fast reply hides that, so the
//! release is delayed, to see whether the work goes on.

use leasehold_adversary::{Experiment, Fault, Lock, Observed, Role, Step};

use super::{Evidence, NOISE, Observation, RELEASES, release, rounds, stop};

const FIELD: &str = "calls.renewal_releases";

/// A program may have a branch of its own for a refusal, an error, a lost connection and a timeout.
fn at_all_servers() -> [Step; 4] {
    [Fault::Steal, Fault::Refusal, Fault::ReplyLoss, Fault::Overdue]
        .map(|fault| Step::first(fault, Role::Renew))
}

/// An error, a lost connection and a timeout at one server of a Redlock. Each leaves the renewal its majority.
fn at_one_server(lock: &Lock) -> Vec<Step> {
    let [_, errors @ ..] = at_all_servers();
    let node = lock.nodes.first().filter(|_| lock.nodes.len() > 2);
    node.into_iter().flat_map(|node| errors.map(|step| step.at([*node]))).collect()
}

pub(super) fn experiments(lock: &Lock) -> impl Iterator<Item = Experiment> {
    at_all_servers().into_iter().chain(at_one_server(lock)).map(Experiment::SlowReleaseAfter)
}

/// Whether the renewal that meets this fault releases the lock, if the runs can tell.
fn releases_after(evidence: Evidence<'_>, fault: Step) -> Option<bool> {
    let plain = evidence.run(Experiment::Fault(fault));
    let Some(slow) = evidence.run(Experiment::SlowReleaseAfter(fault)) else {
        return release(plain?).is_none().then_some(false);
    };
    // The stop releases once, so a further release is the renewal's own. But a library may repeat one that was refused.
    let of_stop =
        evidence.run(stop::replace_key()).map_or(1, |run| rounds(run, RELEASES).count().max(1));
    let has_two_releases = |run: &Observed| rounds(run, RELEASES).count() > of_stop;
    let may_be_resent = fault.fault == Fault::Overdue;
    if slow.steps.last() > Some(&NOISE) || plain.is_some_and(has_two_releases) && !may_be_resent {
        return Some(true);
    }
    // A client with a short timeout may give up on its release before the next step is due.
    let delayed = slow.requests.iter().find(|it| it.has_met_fault && it.role == Role::Release);
    let delay = delayed.map_or(slow.until, |held| held.ran);
    (delay > evidence.pace()? + NOISE).then_some(false)
}

pub(super) fn field(evidence: Evidence<'_>) -> Observation {
    let at_all = at_all_servers().map(|fault| releases_after(evidence, fault));
    let at_one = Vec::from_iter(
        at_one_server(evidence.lock).into_iter().map(|fault| releases_after(evidence, fault)),
    );
    let [after_refusal, after_errors @ ..] = at_all;
    let only_after_errors =
        at_one.is_empty() && after_refusal == Some(false) && after_errors.contains(&Some(true));
    if at_one.contains(&Some(true)) || only_after_errors {
        Observation::seen(
            FIELD,
            "on_error",
            "an error at one server was followed by a release before the stop",
        )
    } else if at_all.contains(&Some(true)) && at_one.contains(&None) {
        Observation::unseen(
            FIELD,
            "on_error",
            "it releases; write \"on_failure\" if only a renewal without a majority does",
        )
    } else if at_all.contains(&Some(true)) {
        Observation::seen(
            FIELD,
            "on_failure",
            "a failed renewal was followed by a release before the stop",
        )
    } else if at_all.iter().chain(&at_one).all(Option::is_some) {
        // A renewal may release after it has told the work, or in the thread of the work.
        Observation::seen(
            FIELD,
            "never",
            "after a failed renewal, no work went on beside a delayed release",
        )
        .or(["on_failure"])
    } else if evidence.pace().is_some() {
        Observation::assumed(
            FIELD,
            "never",
            "write \"on_failure\" if a failed renewal releases before it tells the work, and \"on_error\" if an error at one server makes it release",
        )
    } else {
        Observation::unseen(
            FIELD,
            "on_error",
            "write \"never\" if a renewal that fails sends no release",
        )
    }
}
