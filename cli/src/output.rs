//! Writes the program's files, and destroys nothing.
//!
//! Before its work, a command calls [`check_files`] or [`check_folder`] for the paths that the user
//! has named. Afterwards, it calls [`write()`]. Files that the user has not named go through [`results`].
//! Logs, which grow, begin in `leasehold-capture`.

mod kind;
pub(crate) mod results;

use std::fs::{self, File, Metadata};
use std::io::{self, Write};
#[cfg(unix)]
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

pub(crate) use kind::Kind;
use same_file::Handle;

use crate::exit::Failure;
use crate::secrets::masked;

/// How long a named pipe may be without a reader.
const READER_TIMEOUT: Duration = Duration::from_secs(5);

/// The longest chain of symbolic links that Linux follows.
const MAX_LINKS: usize = 40;

/// What a path leads to.
enum Target {
    /// A regular file, or the place for one, after all symbolic links.
    File(PathBuf),
    /// A pipe, or a device such as a terminal. Reading it could block.
    Stream,
    /// The file into which the shell has redirected standard output or standard error.
    Redirected(Handle),
}

impl Target {
    fn of(path: &Path) -> io::Result<Target> {
        match path.metadata() {
            Ok(found) if found.is_file() => {
                let file = Handle::from_path(path).ok();
                let mut own = [Handle::stdout(), Handle::stderr()].into_iter().flatten();
                let own = own.find(|stream| Some(stream) == file.as_ref());
                Ok(own.map_or_else(|| Target::File(after_links(path)), Target::Redirected))
            }
            Ok(found) if found.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
            #[cfg(unix)]
            Ok(found) if found.file_type().is_block_device() => {
                Err(io::Error::other("it is a disk"))
            }
            Ok(_) => Ok(Target::Stream),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Ok(Target::File(after_links(path)))
            }
            Err(error) => Err(error),
        }
    }
}

/// Like `canonicalize`, but the file need not exist.
fn after_links(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        let Ok(next) = path.read_link() else { break };
        path = folder_of(&path).join(next);
    }
    match (folder_of(&path).canonicalize(), path.file_name()) {
        (Ok(folder), Some(name)) => folder.join(name),
        _ => std::path::absolute(&path).unwrap_or(path),
    }
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn failed(path: &Path) -> impl Fn(io::Error) -> Failure {
    |error| Failure::Write { path: path.to_owned(), error }
}

/// Checks the files that options name. Each may only replace a file of its kind, so that
/// `--junit *.toml` costs no description, and no two may be the same.
pub(crate) fn check_files(options: &[(&str, Option<&Path>, Kind)]) -> Result<(), Failure> {
    let mut earlier: Vec<(&str, PathBuf)> = Vec::new();
    for &(option, path, kind) in options {
        let Some(path) = path else { continue };
        let Target::File(file) = Target::of(path).map_err(failed(path))? else { continue };
        let name = path.display();
        if let Some((other, _)) = earlier.iter().find(|(_, other)| *other == file) {
            return Err(Failure::Argument(format!(
                "{option} {name}: {other} names it, too; name another file"
            )));
        }
        if !kind.may_replace(&file).map_err(failed(path))? {
            return Err(Failure::Argument(format!(
                "{option} would replace {name}, which {}; name another file",
                kind.objection()
            )));
        }
        try_creating_in(folder_of(&file)).map_err(failed(path))?;
        earlier.push((option, file));
    }
    Ok(())
}

/// Checks that files can be written to `folder`, which need not exist yet.
pub fn check_folder(folder: &Path) -> Result<(), Failure> {
    try_creating_in(folder).map_err(failed(folder))
}

fn try_creating_in(folder: &Path) -> io::Result<()> {
    // An empty path is the current directory.
    let absolute = std::path::absolute(Path::new(".").join(folder))?;
    let existing = absolute.ancestors().find(|ancestor| ancestor.exists());
    existing.map(tempfile::NamedTempFile::new_in).transpose().map(drop)
}

/// Whether an earlier run may have left a file of this kind at `path`.
pub(crate) fn has_earlier(path: &Path, kind: Kind) -> bool {
    matches!(Target::of(path), Ok(Target::File(file))
        if file.exists() && kind.may_replace(&file).unwrap_or(false))
}

/// Writes `text` to `path`, without secrets. Links, pipes and devices stay what they are.
pub fn write(path: &Path, text: &str) -> Result<(), Failure> {
    let text = masked(text);
    let written = Target::of(path).and_then(|target| match target {
        Target::File(file) => {
            check_link(path, &file, &text)?;
            replace(&file, text.as_bytes())
        }
        Target::Stream => open_stream(path)?.write_all(text.as_bytes()),
        Target::Redirected(stream) => stream.as_file().write_all(text.as_bytes()),
    });
    written.map_err(failed(path))
}

/// Within a folder, the program chooses the names, and a link there could lead to any file.
fn check_link(path: &Path, file: &Path, text: &str) -> io::Result<()> {
    if !path.is_symlink()
        || path.file_name() == file.file_name()
        || Kind::of(text).may_replace(file)?
    {
        return Ok(());
    }
    Err(io::Error::other(format!("it links to {}, a file of another kind", file.display())))
}

/// Opening a named pipe blocks until somebody reads it.
fn open_stream(path: &Path) -> io::Result<File> {
    let (sender, opened) = mpsc::channel();
    let path = path.to_owned();
    std::thread::spawn(move || sender.send(File::options().write(true).open(path)));
    opened.recv_timeout(READER_TIMEOUT).map_err(|_| io::Error::other("nobody reads this pipe"))?
}

/// Replaces a regular file atomically. If it already has this content, it keeps its modification
/// time, so that build tools do not rebuild what depends on it.
fn replace(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let old = file.metadata().ok();
    let has_same_size = old.as_ref().is_some_and(|old| old.len() == bytes.len() as u64);
    if has_same_size && fs::read(file).is_ok_and(|old| old == bytes) {
        return Ok(());
    }
    fs::create_dir_all(folder_of(file))?;
    let mut builder = tempfile::Builder::new();
    #[cfg(unix)]
    builder.permissions(PermissionsExt::from_mode(0o644));
    let mut new = builder.tempfile_in(folder_of(file))?;
    if let Some(old) = old {
        keep_access(new.as_file(), &old);
    }
    new.write_all(bytes)?;
    new.persist(file).map(drop).map_err(|error| error.error)
}

/// As far as possible: only root may give a file away, and some file systems have no permissions.
fn keep_access(new: &File, old: &Metadata) {
    #[cfg(unix)]
    let _ = fchown(new, Some(old.uid()), Some(old.gid()));
    let _ = new.set_permissions(old.permissions());
}
