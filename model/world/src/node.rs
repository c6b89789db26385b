//! A model of a Redis server with one key.

use leasehold_protocol::{Answer, Command, Config, Extend, Mutant, Span};

use crate::message::Value;
use crate::replication::Replica;
use crate::rivals::Closure;
use crate::time::WorldTime;

/// A Redis server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Node<I> {
    /// Its wall clock.
    pub now: I,
    /// The value of the key.
    pub key: Value,
    /// When the key expires, on the wall clock; the origin if there is no key.
    pub gone_at: I,
    /// Whether the process is down.
    pub down: bool,
    /// While the process is down: when it may restart. After a restart: when a restart guard with
    /// the longest TTL starts to count it. The origin if neither applies.
    pub young_until: I,
    /// Whether its script cache was flushed.
    pub scripts_lost: bool,
    /// What the replica stores that takes over in a failover, if the node has replicas.
    pub replica: Replica<I>,
    /// History for the properties about [rivals](crate::rivals).
    pub closure: Closure,
}

impl<I: WorldTime> Node<I> {
    /// Runs a command of the lease whose token is `value`, with the scripts of `mutant` if there is
    /// one.
    pub fn run(
        &mut self,
        command: Command,
        value: Value,
        config: &Config,
        mutant: Option<Mutant>,
    ) -> Answer {
        self.expire();
        let ttl = config.ttl();
        let compares = mutant.is_none_or(|mutant| mutant.compares(command));
        let own = self.key == value || !self.key.is_none() && !compares;
        let extend = mutant.map_or(config.extend(), |mutant| mutant.extends_by(config));
        match command {
            // Releases contain their script. The world restores the cache when the client receives
            // this error, because the client then loads the script again.
            Command::Extend if self.scripts_lost => Answer::Refused,
            Command::Set if self.key.is_none() => self.store(value, ttl),
            Command::Set => Answer::Foreign,
            Command::Extend if own && mutant == Some(Mutant::ExtendAddsTtl) => {
                self.store(self.key, self.gone_at.since(self.now) + ttl)
            }
            // Without a mutant, the stored value is the lease's own.
            Command::Extend if own => self.store(self.key, ttl),
            Command::Extend if self.key.is_none() && extend == Extend::TouchOrSet => {
                self.store(value, ttl)
            }
            Command::Release if own => {
                self.clear();
                Answer::Done
            }
            Command::Extend | Command::Release if self.key.is_none() => Answer::Missing,
            Command::Extend | Command::Release => Answer::Foreign,
            // The world removes the commands of the killed connections.
            Command::Kill => Answer::Done,
        }
    }

    /// Replaces `ticket` by `value`, with the script of `mutant` if there is one.
    pub fn exchange(
        &mut self,
        ticket: Value,
        value: Value,
        config: &Config,
        mutant: Option<Mutant>,
    ) -> Answer {
        self.expire();
        if self.key.is_none() && mutant != Some(Mutant::AdoptRecreates) {
            Answer::Missing
        } else if self.key.is_none() || self.key == ticket || mutant == Some(Mutant::AdoptAnyValue)
        {
            self.store(value, config.ttl())
        } else {
            Answer::Foreign
        }
    }

    fn store(&mut self, value: Value, ttl: Span) -> Answer {
        self.key = value;
        self.gone_at = self.now.key_gone_at(ttl);
        Answer::Done
    }

    pub(crate) fn clear(&mut self) {
        self.key = Value::NONE;
        self.gone_at = I::default();
    }

    /// Deletes an expired key. Redis may do so later, but no command can see the difference.
    pub fn expire(&mut self) {
        if !self.key.is_none() && self.now >= self.gone_at {
            self.clear();
        }
        self.replica.expire(self.now);
    }

    /// The process crashes, with or without its data, and stays down for at least `delay`.
    pub fn crash(&mut self, keeps_state: bool, delay: Span) {
        self.down = true;
        self.young_until = self.now.plus(delay);
        if !keeps_state {
            self.clear();
        }
    }

    /// Whether the process may restart.
    pub fn may_restart(&self) -> bool {
        self.down && self.young_until <= self.now
    }

    /// Starts a new process, which a restart guard ignores for `guarded_for`.
    pub fn restart(&mut self, guarded_for: Span) {
        self.down = false;
        self.young_until = self.now.plus(guarded_for);
        self.scripts_lost = false;
    }

    /// The uptime of the process, but at most `guarded_for`.
    pub fn uptime(&self, guarded_for: Span) -> Span {
        guarded_for - self.young_until.since(self.now).max(0)
    }

    /// Whether it is down or still ignored by the restart guards of clients.
    pub fn is_withheld(&self) -> bool {
        self.down || self.young_until > self.now
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_protocol::{Drift, Instant, Settings, Ticks, Transport};

    fn config(extend: Extend) -> Config {
        let settings = Settings {
            nodes: 1,
            ttl: 3,
            drift: Drift { factor_ppm: 0, floor: 0 },
            renew_every: Some(1),
            renew_retry: 1,
            node_timeout: 1,
            release_within: 1,
            min_validity: 0,
            max_hold: None,
            extend,
            transport: Transport::Fifo,
            max_ttl: None,
            repair: false,
        };
        Config::new(settings).unwrap()
    }

    fn run(node: &mut Node<Ticks>, command: Command, client: u8, extend: Extend) -> Answer {
        node.run(command, Value::new(client, 1), &config(extend), None)
    }

    #[test]
    fn set_needs_a_missing_key() {
        let mut node = Node::<Ticks>::default();
        assert_eq!(run(&mut node, Command::Set, 0, Extend::Touch), Answer::Done);
        assert_eq!(run(&mut node, Command::Set, 1, Extend::Touch), Answer::Foreign);
        node.now = Ticks(3);
        assert_eq!(run(&mut node, Command::Set, 1, Extend::Touch), Answer::Done);
    }

    #[test]
    fn extend_and_release_compare_the_value() {
        let mut node = Node::<Ticks>::default();
        assert_eq!(run(&mut node, Command::Extend, 0, Extend::Touch), Answer::Missing);
        assert_eq!(run(&mut node, Command::Extend, 0, Extend::TouchOrSet), Answer::Done);
        assert_eq!(run(&mut node, Command::Extend, 1, Extend::TouchOrSet), Answer::Foreign);
        assert_eq!(run(&mut node, Command::Release, 1, Extend::Touch), Answer::Foreign);
        assert_eq!(run(&mut node, Command::Release, 0, Extend::Touch), Answer::Done);
        assert_eq!(run(&mut node, Command::Release, 0, Extend::Touch), Answer::Missing);
    }

    #[test]
    fn an_extend_counts_the_ttl_from_its_execution() {
        let mut node = Node::<Ticks>::default();
        let _ = run(&mut node, Command::Set, 0, Extend::Touch);
        node.now = node.now.plus(2);
        let _ = run(&mut node, Command::Extend, 0, Extend::Touch);
        assert_eq!(node.gone_at, Ticks(5));
    }
}
