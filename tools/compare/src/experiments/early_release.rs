//! Whether a failed renewal releases the lock before the work has heard of the failure. A fast reply hides that, so the
//! release is delayed, to see whether the work goes on.

use leasehold_program_tester::{Answer, Experiment, Hazard, Role, Share};

use super::{Evidence, NOISE, Observation, RELEASES, release, rounds, stop};
use crate::rules::RENEWAL_RELEASES as FIELD;

/// A program may have a branch of its own for a refusal, an error, a lost connection and a timeout.
const FAILURES: [Answer; 4] =
    [Answer::DeniedForGood, Answer::Error, Answer::ReplyLost, Answer::LateRequest];

/// Whether the renewal that gets this answer releases the lock, if the runs can tell.
fn releases_after(evidence: Evidence<'_>, answer: Answer, share: Share) -> Option<bool> {
    let plain = evidence.run(Experiment::Cell(Role::Renew, answer, share))?;
    // The stop releases once, so a further release is the renewal's own. But a library may repeat one that was refused.
    let of_stop =
        evidence.run(stop::replace_key()).map_or(1, |run| rounds(run, RELEASES).count().max(1));
    let may_be_resent = answer == Answer::LateRequest;
    if rounds(plain, RELEASES).count() > of_stop && !may_be_resent {
        return Some(true);
    }
    if !plain.has_early_release() {
        return (release(plain).is_none() || evidence.pace().is_some()).then_some(false);
    }
    let slow = evidence.run(Experiment::SlowReleaseAfter(answer, share))?;
    if slow.steps.last() > Some(&NOISE) {
        return Some(true);
    }
    // A client with a short timeout may give up on its release before the next step is due.
    let delay = slow
        .requests
        .iter()
        .filter(|it| it.sent > -NOISE)
        .find_map(|it| it.hung_up)
        .unwrap_or(slow.until);
    (delay > evidence.pace()? + NOISE).then_some(false)
}

pub(super) fn field(evidence: Evidence<'_>) -> Observation {
    let at_all = FAILURES.map(|answer| releases_after(evidence, answer, Share::All));
    // An error at one server of a Redlock leaves the renewal its majority.
    let errors = FAILURES[1..].iter().filter(|_| evidence.lock.nodes.len() > 2);
    let at_one =
        Vec::from_iter(errors.map(|answer| releases_after(evidence, *answer, Share::Minority)));
    let releases = at_all.contains(&Some(true)) || evidence.has_early_release();
    let [after_refusal, after_errors @ ..] = at_all;
    let only_after_errors =
        at_one.is_empty() && after_refusal == Some(false) && after_errors.contains(&Some(true));
    if at_one.contains(&Some(true)) || only_after_errors {
        Observation::seen(
            FIELD,
            "on_error",
            "an error at one server was followed by a release before the stop",
        )
        .causing(Hazard::TwoHolders)
    } else if releases && at_one.contains(&None) {
        Observation::unseen(
            FIELD,
            "on_error",
            "it releases; write \"on_failure\" if only a renewal without a majority does",
        )
    } else if releases {
        Observation::seen(
            FIELD,
            "on_failure",
            "a failed renewal was followed by a release before the stop",
        )
        .causing(Hazard::TwoHolders)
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
