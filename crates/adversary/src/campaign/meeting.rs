//! The first meeting of two copies. It shows whether one waits for the other, and so what copies can prove.

use std::collections::BTreeSet;

use super::Campaign;
use super::choice::first;
use super::runner::{Play, Player, in_parallel};
use super::together::plan;
use crate::judge::copies::{WIPES, company, has_passed_on};
use crate::judge::waiter::Waiter;
use crate::learn::{Hints, learn, learn_blindly, printed_by_waiter, with_roles};
use crate::profile::{Company, Sample};
use crate::trace::{Event, Hint, Trace};
use crate::work::{GRACE, STEPS};
use crate::{Fault, Profile, Role, Step};

/// What two copies have shown about one lock.
pub(super) struct Meeting {
    lock: usize,
    pub(super) company: Company,
    pub(super) waiter: Waiter,
    /// Whether a key without a TTL has passed to the second after the first was killed.
    ends_by_itself: bool,
}

impl Meeting {
    pub(super) fn tell(self, profile: &mut Profile) {
        let lock = &mut profile.locks[self.lock];
        lock.company = self.company;
        lock.is_confirmed |= self.waiter.is_idle && lock.has_work();
        if self.ends_by_itself {
            // Its deadline is in a place that the probe does not read.
            lock.is_opaque = true;
            lock.usages.clear();
        }
    }
}

fn play(profile: &Profile, lock: usize, fault: Fault, role: Role) -> Play {
    let plan = plan(first(&profile.locks[lock]), &[Step::first(fault, role)]);
    Play::new(profile, lock, plan)
}

impl<P: Player> Campaign<'_, P> {
    /// For each chosen lock under which work was seen, or else for the first.
    pub(super) fn meet(&self, profile: &Profile, traces: &[Trace]) -> Vec<Meeting> {
        let chosen = (0..profile.locks.len()).filter(|lock| profile.locks[*lock].is_chosen);
        let mut locks: Vec<usize> =
            chosen.clone().filter(|lock| profile.locks[*lock].has_work()).collect();
        locks.extend(chosen.take(usize::from(locks.is_empty())));
        self.meet_at(&locks, profile, traces)
    }

    /// Those of the keys that look like cache entries which keep a second copy from a job.
    pub(super) fn locks_among(&self, skipped: &[String], traces: &[Trace]) -> Vec<String> {
        if skipped.is_empty() {
            return Vec::new();
        }
        let profile =
            learn(traces, Hints { more_locks: skipped, ..self.hints() }, &BTreeSet::new());
        let is_job =
            |lease: &Sample| lease.steps >= STEPS && lease.last_step - lease.first_step > GRACE;
        let is_open = |index: &usize| {
            let lock = &profile.locks[*index];
            // If another key is held too, the copy may be waiting for that.
            skipped.contains(&lock.pattern)
                && lock.is_chosen
                && !lock.is_concurrent
                && lock.leases().any(is_job)
        };
        let open: Vec<usize> = (0..profile.locks.len()).filter(is_open).collect();
        let meetings = self.meet_at(&open, &profile, traces);
        let locks = meetings.iter().filter(|meeting| meeting.waiter.is_idle);
        locks.map(|meeting| profile.locks[meeting.lock].pattern.clone()).collect()
    }

    fn meet_at(&self, locks: &[usize], profile: &Profile, traces: &[Trace]) -> Vec<Meeting> {
        let obstacle = if self.runner.is_serial() {
            Some("the runs take turns")
        } else {
            traces.iter().any(|trace| wipes(&with_roles(profile, trace))).then_some(WIPES)
        };
        in_parallel(locks, self.options.jobs, |&lock| {
            let (company, waiter) = match obstacle {
                Some(reason) => (Company::Apart(reason.to_owned()), Waiter::default()),
                None => {
                    let play = play(profile, lock, Fault::Linger, Role::Release);
                    let meet = || company(&play, &self.runner.run(Some(&play)));
                    // On a busy machine, the second copy may come too late.
                    Some(meet())
                        .filter(|(company, _)| !matches!(company, Company::Apart(_)))
                        .unwrap_or_else(meet)
                }
            };
            let is_excluded = company == Company::Excluded;
            let ends_by_itself = is_excluded && profile.locks[lock].ttl.is_none() && {
                let play = play(profile, lock, Fault::Kill, Role::Acquire);
                has_passed_on(&play, &self.runner.run(Some(&play)))
            };
            Meeting { lock, company, waiter, ends_by_itself }
        })
    }

    /// The profile of a program without a known lock, if a second copy waits while the first prints its work.
    pub(super) fn meet_blindly(&self, traces: &[Trace]) -> Option<Profile> {
        let wipes = traces.iter().any(|trace| trace.time_of(is_flush).is_some());
        let guess = learn_blindly(traces, self.hints(), &BTreeSet::new())?;
        (!self.runner.is_serial() && !wipes).then_some(())?;
        self.runner.use_all_cores();
        let trace = self.runner.run(Some(&play(&guess, 0, Fault::Linger, Role::Release)));
        let mut profile = learn_blindly(traces, self.hints(), &printed_by_waiter(&trace))?;
        profile.locks[0].company =
            company(&play(&profile, 0, Fault::Linger, Role::Release), &trace).0;
        (profile.locks[0].company == Company::Excluded).then_some(profile)
    }
}

fn is_flush(event: &Event) -> bool {
    matches!(event, Event::Flushed { .. })
}

/// Whether the program flushes, plants keys, or deletes one before it has tried to get it.
fn wipes(trace: &Trace) -> bool {
    let mut tried = BTreeSet::new();
    trace.time_of(is_flush).is_some()
        || trace.requests().any(|(_, request)| {
            tried.extend((request.role() == Some(Role::Acquire)).then_some(&request.key));
            let deletes = request.hint == Hint::Deletes && !request.is_conditional;
            request.role() == Some(Role::Fixture) || deletes && !tried.contains(&request.key)
        })
}
