//! `leasehold init -- COMMAND`: runs a program as `test` does, to learn its description.

use clap::{ArgMatches, Args, Command, FromArgMatches};
use leasehold_compare::{Basis, Observation, learn, obstacle};
use leasehold_model::description::Library;
use leasehold_program_tester::{Profile, Scope, Verdict};
use leasehold_world::counted;
use serde_json::json;

use super::args::{Settings, TestArgs};
use super::other_servers::{self, Consent, OtherServers};
use super::summary::Summary;
use super::text::shown;
use super::{plans, play, selection};
use crate::commands::init::Draft;
use crate::exit::{ExitStatus, Failure};
use crate::progress::stop_on_signal;
use crate::report::{Level, Report, coloured};
use crate::secrets::program;

/// The options of `test` that say how to start a program, and how to see its work.
const SHARED: [&str; 14] = [
    "service_time",
    "nodes",
    "work",
    "keys",
    "setup",
    "allow_server",
    "master_name",
    "jobs",
    "port",
    "virtual_time",
    "patience",
    "timeout",
    "server",
    "quiet",
];

/// The command of `init`, with the options that it shares with `test`.
#[derive(Debug)]
pub(crate) struct ProgramArgs(Box<TestArgs>);

impl Args for ProgramArgs {
    fn augment_args(command: Command) -> Command {
        let test = TestArgs::augment_args(Command::new("test"));
        command.args(test.get_arguments().cloned().filter_map(|option| {
            let option = match option.get_id().as_str() {
                "command" => {
                    return Some(
                        option.help("A job or service that takes the lock, and its arguments"),
                    );
                }
                "keys" => option
                    .help("The lock to describe, if there are several, such as 'orders:*'")
                    .conflicts_with(clap::builder::Resettable::Reset),
                "nodes" => option.help("The number of servers: 3 or 5 for Redlock [default: 1]"),
                name if SHARED.contains(&name) => option,
                _ => return None,
            };
            Some(option.requires("command").help_heading("Program"))
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for ProgramArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        fn all<T: Clone + Send + Sync + 'static>(matches: &ArgMatches, name: &str) -> Vec<T> {
            matches.get_many(name).into_iter().flatten().cloned().collect()
        }
        let settings = Settings {
            service_time: all(matches, "service_time").pop(),
            nodes: all(matches, "nodes").pop(),
            work: all(matches, "work").pop(),
            keys: all(matches, "keys"),
            setup: all(matches, "setup").pop(),
            allow_server: all(matches, "allow_server"),
            master_name: all(matches, "master_name").pop(),
            jobs: all(matches, "jobs").pop(),
            port: all(matches, "port").pop(),
            virtual_time: matches.get_flag("virtual_time"),
            patience: all(matches, "patience").pop(),
            timeout: all(matches, "timeout").pop(),
            server: all(matches, "server").pop(),
            ..Settings::default()
        };
        Ok(ProgramArgs(Box::new(TestArgs {
            settings,
            command: all(matches, "command"),
            quiet: matches.get_flag("quiet"),
            json: matches.get_flag("json"),
            is_init: true,
            ..TestArgs::default()
        })))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|new| *self = new)
    }
}

impl ProgramArgs {
    pub(crate) fn is_given(&self) -> bool {
        !self.0.command.is_empty()
    }

    /// Runs the program, and returns its description. If there is none, prints why, and returns the exit status.
    pub(crate) fn describe(&self, library: Library) -> Result<Result<Draft, ExitStatus>, Failure> {
        program::protect();
        let args = &*self.0;
        let test = selection::select(args, None)?.swap_remove(0);
        let servers = test.servers()?;
        let stop = stop_on_signal();
        let mut consent = Consent::new(args.json, stop.clone());
        let mut others = OtherServers::configured(&test, &servers);
        other_servers::warn_of_unknown_variables(std::slice::from_ref(&others));
        consent.obtain(&others.found)?;
        let is_suitable = |profile: &Profile| obstacle(profile, library).is_none();
        let results =
            play(args, &test, &servers, &stop, (&mut consent, &mut others), &is_suitable)?;

        let plans = plans::save(&test, None, &results)?;
        let plan_of = |hazard| {
            plans.get(&(hazard, Scope::Program)).map(|file| shown(&file.to_string_lossy()))
        };
        let summary = Summary::new(args, &test, &results, &plans, &others.found, None);
        let learned = match summary.refusal() {
            _ if results.is_interrupted => {
                Err(("the runs were interrupted".to_owned(), "run the command again"))
            }
            Some(refusal) if has_options_of_init(refusal.1) => Err(refusal),
            Some((reason, _)) => Err((
                reason,
                "name the lock with --key, or its work with --work. `leasehold test` has further options",
            )),
            None => learn(&results, library, &plan_of),
        };
        let learned = match learned {
            Ok(learned) => learned,
            Err((reason, remedy)) => {
                let mut report = Report::new(
                    json!({ "refusal": { "reason": reason, "remedy": remedy, "output": results.output } }),
                );
                report.text(format!(
                    "{}: {}",
                    coloured(Level::Error, "Nothing written"),
                    shown(&reason)
                ));
                super::text::add_advice(&mut report, remedy, &results);
                report.print(args.json)?;
                return Ok(Err(if results.is_interrupted {
                    ExitStatus::Incomplete
                } else {
                    ExitStatus::Failed
                }));
            }
        };
        let found = Vec::from_iter(summary.with(Verdict::Found).map(|entry| entry.hazard.name()));
        let mut notes =
            Vec::from_iter(summary.learned(1).iter().map(|line| shown(line).to_string()));
        notes.extend(field_notes(&learned.fields));
        notes.extend((results.spoilt_experiments > 0).then(|| {
            let experiments = counted(results.spoilt_experiments, "experiment");
            format!("The machine was too busy for {experiments}. To observe more, run this again with --jobs 1.")
        }));
        notes.extend((!results.profile.has_work()).then(|| {
            "No work was seen. Print a line at each step, and name it with --work.".to_owned()
        }));
        notes.extend((!found.is_empty()).then(|| {
            format!(
                "`leasehold test` explains the errors and warnings of these runs: {}.",
                found.join(", ")
            )
        }));
        notes.extend(
            other_servers::warning(&others.found)
                .map(|(text, advice)| format!("warning: {text}; {advice}")),
        );
        Ok(Ok(Draft {
            text: learned.text,
            notes,
            json: json!({ "fields": learned.fields, "found": found, "spoilt_experiments": results.spoilt_experiments }),
        }))
    }
}

/// Whether advice of `test` also suits `init`, which has no checks of the user's.
fn has_options_of_init(advice: &str) -> bool {
    !advice.contains("--once")
}

fn field_notes(fields: &[Observation]) -> Vec<String> {
    let with =
        |basis| Vec::from_iter(fields.iter().filter(|it| it.basis == basis).map(|it| it.field));
    let mut notes =
        vec![format!("Observed: {} of {} fields.", with(Basis::Observed).len(), fields.len())];
    for (basis, label) in [
        (Basis::NotObserved, "Not observed, so set to the unsafe value"),
        (Basis::Assumed, "Assumed, for you to confirm"),
    ] {
        let names = with(basis);
        notes.extend((!names.is_empty()).then(|| format!("{label}: {}.", names.join(", "))));
    }
    notes
}
