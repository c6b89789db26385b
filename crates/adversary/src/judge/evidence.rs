//! What a judged run proves, given its plan: which hazards it shows, and whether its faults hit.

use leasehold_history::words::duration;
use leasehold_history::{Cause, Severity};
use leasehold_world::counted;

use super::encounter::Seen;
use super::symptoms::blocked_after_kill;
use super::timeline::timeline;
use super::{Judgement, Sign, Symptom, copies, judge};
use crate::log::{Effect, End, Event, Log, MS, Micros, Request, SECOND, rounded};
use crate::play::Play;
use crate::profile::Lock;
use crate::verdict::{Finding, Outcome, Verdict};
use crate::work::{OUTPUT_LAG, Work};
use crate::{Fault, Hazard, Role, Step};

/// A release within this time after a renewal's reply has waited for it.
const JOIN: Micros = 250 * MS;
/// What was on its way when a pause began has arrived after this time.
const SETTLING: Micros = 300 * MS;

const RELEASE_ALL: &str =
    "Release each key on every path, also after an exception or when the next key is denied.";

/// Whether the faults of a run have created the situation that they aim at.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Hit {
    Yes,
    #[default]
    No,
    /// The machine has stalled, which is a fault that is not in the plan.
    Stalled,
    /// The fault has also stopped the work.
    BlockedWork,
}

/// What one run proves.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) hit: Hit,
    pub(crate) findings: Vec<(Hazard, Finding)>,
    /// What is to be said of hazards that it does not show, in place of a plain "clean".
    pub(crate) reservations: Vec<(Hazard, Outcome)>,
    /// Whether two copies have worked at once.
    pub(crate) has_overlap: bool,
    /// Whether the program has got the lock although an imitated rival had it.
    pub(crate) has_passed_rival: bool,
}

/// The hazard that a sign proves, after the faults that had happened by then.
pub(super) fn hazard_of(sign: &Sign, play: &Play, log: &Log) -> Option<Hazard> {
    let has_fired =
        |(index, _): &(usize, &Step)| log.fired(*index).is_some_and(|(at, _)| at <= sign.at);
    let last = play.plan.steps.iter().enumerate().rfind(has_fired).map(|(_, step)| step);
    let symptom = sign.symptom;
    // With copies, the connection is reset. Redisson then waits for its timeout, so its renewer only seems dead.
    let is_at_renewal = play.plan.others == 0 && last.is_some_and(|step| step.role == Role::Renew);
    let is_at_one_node = last.is_some_and(|step| {
        step.is_at_one_node() && matches!(step.fault, Fault::Down | Fault::Partition)
    });
    let fault = last.map(|step| step.fault);

    Some(match (symptom, fault) {
        (Symptom::NotServed | Symptom::WorksOn, Some(Fault::Down)) if is_at_one_node => {
            Hazard::NeedsAllNodes
        }
        (Symptom::NotServed | Symptom::WorksOn, _) if is_at_one_node => Hazard::WaitsForAllNodes,
        (Symptom::WorksOn, Some(Fault::Steal | Fault::Amnesia)) => Hazard::WorksAfterRefusedRenewal,
        (Symptom::WorksOn, Some(Fault::Pause)) => Hazard::WorksAfterPause,
        (Symptom::WorksOn, Some(Fault::Refusal | Fault::Reset | Fault::ReplyLoss))
            if is_at_renewal =>
        {
            Hazard::RenewerDies
        }
        (Symptom::ScriptNotResent, Some(Fault::Scripts)) => Hazard::NeedsScriptCache,
        (Symptom::WorksOn, _) | (Symptom::Overruns, None) => Hazard::WorksAfterExpiry,
        (Symptom::StartsWithout, Some(Fault::Steal | Fault::Busy)) => Hazard::WorksAfterDenial,
        (Symptom::StartsWithout, Some(Fault::ReplyDelay | Fault::SlowReply)) => {
            Hazard::StartsAfterExpiry
        }
        (Symptom::StartsWithout, Some(Fault::Pause)) => Hazard::WorksAfterPause,
        (Symptom::StartsWithout, Some(_)) => Hazard::FailsOpen,
        (Symptom::DeletedRival | Symptom::ChangedRival(Role::Release | Role::Cleanup), _) => {
            Hazard::DeletedByAnothersRelease
        }
        (Symptom::ChangedRival(_), _) => Hazard::RenewsAnothersLock,
        (Symptom::UndidLease, _) => Hazard::DeletedByLateCleanup,
        (Symptom::Stray, _) => Hazard::RenewalAfterOwnRelease,
        (Symptom::RecreatedKey, _) => Hazard::RenewalRecreatesKey,
        (Symptom::NoTtl, _) => Hazard::NoTtl,
        (Symptom::IdleKey, Some(Fault::ReplyLoss)) => Hazard::BlockedByOwnKey,
        (Symptom::Spins, _) => Hazard::RetriesWithoutPause,
        (Symptom::Lost { is_taken: true }, None) if play.plan.is_plain() => {
            Hazard::Logged(Cause::TakenAfterExpiry)
        }
        (Symptom::Lost { is_taken: false }, None) if play.plan.is_plain() => {
            Hazard::Logged(Cause::ExpiredNobodyHolds)
        }
        (Symptom::FutileReleases, None) if play.plan.is_plain() => {
            Hazard::Logged(Cause::ReleaseRefused)
        }
        (Symptom::FutileRenewals, _) => Hazard::ExpiresDespiteRenewals,
        (Symptom::EndlessRenewer, _) => Hazard::RenewerNeverStops,
        (Symptom::LeftKey, _) => Hazard::KeyLeft,
        (Symptom::BlocksAfterCrash, _) => Hazard::CrashBlocksLock,
        (Symptom::FailsAfterRelease, _) => Hazard::ReleaseFailsJob,
        (
            Symptom::NotServed
            | Symptom::Overruns
            | Symptom::FutileReleases
            | Symptom::ScriptNotResent
            | Symptom::StartsWithout
            | Symptom::IdleKey
            | Symptom::Lost { .. }
            | Symptom::UnclearWork
            | Symptom::HarmlessStray,
            _,
        ) => return None,
    })
}

