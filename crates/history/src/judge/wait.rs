//! How a wait has ended, and what its client has met meanwhile.

use super::Judge;
use super::blocked::MIN_DENIALS;
use crate::cause::Cause;
use crate::report::{Evidence, Incident, Mark, Meaning};
use crate::shadow::state::CLEAN_UP_WITHIN;
use crate::shadow::wait::{MAX_RETRY_PAUSE, Wait};
use crate::stated_time::Timestamp;
use crate::waits::{WaitEnd, Waits};

impl Judge<'_> {
    /// The wait that ends with this lease, and how it ends. A lease that a minority has denied has not waited.
    fn wait(&self) -> Option<(&Wait, WaitEnd)> {
        let wait = self.lease.wait.as_deref()?;
        let end = if !self.is_held {
            if self.has_given_up(wait) { WaitEnd::GaveUp } else { WaitEnd::Open }
        } else if wait.tries == 1 {
            return None;
        } else if self.unconfirmed_attempt().is_some() {
            WaitEnd::Open
        } else {
            WaitEnd::Granted
        };
        Some((wait, end))
    }

    /// Whether the log goes on for more than twice the waiter's usual pause without another try, and nothing suggests
    /// that it is waiting for a signal.
    fn has_given_up(&self, wait: &Wait) -> bool {
        let node = &self.nodes[usize::from(wait.last.node)];
        let idle = node.stats.last - wait.last.at;
        let is_overdue =
            idle > wait.pause().map_or(MAX_RETRY_PAUSE, |it| (2 * it).max(CLEAN_UP_WITHIN));
        // A log may lack the subscription. Such a waiter sleeps while the holder keeps the key, for up to its TTL.
        let holder = self.key.holder.and_then(|id| self.leases.all.get(id)?.at(wait.last.node));
        let may_sleep =
            holder.is_some_and(|it| it.is_stored() && it.first.at < wait.last.at && idle < it.ttl);
        is_overdue
            && !may_sleep
            && self.end_of_sleep(wait).is_none()
            && !node.has_gap_after(wait.last)
    }

    /// The end of the log, if the waiter is still waiting for a signal then.
    fn end_of_sleep(&self, wait: &Wait) -> Option<Mark> {
        wait.sleep?.end_of_log(self.nodes)
    }

    /// Notes a client that has given up after several tries with one token. Tries with different tokens may be separate
    /// calls, so they only count as a wait.
    pub(super) fn contention(&self) -> Option<Incident> {
        let (wait, _) = self.wait().filter(|(_, end)| *end == WaitEnd::GaveUp)?;
        let copy = self.lease.copies.iter().find(|copy| copy.has_attempt)?;
        // Different clients that store the time may have the same value by chance.
        let is_time = Timestamp::of(self.lease.token.reveal(), copy.first.at).is_some();
        (wait.tries_with_token >= MIN_DENIALS && !is_time)
            .then(|| self.denied(Cause::Contention, copy, &[]))
    }

    /// Adds the wait that ends with this lease to those of its key. Returns its length if it has got the lock.
    pub(crate) fn count_wait(&self, waits: &mut Waits, longest: &mut Vec<Evidence>) -> Option<i64> {
        let (wait, end) = self.wait()?;
        let end_of_log = self.end_of_sleep(wait).filter(|_| end == WaitEnd::Open);
        let length = end_of_log.unwrap_or(wait.last).at - wait.first.at;
        if longest.is_empty() || length > waits.longest {
            *longest = self.timeline(wait, end, end_of_log);
        }
        waits.merge(&Waits {
            longest: length,
            holders_of_longest: wait.holders,
            silence: wait.silence.clone(),
            longest_free: wait.free,
            may_be_merged: wait.shares_connection,
            ..Waits::one(end)
        });
        (end == WaitEnd::Granted).then_some(length)
    }

    /// The lines that show a wait, and the holder that was silent for longest during it.
    fn timeline(&self, wait: &Wait, end: WaitEnd, end_of_log: Option<Mark>) -> Vec<Evidence> {
        let last = match end {
            WaitEnd::Granted => Meaning::WaiterAcquires,
            WaitEnd::GaveUp | WaitEnd::Open => Meaning::LastTry,
        };
        let mut lines = vec![(wait.first, Meaning::WaitBegins)];
        lines.extend((wait.last != wait.first).then_some((wait.last, last)));
        lines.extend(wait.slept.map(|mark| (mark, Meaning::WaiterSleeps)));
        lines.extend(end_of_log.map(|mark| (mark, Meaning::LogEnds)));
        let lines = lines.into_iter().map(|(mark, meaning)| Evidence { mark, meaning });
        let mut lines = Vec::from_iter(wait.lines_of_holder.into_iter().flatten().chain(lines));
        lines.sort_by_key(|line| line.mark.at);
        lines
    }
}
