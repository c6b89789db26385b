//! The model of [tenure](leasehold_protocol::tenure): one node of a lock, whose server restarts, evicts keys, or is
//! replaced by a replica. Two clients decide with the library's own [`Rule`] which answers count.
//!
//! After a planned failover both servers are primaries, for any time. A successor may lack the key. Three witnesses
//! hear of it one by one, or never. Requests and replies take any time, and a renewal may store a missing key again.
//! Clocks are exact, and the present is always tick 0.
//!
//! The clients know as much as any real one can: each confirmation that the witnesses could have given, and when the
//! server has lost keys. A client that knows less only waits for longer. With several nodes, this is the one that two
//! majorities share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use leasehold_protocol::tenure::mutants::{Mutant, Mutated};
use leasehold_protocol::tenure::{Confirmation, Naming, Purpose, Rule, Tenure};
use leasehold_protocol::{Instant, Span, Ticks};
use stateright::{Checker, HasDiscoveries, Model, Property};

use crate::control::Control;
use crate::dfs;

const TTL: Span = 3;
/// A state has room for the confirmations of two ticks.
const TERM: Span = 2;
const WITNESSES: usize = 3;

const NOW: Ticks = Ticks(0);
/// No command that is still awaited can tell earlier moments apart.
const LONG_AGO: Ticks = Ticks(1 - (TERM + 2 * TTL) as i8);

const ONE_HOLDER: &str = "at most one client holds the lock";
const GRANTS_AGAIN: &str = "a new lock counts after all faults";
const OUTLASTS: &str = "a renewal counts before new locks do";

/// How many faults of each kind can happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Faults {
    /// A primary restarts without its data.
    pub crashes: u8,
    /// A primary evicts the lock.
    pub evictions: u8,
    /// The primary dies, and then its replica is promoted.
    pub failovers: u8,
    /// The replica is promoted while the primary keeps running.
    pub planned_failovers: u8,
}

