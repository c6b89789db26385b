//! In a control run, every acquisition, renewal and release succeeds. For that, each holder has the lock's key to
//! itself: before its request, the key of any other holder is renamed, and its own gets its name back.

use crate::Role;
use crate::log::{Key, Request, Token};

/// The ID of a copy, and one of its connections.
pub(super) type Sender = (usize, u32);

struct Holder {
    place: (usize, Key),
    sender: Sender,
    /// Empty once its key is gone.
    tokens: Vec<Token>,
    is_parked: bool,
}

#[derive(Default)]
pub(super) struct Parking {
    /// The indices of the locks that let everyone in.
    locks: Vec<usize>,
    holders: Vec<Holder>,
}

impl Parking {
    pub(super) fn new(locks: Vec<usize>) -> Parking {
        Parking { locks, holders: Vec::new() }
    }

    /// The indices of those that have the key of this request, the latest first.
    fn holders_of(&self, request: &Request) -> Vec<usize> {
        let has_key = |index: &usize| {
            let Holder { place: (node, key), tokens, .. } = &self.holders[*index];
            (*node, key) == (request.node, &request.key) && !tokens.is_empty()
        };
        (0..self.holders.len()).rev().filter(has_key).collect()
    }

    fn present(&self, request: &Request) -> Option<usize> {
        self.holders_of(request).into_iter().find(|index| !self.holders[*index].is_parked)
    }

    /// What to rename before a request on the key with this `name`: from what, and to what.
    pub(super) fn before(
        &mut self,
        sender: Sender,
        request: &Request,
        name: &[u8],
    ) -> Vec<[Vec<u8>; 2]> {
        let mut own = self.holders_of(request);
        own.retain(|index| self.holders[*index].sender.0 == sender.0);
        // A web server has both copies, and a plain `DEL` has no token.
        own.sort_by_key(|index| {
            let holder = &self.holders[*index];
            (
                request.token.is_none_or(|token| !holder.tokens.contains(&token)),
                holder.sender != sender,
            )
        });
        let own = own.first().copied().filter(|_| request.role() != Some(Role::Acquire));
        let present = self.present(request);
        if own == present {
            return Vec::new();
        }
        let parked = |index| format!("leasehold-parked:{index}").into_bytes();
        present.inspect(|index| self.holders[*index].is_parked = true);
        own.inspect(|index| self.holders[*index].is_parked = false);
        let away = present.map(|index| [name.to_vec(), parked(index)]);
        away.into_iter().chain(own.map(|index| [parked(index), name.to_vec()])).collect()
    }

    /// The request has run.
    pub(super) fn after(&mut self, sender: Sender, request: &Request) {
        let tokens = crate::log::tokens(&request.after).to_vec();
        if let Some(index) = self.present(request) {
            self.holders[index].tokens = tokens;
        } else if !tokens.is_empty()
            && request.part.is_some_and(|(lock, _)| self.locks.contains(&lock))
        {
            let place = (request.node, request.key.clone());
            self.holders.push(Holder { place, sender, tokens, is_parked: false });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::log::Stored;

    /// Runs requests with a sender, a role and a token, and returns the token that each has found in the key.
    fn found(locks: &[usize], requests: &[(Sender, Role, Option<Token>)]) -> Vec<Option<Token>> {
        let mut parking = Parking::new(locks.to_vec());
        let mut keys: BTreeMap<Vec<u8>, Token> = BTreeMap::new();
        let run = |(number, &(sender, role, token)): (Token, _)| {
            let mut request = Request { part: Some((0, role)), token, ..Request::default() };
            for [from, to] in parking.before(sender, &request, b"k") {
                let value = keys.remove(&from).unwrap();
                assert_eq!(keys.insert(to, value), None);
            }
            let before = keys.remove(&b"k"[..]);
            let after = before.or((role == Role::Acquire).then_some(number));
            let after = after.filter(|_| role != Role::Release);
            keys.extend(after.map(|token| (b"k".to_vec(), token)));
            request.after = after.map(|token| Stored {
                tokens: vec![token],
                content: 0,
                expires: 0,
                is_deadline: false,
            });
            parking.after(sender, &request);
            before
        };
        (0..).zip(requests).map(run).collect()
    }

    #[test]
    fn each_holder_finds_a_free_key_and_then_its_own() {
        let (acquire, renew, release) = (Role::Acquire, Role::Renew, Role::Release);
        let expected = [None, None, Some(0), Some(1), Some(0)];
        // Two copies, and two connections of a web server, without tokens.
        for (one, other) in [((0, 0), (1, 0)), ((0, 0), (0, 9))] {
            let requests =
                [(one, acquire), (other, acquire), (one, renew), (other, release), (one, release)];
            let requests = requests.map(|(sender, role)| (sender, role, None));
            assert_eq!(found(&[0], &requests), expected);
            assert_eq!(found(&[], &requests)[1], Some(0));
        }
        let requests = [
            (acquire, None),
            (acquire, None),
            (renew, Some(0)),
            (release, Some(1)),
            (release, Some(0)),
        ];
        assert_eq!(found(&[0], &requests.map(|(role, token)| ((0, 0), role, token))), expected);
    }
}
