//! The TCP sockets of processes, from Linux's `/proc`. Other systems show none.

use std::fs;
use std::net::SocketAddr;

use leasehold_proc_files as proc_files;
use rustix::process::Pid;

/// A socket that listens, connects or is connected.
pub(crate) struct Socket {
    pub(crate) inode: u64,
    pub(crate) local: SocketAddr,
    /// `None` if it listens.
    pub(crate) peer: Option<SocketAddr>,
}

/// The inodes of the sockets of a process, of any protocol.
pub(crate) fn of_process(id: Pid) -> impl Iterator<Item = u64> {
    descriptors(id).map(|(_, inode)| inode)
}

/// The descriptor and the inode of each socket of a process.
pub(crate) fn descriptors(id: Pid) -> impl Iterator<Item = (u32, u64)> {
    let files = fs::read_dir(format!("/proc/{id}/fd")).into_iter().flatten().flatten();
    files.filter_map(|file| {
        let inode = proc_files::socket_inode(&file.path())?;
        Some((file.file_name().to_str()?.parse().ok()?, inode))
    })
}

/// Those of all processes in this network namespace.
pub(crate) fn all() -> Vec<Socket> {
    let canonical =
        |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
    let sockets = proc_files::tcp_sockets().into_iter().map(|entry| Socket {
        inode: entry.inode,
        local: canonical(entry.local_address),
        peer: Some(canonical(entry.remote_address)).filter(|peer| peer.port() != 0),
    });
    sockets.collect()
}
