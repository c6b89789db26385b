//! The state of one run, which all connections share.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::UnboundedSender;
use tokio::task::spawn_local;

use super::Cue;
use super::director::Director;
use super::history::Monitor;
use super::node::{Node, Probed, Verb};
use super::tap::Tap;
use super::tokens::Tokens;
use crate::Fault;
use crate::campaign::Play;
use crate::judge::ledger::Ledger;
use crate::trace::{Event, Key, MS, Micros, NEVER, Request, Stored, Trace};
use crate::work::Recogniser;

/// A pause lasts this much longer than the lease.
const PAST_EXPIRY: Micros = 200 * MS;

pub(super) struct Run {
    pub(super) play: Option<Play>,
    pub(super) nodes: Vec<Node>,
    pub(super) state: RefCell<State>,
    pub(super) cues: UnboundedSender<Cue>,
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
    pub(super) trace: Trace,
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
    pub(super) delayed_until: Micros,
    pub(super) last_work: Micros,
    pub(super) denials: usize,
    pub(super) has_started: bool,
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

    pub(super) fn cue(&self, cue: Cue) {
        // Nobody listens once the run has ended.
        let _ = self.cues.send(cue);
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
        state.trace.events.push((now, event));
        state.trace.events.len() - 1
    }

    /// Changes the requests that were recorded at these indices.
    pub(super) fn amend(&self, indices: &[usize], change: impl Fn(&mut Request)) {
        let mut state = self.state.borrow_mut();
        for index in indices {
            if let Some((_, Event::Request(request))) = state.trace.events.get_mut(*index) {
                change(request);
            }
        }
    }

    pub(super) fn note_start(&self) {
        if !std::mem::replace(&mut self.state.borrow_mut().has_started, true) {
            self.cue(Cue::Started);
        }
    }

    pub(super) fn stored(&self, key: &str, probed: &Probed) -> Stored {
        let tokens = &mut self.state.borrow_mut().tokens;
        let mut content = DefaultHasher::new();
        probed.values.hash(&mut content);
        let now = (self.epoch + self.now()) as f64 / 1e6;
        let number =
            probed.values.first().and_then(|value| str::from_utf8(value).ok()?.parse::<f64>().ok());
        let is_soon = |seconds: f64| (0.1..86_400.0).contains(&(seconds - now));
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

    /// Records a line or a write. If it is a step of work, a pause may be due.
    pub(super) fn activity(self: &Rc<Self>, event: Event) {
        let due = self.fault_at(&event);
        self.record(event);
        let (Some((index, step, key)), Some(play)) = (due, &self.play) else { return };
        let lock = &play.profile.locks[play.lock];
        let Some(lease) = self.state.borrow().ledger.latest(&key).cloned() else { return };
        let nearly = lease.until - lock.stall_margin();
        let until = match (step.fault, lock.interval) {
            (Fault::Pause, _) => lease.until + PAST_EXPIRY,
            (Fault::ShortStall, Some(interval)) => {
                nearly.min(lease.last_grant() + interval + 20 * MS)
            }
            _ => nearly,
        };
        self.record(Event::Fault {
            step: index,
            lock: play.lock,
            fault: step.fault,
            role: step.role,
            node: None,
            key: key.clone(),
        });
        self.state.borrow_mut().rival_waits |= step.fault == Fault::Pause;
        self.cue(Cue::Stop);
        let run = Rc::clone(self);
        spawn_local(async move {
            run.sleep_until(until).await;
            if step.fault == Fault::Pause {
                // A renewal that was on its way when the pause began has moved the end of the lease.
                let end = run.state.borrow().ledger.latest(&key).map_or(0, |lease| lease.until);
                run.sleep_until(end + PAST_EXPIRY).await;
            }
            run.state.borrow_mut().last_work = run.now();
            run.cue(Cue::Continue);
        });
    }

    fn fault_at(&self, event: &Event) -> Option<(usize, crate::Step, Key)> {
        let play = self.play.as_ref()?;
        let step = self.recogniser.as_ref()?.step(event)?;
        let state = &mut *self.state.borrow_mut();
        let now = self.now();
        state.last_work = now;
        let held = state.ledger.leases.iter().rev().take(100).filter(|lease| {
            lease.lock == play.lock
                && lease.covers(now)
                && (!play.profile.work.names_keys || step.names(&lease.key))
        });
        state.director.at_work(play, held, now)
    }
}
