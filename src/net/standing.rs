//! What a client knows about the [tenure](crate::protocol::tenure) of one server, and the answers that wait for it.

use std::collections::VecDeque;

use crate::defect::Defect;
use crate::net::handshake::ServerInfo;
use crate::protocol::tenure::history::{Cause, Epoch, History};
use crate::protocol::tenure::mutants::Mutated;
use crate::protocol::tenure::{Confirmation, MaxTtl, Purpose, Rule, Tenure};
use crate::protocol::{Answer, Command, Config, Instant, Micros, Span};
use crate::task::lease_table::LeaseId;

/// Before any moment, with room to subtract it from one.
const EVER: Micros = Micros(i64::MIN / 2);
const NEVER: Micros = Micros(i64::MAX);

/// The settings of the restart guard.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GuardSettings {
    pub(crate) rule: Rule,
    pub(crate) max_ttl: MaxTtl,
    /// The client's own TTL, for what concerns no single lock.
    pub(crate) ttl: Span,
    pub(crate) allows_eviction: bool,
    pub(crate) defect: Defect,
}

impl GuardSettings {
    /// The rule as the client applies it.
    pub(crate) fn applied_rule(&self) -> Mutated {
        self.defect.weaken(self.rule)
    }
}

/// An answer that its lease has not got yet.
#[derive(Clone, Copy)]
pub(crate) struct HeldAnswer {
    pub(crate) id: LeaseId,
    pub(crate) command: Command,
    pub(crate) answer: Answer,
    /// So many readings must have arrived, so that one is from after the command.
    pub(crate) readings: u64,
}

/// How much of `INFO` is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    /// All of it, asked for at this time.
    Whole(Micros),
    /// Only the section with the number of evictions.
    Evictions,
}

/// Whether this client has shared the present epoch with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Marker {
    Unread,
    Reading,
    /// The server has none for this epoch.
    Absent,
    Settled,
}

pub(crate) struct Standing {
    pub(crate) settings: GuardSettings,
    pub(crate) history: History<String>,
    /// See [`Process::intact_since`](crate::protocol::process::Process::intact_since).
    started_by: Micros,
    /// The latest confirmation, even if it has ended. `None` while the witnesses do not name this server.
    confirmation: Option<Confirmation<Micros>>,
    /// The error with which the server has refused `CLUSTER NODES` to this user.
    pub(crate) view_refusal: Option<String>,
    /// When this client last saw that the server may have lost keys.
    pub(crate) loss_seen_at: Micros,
    /// When the latest whole reading was asked for. [`NEVER`] if the user may not read `INFO`.
    read_at: Micros,
    /// The server's clock in that reading, and when the reading arrived.
    pub(crate) server_time: Option<(Span, Micros)>,
    /// Whether the server counts its evictions, and has not said that it evicts nothing.
    may_evict: bool,
    /// Whether the server says that it evicts keys, but not how many.
    hides_evictions: bool,
    readings_sent: u64,
    readings_arrived: u64,
    /// So many must arrive before the latest answers can be judged.
    readings_needed: u64,
    is_reading_whole: bool,
    /// Whether a reading must follow the commands that are queued.
    wants_reading: bool,
    pub(crate) marker: Marker,
    /// Oldest first. Leases get all answers in order, so those that need not wait are here too.
    pub(crate) held: VecDeque<HeldAnswer>,
}

impl Standing {
    pub(crate) fn new(settings: GuardSettings) -> Standing {
        Standing {
            settings,
            history: History::default(),
            started_by: EVER,
            confirmation: None,
            view_refusal: None,
            loss_seen_at: EVER,
            read_at: EVER,
            server_time: None,
            may_evict: false,
            hides_evictions: false,
            readings_sent: 0,
            readings_arrived: 0,
            readings_needed: 0,
            is_reading_whole: false,
            wants_reading: false,
            marker: Marker::Settled,
            held: VecDeque::new(),
        }
    }

    fn has_witnesses(&self) -> bool {
        self.settings.rule.term > 0
    }

