//! Gets SIGTERM to the program, also behind a launcher that dies of it, such as `sh -c`, npm or `go run`.
//!
//! The command gets the signal first, because a supervisor has its own way to end its workers. If it ends while the
//! clients of Redis live on, the signal goes one level down.
//!
//! A launcher may also forward the signal before it ends, and a second one makes many programs skip their shutdown.
//! So the clients are stopped for a moment: a stopped process shows that a signal has come.

use std::collections::BTreeSet;
use std::iter;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};

use crate::job::tree::{Entry, is_pending, send};
use crate::job::{Job, sockets};

/// A supervisor may never signal its workers, so they go on after this time at the latest.
const FORWARDING: Duration = Duration::from_millis(150);

pub(crate) struct Termination {
    began: Instant,
    stopped: Vec<Pid>,
    /// The processes that were connected to Redis, without those that descend from such a process.
    clients: Vec<Pid>,
    /// Those that have got the signal after the command.
    signalled: Vec<Pid>,
    has_signalled_group: bool,
}

impl Termination {
    pub(crate) async fn begin(job: &Job, servers: &[SocketAddr]) -> Termination {
        // Reading the kernel's table of sockets can take half a second, and this thread also runs the proxies.
        let all_sockets = tokio::task::spawn_blocking(sockets::all).await.unwrap_or_default();
        let to_redis = all_sockets
            .into_iter()
            .filter(|it| it.peer.is_some_and(|peer| servers.contains(&peer)));
        let to_redis: BTreeSet<u64> = to_redis.map(|socket| socket.inode).collect();
        let processes = job.processes();
        let mut clients = Vec::new();
        for &Entry { id, .. } in &processes {
            if !lineage(&processes, id).any(|ancestor| clients.contains(&ancestor))
                && sockets::of_process(id).any(|inode| to_redis.contains(&inode))
            {
                clients.push(id);
            }
        }
        let began = leasehold_test_servers::now();
        let mut stopped = clients.clone();
        stopped.retain(|id| lineage(&processes, *id).count() > 1);
        send(&stopped, Signal::STOP);
        // It would handle SIGTERM first, if both were pending.
        while stopped.iter().any(|id| is_pending(*id, Signal::STOP)) && began.elapsed() < FORWARDING
        {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        job.send_to_command(Signal::TERM);
        Termination { began, stopped, clients, signalled: Vec::new(), has_signalled_group: false }
    }

    /// Call this repeatedly. Lets the clients go on that have got the signal, or have waited long enough.
    pub(crate) fn wake_clients(&mut self) {
        let reached =
            Vec::from_iter(self.stopped.extract_if(.., |id| is_pending(*id, Signal::TERM)));
        send(&reached, Signal::CONT);
        self.signalled.extend(reached);
        if self.began.elapsed() > FORWARDING {
            send(&std::mem::take(&mut self.stopped), Signal::CONT);
        }
    }

    /// Call this repeatedly once the command has ended. Returns whether the program has ended too.
    pub(crate) fn pass_on(&mut self, job: &mut Job) -> bool {
        if !job.is_running() {
            return true;
        }
        let processes = job.processes();
        if processes.is_empty() {
            // This system does not list them.
            if !std::mem::replace(&mut self.has_signalled_group, true) {
                job.send(Signal::TERM);
            }
            return false;
        }
        // A program that connects for each request may be any of them.
        let meant =
            processes.iter().filter(|it| self.clients.is_empty() || self.clients.contains(&it.id));
        for process in meant.clone() {
            let line = Vec::from_iter(lineage(&processes, process.id));
            if let Some(&orphan) = line.last()
                && line.iter().all(|id| !self.signalled.contains(id))
            {
                self.signalled.push(orphan);
                send(&[orphan], Signal::TERM);
            }
        }
        meant.count() == 0
    }
}

/// A process, and its ancestors among `processes`.
fn lineage(processes: &[Entry], id: Pid) -> impl Iterator<Item = Pid> {
    let find = |id: Pid| processes.iter().find(|process| process.id == id);
    iter::successors(find(id), move |process| find(process.parent?)).map(|process| process.id)
}
