//! The socket between the tracer and the process that has entered virtual time. Terminals go one way, notices the other.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixDatagram;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recv, recvmsg, send, sendmsg,
};
use serde::{Deserialize, Serialize};

use crate::{Hindrance, Refusal};

/// What the tracer tells.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Notice {
    Refused(Refusal),
    Hindered(Hindrance),
}

const SPACE: usize = rustix::cmsg_space!(ScmRights(1));

pub(super) fn send_terminal(socket: &UnixDatagram, master: BorrowedFd<'_>) -> io::Result<()> {
    let files = [master];
    let mut space = [MaybeUninit::uninit(); SPACE];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&files));
    sendmsg(socket, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
    Ok(())
}

pub(super) fn receive_notice(socket: &UnixDatagram) -> Option<Notice> {
    let mut bytes = [0; 1 << 15];
    let (length, _) = recv(socket, &mut bytes, RecvFlags::DONTWAIT).ok()?;
    serde_json::from_slice(&bytes[..length]).ok()
}

/// The tracer's end.
pub(super) struct Channel {
    socket: UnixDatagram,
    terminals: Vec<OwnedFd>,
}

impl Channel {
    pub(super) fn new(socket: UnixDatagram) -> Channel {
        Channel { socket, terminals: Vec::new() }
    }

    /// Tells the child that it is traced.
    pub(super) fn start_child(&self) -> io::Result<()> {
        self.socket.send(&[0]).map(drop)
    }

    pub(super) fn report(&self, notice: &Notice) {
        // Each kind of hindrance is told once, so the socket can only be full of earlier refusals.
        let _ = serde_json::to_vec(notice).map(|it| send(&self.socket, &it, SendFlags::DONTWAIT));
    }

    /// Returns when all output has arrived at its terminal's master: Linux waits for that when a terminal is polled.
    /// Forgets the terminals to which nobody can write any more.
    pub(super) fn flush_terminals(&mut self) {
        while let Some(terminal) = self.receive_terminal() {
            self.terminals.push(terminal);
        }
        self.terminals.retain(|terminal| {
            let mut files = [PollFd::new(terminal, PollFlags::IN)];
            let _ = poll(&mut files, Some(&Timespec::default()));
            !files[0].revents().contains(PollFlags::HUP)
        });
    }

    fn receive_terminal(&self) -> Option<OwnedFd> {
        let mut space = [MaybeUninit::uninit(); SPACE];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        recvmsg(&self.socket, &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::DONTWAIT)
            .ok()?;
        match control.drain().next()? {
            RecvAncillaryMessage::ScmRights(mut files) => files.next(),
            _ => None,
        }
    }
}
