//! Further [reductions](crate::partial_order) for the lifecycles that users describe.
//!
//! Most states of such a search lie after the release, where a renewal or a command that was sent twice
//! is still under way. The built-in scopes do without these reductions, because users' files of expected
//! verdicts have their numbers of states.

use leasehold_protocol::{Answer, Command};

use crate::message::Message;
use crate::program::Program;
use crate::scope::{Faults, Scope};
use crate::task_client::TaskClient;
use crate::time::WorldTime;
use crate::world::World;

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// The remaining faults, without those that no early step can prevent.
    ///
    /// In a pool, a command that is sent again after it has run might as well have been sent again
    /// before: the network can delay the second copy. So a reply need not stay in transit for that.
    pub(crate) fn faults_that_need_late_steps(&self, scope: &Scope) -> Faults {
        let can_resend_early = scope.is_custom() && !scope.ordered();
        Faults { resends: if can_resend_early { 0 } else { self.faults.resends }, ..self.faults }
    }

    /// The tasks of a client whose last stop is over, although its renewer may still run.
    fn after_last_stop(&self, scope: &Scope, c: u8) -> Option<&TaskClient<I>> {
        let client = &self.clients[usize::from(c)];
        let is_plain = || scope.mutant.is_none() && scope.tasks().calls.are_atomic_and_compare();
        let is_last = scope.is_custom() && client.starts_left == 0;
        client.task_client().filter(|tasks| is_last && tasks.has_ended_stop() && is_plain())
    }

    /// Whether `reply` only says that a node is cleaned up. A reply that shows another's value says
    /// more: after it, "lock already taken" would be true.
    pub(crate) fn only_acknowledges(&self, scope: &Scope, c: u8, reply: Message) -> bool {
        reply.command() == Command::Release
            && reply.answer() != Some(Answer::Foreign)
            && self.after_last_stop(scope, c).is_some()
    }

    /// Whether `message` is a release after which nothing looks at the key of its node: there is no
    /// other real client, and only releases are left to run. The client must still wait for one of them,
    /// or the key would be a leftover until then.
    pub(crate) fn is_last_release(&self, scope: &Scope, c: u8, n: u8, message: Message) -> bool {
        if C > 1 || message.command() != Command::Release || self.nodes[usize::from(n)].down {
            return false;
        }
        let renewals_left = self.clients[usize::from(c)].renewals_left;
        let is_waiting = |tasks: &TaskClient<I>| {
            tasks.awaits_release_at(n) && !tasks.may_renew_again(scope, renewals_left)
        };
        let fits =
            |other: Message| (other.command() == Command::Release) == other.answer().is_none();
        self.after_last_stop(scope, c).is_some_and(is_waiting)
            && self.pipes[usize::from(c)][usize::from(n)].iter().all(fits)
    }

    /// Resets budgets that cannot be used any more, and history that no property will read.
    pub fn forget_what_is_over(&mut self, scope: &Scope) {
        let mut may_stall = false;
        for client in &mut self.clients {
            let is_over = client.starts_left == 0 && client.only_cleans_up();
            if is_over {
                client.renewals_left = 0;
            }
            let Program::Tasks(tasks) = &client.program else { continue };
            may_stall |= tasks.may_take_a_turn(scope, client.renewals_left);
            // Each renewal starts without it.
            client.ghost.saw_other_value &= tasks.awaits_a_round();
        }
        if !may_stall {
            self.faults.stalls = 0;
        }
    }
}
