//! Carries out the planned faults of a run.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::draw::Lock;
use super::fault::{DATA_SERVER, End, Fault, FaultKind, Injected, Kind, Trigger};
use super::processes::Instance;
use super::requests::Sent;
use super::run::Run;
use super::tasks::Owner;
use crate::testing::injector::NodeFault;
use crate::testing::network::{Network, Route};

/// A request has run, and its reply has come, within this time unless a fault holds it up.
pub(super) const USUAL_ROUND_TRIP_MS: u64 = 5;

/// A fault that has begun.
pub(super) struct Begun {
    /// The index of the fault in [`State::injected`](super::run::State::injected).
    pub(super) index: usize,
    pub(super) instance: Instance,
    pub(super) lasts: Duration,
    pub(super) end: End,
}

/// Where a request is about to go.
struct Path<'a> {
    network: &'a Arc<Network>,
    /// The connections that carry the request.
    route: Route,
    /// `None` for all nodes.
    server: Option<usize>,
    key: Option<&'a [u8]>,
}

impl Run {
    /// Returns by how many parts per million the clock of a new process runs fast.
    pub(super) fn begin_client_drift(&self, process: usize) -> i32 {
        let mut drift_ppm = 0;
        for fault in self.faults_at(Trigger::Start(process)) {
            if let Kind::ClientDrift { ppm } = fault.kind {
                drift_ppm = ppm;
                let injected = self.beginning_now(fault, process);
                self.state().injected.push(injected);
            }
        }
        drift_ppm
    }

    /// Starts the countdown of the faults that wait for what `process` has just done.
    pub(super) fn trigger(self: &Arc<Run>, trigger: Trigger, process: usize) {
        self.trigger_at_key(trigger, process, None);
    }

    /// `key` is that of the request, if the trigger is one.
    fn trigger_at_key(self: &Arc<Run>, trigger: Trigger, process: usize, key: Option<&[u8]>) {
        for fault in self.faults_at(trigger) {
            let process = fault.process.unwrap_or(process);
            if !fault.kind.hits_one_request() {
                let key = key.map(<[u8]>::to_vec);
                self.spawn_background(Arc::clone(self).inject(fault.clone(), process, key));
            }
        }
    }

    /// A process is about to send a request, at which a fault may be aimed.
    #[cfg(feature = "testing-data")]
    pub(super) fn note_request(
        self: &Arc<Run>,
        process: usize,
        server: usize,
        link: u64,
        bytes: &[u8],
    ) {
        let mut state = self.state();
        let number = state.data_requests + state.node_requests;
        match server {
            DATA_SERVER => state.data_requests += 1,
            _ => state.node_requests += 1,
        }
        let (name, key) = state.names.of_request(bytes);
        drop(state);
        let nodes = if server == DATA_SERVER { &self.data_server().nodes } else { &self.nodes };
        let path =
            Path { network: &nodes.network, route: Route::Link(link), server: Some(server), key };
        let at_ms = self.now_ms();
        self.note_sent(Sent { at_ms, process, name, timeout_ms: None }, &path);
        self.hit(Trigger::Data(number), process, &path);
    }

    /// Leasehold's client is about to send a request to the nodes.
    pub(super) fn note_request_of_client(
        self: &Arc<Run>,
        process: usize,
        name: Arc<str>,
        key: Option<&[u8]>,
        timeout_ms: u64,
    ) {
        let route = Route::EachLink(self.state().processes[process].instance.host.seed);
        let path = Path { network: &self.nodes.network, route, server: None, key };
        let (at_ms, timeout_ms) = (self.now_ms(), Some(timeout_ms));
        self.note_sent(Sent { at_ms, process, name, timeout_ms }, &path);
    }

    fn note_sent(self: &Arc<Run>, sent: Sent, path: &Path<'_>) {
        let mut state = self.state();
        if state.are_faults_over || state.tasks.has_test_ended {
            return;
        }
        let (trigger, process) = (Trigger::Sent(state.sent.len()), sent.process);
        state.sent.push(sent);
        drop(state);
        self.request_sent.notify_waiters();
        self.hit(trigger, process, path);
    }

