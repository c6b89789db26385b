//! What a connection can do at its server, and how to tell people what it cannot.

use std::fmt;

use crate::protocol::permissions::{Feature, Lack, Needs, Support};

/// How a connection acquires, extends and releases leases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Capabilities {
    /// Which commands the server has, and which of them the user may run.
    pub support: Support,
    /// The SHA-1 of the extend script, for `EVALSHA`. Without it, each extend contains the script.
    pub extend_sha: Option<String>,
}

impl Capabilities {
    /// The capabilities of a server that has only scripts, and none of the newer commands.
    #[cfg(any(test, feature = "__conformance"))]
    pub fn for_scripts(extend_sha: Option<String>) -> Capabilities {
        Capabilities { support: Support::default(), extend_sha }
    }
}

/// Commands that the client needs but cannot run, and what follows from that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingPermission {
    /// The commands, and whether the user or the server lacks them.
    pub lack: Lack,
    /// What the user loses.
    pub lost: String,
    /// Whether a lock is refused for that. Otherwise it works, but not as well.
    pub refuses_locks: bool,
}

impl MissingPermission {
    /// Why a lease with these needs does not start at a server; `None` if it does.
    pub fn of_lease(support: Support, needs: Needs) -> Option<MissingPermission> {
        let missing = MissingPermission::of_features(support, needs.to_start())?;
        Some(MissingPermission { refuses_locks: true, ..missing })
    }

    /// What is missing for these features, if anything is.
    pub(crate) fn of_features(
        support: Support,
        features: impl Iterator<Item = Feature> + Clone,
    ) -> Option<MissingPermission> {
        let lack = support.lack(features.clone())?;
        let lacking = features.filter(|feature| support.way(*feature).is_none());
        let lost = lacking.map(loss_without).collect::<Vec<_>>().join(", and ");
        Some(MissingPermission { lack, lost, refuses_locks: false })
    }

    /// The text with its remedy, for an error.
    pub fn explained(&self) -> String {
        match self.lack {
            Lack::Forbidden(_) => format!("{self}; add these rules with `ACL SETUSER`"),
            Lack::Absent(_) => format!("{self}; use a server that has these commands"),
        }
    }
}

impl fmt::Display for MissingPermission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.lack {
            Lack::Forbidden(rules) => write!(f, "the user lacks {rules}: {}", self.lost),
            Lack::Absent(commands) => {
                let names: Vec<_> = commands.iter().map(|it| it.name()).collect();
                write!(f, "the server lacks {}: {}", names.join(", "), self.lost)
            }
        }
    }
}

/// The ACL pattern for a key. A `?` stands for each character that a pattern or a shell would read otherwise.
pub fn key_pattern(key: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || ":_-./@+=".contains(it);
    // To a pattern, a character is as many bytes as it has in UTF-8.
    let pattern = |it: char| if is_plain(it) { it.to_string() } else { "?".repeat(it.len_utf8()) };
    format!("~{}", key.chars().map(pattern).collect::<String>())
}

/// The ACL pattern for this counter of fencing tokens, and for those of other hash slots. A server refuses to add
/// it to a user who has `~*`.
pub fn counter_pattern(counter: &str) -> String {
    let without_tag = counter.rsplit_once(":{").filter(|_| counter.ends_with('}'));
    key_pattern(without_tag.map_or(counter, |(name, _)| name)) + "*"
}

/// What users lose without a feature.
pub(crate) fn loss_without(feature: Feature) -> &'static str {
    match feature {
        Feature::Acquire => "locks cannot be acquired",
        Feature::Renew | Feature::RenewSeveral => "leases cannot be renewed safely",
        Feature::Release | Feature::ReleaseSeveral => "locks cannot be released",
        Feature::Adopt => "tickets cannot be adopted",
        Feature::AcquireSeveral => "several keys cannot be locked together",
        Feature::AdoptSeveral => "tickets for several keys cannot be adopted",
        Feature::MinHold => "a minimum hold cannot be kept",
        Feature::RenewWhenFull => "leases are lost while the server's memory is full",
        Feature::WakeUp => "releases do not notify waiting clients (wake_up)",
        Feature::Status => "the holder of a lock is unknown",
        Feature::Fencing => "locks get no fencing tokens",
        Feature::Replicas => "replicas cannot confirm a lock",
        Feature::CachedScript => "each renewal contains its script",
        Feature::Uptime => "signs that the server has lost locks go unnoticed",
        Feature::Kill => {
            "after a connection failure, a late command may set a released key again for one TTL"
        }
        Feature::Database => "only the database 0 can be used",
        Feature::Cluster => "a cluster cannot be used",
    }
}
