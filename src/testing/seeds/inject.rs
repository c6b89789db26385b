//! Carries out the planned faults of a run.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::draw::Lock;
use super::fault::{DATA_SERVER, Fault, Injected, Kind, Trigger};
use super::processes::Instance;
use super::run::Run;
use super::tasks::Owner;
use crate::testing::injector::NodeFault;

impl Run {
    /// Returns by how many parts per million the clock of a new process runs fast.
    pub(super) fn begin_client_drift(&self, process: usize) -> i32 {
        let mut drift_ppm = 0;
        for fault in self.faults_at(Trigger::Start(process)) {
            if let Kind::ClientDrift { ppm } = fault.kind {
                drift_ppm = ppm;
                self.state().injected.push(self.beginning_now(fault, process));
            }
        }
        drift_ppm
    }

    /// Starts the countdown of the faults that wait for what `process` has just done.
    pub(super) fn trigger(self: &Arc<Run>, trigger: Trigger, process: usize) {
        for fault in self.faults_at(trigger) {
            let process = fault.process.unwrap_or(process);
            if !matches!(fault.kind, Kind::SlowData(_)) {
                self.spawn_background(Arc::clone(self).inject(fault.clone(), process));
            }
        }
    }

    /// A process is about to send a request, at which a fault may be aimed.
    #[cfg(feature = "testing-data")]
    pub(super) fn note_request(self: &Arc<Run>, process: usize, server: usize, link: u64) {
        use crate::testing::network::Route;

        let mut state = self.state();
        let trigger = Trigger::Data(state.data_requests + state.node_requests);
        match server {
            DATA_SERVER => state.data_requests += 1,
            _ => state.node_requests += 1,
        }
        drop(state);
        self.trigger(trigger, process);
        // A task would come too late for the request that is being sent.
        for fault in self.faults_at(trigger) {
            let Kind::SlowData(direction) = fault.kind else { continue };
            let fault = Injected { nodes: vec![server], ..self.beginning_now(fault, process) };
            let Some((instance, lasts)) = self.admit(fault) else { continue };
            let (nodes, route) = match server {
                DATA_SERVER => (&self.data_server().nodes, Route::Host(instance.data_host())),
                // Leasehold's client is on the same host.
                _ => (&self.nodes, Route::Link(link)),
            };
            nodes.network.delay_next(route, direction, lasts);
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
    }

    fn faults_at(&self, trigger: Trigger) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(move |fault| fault.trigger == trigger)
    }

    fn beginning_now(&self, fault: &Fault, process: usize) -> Injected {
        let Fault { kind, lasts_ms, nodes, .. } = fault.clone();
        Injected { kind, at_ms: self.now_ms(), lasts_ms, process, nodes }
    }

    async fn inject(self: Arc<Run>, fault: Fault, process: usize) {
        sleep(Duration::from_millis(fault.after_ms)).await;
        let Some((instance, lasts)) = self.admit(self.beginning_now(&fault, process)) else {
            return;
        };
        let effect = match fault.kind {
            Kind::Delay { longest_ms } => NodeFault::Delay { longest_ms },
            Kind::Partition => NodeFault::Partition(Some(&instance.host)),
            Kind::Isolation => NodeFault::Partition(None),
            Kind::Restart { keeps_data } => NodeFault::Restart { keeps_data },
            Kind::NodeDrift { ppm } => NodeFault::Drift { ppm },
            Kind::ClientDrift { .. } | Kind::SlowData(_) => {
                unreachable!("these begin with their trigger")
            }
            Kind::Pause => {
                instance.host.pause();
                sleep(lasts).await;
                return instance.resume();
            }
            Kind::Kill => return self.kill(&instance, lasts),
        };
        let switch = |is_on| {
            for &node in &fault.nodes {
                match node {
                    DATA_SERVER => self.data_server().set_fault(effect, &instance, is_on),
                    _ if is_on => self.injector.begin(node, effect),
                    _ => self.injector.end(node, effect),
                }
            }
        };
        switch(true);
        sleep(lasts).await;
        switch(false);
    }

    /// Records a fault and returns its instance and length, unless it cannot happen now.
    fn admit(&self, mut fault: Injected) -> Option<(Instance, Duration)> {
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
        if lasts.is_zero() || conflicts || state.tasks.has_test_ended {
            return None;
        }
        state.injected.push(fault);
        Some((instance, lasts))
    }
}
