//! The tokio task behind each client. It owns all sockets, all leases and the only timer. Handles
//! send it [`Message`]s and read the [`Snapshot`](lease_table::Snapshot)s that it publishes.
//!
//! It decides nothing about leases: it passes inputs to
//! [`Lease::handle`](crate::protocol::Lease::handle) and sends the commands that come back.

pub(crate) mod cluster;
pub(crate) mod lease_state;
pub(crate) mod lease_table;
mod node_events;
pub(crate) mod publisher;
pub(crate) mod startup;
mod tenure;
pub(crate) mod wait_queue;
mod waiters;

use std::future::Future;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::sync::{mpsc, oneshot};
use tokio::time::Sleep;

use crate::clock::Clock;
use crate::key::Key;
use crate::label::Label;
use crate::lookup::Query;
use crate::net::capabilities::Capabilities;
use crate::net::connection::ConnectionEvent;
use crate::net::listener::Listener;
use crate::net::node::{Node, Request};
use crate::net::resp;
use crate::net::standing::Standing;
use crate::prefix::Prefix;
use crate::protocol::{Command, Input, Instant, Micros, Moment, NodeSet, Span, validity};
use crate::report::Reporter;
use crate::task::cluster::Cluster;
use crate::task::lease_table::{LeaseId, LeaseTable, RenewalResult, StepContext, StepOutput};
use crate::task::startup::Startup;
use crate::task::wait_queue::{RequestId, WaitQueues, Waiter};
use crate::token::Token;
use crate::votes::VotesBuilder;

/// A message from a handle to the client's task.
pub(crate) enum Message {
    /// Acquire a lock.
    Acquire(Box<Waiter>),
    /// Release the lock, or cancel the request if it has no lock yet.
    Stop { key: Key, request: RequestId },
    /// End the lease, and leave its keys to an adopter.
    HandOver { key: Key, request: RequestId },
    /// Renew the lease now.
    Extend { key: Key, request: RequestId, reply: oneshot::Sender<RenewalResult> },
    /// Set or remove the end of the lease's minimum hold.
    KeepUntil { key: Key, request: RequestId, until: Option<Micros> },
    /// Ask a node who has locked a key.
    LookUp(Box<Query>),
    /// See [`Task::doubts`].
    Doubts { reply: oneshot::Sender<Vec<String>> },
    /// See [`Node::probe_again`].
    ProbeAgain { prefix: Prefix, changed: mpsc::UnboundedSender<()> },
    /// End every lease, then the task. The reply contains the nodes that have not acknowledged all
    /// releases.
    Shutdown { reply: oneshot::Sender<NodeSet> },
}

/// A shutdown in progress: the task ends when all leases are settled, or at the deadline.
#[derive(Default)]
struct Shutdown {
    deadline: Micros,
    replies: Vec<oneshot::Sender<NodeSet>>,
}

pub(crate) struct Task {
    clock: Clock,
    /// When the current event was received. The clock is read once for each event.
    pub(crate) now: Micros,
    /// In a cluster, there is one for each shard.
    pub(crate) nodes: Vec<Node>,
    pub(crate) cluster: Option<Cluster>,
    pub(crate) leases: LeaseTable,
    pub(crate) reporter: Reporter,
    pub(crate) label: Option<Label>,
    pub(crate) queues: WaitQueues,
    /// Receives release notifications, if they are enabled.
    pub(crate) listener: Option<Listener>,
    /// The key in which clients share their wait for a server.
    pub(crate) marker_key: Arc<str>,
    /// How long a shutdown waits for releases.
    release_within: Span,
    startup: Option<Startup>,
    /// `None` once all handles are dropped.
    messages: Option<mpsc::UnboundedReceiver<Message>>,
    shutdown: Option<Shutdown>,
    timer: Pin<Box<Sleep>>,
    timer_at: Micros,
    /// Whether there may be more messages after the first [`MAX_MESSAGES_PER_FLUSH`].
    more_messages: bool,
}

/// Maximum number of messages handled before the sockets are flushed, so that the nodes execute the
/// first commands while the task handles the next messages.
const MAX_MESSAGES_PER_FLUSH: usize = 16;

