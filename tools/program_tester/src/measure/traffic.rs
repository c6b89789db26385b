//! What the servers and the proxy have seen of a run, word for word. `logs` makes logs of it.

use serde::{Deserialize, Serialize};

use crate::log::Micros;

/// All its times are since 1970, on the clock that the servers read too.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Traffic {
    /// The start of the run.
    pub(crate) epoch: Micros,
    /// The end of the run.
    pub(crate) until: Micros,
    /// When it would have ended if no logs were kept, unless it did. From the start of the run.
    pub(crate) overtime_from: Option<Micros>,
    /// For each server, the lines of `MONITOR` without the probes. They have one name for all clients.
    pub(crate) monitors: Vec<Vec<String>>,
    /// In the order in which they were sent.
    pub(crate) exchanges: Vec<Exchange>,
    pub(crate) rivals: Vec<Rival>,
}

/// A command of the program that was passed to a server, or answered in its place.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Exchange {
    pub(crate) node: usize,
    /// Its sender, counted from 0.
    #[serde(default)]
    pub(crate) copy: usize,
    /// The number of its connection among those of that copy.
    pub(crate) link: u32,
    pub(crate) database: u32,
    pub(crate) words: Vec<Vec<u8>>,
    /// As in the event log's `Request`, from the start of the run.
    pub(crate) arrived: Micros,
    pub(crate) sent: Micros,
    /// When it came, and its bytes.
    pub(crate) reply: Option<(Micros, Vec<u8>)>,
    /// Whether the server has never seen it.
    pub(crate) is_faked: bool,
}

/// A key that was restored for a rival.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Rival {
    pub(crate) node: usize,
    pub(crate) database: u32,
    pub(crate) key: Vec<u8>,
    pub(crate) came: Micros,
    /// Only a rival that holds the lock for a moment leaves.
    pub(crate) left: Option<Micros>,
    pub(crate) is_brief: bool,
}
