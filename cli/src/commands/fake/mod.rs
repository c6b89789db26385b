//! `leasehold fake`: simulated Redis servers for programs in any language.

mod campaign;
mod command;
mod nodes;
mod report;
mod verdict;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::ArgPredicate::IsPresent;
use leasehold_history::{Allowed, Cause};
use leasehold_test_servers::TestServerError;
use leasehold_test_servers::proxy::Rule;

use crate::ci::{TestCase, publishing};
use crate::duration::{parse_duration, positive_duration};
use crate::exit::{ExitStatus, Failure, print_notice};
use crate::help::OUTPUT;
use crate::output::{Kind, check_files};
use crate::seeds::Seeds;
use crate::servers::faults::{log_faults, parse_rules};
use crate::servers::shutdown::{Signals, wait};
use nodes::Nodes;

const DEFAULT_NODES: u16 = 3;
/// For each run of a campaign.
const DEFAULT_TIMEOUT: &str = "5m";

/// Options of `leasehold fake`.
#[derive(clap::Args, Debug)]
pub(crate) struct FakeArgs {
    /// The number of servers
    #[arg(long, default_value_t = DEFAULT_NODES, value_parser = clap::value_parser!(u16).range(1..=99))]
    #[arg(value_name = "N")]
    nodes: u16,
    /// Run the command once for each seed from A to B - 1, with short delays or else with --fault
    #[arg(long, value_name = "A..B", requires = "command", conflicts_with_all = ["seed", "duration"])]
    seeds: Option<Seeds>,
    /// A network fault, such as 'delay 50ms SET'; repeat for each. --help shows the syntax
    #[arg(long = "fault", value_name = "FAULT")]
    faults: Vec<String>,
    /// The seed for faults with a probability or a time range
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// The port of the first server; the others have the ports after it. 0 selects free ports, and
    /// is the default with a command
    #[arg(default_value_if("command", IsPresent, "0"))]
    #[arg(long, default_value_t = 7000, value_parser = clap::value_parser!(u16).range(..=65_000))]
    port: u16,
    /// Stop after this time: 500ms, 10s, 2m
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration, conflicts_with = "command")]
    duration: Option<Duration>,
    /// Fail if a run of the command takes longer [default: 5m with --seeds]
    #[arg(long, value_name = "TIME", value_parser = positive_duration, requires = "command")]
    #[arg(default_value_if("seeds", IsPresent, DEFAULT_TIMEOUT), conflicts_with = "duration")]
    timeout: Option<Duration>,
    /// Treat only these keys as locks, such as 'orders:*'. * is any text, ? one character. Repeat
    /// for each pattern
    #[arg(long = "key", value_name = "PATTERN")]
    keys: Vec<String>,
    /// Accept this failure, or this gap in what was checked. Repeat it, or separate names by commas
    #[arg(long, value_name = "FAILURE", value_delimiter = ',')]
    allow: Vec<Allowed>,
    /// A program or test suite to run on the servers, and its arguments
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    /// Draw who has held which lock, as SVG; with --seeds, in the first run that failed
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    svg: Option<PathBuf>,
    /// Write the results as JUnit XML, with a test for each seed
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    junit: Option<PathBuf>,
    /// Do not show progress, injected faults and what scripts log
    #[arg(long, help_heading = OUTPUT)]
    quiet: bool,
    /// Show the tokens of the command's locks instead of their hashes
    #[arg(long, requires = "command", help_heading = OUTPUT)]
    show_tokens: bool,
    /// Print JSON instead of text
    #[arg(long, help_heading = OUTPUT)]
    json: bool,
}

impl FakeArgs {
    fn allows(&self, cause: Cause) -> bool {
        self.allow.contains(&Allowed::Failure(cause))
    }

    /// How often the command runs. The output of a single run is passed on.
    fn runs(&self) -> u64 {
        self.seeds.as_ref().map_or(1, |seeds| seeds.0.end - seeds.0.start)
    }
}

/// Runs the command.
pub(crate) fn run(args: &FakeArgs) -> Result<ExitStatus, Failure> {
    crate::secrets::program::protect();
    publishing("fake", args.junit.as_deref(), args.json, |cases| {
        let rules = parse_rules(&args.faults)?;
        check_files(&[
            ("--junit", args.junit.as_deref(), Kind::Junit),
            ("--svg", args.svg.as_deref(), Kind::Picture),
        ])?;
        if !args.quiet && args.runs() == 1 {
            log_faults();
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime =
            runtime.map_err(|error| TestServerError::System { what: "signals", error })?;
        if args.command.is_empty() {
            runtime.block_on(serve(args, &rules, cases))
        } else {
            runtime.block_on(campaign::run(args, &rules, cases))
        }
    })
}

/// Serves any client until a signal or the end of `--for`.
async fn serve(
    args: &FakeArgs,
    rules: &[Rule],
    cases: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let signals = Signals::new()?;
    let nodes = Nodes::start(args, rules, args.seed).await?;
    print_notice(&format!("leasehold fake: {}", nodes.urls().join(" ")));
    wait(signals, args.duration.unwrap_or(Duration::MAX)).await;
    let observed = nodes.stop().await;
    let mut messages = verdict::of_locks(&observed, args);
    messages.extend(verdict::no_lock(&observed.locks, args));
    messages.extend(verdict::of_faults(&observed.faults, args));
    messages.sort_by_key(|message| message.level);
    cases.push(verdict::test_case("locks", &messages));
    report::draw(&observed.locks, args)?;
    report::report(&observed, &messages).print(args.json)?;
    Ok(verdict::status(&messages))
}
