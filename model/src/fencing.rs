//! The model of fencing tokens. One client acquires a lock and starts to use its fencing token, and another acquires the lock
//! later. It gets a greater token.
//!
//! The tokens are chosen by the library's own code. The counters of the nodes start with different
//! values and count in single steps, as if their clocks had stopped. A node may restart without its
//! data. Only then does its clock matter.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use leasehold_protocol::{
    Answer, Command, Count, Event, Fencing, LossCause, Round, Schedule, Ticks,
};
use leasehold_world::trace::Line;
use leasehold_world::{
    Faults, Report, Role, Scope, Settings, Step, Trace, Violation, WorldTime, narrate,
};
use stateright::{Checker, HasDiscoveries, Model, Property};

use crate::control::Control;
use crate::dfs;
use crate::model::TickWorld;

/// The name of the property.
pub const TOKENS_GROW: &str = "fencing_token_too_small";
/// What has happened when it is violated.
pub const VERDICT: &str = "a later holder got a fencing token that is not greater";
const CONTRACT: &str = "contract_broken";
const BOTH_ACQUIRE: &str = "a second client acquires the lock after the first has used its token";

const NODES: usize = 3;
const CLIENTS: usize = 2;
type World = TickWorld<NODES, CLIENTS>;

/// An error in the use of [`Fencing`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// The token is used before a quorum has stored it.
    UsedAtOnce,
    /// A renewal does not store the token.
    NotStored,
    /// Only one node is asked for its count.
    CountedOnce,
    /// The clock of a node that restarts without its data is too far behind.
    ClockBehind,
    /// The nodes do not count again, although a count can overtake its `SET`.
    NoRecount,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct State {
    world: World,
    fencing: [Fencing; CLIENTS],
    /// What each node has counted after the `SET` of each client.
    counts: [[Count; NODES]; CLIENTS],
    /// Whether the last extend of each client to each node came with a count.
    recounting: [[bool; NODES]; CLIENTS],
    counters: [Count; NODES],
    /// The least that each node counts, because of its clock. Only a restart without data sets it.
    clocks: [Count; NODES],
    /// Whether the first client has started to use its token.
    is_used: bool,
    /// Whether the second client has acquired the lock and chosen its token.
    is_acquired: bool,
}

#[derive(Clone)]
struct FencingModel {
    scope: Scope,
    /// Whether a count can overtake its `SET`. At worst, it is then below all others.
    is_unordered: bool,
    defect: Option<Defect>,
    /// Once set, no state has successors.
    halt: Arc<AtomicBool>,
}

/// The count that belongs to the token, once the lease is acquired.
fn stored_count(fencing: &Fencing) -> Option<Count> {
    fencing.token().map(Count::of).or(fencing.to_store())
}

fn event(report: Report<Ticks>) -> Event<Ticks> {
    let (began, round) = (Ticks::default(), Round::default());
    match report {
        Report::Acquired { valid_until } => Event::Acquired { began, valid_until },
        Report::Extended { valid_until } => Event::Extended { began, valid_until },
        Report::RenewalFailed => Event::RenewalFailed(round),
        Report::Denied { .. } => Event::Denied(round),
        Report::Lost(cause) => Event::Lost { cause, round },
        Report::AlreadyTaken => Event::Lost { cause: LossCause::Taken, round },
        Report::Released { unsettled } => Event::Released { unsettled },
        Report::HandedOver => Event::Released { unsettled: Default::default() },
    }
}

