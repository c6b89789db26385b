//! `leasehold shrink`: reduces a failing run to the steps that cause the failure.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use indicatif::ProgressBar;
use leasehold_failures::durations::rounded;
use leasehold_sim::shrink::{Progress, TraceSize};
use leasehold_sim::{Shrunk, explain, shrink, shrink_keeping_durations};
use leasehold_world::{Property, Trace, counted, failure_of, replay};

use crate::exit::{ExitStatus, Failure, print_line, print_verbatim};
use crate::help::{OUTPUT, RESEARCH};
use crate::layout::{bar, printable, shell_word, wrapped};
use crate::output::{Kind, check_files, write};
use crate::playback::findings::Findings;
use crate::playback::ignored::GivenOptions;
#[cfg(servers)]
use crate::playback::plan;
use crate::playback::source::{Run, Source};
use crate::playback::timeline::{json as timeline, print as print_timeline};
use crate::progress::stop_on_signal;
use crate::root_causes;
use crate::seeds::{SeedOptions, parse_property};

/// Number of attempts between two updates of the progress bar.
const ATTEMPTS_PER_UPDATE: u64 = 64;

/// Options of `leasehold shrink`.
#[derive(clap::Args, Debug)]
pub(crate) struct ShrinkArgs {
    // First, because the other fields take their values out of the matches.
    #[command(flatten)]
    given: GivenOptions,
    #[command(flatten)]
    source: Source,
    /// Stop after this many attempts to remove something. The result is then marked TRUNCATED
    #[arg(long, value_name = "N")]
    attempts: Option<u64>,
    /// Write the remaining steps to FILE
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    save: Option<PathBuf>,
    /// Write a diagram of them to FILE
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    svg: Option<PathBuf>,
    /// Print JSON instead of text
    #[arg(long, help_heading = OUTPUT)]
    json: bool,
    #[command(flatten)]
    seed_options: SeedOptions,
    /// Keep the steps with which the seed has this failure, such as `two_holders`
    #[arg(long, value_parser = parse_property, help_heading = RESEARCH)]
    property: Option<Property>,
    /// The seed is one of `sim --client`
    #[cfg(servers)]
    #[arg(long, conflicts_with_all = crate::seeds::NOT_OF_CLIENT, help_heading = RESEARCH)]
    #[arg(conflicts_with = "description")]
    client: bool,
}

/// Runs the command.
pub(crate) fn run(args: &ShrinkArgs) -> Result<ExitStatus, Failure> {
    args.given.warn_if_file(&args.source.name);
    check_files(&[
        ("--save", args.save.as_deref(), Kind::Run),
        ("--svg", args.svg.as_deref(), Kind::Picture),
    ])?;
    #[cfg(servers)]
    if let Some(plan) = plan::load(&args.source.name, args.client, &args.seed_options)? {
        args.given.warn_for_plan();
        return plan::shrink_plan(plan, args.save.as_deref(), args.attempts, args.json);
    }
    let mut run = args.source.load(&args.seed_options, args.property)?;
    run.end_at_main_failure();
    let Run { name: path, trace, lock, is_cut_on_request, .. } = &run;
    if let Some(property) = args.property.filter(|_| !is_cut_on_request) {
        let (seed, failure) = (path.display(), property.failure().id());
        return Err(Failure::Argument(format!(
            "{seed} does not have {failure}; leave --property out"
        )));
    }
    let shrunk = shrink_trace(args, path, trace)?;
    let failed = |error| Failure::Replay { path: path.clone(), error };
    let replayed = replay(&shrunk.trace).map_err(failed)?;
    if let Some(save) = &args.save {
        write(save, &shrunk.trace.to_string())?;
    }
    if let Some(svg) = &args.svg {
        let diagram = root_causes::diagram(&shrunk.trace);
        write(svg, &diagram.map_err(failed)?)?;
    }
    if args.json {
        let explained = explain(&shrunk.trace).map_err(failed)?;
        print_verbatim(json(&shrunk, timeline(&shrunk.trace, &replayed, &explained)));
    } else {
        let findings = Findings::of(&shrunk.trace, &replayed, lock.as_ref());
        let explained = shrunk.explanation.as_slice();
        print_timeline(&run, &shrunk.trace, &replayed, &findings);
        findings.report(replayed.frames.len(), explained).print(false)?;
        print(args, &shrunk);
        args.source.print_reminder();
        findings.hint(explained).into_iter().for_each(print_line);
    }
    Ok(if shrunk.finished { ExitStatus::Success } else { ExitStatus::Incomplete })
}

