//! Writes the lock traffic of each server to a log.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use leasehold_history::monitor::eviction_line;
use leasehold_history::{Event, Note, Redactor, Request, SAVED_CAVEAT, monitor};

use crate::exit::{Failure, check_writable};
use crate::layout::printable;

pub(super) struct Saver {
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
    /// Another file in the folder would count as a server in `diagnose DIR/*`.
    pub(super) fn check(folder: &Path) -> Result<(), Failure> {
        if folder.read_dir().is_ok_and(|mut entries| entries.next().is_some()) {
            return Err(Failure::Argument(format!(
                "--save {}: it is not empty; name a new directory",
                folder.display()
            )));
        }
        check_writable(folder)
    }

    pub(super) fn create(
        folder: &Path,
        names: &[String],
        keeps_values: bool,
    ) -> Result<Saver, Failure> {
        // So that a shell lists the files in the order of the nodes.
        let digits = if names.len() > 10 { 2 } else { 1 };
        let create = |(node, name): (usize, &String)| {
            let path = folder.join(format!("node{node:0digits$}.log"));
            let file = fs::create_dir_all(folder)
                .and_then(|()| File::options().write(true).create_new(true).mode(0o600).open(&path))
                .map_err(|error| Failure::Write { path: path.clone(), error })?;
            let mut log = Log { path, file: Ok(BufWriter::new(file)), lines: 0 };
            let values = if keeps_values { "as they are" } else { "hashed" };
            log.comment(&format!("leasehold 1: lock traffic of {name}, with values {values}"));
            Ok(log)
        };
        let logs = names.iter().enumerate().map(create).collect::<Result<_, Failure>>()?;
        let random = || u128::from(RandomState::new().hash_one(0));
        Ok(Saver { redactor: Redactor::new((random() << 64) | random(), keeps_values), logs })
    }

    pub(super) fn file_names(&self) -> Vec<String> {
        self.logs.iter().map(|log| log.path.display().to_string()).collect()
    }

    pub(super) fn next_line(&self, node: usize) -> u64 {
        self.logs[node].lines + 1
    }

    pub(super) fn request(&mut self, node: usize, request: &Request, concerns_lock: bool) {
        let log = &mut self.logs[node];
        if concerns_lock {
            log.write(&self.redactor.write(request));
        } else if Note::of(request).is_some() {
            log.write(&monitor::write(request, |_, _, word| word.to_vec()));
        } else if let Some(load) = self.redactor.new_script(request) {
            log.write(&self.redactor.write(&load));
        }
    }

    pub(super) fn event(&mut self, node: usize, event: Event) {
        let log = &mut self.logs[node];
        match event {
            Event::Gap => log.write("...\n"),
            Event::Reconnected | Event::Emptied => log.write("OK\n"),
            Event::Evicted { from, until } => log.write(&(eviction_line(from, until) + "\n")),
        }
    }

    /// Ends each log with the caveats of the capture.
    pub(super) fn finish(self, caveats: &[String]) -> Result<(), Failure> {
        self.logs.into_iter().try_for_each(|mut log| {
            caveats
                .iter()
                .for_each(|caveat| log.write(&format!("{SAVED_CAVEAT}{}\n", printable(caveat))));
            log.file
                .and_then(|mut file| file.flush())
                .map_err(|error| Failure::Write { path: log.path, error })
        })
    }

    /// Removes the logs of a capture that was refused, so that the same command can be tried again.
    pub(super) fn discard(self) {
        for log in self.logs {
            // The refusal is the error to report.
            let _ = fs::remove_file(log.path);
        }
    }
}

impl Log {
    fn comment(&mut self, text: &str) {
        self.write(&format!("# {}\n", printable(text)));
    }

    fn write(&mut self, lines: &str) {
        self.lines += lines.lines().count() as u64;
        if let Ok(file) = &mut self.file
            && let Err(error) = file.write_all(lines.as_bytes())
        {
            self.file = Err(error);
        }
    }
}
