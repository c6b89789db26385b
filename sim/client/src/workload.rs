//! What a client and its tasks do.

use std::future::Future;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use leasehold::Retry;
use leasehold::{
    AcquireError, Client, Guard, HandoverError, Lease, Lock, Loss, ReleaseError, Vote,
    WithLockError,
};
use tokio::task::JoinHandle;
use tokio::time::{sleep, sleep_until, timeout};

use crate::fault::{Fault, FaultKind};
use crate::holders::Belief;
use crate::monitor::{Monitor, ViolationKind};
use crate::plan::{ClientEnd, EndKind, Pause, Request};
use crate::run::connect;
use crate::stats::Situation;
use crate::timeline::WANTS;

/// Longer than any request takes, with pauses.
const REQUEST_LIMIT: Duration = Duration::from_secs(180);

/// Runs a client until its requests are finished. Returns it unless it has ended.
pub(crate) async fn run_client(monitor: Monitor, number: usize) -> Option<Client> {
    let plan = &monitor.plan().clients[number];
    sleep_until(monitor.at(plan.connects_ms)).await;
    let client = connect(&monitor, number).await?;
    let pauses = tokio::spawn(pause(monitor.clone(), number));
    let requests = plan.requests.iter().map(|request| {
        let task = run_request(monitor.clone(), client.clone(), number, request.clone());
        let host = monitor.host(number).clone();
        tokio::spawn(async move { host.run(task).await })
    });
    let requests: Vec<JoinHandle<()>> = requests.collect();
    if let Some(ClientEnd { at_ms, kind }) = plan.end {
        sleep_until(monitor.at(at_ms)).await;
        monitor.tell(|| (format!("client {number}"), kind.in_words().to_owned()));
        match kind {
            EndKind::Shutdown => {
                monitor.count(Situation::Shutdown);
                if client.shutdown().await.is_err() {
                    monitor.violation(ViolationKind::Broken, format!("client {number} had ended"));
                }
            }
            EndKind::Crash => {
                monitor.count(Situation::Crashed);
                monitor.host(number).crash();
                requests.iter().for_each(JoinHandle::abort);
                monitor.forget(number);
            }
        }
        for request in requests {
            // Aborted tasks and panics are errors. The panic hook reports the latter.
            let _ = request.await;
        }
        let _ = pauses.await;
        return None;
    }
    for request in requests {
        if timeout(REQUEST_LIMIT, request).await.is_err() {
            let text = format!("a request of client {number} never ended");
            monitor.violation(ViolationKind::Stuck, text);
        }
    }
    let _ = pauses.await;
    Some(client)
}

/// Pauses the process of a client as planned.
async fn pause(monitor: Monitor, number: usize) {
    for &Pause { at_ms, lasts_ms } in &monitor.plan().clients[number].pauses {
        sleep_until(monitor.at(at_ms)).await;
        monitor.count(Situation::Paused);
        monitor.tell(|| (format!("client {number}"), "is paused".to_owned()));
        monitor.host(number).pause();
        sleep_until(monitor.at(at_ms + lasts_ms)).await;
        monitor.host(number).resume();
        monitor.tell(|| (format!("client {number}"), "continues".to_owned()));
    }
}

async fn run_request(monitor: Monitor, client: Client, number: usize, request: Request) {
    sleep_until(monitor.at(request.at_ms)).await;
    let names = request.keys.iter().map(|&key| monitor.plan().key_name(key)).collect::<Vec<_>>();
    monitor.tell(|| (format!("client {number}"), format!("{WANTS} {}", names.join(", "))));
    let lock = client.lock_all(names);
    let lock = if monitor.plan().clients[number].fenced { lock.fenced() } else { lock };
    let user = User { monitor, number, request };
    let Some(polls) = user.request.cancelled_after else { return user.run(lock).await };
    if cancel_after(polls, user.run(lock)).await.is_none() {
        user.monitor.count(Situation::Cancelled);
        let what = || format!("dropped its request for {}", user.key_names());
        user.monitor.tell(|| (format!("client {number}"), what()));
    }
}

/// A task that uses one lock.
struct User {
    monitor: Monitor,
    number: usize,
    request: Request,
}

impl User {
    fn key_names(&self) -> String {
        self.request
            .keys
            .iter()
            .map(|&key| self.monitor.plan().key_name(key))
            .collect::<Vec<_>>()
            .join(", ")
    }

