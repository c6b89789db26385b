//! `leasehold test`: plays lock hazards against the user's program, on real servers.

mod args;
mod description;
mod json;
mod learn;
mod logs;
mod notes;
mod origins;
mod other_servers;
mod page;
mod pass;
mod plans;
mod player;
mod progress;
mod project;
mod race;
mod refusal;
mod selection;
mod server;
mod summary;
mod table;
mod text;
mod virtual_time;
mod worker;

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;

use leasehold_processes::command;
use leasehold_program_tester::{End, Headline, Options, Profile, Refusal, Results, Servers};
use leasehold_world::counted;

use crate::ci::publishing;
use crate::exit::{ExitStatus, Failure, print_notice, print_unchanged};
use crate::output::{Kind, check_files, check_folder, write};
use crate::progress::stop_on_signal;
use crate::report::Report;
use crate::secrets::program;
pub(crate) use args::TestArgs;
use description::Descriptions;
pub(crate) use learn::ProgramArgs;
use logs::Keeper;
pub use logs::read_kept_runs;
use other_servers::{Consent, OtherServers};
use plans::PlanFiles;
use player::Workers;
use project::Project;
pub(crate) use project::junit_of_project;
use selection::Test;
use summary::Summary;
pub(crate) use worker::{RunArgs, play_one_run};

/// Runs the command.
pub(crate) fn run(args: &TestArgs) -> Result<ExitStatus, Failure> {
    program::protect();
    let project = Project::of(args);
    let output = |own: &Option<PathBuf>, field: fn(&Project) -> &Option<PathBuf>| {
        own.clone().or_else(|| field(project.as_ref().ok()?.as_ref()?).clone())
    };
    let junit = output(&args.junit, |project| &project.junit)
        .or_else(|| project.is_err().then(|| junit_of_project(args.project.clone()))?);
    let html = output(&args.html, |project| &project.html);
    let save = output(&args.save, |project| &project.save);
    publishing("test", junit.as_deref(), args.json, |cases| {
        let mut tests = selection::select(args, project?.as_ref())?;
        let descriptions = Descriptions::read(&mut tests)?;
        save.as_deref().map(check_folder).transpose()?;
        check_files(&[
            ("--junit", junit.as_deref(), Kind::Junit),
            ("--html", html.as_deref(), Kind::Page),
        ])?;
        let servers: Vec<Servers> = tests.iter().map(Test::servers).collect::<Result<_, _>>()?;
        let stop = stop_on_signal();
        let mut consent = Consent::new(args.json, stop.clone());
        let others: Vec<OtherServers> = tests
            .iter()
            .zip(&servers)
            .map(|(test, own)| OtherServers::configured(test, own))
            .collect();
        other_servers::warn_of_unknown_variables(&others);
        consent.obtain(&Vec::from_iter(others.iter().flat_map(|others| others.found.clone())))?;
        let descriptions = Descriptions::check(descriptions, &stop, args.quiet || args.json)?;
        let mut ended = Vec::new();
        for ((test, servers), mut others) in tests.iter().zip(&servers).zip(others) {
            let results = play(args, test, servers, &stop, (&mut consent, &mut others), &|_| true)?;
            let plans = plans::save(test, save.as_deref(), &results)?;
            let described = descriptions.compare(test, &results);
            let summary =
                Summary::new(args, test, &results, &plans, &others.found, described.as_ref());
            cases.extend(summary.test_cases());
            if !args.json {
                text::report(&summary, tests.len() > 1).print(false)?;
                if tests.len() > 1 {
                    print_unchanged("");
                }
            }
            let is_last = args.fail_fast && summary.verdict().1 == Headline::Failed.words();
            ended.push((test, results, plans, others.found, described));
            if let (true, rest @ 1..) = (is_last, tests.len() - ended.len()) {
                print_notice(&format!("--fail-fast has left out {}", counted(rest, "test")));
                break;
            }
        }
        let summaries = ended.iter().map(|(test, results, plans, others, described)| {
            Summary::new(args, test, results, plans, others, described.as_ref())
        });
        let summaries: Vec<Summary<'_>> = summaries.collect();
        match &summaries[..] {
            [only] if tests.len() == 1 && args.json => Report::new(json::of(only)).print(true)?,
            [_] if tests.len() == 1 => {}
            all => text::overview(all, json::of_all(all)).print(args.json)?,
        }
        if let Some(file) = &html {
            write(file, &page::of(&summaries))?;
        }
        Ok(summary::status_of(&summaries))
    })
}

fn play(
    args: &TestArgs,
    test: &Test,
    servers: &Servers,
    stop: &AtomicBool,
    others: (&mut Consent, &mut OtherServers),
    is_suitable: &dyn Fn(&Profile) -> bool,
) -> Result<Results, Failure> {
    let keeper =
        args.keep_logs.as_deref().map(|folder| Keeper::new(&test.folder_in(folder))).transpose()?;
    let command = if args.is_init { "init" } else { "test" };
    let progress = progress::Display::new(test, (!args.quiet).then_some(command));
    let workers = Workers::new(test, servers, keeper.as_ref(), stop, others, progress)?;
    let options =
        Options { fails_fast: args.fail_fast, plays_all_holds: args.all_holds, ..test.options() };
    let mut results = leasehold_program_tester::test_if(&workers, &options, is_suitable)?;
    if !args.is_init {
        results = origins::locate(
            &workers,
            &Summary::new(args, test, &results, &PlanFiles::new(), &[], None),
        );
    }
    drop(workers);
    keeper.map(|keeper| keeper.finish(&results.profile)).transpose()?;
    program::hide_in(&mut results);
    if let (Some(Refusal::Failed(End::Exited(code))), []) =
        (&results.refusal, &results.profile.locks[..])
    {
        command::check_executed(&test.command, *code)?;
    }
    Ok(results)
}
