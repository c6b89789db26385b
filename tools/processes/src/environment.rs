//! What all commands of a run are told: addresses, a port and two folders.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::rc::Rc;

use leasehold_program_tester::{Endpoints, Harness, MAX_SCHEDULED_COPIES};
use tempfile::TempDir;

use crate::command;
use crate::hooks::Commands;
use crate::job::Job;
use crate::origins::Inquiry;
use crate::variables::{SPRING, expand, is_spring};
use crate::via::{self, Via};

/// The copies, in the names of their logs.
pub(crate) const COPIES: [&str; MAX_SCHEDULED_COPIES] = ["A", "B", "C", "D"];
/// Tells whose a process is, where the address of its proxy cannot.
const OWNER: &str = "LEASEHOLD_OWNER";

pub(crate) struct Environment {
    /// A program that is killed cannot remove its temporary files, so they are in here too.
    folder: TempDir,
    harness: Harness,
    /// The names in the project file's `env`. This process has their values.
    variables: Vec<String>,
    /// The servers of `--via`, in the order of their proxies.
    via: Vec<Via>,
    /// The port of each instance of the web server. Without one, each command gets a port of its own.
    ports: RefCell<BTreeMap<usize, u16>>,
    has_web_server: bool,
    /// In a run that looks for the origins of requests.
    pub(crate) inquiry: Option<Rc<Inquiry>>,
}

/// One command to start.
pub(crate) struct Launch<'a> {
    /// Differs between the commands of a run.
    pub(crate) name: &'a str,
    pub(crate) command: &'a [OsString],
    /// The number of the web server whose port it gets.
    pub(crate) instance: usize,
    pub(crate) endpoints: &'a Endpoints,
    pub(crate) output: &'a File,
    /// For `--verify`: the exit codes of the copies.
    pub(crate) exits: Option<&'a str>,
}

pub(crate) fn shell(line: &str) -> Vec<OsString> {
    ["sh", "-c", line].map(OsString::from).to_vec()
}

fn free_port() -> io::Result<u16> {
    Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port())
}

impl Environment {
    pub(crate) fn new(harness: &Harness, commands: &Commands) -> io::Result<Environment> {
        let folder = tempfile::Builder::new().prefix("leasehold-").tempdir()?;
        let inherited = via::inherited();
        let via = harness.via.iter().map(|name| Via::find(name, &inherited));
        let inquiry = commands
            .questions
            .first()
            .map(|first| Inquiry::new(folder.path().join("origins"), *first));
        Ok(Environment {
            inquiry: inquiry.transpose()?,
            folder,
            harness: harness.clone(),
            variables: commands.variables.clone(),
            via: via.collect::<Result<_, _>>().map_err(io::Error::other)?,
            ports: RefCell::default(),
            has_web_server: commands.serve.is_some(),
        })
    }

    /// The `$LEASEHOLD_PORT` of an instance. It is chosen only when it is needed, or another program might take it.
    pub(crate) fn port(&self, instance: usize) -> io::Result<u16> {
        match self.ports.borrow_mut().entry(instance) {
            _ if !self.has_web_server => free_port(),
            Entry::Occupied(known) => Ok(*known.get()),
            Entry::Vacant(place) => Ok(*place.insert(free_port()?)),
        }
    }

    /// Gives up the port of an instance that has ended.
    pub(crate) fn forget_port(&self, instance: usize) {
        self.ports.borrow_mut().remove(&instance);
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Empties the shared folder and the logs.
    pub(crate) fn clear(&self) -> io::Result<()> {
        empty(&self.path("state"))?;
        empty(&self.path("logs"))?;
        (0..self.harness.copies()).try_for_each(|copy| self.log_of(copy).map(drop))
    }

    /// The file in which `--verify` finds the output of a copy.
    pub(crate) fn log_of(&self, copy: usize) -> io::Result<File> {
        File::create(self.path("logs").join(COPIES[copy]).with_extension("out"))
    }

    /// The file in which `--verify` finds the output of all web servers, or of all workers.
    pub(crate) fn log_of_daemon(&self, name: &str) -> io::Result<File> {
        File::options()
            .create(true)
            .append(true)
            .open(self.path("logs").join(name).with_extension("log"))
    }

    /// Sets the variables that repeat what `command` has been given so far.
    fn derive_variables(&self, command: &mut Command) {
        let value_in = |command: &Command, name: &str| match command
            .get_envs()
            .find(|(own, _)| *own == name)
        {
            Some((_, value)) => Some(value?.to_string_lossy().into_owned()),
            // `--setup` and `--verify` reach these servers directly.
            None => self.via.iter().find_map(|via| via.value_of(name)),
        };
        for (name, source) in SPRING {
            command.envs(value_in(command, source).map(|value| (name, value)));
        }
        // Spring prefers a URL, so ours would hide a host or port that the project sets.
        for name in self.variables.iter().filter(|name| is_spring(name)) {
            if let Some((prefix, "HOST" | "PORT")) = name.rsplit_once('_') {
                command.env_remove(format!("{prefix}_URL"));
            }
        }
        let own = self
            .variables
            .iter()
            .filter(|name| is_spring(name) || value_in(command, name).is_none());
        let expanded = own.filter_map(|name| {
            Some((name, expand(&std::env::var(name).ok()?, |other| value_in(command, other))))
        });
        command.envs(Vec::from_iter(expanded));
    }

    pub(crate) fn start(&self, launch: &Launch<'_>) -> io::Result<Job> {
        let Launch { name, endpoints, output, .. } = launch;
        let port = self.port(launch.instance)?;
        fs::create_dir_all(self.path(name))?;
        let mark = self.harness.takes_turns().then(|| format!("{OWNER}={name}"));
        command::start(launch.command, &endpoints.redis, mark, |command| {
            command
                .env("TMPDIR", self.path(name))
                .env("LEASEHOLD_PORT", port.to_string())
                .env(OWNER, name);
            // `test` has started these servers as new ones, and never restarts them.
            let ports: Vec<_> = endpoints.redis.iter().map(|it| it.port().to_string()).collect();
            command.env("LEASEHOLD_FRESH_PORTS", ports.join(","));
            command
                .env("LEASEHOLD_STATE", self.path("state"))
                .env("LEASEHOLD_LOGS", self.path("logs"));
            command.envs(launch.exits.map(|exits| ("LEASEHOLD_EXITS", exits)));
            for (via, port) in self.via.iter().zip(&endpoints.backends) {
                command.envs(via.redirected(*port));
            }
            self.derive_variables(command);
            self.inquiry.iter().for_each(|inquiry| inquiry.prepare(command));
            command.env("NO_COLOR", "1").env("TERM", "dumb").stdin(Stdio::null());
            command.stdout(output.try_clone()?).stderr(output.try_clone()?);
            Ok(())
        })
    }
}

/// The folder itself stays, because it may be the working directory of a web server or worker.
fn empty(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    folder.read_dir()?.try_for_each(|entry| {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())
        } else {
            fs::remove_file(entry.path())
        }
    })
}
