//! `leasehold check`: searches users' locks or the built-in scopes with the model checker.

use std::path::PathBuf;
use std::time::Duration;

use leasehold_model::scopes::{Case, Group, Overrides, ScopeName};
use leasehold_protocol::{Extend, Mutant, Span, Transport};
use leasehold_world::Lifecycle;

use crate::ci;
use crate::duration::parse_duration;
use crate::exit::{ExitStatus, Failure};
use crate::help::{OUTPUT, RESEARCH};
use crate::layout::printable;
use crate::lock::LockFile;
use crate::output::check_folder;
use crate::search::Limits;
use crate::seeds::lifecycle_help;
use crate::shard::Shard;

mod counterexamples;
mod expected;
mod files;
mod groups;
mod mismatches;
mod overview;
mod results;
mod search;
mod table;
mod tables;
mod verdict;

pub use counterexamples::save_counterexamples;
pub use files::{Checked, check_built_in};
pub use results::Results;
pub(crate) use results::merge;
pub use tables::search_scope;
pub use verdict::Verdict;

/// The options that choose among the built-in searches.
const BUILT_IN: [&str; 10] = [
    "scope",
    "settings",
    "lifecycle",
    "extend",
    "transport",
    "clients",
    "nodes",
    "ttl",
    "mutant",
    "expected",
];

/// Options of `leasehold check`.
#[derive(clap::Args, Debug, Default)]
pub(crate) struct CheckArgs {
    /// Descriptions of your locks, as `leasehold init` writes them. Without any, built-in examples
    /// are checked
    #[arg(value_name = "FILE", conflicts_with_all = BUILT_IN)]
    files: Vec<PathBuf>,
    /// Stop after this time, such as 30s or 10m. The result is then marked TRUNCATED
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// Stop a search at this use of memory. The result is then marked TRUNCATED [default: half the
    /// memory of the machine or container]
    #[arg(long, value_name = "GIB")]
    memory: Option<u64>,
    /// Show everything: the steps and remedies of warnings, harmless findings, and all tables
    #[arg(long, short, help_heading = OUTPUT)]
    verbose: bool,
    /// Save the steps and diagrams of failures and warnings in DIR [default: only those of
    /// failures, in `counterexamples`]
    #[arg(long, value_name = "DIR", help_heading = OUTPUT)]
    save: Option<PathBuf>,
    /// Also write the results to FILE as JUnit XML
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    junit: Option<PathBuf>,
    /// Print JSON instead of text
    #[arg(long, help_heading = OUTPUT)]
    json: bool,
    #[arg(long, default_value = "quick", value_name = "SCOPE", help = scope_help())]
    #[arg(help_heading = crate::help::LIBRARY)]
    scope: ScopeName,
    /// Search one configuration, given as JSON in FILE, instead of a scope
    #[arg(long, value_name = "FILE", conflicts_with_all = ["scope", "lifecycle", "extend",
        "transport", "clients", "nodes", "ttl", "mutant", "expected"])]
    #[arg(help_heading = RESEARCH)]
    settings: Option<PathBuf>,
    #[arg(long, help = lifecycle_help("Search only clients that stop renewing in this way"))]
    #[arg(help_heading = RESEARCH)]
    lifecycle: Option<Lifecycle>,
    /// Search only this kind of renewal: touch, or touch_or_set, which also sets a missing key
    #[arg(long, help_heading = RESEARCH)]
    extend: Option<Extend>,
    /// Search only this kind of connection: fifo (one per server) or pooled
    #[arg(long, help_heading = RESEARCH)]
    transport: Option<Transport>,
    /// Search only with this many clients, 1 to 3; 2 and 3 include "any number"
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=3))]
    #[arg(value_name = "N", help_heading = RESEARCH)]
    clients: Option<u8>,
    /// Use this many servers, 1 to 5. Every finding is then a failure
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=5))]
    #[arg(value_name = "N", help_heading = RESEARCH)]
    nodes: Option<u8>,
    /// Use this TTL, 1 to 60 ticks of the model's clock. Every finding is then a failure
    #[arg(long, value_parser = clap::value_parser!(i64).range(1..=60))]
    #[arg(value_name = "TICKS", help_heading = RESEARCH)]
    ttl: Option<Span>,
    /// Plant this bug in the lock, to see which checks find it
    #[arg(long, help_heading = RESEARCH)]
    mutant: Option<Mutant>,
    /// Stop each search after this time and go on with the next. The result is then marked
    /// TRUNCATED
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = RESEARCH)]
    case_timeout: Option<Duration>,
    /// Run only part I of N of the scope's searches, from 1/N to N/N. `leasehold merge` joins the
    /// outputs of --json
    #[arg(long, value_name = "I/N", conflicts_with_all = ["files", "settings"])]
    #[arg(help_heading = RESEARCH)]
    shard: Option<Shard>,
    /// Compare the results with those in FILE instead of the built-in ones
    #[arg(long, value_name = "FILE", help_heading = RESEARCH)]
    expected: Option<PathBuf>,
}

