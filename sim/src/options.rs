//! The options of the simulator. Everything else is drawn from the seed.

use leasehold_failures::former;
use leasehold_protocol::{Extend, Mutant, Transport};
use leasehold_world::Lifecycle;
use serde::{Deserialize, Deserializer, Serialize};

use crate::fault::Profile;

pub const MAX_NODES: usize = 9;
pub const MAX_CLIENTS: usize = 64;

/// The options of the simulator. By default, clients run the library's protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {
    /// The faults to inject.
    #[serde(serialize_with = "by_name::serialize", deserialize_with = "stored_profile")]
    pub profile: Profile,
    /// The program that the clients run.
    #[serde(with = "by_name")]
    pub lifecycle: Lifecycle,
    /// What a renewal does at a node that has lost the key.
    #[serde(with = "by_name")]
    pub extend: Extend,
    /// How commands reach a node.
    #[serde(with = "by_name")]
    pub transport: Transport,
    /// The mutant to use, if any.
    #[serde(with = "mutant_by_name")]
    pub mutant: Option<Mutant>,
    /// The number of nodes, 1 to 9; drawn from the seed by default.
    pub nodes: Option<u8>,
    /// The number of clients, 1 to 64; drawn from the seed by default.
    pub clients: Option<u8>,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            profile: Profile::Swarm,
            lifecycle: Lifecycle::Joined,
            extend: Extend::Touch,
            transport: Transport::Fifo,
            mutant: None,
            nodes: None,
            clients: None,
        }
    }
}

/// Reads the name of a profile, which may be the former name of its fault.
fn stored_profile<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Profile, D::Error> {
    let name = String::deserialize(deserializer)?;
    let name = former::FAULTS.present(&name).next().unwrap_or(&name);
    name.parse().map_err(serde::de::Error::custom)
}

/// Serializes a value by its name on the command line.
mod by_name {
    use std::fmt::Display;
    use std::str::FromStr;

    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<T: Display, S: Serializer>(
        value: &T,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_str(value)
    }

    pub(super) fn deserialize<'de, T, D>(deserializer: D) -> Result<T, D::Error>
    where
        T: FromStr<Err: Display>,
        D: Deserializer<'de>,
    {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// Serializes a mutant by its name.
pub mod mutant_by_name {
    use leasehold_protocol::Mutant;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    /// Writes the name, or null.
    ///
    /// # Errors
    /// Fails if the serializer fails.
    pub fn serialize<S: Serializer>(
        mutant: &Option<Mutant>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        mutant.map(Mutant::name).serialize(serializer)
    }

    /// Reads a name, or null.
    ///
    /// # Errors
    /// No mutant has that name.
    pub fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Mutant>, D::Error> {
        let name = Option::<String>::deserialize(deserializer)?;
        name.map(|name| name.parse()).transpose().map_err(D::Error::custom)
    }
}
