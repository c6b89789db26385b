//! What a result rests on, beside its verdicts.

use std::collections::BTreeMap;

use leasehold_history::words::list;
use leasehold_program_tester::{Coverage, Deployment, Verdict};
use leasehold_world::counted;

use super::summary::{Entry, Summary};
use super::{other_servers, table, virtual_time};

impl Summary<'_> {
    /// The schedules that were played, unless all of the user's checks have failed.
    fn coverage(&self) -> Option<&Coverage> {
        let is_unseen = |entry: &Entry<'_>| {
            entry.hazard.is_users_check()
                && matches!(entry.outcome.verdict, Verdict::Clean | Verdict::NotChecked)
        };
        self.results.coverage.as_ref().filter(|_| self.entries.iter().any(is_unseen))
    }

    /// What a check that has not failed rests on. Nearly every pass has these notes.
    fn notes_on_schedules(&self) -> Vec<String> {
        let Some(coverage) = self.coverage() else {
            return Vec::new();
        };
        let settings = &self.test.settings;
        let mut held = format!(
            "the schedules held messages of {}",
            list(coverage.servers.iter().cloned(), usize::MAX)
        );
        held.extend(settings.via.is_empty().then_some(" only (--via adds a database)"));
        held.extend(coverage.instances.map(|count| match count {
            1 => "; all ran on one instance".to_owned(),
            _ => format!("; they ran on one instance and on {count}"),
        }));
        let disturbed = coverage.disturbed.iter().filter(|(_, count)| **count > 0);
        held.extend(disturbed.map(|(by, count)| format!("; {count} had {}", by.words().event)));
        held.extend(coverage.first_unreached.as_ref().map(|first| {
            let count = counted(coverage.unreached, "further schedule");
            format!("; {count} could not be reached, since some messages do not come in every run ({first})")
        }));
        let skipped = (coverage.skipped > 0).then(|| {
            format!(
                "{} skipped as equivalent; that assumes that no view, trigger or cache ties different tables or keys \
                 together, that files and unwatched servers are used only right at the lock, and that a holder who waits briefly for \
                 a request would also wait longer",
                counted(coverage.skipped, "further hold")
            )
        });
        let idle = (coverage.idle > 0).then(|| {
            format!(
                "{} not held, since they also come between jobs",
                counted(coverage.idle, "message")
            )
        });
        let unreset = (settings.setup.is_none() && settings.once.is_none()).then(|| {
            "only Redis and $LEASEHOLD_STATE were reset between runs; other data needs --setup"
                .to_owned()
        });
        let control = coverage.control.as_ref().map(|schedule| {
            format!("the check can fail: it did when the lock let every copy in ({schedule})")
        });
        let untried = coverage.disturbed.iter().filter(|(_, count)| **count == 0);
        let untried = untried.map(|(by, _)| format!("--{}", by.words().option));
        let untried = list(
            untried.chain((settings.harness().copies() == 2).then(|| "--copies 3".to_owned())),
            usize::MAX,
        );
        let untried = (!untried.is_empty()).then(|| format!("not tried: {untried}"));
        let notes = [held]
            .into_iter()
            .chain(skipped)
            .chain(idle)
            .chain(control)
            .chain(untried)
            .chain(unreset);
        notes.collect()
    }

    /// What else the user should know.
    pub(super) fn notes(&self) -> Vec<String> {
        let mut remarks: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        let is_said = |outcome| self.blind_spot().is_some_and(|gap| std::ptr::eq(gap, outcome));
        let clean = self.with(Verdict::Clean).filter(|entry| !is_said(entry.outcome));
        for entry in clean.filter(|entry| !entry.outcome.reason.is_empty()) {
            remarks.entry(&entry.outcome.reason).or_default().push(entry.hazard.name());
        }
        let remarks =
            remarks.iter().map(|(remark, names)| format!("{remark} [{}]", names.join(", ")));
        self.notes_on_schedules().into_iter().chain(remarks).chain(self.gaps()).collect()
    }

    /// The notes that weaken this particular result, and concern no single hazard. Even a short pass shows them.
    pub(super) fn gaps(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.coverage().into_iter().flat_map(|it| it.notes.clone()));
        if self.test.settings.keys.is_empty() && !self.test.is_replay() {
            let limited = self.test.settings.allow.iter().filter(|it| it.lock.is_some());
            let unused =
                limited.filter(|allowance| !self.locks().any(|lock| allowance.names(lock)));
            notes.extend(unused.map(|allowance| {
                let locks = list(self.locks().map(|lock| lock.name().to_owned()), 3);
                format!("--allow {allowance} covers no lock; the program has {locks}")
            }));
            notes.extend(self.locks().filter(|lock| !lock.is_confirmed()).take(3).map(|lock| {
                format!(
                    "{} was taken for a lock, although a cache entry could look the same",
                    lock.name()
                )
            }));
            let skipped = list(self.results.profile.skipped_keys.iter().cloned(), 3);
            notes.extend((!skipped.is_empty()).then(|| {
                format!("not tested, because it may be data or a lock: {skipped}; if it is a lock, name it with --key")
            }));
            let minor = list(self.results.profile.minor_locks.iter().cloned(), 3);
            notes.extend((!minor.is_empty()).then(|| {
                format!("not tested, because it is held only for a moment: {minor}; to test it, name it with --key")
            }));
        }
        let is_said =
            |why: &&String| self.entries.iter().any(|entry| entry.outcome.reason.starts_with(*why));
        let unfollowed = self.results.profile.unfollowed.iter().filter(|_| !self.test.is_replay());
        notes.extend(unfollowed.filter(|why| !is_said(why)).cloned());
        notes.extend(self.note_on_failovers());
        notes.extend(self.test.settings.virtual_time.then(|| {
            "time was virtual, but a database's own clock and the times of files were not"
                .to_owned()
        }));
        notes.extend(virtual_time::note_on_real_speed(&self.results.hindrances));
        let has_failed_fast =
            self.args.fail_fast && self.entries.iter().any(|entry| entry.is_error());
        notes.extend(table::gap(self.results).filter(|_| !has_failed_fast));
        if self.results.runs_collide {
            notes
                .push("two runs at a time disturbed each other, so the runs took turns".to_owned());
        }
        if let Some(explored) = self.results.explored {
            let mut note = format!(
                "{} explored, to depth {}",
                counted(explored.plans, "plan"),
                explored.depth
            );
            for (count, what) in [
                (explored.missed, "the last fault never happened"),
                (explored.stalled, "the machine stalled"),
            ] {
                note.extend((count > 0).then(|| format!("; in {count}, {what}")));
            }
            notes.push(note);
        }
        notes
    }

    /// The same after the other servers, for a report that has no place of their own for them.
    pub(super) fn all_notes(&self) -> Vec<String> {
        let servers = other_servers::warning(self.other_servers)
            .map(|(text, advice)| format!("{text}; {advice}"));
        servers.into_iter().chain(self.notes()).collect()
    }

    fn note_on_failovers(&self) -> Option<String> {
        let pretence = match self.results.posed_as {
            Some(Deployment::Cluster) => "one server posed as a cluster",
            Some(Deployment::Sentinel) => "one server posed as Sentinels and their primary",
            Some(Deployment::Tls) | None => self
                .results
                .has_waited_for_replicas
                .then_some("WAIT was confirmed without a replica")?,
        };
        Some(format!("{pretence}, so failovers were not tested"))
    }
}
