//! Watches the command and the lease, and stops the command before the lease ends.

use std::process::ExitStatus;
use std::time::Duration;

use leasehold::{Guard, Loss};
use leasehold_history::words::list;
use leasehold_processes::job::guarded::{Change, GuardedJob};
use leasehold_processes::job::signals::{ENDING, Received, SUSPENDING, Signals};
use leasehold_processes::job::suspend::suspend_for;
use leasehold_processes::job::tree::Entry;
use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use super::SILENT_WAIT;
use super::failure::{Cause, Stop};
use super::output::print_error;
use crate::progress::now;

/// The time between SIGTERM and SIGKILL if the lock is already lost.
const LOSS_GRACE: Duration = Duration::from_millis(100);

/// A process that still exists this long after SIGKILL is reported.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// The time for helpers of the command, such as a `tee` of its output, to end after it.
const LINGER: Duration = Duration::from_millis(100);

/// The time between checks whether processes have ended.
const POLL: Duration = Duration::from_millis(5);

/// The most processes that a message names.
const MAX_NAMES: usize = 10;

/// A job and the lease that it runs under.
pub(super) struct Supervisor<'a> {
    pub(super) job: GuardedJob,
    pub(super) guard: &'a Guard,
    pub(super) signals: &'a mut Signals,
    pub(super) grace: Duration,
}

/// The command has ended while the lock was held.
pub(super) struct Ended {
    pub(super) status: ExitStatus,
    /// Whether a signal has ended it, or asked it to end.
    pub(super) was_interrupted: bool,
}

/// What ends a wait, other than a reason to stop the job.
enum Seen {
    /// `run` has received one of the signals in [`ENDING`].
    RequestToEnd {
        signal: Signal,
        from_terminal: bool,
    },
    CommandEnded(ExitStatus),
    NoLeftovers,
}

/// The time after which the guardian kills the job if it hears no more from `run`. Half of the grace is left for the
/// killing, and `run` has the other half to stop the job itself.
pub(super) fn time_until_kill(guard: &Guard, grace: Duration) -> Duration {
    guard.remaining().saturating_sub(grace / 2)
}

