//! `leasehold validate --node`: tests the library against the user's running servers.

mod report;

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use indicatif::ProgressBar;
use leasehold::{ConnectError, Endpoint};
use leasehold_validate::built_in_traces;
use leasehold_validate::live::{LiveError, MAX_TIMEOUT, Options, validate};

use super::{ValidateArgs, files, main_failure};
use crate::exit::{ExitStatus, Failure};
use crate::progress::stop_on_signal;
use crate::servers::connection::with_shell_remedy;
use crate::servers::endpoints;
use report::{Verdict, report};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn run(args: &ValidateArgs) -> Result<ExitStatus, Failure> {
    let options = options(args)?;
    let has_own_traces = !args.traces.iter().all(|argument| is_url(argument));
    let failures: Vec<_> = (options.traces.iter().filter(|_| has_own_traces))
        .filter_map(|(file, trace)| Some((file.display().to_string(), main_failure(trace)?)))
        .collect();
    let bar = if args.json { ProgressBar::hidden() } else { ProgressBar::new_spinner() };
    bar.set_message("testing the servers");
    bar.enable_steady_tick(Duration::from_millis(200));
    let result = with_stop_signals(move |stop| validate(&options, stop));
    bar.finish_and_clear();
    let validation = result.map_err(|error| failure(error, args))?;
    let verdict = Verdict::of(&validation);
    report(&validation, verdict, failures).print(args.json)?;
    match verdict {
        Verdict::Passed => Ok(ExitStatus::Success),
        Verdict::Failed | Verdict::Unchecked => Ok(ExitStatus::Failed),
        Verdict::Truncated => Ok(ExitStatus::Incomplete),
        Verdict::Undecided => Err(Failure::Server(
            "the run could not be completed; check the connection to the servers, and try again"
                .to_owned(),
        )),
    }
}

/// Whether an argument is meant as a server. It may contain a password then, so it must not be
/// shown as the name of a missing file.
pub(super) fn is_url(argument: &Path) -> bool {
    !argument.exists()
        && argument.extension().is_none_or(|extension| extension != "trace")
        && argument.to_string_lossy().contains([':', '@', '='])
}

fn options(args: &ValidateArgs) -> Result<Options, Failure> {
    let connection = &args.connection;
    let default = connection.node_timeout.unwrap_or_default().clamp(DEFAULT_TIMEOUT, MAX_TIMEOUT);
    let timeout = args.timeout.unwrap_or(default);
    if timeout > MAX_TIMEOUT {
        return Err(Failure::Argument(format!(
            "--timeout {timeout:?} is longer than {MAX_TIMEOUT:?}; choose a shorter time"
        )));
    }
    // In `--node A B C`, the parser takes B and C for traces.
    let (urls, paths): (Vec<PathBuf>, Vec<PathBuf>) =
        args.traces.iter().cloned().partition(|argument| is_url(argument));
    let urls = args.nodes.iter().cloned().chain(urls.iter().map(|url| url.display().to_string()));
    let mut nodes = Vec::new();
    for (number, url) in (1..).zip(urls) {
        nodes.extend(parse(number, url)?);
    }
    let traces = if paths.is_empty() { built_in_traces()? } else { files::load_all(args, &paths)? };
    let builder = connection
        .builder(&nodes)
        .map_err(Failure::Argument)?
        .node_timeout(connection.node_timeout.unwrap_or(timeout))
        .connect_timeout(connection.connect_timeout.unwrap_or(timeout * 3));
    Ok(Options { builder, prefix: args.prefix.clone(), timeout, traces })
}

/// Errors name the URL by its number: little of a malformed one can be shown.
fn parse(number: usize, url: String) -> Result<Vec<Endpoint>, Failure> {
    endpoints(&[url]).map_err(|mut error| {
        error.url = format!("URL {number} of --node");
        Failure::Argument(error.to_string())
    })
}

fn failure(error: LiveError, args: &ValidateArgs) -> Failure {
    match error {
        LiveError::Trace { path, error } => Failure::Replay { path, error },
        LiveError::HashTag => Failure::Argument(format!("--prefix {:?}: {error}", args.prefix)),
        LiveError::Connect(
            ConnectError::BadUrl(_)
            | ConnectError::DuplicateNode { .. }
            | ConnectError::Settings(_),
        ) => Failure::Argument(format!("--node: {}", with_shell_remedy(&error))),
        LiveError::Unusable { .. } | LiveError::Connect(_) | LiveError::System(_) => {
            Failure::Server(format!("nothing was checked: {}", with_shell_remedy(&error)))
        }
    }
}

/// Runs `work` with a flag that a signal sets.
fn with_stop_signals<T: Send>(work: impl FnOnce(&AtomicBool) -> T + Send) -> T {
    let stop = stop_on_signal();
    // On the main thread, a signal would interrupt a read from a server.
    let result = std::thread::scope(|scope| scope.spawn(|| work(&stop)).join());
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
