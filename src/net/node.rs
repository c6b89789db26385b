//! One Redis server: its connection, the unanswered requests, and the state of its process.

use std::collections::VecDeque;
use std::task::{Context, Poll};
use std::time::Duration;

use redis::Value;
use tokio::sync::mpsc;

use crate::clock::{Clock, span_of};
use crate::connect_error::NodeError;
use crate::key::Key;
use crate::lookup::Query;
use crate::metrics;
use crate::net::capabilities::{Capabilities, MissingPermission, counter_pattern};
use crate::net::cluster_view::ClusterView;
use crate::net::connection::{Connection, ConnectionEvent};
use crate::net::handshake::ServerInfo;
use crate::net::probes::Probes;
use crate::net::replicas::Replicas;
use crate::net::resp;
use crate::net::standing::{GuardSettings, Marker, Reading, Standing};
use crate::prefix::Prefix;
use crate::protocol::permissions::{Availability, Feature, Needs, RedisCommand};
use crate::protocol::process::{Change, Process};
use crate::protocol::scripts;
use crate::protocol::several_keys::combine;
use crate::protocol::tenure::TERM;
use crate::protocol::{Answer, Command, Count, Instant, Micros, Span};
use crate::task::lease_table::LeaseId;
use crate::token::Token;

/// A node with this many unanswered requests gets no `SET` of a new lease until it catches up.
/// Nothing else bounds the queue for a server that is stopped for good.
const MAX_UNANSWERED: usize = 1 << 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// A command of a lease. If it is one for each key, this is the last.
    Lease(LeaseId, Command),
    /// The same command for another key of the lease.
    LeaseKey(LeaseId, Command),
    /// Behind a command of a lease: updates the node's counter for fencing tokens.
    Counter(LeaseId, Command),
    /// See [`Node::read_before_extend`].
    ReadKey(LeaseId),
    /// `ASKING`, before a command of a lease.
    Asking,
    /// See [`Node::check_import`].
    CheckImport(LeaseId),
    /// See [`Node::confirm_import`].
    ConfirmImport(LeaseId),
    /// `CLIENT KILL` of an earlier connection.
    Kill,
    /// `SCRIPT LOAD` of the extend script, after the server has lost it.
    LoadScript,
    /// `SCRIPT LOAD` of a script that identifies the server process.
    LoadMarker,
    /// `GET` of a key that someone else has locked.
    HolderToken,
    /// `PTTL` of the same key.
    HolderTtl,
    /// `WAIT` for replicas.
    Wait,
    /// `INFO`, after the server has lost a key.
    Info,
    /// See [`Node::probe_again`].
    Probe,
    /// `INFO`, for the tenure of the server.
    Standing(Reading),
    /// `CLUSTER NODES`, sent at this time.
    View(Micros),
    /// `CLUSTER SLOTS`, after a view has shown a shard that the client does not know.
    Slots,
    /// `GET` and `SET` of the key in which clients share their wait.
    ReadMarker,
    WriteMarker,
}

/// How long the server has sent nothing although a reply is due.
#[derive(Clone, Copy)]
enum Silence {
    Since(Micros),
    /// For too long. At this time, the connection counts as dead.
    UntilLastLook(Micros),
}

/// If something has blocked the runtime's thread for a while, replies may have arrived that the runtime
/// has not noticed yet. It does so before the next timer fires.
const LAST_LOOK_AFTER: Span = 1_000;

/// The most that a long TTL adds to the wait for a silent connection that cannot be killed.
const UNKILLABLE_SILENCE_MAX: Duration = Duration::from_secs(10);

/// A server that loses many keys is asked for the reason only once in this time.
const INFO_INTERVAL: Duration = Duration::from_secs(60);

/// An unanswered request.
struct SentRequest {
    /// Its byte offset in the output of the connection.
    offset: u64,
    /// When it was queued. Only set if metrics are enabled.
    sent_at: Micros,
    request: Request,
}

pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) clock: Clock,
    pub(crate) connection: Connection,
    /// Why the last connection failed; `None` once a new one is up.
    pub(crate) error: Option<NodeError>,
    /// The last error reply to a command of a lease, and when it came.
    pub(crate) refusal: Option<(Micros, String)>,
    pub(crate) process: Process<String>,
    /// `None` without the restart guard.
    pub(crate) standing: Option<Standing>,
    /// What this server has last said about its cluster, on the present connection.
    pub(crate) view: Option<ClusterView>,
    pub(crate) is_asked_for_view: bool,
    /// When a reading has last shown that the server may have lost keys.
    risk_seen_at: Option<Micros>,
    /// When to send releases again that the server refused.
    pub(crate) retry_releases_at: Option<Micros>,
    capabilities: Capabilities,
    /// Whether this connection has replaced `SET IFEQ` by the script, because the server has refused it.
    has_dropped_set_ifeq: bool,
    /// The probes in progress, and who waits for their result.
    probes: Option<(Box<Probes>, Vec<mpsc::UnboundedSender<()>>)>,
    /// As last reported.
    missing_permissions: Vec<MissingPermission>,
    /// To the last command of a lease, if some of its keys have no reply yet.
    worst_answer: Option<Answer>,
    /// Whether an extend may be refused although its key is gone: the server is new, or has refused one,
    /// and has accepted no write since.
    pub(crate) doubts_writes: bool,
    /// Whether the whole extend script would avoid the refusal of the extend that is being answered.
    pub(crate) would_accept_script: bool,
    /// What a read has found instead of the token of the next extend.
    pub(crate) read_answer: Option<Answer>,
    /// Oldest first.
    unanswered: VecDeque<SentRequest>,
    /// Oldest first.
    pub(crate) lookups: VecDeque<Query>,
    /// When the last reply arrived.
    last_answer: Micros,
    silence: Option<Silence>,
    /// A connection that is silent for this long counts as dead.
    silence_timeout: Duration,
    /// One that cannot be killed is kept for at least this long: a late command on it could set a key
    /// that was released. A quarter of the TTL leaves time to renew on the next connection.
    unkillable_silence: Duration,
    loading_script: bool,
    /// When the last connection was ready.
    connected_at: Micros,
    /// How many connections in succession found a server that accepts no writes. `None` once it has
    /// accepted one: then a failover explains it.
    read_only_connections: Option<u32>,
    /// When it was last asked why it has lost a key.
    info_sent_at: Option<Micros>,
    has_warned_about_fencing: bool,
    has_warned_about_evictions: bool,
    pub(crate) replicas: Replicas,
}

