//! Two-phase commit after Gray and Lamport, "Consensus on Transaction Commit" (2004), section 3: a
//! well-known model that serves as the baseline of the model checker.
//!
//! A resource manager can abort by itself until it has prepared. The coordinator commits once all
//! managers have prepared. Messages are never consumed, so they form a set.

use std::collections::BTreeSet;

use stateright::{Model, Property};

/// The number of distinct states with eight managers.
pub const UNIQUE_WITH_EIGHT: usize = 1_745_408;
/// The number of generated states with eight managers, including duplicates.
pub const GENERATED_WITH_EIGHT: usize = 18_507_778;

#[derive(Clone, Copy, Debug)]
pub struct TwoPhaseCommit {
    pub managers: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Manager {
    /// The manager may still prepare or abort by itself.
    Working,
    /// The manager waits for the decision of the coordinator.
    Prepared,
    Committed,
    Aborted,
}

/// The decision of the coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Coordinator {
    Undecided,
    Committed,
    Aborted,
}

/// A message that was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Message {
    /// From a manager: it has prepared.
    Prepared(usize),
    /// From the coordinator to all managers.
    Commit,
    /// From the coordinator to all managers.
    Abort,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    managers: Vec<Manager>,
    coordinator: Coordinator,
    /// For each manager, whether the coordinator has received its `Prepared` message.
    received: Vec<bool>,
    messages: BTreeSet<Message>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The coordinator receives the `Prepared` message of a manager.
    ReceivePrepared(usize),
    DecideCommit,
    DecideAbort,
    /// A manager prepares and sends its `Prepared` message.
    Prepare(usize),
    /// A manager aborts by itself.
    ChooseToAbort(usize),
    /// A manager receives the `Commit` message.
    Commit(usize),
    /// A manager receives the `Abort` message.
    Abort(usize),
}

impl Model for TwoPhaseCommit {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            managers: vec![Manager::Working; self.managers],
            coordinator: Coordinator::Undecided,
            received: vec![false; self.managers],
            messages: BTreeSet::new(),
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let undecided = state.coordinator == Coordinator::Undecided;
        if undecided {
            actions.push(Action::DecideAbort);
            if state.received.iter().all(|&received| received) {
                actions.push(Action::DecideCommit);
            }
        }
        let commit = state.messages.contains(&Message::Commit);
        let abort = state.messages.contains(&Message::Abort);
        for (manager, &at) in state.managers.iter().enumerate() {
            if undecided && state.messages.contains(&Message::Prepared(manager)) {
                actions.push(Action::ReceivePrepared(manager));
            }
            if at == Manager::Working {
                actions.push(Action::Prepare(manager));
                actions.push(Action::ChooseToAbort(manager));
            }
            if commit {
                actions.push(Action::Commit(manager));
            }
            if abort {
                actions.push(Action::Abort(manager));
            }
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::ReceivePrepared(manager) => next.received[manager] = true,
            Action::DecideCommit => {
                next.coordinator = Coordinator::Committed;
                next.messages.insert(Message::Commit);
            }
            Action::DecideAbort => {
                next.coordinator = Coordinator::Aborted;
                next.messages.insert(Message::Abort);
            }
            Action::Prepare(manager) => {
                next.managers[manager] = Manager::Prepared;
                next.messages.insert(Message::Prepared(manager));
            }
            Action::Commit(manager) => next.managers[manager] = Manager::Committed,
            Action::ChooseToAbort(manager) | Action::Abort(manager) => {
                next.managers[manager] = Manager::Aborted;
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("all agree", |_, state: &State| {
                let any = |wanted| state.managers.contains(&wanted);
                !(any(Manager::Committed) && any(Manager::Aborted))
            }),
            Property::sometimes("all commit", |_, state: &State| {
                state.managers.iter().all(|&at| at == Manager::Committed)
            }),
            Property::sometimes("all abort", |_, state: &State| {
                state.managers.iter().all(|&at| at == Manager::Aborted)
            }),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stateright::Checker;

    #[test]
    fn the_numbers_of_states_are_those_known_for_this_model() {
        for (managers, states) in [(3, 288), (5, 8_832)] {
            let checker = TwoPhaseCommit { managers }.checker().spawn_dfs().join();
            assert_eq!(checker.unique_state_count(), states);
            checker.assert_properties();
        }
    }
}
