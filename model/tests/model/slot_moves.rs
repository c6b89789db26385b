//! Two clients compete for a lock while its hash slot moves between two shards.
//!
//! The clients run the library's [`Lease`] and [`Placement`]. A lease may start at either shard and with any
//! idea of the owner, which covers all redirections of earlier attempts. The first client renews
//! and hears news of the topology that may be wrong. The second only acquires. A move is opened, finished or
//! cancelled one shard at a time. Connections do not fail, and clocks agree.

use std::collections::VecDeque;

use leasehold_protocol::placement::{OwnerReply, Placement};
use leasehold_protocol::{
    Answer, Command, Config, Drift, Event, Input, Lease, LossCause, Moment, NodeSet, Phase,
    Settings, Ticks,
};
use stateright::{Checker, HasDiscoveries, Model, Property};

const TTL: i8 = 2;
/// Late enough for a key to expire unless it was renewed.
const END: i8 = 2;

/// An error of the client in its use of [`Placement`], or of the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    /// A `SET` at the importer counts without the owner.
    NotConfirmed,
    /// It does so if the client has heard meanwhile that the importer owns the slot.
    TrustsNews,
    /// A key that is missing at the importer counts as lost.
    TrustsImporter,
    /// The owner cancels the move while the importer has the key.
    AbandonedMove,
    /// `MIGRATE` overwrites a key.
    Replace,
}

