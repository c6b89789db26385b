//! The configuration of a lease. [`Config::new`] checks it once, so every [`Config`] is valid.

use core::fmt;
use core::str::FromStr;

use super::instant::Span;
use super::node_set::MAX_NODES;
use super::round::quorum;
use super::validity::Drift;

/// What a renewal does at a node where the key is missing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(rename_all = "snake_case")
)]
pub enum Extend {
    /// Nothing: the script only sets the TTL of a key that holds the token. The library uses this.
    #[default]
    Touch,
    /// It sets the key with `SET NX`, as redsync does with `WithSetNXOnExtend`. A late renewal then
    /// acquires a released lock again.
    TouchOrSet,
}

/// How the commands of one client reach one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(rename_all = "snake_case")
)]
pub enum Transport {
    /// One connection per node: commands run in the order of sending. The library uses this.
    #[default]
    Fifo,
    /// A pool of connections: commands can overtake each other.
    Pooled,
}

impl Extend {
    /// The name used on the command line and in trace files.
    pub fn name(self) -> &'static str {
        match self {
            Extend::Touch => "touch",
            Extend::TouchOrSet => "touch_or_set",
        }
    }
}

impl fmt::Display for Extend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Extend {
    type Err = UnknownName;

    fn from_str(text: &str) -> Result<Self, UnknownName> {
        let mut all = [Extend::Touch, Extend::TouchOrSet].into_iter();
        all.find(|known| known.name() == text).ok_or(UnknownName("touch or touch_or_set"))
    }
}

impl Transport {
    /// The name used on the command line and in trace files.
    pub fn name(self) -> &'static str {
        match self {
            Transport::Fifo => "fifo",
            Transport::Pooled => "pooled",
        }
    }
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Transport {
    type Err = UnknownName;

    fn from_str(text: &str) -> Result<Self, UnknownName> {
        let mut all = [Transport::Fifo, Transport::Pooled].into_iter();
        all.find(|known| known.name() == text).ok_or(UnknownName("fifo or pooled"))
    }
}

/// The text is not one of the valid names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it must be {0}")]
pub struct UnknownName(&'static str);

/// The settings of a configuration, before they are checked. All durations are in the same unit,
/// which the caller chooses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The number of independent nodes, from 1 to 16.
    pub nodes: u8,
    /// The TTL of the lease. It never changes.
    pub ttl: Span,
    /// The allowance for clock drift.
    pub drift: Drift,
    /// The time from the start of one successful round to the next renewal. `None`: leases are
    /// renewed only when the user asks for it.
    pub renew_every: Option<Span>,
    /// The longest delay between a failed renewal and the next one.
    pub renew_retry: Span,
    /// The longest time that a round waits for replies.
    pub node_timeout: Span,
    /// The longest time that a release waits for replies. After that, it is reported with the nodes
    /// that are not cleaned up.
    pub release_within: Span,
    /// The shortest validity that must be left when a quorum has agreed. With less, the round has
    /// failed.
    pub min_validity: Span,
    /// The longest time that the lease can be held, including renewals; `None` for no limit.
    pub max_hold: Option<Span>,
    /// What a renewal does where the key is missing.
    pub extend: Extend,
    /// How commands reach a node.
    pub transport: Transport,
    /// The longest TTL of any client of these nodes, for the [restart guard](super::restart_guard);
    /// `None` for no guard. All clients must use the same value.
    pub max_ttl: Option<Span>,
    /// Whether a lease sets the key again at a node that has lost it, when a renewal reveals the
    /// loss.
    pub repair: bool,
}

