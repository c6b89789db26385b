//! Passes a request to the keys that it touches, as one operation for each.

use smallvec::SmallVec;

use super::History;
use super::data::Data;
use super::fields::{FieldId, WHOLE_KEY};
use super::node::{Gap, Loss, NodeEvent};
use super::outcome::{has_effect, has_found_key, settle};
use super::slot::{Place, Source};
use super::state::{CLEAN_UP_WITHIN, Occupant};
use crate::cause::Cause;
use crate::classify::access::{Access, accesses, adds_element, begins_with_key};
use crate::classify::answered::ttl_argument;
use crate::classify::roles::{PLAIN, Roles};
use crate::classify::script::{Run, weight};
use crate::classify::{KeyFacts, Operation, Outcome, plain};
use crate::client::Client;
use crate::names::{deadline, says_lock, text};
use crate::note::Note;
use crate::reply::Reply;
use crate::report::{Mark, Meaning, Reason};
use crate::request::{Command, Request, number};
use crate::verb::Verb;
use crate::{NEVER, fingerprint};

/// Later arguments of a script are not searched for tokens.
const MAX_ARGUMENTS: usize = 512;
const MAX_QUESTIONS: usize = 256;

/// What a request does to one key.
struct Touch<'a> {
    database: u32,
    key: &'a [u8],
    field: FieldId,
    verb: Verb,
    access: Access<'a>,
}

impl History {
    /// A node has run a request. Returns whether it may concern a lock.
    pub fn request(&mut self, node: usize, request: &Request) -> bool {
        let Some(command) = request.commands().next() else { return false };
        let mut mark = self.mark(node, Some(request.at), request.line);
        if let Some(note) = Note::of(request) {
            self.note(&note, mark);
            return false;
        }
        mark.verbs[0] = Some(command.verb);
        let reply = request.reply.as_ref();
        let client = Client::of(&request.client);
        let source = Source {
            address: &request.client,
            client,
            script: PLAIN,
            field: WHOLE_KEY,
            stated_ttl: None,
            has_effect: None,
            is_from_proxy: reply.is_some() && request.commands().len() == 1,
            follows_attempt: self.last_attempt.0 == client
                && mark.at - self.last_attempt.1 < CLEAN_UP_WITHIN,
        };
        self.has_found_holder = false;
        self.nodes[node].request(mark, client, command.word(0));
        if reply.is_some_and(Reply::is_redirection) {
            return false;
        }
        let is_error = matches!(reply, Some(Reply::Error(_)));
        let mut concerns_lock = !is_error && self.on_server(command, mark, source);
        if matches!(command.verb, Verb::Exists | Verb::Watch)
            && self.is_named_as_lock(command.word(1))
        {
            let name = (command.database, command.word(1));
            concerns_lock |=
                self.on_key(name, request, mark, source, |_, _| Some(Operation::Check));
        }
        if command.verb.is_script() {
            concerns_lock |= self.script(request, command, mark, source);
        } else if matches!(command.verb, Verb::Get | Verb::Watch) {
            if let (Some(mut place), _) =
                self.place((command.database, command.word(1)), WHOLE_KEY, mark, false)
            {
                place.leeway = request.leeway;
                if command.verb == Verb::Get {
                    place.read(source.client, reply);
                } else {
                    place.key.clients.is_watched = true;
                }
                concerns_lock = true;
            }
        } else {
            let source =
                Source { has_effect: reply.and_then(|reply| has_effect(command, reply)), ..source };
            accesses(command, request.at, |key, access| {
                let name = (command.database, key);
                if command.verb == Verb::MGet {
                    self.note_lookup(name);
                }
                if matches!(access, Access::ReadValue | Access::ReadSize | Access::ReadTtl) {
                    return;
                }
                self.note_field_ttl(name, access, std::iter::empty());
                let (field, access) = self.by_field(name, access);
                let source = Source { field, ..source };
                concerns_lock |= self.on_key(name, request, mark, source, |place, _| {
                    if access == Access::ReadValue {
                        Some(Operation::Ask(b""))
                    } else {
                        let rewrite = place.as_ref().and_then(|it| it.as_rewrite(access, client));
                        rewrite.or_else(|| plain(access, place))
                    }
                });
            });
        }
        if matches!(command.verb, Verb::Exists | Verb::Get | Verb::Ttl | Verb::PTtl)
            && reply.is_none_or(|reply| has_found_key(command, reply))
        {
            for key in command.words_from(1) {
                concerns_lock |= self.poll((command.database, key), mark, source);
            }
        }
        if concerns_lock {
            self.nodes[node].silences.note_last_is_on_lock();
        }
        self.retire_old_leases();
        concerns_lock
    }

