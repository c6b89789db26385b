//! Writes recordings.

use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::line::{Begin, End, Line};
use super::reader::Recording;
use super::{EXTENSION, VERSION};

/// Writes the recording of one client.
#[derive(Debug)]
pub struct Recorder {
    /// `None` if the recording is in memory.
    path: Option<PathBuf>,
    target: Mutex<Target>,
}

#[derive(Debug)]
enum Target {
    File {
        file: BufWriter<File>,
        lines: u64,
    },
    Memory(Recording),
    /// A line could not be written, or the recording was taken.
    Closed,
}

impl Recorder {
    /// Creates a recording in the directory `folder`, which is created if necessary. On Unix, only
    /// the owner can read the file.
    ///
    /// # Errors
    /// The directory or the file cannot be created or written.
    pub fn begin(folder: &Path, nodes: &[String]) -> io::Result<Recorder> {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        std::fs::create_dir_all(folder)?;
        let (path, file) = loop {
            let (process, number) = (std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
            let path = folder.join(format!("client-{process}-{number}.{EXTENSION}"));
            match create(&path) {
                // An earlier process with the same id has left a file.
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                created => break (path, created?),
            }
        };
        let target = Target::File { file: BufWriter::new(file), lines: 0 };
        let recorder = Recorder { path: Some(path), target: Mutex::new(target) };
        recorder.line(Line::Begin(Begin { version: VERSION, nodes: nodes.to_vec() }))?;
        Ok(recorder)
    }

    /// Creates a recording in memory, for [`take`](Self::take).
    pub fn in_memory(nodes: &[String]) -> Recorder {
        let begin = Begin { version: VERSION, nodes: nodes.to_vec() };
        let recording = Recording { begin, lines: Vec::new(), complete: true };
        Recorder { path: None, target: Mutex::new(Target::Memory(recording)) }
    }

    /// Ends a recording in memory and returns it; `None` if it is in a file or was taken before.
    pub fn take(&self) -> Option<Recording> {
        let mut target = self.lock();
        match std::mem::replace(&mut *target, Target::Closed) {
            Target::Memory(recording) => Some(recording),
            other @ (Target::File { .. } | Target::Closed) => {
                *target = other;
                None
            }
        }
    }

    /// The path of the recording; `None` if it is in memory.
    pub fn path(&self) -> Option<&Path> {
        self.path.as_deref()
    }

    /// Writes a line.
    ///
    /// # Errors
    /// The line cannot be written. The recording ends there: later lines are discarded.
    pub fn line(&self, line: Line) -> io::Result<()> {
        self.write(|target| {
            match target {
                Target::File { file, lines } => {
                    serde_json::to_writer(&mut *file, &line)?;
                    file.write_all(b"\n")?;
                    *lines += 1;
                }
                Target::Memory(recording) => recording.lines.push(line),
                Target::Closed => {}
            }
            Ok(())
        })
    }

    /// Passes all lines to the operating system, so that they are kept if the process is killed.
    ///
    /// # Errors
    /// As for [`line`](Self::line).
    pub fn flush(&self) -> io::Result<()> {
        self.write(|target| match target {
            Target::File { file, .. } => file.flush(),
            Target::Memory(_) | Target::Closed => Ok(()),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Target> {
        self.target.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self, write: impl FnOnce(&mut Target) -> io::Result<()>) -> io::Result<()> {
        let mut target = self.lock();
        let written = write(&mut target);
        if written.is_err() {
            *target = Target::Closed;
        }
        written
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        let lines = match &*self.lock() {
            Target::File { lines, .. } => *lines,
            Target::Memory(_) | Target::Closed => return,
        };
        // If this fails, the missing end shows that the recording is incomplete.
        let _ = self.line(Line::End(End { lines })).and_then(|()| self.flush());
    }
}

fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.open(path)
}
