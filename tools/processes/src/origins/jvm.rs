//! A JVM prints the stacks of its threads at SIGQUIT, and goes on.

use std::path::{Path, PathBuf};
use std::time::Duration;

use leasehold_proc_files::has_signal;
use leasehold_program_tester::{Origin, Question};
use rustix::process::Signal;
use walkdir::{DirEntry, WalkDir};

use super::inquiry::Inquiry;
use super::only;
use super::process::{Sender, eventually, hex};

/// How long a reply gets to wake its caller.
const WAKING: Duration = Duration::from_millis(200);
/// So many folders are searched for sources.
const MAX_FOLDERS: usize = 2_000;

pub(super) enum Found {
    Origin(Option<Origin>),
    /// No thread waits for the connection itself, as with Netty.
    Waiters(Waiters),
}

/// The threads that wait in a library which the user's code has called.
pub(super) struct Waiters {
    sender: Sender,
    /// Each with the origin of its call, and how often it has fallen asleep.
    threads: Vec<(u32, Origin, Option<u64>)>,
}

/// Where the user's own classes are: their sources below the current directory, once those have been listed.
#[derive(Default)]
pub(super) struct Sources(Option<Vec<PathBuf>>);

/// With `-Xrs`, a JVM does not catch the signal, and would end.
pub(super) fn runs(sender: &Sender) -> bool {
    let caught = sender.status(sender.process).map_or(0, |status| status.sigcgt);
    has_signal(caught, Signal::QUIT.as_raw()) && sender.read("maps").contains("/libjvm.so")
}

pub(super) async fn origin(inquiry: &Inquiry, sender: &Sender, sources: &mut Sources) -> Found {
    let waiter = sender.waiting_thread().await;
    let Some(stacks) = inquiry.stacks(sender, Signal::QUIT, &["\nJNI global ref"]).await else {
        return Found::Origin(None);
    };
    let folders = class_folders(sender);
    let mut threads = Vec::new();
    let mut knows_own_code = false;
    for (id, frames) in stacks.split("\n\"").filter_map(thread) {
        let own = frames
            .iter()
            .enumerate()
            .find_map(|(depth, frame)| Some((depth, sources.origin(frame, &folders)?)));
        knows_own_code |= own.is_some();
        match own {
            Some((_, origin)) if waiter == Some(id) => return Found::Origin(Some(origin)),
            Some((depth, origin)) if !frames[..depth].iter().all(|frame| is_standard(frame)) => {
                threads.push((id, origin, naps(sender, id)));
            }
            Some(_) | None => {}
        }
    }
    if threads.is_empty() {
        return Found::Origin(knows_own_code.then_some(Origin::Library));
    }
    Found::Waiters(Waiters { sender: sender.clone(), threads })
}

fn is_standard(frame: &str) -> bool {
    ["java.", "javax.", "jdk.", "sun."].iter().any(|package| frame.starts_with(package))
}

/// The system's number of a thread, and its frames. Java 19 has changed that number from hexadecimal to decimal.
fn thread(text: &str) -> Option<(u32, Vec<&str>)> {
    let id = text.split_once(" nid=")?.1.split(' ').next()?;
    let id = if id.starts_with("0x") { hex(id)?.try_into().ok()? } else { id.parse().ok()? };
    Some((id, text.lines().filter_map(|line| line.strip_prefix("\tat ")).collect()))
}

/// How often a thread has fallen asleep, if it sleeps now.
fn naps(sender: &Sender, thread: u32) -> Option<u64> {
    sender.status(thread).filter(|status| status.state.starts_with('S'))?.voluntary_ctxt_switches
}

/// The folders on the class path. Libraries come as archives.
fn class_folders(sender: &Sender) -> Vec<PathBuf> {
    let line = sender.read("cmdline");
    let path = line
        .split('\0')
        .skip_while(|word| !["-cp", "-classpath", "--class-path"].contains(word))
        .nth(1);
    path.unwrap_or(".")
        .split(':')
        .map(|it| sender.path("cwd").join(it))
        .filter(|it| it.is_dir())
        .collect()
}

impl Waiters {
    /// The origin of the one thread that sleeps until the reply comes, and no longer.
    pub(super) async fn woken_by(mut self, question: Question) -> Option<Origin> {
        drop(question.hold);
        let reply = question.reply.await.ok()?;
        self.threads
            .retain(|(id, _, before)| before.is_some() && naps(&self.sender, *id) == *before);
        (question.is_alone)().then_some(())?;
        drop(reply);
        let woken =
            || self.threads.iter().filter(|(id, _, before)| naps(&self.sender, *id) != *before);
        eventually(WAKING, || woken().next()).await;
        only(woken()).map(|(_, origin, _)| origin.clone())
    }
}

impl Sources {
    /// The line of a frame such as `shop.Cart.pay(Cart.java:7)`, if we have its source, or its class is in one of `folders`.
    fn origin(&mut self, frame: &str, folders: &[PathBuf]) -> Option<Origin> {
        let (method, place) =
            frame.strip_suffix(')').filter(|_| !is_standard(frame))?.split_once('(')?;
        let (name, line) = place.rsplit('/').next()?.split_once(':')?;
        let class = PathBuf::from(method.rsplit_once('.')?.0.replace('.', "/") + ".class");
        let in_package = class.with_file_name(name);
        let mut sources = self
            .0
            .get_or_insert_with(list_sources)
            .iter()
            .filter(|it| it.ends_with(&in_package))
            .peekable();
        let is_own =
            sources.peek().is_some() || folders.iter().any(|folder| folder.join(&class).exists());
        let file = only(sources).unwrap_or(&in_package).to_string_lossy().into_owned();
        is_own.then_some(Origin::Line { file, line: line.parse().ok()? })
    }
}

fn list_sources() -> Vec<PathBuf> {
    let is_source = |path: &Path| {
        path.extension()
            .is_some_and(|it| ["java", "kt", "scala", "groovy"].iter().any(|known| it == *known))
    };
    let is_generated = |entry: &DirEntry| {
        entry.is_hidden()
            || ["build", "target", "node_modules"].iter().any(|it| entry.file_name() == *it)
    };
    let Ok(root) = std::env::current_dir() else { return Vec::new() };
    let walk = WalkDir::new(root).into_iter();
    let mut folders = 0;
    let mut sources = Vec::new();
    for entry in walk.filter_entry(|entry| entry.depth() == 0 || !is_generated(entry)).flatten() {
        folders += usize::from(entry.file_type().is_dir());
        if folders > MAX_FOLDERS {
            break;
        }
        if is_source(entry.path()) {
            sources.push(entry.into_path());
        }
    }
    sources
}