    /// Starts anew on a connection whose handshake began at `asked_at`.
    pub(crate) fn connected(
        &mut self,
        server: &ServerInfo,
        started_by: Micros,
        (asked_at, now): (Micros, Micros),
    ) {
        let (history, loss_seen_at) = (std::mem::take(&mut self.history), self.loss_seen_at);
        let started_by = started_by.max(EVER);
        *self = Standing { history, loss_seen_at, started_by, ..Standing::new(self.settings) };
        self.read_whole(server, asked_at, now);
        self.marker = Marker::Unread;
        if server.uptime_s.is_none() {
            self.read_at = NEVER;
        }
    }

    // ---- readings of INFO ----------------------------------------------------------------------

    /// The reading to send before the next command, so that it arrives in time. An idle client sends none.
    pub(crate) fn reading_before(&mut self, now: Micros) -> Option<Reading> {
        let is_due = now.since(self.read_at) >= self.settings.rule.lasts / 2;
        if !is_due || self.is_reading_whole {
            return None;
        }
        self.is_reading_whole = true;
        self.readings_sent += 1;
        Some(Reading::Whole(now))
    }

    /// Call this for each command of a lease that is sent.
    pub(crate) fn sent(&mut self, command: Command) {
        self.wants_reading |= command == Command::Set && self.watches_evictions();
    }

    /// The reading to send behind the commands that are queued.
    pub(crate) fn reading_behind(&mut self) -> Option<Reading> {
        let is_wanted = std::mem::take(&mut self.wants_reading);
        self.readings_sent += u64::from(is_wanted);
        is_wanted.then_some(Reading::Evictions)
    }

    fn watches_evictions(&self) -> bool {
        self.may_evict && !self.settings.allows_eviction
    }

