//! A client, with its clock and its program.

use std::hash::{Hash, Hasher};

use leasehold_protocol::{Command, NodeSet};

use crate::leasehold_client::LeaseholdClient;
use crate::message::Value;
use crate::program::{ClientProgram, Program, with_program};
use crate::scope::Scope;
use crate::step::TaskMove;
use crate::task_client::TaskClient;
use crate::time::WorldTime;

/// Ghost variables: history that only the properties read, never a program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ghost<I> {
    /// Nodes where a release has run, for the current lease and the previous one.
    pub released: [NodeSet; 2],
    /// Nodes where an extend of the current lease has run after its release.
    pub extended_after_release: NodeSet,
    /// Whether the client has believed in the current lease.
    pub believed: bool,
    /// Whether another client believed after that, while this one did not.
    pub other_believed: bool,
    /// Whether a node has replied that the key holds another value, since the last round started.
    pub saw_other_value: bool,
    /// The same for a renewal of the previous lease that is still in progress.
    pub previous_saw_other_value: bool,
    /// Whether the client has believed since all faults ended.
    pub served: bool,
    /// How long the client has been releasing, on its own clock, without pauses.
    pub releasing_for: I,
}

impl<I> Ghost<I> {
    /// The flag for the current lease, or for the previous one.
    pub(crate) fn saw_other_value_in(&mut self, past: bool) -> &mut bool {
        if past { &mut self.previous_saw_other_value } else { &mut self.saw_other_value }
    }
}

/// Packs everything but the time into one word.
impl<I: Hash> Hash for Ghost<I> {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let [even, odd] = self.released;
        let sets = NodeSet::in_one_word([NodeSet::EMPTY, even, odd, self.extended_after_release]);
        let Ghost {
            believed,
            other_believed,
            saw_other_value,
            previous_saw_other_value,
            served,
            ..
        } = *self;
        let flags = [previous_saw_other_value, believed, other_believed, saw_other_value, served];
        let flags = flags.iter().fold(0, |bits, &flag| bits << 1 | u64::from(flag));
        state.write_u64(flags << 48 | sets);
        self.releasing_for.hash(state);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Client<I> {
    /// Its clock.
    pub now: I,
    pub program: Program<I>,
    /// The number of the client's current lease, starting at 1; 0 before the first.
    pub generation: u8,
    /// How many more leases it may try to acquire.
    pub starts_left: u8,
    /// How many more renewals it may start.
    pub renewals_left: u8,
    /// Whether its process is paused.
    pub paused: bool,
    /// History for the properties.
    pub ghost: Ghost<I>,
}

impl<I: WorldTime> Client<I> {
    /// The initial state of client number `client`.
    pub fn new(scope: &Scope, client: u8) -> Self {
        let role = scope.role(client);
        Client {
            now: I::default(),
            program: Program::new(scope.lifecycle),
            generation: 0,
            starts_left: role.starts,
            renewals_left: role.renewals,
            paused: false,
            ghost: Ghost::default(),
        }
    }

    /// The value of its current lease.
    pub fn value(&self, client: u8) -> Value {
        if self.generation == 0 { Value::NONE } else { Value::new(client, self.generation) }
    }

    /// The state of the program if it is that of this library.
    pub fn leasehold(&self) -> Option<&LeaseholdClient<I>> {
        if let Program::Leasehold(leasehold) = &self.program { Some(leasehold) } else { None }
    }

    /// The state of the program if it uses another library.
    pub fn task_client(&self) -> Option<&TaskClient<I>> {
        if let Program::Tasks(tasks) = &self.program { Some(tasks) } else { None }
    }

    /// Whether the renewer should be quiet by now. A custom stop may wait for the renewer, so it
    /// counts from its release.
    pub(crate) fn is_past_stop(&self, scope: &Scope) -> bool {
        match self.task_client() {
            Some(tasks) if scope.is_custom() => tasks.has_released(),
            _ => self.stopped(),
        }
    }

    /// Whether it believes that it holds the lock.
    pub fn believes(&self) -> bool {
        with_program!(&self.program, it => it.believes(self.now))
    }

    /// Whether it does the work that needs the lock.
    pub fn works(&self, scope: &Scope) -> bool {
        self.believes() || self.overruns(scope)
    }

    /// Whether it works although its lease has ended. A lease that has only used up the renewals of the
    /// scope does not count: a real client would have renewed it.
    pub(crate) fn overruns(&self, scope: &Scope) -> bool {
        scope.work_can_overrun()
            && (self.lost() || self.may_believe() && !self.believes())
            && !self.task_client().is_some_and(|tasks| tasks.work_rests(scope))
            && (self.renewals_left > 0 || self.renewing() || !scope.renews())
    }

