//! How a lease that has expired differs from the healthy ones of its lock, and so what to change.

use crate::shadow::state::CLEAN_UP_WITHIN;
use crate::words::duration;

/// What a log shows of a holder that came back too late. All times are durations.
#[derive(Clone, Copy, Debug)]
pub struct Lateness {
    /// The last TTL of the lease.
    pub ttl: i64,
    /// From the grant or the last successful renewal until the holder came back.
    pub silence: i64,
    pub comeback: Comeback,
    /// The mean time between the renewals of this lease, if it had any.
    pub own_interval: Option<i64>,
    /// The mean time between the renewals of all leases of the lock.
    pub usual_interval: Option<i64>,
    /// Whether the client did anything else while its renewal was overdue, if that is known.
    pub was_active: Option<bool>,
    /// Whether the renewals kept their pace just until the lease first denied an attempt from its own machine.
    pub follows_denial: bool,
}

/// How a holder has shown that it still relied on its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comeback {
    Renewal,
    Release,
    /// The holder has asked for its key, or is still at work. Neither tells how long it needs the lock.
    Other,
}

/// What an expired lease lacks that its lock has otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Difference {
    /// Other leases were renewed, and this one never.
    NeverRenewed,
    /// The renewals of this lease have ended.
    RenewalsStopped,
    /// A renewal came much later than usual.
    RenewalsSlowed,
    /// A renewal came late, and the client did nothing else meanwhile.
    FellSilent,
}

impl Lateness {
    /// The interval, if renewals at that pace would have kept the lease. One right after the grant only completes that.
    fn pace(self, interval: Option<i64>) -> Option<i64> {
        interval.filter(|interval| (self.ttl / 100..self.ttl).contains(interval))
    }

    /// `None` if no lease of the lock was renewed in time.
    pub fn difference(self) -> Option<Difference> {
        let own = self.pace(self.own_interval);
        own.or(self.pace(self.usual_interval))?;
        Some(match self.comeback {
            Comeback::Renewal if self.was_active == Some(false) && !self.follows_denial => {
                Difference::FellSilent
            }
            Comeback::Renewal => Difference::RenewalsSlowed,
            Comeback::Release | Comeback::Other if own.is_some() => Difference::RenewalsStopped,
            Comeback::Release | Comeback::Other => Difference::NeverRenewed,
        })
    }

    /// Whether the work has merely taken longer than a lease without renewals, so that a longer TTL would have sufficed.
    /// A holder that releases right at the expiry may have been stopped by it, and would be by a later one too.
    pub fn is_overrun(self) -> bool {
        let is_at_expiry = self.silence - self.ttl < CLEAN_UP_WITHIN.min(self.ttl / 10);
        self.comeback == Comeback::Release && self.difference().is_none() && !is_at_expiry
    }

    /// What has happened to the renewals, in a sentence.
    fn observation(self) -> String {
        let pace = self.pace(self.own_interval).or(self.pace(self.usual_interval));
        let [pace, silence, ttl] = [pace.unwrap_or(0), self.silence, self.ttl].map(duration);
        let event = if self.follows_denial {
            "after a denied attempt from the holder's machine,"
        } else {
            "then"
        };
        match self.difference() {
            Some(Difference::NeverRenewed) => {
                format!("A lease was never renewed, while others were every {pace}.")
            }
            Some(Difference::RenewalsStopped) => {
                format!("Renewals came every {pace}, but {event} they stopped.")
            }
            Some(Difference::RenewalsSlowed) => {
                format!("Renewals came every {pace}, but {event} one took {silence}.")
            }
            Some(Difference::FellSilent) => format!(
                "Renewals came every {pace}, but then the holder fell silent, and renewed after {silence}."
            ),
            None if self.comeback == Comeback::Renewal => {
                format!("The first renewal came after {silence}, but the TTL is {ttl}.")
            }
            None => "No lease was renewed, and nothing shows how long the holder needed the lock."
                .to_owned(),
        }
    }

    fn remedy(self) -> &'static str {
        match (self.difference(), self.was_active) {
            (None, _) => "Renew after a third of the TTL, and end the work when the lease ends.",
            _ if self.follows_denial => {
                "If that attempt came from the holder's process, look for what it shares with the renewer, such as the \
            lock object. Otherwise look for what held the client up."
            }
            (_, Some(true)) => {
                "The client itself went on, so look at its renewer: each lease must start one, and no error may end or delay it."
            }
            (Some(Difference::FellSilent), _) => {
                "Look for what held the client up: a blocked event loop, garbage collection or the network."
            }
            _ => {
                "Look for what has ended or blocked the renewer, such as an error, or work on its thread or event loop."
            }
        }
    }

    /// What differs in some expired leases, and what to change. A longer TTL is advised only if it would have saved all.
    pub fn advice(all: &[Lateness]) -> Option<String> {
        let mut others = Vec::from_iter(all.iter().filter(|it| !it.is_overrun()));
        others.sort_by_key(|it| (it.difference().is_none(), it.difference()));
        others.dedup_by_key(|it| it.difference());
        let Some(first) = others.first() else {
            return all.iter().map(|it| it.silence).max().map(longer_ttl);
        };
        Some(others.iter().map(|it| it.observation() + " ").collect::<String>() + first.remedy())
    }
}

/// Names a TTL that outlasts this silence.
pub(crate) fn longer_ttl(silence: i64) -> String {
    let step = match silence {
        ..1_000_000 => 10_000,
        1_000_000..600_000_000 => 100_000,
        600_000_000..7_200_000_000 => 60_000_000,
        _ => 360_000_000,
    };
    let ttl = duration(((silence + 1_000) / step + 1) * step);
    format!(
        "A TTL of {ttl} would have sufficed: the longest silence was {}. Raise the TTL or renew in time, and end the \
         work when the lease ends.",
        duration(silence)
    )
}