    /// Begins the faults that wait for a request. A task would come too late for those that hit the request itself.
    fn hit(self: &Arc<Run>, trigger: Trigger, process: usize, path: &Path<'_>) {
        self.trigger_at_key(trigger, process, path.key);
        for fault in self.faults_at(trigger).filter(|fault| fault.kind.hits_one_request()) {
            // Only now is the server certain: if the runs of a test differ, another request may have this number.
            let slows_data =
                matches!(fault.kind, Kind::Slow(_)) && path.server == Some(DATA_SERVER);
            if slows_data && !self.seeds.allows(FaultKind::SlowData) {
                continue;
            }
            let is_aimed = trigger.request().is_some();
            let injected = Injected {
                nodes: path
                    .server
                    .map_or_else(|| Vec::from_iter(0..self.nodes.len()), |it| vec![it]),
                route: is_aimed.then_some(path.route),
                ..self.beginning_now(fault, process)
            };
            let Some(begun) = self.admit(injected) else { continue };
            if let Kind::Break(direction) = fault.kind {
                path.network.break_next(path.route, direction);
            } else if let Kind::Slow(direction) = fault.kind {
                let route = match path.server {
                    Some(DATA_SERVER) if !is_aimed => Route::Host(begun.instance.data_host()),
                    _ => path.route,
                };
                path.network.delay_next(route, direction, begun.lasts);
                self.state().tasks.watch_last_task(process, begun.index);
                if begun.end != End::Fixed {
                    let (run, network) = (Arc::clone(self), Arc::clone(path.network));
                    let key = path.key.map(<[u8]>::to_vec);
                    self.spawn_background(async move {
                        if run.wait_for_end(&begun, key.as_deref()).await {
                            network.end_delay(route, direction);
                        }
                    });
                }
            }
        }
    }

    /// Starts the countdowns of the faults that wait for a key to get a TTL.
    pub(super) fn trigger_on_ttls(self: &Arc<Run>) {
        if !self.faults.iter().any(|fault| matches!(fault.trigger, Trigger::Ttl(_))) {
            return;
        }
        let (sender, mut triggers) = tokio::sync::mpsc::unbounded_channel();
        self.recorder.keys().triggers = Some(sender);
        let run = Arc::clone(self);
        self.spawn_background(async move {
            while let Some((trigger, process)) = triggers.recv().await {
                run.trigger(trigger, process);
            }
        });
    }

    /// The current task asks the client of `process` for a lock. Unless the two are paused together, a
    /// pause of either would be one that no real program has.
    pub(super) fn note_use_of_client(&self, process: usize) {
        let user = self.state().tasks.current;
        if user == Some(Owner::Process(process)) {
            return;
        }
        self.exempt_from_pauses(process);
        if let Some(Owner::Process(other)) = user {
            self.exempt_from_pauses(other);
        }
    }

    /// Also ends a pause that has begun.
    fn exempt_from_pauses(&self, process: usize) {
        let now_ms = self.now_ms();
        let mut state = self.state();
        if !state.never_paused.insert(process) {
            return;
        }
        for fault in &mut state.injected {
            if fault.kind == Kind::Pause && fault.process == process {
                fault.lasts_ms = fault.lasts_ms.min(now_ms - fault.at_ms);
            }
        }
        state.processes[process].instance.resume();
        self.fault_shortened.notify_waiters();
    }