impl Supervisor<'_> {
    /// Waits until the command ends, or must be stopped.
    pub(super) async fn wait_for_command(&mut self) -> Result<Ended, Cause> {
        let mut was_interrupted = false;
        loop {
            match self.watch().await? {
                Seen::RequestToEnd { signal, from_terminal } => {
                    was_interrupted = true;
                    self.job.forward(signal, from_terminal);
                }
                Seen::CommandEnded(status) => {
                    // Ctrl-C can end the command before this process has seen the signal.
                    was_interrupted |= status.code().is_none() || self.signals.has_pending_ending();
                    return Ok(Ended { status, was_interrupted });
                }
                Seen::NoLeftovers => {}
            }
        }
    }

    /// Waits until no process of the job is left in the session, or they must be stopped.
    pub(super) async fn wait_for_leftovers(&mut self) -> Result<(), Cause> {
        let seen = match timeout(SILENT_WAIT, self.watch()).await {
            Ok(seen) => seen,
            Err(_) => {
                print_error(format_args!(
                    "the command has ended, but the lock is held until these processes have too: {}; \
                     start a daemon with `setsid`, or pass --stop-leftovers or --leave-leftovers",
                    names(&self.job.leftovers())
                ));
                self.watch().await
            }
        };
        match seen? {
            // A shell lets its background processes ignore Ctrl-C, so forwarding would not end them.
            Seen::RequestToEnd { signal, .. } => Err(Cause::Signal(signal.as_raw())),
            Seen::CommandEnded(_) | Seen::NoLeftovers => Ok(()),
        }
    }

    /// Keeps the guardian's deadline and handles other signals until something is [`Seen`]. This is cancel safe.
    async fn watch(&mut self) -> Result<Seen, Cause> {
        loop {
            self.job.set_time_left(time_until_kill(self.guard, self.grace));
            // The guardian must hear of a renewal long before its deadline.
            let spare_time = self.spare_time();
            let pause = (spare_time / 2).max(POLL).min(spare_time);
            tokio::select! {
                // Ctrl-C must be seen even if it has already ended the command.
                biased;
                loss = self.guard.lost() => return Err(Cause::Lost(loss)),
                received = self.signals.next() => match received {
                    Received::Fatal(number) => return Err(Cause::Signal(number)),
                    Received::ForJob { signal, from_terminal } if ENDING.contains(&signal) => {
                        return Ok(Seen::RequestToEnd { signal, from_terminal });
                    }
                    Received::ForJob { signal, from_terminal } => {
                        self.job.forward(signal, from_terminal);
                        if SUSPENDING.contains(&signal) {
                            self.suspend()?;
                        }
                    }
                },
                change = self.job.changed() => return match change {
                    Change::CommandEnded(status) => Ok(Seen::CommandEnded(status)),
                    Change::NoLeftovers => Ok(Seen::NoLeftovers),
                    Change::Overdue => Err(Cause::Expiring),
                    Change::Unguarded => Err(Cause::Unguarded),
                },
                () = sleep(pause) => {}
            }
            // A renewal may have extended the lease during the sleep.
            if self.spare_time().is_zero() && self.guard.is_held() {
                return Err(Cause::Expiring);
            }
        }
    }

    /// Whether any process of the job outlives the command by more than a moment.
    pub(super) async fn outlives_command(&mut self) -> bool {
        let deadline = now() + LINGER.min(self.spare_time());
        while self.job.is_running() {
            if now() >= deadline {
                return true;
            }
            sleep(POLL).await;
        }
        false
    }

    /// Ends all processes of the job: with SIGTERM, and with SIGKILL when time runs out.
    pub(super) async fn stop(&mut self) -> Stop {
        let was_held = self.guard.is_held();
        self.terminate().await;
        let killed = now();
        // Repeated, because a process may start another one just before it is killed.
        while self.job.is_running() {
            self.job.send(Signal::KILL);
            if killed.elapsed() > KILL_TIMEOUT {
                return Stop::Survivors(names(&self.job.processes()));
            }
            sleep(POLL).await;
        }
        if !self.job.knows_descendants() {
            Stop::CommandOnly
        } else if was_held && !self.guard.is_held() {
            Stop::Late
        } else {
            Stop::Complete
        }
    }

    /// Sends SIGTERM, and waits until the job has ended or its grace is over.
    async fn terminate(&mut self) {
        let started = now();
        let mut is_held = self.guard.is_held();
        let grace = if is_held {
            self.grace.min(self.guard.remaining())
        } else {
            grace_after(self.guard.lost().await).min(self.grace)
        };
        if grace.is_zero() || !self.job.is_running() {
            return;
        }
        // The job gets the whole grace before the guardian kills it.
        self.job.set_time_left(grace);
        self.job.send(Signal::TERM);
        // A suspended process cannot handle SIGTERM.
        self.job.send(Signal::CONT);
        // Finding the processes for SIGKILL will take time again, the more the busier the machine.
        let margin = (grace / 20).clamp(Duration::from_millis(2), Duration::from_millis(50));
        let mut deadline = started + grace.saturating_sub(margin + started.elapsed());
        while now() < deadline && self.job.is_running() {
            tokio::select! {
                received = self.signals.next() => {
                    if let Received::ForJob { signal, from_terminal } = received
                        && !received.is_suspending()
                    {
                        self.job.forward(signal, from_terminal);
                    }
                }
                loss = self.guard.lost(), if is_held => {
                    is_held = false;
                    deadline = deadline.min(now() + grace_after(loss));
                }
                () = sleep(POLL.min(deadline.saturating_duration_since(now()))) => {}
            }
        }
    }

    /// Suspends `run` until the job is continued, or must be stopped.
    fn suspend(&mut self) -> Result<(), Cause> {
        if let Err(error) = suspend_for(self.spare_time()) {
            print_error(format_args!("cannot suspend, so the command continues: {error}"));
        }
        self.signals.discard_suspending();
        if !self.spare_time().is_zero() {
            self.job.forward(Signal::CONT, false);
        } else if self.guard.is_held() {
            return Err(Cause::Suspended);
        }
        Ok(())
    }

    /// The time until the command must receive SIGTERM, unless the lease is renewed.
    fn spare_time(&self) -> Duration {
        self.guard.remaining().saturating_sub(self.grace)
    }
}

fn names(processes: &[Entry]) -> String {
    if processes.is_empty() {
        return "ids unknown".to_owned();
    }
    list(processes.iter().map(ToString::to_string), MAX_NAMES)
}

fn grace_after(loss: Loss) -> Duration {
    if matches!(loss, Loss::Expired | Loss::HeldTooLong) { Duration::ZERO } else { LOSS_GRACE }
}
