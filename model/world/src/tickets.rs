//! The tickets of leases that were [handed over](leasehold_protocol::lease::hand_over).
//!
//! Nothing is assumed about how a ticket is delivered. Until the next hand-over, any adopter may use it at
//! any time: at once, after its keys have expired, several times, or never.

use std::hash::{Hash, Hasher};

use crate::action::Action;
use crate::effects::Report;
use crate::message::{Message, Value};
use crate::time::WorldTime;
use crate::world::World;

/// The last ticket, who uses which, and history for the properties.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tickets<const C: usize> {
    /// The value of the lease that was handed over last.
    pub last: Value,
    /// How many leases have acquired the lock with it, up to 2.
    pub adoptions: u8,
    /// Whether another lease was believed before the first of them.
    pub has_interloper: bool,
    /// By client: the tickets of its current lease and the previous one. Older leases are settled.
    used: [[Value; 2]; C],
    /// By client: the last lease that it has handed over.
    given: [u8; C],
}

impl<const C: usize> Default for Tickets<C> {
    fn default() -> Self {
        let used = [[Value::NONE; 2]; C];
        Tickets { last: Value::NONE, adoptions: 0, has_interloper: false, used, given: [0; C] }
    }
}

impl<const C: usize> Hash for Tickets<C> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.last, self.adoptions, self.has_interloper).hash(state);
        self.used.iter().flatten().for_each(|ticket| ticket.hash(state));
        self.given.iter().for_each(|generation| generation.hash(state));
    }
}

impl<const C: usize> Tickets<C> {
    /// The ticket with which the current or previous lease of a client has started, if any.
    pub fn used_by(&self, lease: Value) -> Value {
        self.used[usize::from(lease.client())][usize::from(lease.generation() % 2)]
    }

    /// The value that a message of `client` must replace; none unless it is an exchange.
    #[inline]
    pub fn replaced_by(&self, client: u8, message: Message) -> Value {
        let lease = Value::new(client, message.generation());
        if message.is_exchange() { self.used_by(lease) } else { Value::NONE }
    }

    /// Whether this value may be a ticket, which nobody releases.
    #[inline]
    pub(crate) fn may_include(&self, value: Value) -> bool {
        value.generation() <= self.given[usize::from(value.client())]
    }

    /// A lease starts, with the last ticket or without one.
    #[inline]
    pub(crate) fn start(&mut self, lease: Value, adopts: bool) {
        self.used[usize::from(lease.client())][usize::from(lease.generation() % 2)] =
            if adopts { self.last } else { Value::NONE };
    }
}

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// Records a hand-over, or that a lease has acquired the lock after one.
    #[inline]
    pub(crate) fn observe_tickets(&mut self, c: u8, action: &Action<I>) {
        let (tickets, lease) = (&mut self.tickets, Value::new(c, action.generation));
        if action.report == Some(Report::HandedOver) {
            (tickets.last, tickets.adoptions, tickets.has_interloper) = (lease, 0, false);
            tickets.given[usize::from(c)] = action.generation;
        } else if !tickets.last.is_none() && matches!(action.report, Some(Report::Acquired { .. }))
        {
            if tickets.used_by(lease) == tickets.last {
                tickets.adoptions = (tickets.adoptions + 1).min(2);
            } else if tickets.adoptions == 0 {
                tickets.has_interloper = true;
            }
        }
    }
}
