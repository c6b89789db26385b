//! Simulates one run: an event queue in true time drives the world.
//!
//! The world makes no decisions. The engine decides when messages arrive, what users do, which
//! faults occur and how long everything takes. At the end of a run, all faults end, and the lock must
//! [work again](liveness).

mod liveness;

use leasehold_protocol::{NodeSet, Span};
use leasehold_world::effects::Violation;
use leasehold_world::message::{CAPACITY, Link};
use leasehold_world::step::TaskMove;
use leasehold_world::{Effects, MessageTags, Observer, Report, Step, World, WorldTime};
use strum::VariantArray;

use crate::clock::{Clock, NANOS, TrueTime};
use crate::event_queue::{Event, EventQueue};
use crate::fault::Fault;
use crate::lease_stats::LeaseTracker;
use crate::outcome::Recording;
use crate::plan::{Latency, Plan};
use crate::rng::Rng;
use crate::run_stats::RunStats;

/// The maximum number of steps until all faults end.
const MAX_STEPS: u32 = 1_000;

/// The arrival time of a message that never arrives.
const NEVER: TrueTime = TrueTime::MAX;

/// A client doesn't start a lease, and no connection fails, while more messages than this are under
/// way, because the world only has room for [`CAPACITY`].
const MAX_MESSAGES_TO_ACQUIRE: usize = CAPACITY - 4;
const MAX_MESSAGES_TO_RESET: usize = 3;

/// A user gives up for good after finding the client busy this many times.
const MAX_BUSY_RETRIES: u8 = 60;

/// What the engine knows about the user of a client.
#[derive(Clone, Copy, Debug, Default)]
struct User<I> {
    acquisition_scheduled: bool,
    /// The client's clock at the start of the current lease.
    started_at: I,
    /// The last lease that was held, and the last lease whose end was scheduled.
    last_held: u8,
    last_finish_scheduled: u8,
    /// The number of acquisitions denied in a row.
    denials_in_a_row: u32,
    /// How often the client was busy when the user wanted the lock.
    busy_retries: u8,
    /// When the client resumes, if it is paused.
    resumes_at: TrueTime,
}

/// A network partition: messages between these clients and nodes are blocked.
#[derive(Clone, Copy, Debug)]
struct Partition {
    clients: u64,
    nodes: u64,
    requests: bool,
    answers: bool,
    until: TrueTime,
}

/// A run in progress.
pub(crate) struct Engine<'a, I, const N: usize, const C: usize> {
    plan: &'a Plan,
    rng: Rng,
    world: World<I, N, C>,
    queue: &'a mut EventQueue,
    now: TrueTime,
    node_clocks: [Clock; N],
    client_clocks: [Clock; C],
    /// When each message arrives: a command at its node, an answer at its client.
    arrivals: MessageTags<TrueTime, N, C>,
    /// When each client must act next without being triggered by a message or its user.
    deadlines: [TrueTime; C],
    users: [User<I>; C],
    partitions: Vec<Partition>,
    frozen_until: [TrueTime; N],
    restart_at: [TrueTime; N],
    /// How many times each fault can still occur.
    budgets: [u8; Fault::VARIANTS.len()],
    /// The steps to choose from. Reused to avoid allocations.
    choices: Vec<Step<I, N, C>>,
    stats: RunStats,
    leases: Option<LeaseTracker>,
    recording: Option<Vec<String>>,
}

