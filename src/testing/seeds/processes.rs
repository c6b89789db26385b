//! The processes of a run, and how one is killed and started again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::AbortHandle;

use super::history::Event;
use super::run::Run;
use crate::testing::Host;
use crate::testing::network::HostId;

/// One life of a process, from its start until it is killed. Each has a host of its own, because the
/// tasks from `tokio::spawn` outlive a kill, and must stay cut off.
#[derive(Clone)]
pub(super) struct Instance {
    pub(super) process: usize,
    pub(super) restarts: usize,
    pub(super) host: Host,
    is_killed: Arc<AtomicBool>,
}

impl Instance {
    pub(super) fn is_killed(&self) -> bool {
        self.is_killed.load(Ordering::Relaxed)
    }

    /// Ends a pause, but not that of a killed instance.
    pub(super) fn resume(&self) {
        if !self.is_killed() {
            self.host.resume();
        }
    }

    /// The host of this instance in the network of the data server.
    pub(super) fn data_host(&self) -> HostId {
        (self.restarts as HostId) << 32 | self.process as HostId
    }

    pub(super) fn process_of(data_host: HostId) -> usize {
        data_host as u32 as usize
    }
}

/// What a run knows about a process.
pub(super) struct ProcessState {
    /// The latest instance of the process.
    pub(super) instance: Instance,
    pub(super) is_restartable: bool,
    /// Tells the main task that it is killed, and for how long it stays down.
    kill: Option<oneshot::Sender<Duration>>,
    /// The tasks from `Process::spawn`, if it is restartable.
    tasks: Vec<AbortHandle>,
}

impl ProcessState {
    /// Only the main task can start a process again, so there is no kill once that has ended.
    pub(super) fn can_be_killed(&self) -> bool {
        self.kill.as_ref().is_some_and(|kill| !kill.is_closed())
    }
}

impl Run {
    pub(super) fn add_process(&self, is_restartable: bool) -> Instance {
        let process = self.state().processes.len();
        let instance = self.instance(process, 0, self.begin_client_drift(process));
        self.state().processes.push(ProcessState {
            instance: instance.clone(),
            is_restartable,
            kill: None,
            tasks: Vec::new(),
        });
        instance
    }

    fn instance(&self, process: usize, restarts: usize, drift_ppm: i32) -> Instance {
        let seed = self.seed ^ (process as u64 + 1) << 32 ^ (restarts as u64) << 52;
        let host = self.nodes.host(seed, drift_ppm);
        Instance { process, restarts, host, is_killed: Arc::default() }
    }

    /// Lets faults kill a process until the result is dropped. That yields how long it stays down.
    pub(super) fn allow_kill(&self, process: usize) -> oneshot::Receiver<Duration> {
        let (kill, killed) = oneshot::channel();
        self.state().processes[process].kill = Some(kill);
        killed
    }

    /// Makes a task end when its instance is killed.
    pub(super) fn add_task(&self, instance: &Instance, task: AbortHandle) {
        if instance.is_killed() {
            return task.abort();
        }
        let process = &mut self.state().processes[instance.process];
        if process.is_restartable {
            process.tasks.retain(|task| !task.is_finished());
            process.tasks.push(task);
        }
    }

    /// Cuts an instance off before its tasks are dropped, so that their guards release nothing.
    pub(super) fn kill(&self, instance: &Instance, downtime: Duration) {
        instance.is_killed.store(true, Ordering::Relaxed);
        instance.host.crash();
        // The pause never ends. It stops the client and the connections, which are no tasks of the test.
        instance.host.pause();
        if let Some(data) = self.data.get() {
            data.nodes.host(instance.data_host(), 0).crash();
        }
        self.recorder.record(instance.process, Event::IsKilled);
        let mut state = self.state();
        state.locks.forget(instance.process);
        let process = &mut state.processes[instance.process];
        let (kill, tasks) = (process.kill.take(), std::mem::take(&mut process.tasks));
        drop(state);
        tasks.iter().for_each(AbortHandle::abort);
        let _ = kill.map(|kill| kill.send(downtime));
    }

    pub(super) fn start_again(&self, killed: &Instance) -> Instance {
        let instance = self.instance(killed.process, killed.restarts + 1, killed.host.drift_ppm);
        self.state().processes[killed.process].instance = instance.clone();
        self.recorder.record(killed.process, Event::StartsAgain);
        instance
    }
}
