//! The part of a run that answers where its requests come from.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;
use std::{fs, io};

use leasehold_program_tester::{Origin, Question, RequestId};
use rustix::process::{Signal, kill_process};
use tokio::sync::{Mutex, mpsc};
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::process::{Sender, eventually};
use super::{Answer, go, jvm, node, parse, python};
use crate::worker::{Message, send};

/// How long a runtime gets to answer.
pub(super) const PATIENCE: Duration = Duration::from_secs(3);
/// How long bytes that are under way get to arrive.
const SETTLING: Duration = Duration::from_millis(2);

pub(crate) struct Inquiry {
    /// Has the files that runtimes load, and their notes.
    folder: PathBuf,
    /// The request to ask about if only one can be.
    first: RequestId,
    /// What the program has printed since it was told to print its stacks.
    output: RefCell<Option<Vec<u8>>>,
    /// Is held while a runtime is asked.
    turn: Mutex<()>,
}

impl Inquiry {
    pub(crate) fn new(folder: PathBuf, first: RequestId) -> io::Result<Rc<Inquiry>> {
        python::install(&folder)?;
        node::install(&folder)?;
        Ok(Rc::new(Inquiry { folder, first, output: RefCell::default(), turn: Mutex::default() }))
    }

    /// Sets the variables with which a command can be asked.
    pub(crate) fn prepare(&self, command: &mut Command) {
        python::prepare(&self.folder, command);
        node::prepare(&self.folder, command);
        command.env("GOTRACEBACK", "all");
    }

    /// Takes note of the program's output, in which Go and the JVM print their stacks.
    pub(crate) fn overhear(&self, bytes: &[u8]) {
        self.output.borrow_mut().iter_mut().for_each(|output| output.extend(bytes));
    }

    /// Waits for an answer that is under way. A Go program gives it as it dies, which ends the run.
    pub(crate) async fn finish(&self) {
        drop(self.turn.lock().await);
    }

    pub(crate) async fn answer(self: Rc<Self>, mut questions: mpsc::UnboundedReceiver<Question>) {
        let mut senders = BTreeMap::new();
        let mut known_notes = BTreeMap::new();
        let mut sources = jvm::Sources::default();
        while let Some(question) = questions.recv().await {
            let _turn = self.turn.lock().await;
            let sender =
                senders.entry(question.ports).or_insert_with(|| Sender::of(question.ports));
            let request = question.request;
            let tell = |answer| send(&Message::Located(answer));
            let origin = match sender {
                None => None,
                Some(sender) if self.file(sender, "notes").exists() => {
                    let notes = self.notes(sender, &format!("port {}", question.ports.client));
                    // A note is about one write. If there is no new one, this write has passed the script by.
                    let is_new =
                        known_notes.insert(question.ports, notes.len()) != Some(notes.len());
                    match notes.last().filter(|note| is_new && *note != python::OF_THREAD) {
                        Some(note) => parse(note),
                        None => python::origin(&self, sender).await,
                    }
                }
                Some(sender) if jvm::runs(sender) => {
                    match jvm::origin(&self, sender, &mut sources).await {
                        jvm::Found::Origin(origin) => origin,
                        jvm::Found::Waiters(waiters) => {
                            spawn_local(async move {
                                tell(Answer::About(request, waiters.woken_by(question).await))
                            });
                            continue;
                        }
                    }
                }
                Some(sender) if go::runs(sender) => {
                    tell(Answer::OnlyOne);
                    if request != self.first {
                        continue;
                    }
                    go::origin(&self, sender).await
                }
                Some(_) => {
                    tell(Answer::Unsupported);
                    continue;
                }
            };
            tell(Answer::About(request, if_alone(origin, &question).await));
        }
    }

    /// A file of the script that Python or Node has loaded.
    pub(super) fn file(&self, sender: &Sender, extension: &str) -> PathBuf {
        self.folder.join(format!("{}.{extension}", sender.process))
    }

    /// What that script has noted about a subject, in order. Each note is a line with the subject, a tab and an origin.
    pub(super) fn notes(&self, sender: &Sender, subject: &str) -> Vec<String> {
        let notes = fs::read_to_string(self.file(sender, "notes")).unwrap_or_default();
        let lines = notes.split_inclusive('\n');
        lines
            .filter_map(|line| line.strip_prefix(subject)?.strip_prefix('\t')?.strip_suffix('\n'))
            .map(str::to_owned)
            .collect()
    }

    /// Sends the signal that makes a runtime print its stacks, and returns them once one of their last words has come.
    pub(super) async fn stacks(
        &self,
        sender: &Sender,
        signal: Signal,
        endings: &[&str],
    ) -> Option<String> {
        self.output.replace(Some(Vec::new()));
        kill_process(sender.process, signal).ok()?;
        let text = eventually(PATIENCE, || {
            let text = String::from_utf8_lossy(self.output.borrow().as_ref()?).into_owned();
            endings.iter().any(|ending| text.contains(ending)).then_some(text)
        });
        let text = text.await;
        self.output.take();
        text
    }
}

/// Drops an origin that may be that of another request on the same connection.
async fn if_alone(origin: Option<Origin>, question: &Question) -> Option<Origin> {
    sleep(SETTLING).await;
    origin.filter(|_| (question.is_alone)())
}

/// The value that a command would get for a variable.
pub(super) fn inherited(command: &Command, name: &str) -> String {
    let own = command.get_envs().find(|(own, _)| *own == name).and_then(|(_, value)| value);
    own.map(|value| value.to_string_lossy().into_owned())
        .or_else(|| std::env::var(name).ok())
        .unwrap_or_default()
}
