//! Checks the recordings of workers that have ended, while other workers are still running.

use std::fs;
use std::path::Path;

use leasehold_world::judge;
use serde::Serialize;

#[derive(Clone, Debug, Default, Serialize)]
pub struct Recordings {
    pub files: u64,
    /// Leases that the state machine has replayed.
    pub leases: u64,
    /// Steps of these leases.
    pub steps: u64,
    /// Leases that are complete paths of the model.
    pub paths: u64,
    /// One message for each recording that does not conform.
    #[serde(skip)]
    pub(super) errors: Vec<String>,
}

impl Recordings {
    pub(super) fn add(&mut self, other: Recordings) {
        self.files += other.files;
        self.leases += other.leases;
        self.steps += other.steps;
        self.paths += other.paths;
        self.errors.extend(other.errors);
    }
}

/// Checks all recordings in `directory`, and deletes the directory if they conform.
pub(super) fn check_recordings(directory: &Path) -> Recordings {
    let mut recordings = Recordings::default();
    for file in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = file.path();
        recordings.files += 1;
        match check(&path) {
            Ok(checked) => recordings.add(checked),
            Err(error) => recordings.errors.push(format!("{}: {error}", path.display())),
        }
    }
    if recordings.errors.is_empty() {
        // An error does no harm: by default this is in a temporary directory.
        let _ = fs::remove_dir_all(directory);
    }
    recordings
}

fn check(path: &Path) -> Result<Recordings, String> {
    let bytes = fs::read(path).map_err(|error| error.to_string())?;
    let judged = judge(&bytes).map_err(|error| error.to_string())?;
    let (conformity, followed) = judged.outcome.map_err(|refused| refused.to_string())?;
    let (leases, steps) = (conformity.leases, conformity.steps);
    Ok(Recordings { leases, steps, paths: followed.leases, ..Recordings::default() })
}
