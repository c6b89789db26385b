//! Loads a run from a file or a seed, and shows its steps and failures: for `replay` and `shrink`.

#[cfg(servers)]
pub(crate) mod client_run;
pub(crate) mod findings;
pub(crate) mod ignored;
#[cfg(servers)]
pub(crate) mod plan;
pub(crate) mod source;
pub(crate) mod timeline;
