//! How the program stops its renewer and releases its lock, and what that shows about its token and its connections.

use leasehold_program_tester::{
    Answer, Experiment, Fault, Hazard, Micros, Observed, Role, SECOND, Sent,
};

use super::{
    Basis, Evidence, NOISE, Observation, RELEASES, acquisition, disturbed, first, renewal, rounds,
    seconds, work,
};

/// A renewal is held while the work ends, but only for as long as the lease allows.
const HOLD_BRIEFLY: Experiment = Experiment::LastRenewal(Fault::Hold);
/// The last renewal of a job is held for all of `--patience`, which shows a wait with a timeout.
const HOLD_LONG: Experiment = Experiment::LastRenewal(Fault::LongHold);

/// The release meets the key of an earlier run.
pub(super) fn replace_key() -> Experiment {
    first(Answer::DeniedForGood, Role::Release)
}

fn lose_reply() -> Experiment {
    first(Answer::ReplyLost, Role::Release)
}

pub(super) fn fields(evidence: Evidence<'_>) -> Vec<Observation> {
    let mut fields = Vec::from(
        [token, acquire, release, connection, on_disconnect].map(|field| field(evidence)),
    );
    if evidence.renews() {
        fields.extend(stop(evidence));
        fields.push(cancel(evidence));
    }
    fields
}

pub(super) fn has_constant_token(evidence: Evidence<'_>) -> Option<bool> {
    let run = evidence.run(replace_key()).or_else(|| evidence.run(renewal::refuse_renewals()))?;
    let of_rival = disturbed(run)?.value_before?;
    Some(run.requests.iter().any(|own| own.ran < 0 && own.value_after == Some(of_rival)))
}

fn token(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "options.token";
    match has_constant_token(evidence) {
        Some(true) => Observation::seen(FIELD, "constant", "two processes stored the same value")
            .causing(Hazard::DeletedByAnothersRelease),
        Some(false) => Observation::assumed(
            FIELD,
            "unique",
            "two processes stored different values; make sure that it is random, no PID or time, and new for each acquisition",
        ),
        None => Observation::unseen(
            FIELD,
            "constant",
            "write \"unique\" if each acquisition draws a random value",
        ),
    }
}

fn acquire(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "options.acquire";
    // A second command does no harm if the first has stored a placeholder with a TTL, which only a crash shows.
    let has_gap = evidence.lock.is_acquired_in_two_steps() && !evidence.lacks(Hazard::NoTtl);
    if has_gap || evidence.has(Hazard::NoTtl) {
        Observation::seen(
            FIELD,
            "setnx_then_expire",
            "one command stored the key, and another set its TTL",
        )
        .causing(Hazard::NoTtl)
    } else {
        Observation::seen(FIELD, "set_nx_px", "one command stored the key with its TTL")
    }
}

fn release(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "options.release";
    let last_request = evidence
        .run(replace_key())
        .and_then(|run| run.requests.iter().take_while(|it| !it.has_met_fault).last());
    if !evidence.lock.is_ever_released() {
        Observation::unseen(
            FIELD,
            "del",
            "no release was sent; write \"compare\" if there is none, or a script compares the token",
        )
    } else if evidence.lacks(Hazard::DeletedByAnothersRelease) {
        Observation::seen(FIELD, "compare", "the release left a rival's key alone")
    } else if !evidence.has(Hazard::DeletedByAnothersRelease)
        || has_constant_token(evidence) != Some(false)
    {
        Observation::unseen(
            FIELD,
            "del",
            "write \"compare\" if a script compares the token before it deletes",
        )
    } else if last_request.is_some_and(|it| it.role == Role::Check) {
        Observation::seen(FIELD, "get_then_del", "it read the key, and then deleted a rival's")
            .causing(Hazard::DeletedByAnothersRelease)
    } else if evidence
        .run(replace_key())
        .and_then(disturbed)
        .is_some_and(|it| it.value_after.is_some())
    {
        Observation::unseen(
            FIELD,
            "del",
            "it deleted a rival's key only in some runs; see whether two tokens can be equal",
        )
    } else {
        Observation::seen(FIELD, "del", "it deleted a rival's key")
            .causing(Hazard::DeletedByAnothersRelease)
    }
}

