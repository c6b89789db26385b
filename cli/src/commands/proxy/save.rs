//! `proxy --save`: the recordings of all servers.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use leasehold_capture::saved_logs::{self, create_private};
use leasehold_history::{HiddenKeys, Recorder};
use leasehold_test_servers::proxy::{Recorded, Recording, Trouble};
use leasehold_world::counted;
use serde::Serialize;

use crate::exit::{Failure, print_warning};

/// The recording of one server.
pub(super) struct Log {
    path: PathBuf,
    salt: u128,
    pub(super) recording: Recording,
}

/// A finished recording, as it is printed.
#[derive(Serialize)]
pub(super) struct Saved {
    file: String,
    /// Commands that were left out because the disk had fallen behind.
    dropped: u64,
    /// Whether commands were left out because their connection could not be followed.
    unreadable: bool,
    /// Why the file ends early.
    error: Option<String>,
}

/// Starts a recording for each server. They share a salt, so that a token has one hash in all.
pub(super) fn start(folder: &Path, servers: usize, keys: &[String]) -> Result<Vec<Log>, Failure> {
    // At a limit on the size of files, the write must fail rather than end the proxy.
    signal_hook::flag::register(signal_hook::consts::SIGXFSZ, Arc::default())
        .map_err(|error| Failure::Server(format!("cannot handle signals: {error}")))?;
    let salt = saved_logs::salt();
    let start = |node| {
        let path = saved_logs::path(folder, node, servers);
        let file =
            create_private(&path).map_err(|error| Failure::Write { path: path.clone(), error })?;
        let name = path.display().to_string();
        let report = move |trouble: Trouble<'_>| {
            print_warning(&match trouble {
                Trouble::Behind => format!("{name}: writing has fallen behind, so it has gaps"),
                Trouble::Failed(error) => format!("{name} ends here, but traffic goes on: {error}"),
            });
        };
        let recording = Recording::start(Recorder::new(salt, keys.to_vec()), file, report)?;
        Ok(Log { path, salt, recording })
    };
    (0..servers).map(start).collect()
}

/// Writes the rest of each log, and gives the locks their names back. Also returns the failure with which the command
/// ends, if there is one.
pub(super) fn finish(logs: Vec<Log>) -> (Vec<Saved>, Option<Failure>) {
    let hidden_keys = HiddenKeys::new(logs.first().map_or(0, |log| log.salt), &[]);
    let logs = Vec::from_iter(logs.into_iter().map(|log| (log.path, log.recording.finish())));
    // A key must have one name in all logs, even if only one server has seen its token compared.
    let locks = logs.iter().flat_map(|(_, recorded)| recorded.written.iter().flatten());
    let readable = hidden_keys.readable(locks);
    let mut saved = Vec::new();
    let mut first_failure = None;
    for (path, Recorded { dropped, has_unreadable, written, .. }) in logs {
        let revealed = saved_logs::reveal(&path, &readable);
        let error = written.and(revealed).err();
        saved.push(Saved {
            file: path.display().to_string(),
            dropped,
            unreadable: has_unreadable,
            error: error.as_ref().map(ToString::to_string),
        });
        first_failure = first_failure.or(error.map(|error| Failure::Write { path, error }));
    }
    (saved, first_failure)
}

impl Log {
    /// Removes the log of a proxy that could not start, so that the same command can be tried again.
    pub(super) fn discard(self) {
        drop(self.recording.finish());
        // Why the proxy could not start is the error to report.
        let _ = std::fs::remove_file(self.path);
    }
}

impl Saved {
    /// What the file lacks.
    pub(super) fn gaps(&self) -> impl Iterator<Item = String> {
        let Saved { file, dropped, unreadable, error } = self;
        let behind = (*dropped > 0 && error.is_none()).then(|| {
            let commands = counted(*dropped, "command");
            format!("{file} lacks up to {commands}: writing fell behind. Use a faster disk.")
        });
        let unreadable = unreadable.then(|| {
            format!(
                "{file} has gaps: the replies of a connection could not be followed. Clients must \
                 connect to the proxy without TLS, and send no inline commands."
            )
        });
        behind.into_iter().chain(unreadable)
    }
}
