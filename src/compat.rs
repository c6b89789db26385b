//! Names of the first release (commit 4f57b8e), as aliases of today's. `CHANGELOG.md` lists
//! those that cannot be aliases.

use crate::clock::duration_of;
use crate::protocol::{self, Extend};
use crate::{Builder, Lease, Retry, SettingsError, blocking};

/// The types of the crate's root, under their former path.
#[deprecated(note = "import from `leasehold` itself")]
pub mod driver {
    pub use crate::{
        AcquireError, BadUrl, Builder, Client, ConnectError, Endpoint, Event, Events, ExtendError,
        Guard, HandoverError, IntoEndpoint, Lease, Lock, Loss, NodeError, ParseTicketError,
        ReleaseError, Released, SettingsError, Shortfall, Ticket, UrlProblem, Vote, Votes,
        WithLockError,
    };
    #[cfg(feature = "serde")]
    pub use crate::{ClientConfig, ExtendName};
}

/// The crate `leasehold-record`, with the former names of its types.
#[cfg(feature = "record")]
#[deprecated(note = "use the crate `leasehold-record`")]
pub mod record {
    pub use leasehold_record::*;
    pub use leasehold_record::{
        LeaseStart as Opened, Mismatch as Deviation, MismatchKind as Rule, NodeEvent as Happening,
        RecordedToken as Mark, RecordingErrorKind as Flaw, ReplayStats as Conformity,
    };
}

/// Settings that the client no longer has. Connecting refuses them: whoever set one relies on it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RemovedSettings {
    touch_or_set: bool,
    redact_keys: bool,
}

impl RemovedSettings {
    pub(crate) fn check(self) -> Result<(), SettingsError> {
        if self.redact_keys {
            Err(SettingsError::RedactKeys)
        } else if self.touch_or_set {
            Err(SettingsError::TouchOrSet)
        } else {
            Ok(())
        }
    }
}

impl Builder {
    /// [`Extend::Touch`] is what every renewal does. [`connect`](Self::connect) refuses
    /// [`Extend::TouchOrSet`].
    #[doc(hidden)]
    #[deprecated(note = "remove the call; `connect` refuses `TouchOrSet`, so use `repair(true)`")]
    pub fn extend(mut self, extend: Extend) -> Builder {
        self.removed.touch_or_set = extend == Extend::TouchOrSet;
        self
    }

    /// Logs and errors always show keys, so [`connect`](Self::connect) refuses `true`.
    #[doc(hidden)]
    #[deprecated(note = "`connect` refuses `true`; keep secrets out of keys, or hash them")]
    pub fn redact_keys(mut self, redact: bool) -> Builder {
        self.removed.redact_keys = redact;
        self
    }
}

impl blocking::Guard {
    /// The [`Lease`], to which the guard also dereferences.
    #[doc(hidden)]
    pub fn lease(&self) -> &Lease {
        self
    }
}

#[doc(hidden)]
impl From<protocol::Retry> for Retry {
    fn from(retry: protocol::Retry) -> Retry {
        let protocol::Retry { attempts, delay_min, delay_max } = retry;
        Retry { attempts, delay_min: duration_of(delay_min), delay_max: duration_of(delay_max) }
    }
}

#[cfg(feature = "serde")]
pub(crate) mod config {
    use std::time::Duration;

    use serde::Deserialize;

    use crate::clock::span_of;
    use crate::{Builder, Retry};

    /// Settings of a [`Builder`], for serde to read from any format. Only `nodes` is required. An
    /// unknown field is an error, so that a misspelt setting is not lost.
    #[derive(Clone, Default, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[non_exhaustive]
    pub struct ClientConfig {
        /// [`Builder::nodes`].
        pub nodes: Vec<String>,
        /// [`Builder::ttl`].
        pub ttl_ms: Option<u64>,
        /// [`Builder::drift`]: the part that grows with the TTL.
        pub drift_ppm: Option<u32>,
        /// [`Builder::drift`]: the fixed part.
        pub drift_floor_ms: Option<u64>,
        /// [`Builder::renew_every`].
        pub renew_every_ms: Option<u64>,
        /// [`Builder::node_timeout`].
        pub node_timeout_ms: Option<u64>,
        /// [`Builder::release_within`].
        pub release_within_ms: Option<u64>,
        /// [`Builder::connect_timeout`].
        pub connect_timeout_ms: Option<u64>,
        /// [`Retry::attempts`].
        pub retry_attempts: Option<u32>,
        /// [`Retry::delay_min`].
        pub retry_delay_min_ms: Option<u64>,
        /// [`Retry::delay_max`].
        pub retry_delay_max_ms: Option<u64>,
        /// [`Builder::connect`] refuses [`ExtendName::TouchOrSet`].
        pub extend: Option<ExtendName>,
        /// [`Builder::repair`].
        pub repair: Option<bool>,
        /// [`Builder::max_ttl`].
        pub max_ttl_ms: Option<u64>,
        /// [`Builder::restart_guard`].
        pub restart_guard: Option<bool>,
        /// [`Builder::wake_up`].
        pub wake_up: Option<bool>,
        /// [`Builder::connect`] refuses `true`.
        pub redact_keys: Option<bool>,
        /// [`Builder::label`].
        #[serde(default)]
        pub label: Option<String>,
    }

    /// What a renewal does: `"touch"` or `"touch_or_set"`.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(rename_all = "snake_case")]
    #[non_exhaustive]
    pub enum ExtendName {
        /// It resets the TTL of a key that has the lease's token.
        Touch,
        /// It also sets a missing key. Use [`Builder::repair`] instead.
        TouchOrSet,
    }

    impl std::fmt::Debug for ClientConfig {
        /// Omits the URLs, because they may contain passwords.
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.debug_tuple("ClientConfig").field(&Builder::from(self.clone())).finish()
        }
    }

    impl From<ClientConfig> for Builder {
        fn from(config: ClientConfig) -> Builder {
            let time = |ms: Option<u64>| ms.map(Duration::from_millis);
            let retry = Retry::default();
            let mut builder = Builder::default().nodes(config.nodes).retry(Retry {
                attempts: config.retry_attempts,
                delay_min: time(config.retry_delay_min_ms).unwrap_or(retry.delay_min),
                delay_max: time(config.retry_delay_max_ms).unwrap_or(retry.delay_max),
            });
            if let Some(timeout) = time(config.connect_timeout_ms) {
                builder = builder.connect_timeout(timeout);
            }
            if let Some(on) = config.wake_up {
                builder = builder.wake_up(on);
            }
            if let Some(label) = &config.label {
                builder = builder.label(label);
            }
            let options = &mut builder.options;
            options.ttl = time(config.ttl_ms).unwrap_or(options.ttl);
            options.max_ttl = time(config.max_ttl_ms).unwrap_or(options.max_ttl);
            options.drift.factor_ppm = config.drift_ppm.unwrap_or(options.drift.factor_ppm);
            options.drift.floor = time(config.drift_floor_ms).map_or(options.drift.floor, span_of);
            options.renew_every = time(config.renew_every_ms);
            options.node_timeout = time(config.node_timeout_ms);
            options.release_within = time(config.release_within_ms);
            options.repair = config.repair.unwrap_or(options.repair);
            options.restart_guard = config.restart_guard;
            builder.removed.touch_or_set = config.extend == Some(ExtendName::TouchOrSet);
            builder.removed.redact_keys = config.redact_keys == Some(true);
            builder
        }
    }
}
