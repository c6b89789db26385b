//! Waiters that make no further try until they get a signal: they subscribe to a channel, or block on a list.

use super::node::Node;
use crate::classify::access::is_any;
use crate::client::Client;
use crate::report::Mark;
use crate::request::{Command, number};
use crate::verb::Verb;
use crate::{Map, NEVER};

const MAX_SLEEPERS: usize = 10_000;

/// The command with which a waiter has begun to wait for a signal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sleep {
    pub(crate) mark: Mark,
    client: Client,
    /// When a blocking command times out. `None` for a subscription.
    timeout: Option<i64>,
}

impl Sleep {
    /// The sleep that a command may begin for the `waiter` on this connection. A subscription needs a connection of its
    /// own, so only its machine ties it to the waiter.
    #[inline]
    pub(super) fn of(
        command: Command<'_>,
        mark: Mark,
        client: Client,
        waiter: Client,
    ) -> Option<Sleep> {
        if !matches!(command.verb, Verb::Subscribe | Verb::Other) || !waiter.shares_host(client) {
            return None;
        }
        if is_any(command.word(0), &["SUBSCRIBE", "SSUBSCRIBE", "PSUBSCRIBE"]) {
            return Some(Sleep { mark, client, timeout: None });
        }
        (waiter == client && is_any(command.word(0), &["BLPOP", "BRPOP", "BZPOPMIN"])).then(|| {
            let seconds = number(command.word(command.words().len() - 1)).unwrap_or(1);
            let length = if seconds == 0 {
                NEVER
            } else {
                seconds.saturating_mul(1_000_000).clamp(0, NEVER)
            };
            Sleep { mark, client, timeout: Some(mark.at + length) }
        })
    }

    /// The end of the log, if the sleep lasts until then.
    pub(crate) fn end_of_log(self, nodes: &[Node]) -> Option<Mark> {
        let node = &nodes[usize::from(self.mark.node)];
        let is_unbroken = node.sleepers.0.get(&self.client)?.mark.at <= self.mark.at;
        (is_unbroken && self.timeout.is_none_or(|at| at > node.stats.last)).then_some(Mark {
            at: node.stats.last,
            node: self.mark.node,
            ..Mark::default()
        })
    }
}

/// The first sleep on each connection that has not woken since.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sleepers(Map<Client, Sleep>);

impl Sleepers {
    pub(super) fn add(&mut self, sleep: Sleep) {
        if self.0.len() == MAX_SLEEPERS {
            self.0.clear();
        }
        self.0.entry(sleep.client).or_insert(sleep);
    }

    /// Returns whether a command ends a sleep. Any command shows that its connection is no longer blocked.
    #[inline]
    pub(super) fn note_command(&mut self, command: Command<'_>, client: Client) -> bool {
        let ends = |sleep: &Sleep| {
            sleep.timeout.is_some()
                || is_any(command.word(0), &["UNSUBSCRIBE", "SUNSUBSCRIBE", "PUNSUBSCRIBE"])
        };
        !self.0.is_empty()
            && self.0.get(&client).is_some_and(ends)
            && self.0.remove(&client).is_some()
    }
}
