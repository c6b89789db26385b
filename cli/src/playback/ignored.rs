//! Warns about options of `replay` and `shrink` that have no effect on the given source.

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};

use crate::exit::print_warning;
use crate::seeds::SeedOptions;

/// The names of the options on the command line. Their values cannot tell this, because a user may
/// give the default.
#[derive(Debug)]
pub(crate) struct GivenOptions(Vec<String>);

impl GivenOptions {
    /// Warns about the options for seeds if `source` is a file.
    pub(crate) fn warn_if_file(&self, source: &str) {
        if source.parse::<u64>().is_ok() {
            return;
        }
        let reason = format!("it is for seeds, and the file {source} has its own settings");
        for option in SeedOptions::augment_args(Command::new("seed")).get_arguments() {
            self.warn(option.get_id().as_str(), &reason);
        }
    }

    /// Warns about the options that the simulation of the complete client does not have.
    pub(crate) fn warn_for_plan(&self) {
        self.warn("description", "a plan of `sim --client` has its own settings");
        self.warn("svg", "a run of `sim --client` has no diagram, so none is written");
        self.warn("html", "a run of `sim --client` has no diagram, so no page is written");
        self.warn("property", "a run of `sim --client` has other checks than these properties");
    }

    fn warn(&self, option: &str, reason: &str) {
        if self.0.iter().any(|given| given == option) {
            let flag = option.replace('_', "-");
            print_warning(&format!("--{flag} is ignored: {reason}; leave it out"));
        }
    }
}

impl FromArgMatches for GivenOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_given = |id: &String| matches.value_source(id) == Some(ValueSource::CommandLine);
        Ok(GivenOptions(matches.ids().map(ToString::to_string).filter(is_given).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for GivenOptions {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
