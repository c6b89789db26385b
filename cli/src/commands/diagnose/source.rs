//! A file or a pipe that can be read more than once.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use indicatif::ProgressBar;
use leasehold_history::monitor::Input;
use tempfile::SpooledTempFile;

use super::unpack::{self, Packing};

/// The start of a pipe is kept in memory, and then in a temporary file without a name.
const IN_MEMORY: usize = 1 << 20;
/// No more of a pipe is kept, unless its form is known to need that.
const KEPT_UNASKED: u64 = 64 << 20;

pub(super) struct Source {
    name: String,
    bytes: Bytes,
    is_optional: bool,
    progress: ProgressBar,
    /// Whether it is compressed, and ends too early.
    pub(super) is_cut: Cell<bool>,
}

enum Bytes {
    File(PathBuf),
    Pipe(RefCell<Pipe>),
}

struct Pipe {
    /// `None` after its end, which a terminal reports only once.
    rest: Option<Box<dyn Read>>,
    /// All that has been read, unless that was too much.
    copy: Option<SpooledTempFile>,
    length: u64,
    is_kept: bool,
}

impl Source {
    /// `-` is the standard input.
    pub(super) fn new(
        path: &Path,
        is_optional: bool,
        progress: &ProgressBar,
    ) -> io::Result<Source> {
        let pipe = |rest: Box<dyn Read>| {
            let copy = Some(SpooledTempFile::new(IN_MEMORY));
            Bytes::Pipe(RefCell::new(Pipe { rest: Some(rest), copy, length: 0, is_kept: false }))
        };
        let bytes = if is_stdin(path) {
            pipe(Box::new(io::stdin()))
        } else if path.metadata()?.is_file() {
            Bytes::File(path.to_owned())
        } else {
            pipe(Box::new(File::open(path)?))
        };
        Ok(Source {
            name: name(path),
            bytes,
            is_optional,
            progress: progress.clone(),
            is_cut: Cell::new(false),
        })
    }

    fn raw(&self, offset: u64) -> io::Result<Box<dyn Read + '_>> {
        Ok(match &self.bytes {
            Bytes::File(path) => {
                let mut file = File::open(path)?;
                file.seek(SeekFrom::Start(offset))?;
                Box::new(self.progress.wrap_read(file))
            }
            Bytes::Pipe(pipe) => Box::new(self.progress.wrap_read(PipeReader { pipe, offset })),
        })
    }
}

impl Input for Source {
    fn name(&self) -> &str {
        &self.name
    }

    fn open(&self, offset: u64) -> io::Result<Box<dyn Read + '_>> {
        let packing = Packing::of(self.raw(0)?)?;
        if packing.is_plain() {
            return self.raw(offset);
        }
        let mut text = unpack::text(self.raw(0)?, packing, &self.is_cut);
        io::copy(&mut (&mut text).take(offset), &mut io::sink())?;
        Ok(text)
    }

    fn is_optional(&self) -> bool {
        self.is_optional
    }

    fn keep(&self) -> bool {
        // How often the logs will be read is not known.
        self.progress.unset_length();
        let Bytes::Pipe(pipe) = &self.bytes else { return true };
        let mut pipe = pipe.borrow_mut();
        pipe.is_kept = true;
        pipe.copy.is_some()
    }
}

struct PipeReader<'a> {
    pipe: &'a RefCell<Pipe>,
    offset: u64,
}

impl Read for PipeReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.pipe.borrow_mut().read_at(self.offset, buffer)?;
        self.offset += length as u64;
        Ok(length)
    }
}

impl Pipe {
    fn read_at(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        if offset < self.length {
            let copy = self.copy.as_mut().ok_or_else(|| {
                unpack::invalid("its start is needed again, but could not be kept; save it to a file, and name that")
            })?;
            copy.seek(SeekFrom::Start(offset))?;
            return copy.read(buffer);
        }
        let Some(rest) = self.rest.as_mut().filter(|_| !buffer.is_empty()) else { return Ok(0) };
        let length = rest.read(buffer)?;
        if length == 0 {
            self.rest = None;
        }
        self.length += length as u64;
        let has_room = self.is_kept || self.length <= KEPT_UNASKED;
        // An ordinary log needs no copy, so a full disk is no error yet.
        self.copy.take_if(|copy| {
            !has_room
                || copy
                    .seek(SeekFrom::End(0))
                    .and_then(|_| copy.write_all(&buffer[..length]))
                    .is_err()
        });
        Ok(length)
    }
}

pub(super) fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
}

pub(super) fn name(path: &Path) -> String {
    if is_stdin(path) { "stdin".to_owned() } else { path.to_string_lossy().into_owned() }
}
