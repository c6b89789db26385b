//! Tests of the simulator: results, explanations and traces.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod advise;
mod causes;
mod corpus;
mod determinism;
mod permitted;
mod scenarios;
mod shrink;
mod verdicts;

use leasehold_protocol::{Extend, Transport};
use leasehold_sim::Options;
use leasehold_world::Lifecycle;

/// Every combination of lifecycle, transport and extend operation.
fn every_option() -> impl Iterator<Item = Options> {
    Lifecycle::ALL.into_iter().flat_map(|lifecycle| {
        [Transport::Fifo, Transport::Pooled].into_iter().flat_map(move |transport| {
            [Extend::Touch, Extend::TouchOrSet].into_iter().map(move |extend| Options {
                lifecycle,
                transport,
                extend,
                ..Options::default()
            })
        })
    })
}
