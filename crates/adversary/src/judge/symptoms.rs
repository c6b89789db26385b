//! The rules that need the whole course of a lease, or the end of the run.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_history::words::duration;
use leasehold_world::counted;

use super::ledger::Lease;
use super::{Judgement, Symptom};
use crate::inference::template::{message, template};
use crate::log::{Effect, End, Event, Log, MS, Micros, NEVER, Request, SECOND, tokens};
use crate::profile::{Lock, Profile};
use crate::secrets::masked;
use crate::work::{GRACE, OUTPUT_LAG};
use crate::{Fault, Role};

/// Without visible work, a shorter lease cannot be told from an attempt that was given up.
pub(crate) const SHORTEST_SILENT_LEASE: Micros = 100 * MS;
/// A crash may block a lock for this long, or for a hundred jobs, without a warning.
const LONGEST_BLOCK: Micros = 300 * SECOND;

pub(crate) fn of_whole_run(profile: &Profile, log: &Log, judgement: &mut Judgement) {
    let is_over = matches!(log.end, End::Exited(_) | End::CutOff | End::Stopped);
    for (index, lease) in judgement.ledger.leases.clone().iter().enumerate() {
        let lock = &profile.locks[lease.lock];
        if let Some(text) = futile_renewals(log, lease) {
            judgement.add(Symptom::FutileRenewals, lease.until, &lease.key, text);
        } else if let Some(back) = return_after_expiry(log, lease) {
            let mut later =
                judgement.ledger.leases[index + 1..].iter().take_while(|other| other.from < back);
            let is_taken = later.any(|other| other.key == lease.key && other.token != lease.token);
            let (age, late) = (duration(lease.until - lease.from), duration(back - lease.until));
            let text =
                format!("a lease expired after {age}, and its holder came back {late} later");
            judgement.add(Symptom::Lost { is_taken }, back, &lease.key, text);
        }
        if matches!(log.end, End::Exited(_) | End::Stopped)
            && is_leaked(lock, log, judgement, index)
        {
            let text = format!(
                "one lease was renewed {} until the program ended, but all others were released",
                counted(lease.renewals.len(), "time")
            );
            judgement.add(Symptom::EndlessRenewer, lease.last_grant(), &lease.key, text);
        }
    }
    endless_strays(profile, judgement);
    left_key(profile, log, judgement);
    futile_releases(profile, log, judgement);
    after_kill(profile, log, judgement);
    after_lost_release(log, judgement);
    late_complaint(profile, log, judgement);
    if log.end != End::Running {
        unclear_work(profile, log, judgement);
    }
    service(profile, log, judgement, is_over);
    if let Some(key) = judgement.ledger.key_without_ttl().cloned()
        && matches!(log.end, End::Exited(_))
    {
        judgement.add(Symptom::NoTtl, log.until, &key, "its key stays without a TTL");
    }
    if let Some((at, request)) = unknown_script(log).filter(|_| is_over) {
        let what = request.role().map_or("request", Role::text);
        let text = format!("its {what} got NOSCRIPT, and was not sent again");
        judgement.add(Symptom::ScriptNotResent, at, &request.key, text);
    }
}

/// A lease that the program has not released on a path of failure: after another key was denied, or before it went
/// on to its next job.
fn left_key(profile: &Profile, log: &Log, judgement: &mut Judgement) {
    let is_reachable =
        log.faults().all(|(_, fault, role)| (fault, role) == (Fault::Steal, Role::Acquire));
    if !is_reachable || !matches!(log.end, End::Exited(_)) {
        return;
    }
    let leases = &judgement.ledger.leases;
    let left = leases.iter().enumerate().find(|(index, lease)| {
        let lock = &profile.locks[lease.lock];
        let is_owed = match log.fired(0) {
            Some((denied, key)) => {
                lease.key != *key
                    && lease.from <= denied
                    && lock.leases().all(|usual| usual.is_released)
                    && judgement.steps.iter().all(|step| step.at < denied)
            }
            None => leases[index + 1..]
                .iter()
                .any(|later| later.lock == lease.lock && later.is_released),
        };
        is_owed
            && !lease.is_released
            && lease.let_go.is_none()
            && (log.until..NEVER).contains(&lease.until)
    });
    if let Some((_, lease)) = left {
        let (key, rest) = (lease.key.clone(), duration(lease.until - log.until));
        let text = format!("it ended without releasing {key}, which stays locked for {rest}");
        judgement.add(Symptom::LeftKey, log.until, &key, text);
    }
}

