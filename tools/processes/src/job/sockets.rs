//! The TCP sockets of processes, from Linux's `/proc`. Other systems show none.

use std::fs;
use std::net::{IpAddr, SocketAddr};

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
        let target = fs::read_link(file.path()).ok()?;
        let inode = target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()?;
        Some((file.file_name().to_str()?.parse().ok()?, inode))
    })
}

/// Those of all processes in this network namespace.
pub(crate) fn all() -> Vec<Socket> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(fs::read_to_string);
    tables.iter().flatten().flat_map(|table| table.lines()).filter_map(parse_row).collect()
}

fn parse_row(row: &str) -> Option<Socket> {
    let mut columns = row.split_ascii_whitespace().skip(1);
    let (local, peer) = (columns.next()?, columns.next()?);
    Some(Socket {
        // Closed connections stay in the table for a minute, without an inode.
        inode: columns.nth(6)?.parse().ok().filter(|inode| *inode != 0)?,
        local: parse_address(local)?,
        peer: Some(parse_address(peer)?).filter(|peer| peer.port() != 0),
    })
}

/// The kernel prints an address as words of 32 bits, in the machine's byte order.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..host.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(host.get(start..start + 8)?, 16).ok()?.to_ne_bytes());
    }
    let v4 = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from);
    let host = v4.or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from)).ok()?;
    Some(SocketAddr::new(host.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}
