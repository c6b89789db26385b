//! What a scheduler is asked, and what it can answer.

use crate::Fault;
use crate::log::{Call, Micros, Request};

/// Where a request is on its way to the server and back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Point {
    /// The request is the next of its connection. Every request passes this point.
    Arrival,
    /// The request was intercepted, and all earlier requests of its connection are answered.
    Sending,
    /// The request was intercepted and has run. The program has not seen its reply.
    Reply,
}

/// A request or its reply.
pub(crate) struct Message<'a> {
    pub(crate) point: Point,
    pub(crate) copy: usize,
    pub(crate) node: usize,
    /// Identifies a connection within its copy. Each connection has one message at a time.
    pub(crate) connection: u32,
    /// The request, once for each of its keys. Its effect on them is only in the log, once it has run.
    pub(crate) requests: &'a [Request],
    /// In a run that logs calls: the request, if it concerns data.
    pub(crate) call: Option<&'a Call>,
    /// Whether further requests wait on its connection.
    pub(crate) has_queue: bool,
    /// For a reply: the indices of its entries in the log.
    pub(crate) entries: &'a [usize],
    /// Whether the client has closed the connection.
    pub(crate) has_hung_up: bool,
    /// For a request that has been held at [`Point::Sending`]: the signatures of the requests that wait behind it.
    pub(crate) behind: Vec<&'a str>,
}

/// What becomes of a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Deliver,
    /// The message waits, and the scheduler is asked again at this time.
    Hold(Micros),
    /// The message is lost with its connection.
    Reset,
    /// The message is lost, and the connection stays silent until the client gives up.
    Ignore,
    /// Only at [`Point::Arrival`]: the scheduler is also asked at the other two points, or for a server of `--via` only
    /// at the reply. This stalls a pipeline.
    Intercept,
    /// Only at [`Point::Sending`]: the request does not run, and gets an error.
    Refuse,
    /// Only at [`Point::Sending`]: the request runs after the given changes at the server, if any, such as the deletion
    /// of its key.
    Tamper(Tampering),
}

/// What happens at a server just before a request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Tampering {
    /// The position of the affected key among those of the request.
    pub(crate) position: usize,
    pub(crate) deletes_key: bool,
    pub(crate) forgets_scripts: bool,
    /// A rival that takes the key if the key is free.
    pub(crate) rival: Option<Rival>,
    /// For the log: the fault that the request has met.
    pub(crate) fault: Option<Fault>,
    /// For the log: whether the scheduler is going to lose the reply.
    pub(crate) loses_reply: bool,
}

/// An imitation of another holder.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Rival {
    /// The rival's key, for `RESTORE`.
    pub(crate) dump: Vec<u8>,
    /// Whether the rival leaves right after the request.
    pub(crate) is_brief: bool,
}
