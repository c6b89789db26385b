//! `check` passes no file whose program has a mishap.

use std::ops::Range;

use leasehold_described_program::Program;
use leasehold_model::verdict::Status;

use crate::check::check;
use crate::file::File;

const SEEDS: Range<u64> = 0..30;

#[test]
#[ignore = "slow"]
fn check_passes_no_file_whose_program_has_a_mishap() {
    let numbers = leasehold_test_size::seeds(16, 500);
    let (mut failed, mut confirmed) = (0, 0);
    let mut differences = Vec::new();
    for number in numbers.clone() {
        let file = File::generate(number);
        let program: Program = file.to_string().parse().unwrap();
        let (mishaps, status) = (program.mishaps(SEEDS), check(&file).status());
        failed += usize::from(status == Status::Fails);
        confirmed += usize::from(status == Status::Fails && !mishaps.is_empty());
        if let Some(mishap) = mishaps.first().filter(|_| status == Status::Passes) {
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
