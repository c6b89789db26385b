//! The environment variables that choose other seeds than those of the test.

use std::ffi::OsString;
use std::ops::RangeInclusive;

use super::failure::Failure;

/// Not `LEASEHOLD_SEED`: `leasehold fake` sets that for its command, which may be `cargo test`.
pub(super) const SEED_VARIABLE: &str = "LEASEHOLD_TEST_SEED";

const RANGE_VARIABLE: &str = "LEASEHOLD_TEST_SEEDS";

/// The values of both variables. A single seed wins over a range, so that a failure can be replayed where CI has set one.
#[derive(Default)]
pub(super) struct Variables {
    pub(super) seed: Option<OsString>,
    pub(super) range: Option<OsString>,
}

impl Variables {
    pub(super) fn read() -> Variables {
        Variables { seed: std::env::var_os(SEED_VARIABLE), range: std::env::var_os(RANGE_VARIABLE) }
    }

    pub(super) fn is_replay(&self) -> bool {
        self.seed.is_some()
    }

    /// The seeds that replace those of the test.
    pub(super) fn range(&self) -> Result<Option<RangeInclusive<u64>>, Failure> {
        let (name, text, range, rule) = match (&self.seed, &self.range) {
            (None, None) => return Ok(None),
            (Some(text), _) => {
                let seed = text.to_str().and_then(|text| text.parse().ok());
                (
                    SEED_VARIABLE,
                    text,
                    seed.map(|seed| seed..=seed),
                    "a seed is a whole number such as 17",
                )
            }
            (None, Some(text)) => {
                let rule =
                    "a range has two whole numbers, the smaller one first, such as 1000..2000";
                (RANGE_VARIABLE, text, text.to_str().and_then(parse_range), rule)
            }
        };
        let invalid =
            || Failure::NotTested(format!("{name} is {text:?}, but {rule}; correct or unset it"));
        range.map(Some).ok_or_else(invalid)
    }

    /// Tells the reader of a pass that the seeds were not those of the test.
    pub(super) fn note(&self) -> Option<String> {
        if self.is_replay() {
            return Some(format!(
                "note: {SEED_VARIABLE} is set, so only one seed ran; to confirm a fix, run them all\n"
            ));
        }
        let range = self.range.as_ref()?.to_string_lossy();
        Some(format!("note: {RANGE_VARIABLE} is set, so the seeds were {range}\n"))
    }
}

/// As in Rust, the end of `A..B` is not part of it.
fn parse_range(text: &str) -> Option<RangeInclusive<u64>> {
    let (start, end) = text.split_once("..")?;
    let (start, end): (u64, u64) = (start.parse().ok()?, end.parse().ok()?);
    (start < end).then(|| start..=end - 1)
}
