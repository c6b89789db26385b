//! Which commands to test and how, from the command line and the project file.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use leasehold_processes::hooks::Commands;
use leasehold_processes::via::{self, Via};
use leasehold_program_tester::{Backend, Growing, Micros, Options, Pose, Servers, Task};
use leasehold_world::counted;

use super::args::{Settings, TestArgs};
use super::plans::{self, SavedPlan};
use super::project::{Project, suggestion};
use super::server;
use crate::exit::Failure;

/// The values of `--allow-server` that cover every port of this machine.
const THIS_MACHINE: [&str; 2] = ["localhost", "127.0.0.1"];
/// For `--setup`, `--verify` and an idle start of `--serve` or `--worker`, unless `--timeout` is given.
const HOOK_LIMIT: Duration = Duration::from_secs(60);

/// A command that is learned once, and then disturbed.
#[derive(Clone, Debug, Default)]
pub(super) struct Test {
    /// In the project file.
    pub(super) name: Option<String>,
    pub(super) command: Vec<OsString>,
    /// Where the project file is. Empty for the current directory.
    pub(super) root: PathBuf,
    /// Where the command runs, from the root.
    pub(super) subdirectory: PathBuf,
    pub(super) variables: BTreeMap<String, String>,
    pub(super) settings: Settings,
    /// What to replay.
    pub(super) plans: Vec<SavedPlan>,
}

impl Test {
    pub(super) fn is_replay(&self) -> bool {
        !self.plans.is_empty()
    }

    /// Tells it from the other tests of this call.
    pub(super) fn title(&self) -> String {
        let plans = self.is_replay().then(|| {
            format!("{} on {}", counted(self.plans.len(), "plan"), counted(self.nodes(), "server"))
        });
        self.name.iter().cloned().chain(plans).collect::<Vec<_>>().join(", ")
    }

    pub(super) fn directory(&self) -> PathBuf {
        Path::new(".").join(&self.root).join(&self.subdirectory)
    }

    /// Its own part of a folder that the tests of a project share.
    pub(super) fn folder_in(&self, shared: &Path) -> PathBuf {
        self.name.as_ref().map_or(shared.to_owned(), |name| shared.join(name))
    }

    /// To look for words in, not to show.
    pub(super) fn command_line(&self) -> String {
        self.command.join(" ".as_ref()).to_string_lossy().into_owned()
    }

    pub(super) fn nodes(&self) -> usize {
        self.settings.nodes.map_or(1, usize::from)
    }

    pub(super) fn servers(&self) -> Result<Servers, Failure> {
        Ok(Servers {
            executable: server::find(self.settings.server.as_deref())?,
            count: self.nodes(),
            port: self.settings.port.unwrap_or(0),
            backends: self
                .settings
                .via
                .iter()
                .map(|variable| self.backend(variable))
                .collect::<Result<_, _>>()?,
        })
    }

    fn backend(&self, variable: &str) -> Result<Backend, Failure> {
        let via = Via::find(variable, &self.environment()).map_err(Failure::Argument)?;
        Ok(Backend { variable: variable.to_owned(), addresses: via.sockets })
    }

    /// The variables that its command inherits, and those of the project file.
    fn environment(&self) -> BTreeMap<String, String> {
        via::inherited().into_iter().chain(self.variables.clone()).collect()
    }

    pub(super) fn commands(&self) -> Commands {
        let Settings { setup, verify, other, serve, worker, allow_server, timeout, .. } =
            self.settings.clone();
        Commands {
            questions: Vec::new(),
            setup,
            verify,
            other,
            serve,
            worker,
            allows_any_port: allow_server.iter().any(|it| THIS_MACHINE.contains(&it.as_str())),
            variables: self.variables.keys().cloned().collect(),
            limit: timeout.unwrap_or(HOOK_LIMIT),
            start_limit: self.settings.timeout(),
        }
    }

    pub(super) fn options(&self) -> Options {
        let settings = &self.settings;
        let files = self.plans.iter().map(|plan| plan.file.clone());
        let of_locks = files.clone().filter(|file| !file.hazard.is_users_check());
        let locks = of_locks.map(|file| file.lock);
        // A lock without a known key has an empty pattern, and is looked for only if no other is named.
        let are_all_known = locks.clone().all(|pattern| !pattern.is_empty());
        let locks =
            locks.filter(|it| !it.is_empty() && (are_all_known || !settings.keys.is_empty()));
        Options {
            harness: settings.harness(),
            fails_fast: false,
            plays_all_holds: false,
            pose: settings.master_name.as_deref().map(Pose::sentinel),
            keys: locks.chain(settings.keys.clone()).collect(),
            command: self.command_line(),
            work: settings.work.clone(),
            servers: self.nodes(),
            allowed: settings.allow.clone(),
            jobs: settings.jobs(),
            service_time: settings.service_time.map(|time| time.as_micros() as Micros),
            patience: settings.patience().as_micros() as Micros,
            timeout: settings.timeout().as_micros() as Micros,
            has_virtual_time: settings.virtual_time,
            growing: Growing {
                patience: settings.virtual_time && settings.patience.is_none(),
                watch: settings.patience.is_none(),
                timeout: settings.virtual_time && settings.timeout.is_none(),
            },
            task: match settings.explore {
                _ if self.is_replay() => Task::Replay(files.collect()),
                Some(depth) => Task::Explore(depth.into()),
                None => Task::Scenarios,
            },
        }
    }

