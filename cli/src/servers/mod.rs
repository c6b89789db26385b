//! What the commands for real Redis servers share. Like them, it is behind the cargo feature `servers`:
//! the other commands compile in half the time without it.

pub(crate) mod connection;
pub(crate) mod faults;
pub(crate) mod saved_logs;
pub(crate) mod shutdown;
pub(crate) mod worker;

use std::path::Path;

use leasehold::{BadUrl, Endpoint};
use leasehold_test_servers::TestServerError;
use leasehold_world::ReplayError;

use crate::exit::Failure;

impl From<TestServerError> for Failure {
    fn from(error: TestServerError) -> Self {
        Failure::Server(error.to_string())
    }
}

impl From<leasehold_processes::Error> for Failure {
    fn from(error: leasehold_processes::Error) -> Self {
        use leasehold_processes::Error;
        match error {
            Error::Unusable(text) => Failure::Argument(text),
            Error::Command(text) => Failure::Command(text),
            Error::System(text) => Failure::Server(text),
            Error::Json(error) => Failure::Json(error),
        }
    }
}

impl From<leasehold_capture::Error> for Failure {
    fn from(error: leasehold_capture::Error) -> Self {
        use leasehold_capture::Error;
        match error {
            Error::Nodes(text) => Failure::Argument(text),
            Error::Server(_) | Error::Signals(_) => Failure::Server(error.to_string()),
            Error::Write { path, error } => Failure::Write { path, error },
        }
    }
}

/// Parses the URLs of Redis servers. Those without a password get that of `REDISCLI_AUTH`, the
/// variable that redis-cli reads.
pub(crate) fn endpoints(urls: &[String]) -> Result<Vec<Endpoint>, BadUrl> {
    let password = std::env::var("REDISCLI_AUTH").ok().filter(|password| !password.is_empty());
    let with_password = |endpoint: Endpoint| match &password {
        Some(password) => endpoint.with_password(password),
        None => endpoint,
    };
    urls.iter().map(|url| Endpoint::parse(url).map(with_password)).collect()
}

/// The failure of a trace that could not be replayed on servers.
pub(crate) fn replay_failure(path: &Path, error: TestServerError) -> Failure {
    if let TestServerError::Replay(cause) = &error
        && let Some(error) = cause.downcast_ref::<ReplayError>()
    {
        Failure::Replay { path: path.to_owned(), error: error.clone() }
    } else {
        Failure::Server(format!("{}: {error}", path.display()))
    }
}

pub(crate) fn parse_key(key: &str) -> Result<String, &'static str> {
    if key.is_empty() {
        return Err("the key must not be empty; if it comes from a variable, check that it is set");
    }
    Ok(key.to_owned())
}
