//! Makes the log of several copies like that of one program with several workers.
//!
//! Each copy numbers its tokens by itself, and two copies may store the same value. In the merged log, a token
//! also tells which copy has stored it.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_program_tester::kept::{Entry, Event, Key, Request, Token, tokens};
use leasehold_program_tester::{Lock, Log, MAX_COPIES, Role};

pub(super) fn merged(locks: &[Lock], log: &Log) -> Log {
    let mut entries = log.entries.clone();
    let mut numbering = Numbering::default();
    for Entry { copy, event, .. } in &mut entries {
        if let Event::Request(request) = event {
            numbering.renumber(locks, *copy, request);
        }
    }
    Log { entries, until: log.until, end: log.end, ..Log::default() }
}

/// All its tokens are those of the merged log.
#[derive(Default)]
struct Numbering {
    /// What each server had under each key after the latest request.
    stored: BTreeMap<(usize, Key), Vec<Token>>,
    /// What each copy has last stored under each key.
    latest: BTreeMap<(usize, Key), Token>,
    ever_stored: BTreeSet<Token>,
}

impl Numbering {
    fn renumber(&mut self, locks: &[Lock], copy: usize, request: &mut Request) {
        let own = |token: Token| token * MAX_COPIES as Token + copy as Token;
        let previous = self.latest.get(&(copy, request.key.clone())).copied();
        for token in request.added().map(own) {
            self.latest.insert((copy, request.key.clone()), token);
            self.ever_stored.insert(token);
        }
        let stored = self.stored.entry((request.node, request.key.clone())).or_default();
        let met: BTreeMap<Token, Token> =
            tokens(&request.before).iter().copied().zip(stored.iter().copied()).collect();
        let renumbered = |token: Token| met.get(&token).copied().unwrap_or(own(token));
        for state in request.before.iter_mut().chain(&mut request.after) {
            state.tokens.iter_mut().for_each(|token| *token = renumbered(*token));
        }
        *stored = tokens(&request.after).to_vec();

        let usage = request.part.and_then(|(lock, _)| locks[lock].usages.get(&request.signature));
        let replaces_own = request.role() == Some(Role::Renew)
            && request.removed().any(|token| Some(token) == previous);
        request.token = match request.token {
            // Some locks store a new value with each renewal.
            _ if replaces_own => previous,
            Some(token) if self.ever_stored.contains(&own(token)) => Some(own(token)),
            Some(token) => Some(renumbered(token)),
            None if usage.is_some_and(|usage| usage.has_token) => None,
            // A plain `DEL` is about the lease of its sender, not about the latest one.
            None => self.latest.get(&(copy, request.key.clone())).copied(),
        };
    }
}
