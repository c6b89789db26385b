//! The commands that a client sends to a node, and the possible replies.

/// A command to one node. Each is a **single message**: there is no fallback that sends a second
/// one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(rename_all = "snake_case")
)]
pub enum Command {
    /// `SET key value NX PX ttl`.
    Set,
    /// Sets the TTL again if the key holds the token. With
    /// [`Extend::TouchOrSet`](super::Extend::TouchOrSet), also creates a missing key.
    Extend,
    /// Deletes the key if it holds the token.
    Release,
    /// `CLIENT KILL ID` for this client's failed connections to the node.
    Kill,
}

impl Command {
    /// Whether a [`Round`](super::Round) counts the answers: a `SET` or extend.
    pub fn is_of_round(self) -> bool {
        matches!(self, Command::Set | Command::Extend)
    }
}

/// The result of one command at one node.
///
/// A node that has not replied has none of these: it may still do anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(rename_all = "snake_case")
)]
pub enum Answer {
    /// The command ran and succeeded.
    Done,
    /// The command ran, and the key did not exist.
    Missing,
    /// The command ran, and the key held another value than the token. A release may also answer this
    /// if the key did not exist: some servers do not tell the difference.
    Foreign,
    /// The server replied with an error, such as `NOSCRIPT`. The command did not run.
    Refused,
    /// The command was never sent and never will be.
    NotSent,
    /// The connection failed after the command was sent. It may have run, or may still run.
    Unknown,
    /// The node may store the token, but the command does not count. For instance, too few replicas
    /// confirmed it in time, so that a failover may undo it, or the node's counter for
    /// [fencing tokens](crate::fencing) was not updated.
    Unconfirmed,
}

impl Answer {
    /// This answer to `command`, if `confirmed` replicas of the node have stored the result and at
    /// least `needed` must have. A release needs no replicas: at worst, a failover brings the key
    /// back until it expires.
    #[must_use]
    pub fn with_replicas(self, command: Command, confirmed: u64, needed: u8) -> Answer {
        let counts = confirmed >= u64::from(needed) || !command.is_of_round();
        if self == Answer::Done && !counts { Answer::Unconfirmed } else { self }
    }

    /// This answer if the node should also have updated its counter for fencing tokens.
    #[must_use]
    pub fn with_counter(self, is_updated: bool) -> Answer {
        if self == Answer::Done && !is_updated { Answer::Unconfirmed } else { self }
    }

    /// This answer to an extend, if a read of its keys just before it has answered `read`. A server that
    /// refuses writes can still show that the token is gone.
    #[must_use]
    pub fn after_read(self, read: Option<Answer>) -> Answer {
        read.filter(|read| self == Answer::Refused && read.denies()).unwrap_or(self)
    }

    /// This answer to a `SET` that repairs several keys. If it fails, the node may still have some of
    /// them, so it needs a release.
    #[must_use]
    pub fn for_partial_repair(self) -> Answer {
        if matches!(self, Answer::Foreign | Answer::Refused) { Answer::Unconfirmed } else { self }
    }

    /// This answer to `command`, if the node is a cluster that is moving the key's hash slot, and the
    /// importing server has answered. A missing key may be back at the other server, so it proves nothing.
    #[must_use]
    pub fn from_importer(self, command: Command) -> Answer {
        let is_unproved = command.is_of_round() && self == Answer::Missing;
        if is_unproved { Answer::Refused } else { self }
    }

    /// The answer to a `SET` that the importing server has granted. It counts only if the owner of the
    /// slot redirects to that server afterwards, because then it has not granted the lock itself.
    pub fn granted_by_importer(owner_agrees: bool) -> Answer {
        if owner_agrees { Answer::Done } else { Answer::Unconfirmed }
    }

    /// Whether the reply is `Done` or `Unconfirmed`: after a `SET`, the node may store the token.
    pub fn succeeded(self) -> bool {
        matches!(self, Answer::Done | Answer::Unconfirmed)
    }

    /// Whether this reply proves that the key did not hold the token.
    pub fn denies(self) -> bool {
        match self {
            Answer::Missing | Answer::Foreign => true,
            Answer::Done
            | Answer::Refused
            | Answer::NotSent
            | Answer::Unknown
            | Answer::Unconfirmed => false,
        }
    }
}
