//! The times in which a server has run nothing, and the commands around them.
//!
//! `MONITOR` shows a script when it starts. Redis 7 shows other commands when they end, and
//! older versions when they start. So a slow command is the last before a silence, or the first after it.

use std::collections::VecDeque;
use std::ops::Range;

use super::state::TOLERANCE;
use crate::client::Client;
use crate::report::Mark;
use crate::verb::Verb;

/// A shorter silence is no stall.
pub(super) const MIN_STALL: i64 = 50_000;
const MAX_SILENCES: usize = 256;
const MAX_WAITERS: usize = 16;

/// A command beside a silence.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Neighbour {
    pub(crate) mark: Mark,
    /// The start of its name, padded with zeros, unless the mark has that.
    name: [u8; 16],
    is_on_lock: bool,
}

impl Neighbour {
    /// This runs for every request, so it does little.
    #[inline]
    fn set(&mut self, mark: Mark, name: &[u8]) {
        self.mark = mark;
        self.is_on_lock = false;
        if mark.verbs[0] == Some(Verb::Other) {
            self.name = std::array::from_fn(|index| name.get(index).copied().unwrap_or(0));
        }
    }

    fn may_be_slow(&self) -> bool {
        !self.is_on_lock && self.mark.verbs[0].is_some_and(Verb::may_be_slow)
    }

    pub(crate) fn name(&self) -> String {
        if self.mark.verbs[0] != Some(Verb::Other) {
            return self.mark.command();
        }
        let letters =
            self.name.iter().filter(|it| it.is_ascii_alphanumeric() || b"._".contains(it));
        letters.map(|letter| char::from(letter.to_ascii_uppercase())).collect()
    }
}

#[derive(Clone, Debug)]
struct Silence {
    before: Neighbour,
    after: Neighbour,
    /// The connections whose commands have run right at its end.
    waiters: smallvec::SmallVec<[Client; 2]>,
}

/// What the silences during one lease have in common.
#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    /// The command that comes before each of them, and the one that comes after each.
    pub(crate) commands: Vec<Neighbour>,
    /// Whether there are several, at whose ends other clients and the holder seem to have been waiting.
    pub(crate) is_repeated_stall: bool,
}

impl Pattern {
    /// A job that rests between its steps looks the same, if it has two connections. So without a measurement, only a
    /// command that goes through all keys makes the server the likelier cause.
    pub(crate) fn has_scan(&self) -> bool {
        self.commands.iter().any(|command| command.mark.verbs[0] == Some(Verb::Keys))
    }
}

/// The latest ones of a server.
#[derive(Clone, Debug, Default)]
pub(crate) struct Silences {
    last: Neighbour,
    /// Whether no command may be missing since `last`.
    is_unbroken: bool,
    /// Until when commands count as having waited for the end of the latest silence.
    burst_until: i64,
    all: VecDeque<Silence>,
}

impl Silences {
    /// A client has sent the command with this name.
    #[inline]
    pub(super) fn note_command(&mut self, mark: Mark, client: Client, name: &[u8]) {
        let (before, was_unbroken) =
            (self.last.mark.at, std::mem::replace(&mut self.is_unbroken, true));
        if mark.at - before > MIN_STALL && was_unbroken {
            let before = self.last;
            self.last.set(mark, name);
            self.add(before, client);
        } else {
            self.last.set(mark, name);
            if mark.at < self.burst_until {
                self.add_waiter(client);
            }
        }
    }

    #[cold]
    fn add(&mut self, before: Neighbour, client: Client) {
        if self.all.len() == MAX_SILENCES {
            self.all.pop_front();
        }
        self.all.push_back(Silence {
            before,
            after: self.last,
            waiters: smallvec::smallvec![client],
        });
        self.burst_until = self.last.mark.at + TOLERANCE;
    }

    #[cold]
    fn add_waiter(&mut self, client: Client) {
        if let Some(Silence { waiters, .. }) = self.all.back_mut()
            && waiters.len() < MAX_WAITERS
            && !waiters.contains(&client)
        {
            waiters.push(client);
        }
    }

    /// The latest command concerns a lock. Waiters send those again and again, with pauses in between.
    #[inline]
    pub(super) fn note_last_is_on_lock(&mut self) {
        self.last.is_on_lock = true;
        if self.last.mark.at < self.burst_until
            && let Some(silence) = self.all.back_mut().filter(|it| it.after.mark == self.last.mark)
        {
            silence.after.is_on_lock = true;
        }
    }

    /// Commands may be missing here.
    pub(super) fn interrupt(&mut self) {
        self.is_unbroken = false;
    }

    /// For a lease that has run out in this time, and whose holder has these connections.
    pub(super) fn during(&self, time: Range<i64>, holder: [Client; 2]) -> Option<Box<Pattern>> {
        let recent = self.all.iter().rev().take_while(|it| it.after.mark.at > time.start);
        let all = Vec::from_iter(recent.filter(|it| it.before.mark.at < time.end));
        let common = |side: fn(&Silence) -> Neighbour| {
            let first = side(all.last()?);
            let is_alike = |it: Neighbour| it.may_be_slow() && it.name() == first.name();
            all.iter().all(|it| is_alike(side(it))).then_some(first)
        };
        let commands =
            Vec::from_iter(common(|it| it.before).into_iter().chain(common(|it| it.after)));
        let length =
            |it: &&Silence| it.after.mark.at.min(time.end) - it.before.mark.at.max(time.start);
        let crowded = || all.iter().filter(|it| it.waiters.len() > 1);
        let is_repeated_stall = all.len() > 1
            && all.iter().map(length).sum::<i64>() > (time.end - time.start) / 2
            && 2 * crowded().count() >= all.len()
            && crowded().any(|it| holder.iter().any(|own| it.waiters.contains(own)));
        (!commands.is_empty()).then(|| Box::new(Pattern { commands, is_repeated_stall }))
    }
}
