//! One capture, from the start of its threads to its reading.

use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use leasehold_history::monitor::{Layout, Reading};
use leasehold_history::{HiddenKeys, History, Options};

use crate::control::Control;
use crate::deployment::Deployment;
use crate::error::Error;
use crate::queue::Queue;
use crate::recorder::Recorder;
use crate::roster::Roster;
use crate::save::Saver;
use crate::saved_logs;
use crate::server::Server;
use crate::watcher::{Coverage, Shared, watch};

/// How long to capture, and what to keep.
pub struct Settings<'a> {
    /// Ctrl-C, SIGTERM and a danger to a server end the capture earlier.
    pub duration: Duration,
    /// The folder for one log of lock traffic per server.
    pub save: Option<&'a Path>,
    /// Whether those logs have tokens, values and scripts as they are, instead of hashes.
    pub saves_values: bool,
    /// The options of the analysis.
    pub history: Options,
}

/// What happens during a capture.
pub enum Progress<'a> {
    /// Time has passed. This comes many times a second.
    Tick,
    /// The server with this name has become a primary, and is captured too.
    NewPrimary(&'a str),
}

/// What a capture has shown.
pub struct Captured {
    /// The analysis of the captured commands, as for a log file. Its warnings are the caveats of the capture.
    pub reading: Reading,
    /// A capture cannot be repeated, so it has a reading even if its logs could not be saved.
    pub saved: Result<(), Error>,
}

/// Captures the servers and their successors. It takes over Ctrl-C and Ctrl-Z for the rest of the process.
///
/// `on_progress` is called on this thread. If it blocks for long, the capture falls behind and ends early.
pub fn capture(
    deployment: Deployment,
    settings: Settings<'_>,
    mut on_progress: impl FnMut(Progress<'_>),
) -> Result<Captured, Error> {
    let Deployment {
        servers, sentinels, cluster, caveats: mut first_caveats, guard, wording, ..
    } = deployment;
    let Settings { duration, save, saves_values, history: options } = settings;
    let names: Vec<String> = servers.iter().map(|server| server.name.clone()).collect();
    let named_keys =
        Vec::from_iter(options.keys.iter().filter(|key| !key.contains(['*', '?'])).cloned());
    let hidden_keys = HiddenKeys::new(saved_logs::salt(), &options.keys);
    let lists_compared_keys = save.is_some() && !saves_values;
    let mut history = History::new(servers.len(), Options { lists_compared_keys, ..options });
    for (node, server) in servers.iter().enumerate() {
        history.set_clock_offset(node, server.sample.clock_offset(&servers[0].sample));
    }
    let saver = save
        .map(|folder| Saver::create(folder, &names, hidden_keys, saves_values, wording.printable));
    let is_one_deployment = cluster.is_some() || (servers.len(), sentinels.len()) == (1, 1);
    let mut recorder = Recorder::new(history, servers.len(), is_one_deployment, saver.transpose()?);
    let control = Control::start(duration).map_err(Error::Signals)?;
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
    let (names, coverage) = record(servers, shared, &mut recorder, &mut on_progress);
    let (report, counts, saver) = recorder.finish();

    if let Some(refusal) = coverage.iter().find_map(|it| it.refusal.clone()) {
        saver.into_iter().for_each(Saver::discard);
        return Err(Error::Server(refusal));
    }
    let absences = coverage.iter().filter_map(|coverage| coverage.absence.clone());
    let reasons = control.reason().into_iter().chain(absences).chain(roster.absences());
    let mut caveats: Vec<_> =
        reasons.map(|reason| format!("{}{reason}", wording.truncated)).collect();
    caveats.append(&mut first_caveats);
    caveats.extend(roster.caveats());
    caveats.extend(coverage.iter().zip(&names).flat_map(|(it, name)| it.caveats(name)));
    let names = saver.as_ref().map_or(names, Saver::file_names);
    let saved = saver.map_or(Ok(()), |saver| saver.finish(&caveats, &report));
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
    on_progress: &mut dyn FnMut(Progress<'_>),
) -> (Vec<String>, Vec<Coverage>) {
    let Shared { control, roster, first_nodes, .. } = shared;
    let first = servers[0].sample.clone();
    let mut queue = Queue::new();
    thread::scope(|scope| {
        let mut watchers = Vec::new();
        let mut newcomers = servers;
        loop {
            for server in newcomers {
                let (node, offset) = (watchers.len(), server.sample.clock_offset(&first));
                let Some(sender) = queue.add_node(offset) else { break };
                if node >= first_nodes {
                    recorder.add_node(&server.name, offset);
                    on_progress(Progress::NewPrimary(&server.name));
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
            on_progress(Progress::Tick);
            newcomers = roster.take_newcomers();
        }
        let join = |watcher: thread::ScopedJoinHandle<'_, Coverage>| {
            watcher.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        };
        watchers.into_iter().map(|(name, watcher)| (name, join(watcher))).unzip()
    })
}
