//! The state of one copy in a run, which all its connections share.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;

use super::Control;
use super::cast::Cast;
use super::director::Director;
use super::history::Monitor;
use super::node::{Node, Outage, Probed, Verb};
use super::tap::Tap;
use super::tokens::Tokens;
use crate::analysis::ledger::Ledger;
use crate::inference::thresholds::DEADLINE_SECONDS;
use crate::log::{Entry, Event, Key, Log, MS, Micros, NEVER, Request, Stored};
use crate::play::Play;
use crate::work::Recogniser;

pub(super) struct Run {
    pub(super) play: Option<Play>,
    pub(super) nodes: Rc<Vec<Node>>,
    /// How each server fails for this copy.
    pub(super) outages: Vec<watch::Sender<Option<Outage>>>,
    pub(super) cast: Rc<Cast>,
    /// Which copy it is. Of several, that is open until its first attempt.
    pub(super) number: Cell<Option<usize>>,
    /// When and with which code its command has ended.
    pub(super) exit: Cell<Option<(Micros, Option<i32>)>>,
    pub(super) state: RefCell<State>,
    pub(super) controls: UnboundedSender<Control>,
    pub(super) began: Instant,
    /// `began`, since 1970.
    pub(super) epoch: Micros,
    pub(super) recogniser: Option<Recogniser>,
    /// Whether the program has ended, so that nothing waits for it any more.
    pub(super) is_over: Cell<bool>,
    /// Only while the program is learned.
    pub(super) monitor: RefCell<Option<Monitor>>,
    pub(super) tap: Tap,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) log: Log,
    pub(super) ledger: Ledger,
    pub(super) director: Director,
    pub(super) tokens: Tokens,
    /// The keys that are locks, with the index of each in the profile.
    pub(super) locks: BTreeMap<Key, usize>,
    /// The texts of scripts, by their signatures.
    pub(super) scripts: BTreeMap<String, Vec<u8>>,
    pub(super) verbs: BTreeMap<String, Verb>,
    /// For each held renewal: its server, its key, and whether a release has overtaken it.
    pub(super) held: BTreeMap<u32, (usize, Key, bool)>,
    /// Whether a rival takes the disturbed key as soon as it expires. Otherwise, another worker of
    /// the program could get it, and hide the work of the first.
    pub(super) rival_waits: bool,
    /// The servers at which a rival is about to come and go.
    pub(super) busy_nodes: BTreeSet<usize>,
    pub(super) delayed_until: Micros,
    pub(super) last_work: Micros,
    pub(super) steps: usize,
    pub(super) lags: bool,
    pub(super) denials: usize,
    pub(super) has_started: bool,
    /// When it first connected.
    pub(super) connected: Option<Micros>,
    /// When a service got SIGTERM.
    pub(super) shutdown: Option<Micros>,
}

impl Run {
    pub(super) fn now(&self) -> Micros {
        self.began.elapsed().as_micros() as Micros
    }

    pub(super) async fn sleep_until(&self, at: Micros) {
        tokio::time::sleep(Duration::from_micros((at - self.now()).max(0) as u64)).await;
    }

    /// Waits until `holds`, or until the program has ended.
    pub(super) async fn wait(&self, mut holds: impl FnMut(&State, Micros) -> bool) {
        while !self.is_over.get() && !holds(&self.state.borrow(), self.now()) {
            tokio::time::sleep(Duration::from_millis(4)).await;
        }
    }

    pub(super) fn outage(&self, node: usize) -> Option<Outage> {
        *self.outages[node].borrow()
    }

    /// Whether the proxy cannot tell the requests on the lock under test from others.
    pub(super) fn is_blind(&self) -> bool {
        self.play.as_ref().is_some_and(|play| play.profile.locks[play.lock].is_opaque)
    }

    pub(super) fn control(&self, control: Control) {
        // Nobody listens once the run has ended.
        let _ = self.controls.send(control);
    }

    /// Returns the index of the event.
    pub(super) fn record(&self, event: Event) -> usize {
        let mut state = self.state.borrow_mut();
        let now = self.now();
        if let (Event::Request(request), Some(play)) = (&event, &self.play) {
            state.ledger.apply(&play.profile.locks, now, request);
            state.denials += usize::from(request.is_denied());
        }
        if let (Event::Flushed { node, database }, Some(play)) = (&event, &self.play) {
            state.ledger.flush(&play.profile.locks, now, *node, *database);
        }
        state.log.entries.push(Entry { at: now, copy: 0, event });
        state.log.entries.len() - 1
    }

    /// Changes the requests that were recorded at these indices.
    pub(super) fn amend(&self, indices: &[usize], change: impl Fn(&mut Request)) {
        let mut state = self.state.borrow_mut();
        for index in indices {
            if let Some(Entry { event: Event::Request(request), .. }) =
                state.log.entries.get_mut(*index)
            {
                change(request);
            }
        }
    }

    pub(super) fn note_start(&self) {
        if !std::mem::replace(&mut self.state.borrow_mut().has_started, true) {
            self.control(Control::Started);
        }
    }

    pub(super) fn stored(&self, key: &str, probed: &Probed) -> Stored {
        let tokens = &mut self.state.borrow_mut().tokens;
        let mut content = DefaultHasher::new();
        probed.values.hash(&mut content);
        let now = (self.epoch + self.now()) as f64 / 1e6;
        let number =
            probed.values.first().and_then(|value| str::from_utf8(value).ok()?.parse::<f64>().ok());
        let is_soon = |seconds: f64| DEADLINE_SECONDS.contains(&(seconds - now));
        Stored {
            is_deadline: number.is_some_and(|time| is_soon(time) || is_soon(time / 1e3)),
            tokens: probed.members().map(|member| tokens.note(key, member)).collect(),
            content: content.finish(),
            // A key still exists in the last millisecond of its TTL.
            expires: probed.expires_ms.map_or(NEVER, |ms| {
                ms.saturating_add(1).saturating_mul(MS).saturating_sub(self.epoch).min(NEVER)
            }),
        }
    }
}
