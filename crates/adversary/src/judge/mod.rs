//! The rules that judge a run. They do no I/O, and only `evidence` and `copies` know its plan.
//!
//! The main one: each step of work needs a lease that a majority has granted and that has not ended.
//! With several copies, `encounter` adds: no two may work at once under the same lock.

pub(crate) mod copies;
pub(crate) mod encounter;
pub(crate) mod ending;
pub(crate) mod evidence;
pub(crate) mod ledger;
pub(crate) mod symptoms;
pub(crate) mod timeline;
pub(crate) mod waiter;

use std::collections::BTreeMap;

use leasehold_history::words::duration;
use leasehold_world::counted;

use crate::Role;
use crate::log::{Effect, End, Event, Key, Log, MS, Micros, NEVER, Request, Token, tokens};
use crate::profile::{Lock, Profile};
use crate::secrets::masked;
use crate::work::{GRACE, OUTPUT_LAG, Recogniser, WorkStep, quoted};
use ledger::{Anomaly, Lease, Ledger};

/// A retry within this time has had no pause.
const NO_PAUSE: Micros = 4 * MS;
/// So many of them in a row are a loop. Some libraries only begin a new series at once.
const SPINS: usize = 6;
/// So many leases are searched for the one that a step belongs to.
const RECENT_LEASES: usize = 1_000;

/// What is wrong in a run. Which hazard that proves may depend on the faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Symptom {
    WorksOn,
    /// It works on, but no sooner than in a run without faults.
    Overruns,
    StartsWithout,
    DeletedRival,
    ChangedRival(Role),
    UndidLease,
    /// A renewal after the release has stored the key again, or the program has complained about it.
    Stray,
    /// Such a renewal has had no visible effect.
    HarmlessStray,
    RecreatedKey,
    NoTtl,
    IdleKey,
    Spins,
    ScriptNotResent,
    /// No lease has run its usual course.
    NotServed,
    /// A lease has expired, and its holder has come back. With whether another has had the lock.
    Lost {
        is_taken: bool,
    },
    /// Lines that resemble the work go on without a lease.
    UnclearWork,
    FutileRenewals,
    EndlessRenewer,
    /// The program has ended with a key that it had no use for.
    LeftKey,
    /// No release has ever had an effect.
    FutileReleases,
    /// It was killed with far more of its lease left than it needs.
    BlocksAfterCrash,
    /// It has failed after the reply to a release was lost.
    FailsAfterRelease,
}

/// The first occurrence of a symptom.
#[derive(Clone, Debug)]
pub(crate) struct Sign {
    pub(crate) symptom: Symptom,
    pub(crate) at: Micros,
    /// Empty if no request on a lock has run.
    pub(crate) key: Key,
    /// What was seen, as the end of a sentence.
    pub(crate) text: String,
}

/// A step of work.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WorkDone {
    pub(crate) at: Micros,
    /// The index of its event.
    pub(crate) event: usize,
    /// The index of the lease that covers it.
    pub(crate) lease: Option<usize>,
}

/// What the rules make of a run.
#[derive(Debug, Default)]
pub(crate) struct Judgement {
    pub(crate) signs: Vec<Sign>,
    pub(crate) ledger: Ledger,
    pub(crate) steps: Vec<WorkDone>,
    /// When renewals ran after their release.
    pub(crate) strays: Vec<(Micros, Key, Option<Token>)>,
    /// Whether an attempt has met a rival who excludes it.
    pub(crate) has_met_rival: bool,
    /// Whether an attempt has got the key although a rival had come.
    pub(crate) has_passed_rival: bool,
    /// Whether a lease has run its usual course since the first fault.
    pub(crate) is_served: bool,
}

impl Judgement {
    pub(crate) fn sign(&self, symptom: Symptom) -> Option<&Sign> {
        self.signs.iter().find(|sign| sign.symptom == symptom)
    }

    pub(crate) fn add(&mut self, symptom: Symptom, at: Micros, key: &str, text: impl Into<String>) {
        if self.sign(symptom).is_none() {
            self.signs.push(Sign { symptom, at, key: key.to_owned(), text: text.into() });
        }
    }

    /// The times of the steps that a lease covers.
    pub(crate) fn steps_of(&self, index: usize) -> impl Iterator<Item = Micros> + Clone {
        self.steps_during(index).filter(move |step| step.lease == Some(index)).map(|step| step.at)
    }

    /// All steps in the time of a lease, also those of other workers.
    pub(crate) fn steps_during(&self, index: usize) -> impl Iterator<Item = &WorkDone> + Clone {
        let lease = &self.ledger.leases[index];
        let first = self.steps.partition_point(|step| step.at < lease.from);
        self.steps[first..].iter().take_while(|step| step.at <= lease.until + OUTPUT_LAG)
    }
}

