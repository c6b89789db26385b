//! The first promise of a lock: once a later holder works on a resource, an earlier one has stopped.

use std::collections::{BTreeMap, BTreeSet};

use super::failure::Problem;
use super::history::Event;
use super::processes::Instance;
use super::run::Run;
use super::texts::shown;

/// One lease, as the test names it. Processes may give their leases the same names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Holder {
    process: usize,
    restarts: usize,
    name: String,
}

struct Resource {
    latest: Holder,
    earlier: BTreeSet<Holder>,
}

/// The steps of work in one run.
#[derive(Default)]
pub(super) struct Work {
    resources: BTreeMap<String, Resource>,
    pub(super) count: WorkCount,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct WorkCount {
    pub(super) steps: u64,
    /// How often a resource has gone to another holder. Until it has, no step can fail.
    pub(super) changes_of_holder: u64,
}

impl Run {
    pub(super) fn note_work(&self, instance: &Instance, resource: &str, name: String) {
        // Tasks from `tokio::spawn` outlive a kill, which those of a real process do not.
        if instance.is_killed() {
            return;
        }
        let holder = Holder { process: instance.process, restarts: instance.restarts, name };
        let mut state = self.state();
        let work = &mut state.work;
        work.count.steps += 1;
        let mut later = None;
        match work.resources.get_mut(resource) {
            Some(known) if known.latest == holder => return,
            Some(known) if known.earlier.contains(&holder) => later = Some(known.latest.process),
            Some(known) => {
                known.earlier.insert(std::mem::replace(&mut known.latest, holder.clone()));
                work.count.changes_of_holder += 1;
            }
            None => {
                let first = Resource { latest: holder.clone(), earlier: BTreeSet::new() };
                work.resources.insert(resource.to_owned(), first);
            }
        }
        drop(state);
        let (resource, name) = (shown(resource), shown(&holder.name));
        let event = Event::Works { resource: resource.clone(), name, is_stale: later.is_some() };
        self.recorder.record(holder.process, event);
        if let Some(later) = later {
            self.fail(Problem::TwoHolders { resource, earlier: holder.process, later });
        }
    }
}
