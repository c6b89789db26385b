//! Expands a seed into the constants of one run.

use leasehold_protocol::{Drift, Retry, Span};
use leasehold_world::{Lifecycle, Role, Scope, ScopeError, Settings};

use crate::fault::{Fault, FaultPlan, Profile};
use crate::options::{MAX_CLIENTS, MAX_NODES, Options};
use crate::quantiles::Quantiles;
use crate::rng::{MILLION, Rng};
use crate::worst_case::{Rounding, worst_case};

/// All constants of one run. Durations are in microseconds, or in ticks if
/// [`in_ticks`](Plan::in_ticks) is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The seed. The engine draws the events of the run from it.
    pub seed: u64,
    /// The constants of the world.
    pub scope: Scope,
    pub clocks: Clocks,
    /// The network delay of messages that no fault delays.
    pub latency: Latency,
    /// How often each fault occurs.
    pub faults: FaultPlan,
    /// What the users of the lock do.
    pub workload: Workload,
    /// When all faults end and the liveness test begins.
    pub faults_end: Span,
    /// When the first clients want the lock for the first time, in nanoseconds. Drawn for the
    /// others.
    pub first_starts_ns: Vec<i64>,
    /// Additional constants of a long run.
    pub long_run: Option<LongRun>,
    /// Whether time is in ticks of the model checker instead of microseconds.
    pub in_ticks: bool,
}

/// The clocks of a run. Each runs at its own constant rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clocks {
    /// The rates of the nodes' clocks, in microseconds per second of true time.
    pub node_rates: [i64; MAX_NODES],
    /// The rates of the clients' clocks.
    pub client_rates: [i64; MAX_CLIENTS],
    /// The initial readings of the nodes' clocks.
    pub node_offsets: [Span; MAX_NODES],
    /// The initial readings of the clients' clocks.
    pub client_offsets: [Span; MAX_CLIENTS],
    /// How far the clock of a node jumps. Without a size, that and the direction are drawn.
    pub jump: Option<Span>,
}

/// Network delays.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Latency {
    /// The minimum and maximum delay of each message.
    Uniform(Span, Span),
    /// Commands arrive immediately, and their answers after this time.
    RoundTrip(Quantiles),
}

/// What the users of the lock do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Workload {
    /// How often the work ends near a multiple of the renewal interval, in parts per million. Then
    /// a renewal and the release coincide, as in go-redsync #158.
    pub tie_ppm: u32,
    /// The maximum distance from that multiple.
    pub tie_distance: Span,
    /// Otherwise, the maximum duration of the work.
    pub longest_work: Span,
    /// How often a user wants the lock again immediately, in parts per million.
    pub immediately_ppm: u32,
    /// Otherwise, the maximum time between two leases.
    pub longest_idle: Span,
    /// When a denied acquisition is retried.
    pub retry: Retry,
}

/// A run that holds leases for hours. Its pauses are independent of the messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LongRun {
    /// The length of the run.
    pub length: Span,
    /// The maximum number of steps.
    pub steps: u32,
    /// When the [statistics](crate::LeaseStats) begin. Before that, all connections are new and
    /// therefore more reliable than usual.
    pub observed_from: Span,
    /// The mean time between two pauses of a client; 0 for no pauses.
    pub pause_every: Span,
    /// The duration of these pauses.
    pub pause_length: Quantiles,
}

/// The default allowance of the library: 1 % and 2 ms.
const DRIFT: Drift = Drift { factor_ppm: 10_000, floor: 2_000 };

impl Plan {
    /// Draws the plan of `seed`. It is the same with and without a mutant.
    pub fn from_seed(seed: u64, options: &Options) -> Plan {
        let mut rng = Rng::new(seed);
        loop {
            // A test checks that the first draw is always accepted.
            if let Ok(plan) = Plan::draw(seed, options, &mut rng) {
                return plan;
            }
        }
    }

