//! `leasehold replay`: replays a trace file or a seed, and prints and draws its steps.

mod findings;
mod ignored;
mod page;
mod source;

use std::path::{Path, PathBuf};

use leasehold_draw::{space_time, space_time_in_parts};
use leasehold_protocol::{Extend, Transport};
use leasehold_sim::{Explanation, Replayed};
use leasehold_world::{LockFailure, Named, Property, Replay, Trace, counted, failure_of};

use crate::exit::{ExitStatus, Failure, print_line, print_verbatim};
use crate::help::{OUTPUT, RESEARCH};
use crate::input::read_history;
use crate::output::{Kind, check_files, write};
use crate::root_causes;
#[cfg(servers)]
use crate::sim::client;
use crate::sim::{SeedOptions, parse_property};
pub(crate) use findings::Findings;
pub(crate) use ignored::GivenOptions;
pub(crate) use source::Source;

/// Options of `leasehold replay`.
#[derive(clap::Args, Debug)]
pub(crate) struct ReplayArgs {
    // First, because the other fields take their values out of the matches.
    #[command(flatten)]
    given: GivenOptions,
    #[command(flatten)]
    source: Source,
    /// Also write a web page to FILE: what failed, why, a picture and the steps
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    html: Option<PathBuf>,
    /// Also write a picture of the run to FILE
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    svg: Option<PathBuf>,
    /// Also write the steps to FILE
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    save: Option<PathBuf>,
    /// Print JSON instead of text
    #[arg(long, help_heading = OUTPUT)]
    json: bool,
    #[command(flatten)]
    seed_options: SeedOptions,
    /// Stop the seed at the step that breaks this rule, such as "no orphan"
    #[arg(long, value_parser = parse_property, help_heading = RESEARCH)]
    property: Option<Property>,
    /// The seed is one of `sim --client`
    #[cfg(servers)]
    #[arg(long, conflicts_with_all = crate::sim::OPTION_NAMES, help_heading = RESEARCH)]
    #[arg(conflicts_with = "description")]
    client: bool,
}

/// Runs the command.
pub(crate) fn run(args: &ReplayArgs) -> Result<ExitStatus, Failure> {
    args.given.warn_if_file(&args.source.name);
    check_files(&[
        ("--save", args.save.as_deref(), Kind::Run),
        ("--svg", args.svg.as_deref(), Kind::Picture),
        ("--html", args.html.as_deref(), Kind::Page),
    ])?;
    #[cfg(servers)]
    if let Some(plan) = client::load(&args.source.name, args.client)? {
        args.given.warn_for_plan();
        return client::replay_plan(&plan, args.save.as_deref(), args.json);
    }
    let (path, trace) = args.source.load(&args.seed_options, args.property)?;
    let failed = |error| Failure::Replay { path: path.clone(), error };
    let replayed = Replayed::new(&trace).map_err(failed)?;
    if let Some(save) = &args.save {
        write(save, &replayed.with_notes().to_string())?;
    }
    if let Some(svg) = &args.svg {
        write(svg, &space_time(&replayed).map_err(failed)?)?;
    }
    if let Some(html) = &args.html {
        let diagram = space_time_in_parts(&replayed).map_err(failed)?;
        write(html, &page::page(&path.to_string_lossy(), &replayed, &diagram))?;
    }
    let Replayed { replay: replayed, explained, .. } = replayed;
    if args.json {
        print_verbatim(json(&trace, &replayed, &explained));
    } else {
        let findings = Findings::of(&trace, &replayed);
        print(&args.source, &trace, &replayed, &findings);
        if !explained.is_empty() {
            print_line(root_causes::text(&explained));
        }
        findings.report(replayed.frames.len(), &explained).print(false)?;
        args.source.print_reminder();
        findings.hint(&explained).into_iter().for_each(print_line);
    }
    Ok(if replayed.broken.is_empty() { ExitStatus::Success } else { ExitStatus::Failed })
}

