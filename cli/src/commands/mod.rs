//! One module for each command. What several commands share lies outside this folder.

pub(crate) mod advise;
pub(crate) mod check;
pub(crate) mod completions;
pub(crate) mod conform;
pub(crate) mod diagnose;
#[cfg(servers)]
pub(crate) mod doctor;
pub(crate) mod explain;
pub(crate) mod explore;
#[cfg(servers)]
pub(crate) mod fake;
#[cfg(servers)]
pub(crate) mod for_servers;
pub(crate) mod init;
pub(crate) mod man;
pub(crate) mod merge;
#[cfg(servers)]
pub(crate) mod proxy;
pub(crate) mod replay;
#[cfg(servers)]
pub(crate) mod run;
pub(crate) mod shrink;
pub(crate) mod sim;
#[cfg(servers)]
pub(crate) mod soak;
#[cfg(servers)]
pub(crate) mod status;
#[cfg(servers)]
pub(crate) mod test;
#[cfg(servers)]
pub(crate) mod validate;
#[cfg(servers)]
pub(crate) mod worker;
