//! Converts connection events and replies into inputs for the leases they concern.

use std::time::Duration;

use redis::Value;
use tokio::sync::oneshot;

use crate::clock::span_of;
use crate::connect_error::NodeError;
use crate::events::Risk;
use crate::net::connection::Redirection;
use crate::net::handshake::ServerInfo;
use crate::net::node::Request;
use crate::net::resp;
use crate::protocol::placement::OwnerReply;
use crate::protocol::process::{Change, DataLoss, Recheck};
use crate::protocol::several_keys::combine;
use crate::protocol::{Answer, Command, Input, Instant, Micros};
use crate::task::Task;
use crate::task::lease_table::LeaseId;

/// The delay before releases that a server refused are sent again.
const RELEASE_RETRY_DELAY: Duration = Duration::from_secs(1);

impl Task {
    pub(crate) fn node_up(&mut self, at: usize, server: &ServerInfo) {
        let (node, now) = (self.node_number(at), self.now);
        if let Some(first) = self.duplicate_of(at, server) {
            let name = &self.nodes[at].name;
            tracing::error!(node = name, first, "same server as another node; not used");
            // No lease command was sent on this connection, so there are no unsent ones.
            let _ = self.nodes[at].disconnected(NodeError::Duplicate(first), false, now);
            return;
        }
        let is_anonymous = server.run_id.is_none();
        let change @ Change { new_process, data_loss } = self.nodes[at].connected(server, now);
        self.reporter.recorder.node_up(at, now, new_process);
        self.report_node_up(at, new_process, now);
        self.report_risks(at, data_loss, server);
        // The leases handle the event before anything is sent, because KILLs must be sent first.
        let mut outputs = Vec::new();
        for id in self.leases_at(at) {
            outputs.extend(self.handle(id, Input::Connected { node, new_process }));
        }
        let needs_kill = outputs.iter().any(|output| output.commands.kill.contains(node));
        let kills = if needs_kill {
            let kills = self.nodes[at].kill_failed_connections();
            self.reporter.recorder.kills_sent(at, self.now, kills);
            kills
        } else {
            self.nodes[at].process.forget_failed_connections();
            0
        };
        for output in outputs {
            self.send(output);
        }
        if is_anonymous {
            self.identify(at);
        }
        if needs_kill && kills == 0 {
            // The id of the failed connection is unknown, so it cannot be killed.
            let (command, answer) = (Command::Kill, Answer::NotSent);
            self.step_each(self.leases_at(at), Input::Answer { node, command, answer });
        }
        self.begin_tenure(at);
        self.recheck_leases(at, change);
    }

    /// A new server may lack keys, or their last renewals. A renewal shows that at once.
    fn recheck_leases(&mut self, at: usize, change: Change) {
        let node = &self.nodes[at];
        let has_spare_nodes = self.cluster.is_none() && self.nodes.len() > 2;
        let counts_renewals = !has_spare_nodes || node.grants_from() <= self.now;
        let has_lost_keys = node.standing.as_ref().is_some_and(|it| it.loss_seen_at == self.now);
        match node.process.recheck(change, node.connection.has_sentinels(), counts_renewals) {
            Recheck::None if !has_lost_keys => {}
            Recheck::Renewing => self.renew_leases(at, false),
            Recheck::None | Recheck::All => self.renew_leases(at, true),
        }
    }

    /// With `all`, also those that are not renewed otherwise.
    pub(super) fn renew_leases(&mut self, at: usize, all: bool) {
        self.nodes[at].doubts_writes = true;
        for id in self.leases_at(at) {
            if all || self.leases.is_renewing(id) {
                self.leases.extend(id, self.now, oneshot::channel().0);
            }
        }
    }

    /// Without `INFO` the client does not know when the server restarts. A script that only this
    /// client loads shows it too.
    fn identify(&mut self, at: usize) {
        if let Ok(token) = self.leases.random.token() {
            self.nodes[at].load_marker(token);
        }
    }

