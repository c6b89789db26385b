//! Estimates how often leases are lost with given latencies, lost messages and pauses, and finds
//! the shortest TTL that loses few enough.
//!
//! The estimates come from simulated leases, not from a formula. Floating-point numbers are only
//! used for the statistics, so a seed gives the same result on every machine.

use leasehold_protocol::{Drift, Retry, Span};
use leasehold_world::{Faults, Role, Scope, ScopeError, Settings};

use crate::fault::{Fault, FaultPlan, FaultRate};
use crate::lease_stats::LeaseStats;
use crate::plan::{Clocks, Latency, LongRun, Plan, Workload};
use crate::quantiles::Quantiles;
use crate::simulate_plan;

const HOUR: Span = 3_600_000_000;
/// The number of runs simulated in parallel between two estimates.
const BATCH: u64 = 8;
/// With this many losses, the estimate is off by less than half its value in 95 % of cases.
const ENOUGH_LOSSES: u64 = 20;
/// A run ends after this many steps. With a TTL of a few milliseconds, a whole hour would take far more.
const MAX_STEPS_OF_RUN: u32 = 2_000_000;

/// The environment of a client, and how many leases it may lose. Times are in microseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Request<'a> {
    /// The library, lifecycle and options of a described lock; `None` for this library's defaults.
    pub lock: Option<&'a Settings>,
    /// The number of nodes, 1 to 9.
    pub nodes: u8,
    /// The time from sending a command to receiving its reply.
    pub round_trip: Quantiles,
    /// Lost messages per million. Later messages on the same connection are lost, too, until the
    /// client reconnects.
    pub loss_ppm: u32,
    /// The mean time between two pauses of the client; 0 for no pauses.
    pub pause_every: Span,
    /// The duration of a pause.
    pub pause_length: Quantiles,
    /// The setting to start from.
    pub given: Setting,
    /// The acceptable number of lost leases per day of holding.
    pub max_losses_per_day: f64,
    /// The maximum number of simulated hours for each setting.
    pub max_hours: f64,
    /// No further batch of runs begins after this many steps in all. Unlike a time limit, that gives the same result on
    /// every machine.
    pub max_steps: u64,
    /// The seed of the first run.
    pub seed: u64,
}

/// A setting of the client, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Setting {
    #[serde(rename = "ttl_us")]
    pub ttl: Span,
    #[serde(rename = "renew_every_us")]
    pub renew_every: Span,
    /// How long a renewal waits for nodes that don't answer.
    #[serde(rename = "node_timeout_us")]
    pub node_timeout: Span,
}

impl Setting {
    /// Returns the library's defaults for this TTL.
    pub fn default_for(ttl: Span) -> Setting {
        let leasehold_protocol::Settings { renew_every, node_timeout, .. } =
            leasehold_protocol::Settings::defaults(1, ttl);
        Setting { ttl, renew_every: renew_every.unwrap_or(ttl / 3), node_timeout }
    }
}

/// How often leases are lost with one setting.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize)]
pub struct Estimate {
    #[serde(flatten)]
    pub setting: Setting,
    /// How long leases were held in the simulation.
    pub lease_hours: f64,
    /// The number of leases lost in that time.
    pub losses: u64,
    /// How many of them expired while the client was paused.
    pub losses_while_paused: u64,
    /// Lost leases per day of holding. Not a number if no lease was ever held.
    pub losses_per_day: f64,
    /// The 95 % confidence interval of `losses_per_day`.
    pub confidence: (f64, f64),
    /// How much work it took.
    #[serde(skip)]
    steps: u64,
}

impl Estimate {
    fn new(setting: Setting, leases: &LeaseStats, steps: u64) -> Estimate {
        let lease_hours = leases.held_us as f64 / HOUR as f64;
        let per_day = |losses: f64| losses * 24.0 / lease_hours;
        let (low, high) = confidence_interval(leases.losses);
        Estimate {
            setting,
            lease_hours,
            losses: leases.losses,
            losses_while_paused: leases.losses_paused,
            losses_per_day: per_day(leases.losses as f64),
            confidence: (per_day(low), per_day(high)),
            steps,
        }
    }
}

