//! What a run with several copies proves, given its plan.

use leasehold_history::words::{duration, list};

use super::encounter::{Encounter, Intrusion, Overlap, Seen, Stretch};
use super::evidence::{Evidence, Hit, escaped_pause, hazard_of};
use super::timeline::timeline;
use super::waiter::Waiter;
use super::{Sign, Symptom};
use crate::log::{Effect, End, Event, Key, Log, Micros, SECOND};
use crate::play::Play;
use crate::profile::{Exclusion, Lock};
use crate::verdict::{Finding, Outcome};
use crate::work::{GRACE, quoted};
use crate::{Fault, Hazard, Role};

pub(crate) const WIPES: &str = "one flushes or deletes the keys of the other";
pub(crate) const NO_WAITING: &str = "neither waited for the other";
const FAILS: &str = "one fails beside the other, and not because of the lock";
const RELEASE_LAST: &str = "Release only when the work has ended: await it, also in a signal handler, and \
                            let only the outermost holder release.";
const NAME_WORK: &str = " If these lines need no lock, name those that do with --work.";

/// A hazard that the copies show.
pub(super) struct Harm {
    hazard: Hazard,
    pub(super) at: Micros,
    key: Key,
    text: String,
    remedy: String,
}

impl Harm {
    fn new(hazard: Hazard, at: Micros, key: &str, text: String) -> Harm {
        Harm { hazard, at, key: key.to_owned(), text, remedy: hazard.remedy() }
    }
}

pub(super) struct Reading<'a> {
    play: &'a Play,
    pub(super) lock: &'a Lock,
    pub(super) encounter: Encounter<'a>,
}

