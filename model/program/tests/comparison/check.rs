//! The searches of `leasehold check`, on one thread and without limits.

use leasehold_model::verdict::{self, Explored, Searcher, Verdict};
use leasehold_model::{Control, search_case, shortest, with_real_rival};
use leasehold_world::{Property, Scope, ScopeError, Trace};

use crate::file::File;

pub(crate) fn check(file: &File) -> Verdict {
    verdict::check(&file.to_string().parse().unwrap(), &Plain).unwrap()
}

const UNLIMITED: Control<'static> =
    Control { threads: 1, progress: &|_| true, cross_check_up_to: 0 };

struct Plain;

impl Searcher for Plain {
    type Error = ScopeError;

    fn explore(&self, _: &str, scope: &Scope, max_states: usize) -> Result<Explored, ScopeError> {
        let control = Control { progress: &|states| states <= max_states, ..UNLIMITED };
        Ok(search_case(scope, &control).unwrap().into())
    }

    fn shortest(
        &self,
        _: &str,
        scope: &Scope,
        wanted: &[Property],
    ) -> Result<Vec<Trace>, ScopeError> {
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        Ok(shortest(scope, wanted, &UNLIMITED)
            .unwrap()
            .broken
            .into_iter()
            .map(|it| it.trace)
            .collect())
    }

    fn with_real_rival(&self, _: &str, possible: &Trace) -> Option<Trace> {
        with_real_rival(possible, &UNLIMITED)
    }

    fn reduced(&self, trace: Trace) -> Trace {
        leasehold_sim::tidied(trace)
    }
}
