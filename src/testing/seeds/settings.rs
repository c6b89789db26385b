//! The settings of a seeded test.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::failure::Failure;
use super::fault::FaultKind;
use super::pin::Pin;
use super::texts::shown;
use crate::Builder;
use crate::protocol::Config;
use crate::testing::injector::tolerated_drift_ppm;

/// Which seeds [`simulate`](super::simulate) runs, on how many nodes, and with which faults.
#[derive(Clone, Debug)]
#[must_use = "seeds do nothing until they are passed to simulate"]
pub struct Seeds {
    pub(super) range: Range<u64>,
    pub(super) nodes: usize,
    pub(super) client: Builder,
    pub(super) long_pauses: bool,
    pub(super) unguarded_data_loss: bool,
    pub(super) broken_connections: bool,
    pub(super) pins: Vec<String>,
    pub(super) left_out: BTreeSet<FaultKind>,
    pub(super) time_limit: Duration,
    /// For how much real time a task may keep the thread.
    pub(super) blocking_limit: Duration,
}

impl Seeds {
    /// These seeds, with only the faults under which a lock still has one holder at a time.
    pub fn new(range: Range<u64>) -> Seeds {
        Seeds {
            range,
            nodes: 3,
            client: Builder::default(),
            long_pauses: false,
            unguarded_data_loss: false,
            broken_connections: false,
            pins: Vec::new(),
            left_out: BTreeSet::new(),
            time_limit: Duration::from_secs(2 * 3_600),
            blocking_limit: Duration::from_secs(60),
        }
    }

    /// Sets the number of independent nodes. Default: 3.
    pub fn nodes(mut self, count: usize) -> Seeds {
        self.nodes = count;
        self
    }

    /// Sets the settings of all clients. Its nodes, credentials, mapped addresses and
    /// [`fresh_servers`](Builder::fresh_servers) are ignored, and [`replicas`](Builder::replicas) are
    /// refused. Default: [`Client::builder`](crate::Client::builder).
    pub fn client(mut self, builder: Builder) -> Seeds {
        self.client = builder;
        self
    }

    /// Sets whether a process can be paused beyond the end of its lease, for up to three TTLs. No lock
    /// prevents a late write then, but a [fencing token](crate::Lock::fenced) does. Default: no.
    pub fn long_pauses(mut self, on: bool) -> Seeds {
        self.long_pauses = on;
        self
    }

    /// Sets whether a restart can lose the data of a node even without the
    /// [restart guard](Builder::restart_guard). A lock can then have two holders. Default: no.
    pub fn unguarded_data_loss(mut self, on: bool) -> Seeds {
        self.unguarded_data_loss = on;
        self
    }

    /// Sets whether a connection can break, before a request has run or between it and its reply. A client
    /// that connects again recovers. Default: no.
    pub fn broken_connections(mut self, on: bool) -> Seeds {
        self.broken_connections = on;
        self
    }

    /// Adds the faults of an earlier failure, with the text that its report has printed; call it again for
    /// another. They are played before the seeds, and find their requests by command and key.
    ///
    /// A pin whose requests the test no longer sends gets a note, and does not count as played.
    pub fn pin(mut self, text: &str) -> Seeds {
        self.pins.push(text.to_owned());
        self
    }

    /// Switches one kind of fault off; call it again for another. Each seed keeps its other random faults,
    /// and a pass lists the kinds that were left out.
    pub fn without(mut self, kind: FaultKind) -> Seeds {
        self.left_out.insert(kind);
        self
    }

    /// Sets after how much virtual time a run fails as endless. Each fault adds the time to recover
    /// from it and to do all work again. Default: 2 hours.
    pub fn time_limit(mut self, limit: Duration) -> Seeds {
        self.time_limit = limit;
        self
    }

    /// Returns the configuration of a lock without options of its own.
    pub(super) fn validate(&self) -> Result<Config, Failure> {
        let reason = if self.range.is_empty() {
            format!("the range {:?} has no seeds; choose one such as 0..1000", self.range)
        } else if self.client.replicas > 0 {
            let count = self.client.replicas;
            format!(
                "the client has `replicas({count})`, but the simulated nodes have none; set it to 0"
            )
        } else {
            match self.client.options.config(self.nodes) {
                Ok(config) => return Ok(config),
                Err(error) => error.to_string(),
            }
        };
        Err(Failure::NotTested(reason))
    }

    pub(super) fn parse_pins(&self) -> Result<Vec<Pin>, Failure> {
        let parse = |(number, text): (usize, &String)| {
            text.parse().map_err(|reason| {
                Failure::NotTested(format!(
                    "pin {number} (\"{}\") is invalid: {reason}; copy it from the report as it is",
                    shown(text)
                ))
            })
        };
        (1..).zip(&self.pins).map(parse).collect()
    }

    pub(super) fn allows(&self, kind: FaultKind) -> bool {
        !self.left_out.contains(&kind)
            && (kind != FaultKind::BrokenConnection || self.broken_connections)
    }

    pub(super) fn may_lose_data(&self) -> bool {
        self.unguarded_data_loss || self.is_guarded()
    }

    fn is_guarded(&self) -> bool {
        self.client.options.restart_guard != Some(false)
    }

    /// For how long the restart guard keeps a client from a node.
    pub(super) fn guard_ms(&self, config: &Config) -> u64 {
        let max_ttl = self.client.options.max_ttl(config.nodes().into());
        max_ttl.map_or(0, |it| it.awaited_by(config.ttl()).unsigned_abs() / 1_000)
    }

    /// The largest error in the rate of a clock.
    pub(super) fn drift_ppm(&self) -> i32 {
        // With more, the nodes' clocks could get further apart than fencing tokens allow.
        const MAX_PPM: i32 = 10_000;
        tolerated_drift_ppm(self.client.options.drift.factor_ppm).min(MAX_PPM)
    }
}
