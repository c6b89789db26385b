//! The property tests of the state machine, with the contract as their property.

use leasehold_proof::contract;
use leasehold_protocol::*;
use proptest::prelude::*;

type TestLease<I> = Lease<I, u32>;

#[allow(dead_code, reason = "the tests of the state machine use all of it")]
#[path = "../../../../src/protocol/properties/scripts.rs"]
mod scripts;

use scripts::{Transition, any_config, any_script, run_script};

fn check_contract<I: Instant>(config: &Config, transitions: &[Transition<I>]) {
    for Transition { before, moment, input, output, after, .. } in transitions {
        contract::check(config, before, moment, input, &output.commands, after);
    }
}

proptest! {
    #[test]
    fn the_proof_covers_random_calls_in_micros(
        config in any_config(2..=30_000_000), script in any_script(),
    ) {
        check_contract(&config, &run_script::<Micros>(None, &config, &script));
    }

    #[test]
    fn the_proof_covers_random_calls_in_ticks(
        config in any_config(2..=12), script in any_script(),
    ) {
        check_contract(&config, &run_script::<Ticks>(None, &config, &script));
    }
}
