//! The signals that `run` receives.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use rustix::process::Signal;
use signal_hook::iterator::backend::SignalDelivery;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;

/// The signals that ask a job to end.
pub(super) const ENDING: [Signal; 4] = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT];

/// The signals of job control: Ctrl-Z, and use of the terminal from the background.
pub(super) const SUSPENDING: [Signal; 3] = [Signal::TSTP, Signal::TTIN, Signal::TTOU];

/// A signal, and where it came from.
#[derive(Clone, Copy)]
pub(crate) struct Received {
    pub(super) signal: Signal,
    /// Whether the terminal has sent it, and so to the whole process group of `run`.
    pub(super) from_terminal: bool,
}

/// The signals that are forwarded. Those that were ignored when `run` started, as with `nohup`,
/// remain ignored.
pub(crate) struct Signals {
    delivery: SignalDelivery<UnixStream, WithRawSiginfo>,
    pending: VecDeque<Received>,
    ignored: u64,
}

impl Signals {
    /// Starts to listen. From now on these signals no longer end this process.
    pub(crate) fn listen() -> io::Result<Signals> {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let (read, write) = UnixStream::pair()?;
        let write = write.into_std()?;
        let delivery = SignalDelivery::with_pipe(read, write, WithRawSiginfo, [0_i32; 0])?;
        let signals = Signals { delivery, pending: VecDeque::new(), ignored: ignored_in(&status) };
        signals.add(&ENDING)?;
        signals.add(&[Signal::USR1, Signal::USR2])?;
        Ok(signals)
    }

    /// Listens for these signals, too.
    pub(super) fn add(&self, signals: &[Signal]) -> io::Result<()> {
        let mut wanted = signals.iter().filter(|signal| !self.is_ignored(**signal));
        wanted.try_for_each(|signal| self.delivery.handle().add_signal(signal.as_raw()))
    }

    /// Lets SIGTTOU suspend this process again. With `stty tostop`, a write from the background
    /// would otherwise be retried in a busy loop.
    pub(super) fn suspend_on_output(&self) -> io::Result<()> {
        if !self.is_ignored(Signal::TTOU) {
            let always = Arc::new(AtomicBool::new(true));
            signal_hook::flag::register_conditional_default(Signal::TTOU.as_raw(), always)?;
        }
        Ok(())
    }

    /// Waits for the next signal. This is cancel safe.
    pub(crate) async fn next(&mut self) -> Received {
        loop {
            self.collect();
            if let Some(received) = self.pending.pop_front() {
                return received;
            }
            // Both ends belong to `delivery`, so the socket stays open.
            let _ = self.delivery.get_read_mut().read_u8().await;
        }
    }

    /// Discards pending requests to suspend, as the system does when a process continues.
    pub(super) fn discard_suspending(&mut self) {
        self.collect();
        self.pending.retain(|received| !SUSPENDING.contains(&received.signal));
    }

    fn collect(&mut self) {
        self.pending.extend(self.delivery.pending().filter_map(|info| {
            let signal = Signal::from_named_raw(info.si_signo)?;
            let is_of_terminals =
                [Signal::INT, Signal::QUIT].contains(&signal) || SUSPENDING.contains(&signal);
            // Only Linux reliably tells a signal of a process from one of the kernel.
            let from_process = cfg!(target_os = "linux") && info.si_code <= 0;
            Some(Received { signal, from_terminal: is_of_terminals && !from_process })
        }));
    }

    fn is_ignored(&self, signal: Signal) -> bool {
        self.ignored >> (signal.as_raw() - 1) & 1 == 1
    }
}

/// The signals that a process ignores, as a bit mask, from its `/proc/self/status`.
fn ignored_in(status: &str) -> u64 {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_signals_are_read_from_proc_status() {
        let status = "Name:\tx\nSigBlk:\t0000000000000002\nSigIgn:\t0000000000001001\n";
        assert_eq!(ignored_in(status), 1 << 12 | 1);
        assert_eq!(ignored_in(""), 0);
    }
}