impl<'a, I: WorldTime, const N: usize, const C: usize> Engine<'a, I, N, C> {
    /// Runs `plan` to its end. If `records` is true, the result contains all steps.
    pub(crate) fn run(plan: &'a Plan, queue: &'a mut EventQueue, records: bool) -> Recording {
        queue.clear();
        let mut engine = Engine::<I, N, C> {
            plan,
            // A different seed than the one that the plan was drawn from.
            rng: Rng::new(!plan.seed),
            world: World::new(&plan.scope),
            queue,
            now: 0,
            node_clocks: std::array::from_fn(|n| Clock::new(plan.clocks.node_rates[n])),
            client_clocks: std::array::from_fn(|c| Clock::new(plan.clocks.client_rates[c])),
            arrivals: MessageTags::default(),
            deadlines: [NEVER; C],
            users: [User::default(); C],
            partitions: Vec::new(),
            frozen_until: [0; N],
            restart_at: [0; N],
            budgets: std::array::from_fn(|index| plan.faults[Fault::VARIANTS[index]].max_count),
            choices: Vec::new(),
            stats: RunStats::new(plan),
            leases: LeaseTracker::new(plan),
            recording: records.then(Vec::new),
        };
        engine.start_run();
        let end = plan.faults_end.saturating_mul(NANOS);
        let max_steps = plan.long_run.map_or(MAX_STEPS, |long_run| long_run.steps);
        while engine.stats.steps() < max_steps && engine.now < end && engine.process_next() {}
        engine.test_liveness();
        let clocks = engine.world.clients.iter().map(|client| client.now.offset());
        let leases = engine.leases.take().map(|leases| leases.finish(clocks)).unwrap_or_default();
        let virtual_us = (engine.now / NANOS).unsigned_abs();
        engine.test_progress();
        let outcome = engine.stats.finish(plan, virtual_us, leases);
        Recording { outcome, steps: engine.recording.unwrap_or_default() }
    }

    /// Sets the clocks, and schedules the first acquisition of each user.
    fn start_run(&mut self) {
        if !I::IN_TICKS {
            let clocks = &self.plan.clocks;
            let nodes = std::array::from_fn(|n| I::at(clocks.node_offsets[n]));
            let clients = std::array::from_fn(|c| I::at(clocks.client_offsets[c]));
            self.take(Step::Advance { nodes, clients });
        }
        let ttl = self.plan.scope.config.ttl();
        for client in 0..self.clients() {
            let start = self.rng.below(if I::IN_TICKS { 2 * ttl } else { ttl / 2 }) * NANOS;
            let start =
                self.plan.first_starts_ns.get(usize::from(client)).copied().unwrap_or(start);
            self.users[usize::from(client)].acquisition_scheduled = true;
            self.schedule(start, Event::Acquire(client));
            self.schedule_long_run_pause(client);
        }
    }

    /// Handles one event, lets one client act, or lets time pass. Returns false if nothing is left
    /// to do.
    fn process_next(&mut self) -> bool {
        if self.has_outgrown_model() {
            return false;
        }
        self.find_choices();
        let is_due = |at: TrueTime| at < self.end_of_instant();
        let event_is_due = self.queue.next_at().is_some_and(is_due);
        // Events and actions at the same instant happen in random order.
        if event_is_due && (self.choices.is_empty() || self.rng.chance(500_000)) {
            self.handle_next_event();
        } else if !self.choices.is_empty() {
            let step = self.choices[self.rng.below(self.choices.len() as i64) as usize];
            self.take(step);
            if let Step::Task(client, task) = step
                && (task == TaskMove::WakeUp
                    || task != TaskMove::Send && TaskMove::OF_TURN.contains(&task))
                && let Some(length) = self.sample_fault(Fault::Stall)
            {
                self.inject(Fault::Stall, client, 0, length);
            }
        } else {
            return self.pass_time();
        }
        true
    }

    /// Collects the steps that clients must take before time passes.
    fn find_choices(&mut self) {
        let scope = &self.plan.scope;
        self.choices.clear();
        for (c, _) in self.deadlines.iter().enumerate().filter(|(_, at)| **at <= self.now) {
            let client = &self.world.clients[c];
            if !client.is_urgent(scope) {
                continue;
            }
            if client.tasks().is_empty() {
                self.choices.push(Step::Tick(c as u8));
            }
            for &task in client.tasks() {
                let stalls = client.is_stalled() && TaskMove::OF_TURN.contains(&task);
                if !stalls && client.may_run(scope, task) {
                    self.choices.push(Step::Task(c as u8, task));
                }
            }
        }
    }

    /// Whether a described lock has more messages in transit than a pipe has room for. That is no
    /// failure of the lock, so its run ends before that step. Other libraries set no limit to them.
    fn has_outgrown_model(&self) -> bool {
        self.world.violations.contains(Violation::PipeFull) && self.plan.scope.is_custom()
    }

