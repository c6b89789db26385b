//! A client with another lock library. It has a main task and a renewer task in the background, which
//! run the lists of steps in [`Tasks`](crate::lifecycle::Tasks).
//!
//! Either task may run between any two steps of the other. That is how [go-redsync
//! #158](https://github.com/go-redsync/redsync/issues/158) comes about: the renewer wakes up, the main
//! task cancels and releases, and the renewer sends its renewal. Rounds and validity are those of this
//! library.

mod acquisition;
mod calls;
mod future;
mod renewer;
mod stop;

use std::hash::{Hash, Hasher};

use leasehold_protocol::round::bits_of;
use leasehold_protocol::{Answer, Command, NodeSet, Round, Span, validity};
use strum::VariantArray;

use crate::action::Action;
use crate::lifecycle::{OnFailure, Operation};
use crate::program::{ClientProgram, Context};
use crate::scope::Scope;
use crate::step::TaskMove;
use crate::time::WorldTime;

/// A renewal of the previous lease that is still in progress. In most states there is none, and
/// then it is not hashed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct PreviousRenewal<I>(Round<I>);

impl<I: Hash> Hash for PreviousRenewal<I> {
    #[inline(always)]
    fn hash<H: Hasher>(&self, state: &mut H) {
        if !self.0.asked.or(self.0.tally.failed).is_empty() {
            self.0.hash(state);
        }
    }
}

/// What remains of earlier tries of a call, and whether one follows. Most clients have neither, and then
/// it is not hashed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Tries {
    /// Nodes whose next reply to a release belongs to an earlier try.
    owed: NodeSet,
    /// Whether the library tries again if the call in progress fails.
    has_another: bool,
    /// Whether the caller has left, while the library goes on acquiring.
    is_abandoned: bool,
    /// How many renewals in a row have ended in an error. It stays 0 for a renewer that treats all failures alike.
    errors: u8,
}

