//! Recordings of clients on real servers can be replayed through the state machine, and are paths
//! of the model. Altered recordings are rejected.
#![allow(clippy::wildcard_enum_match_arm, reason = "tests alter one of many kinds of lines")]

use std::fs;
use std::path::Path;
use std::thread;
use std::time::Duration;

use leasehold::Retry;
use leasehold::{Builder, Client};
use leasehold_protocol::{Answer, Command, Input, NodeSet, Phase};
use leasehold_record::{Line, Recording, ReplayStats, conform};
use leasehold_tests::proxy::Proxy;
use leasehold_tests::{Server, TIMEOUT, eventually, ms, servers};
use leasehold_world::{Followed, follow};
use proptest::prelude::*;
use tokio::time::{sleep, timeout};

fn recordings(folder: &Path) -> Vec<Recording> {
    let files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    files.map(|path| Recording::read(&fs::read_to_string(path).unwrap()).unwrap()).collect()
}

/// Replays all recordings and adds up their results.
fn conform_all(recordings: &[Recording]) -> ReplayStats {
    let results = recordings.iter().map(|recording| {
        assert!(recording.complete);
        conform(recording).unwrap_or_else(|deviation| panic!("{deviation}"))
    });
    results.fold(ReplayStats::default(), ReplayStats::and)
}

fn builder(folder: &Path, proxies: &[Proxy]) -> Builder {
    Client::builder()
        .nodes(proxies.iter().map(Proxy::url))
        .ttl(ms(400))
        .restart_guard(false)
        .renew_every(ms(20))
        .node_timeout(ms(30))
        .release_within(ms(200))
        .retry(Retry {
            attempts: Some(5),
            delay_min: Duration::from_millis(1),
            delay_max: Duration::from_millis(10),
        })
        .connect_timeout(TIMEOUT)
        .record(folder)
}

/// Acquires locks and gives them up in different ways. Cancels some acquisitions.
async fn work(client: Client, rounds: u32) {
    for round in 0..rounds {
        let cancel_after = ms(u64::from(round * 37 % 60));
        let Ok(Ok(guard)) = timeout(cancel_after, client.acquire("k")).await else { continue };
        sleep(ms(u64::from(round * 13 % 50))).await;
        match round % 3 {
            0 => drop(guard),
            1 => {
                let _ = guard.extend().await;
                let _ = guard.release().await;
            }
            _ => {
                let lock = client.lock_all(["a", "b"]).ttl(ms(300)).no_renewal();
                let pair = lock.try_acquire().await;
                let _ = guard.release().await;
                drop(pair);
            }
        }
    }
}

fn inject(servers: &mut [Server], proxies: &[Proxy]) {
    for round in 0..24 {
        let at = round % servers.len();
        match round % 6 {
            0 => proxies[at].cut(),
            1 => {
                servers[at].pause();
                thread::sleep(ms(70));
                servers[at].resume();
            }
            2 => servers[at].query::<()>(&["SCRIPT", "FLUSH"]),
            3 => {
                proxies[at].hold();
                thread::sleep(ms(30));
                proxies[at].cut();
                thread::sleep(ms(60));
                proxies[at].deliver();
            }
            4 => servers[at].restart(),
            _ => servers[at].flush(),
        }
        thread::sleep(ms(40));
    }
}

/// Records three clients that use locks under faults.
async fn record_under_faults(folder: &Path, repair: bool) -> Vec<Recording> {
    let mut servers = servers(3);
    let proxies: Vec<Proxy> = servers.iter().map(Proxy::start).collect();
    let mut clients = Vec::new();
    for _ in 0..3 {
        clients.push(builder(folder, &proxies).repair(repair).connect().await.unwrap());
    }
    let mut tasks = Vec::new();
    for client in &clients {
        tasks.push(tokio::spawn(work(client.clone(), 80)));
    }
    let faults = tokio::task::spawn_blocking(move || {
        inject(&mut servers, &proxies);
        (servers, proxies)
    });
    let (_servers, _proxies) = faults.await.unwrap();
    for task in tasks {
        task.await.unwrap();
    }
    for client in clients {
        let _ = client.shutdown().await.unwrap();
    }
    let complete = || recordings(folder).iter().all(|recording| recording.complete);
    assert!(eventually(complete), "a client must complete its recording when it ends");
    let recordings = recordings(folder);
    assert_eq!(recordings.len(), 3);
    recordings
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn recordings_under_faults_conform() {
    for repair in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let recordings = record_under_faults(folder.path(), repair).await;
        let found = conform_all(&recordings);
        assert!(found.leases > 50 && found.resets > 10, "{found:?}");
        assert!(found.steps > 1_000 && found.commands > 500, "{found:?}");
        // These servers permit CLIENT KILL, so every failed connection was killed.
        assert_eq!(found.forgiven, 0, "{found:?}");

        let followed = recordings.iter().map(|recording| follow(recording).unwrap());
        let paths = followed.fold(Followed::default(), |all, one| all.and(&one));
        let beyond: u64 = paths.beyond.values().sum();
        assert_eq!(paths.leases + beyond, found.leases, "{paths:?}");
        // The slower the machine, the more leases are beyond the model.
        assert!(paths.leases > 100 && paths.steps > 1_000, "{paths:?}");
    }
}