fn on_disconnect(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "calls.on_disconnect";
    let observation = match evidence.run(lose_reply()).map(|run| rounds(run, RELEASES).count() > 1)
    {
        // Without a timeout, a call of the model that resends would never fail. Real clients give up at some point.
        Some(true) if acquisition::timeout(evidence).is("never") => Observation::unseen(
            FIELD,
            "either",
            "a release was sent again; write \"resend\" if your client never gives up",
        ),
        Some(true) => {
            Observation::seen(FIELD, "resend", "a release whose connection failed was sent again")
        }
        Some(false) if renewal::is_sent_once(evidence) => {
            Observation::seen(FIELD, "fail", "a release whose connection failed was not sent again")
        }
        Some(false) | None => Observation::unseen(
            FIELD,
            "either",
            "look up whether your client resends after a failed connection",
        ),
    };
    observation.or(["either"])
}

/// A held renewal, and the release that was sent to its server while the client still awaited it.
fn race(run: &Observed) -> Option<(&Sent, &Sent)> {
    let mut held = run.requests.iter().filter(|it| it.has_met_fault);
    held.find_map(|held| {
        // A long hold ends when the client hangs up, and a brief one does not tell when that was.
        let awaited_until = match (held.is_abandoned, run.plan.has(Fault::LongHold)) {
            (false, _) => held.ran,
            (true, true) if has_waited_until_exit(run, held) => held.ran + 1,
            (true, true) => held.ran - NOISE,
            (true, false) => return None,
        };
        let is_early = |it: &&Sent| {
            it.role == Role::Release
                && it.node == held.node
                && (held.sent..awaited_until).contains(&it.sent)
        };
        let release = run.requests.iter().find(is_early)?;
        (!has_had_majority(run, held, release.sent)).then_some((held, release))
    })
}

/// Whether most servers had answered the round of a `held` renewal by this time. Its call may have returned then, since the
/// holds of a round do not all end at once.
fn has_had_majority(run: &Observed, held: &Sent, at: Micros) -> bool {
    let round = run
        .requests
        .iter()
        .filter(|it| it.role == held.role && (it.sent - held.sent).abs() < NOISE);
    2 * round.clone().filter(|it| it.ran < at && !it.is_abandoned).count() > round.count()
}

/// Whether only the exit of the program has ended a hold, well after a cancel at the end of the work would have.
fn has_waited_until_exit(run: &Observed, held: &Sent) -> bool {
    held.ran > SECOND && run.exit.is_some_and(|exit| exit < held.ran + NOISE)
}

fn races(evidence: Evidence<'_>) -> impl Iterator<Item = (&Sent, &Sent)> {
    evidence.runs(HOLD_BRIEFLY).chain(evidence.runs(HOLD_LONG)).filter_map(race)
}

/// Whether the program has had the chance to hear that a renewal ran after its release.
pub(super) fn has_awaited_stray(evidence: Evidence<'_>) -> bool {
    evidence.runs(HOLD_BRIEFLY).filter_map(race).any(|(held, release)| release.ran < held.ran)
}

fn connection(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "calls.connection";
    let has_late_command =
        evidence.has(Hazard::RenewalAfterOwnRelease) || evidence.has(Hazard::DeletedByLateCleanup);
    if has_late_command || races(evidence).any(|(held, release)| release.ran < held.ran) {
        Observation::seen(FIELD, "pool", "a later command overtook a delayed one")
    } else if races(evidence).next().is_some() {
        Observation::seen(FIELD, "single", "the release queued behind a held renewal")
    } else {
        Observation::unseen(FIELD, "pool", "write \"single\" if all commands share one connection")
    }
}