impl<'a> Reading<'a> {
    pub(super) fn new(play: &'a Play, logs: &[&'a Log]) -> Self {
        let encounter = Encounter::new(&play.profile, play.lock, logs);
        Reading { play, lock: &play.profile.locks[play.lock], encounter }
    }

    pub(super) fn first(&self) -> &Seen<'a> {
        &self.encounter.copies[0]
    }

    pub(super) fn others(&self) -> &[Seen<'a>] {
        &self.encounter.copies[1..]
    }

    /// When another copy first tried to get the lock.
    pub(super) fn attempt(&self) -> Option<Micros> {
        let is_attempt = |event: &Event| {
            if let Event::Request(request) = event {
                request.part == Some((self.play.lock, Role::Acquire))
            } else {
                self.lock.is_opaque && matches!(event, Event::Admitted)
            }
        };
        self.others().iter().filter_map(|other| other.log.time_of(is_attempt)).min()
    }

    /// When another copy first worked after its admission.
    pub(super) fn takeover(&self) -> Option<Micros> {
        let first_step = |other: &Seen<'_>| {
            let since = other.admission()?;
            other.judgement.steps.iter().map(|step| step.at).find(|at| *at >= since)
        };
        self.others().iter().filter_map(first_step).min()
    }

    fn keys(&self, copy: &Seen<'a>) -> impl Iterator<Item = &'a Key> + Clone + use<'a> {
        let lock = self.play.lock;
        let attempts = copy
            .log
            .requests()
            .filter(move |(_, request)| request.part == Some((lock, Role::Acquire)));
        attempts.map(|(_, request)| &request.key)
    }

    pub(super) fn harms(&self) -> Vec<Harm> {
        if self.encounter.has_wiped {
            return Vec::new();
        }
        let overlap = self.encounter.overlap.as_ref().map(|overlap| self.of_overlap(overlap));
        let intrusion = self.encounter.intrusion.map(of_intrusion);
        intrusion
            .into_iter()
            .chain(overlap)
            .chain(self.of_own_keys())
            .chain(self.of_shutdown())
            .collect()
    }

    fn describe(&self, Overlap { stretches, from, until }: &Overlap) -> String {
        let example = |stretch: &Stretch| {
            let step = stretch.steps.iter().find(|(at, _)| at >= from);
            let log = self.encounter.copies[stretch.copy].log;
            let step = step.map_or(String::new(), |(_, index)| quoted(&log.events[*index].1));
            format!("{step} in copy {}", stretch.copy + 1)
        };
        format!(
            "two copies worked at once for {}: {} and {}",
            duration(until - from),
            example(&stretches[0]),
            example(&stretches[1])
        )
    }

    /// Names an overlap by the cause that was observed.
    fn of_overlap(&self, overlap: &Overlap) -> Harm {
        let Overlap { stretches, until, .. } = overlap;
        let knows_leases = !self.lock.is_opaque && !self.encounter.has_handed_over;
        let mut harm =
            Harm::new(Hazard::TwoHolders, *until, &stretches[0].lock.1, self.describe(overlap));
        for stretch in stretches {
            let Seen { log, judgement } = &self.encounter.copies[stretch.copy];
            let fault = log.faults().rfind(|(at, ..)| at <= until).map(|(_, fault, _)| fault);
            let lease = stretch.lease.map(|index| &judgement.ledger.leases[index]);
            let cause = match (lease, fault) {
                (Some(lease), _) if lease.until >= *until => continue,
                (None, Some(Fault::Reset | Fault::Refusal | Fault::Down | Fault::Outage))
                    if knows_leases =>
                {
                    Hazard::FailsOpen
                }
                (_, Some(Fault::Pause)) if lease.is_none_or(|lease| !lease.is_released) => {
                    Hazard::WorksAfterPause
                }
                (_, Some(Fault::Partition | Fault::Outage | Fault::Blackout)) => {
                    Hazard::WorksAfterExpiry
                }
                _ if !knows_leases => continue,
                (None, _) => Hazard::WorksAfterDenial,
                (Some(lease), _) if lease.is_released => {
                    harm.text += &format!("; copy {} had released the lock", stretch.copy + 1);
                    let work = &self.play.profile.work;
                    let doubt = if work.trails && work.regex.is_none() { NAME_WORK } else { "" };
                    return Harm { remedy: format!("{RELEASE_LAST}{doubt}"), ..harm };
                }
                (Some(_), _) => Hazard::WorksAfterExpiry,
            };
            return Harm { hazard: cause, remedy: cause.remedy(), ..harm };
        }
        let cause = self.encounter.intrusion.map(|intrusion| of_intrusion(intrusion).hazard);
        let hazard = cause.unwrap_or(harm.hazard);
        Harm { hazard, remedy: hazard.remedy(), ..harm }
    }

    /// Work without a lease counts although no other copy has worked beside it.
    fn of_one_copy(&self, Seen { log, judgement }: &Seen<'_>) -> Option<Harm> {
        let is_expired = |sign: &&Sign| {
            judgement.ledger.latest(&sign.key).is_some_and(|lease| !lease.is_released)
        };
        let sign = judgement.sign(Symptom::WorksOn).filter(is_expired);
        // A waiter may take an error for a grant.
        let starts =
            judgement.sign(Symptom::StartsWithout).filter(|_| self.play.plan.has(Fault::Reset));
        let sign = sign.or(starts)?;
        Some(Harm::new(hazard_of(sign, self.play, log)?, sign.at, &sign.key, sign.text.clone()))
    }

    /// SIGTERM has ended the work, but the renewals keep the lock for a TTL longer than any job.
    fn of_shutdown(&self) -> Option<Harm> {
        let first = self.first();
        let (signal, ..) = first.log.faults().find(|(_, fault, _)| *fault == Fault::Term)?;
        let lease = first.leases(self.play.lock).find(|lease| lease.covers(signal))?;
        let (renewed, last_step) = (lease.last_grant(), first.judgement.steps.last()?.at);
        let due = last_step.max(lease.from + self.lock.longest(|usual| usual.length));
        (renewed > due + lease.ttl?).then(|| {
            let idle = duration(renewed - last_step);
            let text =
                format!("after SIGTERM, it still renewed the lock {idle} after its last step");
            Harm::new(Hazard::RenewerNeverStops, renewed, &lease.key, text)
        })
    }

    /// Each copy has got a key that no other copy, and no other run, has used.
    fn of_own_keys(&self) -> Option<Harm> {
        let (first, second) = (self.first(), self.others().first()?);
        let lease = second.leases(self.play.lock).next()?;
        let is_apart = self.keys(second).all(|key| self.keys(first).all(|own| own != key));
        let keys = [self.keys(first).next()?.clone(), lease.key.clone()];
        (self.lock.has_fresh_keys && is_apart).then(|| {
            let text = format!("two copies locked {}, and each run has other keys", list(keys, 2));
            Harm::new(Hazard::KeyPerInstance, lease.from, &lease.key, text)
        })
    }

    /// What the run says about two copies, if it is their first test.
    fn exclusion(&self) -> Exclusion {
        let (first, encounter) = (self.first(), &self.encounter);
        let apart = |reason: &str| Exclusion::Apart(reason.to_owned());
        let has_failed = |copy: &Seen<'_>| {
            copy.log
                .time_of(|event| matches!(event, Event::Exited(code) if *code != Some(0)))
                .is_some()
        };
        let Some(attempt) = self.attempt() else {
            let has_failed = encounter.copies.iter().any(has_failed);
            return apart(if has_failed {
                FAILS
            } else {
                "the second never tried to get the lock"
            });
        };
        let profile = &self.play.profile;
        let steps: Vec<Micros> = first.judgement.steps.iter().map(|step| step.at).collect();
        let job =
            if profile.service_time.is_some() { profile.work.first_job(&steps) } else { &steps };
        let last_step = job.last().copied().unwrap_or(0);
        let has_waited = if self.lock.is_opaque {
            last_step > attempt + self.lead() && self.takeover().is_none_or(|step| step > last_step)
        } else {
            encounter.contended.iter().any(|(lock, _)| *lock == self.play.lock)
        };
        if encounter.has_wiped {
            apart(WIPES)
        } else if has_waited {
            Exclusion::Excluded
        } else if self.of_own_keys().is_some() {
            Exclusion::OwnKeys
        } else if !encounter.shared.is_empty() {
            apart("the server lets both hold the lock")
        } else {
            apart(NO_WAITING)
        }
    }

    pub(super) fn lead(&self) -> Micros {
        self.play.profile.time_to_work(self.lock)
    }

    fn hit(&self) -> Result<Hit, Outcome> {
        let plan = &self.play.plan;
        let fired =
            |index| self.encounter.copies.iter().any(|copy| copy.log.fired(index).is_some());
        if self.encounter.has_wiped {
            return Err(Outcome::without_copies(WIPES));
        }
        if let Some(obstacle) = escaped_pause(self.first().log) {
            return Err(obstacle);
        }
        let needs_takeover = [Fault::Pause, Fault::Partition].iter().any(|fault| plan.has(*fault));
        if !(0..plan.steps.len()).all(fired) {
            Ok(Hit::No)
        } else if self.attempt().is_none() {
            Err(Outcome::without_copies("the second never tried to get the lock"))
        } else if let (Some(others), None) = (&self.encounter.other_jobs, &self.encounter.overlap) {
            Err(Outcome::not_checked(
                format!(
                    "{}; their lines name different things, so those may be different jobs",
                    self.describe(others)
                ),
                "offer a single job, with the same ID in every instance",
            ))
        } else if needs_takeover && self.takeover().is_none() {
            Err(Outcome::not_checked(
                "no other copy took over",
                "if one does later, raise --patience",
            ))
        } else if plan.has(Fault::Pause) && self.resumed().is_none() {
            Ok(Hit::No)
        } else if plan.has(Fault::Partition) && self.has_finished_in_time() {
            Err(Outcome::not_checked(
                "the work ends too soon",
                "let a job outlast its lease, if that is renewed",
            ))
        } else {
            Ok(Hit::Yes)
        }
    }

    /// Whether the first copy has done its whole job before another could be seen beside it.
    fn has_finished_in_time(&self) -> bool {
        let steps = self.first().judgement.steps.len();
        self.encounter.overlap.is_none()
            && self.lock.leases().any(|usual| steps >= usual.steps && !usual.is_cut_off)
            && self.lock.is_opaque
    }

    pub(super) fn resumed(&self) -> Option<Micros> {
        self.first().log.time_of(|event| matches!(event, Event::Resumed))
    }
}

