//! Applies the rule of [tenure](crate::protocol::tenure): asks servers and witnesses, and holds each answer back until
//! it is known whether it counts.

use redis::Value;

use crate::connect_error::NodeError;
use crate::events::Risk;
use crate::key::name_in_slot;
use crate::net::cluster_view::{ClusterView, confirmations};
use crate::net::handshake::ServerInfo;
use crate::net::node::{Node, Request};
use crate::net::resp;
use crate::net::standing::{HeldAnswer, Marker, Reading};
use crate::protocol::tenure::history::Cause;
use crate::protocol::tenure::{Confirmation, FORGOTTEN, TERM};
use crate::protocol::{Answer, Command, Input, Instant, Micros, Span};
use crate::task::Task;
use crate::task::lease_table::LeaseId;

/// Begins the value of a marker, with the version of its format.
const MARKER: &str = "leasehold-tenure-1";

/// While an answer waits for the primaries of a cluster, they are asked again after this time.
const ASK_AGAIN_AFTER: Span = 100_000;

/// What to do with an answer.
enum Judged {
    Wait,
    Pass(Answer),
    /// The key is missing because of an event at the server.
    Forgotten,
    /// The answer will never count, because the client may not ask the witnesses, or cannot see evictions.
    Refused(String),
}

// ---- answers -------------------------------------------------------------------------------------

impl Task {
    /// Passes an answer to its lease, now or when it can be judged.
    pub(crate) fn judge_answer(
        &mut self,
        at: usize,
        id: LeaseId,
        command: Command,
        answer: Answer,
    ) {
        let Some(standing) = &mut self.nodes[at].standing else {
            return self.lease_answered(at, id, command, answer);
        };
        let held = standing.held_answer(id, command, answer);
        standing.held.push_back(held);
        self.pass_held_answers(at);
    }

    /// Passes on the answers that need to wait no longer. One waits at most until its round has timed out.
    pub(crate) fn pass_held_answers(&mut self, at: usize) {
        while let Some(&held) = self.nodes[at].standing.as_ref().and_then(|it| it.held.front()) {
            let judged = self.judge(at, &held);
            if matches!(judged, Judged::Wait) {
                return self.refresh_tenure(at, ASK_AGAIN_AFTER);
            }
            if let Some(standing) = &mut self.nodes[at].standing {
                standing.held.pop_front();
            }
            let HeldAnswer { id, command, .. } = held;
            if let Judged::Pass(answer) = judged {
                self.lease_answered(at, id, command, answer);
            } else if let Judged::Refused(reply) = judged {
                self.nodes[at].record_refusal(reply, self.now);
                self.lease_answered(at, id, command, Answer::Unconfirmed);
            } else {
                let node = self.node_number(at);
                for answer in FORGOTTEN {
                    self.step(id, Input::Answer { node, command, answer });
                }
            }
        }
    }

    fn judge(&self, at: usize, held: &HeldAnswer) -> Judged {
        let HeldAnswer { id, command, answer, .. } = *held;
        let is_relevant = matches!(answer, Answer::Done | Answer::Missing) && command.is_of_round();
        let awaited = is_relevant.then(|| self.leases.awaiting(id, self.node_number(at))).flatten();
        let (Some(standing), Some(lease)) = (&self.nodes[at].standing, awaited) else {
            return Judged::Pass(answer);
        };
        if !standing.has_read_after(held) {
            return Judged::Wait;
        }
        if answer == Answer::Missing {
            let is_forgotten = command == Command::Extend
                && lease.may_restore()
                && standing.loss_seen_at >= lease.last_counted_round;
            return if is_forgotten { Judged::Forgotten } else { Judged::Pass(answer) };
        }
        if let Some(refusal) = standing.refusal_of_grants().filter(|_| command != Command::Extend) {
            return Judged::Refused(refusal.to_owned());
        }
        let purpose = standing.purpose(&lease.config, command == Command::Extend);
        match standing.counts(purpose, lease.managed.lease.round().t0, self.now) {
            None => standing.view_refusal.clone().map_or(Judged::Wait, Judged::Refused),
            Some(true) => Judged::Pass(answer),
            Some(false) => Judged::Pass(Answer::Unconfirmed),
        }
    }
}