    /// The number of nodes in use. The world may have room for more.
    fn nodes(&self) -> u8 {
        self.plan.scope.config.nodes()
    }

    fn clients(&self) -> u8 {
        self.plan.scope.clients() as u8
    }

    // ---- steps -------------------------------------------------------------------------------

    /// Takes a step, and schedules its consequences.
    fn take(&mut self, step: Step<I, N, C>) {
        let scope = &self.plan.scope;
        debug_assert!(self.permits(&step), "seed {}: {step}", self.plan.seed);
        if self.has_outgrown_model() {
            return;
        }
        self.arrivals.prepare(&self.world, &step);
        let effects = self.world.apply(scope, step);
        if self.has_outgrown_model() {
            return;
        }
        self.stats.after(&self.world, scope, &step, &effects);
        if let Some(leases) = &mut self.leases {
            leases.after(&self.world, scope, &step, &effects);
        }
        if let Some(steps) = &mut self.recording {
            steps.push(step.to_line(scope));
        }
        if self.world.recovery.survivor().is_some() {
            return;
        }
        if let Step::Run { client, node, .. } | Step::Refuse { client, node, .. } = step {
            self.schedule_messages(client, NodeSet::only(node));
        } else if let Some(client) = step.client() {
            self.after_step_of(client, &effects);
        } else if I::IN_TICKS || matches!(step, Step::Crash { .. }) {
            (0..self.clients()).for_each(|client| self.after_step_of(client, &effects));
        }
    }

    /// [`World::permits`] without an allocation. Overwrites `choices`.
    fn permits(&mut self, step: &Step<I, N, C>) -> bool {
        let scope = &self.plan.scope;
        if matches!(step, Step::Advance { .. }) {
            return self.world.permits(scope, step);
        }
        self.choices.clear();
        self.world.similar_steps(scope, step, &mut self.choices);
        self.choices.contains(step)
    }

    /// Takes a step if the world permits it now.
    fn try_take(&mut self, step: Step<I, N, C>) -> bool {
        let permitted = self.permits(&step);
        if permitted {
            self.take(step);
        }
        permitted
    }

    fn after_step_of(&mut self, client: u8, effects: &Effects<I>) {
        let scope = &self.plan.scope;
        let state = &self.world.clients[usize::from(client)];
        self.deadlines[usize::from(client)] = if state.paused {
            NEVER
        } else if state.is_urgent(scope) {
            self.now
        } else {
            state.next_due(scope).map_or(NEVER, |at| self.true_time_at(client, at))
        };
        self.schedule_messages(client, effects.sent.to());
        self.plan_next_action(client, effects.report);
    }

    // ---- time --------------------------------------------------------------------------------

    /// The end of the current instant, which lasts a tick or a nanosecond.
    fn end_of_instant(&self) -> TrueTime {
        if I::IN_TICKS { (self.now / NANOS + 1) * NANOS } else { self.now + 1 }
    }

    /// Schedules an event. In ticks, it happens at a random moment within the tick.
    fn schedule(&mut self, mut at: TrueTime, event: Event) -> TrueTime {
        if I::IN_TICKS {
            at += self.rng.below(NANOS - at % NANOS);
        }
        self.queue.schedule(at, event);
        at
    }

    /// Returns the true time at which the client's clock will show `at`.
    fn true_time_at(&self, client: u8, at: I) -> TrueTime {
        let c = usize::from(client);
        self.now + self.client_clocks[c].until(at.since(self.world.clients[c].now))
    }

    /// Advances time to the next event or deadline, or by one tick. Returns false if there is none
    /// before all faults end.
    fn pass_time(&mut self) -> bool {
        if I::IN_TICKS {
            self.advance_to(self.end_of_instant());
            return true;
        }
        let next_event = self.queue.next_at().unwrap_or(NEVER);
        let next = self.deadlines.iter().copied().fold(next_event, TrueTime::min);
        let end = self.plan.faults_end.saturating_mul(NANOS);
        if next < NEVER {
            self.advance_to(next.min(end));
        }
        next < end
    }