/// How long the stop waits between the end of the work and a release that has not awaited the renewal.
fn sleep(evidence: Evidence<'_>) -> Option<Micros> {
    let pace = evidence.pace()?;
    let (_, usual) = evidence.results.profile.around_work(evidence.lock);
    let with_hold =
        evidence.run(HOLD_LONG).and_then(|run| Some(race(run)?.1.sent - run.steps.last()?));
    let is_timeout = !evidence.runs(HOLD_BRIEFLY).any(|run| race(run).is_some());
    let wait = if is_timeout { with_hold.or(usual) } else { usual };
    Some(wait? - pace).filter(|sleep| *sleep > pace + NOISE)
}

fn stop(evidence: Evidence<'_>) -> Vec<Observation> {
    let steps = |steps: &[&str], basis, comment| {
        Observation::new("lifecycle.stop", format!("{steps:?}"), basis, comment)
    };
    // A join also ends when its renewal times out, which need not close the connection.
    let timeout = renewal::timeout(evidence).as_time().unwrap_or(Micros::MAX);
    let is_awaited = |(held, release): &(&Sent, &Sent)| release.sent - held.sent + NOISE < timeout;
    let has_overtaken = evidence.has(Hazard::RenewalAfterOwnRelease)
        || races(evidence).filter(is_awaited).any(|(held, release)| release.ran < held.ran);
    if has_overtaken || evidence.runs(HOLD_BRIEFLY).filter_map(race).any(|race| is_awaited(&race)) {
        // A join ends at once if the cancel abandons the renewal, and early if the call times out without hanging up.
        let may_be_join = !has_awaited_stray(evidence);
        let without_join =
            ["cancel, release", "sleep, release"].into_iter().chain(may_be_join.then_some("join"));
        let comment = "the release was sent while a renewal was under way";
        return match sleep(evidence) {
            Some(time) => vec![
                steps(&["cancel", "sleep", "release"], Basis::Observed, comment)
                    .or(without_join)
                    .causing(Hazard::RenewalAfterOwnRelease),
                Observation::seen(
                    "lifecycle.sleep",
                    &seconds(time),
                    "the time between the work and the release",
                ),
            ],
            None => vec![
                steps(&["cancel", "release"], Basis::Observed, comment)
                    .or(without_join)
                    .causing(Hazard::RenewalAfterOwnRelease),
            ],
        };
    }
    let has_waited = evidence.run(HOLD_BRIEFLY).is_some() || work::waits_for_renewal(evidence);
    let is_in_doubt =
        evidence.outcome(Hazard::RenewalAfterOwnRelease).is_some_and(|it| it.is_in_doubt);
    vec![if evidence.lock.is_kept_until_exit() {
        let comment = "it keeps the lock until it exits; add \"join\" if it never releases, or first waits until the renewer has ended";
        steps(&["cancel", "release"], Basis::NotObserved, comment)
    } else if has_waited && !is_in_doubt {
        let comment = "no release came during a renewal; make sure that it waits until the renewer has ended, without a timeout, and also after an error of the work";
        steps(&["cancel", "join", "release"], Basis::Assumed, comment)
    } else {
        steps(
            &["cancel", "release"],
            Basis::NotObserved,
            "add \"join\" if the release waits until the renewer has ended",
        )
    }]
}

fn cancel(evidence: Evidence<'_>) -> Observation {
    const FIELD: &str = "options.cancel";
    let held = |experiment| evidence.run(experiment).and_then(disturbed);
    let mut briefly = evidence.runs(HOLD_BRIEFLY).filter_map(disturbed).peekable();
    if briefly.peek().is_some() && briefly.all(|held| !held.is_abandoned)
        || work::waits_for_renewal(evidence)
    {
        return Observation::seen(
            FIELD,
            "waits",
            "the end of the work did not abort a held renewal",
        )
        .or(races(evidence).next().map(|_| "abandons"));
    }
    match held(HOLD_LONG).zip(held(renewal::delay_one_renewal())) {
        Some((last, early)) if last.is_abandoned && last.ran + 2 * NOISE < early.ran => {
            Observation::seen(FIELD, "abandons", "it hung up on a held renewal when the work ended")
        }
        Some(_) | None => Observation::unseen(
            FIELD,
            "abandons",
            "write \"waits\" if the cancel does not abort a renewal that has begun",
        ),
    }
}
