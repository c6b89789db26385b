//! A renewal that runs after its own release, a *stray*, does no harm. This is the "lock already taken" of go-redsync.
//!
//! - **Violated** if a stray stores the key again, or if the program complains about its reply.
//! - **Held** if a renewal was on its way when the work ended, and the release waited for it, or it had no effect.
//! - **Unknown** if the program then ends without a release, if a test runner may have hidden a complaint, or if
//!   it later prints something new that may be one.

use super::requirements::{Aim, Program};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::activity::{Activity, LockRequest};
use crate::inference::thresholds::{OUTPUT_LAG, PROMPT_COMPLAINT};
use crate::inference::words::{COMPLAINTS, TIMEOUTS, is_about_lease};
use crate::log::{Effect, Entry, Events, Log, Micros, NEVER, Request};
use crate::profile::Profile;
use crate::secrets::masked;
use crate::verdict::Outcome;
use crate::work::{Recogniser, shortened};
use crate::{Fault, Hazard, Role};

pub(super) struct StrayRenewal;

impl Oracle for StrayRenewal {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::RenewalAfterOwnRelease]
    }

    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.renews().and(program.releases())
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        Vec::from_iter(prompt_harm(run.profile, copy).or_else(|| late_complaint(run, copy)))
    }

    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        let copy = run.alone()?;
        if has_left_without_release(run.log) {
            let reason = "the program ends without a release when a renewal is delayed";
            return Some(Outcome::not_checked(reason, "release the lock on that path too"));
        }
        let stray = copy.strays().find(is_refused)?;
        let is_unusual = |(at, line): &(Micros, &str)| {
            *at > stray.at
                && !run.profile.is_usual(line)
                && copy.steps.binary_search_by_key(at, |step| step.at).is_err()
        };
        if let Some((_, line)) = run.log.lines().find(is_unusual) {
            let reason = format!(
                "a renewal ran after the release, and \"{}\" may be a complaint about that",
                shortened(line)
            );
            return Some(Outcome::doubt(
                reason,
                "if it is, wait for the renewer before the release",
            ));
        }
        let hidden = run.profile.hidden_output.clone()?;
        Some(Outcome {
            reason: format!("a renewal ran after the release, but {}", hidden.reason),
            ..hidden
        })
    }

    fn remark(&self, _: Hazard, run: &Run<'_>) -> Option<String> {
        run.alone()?.strays().find(is_refused)?;
        let remark =
            "a renewal can run after the release; it stored nothing, and no complaint was seen";
        Some(remark.to_owned())
    }
}

/// Whether a stray has stored nothing, and the program has still waited to hear that.
fn is_refused(stray: &&LockRequest<'_>) -> bool {
    stray.request.effect() != Effect::Added && !stray.request.is_abandoned
}

/// A key that is stored again, or an unusual line before the release is answered. While the program waits for that,
/// only the renewer has news to print.
fn prompt_harm(profile: &Profile, copy: &Activity<'_>) -> Option<Violation> {
    let found = |at, key: &str, text: &str| {
        Some(Violation::new(Hazard::RenewalAfterOwnRelease, at, key, text))
    };
    let mut strays = copy.strays().peekable();
    let mut last_stray = strays.peek()?.at;
    let recogniser = Recogniser::new(&profile.work);
    // The key of a stray, and until when the program waits for the reply to its release.
    let mut listening = None;
    for (index, &Entry { at, ref event, .. }) in copy.log.entries() {
        if let Some(stray) = strays.next_if(|stray| stray.entry == index) {
            last_stray = at;
            if stray.request.effect() == Effect::Added {
                let text = "a renewal stored the key again after the release";
                return Some(Violation {
                    has_stored_key: true,
                    ..found(at, &stray.request.key, text)?
                });
            }
            if let Some(release) = release_before(copy, stray).filter(|_| is_refused(&stray)) {
                listening = Some((&release.key, release.replied.unwrap_or(NEVER)));
            }
        }
        let Some((line, (key, until))) = event.line().zip(listening) else { continue };
        if at >= until || profile.is_usual(line) || recogniser.step(event).is_some() {
            continue;
        }
        let delay = at - last_stray;
        let says_so = COMPLAINTS.are_in(line) || is_about_lease(line);
        if delay <= OUTPUT_LAG || says_so && !is_about_timeout(line, delay) {
            return found(at, key, &complaint("then", line));
        }
        // Redisson gives up on its release without closing the connection.
        listening = None;
    }
    None
}

/// The last release at the server of a stray: with its token, or else with any.
fn release_before<'a>(copy: &Activity<'a>, stray: &LockRequest<'_>) -> Option<&'a Request> {
    let Request { node, key, token, .. } = stray.request;
    let earlier = &copy.requests[..copy.requests.partition_point(|ran| ran.entry < stray.entry)];
    let releases =
        earlier.iter().rev().filter(|ran| ran.role == Role::Release).map(|ran| ran.request);
    let mut releases = releases.filter(|release| (&release.node, &release.key) == (node, key));
    releases
        .clone()
        .find(|release| token.is_none() || release.token == *token)
        .or_else(|| releases.next())
}