/// Whether a symptom is wrong whatever the faults and the timing were.
fn is_self_evident(symptom: Symptom) -> bool {
    matches!(
        symptom,
        Symptom::DeletedRival | Symptom::ChangedRival(_) | Symptom::UndidLease | Symptom::NoTtl
    )
}

/// A sign may be at another lock than the disturbed one.
fn lock_of<'a>(sign: &Sign, play: &'a Play, judgement: &Judgement) -> &'a Lock {
    &play.profile.locks[judgement.ledger.latest(&sign.key).map_or(play.lock, |lease| lease.lock)]
}

/// Whether a run that goes on can show no more about the hazards that it aims at.
pub(crate) fn is_decided(play: &Play, log: &Log) -> bool {
    let judgement = judge(&play.profile, log);
    let is_shown = |wanted: &Hazard| {
        let is_refuted = judgement.is_served
            && matches!(wanted, Hazard::NeedsAllNodes | Hazard::WaitsForAllNodes);
        let mut signs = judgement.signs.iter().filter(|sign| {
            play.profile.locks[play.lock].allows(*wanted)
                || !lock_of(sign, play, &judgement).allows(*wanted)
        });
        is_refuted || signs.any(|sign| hazard_of(sign, play, log) == Some(*wanted))
    };
    !play.wanted.is_empty() && play.wanted.iter().all(is_shown)
}

/// Why a run proves nothing, if the program has gone on during its pause.
pub(crate) fn escaped_pause(log: &Log) -> Option<Outcome> {
    let (from, ..) = log.faults().find(|(_, fault, _)| fault.pauses())?;
    let pause =
        from + SETTLING..log.time_of(|event| matches!(event, Event::Resumed)).unwrap_or(log.until);
    let mut activity = log.events.iter().filter(|(at, event)| {
        if let Event::Request(request) = event {
            pause.contains(&request.arrived)
        } else {
            pause.contains(at) && matches!(event, Event::Line(_) | Event::Write { .. })
        }
    });
    let reason = "the program went on while its processes were stopped";
    activity.next().map(|_| {
        Outcome::not_checked(reason, "run it directly, not in a container or a build daemon")
    })
}

