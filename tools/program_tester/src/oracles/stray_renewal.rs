//! A renewal that runs after its own release, a *stray*, does no harm. This is the "lock already taken" of go-redsync.
//!
//! - **Violated** if a stray stores the key again, or if the program complains about its reply.
//! - **Held** if a renewal was on its way when the work ended, and the release waited for it, or it had no effect.
//! - **Unknown** if the program then ends without a release, if the stray timed out after the release, if a test runner
//!   may have hidden a complaint, or if the program later prints something new that may be one.

use super::hang_up::has_released_before_hang_up;
use super::requirements::{Aim, Program};
use super::two_holders::RELEASE_LAST;
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::activity::{Activity, LockRequest, WorkDone};
use crate::guesses::thresholds::{OUTPUT_LAG, PROMPT_COMPLAINT};
use crate::guesses::words::{COMPLAINTS, TIMEOUTS, is_about_lease};
use crate::log::quoting::{masked, shortened};
use crate::log::{Effect, Entry, Events, Log, Micros, NEVER, Request};
use crate::profile::Profile;
use crate::profile::work::Recogniser;
use crate::results::Outcome;
use crate::{Fault, Form, Hazard, Role};

pub(super) struct StrayRenewal;

impl Oracle for StrayRenewal {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::RenewalAfterOwnRelease]
    }

    /// A renewal can race with a release only if the program sends both.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.renews().and(program.releases())
    }

    /// Reports a renewal that has run after its own release and has done harm: it has stored the key again, or the
    /// program has complained about its reply, at once or later.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        let harm = prompt_harm(run.profile, copy).or_else(|| late_complaint(run, copy));
        // In the table of faults, a complaint may be about the cell's own fault.
        let harm = harm.filter(|it| {
            it.form == Form::StoresKey || !run.play.is_cell || run.play.plan.has(Fault::Hold)
        });
        Vec::from_iter(harm.map(|found| with_early_release(run.profile, copy, found)))
    }

    /// Says why a run in which a renewal was delayed does not rule the hazard out. Either the program has exited
    /// without a release, so the two never raced. Or the renewal has run after the release, and a complaint about it
    /// may have been missed: it had timed out, a new line follows whose words we do not know, or a test runner may hide
    /// output.
    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        let copy = run.alone()?;
        if has_left_without_release(run.log) {
            let reason = "the program ends without a release when a renewal is delayed";
            return Some(Outcome::not_checked(reason, "release the lock on that path too"));
        }
        let Some(stray) = copy.strays().find(is_refused) else {
            let reason = "the release did not wait for a delayed renewal, which then timed out";
            let hint = "wait for the renewer before the release";
            return has_released_before_hang_up(run.log).then(|| Outcome::doubt(reason, hint));
        };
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
        let hidden = run.profile.hidden_output.as_ref()?;
        let reason = format!("a renewal ran after the release, but {}", hidden.reason);
        Some(Outcome::not_checked(reason, &hidden.hint))
    }

    /// Tells the user that a renewal can run after the release, even though it has done no harm in this run.
    fn remark(&self, _: Hazard, run: &Run<'_>) -> Option<String> {
        run.alone()?.strays().find(is_refused)?;
        let remark =
            "a renewal can run after the release; it stored nothing, and no complaint was seen";
        Some(remark.to_owned())
    }
}

/// Whether a renewal after its release has stored nothing, and the program was still waiting for the reply. Only then
/// can the program learn of the refusal, and complain about it.
fn is_refused(stray: &&LockRequest<'_>) -> bool {
    stray.request.effect() != Effect::Added && !stray.request.is_abandoned
}

