//! The options of `merge`. `check` and `sim` follow them for the results that it has joined.

use std::path::PathBuf;

use crate::help::OUTPUT;
use crate::seeds::Seeds;

/// Options of `leasehold merge`.
#[derive(clap::Args, Debug)]
pub(crate) struct MergeArgs {
    /// The outputs of --json for all parts of --shard, in any order; or those of `sim` for adjacent
    /// ranges of seeds
    #[arg(required = true, value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// The seeds that the files must cover together. Parts of --shard know this themselves
    #[arg(long, value_name = "A..B")]
    pub(crate) seeds: Option<Seeds>,
    #[command(flatten)]
    pub(crate) output: Output,
}

/// Options for the output.
#[derive(clap::Args, Debug)]
pub(crate) struct Output {
    /// Save the first run with each failure in DIR, reduced to the steps that cause it [default:
    /// `counterexamples` for the failures of a FILE, and `reports/seeds` for those of Leasehold
    /// itself]
    #[arg(long, value_name = "DIR", help_heading = OUTPUT)]
    pub(crate) save: Option<PathBuf>,
    /// Also write the results to FILE as JUnit XML
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub(crate) junit: Option<PathBuf>,
    /// Print JSON instead of text
    #[arg(long, help_heading = OUTPUT)]
    pub(crate) json: bool,
}
