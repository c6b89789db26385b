//! Everything that `run` writes to standard error.
//!
//! A write can block for as long as a pipe is full or a terminal is stopped. So one thread does all
//! writes, and the thread that renews the lease and stops the job only adds to a queue.
//!
//! `tracing-appender` has such a queue, but it would drop the final message like any line of the log,
//! and it prints to standard output when it gives up.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, mem, panic, thread};

use leasehold_libc::signal_set::SignalSet;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::Identity;
use tracing_subscriber::prelude::*;

use crate::exit::guarded;
use crate::layout::{Stream, log_has_colours, printable_lines};

/// How long the process waits at its end for standard error to accept the rest.
const EXIT_WAIT: Duration = Duration::from_secs(3);

/// While this many bytes are waiting, lines of the log are dropped.
const BACKLOG_MAX: usize = 1 << 20;

static QUEUE: Mutex<Queue> = Mutex::new(Queue::new());
static QUEUE_CHANGED: Condvar = Condvar::new();

/// Runs `work`, and meanwhile writes what it prints. Afterwards, also after a panic, waits up to
/// [`EXIT_WAIT`] for the rest to be written.
///
/// # Errors
/// No thread can be started. Then `work` has not run.
pub(super) fn write_during<T>(work: impl FnOnce() -> T) -> io::Result<T> {
    thread::Builder::new().name("output".to_owned()).spawn(write_queue)?;
    // The default hook would block before the unwinding has killed the job.
    panic::set_hook(Box::new(|panic| print_error(panic)));
    let _flush = FlushOnDrop;
    Ok(work())
}

/// Prints a message of `run` itself. There are only a few, so none is dropped.
pub(super) fn print_error(message: impl fmt::Display) {
    let line = line(message);
    change_queue(|queue| queue.push(line));
}

/// Prints a message without the queue. This can block, so no lock may be held.
pub(super) fn print_directly(message: impl fmt::Display) {
    write_fully(&line(message));
}

/// Prints the log that `RUST_LOG` asks for.
pub(super) fn start_log() {
    let mut valid = Vec::new();
    let variable = std::env::var(EnvFilter::DEFAULT_ENV).unwrap_or_default();
    // `EnvFilter` would report invalid directives with `eprintln!`, which blocks or panics.
    for directive in variable.split(',').filter(|directive| !directive.is_empty()) {
        match EnvFilter::builder().parse(directive) {
            Ok(_) => valid.push(directive),
            Err(error) => print_error(format_args!("ignoring {directive:?} in RUST_LOG: {error}")),
        }
    }
    let filter = EnvFilter::builder().parse_lossy(valid.join(","));
    let log = tracing_subscriber::fmt::layer().with_writer(|| Log).log_internal_errors(false);
    let log = log.with_ansi(log_has_colours());
    // If nothing listens for warnings, the library itself prints why the first lock takes long.
    let listener = Identity::new().with_filter(LevelFilter::WARN);
    tracing_subscriber::registry().with(log.with_filter(filter)).with(listener).init();
}

fn line(message: impl fmt::Display) -> Vec<u8> {
    let text = format!("leasehold run: {}\n", printable_lines(&message.to_string()));
    guarded(&Stream::Error.fitted(&text)).into()
}

/// The lines that have not been written yet.
struct Queue {
    lines: VecDeque<Vec<u8>>,
    /// Their length, together with that of the line that is being written.
    bytes: usize,
    /// How many lines of the log were dropped after the last of `lines`.
    dropped: u64,
}

impl Queue {
    const fn new() -> Queue {
        Queue { lines: VecDeque::new(), bytes: 0, dropped: 0 }
    }

    fn push(&mut self, line: Vec<u8>) {
        self.report_dropped();
        self.bytes += line.len();
        self.lines.push_back(line);
    }

    fn push_or_drop(&mut self, line: &[u8]) {
        if self.bytes < BACKLOG_MAX {
            self.push(line.to_vec());
        } else {
            self.dropped += 1;
        }
    }

    fn report_dropped(&mut self) {
        let dropped = mem::take(&mut self.dropped);
        if dropped > 0 {
            let lines = leasehold_world::counted(dropped, "line");
            self.push(line(format_args!("standard error was blocked; dropped {lines} of the log")));
        }
    }
}

fn lock_queue() -> MutexGuard<'static, Queue> {
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn change_queue(change: impl FnOnce(&mut Queue)) {
    change(&mut lock_queue());
    QUEUE_CHANGED.notify_all();
}

fn write_queue() {
    // Otherwise, under `stty tostop`, a write from the background would suspend `run` and the job.
    SignalSet::all().block();
    loop {
        let queue = QUEUE_CHANGED.wait_while(lock_queue(), |queue| queue.lines.is_empty());
        let next = queue.unwrap_or_else(PoisonError::into_inner).lines.pop_front();
        let line = next.unwrap_or_default();
        write_fully(&line);
        change_queue(|queue| queue.bytes -= line.len());
    }
}

/// Gives up if standard error is closed or broken: there is nowhere to report that.
fn write_fully(mut bytes: &[u8]) {
    use io::ErrorKind::{Interrupted, WouldBlock};
    while !bytes.is_empty() {
        match io::stderr().write(bytes) {
            Ok(written @ 1..) => bytes = &bytes[written..],
            // The job shares the stream, and may have made it non-blocking.
            Err(error) if matches!(error.kind(), WouldBlock | Interrupted) => {
                thread::sleep(Duration::from_millis(10));
            }
            Ok(0) | Err(_) => return,
        }
    }
}

/// The writer for `tracing`, which passes each line in one call.
struct Log;

impl Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = guarded(&String::from_utf8_lossy(line));
        change_queue(|queue| queue.push_or_drop(text.as_bytes()));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct FlushOnDrop;

impl Drop for FlushOnDrop {
    fn drop(&mut self) {
        change_queue(Queue::report_dropped);
        drop(QUEUE_CHANGED.wait_timeout_while(lock_queue(), EXIT_WAIT, |queue| queue.bytes > 0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_drops_only_the_log_and_says_so_in_its_place() {
        let mut queue = Queue::new();
        queue.push_or_drop(&vec![b'.'; BACKLOG_MAX]);
        queue.push_or_drop(b"one\n");
        queue.push_or_drop(b"two\n");
        queue.push(line("the end"));
        let rest: Vec<u8> = queue.lines.into_iter().skip(1).flatten().collect();
        assert_eq!(
            String::from_utf8(rest).unwrap(),
            "leasehold run: standard error was blocked; dropped 2 lines of the log\n\
             leasehold run: the end\n"
        );
    }
}
