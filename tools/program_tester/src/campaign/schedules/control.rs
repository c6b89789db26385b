//! The control: runs in which the lock lets every copy in. A check that passes even then proves nothing by passing.

use super::execution::Execution;
use super::reduction::Holds;
use super::search::Search;
use crate::campaign::runner::Progress;
use crate::campaign::tally::ROUNDS;
use crate::log::Admission;
use crate::{Disturbance, Hazard, Schedule};

/// Lockstep is repeated this often at the end, because critical sections without any request overlap only by chance.
const MORE_LOCKSTEPS: usize = 3;

impl Search<'_> {
    /// Whether a pass needs a control. It does not once `--lose-lock` has removed a key, since that too lets two copies
    /// into the critical section.
    pub(super) fn needs_control(&self) -> bool {
        self.coverage.disturbed[&Disturbance::LoseLock] == 0
    }

    /// Shows that each of the `checks` that has passed so far is able to fail, by playing schedules in which the lock
    /// lets every copy in. A check that never fails may be too weak, so its result is only "Partly checked".
    pub(super) fn control(&mut self, holds: &Holds, mut checks: Vec<Hazard>) {
        checks.retain(|check| self.is_clean(*check));
        let open_locks = self.locks_to_open();
        if checks.is_empty() {
            return;
        } else if open_locks.is_empty() {
            let (why, hint) = match self.profile.unfollowed.first() {
                Some(why) => (
                    why.as_str(),
                    "make sure that the check fails if you take the lock out of the program",
                ),
                None => (
                    "no lock was recognised",
                    "if the program has a lock, name it with --key and add --lose-lock",
                ),
            };
            let reason = format!("{why}, so no control could show that the check can fail");
            self.partly_checked.insert(0, (None, (reason, hint)));
            return;
        }
        let mut has_counted = false;
        let mut first_void = None;
        // Several instances come first, since they are running, and no mutex of one keeps their copies apart.
        let had_own_instances = self.has_own_instances;
        for has_own_instances in [true, false]
            .into_iter()
            .filter(|has_own_instances| had_own_instances || !has_own_instances)
        {
            if checks.is_empty() {
                break;
            }
            self.has_own_instances = has_own_instances;
            let schedules = self.control_schedules(holds);
            self.show(Progress::Phase("control runs", schedules.len()));
            for schedule in schedules {
                if checks.is_empty() || self.is_over() {
                    break;
                }
                let execution =
                    self.execute(Schedule { open_locks: open_locks.clone(), ..schedule.clone() });
                self.show(Progress::Done);
                first_void = first_void.or(execution.void);
                has_counted |= execution.void.is_none();
                let has_failed = |check: &mut Hazard| {
                    execution.void.is_none() && execution.failures.iter().any(|(it, _)| it == check)
                };
                if checks.extract_if(.., has_failed).count() > 0 {
                    self.play_with_real_lock(schedule);
                }
                self.coverage.control = checks.is_empty().then(|| execution.schedule.to_string());
            }
        }
        for check in checks {
            let why = if let Some(void) = first_void.filter(|_| !has_counted) {
                let reason = format!("no control run counted, the first because {}", void.reason());
                (reason, void.hint())
            } else {
                let option = check.option().unwrap_or_default();
                let hint = "make the check stricter, or reset all data with --setup; if the program has a second \
                            guard, add --lose-lock";
                (format!("{option} also passed when the lock let every copy in"), hint)
            };
            self.partly_checked.insert(0, (Some(check), why));
        }
    }

    /// Plays a schedule in which a check has failed in the control, unless the search has. That may have skipped it as
    /// equivalent by mistake, and the failure would then be the program's own.
    fn play_with_real_lock(&mut self, schedule: Schedule) {
        if !self.has_played(&schedule) {
            let mut execution = Execution { is_in_every_run: true, ..self.play(&schedule) };
            self.confirm(&mut execution, ROUNDS);
            self.as_extension(|search| search.account_for_void(&execution));
        }
    }

    /// The schedules of the control: lockstep, the holds under the lock, and lockstep again. The control ends when the
    /// checks have failed, so the likeliest holds come first. A lost update shows right before its write, so those are
    /// the holds of conflicting writes to data that the leader has read.
    fn control_schedules(&self, holds: &Holds) -> Vec<Schedule> {
        let mut locked = Vec::from_iter(holds.points.iter().filter(|point| point.is_locked));
        locked.retain(|point| !self.profile.is_idle(holds.call(point)));
        let updates = [0, 1].map(|leader| holds.writes_after_reads(leader));
        locked.sort_by_key(|point| {
            let call = holds.call(point);
            let conflicts = holds.conflicts(point.schedule.leader, call, &self.profile);
            let is_write = call.role.is_none() && call.access.may_write() && !point.is_reply();
            let is_update = is_write && updates[point.schedule.leader].contains(&point.position);
            (!conflicts, !is_update, !is_write)
        });
        let holds = locked.into_iter().take(self.most_holds());
        let holds = holds.map(|point| self.admissions(&point.schedule)[0].clone());
        let lockstep = |count| {
            std::iter::repeat_n(Schedule::new(Admission::Lockstep, 0), count)
                .filter(|_| self.can_go_in_step())
        };
        lockstep(1).chain(holds).chain(lockstep(MORE_LOCKSTEPS)).collect()
    }

    /// The locks that let every copy in during the control, by their indices in the profile. A key that is not
    /// recognised as a lock may be a second guard, such as an idempotency key. So keys that have merely denied a copy
    /// are opened only if no lock is recognised.
    fn locks_to_open(&self) -> Vec<usize> {
        let locks = &self.profile.locks;
        let known = Vec::from_iter((0..locks.len()).filter(|index| locks[*index].is_recognised()));
        if known.is_empty() { Vec::from_iter(self.contended.iter().copied()) } else { known }
    }
}