impl State {
    /// The smallest of the states that differ only in the numbers of nodes.
    fn canonical(self, scope: &Scope) -> State {
        let mut state = self;
        state.world.to_origin(scope);
        state.world.clients.iter_mut().for_each(|client| client.ghost = Default::default());
        let orders = [[0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
        orders.iter().fold(state, |least, order| least.min(state.with_nodes(order)))
    }

    /// The same state with the nodes renumbered, as in [`World::with_nodes`].
    fn with_nodes(&self, order: &[u8; NODES]) -> State {
        let mut state = *self;
        state.world = self.world.with_nodes(order);
        for (new, &old) in order.iter().enumerate() {
            let old = usize::from(old);
            state.counters[new] = self.counters[old];
            state.clocks[new] = self.clocks[old];
            for c in 0..CLIENTS {
                state.counts[c][new] = self.counts[c][old];
                state.recounting[c][new] = self.recounting[c][old];
            }
        }
        state
    }

    /// Whether the second client may still acquire the lock after the first.
    fn is_open(&self) -> bool {
        let [first, second] = &self.world.clients;
        !self.is_acquired && !second.only_cleans_up() && (self.is_used || !first.only_cleans_up())
    }

    /// Whether the first client has started to use its token before the second acquired the lock.
    fn are_both_acquired(&self) -> bool {
        self.is_used && self.is_acquired
    }
}

impl FencingModel {
    fn start(&self) -> State {
        let recounts = self.is_unordered && self.defect != Some(Defect::NoRecount);
        State {
            world: World::new(&self.scope),
            fencing: [if recounts { Fencing::with_recount() } else { Fencing::default() }; CLIENTS],
            counts: Default::default(),
            recounting: Default::default(),
            counters: [0, 0, 9].map(|sequence| Count { ms: 1, sequence }),
            clocks: Default::default(),
            is_used: false,
            is_acquired: false,
        }
    }

    fn step(&self, last: &State, step: Step<Ticks, NODES, CLIENTS>) -> State {
        let mut next = *last;
        let effects = next.world.apply(&self.scope, step);
        if let Some(c) = step.client().map(usize::from) {
            for node in effects.sent.extend {
                next.recounting[c][usize::from(node)] = last.fencing[c].is_recounting();
            }
        }
        if let Step::Crash { node, keeps: false } = step {
            // When the restart guard ends, its clock is ahead of everything that was counted before.
            let highest = next.counters.into_iter().max().unwrap_or_default();
            if self.defect != Some(Defect::ClockBehind) {
                next.clocks[usize::from(node)] = highest;
            }
            next.counters[usize::from(node)] = Count::default();
        }
        if let Some(run) = effects.executed.filter(|run| run.answer == Answer::Done) {
            let (c, n) = (usize::from(run.client), usize::from(run.node));
            let counter = &mut next.counters[n];
            let recounts = run.command == Command::Extend && next.recounting[c][n];
            if run.command == Command::Set && !self.is_unordered || recounts {
                if !next.world.nodes[n].is_withheld() {
                    *counter = next.clocks[n].max(*counter);
                }
                counter.sequence += 1;
                next.counts[c][n] = *counter;
            } else if run.command == Command::Extend && self.defect != Some(Defect::NotStored) {
                *counter = stored_count(&next.fencing[c]).unwrap_or_default().max(*counter);
            }
        }
        if let Step::Reply { client, node, .. } = step
            && let Some((command, Answer::Done)) = effects.heard
            && (command == Command::Set
                || command == Command::Extend
                    && last.recounting[usize::from(client)][usize::from(node)])
        {
            let (c, n) = (usize::from(client), usize::from(node));
            let is_first = next.fencing[c] == Fencing::default();
            if is_first || self.defect != Some(Defect::CountedOnce) {
                next.fencing[c].counted(next.counts[c][n]);
            }
        }
        if let (Some(client), Some(report)) = (step.client(), effects.report) {
            let c = usize::from(client);
            let (config, now) = (self.scope.config_of(client), next.world.clients[c].now);
            let told = next.fencing[c].handle(config, now, event(report), &mut Schedule::default());
            let is_acquired = matches!(report, Report::Acquired { .. });
            let is_usable = matches!(told, Some(Event::Acquired { .. }))
                || is_acquired && self.defect == Some(Defect::UsedAtOnce);
            next.is_used |= c == 0 && is_usable;
            next.is_acquired |= c == 1 && stored_count(&next.fencing[c]).is_some();
        }
        for c in
            (0..CLIENTS).filter(|&c| self.is_unordered && stored_count(&next.fencing[c]).is_some())
        {
            // The client ignores further counts.
            next.counts[c] = Default::default();
            for (recounting, pipe) in next.recounting[c].iter_mut().zip(&next.world.pipes[c]) {
                *recounting &= !pipe.is_empty();
            }
        }
        next
    }

    /// The steps that follow a path of canonical states.
    fn trace(&self, path: &[State]) -> Option<Trace> {
        let mut state = self.start();
        let mut lines = Vec::new();
        for wanted in path.iter().skip(1) {
            let mut steps = Vec::new();
            self.actions(&state, &mut steps);
            let leads_there = |step: &_| self.next_state(&state, *step).as_ref() == Some(wanted);
            let step = steps.into_iter().find(leads_there)?;
            let note = narrate(&step, &{ state.world }.apply(&self.scope, step));
            lines.push(Line { number: 0, step: step.to_string(), note });
            state = self.step(&state, step);
        }
        let (unit, scope) = (Ticks::UNIT.to_owned(), self.scope.clone());
        Some(Trace { unit, scope, breaks: None, seed: None, steps: lines })
    }
}

impl Model for FencingModel {
    type State = State;
    type Action = Step<Ticks, NODES, CLIENTS>;

    fn init_states(&self) -> Vec<State> {
        vec![self.start().canonical(&self.scope)]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Self::Action>) {
        if state.is_open() && !self.halt.load(Ordering::Relaxed) {
            state.world.enabled(&self.scope, steps);
            let has_ended = state.world.clients[0].only_cleans_up()
                && state.world.pipes[0].iter().all(|it| it.is_empty());
            if self.scope.settings().faults.crashes_losing > 0 && !state.is_used
                || self.is_unordered && !has_ended
            {
                // There are too many states in which both acquire at the same time.
                steps.retain(|step| *step != Step::Start(1));
            }
        }
    }

    fn next_state(&self, last: &State, step: Self::Action) -> Option<State> {
        Some(self.step(last, step).canonical(&self.scope))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(TOKENS_GROW, |_, state: &State| {
                let [first, second] = state.fencing.each_ref().map(stored_count);
                !state.are_both_acquired() || first < second
            }),
            Property::always(CONTRACT, |_, state: &State| {
                !state.world.violations.contains(Violation::Contract)
            }),
            Property::sometimes(BOTH_ACQUIRE, |_, state: &State| state.are_both_acquired()),
        ]
    }
}

/// The settings of a search in which up to `losses` nodes restart without their data. If counts can
/// overtake their `SET`, each client needs one more renewal to count again.
pub fn settings(losses: u8, is_unordered: bool) -> Settings {
    let renewals = if is_unordered { [2, 1] } else { [1, 0] };
    Settings {
        nodes: NODES as u8,
        ttl: 2,
        renews_any_time: true,
        roles: renewals.map(|renewals| Role { starts: 1, renewals, ..Role::default() }).to_vec(),
        faults: Faults { crashes_losing: losses, ..Faults::default() },
        max_ttl: (losses > 0).then_some(2),
        ..Settings::default()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The number of distinct states.
    pub unique: usize,
    /// The number of steps taken, including those to known states.
    pub generated: usize,
    /// The violated properties, each with its steps. A replay shows them, but not the tokens.
    pub broken: Vec<(&'static str, Option<Trace>)>,
    /// The situation that puts the tokens to the test, if it was never reached.
    pub not_covered: Option<&'static str>,
    /// Whether `control` stopped the search.
    pub truncated: bool,
}

/// Searches a scope with these [`settings`] until every state was visited, or a property is violated.
pub fn search(
    scope: &Scope,
    is_unordered: bool,
    defect: Option<Defect>,
    control: &Control<'_>,
) -> Found {
    let model = FencingModel { scope: scope.clone(), is_unordered, defect, halt: Arc::default() };
    let checker = model.clone().checker().finish_when(HasDiscoveries::AnyFailures);
    let (checker, truncated) = dfs::run(checker, &model.halt, control);
    let broken = [TOKENS_GROW, CONTRACT]
        .into_iter()
        .filter_map(|name| Some((name, model.trace(&checker.discovery(name)?.into_states()))));
    Found {
        unique: checker.unique_state_count(),
        generated: checker.state_count(),
        broken: broken.collect(),
        not_covered: checker.discovery(BOTH_ACQUIRE).is_none().then_some(BOTH_ACQUIRE),
        truncated,
    }
}
