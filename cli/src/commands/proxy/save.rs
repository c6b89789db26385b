//! `proxy --save`: the recordings of all servers.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use leasehold_capture::saved_logs::{self, create_private};
use leasehold_history::Recorder;
use leasehold_test_servers::proxy::{Recorded, Recording, Trouble};
use leasehold_world::counted;
use serde::Serialize;

use crate::exit::{Failure, print_warning};

/// The recording of one server.
pub(super) struct Log {
    path: PathBuf,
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
        Ok(Log { path, recording })
    };
    (0..servers).map(start).collect()
}

impl Log {
    /// Writes the rest. Also returns the failure with which the command ends, if there is one.
    pub(super) fn finish(self) -> (Saved, Option<Failure>) {
        let Recorded { dropped, has_unreadable, written, .. } = self.recording.finish();
        let saved = Saved {
            file: self.path.display().to_string(),
            dropped,
            unreadable: has_unreadable,
            error: written.as_ref().err().map(ToString::to_string),
        };
        (saved, written.err().map(|error| Failure::Write { path: self.path, error }))
    }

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
