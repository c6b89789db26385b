//! Runs the complete library on simulated Redis nodes, in virtual time.
//!
//! Only the sockets are replaced. A [`Plan`] determines a run: the nodes, the clients, what they do and
//! which faults occur when. A seed gives a plan, and the same plan always gives the same run.
//! [`simulate`] checks what users rely on; [`ViolationKind`] lists it. [`shrink`](shrink()) reduces the
//! plan of a failing run to what causes the failure.

mod campaign;
mod deployment;
mod episode;
mod events;
mod fault;
mod health;
mod holders;
mod monitor;
mod plan;
mod run;
mod shrink;
mod stats;
mod story;
mod tickets;
mod timeline;
mod workload;

pub use campaign::{Options, Results, campaign};
pub use deployment::history::Cause;
pub use deployment::{Deployment, Topology};
pub use episode::Episode;
pub use episode::feature::Feature;
pub use fault::{Fault, FaultKind};
pub use monitor::{Predicted, Violation, ViolationKind};
pub use plan::{ClientEnd, ClientPlan, EndKind, Pause, Plan, PlanError, Request};
pub use run::{Outcome, replay, simulate};
pub use shrink::{shrink, shrink_predicted};
pub use stats::{Situation, Stats};
pub use timeline::Entry;
pub use workload::cancel_after;