    fn report_node_up(&self, at: usize, new_process: bool, now: Micros) {
        let node = &self.nodes[at];
        let wait = u64::try_from(node.grants_from().since(now)).unwrap_or(0);
        let wait = (wait > 0).then(|| Duration::from_micros(wait));
        self.reporter.node_up(&node.name, new_process, wait);
    }

    fn report_risks(&self, at: usize, data_loss: Option<DataLoss>, server: &ServerInfo) {
        let eviction =
            server.evicts_by().map(|policy| Risk::Eviction { policy: policy.to_string() });
        for risk in data_loss.map(Risk::from).into_iter().chain(eviction) {
            self.reporter.locks_at_risk(&self.nodes[at].name, risk);
        }
    }

    /// The name of another connected node that is the same server process.
    fn duplicate_of(&self, at: usize, server: &ServerInfo) -> Option<String> {
        if self.cluster.is_some() {
            // The servers decide which of them owns a slot.
            return None;
        }
        let run_id = server.run_id.as_deref()?;
        let others = self.nodes.iter().enumerate().filter(|&(other, _)| other != at);
        others
            .map(|(_, node)| node)
            .find(|node| node.run_id() == Some(run_id))
            .map(|node| node.name.clone())
    }

    pub(crate) fn node_down(&mut self, at: usize, error: NodeError, was_up: bool) {
        let node = self.node_number(at);
        let is_confirming = |id| self.leases.placement(id).is_some_and(|it| it.is_confirming());
        let has_unconfirmed_set =
            self.cluster.is_some() && self.leases_at(at).into_iter().any(is_confirming);
        let unconfirmed: Vec<LeaseId> = self.nodes[at].unconfirmed_imports().collect();
        let failed = &mut self.nodes[at];
        // While a node is down, every attempt to connect fails. Only a new reason is reported.
        let is_known = |last: &NodeError| last.has_same_cause_as(&error);
        let is_new = was_up || !failed.error.as_ref().is_some_and(is_known);
        self.reporter.node_down(&failed.name, failed.connection.server(), &error, is_new);
        let now = self.now;
        let answers = failed.disconnected(error, has_unconfirmed_set, now);
        if !was_up {
            return;
        }
        self.reporter.recorder.node_down(at, now);
        for (id, command, answer) in answers {
            self.lease_answered(at, id, command, answer);
        }
        for id in unconfirmed {
            self.import_confirmed(id, OwnerReply::Unknown);
        }
        self.step_each(self.leases_at(at), Input::Reset { node });
    }

    pub(crate) fn reply(&mut self, at: usize, reply: &Value) {
        let answering = &mut self.nodes[at];
        let request = answering.next_answered();
        let valid = match request {
            None => false,
            Some(Request::LoadScript) => {
                answering.script_loaded();
                true
            }
            Some(Request::LoadMarker) => {
                if !matches!(reply, Value::ServerError(_)) {
                    answering.marker_loaded(resp::text(reply));
                }
                true
            }
            Some(Request::HolderToken) => {
                answering.holder_token(reply);
                true
            }
            Some(Request::HolderTtl) => {
                self.lookup_answered(at, reply);
                true
            }
            Some(Request::ReadKey(id)) => {
                self.key_read(at, id, reply);
                true
            }
            // If it is refused, so is the next command.
            Some(Request::Asking) => true,
            Some(Request::CheckImport(id)) => {
                self.owner_replied(at, id, Command::Extend, reply);
                true
            }
            Some(Request::ConfirmImport(id)) => {
                self.owner_replied(at, id, Command::Set, reply);
                true
            }
            Some(Request::Kill) => self.kill_reply(at, reply),
            Some(Request::Wait) => self.wait_reply(at, reply),
            Some(Request::Info) => {
                self.info_reply(at, reply);
                true
            }
            Some(Request::Probe) => {
                answering.probe_answered(reply);
                true
            }
            Some(Request::Standing(reading)) => {
                self.reading_reply(at, reading, reply);
                true
            }
            Some(Request::View(asked_at)) => {
                self.view_reply(at, asked_at, reply);
                true
            }
            Some(Request::Slots) => {
                self.cluster.iter().for_each(|cluster| cluster.slots_announced(at, reply));
                true
            }
            Some(Request::ReadMarker) => {
                self.marker_reply(at, reply);
                true
            }
            // If it is refused, later clients only wait for longer.
            Some(Request::WriteMarker) => true,
            Some(Request::Counter(id, command)) => self.counter_reply(at, id, command, reply),
            Some(request @ (Request::Lease(id, command) | Request::LeaseKey(id, command))) => {
                self.lease_reply(at, request, id, command, reply)
            }
        };
        if !valid {
            // The connection is unusable, and the outcome of this request is unknown like that of
            // all other unanswered ones.
            self.nodes[at].put_back(request);
            self.node_down(at, NodeError::Protocol, true);
        }
    }