fn scope_help() -> String {
    let groups = Group::ALL.map(Group::name).join(", ");
    format!(
        "The built-in searches to run: quick (seconds), ci (every pair of faults, minutes), nightly \
         (five faults at once), or one group: {groups}"
    )
}

impl CheckArgs {
    fn limits(&self) -> Limits {
        Limits::new(self.timeout, self.case_timeout, self.memory)
    }

    fn overrides(&self) -> Overrides {
        Overrides { nodes: self.nodes, ttl: self.ttl, mutant: self.mutant }
    }

    fn selects(&self, case: &Case) -> bool {
        self.lifecycle.is_none_or(|wanted| wanted == case.lifecycle)
            && self.extend.is_none_or(|wanted| wanted == case.extend)
            && self.transport.is_none_or(|wanted| wanted == case.transport)
            && self.clients.is_none_or(|wanted| {
                if case.settings.rivals {
                    wanted > 1
                } else {
                    usize::from(wanted) == case.settings.roles.len()
                }
            })
    }

    /// The options that choose and change the searches. All shards must have the same.
    fn campaign(&self) -> String {
        let options = [
            ("lifecycle", self.lifecycle.map(|it| it.to_string())),
            ("extend", self.extend.map(|it| it.to_string())),
            ("transport", self.transport.map(|it| it.to_string())),
            ("clients", self.clients.map(|it| it.to_string())),
            ("nodes", self.nodes.map(|it| it.to_string())),
            ("ttl", self.ttl.map(|it| it.to_string())),
            ("mutant", self.mutant.map(|it| it.name().to_owned())),
        ];
        let options =
            options.into_iter().filter_map(|(name, value)| Some(format!(" --{name} {}", value?)));
        format!("--scope {}{}", self.scope, options.collect::<String>())
    }

    /// Whether the constants differ from those that the expected verdicts are for.
    fn changes_constants(&self) -> bool {
        self.settings.is_some() || self.nodes.is_some() || self.ttl.is_some()
    }

    /// Whether cases of the scope are left out or changed.
    fn is_narrowed(&self) -> bool {
        self.mutant.is_some() || self.asks_for_single_searches()
    }

    /// Whether options pick or change searches, so that the user wants to see the verdict of each.
    fn asks_for_single_searches(&self) -> bool {
        self.lifecycle.is_some()
            || self.extend.is_some()
            || self.transport.is_some()
            || self.clients.is_some()
            || self.changes_constants()
    }

    /// Whether `quick`, `ci` or `nightly` is searched completely and without changes.
    fn is_whole_scope(&self) -> bool {
        !self.is_narrowed() && !matches!(self.scope, ScopeName::Only(_))
    }

    /// Whether the searches are those of `check` without options.
    fn is_bare(&self) -> bool {
        self.scope == ScopeName::Quick && !self.is_narrowed()
    }

    /// The cases to search.
    fn cases(&self) -> Result<Vec<Case>, Failure> {
        let cases = self.scope.cases(self.overrides()).into_iter();
        let cases: Vec<Case> = cases.filter(|case| self.selects(case)).collect();
        if cases.is_empty() {
            let message = format!(
                "scope {} has no search with this combination of --lifecycle, --extend, \
                 --transport and --clients; leave one of them out",
                self.scope
            );
            return Err(Failure::Argument(message));
        }
        match self.shard {
            Some(shard) => shard.searches(cases),
            None => Ok(cases),
        }
    }
}

/// Runs the command.
pub(crate) fn run(args: &CheckArgs) -> Result<ExitStatus, Failure> {
    ci::publishing("leasehold check", args.junit.as_deref(), args.json, |tests| {
        args.save.as_deref().map(check_folder).transpose()?;
        let paths = args.files.iter().chain(&args.settings);
        let files = paths
            .map(|path| Ok((path, LockFile::read(path)?)))
            .collect::<Result<Vec<_>, Failure>>()?;
        match &files[..] {
            [] => tables::run(args, &args.cases()?, None, tests),
            [(path, LockFile::Settings(file))] if args.settings.is_some() => {
                let name = printable(&path.file_stem().unwrap_or_default().to_string_lossy());
                tables::run(
                    args,
                    &[Case::from_file(file.settings.clone(), name)?],
                    Some(file),
                    tests,
                )
            }
            files => files::run(args, files, tests),
        }
    })
}

/// Whether every property must hold in this case, independently of the expected verdicts.
fn must_hold(args: &CheckArgs, case: &Case) -> bool {
    // With --mutant, every violation that it causes in Leasehold is to be reported, and
    // with other constants every violation.
    args.changes_constants()
        || case.must_hold()
        || args.mutant.is_some() && case.lifecycle == Lifecycle::Joined
}

/// The verdict on a case before its search.
fn unsearched(args: &CheckArgs, case: &Case) -> Verdict {
    let (name, settings) = (case.name(), case.settings.clone());
    Verdict { case: name, must_hold: must_hold(args, case), settings, ..Verdict::default() }
}
