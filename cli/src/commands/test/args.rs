//! The command line of `test`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use leasehold_program_tester::{
    Allowance, Disturbance, Harness, Hazard, Layout, MAX_NODES, MAX_SCHEDULED_COPIES, ProgramKind,
    Required, check_work_regex,
};
use strum::IntoEnumIterator;

use crate::duration::positive_duration;
use crate::help::OUTPUT;

const RACES: &str = "Races";

/// The options that a test in the project file can have too.
#[derive(clap::Args, Clone, Debug, Default)]
pub(super) struct Settings {
    /// For a command that never exits: how long it runs undisturbed, from its first connection. It
    /// then gets SIGTERM
    #[arg(long = "for", value_name = "TIME", value_parser = positive_duration)]
    pub(super) service_time: Option<Duration>,
    /// The number of servers: 3 or 5 for Redlock [default: 1, or as in a description]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=MAX_NODES as i64))]
    pub(super) nodes: Option<u16>,
    /// Lines of output that are steps of work; a group may name the key [default: learned]
    #[arg(long, value_name = "REGEX", value_parser = parse_work)]
    pub(super) work: Option<String>,
    /// Disturb only these locks, such as 'orders:*'. * is any text, ? one character. Repeat for
    /// each pattern
    #[arg(long = "key", value_name = "PATTERN")]
    pub(super) keys: Vec<String>,
    /// Report this failure, but do not exit with 1 for it; with FAILURE@PATTERN, only at those
    /// locks. Repeat it, or separate names by commas
    #[arg(long, value_name = "FAILURE", value_delimiter = ',')]
    pub(super) allow: Vec<Allowance>,
    /// Exit with 1 if this failure could not be checked for, or any of them with `all`. Repeat it,
    /// or separate names by commas
    #[arg(long, value_name = "FAILURE|all", value_parser = parse_required, value_delimiter = ',')]
    #[arg(conflicts_with = "replay")]
    pub(super) require: Vec<Required>,
    /// Also try every combination of up to so many faults; 2 takes some minutes
    #[arg(long, value_name = "DEPTH", value_parser = clap::value_parser!(u8).range(1..=4))]
    pub(super) explore: Option<u8>,
    /// Play only these plans of earlier findings, or those in a directory. If a race is gone, all its
    /// schedules are played
    #[arg(long, value_name = "FILE", conflicts_with = "explore", num_args = 1..)]
    pub(super) replay: Vec<PathBuf>,
    /// The description of the program's lock. Exit with 1 if the program has a failure that `check`
    /// rules out for it
    #[arg(long, value_name = "FILE")]
    pub(super) description: Option<PathBuf>,
    /// A shell command that checks the data after the copies have run, and fails if it is wrong
    #[arg(long, value_name = "COMMAND", value_parser = parse_command, help_heading = RACES)]
    pub(super) verify: Option<String>,

    /// No text that matches may be printed twice in a run, such as 'charged order \d+'
    #[arg(long, value_name = "REGEX", value_parser = parse_once, help_heading = RACES)]
    pub(super) once: Option<String>,

    /// A shell command that resets the data before each run
    #[arg(long, value_name = "COMMAND", value_parser = parse_command, help_heading = RACES)]
    pub(super) setup: Option<String>,

    /// Also hold the requests to the local database or mock whose address is in this variable.
    /// Repeat for each
    #[arg(long, value_name = "VARIABLE", help_heading = RACES)]
    pub(super) via: Vec<String>,

    /// The shell command of the second copy, if it differs
    #[arg(long, value_name = "COMMAND", value_parser = parse_command, help_heading = RACES)]
    pub(super) other: Option<String>,

    /// A shell command that starts a web server on $LEASEHOLD_PORT; the copies are its clients
    #[arg(long, value_name = "COMMAND", value_parser = parse_command, help_heading = RACES)]
    pub(super) serve: Option<String>,

