//! Whether the connection of a holder has gone on with other commands while its lease ran out, or while others
//! waited for it.

use std::ops::Range;

use crate::Map;
use crate::client::Client;

const MAX_WATCHED: usize = 10_000;

/// The pauses between some commands.
#[derive(Clone, Debug)]
struct Rhythm {
    last_command: i64,
    longest_pause: Range<i64>,
}

impl Rhythm {
    fn pause_until(&mut self, at: i64) {
        if at - self.last_command > self.longest_pause.end - self.longest_pause.start {
            self.longest_pause = self.last_command..at;
        }
        self.last_command = at;
    }
}

/// A connection since it has last set the TTL of a lease.
#[derive(Clone, Debug)]
struct Watched {
    since: i64,
    all: Rhythm,
    /// The commands that show life, apart from the `latest`. That may yet turn out to be a waiter's try.
    life: Rhythm,
    latest: Option<i64>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Pauses(Map<Client, Watched>);

impl Pauses {
    /// Begins anew for a connection that has set the TTL of a lease.
    pub(crate) fn watch(&mut self, client: Client, at: i64) {
        if self.0.len() == MAX_WATCHED {
            self.0.clear();
        }
        let all = Rhythm { last_command: at, longest_pause: at..at };
        self.0.insert(client, Watched { since: at, life: all.clone(), all, latest: None });
    }

    #[inline]
    pub(crate) fn note_command(&mut self, client: Client, at: i64) {
        if let Some(watched) = self.0.get_mut(&client) {
            watched.all.pause_until(at);
            if let Some(before) = watched.latest.replace(at) {
                watched.life.pause_until(before);
            }
        }
    }

    /// Declares that the connection's latest command was a waiter's, and so shows no life of a holder.
    pub(crate) fn discount(&mut self, client: Client) {
        if let Some(watched) = self.0.get_mut(&client) {
            watched.latest = None;
        }
    }

    /// The longest time in which a watched connection has shown no life, and the time since it last has.
    pub(crate) fn silences(&self, client: Client) -> Option<[Range<i64>; 2]> {
        let Watched { life, latest, .. } = self.0.get(&client)?;
        let mut life = life.clone();
        latest.iter().for_each(|at| life.pause_until(*at));
        Some([life.longest_pause, life.last_command..crate::NEVER])
    }

    /// Whether a connection has sent anything in a `time` before `now`. That is unknown if the watch began later, or if a
    /// longer pause at another time may hide one in this.
    pub(crate) fn was_active(&self, client: Client, time: Range<i64>, now: i64) -> Option<bool> {
        let mut watched = self.0.get(&client).filter(|it| it.since < time.end)?.clone();
        watched.all.pause_until(now);
        let Range { start, end } = watched.all.longest_pause;
        if start <= time.start && time.end <= end {
            return Some(false);
        }
        let has_command = [watched.since, start, end].iter().any(|at| time.contains(at));
        (has_command || end - start < time.end - time.start).then_some(true)
    }
}
