//! Whether a log shows anything of a loss. A request that looks as it does on a held lease shows nothing.

use std::collections::BTreeSet;

use leasehold_history::Reply;
use leasehold_program_tester::Role;
use leasehold_program_tester::kept::{Effect, tokens};
use serde::Serialize;

use super::Scene;
use super::storage::{Ending, Owner, Ran, Stay, Storage};
use crate::diagnose::commands::{Command, is, sent_for};

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Loss {
    is_rivals: bool,
    /// Whether the holder has sent any later request about the lease, or another got the lock within its TTL.
    has_sequel: bool,
    /// Whether `MONITOR` has a trace of it.
    in_monitor: bool,
    /// Whether a recording with replies has.
    in_recording: bool,
}

/// The signature of a request, its role, and the names of its calls or of its replies.
type Look = (String, Role, Vec<String>);

/// How requests have looked in all runs of a test.
#[derive(Debug, Default)]
pub(super) struct Looks {
    /// The calls of those that have met their own key.
    healthy_calls: BTreeSet<Look>,
    /// Their replies.
    healthy_replies: BTreeSet<Look>,
    /// The calls of attempts that have got the key.
    granted: BTreeSet<Look>,
    /// The calls of those that have not.
    denied: BTreeSet<Look>,
}

impl Looks {
    pub(super) fn add(&mut self, storage: &Storage<'_>, commands: &[Command]) {
        for ran in &storage.requests {
            let is_own = |stay: &usize| storage.stays[*stay].owner == ran.sender;
            if ran.is_denied() {
                self.denied.insert(calls(ran, commands));
            } else if (ran.role, ran.request.effect()) == (Role::Acquire, Effect::Added) {
                self.granted.insert(calls(ran, commands));
            } else if ran.met.iter().any(is_own) {
                self.healthy_calls.insert(calls(ran, commands));
                self.healthy_replies.insert(replies(ran, commands));
            }
        }
    }

    /// Whether `MONITOR` tells a grant from a denial, which it does not for a bare `SET NX`.
    fn show_grants(&self) -> bool {
        self.granted.iter().any(|look| !look.2.is_empty() && !self.denied.contains(look))
    }
}

fn calls(ran: &Ran<'_>, commands: &[Command]) -> Look {
    let calls = sent_for(ran.request, commands).flat_map(Command::calls).map(|words| {
        let condition = if words.iter().any(|word| is(word, "NX")) { " NX" } else { "" };
        format!("{}{condition}", words[0].escape_ascii())
    });
    (ran.request.signature.clone(), ran.role, calls.collect())
}

fn replies(ran: &Ran<'_>, commands: &[Command]) -> Look {
    let replies = sent_for(ran.request, commands).filter_map(|command| command.reply.as_ref());
    let is_own = |value: &Vec<u8>| commands.iter().any(|command| command.words.contains(value));
    let names = replies.map(|(_, reply)| {
        // Tokens differ between runs.
        let is_token = matches!(reply, Reply::Value(value) if is_own(value));
        if is_token { "a token of the program".to_owned() } else { format!("{reply:?}") }
    });
    (ran.request.signature.clone(), ran.role, names.collect())
}

impl Scene<'_> {
    /// `last` is the key whose end has cost the holder its majority.
    pub(super) fn loss(&self, holder: Owner, last: &Stay) -> Loss {
        let returns = self.returns(holder, last.until);
        let is_late = returns.clone().next().is_some_and(|first| first.at > last.expires);
        let mut run = returns
            .clone()
            .filter(|ran| ran.request.error.as_deref() != Some("NOSCRIPT"))
            .filter(|ran| !self.is_already_released(ran));
        let has_failed_check = run.clone().any(|ran| self.fails_check(holder, ran));
        let has_other_calls =
            run.clone().any(|ran| !self.looks.healthy_calls.contains(&calls(ran, self.commands)));
        let has_other_reply =
            run.any(|ran| !self.looks.healthy_replies.contains(&replies(ran, self.commands)));
        let successor = self.holders().into_iter().filter(|other| *other != holder).find(|other| {
            let early = self
                .stays_of(*other)
                .filter(|stay| stay.from < last.expires && stay.until > last.until);
            self.is_majority(early.map(|stay| stay.node))
        });
        let is_shown =
            |other: Owner| self.looks.show_grants() || self.proves_own_token(other, last);
        Loss {
            is_rivals: holder == Owner::Rival,
            has_sequel: successor.is_some() || returns.count() > 0,
            in_monitor: is_late
                || has_failed_check
                || has_other_calls
                || successor.is_some_and(is_shown),
            // Some scripts answer a failed check as they do a success.
            in_recording: is_late || has_other_reply || successor.is_some(),
        }
    }

    /// Whether the sender's release has already removed its key from this server. A later request, such as a second
    /// release, then misses the key whether or not the lease was ever lost.
    fn is_already_released(&self, ran: &Ran<'_>) -> bool {
        let mut stays = self.stays_of(ran.sender).filter(|stay| stay.node == ran.request.node);
        stays.any(|stay| {
            let Ending::Removed(by) = stay.ending else { return false };
            let by = &self.storage.requests[by];
            (by.sender, by.role) == (ran.sender, Role::Release) && by.at < ran.at
        })
    }

    /// Whether a request has compared the holder's token with the key's, and found another or none.
    fn fails_check(&self, holder: Owner, ran: &Ran<'_>) -> bool {
        let Owner::Lease(lease) = holder else { return false };
        (ran.request.token.is_some() || ran.request.signature == "GET")
            && ran.request.effect() == Effect::None
            && !tokens(&ran.request.before).contains(&self.storage.ledger.leases[lease].token)
    }

    /// Whether the next holder has passed a check of a token that the lost key did not have.
    fn proves_own_token(&self, next: Owner, lost: &Stay) -> bool {
        let Ending::Removed(by) = lost.ending else { return false };
        let old = tokens(&self.storage.requests[by].request.before);
        self.returns(next, lost.until).any(|ran| {
            ran.request.effect() != Effect::None
                && ran.request.token.is_some_and(|token| !old.contains(&token))
        })
    }
}
