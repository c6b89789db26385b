//! Lets `proxy` and `fake` serve until a signal comes or their time is over.

use std::time::Duration;

use leasehold_test_servers::RigError;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::sleep;

use crate::exit::Failure;

/// The signals that end a command.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// From now on these signals do not end the process.
    pub(crate) fn new() -> Result<Signals, Failure> {
        let catch =
            |kind| signal(kind).map_err(|error| RigError::System { what: "signals", error });
        let (interrupt, terminate) = (SignalKind::interrupt(), SignalKind::terminate());
        Ok(Signals { interrupt: catch(interrupt)?, terminate: catch(terminate)? })
    }
}

/// Waits for a signal, or until the time is over.
pub(crate) async fn wait(mut signals: Signals, duration: Duration) {
    tokio::select! {
        _ = signals.interrupt.recv() => {}
        _ = signals.terminate.recv() => {}
        () = sleep(duration) => {}
    }
}