    /// A test for each set of these plans that can share the undisturbed runs.
    fn with_plans(&self, plans: Vec<SavedPlan>) -> Result<Vec<Test>, Failure> {
        let mut tests: BTreeMap<_, Test> = BTreeMap::new();
        for plan in plans {
            plan.check_fits(&self.settings)?;
            let nodes = Some(plan.file.nodes as u16);
            let work = self.settings.work.clone().or(plan.file.work.clone());
            let saved_time =
                plan.file.service_time.filter(|_| self.settings.daemon_option().is_none());
            let service_time = self.settings.service_time.or(saved_time);
            let has_more = plan.file.is_race() && plan.file.copies > 2;
            let copies = self.settings.copies.or(has_more.then_some(plan.file.copies as u8));
            let patience = self.settings.patience.or(plan.file.patience);
            let key = (nodes, work.clone(), service_time, copies, patience);
            let test = tests.entry(key).or_insert_with(|| Test {
                settings: Settings {
                    nodes,
                    work,
                    service_time,
                    copies,
                    patience,
                    ..self.settings.clone()
                },
                ..self.clone()
            });
            test.plans.push(plan);
        }
        Ok(tests.into_values().collect())
    }
}

/// At least one test.
pub(super) fn select(args: &TestArgs, project: Option<&Project>) -> Result<Vec<Test>, Failure> {
    let known = project.map_or(&[][..], |project| &project.tests);
    let names: Vec<&str> = known.iter().filter_map(|test| test.name.as_deref()).collect();
    if let Some(name) = args.names.iter().find(|name| !names.contains(&name.as_str())) {
        return Err(Failure::Argument(format!(
            "the project file has no test {name:?}; {} A command goes after --",
            suggestion(name, &names)
        )));
    }
    let is_chosen = |test: &&Test| {
        args.names.is_empty() || test.name.iter().any(|name| args.names.contains(name))
    };
    let mut chosen: Vec<Test> = known.iter().filter(is_chosen).cloned().collect();
    chosen.extend(project.is_none().then(Test::default));
    let is_alone = chosen.len() == 1;
    let mut tests = Vec::new();
    for mut test in chosen {
        test.settings = args.settings.clone().or(test.settings);
        if let Some(text) = test.settings.contradiction() {
            return Err(Failure::Argument(text));
        }
        test.settings.via = via::one_for_each_server(&test.settings.via, &test.environment());
        if !args.command.is_empty() {
            test.command.clone_from(&args.command);
        }
        if test.settings.replay.is_empty() {
            tests.push(test);
            continue;
        }
        let mut plans = plans::read(&test.settings.replay)?;
        if !args.settings.replay.is_empty() {
            plans = own_plans(&test, plans, &names, is_alone)?;
        }
        if plans.is_empty() && !args.names.is_empty() {
            return Err(Failure::Argument(format!(
                "--replay has no plan of the test {}; leave its name out",
                test.title()
            )));
        }
        tests.extend(test.with_plans(plans)?);
    }
    Ok(tests)
}

/// A plan belongs to the test after which its folder is named, or else to the only one that runs.
fn own_plans(
    test: &Test,
    plans: Vec<SavedPlan>,
    names: &[&str],
    is_alone: bool,
) -> Result<Vec<SavedPlan>, Failure> {
    let mut own = Vec::new();
    for plan in plans {
        let folder = plan.path.parent().unwrap_or(Path::new(""));
        let is_named = test.settings.replay.iter().any(|path| *path == plan.path || path == folder);
        match names.iter().find(|name| folder.ends_with(name)) {
            Some(name) if test.name.as_deref() == Some(name) => own.push(plan),
            Some(_) if !(is_alone && is_named) => {}
            _ if is_alone => own.push(plan),
            _ => {
                return Err(Failure::Argument(format!(
                    "{} could be a plan of any test; name one before --replay, or move the plan \
                     into a folder with the name of its test: {}",
                    plan.path.display(),
                    names.join(", ")
                )));
            }
        }
    }
    Ok(own)
}