/// What a shard knows about the slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Slot {
    Owned,
    Migrating,
    Importing,
    Foreign,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Key {
    client: usize,
    gone_at: i8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Reply {
    Ran(Answer),
    Ask,
    Moved,
}

/// Who gets a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Purpose {
    Lease,
    Confirm,
    CheckExtend,
    /// The lease has gone to the other shard.
    Forgotten,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Message {
    purpose: Purpose,
    command: Command,
    asking: bool,
    reply: Option<Reply>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Client {
    lease: Lease<Ticks, u8>,
    placement: Placement,
    connections: [VecDeque<Message>; 2],
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    now: i8,
    slots: [Slot; 2],
    keys: [Option<Key>; 2],
    clients: [Client; 2],
    moves_left: u8,
    renewals_left: u8,
    news_left: u8,
    has_false_loss: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Start { client: usize, owner: usize, shard: usize },
    Renew,
    Hear { owner: usize },
    Relocate { client: usize },
    Run { client: usize, shard: usize },
    Receive { client: usize, shard: usize },
    Advance,
    SetSlot { shard: usize, slot: Slot },
    Migrate { from: usize },
}

struct SlotModel {
    config: Config,
    renewals: u8,
    news: u8,
    defect: Option<Defect>,
}

impl State {
    fn holds(&self, client: usize) -> bool {
        self.clients[client].lease.believes(Ticks(self.now))
    }

    /// Runs a command as a server of a cluster does.
    fn run(&mut self, client: usize, shard: usize, message: Message) -> Reply {
        let key = &mut self.keys[shard];
        match self.slots[shard] {
            Slot::Foreign => return Reply::Moved,
            Slot::Importing if !message.asking => return Reply::Moved,
            Slot::Migrating if key.is_none() => return Reply::Ask,
            Slot::Owned | Slot::Migrating | Slot::Importing => {}
        }
        let is_own =
            key.is_some_and(|it| it.client == client) && message.purpose != Purpose::Confirm;
        let succeeds = if message.command == Command::Set { key.is_none() } else { is_own };
        if !succeeds {
            return Reply::Ran(if key.is_some() { Answer::Foreign } else { Answer::Missing });
        }
        let gone_at = (self.now + TTL).min(END + 1);
        *key = message.command.is_of_round().then_some(Key { client, gone_at });
        Reply::Ran(Answer::Done)
    }
}

impl Client {
    fn send(&mut self, shard: usize, purpose: Purpose, command: Command, asking: bool) {
        self.connections[shard].push_back(Message { purpose, command, asking, reply: None });
    }
}

impl SlotModel {
    fn step(&self, state: &mut State, c: usize, input: Input<u8>) {
        let moment =
            Moment { now: Ticks(state.now), reachable: NodeSet::all(1), guarded: NodeSet::EMPTY };
        let client = &mut state.clients[c];
        let output = client.lease.handle(&self.config, moment, input);
        let route = client.placement.send(output.commands);
        for (command, _) in output.commands.in_order().into_iter().filter(|it| !it.1.is_empty()) {
            if let (Command::Extend, Some(owner)) = (command, client.placement.owner_elsewhere()) {
                client.send(owner, Purpose::CheckExtend, command, false);
            }
            client.send(route.shard, Purpose::Lease, command, route.asking);
        }
        if let Some(Event::Lost { cause: LossCause::Gone, .. }) = output.event {
            state.has_false_loss |= state.keys.iter().flatten().any(|key| key.client == c);
        }
    }

    fn receive(&self, state: &mut State, c: usize, shard: usize) {
        let client = &mut state.clients[c];
        let Message { purpose, command, reply, .. } =
            client.connections[shard].pop_front().unwrap();
        let (answer, server) = match reply.unwrap() {
            Reply::Ran(answer) => (answer, shard),
            Reply::Ask | Reply::Moved => (Answer::Refused, 1 - shard),
        };
        let placement = &mut client.placement;
        let told = match purpose {
            Purpose::Forgotten => None,
            Purpose::Confirm => {
                placement.confirmed(OwnerReply::ServedBy(server)).map(|it| (Command::Set, it))
            }
            Purpose::CheckExtend => {
                placement.extend_checked(OwnerReply::ServedBy(server));
                None
            }
            Purpose::Lease => {
                if reply == Some(Reply::Ask) {
                    placement.asked(server, false, client.lease.phase());
                }
                match (placement.answered(command, answer), self.defect) {
                    (Ok(_), Some(Defect::TrustsImporter))
                    | (Err(_), Some(Defect::NotConfirmed)) => Some((command, answer)),
                    (Err(owner), Some(Defect::TrustsNews)) if owner == shard => {
                        Some((command, answer))
                    }
                    (Ok(answer), _) => Some((command, answer)),
                    (Err(owner), _) => {
                        client.send(owner, Purpose::Confirm, Command::Release, false);
                        None
                    }
                }
            }
        };
        if let Some((command, answer)) = told {
            self.step(state, c, Input::Answer { node: 0, command, answer });
        }
        if reply == Some(Reply::Moved) {
            state.clients[c].placement.owner_is(server);
        }
    }

    fn operator_actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (shard, other) in [(0, 1), (1, 0)] {
            let is_other_empty = state.keys[other].is_none();
            let may_cancel = is_other_empty || self.defect == Some(Defect::AbandonedMove);
            let slot = match (state.slots[shard], state.slots[other]) {
                (Slot::Foreign, Slot::Owned) if state.moves_left > 0 => Some(Slot::Importing),
                (Slot::Owned, Slot::Importing) if state.moves_left > 0 => Some(Slot::Migrating),
                (Slot::Importing, Slot::Migrating) if is_other_empty => Some(Slot::Owned),
                (Slot::Migrating | Slot::Importing, Slot::Owned) => Some(Slot::Foreign),
                (Slot::Migrating, Slot::Importing) if may_cancel => Some(Slot::Owned),
                _ => None,
            };
            actions.extend(slot.map(|slot| Action::SetSlot { shard, slot }));
            // Keys may also be moved back, to cancel a move.
            let is_open =
                state.slots.contains(&Slot::Migrating) && state.slots.contains(&Slot::Importing);
            let has_room = is_other_empty || self.defect == Some(Defect::Replace);
            if is_open && state.keys[shard].is_some() && has_room {
                actions.push(Action::Migrate { from: shard });
            }
        }
    }
}

impl Model for SlotModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            now: 0,
            slots: [Slot::Owned, Slot::Foreign],
            keys: [None; 2],
            clients: Default::default(),
            moves_left: 2,
            renewals_left: self.renewals,
            news_left: self.news,
            has_false_loss: false,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.operator_actions(state, actions);
        for (client, it) in state.clients.iter().enumerate() {
            for (shard, messages) in it.connections.iter().enumerate() {
                if it.lease.phase() == Phase::Idle {
                    actions.extend([0, 1].map(|owner| Action::Start { client, owner, shard }));
                }
                if messages.iter().any(|message| message.reply.is_none()) {
                    actions.push(Action::Run { client, shard });
                }
                if messages.front().is_some_and(|message| message.reply.is_some()) {
                    actions.push(Action::Receive { client, shard });
                }
            }
            actions.extend(it.placement.has_destination().then_some(Action::Relocate { client }));
        }
        let first = &state.clients[0].lease;
        actions.extend((state.renewals_left > 0 && first.may_renew()).then_some(Action::Renew));
        if state.news_left > 0 && first.phase() != Phase::Idle {
            actions.extend([0, 1].map(|owner| Action::Hear { owner }));
        }
        actions.extend((state.now < END).then_some(Action::Advance));
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Start { client, owner, shard } => {
                state.clients[client].placement = Placement::new(owner, Some(shard));
                self.step(&mut state, client, Input::Start(client as u8));
            }
            Action::Renew => {
                state.renewals_left -= 1;
                self.step(&mut state, 0, Input::Renew);
            }
            Action::Hear { owner } => {
                state.news_left -= 1;
                state.clients[0].placement.owner_is(owner);
            }
            Action::Relocate { client } => {
                if let Some(inputs) = state.clients[client].placement.relocate() {
                    let messages = state.clients[client].connections.iter_mut().flatten();
                    for message in messages.filter(|it| it.purpose == Purpose::Lease) {
                        message.purpose = Purpose::Forgotten;
                    }
                    inputs.into_iter().for_each(|input| self.step(&mut state, client, input));
                }
            }
            Action::Run { client, shard } => {
                let messages = &last.clients[client].connections[shard];
                let index = messages.iter().position(|it| it.reply.is_none())?;
                let reply = state.run(client, shard, messages[index]);
                state.clients[client].connections[shard][index].reply = Some(reply);
                // A later reply could only make the second client hold the lock for less time.
                if client == 1 {
                    self.receive(&mut state, client, shard);
                }
            }
            Action::Receive { client, shard } => self.receive(&mut state, client, shard),
            Action::Advance => {
                state.now += 1;
                state.keys = state.keys.map(|key| key.filter(|it| it.gone_at > state.now));
            }
            Action::SetSlot { shard, slot } => {
                state.moves_left -= u8::from(slot == Slot::Migrating);
                state.slots[shard] = slot;
            }
            Action::Migrate { from } => state.keys[1 - from] = state.keys[from].take(),
        }
        // A lease that has ended holds nothing, and its commands do not change the keys of others.
        let has_ended = state.clients.iter().any(|it| it.lease.phase().sends_releases());
        (!has_ended || state.has_false_loss).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn is_at_importer(state: &State, client: usize) -> bool {
            state.holds(client) && state.clients[client].placement.owner_elsewhere().is_some()
        }
        vec![
            Property::always("one holder", |_, it: &State| !(it.holds(0) && it.holds(1))),
            Property::always("no false loss", |_, it: &State| !it.has_false_loss),
            Property::sometimes("acquired at the importer", |_, it| is_at_importer(it, 1)),
            Property::sometimes("renewed at the importer", |_, it: &State| {
                let done = Some(Reply::Ran(Answer::Done));
                let mut messages = it.clients[0].connections.iter().flatten();
                messages.any(|it| it.asking && it.command == Command::Extend && it.reply == done)
            }),
        ]
    }
}

