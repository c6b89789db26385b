//! The last events of a run, for the report of its failure.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::time::Instant;

use super::fault::Seconds;
use crate::Loss;
use crate::key::Key;
use crate::testing::network;
use crate::testing::server::parse_request;

/// With its heading, the history has 20 lines.
const MOST_EVENTS: usize = 19;

/// So many events of locks stay, however many requests for data follow them.
const LOCK_EVENTS_KEPT: usize = 8;

/// Without a fault, no request takes longer.
const USUAL_MS: u64 = 2;

/// The most characters of a key, or of the commands in one request.
const MOST_CHARACTERS: usize = 70;

/// What a process does or learns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Asks(Key),
    Gets(Key),
    GivesUp(Key),
    Loses(Key, Loss),
    DropsWork(Key),
    Releases(Key),
    HandsOver(Key),
    /// These bytes reach the data server, which may be long after they were sent.
    Data {
        bytes: Vec<u8>,
        took_ms: u64,
    },
    /// The data server answers with this error, which a real one would not.
    #[cfg_attr(not(feature = "testing-data"), expect(dead_code, reason = "connections see it"))]
    Unsupported(String),
}

impl Event {
    fn is_about_lock(&self) -> bool {
        !matches!(self, Event::Data { .. } | Event::Unsupported(_))
    }
}

/// The last events, each with its time in milliseconds and its process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct History {
    events: VecDeque<(u64, usize, Event)>,
    /// Whether requests for data are missing between them.
    has_gaps: bool,
    /// The errors of all [`Event::Unsupported`], also of earlier ones.
    pub(super) unsupported: BTreeSet<String>,
}

impl History {
    fn add(&mut self, at_ms: u64, process: usize, event: Event) {
        if let Event::Unsupported(error) = &event {
            self.unsupported.insert(error.clone());
        }
        if self.events.len() == MOST_EVENTS {
            let of_locks = self.events.iter().filter(|(.., it)| it.is_about_lock()).count();
            let may_go =
                |(.., it): &(_, _, Event)| of_locks > LOCK_EVENTS_KEPT || !it.is_about_lock();
            let oldest = self.events.iter().position(may_go).unwrap_or(0);
            self.events.remove(oldest);
            self.has_gaps |= oldest > 0;
        }
        self.events.push_back((at_ms, process, event));
    }
}

/// Collects the history. It has a mutex of its own, because the network and the clients hold theirs
/// when they report to it.
pub(super) struct Recorder {
    started: Instant,
    history: Mutex<History>,
}

impl Recorder {
    pub(super) fn new(started: Instant) -> Recorder {
        Recorder { started, history: Mutex::default() }
    }

    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn record(&self, process: usize, event: Event) {
        self.history().add((network::now() - self.started).as_millis() as u64, process, event);
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.events.is_empty() {
            return Ok(());
        }
        let gaps = if self.has_gaps { ", without earlier requests for data" } else { "" };
        writeln!(f, "\nThe last events{gaps}:")?;
        for (at_ms, process, event) in &self.events {
            write!(f, "  at {}: process {process}", Seconds(*at_ms))?;
            let name = |key: &Key| shown(key.display_name());
            match event {
                Event::Asks(key) => writeln!(f, " asks for the lock {}", name(key)),
                Event::Gets(key) => writeln!(f, " gets the lock {}", name(key)),
                Event::GivesUp(key) => writeln!(f, " gives up on the lock {}", name(key)),
                Event::Loses(key, loss) => writeln!(f, " LOSES the lock {}: {loss}", name(key)),
                Event::DropsWork(key) => {
                    writeln!(
                        f,
                        " DROPS its work, because the lock {} is about to expire",
                        name(key)
                    )
                }
                Event::Releases(key) => writeln!(f, " releases the lock {}", name(key)),
                Event::HandsOver(key) => writeln!(f, " hands over the lock {}", name(key)),
                Event::Data { bytes, took_ms: ..=USUAL_MS } => {
                    writeln!(f, " runs {}", shown(&commands(bytes)))
                }
                Event::Data { bytes, took_ms } => {
                    let sent = Seconds(at_ms.saturating_sub(*took_ms));
                    writeln!(f, " runs {}, LATE: it was sent at {sent}", shown(&commands(bytes)))
                }
                Event::Unsupported(error) => writeln!(f, " gets the error {error}"),
            }?;
        }
        Ok(())
    }
}

/// The commands in a request, without passwords.
fn commands(mut bytes: &[u8]) -> String {
    let (mut commands, mut words) = (Vec::new(), Vec::new());
    while let Ok(Some(length)) = parse_request(bytes, &mut words) {
        let is_login = |name: &&[u8]| {
            name.eq_ignore_ascii_case(b"auth") || name.eq_ignore_ascii_case(b"hello")
        };
        if words.first().is_some_and(is_login) {
            words.truncate(1);
        }
        commands.push(String::from_utf8_lossy(&words.join(&b' ')).into_owned());
        bytes = &bytes[length..];
    }
    commands.join("; ")
}

/// A user's text on a part of one line.
pub(super) fn shown(text: &str) -> String {
    let mut shown = String::new();
    for (count, letter) in text.chars().enumerate() {
        match letter {
            _ if count == MOST_CHARACTERS => return shown + "…",
            _ if letter.is_control() => shown.extend(letter.escape_default()),
            _ => shown.push(letter),
        }
    }
    shown
}
