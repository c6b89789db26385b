//! A model of Redis nodes, the network, clocks, faults, and clients that use a lock.
//!
//! The whole state is one value, [`World`], and [`World::apply`] applies one [`Step`] to it. The
//! checker *enumerates* all possible steps, the simulator *samples* them, and a replay *reads* them
//! from a file. So a counterexample of the checker and a failing seed of the simulator are the same
//! thing: a list of steps, written as a [`trace`].
//!
//! Clients run the state machine of the library itself ([`leasehold_protocol::Lease`]). For
//! comparison, they can also run programs with other libraries: [`task_client`].
//!
//! Every choice is a step. The model has no rates, no probabilities and no sockets.

pub mod action;
pub mod affected_properties;
pub mod calm;
pub mod canonical;
pub mod client;
mod conformance;
mod connections;
mod described_order;
pub mod effects;
mod enabled;
mod failure;
mod hashing;
pub mod leasehold_client;
pub mod lifecycle;
pub mod message;
mod message_tags;
pub mod narrate;
pub mod node;
mod observer;
mod partial_order;
pub mod program;
pub mod properties;
pub mod reachability;
pub mod recovery;
pub mod replay;
pub mod replication;
pub mod rivals;
pub mod scope;
mod skew;
pub mod step;
pub mod task_client;
pub mod tickets;
pub mod time;
pub mod trace;
pub mod two_commands;
pub mod world;

pub use affected_properties::{
    Affected, ClientSet, PropertySet, affected, affected_covers, affected_properties,
};
pub use client::Client;
pub use conformance::{
    CheckError, CheckedRecording, Followed, PathMismatch, PathMismatchKind, follow, judge,
    judge_recording,
};
pub use effects::{Effects, Executed, Report, Violation, Violations};
pub use failure::{Named, failure_of, is_due_to_one_server};
pub use hashing::PortableHasher;
pub use leasehold_failures::{LockFailure, counted};
pub use lifecycle::Lifecycle;
pub use message::{Message, Pipe, Value};
pub use message_tags::MessageTags;
pub use narrate::narrate;
pub use node::Node;
pub use properties::Property;
pub use reachability::covered;
pub use replay::{
    Frame, Observer, Replay, ReplayError, Transition, Transitions, Visitor, describe, observe,
    replay, visit,
};
pub use scope::{Faults, Role, Scope, ScopeError, Settings};
pub use skew::Skew;
pub use step::{ParseStepError, Step};
pub use time::WorldTime;
pub use trace::{Trace, TraceError};
pub use world::World;
