//! The signals that this process receives.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use leasehold_libc::signal_set::hang_up;
use leasehold_proc_files as proc_files;
use rustix::process::Signal;
use signal_hook::iterator::backend::SignalDelivery;
use signal_hook::iterator::exfiltrator::{SignalOnly, WithRawSiginfo};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tokio::sync::mpsc::{self, UnboundedReceiver};

use super::fault_signals;

/// The signals that ask a job to end.
pub const ENDING: [Signal; 4] = [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT];

/// The signals of job control: Ctrl-Z, and use of the terminal from the background.
pub const SUSPENDING: [Signal; 3] = [Signal::TSTP, Signal::TTIN, Signal::TTOU];

/// The signals whose meaning is up to the job.
const USER_DEFINED: [Signal; 2] = [Signal::USR1, Signal::USR2];

/// The other signals that end a process by default and can have a handler, except those that only
/// report a failed write: SIGPIPE and SIGXFSZ.
fn fatal_signals() -> Vec<i32> {
    let everywhere = [libc::SIGABRT, libc::SIGALRM, libc::SIGPROF, libc::SIGVTALRM, libc::SIGXCPU];
    let signals = everywhere.into_iter();
    #[cfg(target_os = "linux")]
    let signals = signals
        .chain([libc::SIGIO, libc::SIGPWR, libc::SIGSTKFLT])
        .chain(libc::SIGRTMIN()..=libc::SIGRTMAX());
    signals.collect()
}

/// A signal that has arrived.
#[derive(Clone, Copy)]
pub enum Received {
    /// It is forwarded.
    ForJob {
        /// The signal to forward.
        signal: Signal,
        /// Whether the terminal has sent it, and so to the whole process group of `run`.
        from_terminal: bool,
    },
    /// The signal with this number would have ended `run`. Forwarding it might not end the job: many
    /// runtimes ignore such signals, or use them for themselves.
    Fatal(i32),
}

impl Received {
    /// The number of the signal on this system.
    pub fn number(self) -> i32 {
        match self {
            Received::ForJob { signal, .. } => signal.as_raw(),
            Received::Fatal(number) => number,
        }
    }

    /// Whether it is one of [`SUSPENDING`].
    pub fn is_suspending(self) -> bool {
        matches!(self, Received::ForJob { signal, .. } if SUSPENDING.contains(&signal))
    }
}

/// Wakes a task when one of some signals arrives, even if it was ignored before.
pub struct Arrivals(SignalDelivery<UnixStream, SignalOnly>);

impl Arrivals {
    /// Starts to listen. From now on these signals no longer end this process.
    pub fn of(signals: &[Signal]) -> io::Result<Arrivals> {
        let (read, write) = UnixStream::pair()?;
        let numbers = signals.iter().map(|signal| signal.as_raw());
        SignalDelivery::with_pipe(read, write.into_std()?, SignalOnly, numbers).map(Arrivals)
    }

    /// Listens for Ctrl-C, SIGTERM, and a hang-up unless that is ignored.
    pub fn of_requests_to_end() -> io::Result<Arrivals> {
        let hang_up = hang_up().and_then(Signal::from_named_raw);
        Arrivals::of(&Vec::from_iter([Signal::INT, Signal::TERM].into_iter().chain(hang_up)))
    }

    /// Waits until a signal has arrived since the last call. This is cancel safe.
    pub async fn next(&mut self) {
        // Each signal writes a byte. Both ends belong to the delivery, so the socket stays open.
        let _ = self.0.get_read_mut().read(&mut [0; 64]).await;
    }
}

/// The signals that would end or suspend this process. Those that were ignored when it started, as
/// with `nohup`, remain ignored.
pub struct Signals {
    delivery: SignalDelivery<UnixStream, WithRawSiginfo>,
    pending: VecDeque<Received>,
    /// Closed until [`add_faults`](Self::add_faults).
    faults: UnboundedReceiver<i32>,
    /// The mask of the signals that this process ignored before it had any of these handlers.
    ignored: u64,
}

impl Signals {
    /// Starts to listen. From now on these signals no longer end this process.
    pub fn listen() -> io::Result<Signals> {
        let ignored = proc_files::status(&"self").map_or(0, |status| status.sigign);
        let (read, write) = UnixStream::pair()?;
        let write = write.into_std()?;
        let delivery = SignalDelivery::with_pipe(read, write, WithRawSiginfo, [0_i32; 0])?;
        let faults = mpsc::unbounded_channel().1;
        let signals = Signals { delivery, pending: VecDeque::new(), faults, ignored };
        signals.add(&ENDING)?;
        signals.add(&USER_DEFINED)?;
        for number in fatal_signals() {
            // Emulators reserve some real-time signals.
            let _ = signals.add_number(number);
        }
        if !signals.is_ignored(libc::SIGXFSZ) {
            // A write to a file that is too large now only fails, like one to a closed pipe.
            signal_hook::flag::register(libc::SIGXFSZ, Arc::default())?;
        }
        Ok(signals)
    }

    /// Listens for these signals, too.
    pub fn add(&self, signals: &[Signal]) -> io::Result<()> {
        signals.iter().try_for_each(|signal| self.add_number(signal.as_raw()))
    }

    /// Listens for the signals of faults, such as SIGSEGV, too.
    pub fn add_faults(&mut self) -> io::Result<()> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.faults = receiver;
        fault_signals::listen(sender)
    }

    fn add_number(&self, number: i32) -> io::Result<()> {
        if self.is_ignored(number) { Ok(()) } else { self.delivery.handle().add_signal(number) }
    }

    /// Waits for the next signal. This is cancel safe.
    pub async fn next(&mut self) -> Received {
        loop {
            self.collect();
            if let Some(received) = self.pending.pop_front() {
                return received;
            }
            tokio::select! {
                // Both ends belong to `delivery`, so the socket stays open.
                _ = self.delivery.get_read_mut().read_u8() => {}
                Some(number) = self.faults.recv() => if !self.is_ignored(number) {
                    return Received::Fatal(number);
                },
            }
        }
    }

    /// Discards pending requests to suspend, as the system does when a process continues.
    pub fn discard_suspending(&mut self) {
        self.collect();
        self.pending.retain(|received| !received.is_suspending());
    }

    /// Whether a request to end has come that [`next`](Self::next) has not returned yet.
    pub fn has_pending_ending(&mut self) -> bool {
        self.collect();
        self.pending
            .iter()
            .any(|it| matches!(it, Received::ForJob { signal, .. } if ENDING.contains(signal)))
    }

    fn collect(&mut self) {
        self.pending.extend(self.delivery.pending().map(|info| {
            let mut for_job = ENDING.into_iter().chain(SUSPENDING).chain(USER_DEFINED);
            let Some(signal) = for_job.find(|signal| signal.as_raw() == info.si_signo) else {
                return Received::Fatal(info.si_signo);
            };
            let is_of_terminals =
                [Signal::INT, Signal::QUIT].contains(&signal) || SUSPENDING.contains(&signal);
            // Only Linux reliably tells a signal of a process from one of the kernel.
            let from_process = cfg!(target_os = "linux") && info.si_code <= 0;
            Received::ForJob { signal, from_terminal: is_of_terminals && !from_process }
        }));
    }

    fn is_ignored(&self, number: i32) -> bool {
        proc_files::has_signal(self.ignored, number)
    }
}