    fn draw(seed: u64, options: &Options, rng: &mut Rng) -> Result<Plan, ScopeError> {
        let Options { profile, lifecycle, .. } = *options;
        let (nodes, clients) = draw_size(options, rng);

        let odd_ms = if rng.chance(500_000) { rng.between(-400, 400) } else { 0 };
        let ttl = (rng.between(1, 30) * 1_000 + odd_ms) * 1_000;
        let renew_every = ttl * rng.pick([3, 4, 4, 4, 4, 6, 6, 8]) / 12;
        let node_timeout = {
            let longest = ttl / rng.pick([2, 10, 10, 10]);
            rng.between(ttl / 100, longest)
        };

        let faults = FaultPlan::draw(options, ttl, rng);
        // The restart guard is on if servers lose data, except in the profile that tests this fault
        // alone.
        let loses_data = faults[Fault::Amnesia].ppm > 0;
        let guarded = loses_data && profile != Profile::Only(Fault::Amnesia);
        let repair = rng.chance(300_000) || profile == Profile::Repair;
        let two_ttls = rng.chance(500_000) || profile == Profile::Restart;
        // Redis counts whole milliseconds.
        let other_ttl = (guarded && two_ttls).then_some(ttl * 3 / 2 / 1_000 * 1_000);
        let longest_ttl = other_ttl.unwrap_or(ttl);
        let hands_over = profile == Profile::HandOver && lifecycle == Lifecycle::Joined;
        let role = |client: u8| Role {
            starts: rng.between(1, 10) as u8,
            renewals: rng.between(2, 24) as u8,
            stops: rng.chance(900_000),
            ttl: other_ttl.filter(|_| rng.chance(500_000)),
            hands_over,
            adopts: hands_over && client > 0 && (client == 1 || rng.chance(500_000)),
        };
        let roles = (0..clients).map(role).collect();

        let settings = Settings {
            lifecycle: lifecycle.name().to_owned(),
            extend: options.extend.name().to_owned(),
            transport: options.transport.name().to_owned(),
            nodes,
            ttl,
            drift_ppm: DRIFT.factor_ppm,
            drift_floor: DRIFT.floor,
            renew_every,
            renew_retry: rng.between(ttl / 50, ttl / 6),
            node_timeout,
            release_within: rng.between(ttl / 20, ttl),
            roles,
            faults: leasehold_world::Faults {
                // Go-redsync promises no bound, and waits forever for a lost answer.
                heals: u8::from(lifecycle == Lifecycle::Joined),
                ..faults.budgets()
            },
            max_ttl: guarded.then_some(longest_ttl),
            repair: guarded && repair,
            mutant: options.mutant.map(|mutant| mutant.name().to_owned()),
            ..Settings::default()
        };
        if profile == Profile::Drift && rng.chance(100_000) {
            // The worst case: another client wants the lock as soon as the keys have expired.
            let once = Role { starts: 1, ..Role::default() };
            let (roles, faults) = (vec![once; clients.into()], leasehold_world::Faults::default());
            let scope = Scope::new(Settings { roles, faults, ..settings })?;
            let rho_ppm = DRIFT.tolerated_ppb(ttl) / 1_000;
            return Ok(Plan { seed, ..worst_case(scope, rho_ppm, Rounding::Least) });
        }
        let fastest = rng.between(30, 1_000);
        let spread = node_timeout / rng.pick([4, 20, 100]);
        let slowest = fastest + rng.between(10, spread);
        Ok(Plan {
            seed,
            scope: Scope::new(settings)?,
            clocks: Clocks::draw(profile, longest_ttl, rng),
            latency: Latency::Uniform(fastest, slowest),
            faults,
            workload: Workload::draw(ttl, 4 * slowest, rng),
            faults_end: rng.between(ttl, 30 * ttl),
            first_starts_ns: Vec::new(),
            long_run: None,
            in_ticks: false,
        })
    }
}

