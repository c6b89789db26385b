//! The thread that writes the lock traffic of a proxy to a file.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use leasehold_history::{Recorder, Request};
use rustix::time::{ClockId, clock_gettime};

use super::queue::{Entry, Exchange, Queue};
use crate::{TestServerError, now};

/// Taking batches spares the proxy from waking the thread for each command.
const INTERVAL: Duration = Duration::from_millis(20);
/// How far the file stays behind, in microseconds. See [`Recorder::lines`].
const LAG: i64 = 1_000_000;
/// How long the disk may take for the rest, at the end.
const LAST_WRITE: Duration = Duration::from_secs(10);

/// Records the lock traffic of one [`Proxy`](super::Proxy), which never waits for it.
#[derive(Debug)]
pub struct Recording {
    pub(super) queue: Arc<Queue>,
    /// Dropping it ends the thread.
    stop: mpsc::Sender<()>,
    written: mpsc::Receiver<io::Result<BTreeSet<Vec<u8>>>>,
}

/// What a finished [`Recording`] lacks.
#[derive(Debug)]
#[non_exhaustive]
pub struct Recorded {
    /// The number of commands that were left out because writing had fallen behind.
    pub dropped: u64,
    /// Whether commands were left out because their connection could not be followed.
    pub has_unreadable: bool,
    /// The keys whose token a command has compared, or the error at which the file ends.
    pub written: io::Result<BTreeSet<Vec<u8>>>,
}

/// Something that a [`Recording`] reports as soon as it knows, and only once.
#[derive(Debug)]
pub enum Trouble<'a> {
    /// Writing has fallen behind, so commands are left out.
    Behind,
    /// Nothing more is written.
    Failed(&'a io::Error),
}

impl Recording {
    /// Starts to write to `file`, always whole lines. `report` is called on the recording's thread.
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn start(
        recorder: Recorder,
        file: impl Write + Send + 'static,
        report: impl Fn(Trouble<'_>) + Send + 'static,
    ) -> Result<Recording, TestServerError> {
        let (queue, entries) = Queue::new();
        let queue = Arc::new(queue);
        let (stop, stopped) = mpsc::channel();
        let (result, written) = mpsc::channel();
        let writer =
            Writer { queue: Arc::clone(&queue), entries, stopped, clock: WallClock::new() };
        let run = move || {
            let written = writer.run(recorder, file, &report);
            // This fails if nobody waits for the end.
            let _ = result.send(written.inspect_err(|error| report(Trouble::Failed(error))));
        };
        let thread = thread::Builder::new().name("recording".to_owned()).spawn(run);
        thread.map_err(TestServerError::system("starting the thread of a recording"))?;
        Ok(Recording { queue, stop, written })
    }

    /// Writes the rest. Drop the proxy first, so that requests without a reply are included.
    pub fn finish(self) -> Recorded {
        drop(self.stop);
        let silent = |_| Err(io::Error::other(format!("no progress within {LAST_WRITE:?}")));
        Recorded {
            written: self.written.recv_timeout(LAST_WRITE).unwrap_or_else(silent),
            dropped: self.queue.dropped.load(Relaxed),
            has_unreadable: self.queue.has_unreadable.load(Relaxed),
        }
    }
}

struct Writer {
    queue: Arc<Queue>,
    entries: mpsc::Receiver<Entry>,
    stopped: mpsc::Receiver<()>,
    clock: WallClock,
}

impl Writer {
    fn run(
        self,
        mut recorder: Recorder,
        mut file: impl Write,
        report: &impl Fn(Trouble<'_>),
    ) -> io::Result<BTreeSet<Vec<u8>>> {
        file.write_all(Recorder::header().as_bytes())?;
        recorder.start(self.clock.micros_at_start);
        let mut is_behind = false;
        loop {
            let is_last =
                self.stopped.recv_timeout(INTERVAL) != Err(mpsc::RecvTimeoutError::Timeout);
            let started = self.clock.micros(now());
            for entry in self.entries.try_iter() {
                // Under constant load the queue is never empty.
                if self.add(entry, &mut recorder) > started && !is_last {
                    break;
                }
            }
            if !is_behind && self.queue.dropped.load(Relaxed) > 0 {
                is_behind = true;
                report(Trouble::Behind);
            }
            if is_last {
                let (lines, compared_keys) = recorder.finish(started);
                file.write_all(lines.as_bytes())?;
                return file.flush().map(|()| compared_keys);
            }
            file.write_all(recorder.lines(started - LAG).as_bytes())?;
        }
    }

    /// Returns the time of the entry.
    fn add(&self, entry: Entry, recorder: &mut Recorder) -> i64 {
        let (Entry::Exchange(Exchange { at, .. }) | Entry::Gap(at) | Entry::Reconnected(at)) =
            entry;
        let at = self.clock.micros(at);
        match entry {
            Entry::Exchange(Exchange { command, reply, client, database, since, .. }) => {
                let mut request = Request::default();
                request.at = at;
                request.leeway = (at - self.clock.micros(since)).max(0);
                request.client = client.to_string().into_bytes();
                request.reply = reply;
                request.push(database, &command.words);
                recorder.request(request);
            }
            Entry::Gap(_) => recorder.gap(at),
            Entry::Reconnected(_) => recorder.reconnected(at),
        }
        at
    }
}

/// The time since 1970, without the jumps of the system's clock.
struct WallClock {
    started: Instant,
    micros_at_start: i64,
}

impl WallClock {
    fn new() -> WallClock {
        let time = clock_gettime(ClockId::Realtime);
        WallClock {
            started: now(),
            micros_at_start: time.tv_sec * 1_000_000 + time.tv_nsec / 1_000,
        }
    }

    fn micros(&self, at: Instant) -> i64 {
        self.micros_at_start + at.saturating_duration_since(self.started).as_micros() as i64
    }
}
