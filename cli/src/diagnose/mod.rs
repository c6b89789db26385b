//! `leasehold diagnose`: explains the lock failures of any program from the output of `MONITOR`.
//!
//! `read` turns logs into an [`Observation`]. `summary` puts that into words,
//! and `text`, `json`, `html` and `description` present it.

mod description;
pub(crate) mod html;
mod json;
mod live;
mod read;
mod source;
mod summary;
mod text;
pub(crate) mod timelines;
mod unpack;
mod words;

use std::path::{Path, PathBuf};

use clap::builder::{PossibleValuesParser, TypedValueParser};
use leasehold_history::monitor::{Layout, LineCounts};
use leasehold_history::{Cause, Options, Report};
use leasehold_model::description::Library;

use crate::exit::{ExitStatus, Failure, check_writable, write};
use crate::layout::shell_word;
use summary::Summary;

const AFTER_HELP: &str = "\
Capture each server with: redis-cli -h HOST monitor > node0.log

Exit codes:
  0  no lock failure, apart from those allowed; also for warnings, and if no locks were seen
  1  a lease was lost, had a second holder, or was renewed after its release
  2  invalid input, or no command could be read
  3  no lock failure, but a live capture was cut short
  4  a file could not be read or written, or a server could not be captured";

/// Options of `leasehold diagnose`.
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct DiagnoseArgs {
    /// The output of `redis-cli monitor` or `proxy --save`, as files or a directory; - for standard input
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Read a built-in log of go-redsync, whose renewals race with its releases
    #[arg(long, conflicts_with = "files")]
    example: bool,
    /// Treat these keys as locks, and no others; * is any text, ? one character; repeatable
    #[arg(long = "key", value_name = "PATTERN")]
    keys: Vec<String>,
    /// Report this cause, but do not exit with 1 for it; repeatable
    #[arg(long, value_name = "CAUSE", value_delimiter = ',',
        value_parser = PossibleValuesParser::new(Cause::ALL.iter().map(|cause| cause.name()))
            .try_map(|name| Cause::ALL.iter().copied().find(|it| it.name() == name).ok_or("no cause")))]
    allow: Vec<Cause>,
    /// Also write one self-contained page with timelines
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Also write a description for `check`, with the observed nodes, TTL and renewal interval
    #[arg(long, value_name = "FILE")]
    description: Option<PathBuf>,
    /// The library for --description, which a log does not show [default: go-redsync]
    #[arg(long, value_name = "NAME", requires = "description",
        value_parser = PossibleValuesParser::new(Library::ALL.map(Library::name))
            .try_map(|name| name.parse::<Library>()))]
    library: Option<Library>,
    /// Show tokens instead of their hashes; whoever has a token can release its lock
    #[arg(long)]
    show_tokens: bool,
    /// Show all causes, keys and examples
    #[arg(long, short)]
    verbose: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    live: live::LiveArgs,
}

/// What some logs show, wherever they come from.
#[derive(Debug)]
struct Observation {
    report: Report,
    /// One for each node.
    counts: Vec<LineCounts>,
    /// The name of each node's log.
    names: Vec<String>,
    /// Limits of the verdict that only the source of the logs knows. Each becomes a warning.
    caveats: Vec<String>,
    /// Finds the file and the line of a mark.
    layout: Layout,
}

/// Begins the caveat of a capture that was cut short.
const TRUNCATED: &str = "TRUNCATED: ";

impl Observation {
    fn is_truncated(&self) -> bool {
        self.caveats.iter().any(|caveat| caveat.starts_with(TRUNCATED))
    }
}

/// Runs the command.
pub(crate) fn run(args: &DiagnoseArgs) -> Result<ExitStatus, Failure> {
    check_outputs(args)?;
    let options = Options {
        keys: args.keys.clone(),
        leases: if args.html.is_some() { timelines::MAX_LEASES } else { 0 },
        ..Options::default()
    };
    if let Some(captured) = args.live.capture(options.clone())? {
        let status = present(args, &captured.observation)?;
        return captured.saved.map(|()| status);
    }
    if args.example {
        return present(args, &read::example(options));
    }
    present(args, &read::files(&args.files, options)?)
}

fn present(args: &DiagnoseArgs, observation: &Observation) -> Result<ExitStatus, Failure> {
    let summary = Summary::new(args, observation);
    let mut output = crate::report::Report::new(json::Document(&summary));
    text::add(&mut output, &summary);
    // A capture cannot be repeated, so its verdict is printed even if a file cannot be written.
    let written = write_files(&summary, |line| output.text(line));
    output.print(args.json)?;
    written.map(|()| ExitStatus::of(summary.failures() == 0, observation.is_truncated()))
}

fn write_files(summary: &Summary<'_>, mut say: impl FnMut(String)) -> Result<(), Failure> {
    if let Some(path) = &summary.args.html {
        write(path, &html::page(summary))?;
        say(format!("Wrote {}.", shell_word(path)));
    }
    if let Some(path) = &summary.args.description {
        let (key, text) = description::of(summary).map_err(|reason| Failure::Input {
            path: path.clone(),
            reason: format!("not written: {reason}"),
        })?;
        write(path, &text)?;
        let file = shell_word(path);
        say(format!(
            "Wrote {file} for {key}. A log shows neither your library nor the order of your calls:\n\
             change them to match your code, then run: leasehold check {file}"
        ));
    }
    Ok(())
}

/// Fails before the long work. Only a page is ever replaced: `--html *.log` must not cost a log.
fn check_outputs(args: &DiagnoseArgs) -> Result<(), Failure> {
    let absolute = |path: &Option<PathBuf>| std::path::absolute(path.as_ref()?).ok();
    for (option, path) in [("--html", &args.html), ("--description", &args.description)] {
        let Some(path) = path else { continue };
        let is_input = args.files.iter().any(|file| read::is_same_file(file, path));
        let may_replace = option == "--html" && !is_input && html::may_replace(path);
        let problem = if path.as_os_str() == "-" {
            "standard output is for the verdict"
        } else if absolute(&args.html) == absolute(&args.description) {
            "--description names it, too"
        } else if path.symlink_metadata().is_ok() && !may_replace {
            "it exists and is left as it is"
        } else {
            check_writable(path.parent().unwrap_or(Path::new(".")))?;
            continue;
        };
        let path = path.display();
        return Err(Failure::Argument(format!("{option} {path}: {problem}; name another file")));
    }
    Ok(())
}