/// Work without a lease and what is self-evident count in every run; other findings only if `play` wants them.
pub(crate) fn evidence(play: &Play, log: &Log) -> Evidence {
    let Play { profile, plan, wanted, .. } = play;
    if plan.others > 0 {
        return copies::evidence(play, log);
    }
    let lock = &profile.locks[play.lock];
    let seen = [Seen { log, judgement: judge(profile, log) }];
    let judgement = &seen[0].judgement;
    let escaped = escaped_pause(log);
    let since = log.fired(0).map(|(at, _)| at);
    let has_stalled = |lock: &Lock, until: Micros| {
        let from = since.unwrap_or(until - lock.ttl.unwrap_or(0)) - lock.ttl.unwrap_or(0);
        log.has_stalled(lock.tolerated_stall(), from, until)
    };
    let mut hit = if escaped.is_some() { Hit::No } else { hit(play, log, judgement) };
    if hit == Hit::Yes && !plan.steps.is_empty() && has_stalled(lock, log.until) {
        hit = Hit::Stalled;
    }
    let has_begun = plan.steps.is_empty() || log.fired(plan.steps.len() - 1).is_some();
    let mut findings: Vec<(Hazard, Finding)> = Vec::new();
    let mut add = |hazard: Hazard, sign: &Sign, remedy: String| {
        let own = judgement.ledger.latest(&sign.key).map(|lease| lease.lock);
        let index = own.filter(|_| plan.steps.is_empty()).unwrap_or(play.lock);
        let lock = &profile.locks[index];
        let is_work = matches!(sign.symptom, Symptom::WorksOn | Symptom::StartsWithout);
        let is_wanted = has_begun && (wanted.is_empty() || wanted.contains(&hazard));
        let is_sure = is_self_evident(sign.symptom)
            || (is_work || is_wanted) && escaped.is_none() && !has_stalled(lock, sign.at);
        if plan.steps.is_empty() && !is_sure && has_stalled(lock, sign.at) {
            hit = Hit::Stalled;
        }
        let is_allowed = lock_of(sign, play, judgement).allows(hazard);
        // What is allowed at another lock must not take the place of this one's verdict.
        if !is_sure || !lock.is_chosen || (is_allowed && !lock.allows(hazard)) {
            return;
        }
        findings
            .retain(|(known, found)| is_allowed || !(found.is_allowed && known.is_like(hazard)));
        if findings.iter().all(|(known, _)| !known.is_like(hazard)) {
            let timeline = timeline(profile, &seen, sign.at, &sign.key, &sign.text);
            let (text, severity) = (sign.text.clone(), severity(sign, hazard));
            let finding = Finding {
                lock: index,
                plan: plan.clone(),
                text,
                timeline,
                remedy,
                severity,
                is_allowed,
            };
            findings.push((hazard, finding));
        }
    };
    for sign in &judgement.signs {
        let hazard = hazard_of(sign, play, log).filter(|hazard| {
            !matches!(hazard, Hazard::Logged(_)) || !is_explained(*hazard, &sign.key, &seen[0])
        });
        if let Some(hazard) = hazard {
            add(hazard, sign, remedy(sign, hazard, log));
        }
    }
    for logged in log.logged.iter().filter(|logged| judgement.ledger.latest(&logged.key).is_some())
    {
        if !is_explained(logged.hazard, &logged.key, &seen[0]) {
            let text = format!(
                "{} of {} in an undisturbed run",
                counted(logged.count, "lease"),
                logged.key
            );
            let sign =
                Sign { symptom: Symptom::NotServed, at: logged.at, key: logged.key.clone(), text };
            add(logged.hazard, &sign, logged.remedy.clone());
        }
    }
    let reservations = match escaped {
        Some(obstacle) => wanted.iter().map(|hazard| (*hazard, obstacle.clone())).collect(),
        None => reservations(play, log, judgement),
    };
    // A busy rival leaves by itself.
    let has_passed_rival = judgement.has_passed_rival && !plan.has(Fault::Busy);
    Evidence { hit, findings, reservations, has_overlap: false, has_passed_rival }
}

/// A refused release is only a warning, unless none works.
fn severity(sign: &Sign, hazard: Hazard) -> Severity {
    if sign.symptom == Symptom::FutileReleases { Severity::Error } else { hazard.severity() }
}

fn remedy(sign: &Sign, hazard: Hazard, log: &Log) -> String {
    let logged = log.logged.iter().find(|logged| logged.hazard == hazard);
    match logged {
        // The history has compared the tokens.
        Some(logged) if sign.symptom == Symptom::FutileReleases => logged.remedy.clone(),
        _ if hazard == Hazard::KeyLeft => RELEASE_ALL.to_owned(),
        _ => hazard.remedy(),
    }
}