    /// A client reads a key that may exist. Returns whether it may be waiting for a lock.
    fn poll(&mut self, name: (u32, &[u8]), mark: Mark, source: Source<'_>) -> bool {
        let place = self.place(name, WHOLE_KEY, mark, false).0;
        let Some(mut place) = place.filter(|place| place.is_poll(source)) else { return false };
        if place.poll(source) {
            self.ask_for_ttl(name, mark);
        }
        true
    }

    fn ask_for_ttl(&mut self, (database, key): (u32, &[u8]), mark: Mark) {
        if self.questions.len() < MAX_QUESTIONS {
            self.questions.push((mark.node.into(), database, key.to_vec()));
        }
    }

    fn note(&mut self, note: &Note, mark: Mark) {
        self.nodes[usize::from(mark.node)].note(note, mark.at);
        if let Note::Found { database, key, ttl_ms } = note {
            self.inspect((*database, key), *ttl_ms, mark);
        }
    }

    /// Handles a command that concerns no single key. Returns whether it is one.
    fn on_server(&mut self, command: Command<'_>, mark: Mark, source: Source<'_>) -> bool {
        if command.verb == Verb::Script && command.word(1).eq_ignore_ascii_case(b"LOAD") {
            self.roles.load(command.word(2));
            return true;
        }
        if !matches!(command.verb, Verb::FlushAll | Verb::FlushDb | Verb::SwapDb) {
            return false;
        }
        self.forget_unused_keys();
        let node = &mut self.nodes[usize::from(mark.node)];
        let loss = Loss {
            culprit: Some(text(source.address)),
            client: source.client,
            ..Loss::new(Cause::Flushed, mark)
        };
        if command.verb == Verb::SwapDb {
            for database in
                command.words_from(1).take(2).filter_map(|it| u32::try_from(number(it)?).ok())
            {
                node.add(NodeEvent::Emptied { database: Some(database), loss: loss.clone() });
            }
            node.add(NodeEvent::Gap(Gap { mark, may_be_restart: false }));
        } else {
            node.add(NodeEvent::Emptied {
                database: (command.verb == Verb::FlushDb).then_some(command.database),
                loss,
            });
        }
        true
    }