fn of_intrusion(Intrusion { at, copy, holder, request }: Intrusion<'_>) -> Harm {
    let (hazard, verb) = if request.effect() == Effect::Removed {
        (Hazard::DeletedByAnothersRelease, "deleted")
    } else {
        (Hazard::RenewsAnothersLock, "changed")
    };
    let what = request.role().map_or("request", Role::text);
    let text = format!("the {what} of copy {} {verb} the key of copy {}", copy + 1, holder + 1);
    Harm::new(hazard, at, &request.key, text)
}

/// What the first meeting of two copies has shown about the lock under test.
pub(crate) fn exclusion(play: &Play, log: &Log) -> (Exclusion, Waiter) {
    let reading = Reading::new(play, &log.copies());
    let exclusion = reading.exclusion();
    if reading.encounter.has_handed_over && exclusion == Exclusion::Excluded {
        // Either copy may do the job, but only one.
        return (
            exclusion,
            Waiter { is_idle: reading.encounter.overlap.is_none(), ..Waiter::default() },
        );
    }
    let attempt = reading.attempt().filter(|_| exclusion == Exclusion::Excluded);
    let waiter = attempt.map(|at| Waiter::new(play, reading.first(), &reading.others()[0], at));
    (exclusion, waiter.unwrap_or_default())
}