/// Records one client with long timeouts. One of its connections fails.
async fn short_recording() -> Recording {
    let folder = tempfile::tempdir().unwrap();
    let servers = servers(3);
    let proxies: Vec<Proxy> = servers.iter().map(Proxy::start).collect();
    let builder = builder(folder.path(), &proxies).ttl(TIMEOUT).renew_every(ms(500));
    let builder = builder.node_timeout(TIMEOUT / 4).release_within(TIMEOUT);
    let client = builder.connect().await.unwrap();
    for _ in 0..3 {
        let guard = client.acquire("k").await.unwrap();
        guard.extend().await.unwrap();
        assert!(guard.release().await.unwrap().unsettled.is_empty());
    }
    proxies[0].cut();
    let guard = client.acquire("k").await.unwrap();
    assert!(guard.release().await.is_ok());
    let _ = client.shutdown().await.unwrap();
    let complete = || recordings(folder.path()).iter().all(|recording| recording.complete);
    assert!(eventually(complete));
    let mut recordings = recordings(folder.path());
    conform_all(&recordings);
    recordings.remove(0)
}

/// Alters one line with `alter`, and asserts that the replay then fails with `message`.
fn replay_fails(recording: &Recording, message: &str, alter: impl Fn(&mut Line) -> bool) {
    let mut recording = recording.clone();
    assert!(recording.lines.iter_mut().any(alter), "nothing to alter: {message}");
    let error = conform(&recording).unwrap_err().to_string();
    assert!(error.contains(message), "{message:?}: {error}");
}

