//! Measures how long leases were held and how many were lost, in a [long run](crate::LongRun).

use leasehold_protocol::Span;
use leasehold_world::{Effects, Observer, Report, Scope, Step, World, WorldTime};

use crate::plan::Plan;

/// How long leases were held, and how many were lost. All times are on the clients' clocks.
///
/// Two periods don't count. The first is the start of a run, until its connections have reached
/// their usual age ([`LongRun::observed_from`](crate::LongRun::observed_from)). The second is the
/// initial validity of the lease that is still held at the end of the run. That lease cannot be
/// lost in this time, so including it would make losses look rarer, especially in short runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseStats {
    /// How long leases were held, in microseconds.
    pub held_us: u64,
    /// The number of lost leases.
    pub losses: u64,
    /// How many of them ended while their client was paused.
    pub losses_paused: u64,
    /// How many of them ended because a quorum no longer stored the key.
    pub losses_gone: u64,
    /// The number of successful renewals.
    pub renewals: u64,
    /// The shortest remaining validity at the time of a successful renewal, in microseconds.
    pub least_left_us: Option<Span>,
}

impl LeaseStats {
    pub fn add(&mut self, other: &LeaseStats) {
        self.held_us += other.held_us;
        self.losses += other.losses;
        self.losses_paused += other.losses_paused;
        self.losses_gone += other.losses_gone;
        self.renewals += other.renewals;
        self.least_left_us = self.least_left_us.into_iter().chain(other.least_left_us).min();
    }
}

/// A lease that is held. All times are on its client's clock.
#[derive(Clone, Copy, Debug)]
struct HeldLease {
    from: Span,
    /// When the validity of the acquisition ends. The lease cannot be lost before.
    first_valid_until: Span,
    valid_until: Span,
}

/// Tracks the leases of a run.
#[derive(Clone, Debug)]
pub(crate) struct LeaseTracker {
    /// For each client.
    observed_from: Vec<Span>,
    held: Vec<Option<HeldLease>>,
    stats: LeaseStats,
}

impl LeaseTracker {
    /// Returns `None` unless `plan` is a long run.
    pub(crate) fn new(plan: &Plan) -> Option<Self> {
        let from = plan.long_run?.observed_from;
        let offsets = plan.clocks.client_offsets.iter().take(plan.scope.clients());
        Some(LeaseTracker {
            observed_from: offsets.map(|offset| offset + from).collect(),
            held: vec![None; plan.scope.clients()],
            stats: LeaseStats::default(),
        })
    }

    /// Returns the statistics at the end of the run, when the clients' clocks show `now`.
    pub(crate) fn finish(mut self, now: impl Iterator<Item = Span>) -> LeaseStats {
        for (c, now) in now.enumerate().take(self.held.len()) {
            if let Some(held) = self.held[c] {
                self.count(c, held.first_valid_until, now);
            }
        }
        self.stats
    }

    /// Adds the time that a lease was held, without the start of the run.
    fn count(&mut self, client: usize, from: Span, to: Span) {
        let length = to - from.max(self.observed_from[client]);
        self.stats.held_us += length.max(0).unsigned_abs();
    }
}

impl Observer for LeaseTracker {
    fn after<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    ) {
        for (c, client) in world.clients.iter().enumerate().take(scope.clients()) {
            let (now, believes) = (client.now.offset(), client.believes());
            if let Some(held) = self.held[c].filter(|_| !believes) {
                self.held[c] = None;
                let end = now.min(held.valid_until);
                self.count(c, held.from, end);
                if end >= self.observed_from[c] && !matches!(step, Step::Stop(_)) {
                    let expired = matches!(step, Step::Advance { .. });
                    self.stats.losses += 1;
                    self.stats.losses_paused += u64::from(client.paused);
                    self.stats.losses_gone += u64::from(!expired);
                }
            }
            let reports = step.client() == Some(c as u8) && believes;
            let Some(Report::Acquired { valid_until } | Report::Extended { valid_until }) =
                effects.report.filter(|_| reports)
            else {
                continue;
            };
            let valid_until = valid_until.offset();
            match &mut self.held[c] {
                Some(held) => {
                    let left = held.valid_until - now;
                    held.valid_until = valid_until;
                    self.stats.renewals += 1;
                    let least = self.stats.least_left_us.into_iter().chain([left]).min();
                    self.stats.least_left_us = least;
                }
                None => {
                    let first_valid_until = valid_until;
                    self.held[c] = Some(HeldLease { from: now, first_valid_until, valid_until });
                }
            }
        }
    }
}
