//! The hidden `test --keep-logs DIR`, which stores each run. `leasehold-reports logs DIR` makes logs of them; see
//! tests/card/README.md.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use leasehold_program_tester::{KeptRun, Log, Order, Profile};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::exit::Failure;
use crate::input::read_history;
use crate::output::{check_folder, write};

const PROFILE: &str = "profile.json";
const RUN: &str = "run.json";

/// Gives each run a numbered folder.
pub(super) struct Keeper {
    folder: PathBuf,
    runs: AtomicUsize,
}

impl Keeper {
    pub(super) fn new(folder: &Path) -> Result<Keeper, Failure> {
        if folder.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(Failure::Argument(format!(
                "--keep-logs {} is not empty; name a new or empty directory",
                folder.display()
            )));
        }
        check_folder(folder)?;
        Ok(Keeper { folder: folder.to_owned(), runs: AtomicUsize::new(0) })
    }

    pub(super) fn keep(&self, run: &KeptRun) -> Result<(), Failure> {
        let number = self.runs.fetch_add(1, Ordering::Relaxed);
        write_json(&folder_of(&self.folder, number).join(RUN), run)
    }

    /// For a test with a check, whose runs have no traffic.
    pub(super) fn keep_whole(&self, order: &Order, log: &Log) -> Result<(), Failure> {
        let number = self.runs.fetch_add(1, Ordering::Relaxed);
        write_json(&self.folder.join(format!("{number:03}.json")), &(order, log))
    }

    pub(super) fn finish(&self, profile: &Profile) -> Result<(), Failure> {
        write_json(&self.folder.join(PROFILE), profile)
    }
}

fn folder_of(test: &Path, run: usize) -> PathBuf {
    test.join(format!("{run:03}"))
}

/// The profile of a test, and each of its runs with its folder.
pub fn read_kept_runs(test: &Path) -> Result<(Profile, Vec<(PathBuf, KeptRun)>), Failure> {
    let profile = read_json(&test.join(PROFILE))?;
    let folders = (0..).map(|run| folder_of(test, run)).take_while(|folder| folder.exists());
    let runs = folders.map(|folder| read_json(&folder.join(RUN)).map(|run| (folder, run)));
    Ok((profile, runs.collect::<Result<_, _>>()?))
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, Failure> {
    read_history(path, "{", |text| {
        serde_json::from_str(text).map_err(|error| Failure::Input {
            path: path.to_owned(),
            reason: format!("{error}; keep the logs again with this version"),
        })
    })
}

fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Failure> {
    write(path, &serde_json::to_string(value).map_err(Failure::Json)?)
}
