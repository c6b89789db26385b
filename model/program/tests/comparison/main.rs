//! Holds `check` against a real program, for generated descriptions of home-made locks.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod check;
mod file;
mod mishaps;
mod program;
mod remedies;
mod timing;
