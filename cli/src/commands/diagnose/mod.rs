//! `leasehold diagnose`: explains the lock failures of any program from the output of `MONITOR`.
//!
//! `read` turns logs into a [`Reading`]. A [`Summary`] puts that into words,
//! and `text`, `json`, `html` and `description` present it.

mod description;
mod html;
pub(super) mod json;
mod live;
mod read;
mod source;
mod text;
mod timelines;
mod unpack;
mod words;

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use leasehold_history::monitor::Reading;
use leasehold_history::{Allowed, Options, Summary, SummaryOptions};
use leasehold_model::description::Library;
use strum::VariantArray;

use crate::exit::{ExitStatus, Failure};
use crate::help::OUTPUT;
use crate::layout::shell_word;
use crate::output::{Kind, check_files, write};

/// Options of `leasehold diagnose`.
#[derive(clap::Args, Debug)]
pub(crate) struct DiagnoseArgs {
    /// The output of `redis-cli monitor` or `proxy --save`, as files or a directory. - is standard
    /// input
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Read a built-in log of go-redsync, whose renewals race with its releases
    #[arg(long, conflicts_with = "files")]
    example: bool,
    /// Treat only these keys as locks, such as 'orders:*'. * is any text, ? one character. Repeat
    /// for each pattern
    #[arg(long = "key", value_name = "PATTERN")]
    keys: Vec<String>,
    /// Accept this failure, or this gap in what was checked. Repeat it, or separate names by commas
    #[arg(long, value_name = "FAILURE", value_delimiter = ',')]
    allow: Vec<Allowed>,
    /// Show all causes, keys and examples
    #[arg(long, short, help_heading = OUTPUT)]
    verbose: bool,
    /// Also write a web page with timelines to FILE
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    html: Option<PathBuf>,
    /// Also write a description for `check`, with the servers, TTL and renewal interval that the
    /// log shows
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    description: Option<PathBuf>,
    /// The library for --description, which a log does not show [default: go-redsync]
    #[arg(long, value_name = "NAME", requires = "description",
        value_parser = PossibleValuesParser::new(Library::VARIANTS.iter().copied().map(Library::name))
            .try_map(|name| name.parse::<Library>()))]
    #[arg(help_heading = OUTPUT)]
    library: Option<Library>,
    /// Show tokens instead of their hashes, and the whole names of keys that may be no locks. Whoever
    /// has a token can release its lock, and the key of a session is its cookie
    #[arg(long, help_heading = OUTPUT)]
    show_tokens: bool,
    /// Print JSON instead of text
    #[arg(long, help_heading = OUTPUT)]
    json: bool,
    #[command(flatten)]
    live: live::LiveArgs,
}

/// Begins the caveat of a capture that was cut short.
const TRUNCATED: &str = "TRUNCATED: ";

/// What the logs leave unchecked.
struct Gaps {
    is_truncated: bool,
    has_checked_nothing: bool,
    /// The values of `--allow` that would accept the rest.
    names: Vec<&'static str>,
}

impl Gaps {
    fn new(summary: &Summary<'_>, allowed: &[Allowed]) -> Gaps {
        let is_open = |name: &&str| allowed.iter().all(|it| it.name() != *name);
        Gaps {
            is_truncated: summary.reading.warnings.iter().any(|it| it.starts_with(TRUNCATED)),
            has_checked_nothing: summary.has_checked_nothing(),
            names: summary.gaps().into_iter().filter(is_open).collect(),
        }
    }

    fn status(&self, summary: &Summary<'_>) -> ExitStatus {
        let has_gap = self.is_truncated || self.has_checked_nothing || !self.names.is_empty();
        ExitStatus::of(summary.failures() == 0, has_gap)
    }

    /// The last line of a result that neither fails nor passes.
    fn advice(&self) -> String {
        if self.is_truncated {
            "Not passed: the capture was cut short. Remove the cause above, and capture again."
                .to_owned()
        } else if self.has_checked_nothing {
            "Not passed: no lease was seen. Record all servers while a lock is taken, and name it with --key."
                .to_owned()
        } else {
            let names = self.names.join(",");
            format!(
                "Not passed: a failure may be hidden. Follow the warnings, or accept that with --allow {names}"
            )
        }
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
        let status = present(args, &captured.reading)?;
        return captured.saved.map(|()| status);
    }
    if args.example {
        return present(args, &read::example(options));
    }
    present(args, &read::files(&args.files, options)?)
}

fn present(args: &DiagnoseArgs, reading: &Reading) -> Result<ExitStatus, Failure> {
    let options = SummaryOptions {
        allowed: &Allowed::failures(&args.allow),
        patterns: &args.keys,
        shows_tokens: args.show_tokens,
        escape: words::escaped,
    };
    let summary = Summary::new(reading, options);
    let gaps = Gaps::new(&summary, &args.allow);
    let status = gaps.status(&summary);
    let mut output = crate::report::Report::new(json::Document(&summary, &gaps));
    text::add(&mut output, &summary, args.verbose);
    // A capture cannot be repeated, so its verdict is printed even if a file cannot be written.
    let written = write_files(args, &summary, |line| output.text(line));
    if status == ExitStatus::Incomplete {
        output.text(gaps.advice());
    }
    output.print(args.json)?;
    written.map(|()| status)
}

fn write_files(
    args: &DiagnoseArgs,
    summary: &Summary<'_>,
    mut say: impl FnMut(String),
) -> Result<(), Failure> {
    if let Some(path) = &args.html {
        write(path, &html::page(summary))?;
        say(format!("Wrote {}.", shell_word(path)));
    }
    if let Some(path) = &args.description {
        let (key, text) = description::of(summary, args.library).map_err(|reason| {
            Failure::Input { path: path.clone(), reason: format!("not written: {reason}") }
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

/// Fails before the long work.
fn check_outputs(args: &DiagnoseArgs) -> Result<(), Failure> {
    let outputs = [
        ("--description", args.description.as_deref(), Kind::New),
        ("--html", args.html.as_deref(), Kind::Page),
    ];
    for (option, path, _) in outputs {
        let Some(path) = path else { continue };
        let problem = if path.as_os_str() == "-" {
            "standard output is for the verdict"
        } else if args.files.iter().any(|file| read::is_same_file(file, path)) {
            "it is one of the logs"
        } else {
            continue;
        };
        let path = path.display();
        return Err(Failure::Argument(format!("{option} {path}: {problem}; name another file")));
    }
    check_files(&outputs)
}