    /// A shell command that starts a queue's worker; each copy queues a job, and waits for it
    #[arg(long, value_name = "COMMAND", value_parser = parse_command, help_heading = RACES)]
    pub(super) worker: Option<String>,

    /// How many instances of the server or worker run in production. With more than 1, each copy
    /// also gets one of its own [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..), help_heading = RACES)]
    pub(super) instances: Option<u16>,

    /// Also remove the lock's key at each hold, to test fencing or idempotence
    #[arg(long, help_heading = RACES)]
    pub(super) lose_lock: bool,

    /// Also kill a copy, or its server or worker, before and after each request, let its leases expire, and start it once more
    #[arg(long, help_heading = RACES)]
    pub(super) crash: bool,

    /// Also close the connection of each request to a server of --via, before and after it has run.
    /// A copy that then fails is started once more
    #[arg(long, help_heading = RACES)]
    pub(super) fail_requests: bool,

    /// The number of copies that run before each check, up to 4 [default: 2]
    #[arg(long, value_name = "N", help_heading = RACES)]
    #[arg(value_parser = clap::value_parser!(u8).range(2..=MAX_SCHEDULED_COPIES as i64))]
    pub(super) copies: Option<u8>,

    /// Let the command use this other server without a question: HOST:PORT, HOST, or a variable that has its address. Repeat for each
    #[arg(long, value_name = "ADDRESS|VARIABLE", value_parser = super::other_servers::parse_allowed, help_heading = "Runs")]
    pub(super) allow_server: Vec<String>,
    /// The name of the primary, for a Sentinel client that does not find it otherwise
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new(), help_heading = "Runs")]
    pub(super) master_name: Option<String>,
    /// The most copies of the command at a time; 1 if they share files or other services
    /// [default: 24]
    #[arg(long, value_name = "N", help_heading = "Runs")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(super) jobs: Option<u16>,
    /// The port of the first server, for a program with a fixed address; runs then take turns
    #[arg(long, value_parser = clap::value_parser!(u16).range(..=65_000), help_heading = "Runs")]
    pub(super) port: Option<u16>,
    /// Skip the time in which everything sleeps, so that a long TTL costs little. Needs Linux on x86-64
    #[arg(long, help_heading = "Runs")]
    pub(super) virtual_time: bool,
    /// How long the program gets to give up on a lock that is taken or unreachable [default: 10s;
    /// in virtual time, at least 5 TTLs, and 10m for one denied copy]
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    #[arg(help_heading = "Runs")]
    pub(super) patience: Option<Duration>,
    /// End a run after this time. No scenario waits for a TTL above a quarter of it, or with --for
    /// above all of it [default: 5m; in virtual time, at least 30 TTLs]
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    #[arg(help_heading = "Runs")]
    pub(super) timeout: Option<Duration>,
    /// The server to start: redis, valkey, or the name or path of a program [default: redis-server
    /// or valkey-server from PATH]
    #[arg(long, value_name = "PROGRAM", help_heading = "Runs")]
    pub(super) server: Option<PathBuf>,
}

impl Settings {
    pub(super) fn jobs(&self) -> usize {
        if self.port.unwrap_or(0) == 0 { self.jobs.unwrap_or(24).into() } else { 1 }
    }

    pub(super) fn patience(&self) -> Duration {
        self.patience.unwrap_or(Duration::from_secs(10))
    }

