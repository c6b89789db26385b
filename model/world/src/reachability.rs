//! Covers: for each property, the [situation](Property::situation) that a search must have reached.
//! Without it, the property holds trivially.

use std::cell::OnceCell;

use leasehold_protocol::{Command, Lease, NodeSet, Phase};

use crate::affected_properties::{ClientSet, PropertySet};
use crate::client::Client;
use crate::leasehold_client::is_releasing;
use crate::message::{Pipe, Value};
use crate::properties::{Property, majority, nodes_storing};
use crate::scope::Scope;
use crate::time::WorldTime;
use crate::world::World;

/// Those of the `wanted` covers that this state shows at one of these clients.
pub fn covered<I: WorldTime, const N: usize, const C: usize>(
    wanted: PropertySet,
    among: ClientSet,
    world: &World<I, N, C>,
    scope: &Scope,
) -> PropertySet {
    let mut seen = PropertySet::default();
    if wanted.is_empty() {
        return seen;
    }
    for c in among.iter(scope.clients()) {
        let client = &world.clients[usize::from(c)];
        let view = ClientView { world, c, client, messages: OnceCell::new() };
        for property in wanted {
            if view.shows(property, scope) {
                seen.insert(property);
            }
        }
    }
    seen
}

/// A client, and its messages in transit.
struct ClientView<'a, I, const N: usize, const C: usize> {
    world: &'a World<I, N, C>,
    c: u8,
    client: &'a Client<I>,
    /// Collected when they are needed.
    messages: OnceCell<Messages>,
}

/// The nodes to which a client has messages in transit.
#[derive(Default)]
struct Messages {
    /// Nodes that have not run a command yet, by command.
    sets: NodeSet,
    extends: NodeSet,
    releases: NodeSet,
    /// Nodes whose reply to an extend is in transit.
    extended: NodeSet,
}

impl Messages {
    fn of(pipes: &[Pipe]) -> Messages {
        let mut messages = Messages::default();
        for (pipe, n) in pipes.iter().zip(0..) {
            for message in pipe.iter() {
                match (message.command(), message.answer()) {
                    (Command::Set, None) => messages.sets.insert(n),
                    (Command::Extend, None) => messages.extends.insert(n),
                    (Command::Release, None) => messages.releases.insert(n),
                    (Command::Extend, Some(_)) => messages.extended.insert(n),
                    (Command::Set | Command::Release | Command::Kill, _) => {}
                }
            }
        }
        messages
    }

    fn renewals(&self) -> NodeSet {
        self.extends.or(self.extended)
    }
}

