//! Reads the fields of a description from a running program. Each field has a function, beside the run of `test` that
//! decides it, its *experiment*: `acquisition`, `renewal`, `early_release`, `stop` and `work`.
//!
//! Where a hazard of `test` asks the same question, its verdict is the experiment. A hazard that was found also overrules
//! what a single run suggests, so that no learned file hides it.

mod acquisition;
mod early_release;
mod observation;
mod renewal;
mod stop;
mod work;

use leasehold_program_tester::{
    Answer, Experiment, Form, Hazard, Lock, Micros, Observed, Outcome, Profile, Results, Role,
    Sent, Shape, Share, Verdict,
};

pub use observation::{Basis, Observation};
pub(crate) use observation::{seconds, word};

/// Two times that differ by less than this may be the same: output is read late, and timers fire late.
const NOISE: Micros = 50_000;
pub(crate) const LOOK_UP_TIMEOUT: &str =
    "look up your client's timeout and resends, and write the longest time that one call can take";

/// The one lock of a program, if experiments can tell how it behaves.
fn subject(profile: &Profile) -> Option<&Lock> {
    let [lock] = Vec::from_iter(profile.tested_locks())[..] else { return None };
    let is_plain = matches!(lock.shape(), Shape::Plain | Shape::FurtherKey(_));
    (is_plain && !profile.ignores_work).then_some(lock)
}

/// What a test shows about each field that matters for its lock, with any library.
pub(crate) fn observe(results: &Results) -> Vec<Observation> {
    let Some(lock) = subject(&results.profile).filter(|_| !results.observed.is_empty()) else {
        return Vec::new();
    };
    let evidence = Evidence { results, lock };
    [work::fields, stop::fields, acquisition::fields, renewal::fields]
        .iter()
        .flat_map(|fields| fields(evidence))
        .collect()
}

/// This answer to the first request with a role, from all servers.
fn first(answer: Answer, role: Role) -> Experiment {
    Experiment::Cell(role, answer, Share::All)
}

/// The first request with a role is late at one server, if that leaves a majority.
fn late_at_one_server(role: Role, lock: &Lock) -> Option<Experiment> {
    (lock.nodes.len() > 2).then_some(Experiment::Cell(role, Answer::LateRequest, Share::Minority))
}

#[derive(Clone, Copy)]
struct Evidence<'a> {
    results: &'a Results,
    lock: &'a Lock,
}

impl<'a> Evidence<'a> {
    fn runs(self, experiment: Experiment) -> impl Iterator<Item = &'a Observed> {
        self.results.observed.iter().filter(move |(it, _)| *it == experiment).map(|(_, run)| run)
    }

    fn run(self, experiment: Experiment) -> Option<&'a Observed> {
        self.runs(experiment).next()
    }

    /// The worst outcome of a hazard, whether or not the user allows it.
    fn outcome(self, hazard: Hazard) -> Option<&'a Outcome> {
        let outcomes = self.results.outcomes.iter().filter(|((it, _), _)| *it == hazard);
        outcomes.map(|(_, outcome)| outcome).min_by_key(|outcome| outcome.verdict)
    }

    /// Whether any run has shown a hazard. Work that ends by its deadline is all that a description can state.
    fn has(self, hazard: Hazard) -> bool {
        self.outcome(hazard)
            .is_some_and(|it| it.finding.is_some() && !it.has_form(Form::WithinLease))
    }

    /// Whether a run has shown work beside the release that follows a failed renewal.
    fn has_early_release(self) -> bool {
        let finding = self.outcome(Hazard::TwoHolders).and_then(|it| it.finding.as_ref());
        finding.is_some_and(|it| it.plan.delays_release())
    }

    /// Whether the program is known not to have a hazard.
    fn lacks(self, hazard: Hazard) -> bool {
        self.outcome(hazard).is_some_and(|it| {
            it.verdict >= Verdict::Clean && !it.is_in_doubt || it.has_form(Form::WithinLease)
        })
    }

    fn renews(self) -> bool {
        self.lock.interval.is_some() || self.lock.renews_after_stall
    }

    fn pace(self) -> Option<Micros> {
        self.results.profile.pace(self.lock)
    }
}

/// The requests with one of these roles that were sent after the fault. Of a round at several servers, only that to the
/// last server is returned, or to the last that the fault has spared.
fn rounds<'a>(run: &'a Observed, roles: &'a [Role]) -> impl Iterator<Item = &'a Sent> + Clone {
    let node = run.requests.iter().map(|it| it.node).max_by_key(|node| (run.spares(*node), *node));
    run.requests.iter().filter(move |it| {
        Some(it.node) == node && roles.contains(&it.role) && (it.sent > 0 || it.has_met_fault)
    })
}

const RELEASES: &[Role] = &[Role::Release, Role::Cleanup];

/// When the first release after the fault was sent.
fn release(run: &Observed) -> Option<Micros> {
    run.requests
        .iter()
        .filter(|it| RELEASES.contains(&it.role) && it.sent > 0)
        .map(|it| it.sent)
        .min()
}

/// The first request that has met the fault.
fn disturbed(run: &Observed) -> Option<&Sent> {
    run.requests.iter().find(|it| it.has_met_fault)
}
