//! Properties of a lease that hold for every sequence of inputs, at any times.
//!
//! Each property is a function of the transitions of one lease. It is tested with both clock types,
//! and [`mutants`] tests that the properties detect every [`Mutant`] of the state machine. Proptest
//! keeps failing cases in a `.regressions` file beside their source, and tries them first from then on.
//! `PROPTEST_CASES` sets the number of cases.

use std::vec::Vec;

use leasehold_test_size::sized;
use proptest::prelude::*;

use super::*;
use scripts::{Transition, any_config, any_input, any_script, input_of, run_script, set_of};

type TestLease<I> = Lease<I, u32>;

/// Checks the transitions of one lease.
type Property<I> = fn(&Config, &[Transition<I>]) -> Result<(), TestCaseError>;

/// Whether a `SET` sent for this input is a repair: the node has replied that the key is missing.
fn is_repair(input: Input<u32>) -> bool {
    matches!(input, Input::Answer { command: Command::Extend, answer: Answer::Missing, .. })
}

/// The number of cases: by default as many as run in a few seconds.
fn cases() -> ProptestConfig {
    let wanted = ProptestConfig::default();
    let cases = std::env::var_os("PROPTEST_CASES").map_or(sized(512, 4_096), |_| wanted.cases);
    let beside_source = proptest::test_runner::FileFailurePersistence::WithSource("regressions");
    ProptestConfig {
        cases,
        failure_persistence: Some(std::boxed::Box::new(beside_source)),
        ..wanted
    }
}

/// Defines a test of each property with each clock type, in the modules `in_micros` and `in_ticks`,
/// and a list of all the properties.
macro_rules! on_both_clocks {
    ($($property:ident),+ $(,)?) => {
        mod in_micros {
            use super::*;
            proptest! {
                #![proptest_config(cases())]
                $(#[test]
                fn $property(config in any_config(2..=30_000_000), script in any_script()) {
                    super::$property(&config, &run_script::<Micros>(None, &config, &script))?;
                })+
            }
        }

        mod in_ticks {
            use super::*;
            proptest! {
                #![proptest_config(cases())]
                $(#[test]
                fn $property(config in any_config(2..=12), script in any_script()) {
                    super::$property(&config, &run_script::<Ticks>(None, &config, &script))?;
                })+
            }
        }

        /// The properties with their names.
        pub(super) fn all<I: Instant>() -> Vec<(&'static str, Property<I>)> {
            std::vec![$((stringify!($property), $property::<I> as Property<I>)),+]
        }
    };
}

mod any_input;
mod belief;
mod commands;
mod deadlines;
mod mutants;
mod rounds;
mod scripts;
mod settings;
mod symmetry;