impl Settings {
    /// The defaults of the library for this number of nodes and this TTL, in microseconds.
    pub fn defaults(nodes: u8, ttl_us: Span) -> Settings {
        const MS: Span = 1_000;
        let short = (ttl_us / 20).clamp(50 * MS, 500 * MS).min(ttl_us / 4).max(1);
        Settings {
            nodes,
            ttl: ttl_us,
            drift: Drift { factor_ppm: 10_000, floor: 2 * MS },
            renew_every: Some((ttl_us / 3).max(1)),
            renew_retry: short,
            node_timeout: short,
            release_within: (ttl_us / 4).clamp(250 * MS, 2_000 * MS),
            min_validity: 0,
            max_hold: None,
            extend: Extend::Touch,
            transport: Transport::Fifo,
            max_ttl: None,
            repair: true,
        }
    }
}

/// A setting that cannot work. The message contains the value, the rule and what to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// There are no nodes.
    #[error("0 nodes: a lock needs at least one Redis server")]
    NoNodes,
    /// There are more than [`MAX_NODES`] nodes.
    #[error("{0} nodes: at most {MAX_NODES} are supported; more than 5 or 7 have no advantage")]
    TooManyNodes(u8),
    /// The constant part of the drift allowance is negative, which would make leases longer.
    #[error("a drift floor of {0}: it must not be negative, or the lock would outlast its TTL")]
    NegativeDrift(Span),
    /// The TTL is not longer than its drift allowance.
    #[error(
        "TTL {ttl}: it must be longer than its drift allowance of {drift}; choose a longer TTL"
    )]
    TtlTooShort {
        /// The TTL.
        ttl: Span,
        /// Its drift allowance.
        drift: Span,
    },
    /// The TTL is longer than the time that the restart guard waits.
    #[error(
        "TTL {ttl} exceeds max_ttl {max_ttl}: the restart guard of every client waits for max_ttl; \
         choose a shorter TTL, or a longer max_ttl at all clients"
    )]
    TtlBeyondMax {
        /// The TTL.
        ttl: Span,
        /// The longest TTL that all clients have agreed on.
        max_ttl: Span,
    },
    /// A duration is zero or negative.
    #[error("{name} is {value}: it must be positive")]
    NotPositive {
        /// The name of the setting.
        name: &'static str,
        /// Its value.
        value: Span,
    },
    /// The minimum validity is not shorter than the validity of a new lease.
    #[error(
        "min_validity is {minimum}, but a new lease is valid for {validity} only; choose a shorter \
         min_validity or a longer TTL"
    )]
    MinValidity {
        /// The minimum validity.
        minimum: Span,
        /// The validity of a new lease: the TTL less the drift allowance.
        validity: Span,
    },
    /// The first renewal would start after the end of the lease.
    #[error(
        "renew_every is {renew_every}, but a lease is valid for {validity} only; a third of the \
         TTL is customary"
    )]
    RenewsTooLate {
        /// The renewal interval.
        renew_every: Span,
        /// The validity of a new lease: the TTL less the drift allowance.
        validity: Span,
    },
}

/// A valid configuration. It is small and `Copy`, and an argument of every call of
/// [`Lease::handle`](super::Lease::handle).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    pub(super) settings: Settings,
    pub(super) validity: Span,
    pub(super) quorum: u8,
}

impl Config {
    /// Checks `settings`.
    ///
    /// # Errors
    /// The first broken rule, as [`ConfigError`].
    pub fn new(settings: Settings) -> Result<Self, ConfigError> {
        let Settings { nodes, ttl, renew_every, .. } = settings;
        if nodes == 0 {
            return Err(ConfigError::NoNodes);
        }
        if nodes > MAX_NODES {
            return Err(ConfigError::TooManyNodes(nodes));
        }
        for (name, value) in [
            ("renew_every", renew_every.unwrap_or(1)),
            ("renew_retry", settings.renew_retry),
            ("node_timeout", settings.node_timeout),
            ("release_within", settings.release_within),
            ("max_hold", settings.max_hold.unwrap_or(1)),
        ] {
            if value <= 0 {
                return Err(ConfigError::NotPositive { name, value });
            }
        }
        if settings.drift.floor < 0 {
            return Err(ConfigError::NegativeDrift(settings.drift.floor));
        }
        if let Some(max_ttl) = settings.max_ttl
            && ttl > max_ttl
        {
            return Err(ConfigError::TtlBeyondMax { ttl, max_ttl });
        }
        let drift = settings.drift.allowance(ttl);
        if ttl <= drift {
            return Err(ConfigError::TtlTooShort { ttl, drift });
        }
        let validity = ttl - drift;
        if let Some(renew_every) = renew_every
            && renew_every >= validity
        {
            return Err(ConfigError::RenewsTooLate { renew_every, validity });
        }
        if settings.min_validity >= validity {
            let minimum = settings.min_validity;
            return Err(ConfigError::MinValidity { minimum, validity });
        }
        Ok(Config { settings, validity, quorum: quorum(nodes) })
    }