    /// Advances every clock at its own rate.
    fn advance_to(&mut self, next: TrueTime) {
        let by = next - self.now;
        self.now = next;
        let mut nodes = self.node_clocks.each_mut().map(|clock| clock.advance(by));
        let mut clients = self.client_clocks.each_mut().map(|clock| clock.advance(by));
        if nodes.iter().chain(&clients).all(|&by| by == 0) {
            return;
        }
        if I::IN_TICKS && self.rng.chance(200_000) {
            // One clock skips a tick or gains one.
            let by = self.rng.pick([0, 2]);
            if self.world.faults.node_slips > 0 && self.rng.chance(500_000) {
                nodes[self.rng.below(self.nodes().into()) as usize] = by;
            } else if self.world.faults.client_slips > 0 {
                clients[self.rng.below(self.clients().into()) as usize] = by;
            }
        }
        self.take(Step::Advance { nodes: nodes.map(I::at), clients: clients.map(I::at) });
    }

    // ---- events ------------------------------------------------------------------------------

    fn handle_next_event(&mut self) {
        let at = self.queue.next_at().unwrap_or(self.now);
        let Some(event) = self.queue.pop() else { return };
        if at > self.now {
            self.advance_to(at);
        }
        let client = match event {
            Event::Acquire(client)
            | Event::Finish { client, .. }
            | Event::Wake(client)
            | Event::Connect { client, .. } => Some(client),
            Event::Deliver { .. }
            | Event::Inject { .. }
            | Event::LongRunPause(_)
            | Event::Resume(_)
            | Event::Restart(_) => None,
        };
        if let Some(client) = client.filter(|&client| self.is_paused(client)) {
            self.queue.schedule(self.users[usize::from(client)].resumes_at, event);
            return;
        }
        match event {
            Event::Deliver { client, node } => self.deliver(client, node),
            Event::Acquire(client) => self.acquire(client),
            Event::Finish { client, generation } => self.finish(client, generation),
            Event::Inject { fault, client, node, length } => {
                self.inject(fault, client, node, length);
            }
            Event::LongRunPause(client) => {
                let Some(long_run) = self.plan.long_run else { return };
                let length = long_run.pause_length.sample(&mut self.rng) / NANOS;
                self.inject(Fault::Pause, client, 0, length);
                self.schedule_long_run_pause(client);
            }
            Event::Resume(client) => {
                self.client_clocks[usize::from(client)].is_stopped = false;
                self.try_take(Step::Resume(client));
            }
            Event::Wake(client) => {
                let tasks = TaskMove::OF_TURN;
                let _ = tasks.into_iter().any(|task| self.try_take(Step::Task(client, task)));
            }
            Event::Connect { client, node } => {
                self.try_take(Step::Connect { client, node });
            }
            Event::Restart(node) => {
                if !self.try_take(Step::Restart(node)) && self.world.nodes[usize::from(node)].down {
                    // It is too early according to the node's own clock, which may have slipped or
                    // jumped.
                    let state = &self.world.nodes[usize::from(node)];
                    let rest = state.young_until.since(state.now);
                    let at = self.now + self.node_clocks[usize::from(node)].until(rest).max(1);
                    self.restart_at[usize::from(node)] = self.schedule(at, event);
                }
            }
        }
    }

    fn is_paused(&self, client: u8) -> bool {
        self.world.clients[usize::from(client)].paused
    }

    // ---- messages ----------------------------------------------------------------------------

    /// Decides when new messages between the client and these nodes arrive: commands that were just
    /// sent, and the answer to a command that was just executed.
    fn schedule_messages(&mut self, client: u8, nodes: NodeSet) {
        for node in nodes {
            let pipe = self.world.pipes[usize::from(client)][usize::from(node)];
            for (index, message) in pipe.iter().enumerate() {
                if *self.arrivals.get(client, node, index) == 0 {
                    let answered = message.answer().is_some();
                    *self.arrivals.get(client, node, index) = self.send(client, node, answered);
                }
            }
        }
    }

