//! Holds the model and the library against real Redis. [`leasehold_test_servers`] controls the servers.
//!
//! - [`replay`]: replays traces of the model checker and the simulator on real servers.
//! - [`live`]: tests the library against running servers, without controlling them.
//! - [`violations`]: breaks one assumption of the lock at a time and shows what goes wrong.
//! - [`soak`]: runs the library under random faults for a long time.
//! - [`libraries`]: runs other lock libraries and this one under the same faults.

mod built_in;
mod home_made;
pub mod libraries;
pub mod live;
pub mod replay;
pub mod soak;
pub mod violations;
mod worker;

pub use built_in::built_in_traces;
