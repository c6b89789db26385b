//! Applies the steps of one recorded lease to a world.

use leasehold_protocol::{Answer, Command, Input, Instant, Micros, Moment, NodeSet};
use leasehold_record::{After, RecordedToken, Step as Recorded};

use super::{Lines, PathMismatchKind, Progress, Stop};
use crate::effects::{Effects, Violation};
use crate::leasehold_client::report;
use crate::message::{Link, Value};
use crate::properties::Property;
use crate::scope::Scope;
use crate::step::Step;
use crate::world::World;

/// The value of another client.
const FOREIGN: (u8, u8) = (1, 1);

/// The value of the lease that an adopter gets the lock from.
const TICKET: (u8, u8) = (2, 1);

/// The most nodes that the world can hold. The model is compiled once for each size.
pub(super) const NODES: usize = 5;

/// The path of one lease in the model.
pub(super) struct Path<'a> {
    scope: &'a Scope,
    world: World<Micros, NODES, 1>,
    pub(super) progress: Progress,
}

impl<'a> Path<'a> {
    pub(super) fn new(scope: &'a Scope) -> Path<'a> {
        Path { scope, world: World::new(scope), progress: Progress::default() }
    }

    pub(super) fn follow(&mut self, steps: &Lines<'_>) -> Result<(), Stop> {
        if let Some((_, first)) = steps.first() {
            self.begin(first.moment);
        }
        for (at, (line, step)) in steps.iter().enumerate() {
            self.progress.line = *line;
            self.advance_clock(step.moment.now)?;
            let later = &steps[at + 1..];
            match self.next(step, later)? {
                Some(next) => self.apply_recorded(next, step)?,
                // Without a step in the model, the input must have had no effect, or the model
                // lacks the event.
                None if self.is_idle(step) => {}
                None => return Err(Stop::NotModelled(not_modelled(step.input))),
            }
        }
        Ok(())
    }

    /// Sets the clock and the connections at the start of the lease.
    fn begin(&mut self, moment: Moment<Micros>) {
        self.world.clients[0].now = moment.now;
        for (pipe, node) in self.world.pipes[0].iter_mut().zip(0..) {
            if !moment.reachable.contains(node) {
                pipe.link = Link::Down;
            }
        }
    }

    /// Advances the clock. If the client missed a deadline, its process was paused.
    fn advance_clock(&mut self, to: Micros) -> Result<(), Stop> {
        let client = &self.world.clients[0];
        let by = to.since(client.now);
        if by == 0 {
            return Ok(());
        }
        let late = client.next_due(self.scope).is_some_and(|due| due < to);
        if late {
            self.apply_step(Step::Pause(0))?;
        }
        self.apply_step(Step::Advance { nodes: [Micros(0); NODES], clients: [Micros(by)] })?;
        if late {
            self.apply_step(Step::Resume(0))?;
        }
        Ok(())
    }

    fn apply_step(&mut self, step: Step<Micros, NODES, 1>) -> Result<Effects<Micros>, Stop> {
        if !self.world.permits(self.scope, &step) {
            return Err(PathMismatchKind::NotEnabled(step.to_string()).into());
        }
        let effects = self.world.apply(self.scope, step);
        self.progress.steps += 1;
        if self.world.violations.contains(Violation::PipeFull) {
            return Err(Stop::NotModelled("more than eight messages in transit to one node"));
        }
        let violation = VIOLATIONS
            .into_iter()
            .find(|&(violation, _)| self.world.violations.contains(violation));
        match violation {
            Some((_, property)) => {
                Err(PathMismatchKind::Violation { step: step.to_string(), property }.into())
            }
            None => Ok(effects),
        }
    }

    /// Applies `step`, which must have the recorded output and lead to the recorded state.
    fn apply_recorded(
        &mut self,
        step: Step<Micros, NODES, 1>,
        recorded: &Recorded,
    ) -> Result<(), Stop> {
        self.set_guarded(recorded.moment.guarded);
        let effects = self.apply_step(step)?;
        let lease = self.world.clients[0].leasehold().map(|it| it.lease).unwrap_or_default();
        let reported = recorded.output.event.map(|event| report(event, &lease));
        if effects.sent != recorded.output.commands || effects.report != reported {
            return Err(PathMismatchKind::OtherOutput(step.to_string()).into());
        }
        if self.visible_state() != Some(recorded.after) {
            return Err(PathMismatchKind::OtherState(step.to_string()).into());
        }
        Ok(())
    }

    /// The visible state of the lease.
    fn visible_state(&self) -> Option<After> {
        self.world.clients[0].leasehold().map(|leasehold| After::of(&leasehold.lease))
    }

    fn is_idle(&self, step: &Recorded) -> bool {
        let no_output = step.output.commands == Default::default() && step.output.event.is_none();
        no_output && self.visible_state() == Some(step.after)
    }

    /// Sets the nodes that the restart guard ignores.
    fn set_guarded(&mut self, guarded: NodeSet) {
        let now = self.world.clients[0].now;
        for (until, node) in self.world.guarded_until[0].iter_mut().zip(0..) {
            *until = if guarded.contains(node) { now.plus(1) } else { Micros::default() };
        }
    }

    /// The step of the model for a recorded input. Earlier steps at the node are applied here.
    fn next(
        &mut self,
        step: &Recorded,
        later: &Lines<'_>,
    ) -> Result<Option<Step<Micros, NODES, 1>>, Stop> {
        let next = match step.input {
            Input::Start(_) if step.transfers => {
                self.world.tickets.last = Value::new(TICKET.0, TICKET.1);
                Step::Adopt(0)
            }
            Input::Start(_) => Step::Start(0),
            Input::Stop if step.transfers => Step::HandOver(0),
            Input::Renew => return Ok(self.if_permitted(Step::Tick(0))),
            Input::Tick => {
                let due = self.world.clients[0].is_urgent(self.scope);
                return Ok(due.then_some(Step::Tick(0)));
            }
            Input::Stop => return Ok(self.if_permitted(Step::Stop(0))),
            Input::Reset { node } => match server_crashed(node, later) {
                false => Step::Reset { client: 0, node },
                true => Step::Crash { node, keeps: false },
            },
            Input::Connected { node, new_process } => return self.connects(node, new_process),
            Input::Answer { node, command, answer } => return self.answers(node, command, answer),
        };
        Ok(Some(next))
    }

    /// The library may send ticks, and users may stop, at any time. If the model has no step for
    /// it, the input must have no effect.
    fn if_permitted(&self, step: Step<Micros, NODES, 1>) -> Option<Step<Micros, NODES, 1>> {
        self.world.permits(self.scope, &step).then_some(step)
    }

    fn connects(
        &mut self,
        node: u8,
        new_process: bool,
    ) -> Result<Option<Step<Micros, NODES, 1>>, Stop> {
        let at = usize::from(node);
        let Some(pipe) = self.world.pipes[0].get_mut(at) else { return Ok(None) };
        if pipe.link == Link::Up {
            return Ok(None);
        }
        // The lease may have started without a connection to the server.
        if new_process && pipe.link == Link::Down && pipe.is_empty() {
            pipe.link = Link::DownWithServer;
        }
        if self.world.nodes[at].down {
            self.apply_step(Step::Restart(node))?;
        }
        Ok(Some(Step::Connect { client: 0, node }))
    }

    /// Runs the command with the recorded reply, and returns the step that receives the reply.
    fn answers(
        &mut self,
        node: u8,
        command: Command,
        answer: Answer,
    ) -> Result<Option<Step<Micros, NODES, 1>>, Stop> {
        let Some(pipe) = self.world.pipes[0].get(usize::from(node)).copied() else {
            return Ok(None);
        };
        let abandoned = pipe.iter().take_while(|message| message.age() > 0).count();
        let oldest = pipe.get(abandoned).map(|message| message.command());
        if answer == Answer::NotSent || command == Command::Kill && oldest != Some(Command::Kill) {
            return Ok(None);
        }
        let kill_is_pending = oldest == Some(Command::Kill) && command != Command::Kill;
        if kill_is_pending {
            return Err(Stop::NotModelled("a CLIENT KILL that was not sent"));
        }
        if oldest != Some(command) {
            return Err(PathMismatchKind::NotNext(command).into());
        }
        let index = abandoned as u8;
        if answer == Answer::Refused {
            self.apply_step(Step::Refuse { client: 0, node, index })?;
            return Ok(Some(Step::Reply { client: 0, node, index }));
        }
        let ticket =
            pipe.get(abandoned).map_or(Value::NONE, |it| self.world.tickets.replaced_by(0, it));
        if !self.set_key_for(usize::from(node), (command, ticket), answer) {
            return Err(Stop::NotModelled("a command that was not confirmed"));
        }
        let executed = self.apply_step(Step::Run { client: 0, node, index })?.executed;
        let matches = executed.is_some_and(|executed| executed.answer == answer);
        if !matches && command != Command::Kill {
            return Err(Stop::NotModelled("a reply that nodes of the model never give"));
        }
        // `CLIENT KILL` removes all messages before it.
        let index = if command == Command::Kill { 0 } else { index };
        Ok(Some(Step::Reply { client: 0, node, index }))
    }

    /// Sets the key to a value that leads to this reply. Returns whether there is one.
    fn set_key_for(
        &mut self,
        at: usize,
        (command, ticket): (Command, Value),
        answer: Answer,
    ) -> bool {
        let value = |(client, generation)| Value::new(client, generation);
        let own = self.world.clients[0].value(0);
        let node = &mut self.world.nodes[at];
        let key = match (command, answer) {
            (Command::Kill, _) => return true,
            // The model of a recording has no replicas.
            (_, Answer::Refused | Answer::NotSent | Answer::Unknown | Answer::Unconfirmed) => {
                return false;
            }
            (_, Answer::Missing) => Value::NONE,
            (Command::Set, Answer::Done) => ticket,
            (_, Answer::Foreign) => value(FOREIGN),
            (Command::Extend | Command::Release, Answer::Done) => own,
        };
        node.key = key;
        node.gone_at = if key.is_none() { Micros::default() } else { node.now.plus(i64::MAX) };
        true
    }
}

/// The violations that are possible with one client, each with its property.
const VIOLATIONS: [(Violation, Property); 10] = [
    (Violation::AfterHandOver, Property::QuietHandOver),
    (Violation::Contract, Property::Contract),
    (Violation::RenewalAfterStop, Property::NoRenewalAfterStop),
    (Violation::ExtendAfterRelease, Property::OrderAtNode),
    (Violation::ReportAfterStop, Property::NothingReportedAfter),
    (Violation::Orphan, Property::NoOrphan),
    (Violation::Zombie, Property::NoZombie),
    (Violation::ForeignKeyTouched, Property::OwnKeysOnly),
    (Violation::FalseCause, Property::TrueCause),
    (Violation::LateLoss, Property::LossTold),
];

/// Whether the connection failed because its server crashed: the next one is to a new process.
fn server_crashed(node: u8, later: &Lines<'_>) -> bool {
    let next = later.iter().find_map(|(_, step)| match step.input {
        Input::Connected { node: to, new_process } if to == node => Some(new_process),
        Input::Start(_)
        | Input::Answer { .. }
        | Input::Renew
        | Input::Tick
        | Input::Stop
        | Input::Reset { .. }
        | Input::Connected { .. } => None,
    });
    next == Some(true)
}

/// Names an event that the model does not have.
fn not_modelled(input: Input<RecordedToken>) -> &'static str {
    match input {
        Input::Answer { answer: Answer::NotSent, .. } => "a command that was not sent",
        Input::Answer { .. } => "an extend that could not be killed",
        Input::Connected { .. } => "a failed release that was sent again",
        Input::Start(_) | Input::Renew | Input::Tick | Input::Stop | Input::Reset { .. } => {
            "an input that is not a step"
        }
    }
}
