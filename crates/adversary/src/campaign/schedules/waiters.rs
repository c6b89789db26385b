//! Schedules about the copies that wait for the lock: what they do when they give up, and when it is free again.

use std::collections::BTreeMap;

use leasehold_history::words::duration;

use super::holds::Cut;
use super::points::points;
use super::search::Search;
use super::trial::Trial;
use crate::Schedule;
use crate::analysis::marks::Marks;
use crate::campaign::runner::{Player, Progress};
use crate::campaign::tally::ROUNDS;
use crate::log::{Entry, Event, HoldEnd, REDIS, Scheduling, Until, rounded};
use crate::oracles::void::Void;

impl<P: Player> Search<'_, P> {
    /// With more than two copies: holds the first under its lease until all others wait, and then each message of one
    /// waiter while the rest run. That shows waiters which go on together.
    pub(super) fn hold_one_waiter(&mut self, cuts: &[Cut]) {
        let harness = self.profile.harness.clone();
        if harness.copies() == 2 || self.is_over() || !self.left_out.is_empty() {
            return;
        }
        let has_waiters =
            |cut: &&Cut| cut.was_played && cut.holds_owner && cut.hold_end != Some(HoldEnd::Ended);
        let Some(Cut { point: first, .. }) = cuts.iter().rfind(has_waiters) else {
            let note = "no single waiter was held, since no copy waited for a lock";
            self.coverage.notes.insert(note.to_owned());
            return;
        };
        if harness.shares_proxy() {
            let note =
                "no single waiter was held, since the requests of the copies cannot be told apart";
            self.coverage.notes.insert(note.to_owned());
            return;
        }
        let mut sample = self.play_once(first.schedule.clone());
        self.confirm(&mut sample, ROUNDS);
        if sample.void.is_some() {
            return self.account_for(&Trial { is_regular: true, ..sample });
        }
        let is_end =
            |entry: &Entry| matches!(entry.event, Event::Scheduled(Scheduling::HoldEnded(_)));
        let later = sample.log.entries.iter().skip_while(|entry| !is_end(entry));
        // Of the copies with one command, the one that ends first has had the lock next.
        let mut waiters = BTreeMap::new();
        for Entry { copy, .. } in
            later.clone().filter(|entry| matches!(entry.event, Event::Exited(_)))
        {
            if *copy != first.schedule.leader {
                waiters.entry(harness.has_other && *copy == 1).or_insert(*copy);
            }
        }
        for waiter in waiters.into_values() {
            let own = Vec::from_iter(later.clone().filter(|entry| entry.copy == waiter).cloned());
            let mut points = points(waiter, &[], &own, self.profile.is_service());
            for point in &mut points {
                let rules = [&first.schedule.rules[..], &point.schedule.rules].concat();
                // No run can show that a second hold has fired a timeout, so it is short if any first one has.
                let until = if self.has_shortened { Until::OthersWait } else { Until::AllWait };
                let schedule = Schedule { rules, ..first.schedule.clone() };
                point.schedule = schedule.with(|rule| rule.until = until);
            }
            self.play_and_confirm("schedules with a held waiter", &points);
        }
    }

    /// One long hold for each lock and each command that waits for it. Only if the waiter goes on is the owner held
    /// at its other messages too, because the damage may show at just one.
    pub(super) fn outlast_waiters(&mut self, cuts: &[Cut]) {
        let mut groups: BTreeMap<(usize, usize), Vec<&Schedule>> = BTreeMap::new();
        for cut in cuts.iter().filter(|it| it.holds_owner && (it.was_played || it.point.is_regular))
        {
            if let Some(HoldEnd::Denied(lock)) = cut.hold_end {
                let schedule = &cut.point.schedule;
                groups.entry((lock, schedule.leader)).or_default().push(schedule);
            }
        }
        if groups.is_empty() && cuts.iter().any(|cut| cut.hold_end == Some(HoldEnd::Waits)) {
            let note = "a copy waited, but not for a known lock; what it does when it gives up was not tested";
            self.coverage.notes.insert(note.to_owned());
        }
        for ((lock, _), mut schedules) in groups {
            if self.profile.harness.has_server {
                // It cannot be stopped, and its queries tend to have longer timeouts than its requests to Redis.
                schedules
                    .sort_by_key(|schedule| schedule.call().is_some_and(|id| id.server == REDIS));
            }
            for (index, schedule) in schedules.into_iter().enumerate() {
                if index >= self.most_holds() {
                    self.leave_out(schedule);
                } else if self.is_over() || !self.outlast_waiter(lock, schedule) && index == 0 {
                    break;
                }
            }
        }
    }

    /// Returns whether the waiter may have gone on.
    fn outlast_waiter(&mut self, lock: usize, schedule: &Schedule) -> bool {
        self.show(Progress::Phase("holds until the waiter gives up", 1));
        let long = schedule.with(|rule| rule.until = Until::WaitersGiveUp);
        let mut trial = Trial { is_regular: true, ..self.play(&long) };
        self.confirm(&mut trial, ROUNDS);
        if trial.hold_end == Some(HoldEnd::TimeUp) {
            self.coverage.played += usize::from(trial.void != Some(Void::Timeout));
            let time = duration(rounded(trial.hold));
            let note = format!(
                "a denied copy still waited after {time}; what it does later was not tested"
            );
            self.coverage.notes.insert(note);
            return false;
        }
        self.account_for(&trial);
        let waiter = self.profile.baseline(usize::from(schedule.leader == 0));
        if waiter.sections.get(&lock).is_none_or(Marks::is_empty) {
            let note = "not checked: whether a waiter that gives up goes on, since nothing is sent or printed under \
                        the lock";
            self.coverage.notes.insert(note.to_owned());
        }
        trial.may_have_gone_on
    }
}