    /// Returns false if the reply is invalid.
    fn kill_reply(&mut self, at: usize, reply: &Value) -> bool {
        let Some(answer) = resp::kill_answer(reply) else {
            return false;
        };
        let node = self.node_number(at);
        self.reporter.recorder.kill_answered(at, self.now, answer);
        let answering = &mut self.nodes[at];
        if answer == Answer::Refused {
            let reply = resp::text(reply);
            tracing::warn!(
                node = answering.name,
                reply,
                "CLIENT KILL refused; commands on the failed connection may still run"
            );
        }
        if let Some(answer) = answering.kill_answered(answer) {
            let answered = Input::Answer { node, command: Command::Kill, answer };
            self.step_each(self.leases_at(at), answered);
        }
        true
    }

    /// Returns false if the reply is invalid.
    fn wait_reply(&mut self, at: usize, reply: &Value) -> bool {
        let Some(confirmed) = resp::confirmed_replicas(reply) else {
            return false;
        };
        let now = self.now;
        let answering = &mut self.nodes[at];
        if matches!(reply, Value::ServerError(_)) {
            let text = resp::text(reply);
            tracing::warn!(node = answering.name, reply = text, "WAIT refused");
            answering.record_refusal(text, now);
        }
        if confirmed < answering.replicas.needed().into() {
            answering.connection.doubt_primary();
        }
        for (id, command, answer) in answering.replicas.answered(confirmed, now) {
            self.judge_answer(at, id, command, answer);
        }
        true
    }

    /// Reports why a server may have lost a key. It still counts until the next connection: a restart
    /// guard that started now could also end leases whose keys the server has kept.
    fn info_reply(&mut self, at: usize, reply: &Value) {
        let mut server = ServerInfo::default();
        if let Err(error) = server.read_info(&resp::text(reply)) {
            return self.node_down(at, error, true);
        }
        let data_loss = self.nodes[at].process.data_loss(self.now, &server.identity());
        // A clock that has jumped back only prolongs the life of keys.
        let data_loss = data_loss.filter(|it| !matches!(it, DataLoss::ClockStep(..=0)));
        self.report_risks(at, data_loss, &server);
    }

    /// Handles a reply to [`Node::read_before_extend`](crate::net::node::Node::read_before_extend).
    fn key_read(&mut self, at: usize, id: LeaseId, reply: &Value) {
        let Some((token, _)) = self.leases.tokens(id) else { return };
        let answer = resp::answer(Command::Extend, reply, &token.value(self.label.as_ref()));
        if let Some(answer) = answer.filter(|answer| answer.denies()) {
            let worst = &mut self.nodes[at].read_answer;
            *worst = Some(worst.map_or(answer, |other| combine(other, answer)));
        }
    }

