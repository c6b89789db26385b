//! A pseudo-terminal for the output of the command. On a pipe, most runtimes would buffer it, and the
//! time of each line would be lost.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::rc::Rc;

use rustix::fs::OFlags;
use rustix::io::{FdFlags, fcntl_setfd, ioctl_fionbio};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{OptionalActions, OutputModes, Winsize, tcgetattr, tcsetattr, tcsetwinsize};
use tokio::net::unix::pipe::Receiver;

use crate::origins::Inquiry;

pub(crate) struct Terminal {
    ours: Receiver,
    /// The end to which the command writes.
    pub(crate) theirs: File,
    inquiry: Option<Rc<Inquiry>>,
}

impl Terminal {
    pub(crate) fn open(inquiry: Option<Rc<Inquiry>>) -> io::Result<Terminal> {
        let ours = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY)?;
        fcntl_setfd(&ours, FdFlags::CLOEXEC)?;
        grantpt(&ours)?;
        unlockpt(&ours)?;
        let path = ptsname(&ours, Vec::new())?.to_string_lossy().into_owned();
        let flags = OFlags::NOCTTY.bits().cast_signed();
        let theirs = OpenOptions::new().read(true).write(true).custom_flags(flags).open(path)?;
        tcsetwinsize(&theirs, Winsize { ws_row: 50, ws_col: 100, ws_xpixel: 0, ws_ypixel: 0 })?;
        // Otherwise, each line of a log would end with a carriage return.
        let mut modes = tcgetattr(&theirs)?;
        modes.output_modes.remove(OutputModes::OPOST);
        tcsetattr(&theirs, OptionalActions::Now, &modes)?;
        ioctl_fionbio(&ours, true)?;
        leasehold_virtual_time::watch_terminal(ours.as_fd())?;
        Ok(Terminal { ours: Receiver::from_owned_fd_unchecked(ours)?, theirs, inquiry })
    }

    /// Waits for output. This is cancel safe.
    pub(crate) async fn read(&self) -> io::Result<Vec<u8>> {
        // `readable` never yields while there is output, so a flood would stop the proxies, the limits and Ctrl-C.
        tokio::task::coop::consume_budget().await;
        loop {
            self.ours.readable().await?;
            match self.ours.try_io(|| self.read_now()) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                read => return read,
            }
        }
    }

    /// The output that is waiting, up to a limit, since a process may go on printing.
    pub(crate) fn unread(&self) -> impl Iterator<Item = Vec<u8>> {
        std::iter::from_fn(|| self.read_now().ok()).take(100)
    }

    /// Fails if there is no output.
    fn read_now(&self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; 1 << 14];
        let length = rustix::io::read(&self.ours, &mut bytes)?;
        bytes.truncate(length);
        self.inquiry.iter().for_each(|inquiry| inquiry.overhear(&bytes));
        Ok(bytes)
    }
}
