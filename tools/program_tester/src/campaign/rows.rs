//! The rows of the table of faults: each kind of request on a lock, in each phase that the undisturbed runs tell apart.

use super::choice::{Choice, at_renewal, at_work, choose, first};
use super::scenarios::Planner;
use crate::log::Micros;
use crate::profile::{Sample, Usage};
use crate::{Fault, Role, Step};

/// So many later leases of a lock are disturbed at most.
const LATER_LEASES: usize = 3;

/// A request that gets each answer.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) role: Role,
    pub(super) choice: Choice,
    /// If the job sends the request only after a stall: the steps of work at which that is tried, in turn.
    pub(super) stalls: Vec<u32>,
    /// Whether the row stands for its kind of request, in all that does not depend on the work.
    pub(super) is_first: bool,
    /// Whether the row was chosen because the job would be seen to work without its lease.
    pub(super) shows_work: bool,
    /// Whether the row stands for the requests that follow the first of their kind in a lease.
    pub(super) is_late: bool,
}

impl Row {
    fn new(role: Role, choice: Choice) -> Row {
        Row { role, choice, stalls: Vec::new(), is_first: false, shows_work: false, is_late: false }
    }

    /// The renewal that a stall at this `step` of work makes due. At one of the first steps, the renewer may not have
    /// set its timer yet, so a job that `has_spare_steps` can also be stalled two steps later.
    fn after_stall(step: Choice, has_spare_steps: bool) -> Row {
        let stalls =
            [step.number].into_iter().chain(has_spare_steps.then_some(step.number + 2)).collect();
        Row { stalls, ..Row::new(Role::Renew, Choice { number: 1, ..step }) }
    }

    /// The alternative plans that bring the job to the row's request, and go on with these steps.
    pub(super) fn plans(&self, steps: &[Step]) -> Vec<Vec<Step>> {
        if self.role == Role::Check {
            // A request whose effect is not understood looks like a read in the profile, but has another role in a run.
            return vec![
                steps.to_vec(),
                steps.iter().map(|step| Step { role: Role::Other, ..*step }).collect(),
            ];
        }
        let stall =
            |number: &u32| Step { number: Some(*number), ..Step::first(Fault::Stall, Role::Work) };
        let stalled = self.stalls.iter().map(|number| [&[stall(number)], steps].concat());
        stalled.chain(self.stalls.is_empty().then(|| steps.to_vec())).collect()
    }

    fn is_same_request(&self, other: &Row) -> bool {
        let place =
            |row: &Row| (row.role, row.choice.skip, row.choice.number, row.stalls.first().copied());
        place(self) == place(other)
    }
}

