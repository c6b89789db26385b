//! The model checker: it visits every reachable state of the world of [`leasehold_world`].
//!
//! [`WorldModel`] is an ordinary stateright model with [named properties](named_properties()), and
//! `examples/detached_renewer.rs` checks it with plain stateright.
//!
//! `leasehold check` visits the same states with two searches. A faster use of stateright's
//! depth-first search ([`dfs`]) finds out which properties break. An exact breadth-first search
//! ([`bfs`]) double-checks it and finds shortest counterexamples, which are returned as traces of
//! the unreduced world.

mod activity;
pub mod bfs;
pub mod case;
pub mod concretize;
pub mod control;
pub mod description;
pub mod dfs;
pub mod fencing;
pub mod findings;
pub mod guarantees;
pub mod inclusion;
pub mod model;
mod named_properties;
mod real_rival;
mod real_time;
pub mod recent;
pub mod recheck;
pub mod scopes;
pub mod sweep_cell;
pub mod tenure;
pub mod topologies;
pub mod verdict;

pub use activity::Unseen;
pub use bfs::Outcome;
pub use case::{Broken, CaseReport, Shortest, check_case, search_case, shortest};
pub use control::Control;
pub use model::{Reduction, TickWorld, WorldModel};
pub use named_properties::named_properties;
pub use real_rival::with_real_rival;
pub use real_time::{RealRun, with_real_durations};
pub use scopes::{Case, Group, ScopeName};