    async fn run(&self, lock: Lock) {
        let Request { wait_ms, hold_ms, .. } = self.request;
        if self.request.with_lock {
            return self.run_with_lock(lock).await;
        }
        let acquired = match (self.request.adopts_after_ms, wait_ms) {
            (Some(delay_ms), _) => match self.adopt(&lock, delay_ms).await {
                Some(guard) => Ok(guard),
                None => return,
            },
            (None, None) => lock.try_acquire().await,
            (None, Some(wait_ms)) => lock.acquire_within(Duration::from_millis(wait_ms)).await,
        };
        // A lock shares the settings of the client, which would count as an unfinished request.
        drop(lock);
        let guard = match acquired {
            Ok(guard) => guard,
            Err(error) => return self.not_acquired(&error),
        };
        self.acquired(guard.lease());
        let belief = self.monitor.acquired(self.number, &self.request.keys, guard.lease());
        let (storing, acquired_ms) = (belief.storing_nodes(), self.monitor.now_ms());
        let hold = Duration::from_millis(hold_ms);
        let loss = tokio::select! {
            biased;
            loss = guard.lost() => Some(loss),
            () = self.hold(guard.lease(), &belief, hold) => None,
        };
        if let Some(loss) = loss {
            self.lost(loss, &belief, &storing, acquired_ms);
        }
        belief.check_validity();
        drop(belief);
        self.release(guard).await;
    }

    async fn adopt(&self, lock: &Lock, delay_ms: u64) -> Option<Guard> {
        let posted = self.monitor.receive(&self.request, delay_ms).await?;
        let adopted = lock.adopt(&posted.ticket).await;
        let who = || format!("client {}", self.number);
        match &adopted {
            Ok(_) => {
                self.monitor.count(Situation::Adopted);
                self.monitor.check_succession(self.number, &posted);
            }
            Err(AcquireError::Closed) => self.closed(),
            Err(error) => {
                self.monitor.count(Situation::NotAdopted);
                self.monitor.tell(|| (who(), format!("gave up: {error}")));
            }
        }
        adopted.ok()
    }

    async fn hand_over(&self, guard: Guard) {
        match guard.hand_over().await {
            Ok(ticket) => {
                self.monitor.count(Situation::HandedOver);
                self.monitor.post(&self.request.keys, ticket);
            }
            Err(HandoverError::Released { .. }) => self.monitor.count(Situation::NotHandedOver),
            Err(HandoverError::Closed) => self.closed(),
            Err(_) => {}
        }
    }

    async fn hold(&self, lease: &Lease, belief: &Belief, hold: Duration) {
        sleep(hold / 2).await;
        if self.request.extends {
            let is_extended = lease.extend().await.is_ok();
            belief.check_validity();
            let situation = if is_extended { Situation::Extended } else { Situation::ExtendFailed };
            self.monitor.count(situation);
        }
        sleep(hold / 2).await;
    }

    async fn release(&self, guard: Guard) {
        if self.request.hands_over {
            return self.hand_over(guard).await;
        }
        if self.request.drops_guard {
            self.monitor.count(Situation::Dropped);
            return drop(guard);
        }
        let began_ms = self.monitor.now_ms();
        let released = guard.release().await;
        self.check_release(began_ms);
        match released {
            Ok(released) if released.unsettled.is_empty() => {
                self.monitor.count(Situation::Released);
            }
            Ok(_) => self.monitor.count(Situation::Unsettled),
            Err(ReleaseError::Closed) => self.closed(),
            Err(_) => {}
        }
    }

    /// The client notices a silent connection only when it uses it, so old faults count too.
    fn has_working_majority(&self) -> bool {
        let plan = self.monitor.plan();
        let works = |node: &usize| plan.works(*node, self.number, 0, self.monitor.now_ms());
        (0..plan.nodes).filter(works).count() * 2 > plan.nodes
    }

    /// If someone else has held the lock during the whole request, any majority shows it.
    fn check_outage(&self, error: &AcquireError) {
        if error.last_votes().is_some()
            && !error.is_taken()
            && self.has_working_majority()
            && self.monitor.is_held_since(&self.request.keys, self.request.at_ms)
        {
            let text =
                format!("client {} was not told that the lock is held: {error}", self.number);
            self.monitor.violation(ViolationKind::FalseOutage, text);
        }
    }

    /// A majority can acknowledge a release within a round trip.
    fn check_release(&self, began_ms: u64) {
        let took = Duration::from_millis(self.monitor.now_ms() - began_ms);
        if self.has_working_majority() && took > self.monitor.plan().round_trip() {
            let text =
                format!("client {} needed {took:?} to release {}", self.number, self.key_names());
            self.monitor.violation(ViolationKind::Slow, text);
        }
    }

    /// `storing` are the nodes that stored the keys for this client when it acquired the lock, at
    /// `acquired_ms`.
    fn lost(&self, loss: Loss, belief: &Belief, storing: &[usize], acquired_ms: u64) {
        self.monitor.count(Situation::Lost);
        let (now_ms, plan) = (self.monitor.now_ms(), self.monitor.plan());
        // Without `repair`, a node may have lost the key in any fault since. Otherwise, half of the TTL
        // is enough for a renewal.
        let repaired_ms = now_ms.saturating_sub(plan.ttl_ms / 2);
        let from_ms = if plan.repairs() && plan.deployment.is_none() {
            repaired_ms.max(acquired_ms)
        } else {
            acquired_ms
        };
        let works = |node: &&usize| {
            let faults = plan.faults_of(**node).filter(|fault| !self.must_survive(fault, belief));
            plan.is_undisturbed(faults, self.number, from_ms, now_ms)
        };
        let has_majority = storing.iter().filter(works).count() * 2 > plan.nodes;
        if loss != Loss::Closed && has_majority {
            let text = format!("client {} lost {}: {loss}", self.number, self.key_names());
            self.monitor.violation(ViolationKind::Lost, text);
        }
    }

