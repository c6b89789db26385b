//! The libraries, and how their programs are built.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::Command;
use std::sync::Mutex;

use leasehold_interop::Paths;
use leasehold_tests::library_paths;

type Build = fn(&Paths) -> Result<Vec<OsString>, String>;

/// The command line of a program in `tests/interop`.
#[derive(Clone)]
pub(super) struct Program(Vec<OsString>);

impl Program {
    /// Builds the program once for all tests. `None` means that the test is skipped.
    pub(super) fn build(name: &'static str, build: Build) -> Option<Program> {
        static BUILT: Mutex<BTreeMap<&str, Result<Program, String>>> = Mutex::new(BTreeMap::new());
        let build = || build(&library_paths()).map(Program);
        let program = BUILT.lock().unwrap().entry(name).or_insert_with(build).clone();
        if let Err(why) = &program {
            leasehold_tests::skip(&format!("{name}: {why}"));
        }
        program.ok()
    }

    pub(super) fn command(&self) -> Command {
        let mut command = Command::new(&self.0[0]);
        command.args(&self.0[1..]);
        command
    }

    pub(super) fn with_arguments(&self, arguments: &[&str]) -> Vec<OsString> {
        self.0.iter().cloned().chain(arguments.iter().map(OsString::from)).collect()
    }
}

/// A lock library whose step program is built.
#[derive(Clone)]
pub(super) struct Library {
    pub(super) program: Program,
    /// The program's argument OPTION.
    pub(super) option: &'static str,
    /// The number of servers.
    pub(super) nodes: usize,
    /// How the error of a renewal starts if the key is missing.
    pub(super) renewal_error: &'static str,
}

impl Library {
    /// `None` means that the test is skipped.
    pub(super) fn build(name: &'static str) -> Option<Library> {
        let library = |nodes, renewal_error, build: Build| {
            let program = Program::build(name, build)?;
            Some(Library { program, option: "plain", nodes, renewal_error })
        };
        match name {
            "go-redsync" => library(3, "lock already taken, locked nodes: [", |paths| {
                paths.go_program("go-redsync/steps")
            }),
            "bsm-redislock" => {
                library(1, "redislock: not obtained", |paths| paths.go_program("bsm-redislock"))
            }
            "redis-py" => library(1, "Cannot reacquire a lock that's no longer owned", |paths| {
                paths.redis_py_program("steps.py")
            }),
            "node-redlock" => library(
                3,
                "The operation was unable to achieve a quorum during its retry window.",
                |paths| paths.node_redlock_program("steps.js"),
            ),
            "rslock" => {
                library(3, "Resource is unavailable", |paths| paths.rslock_program("steps"))
            }
            _ => panic!("unknown library {name}"),
        }
    }

    /// go-redsync with `WithSetNXOnExtend`.
    pub(super) fn with_set_nx_on_extend(&self) -> Library {
        Library { option: "set-nx-on-extend", ..self.clone() }
    }
}