impl Planner<'_> {
    /// The rows of this lock. Each kind of request has a first one, even if the program never [sends](Self::sends) it,
    /// because its hazards still need their outcomes.
    pub(super) fn rows(&self) -> Vec<Row> {
        let usual = first(self.lock);
        let visible = self.visible_job();
        let firsts = [
            Row {
                shows_work: visible.is_some(),
                ..Row::new(Role::Acquire, visible.unwrap_or(usual))
            },
            Row::new(Role::Arm, usual),
            self.first_renewal(),
            Row::new(Role::Check, usual),
            Row::new(Role::Release, usual),
        ];
        let outlasted =
            self.outlasted_renewals().into_iter().map(|row| Row { shows_work: true, ..row });
        let later = self.later_leases().into_iter().flat_map(|(skip, lease)| {
            let roles = [
                (Role::Acquire, true),
                (Role::Renew, lease.renewals > 0),
                (Role::Release, lease.is_released && !lease.is_cut_off),
            ];
            let sent = roles.into_iter().filter(|(_, is_sent)| *is_sent);
            sent.map(move |(role, _)| Row::new(role, Choice { skip, number: 1, hits: 1 }))
        });
        let mut rows = Vec::from(firsts.map(|row| Row { is_first: true, ..row }));
        let late = [
            self.late_row(Role::Renew, |it| it.renewals),
            self.late_row(Role::Check, |it| it.checks),
        ];
        for row in outlasted
            .chain([Row::new(Role::Acquire, usual)])
            .chain(later)
            .chain(late.into_iter().flatten())
        {
            match rows.iter_mut().find(|known| known.is_same_request(&row)) {
                Some(known) if row.shows_work => *known = Row { is_first: known.is_first, ..row },
                Some(_) => {}
                None => rows.push(row),
            }
        }
        rows.sort_by_key(|row| row.role);
        rows
    }

    /// Whether the program was seen to send requests with this role.
    pub(super) fn sends(&self, role: Role) -> bool {
        let only_reads =
            |it: &Usage| !(it.acquires || it.arms || it.renews || it.releases || it.is_fixture);
        match role {
            Role::Acquire => true,
            Role::Arm => self.lock.is_acquired_in_two_steps(),
            Role::Renew => self.lock.is_renewed(),
            Role::Check => self.lock.usages.values().any(only_reads),
            Role::Release => self.program.releases().is_ok(),
            Role::Cleanup | Role::Fixture | Role::Other | Role::Work | Role::Start => false,
        }
    }

    /// A lease whose job would be seen to begin: by its steps, or else by a line or write of its locked section.
    pub(super) fn visible_job(&self) -> Option<Choice> {
        let has_work = self.lock.has_work();
        choose(
            self.lock,
            |_| true,
            |lease| if has_work { lease.steps > 0 } else { lease.shows_section },
        )
    }

    /// The first renewal of a renewed lease, or else the one that a stall at the first step makes due.
    fn first_renewal(&self) -> Row {
        let lock = self.lock;
        match choose(lock, |lease| lease.steps > 0, |_| true).filter(|_| lock.renews_after_stall) {
            Some(step) => Row::after_stall(step, true),
            None => Row::new(
                Role::Renew,
                choose(lock, |lease| lease.renewals > 0, |_| true).unwrap_or(first(lock)),
            ),
        }
    }

    /// Renewals after whose failure the work would outlast its lease for long enough to be noticed: at most one for
    /// each phase of the job. If no job is so long, a stall first uses up most of the lease, provided that the TTL is
    /// short enough to wait for.
    fn outlasted_renewals(&self) -> Vec<Row> {
        let lock = self.lock;
        let notice = self.profile.work.time_to_notice();
        let regular = at_renewal(lock, notice);
        if !regular.is_empty() || self.program.expires_in_time().is_err() {
            return regular.into_iter().map(|choice| Row::new(Role::Renew, choice)).collect();
        }
        let rest = lock.stall_margin() + notice;
        let with_two_spare_steps = at_work(lock, rest + 2 * self.profile.work.gap);
        at_work(lock, rest)
            .into_iter()
            .map(|step| Row::after_stall(step, with_two_spare_steps.contains(&step)))
            .collect()
    }

    /// The row for a late request with this role, which may come from other code than the first. `count` gives the
    /// number of such requests in a lease. The row takes the last one after whose failure the work would still outlast
    /// its lease, and at least the second.
    fn late_row(&self, role: Role, count: fn(&Sample) -> u32) -> Option<Row> {
        let lock = self.lock;
        let needed = lock.ttl.unwrap_or(0) + self.profile.work.time_to_notice();
        let latest = |lease: &Sample| {
            let interval = lease.length / Micros::from(count(lease) + 1);
            let interval = lock.interval.filter(|_| role == Role::Renew).unwrap_or(interval);
            let spare = lease.last_step - needed;
            (spare > 0).then(|| count(lease).min((spare / interval.max(1)) as u32 + 1))
        };
        let number = lock.leases().filter_map(latest).min().unwrap_or(0).max(2);
        let choice = choose(lock, |lease| count(lease) >= number, |_| true)?;
        Some(Row { is_late: true, ..Row::new(role, Choice { number, ..choice }) })
    }

    /// A few later leases that may come from other code than the first, with their positions. Only leases count whose
    /// work lasts long enough to be noticed. One is chosen if its kinds of steps differ from those of each earlier one,
    /// or if it is the last. A service has no last lease, so its second stands for the rest.
    pub(super) fn later_leases(&self) -> Vec<(usize, &Sample)> {
        let lock = self.lock;
        // A plan finds a lease by its position, so all runs must have the same leases in the same order.
        let run = lock.samples.first().filter(|_| lock.is_steady() && !lock.is_concurrent);
        let notice = self.profile.work.time_to_notice();
        let leases = run.into_iter().flatten().enumerate();
        let long = Vec::from_iter(
            leases.filter(|(_, lease)| lease.last_step - lease.first_step >= notice),
        );
        let is_chosen = |&position: &usize| {
            let has_same_steps = |(_, earlier): &(_, &Sample)| {
                earlier.phases.keys().eq(long[position].1.phases.keys())
            };
            let last = if self.profile.is_service() { 1 } else { long.len() - 1 };
            position == last || !long[..position].iter().any(has_same_steps)
        };
        (1..long.len())
            .filter(is_chosen)
            .take(LATER_LEASES)
            .map(|position| long[position])
            .collect()
    }
}
