//! One capture, from the statement of its cost to its observation.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use humantime::format_duration;
use indicatif::HumanBytes;
use leasehold_history::monitor::{Layout, Reading};
use leasehold_history::{History, Options};
use leasehold_world::counted;

use super::control::Control;
use super::deployment::Deployment;
use super::guard::Guard;
use super::queue::Queue;
use super::recorder::Recorder;
use super::roster::Roster;
use super::save::Saver;
use super::server::Server;
use super::watcher::{Coverage, Shared, watch};
use super::{Captured, LiveArgs};
use crate::commands::diagnose::TRUNCATED;
use crate::exit::Failure;
use crate::layout::bar;
use crate::servers::saved_logs;

const DEFAULT_DURATION: Duration = Duration::from_secs(60);

pub(super) fn run(args: &LiveArgs, options: Options) -> Result<Captured, Failure> {
    args.save.as_deref().map(saved_logs::check).transpose()?;
    let guard = Guard { risks_eviction: args.risk_eviction };
    let Deployment { servers, sentinels, cluster, statement, caveats: mut first_caveats } =
        Deployment::find(args, guard)?;
    let duration = args.duration.unwrap_or(DEFAULT_DURATION);
    statement.iter().for_each(|statement| say(statement));
    state_cost(&servers, duration);

    let names: Vec<String> = servers.iter().map(|server| server.name.clone()).collect();
    let named_keys =
        Vec::from_iter(options.keys.iter().filter(|key| !key.contains(['*', '?'])).cloned());
    let mut history = History::new(servers.len(), options);
    for (node, server) in servers.iter().enumerate() {
        history.set_clock_offset(node, server.sample.clock_offset(&servers[0].sample));
    }
    let saver = args.save.as_deref().map(|folder| Saver::create(folder, &names, args.save_values));
    let is_one_deployment = cluster.is_some() || (servers.len(), sentinels.len()) == (1, 1);
    let mut recorder = Recorder::new(history, servers.len(), is_one_deployment, saver.transpose()?);
    let control = Control::start(duration)
        .map_err(|error| Failure::Server(format!("cannot handle signals: {error}")))?;
    let (control, roster) = (Arc::new(control), Arc::new(Roster::new(&servers, guard)));
    // The verdict does not wait for these threads, which may be waiting for a server that is gone.
    for sentinel in sentinels {
        let (control, roster) = (Arc::clone(&control), Arc::clone(&roster));
        thread::spawn(move || sentinel.follow(&roster, &control));
    }
    if let Some(cluster) = cluster {
        let (control, roster) = (Arc::clone(&control), Arc::clone(&roster));
        thread::spawn(move || cluster.follow(&roster, &control));
    }
    let shared = Shared {
        control: &control,
        roster: &roster,
        first_nodes: servers.len(),
        named_keys: &named_keys,
    };
    let (names, coverage) = record(servers, shared, &mut recorder, duration);
    let (report, counts, saver) = recorder.finish();

    if let Some(refusal) = coverage.iter().find_map(|it| it.refusal.clone()) {
        saver.into_iter().for_each(Saver::discard);
        return Err(Failure::Server(refusal));
    }
    let absences = coverage.iter().filter_map(|coverage| coverage.absence.clone());
    let reasons = control.reason().into_iter().chain(absences).chain(roster.absences());
    let mut caveats: Vec<_> = reasons.map(|reason| format!("{TRUNCATED}{reason}")).collect();
    caveats.append(&mut first_caveats);
    caveats.extend(roster.caveats());
    caveats.extend(coverage.iter().zip(&names).flat_map(|(it, name)| it.caveats(name)));
    let names = saver.as_ref().map_or(names, Saver::file_names);
    let saved = saver.map_or(Ok(()), |saver| saver.finish(&caveats));
    if let (Some(folder), Ok(())) = (&args.save, &saved) {
        let command = saved_logs::diagnose_command(folder);
        say(&format!("Saved the lock traffic. To read it again: {command}"));
    }
    Ok(Captured {
        reading: Reading { report, counts, names, warnings: caveats, layout: Layout::default() },
        saved,
    })
}

/// Returns the name and the coverage of each server, also of those that were added.
fn record(
    servers: Vec<Server>,
    shared: Shared<'_>,
    recorder: &mut Recorder,
    duration: Duration,
) -> (Vec<String>, Vec<Coverage>) {
    let Shared { control, roster, first_nodes, .. } = shared;
    let first = servers[0].sample.clone();
    let mut queue = Queue::new();
    let progress = bar(duration.as_secs(), "capturing {bar:10} {pos} of {len} s", false);
    thread::scope(|scope| {
        let mut watchers = Vec::new();
        let mut newcomers = servers;
        loop {
            for server in newcomers {
                let (node, offset) = (watchers.len(), server.sample.clock_offset(&first));
                let Some(sender) = queue.add_node(offset) else { break };
                if node >= first_nodes {
                    recorder.add_node(&server.name, offset);
                    progress.suspend(|| {
                        say(&format!("Also capturing the new primary {}.", server.name))
                    });
                }
                watchers.push((
                    server.name.clone(),
                    scope.spawn(move || watch(node, server, &sender, shared)),
                ));
            }
            if control.has_ended() {
                queue.close();
            }
            if !queue.deliver(|node, message| recorder.handle(node, message)) {
                break;
            }
            recorder.take_questions().for_each(|(node, question)| roster.ask(node, question));
            progress.set_position(progress.elapsed().as_secs());
            newcomers = roster.take_newcomers();
        }
        progress.finish_and_clear();
        let join = |watcher: thread::ScopedJoinHandle<'_, Coverage>| {
            watcher.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        };
        watchers.into_iter().map(|(name, watcher)| (name, join(watcher))).unzip()
    })
}

fn state_cost(servers: &[Server], duration: Duration) {
    let count = counted(servers.len() as u64, "server");
    say(&format!("Capturing {count} for {}; Ctrl-C ends early.", format_duration(duration)));
    say(
        "MONITOR sends every command here. That can double a server's CPU time, and more with large values.",
    );
    for Server { name, sample, .. } in servers {
        let memory = sample.headroom.map_or("no maxmemory".to_owned(), |free| {
            format!("{} below maxmemory", HumanBytes(free))
        });
        say(&format!(
            "  {name}: {}/s, {}/s, {memory}",
            counted(sample.commands_per_second, "command"),
            HumanBytes(sample.bytes_per_second)
        ));
    }
    say(
        "Unread output can evict locks, so the capture disconnects if it falls behind, and on Ctrl-Z.",
    );
    say("It cannot do that after SIGSTOP, or if this machine sleeps or loses its network.");
}

/// Standard output is for the verdict, which does not depend on whether this can be written.
fn say(line: &str) {
    crate::exit::print_notice(line);
}
