//! Proves the theorems with z3, and checks that the code satisfies the contract that they assume.
//! `./test.sh proof` runs these tests and prints all conditions with their verdicts.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod leases;
mod proof_of_code;
mod proof_of_tenure_rules;
mod proof_of_theorems;
mod properties;

/// Prints even if the test passes, when `print!` is captured.
fn report(text: &str) {
    use std::io::Write;
    std::io::stdout().lock().write_all(text.as_bytes()).unwrap();
}
