//! What has cost a lease its key.

use super::Judge;
use crate::cause::Cause;
use crate::shadow::node::{Gap, Loss};
use crate::shadow::state::NodeLease;

/// What a log shows of the end of a lease that was not released.
#[derive(Clone, Copy)]
pub(super) enum Ending<'a> {
    /// A command or an event of the server has removed the key, or has shown it to be gone.
    Removed(&'a Loss),
    /// The key was gone before its TTL ended, and nothing shows why.
    Vanished {
        from: i64,
        until: i64,
        gap: Option<Gap>,
    },
    Expired(Expiry),
}

#[derive(Clone, Copy, Default)]
pub(super) struct Expiry {
    /// The holder has renewed in time, but not its own key or not for long enough.
    pub(super) despite_renewals: bool,
    /// The holder's renewal has waited for a stalled server.
    pub(super) during_stall: bool,
    /// Another client had the lock before the holder came back.
    pub(super) was_taken: bool,
}

impl Judge<'_> {
    /// Names the cause of a lost lease. A key that vanished is put down to a restart if the log was interrupted by a
    /// reconnection, and to an eviction if the server evicted keys meanwhile. For an expiry, a reason why the renewals
    /// did not help comes first, because a longer TTL is then not the remedy.
    pub(super) fn cause(&self, copy: &NodeLease, ending: Ending<'_>) -> Cause {
        let vanished = |from, until| {
            if self.node(copy).has_evicted(from, until) { Cause::Evicted } else { Cause::GoneEarly }
        };
        match ending {
            Ending::Removed(Loss { cause: Cause::GoneEarly, mark, .. }) => {
                vanished(copy.last_write.at, mark.at)
            }
            Ending::Removed(loss) => loss.cause,
            Ending::Vanished { gap: Some(Gap { may_be_restart: true, .. }), .. } => {
                Cause::RestartedEmpty
            }
            Ending::Vanished { from, until, .. } => vanished(from, until),
            Ending::Expired(Expiry { despite_renewals: true, .. }) => Cause::ExpiresDespiteRenewals,
            Ending::Expired(Expiry { during_stall: true, .. }) => Cause::ServerStalled,
            Ending::Expired(Expiry { was_taken: true, .. }) => Cause::TakenAfterExpiry,
            Ending::Expired(_) => Cause::ExpiredNobodyHolds,
        }
    }
}
