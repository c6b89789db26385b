//! What happens to one key of a request: whether the key is followed at all, and the steps around its operation.

use super::History;
use super::data::Data;
use super::outcome::apply_known_outcome;
use super::slot::{KeyView, Source};
use super::state::{HolderCommand, KeyId, LeaseId, Occupant};
use crate::classify::access::{adds_element, begins_with_key};
use crate::classify::answered::ttl_argument;
use crate::classify::roles::{PLAIN, Roles};
use crate::classify::{Operation, Outcome};
use crate::names::says_lock;
use crate::report::{Mark, Meaning, Reason};
use crate::request::Request;
use crate::verb::Verb;
use crate::{NEVER, fingerprint};

impl History {
    /// Applies a request to one of its keys. `classify` says what the request means for a lock, given what is known
    /// about the key. Most keys are no locks, so a key is followed only from the first operation that may begin one.
    /// Returns whether the key is followed, and so may be a lock.
    pub(super) fn on_key<'a>(
        &mut self,
        name: (u32, &[u8]),
        request: &Request,
        mark: Mark,
        mut source: Source<'_>,
        classify: impl FnOnce(&Option<KeyView<'_>>, &mut Roles) -> Option<Operation<'a>>,
    ) -> bool {
        // If the user has named the locks, all other keys are ignored.
        if self.is_chosen(name.1) == Some(false) {
            return false;
        }

        // Find out what the request has done.
        let (view, roles) = self.view(name, source.field, mark, false);
        let is_followed = view.is_some();
        let Some(mut operation) = classify(&view, roles) else { return is_followed };
        let has_run = apply_known_outcome(&mut operation, &mut source, name.1, request, roles);
        if !has_run {
            return is_followed;
        }
        let lacks_text = source.is_script_from_proxy() && roles.text(source.script).is_none();

        // Get the state of the key, with the right quorum.
        let mut view = match view {
            Some(view) => view,
            None => match self.start_following(name, operation, mark, source) {
                Some(view) => view,
                None => return false,
            },
        };
        if view.is_on_independent_nodes() && view.is_part_of_round(operation) {
            // A client has sent one token to several servers at once, so those servers form a Redlock.
            self.become_redlock();
            let Some(again) = self.view(name, source.field, mark, false).0 else { return true };
            view = again;
        }

        // Update the key.
        let was_lock = view.key.signs.is_proved();
        view.note_log_limits(request, source, lacks_text);
        let misdirected = view.apply_request(operation, request, source);
        let has_become_lock = !was_lock && view.key.signs.is_proved();

        // Update what concerns other keys too.
        if operation.is_attempt() {
            let key = view.id;
            let has_holder = !view.slot().holders.is_empty();
            if view.needs_inspection() && self.is_worth_inspecting(key, name.1) {
                self.ask_for_ttl(name, mark);
            }
            if !has_holder && source.script != PLAIN {
                self.note_other_keys(key, request);
            }
            self.last_attempt = (source.client, mark.at);
        }
        self.nodes[usize::from(mark.node)].has_keys = true;
        self.has_found_holder |= may_have_found_holder(operation, source);
        if let Some((lease, command)) = misdirected {
            self.match_other_key(lease, command);
        }
        if has_become_lock {
            self.add_lock_pattern(name);
        }
        true
    }

    /// Decides whether to follow a key that is not followed at this node yet, and returns its state if so. A write of
    /// data is only remembered: if the key is later used as a lock, that data explains why attempts are denied. A key
    /// that is followed begins with such data, and with what a live capture has found in it.
    fn start_following(
        &mut self,
        name: (u32, &[u8]),
        operation: Operation<'_>,
        mark: Mark,
        source: Source<'_>,
    ) -> Option<KeyView<'_>> {
        let id = fingerprint(name) ^ source.field;
        let is_at_other_node = || self.nodes.len() > 1 && self.key_ids.contains_key(&id);
        let may_be_lock = self.may_begin_lock(operation)
            || (operation == Operation::Arrive && is_at_other_node());
        if let Some(ttl) =
            ttl_of_data(operation, mark).filter(|_| !may_be_lock && !is_at_other_node())
        {
            let until = (mark.at + ttl).min(NEVER);
            // A write just after an attempt on another key may be guarded by that lock.
            let was_free = self.starts_empty && !source.follows_attempt;
            self.data.insert(id, Data { mark, until, was_free });
            return None;
        }
        let data = self.data.take(id).filter(|data| data.mark.node == mark.node);
        let reading = self.take_reading(mark.node, id);
        let mut view = self.view(name, source.field, mark, may_be_lock).0?;
        reading.into_iter().for_each(|reading| view.begin_with(reading));
        data.into_iter().for_each(|data| view.set_occupant(data.occupant()));
        Some(view)
    }

    /// Whether an operation is reason enough to follow its key: it names a token, or looks whether a key that is named
    /// as a lock is free. If the user has named the locks, a write such as `SET`, `INCR` or `RPUSH` counts too, so that
    /// it is reported. A plain `DEL` or `EXPIRE` does not.
    fn may_begin_lock(&self, operation: Operation<'_>) -> bool {
        // A script that has only read, and has no token either, may be anything.
        let names_token = operation
            .claim()
            .is_some_and(|claim| !claim.token.is_empty() || claim.outcome != Outcome::Refused);
        let is_other_write = || {
            matches!(operation, Operation::Count | Operation::Overwrite { .. })
                || matches!(operation, Operation::Unknown(command) if begins_with_key(command))
        };
        let is_chosen_by_user = !self.filter.is_empty();
        names_token || operation == Operation::Check || (is_chosen_by_user && is_other_write())
    }

    /// Whether a key is likely enough to be a lock for a live capture to ask the server about it. Caches use `SET NX`
    /// too, so the user, the key's use or its name must speak for a lock.
    fn is_worth_inspecting(&self, key: KeyId, name: &[u8]) -> bool {
        let signs = &self.keys[key].signs;
        let is_used_like_lock = signs.is_proved() || signs.is_contested();
        !self.filter.is_empty() || is_used_like_lock || says_lock(name)
    }
}

