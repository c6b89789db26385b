//! Tests of the library that need real servers, threads or clocks. Most other tests of the library
//! run on simulated nodes: `tests/simulated`.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod blocking;
mod clocks;
mod failover;
mod fencing;
mod hand_over;
mod hazards;
mod interop;
mod other_versions;
mod permissions;
mod planned_failover;
mod prefix;
mod real_redis;
mod recordings;
mod replicas;
mod rolling_upgrade;
mod seeded_runs;
mod server_states;
mod sources;
mod tenure;
mod tls;
mod topologies;