/// Estimates for several settings, and the recommended one.
#[derive(Clone, Debug, PartialEq, serde::Serialize)]
pub struct Advice {
    /// The estimates, ordered by TTL. The given setting is always among them.
    pub estimates: Vec<Estimate>,
    /// The setting with the shortest TTL that loses few enough leases, if there is one.
    pub recommended: Option<Setting>,
    /// Whether [`Request::max_steps`] was reached before a setting could be recommended.
    pub truncated: bool,
}

impl Request<'_> {
    /// Tries settings, starting with the shortest TTL, until one loses few enough leases.
    /// `progress` is called with every intermediate estimate.
    ///
    /// # Errors
    /// The protocol rejects the given setting.
    pub fn advise(&self, progress: &dyn Fn(&Estimate)) -> Result<Advice, ScopeError> {
        let given = self.estimate(self.given, progress)?;
        let mut advice = Advice { estimates: vec![given], recommended: None, truncated: false };
        let mut steps_left = self.max_steps.saturating_sub(given.steps);
        for setting in self.candidates() {
            let estimate = if setting == self.given {
                given
            } else if steps_left == 0 {
                break;
            } else {
                let estimate =
                    Request { max_steps: steps_left, ..*self }.estimate(setting, progress)?;
                steps_left = steps_left.saturating_sub(estimate.steps);
                advice.estimates.push(estimate);
                estimate
            };
            if estimate.confidence.1 <= self.max_losses_per_day {
                advice.recommended = Some(setting);
                break;
            }
        }
        advice.truncated = steps_left == 0 && advice.recommended.is_none();
        advice.estimates.sort_by_key(|estimate| {
            (estimate.setting.ttl, estimate.setting.renew_every, estimate.setting.node_timeout)
        });
        Ok(advice)
    }

    /// Returns the given setting, and TTLs from half to eight times the given one, with renewals
    /// every third and every quarter of the TTL. Of settings with the same TTL, the given one comes
    /// first, then the one with fewer renewals.
    fn candidates(&self) -> Vec<Setting> {
        let slow_reply = self.round_trip.exceeded_by_ppm(1_000) * 5 / 4;
        let mut candidates = vec![self.given];
        for ttl in [1, 2, 4, 8, 16].map(|halves| self.given.ttl * halves / 2) {
            let mut default = Setting::default_for(ttl);
            if self.lock.is_some_and(|lock| lock.tasks.is_some()) {
                // The timeouts of other libraries do not depend on the TTL.
                default.node_timeout = self.given.node_timeout;
            }
            // On a slow network, the default would time out before the replies arrive.
            let too_short = slow_reply > 2 * default.node_timeout;
            let node_timeout =
                if too_short { slow_reply.min(ttl / 2) } else { default.node_timeout };
            let setting = Setting { node_timeout, ..default };
            candidates.extend([setting, Setting { renew_every: ttl / 4, ..setting }]);
        }
        candidates.retain(|setting| self.plan(setting, 0).is_ok());
        candidates
            .sort_by_key(|setting| (setting.ttl, *setting != self.given, -setting.renew_every));
        candidates.dedup();
        candidates
    }

    /// Simulates leases until it is clear whether `setting` loses few enough, or until `max_hours` or `max_steps`.
    ///
    /// # Errors
    /// If the setting is not valid.
    pub fn estimate(
        &self,
        setting: Setting,
        progress: &dyn Fn(&Estimate),
    ) -> Result<Estimate, ScopeError> {
        let run_hours = run_length(&setting) as f64 / HOUR as f64;
        let mut leases = LeaseStats::default();
        let mut runs = 0;
        let mut steps = 0;
        loop {
            let seeds = (runs..runs + BATCH).map(|run| self.seed.wrapping_add(run));
            let plans: Vec<Plan> =
                seeds.map(|seed| self.plan(&setting, seed)).collect::<Result<_, _>>()?;
            std::thread::scope(|scope| {
                let runs: Vec<_> =
                    plans.iter().map(|plan| scope.spawn(|| simulate_plan(plan))).collect();
                for run in runs {
                    match run.join() {
                        Ok(outcome) => {
                            leases.add(&outcome.leases);
                            steps += u64::from(outcome.steps);
                        }
                        Err(panic) => std::panic::resume_unwind(panic),
                    }
                }
            });
            runs += BATCH;
            let estimate = Estimate::new(setting, &leases, steps);
            progress(&estimate);
            let (low, high) = estimate.confidence;
            let few = high <= self.max_losses_per_day;
            let many = low > self.max_losses_per_day && estimate.losses >= ENOUGH_LOSSES;
            let is_at_limit = runs as f64 * run_hours >= self.max_hours || steps >= self.max_steps;
            if few || many || is_at_limit {
                return Ok(estimate);
            }
        }
    }

    /// Returns a run in which one client holds a lease for as long as possible, and acquires the
    /// next one when it is lost.
    fn plan(&self, setting: &Setting, seed: u64) -> Result<Plan, ScopeError> {
        let Setting { ttl, renew_every, node_timeout } = *setting;
        let Drift { factor_ppm, floor } =
            leasehold_protocol::Settings::defaults(self.nodes, ttl).drift;
        let always = u8::MAX;
        let settings = Settings {
            nodes: self.nodes,
            ttl,
            drift_ppm: factor_ppm,
            drift_floor: floor,
            renew_every,
            renew_retry: leasehold_protocol::Settings::defaults(self.nodes, ttl).renew_retry,
            node_timeout,
            release_within: ttl,
            roles: vec![Role { starts: 200, renewals: always, stops: false, ..Role::default() }],
            faults: Faults { resets: always, pauses: always, ..Faults::default() },
            ..Settings::default()
        };
        let settings = match self.lock {
            Some(lock) => with_lock(settings, lock),
            None => settings,
        };
        let warm_up = node_timeout + 2 * ttl;
        let length = warm_up + run_length(setting);
        let long_run = LongRun {
            length,
            steps: MAX_STEPS_OF_RUN,
            observed_from: warm_up,
            pause_every: self.pause_every,
            pause_length: self.pause_length,
        };
        let mut faults = FaultPlan::default();
        faults[Fault::Loss] = FaultRate { ppm: self.loss_ppm, max_count: always, max_duration: 0 };
        // The client reconnects at once, and then sends a handshake.
        let reconnect = 1_000 + 4 * self.round_trip.exceeded_by_ppm(500_000);
        faults[Fault::Reset] = FaultRate { ppm: 0, max_count: 0, max_duration: reconnect };
        Ok(Plan {
            seed,
            scope: Scope::new(settings)?,
            clocks: Clocks::steady(),
            latency: Latency::RoundTrip(self.round_trip),
            faults,
            workload: Workload {
                tie_ppm: 0,
                tie_distance: 0,
                longest_work: ttl,
                immediately_ppm: 0,
                longest_idle: ttl,
                retry: Retry { attempts: None, delay_min: ttl, delay_max: 2 * ttl },
            },
            faults_end: length,
            first_starts_ns: Vec::new(),
            long_run: Some(long_run),
            in_ticks: false,
        })
    }
}

