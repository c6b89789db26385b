//! Reads the results of a campaign's parts, and checks that they belong together.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use leasehold_world::counted;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::{FORMAT, Shard, Stamp};
use crate::exit::Failure;
use crate::input::{InputKind, parse_json, read_text};

const REMEDY: &str = "merge takes what `sim --json` prints, or `check` and `sim FILE` with --shard \
                      and --json; run this part again";

/// The command that wrote a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Check,
    Sim,
    SimFile,
    SimClient,
}

/// The fields that tell the kinds apart.
#[derive(Deserialize)]
struct Fields {
    verdicts: Option<IgnoredAny>,
    findings: Option<IgnoredAny>,
    options: Option<Options>,
    stats: Option<IgnoredAny>,
}

/// The options of `sim --client` have no profile.
#[derive(Deserialize)]
struct Options {
    profile: Option<IgnoredAny>,
}

/// One file.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) path: PathBuf,
    pub(crate) stamp: Stamp,
    pub(crate) kind: Kind,
    text: String,
}

impl Part {
    fn new(path: &Path, text: String) -> Result<Part, Failure> {
        let invalid = |reason| Failure::Input { path: path.to_owned(), reason };
        let stamp: Stamp = parse_json(path, &text, "results", REMEDY)
            .map_err(|it| InputKind::Shard.or_neighbour(path, it))?;
        if stamp.format > FORMAT {
            return Err(invalid(format!(
                "format {} is newer than this program, which reads up to {FORMAT}; upgrade it",
                stamp.format
            )));
        }
        let kind = match parse_json(path, &text, "results", REMEDY)? {
            Fields { verdicts: Some(_), .. } if stamp.shard.is_some() => Kind::Check,
            Fields { findings: Some(_), .. } if stamp.shard.is_some() => Kind::SimFile,
            Fields { options: Some(Options { profile: Some(_) }), .. } => Kind::Sim,
            Fields { stats: Some(_), findings: None, .. } => Kind::SimClient,
            Fields { .. } => return Err(invalid(format!("not a part of a campaign; {REMEDY}"))),
        };
        Ok(Part { path: path.to_owned(), stamp, kind, text })
    }

    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        parse_json(&self.path, &self.text, "results", REMEDY)
    }

    /// The error for two files that do not belong together.
    pub(crate) fn conflict(&self, other: &Part, reason: &str) -> Failure {
        Failure::Argument(format!("{} and {} {reason}", self.path.display(), other.path.display()))
    }

    fn check_fits(&self, other: &Part) -> Result<(), Failure> {
        let (ours, theirs) = (&self.stamp, &other.stamp);
        let campaign = |stamp: &Stamp| match (&stamp.campaign, stamp.shard) {
            (Some(campaign), Some(shard)) => {
                format!("{campaign} in {}", counted(shard.count, "part"))
            }
            _ => "no part".to_owned(),
        };
        let build = |stamp: &Stamp| stamp.build.clone().unwrap_or_else(|| "0.1.0".to_owned());
        let reason = if self.kind != other.kind {
            "come from different commands; merge each campaign by itself".to_owned()
        } else if ours.build != theirs.build {
            let (ours, theirs) = (build(ours), build(theirs));
            format!("come from different builds, {ours} and {theirs}; run all parts with one")
        } else if campaign(ours) != campaign(theirs) {
            let (ours, theirs) = (campaign(ours), campaign(theirs));
            format!("belong to different campaigns ({ours}; {theirs}); merge each by itself")
        } else {
            return Ok(());
        };
        Err(self.conflict(other, &reason))
    }
}

/// Files of one campaign, of which no two are the same shard.
#[derive(Debug)]
pub(crate) struct Parts {
    /// At least one. Shards are in order.
    pub(crate) files: Vec<Part>,
    /// The stamp of their sum.
    pub(crate) stamp: Stamp,
}

impl Parts {
    pub(crate) fn read(paths: &[PathBuf]) -> Result<Parts, Failure> {
        let mut files = Vec::new();
        // A shard that was killed leaves an empty file, or none.
        let mut absent = None;
        for path in paths {
            let text = read_text(path);
            let is_absent = match &text {
                Ok(text) => text.trim().is_empty(),
                Err(Failure::Read { error, .. }) => error.kind() == ErrorKind::NotFound,
                Err(_) => false,
            };
            match text.and_then(|text| Part::new(path, text)) {
                Ok(part) => files.push(part),
                Err(failure) if is_absent => absent = absent.or(Some(failure)),
                Err(failure) => return Err(failure),
            }
        }
        files.sort_by_key(|part| part.stamp.shard.map(|shard| shard.index));
        let no_files = || Failure::Argument("no files to merge; name at least one".to_owned());
        let Some(first) = files.first() else { return Err(absent.unwrap_or_else(no_files)) };
        files.iter().try_for_each(|part| first.check_fits(part))?;
        let mut missing = Vec::from_iter(missing_shards(&files)?);
        if let Some(failure) = absent.filter(|_| missing.is_empty()) {
            return Err(failure);
        }
        for Part { path, stamp, .. } in files.iter().filter(|part| part.stamp.truncated) {
            missing.push(match stamp.shard {
                Some(shard) => format!("part {shard} was interrupted ({})", path.display()),
                None => format!("{} lacks some of its seeds", path.display()),
            });
        }
        let (build, truncated) = (first.stamp.build.clone(), !missing.is_empty());
        let stamp = Stamp { format: FORMAT, build, truncated, missing, ..Stamp::default() };
        Ok(Parts { files, stamp })
    }
}

/// Names the shards that no file has, if there are any.
fn missing_shards(files: &[Part]) -> Result<Option<String>, Failure> {
    let mut present = BTreeMap::new();
    let mut count = 0;
    for part in files {
        let Some(shard) = part.stamp.shard else { continue };
        count = shard.count;
        if let Some(other) = present.insert(shard.index, part) {
            return Err(other.conflict(part, &format!("are both part {shard}; leave one out")));
        }
    }
    let absent: Vec<u32> = (1..=count).filter(|index| !present.contains_key(index)).collect();
    let name = |index| Shard { index, count }.to_string();
    let runs = absent.chunk_by(|a, b| a + 1 == *b).map(|run| match *run {
        [first, .., last] => format!("{} to {}", name(first), name(last)),
        _ => name(run[0]),
    });
    let names = runs.collect::<Vec<_>>().join(", ");
    Ok(match absent.len() {
        0 => None,
        1 => Some(format!("part {names} is missing")),
        _ => Some(format!("parts {names} are missing")),
    })
}
