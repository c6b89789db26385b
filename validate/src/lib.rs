//! Holds the model and the library against real Redis. [`leasehold_test_servers`] controls the servers.
//!
//! - [`replay`]: replays traces of the model checker and the simulator on real servers.
//! - [`live`]: tests the library against running servers, without controlling them.
//! - [`violations`]: breaks one assumption of the lock at a time and shows what goes wrong.
//! - [`soak`]: runs the library under random faults for a long time.
//! - [`worker`]: processes that use a lock, and report when they hold it.

mod built_in;
mod home_made;
pub mod live;
pub mod replay;
pub mod soak;
pub mod violations;
pub mod worker;

pub use built_in::built_in_traces;
