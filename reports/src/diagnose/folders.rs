//! Reads the runs that `leasehold test --keep-logs` has stored, and writes their logs beside them.

use std::path::Path;

use leasehold_cli::{ExitStatus, Failure, read_kept_runs, write};

/// Writes the logs and the truth of each run of a test.
pub(crate) fn write_logs(test: &Path) -> Result<ExitStatus, Failure> {
    let (profile, runs) = read_kept_runs(test)?;
    let (folders, runs): (Vec<_>, Vec<_>) = runs.into_iter().unzip();
    let made = super::logs(&profile, &runs)
        .map_err(|reason| Failure::Input { path: test.to_owned(), reason })?;
    for (folder, run) in folders.iter().zip(made) {
        run.files.iter().try_for_each(|(path, text)| write(&folder.join(path), text))?;
        let truth = serde_json::to_string(&run.truth).map_err(Failure::Json)?;
        write(&folder.join("truth.json"), &truth)?;
    }
    Ok(ExitStatus::Success)
}