    /// Whether a fault is routine maintenance that must not cost this lease.
    fn must_survive(&self, fault: &Fault, belief: &Belief) -> bool {
        // A client of Sentinels may renew at the old primary for two seconds.
        const FAILOVER_TTL_MS: u64 = 4_000;
        // With the restart guard, all Sentinels must have heard of the new one, and then a term must pass.
        const GUARDED_FAILOVER_TTL_MS: u64 = 9_000;
        let plan = self.monitor.plan();
        let Some(deployment) = &plan.deployment else { return false };
        if fault.kind.moves_slot() {
            return self.request.keys.len() == 1 && !plan.clients[self.number].fenced;
        }
        if deployment.restart_guard {
            return fault.kind == FaultKind::PlannedFailover
                && deployment.awaited == 0
                && plan.repairs()
                && plan.ttl_ms >= GUARDED_FAILOVER_TTL_MS;
        }
        fault.kind == FaultKind::PlannedFailover
            && deployment.awaited == 0
            && plan.ttl_ms >= FAILOVER_TTL_MS
            && deployment.clocks_ahead_ms.iter().all(|&ahead_ms| ahead_ms <= plan.ttl_ms / 100)
            && !belief.is_grant_lost()
    }

    async fn run_with_lock(&self, lock: Lock) {
        let Request { wait_ms, hold_ms, .. } = self.request;
        let work = async |lease: Lease| {
            self.acquired(&lease);
            let belief = self.monitor.acquired(self.number, &self.request.keys, &lease);
            self.hold(&lease, &belief, Duration::from_millis(hold_ms)).await;
        };
        let finished = match wait_ms {
            None => Ok(lock.retry(Retry::NEVER).run(work).await),
            Some(wait_ms) => {
                timeout(Duration::from_millis(wait_ms + hold_ms), lock.run(work)).await
            }
        };
        match finished {
            Ok(Ok(())) => self.monitor.count(Situation::Finished),
            Ok(Err(WithLockError::Acquire(error))) => self.not_acquired(&error),
            Ok(Err(_)) => self.monitor.count(Situation::Stopped),
            Err(_) => self.monitor.count(Situation::Cancelled),
        }
    }

    fn acquired(&self, lease: &Lease) {
        self.monitor.count(Situation::Acquired);
        if lease.try_fencing_token().is_some() {
            self.monitor.count(Situation::Fenced);
        }
        if self.request.keys.len() > 1 {
            self.monitor.count(Situation::SeveralAcquired);
        }
    }

    fn not_acquired(&self, error: &AcquireError) {
        self.check_outage(error);
        if let AcquireError::TimedOut { waited, attempts, .. } = error {
            self.monitor.count(Situation::TimedOut);
            self.check_attempts(*waited, *attempts);
        } else if let AcquireError::Occupied { .. } = error {
            self.monitor.count(Situation::Occupied);
        } else if let AcquireError::Taken { last, .. } | AcquireError::Unavailable { last, .. } =
            error
        {
            self.monitor.count(Situation::Denied);
            let is_blamed = |vote: &Vote| *vote == Vote::NoAnswer { after: Duration::ZERO };
            if last.iter().any(|(_, vote)| is_blamed(vote)) {
                self.monitor.violation(ViolationKind::Blame, error.to_string());
            }
        } else if *error == AcquireError::Closed {
            return self.closed();
        }
        self.monitor.tell(|| (format!("client {}", self.number), format!("gave up: {error}")));
    }

    /// The client waits at least 50 ms between two attempts, unless it is notified of a release. After a
    /// split vote it repeats an attempt at once, up to six times.
    fn check_attempts(&self, waited: Duration, attempts: u32) {
        let most = 13 * (waited.as_millis() / 50 + 1);
        if u128::from(attempts) > most && !self.monitor.plan().wake_up {
            let text = format!("client {} made {attempts} attempts in {waited:?}", self.number);
            self.monitor.violation(ViolationKind::Retries, text);
        }
    }

    /// Only a client that was shut down may refuse to work.
    fn closed(&self) {
        if self.monitor.plan().clients[self.number].end.is_some() {
            self.monitor.count(Situation::Closed);
        } else {
            let text = format!("client {} has stopped working", self.number);
            self.monitor.violation(ViolationKind::Broken, text);
        }
    }
}

/// Drops `future` after it was polled `polls` times. Returns its output if it has completed.
pub async fn cancel_after<F: Future>(polls: u32, future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    let mut left = polls;
    std::future::poll_fn(|cx| {
        if left == 0 {
            return Poll::Ready(None);
        }
        left -= 1;
        match future.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending if left == 0 => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
        }
    })
    .await
}
