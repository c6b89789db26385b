//! Decides when a run ends.

pub(crate) mod faults;
