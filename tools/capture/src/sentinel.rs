//! Asks a Sentinel again and again for the primary, and tells the roster of a failover.
//!
//! Each Sentinel has a thread of its own. The one that leads a failover knows of it seconds before the others,
//! and one that is down must not hold it up.

use std::thread;
use std::time::Duration;

use leasehold::conformance::{Locator, Sentinel, Target};

use crate::control::Control;
use crate::roster::Roster;

const INTERVAL: Duration = Duration::from_millis(50);
/// After a Sentinel or its primary has not answered.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct SentinelWatch {
    sentinel: Sentinel,
    /// The URL.
    name: String,
    /// In Redlock, the node whose log moves to the new primary. Otherwise that gets a log of its own.
    moves: Option<usize>,
    /// The address of the last answer that was acted on. Only a change counts: a Sentinel that disagrees from
    /// the start has not yet heard of an earlier failover.
    known: Option<String>,
}

impl SentinelWatch {
    /// One for each Sentinel of a node, whose server is `primary` now.
    pub(crate) fn all(
        locator: &Locator,
        primary: &Target,
        moves: Option<usize>,
    ) -> Vec<SentinelWatch> {
        let sentinels = locator.sentinels();
        let known = (sentinels.len() == 1).then(|| primary.address());
        let watch = |sentinel| SentinelWatch {
            sentinel,
            name: locator.name().to_owned(),
            moves,
            known: known.clone(),
        };
        sentinels.into_iter().map(watch).collect()
    }

    /// Runs until the end of the capture.
    pub(crate) fn follow(mut self, roster: &Roster, control: &Control) {
        while !control.has_ended() {
            let answer = self.sentinel.primary();
            roster.note_answer(&self.name, answer.is_ok());
            let is_settled = answer.is_ok_and(|primary| self.handle(&primary, roster));
            thread::sleep(if is_settled { INTERVAL } else { RETRY_INTERVAL });
        }
    }

    /// Returns false if the primary is new, and cannot be watched yet.
    fn handle(&mut self, primary: &Target, roster: &Roster) -> bool {
        let address = primary.address();
        let known = self.known.get_or_insert_with(|| address.clone());
        let is_settled = *known == address || roster.fail_over(&self.name, primary, self.moves);
        if is_settled {
            *known = address;
        }
        is_settled
    }
}