impl Task {
    /// Must be called within a tokio runtime, because it creates a timer.
    pub(crate) fn new(
        clock: Clock,
        nodes: Vec<Node>,
        leases: LeaseTable,
        reporter: Reporter,
        release_within: Span,
        startup: Startup,
        messages: mpsc::UnboundedReceiver<Message>,
    ) -> Task {
        let now = clock.now();
        let timer = Box::pin(tokio::time::sleep_until(clock.instant(now).into()));
        Task {
            clock,
            now,
            nodes,
            cluster: None,
            leases,
            label: reporter.label.clone(),
            reporter,
            queues: WaitQueues::default(),
            listener: None,
            marker_key: Arc::default(),
            release_within,
            startup: Some(startup),
            messages: Some(messages),
            shutdown: None,
            timer,
            timer_at: now,
            more_messages: false,
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.reporter.events.close();
    }
}

impl Future for Task {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let task = &mut *self;
        task.nodes.iter_mut().for_each(|node| node.connection.on_wake());
        task.listener.iter_mut().for_each(Listener::on_wake);
        task.poll_sentinels(cx);
        loop {
            task.now = task.clock.now();
            // Deadlines come first: a handle may already have seen that its lease expired.
            task.handle_deadlines();
            task.handle_messages(cx);
            task.start_attempts();
            task.poll_nodes(cx);
            task.poll_listener(cx);
            // After everything that may have asked for the topology.
            task.follow_slots();
            if task.check_startup().is_break() || task.check_shutdown().is_break() {
                return Poll::Ready(());
            }
            if !task.has_more_work() && !task.poll_timer(cx) {
                task.reporter.recorder.flush();
                return Poll::Pending;
            }
        }
    }
}

// ---- events: messages, deadlines, sockets and the timer -----------------------------------------

impl Task {
    /// Whether there is work that neither a socket nor a deadline will wake the task for. Replies
    /// are not part of it, because [`poll_nodes`](Self::poll_nodes) reads all of them.
    fn has_more_work(&self) -> bool {
        self.more_messages
            || self.queues.has_ready()
            || self.nodes.iter().any(|node| node.connection.wants_to_write())
            || self.listener.as_ref().is_some_and(Listener::wants_to_write)
    }

    fn handle_messages(&mut self, cx: &mut Context<'_>) {
        for _ in 0..MAX_MESSAGES_PER_FLUSH {
            let next = self.messages.as_mut().map(|messages| messages.poll_recv(cx));
            self.more_messages = matches!(next, Some(Poll::Ready(_)));
            let Some(Poll::Ready(message)) = next else { break };
            self.now = self.clock.now();
            match message {
                Some(Message::Acquire(waiter)) if self.shutdown.is_none() => self.enqueue(waiter),
                // Dropping the waiter tells its handle that the client is closed.
                Some(Message::Acquire(_)) => {}
                Some(Message::Stop { key, request }) => {
                    if let Some(id) = self.queues.leave(&key, request, self.now) {
                        self.step(id, Input::Stop);
                    }
                }
                Some(Message::HandOver { key, request }) => {
                    if let Some(id) = self.queues.lease_of(&key, request) {
                        self.leases.hand_over_on_stop(id);
                        self.step(id, Input::Stop);
                    }
                }
                Some(Message::Extend { key, request, reply }) => {
                    if let Some(id) = self.queues.lease_of(&key, request) {
                        self.leases.extend(id, self.now, reply);
                    }
                }
                Some(Message::KeepUntil { key, request, until }) => {
                    if let Some(id) = self.queues.lease_of(&key, request) {
                        self.leases.keep_until(id, until);
                    }
                }
                Some(Message::LookUp(query)) => self.look_up(*query),
                Some(Message::Doubts { reply }) => {
                    // The caller may have stopped waiting.
                    let _ = reply.send(self.doubts());
                }
                Some(Message::ProbeAgain { prefix, changed }) => {
                    self.nodes
                        .iter_mut()
                        .for_each(|node| node.probe_again(&prefix, changed.clone()));
                }
                Some(Message::Shutdown { reply }) => self.begin_shutdown().replies.push(reply),
                None => {
                    self.messages = None;
                    self.begin_shutdown();
                }
            }
        }
    }

    /// Ends every lease, and starts the shutdown or extends its deadline.
    fn begin_shutdown(&mut self) -> &mut Shutdown {
        if self.shutdown.is_none() {
            self.queues.clear();
            self.leases.close();
            self.step_each(self.leases.ids(), Input::Stop);
        }
        let deadline = self.now.plus(self.release_within);
        let shutdown = self.shutdown.get_or_insert_default();
        shutdown.deadline = deadline;
        shutdown
    }

    fn handle_deadlines(&mut self) {
        let due = self.now;
        while let Some(id) = self.leases.next_due(due) {
            self.now = self.clock.now();
            let input = self.leases.deadline_input(id, due);
            self.step(id, input);
        }
    }

