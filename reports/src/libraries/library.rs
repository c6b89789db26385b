//! The lock libraries to compare.

use std::ffi::OsString;

use serde::Serialize;

use super::{Faults, Options, Workload};

/// A lock library and its configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Library {
    Leasehold,
    /// This library without its restart guard.
    LeaseholdUnguarded,
    /// go-redsync with go-redis, as in its issue #158.
    GoRedsync,
    /// go-redsync with the option `WithSetNXOnExtend`.
    GoRedsyncSetNx,
    /// The Rust crate rslock.
    Rslock,
    /// node-redlock with ioredis.
    NodeRedlock,
}

const ALL_TRIALS: [(Workload, Faults); 7] = [
    (Workload::Renew, Faults::Delays),
    (Workload::Renew, Faults::Mixed),
    (Workload::Renew, Faults::SilentConnections),
    (Workload::Contend, Faults::Delays),
    (Workload::Contend, Faults::Mixed),
    (Workload::Contend, Faults::SilentConnections),
    (Workload::Contend, Faults::Restarts),
];

impl Library {
    pub const ALL: [Library; 6] = [
        Library::Leasehold,
        Library::LeaseholdUnguarded,
        Library::GoRedsync,
        Library::GoRedsyncSetNx,
        Library::Rslock,
        Library::NodeRedlock,
    ];

    /// The name and version of the library, and its configuration.
    pub fn name(self) -> &'static str {
        match self {
            Library::Leasehold => "leasehold",
            Library::LeaseholdUnguarded => "leasehold, no restart guard",
            Library::GoRedsync => "go-redsync 4.16.0",
            Library::GoRedsyncSetNx => "go-redsync 4.16.0, SetNXOnExtend",
            Library::Rslock => "rslock 0.10.0",
            Library::NodeRedlock => "node-redlock 5.0.0-beta.2",
        }
    }

    pub fn is_leasehold(self) -> bool {
        matches!(self, Library::Leasehold | Library::LeaseholdUnguarded)
    }

    /// The trials in which this configuration makes a difference.
    pub fn trials(self) -> &'static [(Workload, Faults)] {
        match self {
            Library::LeaseholdUnguarded => &ALL_TRIALS[6..],
            Library::GoRedsyncSetNx => &ALL_TRIALS[..2],
            Library::Leasehold | Library::GoRedsync | Library::Rslock | Library::NodeRedlock => {
                &ALL_TRIALS
            }
        }
    }

    /// The OPTION argument of the library's program.
    pub(super) fn option(self, faults: Faults) -> &'static str {
        match self {
            // Without restarts the guard would only delay the first acquisition.
            Library::Leasehold if faults == Faults::Restarts => "guard",
            Library::Leasehold | Library::LeaseholdUnguarded => "no-guard",
            Library::GoRedsyncSetNx => "set-nx-on-extend",
            Library::GoRedsync | Library::Rslock | Library::NodeRedlock => "plain",
        }
    }

    /// Builds the library's program if necessary. Returns its command line, or why it cannot be built.
    pub(super) fn program(self, options: &Options) -> Result<Vec<OsString>, String> {
        let paths = &options.paths;
        match self {
            Library::Leasehold | Library::LeaseholdUnguarded => Ok(options.ours.clone()),
            Library::GoRedsync | Library::GoRedsyncSetNx => paths.go_program("go-redsync"),
            Library::Rslock => paths.rslock_program("leasehold-interop-rslock"),
            Library::NodeRedlock => paths.node_redlock_program("workload.js"),
        }
    }
}