fn reservations(play: &Play, log: &Log, judgement: &Judgement) -> Vec<(Hazard, Outcome)> {
    let reservation = |hazard: Hazard| {
        let waits = matches!(hazard, Hazard::WorksAfterDenial | Hazard::FailsOpen);
        let is_about_work = waits
            || hazard == Hazard::StartsAfterExpiry
            || Hazard::WORK_AFTER_LOSS.contains(&hazard);
        if let Some(sign) = judgement.sign(Symptom::UnclearWork).filter(|_| is_about_work) {
            return Some(Outcome::not_checked(
                &sign.text,
                "say which lines are work with --work REGEX",
            ));
        }
        if judgement.sign(Symptom::Overruns).is_some() && Hazard::WORK_AFTER_LOSS.contains(&hazard)
        {
            return Some(Outcome::not_checked(
                "the work outlasts its lease even without a fault",
                "fix that first",
            ));
        }
        if hazard == Hazard::RenewalAfterOwnRelease && has_left_without_release(log) {
            let reason = "the program ends without a release when a renewal is delayed";
            return Some(Outcome::not_checked(reason, "release the lock on that path too"));
        }
        if let Some(hidden) = &play.profile.hidden_output {
            let work = &play.profile.work;
            let is_stray = judgement.sign(Symptom::HarmlessStray).is_some();
            if hazard == Hazard::RenewalAfterOwnRelease && is_stray {
                let reason = format!("a renewal ran after the release, but {}", hidden.reason);
                return Some(Outcome { reason, ..hidden.clone() });
            }
            if is_about_work && work.writes.is_empty() && !work.has_live_lines() {
                return Some(hidden.clone());
            }
        }
        let remark = if waits && log.end == End::CutOff {
            let patience = duration(play.profile.patience);
            // A service stays whether it has given up or not.
            let what =
                if play.profile.service_time.is_some() { "worked without" } else { "given up on" };
            format!(
                "it had not {what} the lock after {patience}; if it does later, raise --patience"
            )
        } else if hazard == Hazard::CrashBlocksLock {
            let (.., rest) = blocked_after_kill(log, judgement)?;
            format!(
                "after a holder was killed, the lock stayed blocked for {}",
                duration(rounded(rest))
            )
        } else if hazard == Hazard::RenewalAfterOwnRelease {
            judgement.sign(Symptom::HarmlessStray)?;
            "a renewal can run after the release; it stored nothing, and no complaint was seen"
                .to_owned()
        } else {
            return None;
        };
        Some(Outcome::new(Verdict::Clean, remark, ""))
    };
    play.wanted.iter().filter_map(|hazard| Some((*hazard, reservation(*hazard)?))).collect()
}

fn has_left_without_release(log: &Log) -> bool {
    let Some((since, key)) = log.fired(0) else { return false };
    let mut later = log.requests().filter(|(at, request)| *at >= since && request.key == *key);
    matches!(log.end, End::Exited(_) | End::Stopped)
        && later.clone().any(|(_, request)| request.fault == Some(Fault::Hold))
        && later.all(|(_, request)| request.role() != Some(Role::Release))
}

/// Whether the proxy, which also sees replies and output, knows better than the history.
fn is_explained(logged: Hazard, key: &str, Seen { log, judgement }: &Seen<'_>) -> bool {
    let is_expiry = matches!(
        logged,
        Hazard::Logged(
            Cause::TakenAfterExpiry
                | Cause::ExpiredNobodyHolds
                | Cause::NeverReleased
                | Cause::WriteRefused
        )
    );
    let mut leases = judgement.ledger.leases.iter();
    let is_of_shutdown =
        log.end == End::Stopped && !leases.any(|lease| lease.has_expired(log.until));
    let is_futile = judgement.sign(Symptom::FutileRenewals).is_some_and(|sign| sign.key == key);
    matches!(
        logged,
        Hazard::RenewalAfterOwnRelease
            | Hazard::RenewerNeverStops
            | Hazard::NoTtl
            | Hazard::ExpiresDespiteRenewals
            | Hazard::Logged(Cause::LongHold | Cause::Contention)
    ) || (is_expiry && (is_futile || is_of_shutdown))
        || (logged == Hazard::Logged(Cause::GoneEarly) && stores_new_values(key, log))
}