/// What is searched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// Whether the clients apply the rule. Otherwise every answer counts.
    pub is_guarded: bool,
    /// Whether the clients ask Sentinels, or the primaries of a cluster.
    pub has_witnesses: bool,
    /// Whether the lock has three nodes, so that a lease that the other two have granted may be renewed here.
    pub has_spare_node: bool,
    /// The faults.
    pub faults: Faults,
    /// A defect of the rule.
    pub mutant: Option<Mutant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Key {
    client: u8,
    gone_at: Ticks,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Server {
    is_primary: bool,
    key: Option<Key>,
    intact_since: Ticks,
    /// The latest confirmation from before this tick, and the one from this tick.
    confirmations: [Option<Confirmation<Ticks>>; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Witness {
    server: u8,
    since: Ticks,
}

/// A `SET` or a renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Request {
    server: u8,
    is_renewal: bool,
    sent_at: Ticks,
    /// Set once the command has succeeded, to the server's `intact_since` at that moment.
    succeeded: Option<Ticks>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Client {
    valid_until: Option<Ticks>,
    request: Option<Request>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct State {
    servers: [Server; 2],
    /// The server that was promoted last.
    successor: u8,
    witnesses: [Witness; WITNESSES],
    clients: [Client; 2],
    faults: Faults,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Tick,
    Send {
        client: u8,
        server: u8,
        is_renewal: bool,
    },
    Run(u8),
    Count(u8),
    /// The client stops waiting for an answer.
    GiveUp(u8),
    Release(u8),
    Crash(u8),
    Evict(u8),
    Promote {
        is_planned: bool,
        has_key: bool,
    },
    /// A witness names the successor from now on.
    Switch(u8),
    /// The old primary becomes a replica.
    Demote,
}

#[derive(Clone)]
struct TenureModel {
    scope: Scope,
    rule: Mutated,
    /// Once set, no state has successors.
    halt: Arc<AtomicBool>,
}

/// Moves a moment one tick into the past, because the present is always tick 0.
fn aged(moment: Ticks) -> Ticks {
    moment.plus(-1).max(LONG_AGO)
}

impl State {
    fn server(&mut self, server: u8) -> &mut Server {
        &mut self.servers[usize::from(server)]
    }

    fn client(&mut self, client: u8) -> &mut Client {
        &mut self.clients[usize::from(client)]
    }

    /// The keys of a lease that has ended could only keep the other client out, so they go at once.
    fn end_lease(&mut self, client: u8) {
        *self.client(client) = Client::default();
        for server in &mut self.servers {
            server.key = server.key.filter(|key| key.client != client);
        }
    }

    /// The server loses its key and the requests that it has not run. Its replies may still arrive.
    fn restart(&mut self, server: u8, is_primary: bool) {
        let intact_since = if is_primary { NOW } else { LONG_AGO };
        *self.server(server) =
            Server { is_primary, key: None, intact_since, ..*self.server(server) };
        for client in &mut self.clients {
            client.request =
                client.request.filter(|it| it.server != server || it.succeeded.is_some());
        }
    }

    fn tick(&mut self) {
        for server in &mut self.servers {
            let key = server.key.map(|key| Key { gone_at: aged(key.gone_at), ..key });
            server.key = key.filter(|key| NOW < key.gone_at);
            server.intact_since = aged(server.intact_since);
            let [earlier, latest] = server.confirmations;
            let age = |it: Confirmation<Ticks>| Confirmation {
                since: aged(it.since),
                until: aged(it.until),
            };
            server.confirmations = [latest.or(earlier).map(age), None];
        }
        for witness in &mut self.witnesses {
            witness.since = aged(witness.since);
        }
        for number in 0..2 {
            let client = self.client(number);
            client.valid_until = client.valid_until.map(aged);
            if let Some(request) = &mut client.request {
                request.sent_at = aged(request.sent_at);
                request.succeeded = request.succeeded.map(aged);
            }
            let is_too_late = client.request.is_some_and(|it| it.sent_at.plus(TTL) <= NOW);
            if is_too_late || client.valid_until == Some(NOW) {
                self.end_lease(number);
            }
        }
    }

    /// The smallest of the states that differ only in the numbers of clients and witnesses.
    fn canonical(mut self) -> State {
        self.witnesses.sort_unstable();
        let mut swapped = self;
        swapped.clients.swap(0, 1);
        for key in swapped.servers.iter_mut().filter_map(|server| server.key.as_mut()) {
            key.client = 1 - key.client;
        }
        self.min(swapped)
    }
}

impl TenureModel {
    fn purpose(&self, is_renewal: bool) -> Purpose {
        match (is_renewal, self.scope.has_spare_node) {
            (false, _) => Purpose::Grant(TTL),
            (true, false) => Purpose::of_renewal(1, 1, TTL),
            (true, true) => Purpose::of_renewal(3, 2, TTL),
        }
    }

    /// The tenure of a server, if the witnesses have no objection.
    fn undisputed(intact_since: Ticks) -> Tenure<Ticks> {
        Tenure {
            intact_since,
            confirmation: Confirmation { since: LONG_AGO, until: Ticks(i8::MAX) },
        }
    }

    /// Whether a command that is sent now could count at all. Others could only keep a client out.
    fn may_count(&self, server: &Server, is_renewal: bool) -> bool {
        let tenure = TenureModel::undisputed(server.intact_since);
        !self.scope.is_guarded || self.rule.counts_from(&tenure, self.purpose(is_renewal)) <= NOW
    }

    /// Whether the answer to this request has arrived, and counts now.
    fn counts(&self, state: &State, request: &Request) -> bool {
        let Some(intact_since) = request.succeeded else { return false };
        let purpose = self.purpose(request.is_renewal);
        let counts =
            |tenure| self.rule.counts(&tenure, purpose, request.sent_at, NOW) == Some(true);
        if !self.scope.is_guarded {
            return true;
        }
        if !self.scope.has_witnesses {
            return counts(TenureModel::undisputed(intact_since));
        }
        let confirmations = state.servers[usize::from(request.server)].confirmations;
        confirmations
            .into_iter()
            .flatten()
            .any(|confirmation| counts(Tenure { intact_since, confirmation }))
    }

    /// Notes what a client that asks the witnesses now is told, and forgets confirmations that nothing can use.
    fn confirm(&self, state: &mut State) {
        let oldest_use = if self.scope.mutant.is_some() { NOW.plus(-TTL) } else { NOW };
        for (server, number) in state.servers.iter_mut().zip(0..) {
            let naming = state.witnesses.iter().filter(|witness| witness.server == number);
            let mut namings: Vec<_> =
                naming.map(|it| Naming { since: it.since, asked_at: NOW }).collect();
            let [earlier, latest] = &mut server.confirmations;
            *latest = self.rule.confirmation(&mut namings, WITNESSES, NOW).or(*latest);
            let is_superseded =
                |it: &Confirmation<Ticks>| latest.is_some_and(|new| new.since <= it.since);
            *earlier = earlier.filter(|it| oldest_use < it.until && !is_superseded(it));
        }
    }

    fn fault_steps(&self, state: &State, steps: &mut Vec<Step>) {
        let Faults { crashes, evictions, failovers, planned_failovers } = state.faults;
        for (server, number) in state.servers.iter().zip(0..).filter(|(it, _)| it.is_primary) {
            if crashes > 0 {
                steps.push(Step::Crash(number));
            }
            if evictions > 0 && server.key.is_some() {
                steps.push(Step::Evict(number));
            }
        }
        if state.servers.iter().all(|server| server.is_primary) {
            steps.push(Step::Demote);
        } else {
            for (count, is_planned) in [(failovers, false), (planned_failovers, true)] {
                if count > 0 {
                    steps
                        .extend([false, true].map(|has_key| Step::Promote { is_planned, has_key }));
                }
            }
        }
        if self.scope.has_witnesses {
            let outdated =
                state.witnesses.iter().zip(0..).filter(|(it, _)| it.server != state.successor);
            steps.extend(outdated.map(|(_, number)| Step::Switch(number)));
        }
    }

    fn client_steps(&self, state: &State, client: u8, steps: &mut Vec<Step>) {
        let Client { valid_until, request } = state.clients[usize::from(client)];
        if valid_until.is_some() {
            steps.push(Step::Release(client));
        }
        if let Some(request) = request {
            let key = state.servers[usize::from(request.server)].key;
            let may_store = key.is_none_or(|key| request.is_renewal && key.client == client);
            if request.succeeded.is_none() && may_store {
                steps.push(Step::Run(client));
            }
            if self.counts(state, &request) {
                steps.push(Step::Count(client));
            }
            steps.push(if valid_until.is_some() {
                Step::GiveUp(client)
            } else {
                Step::Release(client)
            });
            return;
        }
        let may_renew = valid_until.is_some() || self.scope.has_spare_node;
        for (is_renewal, is_possible) in [(false, valid_until.is_none()), (true, may_renew)] {
            for (primary, server) in state.servers.iter().zip(0..).filter(|(it, _)| it.is_primary) {
                if is_possible && self.may_count(primary, is_renewal) {
                    steps.push(Step::Send { client, server, is_renewal });
                }
            }
        }
    }

    fn apply(state: &mut State, step: Step) -> Option<()> {
        match step {
            Step::Tick => state.tick(),
            Step::Send { client, server, is_renewal } => {
                state.client(client).request =
                    Some(Request { server, is_renewal, sent_at: NOW, succeeded: None });
            }
            Step::Run(client) => {
                let request = state.client(client).request?;
                let server = state.server(request.server);
                server.key = Some(Key { client, gone_at: NOW.plus(TTL) });
                let succeeded = Some(server.intact_since);
                state.client(client).request = Some(Request { succeeded, ..request });
            }
            Step::Count(client) => {
                let request = state.client(client).request.take()?;
                state.client(client).valid_until = Some(request.sent_at.plus(TTL));
            }
            Step::GiveUp(client) => state.client(client).request = None,
            Step::Release(client) => state.end_lease(client),
            Step::Crash(server) => {
                state.faults.crashes -= 1;
                state.restart(server, true);
            }
            Step::Evict(server) => {
                state.faults.evictions -= 1;
                *state.server(server) =
                    Server { key: None, intact_since: NOW, ..*state.server(server) };
            }
            Step::Promote { is_planned, has_key } => {
                let old = state.successor;
                let key = state.server(old).key.filter(|_| has_key);
                if is_planned {
                    state.faults.planned_failovers -= 1;
                } else {
                    state.faults.failovers -= 1;
                    state.restart(old, false);
                }
                state.successor = 1 - old;
                state.restart(1 - old, true);
                state.server(1 - old).key = key;
            }
            Step::Switch(witness) => {
                state.witnesses[usize::from(witness)] =
                    Witness { server: state.successor, since: NOW };
            }
            Step::Demote => state.restart(1 - state.successor, false),
        }
        Some(())
    }

    /// Whether an answer of the latest primary counts, after all faults.
    fn counts_after_faults(&self, state: &State, is_renewal: bool) -> bool {
        let mut requests = state.clients.iter().filter_map(|client| client.request);
        state.faults == Faults::default()
            && requests.any(|it| {
                (it.server, it.is_renewal) == (state.successor, is_renewal)
                    && it.succeeded == Some(state.servers[usize::from(it.server)].intact_since)
                    && self.counts(state, &it)
            })
    }
}

impl Model for TenureModel {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        let server = |is_primary| Server {
            is_primary,
            key: None,
            intact_since: LONG_AGO,
            confirmations: [None; 2],
        };
        let mut state = State {
            servers: [server(true), server(false)],
            successor: 0,
            witnesses: [Witness { server: 0, since: LONG_AGO }; WITNESSES],
            clients: Default::default(),
            faults: self.scope.faults,
        };
        self.confirm(&mut state);
        vec![state]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        if !self.halt.load(Ordering::Relaxed) {
            steps.push(Step::Tick);
            self.fault_steps(state, steps);
            (0..2).for_each(|client| self.client_steps(state, client, steps));
        }
    }

    fn next_state(&self, last: &State, step: Step) -> Option<State> {
        let mut next = *last;
        TenureModel::apply(&mut next, step)?;
        if matches!(step, Step::Tick | Step::Switch(_)) {
            self.confirm(&mut next);
        }
        Some(next.canonical())
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE_HOLDER, |_, state: &State| {
                state.clients.iter().any(|client| client.valid_until.is_none())
            }),
            Property::sometimes(GRANTS_AGAIN, |model: &TenureModel, state| {
                model.counts_after_faults(state, false)
            }),
            Property::sometimes(OUTLASTS, |model: &TenureModel, state: &State| {
                let primary = &state.servers[usize::from(state.successor)];
                model.counts_after_faults(state, true) && !model.may_count(primary, false)
            }),
        ]
    }
}

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    /// The number of distinct states. It varies if the search ends at two holders.
    pub states: usize,
    /// Whether two clients can hold the lock at once.
    pub has_two_holders: bool,
    /// Whether a new lock counts after all faults. Otherwise the rule would be safe only by refusing everything.
    pub grants_again: bool,
    /// Whether a held lock can be renewed while new locks still wait.
    pub outlasts_faults: bool,
    /// Whether `control` stopped the search.
    pub truncated: bool,
}

/// Searches until every state was visited, or two clients hold the lock.
pub fn search(scope: Scope, control: &Control<'_>) -> Found {
    let rule = Rule { term: if scope.has_witnesses { TERM } else { 0 }, lasts: TERM };
    let model =
        TenureModel { scope, rule: Mutated { rule, mutant: scope.mutant }, halt: Arc::default() };
    let checker = model.clone().checker().finish_when(HasDiscoveries::AnyFailures);
    let (checker, truncated) = dfs::run(checker, &model.halt, control);
    let discoveries = checker.discoveries();
    Found {
        states: checker.unique_state_count(),
        has_two_holders: discoveries.contains_key(ONE_HOLDER),
        grants_again: discoveries.contains_key(GRANTS_AGAIN),
        outlasts_faults: discoveries.contains_key(OUTLASTS),
        truncated,
    }
}