impl Node {
    pub(crate) fn new(
        name: String,
        connection: Connection,
        (guard, fresh_until): (Option<GuardSettings>, Option<Micros>),
        (silence_timeout, ttl): (Duration, Duration),
        replicas: Replicas,
        clock: Clock,
    ) -> Node {
        Node {
            name,
            clock,
            connection,
            error: None,
            refusal: None,
            process: Process::new(fresh_until),
            standing: guard.map(Standing::new),
            view: None,
            is_asked_for_view: false,
            risk_seen_at: None,
            retry_releases_at: None,
            capabilities: Capabilities::default(),
            has_dropped_set_ifeq: false,
            probes: None,
            missing_permissions: Vec::new(),
            worst_answer: None,
            doubts_writes: false,
            would_accept_script: false,
            read_answer: None,
            unanswered: VecDeque::new(),
            lookups: VecDeque::new(),
            last_answer: Micros::default(),
            silence: None,
            silence_timeout,
            unkillable_silence: UNKILLABLE_SILENCE_MAX.min(ttl / 4),
            loading_script: false,
            connected_at: Micros::default(),
            read_only_connections: Some(0),
            info_sent_at: None,
            has_warned_about_fencing: false,
            has_warned_about_evictions: false,
            replicas,
        }
    }

    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, now: Micros) -> Poll<ConnectionEvent> {
        if self.connection.is_up()
            && let Some((replicas, timeout)) = self.replicas.wait()
        {
            self.send(Request::Wait, |out| resp::wait(out, replicas, timeout));
        }
        if self.connection.is_up()
            && let Some(reading) = self.standing.as_mut().and_then(Standing::reading_behind)
        {
            self.send(Request::Standing(reading), resp::info_stats);
        }
        let event = self.connection.poll(cx, now);
        if let Poll::Ready(ConnectionEvent::Up(_) | ConnectionEvent::Reply(_)) = event {
            self.last_answer = now;
        }
        if event.is_ready() || self.unanswered.is_empty() || !self.connection.is_up() {
            self.silence = None;
            return event;
        }
        // TCP does not report a dead network path while something on it still accepts the bytes.
        // The next connection kills what may still run on this one.
        let timeout = self.silence_timeout();
        match *self.silence.get_or_insert(Silence::Since(now)) {
            Silence::Since(start) if now.since(start) >= span_of(timeout) => {
                self.silence = Some(Silence::UntilLastLook(now.plus(LAST_LOOK_AFTER)));
            }
            Silence::UntilLastLook(at) if now >= at => {
                self.silence = None;
                let error = NodeError::Silent(timeout);
                return Poll::Ready(ConnectionEvent::Down { error, was_up: true });
            }
            Silence::Since(_) | Silence::UntilLastLook(_) => {}
        }
        Poll::Pending
    }

    /// How long the server may send nothing although a reply is due.
    fn silence_timeout(&self) -> Duration {
        let timeout = self.silence_timeout + self.replicas.silence();
        if self.process.is_killable() { timeout } else { timeout.max(self.unkillable_silence) }
    }

    /// The `run_id` of the connected server process, if known.
    pub(crate) fn run_id(&self) -> Option<&str> {
        self.process.identity().filter(|_| self.connection.is_up()).map(String::as_str)
    }

    pub(crate) fn is_overloaded(&self) -> bool {
        self.unanswered.len() >= MAX_UNANSWERED
    }

    /// Whether the server has never accepted a write, also not after another look at its address a
    /// moment ago.
    pub(crate) fn is_always_read_only(&self, now: Micros) -> bool {
        let is_new_connection = now.since(self.connected_at) < span_of(Duration::from_secs(1));
        self.read_only_connections.is_some_and(|count| count > 0) && is_new_connection
    }

    /// Call it when the server has granted or renewed a lease.
    pub(crate) fn accepted_write(&mut self) {
        self.read_only_connections = None;
        self.doubts_writes = false;
    }

    /// Reports and remembers the error reply to a command of a lease.
    pub(crate) fn refused(&mut self, command: Command, reply: &Value) {
        self.doubts_writes |= command == Command::Extend;
        self.report_refusal(command, resp::text(reply));
    }

    /// Like [`refused`](Self::refused), for the update of `counter`. Servers do not always name the key,
    /// and the user would think of that of the lock.
    pub(crate) fn counter_refused(
        &mut self,
        command: Command,
        reply: &Value,
        counter: Option<&str>,
    ) {
        if self.worst_answer == Some(Answer::Refused) {
            // The refusal of the lock itself says more.
            return;
        }
        let mut text = resp::text_without_arguments(reply);
        if let Some(counter) = counter {
            text += &format!(" (XADD on {counter}, the counter for fencing tokens");
            if text.starts_with("NOPERM") {
                let (rules, keys) =
                    (Feature::Fencing.portable_way().needs, counter_pattern(counter));
                text += &format!(", needs {rules} and {keys} or all keys");
            }
            text += ")";
        }
        self.report_refusal(command, text);
    }

    fn report_refusal(&mut self, command: Command, text: String) {
        tracing::warn!(node = self.name, ?command, reply = text, "command refused");
        metrics::node_refused(&self.name);
        self.record_refusal(text, self.clock.now());
    }

    /// Remembers the error reply to a command of a lease.
    pub(crate) fn record_refusal(&mut self, reply: String, now: Micros) {
        self.refusal = Some((now, reply));
    }

    /// The last error reply, if it came at `start` or later.
    pub(crate) fn refusal_since(&self, start: Micros) -> Option<&str> {
        self.refusal.as_ref().filter(|(at, _)| *at >= start).map(|(_, reply)| reply.as_str())
    }

    /// Queues a request. Does nothing while the connection is down.
    pub(crate) fn send(&mut self, request: Request, pack: impl FnOnce(&mut Vec<u8>)) {
        if let Some(offset) = self.connection.request(pack) {
            self.expect_reply(offset, request);
        }
    }

    /// Like [`send`](Self::send), for a command of a lease. `pack` returns the number of replies.
    /// `counter` is the key of the counter that must be updated too, and the count that it must reach.
    pub(crate) fn send_lease_command(
        &mut self,
        id: LeaseId,
        command: Command,
        counter: Option<(&str, Option<Count>)>,
        pack: impl FnOnce(&mut Vec<u8>, &Capabilities) -> usize,
    ) {
        let (capabilities, mut replies) = (&self.capabilities, 1);
        let offset = self.connection.request(|out| {
            replies = pack(out, capabilities);
            if let Some((key, count)) = counter {
                resp::advance_counter(out, key, count);
            }
        });
        let Some(offset) = offset else { return };
        let last = if counter.is_some() {
            replies += 1;
            Request::Counter(id, command)
        } else {
            Request::Lease(id, command)
        };
        for _ in 1..replies {
            self.expect_reply(offset, Request::LeaseKey(id, command));
        }
        self.expect_reply(offset, last);
    }

    /// Call it after sending an extend again. If the connection fails, that must not count as never sent: to its
    /// lease, it is the first extend, which later commands have followed.
    pub(crate) fn note_repetition(&mut self) {
        if let Some(last) = self.unanswered.back_mut() {
            last.offset = 0;
        }
    }

    /// Reads the keys of the next extend, if the server may refuse that. A new primary without replicas
    /// refuses `SET IFEQ` before it looks at the key. The script reads first anyway.
    pub(crate) fn read_before_extend(&mut self, id: LeaseId, key: &Key) {
        if self.doubts_writes
            && resp::command_for(&self.capabilities, Feature::Renew, key) == RedisCommand::SetIfEq
        {
            for name in key.names() {
                self.send(Request::ReadKey(id), |out| resp::read(out, "GET", name));
            }
        }
    }

    /// Sends an extend of a lease to the owner of its slot although another shard imports the slot and has
    /// the key. The owner must refuse it with `ASK`. Otherwise it may grant the lock to others.
    pub(crate) fn check_import(&mut self, id: LeaseId, key: &Key, value: &[u8], ttl_ms: u64) {
        let (capabilities, mut replies) = (&self.capabilities, 0);
        let offset = self.connection.request(|out| {
            replies = resp::extend(out, capabilities, key, value, ttl_ms);
        });
        for offset in std::iter::repeat_n(offset, replies).flatten() {
            self.expect_reply(offset, Request::CheckImport(id));
        }
    }

    /// Asks the owner of a slot about a key that the importing shard has just set. The reply decides
    /// whether that `SET` counts. The probe is a release with an unused token, which changes nothing and
    /// needs no extra permission.
    pub(crate) fn confirm_import(&mut self, id: LeaseId, name: &str) {
        let capabilities = self.capabilities.clone();
        self.send(Request::ConfirmImport(id), |out| {
            resp::release(out, &capabilities, &Key::one(name), Token::default().text(), None);
        });
    }

    /// The leases that wait for this node's reply to [`confirm_import`](Self::confirm_import).
    pub(crate) fn unconfirmed_imports(&self) -> impl Iterator<Item = LeaseId> {
        self.unanswered.iter().filter_map(|sent| {
            if let Request::ConfirmImport(id) = sent.request { Some(id) } else { None }
        })
    }

    /// Returns the answer to the command before [`Request::Counter`].
    pub(crate) fn counter_answer(&mut self, is_updated: bool) -> Option<Answer> {
        self.worst_answer.take().map(|answer| answer.with_counter(is_updated))
    }

    /// Returns the answer to a command of a lease after its last reply. Of several keys, the worst
    /// answer counts.
    pub(crate) fn lease_answer(&mut self, request: Request, answer: Answer) -> Option<Answer> {
        let worst = self.worst_answer.take().map_or(answer, |other| combine(other, answer));
        if let Request::LeaseKey(..) = request {
            self.worst_answer = Some(worst);
            return None;
        }
        Some(worst)
    }

    /// Handles the error reply to an extend. The server may have lost the script, or refuse `SET IFEQ`
    /// because it is full or lacks the option. Later extends then avoid that, if they can.
    pub(crate) fn extend_refused(&mut self, reply: &Value) {
        if resp::is_noscript(reply) {
            self.load_script();
            self.would_accept_script = true;
        } else if resp::refuses_set_ifeq(reply) {
            let support = &mut self.capabilities.support;
            if support.command(Feature::Renew) == RedisCommand::SetIfEq
                && support.way(Feature::RenewWhenFull).is_some()
            {
                support.note(RedisCommand::SetIfEq, Availability::Absent);
                self.has_dropped_set_ifeq = true;
            }
            self.would_accept_script |= self.has_dropped_set_ifeq;
        }
    }

    /// Whether the node is connected, but cannot serve a lease with these needs.
    pub(crate) fn lacks(&self, needs: Needs) -> bool {
        self.connection.is_up() && !needs.are_met_by(self.capabilities.support)
    }

    /// What the user lacks at this node for a lease with these needs.
    pub(crate) fn missing_for(&self, needs: Needs) -> Option<MissingPermission> {
        MissingPermission::of_lease(self.capabilities.support, needs)
    }

    /// Finds out whether the user has got other permissions since the connection was opened. If so, `changed`
    /// gets a message. It is dropped when the probes have ended.
    pub(crate) fn probe_again(&mut self, prefix: &Prefix, changed: mpsc::UnboundedSender<()>) {
        if self.connection.is_up() {
            let start = || (Box::new(Probes::start(prefix)), Vec::new());
            self.probes.get_or_insert_with(start).1.push(changed);
            self.send_probes();
        }
    }

    fn send_probes(&mut self) {
        let requests = self.probes.as_mut().map(|(probes, _)| probes.take_unsent());
        for request in requests.unwrap_or_default() {
            self.send(Request::Probe, |out| request.write_packed_command(out));
        }
    }

    /// Handles a reply to [`probe_again`](Self::probe_again).
    pub(crate) fn probe_answered(&mut self, reply: &Value) {
        let Some((probes, callers)) = &mut self.probes else { return };
        probes.handle_reply(reply);
        let Some(support) = probes.support() else { return self.send_probes() };
        if std::mem::replace(&mut self.capabilities.support, support) != support {
            for changed in callers {
                // The caller may have stopped waiting.
                let _ = changed.send(());
            }
        }
        self.probes = None;
    }

    fn expect_reply(&mut self, offset: u64, request: Request) {
        if let Request::Lease(_, command) | Request::Counter(_, command) = request {
            self.replicas.confirmations.sent(command);
            self.standing.iter_mut().for_each(|standing| standing.sent(command));
        }
        let sent_at = if metrics::ENABLED { self.clock.now() } else { Micros::default() };
        self.unanswered.push_back(SentRequest { offset, sent_at, request });
    }

    /// Removes and returns the oldest unanswered request: the one that the next reply belongs to.
    pub(crate) fn next_answered(&mut self) -> Option<Request> {
        let SentRequest { sent_at, request, .. } = self.unanswered.pop_front()?;
        if metrics::ENABLED {
            metrics::node_answered(&self.name, self.clock.elapsed_since(sent_at));
        }
        Some(request)
    }

    /// Ignores the replies to leases that are at another node now. If such a lease came back, they could be
    /// taken for the replies to its next commands.
    pub(crate) fn forget_leases(&mut self, is_here: impl Fn(LeaseId) -> bool) {
        for SentRequest { request, .. } in &mut self.unanswered {
            if let Request::Lease(id, _) | Request::LeaseKey(id, _) | Request::Counter(id, _) =
                request
                && !is_here(*id)
            {
                *id = LeaseId::NONE;
            }
        }
        self.standing.iter_mut().for_each(|it| it.held.retain(|held| is_here(held.id)));
        self.replicas.confirmations.forget_leases(is_here);
    }

    /// Puts a request back whose reply was malformed, because it may or may not have run.
    pub(crate) fn put_back(&mut self, request: Option<Request>) {
        let sent_at = Micros::default();
        self.unanswered.extend(request.map(|request| SentRequest { offset: 0, sent_at, request }));
    }

    /// Stores what the handshake found out.
    pub(crate) fn connected(&mut self, server: &ServerInfo, now: Micros) -> Change {
        self.report_missing_permissions(server);
        self.warn_about_evictions(server);
        self.capabilities = server.capabilities.clone();
        self.has_dropped_set_ifeq = false;
        self.error = None;
        self.connected_at = now;
        if server.data_id.is_some() {
            // The handshake has seen that it is a primary.
            self.read_only_connections = None;
        }
        let intact_since = self.process.intact_since();
        self.process.report_requested(self.connection.handshake_started);
        let features = format!("{:?} {:?}", self.connection.server(), server.process_id);
        self.process.describe(features, server.lacks_marker);
        let change = self.process.connected(now, server.identity());
        if let Some(standing) = &mut self.standing {
            let times = (self.connection.handshake_started, now);
            let is_first = standing.history.epoch().is_none();
            standing.connected(server, self.process.intact_since(), times);
            if self.process.intact_since() != intact_since && !is_first {
                standing.loss_seen_at = now;
            }
        }
        change
    }

    /// Reads `INFO` again, if the last reading will soon be too old.
    pub(crate) fn read_standing(&mut self, now: Micros) {
        if self.connection.is_up()
            && let Some(reading) = self.standing.as_mut().and_then(|it| it.reading_before(now))
        {
            self.send(Request::Standing(reading), resp::info);
        }
    }

    /// Asks this primary of a cluster which servers the others are.
    pub(crate) fn ask_for_view(&mut self, now: Micros) {
        if self.connection.is_up() && self.standing.is_some() && !self.is_asked_for_view {
            self.is_asked_for_view = true;
            self.send(Request::View(now), resp::cluster_nodes);
        }
    }

    /// Takes over what the Sentinels have last said about the connected server, if the node has any.
    pub(crate) fn confirm_by_sentinels(&mut self, now: Micros) {
        if let (Some(standing), Some((sentinels, server))) =
            (&mut self.standing, self.connection.sentinels_and_server())
        {
            standing.confirm(sentinels.confirmation(
                &standing.settings.applied_rule(),
                server,
                now,
            ));
        }
    }

    /// Why the witnesses do not confirm the server at `now`, if they do not.
    pub(crate) fn doubt(&self, now: Micros) -> Option<String> {
        let standing = self.standing.as_ref().filter(|it| !it.is_confirmed(now))?;
        Some(match self.connection.sentinels_and_server() {
            Some((sentinels, server)) => sentinels.doubt(&standing.settings.rule, server, now),
            None if let Some(refusal) = &standing.view_refusal => refusal.clone(),
            None => "no majority of the cluster's primaries names it; the client must reach most of them".to_owned(),
        })
    }

    /// Whether the client still waits to learn how long it must wait for this server.
    pub(crate) fn is_learning_tenure(&self, now: Micros) -> bool {
        let Some(standing) = &self.standing else { return false };
        let sentinels = self.connection.sentinels_and_server();
        self.is_asked_for_view
            || standing.marker == Marker::Reading
            || !standing.is_confirmed(now) && sentinels.is_some_and(|(it, _)| it.is_starting())
    }

    /// From when on a new lock with the client's own TTL can count here.
    pub(crate) fn grants_from(&self) -> Micros {
        self.standing.as_ref().map_or(Micros(i64::MIN), |it| it.counts_from(it.usual_purpose()))
    }

    /// Call this when a reading shows that the server may have lost keys. Returns whether the one before that did is
    /// more than a term ago.
    pub(crate) fn note_risk(&mut self, now: Micros) -> bool {
        self.risk_seen_at.replace(now).is_none_or(|before| now.since(before) > TERM)
    }

    /// Warns once if a failover can repeat a fencing token.
    pub(crate) fn warn_about_fencing(&mut self) {
        if self.connection.has_sentinels()
            && self.replicas.needed() == 0
            && self.standing.is_none()
            && !std::mem::replace(&mut self.has_warned_about_fencing, true)
        {
            tracing::warn!(
                node = self.name,
                "during a failover, two holders can get the same fencing token; keep the restart guard on, \
                 or wait for all replicas (Builder::replicas)"
            );
        }
    }

    /// Warns once if `INFO` says neither whether the server may evict keys nor whether it has. A proxy may leave out both.
    fn warn_about_evictions(&mut self, server: &ServerInfo) {
        let is_silent = server.uptime_s.is_some()
            && server.evictions.is_none()
            && server.evicts_by().is_none()
            && !server.keeps_keys();
        if is_silent
            && self.standing.as_ref().is_some_and(|it| !it.settings.allows_eviction)
            && !std::mem::replace(&mut self.has_warned_about_evictions, true)
        {
            tracing::warn!(
                node = self.name,
                "the restart guard sees no evictions, because INFO lacks evicted_keys; make sure that \
                 this server evicts no keys"
            );
        }
    }

    /// Warns once, and again if the permissions change.
    fn report_missing_permissions(&mut self, server: &ServerInfo) {
        let missing = server.missing_permissions(self.standing.is_some());
        if missing != self.missing_permissions {
            for permission in &missing {
                tracing::warn!(node = self.name, "{permission}");
            }
            self.missing_permissions = missing;
        }
    }

    /// Aborts a failed connection. Returns the answers to lease commands that were never sent;
    /// all other unanswered commands may have run or may still run.
    pub(crate) fn disconnected(
        &mut self,
        error: NodeError,
        has_unconfirmed_set: bool,
        now: Micros,
    ) -> Vec<(LeaseId, Command, Answer)> {
        let written = self.connection.written();
        let mut answers = Vec::new();
        // To its lease, a `SET` that another shard has yet to confirm is unanswered.
        let mut may_run = has_unconfirmed_set;
        for SentRequest { offset, request, .. } in self.unanswered.drain(..) {
            match request {
                Request::Lease(id, command) | Request::Counter(id, command)
                    if offset >= written =>
                {
                    answers.push((id, command, Answer::NotSent));
                }
                Request::Lease(_, Command::Set | Command::Extend) | Request::Counter(..) => {
                    may_run = true;
                }
                Request::Lease(..) | Request::LeaseKey(..) => {}
                Request::Asking
                | Request::ReadKey(_)
                | Request::CheckImport(_)
                | Request::ConfirmImport(_)
                | Request::Kill
                | Request::LoadScript
                | Request::LoadMarker
                | Request::HolderToken
                | Request::HolderTtl
                | Request::Wait
                | Request::Info
                | Request::Probe
                | Request::Standing(_)
                | Request::View(_)
                | Request::Slots
                | Request::ReadMarker
                | Request::WriteMarker => {}
            }
        }
        may_run |= self.replicas.disconnected();
        // To its lease, a command whose answer was held back is unanswered too.
        let held = self.standing.as_mut().map(|standing| std::mem::take(&mut standing.held));
        may_run |= held.iter().flatten().any(|held| held.command != Command::Release);
        if self.connection.is_up() {
            self.process.disconnected(self.last_answer, may_run);
        }
        self.lookups.clear();
        self.view = None;
        self.is_asked_for_view = false;
        self.loading_script = false;
        self.worst_answer = None;
        self.would_accept_script = false;
        self.read_answer = None;
        self.probes = None;
        self.retry_releases_at = None;
        self.connection.fail(&error, now);
        if !matches!(error, NodeError::Replica) {
            self.refusal = None;
        } else if let Some(count) = &mut self.read_only_connections {
            *count += 1;
        }
        self.error = Some(error);
        answers
    }

    /// Sends `CLIENT KILL` for each failed connection that may still execute commands. Must be the
    /// first request on a new connection. Returns the number of connections.
    pub(crate) fn kill_failed_connections(&mut self) -> usize {
        debug_assert!(
            self.unanswered.is_empty(),
            "a release that is sent before CLIENT KILL can overtake a command of the failed connection"
        );
        let (connection, unanswered) = (&mut self.connection, &mut self.unanswered);
        let failed = self.process.kill();
        for &id in failed {
            if let Some(offset) = connection.request(|out| resp::kill(out, id)) {
                let sent_at = Micros::default();
                unanswered.push_back(SentRequest { offset, sent_at, request: Request::Kill });
            }
        }
        failed.len()
    }

    /// Handles the answer to one `CLIENT KILL`. After the last of them, returns the answer to pass
    /// to all leases.
    pub(crate) fn kill_answered(&mut self, answer: Answer) -> Option<Answer> {
        self.process.killed(answer)
    }

    /// Loads the extend script again, for later renewals.
    fn load_script(&mut self) {
        if !self.loading_script {
            self.loading_script = true;
            self.send(Request::LoadScript, |out| resp::load_script(out, scripts::EXTEND));
        }
    }

    /// Asks the server for signs of why it has lost a key, unless the user lacks the permission.
    pub(crate) fn request_info(&mut self, now: Micros) {
        let is_due = self.info_sent_at.is_none_or(|at| now.since(at) >= span_of(INFO_INTERVAL));
        if is_due && self.process.reports_uptime() {
            self.info_sent_at = Some(now);
            self.process.report_requested(now);
            self.send(Request::Info, resp::info);
        }
    }

    /// Identifies the server process by a script that only this client loads. Call it if the server
    /// does not report a `run_id`. Without permission for scripts, every reconnect counts as a restart,
    /// which is safe.
    pub(crate) fn load_marker(&mut self, token: Token) {
        if self.capabilities.extend_sha.is_none() {
            return;
        }
        let script = scripts::marker(&String::from_utf8_lossy(token.text()));
        self.send(Request::LoadMarker, |out| resp::load_script(out, &script));
    }

    pub(crate) fn marker_loaded(&mut self, sha: String) {
        self.process.identify(sha.clone());
        self.connection.marker = Some(sha);
    }

    pub(crate) fn script_loaded(&mut self) {
        self.loading_script = false;
    }

    /// Handles the reply to the `GET` of a lookup.
    pub(crate) fn holder_token(&mut self, reply: &Value) {
        if let Some(query) = self.lookups.front_mut() {
            query.value = reply.clone();
        }
    }

    /// When to poll again even if the socket has no event.
    pub(crate) fn deadline(&self) -> Option<Micros> {
        let silence_end = self.silence.map(|silence| match silence {
            Silence::Since(start) => start.plus(span_of(self.silence_timeout())),
            Silence::UntilLastLook(at) => at,
        });
        let deadlines = self.connection.deadline().into_iter();
        deadlines.chain(self.retry_releases_at).chain(silence_end).min()
    }
}
