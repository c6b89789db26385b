//! Reads a key at one node with `GET` and `PTTL`. The task sends the commands; the caller keeps the
//! time limit and follows the redirections of a cluster.

use std::time::Duration;

use redis::Value;
use tokio::sync::oneshot;

use crate::client::Shared;
use crate::clock::duration_of;
use crate::connect_error::{Explained, NodeError};
use crate::error::Holder;
use crate::key::Key;
use crate::label::Label;
use crate::net::connection::Redirection;
use crate::net::node::Request;
use crate::net::resp;
use crate::protocol::tenure::history::Cause;
use crate::protocol::{Instant, Micros};
use crate::status::KeyAtNode;
use crate::task::{Message, Task};
use crate::token::short_hash;
use crate::votes::{Vote, event_of, not_sent_reason, rounded};

/// Two shards may refer to each other for a moment, and a node may not be connected yet.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// The caller's side of a lookup.
pub(crate) struct Lookup<'a> {
    shared: &'a Shared,
    node: usize,
    key: &'a str,
    started: Micros,
    reply: oneshot::Receiver<Reply>,
}

/// The task's side of a lookup.
pub(crate) struct Query {
    node: usize,
    key: String,
    route: Route,
    /// The reply to `GET`, until that to `PTTL` arrives.
    pub(crate) value: Value,
    reply: oneshot::Sender<Reply>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    Direct,
    /// To the owner of the slot, after `MOVED`.
    NewOwner,
    /// To this shard, after `ASK`.
    Importer(usize),
}

/// The result of a lookup.
pub(crate) struct Reading {
    pub(crate) answer: KeyAtNode,
    /// Whether the user may not read the key.
    pub(crate) is_forbidden: bool,
    /// Whether the owner of the slot has referred to a shard that imports it.
    pub(crate) is_imported: bool,
    /// What the node would vote, if the restart guard ignores it.
    pub(crate) guarded: Option<Vote>,
}

impl From<KeyAtNode> for Reading {
    fn from(answer: KeyAtNode) -> Reading {
        Reading { answer, is_forbidden: false, is_imported: false, guarded: None }
    }
}

struct Reply {
    reading: Reading,
    /// Where to ask for a better answer.
    next: Option<Route>,
}

fn send(shared: &Shared, node: usize, key: &str, route: Route) -> oneshot::Receiver<Reply> {
    let (reply, receiver) = oneshot::channel();
    let query = Query { node, key: key.to_owned(), route, value: Value::Nil, reply };
    shared.send(Message::LookUp(Box::new(query)));
    receiver
}

impl<'a> Lookup<'a> {
    /// Asks at once, so that several lookups run at the same time.
    pub(crate) fn start(shared: &'a Shared, node: usize, key: &'a str) -> Lookup<'a> {
        let reply = send(shared, node, key, Route::Direct);
        Lookup { shared, node, key, started: shared.clock.now(), reply }
    }

    /// Returns at most one node timeout after the start.
    pub(crate) async fn answer(self) -> KeyAtNode {
        self.reading().await.answer
    }

    /// Like [`answer`](Self::answer), with what an adopter needs to know.
    pub(crate) async fn reading(self) -> Reading {
        let Lookup { shared, node, key, started, mut reply } = self;
        let limit = shared.config.settings().node_timeout;
        let mut last_answer = None;
        let mut is_imported = false;
        let follow = async {
            while let Ok(Reply { reading, next }) = reply.await {
                let Some(route) = next else { return reading };
                last_answer = Some(reading);
                is_imported = matches!(route, Route::Importer(_));
                tokio::time::sleep(RETRY_DELAY).await;
                reply = send(shared, node, key, route);
            }
            Reading::from(KeyAtNode::unknown(if shared.messages.is_closed() {
                "the client is closed; connect a new one"
            } else {
                "connection failed before the answer"
            }))
        };
        let deadline = shared.clock.instant(started.plus(limit));
        let answer = tokio::time::timeout_at(deadline.into(), follow).await;
        let reading = answer.ok().or(last_answer).unwrap_or_else(|| {
            KeyAtNode::unknown(format!("no answer in {}", rounded(duration_of(limit)))).into()
        });
        Reading { is_imported, ..reading }
    }
}

impl Query {
    fn finish(self, reading: Reading, next: Option<Route>) {
        // The caller may have stopped waiting.
        let _ = self.reply.send(Reply { reading, next });
    }
}

