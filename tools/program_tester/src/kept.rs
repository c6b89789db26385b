//! The runs that `test --keep-logs` stores, and the means to tell what has really happened in them.

use serde::{Deserialize, Serialize};

pub use crate::analysis::Run;
pub use crate::analysis::ledger::{Anomaly, Lease, Ledger};
pub use crate::analysis::overlap::Stretch;
pub use crate::inference::with_roles;
pub use crate::log::traffic::{Exchange, Rival};
pub use crate::log::{Effect, Entry, Event, Events, Key, MS, NEVER, Request, Token, tokens};
use crate::{Log, Play};

/// All that is kept of one run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeptRun {
    /// `None` for a run from which the program was learned.
    pub play: Option<Play>,
    /// With its traffic.
    #[serde(rename = "trace", with = "crate::log::by_copy")]
    pub log: Log,
}

impl KeptRun {
    /// The event log as it would be if no logs were kept, so that keeping them changes no verdict.
    pub fn into_log(mut self) -> Log {
        if let Some(end) = self.log.traffic.take().and_then(|traffic| traffic.overtime_from) {
            self.log.truncate(end);
        }
        self.log
    }
}
