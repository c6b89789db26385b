//! Whether the connection of a holder has gone on with other commands while its lease ran out.

use std::ops::Range;

use crate::Map;
use crate::client::Client;

const MAX_WATCHED: usize = 10_000;

/// A connection since it has last set the TTL of a lease.
#[derive(Clone, Debug)]
struct Watched {
    since: i64,
    last_command: i64,
    longest_pause: Range<i64>,
}

impl Watched {
    fn pause_until(&mut self, at: i64) {
        if at - self.last_command > self.longest_pause.end - self.longest_pause.start {
            self.longest_pause = self.last_command..at;
        }
        self.last_command = at;
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Pauses(Map<Client, Watched>);

impl Pauses {
    /// Begins anew for a connection that has set the TTL of a lease.
    pub(crate) fn watch(&mut self, client: Client, at: i64) {
        if self.0.len() == MAX_WATCHED {
            self.0.clear();
        }
        self.0.insert(client, Watched { since: at, last_command: at, longest_pause: at..at });
    }

    #[inline]
    pub(crate) fn note_command(&mut self, client: Client, at: i64) {
        if let Some(watched) = self.0.get_mut(&client) {
            watched.pause_until(at);
        }
    }

    /// Whether a connection has sent anything in a `time` before `now`. That is unknown if the watch began later, or if a
    /// longer pause at another time may hide one in this.
    pub(crate) fn was_active(&self, client: Client, time: Range<i64>, now: i64) -> Option<bool> {
        let mut watched = self.0.get(&client).filter(|it| it.since < time.end)?.clone();
        watched.pause_until(now);
        let Range { start, end } = watched.longest_pause;
        if start <= time.start && time.end <= end {
            return Some(false);
        }
        let has_command = [watched.since, start, end].iter().any(|at| time.contains(at));
        (has_command || end - start < time.end - time.start).then_some(true)
    }
}