impl Task {
    pub(crate) fn look_up(&mut self, query: Query) {
        let (at, is_importer) = match query.route {
            Route::Importer(shard) => (shard, true),
            Route::Direct | Route::NewOwner => {
                (self.first_node(&Key::one(&query.key)) + query.node, false)
            }
        };
        self.prepare_tenure(at);
        let Some(node) = self.nodes.get_mut(at) else { return };
        // The shard may have no slots yet.
        node.connection.is_needed |= is_importer;
        if !node.connection.is_up() || node.is_overloaded() {
            // `connect` waits only for a majority, so the others may still be connecting.
            let is_connecting = !node.connection.is_up() && node.error.is_none();
            let next = (is_connecting || query.route != Route::Direct).then_some(query.route);
            return query.finish(KeyAtNode::unknown(not_sent_reason(node)).into(), next);
        }
        for (request, command) in [(Request::HolderToken, "GET"), (Request::HolderTtl, "PTTL")] {
            if is_importer {
                node.send(Request::Asking, resp::asking);
            }
            node.send(request, |out| resp::read(out, command, &query.key));
        }
        node.lookups.push_back(query);
    }

    /// Handles the reply to `PTTL`, the last of a lookup.
    pub(crate) fn lookup_answered(&mut self, at: usize, ttl: &Value) {
        let node = &mut self.nodes[at];
        let Some(query) = node.lookups.pop_front() else { return };
        let guarded = node
            .standing
            .as_ref()
            .and_then(|it| Vote::of_guarded(it, it.usual_purpose(), self.now));
        let is_refusal = |reply: &&Value| matches!(reply, Value::ServerError(error) if !resp::is_other_type(error));
        let Some(refusal) = [&query.value, ttl].into_iter().find(is_refusal) else {
            let mut answer = decode(&query.value, ttl);
            if answer == KeyAtNode::Free
                && let Some(Vote::Guarded { counts_in, .. }) = guarded
            {
                let cause = node.standing.as_ref().map_or(Cause::Restart, |it| it.last_loss().1);
                let (event, wait) = (event_of(cause), rounded(counts_in));
                answer = KeyAtNode::unknown(format!(
                    "may have {event} and forgotten the key; counts in {wait}"
                ));
            } else if answer == KeyAtNode::Free
                && let Some(why) = node.doubt(self.now)
            {
                // Another server may be the primary. The witnesses may also be about to answer.
                let next = Some(query.route);
                return query
                    .finish(KeyAtNode::unknown(format!("not confirmed: {why}")).into(), next);
            }
            return query.finish(Reading { guarded, ..answer.into() }, None);
        };
        let next = match node.connection.handle_redirection(refusal) {
            Some(Redirection::Ask(shard)) => Some(Route::Importer(shard)),
            Some(Redirection::Reconnect) => {
                self.node_down(at, NodeError::Replica, true);
                Some(Route::NewOwner)
            }
            None => resp::is_moved(refusal).then_some(Route::NewOwner),
        };
        let why = format!("refused: {}", Explained(&resp::text(refusal)));
        let is_forbidden = resp::is_unavailable(refusal);
        query.finish(Reading { is_forbidden, guarded, ..KeyAtNode::unknown(why).into() }, next);
    }
}

/// Decodes the replies to `GET` and `PTTL`. The only error left is that for a key of another type.
fn decode(value: &Value, ttl: &Value) -> KeyAtNode {
    let (token, ttl_ms) = match (value, ttl) {
        // If only one of the commands finds the key, it was still free at one moment.
        (Value::Nil, Value::Int(_)) | (_, Value::Int(-2)) => return KeyAtNode::Free,
        (Value::BulkString(token), Value::Int(ttl_ms)) => (Some(token), *ttl_ms),
        (Value::ServerError(_), Value::Int(ttl_ms)) => (None, *ttl_ms),
        _ => return KeyAtNode::unknown(NodeError::Protocol.to_string()),
    };
    KeyAtNode::Taken(Holder {
        lease_id: token.map(|token| short_hash(token)).unwrap_or_default(),
        label: token.and_then(|token| Label::split(token)).map(|(_, label)| label.as_str().into()),
        expires_in: u64::try_from(ttl_ms).ok().map(Duration::from_millis),
        is_other_type: token.is_none(),
    })
}
