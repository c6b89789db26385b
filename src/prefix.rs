//! The names of the keys and channels that the library uses for itself.

use std::sync::Arc;

use crate::connect_error::SettingsError;
use crate::key::name_in_slot;

/// See [`Builder::internal_prefix`](crate::Builder::internal_prefix).
#[derive(Clone, Debug)]
pub(crate) struct Prefix(pub(crate) Arc<str>);

impl Default for Prefix {
    fn default() -> Prefix {
        Prefix("leasehold:".into())
    }
}

impl Prefix {
    pub(crate) fn check(&self, is_cluster: bool) -> Result<(), SettingsError> {
        if self.0.is_empty() {
            return Err(SettingsError::EmptyPrefix);
        }
        // Only the first brace of a name can start its hash tag.
        if is_cluster && self.0.contains('{') {
            return Err(SettingsError::HashTagInPrefix);
        }
        Ok(())
    }

    /// The key of the counter for fencing tokens; in a cluster, of that for `slot`.
    pub(crate) fn counter(&self, slot: Option<u16>) -> Arc<str> {
        let name = [&self.0, "fencing"].concat();
        slot.map_or_else(|| name.as_str().into(), |slot| name_in_slot(&name, slot))
    }

    /// The key in which clients share their wait for a server. In a cluster, it gets a hash tag.
    pub(crate) fn tenure_marker(&self) -> Arc<str> {
        [&self.0, "tenure"].concat().into()
    }

    /// The key on which a new connection tries commands. It is never set.
    pub(crate) fn probe_key(&self) -> String {
        [&self.0, "handshake"].concat()
    }

    /// The key for probes that would change an existing key. A user may have chosen a prefix such as `shop:`,
    /// so its name is one that no application stores by chance.
    pub(crate) fn unused_key(&self) -> String {
        self.probe_key() + ":unused-5f0c2a9e71b4"
    }

    /// The channel for the releases of a key is this text and the key.
    pub(crate) fn channels(&self) -> String {
        [&self.0, "released:"].concat()
    }
}