/// Draws the number of nodes and clients.
fn draw_size(options: &Options, rng: &mut Rng) -> (u8, u8) {
    let usual = rng.pick([1, 3, 3, 3, 5, 5]);
    let any = rng.between(1, MAX_NODES as i64) as u8;
    let nodes = if rng.chance(250_000) { any } else { usual };
    let (few, many) = (rng.pick([1, 2, 2, 3]), rng.pick([4, 8, 16, 64]));
    let clients = if options.profile == Profile::Contention {
        many
    } else {
        few + u8::from(options.profile == Profile::HandOver)
    };
    (
        options.nodes.unwrap_or(nodes).clamp(1, MAX_NODES as u8),
        options.clients.unwrap_or(clients).clamp(1, MAX_CLIENTS as u8),
    )
}

impl Workload {
    pub(crate) fn draw(ttl: Span, tie_distance: Span, rng: &mut Rng) -> Workload {
        let delay_min = rng.between(1_000, 50_000);
        Workload {
            tie_ppm: rng.pick([200_000, 500_000, 900_000]),
            tie_distance,
            longest_work: ttl * rng.between(1, 3),
            immediately_ppm: rng.pick([100_000, 500_000, 900_000]),
            longest_idle: ttl,
            retry: Retry {
                attempts: rng.pick([None, Some(3), Some(20)]),
                delay_min,
                delay_max: delay_min + rng.between(0, ttl / 3),
            },
        }
    }
}

impl Clocks {
    fn draw(profile: Profile, longest_ttl: Span, rng: &mut Rng) -> Clocks {
        // The longest TTL tolerates the least drift. One less, because clocks show whole
        // microseconds, and one part per million of a TTL is more than that.
        Clocks::draw_within(profile, DRIFT.tolerated_ppb(longest_ttl) / 1_000 - 1, rng)
    }

    /// Draws clocks whose rates are off by at most `most` parts per million.
    pub(crate) fn draw_within(profile: Profile, most: i64, rng: &mut Rng) -> Clocks {
        let kind = if profile == Profile::Drift { 1 } else { rng.below(3) };
        let mut rate = || match kind {
            0 => MILLION,
            1 => MILLION + rng.pick([-most, most]),
            _ => MILLION + rng.between(-most, most),
        };
        let mut clocks = Clocks::steady();
        clocks.node_rates.iter_mut().chain(&mut clocks.client_rates).for_each(|it| *it = rate());
        let offsets = clocks.node_offsets.iter_mut().chain(&mut clocks.client_offsets);
        offsets.for_each(|it| *it = rng.between(0, 10_000_000));
        clocks
    }

    /// Clocks that run at the rate of true time.
    pub(crate) fn steady() -> Clocks {
        Clocks {
            node_rates: [MILLION; MAX_NODES],
            client_rates: [MILLION; MAX_CLIENTS],
            node_offsets: [0; MAX_NODES],
            client_offsets: [0; MAX_CLIENTS],
            jump: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn every_first_draw_is_accepted() {
        for profile in Profile::all() {
            let options = Options { profile, ..Options::default() };
            for seed in 0..2_000 {
                Plan::draw(seed, &options, &mut Rng::new(seed)).unwrap();
            }
        }
    }

    #[test]
    fn clocks_stay_within_the_drift_allowance() {
        for profile in Profile::all() {
            for seed in 0..500 {
                let plan = Plan::from_seed(seed, &Options { profile, ..Options::default() });
                let ttl = plan.scope.longest_ttl();
                let drift = DRIFT.allowance(ttl);
                for rate in plan.clocks.node_rates.iter().chain(&plan.clocks.client_rates) {
                    let rho = (rate - MILLION).abs();
                    assert!(rho * (2 * ttl - drift) <= drift * MILLION, "seed {seed}: {rate}");
                }
            }
        }
    }

    #[test]
    fn data_is_lost_only_with_the_restart_guard() {
        for lifecycle in Lifecycle::ALL {
            let mut lost = 0;
            for seed in 0..500 {
                let plan = Plan::from_seed(seed, &Options { lifecycle, ..Options::default() });
                let settings = plan.scope.settings();
                let loses = settings.faults.crashes_losing > 0;
                lost += usize::from(loses);
                assert_eq!(loses, settings.max_ttl.is_some(), "seed {seed}");
            }
            assert_eq!(lost > 0, lifecycle == Lifecycle::Joined);
        }
    }
}