// ---- questions -----------------------------------------------------------------------------------

impl Task {
    /// Asks what a command that is sent next will need to count. The replies arrive within its own round trip.
    pub(crate) fn prepare_tenure(&mut self, at: usize) {
        self.refresh_tenure(at, TERM / 2);
    }

    /// The witnesses of a cluster are asked if their answers are older than `max_age`. Sentinels are always asked.
    fn refresh_tenure(&mut self, at: usize, max_age: Span) {
        let now = self.now;
        let Some(node) = self.nodes.get_mut(at).filter(|node| node.standing.is_some()) else {
            return;
        };
        node.read_standing(now);
        if let Some(cluster) = &mut self.cluster
            && now.since(cluster.witnesses_asked_at) >= max_age
        {
            cluster.witnesses_asked_at = now;
            self.nodes.iter_mut().for_each(|node| node.ask_for_view(now));
        }
    }

    /// Call this for each new connection.
    pub(crate) fn begin_tenure(&mut self, at: usize) {
        if self.cluster.is_some() {
            self.nodes[at].ask_for_view(self.now);
        }
        self.nodes[at].confirm_by_sentinels(self.now);
        self.share_epoch(at);
    }

    pub(crate) fn reading_reply(&mut self, at: usize, reading: Reading, reply: &Value) {
        let mut server = ServerInfo::default();
        let is_error = matches!(reply, Value::ServerError(_));
        if !is_error && let Err(error) = server.read_info(&resp::text(reply)) {
            return self.node_down(at, error, true);
        }
        let node = &mut self.nodes[at];
        if is_error {
            node.record_refusal(format!("INFO: {}", resp::text(reply)), self.now);
        }
        let Some(standing) = &mut node.standing else { return };
        let cause = standing.reading_arrived(reading, (!is_error).then_some(&server), self.now);
        if let Some(cause) = cause {
            let risk = if cause == Cause::Eviction { Risk::Evicted } else { Risk::OtherData };
            // A full cache evicts all the time, which is news only after a calm.
            if node.note_risk(self.now) {
                self.reporter.locks_at_risk(&node.name, risk);
                self.renew_leases(at, true);
            }
        }
        self.share_epoch(at);
        self.pass_held_answers(at);
    }

    pub(crate) fn view_reply(&mut self, at: usize, asked_at: Micros, reply: &Value) {
        let node = &mut self.nodes[at];
        node.is_asked_for_view = false;
        if matches!(reply, Value::ServerError(_)) {
            node.view = None;
            if let Some(standing) = node.standing.as_mut().filter(|_| resp::is_unavailable(reply)) {
                let refusal =
                    format!("{} (the restart guard needs +cluster|nodes)", resp::text(reply));
                standing.view_refusal = Some(refusal);
            }
            return self.pass_held_answers(at);
        }
        let view = ClusterView::parse(&resp::text(reply), asked_at);
        // No redirection tells a client about shards whose keys it does not use, but it needs them as witnesses.
        if view.is_of_replica && self.cluster.as_ref().is_some_and(|it| it.has_slots(at)) {
            return self.node_down(at, NodeError::Replica, true);
        }
        if view.witnesses > self.nodes.iter().filter(|it| it.connection.is_needed).count() {
            self.nodes[at].send(Request::Slots, |out| {
                redis::cmd("CLUSTER").arg("SLOTS").write_packed_command(out)
            });
        }
        self.nodes[at].view = Some(view);
        self.confirm_by_primaries();
        for shard in 0..self.nodes.len() {
            self.share_epoch(shard);
            self.pass_held_answers(shard);
        }
    }

