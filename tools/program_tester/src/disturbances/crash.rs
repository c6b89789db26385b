//! `--crash`: a copy is killed before or after a request, its leases expire, and it is started once more. A web
//! server or worker is killed with its client, and started again before it.

use super::{Behaviour, Disturbance, Obstacle, Words, before_and_after};
use crate::analysis::interleaving::Interleaving;
use crate::log::{NEVER, Operation};
use crate::schedule::Target;
use crate::scheduler::{Control, Decision, RunState};
use crate::{Lock, Profile, Schedule};

pub(super) struct Crash;

impl Behaviour for Crash {
    fn words(&self) -> Words {
        Words {
            option: "crash",
            event: "a crash",
            action: "kill the copy at",
            moment: "KILLED AT",
            remedy: "Make the job safe to run again from any point: give each call to another service an \
                     idempotency key, and record the work in the transaction that does it.",
        }
    }

    fn targets(&self, held: &Target, _: bool, _: &Profile, _: &[String]) -> Vec<Target> {
        before_and_after(held)
    }

    /// A closed connection would let the copy run its handlers before the signal arrives.
    fn loss(&self) -> Option<Decision> {
        Some(Decision::Ignore)
    }

    fn strike(&self, copy: usize, _: &Schedule, run: &mut RunState) {
        run.control(copy, Control::Crash);
    }

    /// The copies run in turn, so every lease is the dead one's. A key without a TTL stays.
    fn prepare_restart(&self, _: Option<i32>, run: &mut RunState) -> bool {
        for copy in 0..run.copies.len() {
            let mut leases = run.copies[copy].ledger.leases.clone();
            leases.retain(|lease| !lease.is_released && (run.now()..NEVER).contains(&lease.until));
            leases.retain(|lease| run.locks[lease.lock].is_recognised());
            leases
                .into_iter()
                .for_each(|lease| run.remove_key(copy, Disturbance::Crash, lease.key));
        }
        true
    }

    /// A lock whose leases are unknown, as one with a deadline in its value, may have turned the later copies away.
    fn obstacle(&self, turns: &Interleaving<'_>) -> Option<Obstacle> {
        let (killed, _) = turns.held?;
        let mut uses = turns.key_uses().take_while(|(index, _)| *index < killed);
        let has_written = uses.any(|(_, used)| used.operation != Operation::Read);
        let is_unknown = !turns.run.profile.locks.iter().any(Lock::is_recognised);
        (is_unknown && has_written && turns.run.log.has_failed_verify()).then_some((
            "the killed copy may have left a lock that is not recognised, and so did not expire",
            "leave out --crash, or let the lock be a key with a TTL",
        ))
    }

    fn without_effect(&self, _: &[String]) -> Obstacle {
        ("--crash reached no request", "let each run do the same work")
    }
}