impl Hash for Tries {
    #[inline(always)]
    fn hash<H: Hasher>(&self, state: &mut H) {
        if *self != Tries::default() {
            (self.owed, self.has_another, self.is_abandoned).hash(state);
        }
        if self.errors > 0 {
            self.errors.hash(state);
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Main {
    /// Not started.
    #[default]
    Idle,
    Acquiring,
    /// Working under the lock.
    Working,
    /// The work is over, and the release has not been sent yet.
    Stopping,
    /// The releases were sent.
    Unlocking,
    /// Every node has replied to its release.
    Done,
    /// Between two tries of an acquisition.
    Retrying,
    /// The lock was granted after its caller had left. Nobody works under it, or will stop it.
    Abandoned,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Renewer {
    /// Not running.
    #[default]
    Off,
    /// Waiting for its timer or the cancel flag.
    Waiting,
    /// Between two steps of a turn.
    Awake,
    /// A renewal was sent.
    InFlight,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Task {
    Main,
    Renewer,
}

/// Both tasks of one client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TaskClient<I> {
    pub main: Main,
    pub renewer: Renewer,
    /// How many steps of its turn the renewer has finished.
    renewer_done: u8,
    /// How many steps are left of a stop that has begun.
    stop_left: u8,
    /// The cancel flag.
    cancelled: bool,
    /// The task that has the mutex.
    mutex: Option<Task>,
    /// Whether the renewer could run but is not scheduled.
    pub stalled: bool,
    /// The acquisition or renewal in progress.
    pub round: Round<I>,
    /// The renewal in progress, if it belongs to the previous lease.
    previous_renewal: PreviousRenewal<I>,
    /// When the lease ends, as the program computes it.
    pub valid_until: I,
    /// When the main task's round times out, or its stop can go on.
    main_deadline: I,
    /// When the renewer's timer fires next.
    timer_at: I,
    /// Nodes that have not replied to an extend.
    pending: NodeSet,
    /// Nodes that have not replied to a release.
    owed: NodeSet,
    tries: Tries,
}

impl<I: WorldTime> ClientProgram<I> for TaskClient<I> {
    fn believes(&self, now: I) -> bool {
        self.main == Main::Working && validity::believed(now, self.valid_until)
    }

    fn held(&self) -> bool {
        self.main == Main::Working
    }

    fn stopped(&self) -> bool {
        match self.main {
            Main::Stopping | Main::Unlocking | Main::Done | Main::Abandoned => true,
            Main::Idle | Main::Acquiring | Main::Retrying | Main::Working => false,
        }
    }

    fn renewing(&self) -> bool {
        self.renewer == Renewer::InFlight
    }

    /// Whether the releases were sent and the renewer has ended, so that only replies are missing.
    fn only_cleans_up(&self) -> bool {
        self.has_released() && self.stop_left == 0 && self.renewer == Renewer::Off
    }

    fn settled(&self, _: u8, _: u8) -> bool {
        self.main == Main::Done
    }

    fn awaits_lease(&self, sender: u8, current: u8) -> bool {
        sender == current
            || self.previous_renewal.0.is_open() && current.checked_sub(sender) == Some(1)
    }

    fn ignores(&self, scope: &Scope, command: Command, renewals_left: u8) -> bool {
        match command {
            Command::Set => self.main != Main::Acquiring,
            Command::Extend => {
                self.renewer != Renewer::InFlight && !self.may_extend(scope, renewals_left)
            }
            Command::Release | Command::Kill => false,
        }
    }

    fn may_start(&self) -> bool {
        let idle = matches!(self.main, Main::Idle | Main::Done | Main::Abandoned);
        idle && self.stop_left == 0 && self.renewer == Renewer::Off
    }

    fn may_overlap(&self) -> bool {
        self.main == Main::Done && self.stop_left == 0 && self.renewer != Renewer::Off
    }

    fn may_stop(&self, may_cancel: bool) -> bool {
        self.held() || may_cancel && self.main == Main::Acquiring && !self.tries.is_abandoned
    }

    fn due(&self, scope: &Scope, renewals_left: u8) -> Option<I> {
        let main = self.stop_due(scope);
        let waiting = self.renewer == Renewer::Waiting;
        let tick = if waiting && renewals_left > 0 { Some(self.timer_at) } else { None };
        [main, tick, self.timeout(scope)].into_iter().flatten().min()
    }

    /// Whether a task must run before time can pass. A stalled renewer need not.
    fn is_urgent(&self, scope: &Scope, now: I, renewals_left: u8) -> bool {
        self.timed_out(scope, now)
            || self.ready_step_of_stop(scope, now).is_some()
            || self.renewer_gave_up(scope, OnFailure::Stop)
            || self.tick_due(now, renewals_left)
            || self.quits(scope, renewals_left)
            || !self.stalled && self.ready_step_of_renewer(scope).is_some()
    }

    fn tasks(&self) -> &'static [TaskMove] {
        TaskMove::VARIANTS
    }

    fn may_run(&self, scope: &Scope, now: I, renewals_left: u8, task: TaskMove) -> bool {
        let stop = |operation| self.ready_step_of_stop(scope, now) == Some(operation);
        let renewer = |operation| self.ready_step_of_renewer(scope) == Some(operation);
        match task {
            TaskMove::Timeout => self.main != Main::Retrying && self.timed_out(scope, now),
            TaskMove::Retry => self.main == Main::Retrying && self.timed_out(scope, now),
            TaskMove::Abort => self.renewer_gave_up(scope, OnFailure::Stop),
            TaskMove::Cancel => stop(Operation::Cancel),
            TaskMove::Join => stop(Operation::Join),
            TaskMove::TakeMutex => stop(Operation::TakeMutex),
            TaskMove::DropMutex => stop(Operation::DropMutex),
            TaskMove::Unlock => stop(Operation::Release),
            // If the timer and the cancel flag are ready at the same time, either may come first.
            TaskMove::WakeUp => {
                self.tick_due(now, renewals_left) || self.may_end_backoff(scope, renewals_left)
            }
            TaskMove::CheckDeadline => renewer(Operation::CheckDeadline),
            TaskMove::Check => renewer(Operation::CheckFlag),
            TaskMove::RenewerTakesMutex => renewer(Operation::TakeMutex),
            TaskMove::RenewerDropsMutex => renewer(Operation::DropMutex),
            TaskMove::Send => renewer(Operation::Extend),
            TaskMove::Quit => self.quits(scope, renewals_left),
        }
    }

    fn is_stalled(&self) -> bool {
        self.stalled
    }

    fn stall(&mut self) {
        self.stalled = true;
    }

    fn start(&mut self, context: &Context<'_, I>) -> Action<I> {
        *self = self.remaining_renewer();
        self.tries.has_another = context.scope.tasks().calls.retries_acquisition;
        let mut action = Action::nothing(context.generation);
        self.begin_try(context.scope, context.moment.now, &mut action);
        action
    }

    fn stop(&mut self, context: &Context<'_, I>) -> Action<I> {
        let mut action = Action::nothing(context.generation);
        if self.is_acquiring() {
            self.cancel_acquisition(context.scope, &mut action);
        } else {
            self.begin_stop(context.scope, context.moment.now);
        }
        action
    }

    fn run(&mut self, context: &Context<'_, I>, task: TaskMove) -> Action<I> {
        let (scope, now) = (context.scope, context.moment.now);
        let mut action = Action::nothing(context.generation);
        match task {
            TaskMove::Timeout if self.main == Main::Acquiring => {
                self.finish_acquisition(scope, now, &mut action)
            }
            TaskMove::Timeout => self.finish_renewal(scope, now, &mut action),
            TaskMove::Retry => self.retry(scope, now, &mut action),
            TaskMove::Abort => self.begin_stop(scope, now),
            TaskMove::Cancel
            | TaskMove::Join
            | TaskMove::TakeMutex
            | TaskMove::DropMutex
            | TaskMove::Unlock => self.continue_stop(scope, now, &mut action),
            TaskMove::WakeUp => self.wake_up(scope, now),
            TaskMove::Check
            | TaskMove::CheckDeadline
            | TaskMove::RenewerTakesMutex
            | TaskMove::RenewerDropsMutex
            | TaskMove::Send => self.continue_renewer(scope, now, &mut action),
            TaskMove::Quit => self.quit(),
        }
        action
    }

    /// Replies to earlier rounds are ignored.
    fn answer(
        &mut self,
        context: &Context<'_, I>,
        answered: (u8, Command, Answer),
        sender: u8,
    ) -> [Action<I>; 2] {
        let nothing = Action::nothing(sender);
        if !self.awaits_lease(sender, context.generation) {
            return [nothing, nothing];
        }
        [self.receive(context.scope, context.moment.now, sender, answered), nothing]
    }

    /// The round counts an error. A release on this connection stays unanswered.
    fn connection_failed(&mut self, context: &Context<'_, I>, node: u8) -> [Action<I>; 2] {
        let Context { scope, moment, generation, .. } = *context;
        self.tries.owed.remove(node);
        if self.main == Main::Retrying {
            self.end_clean_up_at(node, moment.now);
        }
        let of = generation - u8::from(self.previous_renewal.0.is_open());
        let renews = self.main != Main::Acquiring || of != generation;
        let failed = |command| (node, command, Answer::Unknown);
        let set = self.receive(scope, moment.now, generation, failed(Command::Set));
        if !renews {
            return [set, Action::nothing(of)];
        }
        [set, self.receive(scope, moment.now, of, failed(Command::Extend))]
    }

    fn shift(mut self, by: Span, oldest: I) -> Self {
        self.round = self.round.shift(by, oldest);
        self.previous_renewal.0 = self.previous_renewal.0.shift(by, oldest);
        for at in [&mut self.valid_until, &mut self.main_deadline, &mut self.timer_at] {
            *at = at.plus(by).max(oldest);
        }
        self
    }

    #[inline(always)]
    fn permute(self, order: &[u8]) -> Self {
        TaskClient {
            round: self.round.permute(order),
            previous_renewal: PreviousRenewal(self.previous_renewal.0.permute(order)),
            pending: self.pending.permute(order),
            owed: self.owed.permute(order),
            tries: Tries { owed: self.tries.owed.permute(order), ..self.tries },
            ..self
        }
    }

    fn without_dead(mut self, scope: &Scope, renewals_left: u8) -> Self {
        if scope.is_custom() {
            self.forget_the_past(scope, I::default());
        }
        if self.main != Main::Working {
            self.valid_until = I::default();
        }
        if !self.is_acquiring() && self.stop_left == 0 {
            self.main_deadline = I::default();
        } else if scope.tasks().stop_waits() {
            // The clock is at the origin, and it does not matter for how long a step has been due.
            self.main_deadline = self.main_deadline.max(I::default());
        }
        if renewals_left == 0 || self.renewer == Renewer::Off {
            self.timer_at = I::default();
        }
        if !self.may_extend(scope, renewals_left) || self.renewer == Renewer::Off {
            self.pending = NodeSet::EMPTY;
        }
        if self.renewer == Renewer::Off && self.main != Main::Working {
            self.tries.errors = 0;
        }
        self
    }

    fn view_of(&self, node: u8) -> u32 {
        let rounds = self.previous_renewal.0.view_of(node) << 5 | self.round.view_of(node);
        u32::from(rounds << 3 | bits_of(&[self.tries.owed, self.pending, self.owed], node))
    }
}
