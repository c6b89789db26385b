//! The hash slot of a key, which decides its shard in a Redis Cluster.

use crc::{CRC_16_XMODEM, Crc};

/// The number of hash slots.
pub const SLOTS: u16 = 16_384;

const CRC: Crc<u16> = Crc::<u16>::new(&CRC_16_XMODEM);

/// The slot of the key with this name.
pub fn slot(name: &str) -> u16 {
    // If there is text in the first pair of braces, only that counts.
    let tag = name.split_once('{').and_then(|(_, rest)| rest.split_once('}')).map(|(tag, _)| tag);
    CRC.checksum(tag.filter(|tag| !tag.is_empty()).unwrap_or(name).as_bytes()) % SLOTS
}
