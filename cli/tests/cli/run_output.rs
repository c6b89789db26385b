//! `leasehold run` with a standard error that is blocked or broken.
#![cfg(target_os = "linux")]

use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;

use leasehold_tests::{binary, eventually, servers};

use crate::run::{Job, await_renewal, finish, is_alive, run};

/// Both ends of a stream that accepts nothing more until it is read, like that to a stalled collector.
fn full_stream(is_nonblocking: bool) -> (UnixStream, OwnedFd) {
    let (reader, mut writer) = UnixStream::pair().unwrap();
    writer.set_nonblocking(true).unwrap();
    while writer.write(&[b'\n'; 1024]).is_ok() {}
    writer.set_nonblocking(is_nonblocking).unwrap();
    (reader, writer.into())
}

#[test]
#[ignore = "slow"]
fn a_blocked_log_delays_neither_renewals_nor_the_stop_and_arrives_later() {
    let servers = servers(1);
    let (mut reader, writer) = full_stream(false);
    let job = Job::new();
    let mut child = run(&servers, &["--ttl", "3s", "--grace", "10ms"], &job.command())
        .env("RUST_LOG", "warn")
        .stdout(writer.try_clone().unwrap())
        .stderr(writer)
        .spawn()
        .unwrap();
    let id = job.started();
    servers[0].query::<()>(&["CLIENT", "KILL", "TYPE", "normal"]);
    await_renewal(&servers[0]);
    servers[0].flush();
    assert!(eventually(|| !is_alive(&id)));

    let mut log = String::new();
    reader.read_to_string(&mut log).unwrap();
    let (earlier, last) = log.trim().rsplit_once('\n').unwrap();
    assert!(earlier.contains("connection to node failed"), "{earlier}");
    assert!(last.starts_with("leasehold run: lock k was lost"), "{earlier}\n{last}");
    assert_eq!(child.wait().unwrap().code(), Some(75));
}

#[test]
#[ignore = "slow"]
fn run_releases_and_exits_although_its_log_stays_blocked() {
    let servers = servers(1);
    let (_reader, writer) = full_stream(false);
    let mut command = run(&servers, &["--ttl", "30s"], &["sh", "-c", "exit 7"]);
    let mut child = command.env("RUST_LOG", "debug,not=valid").stderr(writer).spawn().unwrap();
    let has_ended = eventually(|| child.try_wait().unwrap().is_some());
    child.kill().unwrap();
    assert!(has_ended);
    assert_eq!(child.wait().unwrap().code(), Some(7));
    assert_eq!(servers[0].get("k"), None);
}

#[test]
fn nothing_is_lost_on_a_full_stream_that_does_not_block() {
    let servers = servers(1);
    let (mut reader, writer) = full_stream(true);
    let job = Job::new();
    let mut child = run(&servers, &[], &job.command())
        .env("RUST_LOG", "not=valid")
        .stderr(writer)
        .spawn()
        .unwrap();
    job.started();
    job.finish();
    let mut log = String::new();
    reader.read_to_string(&mut log).unwrap();
    assert!(log.trim().starts_with("leasehold run: ignoring \"not=valid\""), "{}", log.trim());
    assert_eq!(child.wait().unwrap().code(), Some(7));
}

/// It would write directly, from the thread that renews.
#[test]
fn the_library_prints_nothing_itself_about_new_servers() {
    let servers = servers(1);
    let mut command = Command::new(binary());
    command.args(["run", "--key", "k", "--node", &servers[0].url(), "--restart-guard"]);
    command.args(["--max-ttl", "1h", "--no-wait", "--", "true"]).env_remove("RUST_LOG");
    let (code, stderr) = finish(command);
    assert_eq!(code, 69, "{stderr}");
    assert!(stderr.lines().all(|line| line.starts_with("leasehold run: ")), "{stderr}");
}

#[test]
fn a_broken_stream_does_not_end_the_job() {
    let servers = servers(1);
    let (_, writer) = std::io::pipe().unwrap();
    let mut command = run(&servers, &[], &["sh", "-c", "exit 7"]);
    command.env("RUST_LOG", "debug,not=valid").stdout(writer.try_clone().unwrap()).stderr(writer);
    assert_eq!(command.status().unwrap().code(), Some(7));
    assert_eq!(servers[0].get("k"), None);
}
