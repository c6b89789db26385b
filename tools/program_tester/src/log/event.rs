//! What can happen in a run.

use serde::{Deserialize, Serialize};

use super::{Call, Key, Micros, Request, RequestId, Scheduling};
use crate::{Fault, Role};

/// Something that was seen.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Event {
    /// A server has run a request on a key. A request on several keys has an event for each.
    Request(Box<Request>),
    /// The program has sent a write to a key that is no lock.
    Write {
        /// See [`Request::signature`].
        signature: String,
        /// The first key of the write.
        key: Key,
    },
    /// A request is sent on to its server. Only in schedules, and in the undisturbed runs before those of a check.
    Call(Box<Call>),
    /// The scheduler of a schedule has acted.
    Scheduled(Scheduling),
    /// The program has printed a line.
    Line(String),
    /// A fault has begun.
    Fault {
        /// The index of the fault's step in the plan.
        step: usize,
        fault: Fault,
        /// At which kind of request.
        role: Role,
        /// The index of the lock in the profile.
        lock: usize,
        /// `None` if the fault concerns the program.
        node: Option<usize>,
        key: Key,
        /// The request that has met the fault.
        #[serde(default)]
        request: Option<RequestId>,
    },
    /// A rival has taken a lock.
    Rival { node: usize, key: Key, database: u32 },
    /// The program has emptied a server, as tests do between their cases.
    Flushed {
        node: usize,
        /// `None` if all databases were emptied.
        database: Option<u32>,
    },
    /// The program has opened its first connection.
    Connected,
    /// A service has got SIGTERM, and not as a fault.
    Shutdown,
    /// A pause has ended.
    Resumed,
    /// The command has ended, with this code unless by a signal. What it has started may go on.
    Exited(Option<i32>),
    /// All copies have started, and this one may go on.
    Admitted,
    /// The program has stopped waiting for a delayed request.
    GaveUp,
    /// A write waits behind a request that gets no answer, on the same connection.
    WriteBlocked,
    /// The machine has kept the proxy from running for this long, until now.
    Stalled(Micros),
    /// A client has taken the server for something else.
    Expects(Deployment),
}

/// Where an event happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resource {
    /// A server, with its number if that was recorded.
    Server(Option<usize>),
    /// What the copy prints.
    Output,
    /// The copy's processes, their signals and their machine.
    Process,
}

impl Event {
    pub(crate) fn resource(&self) -> Resource {
        match self {
            Event::Request(request) => Resource::Server(Some(request.node)),
            Event::Fault { node: Some(node), .. }
            | Event::Rival { node, .. }
            | Event::Flushed { node, .. } => Resource::Server(Some(*node)),
            Event::Write { .. }
            | Event::Call(_)
            | Event::Scheduled(_)
            | Event::Connected
            | Event::GaveUp
            | Event::WriteBlocked
            | Event::Expects(_) => Resource::Server(None),
            Event::Line(_) => Resource::Output,
            Event::Fault { node: None, .. }
            | Event::Shutdown
            | Event::Resumed
            | Event::Exited(_)
            | Event::Admitted
            | Event::Stalled(_) => Resource::Process,
        }
    }

    /// Whether the event empties this database of this server.
    pub(crate) fn flushes(&self, server: usize, number: u32) -> bool {
        matches!(self, Event::Flushed { node, database } if *node == server && database.is_none_or(|own| own == number))
    }

    pub(crate) fn request(&self) -> Option<&Request> {
        if let Event::Request(request) = self { Some(request) } else { None }
    }

    /// The request that the event is about.
    pub(crate) fn request_id(&self) -> Option<RequestId> {
        if let Event::Fault { request, .. } = self {
            *request
        } else if let Some(Scheduling::Held(held)) = self.scheduling() {
            held.call.id
        } else {
            self.request().and_then(|request| request.id).or_else(|| self.call()?.id)
        }
    }

    pub(crate) fn call(&self) -> Option<&Call> {
        if let Event::Call(call) = self { Some(call) } else { None }
    }

    pub(crate) fn scheduling(&self) -> Option<&Scheduling> {
        if let Event::Scheduled(what) = self { Some(what) } else { None }
    }

    pub(crate) fn line(&self) -> Option<&str> {
        if let Event::Line(line) = self { Some(line) } else { None }
    }
}

/// What a private server is not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deployment {
    Cluster,
    Sentinel,
    Tls,
}
