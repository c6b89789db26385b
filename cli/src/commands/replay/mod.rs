//! `leasehold replay`: replays a trace file or a seed, and prints and draws its steps.

mod answer;
mod cause;
mod directory;
mod page;
mod recheck;
mod summary;

use std::path::{Path, PathBuf};
use std::time::Duration;

use leasehold_draw::{space_time, space_time_in_parts};
use leasehold_model::verdict::fewer_servers;
use leasehold_sim::Replayed;
use leasehold_world::Replay;
use serde_json::Value;

use crate::ci::{TestCase, publishing};
use crate::duration::parse_duration;
use crate::exit::{ExitStatus, Failure, print_line, print_verbatim, print_warning};
use crate::help::OUTPUT;
use crate::layout::shell_word;
use crate::output::{Kind, check_files, write};
use crate::playback::findings::Findings;
use crate::playback::ignored::GivenOptions;
#[cfg(servers)]
use crate::playback::plan;
use crate::playback::source::{Run, Source};
use crate::playback::timeline::{json, print};
use crate::progress::{now, stop_on_signal};
use crate::report::{Level, Report};
use crate::root_causes;
use crate::search::Limits;
use crate::seeds::SeedOptions;
use answer::Reply;
use recheck::Loaded;
pub(crate) use recheck::Wanted;

/// What the pass of a seed is worth.
const ONE_RUN: &str = "One run confirms no fix, because any change of the lock makes it another run. \
    To search for the failure, add --property NAME.";

/// Options of `leasehold replay`.
#[derive(clap::Args, Debug)]
pub(crate) struct ReplayArgs {
    // First, because the other fields take their values out of the matches.
    #[command(flatten)]
    given: GivenOptions,
    #[command(flatten)]
    source: Source,
    /// Stop searching after this time, such as 30s or 10m. The result is then marked TRUNCATED
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// Also write a web page to FILE: what failed, why, a diagram and the steps
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    html: Option<PathBuf>,
    /// Also write a diagram of the run to FILE
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    svg: Option<PathBuf>,
    /// Also write the steps to FILE
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    save: Option<PathBuf>,
    /// Also write the result to FILE as JUnit XML
    #[arg(long, value_name = "FILE", help_heading = OUTPUT)]
    junit: Option<PathBuf>,
    /// Show the exact steps of the whole run
    #[arg(long, short, help_heading = OUTPUT)]
    verbose: bool,
    /// Print JSON instead of text
    #[arg(long, help_heading = OUTPUT)]
    json: bool,
    /// The seed is one of `sim --client`
    #[cfg(servers)]
    #[arg(long, conflicts_with_all = crate::seeds::NOT_OF_CLIENT, help_heading = crate::help::LIBRARY)]
    #[arg(conflicts_with = "description")]
    client: bool,
    #[command(flatten)]
    seed_options: SeedOptions,
    /// Show the seed up to this failure or cause, such as two_holders. With --description, search the lock
    /// for it if the seed does not have it
    #[arg(long, value_parser = Wanted::parse, help_heading = OUTPUT)]
    property: Option<Wanted>,
}

/// Runs the command.
pub(crate) fn run(args: &ReplayArgs) -> Result<ExitStatus, Failure> {
    publishing("leasehold replay", args.junit.as_deref(), args.json, |tests| replay(args, tests))
}

fn replay(args: &ReplayArgs, tests: &mut Vec<TestCase>) -> Result<ExitStatus, Failure> {
    args.given.warn_if_file(&args.source.name);
    // Only a search needs to outlive Ctrl-C, so that it can say how far it has come.
    let stop = args.source.description.as_ref().map(|_| stop_on_signal()).unwrap_or_default();
    let limits =
        Limits { deadline: args.timeout.map(|timeout| now() + timeout), ..Limits::until(stop) };
    if args.source.seed().is_none() && Path::new(&args.source.name).is_dir() {
        return directory::run(args, &limits, tests);
    }
    check_files(&[
        ("--save", args.save.as_deref(), Kind::Run),
        ("--svg", args.svg.as_deref(), Kind::Picture),
        ("--html", args.html.as_deref(), Kind::Page),
        ("--junit", args.junit.as_deref(), Kind::Junit),
    ])?;
    #[cfg(servers)]
    if let Some(plan) = plan::load(&args.source.name, args.client, &args.seed_options)? {
        args.given.warn_for_plan();
        return plan::replay_plan(&plan, args.save.as_deref(), args.verbose, args.json);
    }
    let conclusion = match recheck::load(args, &limits)? {
        Loaded::Run(run) => show(args, run, None),
        Loaded::Answered(Some(run), reply) => show(args, run, Some(&reply)),
        Loaded::Answered(None, reply) => without_run(args, &reply),
    }?;
    tests.push(
        conclusion.test_case(&args.source.title().unwrap_or_else(|| args.source.name.clone())),
    );
    Ok(conclusion.status)
}

/// The verdict on one run.
struct Conclusion {
    status: ExitStatus,
    sentence: String,
}

impl Conclusion {
    fn test_case(&self, name: &str) -> TestCase {
        TestCase::of_run("leasehold replay", name, self.status, &self.sentence)
    }
}