    /// Why no new lock can count here, however long the client waits.
    pub(crate) fn refusal_of_grants(&self) -> Option<&'static str> {
        (self.hides_evictions && !self.settings.allows_eviction).then_some(
            "the server may evict locks, and its INFO does not say when (evicted_keys); set \
             maxmemory-policy to noeviction, or accept the risk with Builder::allow_eviction",
        )
    }

    /// Call this when the server has answered a command, before any later reply. A lock that it has granted, or a key
    /// that it lacks, may be due to an eviction that only a later reading shows.
    pub(crate) fn answer_arrived(&mut self, command: Command, answer: Answer) {
        let is_doubtful = matches!(
            (command, answer),
            (Command::Set, Answer::Done) | (Command::Extend, Answer::Missing)
        );
        if is_doubtful && self.watches_evictions() {
            self.readings_needed = self.readings_arrived + 1;
            self.wants_reading |= self.readings_sent < self.readings_needed;
        }
    }

    /// Handles the reply to a reading; `None` if it was an error. Returns what has happened since the one before.
    pub(crate) fn reading_arrived(
        &mut self,
        reading: Reading,
        server: Option<&ServerInfo>,
        now: Micros,
    ) -> Option<Cause> {
        self.readings_arrived += 1;
        self.is_reading_whole &= reading == Reading::Evictions;
        match (reading, server) {
            (Reading::Whole(asked_at), Some(server)) => {
                let cause = self.read_whole(server, asked_at, now);
                if cause == Some(Cause::Restart) {
                    // A proxy has kept the connection open.
                    self.started_by = now;
                }
                cause
            }
            (Reading::Evictions, Some(server)) => {
                let epoch = self.history.epoch().cloned().unwrap_or_default();
                self.hides_evictions = server.evictions.is_none();
                let evictions = server.evictions.unwrap_or(epoch.evictions);
                self.read_epoch(Epoch { evictions, ..epoch }, now)
            }
            (_, None) => {
                // Nothing counts until a whole reading has succeeded.
                self.read_at = EVER;
                None
            }
        }
    }

    fn read_whole(&mut self, server: &ServerInfo, asked_at: Micros, now: Micros) -> Option<Cause> {
        self.read_at = asked_at;
        self.may_evict = server.evictions.is_some() && !server.keeps_keys();
        self.hides_evictions = server.evictions.is_none() && server.evicts_by().is_some();
        self.server_time = server.time_us.map(|time| (time, now));
        let mut epoch = server.epoch();
        if self.settings.allows_eviction {
            epoch.evictions = 0;
        }
        self.read_epoch(epoch, now)
    }

    fn read_epoch(&mut self, epoch: Epoch<String>, now: Micros) -> Option<Cause> {
        let cause = self.history.read(epoch, now)?;
        self.loss_seen_at = now;
        self.marker = Marker::Unread;
        Some(cause)
    }

    /// The server's clock at `now` shows at most this.
    pub(crate) fn latest_server_time(&self, now: Micros) -> Option<Span> {
        self.server_time.map(|(time, _)| time.saturating_add(now.since(self.read_at)))
    }

    // ---- witnesses -----------------------------------------------------------------------------

    /// Sets what the witnesses say. They cannot have named this process before it started.
    pub(crate) fn confirm(&mut self, confirmation: Option<Confirmation<Micros>>) {
        self.confirmation =
            confirmation.map(|it| Confirmation { since: it.since.max(self.started_by), ..it });
    }

    /// Whether the server has no witnesses, or a majority of them names it.
    pub(crate) fn is_confirmed(&self, now: Micros) -> bool {
        !self.has_witnesses() || self.confirmation.is_some_and(|it| now < it.until)
    }

    // ---- the rule ------------------------------------------------------------------------------

    /// Since when the server has kept its keys, and what happened then.
    pub(crate) fn last_loss(&self) -> (Micros, Cause) {
        let named = self.confirmation.filter(|it| it.since > self.started_by);
        let losses = named.map(|it| (it.since, Cause::Failover)).max(self.history.last_loss());
        losses.unwrap_or((EVER, Cause::Restart)).max((self.started_by, Cause::Restart))
    }

    fn tenure(&self) -> Tenure<Micros> {
        let unknown = if self.has_witnesses() { EVER } else { NEVER };
        let Confirmation { since, until } =
            self.confirmation.unwrap_or(Confirmation { since: EVER, until: unknown });
        let until = until.min(self.read_at.plus(self.settings.rule.lasts));
        Tenure { intact_since: self.last_loss().0, confirmation: Confirmation { since, until } }
    }

    /// What a command of a lease with this configuration is for.
    pub(crate) fn purpose(&self, config: &Config, is_renewal: bool) -> Purpose {
        let longest = self.settings.max_ttl.awaited_by(config.ttl());
        if is_renewal {
            Purpose::of_renewal(config.nodes(), config.quorum(), longest)
        } else {
            Purpose::Grant(longest)
        }
    }

    /// The purpose of a new lock with the client's own TTL.
    pub(crate) fn usual_purpose(&self) -> Purpose {
        Purpose::Grant(self.settings.max_ttl.awaited_by(self.settings.ttl))
    }

    /// From when on commands can count, as far as the client knows.
    pub(crate) fn counts_from(&self, purpose: Purpose) -> Micros {
        self.settings.applied_rule().counts_from(&self.tenure(), purpose)
    }

    /// Whether a successful command counts. `None` while the client waits for a reading or for the witnesses.
    pub(crate) fn counts(&self, purpose: Purpose, sent_at: Micros, now: Micros) -> Option<bool> {
        self.settings.applied_rule().counts(&self.tenure(), purpose, sent_at, now)
    }

    /// An answer on its way to its lease.
    pub(crate) fn held_answer(&self, id: LeaseId, command: Command, answer: Answer) -> HeldAnswer {
        HeldAnswer { id, command, answer, readings: self.readings_needed }
    }

    /// Whether the reading that an answer waits for has arrived.
    pub(crate) fn has_read_after(&self, held: &HeldAnswer) -> bool {
        self.readings_arrived >= held.readings
    }
}
