//! The code around the lock's calls, as `[lifecycle]` describes it: the work, renewer and stop.

use std::future::ready;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use leasehold::testing::TestResult;
use tokio::task::JoinHandle;
use tokio::time::{Instant, interval_at, sleep, sleep_until};

use crate::calls::{Library, Lock, Renewed};
use crate::parse::{
    Cancel, Reaction, RenewerStep, ReportsLoss, StopStep, WorkDuringRenewal, WorkEnds,
};
use crate::run::{Flag, Run, locked, now};

/// What the main task and the renewer of one lease share.
struct Lease {
    lock: Lock,
    deadline: Mutex<Instant>,
    mutex: tokio::sync::Mutex<()>,
    cancelled: Flag,
    stop_has_begun: Flag,
    told_to_stop: Flag,
    in_turn: Flag,
}

/// Works under a lock whose lease counts from `since`, and then stops.
pub(crate) async fn hold(lock: Lock, since: Instant, work: Duration) {
    let library = Arc::clone(&lock.library);
    let Library { run, process, .. } = &*library;
    let lease = Arc::new(Lease {
        lock,
        deadline: Mutex::new(since + run.description.validity()),
        mutex: tokio::sync::Mutex::new(()),
        cancelled: Flag::default(),
        stop_has_begun: Flag::default(),
        told_to_stop: Flag::default(),
        in_turn: Flag::default(),
    });
    let renewer = |interval| run.spawn(process, Arc::clone(&lease).renewer(since, interval));
    let renewer = run.description.renew_every.map(renewer);
    lease.work(now() + work).await;
    lease.stop(renewer).await;
}

impl Lease {
    fn run(&self) -> &Run {
        &self.lock.library.run
    }

    fn has_expired(&self) -> bool {
        now() >= *locked(&self.deadline)
    }

    /// Lets the other task get between two steps.
    async fn dawdle(&self, longest: Duration) {
        if !longest.is_zero() && self.run().one_in(3) {
            sleep(self.run().up_to(longest)).await;
        }
    }

    async fn work(&self, end: Instant) {
        let it = &self.run().description;
        loop {
            while it.calls.work_during_renewal == WorkDuringRenewal::Waits && self.in_turn.is_set()
            {
                self.in_turn.until(false).await;
            }
            let must_end = match it.lifecycle.work_ends {
                WorkEnds::AtExpiry => self.has_expired() || self.told_to_stop.is_set(),
                WorkEnds::OnFailure => self.told_to_stop.is_set(),
                WorkEnds::Never => false,
            };
            if must_end {
                return;
            }
            // Nothing waits between the check and the step, which takes no time.
            self.run().observer.step(self.lock.lease);
            if now() >= end {
                return;
            }
            sleep_until(end.min(now() + it.ttl / 20)).await;
        }
    }

    async fn stop(&self, mut renewer: Option<JoinHandle<()>>) {
        let lifecycle = &self.run().description.lifecycle;
        self.stop_has_begun.set(true);
        let mut guard = None;
        for step in &lifecycle.stop {
            match step {
                StopStep::TakeMutex => guard = Some(self.mutex.lock().await),
                StopStep::DropMutex => drop(guard.take()),
                StopStep::Cancel => self.cancelled.set(true),
                StopStep::Sleep => sleep(lifecycle.sleep).await,
                StopStep::Join => {
                    if let Some(renewer) = renewer.take() {
                        let _ = renewer.await;
                    }
                }
                StopStep::Release => self.lock.release().await,
            }
            self.dawdle(self.lock.library.habits.stop_delay).await;
        }
    }

