//! One capture, from the statement of its cost to its observation.

use std::io::Write;
use std::thread;
use std::time::Duration;

use humantime::format_duration;
use indicatif::HumanBytes;
use leasehold_history::monitor::Layout;
use leasehold_history::{History, Options};
use leasehold_world::counted;

use super::control::Control;
use super::queue::Queue;
use super::recorder::Recorder;
use super::save::Saver;
use super::server::{self, Server};
use super::watcher::{Coverage, watch};
use super::{Captured, LiveArgs};
use crate::diagnose::Observation;
use crate::diagnose::TRUNCATED;
use crate::exit::Failure;
use crate::layout::{bar, printable, shell_word};

const DEFAULT_DURATION: Duration = Duration::from_secs(60);

pub(super) fn run(args: &LiveArgs, options: Options) -> Result<Captured, Failure> {
    args.save.as_deref().map(Saver::check).transpose()?;
    let servers = server::all(args)?;
    let duration = args.duration.unwrap_or(DEFAULT_DURATION);
    state_cost(&servers, duration);

    let names: Vec<String> = servers.iter().map(|server| server.name.clone()).collect();
    let offsets: Vec<i64> =
        servers.iter().map(|it| it.sample.clock_offset(&servers[0].sample)).collect();
    let mut history = History::new(servers.len(), options);
    offsets.iter().enumerate().for_each(|(node, offset)| history.set_clock_offset(node, *offset));
    let saver = args.save.as_deref().map(|folder| Saver::create(folder, &names, args.save_values));
    let mut recorder = Recorder::new(history, servers.len(), saver.transpose()?);
    let control = Control::start(duration)
        .map_err(|error| Failure::Server(format!("cannot handle signals: {error}")))?;
    let coverage = record(servers, offsets, &control, &mut recorder, duration);
    let (report, counts, saver) = recorder.finish();

    if let Some(refusal) = coverage.iter().find_map(|it| it.refusal.clone()) {
        saver.into_iter().for_each(Saver::discard);
        return Err(Failure::Server(refusal));
    }
    let reasons =
        control.reason().into_iter().chain(coverage.iter().filter_map(|it| it.absence.clone()));
    let mut caveats: Vec<_> = reasons.map(|reason| format!("{TRUNCATED}{reason}")).collect();
    caveats.extend(coverage.iter().zip(&names).flat_map(|(it, name)| it.caveats(name)));
    let names = saver.as_ref().map_or(names, Saver::file_names);
    let saved = saver.map_or(Ok(()), |saver| saver.finish(&caveats));
    if let (Some(folder), Ok(())) = (&args.save, &saved) {
        say(&format!(
            "Saved the lock traffic. To read it again: leasehold diagnose {}/*.log",
            shell_word(folder)
        ));
    }
    Ok(Captured {
        observation: Observation { report, counts, names, caveats, layout: Layout::default() },
        saved,
    })
}

fn record(
    servers: Vec<Server>,
    offsets: Vec<i64>,
    control: &Control,
    recorder: &mut Recorder,
    duration: Duration,
) -> Vec<Coverage> {
    let (mut queue, senders) = Queue::new(offsets);
    let progress = bar(duration.as_secs(), "capturing {wide_bar} {pos} of {len} s", false);
    thread::scope(|scope| {
        let start = |(server, sender)| scope.spawn(move || watch(server, &sender, control));
        let watchers: Vec<_> = servers.into_iter().zip(senders).map(start).collect();
        while queue.deliver(|node, message| recorder.handle(node, message)) {
            progress.set_position(progress.elapsed().as_secs());
        }
        progress.finish_and_clear();
        watchers
            .into_iter()
            .map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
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
    let _ = writeln!(std::io::stderr(), "{}", printable(line));
}
