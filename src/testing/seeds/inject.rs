//! Carries out the planned faults of a run.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::fault::{DATA_SERVER, Fault, Injected, Kind, Trigger};
use super::run::Run;
use super::tasks::Owner;
use crate::testing::Host;
use crate::testing::injector::NodeFault;

impl Run {
    /// Returns the number and the machine of a new process.
    pub(super) fn add_host(&self) -> (usize, Host) {
        let mut state = self.state();
        let process = state.hosts.len();
        let mut drift_ppm = 0;
        for fault in self.faults_at(Trigger::Start(process)) {
            if let Kind::ClientDrift { ppm } = fault.kind {
                drift_ppm = ppm;
                state.injected.push(self.beginning_now(fault, process));
            }
        }
        let host = self.nodes.host(self.seed ^ (process as u64 + 1) << 32, drift_ppm);
        state.hosts.push(host.clone());
        (process, host)
    }

    /// Starts the countdown of the faults that wait for what `process` has just done.
    pub(super) fn trigger(self: &Arc<Run>, trigger: Trigger, process: usize) {
        for fault in self.faults_at(trigger) {
            let process = fault.process.unwrap_or(process);
            let Kind::SlowData(direction) = fault.kind else {
                self.spawn_background(Arc::clone(self).inject(fault.clone(), process));
                continue;
            };
            // A task would come too late for the request that is being sent.
            if let Some((_, lasts)) = self.admit(self.beginning_now(fault, process)) {
                self.data_server().delay_next(process, direction, lasts);
            }
        }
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
        state.hosts[process].resume();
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
        let Some((host, lasts)) = self.admit(self.beginning_now(&fault, process)) else { return };
        let effect = match fault.kind {
            Kind::Delay { longest_ms } => NodeFault::Delay { longest_ms },
            Kind::Partition => NodeFault::Partition(Some(&host)),
            Kind::Isolation => NodeFault::Partition(None),
            Kind::Restart { keeps_data } => NodeFault::Restart { keeps_data },
            Kind::NodeDrift { ppm } => NodeFault::Drift { ppm },
            Kind::ClientDrift { .. } | Kind::SlowData(_) => {
                unreachable!("these begin with their trigger")
            }
            Kind::Pause => {
                host.pause();
                sleep(lasts).await;
                return host.resume();
            }
        };
        let switch = |is_on| {
            for &node in &fault.nodes {
                match node {
                    DATA_SERVER => self.data_server().set_fault(effect, process, is_on),
                    _ if is_on => self.injector.begin(node, effect),
                    _ => self.injector.end(node, effect),
                }
            }
        };
        switch(true);
        sleep(lasts).await;
        switch(false);
    }

    /// Records a fault and returns its host and length, unless it cannot happen now.
    fn admit(&self, mut fault: Injected) -> Option<(Host, Duration)> {
        let mut state = self.state();
        let host = state.hosts.get(fault.process)?.clone();
        if fault.kind == Kind::Pause && state.never_paused.contains(&fault.process) {
            return None;
        }
        if fault.kind == Kind::Pause && !self.seeds.long_pauses {
            fault.lasts_ms = fault.lasts_ms.min(state.locks.harmless_pause_ms(fault.process));
        }
        let lasts = Duration::from_millis(fault.lasts_ms);
        let conflicts = state.injected.iter().any(|earlier| earlier.conflicts_with(&fault));
        if lasts.is_zero() || conflicts || state.tasks.has_test_ended {
            return None;
        }
        state.injected.push(fault);
        Some((host, lasts))
    }
}