impl<I: WorldTime, const N: usize, const C: usize> ClientView<'_, I, N, C> {
    fn messages(&self) -> &Messages {
        self.messages.get_or_init(|| Messages::of(&self.world.pipes[usize::from(self.c)]))
    }

    fn shows(&self, property: Property, scope: &Scope) -> bool {
        let client = self.client;
        match property {
            Property::WindowExclusion => {
                client.believes() && self.world.nodes.iter().any(|node| self.is_others(node.key))
            }
            Property::ValidityBacked => {
                let majority = majority(scope.config.nodes());
                client.believes() && self.nodes_storing() == usize::from(majority)
            }
            Property::Continuity => client.lost() && client.renewing(),
            Property::NoRenewalAfterStop => {
                client.stopped() && !self.messages().renewals().is_empty()
            }
            Property::OrderAtNode => self.has_released() && !self.messages().extends.is_empty(),
            Property::NothingReportedAfter => {
                client.stopped() && !self.messages().extended.is_empty()
            }
            Property::NoOrphan => self.has_released() && !self.messages().sets.is_empty(),
            Property::NoZombie => self.extends_without_key(),
            Property::NoLeftover => client.generation > 0 && client.settled(client.generation),
            Property::Residue => !client.may_believe() && self.nodes_storing() > 0,
            Property::OwnKeysOnly => {
                let key = |n: u8| self.world.nodes[usize::from(n)].key;
                let Messages { extends, releases, .. } = self.messages();
                let may_be_others =
                    |key: Value| self.is_others(key) || scope.settings().rivals && key.is_none();
                extends.or(*releases).into_iter().any(|n| may_be_others(key(n)))
            }
            Property::Claimed => {
                let settings = scope.settings();
                let has_lost = self.world.nodes.iter().any(|node| !node.closure.lost.is_none());
                settings.rivals
                    && client.believes()
                    && self.world.claims(self.c) == majority(settings.nodes)
                    && (has_lost || settings.faults.crashes_losing == 0)
            }
            Property::ClosedStaysEmpty => {
                let mut links = self.world.nodes.iter().zip(&self.world.pipes[usize::from(self.c)]);
                (client.starts_left > 0 || client.may_believe())
                    && links.any(|(node, pipe)| node.closure.ticks > 0 && pipe.link.is_up())
            }
            Property::TrueCause => client.renewing() && self.extends_without_key(),
            Property::NoStrayMessage => {
                self.has_released() && !self.messages().renewals().is_empty()
            }
            Property::LossTold => self.lease().is_some_and(|lease| lease.phase() == Phase::Lost),
            Property::BoundedRelease => client.ghost.releasing_for.offset() > 0,
            Property::BoundedAcquire => self.world.recovery.waited.offset() > 0,
            Property::ReleasesSent => self.lease().is_some_and(|lease| {
                let connected =
                    |n: u8| self.world.pipes[usize::from(self.c)][usize::from(n)].link.is_up();
                lease.phase().sends_releases() && lease.owed().into_iter().any(connected)
            }),
            Property::RenewalsRetried => self.lease().is_some_and(|lease| {
                // A renewal that succeeds leaves at most a minority pending.
                let quorum = majority(scope.config.nodes());
                client.renewals_left > 0
                    && lease.may_renew()
                    && lease.pending().len() > scope.config.nodes() - quorum
            }),
            Property::TrueReports => self.lease().is_some_and(|lease| {
                let timed_out = lease.deadline().is_some_and(|at| at <= client.now);
                is_releasing(lease) && timed_out && !lease.unsettled().is_empty()
            }),
            Property::StopEnds => {
                client.task_client().is_some_and(|tasks| tasks.waits_for_renewer(scope))
            }
            Property::BoundedStop => client.renewing() && self.shows(Property::StopEnds, scope),
            Property::QuietHandOver => self.lease().is_some_and(Lease::is_handing_over),
            Property::AdoptedOnce => self.world.tickets.adoptions > 0,
            Property::Succession => {
                let ticket = self.world.tickets.used_by(client.value(self.c));
                let lacks_ticket = |n: u8| self.world.nodes[usize::from(n)].key != ticket;
                self.lease().is_some_and(Lease::is_adopting)
                    && self.messages().sets.into_iter().any(lacks_ticket)
            }
            Property::RoomForMessages
            | Property::NoRevival
            | Property::Contract
            | Property::WorkExclusion
            | Property::TimelyGrant
            | Property::NoAbandonedRenewer
            | Property::RenewerEnds
            | Property::Recovery
            | Property::TimelyRecovery
            | Property::MajoritySuffices
            | Property::CallsEnd => false,
        }
    }

    /// The current lease of a client with this library.
    fn lease(&self) -> Option<&Lease<I, Value>> {
        self.client.leasehold().map(|leasehold| &leasehold.lease)
    }

    fn is_others(&self, key: Value) -> bool {
        !key.is_none() && key.client() != self.c
    }

    /// The number of nodes that store the value of the current lease.
    fn nodes_storing(&self) -> usize {
        nodes_storing(self.world, self.client.value(self.c))
    }

    fn has_released(&self) -> bool {
        self.client.ghost.released.iter().any(|nodes| !nodes.is_empty())
    }

    /// Whether an extend is in transit to a node that does not store the value of the current
    /// lease.
    fn extends_without_key(&self) -> bool {
        let value = self.client.value(self.c);
        self.messages().extends.into_iter().any(|n| self.world.nodes[usize::from(n)].key != value)
    }
}