/// Reports the first harm that a stray, a renewal after its own release, does at once: it stores the key again, or the
/// program prints a complaint while we still hold back the reply to its release. The job is waiting for that reply, so
/// a new line in that time comes from the renewer.
fn prompt_harm(profile: &Profile, copy: &Activity<'_>) -> Option<Violation> {
    let found = |at, key: &str, text: &str| {
        Some(Violation::new(Hazard::RenewalAfterOwnRelease, at, key, text))
    };
    let mut strays = copy.strays().peekable();
    let mut last_stray = strays.peek()?.at;
    let recogniser = Recogniser::new(&profile.work);
    // The key of a stray, and until when the program waits for the reply to its release.
    let mut awaited_release = None;
    for (index, &Entry { at, ref event, .. }) in copy.log.entries() {
        if let Some(stray) = strays.next_if(|stray| stray.entry == index) {
            last_stray = at;
            if stray.request.effect() == Effect::Added {
                let text = "a renewal stored the key again after the release";
                return Some(Violation {
                    form: Form::StoresKey,
                    ..found(at, &stray.request.key, text)?
                });
            }
            if let Some(release) = release_before(copy, stray).filter(|_| is_refused(&stray)) {
                awaited_release = Some((&release.key, release.replied.unwrap_or(NEVER)));
            }
        }
        let Some((line, (key, until))) = event.line().zip(awaited_release) else { continue };
        if at >= until || profile.is_usual(line) || recogniser.step(event).is_some() {
            continue;
        }
        if is_prompt_complaint(line, at - last_stray) {
            return found(at, key, &complaint("then", line));
        }
        // Any other new line may mean that the wait is over: Redisson gives up on its release without closing the
        // connection.
        awaited_release = None;
    }
    None
}

/// Whether a new line, printed `delay` after a stray renewal while the release is unanswered, complains about that
/// renewal. A line that comes at once does, whatever its words. A later one must name a failure or the lock, and no
/// timeout, which our delay of the release may have caused.
fn is_prompt_complaint(line: &str, delay: Micros) -> bool {
    let names_failure_or_lock = COMPLAINTS.are_in(line) || is_about_lease(line);
    delay <= OUTPUT_LAG || names_failure_or_lock && !is_about_timeout(line, delay)
}

/// The release that has overtaken a stray renewal: the last earlier one of the same key at the same server. Several
/// workers may have released that key, so a release with the renewal's token is preferred.
fn release_before<'a>(copy: &Activity<'a>, stray: &LockRequest<'_>) -> Option<&'a Request> {
    let Request { node, key, token, .. } = stray.request;
    let earlier = &copy.requests[..copy.requests.partition_point(|it| it.entry < stray.entry)];
    let releases = earlier.iter().rev().filter(|it| it.role == Role::Release).map(|it| it.request);
    let mut releases = releases.filter(|release| (&release.node, &release.key) == (node, key));
    releases
        .clone()
        .find(|release| token.is_none() || release.token == *token)
        .or_else(|| releases.next())
}

/// Reports a complaint about a stray renewal that is printed only later, as test runners print at their end what a
/// thread has raised. The line must be new and name a failure, and must either mention the lock or follow the renewal
/// at once. If anything else has gone wrong in the run, the line may be about that, and does not count.
fn late_complaint(Run { profile, log, .. }: &Run<'_>, copy: &Activity<'_>) -> Option<Violation> {
    let stray = copy.strays().find(is_refused)?;
    let has_failed = |request: &Request| {
        request.is_abandoned || request.error.as_ref().is_some_and(|code| code != "NOSCRIPT")
    };
    let has_other_failure = copy.ledger.leases.iter().any(|lease| lease.has_expired(log.until))
        || log.requests().any(|(_, request)| has_failed(request))
        || has_given_up(profile, copy, stray);
    if has_other_failure {
        return None;
    }
    let (at, line) = log.lines().filter(|(at, _)| *at > stray.at).find(|(at, line)| {
        let delay = at - stray.at;
        let may_concern_stray = delay < PROMPT_COMPLAINT || is_about_lease(line);
        let names_failure = || COMPLAINTS.are_in(line) && !is_about_timeout(line, delay);
        may_concern_stray && names_failure() && !profile.is_usual(line)
    })?;
    let text = complaint("later", line);
    Some(Violation::new(Hazard::RenewalAfterOwnRelease, at, &stray.request.key, text))
}

