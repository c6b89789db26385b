//! Tests of the diagrams.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod lanes;
mod space_time;
mod timeline;
