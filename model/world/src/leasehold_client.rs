//! A client with this library: the state machine itself, and its user.

use std::hash::{Hash, Hasher};

use leasehold_protocol::{Answer, Command, Event, Input, Lease, LossCause, Phase, Schedule, Span};

use crate::action::Action;
use crate::effects::Report;
use crate::message::Value;
use crate::program::{ClientProgram, Context};
use crate::scope::Scope;
use crate::time::WorldTime;

/// The current lease, and the previous one until it is settled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaseholdClient<I> {
    pub lease: Lease<I, Value>,
    /// When the current lease is renewed.
    pub schedule: Schedule<I>,
    /// The previous lease, which only has to be cleaned up.
    pub previous: Lease<I, Value>,
}

/// Skips the previous lease if there is none, as in most states.
impl<I: Hash> Hash for LeaseholdClient<I> {
    #[inline(always)]
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.lease.hash(state);
        self.schedule.hash(state);
        let owes = self.previous.phase() != Phase::Idle;
        state.write_u8(owes.into());
        if owes {
            self.previous.hash(state);
        }
    }
}

impl<I: WorldTime> ClientProgram<I> for LeaseholdClient<I> {
    fn believes(&self, now: I) -> bool {
        self.lease.believes(now)
    }

    fn held(&self) -> bool {
        self.lease.phase() == Phase::Held
    }

    fn lost(&self, _: I) -> bool {
        self.lease.phase() == Phase::Lost
    }

    fn stopped(&self) -> bool {
        match self.lease.phase() {
            Phase::Stopping | Phase::Draining | Phase::Releasing | Phase::Released => true,
            Phase::Idle | Phase::Acquiring | Phase::Held | Phase::Lost => false,
        }
    }

    fn renewing(&self) -> bool {
        !self.lease.pending().is_empty()
    }

    fn releasing(&self) -> bool {
        match self.lease.phase() {
            // A hand-over that fails is followed by a release with its own time limit.
            Phase::Stopping => !self.lease.is_handing_over(),
            Phase::Draining | Phase::Releasing => true,
            Phase::Idle | Phase::Acquiring | Phase::Held | Phase::Released | Phase::Lost => false,
        }
    }

    fn only_cleans_up(&self) -> bool {
        self.lease.phase().is_over()
    }

    fn settled(&self, generation: u8, current: u8) -> bool {
        let (lease, forgotten) = match current.saturating_sub(generation) {
            0 => (&self.lease, false),
            1 => (&self.previous, self.previous.phase() == Phase::Idle),
            // A lease starts only when the one before the previous one is settled.
            _ => return true,
        };
        forgotten || lease.phase().sends_releases() && lease.owed().is_empty()
    }

    /// Whether the current lease is over, and the previous one is settled.
    fn may_start(&self) -> bool {
        let over = self.lease.phase() == Phase::Idle || self.only_cleans_up();
        over && self.previous.is_settled()
    }

    fn may_stop(&self, may_cancel: bool) -> bool {
        self.held()
            || may_cancel
                && (self.lease.phase() == Phase::Acquiring || self.lease.is_handing_over())
    }

    fn may_renew(&self, scope: &Scope, renewals_left: u8) -> bool {
        scope.settings().renews_any_time && renewals_left > 0 && self.lease.may_renew()
    }

    /// The next deadline of the current lease, including its next renewal if it has any left.
    fn due(&self, scope: &Scope, renewals_left: u8) -> Option<I> {
        let renewal = self.schedule.next().filter(|_| renewals_left > 0);
        scope.deadline(&self.lease).into_iter().chain(renewal).min()
    }

    /// The current lease becomes the previous one.
    fn start(&mut self, context: &Context<'_, I>) -> Action<I> {
        self.previous = std::mem::take(&mut self.lease);
        let value = Value::new(context.client, context.generation);
        self.handle(context, Input::Start(value), false)
    }

    fn stop(&mut self, context: &Context<'_, I>) -> Action<I> {
        self.handle(context, Input::Stop, false)
    }

    fn adopt(&mut self, context: &Context<'_, I>) -> Action<I> {
        self.previous = std::mem::take(&mut self.lease);
        self.lease.adopt_on_start();
        self.handle(context, Input::Start(Value::new(context.client, context.generation)), false)
    }

    fn hand_over(&mut self, context: &Context<'_, I>) -> Action<I> {
        self.lease.hand_over_on_stop();
        self.stop(context)
    }

    fn tick(&mut self, context: &Context<'_, I>) -> Action<I> {
        let Context { scope, moment, renewals_left, .. } = *context;
        let input = if self.may_renew(scope, renewals_left) && self.lease.believes(moment.now) {
            Input::Renew
        } else if renewals_left == 0 {
            Input::Tick
        } else {
            self.schedule.input(moment.now)
        };
        self.handle(context, input, false)
    }

    /// Passes the reply to `CLIENT KILL` to both leases, and any other reply only to the lease that
    /// sent the command.
    fn answer(
        &mut self,
        context: &Context<'_, I>,
        answered: (u8, Command, Answer),
        sender: u8,
    ) -> [Action<I>; 2] {
        let (node, command, answer) = answered;
        let (input, generation) = (Input::Answer { node, command, answer }, context.generation);
        let mut actions =
            [Action::nothing(generation.saturating_sub(1)), Action::nothing(generation)];
        let to_both = command == Command::Kill;
        if to_both || generation.checked_sub(sender) == Some(1) {
            actions[0] = self.handle(context, input, true);
            actions[0].report = None;
        }
        if to_both || sender == generation {
            actions[1] = self.handle(context, input, false);
        }
        actions
    }

