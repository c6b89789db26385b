//! One part of a campaign on many machines, and what its results say about themselves.

pub(crate) mod args;
pub(crate) mod parts;

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use leasehold_world::counted;
use serde::{Deserialize, Serialize};

use crate::exit::Failure;
use crate::layout::counted_as;
use crate::report::{Level, Report};

/// A digest of the sources of this program.
pub(crate) const BUILD: &str = env!("LEASEHOLD_BUILD");

/// The version of the format of results. Those of version 1 have no [`Stamp`].
pub(crate) const FORMAT: u8 = 2;

const MAX_SHARDS: u32 = 100_000;

/// Part `index` of `count`, written as `I/N`. The first is 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Shard {
    pub(crate) index: u32,
    pub(crate) count: u32,
}

impl Shard {
    /// Refuses a split that would leave a shard without work.
    fn check_size(self, total: u64, one: &str, many: &str) -> Result<(), Failure> {
        if u64::from(self.count) <= total {
            return Ok(());
        }
        let verb = if total == 1 { "is" } else { "are" };
        let (work, shards) = (counted_as(total, one, many), counted(total, "part"));
        Err(Failure::Argument(format!(
            "--shard {self}: there {verb} only {work}; use at most {shards}"
        )))
    }

    /// Its part of `all`: the shards get adjacent ranges.
    pub(crate) fn seeds(self, all: &Range<u64>) -> Result<Range<u64>, Failure> {
        let total = all.end - all.start;
        self.check_size(total, "seed", "seeds")?;
        let end_of = |index: u32| {
            all.start + (u128::from(total) * u128::from(index) / u128::from(self.count)) as u64
        };
        Ok(end_of(self.index - 1)..end_of(self.index))
    }

    /// Its part of `all`: the shards take turns, because similar searches are neighbours.
    pub(crate) fn searches<T>(self, all: Vec<T>) -> Result<Vec<T>, Failure> {
        self.check_size(all.len() as u64, "search", "searches")?;
        Ok(all.into_iter().skip(self.index as usize - 1).step_by(self.count as usize).collect())
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let numbers = text.split_once('/').and_then(|(index, count)| {
            Some(Shard { index: index.parse().ok()?, count: count.parse().ok()? })
        });
        numbers
            .filter(|it| (1..=it.count).contains(&it.index) && it.count <= MAX_SHARDS)
            .ok_or_else(|| {
                format!(
                    "expected I/N with I from 1 to N, and N up to {MAX_SHARDS}, for instance 1/4"
                )
            })
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

impl TryFrom<String> for Shard {
    type Error = String;

    fn try_from(text: String) -> Result<Shard, String> {
        text.parse()
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> String {
        shard.to_string()
    }
}

/// The JSON fields that all results of campaigns have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Stamp {
    pub(crate) format: u8,
    pub(crate) build: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) shard: Option<Shard>,
    /// What all shards do together, in a few words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) campaign: Option<String>,
    /// Whether some of the work was not done.
    pub(crate) truncated: bool,
    /// What a merge lacks, one sentence for each gap.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) missing: Vec<String>,
}

impl Stamp {
    /// The stamp of results that this program has computed.
    pub(crate) fn new(shard: Option<Shard>, campaign: String, truncated: bool) -> Stamp {
        let (build, campaign) = (Some(BUILD.to_owned()), shard.map(|_| campaign));
        Stamp { format: FORMAT, build, shard, campaign, truncated, missing: Vec::new() }
    }

    /// Whether the results are those of a whole campaign, so that they must cover everything.
    pub(crate) fn is_whole(&self) -> bool {
        self.shard.is_none() && !self.truncated
    }

    /// Whether the runs were first stored in format 1. `format` cannot tell, because a merge writes
    /// the present one; but it keeps the build, which format 1 lacks.
    pub(crate) fn comes_from_format_1(&self) -> bool {
        self.build.is_none()
    }

    /// Says that the results are only a part, if they are.
    pub(crate) fn add_to<T: Serialize>(&self, report: &mut Report<T>) {
        for text in &self.missing {
            report.finding(Level::Warning, format!("INCOMPLETE: {text}"), "");
        }
        if let Some(shard) = self.shard {
            let advice = "save each part with --json, and give all files to `leasehold merge`";
            report.finding(Level::Note, format!("this is only part {shard}"), advice);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_are_counted_from_one() {
        assert_eq!("4/4".parse(), Ok(Shard { index: 4, count: 4 }));
        for wrong in ["", "1", "0/4", "5/4", "1/0", "-1/4", "1/4/2", "1/100001"] {
            assert!(wrong.parse::<Shard>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_shards_cover_everything_once() {
        for count in 1..=7 {
            let shards = || (1..=count).map(|index| Shard { index, count });
            let all = u64::MAX - 10..u64::MAX;
            assert!(shards().flat_map(|it| it.seeds(&all).unwrap()).eq(all.clone()));
            let mut searches: Vec<u8> =
                shards().flat_map(|it| it.searches((0..7).collect()).unwrap()).collect();
            searches.sort_unstable();
            assert!(searches.into_iter().eq(0..7));
        }
        assert!(Shard { index: 1, count: 3 }.seeds(&(0..2)).is_err());
    }
}
