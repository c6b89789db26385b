//! Runs the seeds of `leasehold sim --client` up to the first that fails, for `.ci/mutants`. It builds in seconds.
//!
//! The argument is the number of seeds. Each seed is printed before it runs, so a seed that never ends is known.
#![allow(clippy::print_stdout, reason = "that is its result")]

use leasehold_client_sim::{Options, Stats, simulate};
use leasehold_sim::Statistics;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let seeds: u64 = std::env::args().nth(1).ok_or("usage: first_failure SEEDS")?.parse()?;
    let (options, mut stats, mut digest) = (Options::default(), Stats::default(), 0_u64);
    for seed in 0..seeds {
        println!("seed {seed}");
        let outcome = simulate(&options.plan(seed));
        if let Some(violation) = outcome.main_violation() {
            println!("fails {} {}", violation.kind.failure().id(), violation.text);
            return Ok(());
        }
        stats.add(&outcome.stats);
        digest = digest.wrapping_add(outcome.digest);
    }
    match stats.not_covered(&options, seeds).first() {
        Some(situation) => println!("fails not_covered {situation}"),
        None => println!("passes {digest:016x}"),
    }
    Ok(())
}
