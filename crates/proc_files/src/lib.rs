//! Reads the state of processes and sockets from Linux's `/proc`. On other systems, it finds nothing.
//!
//! A *task* is a folder there: the id of a process or a thread, `self`, or `PROCESS/task/THREAD`.
//!
//! `test` reads these files thousands of times a second. No function here is generic, so that the parsers are compiled
//! in this crate, which is optimized in every profile.

use std::fmt::Display;
use std::fs;
use std::path::Path;

use procfs_core::net::TcpNetEntries;
pub use procfs_core::net::TcpNetEntry;
use procfs_core::process::FDTarget;
pub use procfs_core::process::{Schedstat, Stat, Status};
use procfs_core::{ExplicitSystemInfo, FromBufRead, FromBufReadSI, FromRead};

/// The file `stat`. `None` if the task is gone.
pub fn stat(task: &dyn Display) -> Option<Stat> {
    Stat::from_file(format!("/proc/{task}/stat")).ok()
}

/// The file `schedstat`. `None` if the task is gone, or the kernel was built without it.
pub fn schedstat(task: &dyn Display) -> Option<Schedstat> {
    Schedstat::from_file(format!("/proc/{task}/schedstat")).ok()
}

/// The file `status`. `None` if the task is gone.
pub fn status(task: &dyn Display) -> Option<Status> {
    let bytes = fs::read(format!("/proc/{task}/status")).ok()?;
    // The parser needs UTF-8, which the name of a process need not be.
    Status::from_buf_read(String::from_utf8_lossy(&bytes).as_bytes()).ok()
}

/// Whether a mask of a [`Status`] has the signal with this number.
pub fn has_signal(mask: u64, number: i32) -> bool {
    mask >> (number - 1) & 1 == 1
}

/// The inode of the socket that a link in a folder `fd` stands for. `None` for any other file.
pub fn socket_inode(link: &Path) -> Option<u64> {
    let target = fs::read_link(link).ok()?;
    let Ok(FDTarget::Socket(inode)) = target.to_str()?.parse() else { return None };
    Some(inode)
}

/// The TCP sockets that the processes in this network namespace have open.
pub fn tcp_sockets() -> Vec<TcpNetEntry> {
    ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().filter_map(open_sockets).flatten().collect()
}

fn open_sockets(path: &str) -> Option<Vec<TcpNetEntry>> {
    const INODE_COLUMN: usize = 9;
    let table = fs::read_to_string(path).ok()?;
    // Closed connections stay in the table for a minute, without an inode. There may be thousands.
    let is_open = |row: &&str| row.split_ascii_whitespace().nth(INODE_COLUMN) != Some("0");
    let rows: String = table.split_inclusive('\n').filter(is_open).collect();
    // Only the byte order matters for these tables.
    let system = ExplicitSystemInfo {
        is_little_endian: cfg!(target_endian = "little"),
        boot_time_secs: 0,
        ticks_per_second: 0,
        page_size: 0,
    };
    Some(TcpNetEntries::from_buf_read(rows.as_bytes(), &system).ok()?.0)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::os::unix::process::parent_id;

    use super::*;

    #[test]
    fn no_name_hides_the_fields_after_it() {
        std::thread::spawn(|| {
            fs::write("/proc/thread-self/comm", b"a) T (b:\n\xff").unwrap();
            let stat = stat(&"thread-self").unwrap();
            assert_eq!(stat.comm, "a) T (b:\n\u{fffd}");
            assert_eq!((stat.state, stat.ppid), ('R', parent_id() as i32));
            // Every Rust program ignores SIGPIPE, and none can ignore SIGKILL.
            let ignored = status(&"thread-self").unwrap().sigign;
            assert!(has_signal(ignored, 13));
            assert!(!has_signal(ignored, 9));
        })
        .join()
        .unwrap();
    }

    #[test]
    fn a_listener_is_in_the_table_under_the_inode_of_its_descriptor() {
        use std::os::fd::AsRawFd;

        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let link = format!("/proc/self/fd/{}", listener.as_raw_fd());
        let inode = socket_inode(link.as_ref()).unwrap();
        // The table is no snapshot, so one reading can miss a row.
        let mut rows = (0..10).flat_map(|_| tcp_sockets());
        let row = rows.find(|row| row.inode == inode).unwrap();
        assert_eq!(row.local_address, listener.local_addr().unwrap());
    }
}
