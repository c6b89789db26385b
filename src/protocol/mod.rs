//! Redlock as a state machine. It does no I/O, reads no clock, draws no random numbers and does not
//! use `std`: the time, tokens and replies of the nodes are inputs; commands and events are
//! outputs.
//!
//! # Terms
//!
//! | term | meaning |
//! |---|---|
//! | node | one of N independent Redis servers |
//! | quorum | a majority of the nodes; any two quorums share a node |
//! | lease | one acquisition of a lock, from its first `SET` to its last release |
//! | token | the value that a lease stores in the key; no other lease ever has the same |
//! | round | one command sent to the nodes, and their replies |
//! | `valid_until` | when the lease ends on the client's own clock; before that, the client *believes* that it holds the lock |
//!
//! # The algorithm
//!
//! | step of the [Redlock description](https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/) | here |
//! |---|---|
//! | 1. The client gets the current time. | [`Moment::now`], kept as [`Round::t0`] |
//! | 2. It tries to set the key with a random value on all N instances, with a short timeout. | [`Input::Start`] begins a [`Round`]; [`Settings::node_timeout`] ends it |
//! | 3. The lock is acquired if a majority agreed in less than the validity time. | [`Round::verdict`], then `Lease::round_won` |
//! | 4. The validity time is the TTL, less the time elapsed, less an allowance for clock drift. | [`Config::validity`], counted from `t0` |
//! | 5. If it failed, the client releases the lock on all instances, even where it got no answer. | `Lease::deny`, then `Lease::send_releases` |
//!
//! A [`Lease`] also does what the description leaves out:
//!
//! - **Renewal** is another round, with a command that sets the key's TTL again.
//! - **Stopping** ends the belief first and releases the key afterwards. A renewal that is still
//!   pending cannot bring the key back, because the release runs after it.
//! - **A [hand-over](lease::hand_over)** passes the lock to another lease without a release.
//! - **Clean-up** continues after the user was told that the lease is over. It is complete when
//!   every node has acknowledged the release and no command of the lease can still run.
//!
//! # How to run it
//!
//! ```text
//! loop {
//!     // Wait for the next deadline, a reply, a failed or new connection, or a request of the user:
//!     let (now, input) = wait_for(managed.deadline());
//!     let moment = Moment { now, reachable, guarded };
//!     let output = managed.handle(&config, now, input, random, |lease, input| {
//!         lease.handle(&config, moment, input)
//!     });
//!     for (command, nodes) in output.commands.in_order() { send(command, nodes) }
//!     report(output.event);
//! }
//! ```
//!
//! The library runs this loop on tokio, with a [`ManagedLease`] and time in microseconds. The model
//! checker runs its parts with time in ticks and tries every possible next input; the simulator
//! chooses the inputs from a seed. To prove that the checker and the simulator detect defects, tests
//! inject one at a time ([`Mutant`]).
//!
//! # Invariants
//!
//! - A client believes in a lease only before `t0` + [`Config::validity`] of a round that a quorum
//!   granted. Once that moment has passed, it never believes in the lease again.
//! - After [`Input::Stop`], only releases and `CLIENT KILL` are sent.
//! - At most one `SET` or extend per lease and node is pending.
//! - Every node that may store the token is in [`Lease::owed`] until it has acknowledged a release, or the
//!   lease is handed over.
//! - At no node does a release overtake an earlier command of its lease.
//!
//! Property tests check these for a lease on its own. Debug assertions check them during a hand-over, and
//! where the library has to keep them too: in what it tells a guard, and on a new connection.
//!
//! # Modules
//!
//! Read them in this order: [`validity`] (the drift formula), [`round`] (one command to N nodes),
//! [`lease`] (the state machine), [`managed`] (with renewals and fencing), [`renewal`], [`denial`] and
//! [`retry`] (when to try again), [`sharing`] (when other clients get the lock), [`process`],
//! [`restart_guard`] and [`tenure`] (which server process replies, and since when its replies count), [`primary`] (which server
//! to use during a failover), [`replicas`] (which replies a `WAIT` confirms), [`placement`] (which shard of a
//! cluster to use), [`several_keys`], [`permissions`] (which commands a server is sent) and their
//! [`scripts`].
#![no_std]
#![deny(missing_docs)]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod answer;
pub mod config;
pub mod denial;
pub mod fencing;
pub mod instant;
pub mod lease;
pub mod managed;
pub mod node_set;
pub mod permissions;
pub mod placement;
pub mod primary;
pub mod process;
#[cfg(test)]
mod properties;
pub mod renewal;
pub mod replicas;
pub mod restart_guard;
pub mod retry;
pub mod round;
pub mod scripts;
#[cfg(feature = "serde")]
mod serde_impls;
pub mod several_keys;
pub mod sharing;
pub mod slots;
pub mod tenure;
pub mod validity;

pub use answer::{Answer, Command};
pub use config::{Config, ConfigError, Extend, Settings, Transport};
pub use denial::Denial;
pub use fencing::{Count, Fencing};
pub use instant::{Instant, Micros, Span, Ticks};
pub use lease::{
    Commands, Event, Input, Lease, LossCause, Moment, Mutant, Output, Phase, UnknownMutant,
};
pub use managed::ManagedLease;
pub use node_set::{NodeSet, Nodes};
pub use renewal::Schedule;
pub use retry::{Attempts, Refusal, Retry};
pub use round::{Round, Tally, Verdict, quorum};
pub use sharing::Sharing;
pub use validity::Drift;
