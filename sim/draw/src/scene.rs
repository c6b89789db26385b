//! What a diagram shows. Unlike the world's types, these don't depend on the number of nodes and
//! clients.

use leasehold_protocol::{Answer, Command};
use leasehold_world::LockFailure;

use crate::annotations::Annotations;
use crate::shapes::{BROWN_BACKGROUND, RED_BACKGROUND, WHITE};

/// A vertical line of the diagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    Client(u8),
    Node(u8),
}

/// A replayed trace.
#[derive(Clone, Debug)]
pub(crate) struct Scene {
    pub(crate) clients: u8,
    pub(crate) nodes: u8,
    /// Whether time is in the model checker's ticks instead of microseconds.
    pub(crate) in_ticks: bool,
    pub(crate) ttl: i64,
    /// The step of the main failure.
    pub(crate) main_step: Option<usize>,
    pub(crate) steps: Vec<SceneStep>,
    /// In sending order.
    pub(crate) messages: Vec<Message>,
    /// Ordered by start.
    pub(crate) bars: Vec<Bar>,
    pub(crate) annotations: Annotations,
}

impl Scene {
    /// Whether the main failure happens in `step`.
    pub(crate) fn breaks_in(&self, step: usize) -> bool {
        self.main_step == Some(step)
    }

    /// The messages that are sent in `step`.
    pub(crate) fn sent_in(&self, step: usize) -> &[Message] {
        let start = self.messages.partition_point(|message| message.sent < step);
        let end = self.messages.partition_point(|message| message.sent <= step);
        &self.messages[start..end]
    }

    /// The message whose command or reply arrives in `step`.
    pub(crate) fn delivered_in(&self, step: usize) -> Option<&Message> {
        self.steps[step].delivered.map(|index| &self.messages[index])
    }

    /// Whether `client` believes that it holds the lock, before or after `step`.
    pub(crate) fn believes(&self, client: u8, step: usize) -> bool {
        self.steps[step.saturating_sub(1)..=step]
            .iter()
            .any(|step| step.believers.contains(&client))
    }

    pub(crate) fn background(&self, step: usize) -> &'static str {
        let broken = self.steps.get(step).is_some_and(|step| !step.failures.is_empty());
        match (self.breaks_in(step), broken) {
            (true, _) => RED_BACKGROUND,
            (false, true) => BROWN_BACKGROUND,
            (false, false) => WHITE,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct SceneStep {
    /// The first client's clock after the step.
    pub(crate) clock: i64,
    /// How far that clock advanced, if the step only lets time pass.
    pub(crate) passed: Option<i64>,
    pub(crate) labels: Vec<Label>,
    /// Whether a client's renewer acts, and not its main task.
    pub(crate) is_of_renewer: bool,
    /// The index of the message whose command or reply arrives.
    pub(crate) delivered: Option<usize>,
    /// The clients that believe afterwards that they hold the lock.
    pub(crate) believers: Vec<u8>,
    pub(crate) connection: Option<ConnectionChange>,
    /// What fails for the first time; the main failure comes first.
    pub(crate) failures: Vec<LockFailure>,
}

/// A short text next to a lane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Label {
    pub(crate) lane: Lane,
    pub(crate) text: String,
    pub(crate) kind: LabelKind,
}

impl Label {
    pub(crate) fn new(lane: Lane, kind: LabelKind, text: &str) -> Label {
        Label { lane, text: text.to_owned(), kind }
    }

    pub(crate) fn is_bold(&self) -> bool {
        matches!(self.kind, LabelKind::Fault | LabelKind::Result)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LabelKind {
    Action,
    /// An action that is the sending of a request.
    Request,
    Fault,
    /// What a client learns, or what ends with time.
    Result,
}

/// A connection that was lost or opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionChange {
    pub(crate) client: u8,
    pub(crate) node: u8,
    pub(crate) opened: bool,
}

/// A command and its reply. Steps are indices into [`Scene::steps`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    pub(crate) client: u8,
    pub(crate) node: u8,
    pub(crate) command: Command,
    /// The name of the command.
    pub(crate) verb: &'static str,
    /// The number of the client's lease that the command belongs to, starting at 1.
    pub(crate) generation: u8,
    pub(crate) sent: usize,
    pub(crate) execution: Option<Execution>,
    /// The step in which the client received the reply.
    pub(crate) replied: Option<usize>,
    /// The step in which a lost connection, a KILL or a crash dropped it.
    pub(crate) dropped: Option<usize>,
}

/// The execution of a command by its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Execution {
    pub(crate) step: usize,
    pub(crate) answer: Answer,
    /// The answer in words.
    pub(crate) result: &'static str,
    pub(crate) at_old_primary: bool,
    /// Whether the connection had already been lost.
    pub(crate) stray: bool,
    /// Whether the client had already started another lease.
    pub(crate) outdated: bool,
}

/// A period in which a lane is in some state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Bar {
    pub(crate) lane: Lane,
    pub(crate) state: LaneState,
    /// The step that starts it.
    pub(crate) from: usize,
    /// The step that ends it; `None` if it lasts until the end of the trace.
    pub(crate) to: Option<usize>,
}

/// A state that is drawn as a bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LaneState {
    /// The client believes that it holds the lock.
    Belief {
        generation: u8,
    },
    /// The node stores the key of a client's lease.
    Key {
        client: u8,
        generation: u8,
    },
    Paused,
    Down,
}
