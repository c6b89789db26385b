//! Passes a script to the keys that it touches, as one operation for each.

use smallvec::SmallVec;

use super::History;
use super::fields::{FieldId, WHOLE_KEY};
use super::slot::Source;
use crate::classify::access::{Access, accesses};
use crate::classify::script::ScriptRun;
use crate::classify::sorted_set::{Addition, Trim};
use crate::classify::{KeyFacts, Operation};
use crate::reply::Reply;
use crate::report::Mark;
use crate::request::{Command, Request};
use crate::stated_time::Timestamp;
use crate::verb::Verb;

/// Later arguments of a script are not searched for tokens.
const MAX_ARGUMENTS: usize = 512;

/// What one call of a script does to one key.
struct Touch<'a> {
    database: u32,
    key: &'a [u8],
    field: FieldId,
    verb: Verb,
    access: Access<'a>,
}

type Touches<'a> = SmallVec<Touch<'a>, 8>;

impl History {
    /// Applies a run of a script to its keys: by its calls if the log has them, and otherwise by its reply. Returns
    /// whether any of the keys may be a lock.
    pub(super) fn on_script(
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
        let mut words: SmallVec<&[u8], 16> =
            command.words_from(3 + command.count(2)).take(MAX_ARGUMENTS).collect();
        let argument_count = words.len();
        words.extend(declared_keys(command).skip(1));
        let run = ScriptRun {
            script,
            text: command.word(1),
            words: &words,
            argument_count,
            accesses: &[],
            may_be_cut: false,
            has_written: false,
            trimmed_after: None,
        };
        if let Some(reply) = request.reply.as_ref().filter(|_| !has_calls) {
            return self.answered_script(request, reply, &run, mark, Source { script, ..source });
        }
        let source =
            Source { script: self.roles.variant(script, &words[..argument_count]), ..source };
        let mut concerns_lock = false;
        for call in request.commands().skip(1) {
            concerns_lock |= self.on_server(call, mark, source);
        }
        let mut touches = Touches::new();
        collect_touches(request, command, &mut touches);
        self.group_by_field(&mut touches);
        concerns_lock |= self.apply_touches(request, &touches, &run, mark, source);
        concerns_lock
    }

    /// Sorts a script's calls by key, and keeps their order within each key. A field of a hash that has its own TTL
    /// counts as a key of its own.
    fn group_by_field(&mut self, touches: &mut [Touch<'_>]) {
        for touch in touches.iter() {
            let all = touches.iter().map(|other| other.access);
            self.note_field_ttl((touch.database, touch.key), touch.access, all);
        }
        for touch in touches.iter_mut() {
            (touch.field, touch.access) = self.by_field((touch.database, touch.key), touch.access);
        }
        touches.sort_by_key(|touch| (touch.database, touch.key, touch.field));
    }

    /// Turns a script's calls on each key into one operation, and applies it. `GET` and then `DEL`, for example, make
    /// one release. `touches` must be sorted by key. Returns whether any of the keys may be a lock.
    fn apply_touches(
        &mut self,
        request: &Request,
        touches: &[Touch<'_>],
        run: &ScriptRun<'_, '_>,
        mark: Mark,
        source: Source<'_>,
    ) -> bool {
        let is_write =
            |access: Access<'_>| !access.is_read() && !matches!(access, Access::Unknown(_));
        let has_written = touches.iter().any(|touch| is_write(touch.access));
        let may_be_cut = request.may_be_cut && request.reply.is_none();
        let mut concerns_lock = false;
        for group in
            touches.chunk_by(|a, b| (a.database, a.key, a.field) == (b.database, b.key, b.field))
        {
            let mut mark = mark;
            for (verb, touch) in mark.verbs[1..].iter_mut().zip(group) {
                *verb = Some(touch.verb);
            }
            let accesses: SmallVec<Access<'_>, 4> =
                group.iter().map(|touch| touch.access).collect();
            let run = ScriptRun {
                script: source.script,
                accesses: &accesses,
                may_be_cut,
                has_written,
                trimmed_after: lifetime_of_member(request, group[0].key),
                ..*run
            };
            let name = (group[0].database, group[0].key);
            let source = Source { field: group[0].field, ..source };
            let mut operation = None;
            concerns_lock |= self.on_key(name, request, mark, source, |view, roles| {
                operation = run.operation(view, roles);
                operation
            });
            // The calls that make a grant or a release must not hide one beside them that we do not follow.
            for access in
                accesses.iter().filter(|_| !matches!(operation, Some(Operation::Unknown(_))))
            {
                if let Access::Unknown(command) = access
                    && let (Some(mut view), _) = self.view(name, source.field, mark, false)
                {
                    view.note_unknown_effect(command);
                }
            }
        }
        concerns_lock
    }

    /// Applies a script of which only the reply is known, so that we must guess which of its keys is the lock. We take
    /// its first key, and any other that has a token among the script's words. A script that declares no keys may have
    /// the lock's name as its first argument. Returns whether any of the keys may be a lock.
    fn answered_script(
        &mut self,
        request: &Request,
        reply: &Reply,
        run: &ScriptRun<'_, '_>,
        mark: Mark,
        source: Source<'_>,
    ) -> bool {
        let Some(command) = request.commands().next() else { return false };
        let key_count = command.count(2);
        let mut concerns_lock = false;
        for (index, key) in
            command.words_from(3).take(key_count.clamp(1, MAX_ARGUMENTS)).enumerate()
        {
            let name = (command.database, key);
            let is_first_key = index == 0 && key_count > 0;
            let source = Source { field: self.field_among(name, run.words), ..source };
            concerns_lock |= self.on_key(name, request, mark, source, |view, roles| {
                let has_token = || run.words.iter().any(|word| view.token(word).is_some());
                (is_first_key || has_token())
                    .then(|| run.answered(reply, request.at, view, roles))?
            });
        }
        concerns_lock
    }
}

/// How long the member that a script adds to this key will outlast the script's own trim. Without a score that is a
/// time, the member counts as added now.
fn lifetime_of_member(request: &Request, key: &[u8]) -> Option<i64> {
    let call = |verb| request.commands().find(|call| call.verb == verb && call.word(1) == key);
    let Trim { cutoff, .. } = Trim::of(call(Verb::ZRemRangeByScore)?, request.at)?;
    let score = call(Verb::ZAdd)
        .and_then(|call| Timestamp::of(Addition(call).pairs().last()?.0, request.at));
    Some(score.map_or(-cutoff.left_at(request.at), |score| score.since(cutoff)))
}

/// The keys of `EVAL script numkeys key… argument…`.
fn declared_keys(script: Command<'_>) -> impl Iterator<Item = &[u8]> {
    script.words_from(3).take(script.count(2).min(MAX_ARGUMENTS))
}

/// Lists what each call of a script does to each key. If the calls are missing from the log, the script may have done
/// anything to the keys that it declares. An `EVALSHA` without calls in a complete log is different: the server lacked
/// the script, and the client will send its text.
fn collect_touches<'a>(request: &'a Request, script: Command<'a>, touches: &mut Touches<'a>) {
    for call in request.commands().skip(1) {
        accesses(call, request.at, |key, access| {
            let Command { database, verb, .. } = call;
            touches.push(Touch { database, key, field: WHOLE_KEY, verb, access });
        });
    }
    let has_calls = request.commands().len() > 1;
    if !has_calls && (request.may_be_cut || script.verb == Verb::Eval) {
        touches.extend(declared_keys(script).map(|key| Touch {
            database: script.database,
            key,
            field: WHOLE_KEY,
            verb: Verb::Other,
            access: Access::Unknown(script.word(0)),
        }));
    }
}
