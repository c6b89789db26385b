//! The process and the thread behind a connection, from Linux's `/proc`.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use leasehold_proc_files::{self as proc_files, Status};
use leasehold_program_tester::Ports;
use rustix::process::Pid;
use tokio::time::sleep;

use super::only;
use crate::job::{sockets, tree};

const POLL: Duration = Duration::from_millis(2);
/// How long the threads of a process get to fall asleep after a request.
const FALLING_ASLEEP: Duration = Duration::from_millis(200);

/// The program's end of a connection.
#[derive(Clone)]
pub(super) struct Sender {
    pub(super) process: Pid,
    pub(super) descriptor: u32,
}

/// The first result of `attempt` within a time.
pub(super) async fn eventually<T>(
    limit: Duration,
    mut attempt: impl FnMut() -> Option<T>,
) -> Option<T> {
    let began = leasehold_test_servers::now();
    loop {
        let result = attempt();
        if result.is_some() || began.elapsed() > limit {
            return result;
        }
        sleep(POLL).await;
    }
}

pub(super) fn hex(word: &str) -> Option<u64> {
    u64::from_str_radix(word.trim_start_matches("0x"), 16).ok()
}

impl Sender {
    /// The descendant of this process that has the connection. A child inherits connections that it does not use, so the
    /// oldest is taken.
    pub(super) fn of(ports: Ports) -> Option<Sender> {
        let mut sockets = sockets::all().into_iter();
        let socket = sockets.find(|it| {
            it.local.port() == ports.client
                && it.peer.is_some_and(|peer| peer.port() == ports.proxy)
        })?;
        tree::descendants(|_| true).into_iter().find_map(|entry| {
            let (descriptor, _) =
                sockets::descriptors(entry.id).find(|(_, inode)| *inode == socket.inode)?;
            Some(Sender { process: entry.id, descriptor })
        })
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.process).into()
    }

    /// A file of the process, or nothing.
    pub(super) fn read(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.path(name)).unwrap_or_default()).into_owned()
    }

    /// The numbers in a folder of the process, such as its threads.
    pub(super) fn list(&self, folder: &str) -> impl Iterator<Item = u32> {
        let files = fs::read_dir(self.path(folder)).into_iter().flatten().flatten();
        files.filter_map(|file| file.file_name().to_str()?.parse().ok())
    }

    pub(super) fn status(&self, thread: impl std::fmt::Display) -> Option<Status> {
        proc_files::status(&format_args!("{}/task/{thread}", self.process))
    }

    /// Lets the process come to rest, and returns the thread that waits for this connection alone, if there is one.
    pub(super) async fn waiting_thread(&self) -> Option<u32> {
        let look = || {
            let is_awake =
                |thread| self.status(thread).is_some_and(|status| !status.state.starts_with('S'));
            let is_at_rest = !self.list("task").any(is_awake);
            let waiter = only(self.list("task").filter(|thread| self.is_awaited_by(*thread)));
            (waiter.is_some() || is_at_rest).then_some(waiter)
        };
        eventually(FALLING_ASLEEP, look).await?
    }

    /// Whether a thread is in a call like `read(descriptor, buffer, length)` or `poll([descriptor], 1, timeout)`. The
    /// numbers of those calls differ between processors, but their arguments do not.
    fn is_awaited_by(&self, thread: u32) -> bool {
        let call = self.read(&format!("task/{thread}/syscall"));
        let arguments = Vec::from_iter(call.split(' ').skip(1).take(3).map_while(hex));
        let number_at = |address| {
            let mut bytes = [0; 4];
            File::open(self.path("mem")).ok()?.read_exact_at(&mut bytes, address).ok()?;
            Some(u32::from_ne_bytes(bytes))
        };
        match arguments[..] {
            [address, 1, _] => number_at(address) == Some(self.descriptor),
            [descriptor, _, 1..=0xffff_ffff] => descriptor == u64::from(self.descriptor),
            _ => false,
        }
    }
}
