//! Tests that run the program `leasehold` as a process.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod advise;
#[cfg(unix)]
mod browser;
mod campaigns;
mod causes;
#[cfg(feature = "servers")]
mod client_sim;
mod clock_skew;
mod command_line;
mod conform;
mod conform_version_1;
mod counterexamples;
mod diagnose;
mod diagnose_forms;
#[cfg(feature = "servers")]
mod diagnose_live;
#[cfg(unix)]
mod diagnose_page;
mod doctor;
#[cfg(feature = "servers")]
mod doctor_advice;
#[cfg(feature = "servers")]
mod doctor_lock;
mod exit_codes;
#[cfg(feature = "servers")]
mod explain;
#[cfg(unix)]
mod explore_page;
mod fake;
#[cfg(feature = "servers")]
mod fake_command;
#[cfg(feature = "servers")]
mod fake_findings;
mod fault_words;
mod files;
mod help;
mod input_files;
mod one_result;
mod output;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod output_files;
mod own_lock;
mod parsers;
mod path;
#[cfg(all(feature = "servers", unix))]
mod permissions;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod planted_secrets;
mod premises;
mod proxy;
mod real_locks;
mod recheck;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod released;
mod replay_page;
mod run;
mod run_jobs;
mod run_options;
mod run_output;
mod run_servers;
mod screens;
mod shards;
mod shrink;
mod soak;
mod sources;
mod status;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod terminal;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_broken;
mod test_clients;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_command;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_copies;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_description;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_hangs;
mod test_hazards;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_init;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_keys;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_origins;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_other_servers;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_project;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_races;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_recovery;
mod test_runners;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_secrets;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_services;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_traffic;
#[cfg(all(feature = "servers", target_os = "linux", target_arch = "x86_64"))]
mod test_virtual_time;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod test_workers;
mod validate;
#[cfg(feature = "servers")]
mod validate_nodes;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod validate_own_property;
mod workflow;