    fn script(
        &mut self,
        request: &Request,
        command: Command<'_>,
        mark: Mark,
        source: Source<'_>,
    ) -> bool {
        let script = self.roles.id(command);
        let has_calls = request.commands().len() > 1;
        let stats = &mut self.nodes[usize::from(mark.node)].stats;
        stats.scripts += 1;
        stats.scripts_with_calls += u64::from(has_calls || request.reply.is_some());
        let keys = command.words_from(3).take(command.count(2).min(MAX_ARGUMENTS));
        let mut words: SmallVec<[&[u8]; 16]> =
            command.words_from(3 + command.count(2)).take(MAX_ARGUMENTS).collect();
        let arguments = words.len();
        words.extend(keys.clone().skip(1));
        let run = Run {
            script,
            text: command.word(1),
            words: &words,
            arguments,
            accesses: &[],
            may_be_cut: false,
            has_written: false,
            trimmed_after: None,
        };
        if let Some(reply) = request.reply.as_ref().filter(|_| !has_calls) {
            return self.answered_script(request, reply, &run, mark, Source { script, ..source });
        }
        let source = Source { script: self.roles.variant(script, &words[..arguments]), ..source };
        let mut concerns_lock = false;
        let mut touches: SmallVec<[Touch<'_>; 8]> = SmallVec::new();
        for call in request.commands().skip(1) {
            concerns_lock |= self.on_server(call, mark, source);
            accesses(call, request.at, |key, access| {
                touches.push(Touch {
                    database: call.database,
                    key,
                    field: WHOLE_KEY,
                    verb: call.verb,
                    access,
                });
            });
        }
        // Without calls, the server lacked the script, and the client sends it. Or the calls are missing.
        if !has_calls && (request.may_be_cut || command.verb == Verb::Eval) {
            let access = Access::Unknown(command.word(0));
            touches.extend(keys.map(|key| Touch {
                database: command.database,
                key,
                field: WHOLE_KEY,
                verb: Verb::Other,
                access,
            }));
        }
        for touch in &touches {
            self.note_field_ttl(
                (touch.database, touch.key),
                touch.access,
                touches.iter().map(|other| other.access),
            );
        }
        for touch in &mut touches {
            (touch.field, touch.access) = self.by_field((touch.database, touch.key), touch.access);
        }
        touches.sort_by_key(|touch| (touch.database, touch.key, touch.field));
        let trim = request.commands().find(|call| call.verb == Verb::ZRemRangeByScore);
        let trimmed_after = trim
            .and_then(|trim| deadline(trim.word(3), request.at))
            .map(|cutoff| request.at - cutoff);
        let is_write = |access| weight(access) > 0 && !matches!(access, Access::Unknown(_));
        let has_written = touches.iter().any(|touch| is_write(touch.access));
        for group in
            touches.chunk_by(|a, b| (a.database, a.key, a.field) == (b.database, b.key, b.field))
        {
            let mut mark = mark;
            mark.verbs[1..]
                .iter_mut()
                .zip(group)
                .for_each(|(verb, touch)| *verb = Some(touch.verb));
            let accesses: SmallVec<[Access<'_>; 4]> =
                group.iter().map(|touch| touch.access).collect();
            let may_be_cut = request.may_be_cut && request.reply.is_none();
            let run = Run {
                script: source.script,
                accesses: &accesses,
                may_be_cut,
                has_written,
                trimmed_after,
                ..run
            };
            let name = (group[0].database, group[0].key);
            let source = Source { field: group[0].field, ..source };
            concerns_lock |= self
                .on_key(name, request, mark, source, |place, roles| run.operation(place, roles));
        }
        concerns_lock
    }

    /// Its first key may be a lock. Others are if they have its token, and so is its first argument if it has
    /// no keys.
    fn answered_script(
        &mut self,
        request: &Request,
        reply: &Reply,
        run: &Run<'_, '_>,
        mark: Mark,
        source: Source<'_>,
    ) -> bool {
        let Some(command) = request.commands().next() else { return false };
        let mut concerns_lock = false;
        for (index, key) in
            command.words_from(3).take(command.count(2).clamp(1, MAX_ARGUMENTS)).enumerate()
        {
            let source =
                Source { field: self.field_among((command.database, key), run.words), ..source };
            concerns_lock |=
                self.on_key((command.database, key), request, mark, source, |place, roles| {
                    let has_token = || run.words.iter().any(|word| place.token(word).is_some());
                    let is_subject = index == 0 && command.count(2) > 0 || has_token();
                    is_subject.then(|| run.answered(reply, request.at, place, roles))?
                });
        }
        concerns_lock
    }

    /// Returns whether the key may be a lock.
    fn on_key<'a>(
        &mut self,
        name: (u32, &[u8]),
        request: &Request,
        mark: Mark,
        mut source: Source<'_>,
        classify: impl FnOnce(&Option<Place<'_>>, &mut Roles) -> Option<Operation<'a>>,
    ) -> bool {
        if self.is_chosen(name.1) == Some(false) {
            return false;
        }
        let is_named = !self.filter.is_empty();
        let (place, roles) = self.place(name, source.field, mark, false);
        let is_followed = place.is_some();
        let Some(mut operation) = classify(&place, roles) else { return is_followed };
        if !settle(&mut operation, &mut source, name.1, request, roles) {
            return is_followed;
        }
        let lacks_text =
            source.is_from_proxy && source.script != PLAIN && roles.text(source.script).is_none();
        let has_token = operation
            .claim_mut()
            .is_some_and(|claim| !claim.token.is_empty() || claim.outcome != Outcome::Refused);
        let is_key = matches!(operation, Operation::Unknown(command) if begins_with_key(command));
        let mut place = match place {
            Some(place) => place,
            None => {
                let id = fingerprint(name) ^ source.field;
                let is_elsewhere = || self.nodes.len() > 1 && self.key_ids.contains_key(&id);
                let begins = has_token
                    || operation == Operation::Check
                    || (is_named
                        && (is_key
                            || matches!(
                                operation,
                                Operation::Count | Operation::Overwrite { .. }
                            )))
                    || operation == Operation::Arrive && is_elsewhere();
                let stored = if let Operation::Overwrite { ttl, always: true } = operation {
                    Some(ttl)
                } else {
                    let is_data = match mark.verbs[0] {
                        Some(Verb::Other) => {
                            matches!(operation, Operation::Unknown(name) if adds_element(name))
                        }
                        verb => matches!(verb, Some(Verb::HSet | Verb::HMSet)),
                    };
                    is_data.then_some(None)
                };
                if let Some(ttl) = stored.filter(|_| !begins && !is_elsewhere()) {
                    let until = (mark.at + ttl.unwrap_or(NEVER)).min(NEVER);
                    let was_free = self.starts_empty && !source.follows_attempt;
                    self.data.insert(id, Data { mark, until, was_free });
                    return false;
                }
                let data = self.data.take(id).filter(|data| data.mark.node == mark.node);
                let reading = self.take_reading(mark.node, id);
                let Some(mut place) = self.place(name, source.field, mark, begins).0 else {
                    return false;
                };
                reading.into_iter().for_each(|reading| place.begin_with(reading));
                data.into_iter().for_each(|data| place.occupy(data.occupant()));
                place
            }
        };
        if place.is_one_of_several() && place.is_part_of_round(operation) {
            self.become_redlock();
            let Some(again) = self.place(name, source.field, mark, false).0 else { return true };
            place = again;
        }
        let was_lock = place.key.signs.is_proved();
        place.leeway = request.leeway;
        place.key.log.has_unseen_scripts |= source.is_from_proxy && place.node.stats.scripts > 0;
        place.key.log.has_unknown_scripts |= lacks_text;
        place.key.log.has_replies |= request.reply.is_some() || request.changed_keys.is_some();
        if request.reply.as_ref().is_some_and(|reply| reply.is_error(&["WRONGTYPE"]))
            && place.slot().occupied_until() <= mark.at
        {
            place.occupy(Occupant {
                denials: 1,
                ..Occupant::new((mark, Meaning::DataStored), NEVER)
            });
        }
        if matches!(operation, Operation::Acquire(claim) if claim.ttl.is_none())
            && place.key.finite_ttl.is_none()
        {
            source.stated_ttl = stated_ttl(request);
        }
        if source.is_from_proxy && source.script != PLAIN && place.is_unclear(operation) {
            place.key.cannot_explain(Reason::UnclearReply, mark.command(), mark);
        }
        let stray = place.apply(operation, source);
        if place.key.leases == 0 {
            // A key is reported and forgotten with its last lease.
            place.new_lease(b"");
        }
        let is_lock = place.key.signs.is_proved();
        let is_attempt =
            matches!(operation, Operation::Acquire(_) | Operation::AcquireAndExpire(_));
        if is_attempt {
            let is_denied_by_none = place.slot().holders.is_empty();
            let key = place.id;
            if place.is_in_question()
                && (is_named || is_lock || place.key.signs.is_contested() || says_lock(name.1))
            {
                self.ask_for_ttl(name, mark);
            }
            if is_denied_by_none && source.script != PLAIN {
                self.note_other_keys(key, request);
            }
            self.last_attempt = (source.client, mark.at);
        }
        self.nodes[usize::from(mark.node)].has_keys = true;
        self.has_found_holder |= !is_attempt
            && operation.claim_mut().map_or(source.has_effect != Some(false), |claim| {
                claim.outcome != Outcome::Refused
            });
        stray.into_iter().for_each(|(lease, attempt)| self.match_other_key(lease, attempt));
        if is_lock && !was_lock {
            self.add_lock_pattern(name);
        }
        true
    }
}

/// The TTL among the arguments of a script. Small numbers are taken for seconds, which errs on the long side.
fn stated_ttl(request: &Request) -> Option<i64> {
    let command = request.commands().next()?;
    let ttl = number(ttl_argument(command.words_from(3 + command.count(2)), request.at)?)?;
    ttl.checked_mul(if ttl < 1_000 { 1_000_000 } else { 1_000 }).filter(|ttl| *ttl < NEVER)
}