/// Prints and draws a run, with the `reply` to the user's question if there is one.
fn show(args: &ReplayArgs, mut run: Run, reply: Option<&Reply>) -> Result<Conclusion, Failure> {
    let of_whole_seed = run.findings.take();
    let Run { name, trace, lock, .. } = &run;
    let failed = |error| Failure::Replay { path: name.clone(), error };
    let replayed = Replayed::new(trace).map_err(failed)?;
    let findings =
        of_whole_seed.unwrap_or_else(|| Findings::of(trace, &replayed.replay, lock.as_ref()));
    let bare_reply = reply.filter(|reply| !reply.has_run());
    let of_run = findings.status().and(ExitStatus::of(true, run.is_never_acquired));
    let status = bare_reply.map_or(of_run, Reply::status);
    // A run can have another error than the failure that the user has asked about.
    let deciding_reply = reply.filter(|reply| reply.status() == status);
    let sentence = deciding_reply.map_or_else(|| findings.verdict(), Reply::sentence_about_file);
    let conclusion = Conclusion { status, sentence };
    let is_summary = !args.verbose;
    let is_drawn = args.svg.is_some() || args.html.is_some();
    let is_reduced = is_summary
        && bare_reply.is_none()
        && !run.ends_with_lost_lease()
        && (is_drawn || !args.json);
    let reduced = is_reduced.then(|| summary::reduced(&run, &findings)).flatten();
    if let Some(save) = &args.save {
        write(save, &replayed.with_notes().to_string())?;
    }
    if is_drawn {
        let shown = Replayed::new(reduced.as_ref().unwrap_or(trace)).map_err(failed)?;
        if let Some(svg) = &args.svg {
            write(svg, &space_time(&shown).map_err(failed)?)?;
        }
        if let Some(html) = &args.html {
            let diagram = space_time_in_parts(&shown).map_err(failed)?;
            write(html, &page::page(&run, &shown, &findings, reply, &diagram))?;
        }
    }
    let Replayed { replay: replayed, explained, .. } = replayed;
    if args.json {
        print_json(json(trace, &replayed, &explained), findings.json(), reply, status);
        return Ok(conclusion);
    }
    if !is_summary {
        print(&run, trace, &replayed, &findings);
        if !explained.is_empty() {
            print_line(root_causes::text(&explained));
        }
    }
    if let Some(reply) = bare_reply {
        return reply.report(args.verbose).print(false).map(|()| conclusion);
    }
    let report = if is_summary {
        summary::report(&run, &findings, reduced.as_ref(), &explained)
    } else {
        findings.report(replayed.frames.len(), &explained)
    };
    with_next_steps(report, args, &run, &findings, reply)?.print(false)?;
    if reply.is_none() {
        args.source.print_reminder();
    }
    findings.hint(&explained).into_iter().for_each(print_line);
    let mut verdict = Report::new(());
    if let Some(reply) = reply {
        reply.add_to(&mut verdict, args.verbose);
    }
    if deciding_reply.is_none() {
        verdict.finding(status.into(), &conclusion.sentence, "");
    }
    verdict.print(false).map(|()| conclusion)
}

/// Gives an answer for which there is no run of the lock to show.
fn without_run(args: &ReplayArgs, reply: &Reply) -> Result<Conclusion, Failure> {
    for (option, path) in [("--save", &args.save), ("--svg", &args.svg)] {
        if path.is_some() {
            print_warning(&format!("{option} is ignored: the search has found no run to show"));
        }
    }
    if let Some(html) = &args.html {
        write(html, &page::without_run(reply))?;
    }
    if args.json {
        let nothing = Replay { frames: Vec::new(), broken: Vec::new() };
        let run = json(&reply.empty_run(), &nothing, &[]);
        print_json(run, serde_json::json!([]), Some(reply), reply.status());
    } else {
        reply.report(args.verbose).print(false)?;
    }
    Ok(Conclusion { status: reply.status(), sentence: reply.sentence_about_file() })
}

fn print_json(mut run: Value, findings: Value, reply: Option<&Reply>, status: ExitStatus) {
    run["findings"] = findings;
    run["passed"] = (status == ExitStatus::Success).into();
    run["answer"] = reply.map_or(Value::Null, Reply::json);
    print_verbatim(run);
}

fn with_next_steps(
    mut report: Report<()>,
    args: &ReplayArgs,
    run: &Run,
    findings: &Findings,
    reply: Option<&Reply>,
) -> Result<Report<()>, Failure> {
    if run.is_never_acquired {
        let text = "no client acquired the lock in this run, so exclusion was not checked";
        report.finding(Level::Warning, text, "Run `check` or `sim` to test the lock.");
    }
    let nodes = run.lock.as_ref().map_or(0, |lock| lock.scope.config.nodes());
    if let Some(text) = fewer_servers(&run.trace, nodes).filter(|_| args.verbose) {
        report.text(text);
    }
    match findings.shown().next().filter(|_| findings.status() != ExitStatus::Success) {
        Some(_) if run.is_new => match &args.save {
            Some(save) => {
                report.text("To repeat it on real Redis:");
                report.code(format!("leasehold validate {}", shell_word(save)));
            }
            None => report.text("--save FILE keeps this run, for `leasehold validate FILE`."),
        },
        Some(main) => {
            report.text("To repeat it on real Redis:");
            report.code(args.source.on_real_redis(&args.seed_options, run, main)?);
        }
        None if reply.is_none() && args.source.is_seed_of_description() => report.text(ONE_RUN),
        None => {}
    }
    Ok(report)
}
