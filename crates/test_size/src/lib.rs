//! How many seeds and cases a test tries. The variable `TEST_SIZE` chooses that for all tests:
//!
//! | `TEST_SIZE` | a test tries | used by |
//! |---|---|---|
//! | not set, or `small` | a sample | `./test.sh`, `.ci/run` |
//! | `3/7` | the third of seven shares of its large size | `.ci/nightly`, on Wednesdays |
//! | `large` | its whole large size; all tests together take hours | |
#![expect(clippy::panic, reason = "only used by tests")]

use std::ops::Range;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Size {
    Small,
    /// The share with this `index`, from 0, among `count` equal shares of the large size.
    Large {
        index: u64,
        count: u64,
    },
}

impl Size {
    fn chosen() -> Size {
        let text = std::env::var("TEST_SIZE").unwrap_or_default();
        Size::parse(&text).unwrap_or_else(|| {
            panic!("TEST_SIZE={text}: use small, large, or a share from 1/N to N/N, such as 3/7")
        })
    }

    fn parse(text: &str) -> Option<Size> {
        match text {
            "" | "small" => Some(Size::Small),
            "large" => Some(Size::Large { index: 0, count: 1 }),
            share => {
                let (number, count) = share.split_once('/')?;
                let index = number.parse::<u64>().ok()?.checked_sub(1)?;
                let count = count.parse().ok()?;
                (index < count).then_some(Size::Large { index, count })
            }
        }
    }

    fn seeds(self, small: u64, large: u64) -> Range<u64> {
        match self {
            Size::Small => 0..small,
            Size::Large { index, count } => large * index / count..large * (index + 1) / count,
        }
    }

    fn share<T>(self, all: impl IntoIterator<Item = T>) -> Option<Vec<T>> {
        let Size::Large { index, count } = self else { return None };
        // Neighbours in a list tend to be alike, so each share gets some from everywhere.
        Some(all.into_iter().skip(index as usize).step_by(count as usize).collect())
    }
}

/// Returns `small` or `large`. Every share gets the whole of `large`.
pub fn sized<T>(small: T, large: T) -> T {
    if Size::chosen() == Size::Small { small } else { large }
}

/// The seeds to try: `0..small`, or the chosen share of `0..large`.
///
/// # Panics
/// If that share is empty, since the test would check nothing.
pub fn seeds(small: u64, large: u64) -> Range<u64> {
    let seeds = Size::chosen().seeds(small, large);
    assert!(!seeds.is_empty(), "this share of {large} seeds is empty; give TEST_SIZE fewer shares");
    seeds
}

/// The chosen share of `all` cases. `None` in the small size, for which the test picks its own sample.
pub fn share<T>(all: impl IntoIterator<Item = T>) -> Option<Vec<T>> {
    Size::chosen().share(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_together_have_each_seed_and_each_case_once() {
        for count in 1..10 {
            let sizes = (1..=count).map(|it| Size::parse(&format!("{it}/{count}")).unwrap());
            for large in 0..30 {
                let all = Vec::from_iter(0..large);
                let seeds = sizes.clone().flat_map(|size| size.seeds(1, large));
                assert_eq!(Vec::from_iter(seeds), all);
                let mut cases =
                    Vec::from_iter(sizes.clone().flat_map(|size| size.share(0..large).unwrap()));
                cases.sort_unstable();
                assert_eq!(cases, all);
            }
        }
    }

    #[test]
    fn small_is_the_default_and_large_is_whole() {
        assert_eq!(Size::parse("").unwrap().seeds(3, 70), 0..3);
        assert_eq!(Size::parse("small").unwrap().share(0..70), None);
        assert_eq!(Size::parse("large").unwrap().seeds(3, 70), 0..70);
    }

    #[test]
    fn a_mistyped_size_is_not_taken_for_the_small_one() {
        for text in ["Large", "nightly", "3", "0/7", "8/7", "1/0", "-1/7", "1/7/7"] {
            assert_eq!(Size::parse(text), None, "{text}");
        }
    }
}