/// Judges a run, which may still go on.
pub(crate) fn judge(profile: &Profile, log: &Log) -> Judgement {
    let recogniser = Recogniser::new(&profile.work);
    let mut judge = Judge { profile, result: Judgement::default(), pending: Pending::default() };
    let shutdown = log.time_of(|event| matches!(event, Event::Shutdown)).unwrap_or(NEVER);
    for (index, (at, event)) in log.events.iter().enumerate() {
        if let Some(step) = recogniser.step(event) {
            if *at > shutdown {
                // Work that drains is no effect of the fault. Two copies judge a shutdown.
                continue;
            }
            let is_familiar = !matches!(event, Event::Line(line) if !profile.is_usual(line));
            let lease = judge.step(*at, event, &step, is_familiar);
            judge.result.steps.push(WorkDone { at: *at, event: index, lease });
        } else if let Event::Request(request) = event {
            judge.request(*at, request);
        } else if let Event::Rival { node, key, database } = event {
            judge.result.ledger.add_rival(*node, key, *database);
        } else if let Event::Flushed { node, database } = event {
            judge.result.ledger.flush(&profile.locks, *at, *node, *database);
        } else if let Event::Line(line) = event {
            judge.line(*at, line);
        }
    }
    // What a program has left behind stays.
    let end = if matches!(log.end, End::Exited(_)) { NEVER } else { log.until };
    for grant in std::mem::take(&mut judge.pending.unheard) {
        judge.end_idling(grant, end, false);
    }
    symptoms::of_whole_run(profile, log, &mut judge.result);
    judge.result
}

struct Judge<'a> {
    profile: &'a Profile,
    result: Judgement,
    pending: Pending<'a>,
}

