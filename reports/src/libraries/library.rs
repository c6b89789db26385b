//! The lock libraries to compare.

use std::ffi::OsString;

use serde::Serialize;
use strum::{IntoStaticStr, VariantArray};

use super::{Faults, Options, Workload};

/// A lock library and its configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[derive(IntoStaticStr, VariantArray)]
pub enum Library {
    #[strum(serialize = "leasehold")]
    Leasehold,
    /// This library without its restart guard.
    #[strum(serialize = "leasehold, no restart guard")]
    LeaseholdUnguarded,
    /// go-redsync with go-redis, as in its issue #158.
    #[strum(serialize = "go-redsync 4.16.0")]
    GoRedsync,
    /// go-redsync with the option `WithSetNXOnExtend`.
    #[strum(serialize = "go-redsync 4.16.0, SetNXOnExtend")]
    GoRedsyncSetNx,
    /// The Rust crate rslock.
    #[strum(serialize = "rslock 0.10.0")]
    Rslock,
    /// node-redlock with ioredis.
    #[strum(serialize = "node-redlock 5.0.0-beta.2")]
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
    /// The name and version of the library, and its configuration.
    pub fn name(self) -> &'static str {
        self.into()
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
