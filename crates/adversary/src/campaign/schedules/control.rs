//! The control, which shows that the user's checks can fail. In it, the lock lets every copy in.

use super::reduction::Holds;
use super::search::Search;
use crate::campaign::runner::{Player, Progress};
use crate::log::Admission;
use crate::{Hazard, Schedule};

/// Sections without any request overlap only by chance.
const MORE_LOCKSTEPS: usize = 3;

impl<P: Player> Search<'_, P> {
    /// Plays lockstep, and then the holds under the lock, until each check that is clean has failed.
    pub(super) fn control(&mut self, holds: &Holds, mut checks: Vec<Hazard>) {
        checks.retain(|check| self.is_clean(*check));
        let open_locks = self.recognised_locks();
        if checks.is_empty() {
            return;
        } else if open_locks.is_empty() {
            let reason = "no lock was recognised, so no control could show that the check can fail";
            let doubt = (
                reason.to_owned(),
                "if the program has a lock, name it with --key and add --lose-lock",
            );
            self.doubts.insert(0, (None, doubt));
            return;
        }
        let mut locked = Vec::from_iter(holds.points.iter().filter(|point| point.is_locked));
        locked.retain(|point| !self.profile.is_idle(holds.call(point)));
        // A lost update shows right before its write.
        let updates = [0, 1].map(|leader| holds.writes_after_reads(leader));
        locked.sort_by_key(|point| {
            let call = holds.call(point);
            let conflicts = holds.conflicts(point.schedule.leader, call, &self.profile);
            let is_write = call.role.is_none() && call.access.may_write() && !point.is_reply();
            let is_update = is_write && updates[point.schedule.leader].contains(&point.place);
            (!conflicts, !is_update, !is_write)
        });
        let holds = locked.into_iter().take(self.most_holds());
        let holds = holds.map(|point| self.ways(&point.schedule)[0].clone());
        let lockstep = |count| std::iter::repeat_n(Schedule::new(Admission::Lockstep, 0), count);
        let schedules = lockstep(1).chain(holds).chain(lockstep(MORE_LOCKSTEPS));
        let schedules = Vec::from_iter(schedules);
        self.show(Progress::Phase("control runs", schedules.len()));
        let (mut has_counted, mut first_void) = (false, None);
        for schedule in schedules {
            if checks.is_empty() || self.is_over() {
                break;
            }
            let trial = self.run(Schedule { open_locks: open_locks.clone(), ..schedule });
            self.show(Progress::Done);
            first_void = first_void.or(trial.void);
            if trial.void.is_none() {
                has_counted = true;
                checks.retain(|check| trial.failures.iter().all(|(failed, _)| failed != check));
            }
            self.coverage.control = checks.is_empty().then(|| trial.schedule.to_string());
        }
        for check in checks {
            if let Some(void) = first_void.filter(|_| !has_counted) {
                let reason = format!("no control run counted, the first because {}", void.reason());
                self.doubts.insert(0, (Some(check), (reason, void.hint())));
                continue;
            }
            let option = check.option().unwrap_or_default();
            let reason = format!("{option} also passed when the lock let every copy in");
            let hint = "make the check stricter, or reset all data with --setup; if the program has a second guard, \
                        add --lose-lock";
            self.doubts.insert(0, (Some(check), (reason, hint)));
        }
    }

    /// By their indices in the profile. Another key may be a second guard, so it counts only if it is all that has turned a copy away.
    fn recognised_locks(&self) -> Vec<usize> {
        let locks = &self.profile.locks;
        let sure = Vec::from_iter((0..locks.len()).filter(|index| locks[*index].is_recognised()));
        if sure.is_empty() { Vec::from_iter(self.contended.iter().copied()) } else { sure }
    }
}
