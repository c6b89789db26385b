//! Writes the lock traffic of each server to a log.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use leasehold_history::monitor::eviction_line;
use leasehold_history::{Event, HiddenKeys, Note, Redactor, Report, Request, SAVED_CAVEAT};

use crate::error::Error;
use crate::saved_logs;

pub(crate) struct Saver {
    folder: PathBuf,
    /// The number of servers at the start, which decides the form of all names.
    first_nodes: usize,
    keeps_values: bool,
    printable: fn(&str) -> String,
    hidden_keys: HiddenKeys,
    redactor: Redactor,
    logs: Vec<Log>,
}

struct Log {
    path: PathBuf,
    /// After an error, nothing more is written.
    file: io::Result<BufWriter<File>>,
    lines: u64,
}

impl Saver {
    pub(crate) fn create(
        folder: &Path,
        names: &[String],
        hidden_keys: HiddenKeys,
        keeps_values: bool,
        printable: fn(&str) -> String,
    ) -> Result<Saver, Error> {
        let mut saver = Saver {
            folder: folder.to_owned(),
            first_nodes: names.len(),
            keeps_values,
            printable,
            redactor: Redactor::new(hidden_keys.clone(), keeps_values),
            hidden_keys,
            logs: Vec::new(),
        };
        for name in names {
            saver.add(name);
            if let Some(Log { path, file: Err(error), .. }) =
                saver.logs.pop_if(|log| log.file.is_err())
            {
                return Err(Error::Write { path, error });
            }
        }
        Ok(saver)
    }

    /// Begins the log of the next server. An error is kept for [`finish`](Self::finish).
    pub(crate) fn add(&mut self, name: &str) {
        let path = saved_logs::path(&self.folder, self.logs.len(), self.first_nodes);
        let mut log =
            Log { file: saved_logs::create_private(&path).map(BufWriter::new), path, lines: 0 };
        let values =
            if self.keeps_values { "as they are" } else { "hashed, and keys that may be private" };
        let title = format!("leasehold 1: lock traffic of {name}, with values {values}");
        log.write(&format!("# {}\n", (self.printable)(&title)));
        self.logs.push(log);
    }

    pub(crate) fn file_names(&self) -> Vec<String> {
        self.logs.iter().map(|log| log.path.display().to_string()).collect()
    }

    pub(crate) fn next_line(&self, node: usize) -> u64 {
        self.logs[node].lines + 1
    }

    pub(crate) fn request(&mut self, node: usize, request: &Request, concerns_lock: bool) {
        let log = &mut self.logs[node];
        if concerns_lock || Note::of(request).is_some() {
            log.write(&self.redactor.write(request));
        } else if let Some(load) = self.redactor.new_script(request) {
            log.write(&self.redactor.write(&load));
        }
    }

    pub(crate) fn event(&mut self, node: usize, event: Event) {
        let log = &mut self.logs[node];
        match event {
            Event::Gap => log.write("...\n"),
            Event::Reconnected | Event::Emptied => log.write("OK\n"),
            Event::Evicted { from, until } => log.write(&(eviction_line(from, until) + "\n")),
        }
    }

    /// Ends each log with the caveats of the capture, and gives its locks their names back.
    pub(crate) fn finish(self, caveats: &[String], report: &Report) -> Result<(), Error> {
        let readable = self.hidden_keys.readable(&report.compared_keys);
        self.logs.into_iter().try_for_each(|mut log| {
            caveats.iter().for_each(|caveat| {
                log.write(&format!("{SAVED_CAVEAT}{}\n", (self.printable)(caveat)))
            });
            log.file
                .and_then(|mut file| file.flush())
                .and_then(|()| saved_logs::reveal(&log.path, &readable))
                .map_err(|error| Error::Write { path: log.path, error })
        })
    }

    /// Removes the logs of a capture that was refused, so that the same command can be tried again.
    pub(crate) fn discard(self) {
        for log in self.logs {
            // The refusal is the error to report.
            let _ = fs::remove_file(log.path);
        }
    }
}

impl Log {
    fn write(&mut self, lines: &str) {
        self.lines += lines.lines().count() as u64;
        if let Ok(file) = &mut self.file
            && let Err(error) = file.write_all(lines.as_bytes())
        {
            self.file = Err(error);
        }
    }
}