    async fn renewer(self: Arc<Lease>, since: Instant, interval: Duration) -> TestResult {
        let (lifecycle, habits) = (&self.run().description.lifecycle, &self.lock.library.habits);
        // The manual leaves the start of the ticker open, unless the work waits for its renewals.
        let waits = self.run().description.calls.work_during_renewal == WorkDuringRenewal::Waits;
        let start = if waits || habits.ticks_from_request { since } else { now() };
        let mut ticker = interval_at(start + interval, interval);
        ticker.set_missed_tick_behavior(habits.missed_ticks);
        let mut backoff = None;
        loop {
            let has_turn = match (backoff, lifecycle.renewer.first()) {
                (Some(pause), _) => self.pause(pause, lifecycle.stop_ends_backoff).await,
                (None, Some(RenewerStep::Sleep)) => self.pause(interval, false).await,
                (None, Some(RenewerStep::Wait)) => self.pause(interval, true).await,
                (None, _) if habits.tick_may_beat_flag && self.run().one_in(2) => tokio::select! {
                    biased;
                    _ = ticker.tick() => true,
                    () = self.cancelled.until(true) => false,
                },
                (None, _) => self.cancelled.interrupts(ticker.tick()).await.is_some(),
            };
            if !has_turn {
                return Ok(());
            }
            self.in_turn.set(true);
            let turn = self.turn().await;
            self.in_turn.set(false);
            let Continue(had_error) = turn else { return Ok(()) };
            backoff = lifecycle.backoff.filter(|_| had_error).map(|(first, longest)| {
                backoff.map_or(first, |last: Duration| longest.min(last * 2))
            });
        }
    }

    /// The head of `while not stopped: sleep(); …`. Returns whether a turn follows.
    async fn pause(&self, length: Duration, flag_ends_it: bool) -> bool {
        if self.cancelled.is_set() {
            return false;
        }
        if flag_ends_it {
            return self.cancelled.interrupts(sleep(length)).await.is_some();
        }
        sleep(length).await;
        true
    }

    /// Breaks if the renewer ends. Otherwise, returns whether the renewal had an error.
    async fn turn(&self) -> ControlFlow<(), bool> {
        let (mut guard, mut had_error) = (None, false);
        for step in &self.run().description.lifecycle.renewer {
            if !matches!(step, RenewerStep::Sleep | RenewerStep::Wait) {
                self.dawdle(self.lock.library.habits.renewer_delay).await;
            }
            match step {
                RenewerStep::TakeMutex => guard = Some(self.mutex.lock().await),
                RenewerStep::DropMutex => drop(guard.take()),
                RenewerStep::CheckFlag if self.cancelled.is_set() => break,
                RenewerStep::CheckDeadline if self.has_expired() => return Break(()),
                RenewerStep::Extend => had_error = self.extend().await?,
                RenewerStep::Sleep
                | RenewerStep::Wait
                | RenewerStep::CheckFlag
                | RenewerStep::CheckDeadline => {}
            }
        }
        Continue(had_error)
    }

    async fn extend(&self) -> ControlFlow<(), bool> {
        let it = &self.run().description;
        let renewed = match it.options.cancel {
            Cancel::Waits => Some(self.lock.renew().await),
            Cancel::Abandons if self.cancelled.is_set() => {
                if self.lock.library.habits.sends_when_abandoned {
                    // Polls the call once, which sends its commands.
                    tokio::select! { biased; _ = self.lock.renew() => {}, () = ready(()) => {} }
                }
                None
            }
            Cancel::Abandons => self.cancelled.interrupts(self.lock.renew()).await,
        };
        let (reaction, is_error) = match renewed {
            None => return Break(()),
            Some(Renewed::Since(sent)) => {
                // A lease ends for good, even if the work has not looked at its clock yet.
                if !self.has_expired() {
                    *locked(&self.deadline) = sent + it.validity();
                }
                return Continue(false);
            }
            Some(Renewed::Refused(replies)) => {
                let reports = match it.calls.reports_loss {
                    ReportsLoss::Always => true,
                    ReportsLoss::UntilStop => !self.stop_has_begun.is_set(),
                    ReportsLoss::Never => false,
                };
                if reports {
                    self.run().observer.reported_loss(replies);
                }
                (it.lifecycle.on_failure, false)
            }
            Some(Renewed::Error) => (it.lifecycle.on_error, true),
        };
        self.told_to_stop.set(reaction == Reaction::Stop);
        if reaction == Reaction::Continue { Continue(is_error) } else { Break(()) }
    }
}