    /// Comes before everything else, so that nothing more is sent to a primary that was replaced.
    fn poll_sentinels(&mut self, cx: &mut Context<'_>) {
        for at in 0..self.nodes.len() {
            if !self.nodes[at].connection.poll_sentinels(cx) {
                continue;
            }
            self.now = self.clock.now();
            match self.nodes[at].connection.follow_sentinels(self.now) {
                Some(error) => self.node_down(at, error, true),
                None => self.nodes[at].confirm_by_sentinels(self.now),
            }
        }
    }

    fn poll_nodes(&mut self, cx: &mut Context<'_>) {
        for at in 0..self.nodes.len() {
            // The rounds of held answers may have timed out, or the Sentinels may have answered.
            self.pass_held_answers(at);
            while let Poll::Ready(event) = self.nodes[at].poll(cx, self.now) {
                self.now = self.clock.now();
                match event {
                    ConnectionEvent::Up(server) => self.node_up(at, &server),
                    ConnectionEvent::Reply(reply) => self.reply(at, &reply),
                    ConnectionEvent::Down { error, was_up } => self.node_down(at, error, was_up),
                }
            }
            if self.nodes[at].retry_releases_at.is_some_and(|due| due <= self.now) {
                self.nodes[at].retry_releases_at = None;
                let node = self.node_number(at);
                self.reporter.recorder.releases_retried(at, self.now);
                // Makes every lease send its unacknowledged releases again.
                self.step_each(self.leases_at(at), Input::Connected { node, new_process: false });
            }
        }
    }

    fn check_startup(&mut self) -> ControlFlow<()> {
        match self.startup.take() {
            None => ControlFlow::Continue(()),
            Some(startup) => {
                let is_cluster = self.cluster.is_some();
                let (flow, unfinished) = startup.check(&mut self.nodes, is_cluster, self.now);
                self.startup = unfinished;
                flow
            }
        }
    }

    fn check_shutdown(&mut self) -> ControlFlow<()> {
        let (leases, now) = (&self.leases, self.now);
        let over = |shutdown: &mut Shutdown| leases.is_empty() || now >= shutdown.deadline;
        let Some(shutdown) = self.shutdown.take_if(over) else {
            return ControlFlow::Continue(());
        };
        for reply in shutdown.replies {
            // The caller may have stopped waiting.
            let _ = reply.send(self.leases.unsettled());
        }
        ControlFlow::Break(())
    }

    /// Returns whether a deadline has passed. Otherwise the timer wakes the task at the next one.
    fn poll_timer(&mut self, cx: &mut Context<'_>) -> bool {
        let now = self.now;
        let nodes = self.nodes.iter().filter_map(Node::deadline);
        let lease = self.leases.next_deadline();
        let startup = self.startup.as_ref().map(Startup::deadline);
        let shutdown = self.shutdown.as_ref().map(|shutdown| shutdown.deadline);
        let listener = self.listener.as_ref().and_then(Listener::deadline);
        let leases = lease.into_iter().chain(self.queues.deadline()).chain(listener);
        let Some(next) = nodes.chain(leases).chain(startup).chain(shutdown).min() else {
            return false;
        };
        if next <= now {
            return true;
        }
        // A timer that is set too early is left alone: it wakes the task, which then sets it again.
        // That is cheaper than a reset for every deadline, because few are ever reached. A timer
        // whose time has passed without firing was delayed by a suspend of the machine, and is
        // reset.
        if next < self.timer_at || self.timer_at <= now || self.timer.is_elapsed() {
            self.timer_at = next;
            self.timer.as_mut().reset(self.clock.instant(next).into());
        }
        self.timer.as_mut().poll(cx).is_ready()
    }
}

// ---- steps of leases, and their commands --------------------------------------------------------

impl Task {
    /// Passes one input to one lease, and sends the resulting commands.
    pub(crate) fn step(&mut self, id: LeaseId, input: Input<Token>) {
        if let Some(output) = self.handle(id, input) {
            self.send(output);
        }
    }