    /// Sends a message. Returns when it arrives.
    fn send(&mut self, client: u8, node: u8, is_answer: bool) -> TrueTime {
        if self.sample_fault(Fault::Loss).is_some() {
            // Later messages on this connection are stuck until the client closes it.
            if self.plan.scope.ordered() {
                let settings = self.plan.scope.config.settings();
                let silence_timeout = match self.plan.long_run {
                    // As in the library.
                    Some(_) => settings.node_timeout,
                    None => self.rng.between(settings.node_timeout, 2 * settings.ttl),
                };
                let reset = Event::Inject { fault: Fault::Loss, client, node, length: 0 };
                self.schedule(self.now + silence_timeout * NANOS, reset);
            }
            return NEVER;
        }
        let delay = match &self.plan.latency {
            Latency::RoundTrip(_) if !is_answer => 0,
            Latency::RoundTrip(lengths) => lengths.sample(&mut self.rng),
            &Latency::Uniform(low, high) => self.rng.between(low * NANOS, high * NANOS),
        };
        let stuck =
            self.sample_fault(Fault::Delay).map_or(0, |length| self.rng.below(length * NANOS));
        let arrival = self.schedule(self.now + delay + stuck, Event::Deliver { client, node });
        if !is_answer {
            self.inject_around(client, node, 2 * delay);
        }
        arrival.max(1)
    }

    /// Delivers the next message between a client and a node, if one is due.
    fn deliver(&mut self, client: u8, node: u8) {
        let (c, n) = (usize::from(client), usize::from(node));
        let (pipe, ordered) = (self.world.pipes[c][n], self.plan.scope.ordered());
        let is_next =
            |index: usize| pipe.may_run(index, ordered) || pipe.may_arrive(index, ordered);
        let due =
            |engine: &mut Self, index| *engine.arrivals.get(client, node, index) <= engine.now;
        let Some(index) = (0..pipe.len()).find(|&index| due(self, index) && is_next(index)) else {
            return;
        };
        let runs = pipe.may_run(index, ordered);
        let blocked_until = self.blocked_until(client, node, runs);
        if blocked_until > self.now {
            self.schedule(blocked_until, Event::Deliver { client, node });
            return;
        }
        let place = index as u8;
        if runs {
            // The answer gets its own arrival time.
            *self.arrivals.get(client, node, index) = 0;
            let refuses =
                pipe.may_refuse(index, ordered) && self.sample_fault(Fault::Refusal).is_some();
            self.take(if refuses {
                Step::Refuse { client, node, index: place }
            } else {
                Step::Run { client, node, index: place }
            });
        } else {
            self.take(Step::Reply { client, node, index: place });
            if self.world.pipes[c][n].link == Link::ReleaseRefused {
                self.reconnect(client, node, self.now);
            }
        }
        if (0..pipe.len())
            .any(|index| (1..=self.now).contains(self.arrivals.get(client, node, index)))
        {
            // Another message was due already, but had to wait for this one.
            self.queue.schedule(self.now, Event::Deliver { client, node });
        }
    }

    /// Returns until when a command cannot reach the node, or an answer cannot reach the client.
    fn blocked_until(&self, client: u8, node: u8, is_request: bool) -> TrueTime {
        let (c, n) = (usize::from(client), usize::from(node));
        let cut_off = |it: &&Partition| {
            let direction = if is_request { it.requests } else { it.answers };
            direction && it.clients >> client & 1 == 1 && it.nodes >> node & 1 == 1
        };
        let partitions = self.partitions.iter().filter(cut_off).map(|it| it.until);
        let other = match is_request {
            true if self.world.nodes[n].down => self.restart_at[n].max(self.now + 1),
            true => self.frozen_until[n],
            false if self.world.clients[c].paused => self.users[c].resumes_at.max(self.now + 1),
            false => 0,
        };
        partitions.fold(other, TrueTime::max)
    }

    // ---- faults ------------------------------------------------------------------------------