/// Whether the second copy has worked as soon as it had the key, and the first has worked too.
pub(crate) fn works_once_free(play: &Play, log: &Log) -> bool {
    let reading = Reading::new(play, &log.copies());
    let grant = reading.others().iter().find_map(|other| other.leases(play.lock).next());
    let delay = grant.zip(reading.takeover()).map(|(lease, step)| step - lease.from);
    !reading.first().judgement.steps.is_empty()
        && delay.is_some_and(|delay| delay <= reading.lead() + GRACE / 2)
}

/// Whether another copy has got the lock under test.
pub(crate) fn has_passed_on(play: &Play, log: &Log) -> bool {
    let reading = Reading::new(play, &log.copies());
    let mut leases = reading.others().iter().flat_map(|other| other.leases(play.lock));
    !reading.encounter.has_wiped
        && reading.encounter.shared.is_empty()
        && leases.any(|lease| reading.keys(reading.first()).any(|key| *key == lease.key))
}

pub(crate) fn evidence(play: &Play, log: &Log) -> Evidence {
    let reading = Reading::new(play, &log.copies());
    let mut evidence = Evidence::default();
    let obstacle = reading.hit().map(|hit| evidence.hit = hit).err();
    if !matches!(log.end, End::CutOff | End::Decided) {
        evidence.hit = Hit::No;
    }
    let has_stalled = |until| {
        log.has_stalled(
            reading.lock.tolerated_stall(),
            until - reading.lock.ttl.unwrap_or(SECOND),
            until,
        )
    };
    let mut harms = reading.harms();
    let Encounter { copies, overlap, has_wiped, has_handed_over, .. } = &reading.encounter;
    if overlap.is_none() && !has_wiped && !has_handed_over && escaped_pause(log).is_none() {
        harms.extend(copies.iter().filter_map(|copy| reading.of_one_copy(copy)));
    }
    for Harm { hazard, at, key, text, remedy } in harms {
        if has_stalled(at)
            && !matches!(hazard, Hazard::KeyPerInstance | Hazard::DeletedByAnothersRelease)
        {
            evidence.hit = Hit::Stalled;
        } else if evidence.findings.iter().all(|(known, _)| *known != hazard) {
            let timeline = timeline(&play.profile, copies, at, &key, &text);
            let (lock, plan, severity) = (play.lock, play.plan.clone(), hazard.severity());
            let is_allowed = reading.lock.allows(hazard);
            evidence.findings.push((
                hazard,
                Finding { lock, plan, text, timeline, remedy, severity, is_allowed },
            ));
        }
    }
    if let Some(obstacle) = obstacle {
        evidence.reservations.extend(play.wanted.iter().map(|hazard| (*hazard, obstacle.clone())));
    }
    evidence.has_overlap = overlap.is_some();
    evidence
}