/// Reads a trace file.
pub(crate) fn read(path: &Path) -> Result<Trace, Failure> {
    let text = read_history(path)?;
    text.parse().map_err(|error| Failure::Trace { path: path.to_owned(), error })
}

/// The settings in one line.
fn settings(trace: &Trace) -> String {
    let settings = trace.scope.settings();
    format!(
        "{}, {}, TTL {}; {}{}{}",
        counted(settings.nodes, "node"),
        counted(settings.roles.len(), "client"),
        if trace.unit == "ticks" {
            counted(settings.ttl, "tick")
        } else {
            format!("{} {}", settings.ttl, trace.unit)
        },
        trace.scope.describe_lifecycle(),
        match trace.scope.config.extend() {
            Extend::Touch => "",
            Extend::TouchOrSet => "; a renewal may create the key",
        },
        match trace.scope.config.transport() {
            Transport::Fifo => "",
            Transport::Pooled => "; commands can overtake each other",
        },
    )
}

/// Prints the settings and the timeline.
pub(crate) fn print(source: &Source, trace: &Trace, replayed: &Replay, findings: &Findings) {
    print_line(source.title().map(|title| title + ": ").unwrap_or_default() + &settings(trace));
    let states = aligned_states(replayed);
    let state_width = states.iter().map(String::len).fold("state".len(), usize::max);
    let step_width = replayed.frames.len().to_string().len().max(5);
    let times = replayed.frames.iter().map(|frame| frame.elapsed.to_string().len());
    let time_width = times.fold(trace.unit.len(), usize::max);
    let print_row = |step: &str, time: &str, state: &str, note: &str| {
        print_line(format!(
            "{step:>step_width$}  {time:>time_width$}  {state:<state_width$}  {note}"
        ));
    };
    print_row("step", &trace.unit, "state", "what happens");
    for (index, frame) in replayed.frames.iter().enumerate() {
        let number = index + 1;
        let time = frame.elapsed;
        let is_violation = replayed.broken.iter().any(|(at, _)| *at == number);
        if frame.line.step.starts_with("advance") && trace.unit != "ticks" && !is_violation {
            // The time column of the next line shows how much time has passed.
            continue;
        }
        print_row(&number.to_string(), &time.to_string(), &states[index], &frame.line.note);
        for named in findings.in_step(number) {
            print_line(format!("{:>step_width$} {}", "***", named.failure.id()));
        }
    }
}

/// The state after each step, with a column for each node.
fn aligned_states(replayed: &Replay) -> Vec<String> {
    let states = replayed
        .frames
        .iter()
        .map(|frame| frame.state.split_once('|').unwrap_or((&frame.state, "")));
    let values = states.clone().flat_map(|(nodes, _)| nodes.split_whitespace());
    let width = values.map(str::len).max().unwrap_or(0);
    let aligned = |(nodes, holders): (&str, &str)| {
        let nodes: String =
            nodes.split_whitespace().map(|value| format!("{value:<width$} ")).collect();
        format!("{nodes}|{holders}")
    };
    states.map(aligned).collect()
}

pub(crate) fn json(
    trace: &Trace,
    replayed: &Replay,
    explained: &[Explanation],
) -> serde_json::Value {
    let frames = replayed.frames.iter().map(|frame| {
        serde_json::json!({
            "elapsed": frame.elapsed, "step": frame.line.step,
            "note": frame.line.note, "state": frame.state,
        })
    });
    let broken = |(at, property): &(usize, Property)| {
        let (name, verdict) = (property.name(), property.verdict());
        let Named { failure, cause } = failure_of(*property, trace);
        serde_json::json!({
            "step": at, "property": name, "verdict": verdict,
            "failure": failure.id(), "cause": cause.map(LockFailure::id),
        })
    };
    serde_json::json!({
        "unit": trace.unit,
        "scope": trace.scope.settings(),
        "steps": frames.collect::<Vec<_>>(),
        "broken": replayed.broken.iter().map(broken).collect::<Vec<_>>(),
        "explained": root_causes::json(explained),
    })
}
