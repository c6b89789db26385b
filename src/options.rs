//! The settings of a lock, and their conversion to the configuration of the state machine.

use std::time::Duration;

use crate::clock::{duration_of, span_of};
use crate::connect_error::SettingsError;
use crate::protocol::tenure::MaxTtl;
use crate::protocol::{self, Config, ConfigError, Drift, Settings};

/// How often a denied attempt to acquire a lock is repeated, and after which random delays.
///
/// If the lock is still taken after five attempts, the delays come from the shorter half of the range. So a
/// request that has waited long has a better chance than a new one.
///
/// ```
/// # use std::time::Duration;
/// use leasehold::Retry;
///
/// let three_times = Retry { attempts: Some(3), ..Retry::default() };
/// assert_eq!(three_times.delay_max, Duration::from_millis(250));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retry {
    /// The maximum number of attempts, including the first; `None` for no limit.
    pub attempts: Option<u32>,
    /// The shortest delay.
    pub delay_min: Duration,
    /// The longest delay.
    pub delay_max: Duration,
}

impl Retry {
    /// A single attempt.
    pub const NEVER: Retry =
        Retry { attempts: Some(1), delay_min: Duration::ZERO, delay_max: Duration::ZERO };
}

/// No limit, and 50 to 250 ms.
impl Default for Retry {
    fn default() -> Retry {
        let (delay_min, delay_max) = (Duration::from_millis(50), Duration::from_millis(250));
        Retry { attempts: None, delay_min, delay_max }
    }
}

impl From<Retry> for protocol::Retry {
    fn from(retry: Retry) -> protocol::Retry {
        let Retry { attempts, delay_min, delay_max } = retry;
        protocol::Retry { attempts, delay_min: span_of(delay_min), delay_max: span_of(delay_max) }
    }
}

/// The longest TTL. A longer one is a mistake, such as a confused unit.
pub(crate) const TTL_MAX: Duration = Duration::from_secs(24 * 3_600);

/// The settings of a lock. Unset ones are derived from the TTL.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    pub(crate) ttl: Duration,
    pub(crate) drift: Drift,
    pub(crate) renewal: bool,
    pub(crate) renew_every: Option<Duration>,
    pub(crate) node_timeout: Option<Duration>,
    pub(crate) release_within: Option<Duration>,
    pub(crate) repair: bool,
    pub(crate) max_ttl: Option<Duration>,
    /// `None`: on, but with one or two nodes no TTL is refused for it.
    pub(crate) restart_guard: Option<bool>,
    pub(crate) min_validity: Duration,
    pub(crate) max_hold: Option<Duration>,
    pub(crate) grace: Option<Duration>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            ttl: Duration::from_secs(10),
            drift: Drift { factor_ppm: 10_000, floor: 2_000 },
            renewal: true,
            renew_every: None,
            node_timeout: None,
            release_within: None,
            repair: true,
            max_ttl: None,
            restart_guard: None,
            min_validity: Duration::ZERO,
            max_hold: None,
            grace: None,
        }
    }
}

impl Options {
    /// What the restart guard waits for on `nodes` nodes; `None` if it is off.
    pub(crate) fn max_ttl(&self, nodes: usize) -> Option<MaxTtl> {
        MaxTtl::of_options(nodes, self.restart_guard, self.max_ttl.map(span_of))
    }

    /// Checks the settings and converts them, for a lock on `nodes` nodes.
    pub(crate) fn config(&self, nodes: usize) -> Result<Config, SettingsError> {
        const MS: i64 = 1_000;
        if self.ttl > TTL_MAX {
            return Err(SettingsError::TtlTooLong(self.ttl));
        }
        let ttl = span_of(self.ttl) / MS * MS;
        let defaults = Settings::defaults(u8::try_from(nodes).unwrap_or(u8::MAX), ttl);
        let renew_every = self.renew_every.map(span_of).or(defaults.renew_every);
        let settings = Settings {
            drift: self.drift,
            renew_every: renew_every.filter(|_| self.renewal),
            node_timeout: self.node_timeout.map_or(defaults.node_timeout, span_of),
            release_within: self.release_within.map_or(defaults.release_within, span_of),
            min_validity: span_of(self.min_validity),
            max_hold: self.max_hold.map(span_of),
            repair: self.repair,
            max_ttl: self.max_ttl(nodes).and_then(MaxTtl::limit),
            ..defaults
        };
        let config = Config::new(settings).map_err(|rule| {
            if let ConfigError::MinValidity { validity, .. } = rule {
                let validity = duration_of(validity);
                SettingsError::MinValidity { minimum: self.min_validity, ttl: self.ttl, validity }
            } else {
                SettingsError::Rule(rule)
            }
        })?;
        if let Some(grace) = self.grace.filter(|grace| span_of(*grace) >= config.validity()) {
            return Err(SettingsError::Grace { grace, ttl: self.ttl });
        }
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(ttl: Duration) -> Result<Config, SettingsError> {
        Options { ttl, restart_guard: Some(false), ..Options::default() }.config(3)
    }

    #[test]
    fn defaults_are_valid_for_every_ttl() {
        for ttl_ms in [5, 10, 100, 300, 1_000, 10_000, 3_600_000] {
            let config = config(Duration::from_millis(ttl_ms)).unwrap();
            let settings = config.settings();
            assert!(settings.node_timeout * 4 <= settings.ttl, "{settings:?}");
            let renewed = settings.renew_every.unwrap() + settings.node_timeout;
            assert!(renewed < config.validity(), "{settings:?}");
        }
    }

    #[test]
    fn the_error_for_a_short_ttl_explains_the_rule() {
        for ttl_us in [0, 999, 2_000, 3_000] {
            let error = config(Duration::from_micros(ttl_us)).unwrap_err().to_string();
            assert!(error.contains("longer TTL"), "{ttl_us}: {error}");
        }
        let zero = config(Duration::ZERO).unwrap_err().to_string();
        assert!(zero.contains("must exceed the drift allowance of 2ms"), "{zero}");
    }

    #[test]
    fn a_crashed_holder_cannot_block_a_lock_for_more_than_a_day() {
        for nodes in [1, 3] {
            let config = |ttl| {
                Options { ttl, restart_guard: Some(false), ..Options::default() }.config(nodes)
            };
            assert!(config(TTL_MAX).is_ok());
            let error = config(Duration::MAX).unwrap_err().to_string();
            assert!(error.contains("at most 86400s"), "{error}");
        }
    }

    #[test]
    fn a_ttl_beyond_max_ttl_and_a_minimum_beyond_the_validity_are_refused() {
        let options = Options { ttl: Duration::from_secs(60), ..Options::default() };
        let beyond = options.config(3).unwrap_err().to_string();
        assert!(beyond.contains("60s") && beyond.contains("max_ttl"), "{beyond}");
        assert!(options.config(1).is_ok());
        let options = Options { min_validity: Duration::from_secs(10), ..Options::default() };
        let minimum = options.config(3).unwrap_err().to_string();
        assert!(minimum.contains("minimum validity of 10s"), "{minimum}");
    }
}
