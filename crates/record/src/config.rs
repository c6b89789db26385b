//! Writes a configuration as its settings, in microseconds. They are checked when they are read.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use leasehold_protocol::{Config, Drift, Extend, Settings, Transport};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SettingsText {
    nodes: u8,
    ttl_us: i64,
    drift_ppm: u32,
    drift_floor_us: i64,
    renew_every_us: Option<i64>,
    renew_retry_us: i64,
    node_timeout_us: i64,
    release_within_us: i64,
    min_validity_us: i64,
    max_hold_us: Option<i64>,
    extend: Extend,
    transport: Transport,
    max_ttl_us: Option<i64>,
    repair: bool,
}

pub(crate) fn serialize<S: Serializer>(config: &Config, to: S) -> Result<S::Ok, S::Error> {
    let settings = config.settings();
    let text = SettingsText {
        nodes: settings.nodes,
        ttl_us: settings.ttl,
        drift_ppm: settings.drift.factor_ppm,
        drift_floor_us: settings.drift.floor,
        renew_every_us: settings.renew_every,
        renew_retry_us: settings.renew_retry,
        node_timeout_us: settings.node_timeout,
        release_within_us: settings.release_within,
        min_validity_us: settings.min_validity,
        max_hold_us: settings.max_hold,
        extend: settings.extend,
        transport: settings.transport,
        max_ttl_us: settings.max_ttl,
        repair: settings.repair,
    };
    text.serialize(to)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Config, D::Error> {
    let text = SettingsText::deserialize(from)?;
    let settings = Settings {
        nodes: text.nodes,
        ttl: text.ttl_us,
        drift: Drift { factor_ppm: text.drift_ppm, floor: text.drift_floor_us },
        renew_every: text.renew_every_us,
        renew_retry: text.renew_retry_us,
        node_timeout: text.node_timeout_us,
        release_within: text.release_within_us,
        min_validity: text.min_validity_us,
        max_hold: text.max_hold_us,
        extend: text.extend,
        transport: text.transport,
        max_ttl: text.max_ttl_us,
        repair: text.repair,
    };
    Config::new(settings).map_err(D::Error::custom)
}
