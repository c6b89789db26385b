//! Which shard of a Redis Cluster a lease uses, and which of its answers count.
//!
//! To a [`Lease`](crate::Lease), a cluster is one node: the *owner* of the hash slot of its key. While the
//! slot is moving, the owner answers `ASK` for each key that it does not have. That key is at the
//! *importer*, or may only be created there. The lease that got this answer goes to the importer. It goes
//! back when the topology changes, or when the owner does not answer `ASK` any more.
//!
//! A `SET` at the importer counts only if the owner still redirects there afterwards. While the `SET` was
//! on its way, the owner may have cancelled the move and granted the lock itself.

use crate::answer::{Answer, Command};
use crate::lease::{Commands, Input, Phase};

/// Where one lease is. Without a cluster, it stays at the default: shard 0, which owns everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Placement {
    shard: usize,
    /// As far as the client knows.
    owner: usize,
    destination: Option<Destination>,
    import: Import,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Destination {
    Owner,
    Importer(usize),
}

/// How far a `SET` or extend at the importer has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Import {
    #[default]
    None,
    Sent,
    Confirming,
}

/// How to send a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// Where it goes.
    pub shard: usize,
    /// Whether `ASKING` must come before it.
    pub asking: bool,
}

/// The reply of the owner to a command without `ASKING`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OwnerReply {
    /// This shard serves the key: the one that `ASK` or `MOVED` names, or the one that ran the command.
    ServedBy(usize),
    /// Another error, or no connection.
    Unknown,
}

impl Placement {
    /// A new lease. `importer` is where `ASK` has sent the attempt before it.
    pub fn new(owner: usize, importer: Option<usize>) -> Placement {
        Placement { shard: importer.unwrap_or(owner), owner, ..Placement::default() }
    }

    /// The shard that gets the commands.
    #[inline]
    pub fn shard(&self) -> usize {
        self.shard
    }

    /// The owner, while the lease is at the importer. It gets a copy of each extend, and its reply goes to
    /// [`extend_checked`](Self::extend_checked).
    #[inline]
    pub fn owner_elsewhere(&self) -> Option<usize> {
        (self.owner != self.shard).then_some(self.owner)
    }

    /// Whether a renewal may be sent. Without its owner, a lease would not notice that the move was given up.
    pub fn may_renew(&self, is_connected: impl FnOnce(usize) -> bool) -> bool {
        self.owner_elsewhere().is_none_or(is_connected)
    }

    /// Call this for the commands of each step.
    #[inline]
    pub fn send(&mut self, commands: Commands) -> Route {
        let asking = self.owner != self.shard;
        if !commands.set.or(commands.extend).is_empty() {
            self.import = if asking { Import::Sent } else { Import::None };
        }
        Route { shard: self.shard, asking }
    }

    /// The shard has answered `ASK`. Returns whether the lease goes to the importer. One with a fencing
    /// token can only be released there, because its counter may still be at the owner.
    pub fn asked(&mut self, importer: usize, is_fenced: bool, phase: Phase) -> bool {
        let follows = self.owner == self.shard && (!is_fenced || phase.sends_releases());
        if follows {
            self.destination = Some(Destination::Importer(importer));
        }
        follows
    }

    /// The shard has answered a command. Returns the answer for the lease.
    ///
    /// # Errors
    /// The answer must wait: send a command for the key to this shard, and pass its reply to
    /// [`confirmed`](Self::confirmed).
    pub fn answered(&mut self, command: Command, answer: Answer) -> Result<Answer, usize> {
        // What matters is how the command was sent. News that the importer owns the slot may be outdated.
        if !command.is_of_round() || self.import != Import::Sent {
            return Ok(answer);
        }
        if (command, answer) == (Command::Set, Answer::Done) {
            self.import = Import::Confirming;
            return Err(self.owner);
        }
        self.import = Import::None;
        let proved = answer.from_importer(command);
        if proved != answer {
            self.destination = Some(Destination::Owner);
        }
        Ok(proved)
    }

    /// Whether the answer to a `SET` waits for the owner.
    pub fn is_confirming(&self) -> bool {
        self.import == Import::Confirming
    }

    /// Returns the answer to the `SET` that has waited for this reply, unless the lease has given up on it.
    pub fn confirmed(&mut self, reply: OwnerReply) -> Option<Answer> {
        self.is_confirming().then(|| {
            self.import = Import::None;
            Answer::granted_by_importer(reply == OwnerReply::ServedBy(self.shard))
        })
    }

    /// The owner has replied to the copy of an extend. Unless it redirects to the importer, it may grant
    /// the lock to others.
    pub fn extend_checked(&mut self, reply: OwnerReply) {
        if self.owner != self.shard && reply != OwnerReply::ServedBy(self.shard) {
            self.destination = Some(Destination::Owner);
        }
    }

    /// The connection to the shard has failed, so the lease expects no more answers from it.
    pub fn connection_failed(&mut self) {
        self.import = Import::None;
    }

    /// The client has heard who owns the slot. That may be outdated.
    pub fn owner_is(&mut self, owner: usize) {
        self.owner = owner;
        self.destination.get_or_insert(Destination::Owner);
    }

    /// Whether [`relocate`](Self::relocate) may have something to do.
    pub fn has_destination(&self) -> bool {
        self.destination.is_some()
    }

    /// Goes where the lease should be. If that is another shard, returns the inputs for the lease. The
    /// caller must then drop all replies to its earlier commands.
    ///
    /// The old shard is still running, but the lease treats it like a process that has ended: the connection
    /// serves other slots and must not be killed. So a late command may still run there. It never counts,
    /// and at worst leaves a key until its TTL ends.
    #[must_use]
    pub fn relocate<V>(&mut self) -> Option<[Input<V>; 2]> {
        let shard = match self.destination.take()? {
            Destination::Owner => self.owner,
            Destination::Importer(importer) => importer,
        };
        (shard != self.shard).then(|| {
            *self = Placement::new(self.owner, Some(shard));
            inputs_of_move()
        })
    }
}

/// What a lease is told when it has gone to another shard: see [`Placement::relocate`].
pub fn inputs_of_move<V>() -> [Input<V>; 2] {
    [Input::Reset { node: 0 }, Input::Connected { node: 0, new_process: true }]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node_set::NodeSet;

    /// The move may have been cancelled, so the key or the ticket may still be at the owner.
    #[test]
    fn a_key_that_the_importer_lacks_sends_the_lease_back_to_the_owner() {
        let (owner, importer, node) = (0, 1, NodeSet::only(0));
        for (command, commands) in [
            (Command::Set, Commands { set: node, ..Commands::default() }),
            (Command::Extend, Commands { extend: node, ..Commands::default() }),
        ] {
            let mut placement = Placement::new(owner, Some(importer));
            placement.send(commands);
            let answer = placement.answered(command, Answer::Missing);
            assert_eq!(answer, Ok(Answer::Refused), "{command:?}");
            assert!(placement.relocate::<()>().is_some(), "{command:?}");
            assert_eq!(placement.shard(), owner);
        }
    }
}