/// Alters one line with `alter`, and asserts that the recording is then not a path of the model.
fn path_fails(recording: &Recording, message: &str, alter: impl Fn(&mut Line) -> bool) {
    let mut recording = recording.clone();
    assert!(recording.lines.iter_mut().any(alter), "nothing to alter: {message}");
    let error = follow(&recording).unwrap_err().to_string();
    assert!(error.contains(message), "{message:?}: {error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn altered_recordings_do_not_replay() {
    let recording = short_recording().await;
    let step = |line: &mut Line, change: &dyn Fn(&mut leasehold_record::Step) -> bool| match line {
        Line::Step(step) => change(step),
        _ => false,
    };
    // Output of the machine.
    replay_fails(&recording, "but the replay gives", |line| {
        step(line, &|step| step.output.event.take().is_some())
    });
    replay_fails(&recording, "but the replay gives", |line| {
        step(line, &|step| step.after.until.as_mut().map(|until| *until += 1).is_some())
    });
    replay_fails(&recording, "but the replay gives", |line| {
        step(line, &|step| {
            let sends = !step.output.commands.release.is_empty();
            step.output.commands.release = NodeSet::EMPTY;
            sends
        })
    });
    // Input of the machine.
    replay_fails(&recording, "but the replay gives", |line| {
        step(line, &|step| match &mut step.input {
            Input::Answer { command: Command::Set, answer, .. } => {
                *answer = Answer::Foreign;
                true
            }
            _ => false,
        })
    });
    replay_fails(&recording, "the oldest pending command is", |line| {
        step(line, &|step| match &mut step.input {
            Input::Answer { command: command @ Command::Release, .. } => {
                *command = Command::Extend;
                true
            }
            _ => false,
        })
    });
    replay_fails(&recording, "runs back", |line| {
        step(line, &|step| {
            // An answer is never the first line, so there is an earlier time with which to compare.
            let later = matches!(step.input, Input::Answer { .. });
            step.moment.now.0 -= if later { 1_000_000_000 } else { 0 };
            later
        })
    });
    replay_fails(&recording, "but there are connections to", |line| {
        step(line, &|step| {
            let later = matches!(step.input, Input::Answer { .. });
            if later {
                step.moment.reachable.remove(1);
            }
            later
        })
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn altered_recordings_are_not_paths_of_the_model() {
    let recording = short_recording().await;
    let paths = follow(&recording).unwrap();
    // The last lease races with the failed connection. The model has no command that is never sent.
    assert!(paths.leases >= 3, "{paths:?}");
    let beyond: u64 = paths.beyond.values().sum();
    assert_eq!(paths.leases + beyond, conform(&recording).unwrap().leases);
    path_fails(&recording, "is not the next one", |line| match line {
        Line::Step(step) => match &mut step.input {
            Input::Answer { command: command @ Command::Release, .. } => {
                *command = Command::Extend;
                true
            }
            _ => false,
        },
        _ => false,
    });
    path_fails(&recording, "another state in the model", |line| match line {
        Line::Step(step) => step.after.until.as_mut().map(|until| *until += 1).is_some(),
        _ => false,
    });
    path_fails(&recording, "has another output in the model", |line| match line {
        Line::Step(step) => step.output.event.take().is_some(),
        _ => false,
    });
    path_fails(&recording, "is not enabled", |line| match line {
        Line::Step(step) if matches!(step.input, Input::Answer { command: Command::Set, .. }) => {
            step.input = Input::Start(leasehold_record::RecordedToken([b'7'; 16]));
            true
        }
        _ => false,
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_and_repeated_lines_are_detected() {
    let recording = short_recording().await;
    let mut removed = 0;
    for at in 0..recording.lines.len() {
        let mut without = recording.clone();
        let line = without.lines.remove(at);
        if is_needed(&line, &without.lines[at..]) {
            removed += 1;
            assert!(conform(&without).is_err(), "without line {}: {line:?}", at + 2);
        }
        let mut twice = recording.clone();
        twice.lines.insert(at, line.clone());
        // A second stop or tick has no effect.
        let idle =
            matches!(&line, Line::Step(step) if matches!(step.input, Input::Stop | Input::Tick));
        assert!(idle || conform(&twice).is_err(), "line {} twice: {line:?}", at + 2);
    }
    assert!(removed > 30, "{removed}");
}

/// The extend gets `NOSCRIPT`, and its repetition follows the `SET` of another lease.
#[tokio::test]
async fn a_recording_with_a_repeated_extend_conforms() {
    let (folder, server) = (tempfile::tempdir().unwrap(), Server::start());
    let builder = builder(folder.path(), &[]).node(server.url()).renew_every(TIMEOUT / 2);
    let client = builder.ttl(TIMEOUT).node_timeout(TIMEOUT / 4).connect().await.unwrap();
    let guard = client.acquire("a").await.unwrap();
    server.query::<()>(&["SCRIPT", "FLUSH"]);
    server.pause();
    let other = async {
        sleep(ms(20)).await;
        client.acquire("b").await
    };
    let resume = async {
        sleep(ms(40)).await;
        server.resume();
    };
    let (extended, other, ()) = tokio::join!(guard.extend(), other, resume);
    extended.unwrap();
    drop((guard, other.unwrap()));
    client.shutdown().await.unwrap();
    while !recordings(folder.path())[0].complete {
        sleep(ms(1)).await;
    }
    let recordings = recordings(folder.path());
    conform_all(&recordings);
    let answered = recordings[0].lines.iter().filter_map(|line| match line {
        Line::Step(step) => match step.input {
            Input::Answer { command, .. } => Some(command),
            _ => None,
        },
        _ => None,
    });
    assert_eq!(answered.take(3).collect::<Vec<_>>(), [Command::Set, Command::Set, Command::Extend]);
}

/// Whether the recording is invalid without `line`. `after` are the lines that follow it. Ticks and
/// answers to `CLIENT KILL` may have had no effect. Other answers are only needed if the same
/// connection brings another one later.
fn is_needed(line: &Line, after: &[Line]) -> bool {
    let answers = |line: &Line| match line {
        Line::Step(step) => match step.input {
            Input::Answer { node, .. } => Some(node),
            _ => None,
        },
        _ => None,
    };
    match line {
        Line::Step(step) => match step.input {
            Input::Answer { command: Command::Kill, .. } => false,
            Input::Answer { .. } => {
                let mut connection = after.iter().take_while(|line| !matches!(line, Line::Node(_)));
                connection.any(|later| answers(later) == answers(line))
            }
            Input::Tick | Input::Reset { .. } | Input::Connected { .. } => false,
            // The end of the client also stops leases that are still being released.
            Input::Stop => step.after.phase == Phase::Stopping,
            _ => true,
        },
        Line::Node(_) => false,
        _ => true,
    }
}

/// Generates recordings with random node events. They can be parsed, but need not make sense.
fn any_recording() -> impl Strategy<Value = String> {
    let lines = prop::collection::vec((0..8_usize, any::<u8>(), any::<i64>()), 0..30);
    lines.prop_map(|drawn| {
        let mut text = String::from("{\"begin\":{\"version\":2,\"nodes\":[\"a\",\"b\",\"c\"]}}\n");
        for (kind, node, now) in drawn {
            let node = node % 3;
            let what = match kind {
                0 => "\"down\"".to_owned(),
                1 => "{\"up\":{\"new_process\":true}}".to_owned(),
                2 => format!("{{\"kills\":{}}}", now as u32),
                3 => "{\"killed\":\"not_sent\"}".to_owned(),
                _ => "\"try_again\"".to_owned(),
            };
            text += &format!("{{\"node\":{{\"node\":{node},\"now\":{now},\"what\":{what}}}}}\n");
        }
        text
    })
}

/// Truncates `text`, or changes, inserts or removes one byte.
fn damage(text: &str, (at, byte, kind): (usize, u8, u8)) -> String {
    let mut bytes = text.as_bytes().to_vec();
    let at = at % bytes.len();
    match kind % 4 {
        0 => bytes.truncate(at),
        1 => bytes[at] = byte,
        2 => bytes.insert(at, byte),
        _ => drop(bytes.remove(at)),
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn damaged_recordings_cause_no_panic() {
    let recorded = short_recording().await.write().unwrap();
    let read = Recording::read(&recorded).unwrap();
    assert_eq!(read.write().unwrap(), recorded);
    let damages = (any::<usize>(), any::<u8>(), any::<u8>());
    let mut runner = proptest::test_runner::TestRunner::default();
    let texts = prop_oneof![Just(recorded), any_recording()];
    let outcome = runner.run(&(texts, damages), |(text, damages)| {
        let whole = Recording::read(&text).unwrap();
        prop_assert_eq!(whole.write().unwrap(), text.clone());
        let damaged = damage(&text, damages);
        match Recording::read(&damaged) {
            Ok(read) => {
                // Whether it still conforms depends on the damage. It must only not panic.
                if conform(&read).is_ok() {
                    let _ = follow(&read);
                }
            }
            Err(error) => {
                let lines = damaged.lines().count();
                prop_assert!(error.line >= 1 && error.line <= lines.max(1), "{}", error);
                prop_assert!(error.to_string().starts_with("line "));
            }
        }
        Ok(())
    });
    outcome.unwrap();
}

#[test]
fn errors_in_a_file_have_line_numbers() {
    let begin = r#"{"begin":{"version":2,"nodes":["a"]}}"#;
    let down = r#"{"node":{"node":0,"now":1,"what":"down"}}"#;
    for (text, message) in [
        (String::new(), "line 1: the file is empty"),
        (down.to_owned(), "line 1: not a recording"),
        (begin.replace(":2,", ":1,"), "line 1: recording version 1"),
        (begin.replace("\"a\"", ""), "line 1: 0 nodes"),
        (format!("{begin}\n{begin}\n"), "line 2: a second beginning"),
        (format!("{begin}\n{}\n", down.replace("down", "away")), "line 2: not a valid line"),
        (format!("{begin}\n{}\n", down.replace("now", "then")), "`then`"),
        (
            format!("{begin}\n{down}\n{{\"end\":{{\"lines\":9}}}}\n"),
            "line 3: the end says 9 lines, but there are 2",
        ),
        (
            format!("{begin}\n{{\"end\":{{\"lines\":1}}}}\n{down}\n"),
            "line 3: there is text after the end",
        ),
    ] {
        let error = Recording::read(&text).unwrap_err().to_string();
        assert!(error.contains(message), "{message:?}: {error}");
    }
    // A killed process leaves an incomplete line.
    let cut = Recording::read(&format!("{begin}\n{down}\n{}", &down[..20])).unwrap();
    assert_eq!((cut.lines.len(), cut.complete), (1, false));
    let deviation = conform(&cut).unwrap_err().to_string();
    assert_eq!(deviation, "line 2: node 0: a connection failed, but there was none");
}