    pub(super) fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(300))
    }

    /// The option that starts a program once for all runs.
    pub(super) fn daemon_option(&self) -> Option<&'static str> {
        self.serve.as_ref().map(|_| "--serve").or(self.worker.as_ref().map(|_| "--worker"))
    }

    pub(super) fn harness(&self) -> Harness {
        let flags = [
            (Disturbance::LoseLock, self.lose_lock),
            (Disturbance::Crash, self.crash),
            (Disturbance::FailRequests, self.fail_requests),
        ];
        let layout = if self.instances == Some(1) { Layout::Single } else { Layout::Shared };
        Harness {
            kind: match (&self.worker, &self.serve) {
                (Some(_), _) => ProgramKind::Worker(layout),
                (None, Some(_)) => ProgramKind::Server(layout),
                (None, None) => ProgramKind::Job,
            },
            has_setup: self.setup.is_some(),
            has_verify: self.verify.is_some(),
            once: self.once.clone(),
            via: self.via.clone(),
            has_other: self.other.is_some(),
            has_fixed_port: self.port.unwrap_or(0) != 0,
            disturbances: flags
                .into_iter()
                .filter(|(_, is_set)| *is_set)
                .map(|(it, _)| it)
                .collect(),
            copies: self.copies.map(usize::from),
        }
    }

    /// The options for races that have a value, each with its name.
    pub(super) fn race_options(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let single = [
            ("setup", &self.setup),
            ("verify", &self.verify),
            ("once", &self.once),
            ("other", &self.other),
            ("serve", &self.serve),
            ("worker", &self.worker),
        ];
        let single = single.into_iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
        single.chain(self.via.iter().map(|variable| ("via", variable)))
    }

    /// Why these options do not go together. Some may come from the project file.
    pub(super) fn contradiction(&self) -> Option<String> {
        let harness = self.harness();
        let required =
            Hazard::iter().filter(|hazard| self.require.contains(&Required::One(*hazard)));
        let mut unchecked = required.filter(|hazard| !harness.hazards().contains(hazard));
        let not_for_servers = [
            ("--for", self.service_time.is_some()),
            ("--work", self.work.is_some()),
            ("--explore", self.explore.is_some()),
        ];
        let options = harness.disturbances.iter().map(|disturbance| disturbance.words().option);
        let needs_check = options.chain(self.copies.map(|_| "copies")).next();
        if let Some(daemon) = self.daemon_option()
            && let Some((option, _)) = not_for_servers.iter().find(|(_, is_given)| *is_given)
        {
            Some(format!("{daemon} excludes {option}; leave one of them out"))
        } else if self.instances.is_some() && self.daemon_option().is_none() {
            Some("--instances needs --serve or --worker; add one, or leave it out".to_owned())
        } else if self.lose_lock && self.service_time.is_some() {
            Some("--lose-lock excludes --for; test a single job of the service".to_owned())
        } else if let Some(option) = needs_check.filter(|_| !harness.has_check()) {
            Some(format!("--{option} needs a check; add --verify or --once"))
        } else if self.fail_requests && self.via.is_empty() {
            Some(
                "--fail-requests needs a database or a mock; name its variable with --via"
                    .to_owned(),
            )
        } else if self.explore.is_some() && harness.has_check() && self.work.is_none() {
            Some(
                "beside --verify or --once, --explore needs steps of work; name them with --work"
                    .to_owned(),
            )
        } else {
            unchecked.find_map(|hazard| {
                Some(format!("--require {hazard} needs a check; add {}", hazard.option()?))
            })
        }
    }

    /// These, with those of the project file where they say nothing.
    pub(super) fn or(self, mut file: Settings) -> Settings {
        fn or<T>(own: Vec<T>, other: Vec<T>) -> Vec<T> {
            if own.is_empty() { other } else { own }
        }
        if !self.replay.is_empty() {
            // A plan has its own servers, and also its own lock, unless it is that of a race.
            let has_check = file.verify.is_some() || file.once.is_some();
            file = Settings {
                keys: if has_check { file.keys } else { Vec::new() },
                require: Vec::new(),
                explore: None,
                nodes: None,
                ..file
            };
        } else if self.excludes_replay() {
            file.replay.clear();
        }
        Settings {
            service_time: self.service_time.or(file.service_time),
            nodes: self.nodes.or(file.nodes),
            work: self.work.or(file.work),
            keys: or(self.keys, file.keys),
            allow: or(self.allow, file.allow),
            require: or(self.require, file.require),
            explore: self.explore.or(file.explore),
            replay: or(self.replay, file.replay),
            description: self.description.or(file.description),
            verify: self.verify.or(file.verify),
            once: self.once.or(file.once),
            setup: self.setup.or(file.setup),
            other: self.other.or(file.other),
            serve: self.serve.or(file.serve),
            worker: self.worker.or(file.worker),
            via: or(self.via, file.via),
            lose_lock: self.lose_lock || file.lose_lock,
            crash: self.crash || file.crash,
            fail_requests: self.fail_requests || file.fail_requests,
            copies: self.copies.or(file.copies),
            instances: self.instances.or(file.instances),
            allow_server: [self.allow_server, file.allow_server].concat(),
            master_name: self.master_name.or(file.master_name),
            jobs: self.jobs.or(file.jobs),
            port: self.port.or(file.port),
            virtual_time: self.virtual_time || file.virtual_time,
            patience: self.patience.or(file.patience),
            timeout: self.timeout.or(file.timeout),
            server: self.server.or(file.server),
        }
    }

    pub(super) fn excludes_replay(&self) -> bool {
        !self.keys.is_empty() || !self.require.is_empty() || self.explore.is_some()
    }
}

