//! A schedule that is being shortened, and a measure of its complexity.

use leasehold_protocol::{Command, Span};
use leasehold_world::trace::Line;
use leasehold_world::{Scope, ScopeError, Settings, Step, Trace};

use super::attempt::Unit;
use super::step_ref::StepRef;

/// Settings and steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Schedule {
    pub(super) scope: Scope,
    pub(super) steps: Vec<StepRef>,
}

/// The complexity of a schedule. The first field counts most. Only simpler schedules are accepted,
/// so the search ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Complexity {
    clients: usize,
    nodes: u8,
    steps: usize,
    /// The number of steps in which clocks advance by different amounts.
    uneven: usize,
    /// The complexity of the settings.
    constants: u32,
    /// The time that passes, summed over all clocks.
    time: i128,
}

impl Schedule {
    pub(super) fn complexity(&self) -> Complexity {
        let amounts = || self.steps.iter().filter_map(|step_ref| self.amounts(step_ref));
        let is_uneven = |by: &Vec<Span>| by.windows(2).any(|pair| pair[0] != pair[1]);
        Complexity {
            clients: self.scope.clients(),
            nodes: self.scope.config.nodes(),
            steps: self.steps.len(),
            uneven: amounts().filter(is_uneven).count(),
            constants: constants(self.scope.settings()),
            time: amounts().flatten().map(i128::from).sum(),
        }
    }

    /// Returns by how much each clock of this world advances in `step_ref`, nodes first; `None` if it
    /// is not an advance of time.
    pub(super) fn amounts(&self, step_ref: &StepRef) -> Option<Vec<Span>> {
        let (nodes, clients) = step_ref.amounts()?;
        let nodes = nodes.into_iter().take(self.scope.config.nodes().into());
        Some(nodes.chain(clients.into_iter().take(self.scope.clients())).collect())
    }

    /// Creates an advance of time for this world.
    pub(super) fn advance(&self, amounts: &[Span]) -> StepRef {
        let nodes = usize::from(self.scope.config.nodes()).min(amounts.len());
        let (nodes, clients) = amounts.split_at(nodes);
        let spread = |from: &[Span], at: usize| from.get(at).copied().unwrap_or(0);
        StepRef::advance(
            std::array::from_fn(|node| spread(nodes, node)),
            std::array::from_fn(|client| spread(clients, client)),
        )
    }

    /// Where the calm phase begins, if it is long. Nearly all its steps are renewals that cannot be left out, and
    /// trying each would take minutes.
    pub(super) fn start_of_long_calm(&self) -> Option<usize> {
        const LONG: usize = 300;
        self.scope.settings().calm?;
        let start = self.steps.iter().position(|it| matches!(it.step, Step::Heal(_)))?;
        (self.steps.len() - start > LONG).then_some(start)
    }

    /// Removes the steps in `from..to`.
    pub(super) fn without(&self, from: usize, to: usize) -> Schedule {
        let steps = [&self.steps[..from], &self.steps[to..]].concat();
        Schedule { scope: self.scope.clone(), steps }
    }

    /// Replaces a step.
    pub(super) fn with(&self, at: usize, step_ref: StepRef) -> Schedule {
        let mut steps = self.steps.clone();
        steps[at] = step_ref;
        Schedule { scope: self.scope.clone(), steps }
    }

    /// Keeps only these clients and nodes, and renumbers them.
    pub(super) fn restricted_to(
        &self,
        clients: &[u8],
        nodes: &[u8],
    ) -> Result<Schedule, ScopeError> {
        let mut settings = self.scope.settings().clone();
        settings.nodes = nodes.len() as u8;
        settings.roles = clients.iter().map(|&client| self.scope.role(client)).collect();
        let (clients, nodes) = (index_in(clients), index_in(nodes));
        let steps =
            self.steps.iter().filter_map(|step_ref| step_ref.renamed(&clients, |_, n| nodes(n)));
        Ok(Schedule { steps: steps.collect(), scope: Scope::new(settings)? })
    }

    /// Merges all nodes into one. It executes the `SET`s of the first node given, the extends of
    /// the second and the releases of the third.
    pub(super) fn on_one_node(&self, by: [u8; 3]) -> Result<Schedule, ScopeError> {
        let [sets, extends, releases] = by;
        let settings = Settings { nodes: 1, ..self.scope.settings().clone() };
        let node_as = |command, node| {
            let is_chosen = match command {
                Some(Command::Set) => node == sets,
                Some(Command::Extend) => node == extends,
                Some(Command::Release | Command::Kill) => node == releases,
                None => by.contains(&node),
            };
            is_chosen.then_some(0)
        };
        let steps =
            self.steps.iter().filter_map(|step_ref| step_ref.renamed(Some, node_as)).collect();
        Ok(Schedule { scope: Scope::new(settings)?, steps })
    }

    /// Keeps the steps and replaces the settings.
    pub(super) fn with_settings(&self, settings: Settings) -> Result<Schedule, ScopeError> {
        Ok(Schedule { scope: Scope::new(settings)?, steps: self.steps.clone() })
    }

    /// Returns the schedule as a trace without notes.
    pub(super) fn trace(&self, unit: Unit, like: &Trace) -> Trace {
        let line = |step_ref: &StepRef| Line {
            number: 0,
            step: step_ref.step.to_line(&self.scope),
            note: String::new(),
        };
        let steps = self.steps.iter().map(line).collect();
        Trace { unit: unit.name().to_owned(), scope: self.scope.clone(), steps, ..like.clone() }
    }
}

/// Returns a function that renumbers the clients or nodes that are kept.
fn index_in(kept: &[u8]) -> impl Fn(u8) -> Option<u8> {
    |one| kept.iter().position(|&other| other == one).map(|place| place as u8)
}

/// Measures the settings: the digits of all durations without trailing zeros, all limits, and all
/// options that are switched on.
fn constants(settings: &Settings) -> u32 {
    let spans = spans(settings).map(digits).into_iter().sum::<u32>();
    let roles = settings.roles.iter().map(|role| {
        let ttl = role.ttl.map_or(0, |ttl| 1 + digits(ttl));
        u32::from(role.starts) + u32::from(role.renewals) + u32::from(role.stops) + ttl
    });
    let mut faults = settings.faults;
    let budgets = faults.budgets().map(|(_, budget)| u32::from(*budget));
    let on = [settings.repair, settings.max_ttl.is_some(), settings.renewal_timeout.is_some()];
    let on = on.iter().filter(|on| **on).count() as u32;
    spans + roles.sum::<u32>() + budgets.iter().sum::<u32>() + on
}

fn spans(settings: &Settings) -> [Span; 8] {
    [
        settings.ttl,
        settings.renew_every,
        settings.renew_retry,
        settings.node_timeout,
        settings.release_within,
        settings.restart_delay,
        settings.max_ttl.unwrap_or(0),
        settings.renewal_timeout.unwrap_or(0),
    ]
}

/// The number of digits without trailing zeros; 0 for the duration 0.
fn digits(span: Span) -> u32 {
    let mut rest = span.unsigned_abs();
    while rest > 0 && rest.is_multiple_of(10) {
        rest /= 10;
    }
    rest.checked_ilog10().map_or(0, |log| log + 1)
}
