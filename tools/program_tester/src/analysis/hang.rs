//! Where things stand when a run has not ended: who has each key, and who waits for it. What a key has is known from
//! the server's own answer after the last request on it.

use std::collections::BTreeMap;

use leasehold_failures::counted;
use leasehold_history::words::duration;

use super::activity::{Activity, LockRequest};
use crate::Role;
use crate::log::quoting::shortened;
use crate::log::{Effect, Key, Micros, NEVER, rounded};

/// A sentence for each key that is still taken or wanted at the end of a run, with the wanted ones first.
pub(crate) fn standing(copies: &[Activity<'_>], until: Micros) -> Vec<String> {
    let mut latest: BTreeMap<&Key, &LockRequest<'_>> = BTreeMap::new();
    for ran in copies.iter().flat_map(|copy| &copy.requests) {
        let known = latest.entry(&ran.request.key).or_insert(ran);
        *known = if ran.entry > known.entry { ran } else { known };
    }
    let name = |index: usize| match copies.len() {
        1 => "the program".to_owned(),
        _ => format!("copy {}", index + 1),
    };
    let mut sentences = Vec::new();
    for (key, last) in latest {
        let waiters = copies.iter().enumerate().filter_map(|(index, copy)| {
            Some(format!("; {} {}", name(index), wait(copy, key, until)?))
        });
        let waiters = String::from_iter(waiters);
        let holder = copies
            .iter()
            .position(|it| it.ledger.latest(key).is_some_and(|lease| lease.covers(until)));
        let expires = last.request.after.as_ref().map(|key| key.expires).filter(|at| *at > until);
        let key = shortened(key);
        let state = match (expires, holder) {
            (None, _) if waiters.is_empty() => continue,
            (None, _) => format!("nobody has {key}"),
            (Some(_), None) => format!("{key} has a value that is no lease"),
            (Some(_), Some(index)) if copies[index].exit().is_some() => {
                format!("{} has exited and left {key}", name(index))
            }
            (Some(_), Some(index)) => format!("{} has {key}", name(index)),
        };
        let ttl = match expires {
            Some(NEVER..) => ", without a TTL".to_owned(),
            Some(at) => format!(", for another {}", duration(rounded(at - until))),
            None => String::new(),
        };
        sentences.push((waiters.is_empty(), state + &ttl + &waiters));
    }
    sentences.sort();
    sentences.into_iter().map(|(_, sentence)| sentence).collect()
}

/// How a copy that has not exited has been denied a key since it last got it, if it has.
fn wait(copy: &Activity<'_>, key: &str, until: Micros) -> Option<String> {
    let tries = copy.requests.iter().filter(|it| it.request.key == key && it.role == Role::Acquire);
    let node = tries.clone().rfind(|it| it.request.is_denied())?.request.node;
    let at_node = tries.filter(|it| it.request.node == node).rev();
    let denied = Vec::from_iter(at_node.take_while(|it| it.request.effect() == Effect::None));
    let [last, first] =
        [denied.first()?, denied.last()?].map(|it| duration(rounded(until - it.at)));
    copy.exit().is_none().then(|| match denied.len() {
        1 => format!("was denied it once, {last} ago"),
        count => format!(
            "was denied it {} in the last {first}, most recently {last} ago",
            counted(count, "time")
        ),
    })
}
