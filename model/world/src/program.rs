//! The programs that clients run.
//!
//! Other libraries need no code of their own: [`Tasks`](crate::lifecycle::Tasks) describes them.

use leasehold_protocol::{Answer, Command, Moment, Span};

use crate::action::Action;
use crate::leasehold_client::LeaseholdClient;
use crate::lifecycle::Lifecycle;
use crate::scope::Scope;
use crate::step::TaskMove;
use crate::task_client::TaskClient;
use crate::time::WorldTime;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Program<I> {
    /// The state machine of this library.
    Leasehold(LeaseholdClient<I>),
    /// A main task and a renewer task, as in programs with go-redsync.
    Tasks(TaskClient<I>),
}

impl<I: WorldTime> Program<I> {
    pub(crate) fn new(lifecycle: Lifecycle) -> Self {
        match lifecycle {
            Lifecycle::Joined => Program::Leasehold(LeaseholdClient::default()),
            Lifecycle::Detached | Lifecycle::Sleep | Lifecycle::DoubleCheck | Lifecycle::Custom => {
                Program::Tasks(TaskClient::default())
            }
        }
    }
}

/// Evaluates an expression for the program of a client, whichever it is.
macro_rules! with_program {
    ($program:expr, $it:ident => $result:expr) => {
        match $program {
            $crate::program::Program::Leasehold($it) => $result,
            $crate::program::Program::Tasks($it) => $result,
        }
    };
}
pub(crate) use with_program;

/// What a client knows when it takes a step.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a, I> {
    /// The constants.
    pub scope: &'a Scope,
    /// The number of the client.
    pub client: u8,
    /// The time on its clock, and the nodes that it can use.
    pub moment: Moment<I>,
    /// The number of its current lease.
    pub generation: u8,
    /// How many more renewals it may start.
    pub renewals_left: u8,
}

/// The behaviour of a program. The defaults are for libraries that do less than this one.
pub trait ClientProgram<I: WorldTime>: Copy {
    /// Whether the client believes that it holds the lock.
    fn believes(&self, now: I) -> bool;

    /// Whether the current lease is held, so that the client believes in it now or may do so later.
    fn held(&self) -> bool;

    /// Whether the current lease ended before it was stopped.
    fn lost(&self, now: I) -> bool {
        self.held() && !self.believes(now)
    }

    fn stopped(&self) -> bool;

    /// Whether the client waits for replies to a renewal.
    fn renewing(&self) -> bool;

    /// Whether the user waits for a release with a time limit.
    fn releasing(&self) -> bool {
        false
    }

    /// Whether the current lease was reported as over, and only its clean-up may be left.
    fn only_cleans_up(&self) -> bool;

    /// Whether lease number `generation` is over and all its releases are acknowledged. `current`
    /// is the number of the current lease.
    fn settled(&self, generation: u8, current: u8) -> bool;

    /// Whether it waits for replies to lease number `sender`. `current` is the number of the current
    /// lease.
    fn awaits_lease(&self, sender: u8, current: u8) -> bool {
        sender == current
    }

    /// Whether a reply to `command` has no effect, now or later.
    fn ignores(&self, _scope: &Scope, _command: Command, _renewals_left: u8) -> bool {
        false
    }

    /// Whether the next lease may start.
    fn may_start(&self) -> bool;

    /// Whether the next lease could start while a renewal task of this one is still running.
    fn may_overlap(&self) -> bool {
        false
    }

    /// Whether the user may stop the current lease. With `may_cancel`, that includes a lease that is
    /// being acquired.
    fn may_stop(&self, _may_cancel: bool) -> bool {
        self.held()
    }

    /// Whether a renewal may start although none is due.
    fn may_renew(&self, _scope: &Scope, _renewals_left: u8) -> bool {
        false
    }

    /// The next deadline.
    fn due(&self, scope: &Scope, renewals_left: u8) -> Option<I>;

    /// Whether it must take a step before time can pass.
    fn is_urgent(&self, scope: &Scope, now: I, renewals_left: u8) -> bool {
        self.due(scope, renewals_left).is_some_and(|at| at <= now)
    }

    /// The steps of its tasks, if it has several. Otherwise, it handles its deadlines in
    /// [`tick`](Self::tick).
    fn tasks(&self) -> &'static [TaskMove] {
        &[]
    }

    /// Whether a task can take this step now.
    fn may_run(&self, _scope: &Scope, _now: I, _renewals_left: u8, _task: TaskMove) -> bool {
        false
    }

    /// Whether one of its tasks could run but is not scheduled.
    fn is_stalled(&self) -> bool {
        false
    }

    /// Its renewal task is not scheduled for a while.
    fn stall(&mut self) {}

    /// Starts the next lease.
    fn start(&mut self, context: &Context<'_, I>) -> Action<I>;

    /// Stops the current lease.
    fn stop(&mut self, context: &Context<'_, I>) -> Action<I>;

    /// Starts a lease with a ticket. A valid scope allows it only for programs that can.
    fn adopt(&mut self, context: &Context<'_, I>) -> Action<I> {
        Action::nothing(context.generation)
    }

    /// Hands the lease over. A valid scope allows it only for programs that can.
    fn hand_over(&mut self, context: &Context<'_, I>) -> Action<I> {
        Action::nothing(context.generation)
    }

    /// Handles a deadline.
    fn tick(&mut self, context: &Context<'_, I>) -> Action<I> {
        Action::nothing(context.generation)
    }

    /// Takes a step that [`may_run`](Self::may_run) permits.
    fn run(&mut self, context: &Context<'_, I>, _task: TaskMove) -> Action<I> {
        Action::nothing(context.generation)
    }

    /// Handles a node's reply to a command of lease number `sender`.
    fn answer(
        &mut self,
        context: &Context<'_, I>,
        answered: (u8, Command, Answer),
        sender: u8,
    ) -> [Action<I>; 2];

    /// Handles a failed connection.
    fn connection_failed(&mut self, context: &Context<'_, I>, node: u8) -> [Action<I>; 2];

    /// The same state with every moment moved by `by`, and moments before `oldest` replaced by
    /// `oldest`.
    #[must_use]
    fn shift(self, by: Span, oldest: I) -> Self;

    /// The same state with the nodes renumbered.
    #[must_use]
    fn permute(self, order: &[u8]) -> Self;

    /// The same state for a client with another number.
    #[must_use]
    fn relabel(self, _client: u8) -> Self {
        self
    }

    /// The same state without what is not read any more.
    #[must_use]
    fn without_dead(self, scope: &Scope, renewals_left: u8) -> Self;

    /// The state of one node, as bits.
    fn view_of(&self, node: u8) -> u32;
}
