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
    /// The start of the command's name, padded with zeros, if the command has no [`Verb`].
    name: [u8; 16],
    is_on_lock: bool,
}

impl Neighbour {
    /// Replaces this with the given command. This runs for every request, so it copies the name only if the mark lacks
    /// it.
    #[inline]
    fn set(&mut self, mark: Mark, name: &[u8]) {
        self.mark = mark;
        self.is_on_lock = false;
        if mark.verbs[0] == Some(Verb::Other) {
            self.name = std::array::from_fn(|index| name.get(index).copied().unwrap_or(0));
        }
    }

    /// Whether the command may have caused the silence beside it. A command on a lock is not blamed, because waiters
    /// send those again and again with pauses in between.
    fn may_be_slow(&self) -> bool {
        !self.is_on_lock && self.mark.verbs[0].is_some_and(Verb::may_be_slow)
    }

    /// The command's name for the report, without any characters that would be unsafe to show.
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
    /// The connections whose commands have run right at the end of the silence.
    waiters: smallvec::SmallVec<Client, 2>,
}

/// What the silences during one lease have in common.
#[derive(Clone, Debug)]
pub(crate) struct SilencePattern {
    /// The command that comes before each silence, and the one that comes after each, if there are such.
    pub(crate) commands: Vec<Neighbour>,
    /// Whether there are several silences, at whose ends other clients and the holder seem to have been waiting.
    pub(crate) is_repeated_stall: bool,
}

impl SilencePattern {
    /// Whether each silence came with `KEYS`. A job that rests between its steps also leaves repeated silences, if it
    /// has two connections. So without a measurement, only a command that goes through all keys makes the server the
    /// likelier cause.
    pub(crate) fn has_scan(&self) -> bool {
        self.commands.iter().any(|command| command.mark.verbs[0] == Some(Verb::Keys))
    }
}

/// The latest silences of a server.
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
    /// Records that a client has sent the command with this name. After a long enough pause, the command ends a
    /// silence. Right after the end of one, its client counts as having waited for the server.
    #[inline]
    pub(super) fn note_command(&mut self, mark: Mark, client: Client, name: &[u8]) {
        let was_unbroken = std::mem::replace(&mut self.is_unbroken, true);
        if mark.at - self.last.mark.at > MIN_STALL && was_unbroken {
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

    /// Records a silence between the command `before` and the latest command, which `client` has sent.
    #[cold]
    fn add(&mut self, before: Neighbour, client: Client) {
        if self.all.len() == MAX_SILENCES {
            self.all.pop_front();
        }
        self.all.push_back(Silence { before, after: self.last, waiters: [client].into() });
        self.burst_until = self.last.mark.at + TOLERANCE;
    }

    /// Counts a connection among those that have waited for the end of the latest silence.
    #[cold]
    fn add_waiter(&mut self, client: Client) {
        if let Some(Silence { waiters, .. }) = self.all.back_mut()
            && waiters.len() < MAX_WAITERS
            && !waiters.contains(&client)
        {
            waiters.push(client);
        }
    }

    /// Notes that the latest command concerns a lock, so that it is not blamed for a silence beside it. Waiters send
    /// such commands again and again, with pauses in between.
    #[inline]
    pub(super) fn note_last_is_on_lock(&mut self) {
        self.last.is_on_lock = true;
        if self.last.mark.at < self.burst_until
            && let Some(silence) = self.all.back_mut().filter(|it| it.after.mark == self.last.mark)
        {
            silence.after.is_on_lock = true;
        }
    }

    /// Notes a gap in the log, so that the missing commands are not taken for a silence.
    pub(super) fn interrupt(&mut self) {
        self.is_unbroken = false;
    }

    /// Looks for a slow command that may have made a lease run out in this `time`: one that stands before each silence
    /// of the server, or after each. Returns `None` if there is none. `holder` has the connections of the lease.
    pub(super) fn during(
        &self,
        time: Range<i64>,
        holder: [Client; 2],
    ) -> Option<Box<SilencePattern>> {
        let recent = self.all.iter().rev().take_while(|silence| silence.after.mark.at > time.start);
        let all = Vec::from_iter(recent.filter(|silence| silence.before.mark.at < time.end));
        let common = |side: fn(&Silence) -> Neighbour| {
            let first = side(all.last()?);
            let is_alike = |other: Neighbour| other.may_be_slow() && other.name() == first.name();
            all.iter().all(|silence| is_alike(side(silence))).then_some(first)
        };
        let commands =
            Vec::from_iter(common(|it| it.before).into_iter().chain(common(|it| it.after)));
        let is_repeated_stall = is_repeated_stall(&all, &time, holder);
        (!commands.is_empty()).then(|| Box::new(SilencePattern { commands, is_repeated_stall }))
    }
}

/// Whether several silences look like stalls that have used up a lease, and not like an idle server. They must fill
/// more than half of the lease's `time`. At least half must end with several clients at once, and the holder must be
/// among those clients at least once.
fn is_repeated_stall(silences: &[&Silence], time: &Range<i64>, holder: [Client; 2]) -> bool {
    let length = |it: &&Silence| it.after.mark.at.min(time.end) - it.before.mark.at.max(time.start);
    let fill_most_time = silences.len() > 1
        && silences.iter().map(length).sum::<i64>() > (time.end - time.start) / 2;
    let crowded = || silences.iter().filter(|silence| silence.waiters.len() > 1);
    let has_holder_waited = crowded().any(|it| holder.iter().any(|own| it.waiters.contains(own)));
    fill_most_time && 2 * crowded().count() >= silences.len() && has_holder_waited
}
