//! With whom the traced processes talk. A peer outside would seem to take for ever, because the clock jumps while they
//! wait for it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use libc::c_long;
use rustix::io::Errno;

use super::awaited;
use super::kernel::{Pid, Result};
use super::syscall::{Action, Syscall};
use super::thread::{Thread, socket_of};
use crate::Reason;

pub(super) const CALLS: [c_long; 6] = [
    libc::SYS_bind,
    libc::SYS_listen,
    libc::SYS_connect,
    libc::SYS_sendto,
    libc::SYS_sendmsg,
    libc::SYS_sendmmsg,
];

/// Where the C library looks up hosts and users, and sends its log. A program has no say in that.
const SYSTEM_SERVICES: [&str; 4] = ["/run/nscd", "/run/systemd", "/var/lib/sss", "/dev/log"];

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Address {
    Internet(SocketAddr),
    /// A path without links, or `@` and an abstract name.
    Unix(PathBuf),
}

#[derive(Default)]
pub(super) struct Peers {
    /// The inodes of the sockets on which traced processes listen.
    pub(super) listeners: BTreeSet<u64>,
    /// The addresses that are known to be theirs.
    inside: BTreeSet<Address>,
    /// The inodes of the sockets that have been given `TCP_NODELAY`.
    undelayed: BTreeSet<u64>,
    /// The sockets that lead outside and were not refused: a process, its file, and the inode. Each has its peer.
    outward: BTreeMap<(Pid, u64, u64), String>,
}

/// Whether a process may connect to the outside.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Permission {
    None,
    AtRealSpeed,
    /// The process says itself when it waits for a peer.
    Full,
}

impl Peers {
    pub(super) fn begin(
        &mut self,
        call: &Syscall,
        process: Pid,
        permission: Permission,
    ) -> Result<Action> {
        let file = call.arguments()[0];
        let socket = socket_of(call.thread, file).ok_or(Errno::NOTSOCK)?;
        let opens = [libc::SYS_listen, libc::SYS_connect].contains(&call.number());
        if opens && is_tcp(call) && self.undelayed.insert(socket) {
            // Nagle's algorithm waits for a timer of the kernel. Accepted sockets inherit the option. Its value can be
            // any memory that is not zero, such as the instruction of this call.
            let on = call.registers.rip - 2;
            let arguments = [file, libc::IPPROTO_TCP as u64, libc::TCP_NODELAY as u64, on, 4];
            return Ok(Action::Prepend(libc::SYS_setsockopt, arguments));
        }
        match call.number() {
            libc::SYS_listen => _ = self.listeners.insert(socket),
            libc::SYS_bind => return Ok(Action::Observe),
            _ if permission == Permission::Full => {}
            _ => {
                let Some(address) = address(call)?.filter(|it| !self.inside.contains(it)) else {
                    return Ok(Action::Run);
                };
                let (name, is_tolerated) = match address {
                    // UDP has the lookups of names, and sockets that are connected only to learn a route.
                    Address::Internet(peer) if !is_tcp(call) => (peer.to_string(), true),
                    Address::Internet(peer) if self.is_outside(peer) => (peer.to_string(), false),
                    Address::Internet(_) => return Ok(Action::Run),
                    Address::Unix(path) => (
                        path.display().to_string(),
                        SYSTEM_SERVICES.iter().any(|it| path.starts_with(it)),
                    ),
                };
                if !is_tolerated && permission == Permission::None {
                    return Ok(Action::Refuse(Reason::Peer(name)));
                }
                self.outward.insert((process, file, socket), name);
            }
        }
        Ok(Action::Run)
    }

    /// Notes the Unix socket that `bind` has just made.
    pub(super) fn add(&mut self, call: &Syscall) -> Result<()> {
        self.inside.extend(address(call)?.filter(|it| matches!(it, Address::Unix(_))));
        Ok(())
    }

    /// A peer outside for which a thread waits, while all sleep. Nobody reads from a socket that only sends metrics.
    pub(super) fn awaited(&mut self, threads: &BTreeMap<Pid, Thread>) -> Option<String> {
        self.outward.retain(|&(process, file, inode), _| socket_of(process, file) == Some(inode));
        threads.iter().filter(|(_, thread)| !thread.is_stopped).find_map(|(id, thread)| {
            let mut own =
                self.outward.iter().filter(|((it, ..), _)| *it == thread.process).peekable();
            own.peek()?;
            let sockets = awaited::files(*id)
                .map(|files| Vec::from_iter(files.iter().filter_map(|it| socket_of(*id, *it))));
            let is_awaited = |inode| sockets.as_ref().is_none_or(|it| it.contains(inode));
            own.find(|((.., inode), _)| is_awaited(inode)).map(|(_, peer)| peer.clone())
        })
    }