    /// Decides randomly whether a fault occurs now. Returns its duration.
    fn sample_fault(&mut self, fault: Fault) -> Option<Span> {
        let rate = self.plan.faults[fault];
        let budget = &mut self.budgets[fault as usize];
        if rate.ppm == 0 || *budget == 0 || !self.rng.chance(rate.ppm) {
            return None;
        }
        // The maximum means no limit.
        *budget -= u8::from(*budget < u8::MAX);
        self.stats.count_fault(fault);
        Some(self.rng.between(0, rate.max_duration))
    }

    /// Decides which faults occur around the time of a command that was just sent.
    fn inject_around(&mut self, client: u8, node: u8, within: TrueTime) {
        for fault in [
            Fault::Partition,
            Fault::Reset,
            Fault::Crash,
            Fault::Amnesia,
            Fault::Freeze,
            Fault::Jump,
            Fault::Resend,
            Fault::Scripts,
        ] {
            if let Some(length) = self.sample_fault(fault) {
                let at = self.now + self.rng.below(within);
                self.schedule(at, Event::Inject { fault, client, node, length });
            }
        }
    }

    /// Decides whether to pause a client that has just started or reported something.
    fn maybe_pause(&mut self, client: u8) {
        for fault in [Fault::Pause, Fault::Suspend] {
            if let Some(length) = self.sample_fault(fault) {
                let renew_every = self.plan.scope.settings().renew_every;
                let at = self.now + self.rng.below(renew_every * NANOS);
                self.schedule(at, Event::Inject { fault, client, node: 0, length });
            }
        }
    }

    /// Injects a fault, if the world permits it now.
    fn inject(&mut self, fault: Fault, client: u8, node: u8, length: Span) {
        let (c, n) = (usize::from(client), usize::from(node));
        let until = self.now + length * NANOS;
        match fault {
            Fault::Partition => {
                // At least this client and this node are cut off, in at least one direction.
                let others = if self.rng.chance(500_000) { 0 } else { self.rng.bits() };
                let (requests, answers) =
                    self.rng.pick([(true, true), (true, false), (false, true)]);
                let (clients, nodes) = (1 << client | others, 1 << node | self.rng.bits());
                self.partitions.retain(|partition| partition.until > self.now);
                self.partitions.push(Partition { clients, nodes, requests, answers, until });
            }
            Fault::Freeze => self.frozen_until[n] = self.frozen_until[n].max(until),
            Fault::Loss | Fault::Reset => self.reset(fault, client, node),
            Fault::Crash | Fault::Amnesia => {
                let keeps = fault == Fault::Crash;
                if self.try_take(Step::Crash { node, keeps }) {
                    self.restart_at[n] = self.schedule(until, Event::Restart(node));
                    (0..self.clients()).for_each(|client| self.reconnect(client, node, until));
                }
            }
            Fault::Pause | Fault::Suspend => {
                if self.try_take(Step::Pause(client)) {
                    self.client_clocks[c].is_stopped = fault == Fault::Suspend;
                    self.users[c].resumes_at = self.schedule(until, Event::Resume(client));
                }
            }
            Fault::Stall => {
                if self.try_take(Step::Stall(client)) {
                    self.schedule(until, Event::Wake(client));
                }
            }
            Fault::Jump => {
                let mut nodes = [I::at(0); N];
                let drawn = if self.rng.chance(500_000) { length } else { -length };
                nodes[n] = I::at(self.plan.clocks.jump.unwrap_or(drawn));
                self.try_take(Step::Advance { nodes, clients: [I::at(0); C] });
            }
            Fault::Resend => {
                let pipe = &self.world.pipes[c][n];
                if let Some(index) = (0..pipe.len()).find(|&index| pipe.may_resend(index)) {
                    self.try_take(Step::Resend { client, node, index: index as u8 });
                }
            }
            Fault::Scripts => {
                self.try_take(Step::LoseScripts(node));
            }
            Fault::CancelledAcquisition => {
                if !self.holds(client) {
                    self.try_take(Step::Stop(client));
                }
            }
            // The engine injects these where messages are sent or arrive, and where leases start.
            Fault::Delay | Fault::Overlap | Fault::Refusal => {}
        }
    }