    fn confirm_by_primaries(&mut self) {
        let Some(standing) = self.nodes.first().and_then(|node| node.standing.as_ref()) else {
            return;
        };
        let views: Vec<_> = self.nodes.iter().map(|node| node.view.as_ref()).collect();
        let confirmations = confirmations(&views, &standing.settings.applied_rule(), self.now);
        for (node, confirmation) in self.nodes.iter_mut().zip(confirmations) {
            let Some(standing) = node.standing.as_mut().filter(|_| node.view.is_some()) else {
                continue;
            };
            let confirmation = confirmation.map(|it| Confirmation {
                since: standing.history.confirmed(self.now).unwrap_or(it.since),
                ..it
            });
            standing.confirm(confirmation);
            standing.view_refusal = None;
        }
    }

    /// Why the witnesses do not confirm each server. Asks them again, for the next call.
    pub(crate) fn doubts(&mut self) -> Vec<String> {
        (0..self.nodes.len()).for_each(|at| self.prepare_tenure(at));
        let connected = self.nodes.iter().filter(|node| node.connection.is_up());
        connected
            .filter_map(|node| Some(format!("{}: {}", node.name, node.doubt(self.now)?)))
            .collect()
    }
}

// ---- markers -------------------------------------------------------------------------------------

impl Task {
    /// While the server is waited for, reads when another client first saw its epoch, or else stores that moment.
    fn share_epoch(&mut self, at: usize) {
        let (now, is_cluster) = (self.now, self.cluster.is_some());
        let node = &mut self.nodes[at];
        let Some(standing) = &mut node.standing else { return };
        if standing.history.last_loss().is_none() || standing.server_time.is_none() {
            standing.marker = Marker::Settled;
        }
        if matches!(standing.marker, Marker::Reading | Marker::Settled) {
            return;
        }
        let key = match node.view.as_ref().and_then(|view| view.own_slot) {
            Some(slot) => name_in_slot(&self.marker_key, slot),
            None if is_cluster => return,
            None => self.marker_key.clone(),
        };
        if standing.marker == Marker::Unread {
            standing.marker = Marker::Reading;
            node.send(Request::ReadMarker, |out| resp::read(out, "GET", &key));
        } else if !is_cluster || standing.is_confirmed(now) {
            standing.marker = Marker::Settled;
            let time = standing.latest_server_time(now).unwrap_or(Span::MAX);
            let value = format!("{}{time}", marker_name(node));
            let write =
                |out: &mut _| redis::cmd("SET").arg(&*key).arg(value).write_packed_command(out);
            node.send(Request::WriteMarker, write);
        }
    }

    pub(crate) fn marker_reply(&mut self, at: usize, reply: &Value) {
        let node = &mut self.nodes[at];
        let (text, name) = (resp::text(reply), marker_name(node));
        let Some(standing) = node.standing.as_mut().filter(|it| it.marker == Marker::Reading)
        else {
            return;
        };
        let seen_at = text.strip_prefix(&name).and_then(|time| time.parse::<Span>().ok());
        standing.marker = Marker::Settled;
        if let (Some(seen_at), Some((time, arrived_at))) = (seen_at, standing.server_time) {
            standing.history.marker_read(time.saturating_sub(seen_at), arrived_at);
            self.confirm_by_primaries();
        } else if *reply == Value::Nil || text.starts_with(MARKER) {
            standing.marker = Marker::Absent;
            self.share_epoch(at);
        } else {
            // Any other value is the user's, and stays.
            tracing::warn!(
                node = node.name,
                "each new client waits for this server anew; to share the wait, permit +get +set on the key {}",
                self.marker_key
            );
        }
    }
}

/// The value of the marker for the server's present epoch, up to its time.
fn marker_name(node: &Node) -> String {
    let epoch =
        node.standing.as_ref().and_then(|it| it.history.epoch()).cloned().unwrap_or_default();
    let (process, promotion) =
        (epoch.process.unwrap_or_default(), epoch.promotion.unwrap_or_default());
    format!("{MARKER}:{process}:{promotion}:{}:", epoch.evictions)
}
