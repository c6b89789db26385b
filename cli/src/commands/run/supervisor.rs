//! Watches the command and the lease, and stops the command before the lease ends.

use std::process::ExitStatus;
use std::time::Duration;

use leasehold::{Guard, Loss};
use leasehold_processes::job::Job;
use leasehold_processes::job::signals::{ENDING, Received, SUSPENDING, Signals};
use leasehold_processes::job::suspend::suspend_for;
use rustix::process::Signal;
use tokio::time::sleep;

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

/// A job and the lease that it runs under.
pub(super) struct Supervisor<'a> {
    pub(super) job: Job,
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

impl Supervisor<'_> {
    /// Waits until the command ends, or must be stopped.
    pub(super) async fn watch(&mut self) -> Result<Ended, Cause> {
        let mut was_interrupted = false;
        loop {
            let spare_time = self.spare_time();
            tokio::select! {
                // Ctrl-C must be seen even if it has already ended the command.
                biased;
                loss = self.guard.lost() => return Err(Cause::Lost(loss)),
                received = self.signals.next() => match received {
                    Received::Fatal(number) => return Err(Cause::Signal(number)),
                    Received::ForJob { signal, from_terminal } => {
                        was_interrupted |= ENDING.contains(&signal);
                        self.job.forward(signal, from_terminal);
                        if SUSPENDING.contains(&signal) {
                            self.suspend()?;
                        }
                    }
                },
                status = self.job.command_ended() => {
                    was_interrupted |= status.code().is_none();
                    return Ok(Ended { status, was_interrupted });
                }
                () = sleep(spare_time) => {}
            }
            // A renewal may have extended the lease during the sleep.
            if self.spare_time().is_zero() && self.guard.is_held() {
                return Err(Cause::Expiring);
            }
        }
    }

    /// Whether processes outlive the command by more than a moment.
    pub(super) async fn has_leftovers(&mut self) -> bool {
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
                return Stop::Survivors(self.process_names());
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

    /// The remaining processes, for a message.
    pub(super) fn process_names(&self) -> String {
        let names: Vec<String> = self.job.processes().iter().map(ToString::to_string).collect();
        if names.is_empty() { "ids unknown".to_owned() } else { names.join(", ") }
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

fn grace_after(loss: Loss) -> Duration {
    if matches!(loss, Loss::Expired | Loss::HeldTooLong) { Duration::ZERO } else { LOSS_GRACE }
}