    /// Passes a complete answer to its lease, unless replicas must confirm it first.
    fn answered(&mut self, at: usize, id: LeaseId, command: Command, answer: Option<Answer>) {
        let Some(answer) = answer else { return };
        let node = &mut self.nodes[at];
        let answer = answer.after_read(node.read_answer.take());
        if std::mem::take(&mut node.would_accept_script)
            && answer == Answer::Refused
            && let Some(output) = self.leases.repeat_extend(id, self.node_number(at), self.now)
        {
            return self.send(output);
        }
        let node = &mut self.nodes[at];
        node.standing.iter_mut().for_each(|standing| standing.answer_arrived(command, answer));
        if !node.replicas.confirmations.hold_back(id, command, answer) {
            self.judge_answer(at, id, command, answer);
        }
    }

    pub(super) fn lease_answered(
        &mut self,
        at: usize,
        id: LeaseId,
        command: Command,
        answer: Answer,
    ) {
        let answer = match self.cluster {
            Some(_) => self.shard_answered(id, command, answer),
            None => Some(answer),
        };
        let Some(answer) = answer else { return };
        let node = self.node_number(at);
        let has_lost_key = command == Command::Extend
            && answer.denies()
            && self.leases.expects_key(id, node, self.now);
        self.step(id, Input::Answer { node, command, answer });
        if has_lost_key {
            self.nodes[at].request_info(self.now);
        }
    }

    /// Returns false if the reply is invalid.
    fn counter_reply(&mut self, at: usize, id: LeaseId, command: Command, reply: &Value) -> bool {
        let count = resp::counted(reply);
        let is_error = matches!(reply, Value::ServerError(_));
        if count.is_none() && !is_error {
            return false;
        }
        if let Some(count) = count {
            self.leases.counted(id, count);
        }
        let is_updated = count.is_some() || resp::is_beyond_count(reply);
        let answering = &mut self.nodes[at];
        if !is_updated {
            answering.counter_refused(command, reply, self.leases.counter_key(id).as_deref());
        }
        let answer = answering.counter_answer(is_updated);
        self.answered(at, id, command, answer);
        true
    }

    /// Returns false if the reply is invalid.
    fn lease_reply(
        &mut self,
        at: usize,
        request: Request,
        id: LeaseId,
        command: Command,
        reply: &Value,
    ) -> bool {
        let answer = match (command, self.leases.tokens(id)) {
            (Command::Set, Some((_, Some(givers_value)))) => {
                resp::exchange_answer(reply, givers_value)
            }
            // The lease is gone, and may have been an adopter.
            (Command::Set, None) => resp::exchange_answer(reply, ""),
            (_, tokens) => {
                let (token, _) = tokens.unwrap_or_default();
                resp::answer(command, reply, &token.value(self.label.as_ref()))
            }
        };
        let Some(answer) = answer else { return false };
        // First, because a denied attempt is repeated if the slot has moved.
        let redirection = self.nodes[at].connection.handle_redirection(reply);
        let is_redirected = match redirection {
            Some(Redirection::Ask(shard)) => self.redirect(id, shard),
            Some(Redirection::Reconnect) | None => false,
        };
        let answering = &mut self.nodes[at];
        if command.is_of_round() && answer == Answer::Done {
            answering.accepted_write();
        }
        if is_redirected {
            answering.record_refusal(resp::text(reply), self.now);
        } else if answer == Answer::Refused {
            answering.refused(command, reply);
            if command == Command::Extend {
                answering.extend_refused(reply);
            }
            if command == Command::Release && answering.retry_releases_at.is_none() {
                let retry_at = self.now.plus(span_of(RELEASE_RETRY_DELAY));
                answering.retry_releases_at = Some(retry_at);
            }
        }
        let answer = answering.lease_answer(request, answer);
        self.answered(at, id, command, answer);
        if redirection == Some(Redirection::Reconnect) {
            self.node_down(at, NodeError::Replica, true);
        }
        true
    }
}
