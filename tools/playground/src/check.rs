//! Checks a description as `leasehold check` does, but only breadth-first: the depth-first search
//! needs threads.

use leasehold_model::bfs::{self, Until};
use leasehold_model::concretize::concretize;
use leasehold_model::description::Description;
use leasehold_model::verdict::{self, Explored, Searcher, Verdict};
use leasehold_model::{Control, Reduction, WorldModel, with_real_rival};
use leasehold_world::{Property, Scope, Trace, with_size};

use crate::outcome::Outcome;
use crate::{Error, Reply};

/// Runs all searches of a description, and sends what is known after each.
pub(crate) fn check(description: &Description, max_states: usize) -> Result<Outcome, Error> {
    verdict::ensure_checkable(description).map_err(Error::invalid)?;
    let mut found = verdict::check(description, &BreadthFirst { description, max_states })?;
    found.add_reservations(description);
    let ticks = verdict::ticks(&description.mapping());
    let faults = verdict::faults(&found.searches);
    let needless = verdict::needless(&found.needless).map_or(String::new(), |text| text + " ");
    let progress = verdict::PROGRESS_IS_SIMULATED;
    Ok(Outcome::new(&found, description, format!("{needless}{faults} {progress} {ticks}")))
}

struct BreadthFirst<'a> {
    description: &'a Description,
    /// The user's limit for each search.
    max_states: usize,
}

impl BreadthFirst<'_> {
    fn for_traces<T>(&self, name: &str, run: impl FnOnce(&Control<'_>) -> T) -> T {
        with_control(&format!("shortest traces for {name}"), self.max_states, run)
    }
}

impl Searcher for BreadthFirst<'_> {
    type Error = Error;

    fn explore(&self, name: &str, scope: &Scope, max_states: usize) -> Result<Explored, Error> {
        let limit = max_states.min(self.max_states);
        Ok(with_control(name, limit, |control| explore(scope, None, control))?.0)
    }

    fn shortest(
        &self,
        name: &str,
        scope: &Scope,
        wanted: &[Property],
    ) -> Result<Vec<Trace>, Error> {
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.for_traces(name, |control| explore(scope, Some(wanted), control))?.1)
    }

    fn reduced(&self, trace: Trace) -> Trace {
        leasehold_sim::tidied(trace)
    }

    fn with_real_rival(&self, name: &str, possible: &Trace) -> Option<Trace> {
        self.for_traces(name, |control| with_real_rival(possible, control))
    }

    fn report_progress(&self, so_far: &Verdict) {
        Reply::Partial(Outcome::partial(so_far, self.description)).send();
    }
}

/// Calls `run` with a control that reports progress, and stops a search at `limit` states.
fn with_control<T>(task: &str, limit: usize, run: impl FnOnce(&Control<'_>) -> T) -> T {
    let progress = |states: usize| {
        Reply::Progress { task, count: states as u64 }.send();
        states <= limit
    };
    run(&Control { threads: 1, progress: &progress, cross_check_up_to: 0 })
}

/// Visits all states, or only enough for the shortest traces that violate `wanted`.
fn explore(
    scope: &Scope,
    wanted: Option<&[Property]>,
    control: &Control<'_>,
) -> Result<(Explored, Vec<Trace>), Error> {
    // The sizes of `Description::searches`. Each adds to the download.
    with_size!(
        scope,
        [1 2, 1 1, 3 1, 5 1],
        |N, C| explore_sized::<N, C>(scope, wanted, control),
        Err(Error::new("the playground cannot search a lock of this size; use `leasehold check`"))
    )
}

fn explore_sized<const N: usize, const C: usize>(
    scope: &Scope,
    wanted: Option<&[Property]>,
    control: &Control<'_>,
) -> Result<(Explored, Vec<Trace>), Error> {
    let (reduction, until) = match wanted {
        None => (Reduction::Order, Until::Exhausted),
        Some(wanted) => (Reduction::Names, Until::Broken(wanted.to_vec())),
    };
    let model = WorldModel::<N, C>::new(scope.clone(), reduction);
    let search = bfs::search(&model, &until, control);
    let mut traces = Vec::new();
    for &property in wanted.unwrap_or_default() {
        if let Some(path) = search.path_to(property) {
            traces.push(concretize(&model, &path, property)?);
        }
    }
    let explored = Explored {
        states: search.unique(),
        truncated: search.outcome == bfs::Outcome::Truncated,
        broken: search.broken().collect(),
        unseen: model.findings.unseen(),
    };
    Ok((explored, traces))
}