    fn connection_failed(&mut self, context: &Context<'_, I>, node: u8) -> [Action<I>; 2] {
        self.connection_changed(context, Input::Reset { node })
    }

    fn shift(self, by: Span, oldest: I) -> Self {
        let mut client = self;
        client.lease = self.lease.shift(by, oldest);
        client.schedule = self.schedule.shift(by, oldest);
        if self.previous.phase() != Phase::Idle {
            client.previous = self.previous.shift(by, oldest);
        }
        client
    }

    #[inline(always)]
    fn permute(self, order: &[u8]) -> Self {
        let mut client = self;
        client.lease = self.lease.permute(order);
        if self.previous.phase() != Phase::Idle {
            client.previous = self.previous.permute(order);
        }
        client
    }

    fn relabel(self, client: u8) -> Self {
        let renamed = |lease: Lease<I, Value>| lease.relabel(lease.token().relabel(client));
        LeaseholdClient { lease: renamed(self.lease), previous: renamed(self.previous), ..self }
    }

    /// The same leases, without the previous one if it is settled.
    fn without_dead(mut self, _: &Scope, _: u8) -> Self {
        if self.previous.phase() != Phase::Idle && self.previous.is_settled() {
            self.previous = Lease::default();
        }
        self
    }

    fn view_of(&self, node: u8) -> u32 {
        u32::from(self.lease.view_of(node)) << 16 | u32::from(self.previous.view_of(node))
    }
}

impl<I: WorldTime> LeaseholdClient<I> {
    /// Tells both leases that a connection has failed or is open again.
    pub(crate) fn connection_changed(
        &mut self,
        context: &Context<'_, I>,
        input: Input<Value>,
    ) -> [Action<I>; 2] {
        let previous = self.handle(context, input, true);
        let mut current = self.handle(context, input, false);
        // One `CLIENT KILL` is enough for both leases.
        current.commands.kill = current.commands.kill.without(previous.commands.kill);
        [previous, current]
    }

    /// Passes an input to the current or the previous lease.
    fn handle(
        &mut self,
        context: &Context<'_, I>,
        input: Input<Value>,
        previous: bool,
    ) -> Action<I> {
        let Context { scope, client, moment, .. } = *context;
        let generation = context.generation.saturating_sub(previous.into());
        let lease = if previous { &mut self.previous } else { &mut self.lease };
        let (before, config) = (*lease, scope.config_of(client));
        let held = before.phase() == Phase::Held;
        let (output, broken_clause) = scope.handle(client, lease, moment, input);
        if !previous && !scope.settings().renews_any_time {
            let event = scope.mutant.map_or(output.event, |mutant| mutant.scheduled(output.event));
            self.schedule.note(config, lease, moment.now, event, 0);
        }
        let lost = matches!(output.event, Some(Event::Lost { .. }));
        let expired = match output.event {
            Some(Event::Acquired { .. }) => !lease.believes(moment.now),
            _ => held && !before.believes(moment.now),
        };
        // The library reports the release as soon as a quorum is cleaned up.
        let becomes_free = is_releasing(lease) && lease.is_free(config) && !before.is_free(config);
        let uncleared = match output.event {
            _ if lease.is_handed_over() => None,
            Some(Event::Released { unsettled }) => Some(unsettled),
            _ => becomes_free.then(|| lease.unsettled()),
        };
        let timed_out =
            is_releasing(&before) && before.deadline().is_some_and(|at| at <= moment.now);
        let early_release = matches!(output.event, Some(Event::Released { unsettled }) if !unsettled.is_empty())
            && !timed_out;
        Action {
            generation,
            commands: output.commands,
            exchanges: lease.is_adopting(),
            abandons_sets: false,
            report: output.event.map(|event| report(event, lease)),
            renewal_outcome: matches!(
                output.event,
                Some(Event::Extended { .. } | Event::RenewalFailed(_))
            ),
            late_loss: expired && output.event.is_some() && !lost,
            uncleared,
            early_release,
            broken_clause,
        }
    }
}

/// Whether releases were sent and the user waits for them.
pub(crate) fn is_releasing<I>(lease: &Lease<I, Value>) -> bool {
    lease.phase().sends_releases() && !lease.phase().is_over()
}

/// Converts an event of `lease` to a report.
pub(crate) fn report<I: WorldTime>(event: Event<I>, lease: &Lease<I, Value>) -> Report<I> {
    match event {
        Event::Acquired { valid_until, .. } => Report::Acquired { valid_until },
        Event::Denied(round) => Report::Denied { taken: !round.tally.foreign.is_empty() },
        Event::Extended { valid_until, .. } => Report::Extended { valid_until },
        Event::RenewalFailed(_) => Report::RenewalFailed,
        Event::Lost { cause, .. } => Report::Lost(cause),
        Event::Released { .. } if lease.is_handed_over() => Report::HandedOver,
        Event::Released { unsettled } => Report::Released { unsettled },
    }
}

/// Whether a report says that another lease has the lock.
pub fn reports_taken<I>(report: &Report<I>) -> bool {
    match report {
        Report::AlreadyTaken | Report::Lost(LossCause::Taken) | Report::Denied { taken: true } => {
            true
        }
        Report::Acquired { .. }
        | Report::Denied { taken: false }
        | Report::Extended { .. }
        | Report::RenewalFailed
        | Report::Lost(LossCause::Expired | LossCause::HeldTooLong | LossCause::Gone)
        | Report::Released { .. }
        | Report::HandedOver => false,
    }
}
