//! Follows a plan.

pub(crate) mod goal;
