//! Theorems about the lock, and their connection to the code (see `docs/internals/proof.md`).
//!
//! 1. [`contract`] says what every call of [`Lease::handle`](leasehold_protocol::Lease::handle)
//!    guarantees.
//! 2. [`exclusion`] and [`release_order`] describe the nodes and the network, and [`timing`] the
//!    clocks. z3 proves that the contract implies the theorems, for any number of nodes, clients,
//!    leases and renewals.
//! 3. Tests check that the code keeps the contract: for every call that is possible for a lease of up
//!    to three nodes, and for every call in the model checker, the simulator, the property tests and
//!    recordings.
//!
//! [`tenure`] extends exclusion to nodes that fail over or evict keys, with any number of witnesses.
//! [`rivals`] lets the model checker search one client in place of any number.
//!
//! All formulas are functions that are generic over [`logic::Logic`]. The solver and the tests read
//! the same definition.

pub mod contract;
pub mod exclusion;
pub mod fencing;
pub mod logic;
pub mod release_order;
pub mod rivals;
pub mod solver;
pub mod tenure;
pub mod timing;