/// A renewal may store a new value, such as the progress of the job. In a log, that looks like a key that was gone.
/// The probes show that it was there whenever its holder came back.
fn stores_new_values(key: &str, log: &Log) -> bool {
    let of_holders = log.requests().map(|(_, request)| request).filter(|request| {
        request.key == key
            && request.error.is_none()
            && matches!(request.role(), Some(Role::Renew | Role::Release))
    });
    let effects: Vec<Effect> = of_holders.map(Request::effect).collect();
    effects.contains(&Effect::Replaced)
        && effects.iter().all(|effect| !matches!(effect, Effect::None | Effect::Added))
}

fn hit(play: &Play, log: &Log, judgement: &Judgement) -> Hit {
    let (lock, plan) = (&play.profile.locks[play.lock], &play.plan);
    if !matches!(log.end, End::Exited(_) | End::CutOff | End::Decided | End::Stopped) {
        return Hit::No;
    }
    let is_hit = |(index, step): (usize, &Step)| {
        let has_fired = log.fired(index).is_some();
        let mut met = log.requests().filter(|(_, request)| request.fault == Some(step.fault));
        match (step.fault, step.role) {
            (Fault::Hold, _) if has_killed_renewal(log, index) => true,
            (Fault::Hold, _) => met.any(|(at, held)| {
                has_raced(lock, log, at, held)
                    || has_held_work(&play.profile.work, judgement, at, held)
            }),
            // A program that sends no clean-up has none that could be late.
            (Fault::Late, Role::Cleanup) if index > 0 => true,
            (Fault::Steal, Role::Acquire) => judgement.has_met_rival,
            (
                Fault::ReplyLoss | Fault::ReplyDelay | Fault::SlowReply | Fault::Kill,
                Role::Acquire,
            ) if index == 0 => met.any(|(_, request)| request.effect() == Effect::Added),
            _ => has_fired,
        }
    };
    if !plan.steps.iter().enumerate().all(is_hit) {
        Hit::No
    } else if log.events.iter().any(|(_, event)| matches!(event, Event::WriteBlocked)) {
        Hit::BlockedWork
    } else {
        Hit::Yes
    }
}

/// Whether a held renewal has never run, although its release was answered. The proxy lets it run before that
/// answer, so the client has had the server close its connection, as our own library does.
fn has_killed_renewal(log: &Log, step: usize) -> bool {
    let Some((since, key)) = log.fired(step) else { return false };
    let later = log.requests().filter(|(at, request)| *at >= since && request.key == *key);
    let mut later = later.map(|(_, request)| request);
    !matches!(log.end, End::Exited(None | Some(1..)))
        && later.clone().all(|request| request.role() != Some(Role::Renew))
        && later.any(|request| {
            request.role() == Some(Role::Release)
                && request.replied.is_some()
                && !request.is_abandoned
        })
}

/// Whether the work stood still while a renewal was held, and went on when that ran `at` this time. Then the
/// work itself renews, so its release cannot overtake a renewal.
fn has_held_work(work: &Work, judgement: &Judgement, at: Micros, held: &Request) -> bool {
    let next = judgement.steps.iter().find(|step| step.at > held.arrived + OUTPUT_LAG);
    !held.is_abandoned
        && work.gap > 0
        && at - held.arrived > work.time_to_notice()
        && next.is_some_and(|step| {
            (at..at + work.gap + OUTPUT_LAG).contains(&step.at) && step.lease.is_some()
        })
}

/// Whether the program wanted to release while a renewal was held, which ran `at` this time.
fn has_raced(lock: &Lock, log: &Log, at: Micros, held: &Request) -> bool {
    let later = log.requests().map(|(_, request)| request).filter(|other| {
        let is_own = held.token.zip(other.token).is_none_or(|(one, other)| one == other);
        (other.node, &other.key) == (held.node, &held.key) && is_own && other.arrived > held.arrived
    });
    let arrivals = |role| {
        later.clone().filter(move |other| other.role() == Some(role)).map(|other| other.arrived)
    };
    let Some(release) = arrivals(Role::Release).min() else { return false };
    // A renewal just before the release repeats the held one, or is the last tick of its timer.
    let went_on = arrivals(Role::Renew).any(|renewal| renewal < release - JOIN);
    let tail =
        lock.longest(|lease| if lease.steps > 0 { lease.length - lease.last_step } else { 0 });
    let was_waiting = release <= at + JOIN + tail.min(SECOND);
    let has_outlasted_work = at - held.arrived >= lock.longest(|lease| lease.quiet);
    release < at && !held.is_abandoned || !went_on && (was_waiting || has_outlasted_work)
}
