//! Reads the keys of a ticket before they are exchanged: see [`Prospect`].

use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::task::Poll;

use crate::client::Shared;
use crate::key::Key;
use crate::lookup::{Lookup, Reading};
use crate::protocol::lease::hand_over::Prospect;
use crate::protocol::{Answer, NodeSet, Round};
use crate::status::KeyAtNode;
use crate::token::short_hash;
use crate::votes::{Vote, Votes};

/// Returns what the nodes have answered if the adoption must not start now. `ticket` is the value of the
/// giver's keys, and `counter` the key of the counters if the adopter wants a fencing token.
pub(crate) async fn obstacle(
    shared: &Shared,
    key: &Key,
    ticket: &str,
    counter: Option<&str>,
) -> Option<Votes> {
    // All keys of a lease change together, so one is enough.
    let name = key.names().next()?;
    let (nodes, lease_id) = (shared.config.nodes(), short_hash(ticket.as_bytes()));
    let counter = counter.filter(|_| shared.is_cluster);
    let read = |node: u8| Box::pin(read(shared, node.into(), (name, counter), &lease_id));
    let mut reads: Vec<_> = (0..nodes).map(read).collect();
    let mut round = Round::begin(shared.clock.now(), nodes, NodeSet::all(nodes));
    let mut votes = vec![Vote::NotNeeded; nodes.into()];
    let prospect = poll_fn(|cx| {
        for ((read, vote), node) in reads.iter_mut().zip(&mut votes).zip(0..) {
            if round.awaits(node)
                && let Poll::Ready((answer, result)) = read.as_mut().poll(cx)
            {
                round.count(node, answer);
                *vote = result;
            }
        }
        match Prospect::of(&shared.config, &round) {
            Prospect::Undecided => Poll::Pending,
            decided @ (Prospect::Good | Prospect::Gone | Prospect::Later) => Poll::Ready(decided),
        }
    });
    // A closed client has an error of its own.
    (prospect.await == Prospect::Later && !shared.messages.is_closed())
        .then(|| Votes::before_adoption(Arc::clone(&shared.node_names), votes.into()))
}

/// What an exchange would answer at one node, and how to tell the user if none is sent.
async fn read(
    shared: &Shared,
    node: usize,
    (key, counter): (&str, Option<&str>),
    lease_id: &str,
) -> (Answer, Vote) {
    let not_sent = |why: &str| Vote::NotSent { why: why.to_owned() };
    let counter = counter.map(|counter| Lookup::start(shared, node, counter));
    let Reading { answer, is_forbidden, guarded, .. } =
        Lookup::start(shared, node, key).reading().await;
    match (answer, guarded) {
        (KeyAtNode::Free, _) => return (Answer::Missing, Vote::Missing),
        (KeyAtNode::Taken(holder), _) if holder.lease_id != lease_id => {
            return (Answer::Foreign, Vote::Taken);
        }
        (_, Some(guarded)) => return (Answer::NotSent, guarded),
        (KeyAtNode::Unknown { why }, None) if !is_forbidden => {
            return (Answer::NotSent, Vote::NotSent { why });
        }
        (KeyAtNode::Taken(_) | KeyAtNode::Unknown { .. }, None) => {}
    }
    if let Some(counter) = counter
        && counter.reading().await.is_imported
    {
        return (
            Answer::NotSent,
            not_sent("the hash slot is moving, so there is no fencing token"),
        );
    }
    (Answer::Done, not_sent("the ticket is kept until a majority can exchange it"))
}