/// Test runners print what a thread has raised only at their end. Such a line is about a stray if it names a
/// failure, of a lock or right after that renewal, and nothing else has gone wrong.
fn late_complaint(Run { profile, log, .. }: &Run<'_>, copy: &Activity<'_>) -> Option<Violation> {
    let stray = copy.strays().find(is_refused)?;
    let has_failed = |request: &Request| {
        request.is_abandoned || request.error.as_ref().is_some_and(|code| code != "NOSCRIPT")
    };
    if copy.ledger.leases.iter().any(|lease| lease.has_expired(log.until))
        || log.requests().any(|(_, request)| has_failed(request))
        || has_given_up(profile, copy, stray)
    {
        return None;
    }
    let (at, line) = log.lines().filter(|(at, _)| *at > stray.at).find(|(at, line)| {
        (at - stray.at < PROMPT_COMPLAINT || is_about_lease(line))
            && COMPLAINTS.are_in(line)
            && !is_about_timeout(line, at - stray.at)
            && !profile.is_usual(line)
    })?;
    Some(Violation::new(
        Hazard::RenewalAfterOwnRelease,
        at,
        &stray.request.key,
        complaint("later", line),
    ))
}

/// Whether the job of a stray has left out steps that it always has. It has then failed before its release, as at a
/// timeout of the delayed renewal, and may print that error afterwards.
fn has_given_up(profile: &Profile, copy: &Activity<'_>, stray: &LockRequest<'_>) -> bool {
    let whole = profile.locks[stray.lock].leases().filter(|lease| !lease.is_cut_off);
    let mut counts = whole.map(|lease| lease.steps);
    let usual = counts.next().filter(|first| counts.all(|count| count == *first));
    let job = copy
        .ledger
        .leases
        .iter()
        .rposition(|lease| lease.key == stray.request.key && lease.until <= stray.at);
    job.zip(usual).is_some_and(|(job, usual)| copy.steps_during(job).count() < usual)
}

fn complaint(when: &str, line: &str) -> String {
    format!("a renewal ran after the release, and {when} it printed: {:.80}", masked(line).trim())
}

/// Whether a line that comes so long after a stray is about a request that the test has delayed. A complaint
/// about the renewal's reply comes at once, whatever its words.
fn is_about_timeout(line: &str, delay: Micros) -> bool {
    delay > OUTPUT_LAG && TIMEOUTS.are_in(line)
}

fn has_left_without_release(log: &Log) -> bool {
    let Some((since, key)) = log.fired(0) else { return false };
    let mut later = log.requests().filter(|(at, request)| *at >= since && request.key == *key);
    log.end.has_command_ended()
        && later.clone().any(|(_, request)| request.fault == Some(Fault::Hold))
        && later.all(|(_, request)| request.role() != Some(Role::Release))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_stray_must_neither_store_the_key_nor_cause_a_complaint() {
        let mut case = Case::new(Hazard::RenewalAfterOwnRelease);
        let race = "0 acquire, 100..900 work, 900 hold renew#1, 1000 release replied=1300";
        let refused = format!("{race}, 1010 renew sent=900");
        case.violated(&format!("{race}, 1010 set sent=900"), "stored the key again");
        case.violated(&format!("{refused}, 1015 print already taken"), "then it printed");
        case.violated(&format!("{refused}, 1500 print lock error"), "later it printed");
        case.held(&refused);
        for news in ["1200 print release timed out", "1200 print 释放超时", "1500 print 锁错误"]
        {
            case.unknown(&format!("{refused}, {news}"), "may be a complaint");
        }
        case.profile.hidden_output = Some(Outcome::not_checked("output is hidden", ""));
        case.unknown(&refused, "but output is hidden");
    }

    #[test]
    fn the_error_of_a_job_that_gave_up_before_its_release_proves_nothing() {
        let case = Case::new(Hazard::RenewalAfterOwnRelease);
        let race = "0 acquire, 100..500 work, 550 hold renew#1, 1000 release replied=1012, 1010 renew sent=550";
        for error in ["1015 print Error: Unavailable", "1350 print the lock is lost"] {
            case.unknown(&format!("{race}, {error}"), "may be a complaint");
        }
    }

    #[test]
    fn the_release_may_wait_for_the_renewal_but_must_come() {
        let case = Case::new(Hazard::RenewalAfterOwnRelease);
        case.held("0 acquire, 900 hold renew#1, 1300 renew sent=900, 1310 release");
        case.unknown(
            "0 acquire, 900 hold renew#1, 1300 renew sent=900, 1310 exit 0",
            "without a release",
        );
    }
}
