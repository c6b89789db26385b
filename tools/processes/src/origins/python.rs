//! Makes Python load `python.py`, and asks that about a thread.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use leasehold_program_tester::Origin;

use super::inquiry::{Inquiry, PATIENCE, inherited};
use super::parse;
use super::process::{Sender, eventually};

/// The note on a write whose thread must be asked.
pub(super) const OF_THREAD: &str = "thread";

/// A start script may replace `PYTHONPATH`. So the script is in the user's site directory too, whose name has the version.
pub(super) fn install(folder: &Path) -> io::Result<()> {
    let site = folder.join("lib/python/site-packages");
    fs::create_dir_all(&site)?;
    fs::write(folder.join("sitecustomize.py"), include_str!("python.py"))?;
    symlink(folder.join("sitecustomize.py"), site.join("usercustomize.py"))?;
    (8..30).try_for_each(|minor| symlink("python", folder.join(format!("lib/python3.{minor}"))))
}

pub(super) fn prepare(folder: &Path, command: &mut Command) {
    let [path, base] = ["PYTHONPATH", "PYTHONUSERBASE"].map(|name| inherited(command, name));
    let separator = if path.is_empty() { "" } else { ":" };
    command.env("PYTHONPATH", format!("{}{separator}{path}", folder.display()));
    command.env("PYTHONUSERBASE", folder).env("LEASEHOLD_USER_BASE", base);
}

/// The origin of a request whose thread waits for the reply. That may be in a driver that is written in C.
pub(super) async fn origin(inquiry: &Inquiry, sender: &Sender) -> Option<Origin> {
    static QUESTIONS: AtomicU32 = AtomicU32::new(0);
    // With both ends open, a pipe does not wait for its reader.
    let mut pipe =
        File::options().read(true).write(true).open(inquiry.file(sender, "questions")).ok()?;
    let subject =
        format!("{} {}", QUESTIONS.fetch_add(1, Ordering::Relaxed), sender.waiting_thread().await?);
    pipe.write_all(subject.as_bytes()).ok()?;
    parse(&eventually(PATIENCE, || inquiry.notes(sender, &subject).pop()).await?)
}