    /// A port of this machine on which nobody listens is not outside, since it refuses a connection at once.
    fn is_outside(&mut self, peer: SocketAddr) -> bool {
        let is_here = peer.ip().is_loopback() || UdpSocket::bind((peer.ip(), 0)).is_ok();
        if !is_here {
            return true;
        }
        let mut has_listener = false;
        let is_own = listeners_at(peer)
            .inspect(|_| has_listener = true)
            .any(|it| self.listeners.contains(&it));
        self.inside.extend(is_own.then_some(Address::Internet(peer)));
        has_listener && !is_own
    }
}

/// Answers `setsockopt` for `TCP_NODELAY`, which stays on.
pub(super) fn keep_undelayed(call: &Syscall) -> Result<Action> {
    Ok(if call.read_int(call.arguments()[3])? == 0 { Action::Return(0) } else { Action::Run })
}

/// Whether the first argument is a socket of TCP, or of multipath TCP.
pub(super) fn is_tcp(call: &Syscall) -> bool {
    let path = format!("/proc/{}/fd/{}", call.thread, call.arguments()[0] as i32);
    let mut name = [0; 32];
    let _ = rustix::fs::getxattr(path, "system.sockprotoname", &mut name);
    name.starts_with(b"TCP") || name.starts_with(b"MPTCP")
}

/// The address in a call. `None` if it has none, or one of the kernel, or a path that does not exist.
fn address(call: &Syscall) -> Result<Option<Address>> {
    let [_, second, third, _, fifth, sixth] = call.arguments();
    let (pointer, length) = match call.number() {
        libc::SYS_sendto => (fifth, sixth),
        libc::SYS_sendmsg | libc::SYS_sendmmsg => {
            call.read_pair(second).map(|(name, length)| (name as u64, length as u64))?
        }
        _ => (second, third),
    };
    let mut bytes = [0; size_of::<libc::sockaddr_storage>()];
    let length = bytes.len().min(length as u32 as usize);
    if pointer == 0 || length <= 2 {
        return Ok(None);
    }
    call.read_into(pointer, &mut bytes[..length])?;
    let port = u16::from_be_bytes([bytes[2], bytes[3]]);
    let internet = |host: IpAddr| Address::Internet((host.to_canonical(), port).into());
    Ok(match (i32::from(bytes[0]), &bytes[2..length]) {
        (libc::AF_INET, _) => Some(internet(call.read::<4>(pointer + 4)?.into())),
        (libc::AF_INET6, _) => Some(internet(call.read::<16>(pointer + 8)?.into())),
        (libc::AF_UNIX, [0, name @ ..]) => {
            Some(Address::Unix(format!("@{}", name.escape_ascii()).into()))
        }
        (libc::AF_UNIX, path) => {
            let path = OsStr::from_bytes(path.split(|byte| *byte == 0).next().unwrap_or_default());
            let directory = format!("/proc/{}/cwd", call.thread);
            fs::canonicalize(Path::new(&directory).join(path)).ok().map(Address::Unix)
        }
        _ => None,
    })
}

/// The inodes of the sockets of this machine that may accept a connection to an address. The kernel's tables begin
/// with the listeners, and their rest is slow to read.
fn listeners_at(peer: SocketAddr) -> impl Iterator<Item = u64> {
    const LISTENS: &str = "0A";
    let port = format!(":{:04X}", peer.port());
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().flat_map(File::open);
    let rows = tables.flat_map(|table| {
        let rows =
            BufReader::with_capacity(256, table).lines().map_while(std::io::Result::ok).skip(1);
        rows.take_while(|row| row.split_whitespace().nth(3) == Some(LISTENS))
    });
    rows.filter_map(move |row| {
        let mut columns = row.split_whitespace();
        columns.nth(1).filter(|local| local.ends_with(&port))?;
        columns.nth(7)?.parse().ok()
    })
}
