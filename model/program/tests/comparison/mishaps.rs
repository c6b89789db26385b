//! `check` passes no file whose program has a mishap.

use std::ops::Range;

use leasehold_described_program::{Mishap, Program};
use leasehold_model::description::Severity;
use leasehold_model::verdict::{Status, Verdict};
use leasehold_world::Property;

use crate::check::check;
use crate::file::File;

const SEEDS: Range<u64> = 0..30;

/// No join keeps a renewal that has timed out from storing the key after the release. A pass says that in a warning.
fn is_concealed(mishap: Mishap, verdict: &Verdict) -> bool {
    let mut violations = verdict.violations().iter();
    let is_warned_of = mishap == Mishap::RenewsAfterRelease
        && violations
            .any(|it| it.property == Property::NoZombie && it.severity == Severity::Warning);
    verdict.status() == Status::Passes && !is_warned_of
}

#[test]
#[ignore = "slow"]
fn check_passes_no_file_whose_program_has_a_mishap() {
    let numbers = leasehold_test_size::seeds(16, 500);
    let (mut failed, mut confirmed) = (0, 0);
    let mut differences = Vec::new();
    for number in numbers.clone() {
        let file = File::generate(number);
        let program: Program = file.to_string().parse().unwrap();
        let (mishaps, verdict) = (program.mishaps(SEEDS), check(&file));
        let status = verdict.status();
        failed += usize::from(status == Status::Fails);
        confirmed += usize::from(status == Status::Fails && !mishaps.is_empty());
        if let Some(mishap) = mishaps.iter().find(|it| is_concealed(**it, &verdict)) {
            let report = program.report(SEEDS, *mishap).unwrap();
            differences
                .push(format!("file {number} passes, but has {mishaps:?}:\n{file}\n{report}\n"));
        }
    }
    let count = numbers.count();
    println!(
        "{count} files: check fails {failed}, and the program has a mishap in {confirmed} of those"
    );
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(confirmed > 0 && failed < count, "the files have not put both to the test");
}
