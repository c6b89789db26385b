//! One client acquires a lock and starts to use its fencing token, and another acquires the lock
//! later. It gets a greater token.
//!
//! The tokens are chosen by the library's own code. The counters of the nodes start with different
//! values and count in single steps, as if their clocks had stopped. A node may restart without its
//! data. Only then does its clock matter.

use leasehold_model::TickWorld;
use leasehold_protocol::{
    Answer, Command, Count, Event, Fencing, LossCause, Round, Schedule, Ticks,
};
use leasehold_world::{Faults, Report, Role, Scope, Settings, Step};
use stateright::{Checker, HasDiscoveries, Model, Property};

const NODES: usize = 3;
const CLIENTS: usize = 2;
type World = TickWorld<NODES, CLIENTS>;

/// An error in the use of [`Fencing`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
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

struct FencingModel {
    scope: Scope,
    /// Whether a count can overtake its `SET`. At worst, it is then below all others.
    is_unordered: bool,
    defect: Option<Defect>,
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

impl Model for FencingModel {
    type State = State;
    type Action = Step<Ticks, NODES, CLIENTS>;

    fn init_states(&self) -> Vec<State> {
        let recounts = self.is_unordered && self.defect != Some(Defect::NoRecount);
        let state = State {
            world: World::new(&self.scope),
            fencing: [if recounts { Fencing::with_recount() } else { Fencing::default() }; CLIENTS],
            counts: Default::default(),
            recounting: Default::default(),
            counters: [0, 0, 9].map(|sequence| Count { ms: 1, sequence }),
            clocks: Default::default(),
            is_used: false,
            is_acquired: false,
        };
        vec![state.canonical(&self.scope)]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Self::Action>) {
        if state.is_open() {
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
        let mut next = *last;
        let effects = next.world.apply(&self.scope, step);
        assert_eq!(effects.broken_clause, None);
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
        Some(next.canonical(&self.scope))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("tokens grow", |_, state: &State| {
                let [first, second] = state.fencing.each_ref().map(stored_count);
                !state.are_both_acquired() || first < second
            }),
            Property::sometimes("both are acquired", |_, state: &State| state.are_both_acquired()),
        ]
    }
}

/// Searches all states in which up to `losses` nodes restart without their data.
fn search(losses: u8, is_unordered: bool, defect: Option<Defect>) -> impl Checker<FencingModel> {
    let roles = if is_unordered { [2, 1] } else { [1, 0] }.map(|renewals| Role {
        starts: 1,
        renewals,
        ..Role::default()
    });
    let settings = Settings {
        nodes: NODES as u8,
        ttl: 2,
        renews_any_time: true,
        roles: roles.to_vec(),
        faults: Faults { crashes_losing: losses, ..Faults::default() },
        max_ttl: (losses > 0).then_some(2),
        ..Settings::default()
    };
    let model = FencingModel { scope: Scope::new(settings).unwrap(), is_unordered, defect };
    model.checker().finish_when(HasDiscoveries::AnyFailures).threads(2).spawn_dfs().join()
}

fn check_tokens_grow(losses: u8, is_unordered: bool, states: usize) {
    let found = search(losses, is_unordered, None);
    assert_eq!(found.discovery("tokens grow"), None);
    assert!(found.discovery("both are acquired").is_some());
    assert_eq!(found.unique_state_count(), states);
}

#[test]
fn fencing_tokens_grow() {
    check_tokens_grow(0, false, 1_249_547);
}

#[test]
fn fencing_tokens_grow_if_counts_overtake_their_set() {
    check_tokens_grow(0, true, 55_566);
}

#[test]
#[ignore = "takes minutes: .ci/nightly runs it"]
fn fencing_tokens_grow_if_a_node_restarts_without_its_data() {
    check_tokens_grow(1, false, 11_806_660);
}

#[test]
fn every_step_of_fencing_is_necessary() {
    for (losses, defect) in [
        (0, Defect::UsedAtOnce),
        (0, Defect::NotStored),
        (0, Defect::CountedOnce),
        (1, Defect::ClockBehind),
        (0, Defect::NoRecount),
    ] {
        let found = search(losses, defect == Defect::NoRecount, Some(defect));
        assert!(found.discovery("tokens grow").is_some(), "{defect:?}");
    }
}
