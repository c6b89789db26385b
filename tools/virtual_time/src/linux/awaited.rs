//! The files for which a blocked thread waits.

use std::collections::BTreeSet;
use std::fs;

use libc::*;

use super::kernel::{Pid, read_memory};

/// The calls that block on the file in their first argument.
const ON_ONE_FILE: [c_long; 11] = [
    SYS_read,
    SYS_readv,
    SYS_recvfrom,
    SYS_recvmsg,
    SYS_recvmmsg,
    SYS_connect,
    SYS_write,
    SYS_writev,
    SYS_sendto,
    SYS_sendmsg,
    SYS_sendmmsg,
];
/// Of the list of `poll` and the sets of `select`, so many files are looked at.
const MOST_FILES: usize = 1 << 16;

/// The files of a thread's present call. `None` if that cannot be read, as when the thread has just been woken.
pub(super) fn files(thread: Pid) -> Option<BTreeSet<u64>> {
    let text = fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?;
    let mut words = text.split(' ');
    let number: c_long = words.next()?.parse().ok()?;
    let arguments = words.map_while(|it| u64::from_str_radix(it.strip_prefix("0x")?, 16).ok());
    let [first, second, third, ..] = Vec::from_iter(arguments)[..] else {
        return Some(BTreeSet::new());
    };
    let bytes = |address: u64, length: usize| {
        let mut bytes = vec![0; if address == 0 { 0 } else { length }];
        read_memory(thread, address, &mut bytes).ok().map(|()| bytes)
    };
    let mut files = Vec::new();
    match number {
        _ if ON_ONE_FILE.contains(&number) => files.push(first),
        libc::SYS_epoll_wait | libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2 => files.push(first),
        libc::SYS_poll | libc::SYS_ppoll => {
            let list = bytes(first, MOST_FILES.min(second as usize) * size_of::<pollfd>())?;
            let entries = list.chunks(size_of::<pollfd>()).filter_map(|it| it.first_chunk());
            files.extend(entries.map(|file| u64::from(u32::from_ne_bytes(*file))));
        }
        libc::SYS_select | libc::SYS_pselect6 => {
            let count = MOST_FILES.min(first as u32 as usize);
            for address in [second, third] {
                let set = bytes(address, count.div_ceil(8))?;
                let has =
                    |file: &usize| set.get(file / 8).is_some_and(|it| it >> (file % 8) & 1 == 1);
                files.extend((0..count).filter(has).map(|file| file as u64));
            }
        }
        _ => {}
    }
    // An epoll may watch another.
    let mut all = BTreeSet::new();
    while let Some(file) = files.pop() {
        if all.insert(file) {
            files.extend(watched_by(thread, file));
        }
    }
    Some(all)
}

/// The files that this one watches, if it is an epoll.
fn watched_by(thread: Pid, file: u64) -> Vec<u64> {
    let text = fs::read_to_string(format!("/proc/{thread}/fdinfo/{}", file as i32));
    let number = |line: &str| line.strip_prefix("tfd:")?.split_whitespace().next()?.parse().ok();
    text.unwrap_or_default().lines().filter_map(number).collect()
}
