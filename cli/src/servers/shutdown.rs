//! Lets `proxy` and `fake` serve until a signal comes or their time is over.

use std::time::Duration;

use leasehold_processes::job::signals::Arrivals;
use leasehold_test_servers::TestServerError;
use tokio::time::sleep;

use crate::exit::Failure;

/// The signals that end a command.
pub(crate) struct Signals(Arrivals);

impl Signals {
    /// From now on these signals do not end the process.
    pub(crate) fn new() -> Result<Signals, Failure> {
        let arrivals = Arrivals::of_requests_to_end();
        Ok(Signals(arrivals.map_err(|error| TestServerError::System { what: "signals", error })?))
    }
}

/// Waits for a signal, or until the time is over.
pub(crate) async fn wait(mut signals: Signals, duration: Duration) {
    tokio::select! {
        () = signals.0.next() => {}
        () = sleep(duration) => {}
    }
}
