//! Sweeps: the same check for every combination of a few constants.
//!
//! A verdict applies to one scope. A sweep shows at which values it changes: each cell is a small
//! scope that is searched completely, and the result is compared with the prediction of the theory.

mod drift;
pub(crate) mod report;
mod restart;
mod timeout;
mod topologies;

use std::fmt;

use leasehold_model::sweep_cell::{Expected, SweepCell};
use leasehold_protocol::Span;
use leasehold_world::{Role, Settings};

/// The sweeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum SweepKind {
    /// Exclusion, by drift margin and clock slips
    Drift,
    /// Exclusion, by the restart delay of a server that loses its data
    Restart,
    /// Every property, by node timeout and release timeout
    Timeout,
    /// Exclusion, by deployment of the servers and fault
    Topologies,
}

impl SweepKind {
    /// Returns the tables with all cells to search.
    pub fn sweep(self) -> Sweep {
        match self {
            SweepKind::Drift => drift::sweep(),
            SweepKind::Restart => restart::sweep(),
            SweepKind::Timeout => timeout::sweep(),
            SweepKind::Topologies => topologies::sweep(),
        }
    }
}

/// Its name on the command line, and that of its file.
impl fmt::Display for SweepKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}").to_lowercase())
    }
}

/// The cells of one report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sweep {
    pub title: &'static str,
    /// What varies and what is expected, in paragraphs.
    pub description: Vec<String>,
    /// The constant on the horizontal axis.
    pub x_label: &'static str,
    /// The constant on the vertical axis.
    pub y_label: &'static str,
    pub tables: Vec<Table>,
}

/// A table in which two constants vary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    /// The other constants.
    pub title: String,
    /// The values on the horizontal axis.
    pub x_ticks: Vec<String>,
    /// The values on the vertical axis, from bottom to top.
    pub y_ticks: Vec<String>,
    /// The cells. Impossible combinations are missing.
    pub cells: Vec<SweepCell>,
}

/// The library's protocol on `nodes` nodes, with clients that acquire once and hold until the lease
/// expires.
fn base_settings(nodes: u8, ttl: Span, ttls: &[Option<Span>]) -> Settings {
    let role = |&ttl: &Option<Span>| Role { starts: 1, ttl, ..Role::default() };
    Settings { nodes, ttl, roles: ttls.iter().map(role).collect(), ..Settings::default() }
}

fn labels(values: impl IntoIterator<Item = impl fmt::Display>) -> Vec<String> {
    values.into_iter().map(|value| value.to_string()).collect()
}
