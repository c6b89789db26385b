//! Sees where the processes of a run connect, and stops them for a question.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use rustix::process::{Pid, Signal};

use crate::job::sockets::{self, Socket};
use crate::job::tree::{self, send};

/// A worker has the proxies, and all other processes of its run descend from it.
pub struct Watch {
    worker: Pid,
    /// Whether that process only keeps the virtual time, and its child has the proxies.
    is_tracer: bool,
    /// Where the run has listened so far.
    listeners: BTreeSet<SocketAddr>,
    reported: BTreeSet<SocketAddr>,
}

impl Watch {
    /// Watches the run of a worker. In virtual time, that process is a tracer.
    pub(crate) fn new(worker: Pid, is_tracer: bool) -> Watch {
        Watch { worker, is_tracer, listeners: BTreeSet::new(), reported: BTreeSet::new() }
    }

    /// Parents come first.
    fn processes(&self) -> Vec<Pid> {
        tree::descendants(|child| child.id == self.worker)
            .iter()
            .map(|process| process.id)
            .collect()
    }

    fn inodes(&self) -> BTreeSet<u64> {
        self.processes().into_iter().flat_map(sockets::of_process).collect()
    }

    /// The servers outside the run to which it is connected now, each of them once.
    pub fn new_peers(&mut self) -> Vec<SocketAddr> {
        let own = self.sockets();
        let mut outward: Vec<&Socket> =
            own.iter().filter(|it| self.has_new_peer(it, &own)).collect();
        if !outward.is_empty() {
            // The tables are no snapshot, so the other end may have been missed.
            let again = self.sockets();
            outward.retain(|socket| self.has_new_peer(socket, &again));
        }
        outward.iter().filter_map(|it| it.peer).filter(|peer| self.reported.insert(*peer)).collect()
    }

    fn sockets(&mut self) -> Vec<Socket> {
        let inodes = self.inodes();
        let mut own = sockets::all();
        own.retain(|socket| inodes.contains(&socket.inode));
        self.listeners.extend(own.iter().filter(|it| it.peer.is_none()).map(|it| it.local));
        own
    }

    fn has_new_peer(&self, socket: &Socket, own: &[Socket]) -> bool {
        let Some(peer) = socket.peer else { return false };
        let is_listened_on = |address: SocketAddr| {
            let is_here = address.ip().is_loopback() || address.ip() == socket.local.ip();
            self.listeners.iter().any(|own| {
                *own == address
                    || is_here && own.ip().is_unspecified() && own.port() == address.port()
            })
        };
        !self.reported.contains(&peer)
            && !is_listened_on(peer)
            && !is_listened_on(socket.local)
            && own.iter().all(|other| other.local != peer)
    }

    /// Stops the worker too, so that none of its timers wakes the program.
    pub fn stop(&self) {
        let mut stopped = Vec::new();
        // A process may fork just before its signal.
        while let new @ [_, ..] =
            &Vec::from_iter(self.processes().into_iter().filter(|id| !stopped.contains(id)))[..]
        {
            send(new, Signal::STOP);
            stopped.extend(new);
        }
    }

    /// Continues the processes after [`stop`](Self::stop).
    pub fn resume(&self) {
        send(&self.processes(), Signal::CONT);
    }

    /// The program does nothing more, and the worker cleans up.
    pub fn kill(&self) {
        send(
            self.processes().get(1 + usize::from(self.is_tracer)..).unwrap_or_default(),
            Signal::KILL,
        );
        self.resume();
    }
}