fn search(renewals: u8, news: u8, defect: Option<Defect>) -> impl Checker<SlotModel> {
    let settings = Settings {
        drift: Drift { factor_ppm: 0, floor: 0 },
        node_timeout: 1,
        min_validity: 0,
        renew_every: None,
        ..Settings::defaults(1, TTL.into())
    };
    let model = SlotModel { config: Config::new(settings).unwrap(), renewals, news, defect };
    model.checker().finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join()
}

#[test]
#[ignore = "slow"]
fn a_lock_has_one_holder_while_its_slot_moves() {
    let states = [(2, 0), (1, 1)].map(|(renewals, news)| {
        let found = search(renewals, news, None);
        found.assert_properties();
        found.unique_state_count()
    });
    assert_eq!(states, [1_292_221, 1_106_322]);
}

#[test]
fn every_rule_of_slot_moves_is_necessary() {
    for (defect, property) in [
        (Defect::NotConfirmed, "one holder"),
        (Defect::TrustsNews, "one holder"),
        (Defect::TrustsImporter, "no false loss"),
        (Defect::AbandonedMove, "one holder"),
        (Defect::Replace, "one holder"),
    ] {
        // A search ends at its first violation, and without a renewal there is no loss.
        let renewals = u8::from(property == "no false loss");
        assert!(search(renewals, 1, Some(defect)).discovery(property).is_some(), "{defect:?}");
    }
}
