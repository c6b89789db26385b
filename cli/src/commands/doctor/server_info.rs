//! The properties of a server, from `INFO` and `CONFIG GET`.

use std::collections::BTreeMap;

use redis::InfoDict;
use serde::Serialize;

/// Settings by name, from `CONFIG GET`.
pub(super) type Settings = BTreeMap<String, String>;

/// A field is `None` if the server does not report it or refuses the command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct ServerInfo {
    /// Identifies the process of the server.
    pub(super) run_id: Option<String>,
    /// For instance `redis 7.0.15`.
    pub(super) version: Option<String>,
    /// `standalone`, `cluster` or `sentinel`.
    pub(super) mode: Option<String>,
    pub(super) uptime_s: Option<i64>,
    pub(super) role: Option<Role>,
    /// The same for a replica and its primary.
    #[serde(skip)]
    pub(super) replication_id: Option<String>,
    /// In bytes; 0 for no limit.
    pub(super) maxmemory: Option<u64>,
    pub(super) maxmemory_policy: Option<String>,
    pub(super) persistence: Option<Persistence>,
    /// Whether `no-appendfsync-on-rewrite` suspends `appendfsync always` while the server saves in
    /// the background. Writes then survive a crash of the process, but not a power loss.
    pub(super) suspends_fsync: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Role {
    Primary { replicas: u64 },
    Replica { of: String },
}

/// Which writes survive a crash of the server's process, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Persistence {
    /// All acknowledged writes: `appendfsync always`.
    All,
    /// All, except some of the last seconds.
    Most,
    /// Those in the last snapshot, if there is one.
    Few,
}

impl ServerInfo {
    pub(super) fn new(info: &InfoDict, settings: &Settings) -> ServerInfo {
        let text = |name| info.get::<String>(name);
        let version = text("valkey_version").map(|version| format!("valkey {version}"));
        ServerInfo {
            run_id: text("run_id"),
            version: version.or(text("redis_version").map(|version| format!("redis {version}"))),
            mode: text("redis_mode").or(text("server_mode")),
            uptime_s: info.get("uptime_in_seconds"),
            role: role(info),
            replication_id: text("master_replid"),
            maxmemory: match settings.get("maxmemory") {
                Some(bytes) => bytes.parse().ok(),
                None => info.get("maxmemory"),
            },
            maxmemory_policy: settings
                .get("maxmemory-policy")
                .cloned()
                .or(text("maxmemory_policy")),
            persistence: persistence(settings),
            suspends_fsync: persistence(settings) == Some(Persistence::All)
                && settings.get("no-appendfsync-on-rewrite").is_some_and(|value| value == "yes"),
        }
    }

    /// Whether the server would evict locks if its memory were full. `volatile-*` policies evict
    /// them too, because locks have a TTL.
    pub(super) fn has_evicting_policy(&self) -> Option<bool> {
        self.maxmemory_policy.as_ref().map(|policy| policy != "noeviction")
    }

    pub(super) fn evicts(&self) -> Option<bool> {
        Some(self.has_evicting_policy()? && self.maxmemory? > 0)
    }

    /// The major and minor version.
    pub(super) fn version_number(&self) -> Option<(u32, u32)> {
        let (_, number) = self.version.as_ref()?.split_once(' ')?;
        let mut parts = number.split('.');
        Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
    }
}

fn role(info: &InfoDict) -> Option<Role> {
    let text = |name| info.get::<String>(name).unwrap_or_default();
    match text("role").as_str() {
        "master" | "primary" => {
            Some(Role::Primary { replicas: info.get("connected_slaves").unwrap_or(0) })
        }
        "slave" | "replica" => {
            Some(Role::Replica { of: format!("{}:{}", text("master_host"), text("master_port")) })
        }
        _ => None,
    }
}

fn persistence(settings: &Settings) -> Option<Persistence> {
    let is = |name, value| settings.get(name).map(|setting| setting == value);
    Some(match (is("appendonly", "yes")?, is("appendfsync", "always")) {
        (false, _) => Persistence::Few,
        (true, Some(true)) => Persistence::All,
        (true, _) => Persistence::Most,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(pairs: &[(&str, &str)]) -> Settings {
        pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn persistence_follows_from_the_settings() {
        for (appendonly, appendfsync, persistence) in [
            ("yes", "always", Persistence::All),
            ("yes", "everysec", Persistence::Most),
            ("no", "always", Persistence::Few),
        ] {
            let settings = settings(&[("appendonly", appendonly), ("appendfsync", appendfsync)]);
            let info = ServerInfo::new(&InfoDict::new(""), &settings);
            assert_eq!(info.persistence, Some(persistence));
        }
    }

    #[test]
    fn valkey_and_redis_are_distinguished() {
        let info = |text| ServerInfo::new(&InfoDict::new(text), &Settings::new());
        let valkey = info("redis_version:7.2.4\r\nvalkey_version:8.0.1\r\nrole:slave\r\n");
        assert_eq!(valkey.version.as_deref(), Some("valkey 8.0.1"));
        assert_eq!(valkey.version_number(), Some((8, 0)));
        assert!(matches!(valkey.role, Some(Role::Replica { .. })));
        assert_eq!(info("redis_version:7.2.4\r\n").version.as_deref(), Some("redis 7.2.4"));
        assert_eq!(info("").version_number(), None);
    }
}
