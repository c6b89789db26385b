//! The state of the model, and the function that applies a step to it.

use leasehold_protocol::{Answer, Command, Extend, Moment, NodeSet, validity};

use crate::action::Action;
use crate::client::Client;
use crate::effects::{Effects, Executed, Report, Violation, Violations};
use crate::leasehold_client::reports_taken;
use crate::message::{Link, Message, Pipe, Value};
use crate::node::Node;
use crate::program::{ClientProgram, Context, Program, with_program};
use crate::properties::majority;
use crate::recovery::Recovery;
use crate::scope::{Faults, Scope};
use crate::step::Step;
use crate::tickets::Tickets;
use crate::time::WorldTime;
use crate::two_commands::Half;

/// The complete state of the model. `I` is the type of clocks. There is room for `N` nodes and `C`
/// clients; the scope says how many are in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct World<I, const N: usize, const C: usize> {
    /// The Redis servers.
    pub nodes: [Node<I>; N],
    /// The commands and replies in transit, by client and node.
    pub pipes: [[Pipe; N]; C],
    /// The clients.
    pub clients: [Client<I>; C],
    /// When the restart guard of a client starts to count the replies of a node, by client and
    /// node. On the client's clock; the origin if they count.
    pub guarded_until: [[I; N]; C],
    /// How often each fault can still occur.
    pub faults: Faults,
    /// Whether all faults have ended, and which client keeps running.
    pub recovery: Recovery<I>,
    /// The leases that were handed over.
    pub tickets: Tickets<C>,
    /// The violations in the last step.
    pub violations: Violations,
}

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// The initial state.
    pub fn new(scope: &Scope) -> Self {
        debug_assert!(usize::from(scope.config.nodes()) <= N && scope.clients() <= C);
        World {
            nodes: [Node::default(); N],
            pipes: [[Pipe::default(); N]; C],
            clients: std::array::from_fn(|client| Client::new(scope, client as u8)),
            guarded_until: [[I::default(); N]; C],
            faults: scope.settings().faults,
            recovery: Recovery::default(),
            tickets: Tickets::default(),
            violations: Violations::default(),
        }
    }

    /// Applies a step, which must be [permitted](Self::permits), and returns its effects.
    pub fn apply(&mut self, scope: &Scope, step: Step<I, N, C>) -> Effects<I> {
        self.violations = Violations::default();
        let mut effects = Effects::default();
        let may_change_clients = !matches!(step, Step::Run { .. } | Step::MeetRival { .. });
        match step {
            Step::Start(c) => self.start(scope, c, false, &mut effects),
            Step::Adopt(c) => self.start(scope, c, true, &mut effects),
            Step::HandOver(c) => self.act(
                scope,
                c,
                &mut effects,
                |program, context| with_program!(program, it => it.hand_over(context)),
            ),
            Step::Tick(c) => self.act(
                scope,
                c,
                &mut effects,
                |program, context| with_program!(program, it => it.tick(context)),
            ),
            Step::Stop(c) => {
                if !self.clients[usize::from(c)].may_believe() {
                    self.faults.cancels = spend(self.faults.cancels);
                    effects.cancels_acquisition = scope.is_custom();
                }
                self.act(
                    scope,
                    c,
                    &mut effects,
                    |program, context| with_program!(program, it => it.stop(context)),
                );
            }
            Step::Task(c, task) => self.act(
                scope,
                c,
                &mut effects,
                |program, context| with_program!(program, it => it.run(context, task)),
            ),
            Step::Stall(c) => {
                self.faults.stalls = spend(self.faults.stalls);
                with_program!(&mut self.clients[usize::from(c)].program, it => it.stall());
            }
            Step::Pause(c) => {
                self.faults.pauses = spend(self.faults.pauses);
                self.clients[usize::from(c)].paused = true;
            }
            Step::Resume(c) => self.clients[usize::from(c)].paused = false,
            Step::Run { client, node, index } => {
                if self.pipes[usize::from(client)][usize::from(node)].link == Link::OldPrimary {
                    self.run_at_old_primary(scope, client, node, index, &mut effects);
                } else {
                    self.run(scope, client, node, index, &mut effects);
                }
            }
            Step::Reply { client, node, index } => {
                self.reply(scope, client, node, index, &mut effects);
            }
            Step::Reset { client, node } => {
                self.faults.resets = spend(self.faults.resets);
                self.pipes[usize::from(client)][usize::from(node)].reset();
                self.connection_failed(scope, client, node, &mut effects);
            }
            Step::Connect { client, node } => {
                self.connect(scope, client, node, &mut effects);
            }
            Step::Crash { node, keeps } => self.crash(scope, node, keeps, &mut effects),
            Step::Restart(node) => self.nodes[usize::from(node)].restart(scope.guarded_for()),
            Step::FailOver(node) => self.fail_over(scope, node, &mut effects),
            Step::Promote(node) => self.promote(scope, node),
            Step::Follow { client, node } => self.follow(scope, client, node, &mut effects),
            Step::Replicate(node) => self.replicate(node),
            Step::Resend { client, node, index } => {
                self.faults.resends = spend(self.faults.resends);
                self.pipes[usize::from(client)][usize::from(node)].resend(index.into());
            }
            Step::Refuse { client, node, index } => {
                self.faults.refusals = spend(self.faults.refusals);
                let pipe = &mut self.pipes[usize::from(client)][usize::from(node)];
                pipe.answer(index.into(), Answer::Refused);
            }
            Step::LoseScripts(node) => {
                self.faults.script_losses = spend(self.faults.script_losses);
                self.nodes[usize::from(node)].scripts_lost = true;
            }
            Step::MeetRival { client, node, index } => {
                self.meet_rival(scope, client, node, index, &mut effects);
            }
            Step::LoadScripts(node) => self.nodes[usize::from(node)].scripts_lost = false,
            Step::Heal(c) if self.may_begin_calm(scope) => self.begin_calm(scope, c, &mut effects),
            Step::Heal(c) => self.heal(c),
            Step::Advance { nodes, clients } => self.advance(scope, nodes, clients, &mut effects),
        }
        if may_change_clients {
            if scope.settings().rivals {
                self.observe_closures(scope, &step);
            }
            self.observe(scope);
        }
        if !I::IN_TICKS {
            self.observe_waiter(scope, &step, &effects);
        }
        effects
    }

    // ---- clients -----------------------------------------------------------------------------

    pub(crate) fn moment(&self, client: u8) -> Moment<I> {
        let pipes = &self.pipes[usize::from(client)];
        let now = self.clients[usize::from(client)].now;
        let guards = &self.guarded_until[usize::from(client)];
        let (mut reachable, mut guarded) = (NodeSet::EMPTY, NodeSet::EMPTY);
        for (node, (pipe, &until)) in pipes.iter().zip(guards).enumerate() {
            if pipe.link.is_up() {
                reachable.insert(node as u8);
            }
            if now < until {
                guarded.insert(node as u8);
            }
        }
        Moment { now, reachable, guarded }
    }

    pub(crate) fn context<'a>(&self, scope: &'a Scope, c: u8) -> Context<'a, I> {
        let Client { generation, renewals_left, .. } = self.clients[usize::from(c)];
        Context { scope, client: c, moment: self.moment(c), generation, renewals_left }
    }

    /// Lets the program of a client take a step.
    fn act(
        &mut self,
        scope: &Scope,
        c: u8,
        effects: &mut Effects<I>,
        act: impl FnOnce(&mut Program<I>, &Context<'_, I>) -> Action<I>,
    ) {
        let context = self.context(scope, c);
        let action = act(&mut self.clients[usize::from(c)].program, &context);
        self.apply_action(scope, c, action, effects);
    }

    fn start(&mut self, scope: &Scope, c: u8, adopts: bool, effects: &mut Effects<I>) {
        self.recovery.tried = self.recovery.survivor().is_some();
        let client = &mut self.clients[usize::from(c)];
        if self.recovery.survivor().is_none() {
            client.starts_left = spend(client.starts_left);
        }
        client.generation = client.generation.saturating_add(1);
        self.tickets.start(client.value(c), adopts);
        if let Some(released) = client.released_at(client.generation) {
            *released = NodeSet::EMPTY;
        }
        client.ghost.extended_after_release = NodeSet::EMPTY;
        client.ghost.believed = false;
        client.ghost.other_believed = false;
        client.ghost.previous_saw_other_value = false;
        let saw_other_value = std::mem::take(&mut client.ghost.saw_other_value);
        if with_program!(&client.program, it => it.may_overlap()) {
            client.ghost.previous_saw_other_value = saw_other_value;
            self.faults.overlaps = spend(self.faults.overlaps);
        }
        self.act(scope, c, effects, |program, context| {
            if adopts {
                with_program!(program, it => it.adopt(context))
            } else {
                with_program!(program, it => it.start(context))
            }
        });
    }

    /// Sends the commands of a client and checks its report. Records violations of the properties
    /// about single steps.
    pub(crate) fn apply_action(
        &mut self,
        scope: &Scope,
        c: u8,
        action: Action<I>,
        effects: &mut Effects<I>,
    ) {
        let value = Value::new(c, action.generation);
        let is_false = |named: NodeSet| !self.may_store(scope, value).without(named).is_empty();
        if action.early_release || action.uncleared.is_some_and(is_false) {
            self.violations.insert(Violation::FalseRelease);
        }
        let client = &mut self.clients[usize::from(c)];
        let past = action.generation < client.generation;
        if !action.commands.extend.is_empty() {
            client.renewals_left = spend(client.renewals_left);
            *client.ghost.saw_other_value_in(past) = false;
            if client.is_past_stop(scope) {
                self.violations.insert(Violation::RenewalAfterStop);
            }
        }
        if action.broken_clause.is_some() {
            self.violations.insert(Violation::Contract);
            effects.broken_clause = action.broken_clause;
        }
        if action.late_loss {
            self.violations.insert(Violation::LateLoss);
        }
        if let Some(report) = action.report {
            // The result of a renewal of the previous lease always comes after that lease was
            // stopped.
            if action.renewal_outcome && (past || client.is_past_stop(scope)) {
                self.violations.insert(Violation::ReportAfterStop);
            }
            if let Report::Acquired { valid_until } = report
                && !validity::believed(client.now, valid_until)
            {
                self.violations.insert(Violation::LateGrant);
            }
            let saw_other_value = *client.ghost.saw_other_value_in(past);
            // A renewal that outlasts the release still has to report what it has seen.
            let is_released = matches!(report, Report::Released { .. });
            if !(is_released && client.task_client().is_some() && client.renewing()) {
                *client.ghost.saw_other_value_in(past) = false;
            }
            if reports_taken(&report) && !saw_other_value {
                // The client's own release is the reason if the remaining nodes are not a majority.
                let nodes = scope.config.nodes();
                let caused_by_release =
                    nodes - client.ghost.extended_after_release.len() < majority(nodes);
                let is_stray = caused_by_release
                    && report == Report::AlreadyTaken
                    && client.is_past_stop(scope);
                if is_stray {
                    self.violations.insert(Violation::StrayMessage);
                }
                // Verdicts on a custom lifecycle blame either it or the library, never both.
                if !is_stray || !scope.is_custom() {
                    self.violations.insert(Violation::FalseCause);
                }
            }
            effects.report = Some(report);
            self.observe_tickets(c, &action);
        }
        if action.abandons_sets {
            self.pipes[usize::from(c)].iter_mut().for_each(Pipe::abandon_sets);
        }
        for (command, nodes) in action.commands.in_order() {
            for node in nodes {
                let message = if action.exchanges && command == Command::Set {
                    effects.exchanges = true;
                    Message::exchange(action.generation)
                } else {
                    Message::new(command, action.generation)
                };
                self.send(scope, (c, node), message, effects);
            }
        }
        let sent = &mut effects.sent;
        sent.kill = sent.kill.or(action.commands.kill);
        sent.set = sent.set.or(action.commands.set);
        sent.extend = sent.extend.or(action.commands.extend);
        sent.release = sent.release.or(action.commands.release);
    }

    #[inline]
    pub(crate) fn send(
        &mut self,
        scope: &Scope,
        (c, n): (u8, u8),
        message: Message,
        effects: &mut Effects<I>,
    ) {
        effects.sent_half = Half::of(scope, message);
        if !self.pipes[usize::from(c)][usize::from(n)].push(message) {
            self.violations.insert(Violation::PipeFull);
        }
    }

    /// The nodes that store `value`, or will do so if a command in transit runs.
    fn may_store(&self, scope: &Scope, value: Value) -> NodeSet {
        let c = value.client();
        let stores = |message: Message| match message.command() {
            Command::Set => true,
            Command::Extend => scope.script_extends_by(c) == Extend::TouchOrSet,
            Command::Release | Command::Kill => false,
        };
        let mut nodes = NodeSet::EMPTY;
        for ((node, pipe), n) in self.nodes.iter().zip(&self.pipes[usize::from(c)]).zip(0..) {
            let mut waiting = pipe.iter().filter(|message| message.answer().is_none());
            let is_own = |message: &Message| message.generation() == value.generation();
            if node.key == value || waiting.any(|message| is_own(&message) && stores(message)) {
                nodes.insert(n);
            }
        }
        nodes
    }

    // ---- messages ----------------------------------------------------------------------------

    pub(crate) fn run(&mut self, scope: &Scope, c: u8, n: u8, index: u8, effects: &mut Effects<I>) {
        let pipe = &mut self.pipes[usize::from(c)][usize::from(n)];
        let Some(message) = pipe.get(usize::from(index)) else { return };
        let command = message.command();
        let value = Value::new(c, message.generation());
        let node = &mut self.nodes[usize::from(n)];
        let (before, gone_at) = (node.key, node.gone_at);
        let ticket = self.tickets.replaced_by(c, message);
        let is_blind = !scope.compares(command) && !before.is_none();
        let token = if is_blind { before } else { value };
        effects.half = Half::of(scope, message);
        let mut answer = if let Some(half) = effects.half {
            half.run(node, token, scope.config_of(c).ttl())
        } else if message.is_exchange() {
            effects.exchanges = true;
            node.exchange(ticket, value, scope.config_of(c), scope.mutant)
        } else {
            node.run(command, token, scope.config_of(c), scope.mutant)
        };
        if scope.settings().confirmations > 0 {
            answer = node.confirm(scope, command, answer);
        }
        let changed = (node.key, node.gone_at) != (before, gone_at);
        if node.key != before {
            if !node.key.is_none() && node.is_closed() {
                self.violations.insert(Violation::StoredWhileClosed);
            }
            effects.changed.insert(n);
        }
        let mut at = usize::from(index);
        if command == Command::Kill {
            let any;
            (any, at) = pipe.kill_older(at);
            if !any {
                answer = Answer::Missing;
            }
        }
        pipe.answer(at, answer);
        let stray = message.age() > 0;
        let at_old_primary = pipe.link == Link::OldPrimary;
        effects.executed = Some(Executed {
            client: c,
            node: n,
            command,
            value,
            ticket,
            answer,
            stray,
            at_old_primary,
        });
        if !matches!(effects.half, Some(Half::Get | Half::Expire)) {
            let changed_others = changed && before != value;
            self.check_execution(scope, c, n, (message, value), (before, changed_others));
        }
    }

    pub(crate) fn reply(
        &mut self,
        scope: &Scope,
        c: u8,
        n: u8,
        index: u8,
        effects: &mut Effects<I>,
    ) {
        let context = self.context(scope, c);
        let pipe = &mut self.pipes[usize::from(c)][usize::from(n)];
        let Some(message) = pipe.get(usize::from(index)) else { return };
        let Some(answer) = message.answer() else { return };
        pipe.remove(usize::from(index));
        effects.heard = Some((message.command(), answer));
        effects.exchanges = message.is_exchange();
        effects.half = Half::of(scope, message);
        if message.is_abandoned() || self.continue_call(scope, (c, n), message, effects) {
            return;
        }
        let client = &mut self.clients[usize::from(c)];
        if answer == Answer::Refused {
            // A client that is told that the script is missing loads it again before it sends
            // anything else.
            self.nodes[usize::from(n)].scripts_lost = false;
            if message.command() == Command::Release && client.leasehold().is_some() {
                self.pipes[usize::from(c)][usize::from(n)].link = Link::ReleaseRefused;
            }
        }
        let (of, answered) = (message.generation(), (n, message.command(), answer));
        if answer == Answer::Foreign
            && with_program!(&client.program, it => it.awaits_lease(of, context.generation))
        {
            *client.ghost.saw_other_value_in(of < context.generation) = true;
        }
        for action in with_program!(&mut client.program, it => it.answer(&context, answered, of)) {
            self.apply_action(scope, c, action, effects);
        }
    }

    // ---- time --------------------------------------------------------------------------------

    fn advance(&mut self, scope: &Scope, nodes: [I; N], clients: [I; C], effects: &mut Effects<I>) {
        self.spend_slips(scope, &nodes, &clients);
        self.recovery.tried = false;
        if let Some(survivor) = self.recovery.survivor()
            && !self.clients[usize::from(survivor)].ghost.served
        {
            let by = clients[usize::from(survivor)].offset();
            self.recovery.waited = self.recovery.waited.plus(by);
        }
        for ((node, by), n) in self.nodes.iter_mut().zip(nodes).zip(0..) {
            let before = (node.key, node.is_withheld());
            node.now = node.now.plus(by.offset());
            node.expire();
            if (node.key, node.is_withheld()) != before {
                effects.changed.insert(n);
            }
        }
        for (client, by) in self.clients.iter_mut().zip(clients) {
            client.now = client.now.plus(by.offset());
            if client.releasing() && !client.paused {
                let before = client.ghost.releasing_for;
                client.ghost.releasing_for = before.plus(by.offset());
            }
        }
    }
}

/// One less, but not below zero: a mutant may exceed a budget. The budget `u8::MAX` is unlimited.
pub(crate) fn spend(budget: u8) -> u8 {
    if budget == u8::MAX { budget } else { budget.saturating_sub(1) }
}
