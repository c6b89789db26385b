//! `--fail-requests`: the connection to a server of `--via` closes before or after that has run a request.

use super::{Behaviour, Obstacle, Words, before_and_after};
use crate::Profile;
use crate::log::REDIS;
use crate::schedule::Target;
use crate::scheduler::{Decision, RunState};

pub(super) struct FailRequests;

impl Behaviour for FailRequests {
    fn words(&self) -> Words {
        Words {
            option: "fail-requests",
            event: "a failed request",
            action: "close the connection at",
            moment: "CONNECTION LOST AT",
            remedy: "A failed request may or may not have run. Give it an idempotency key, so that it can be \
                     repeated, and record the work as done only after it has succeeded.",
        }
    }

    fn targets(&self, held: &Target, _: bool, _: &Profile, _: &[String]) -> Vec<Target> {
        let is_via = held.call().is_some_and(|id| id.server != REDIS);
        if is_via { before_and_after(held) } else { Vec::new() }
    }

    fn loss(&self) -> Option<Decision> {
        Some(Decision::Reset)
    }

    fn prepare_restart(&self, code: Option<i32>, _: &mut RunState) -> bool {
        code != Some(0)
    }

    fn without_effect(&self, _: &[String]) -> Obstacle {
        (
            "--fail-requests reached no request",
            "let the program use the address in the variable of --via",
        )
    }
}