    /// Like [`step`](Self::step), but leaves the commands to the caller.
    pub(crate) fn handle(&mut self, id: LeaseId, input: Input<Token>) -> Option<StepOutput> {
        let now = self.now;
        if matches!(input, Input::Start(_) | Input::Renew) {
            let first = self.leases.first_node(id)?;
            let count = if self.cluster.is_some() { 1 } else { self.nodes.len() };
            (first..first + count).for_each(|at| self.prepare_tenure(at));
        }
        let nodes = match self.cluster {
            None => self.nodes.as_slice(),
            Some(_) => std::slice::from_ref(self.nodes.get(self.leases.first_node(id)?)?),
        };
        let is_up = |at: usize| self.nodes.get(at).is_some_and(|node| node.connection.is_up());
        // A lease that has expired sends its release instead of the renewal.
        let is_unchecked = matches!(input, Input::Renew)
            && !self.leases.placement(id)?.may_renew(is_up)
            && self.leases.believes(id, now);
        let starts = matches!(input, Input::Start(_));
        // If two shards refer to each other, a release must not go back and forth without a delay.
        let avoids_refusal = self.cluster.is_some() && matches!(input, Input::Connected { .. });
        let mut reachable = nodes_where(nodes, |node| {
            node.connection.is_up()
                && !(starts && node.is_overloaded())
                && !(avoids_refusal && node.retry_releases_at.is_some())
        });
        if is_unchecked {
            reachable = NodeSet::EMPTY;
        }
        let config = self.leases.config(id)?;
        let is_waited_for = |it: &Standing| it.counts_from(it.purpose(config, !starts)) > now;
        let guarded = nodes_where(nodes, |node| node.standing.as_ref().is_some_and(is_waited_for));
        let context = StepContext {
            moment: Moment { now, reachable, guarded },
            unkillable: nodes_where(nodes, |node| node.process.is_unkillable()),
            votes: VotesBuilder { nodes, node_names: &self.reporter.node_names, now },
        };
        self.leases.step(id, input, &context)
    }

    /// Sends all commands except KILLs, which are sent once per connection and not per lease:
    /// [`node_up`](Self::node_up) does that.
    pub(crate) fn send(&mut self, output: StepOutput) {
        let StepOutput {
            id,
            request,
            route,
            key,
            token,
            givers_value,
            ttl_ms,
            commands,
            counter,
            keep_until,
            is_repetition,
            end,
        } = output;
        let value = token.value(self.label.as_ref());
        let first_node = route.shard;
        let ask = |node: &mut Node| {
            if route.asking {
                node.send(Request::Asking, resp::asking);
            }
        };
        let counts = counter.as_ref().map(|counter| (&*counter.key, None));
        let stores = counter
            .as_ref()
            .filter(|it| it.is_recounting || it.to_store.is_some())
            .map(|it| (&*it.key, it.to_store));
        for at in commands.set {
            let node = &mut self.nodes[first_node + usize::from(at)];
            ask(node);
            node.send_lease_command(id, Command::Set, counts, |out, capabilities| {
                match &givers_value {
                    None => resp::set(out, capabilities, &key, &value, ttl_ms),
                    Some(givers_value) => {
                        resp::exchange(out, capabilities, &key, (givers_value, &value), ttl_ms)
                    }
                }
            });
        }
        for at in commands.extend {
            if route.asking
                && let Some(owner) = self.leases.placement(id).and_then(|it| it.owner_elsewhere())
                && let Some(owner) = self.nodes.get_mut(owner)
            {
                owner.check_import(id, &key, &value, ttl_ms);
            }
            let node = &mut self.nodes[first_node + usize::from(at)];
            node.read_before_extend(id, &key);
            ask(node);
            node.send_lease_command(id, Command::Extend, stores, |out, capabilities| {
                let whole_script = Capabilities { extend_sha: None, ..*capabilities };
                let capabilities = if is_repetition { &whole_script } else { capabilities };
                resp::extend(out, capabilities, &key, &value, ttl_ms)
            });
            if is_repetition {
                node.note_repetition();
            }
        }
        for at in commands.release {
            let node = &mut self.nodes[first_node + usize::from(at)];
            ask(node);
            node.send_lease_command(id, Command::Release, None, |out, capabilities| {
                if let Some(until) = keep_until.filter(|until| *until > self.now) {
                    // The lease has ended, so exclusion does not depend on when its keys go.
                    let left_ms = validity::key_ttl_ms(until.since(self.now)).unsigned_abs();
                    resp::release_later(out, capabilities, &key, &value, left_ms)
                } else {
                    let channel_prefix = self.listener.as_ref().map(|it| &*it.channel_prefix);
                    resp::release(out, capabilities, &key, &value, channel_prefix)
                }
            });
        }
        if let Some(end) = end {
            self.lease_ended(id, request, &key, end);
        }
    }

    /// Passes the same input to several leases.
    pub(crate) fn step_each(&mut self, leases: Vec<LeaseId>, input: Input<Token>) {
        for id in leases {
            self.step(id, input);
        }
    }
}

pub(crate) fn nodes_where(nodes: &[Node], condition: impl Fn(&Node) -> bool) -> NodeSet {
    let mut set = NodeSet::EMPTY;
    for (node, at) in nodes.iter().zip(0..) {
        if condition(node) {
            set.insert(at);
        }
    }
    set
}