    /// Fails a connection, or closes it because a message was lost.
    fn reset(&mut self, fault: Fault, client: u8, node: u8) {
        let pipe = &self.world.pipes[usize::from(client)][usize::from(node)];
        let room = if self.plan.long_run.is_some() { CAPACITY - 3 } else { MAX_MESSAGES_TO_RESET };
        let lost = |engine: &mut Self, index| *engine.arrivals.get(client, node, index) == NEVER;
        let len = pipe.len();
        if fault == Fault::Loss && !(0..len).any(|index| lost(self, index)) {
            return;
        }
        if len > room || !self.try_take(Step::Reset { client, node }) {
            return;
        }
        // Some of the commands that were under way are still executed.
        let pipe = self.world.pipes[usize::from(client)][usize::from(node)];
        let ttl = self.plan.scope.config.ttl();
        for (index, _) in pipe.iter().enumerate().filter(|(_, message)| message.age() == 1) {
            let runs = self.rng.chance(700_000);
            let at = self.now + self.rng.below(ttl * NANOS) + 1;
            *self.arrivals.get(client, node, index) = if runs { at } else { NEVER };
            self.schedule(at, Event::Deliver { client, node });
        }
        self.reconnect(client, node, self.now);
    }

    /// Schedules a new connection, unless the client already has one.
    fn reconnect(&mut self, client: u8, node: u8, from: TrueTime) {
        if self.world.pipes[usize::from(client)][usize::from(node)].link != Link::Up {
            let max_duration = self.plan.faults[Fault::Reset].max_duration;
            let at = from + self.rng.below(max_duration * NANOS) + 1;
            self.schedule(at, Event::Connect { client, node });
        }
    }

    /// Schedules the next pause of a long run. These pauses are independent of the messages.
    fn schedule_long_run_pause(&mut self, client: u8) {
        let every = self.plan.long_run.map_or(0, |long_run| long_run.pause_every);
        if every > 0 {
            let after = self.rng.exponential(every).saturating_mul(NANOS);
            self.schedule(self.now + after, Event::LongRunPause(client));
        }
    }

    // ---- users -------------------------------------------------------------------------------

    /// Lets the user of a client acquire the lock, or try again later if the client is busy.
    fn acquire(&mut self, client: u8) {
        let c = usize::from(client);
        let scope = &self.plan.scope;
        let state = &self.world.clients[c];
        let ready = state.may_start(false);
        let overlaps = state.may_start(self.world.faults.overlaps > 0);
        let room = self.world.pipes[c].iter().all(|pipe| pipe.len() <= MAX_MESSAGES_TO_ACQUIRE);
        let starts = room && (ready || overlaps && self.sample_fault(Fault::Overlap).is_some());
        let start = if scope.role(client).adopts { Step::Adopt } else { Step::Start };
        if starts && self.try_take(start(client)) {
            self.users[c].acquisition_scheduled = false;
            self.users[c].started_at = self.world.clients[c].now;
            self.maybe_pause(client);
            if self.sample_fault(Fault::CancelledAcquisition).is_some() {
                // The timeouts of other libraries are far longer than most acquisitions.
                let within = match self.plan.latency {
                    Latency::Uniform(_, slowest) if scope.is_custom() => 2 * slowest,
                    Latency::Uniform(..) | Latency::RoundTrip(_) => {
                        scope.config.settings().node_timeout
                    }
                };
                let at = self.now + self.rng.below(within * NANOS);
                let cancel = Event::Inject {
                    fault: Fault::CancelledAcquisition,
                    client,
                    node: 0,
                    length: 0,
                };
                self.schedule(at, cancel);
            }
        } else if self.users[c].busy_retries < MAX_BUSY_RETRIES && !scope.role(client).adopts {
            self.users[c].busy_retries += 1;
            let after = self.idle_time(client) + 1;
            self.schedule(self.now + after, Event::Acquire(client));
        }
    }

    /// Lets the user of a client release the lease or hand it over, after its work is done.
    fn finish(&mut self, client: u8, generation: u8) {
        let is_present = self.world.clients[usize::from(client)].generation == generation;
        let hands_over = self.plan.scope.role(client).hands_over && self.rng.chance(700_000);
        let end = if hands_over { Step::HandOver } else { Step::Stop };
        if is_present && self.holds(client) && self.try_take(end(client)) {
            self.maybe_pause(client);
        }
    }

