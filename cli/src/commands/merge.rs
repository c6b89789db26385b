//! `leasehold merge`: joins the results of a campaign that ran on many machines.

use super::{check, sim};
use crate::ci;
use crate::exit::{ExitStatus, Failure};
use crate::shard::args::{MergeArgs, Output};
use crate::shard::parts::{Kind, Parts};

/// Runs the command.
pub(crate) fn run(args: &MergeArgs) -> Result<ExitStatus, Failure> {
    let Output { junit, json, .. } = &args.output;
    ci::publishing("leasehold merge", junit.as_deref(), *json, |tests| {
        let parts = Parts::read(&args.files)?;
        let refuse = |text: &str| Err(Failure::Argument(text.to_owned()));
        match parts.files[0].kind {
            Kind::Check if args.seeds.is_some() => {
                refuse("results of `check` have no seeds; leave --seeds out")
            }
            Kind::Check => check::merge(args, &parts, tests),
            kind @ (Kind::Sim | Kind::SimFile | Kind::SimClient) => {
                sim::merge(kind, args, &parts, tests)
            }
        }
    })
}