/// A job has ended with a release that left its key, and no request of that kind has ever had an effect. A test
/// that releases another's lock on purpose has releases that work, too.
fn futile_releases(profile: &Profile, log: &Log, judgement: &mut Judgement) {
    if !matches!(log.end, End::Exited(_) | End::Stopped) {
        return;
    }
    let effective = log.requests().filter(|(_, request)| request.effect() != Effect::None);
    let effective: BTreeSet<&str> = effective.map(|(_, request)| &*request.signature).collect();
    let futile = log.requests().find(|(at, request)| {
        let is_ineffective =
            request.role() == Some(Role::Release) && !effective.contains(&*request.signature);
        let ends_job = |(index, lease): (usize, &Lease)| {
            let is_left = lease.key == request.key && lease.covers(*at) && !lease.is_released;
            is_left
                && lease.last_grant() < *at
                && match judgement.steps_of(index).last() {
                    Some(step) => step < at + OUTPUT_LAG,
                    None => profile.locks[lease.lock].is_confirmed,
                }
        };
        is_ineffective && judgement.ledger.leases.iter().enumerate().any(ends_job)
    });
    if let Some((at, request)) = futile {
        let text =
            format!("its release left {} locked, and no release had any effect", request.key);
        judgement.add(Symptom::FutileReleases, at, &request.key, text);
    }
}

/// The lease of a holder that was killed, with the time of that, and how long the lock then stays blocked.
pub(crate) fn blocked_after_kill<'a>(
    log: &Log,
    judgement: &'a Judgement,
) -> Option<(&'a Lease, Micros, Micros)> {
    let (killed, ..) = log.faults().find(|(_, fault, _)| *fault == Fault::Kill)?;
    let lease = judgement.ledger.latest(log.fired(0)?.1)?;
    let killed = killed.max(lease.last_grant());
    (killed..NEVER).contains(&lease.until).then_some((lease, killed, lease.until - killed))
}

fn after_kill(profile: &Profile, log: &Log, judgement: &mut Judgement) {
    let Some((lease, killed, rest)) = blocked_after_kill(log, judgement) else { return };
    let job = profile.locks[lease.lock].longest(|lease| lease.length);
    let measure = match lease.ttl {
        Some(ttl) if rest > 3 * ttl => format!("its first TTL was {}", duration(ttl)),
        _ if rest > LONGEST_BLOCK.max(100 * job) + SECOND => {
            format!("a job takes {}", duration(job))
        }
        _ => return,
    };
    let text = format!(
        "after the holder was killed, the lock stays blocked for {}; {measure}",
        duration(rest)
    );
    judgement.add(Symptom::BlocksAfterCrash, killed, &lease.key.clone(), text);
}

fn after_lost_release(log: &Log, judgement: &mut Judgement) {
    let is_lost = log.faults().map(|(_, fault, role)| (fault, role)).next()
        == Some((Fault::ReplyLoss, Role::Release));
    if let (End::Exited(Some(code @ 1..)), Some((_, key))) =
        (log.end, log.fired(0).filter(|_| is_lost))
    {
        let text = format!(
            "its work was done and its release had run, but it ended with exit code {code}"
        );
        judgement.add(Symptom::FailsAfterRelease, log.until, key, text);
    }
}

/// When the holder of an expired lease first renews or releases it.
fn return_after_expiry(log: &Log, lease: &Lease) -> Option<Micros> {
    if !lease.has_expired(log.until) || lease.let_go.is_some_and(|end| end < lease.until) {
        return None;
    }
    let renewal = log.requests().find(|(at, request)| {
        *at > lease.until
            && (&request.key, request.token, request.role())
                == (&lease.key, Some(lease.token), Some(Role::Renew))
    });
    renewal.map(|(at, _)| at).into_iter().chain(lease.let_go).min()
}

/// Why a lease has expired although a renewal reached its key in time.
fn futile_renewals(log: &Log, lease: &Lease) -> Option<String> {
    let ttl = lease.ttl.filter(|_| lease.has_expired(log.until))?;
    let first = log.events.partition_point(|(at, _)| *at <= lease.until);
    let during = log.events[..first].iter().rev().take_while(|(at, _)| *at >= lease.from);
    let (at, last) = during.into_iter().find_map(|(at, event)| {
        let Event::Request(request) = event else { return None };
        let is_own = request.token.is_none_or(|token| token == lease.token);
        let is_renewal = request.key == lease.key && request.role() == Some(Role::Renew) && is_own;
        (is_renewal && request.error.is_none()).then_some((*at, request))
    })?;
    if !tokens(&last.before).contains(&lease.token)
        || lease.let_go.is_some_and(|end| end < lease.until)
    {
        return None;
    }
    if last.effect() == Effect::None {
        // In the millisecond of a grant, a renewal sets the TTL that the key has.
        let is_futile = at - lease.last_grant() > 20 * MS && lease.until - at < ttl - 20 * MS;
        return is_futile
            .then(|| "a renewal changed nothing, although the key had its token".to_owned());
    }
    // A release may only shorten the TTL. A renewer would come back.
    if lease.let_go.is_none()
        && return_after_expiry(log, lease).is_none()
        && lease.renewals.len() > 1
    {
        return None;
    }
    let granted = last.after.as_ref()?.expires - at;
    let interval = (lease.last_grant() - lease.from).checked_div(lease.renewals.len() as Micros)?;
    (granted < ttl * 3 / 4 && granted < interval * 5 / 4 && last.fault.is_none()).then(|| {
        let (granted, ttl, interval) = (duration(granted), duration(ttl), duration(interval));
        format!("renewals came every {interval}, but the last set {granted} of a TTL of {ttl}")
    })
}

