//! Programs that show how to use leasehold: `cargo run --example cron -- redis://a redis://b`.
//!
//! They are the files next to the `Cargo.toml` of this package. Its tests run each of them against
//! real servers. `tests/bank.rs` and `tests/lost_update.rs` are themselves examples: tests under seeded faults.
