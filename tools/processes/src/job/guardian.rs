//! The guardian: a process between `run` and its command, which kills the job when `run` cannot.
//!
//! `run` may be killed with SIGKILL, or paused until its lease has ended. The guardian notices the first because their
//! socket closes, and the second because no later deadline arrives. As the parent of the command it adopts all orphans,
//! so it finds the whole job even after `run` has gone. [`GuardedJob`](super::guarded::GuardedJob) is the other end of
//! the socket, on which each message is a line of JSON.

use std::ffi::OsString;
use std::io;
use std::os::fd::RawFd;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitCode;
use std::time::Duration;

use leasehold_libc::children::{take_inherited, unblock_signals};
use leasehold_libc::signal_set::SignalSet;
use rustix::process::{Signal, setpgid};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::sleep;

use super::Job;
use super::leftovers::Leftovers;

/// The hidden subcommand.
pub(super) const NAME: &str = "run-guardian";

/// The time between two looks at the leftovers. No signal tells that one of them has called `setsid`.
const POLL: Duration = Duration::from_millis(20);

/// The pause between two rounds of SIGKILL grows to this, because another user's process may never end.
const MAX_KILL_PAUSE: Duration = Duration::from_secs(1);

/// The first message of `run`. Each later one is a new `time_left`.
#[derive(Serialize, Deserialize)]
pub(super) struct Order {
    /// The command is no argument of the guardian, or `pkill -f backup.sh` would kill that as well.
    pub(super) command: Vec<OsString>,
    /// The time after which the job is killed.
    pub(super) time_left: Duration,
}

/// What the guardian tells `run`, in this order.
#[derive(Serialize, Deserialize)]
pub(super) enum Report {
    /// The command could not be executed, with this number of an error. Nothing follows.
    NotStarted(i32),
    Started {
        command: i32,
        leads_group: bool,
    },
    /// The command has ended, with this status of `wait`.
    Ended(i32),
    /// No process of the job is left in the session.
    NoLeftovers,
    /// The deadline has passed, so the job is being killed. This may come at any time after the start.
    Overdue,
}

/// One end of the socket between `run` and the guardian.
pub(super) struct Channel {
    lines: Lines<BufReader<OwnedReadHalf>>,
    writer: OwnedWriteHalf,
}

impl Channel {
    pub(super) fn new(socket: std::os::unix::net::UnixStream) -> io::Result<Channel> {
        socket.set_nonblocking(true)?;
        let (reader, writer) = UnixStream::from_std(socket)?.into_split();
        Ok(Channel { lines: BufReader::new(reader).lines(), writer })
    }

    /// `None` if the other process has gone. This is cancel safe.
    pub(super) async fn receive<T: serde::de::DeserializeOwned>(&mut self) -> Option<T> {
        serde_json::from_str(&self.lines.next_line().await.ok()??).ok()
    }

    /// Errors are not returned: [`receive`](Self::receive) shows that the other process has gone.
    pub(super) async fn send(&mut self, message: &impl Serialize) {
        let _ = self.writer.write_all(&line(message)).await;
    }

    /// Drops the message if the other process has stopped reading. A short one is never sent in part.
    pub(super) fn send_without_waiting(&self, message: &impl Serialize) {
        let _ = self.writer.try_write(&line(message));
    }
}

fn line(message: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(message).unwrap_or_default();
    line.push(b'\n');
    line
}

/// Turns this process into a guardian. `socket` is the descriptor that `run` has left open for it.
pub fn guard(socket: RawFd) -> ExitCode {
    // systemd and `pkill` send their signals to every process, and the guardian must outlast the job.
    SignalSet::all().block();
    SignalSet::of(&[libc::SIGCHLD]).unblock();
    let guarded = take_inherited(socket).and_then(|socket| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async { start_and_watch(Channel::new(socket.into())?).await })
    });
    if guarded.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

async fn start_and_watch(mut channel: Channel) -> io::Result<()> {
    let order: Order = channel.receive().await.ok_or(io::ErrorKind::UnexpectedEof)?;
    let deadline = sleep(order.time_left);
    let started = Job::start(&order.command, String::new(), |command| {
        unblock_signals(command, SignalSet::all());
        Ok(())
    });
    let mut job = match started {
        Ok(job) => job,
        Err(error) => {
            channel.send(&Report::NotStarted(error.raw_os_error().unwrap_or(libc::EINVAL))).await;
            return Ok(());
        }
    };
    // `timeout -s KILL` and `kill -9 %1` kill the whole process group of `run`. The guardian leaves it only now,
    // because a command on a terminal has to inherit it.
    let _ = setpgid(None, None);
    let started =
        Report::Started { command: job.command.as_raw_pid(), leads_group: job.leads_group };
    channel.send(&started).await;
    watch(&mut job, &mut channel, deadline).await;
    kill(&mut job).await;
    Ok(())
}

/// Reports on the job until it has ended, or must be killed.
async fn watch(job: &mut Job, channel: &mut Channel, deadline: tokio::time::Sleep) {
    let mut deadline = std::pin::pin!(deadline);
    let mut leftovers = Leftovers::default();
    let mut has_reported_end = false;
    let mut has_reported_no_leftovers = false;
    loop {
        let is_running = job.is_running();
        if let Some(status) = job.status {
            if !has_reported_end {
                channel.send(&Report::Ended(status.into_raw())).await;
                has_reported_end = true;
            }
            if !has_reported_no_leftovers && !(is_running && leftovers.exist(job)) {
                channel.send(&Report::NoLeftovers).await;
                has_reported_no_leftovers = true;
            }
        }
        if !is_running {
            return;
        }
        tokio::select! {
            // After a pause of both processes, a later deadline may be waiting.
            biased;
            time_left = channel.receive() => match time_left {
                Some(time_left) => deadline.set(sleep(time_left)),
                None => return,
            },
            () = &mut deadline => return channel.send(&Report::Overdue).await,
            () = job.child_ended.next() => {}
            () = sleep(POLL), if has_reported_end => {}
        }
    }
}

/// Repeats SIGKILL, because a process may start another one just before it is killed.
async fn kill(job: &mut Job) {
    let began = leasehold_test_servers::now();
    while job.is_running() {
        job.send(Signal::KILL);
        sleep((began.elapsed() / 20).min(MAX_KILL_PAUSE)).await;
    }
}