/// Options of `leasehold test`.
#[derive(clap::Args, Debug, Default)]
pub(crate) struct TestArgs {
    /// Tests of the project file. Without a name or a command, all of them run
    #[arg(value_name = "NAME")]
    pub(super) names: Vec<String>,
    /// The project file [default: leasehold.toml, here or further up in the repository]
    #[arg(long, value_name = "FILE")]
    pub(super) project: Option<PathBuf>,
    #[command(flatten)]
    pub(super) settings: Settings,
    /// Show every hazard and note, and the whole timeline of each finding
    #[arg(long, short, help_heading = OUTPUT)]
    pub(super) verbose: bool,
    /// Whether these options were given to `init`.
    #[arg(skip)]
    pub(super) is_init: bool,
    /// Where to save the plan of each finding [default: counterexamples]
    #[arg(long, value_name = "DIR", help_heading = OUTPUT)]
    pub(super) save: Option<PathBuf>,
    /// Write a page with a timeline for each finding
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub(super) html: Option<PathBuf>,
    /// Write the results as JUnit XML, with a test for each hazard
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    pub(super) junit: Option<PathBuf>,
    /// Keep the logs of each run, with what really happened, to measure `diagnose`
    #[arg(long, value_name = "DIR", hide = true)]
    pub(super) keep_logs: Option<PathBuf>,
    /// End the test at the first error that is confirmed
    #[arg(long, help_heading = "Runs")]
    pub(super) fail_fast: bool,
    /// Also play the holds that are equivalent to others, to test that reduction
    #[arg(long, hide = true)]
    pub(super) all_holds: bool,
    /// Print JSON instead of text
    #[arg(long, help_heading = OUTPUT)]
    pub(super) json: bool,
    /// Do not show progress
    #[arg(long, help_heading = OUTPUT)]
    pub(super) quiet: bool,
    /// A job, service or test suite that takes a lock, and its arguments
    #[arg(last = true, value_name = "COMMAND")]
    pub(super) command: Vec<OsString>,
}

fn parse_required(text: &str) -> Result<Required, String> {
    if text.eq_ignore_ascii_case("all") {
        return Ok(Required::All);
    }
    let hazard = text.parse()?;
    if Hazard::iter().any(|listed| listed == hazard) {
        Ok(Required::One(hazard))
    } else {
        Err(format!("no scenario aims at {text}; name a hazard, or all"))
    }
}

/// An empty command would always succeed.
fn parse_command(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() {
        Err("the command is empty; write a line for the shell")
    } else {
        Ok(text.to_owned())
    }
}

fn parse_work(text: &str) -> Result<String, String> {
    check_work_regex(text).map(|()| text.to_owned())
}

fn parse_once(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Err(
            r"it is empty; write the text that must not come twice, such as 'charged order \d+'"
                .to_owned(),
        );
    }
    parse_work(text)
}