/// Whether a lease is still renewed at the end, without work and for far longer than the others last.
fn is_leaked(lock: &Lock, log: &Log, judgement: &Judgement, index: usize) -> bool {
    let leases = &judgement.ledger.leases;
    let lease = &leases[index];
    if lease.let_go.is_some() || lease.renewals.len() < 3 {
        return false;
    }
    let others = leases.iter().filter(|other| other.lock == lease.lock && other.is_released);
    let Some(longest) = others.map(|other| other.until - other.from).max() else { return false };
    let busy_until = judgement.steps_of(index).last().unwrap_or(lease.from);
    let is_last = leases[index + 1..].iter().all(|later| later.key != lease.key);
    let hidden_work = if lock.has_work() { 0 } else { 2 * longest };
    is_last
        && lease.until + lease.ttl.unwrap_or(0) > log.until
        && lease.last_grant() - busy_until > hidden_work.max(lease.ttl.unwrap_or(0))
}

/// Test runners print what a thread has raised only at their end. Such a line is about a stray renewal if
/// it names a failure, of a lock or right after that renewal, and nothing else has gone wrong.
fn late_complaint(profile: &Profile, log: &Log, judgement: &mut Judgement) {
    let Some(stray) = judgement.sign(Symptom::HarmlessStray).cloned() else { return };
    if judgement.ledger.leases.iter().any(|lease| lease.has_expired(log.until))
        || log.requests().any(|(_, request)| {
            request.is_abandoned || request.error.as_ref().is_some_and(|code| code != "NOSCRIPT")
        })
    {
        return;
    }
    let complaint = log.lines().filter(|(at, _)| *at > stray.at).find(|(at, line)| {
        let text = line.to_lowercase();
        let has = |words: &[&str]| words.iter().any(|word| text.contains(word));
        (at - stray.at < 20 * MS || has(&["lock", "lease", "renew", "extend", "refresh"]))
            && has(&["error", "exception", "fail", "taken", "lost"])
            && !is_about_timeout(line, at - stray.at)
            && !profile.is_usual(line)
    });
    if let Some((at, line)) = complaint {
        let text = format!(
            "a renewal ran after the release, and later it printed: {:.80}",
            masked(line).trim()
        );
        judgement.add(Symptom::Stray, at, &stray.key, text);
    }
}

/// Whether a line that comes so long after a stray renewal is about a request that the test has delayed. A complaint
/// about the renewal's reply comes at once, whatever its words.
pub(super) fn is_about_timeout(line: &str, delay: Micros) -> bool {
    delay > OUTPUT_LAG
        && ["timeout", "timed out", "deadline"]
            .iter()
            .any(|word| line.to_lowercase().contains(word))
}

/// A line of work may change a word once the lock is lost. But so may one that says that the work is skipped.
fn unclear_work(profile: &Profile, log: &Log, judgement: &mut Judgement) {
    let Some((since, key)) = log.fired(0) else { return };
    let resembles_work = |line: &str| {
        profile.work.lines.iter().any(|work| {
            let shared = work.split(' ').filter(|word| line.split(' ').any(|other| other == *word));
            let message = message(work);
            let is_related =
                message.is_empty() || shared.clone().any(|word| message.contains(&word));
            is_related && shared.count() * 2 > work.split(' ').count()
        })
    };
    let mut streaks: BTreeMap<String, (Micros, usize)> = BTreeMap::new();
    for (at, line) in log.lines().filter(|(at, _)| *at > since) {
        let kind = template(line);
        let is_covered = || judgement.ledger.latest(key).is_some_and(|lease| lease.covers(at));
        if !resembles_work(&kind) || profile.is_usual(line) || is_covered() {
            continue;
        }
        let (first, count) = streaks.entry(kind.clone()).or_insert((at, 0));
        *count += 1;
        if *count >= profile.work.steps_to_notice() && at - *first > GRACE {
            let kind = template(&masked(line));
            let text = format!("lines like \"{kind:.60}\" go on without a lease, and may be work");
            return judgement.add(Symptom::UnclearWork, at, key, text);
        }
    }
}

