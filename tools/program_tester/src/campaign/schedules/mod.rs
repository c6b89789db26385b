//! Searches the schedules of several copies of a program for a race. The user's checks, `--verify` and `--once`, judge
//! each run. This is stateless model checking with a partial-order reduction. A run has at most one preemption, or two
//! if a waiter is held too.
//!
//! | term | meaning |
//! |---|---|
//! | leader, follower | the copy that begins, and a copy that runs while the leader is preempted |
//! | hold | the preemption: a proxy holds one request or reply of the leader back while the followers run |
//! | execution | one run of a schedule. It *counts* unless it is void, as when the hold has outlasted the lease |
//! | position | the index of a request among those that the leader sends when it runs alone |
//! | footprint | the keys, tables and paths that some requests read and write |
//! | conflict, commute | two requests conflict if one may write what the other uses; otherwise they commute |
//! | equivalent | two holds are equivalent if the leader's requests between them commute with those of the followers |
//! | representative | the one hold that is played for several equivalent ones |
//! | instance, layout | a web server or worker of the user's; whether the copies of a run share one, or each has its own |
//! | control | a run in which the lock lets every copy in, to show that the checks can fail |
//!
//! Read the modules in this order: `serial` (what each command does alone), `points` (which holds there are),
//! `reduction` (which of them are equivalent), `stages` (the order of the search), `play` (one schedule), `search`
//! (the verdict), `branches` (requests of other paths), `threads`, `instances`, `queueing` and `control`.

mod awaits;
mod branches;
mod control;
mod execution;
mod holds;
mod idle;
mod instances;
mod play;
mod points;
mod queueing;
mod reduction;
mod repeatable;
mod replay;
mod search;
mod serial;
mod stages;
mod threads;
mod waiters;

use super::{Campaign, Task};
use crate::log::Log;
use crate::profile::Lock;
use crate::results::{Refusal, Results};
use reduction::Holds;
use search::Search;

impl Campaign<'_> {
    /// Searches for races, if the user has given a check and the undisturbed runs in `logs` were usable, and adds the
    /// outcomes or a refusal to `results`. Returns the patterns of the keys that have denied a copy, as evidence that
    /// they are locks.
    pub(super) fn schedules(&self, logs: &[Log], results: &mut Results) -> Vec<String> {
        let has_check = match &self.options.task {
            Task::Replay(files) => files.iter().any(|file| file.is_race()),
            Task::Scenarios | Task::Explore(_) => self.options.harness.has_check(),
        };
        let ([first, .., last], true, None) = (logs, has_check, &results.refusal) else {
            return Vec::new();
        };
        if results.profile.locks.is_empty() {
            // A schedule needs no lock, but each `Play` and `Finding` refers to one. So add a placeholder.
            results.profile.locks.push(Lock { is_opaque: true, ..Lock::default() });
        }
        let mut profile = results.profile.clone();
        // Every script of a queue may name a key that stays for ever, such as its settings. Those are no attempts on a
        // lock, and a copy that sends them is not being denied.
        let is_data =
            |lock: &&mut Lock| lock.may_be_foreign(&self.options.harness) && !lock.is_ever_free();
        profile.locks.iter_mut().filter(is_data).for_each(Lock::make_opaque);
        let mut search = Search::new(self, profile);
        let holds = search.serial_runs(first, last, &mut results.output);
        let searched = holds.and_then(|mut holds| match &self.options.task {
            Task::Replay(files) => search.replay_plans(files, &mut holds, results),
            Task::Scenarios | Task::Explore(_) => search.find_races(&mut holds, results),
        });
        results.refusal = searched.err();
        // A result has room for one reason, and a weak check comes first.
        if let Some(Err((reason, _))) = &search.scaling_out
            && results.outcomes.values().all(|outcome| outcome.reason != *reason)
        {
            search.coverage.notes.insert(reason.clone());
        }
        for (lock, searched) in results.profile.locks.iter_mut().zip(&search.profile.locks) {
            lock.has_kept_copy_out = searched.has_kept_copy_out;
            lock.outwaits_patience = searched.outwaits_patience;
        }
        results.coverage = results.refusal.is_none().then_some(search.coverage);
        search.contended.iter().map(|lock| search.profile.locks[*lock].pattern.clone()).collect()
    }
}

impl Search<'_> {
    /// Plays the schedules and, if a pass needs one, the control. Adds the outcome of each of the user's checks to
    /// `results`. Whatever else the schedules have shown, such as a deadlock, is added too.
    fn find_races(&mut self, holds: &mut Holds, results: &mut Results) -> Result<(), Refusal> {
        let options = self.campaign.options;
        if !self.is_over() {
            self.play_all(holds, self.claims_of_options());
        }
        if self.needs_control() {
            self.control(holds, options.harness.hazards());
        }
        self.account_for_branch_requests(holds);
        for hazard in options.harness.hazards() {
            results.add([(hazard, self.outcome(hazard)?)]);
        }
        results.add(self.findings());
        Ok(())
    }
}