/// Shrinks `trace` until nothing more can be removed, or until --attempts or Ctrl-C stops it.
fn shrink_trace(args: &ShrinkArgs, path: &Path, trace: &Trace) -> Result<Shrunk, Failure> {
    let bar = progress_bar(trace.steps.len(), args.json);
    let stop = stop_on_signal();
    let shrink =
        if args.source.is_seed_of_description() { shrink_keeping_durations } else { shrink };
    let should_continue = |progress: &Progress| {
        let is_over = args.attempts.is_some_and(|max| progress.attempts >= max);
        !is_over && !AtomicBool::load(&stop, Ordering::Relaxed)
    };
    let mut progress = |progress: &Progress| {
        if progress.attempts.is_multiple_of(ATTEMPTS_PER_UPDATE) {
            let Progress { pass, attempts, steps, clients, nodes } = *progress;
            let removed = trace.steps.len().saturating_sub(steps);
            bar.set_position(removed as u64);
            bar.set_message(format!(
                "{}, {}, {} left, {}: {}",
                counted(steps, "step"),
                counted(clients, "client"),
                counted(nodes, "node"),
                counted(attempts, "attempt"),
                pass.name()
            ));
        }
        should_continue(progress)
    };
    let shrunk = shrink(trace, &mut progress);
    bar.finish_and_clear();
    shrunk.map_err(|error| Failure::Shrink { path: path.to_owned(), error })
}

fn progress_bar(steps: usize, hidden: bool) -> ProgressBar {
    let bar = bar(steps as u64, "{bar:20} {elapsed}  {msg}", hidden);
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}

fn print(args: &ShrinkArgs, shrunk: &Shrunk) {
    let Shrunk { trace, property, before, after, .. } = shrunk;
    let failure = failure_of(*property, trace).root();
    if let Some(explained) = shrunk.explanation.as_ref().filter(|root| root.failure != failure) {
        print_line(wrapped(&explained.sentence(), 4));
    }
    let time = |extent: &TraceSize| duration(extent.elapsed, &trace.unit);
    print_line(format!("{:>16} {:>12} {:>12}", "", "before", "after"));
    for (name, before, after) in [
        ("steps", before.steps.to_string(), after.steps.to_string()),
        ("clients", before.clients.to_string(), after.clients.to_string()),
        ("nodes", before.nodes.to_string(), after.nodes.to_string()),
        ("virtual time", time(before), time(after)),
    ] {
        print_line(format!("{name:>16} {before:>12} {after:>12}"));
    }
    if !shrunk.finished {
        let attempts = counted(shrunk.attempts, "attempt");
        print_line(format!("TRUNCATED: stopped after {attempts}; it may shrink further"));
    }
    match &args.save {
        Some(save) => {
            let (path, word) = (printable(&save.to_string_lossy()), shell_word(save));
            print_line(format!("Written to {path}. To replay it:\n    leasehold replay {word}"));
            print_line(format!("To repeat it on real Redis:\n    leasehold validate {word}"));
        }
        None => print_line("Not written to a file; use --save FILE to keep the trace."),
    }
}

/// Formats a duration in the unit of the trace.
fn duration(span: i64, unit: &str) -> String {
    if unit == "us" { rounded(span) } else { counted(span, "tick") }
}

fn json(shrunk: &Shrunk, timeline: serde_json::Value) -> serde_json::Value {
    let extent = |extent: &TraceSize| {
        serde_json::json!({
            "steps": extent.steps,
            "clients": extent.clients,
            "nodes": extent.nodes,
            "elapsed": extent.elapsed,
        })
    };
    serde_json::json!({
        "verdict": shrunk.property.verdict(),
        "failure": failure_of(shrunk.property, &shrunk.trace).failure.id(),
        "cause": shrunk.explanation.as_ref().map(|explained| explained.failure.id()),
        "explanation": shrunk.explanation.as_ref().map(|explained| explained.explanation()),
        "unit": shrunk.trace.unit,
        "before": extent(&shrunk.before),
        "after": extent(&shrunk.after),
        "attempts": shrunk.attempts,
        "truncated": !shrunk.finished,
        "trace": shrunk.trace.to_string(),
        "replay": timeline,
    })
}
