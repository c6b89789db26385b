//! The hidden `test --keep-logs DIR`, and the hidden `test-logs DIR`, which writes its logs again. See
//! tests/card/README.md.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use leasehold_program_tester::{KeptRun, Log, Order, Profile, logs};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::exit::{ExitStatus, Failure};
use crate::input::read_history;
use crate::output::{check_folder, write};

const PROFILE: &str = "profile.json";
const RUN: &str = "run.json";

/// Options of the hidden subcommand.
#[derive(clap::Args, Debug)]
pub(crate) struct LogsArgs {
    /// A directory of `test --keep-logs`
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

/// Runs the hidden subcommand.
pub(crate) fn write_logs_again(args: &LogsArgs) -> Result<ExitStatus, Failure> {
    write_logs(&args.folder).map(|()| ExitStatus::Success)
}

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
        write_json(&self.folder.join(PROFILE), profile)?;
        write_logs(&self.folder)
    }
}

fn folder_of(test: &Path, run: usize) -> PathBuf {
    test.join(format!("{run:03}"))
}

/// Makes the logs and the truth of each run from what was kept.
fn write_logs(test: &Path) -> Result<(), Failure> {
    let profile: Profile = read_json(&test.join(PROFILE))?;
    let folders = (0..).map(|run| folder_of(test, run)).take_while(|folder| folder.exists());
    let folders: Vec<PathBuf> = folders.collect();
    let runs = folders.iter().map(|folder| read_json(&folder.join(RUN)));
    let runs: Vec<KeptRun> = runs.collect::<Result<_, _>>()?;
    // Earlier versions kept no traffic of several copies.
    let (folders, runs): (Vec<PathBuf>, Vec<KeptRun>) = folders
        .into_iter()
        .zip(runs)
        .filter(|(_, run)| run.log.traffic.is_some() || run.log.copy_count() == 1)
        .unzip();
    let made =
        logs(&profile, &runs).map_err(|reason| Failure::Input { path: test.to_owned(), reason })?;
    for (folder, run) in folders.iter().zip(made) {
        run.files.iter().try_for_each(|(path, text)| write(&folder.join(path), text))?;
        write_json(&folder.join("truth.json"), &run.truth)?;
    }
    Ok(())
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, Failure> {
    serde_json::from_str(&read_history(path)?).map_err(|error| Failure::Input {
        path: path.to_owned(),
        reason: format!("{error}; keep the logs again with this version"),
    })
}

fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Failure> {
    write(path, &serde_json::to_string(value).map_err(Failure::Json)?)
}
