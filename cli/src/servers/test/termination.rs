//! Gets SIGTERM to the program, also behind a launcher that dies of it, such as `sh -c`, npm or `go run`.
//!
//! The command gets the signal first, because a supervisor has its own way to end its workers. If it ends while the
//! clients of Redis live on, the signal goes one level down.

use std::collections::BTreeSet;
use std::iter;
use std::net::SocketAddr;

use rustix::process::{Pid, Signal, kill_process};

use crate::servers::job::tree::Entry;
use crate::servers::job::{Job, sockets};

pub(super) struct Termination {
    /// The processes that were connected to Redis, without those that descend from such a process.
    clients: Vec<Pid>,
    /// Those that have got the signal after the command.
    signalled: Vec<Pid>,
    has_signalled_group: bool,
}

impl Termination {
    pub(super) fn begin(job: &Job, servers: &[SocketAddr]) -> Termination {
        let to_redis = sockets::all()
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
        job.send_to_command(Signal::TERM);
        Termination { clients, signalled: Vec::new(), has_signalled_group: false }
    }

    /// Call this repeatedly once the command has ended. Returns whether the program has ended too.
    pub(super) fn pass_on(&mut self, job: &mut Job) -> bool {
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
        let orphans: Vec<Pid> = meant.filter_map(|it| lineage(&processes, it.id).last()).collect();
        for &id in &orphans {
            if !self.signalled.contains(&id) {
                self.signalled.push(id);
                // It may just have ended.
                let _ = kill_process(id, Signal::TERM);
            }
        }
        orphans.is_empty()
    }
}

/// A process, and its ancestors among `processes`.
fn lineage(processes: &[Entry], id: Pid) -> impl Iterator<Item = Pid> {
    let find = |id: Pid| processes.iter().find(|process| process.id == id);
    iter::successors(find(id), move |process| find(process.parent?)).map(|process| process.id)
}
