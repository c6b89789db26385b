//! Gets the runs to repeat: from files, from directories, and from the seeds of a description.

use std::path::{Path, PathBuf};

use leasehold_model::description::Severity;
use leasehold_sim::shrink_keeping_durations;
use leasehold_world::Trace;

use super::ValidateArgs;
use crate::exit::Failure;
use crate::layout::shell_word;
use crate::lock::read_description;
use crate::playback::source::record;
use crate::trace_file::{list, read};

/// The seed that an argument names. Without a description, a file of that name comes first.
pub(super) fn seed(args: &ValidateArgs, argument: &Path) -> Option<u64> {
    argument.to_str()?.parse().ok().filter(|_| args.description.is_some() || !argument.exists())
}

/// The run in a file, or the steps that lead to the failure of a seed.
pub(super) fn load(args: &ValidateArgs, argument: &Path) -> Result<Trace, Failure> {
    let Some(seed) = seed(args, argument) else { return read(argument) };
    let Some(path) = &args.description else {
        return Err(Failure::Argument(format!(
            "a seed needs the file that `sim` has read: leasehold validate {seed} --description FILE"
        )));
    };
    let property = args.property.and_then(|wanted| wanted.property);
    let mut run = record(argument.to_owned(), seed, (path, &read_description(path)?), property)?;
    let main = run.findings.as_ref().and_then(|all| all.shown().next());
    let is_wanted = main.is_some_and(|main| match args.property {
        Some(wanted) => [main.property.failure(), main.named.failure, main.named.root()]
            .contains(&wanted.failure),
        None => main.severity == Severity::Error,
    });
    if !is_wanted {
        let failure = args.property.map_or("an error", |wanted| wanted.failure.id());
        return Err(Failure::Argument(format!(
            "seed {seed} does not have {failure}, so there is nothing to repeat; `leasehold sim {} --verbose` \
             names a seed for each failure",
            shell_word(path)
        )));
    }
    run.end_at_main_failure();
    let shrunk = shrink_keeping_durations(&run.trace, &mut |_| true);
    Ok(shrunk.map_err(|error| Failure::Shrink { path: run.name, error })?.trace)
}

/// Loads the runs of [`list_all`].
pub(super) fn load_all(
    args: &ValidateArgs,
    paths: &[PathBuf],
) -> Result<Vec<(PathBuf, Trace)>, Failure> {
    list_all(paths)?.into_iter().map(|path| load(args, &path).map(|trace| (path, trace))).collect()
}

/// Reads the files of [`list`].
pub(super) fn read_directories(directories: &[PathBuf]) -> Result<Vec<(PathBuf, Trace)>, Failure> {
    list(directories)?.into_iter().map(|file| read(&file).map(|trace| (file, trace))).collect()
}

/// These files, and the traces in these directories. Each directory must have one.
pub(super) fn list_all(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Failure> {
    let mut traces = Vec::new();
    for path in paths {
        if path.is_dir() {
            traces.extend(list(std::slice::from_ref(path))?);
        } else {
            traces.push(path.clone());
        }
    }
    Ok(traces)
}