impl KeyView<'_> {
    /// Records how much the log shows of this key's commands, so that the report can say what it may have missed.
    /// `lacks_text` says that the request is a script of which neither the calls nor the text are known.
    fn note_log_limits(&mut self, request: &Request, source: Source<'_>, lacks_text: bool) {
        let log = &mut self.key.log;
        log.has_unseen_scripts |= source.is_from_proxy && self.node.stats.scripts > 0;
        log.has_unknown_scripts |= lacks_text;
        log.has_replies |= request.reply.is_some() || request.changed_keys.is_some();
    }

    /// Applies an operation to the key, together with what the rest of its request shows. Returns a refused renewal or
    /// release that fits no lease of this key, with the lease that stands for it.
    fn apply_request(
        &mut self,
        operation: Operation<'_>,
        request: &Request,
        mut source: Source<'_>,
    ) -> Option<(LeaseId, HolderCommand)> {
        let mark = self.mark;
        self.leeway = request.leeway;
        // The error `WRONGTYPE` shows that the key holds data of another type than the lock's.
        let has_wrong_type =
            request.reply.as_ref().is_some_and(|reply| reply.is_error(&["WRONGTYPE"]));
        if has_wrong_type && self.slot().occupied_until() <= mark.at {
            self.set_occupant(Occupant {
                denials: 1,
                ..Occupant::new(mark, Meaning::DataStored, NEVER)
            });
        }
        // A script that is refused sets no TTL, but we need one to tell when the refusals have lasted too long.
        let sets_no_ttl = matches!(operation, Operation::Acquire(claim) | Operation::Renew(claim) if claim.ttl.is_none());
        if sets_no_ttl && self.key.finite_ttl.is_none() {
            source.stated_ttl = stated_ttl(request);
        }
        if source.is_script_from_proxy() && self.has_unclear_outcome(operation) {
            self.key.cannot_explain(Reason::UnclearReply, mark.command(), mark);
        }
        let misdirected = self.apply(operation, source);
        let is_read = matches!(operation, Operation::Check | Operation::Query(_));
        if may_have_found_holder(operation, source) && !is_read {
            self.key.served_at = self.key.served_at.max(mark.at);
        }
        if self.key.leases == 0 {
            // A key is reported and forgotten with its last lease, so it needs at least one.
            self.new_lease(b"");
        }
        misdirected
    }
}

/// The TTL with which a command stores ordinary data, as `SET` without `NX`, `HSET` and `RPUSH` do. It is [`NEVER`] if
/// the command sets none, and `None` if the command stores no data.
fn ttl_of_data(operation: Operation<'_>, mark: Mark) -> Option<i64> {
    if let Operation::Overwrite { ttl, always: true, .. } = operation {
        return Some(ttl.unwrap_or(NEVER));
    }
    let adds_to_collection = match mark.verbs[0] {
        Some(Verb::Other) => matches!(operation, Operation::Unknown(name) if adds_element(name)),
        verb => matches!(verb, Some(Verb::HSet | Verb::HMSet)),
    };
    adds_to_collection.then_some(NEVER)
}

/// Whether an operation other than an attempt may have found its key still held. A proxy records such a request before
/// a grant that was under way at the same time, because a release must precede the grant that it allows.
fn may_have_found_holder(operation: Operation<'_>, source: Source<'_>) -> bool {
    !operation.is_attempt()
        && operation
            .claim()
            .map_or(source.has_effect != Some(false), |claim| claim.outcome != Outcome::Refused)
}

/// The TTL among the arguments of a script, in microseconds. A number below 1,000 is taken for seconds. That errs on
/// the long side, so that a key is not called stuck too early.
fn stated_ttl(request: &Request) -> Option<i64> {
    let command = request.commands().next()?;
    let (_, lifetime) = ttl_argument(command.words_from(3 + command.count(2)), request.at)?;
    Some(lifetime.ttl(request.at, |ttl| if ttl < 1_000 { 1_000_000 } else { 1_000 }))
}
