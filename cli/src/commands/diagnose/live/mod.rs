//! `diagnose --node`: captures the commands of running servers.

#[cfg(servers)]
mod capture;

use std::path::PathBuf;
use std::time::Duration;

use leasehold_history::Options;
use leasehold_history::monitor::Reading;

use crate::duration::positive_duration;
use crate::exit::Failure;

// A doc comment would become the help of the command.
#[derive(clap::Args, Debug)]
#[command(next_help_heading = "Live capture")]
#[cfg_attr(servers, command(mut_arg("node_timeout", |it| it.help("How long to wait for a reply [default: 1s]"))))]
pub(super) struct LiveArgs {
    /// Capture these servers with MONITOR instead of reading files
    #[arg(long = "node", value_name = "URL", num_args = 1.., conflicts_with_all = ["files", "example"])]
    nodes: Vec<String>,
    /// How long to capture; Ctrl-C ends it early [default: 1m]
    #[arg(long = "for", value_name = "TIME", value_parser = positive_duration)]
    duration: Option<Duration>,
    /// Save the lock traffic in this new or empty directory, with hashes for tokens, values and the
    /// keys of other data
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
    /// Save keys, tokens, values and scripts as they are
    #[arg(long, requires = "save")]
    save_values: bool,
    /// Also capture a server that is at or near its maxmemory, which may cost it keys
    #[arg(long)]
    risk_eviction: bool,
    #[cfg(servers)]
    #[command(flatten)]
    connection: crate::servers::connection::ConnectionArgs,
}

/// What a capture has shown.
pub(super) struct Captured {
    pub(super) reading: Reading,
    /// The verdict is printed even if the logs could not be saved.
    pub(super) saved: Result<(), Failure>,
}

impl LiveArgs {
    /// `None` without `--node`.
    pub(super) fn capture(&self, options: Options) -> Result<Option<Captured>, Failure> {
        if !self.nodes.is_empty() {
            return capture::run(self, options).map(Some);
        }
        let has_options = self.duration.is_some() || self.save.is_some() || self.risk_eviction;
        #[cfg(servers)]
        let has_options = has_options || self.connection.is_given();
        if has_options {
            let text = "options of a live capture, such as --for and --save, need --node URL; add it or leave them out";
            return Err(Failure::Argument(text.to_owned()));
        }
        Ok(None)
    }
}

#[cfg(not(servers))]
mod capture {
    use super::{Captured, Failure, LiveArgs, Options};

    pub(super) fn run(_: &LiveArgs, _: Options) -> Result<Captured, Failure> {
        let text = "this build cannot connect to servers, which --node needs; build on Unix without --no-default-features, or name a \
                    file from `redis-cli monitor`";
        Err(Failure::Argument(text.to_owned()))
    }
}