/// Runs `lock` with the durations and faults of `run`. A `max_hold` is left out, because it ends a
/// lease on purpose.
fn with_lock(run: Settings, lock: &Settings) -> Settings {
    let Settings { nodes, ttl, renew_every, renew_retry, node_timeout, release_within, .. } = run;
    Settings {
        nodes,
        ttl,
        renew_every,
        renew_retry,
        node_timeout,
        release_within,
        renewal_timeout: lock.renewal_timeout.and(Some(node_timeout)),
        // Other libraries need a stop after a loss, before they can acquire again.
        roles: vec![Role { stops: lock.tasks.is_some(), ..run.roles[0] }],
        faults: run.faults,
        max_hold: None,
        max_ttl: None,
        // Leases are counted, whatever the work does.
        work_ends: None,
        tasks: lock.tasks.clone().map(|mut tasks| {
            tasks.calls.suspends_work = false;
            tasks
        }),
        ..lock.clone()
    }
}

/// Returns the length of a run. It is at least an hour, because an old lease is lost more easily
/// than a new one: a node that misses the renewals of a whole TTL drops the key, and doesn't get it
/// back during that lease.
fn run_length(setting: &Setting) -> Span {
    HOUR.max(10 * setting.ttl)
}

/// Returns the 95 % confidence interval of the mean of a Poisson distribution, given one sample, by
/// Byar's approximation. For zero events it is one-sided: the "rule of three".
pub fn confidence_interval(events: u64) -> (f64, f64) {
    let limit = |events: f64, z: f64| {
        events * (1.0 - 1.0 / (9.0 * events) + z / (3.0 * events.sqrt())).powi(3)
    };
    match events as f64 {
        0.0 => (0.0, 3.0),
        events => (limit(events, -1.96), limit(events + 1.0, 1.96)),
    }
}