#[derive(Default)]
struct Pending<'a> {
    /// For each lease that has ended, or none, and each kind of step: the first such step since, and
    /// their number.
    uncovered: BTreeMap<(Option<usize>, String), (Micros, usize)>,
    /// Grants that the program has not received, and not used.
    unheard: Vec<(Micros, &'a Request)>,
    /// The last release of each token at each server.
    releases: BTreeMap<(usize, &'a str, Option<Token>), &'a Request>,
    /// The key of a stray renewal, and until when the program waits for the reply to its release.
    listening: Option<(&'a str, Micros)>,
    last_attempt: Option<(Micros, &'a str)>,
    retries: BTreeMap<(usize, &'a str), Retries>,
}

#[derive(Default)]
struct Retries {
    denied: Option<Micros>,
    in_a_row: usize,
}

impl<'a> Judge<'a> {
    fn request(&mut self, at: Micros, request: &'a Request) {
        let Some(role) = request.role() else { return };
        let key = &request.key;
        let effect = request.effect();
        let result = &mut self.result;
        let had_rival = result.ledger.has_rival(request.node, key) && request.before.is_some();
        result.has_met_rival |= had_rival && role == Role::Acquire && effect != Effect::Added;
        result.has_passed_rival |= result.ledger.has_rival(request.node, key)
            && role == Role::Acquire
            && (effect == Effect::Replaced || effect == Effect::Added && request.before.is_none());
        let what = role.text();
        match result.ledger.apply(&self.profile.locks, at, request) {
            Some(Anomaly::DeletedRival) => {
                result.add(
                    Symptom::DeletedRival,
                    at,
                    key,
                    format!("its {what} deleted a rival's key"),
                );
            }
            Some(Anomaly::ChangedRival) => {
                let text = format!("its {what} changed a rival's key");
                result.add(Symptom::ChangedRival(role), at, key, text);
            }
            Some(Anomaly::UndidLease) => {
                let late = duration(at - request.arrived);
                let text =
                    format!("a clean-up that was {late} late deleted the key of the next try");
                result.add(Symptom::UndidLease, at, key, text);
            }
            Some(Anomaly::Stray) => self.stray(at, request),
            None if role != Role::Renew => {}
            None if request.before.is_none() && effect == Effect::Added => {
                result.add(Symptom::RecreatedKey, at, key, "a renewal created the missing key");
            }
            None => {
                let has_no_ttl = request.after.as_ref().is_some_and(|after| after.expires == NEVER);
                if has_no_ttl && effect == Effect::Renewed {
                    result.add(Symptom::NoTtl, at, key, "a renewal removed the TTL");
                }
            }
        }
        if role == Role::Release {
            self.pending.releases.insert((request.node, key, request.token), request);
            self.pending.releases.insert((request.node, key, None), request);
        } else if role == Role::Acquire {
            self.pending.last_attempt = Some((at, key));
            self.attempt(at, request);
        }
        self.follow_unheard(at, request);
    }

    fn stray(&mut self, at: Micros, request: &'a Request) {
        let key = &request.key;
        self.result.strays.push((at, key.clone(), request.token));
        if request.effect() == Effect::Added {
            self.result.add(
                Symptom::Stray,
                at,
                key,
                "a renewal stored the key again after the release",
            );
            return;
        }
        if request.is_abandoned {
            // The program has stopped waiting for it, so it cannot get the wrong news.
            return;
        }
        self.result.add(Symptom::HarmlessStray, at, key, "a renewal ran after the release");
        let release = [request.token, None]
            .into_iter()
            .find_map(|token| self.pending.releases.get(&(request.node, key.as_str(), token)));
        // While the program waits for the reply to its release, only the renewer has news to print.
        if let Some(release) = release {
            self.pending.listening = Some((key, release.replied.unwrap_or(NEVER)));
        }
    }

    fn line(&mut self, at: Micros, line: &str) {
        let Some((key, until)) = self.pending.listening else { return };
        if at >= until || self.profile.is_usual(line) {
            return;
        }
        let stray = self.result.strays.last().map_or(at, |stray| stray.0);
        if symptoms::is_about_timeout(line, at - stray) {
            // Redisson gives up on its release without closing the connection.
            self.pending.listening = None;
        } else {
            let line: String = masked(line).trim().chars().take(80).collect();
            let text = format!("a renewal ran after the release, and then it printed: {line}");
            self.result.add(Symptom::Stray, at, key, text);
        }
    }

    /// Noise can only lengthen the time between a denial and the next attempt.
    fn attempt(&mut self, at: Micros, request: &'a Request) {
        let Some((lock, _)) = request.part else { return };
        let contenders = self.profile.locks[lock].contenders.max(1);
        let retries = self.pending.retries.entry((request.node, &request.key)).or_default();
        let pause = retries.denied.map(|denied| request.arrived - denied);
        retries.denied = request.replied.filter(|_| request.is_denied());
        let Some(pause) = pause else { return };
        let is_at_once = pause * (contenders as Micros) < NO_PAUSE;
        retries.in_a_row = if is_at_once { retries.in_a_row + 1 } else { 0 };
        if retries.in_a_row >= SPINS * contenders {
            let (count, pause) = (retries.in_a_row, duration(NO_PAUSE));
            let text = format!("{count} tries in a row came within {pause} of a denial");
            self.result.add(Symptom::Spins, at, &request.key, text);
        }
    }

    fn follow_unheard(&mut self, at: Micros, request: &'a Request) {
        let effect = request.effect();
        let is_lost_again =
            request.is_abandoned && matches!(effect, Effect::Renewed | Effect::Counted);
        if effect == Effect::None || effect == Effect::Armed || is_lost_again {
            return;
        }
        let is_same = |(_, grant): &mut (Micros, &Request)| {
            // Other holders of a shared lock come and go beside it.
            let stays = |token| {
                request.token.is_some_and(|own| own != token)
                    && tokens(&request.after).contains(&token)
            };
            (grant.node, &grant.key) == (request.node, &request.key)
                && !grant.token.is_some_and(stays)
        };
        for grant in self.pending.unheard.extract_if(.., is_same).collect::<Vec<_>>() {
            let is_in_use = grant.1.added().any(|token| tokens(&request.before).contains(&token));
            self.end_idling(grant, at, is_in_use);
        }
        if effect == Effect::Added && request.is_abandoned && request.role() == Some(Role::Acquire)
        {
            self.pending.unheard.push((at, request));
        }
    }

    /// An unheard grant has expired, or is used or released at the latest `now`.
    fn end_idling(&mut self, (since, grant): (Micros, &Request), now: Micros, is_in_use: bool) {
        let (Some((lock, _)), Some(stored)) = (grant.part, &grant.after) else { return };
        let lock = &self.profile.locks[lock];
        let own_ttl = (stored.expires < NEVER).then_some(stored.expires - since);
        let Some(ttl) = own_ttl.or(lock.ttl) else { return };
        let end = now.min(since + ttl);
        let is_idle = if lock.has_work() && self.profile.can_attribute(lock) {
            end - since > ttl / 2 + lock.longest(|lease| lease.first_step)
        } else {
            // Hidden work may use the key, but would then release or renew it.
            !is_in_use && now > stored.expires && lock.leases().any(|lease| lease.is_released)
        };
        if is_idle {
            let text = format!(
                "its own key blocked the lock for {} without any work",
                duration(end - since)
            );
            self.result.add(Symptom::IdleKey, end, &grant.key, text);
        }
    }

    /// Returns the index of the lease that covers a step. `is_familiar`: whether the undisturbed runs had one
    /// like it.
    fn step(
        &mut self,
        at: Micros,
        event: &Event,
        step: &WorkStep<'_>,
        is_familiar: bool,
    ) -> Option<usize> {
        let leases = &self.result.ledger.leases;
        let recent = leases.iter().enumerate().rev().take(RECENT_LEASES);
        let is_named = |lease: &Lease| !self.profile.work.names_keys || step.names(&lease.key);
        let own = recent.filter(|(_, lease)| is_named(lease));
        let covering = own.clone().find(|(_, lease)| lease.covers(at));
        let last = covering.or_else(|| own.max_by_key(|(_, lease)| lease.until));
        let lease =
            last.filter(|(_, lease)| at <= lease.until + OUTPUT_LAG).map(|(index, _)| index);
        let last = last.map(|(index, lease)| (index, lease.clone()));
        if let Some((_, lease)) = last.as_ref().filter(|_| lease.is_some()) {
            let is_same = |(_, grant): &mut (Micros, &Request)| grant.key == lease.key;
            let lock = &self.profile.locks[lease.lock];
            if self.profile.can_attribute(lock) {
                for grant in self.pending.unheard.extract_if(.., is_same).collect::<Vec<_>>() {
                    self.end_idling(grant, at, true);
                }
            }
        } else if (is_familiar || self.is_paced(at))
            && !self.profile.locks.iter().any(|lock| lock.is_opaque)
        {
            self.uncovered(at, event, step, last.as_ref());
        }
        lease
    }

    /// Whether a line follows the step before it at the pace of work. The user's expression may also match a
    /// stack trace, or a log that a test runner prints again, but those come all at once.
    fn is_paced(&self, at: Micros) -> bool {
        let gap = self.profile.work.gap;
        gap == 0
            || self
                .result
                .steps
                .last()
                .is_some_and(|before| (gap / 4..=gap * 4).contains(&(at - before.at)))
    }

    /// `last` is the lease that has ended last.
    fn uncovered(
        &mut self,
        at: Micros,
        event: &Event,
        step: &WorkStep<'_>,
        last: Option<&(usize, Lease)>,
    ) {
        let work = &self.profile.work;
        let attempt = self.pending.last_attempt;
        let is_next_job = last.is_some_and(|(_, lease)| {
            lease.is_released && attempt.is_some_and(|(tried, _)| tried > lease.until + OUTPUT_LAG)
        });
        if work.trails && !is_next_job && last.is_some_and(|(_, lease)| lease.is_released) {
            // Only two copies can show that this is work.
            return;
        }
        // A lock may be several keys, of which only one gets the steps.
        let covered = last.map_or(0, |(index, lease)| {
            let is_own = |own| own == *index || !work.names_keys;
            let steps = self.result.steps_during(*index);
            steps.filter(|step| step.at <= lease.until && step.lease.is_some_and(is_own)).count()
        });
        let begins = covered == 0 || is_next_job;
        let key = last.map(|(_, lease)| lease.key.as_str()).or(attempt.map(|(_, key)| key));
        let key = key.unwrap_or_default();
        let ended = last.map(|(_, lease)| lease).filter(|lease| !begins || !lease.is_released);
        if begins {
            let text = ended.map_or("the work began without the lock".to_owned(), |lease| {
                format!("the work began {} after the lease had ended", duration(at - lease.until))
            });
            self.result.add(Symptom::StartsWithout, at, key, format!("{text}: {}", quoted(event)));
            return;
        }
        let streak = (last.map(|(index, _)| *index), step.kind.clone());
        let (first, count) = self.pending.uncovered.entry(streak).or_insert((at, 0));
        *count += 1;
        if *count >= self.profile.work.steps_to_notice() && at - *first > GRACE {
            let late = duration(at - ended.map_or(*first, |lease| lease.until));
            let mut text = format!(
                "{} of work in the {late} after the lease had ended, such as {}",
                counted(*count, "step"),
                quoted(event)
            );
            if self.result.sign(Symptom::ChangedRival(Role::Renew)).is_some() {
                text += "; the renewal that should have been refused had succeeded";
            }
            let overrun = ended.and_then(|lease| self.profile.locks[lease.lock].overrun);
            // Beside another lock, the steps of one lease cannot be counted.
            let is_unclear =
                |lock: &Lock| lock.overrun.is_some() && !self.profile.can_attribute(lock);
            let is_usual = overrun.is_some_and(|usual| covered + *count >= usual)
                || self.profile.locks.iter().any(is_unclear);
            self.result.add(
                if is_usual { Symptom::Overruns } else { Symptom::WorksOn },
                at,
                key,
                text,
            );
        }
    }
}