/// A renewer that outlives its release by a TTL.
fn endless_strays(profile: &Profile, judgement: &mut Judgement) {
    let found = judgement.strays.iter().find_map(|(at, key, token)| {
        let lease = &judgement.ledger.leases[judgement.ledger.lease_of(key, (*token)?)?];
        let lock = &profile.locks[lease.lock];
        let late = at - lease.let_go?;
        let same = judgement.strays.iter().filter(|other| (&other.1, &other.2) == (key, token));
        let rounds = same.filter(|other| Some(other.0) > lease.let_go).count() / lock.nodes.len();
        (late > lock.ttl? && rounds >= 3).then(|| (*at, key.clone(), late))
    });
    if let Some((at, key, late)) = found {
        let text = format!("renewals still came {} after the release", duration(late));
        judgement.add(Symptom::EndlessRenewer, at, &key, text);
    }
}

/// Whether the leases of the disturbed lock have run their usual course since the first fault.
fn service(profile: &Profile, log: &Log, judgement: &mut Judgement, is_over: bool) {
    let Some((since, key)) = log.fired(0) else { return };
    let lock = log.events.iter().find_map(|(_, event)| {
        if let Event::Fault { lock, .. } = event { Some(*lock) } else { None }
    });
    let Some(lock) = lock else { return };
    let leases = judgement.ledger.leases.iter().enumerate();
    let later = leases.filter(|(_, lease)| lease.until >= since && lease.lock == lock);
    let lock = &profile.locks[lock];
    let mut served = later.clone().filter(|(index, lease)| {
        is_served(profile, log, lease, judgement.steps_of(*index).count(), is_over)
    });
    let is_any_served = served.clone().next().is_some();
    let is_kept = served.any(|(_, lease)| lock.interval.is_none() || !lease.renewals.is_empty());
    let usually_lasts = lock.leases().all(|usual| usual.is_released && !usual.has_expired);
    let mut lost = later.map(|(_, lease)| lease).filter(|lease| lease.has_expired(log.until));
    if let Some(lease) = lost.next().filter(|_| usually_lasts).cloned() {
        judgement.add(
            Symptom::NotServed,
            lease.until,
            &lease.key,
            "a lease expired before its release",
        );
    } else if is_over && !is_any_served {
        let text = format!("no job was done under the lock in {}", duration(log.until - since));
        judgement.add(Symptom::NotServed, log.until, key, text);
    }
    judgement.is_served = is_kept;
}

/// Whether a lease with so many steps of work is like one of an undisturbed run.
fn is_served(profile: &Profile, log: &Log, lease: &Lease, steps: usize, is_over: bool) -> bool {
    let lock = &profile.locks[lease.lock];
    let sees_work = lock.has_work() && profile.can_attribute(lock);
    let mut usual = lock.leases().filter(|usual| !sees_work || usual.steps > 0);
    let percent = if lock.is_steady() { 80 } else { 50 };
    let has_steps = usual.clone().any(|usual| steps * 100 >= usual.steps * percent as usize);
    let length = lease.until.min(log.until) - lease.from;
    let has_length = usual.clone().any(|usual| length * 100 >= usual.length * percent);
    if lease.is_released {
        return if sees_work { steps > 0 && (has_steps || has_length) } else { has_length };
    }
    let is_active = if sees_work { steps > 0 } else { !lease.renewals.is_empty() };
    let is_left = usual.any(|usual| !usual.is_released) && (!sees_work || has_steps);
    is_over && (is_left || log.end == End::CutOff && lease.covers(log.until) && is_active)
}

/// The first request that got NOSCRIPT and then ran at no server.
fn unknown_script(log: &Log) -> Option<(Micros, &Request)> {
    let on_locks = log.requests().filter(|(_, request)| request.part.is_some());
    let mut refused =
        on_locks.clone().filter(|(_, request)| request.error.as_deref() == Some("NOSCRIPT"));
    let (at, request) = refused.next()?;
    let is_resent = on_locks.into_iter().any(|(later, other)| {
        later > at
            && (&other.key, &other.signature) == (&request.key, &request.signature)
            && request.token.is_none_or(|token| other.token == Some(token))
            && other.error.is_none()
    });
    (!is_resent).then_some((at, request))
}