    /// Delivers a ticket to some adopters, mostly in time.
    fn deliver_ticket(&mut self) {
        for client in 0..self.clients() {
            if self.plan.scope.role(client).adopts && self.rng.chance(700_000) {
                let longest = self.plan.scope.config.ttl() * NANOS / self.rng.pick([1, 10, 1_000]);
                let at = self.now + self.rng.below(longest);
                self.schedule(at, Event::Acquire(client));
            }
        }
    }

    fn holds(&self, client: u8) -> bool {
        self.world.clients[usize::from(client)].may_believe()
    }

    /// Plans what the user does next, after a step of its client: schedules the end of a lease that
    /// was just acquired, or the next acquisition after a lease has ended.
    fn plan_next_action(&mut self, client: u8, report: Option<Report<I>>) {
        let c = usize::from(client);
        if matches!(report, Some(Report::Acquired { .. } | Report::Extended { .. })) {
            self.maybe_pause(client);
        }
        if report == Some(Report::HandedOver) {
            self.deliver_ticket();
        }
        let state = &self.world.clients[c];
        let generation = state.generation;
        // The users of other libraries wait until every node has replied to the release.
        let is_over = match state.leasehold() {
            Some(_) => state.only_cleans_up(),
            None => state.settled(generation),
        };
        if self.holds(client) {
            (self.users[c].last_held, self.users[c].denials_in_a_row) = (generation, 0);
            if self.users[c].last_finish_scheduled != generation
                && self.plan.scope.role(client).stops
                && (self.plan.long_run.is_none() || state.lost())
            {
                self.users[c].last_finish_scheduled = generation;
                let end = self.end_of_work(client);
                self.schedule(self.true_time_at(client, end), Event::Finish { client, generation });
            }
        } else if is_over
            && !self.users[c].acquisition_scheduled
            && state.starts_left > 0
            && !self.plan.scope.role(client).adopts
        {
            self.users[c].acquisition_scheduled = true;
            self.users[c].denials_in_a_row += u32::from(self.users[c].last_held != generation);
            let after = self.idle_time(client);
            self.schedule(self.now + after, Event::Acquire(client));
        }
    }

    /// Decides when the work of the current lease is done, on the client's clock.
    fn end_of_work(&mut self, client: u8) -> I {
        let workload = &self.plan.workload;
        let state = &self.world.clients[usize::from(client)];
        if self.plan.long_run.is_some() {
            // The work of a long run ends only because its lease is lost.
            return state.now;
        }
        if !self.rng.chance(workload.tie_ppm) {
            return state.now.plus(self.rng.between(1, workload.longest_work));
        }
        // The library's renewal interval starts with the acquisition, go-redsync's when the lock is
        // held.
        let from = match state.leasehold() {
            Some(_) => self.users[usize::from(client)].started_at,
            None => state.now,
        };
        let renew_every = self.plan.scope.settings().renew_every;
        let tie = from.plus(renew_every * self.rng.between(1, 4));
        let exactly = self.rng.chance(600_000);
        if exactly {
            tie
        } else {
            tie.plus(self.rng.between(-workload.tie_distance, workload.tie_distance))
        }
    }

    /// Decides how long the user waits before the next acquisition.
    fn idle_time(&mut self, client: u8) -> TrueTime {
        let workload = &self.plan.workload;
        let denials_in_a_row = self.users[usize::from(client)].denials_in_a_row;
        if denials_in_a_row > 0 {
            if let Some(delay) = workload.retry.delay(denials_in_a_row, self.rng.bits() as u32) {
                return delay * NANOS;
            }
            self.users[usize::from(client)].denials_in_a_row = 0;
        }
        let immediately = self.rng.chance(workload.immediately_ppm);
        let max_duration =
            if immediately { workload.retry.delay_min } else { workload.longest_idle };
        self.rng.below(max_duration * NANOS)
    }
}