    /// Whether the current lease is held, so that the client believes in it now or may do so later.
    pub fn may_believe(&self) -> bool {
        with_program!(&self.program, it => it.held())
    }

    /// Whether the current lease ended before it was stopped.
    pub fn lost(&self) -> bool {
        with_program!(&self.program, it => it.lost(self.now))
    }

    /// Whether the current lease was stopped.
    pub fn stopped(&self) -> bool {
        with_program!(&self.program, it => it.stopped())
    }

    /// Whether it waits for replies to a renewal.
    pub fn renewing(&self) -> bool {
        with_program!(&self.program, it => it.renewing())
    }

    /// Whether the user waits for a release with a time limit.
    pub fn releasing(&self) -> bool {
        with_program!(&self.program, it => it.releasing())
    }

    /// Whether the current lease was reported as over, and only its clean-up may be left.
    pub fn only_cleans_up(&self) -> bool {
        with_program!(&self.program, it => it.only_cleans_up())
    }

    /// Whether some step of it may be invisible to all properties. A quick test before the exact
    /// one.
    pub(crate) fn may_have_invisible_steps(&self) -> bool {
        self.leasehold().is_none_or(LeaseholdClient::only_cleans_up)
    }

    /// Whether the program ignores replies to `command`, now and later.
    pub fn ignores(&self, scope: &Scope, command: Command) -> bool {
        with_program!(&self.program, it => it.ignores(scope, command, self.renewals_left))
    }

    /// Whether lease `generation` is over and all its releases are acknowledged.
    pub fn settled(&self, generation: u8) -> bool {
        with_program!(&self.program, it => it.settled(generation, self.generation))
    }

    /// Whether the next lease may start. With `may_overlap`, the renewal task of the current one may
    /// still be running.
    pub fn may_start(&self, may_overlap: bool) -> bool {
        with_program!(&self.program, it => it.may_start() || may_overlap && it.may_overlap())
    }

    /// Whether the user may stop the current lease. With `may_cancel`, that includes a lease that is
    /// being acquired.
    pub(crate) fn may_stop(&self, may_cancel: bool) -> bool {
        with_program!(&self.program, it => it.may_stop(may_cancel))
    }

    /// Whether a renewal may start although none is due.
    pub(crate) fn may_renew(&self, scope: &Scope) -> bool {
        with_program!(&self.program, it => it.may_renew(scope, self.renewals_left))
    }

    /// Whether the client must take a step before time can pass.
    pub fn is_urgent(&self, scope: &Scope) -> bool {
        let Client { now, renewals_left, .. } = *self;
        !self.paused && with_program!(&self.program, it => it.is_urgent(scope, now, renewals_left))
    }

    /// The steps of its tasks, if it has several.
    pub fn tasks(&self) -> &'static [TaskMove] {
        with_program!(&self.program, it => it.tasks())
    }

    /// Whether a task can take this step now.
    pub fn may_run(&self, scope: &Scope, task: TaskMove) -> bool {
        with_program!(&self.program, it => it.may_run(scope, self.now, self.renewals_left, task))
    }

    /// Whether one of its tasks could run but is not scheduled.
    pub fn is_stalled(&self) -> bool {
        with_program!(&self.program, it => it.is_stalled())
    }

    /// When it must take the next step, if no message arrives before.
    pub fn next_due(&self, scope: &Scope) -> Option<I> {
        with_program!(&self.program, it => it.due(scope, self.renewals_left))
    }

    /// The moments at which it acts or counts as late, if no message arrives before. Some may be past.
    pub fn deadlines(&self, scope: &Scope) -> impl Iterator<Item = I> + use<I> {
        let [end_of_lease, reply_is_late, renewal_is_overdue] = match &self.program {
            Program::Leasehold(it) => [it.lease.valid_until(), None, None],
            Program::Tasks(it) => [
                Some(it.valid_until),
                it.round.is_open().then(|| it.round.t0.plus(scope.config.validity())),
                it.renewal_is_overdue_at(scope),
            ],
        };
        [self.next_due(scope), end_of_lease, reply_is_late, renewal_is_overdue]
            .into_iter()
            .flatten()
    }

    /// The nodes where a release of lease `generation` has run. Kept only for the current lease and
    /// the previous one.
    pub fn released_at(&mut self, generation: u8) -> Option<&mut NodeSet> {
        let recent = generation > 0 && self.generation.saturating_sub(generation) <= 1;
        recent.then(|| &mut self.ghost.released[usize::from(generation % 2)])
    }
}