    /// The settings.
    #[inline]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The number of nodes.
    #[inline]
    pub fn nodes(&self) -> u8 {
        self.settings.nodes
    }

    /// The TTL.
    #[inline]
    pub fn ttl(&self) -> Span {
        self.settings.ttl
    }

    /// The drift allowance for this TTL.
    #[inline]
    pub fn drift(&self) -> Span {
        self.settings.ttl - self.validity
    }

    /// How long a lease is valid, counted from before its first command was sent: the TTL less the
    /// drift allowance.
    #[inline]
    pub fn validity(&self) -> Span {
        self.validity
    }

    /// The number of nodes that must agree.
    #[inline]
    pub fn quorum(&self) -> u8 {
        self.quorum
    }

    /// What a renewal does where the key is missing.
    #[inline]
    pub fn extend(&self) -> Extend {
        self.settings.extend
    }

    /// The longest TTL of any client, or `None` without a restart guard.
    #[inline]
    pub fn max_ttl(&self) -> Option<Span> {
        self.settings.max_ttl
    }

    /// How long a node may wait for its replicas, if they must confirm a command. This leaves the
    /// node time to report that too few of them did.
    #[inline]
    pub fn replica_timeout(&self) -> Span {
        self.settings.node_timeout / 2
    }

    /// How commands reach a node.
    #[inline]
    pub fn transport(&self) -> Transport {
        self.settings.transport
    }
}

#[cfg(test)]
mod tests {
    use std::string::ToString;

    use super::*;

    fn settings() -> Settings {
        Settings {
            nodes: 3,
            ttl: 6,
            drift: Drift { factor_ppm: 0, floor: 0 },
            renew_every: Some(2),
            renew_retry: 1,
            node_timeout: 2,
            release_within: 2,
            min_validity: 0,
            max_hold: None,
            extend: Extend::Touch,
            transport: Transport::Fifo,
            max_ttl: None,
            repair: false,
        }
    }

    #[test]
    fn every_error_contains_the_value() {
        let refused = |change: &dyn Fn(&mut Settings)| {
            let mut settings = settings();
            change(&mut settings);
            Config::new(settings).unwrap_err().to_string()
        };
        assert!(Config::new(settings()).is_ok());
        assert!(refused(&|s| s.nodes = 0).starts_with("0 nodes"));
        assert!(refused(&|s| s.nodes = 17).starts_with("17 nodes"));
        assert!(refused(&|s| s.ttl = 0).starts_with("TTL 0: it must be longer than its drift"));
        assert!(refused(&|s| s.drift.floor = -3).starts_with("a drift floor of -3"));
        assert!(refused(&|s| s.drift.floor = 6).starts_with("TTL 6"));
        assert!(refused(&|s| s.renew_every = Some(6)).starts_with("renew_every is 6"));
        assert!(refused(&|s| s.max_ttl = Some(5)).starts_with("TTL 6 exceeds max_ttl 5"));
        assert!(refused(&|s| s.node_timeout = -1).starts_with("node_timeout is -1"));
    }
}