/// Whether the job of a stray renewal has done fewer steps than every undisturbed job does. It has then failed before
/// its release, as at a timeout of the renewal that we delayed, and may print that error afterwards. If the number of
/// steps varies between jobs, we cannot tell, and the answer is no.
fn has_given_up(profile: &Profile, copy: &Activity<'_>, stray: &LockRequest<'_>) -> bool {
    let usual = profile.locks[stray.lock].usual_steps();
    let job = copy
        .ledger
        .leases
        .iter()
        .rposition(|lease| lease.key == stray.request.key && lease.until <= stray.at);
    job.zip(usual).is_some_and(|(job, usual)| copy.steps_during(job).count() < usual)
}

/// The text of a finding that quotes the program's complaint, shortened and with its secrets masked.
fn complaint(when: &str, line: &str) -> String {
    format!("a renewal ran after the release, and {when} it printed: {:.80}", masked(line).trim())
}

/// Whether a line that comes `delay` after a stray renewal reports the timeout of a request that we have delayed, and
/// so is no complaint about that renewal. A line that comes at once is about the renewal's reply, whatever its words.
fn is_about_timeout(line: &str, delay: Micros) -> bool {
    delay > OUTPUT_LAG && TIMEOUTS.are_in(line)
}

/// Whether the program has ended without releasing its lock after we delayed a renewal. No release has then raced with
/// that renewal, so the run cannot rule the hazard out.
fn has_left_without_release(log: &Log) -> bool {
    let Some((since, key)) = log.fired(0) else { return false };
    let mut later = log.requests().filter(|(at, request)| *at >= since && request.key == *key);
    log.end.has_command_ended()
        && later.clone().any(|(_, request)| request.fault == Some(Fault::Hold))
        && later.all(|(_, request)| request.role() != Some(Role::Release))
}

/// Blames the release, and not a race with the renewer, if the work has gone on after it. No join would help then.
fn with_early_release(profile: &Profile, copy: &Activity<'_>, found: Violation) -> Violation {
    let mut leases = copy.ledger.leases.iter().filter(|lease| lease.key == found.key);
    let Some(lease) = leases.rfind(|lease| lease.is_released && lease.until <= found.at) else {
        return found;
    };
    let later = copy.steps.iter().skip_while(|step| step.at <= lease.until + OUTPUT_LAG);
    let next_job = copy.attempts().find(|it| it.at > lease.until).map_or(Micros::MAX, |it| it.at);
    let is_of_this_job = |step: &&WorkDone<'_>| {
        step.at < next_job && step.lease.is_none_or(|it| copy.ledger.leases[it].key == lease.key)
    };
    if later.take_while(is_of_this_job).count() < profile.work.steps_to_notice() {
        return found;
    }
    let text = format!("the lock was released before the work had ended; {}", found.text);
    Violation { text, remedy: RELEASE_LAST.to_owned(), ..found }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;
    use crate::profile::HiddenOutput;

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
        case.profile.hidden_output =
            Some(HiddenOutput { reason: "output is hidden".to_owned(), hint: String::new() });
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
    fn a_release_in_the_middle_of_the_work_is_no_race_with_the_renewer() {
        let case = Case::new(Hazard::RenewalAfterOwnRelease);
        let early = "0 acquire, 100..900 work, 310 release, 550 set";
        case.violated(early, "released before the work had ended");
    }

    #[test]
    fn a_renewal_that_times_out_shows_a_join_only_if_no_release_came_first() {
        let case = Case::new(Hazard::RenewalAfterOwnRelease);
        let timeout = "0 acquire, 100..900 work, 900 hold renew#1, 1300 hang_up, 1320 renew sent=900 abandoned";
        case.held(&format!("{timeout}, 1310 release"));
        case.unknown(&format!("{timeout}, 1000 release"), "did not wait");
        case.unknown(&format!("{timeout}, 1000 release, 1310 release"), "did not wait");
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
