//! Repeats the undisturbed runs in which a busy machine has prolonged a lease that lasts only a moment.
//!
//! The length of such a lease decides whether the lines after it are its work, and whether its lock guards a job.
//! Subtracting the stalls instead could accuse a correct program, which may have worked during them.

use super::Campaign;
use super::tally::ROUNDS;
use crate::Profile;
use crate::analysis::activity::Activity;
use crate::analysis::ledger::Lease;
use crate::guesses::thresholds::{BEAT, BRIEF_LEASE, EMPTY_LEASE};
use crate::inference::with_roles;
use crate::log::{Log, Micros};

impl Campaign<'_> {
    /// Learns the program from its undisturbed runs, and replaces those with a prolonged lease.
    ///
    /// Short stalls and those of the program alone are not logged. So if only one run shows work that has escaped its
    /// lease, the other is repeated once, and the majority of the three decides.
    pub(super) fn learn_despite_stalls(&self, logs: &mut [Log]) -> Profile {
        let profile = self.replace_prolonged(logs);
        let Some(index) = self.index_of_dissenting_run(&profile, logs) else { return profile };
        logs[index] = self.runner.run(None);
        self.replace_prolonged(logs)
    }

    /// Replaces the runs in which a logged stall has prolonged a lease, a few times at most, and learns from the rest.
    fn replace_prolonged(&self, logs: &mut [Log]) -> Profile {
        let mut profile = self.learn_from(logs);
        for _ in 1..ROUNDS * logs.len() {
            let prolonged = logs.iter().position(|log| has_prolonged_lease(&profile, log));
            let Some(index) = prolonged.filter(|_| may_replace(logs)) else { break };
            logs[index] = self.runner.run(None);
            profile = self.learn_from(logs);
        }
        profile
    }

    /// The index of a run that shows no work after its release, although another does.
    fn index_of_dissenting_run(&self, profile: &Profile, logs: &[Log]) -> Option<usize> {
        if !may_have_escaped(profile) || !may_replace(logs) {
            return None;
        }
        let trails = Vec::from_iter(logs.chunks(1).map(|log| self.learn_from(log).work.trails));
        trails.iter().position(|it| !it).filter(|_| trails.contains(&true))
    }
}

/// A run that has failed must stay, because the user is told of it.
fn may_replace(logs: &[Log]) -> bool {
    logs.iter().all(Log::has_succeeded)
}

/// Whether lines repeat after a release, and neither they nor any others were taken for work.
fn may_have_escaped(profile: &Profile) -> bool {
    profile.work.after_release.is_some() && !profile.has_work()
}

/// Whether all leases of a lock are empty apart from stalls, and one has become long enough to change what is learned.
fn has_prolonged_lease(profile: &Profile, log: &Log) -> bool {
    if log.stalls().next().is_none() {
        return false;
    }
    let limit = if may_have_escaped(profile) { EMPTY_LEASE } else { BRIEF_LEASE };
    let length = |lease: &Lease| -> Micros { lease.until - lease.from };
    // A stall may be logged a little after the release that it has delayed.
    let stalled = |lease: &Lease| log.stalled_between(lease.from, lease.until + BEAT);
    let with_roles = with_roles(profile, log);
    let ledger = Activity::new(profile, with_roles.of_copy(0)).ledger;
    (0..profile.locks.len()).any(|lock| {
        ledger.leases_of(lock).all(|it| it.is_released && length(it) - stalled(it) < EMPTY_LEASE)
            && ledger.leases_of(lock).any(|it| length(it) >= limit)
    })
}

#[cfg(test)]
mod tests {
    //! `oracles::test_case` explains these logs.

    use std::sync::Mutex;

    use super::*;
    use crate::campaign::player::AnyPlayer;
    use crate::oracles::test_case::Case;
    use crate::simulation::Program;
    use crate::{Harness, Hazard, Options, Order, Progress};

    const EMPTY: &str = "0 acquire, 4 release, 5..905 work, 1000 exit 0";
    const STALLED: &str = "0 acquire, 150 release, 151 stall 135, 155..955 work, 1000 exit 0";
    const LONG: &str = "0 acquire, 150 release, 155..955 work, 1000 exit 0";

    /// Plays its runs in order, and the last one for ever.
    struct Scripted<'a>(&'a [&'a str], Mutex<usize>);

    impl AnyPlayer for Scripted<'_> {
        fn play(&self, _: &Order, _: &mut dyn FnMut()) -> Log {
            let mut played = self.1.lock().unwrap();
            *played += 1;
            Case::new(Hazard::TwoHolders).played(self.0[(*played).min(self.0.len()) - 1]).1
        }

        fn show(&self, _: Progress<'_>) {}
    }

    /// What is learned from these runs, and how many are played.
    fn learned(runs: &[&str]) -> (Profile, usize) {
        let player = Scripted(runs, Mutex::new(0));
        let options = Options {
            harness: Harness::default(),
            keys: vec!["*".to_owned()],
            ..Program::new("").options
        };
        let campaign = Campaign::new(&player, &options);
        let profile =
            campaign.learn_despite_stalls(&mut [(); 2].map(|()| campaign.runner.run(None)));
        (profile, campaign.runner.finish())
    }

    fn trails(runs: &[&str]) -> (bool, usize) {
        let (profile, played) = learned(runs);
        (profile.work.trails, played)
    }

    #[test]
    fn a_stall_under_an_empty_lease_does_not_hide_the_work_after_it() {
        assert_eq!(trails(&[EMPTY, EMPTY]), (true, 2));
        assert_eq!(trails(&[EMPTY, STALLED, EMPTY]), (true, 3));
        assert_eq!(trails(&[STALLED, STALLED, STALLED, EMPTY]), (true, 5));
    }

    #[test]
    fn a_stall_does_not_make_a_lease_empty() {
        assert_eq!(trails(&[LONG, LONG]), (false, 2));
        assert_eq!(trails(&[STALLED, STALLED, LONG]), (false, 4));
        assert_eq!(trails(&[STALLED]), (false, 1 + 2 * ROUNDS));
    }

    #[test]
    fn a_third_run_decides_if_two_differ_without_a_stall() {
        assert_eq!(trails(&[LONG, EMPTY, EMPTY]), (true, 3));
        assert_eq!(trails(&[LONG, EMPTY, LONG, EMPTY]), (false, 3));
    }

    #[test]
    fn a_failed_run_is_not_replaced() {
        assert_eq!(trails(&[&LONG.replace("exit 0", "exit 1"), EMPTY]), (false, 2));
    }

    #[test]
    fn a_stall_does_not_make_a_brief_lock_guard_a_job() {
        let brief = "0 acquire, 4 release, 500 exit 0";
        let (profile, played) =
            learned(&["0 acquire, 300 stall 280, 300 release, 500 exit 0", brief]);
        assert_eq!((profile.locks[0].is_brief(), played), (true, 3));
        assert_eq!(learned(&["0 acquire, 150 stall 135, 150 release, 500 exit 0", brief]).1, 2);
    }
}
