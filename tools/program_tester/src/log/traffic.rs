//! What the servers and the proxy have seen of a run, word for word. `leasehold-reports` makes logs of it.

use serde::{Deserialize, Serialize};

use super::Micros;

/// All its times are since 1970, on the clock that the servers read too.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Traffic {
    /// The start of the run.
    pub epoch: Micros,
    /// The end of the run.
    pub until: Micros,
    /// When it would have ended if no logs were kept, unless it did. From the start of the run.
    pub overtime_from: Option<Micros>,
    /// For each server, the lines of `MONITOR` without the probes. They have one name for all clients.
    pub monitors: Vec<Vec<String>>,
    /// In the order in which they were sent.
    pub exchanges: Vec<Exchange>,
    pub rivals: Vec<Rival>,
}

/// A command of the program that was passed to a server, or answered in its place.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Exchange {
    pub node: usize,
    /// Its sender, counted from 0.
    #[serde(default)]
    pub copy: usize,
    /// The number of its connection among those of that copy.
    pub link: u32,
    pub database: u32,
    pub words: Vec<Vec<u8>>,
    /// As in the event log's `Request`, from the start of the run.
    pub arrived: Micros,
    pub sent: Micros,
    /// When it came, and its bytes.
    pub reply: Option<(Micros, Vec<u8>)>,
    /// Whether the server has never seen it.
    pub is_faked: bool,
}

/// A key that was restored for a rival.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Rival {
    pub node: usize,
    pub database: u32,
    pub key: Vec<u8>,
    pub came: Micros,
    /// Only a rival that holds the lock for a moment leaves.
    pub left: Option<Micros>,
    pub is_brief: bool,
}