    fn faults_at(&self, trigger: Trigger) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(move |fault| fault.trigger == trigger)
    }

    fn beginning_now(&self, fault: &Fault, process: usize) -> Injected {
        let Fault { kind, lasts_ms, nodes, trigger, end, .. } = fault.clone();
        let (sent, at_ms) = (&self.state().sent, self.now_ms());
        let aimed_at = trigger.request().filter(|_| fault.after_ms == 0);
        let last_request = aimed_at
            .or_else(|| sent.iter().rposition(|request| request.process == process))
            .or(sent.len().checked_sub(1));
        let is_hit =
            |it: &&Sent| kind.needs_process() && (it.process, it.at_ms) == (process, at_ms);
        let hit = last_request.map(|number| &sent[number]).filter(is_hit);
        Injected {
            kind,
            at_ms,
            lasts_ms,
            process,
            nodes,
            trigger,
            end,
            has_ended_as_aimed: end == End::Fixed,
            last_request,
            request_name: hit.map(|request| Arc::clone(&request.name)),
            route: None,
            waited_ms: None,
        }
    }

    async fn inject(self: Arc<Run>, fault: Fault, process: usize, key: Option<Vec<u8>>) {
        sleep(Duration::from_millis(fault.after_ms)).await;
        let Some(begun) = self.admit(self.beginning_now(&fault, process)) else { return };
        let instance = &begun.instance;
        let effect = match fault.kind {
            Kind::Delay { longest_ms } => NodeFault::Delay { longest_ms },
            Kind::Partition => NodeFault::Partition(Some(&instance.host)),
            Kind::Isolation => NodeFault::Partition(None),
            Kind::Restart { keeps_data } => NodeFault::Restart { keeps_data },
            Kind::NodeDrift { ppm } => NodeFault::Drift { ppm },
            Kind::ClientDrift { .. } | Kind::Slow(_) | Kind::Break(_) => {
                unreachable!("these begin with their trigger")
            }
            Kind::Pause => {
                instance.host.pause();
                self.wait_for_end(&begun, key.as_deref()).await;
                return instance.resume();
            }
            Kind::Kill => return self.kill(instance, begun.lasts),
        };
        let switch = |is_on| {
            for &node in &fault.nodes {
                match node {
                    DATA_SERVER => self.data_server().set_fault(effect, instance, is_on),
                    _ if is_on => self.injector.begin(node, effect),
                    _ => self.injector.end(node, effect),
                }
            }
        };
        switch(true);
        self.wait_for_end(&begun, key.as_deref()).await;
        switch(false);
    }

    /// Records a fault, unless it cannot happen now.
    fn admit(&self, mut fault: Injected) -> Option<Begun> {
        let mut state = self.state();
        let process = state.processes.get(fault.process)?;
        let instance = process.instance.clone();
        if fault.kind.needs_process() && instance.is_killed() {
            return None;
        }
        if fault.kind == Kind::Kill {
            if !process.can_be_killed() {
                return None;
            }
            // The next instance has another host, so it starts only when the faults of this one are over.
            let own = |it: &&Injected| it.process == fault.process && it.kind.needs_process();
            let ends = state.injected.iter().filter(own).map(|it| it.at_ms + it.lasts_ms);
            let left_ms = ends.max().unwrap_or(0).saturating_sub(fault.at_ms);
            fault.lasts_ms = fault.lasts_ms.max(left_ms + 1);
        }
        if fault.kind == Kind::Pause && state.never_paused.contains(&fault.process) {
            return None;
        }
        if fault.kind == Kind::Pause && !self.seeds.long_pauses {
            fault.lasts_ms = fault.lasts_ms.min(match self.lock {
                Lock::Client => state.locks.harmless_pause_ms(fault.process),
                Lock::Other => self.recorder.keys().harmless_pause_ms(fault.at_ms, fault.process),
            });
        }
        let lasts = Duration::from_millis(fault.lasts_ms);
        let conflicts = state.injected.iter().any(|earlier| earlier.conflicts_with(&fault));
        let is_empty = lasts.is_zero() && fault.kind.class() != FaultKind::BrokenConnection;
        if is_empty || conflicts || state.tasks.has_test_ended || state.are_faults_over {
            return None;
        }
        if fault.kind.needs_process() {
            self.recorder.record_fault(fault.process);
        }
        let begun = Begun { index: state.injected.len(), instance, lasts, end: fault.end };
        state.injected.push(fault);
        Some(begun)
    }
}
