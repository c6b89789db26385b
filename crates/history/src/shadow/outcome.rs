//! What a reply, or a server that tells its changes, adds to an operation.

use super::slot::Source;
use crate::classify::access::is_any;
use crate::classify::roles::{PLAIN, Roles};
use crate::classify::{Form, Operation, Outcome};
use crate::reply::Reply;
use crate::request::{Command, Request};
use crate::verb::Verb;

/// Whether a command outside a script has found or changed its key, if its reply tells.
pub(super) fn has_effect(command: Command<'_>, reply: &Reply) -> Option<bool> {
    let has_option =
        |name| command.verb == Verb::Set && command.words_from(3).any(|word| is_any(word, &[name]));
    let has_keys = matches!(command.verb, Verb::Del | Verb::Unlink) && command.words().len() > 2;
    let always_writes =
        matches!(command.verb, Verb::GetSet | Verb::HSet | Verb::ZAdd | Verb::HIncrBy);
    let is_per_field =
        matches!(command.verb, Verb::HExpire | Verb::HPExpire | Verb::HExpireAt | Verb::HPExpireAt);
    if matches!(reply, Reply::Error(_)) {
        Some(false)
    } else if has_option("GET") {
        has_option("NX").then_some(*reply == Reply::Nil)
    } else if always_writes || is_per_field || (has_keys && reply.is_positive()) {
        None
    } else if command.verb == Verb::ZRank {
        Some(*reply != Reply::Nil)
    } else {
        Some(reply.is_positive())
    }
}

/// Whether the reply to `EXISTS`, `GET`, `TTL` or `PTTL` leaves it possible that the key exists.
pub(super) fn has_found_key(command: Command<'_>, reply: &Reply) -> bool {
    let is_missing =
        *reply == Reply::Nil || (command.verb == Verb::Exists && *reply == Reply::Zero);
    !is_missing && !matches!(reply, Reply::Error(_))
}

/// Decides the outcome by the reply or by the keys that have changed. Returns false if nothing has happened.
pub(super) fn settle(
    operation: &mut Operation<'_>,
    source: &mut Source<'_>,
    key: &[u8],
    request: &Request,
    roles: &Roles,
) -> bool {
    let changed =
        request.changed_keys.as_ref().map(|keys| keys.iter().find(|changed| changed.key == key));
    // Clients try a command that the server may not know, and then send a script instead.
    if source.script == PLAIN
        && request.reply.as_ref().is_some_and(|reply| reply.is_error(&["ERR"]))
    {
        let (Operation::Renew(claim) | Operation::Release(claim)) = *operation else {
            return false;
        };
        *operation = Operation::Ask(claim.token);
        source.has_effect = None;
        return true;
    }
    let is_question = matches!(operation, Operation::Ask(_));
    if !is_question {
        source.has_effect = source.has_effect.or(changed.map(|changed| changed.is_some()));
    }
    let is_error = matches!(request.reply, Some(Reply::Error(_)));
    let is_attempt = matches!(operation, Operation::AcquireAndExpire(_));
    let Some(claim) = operation.claim_mut() else {
        let needs_key =
            is_question || matches!(operation, Operation::Delete | Operation::Expire(_));
        return !is_error && (needs_key || source.has_effect != Some(false));
    };
    let by_script = || roles.text(source.script)?.has_written(request.reply.as_ref()?);
    let has_token =
        changed.flatten().and_then(|changed| changed.value.as_deref()).filter(|_| is_attempt);
    let is_done =
        has_token.map(|value| value == claim.token).or(source.has_effect).or_else(by_script);
    if request.reply.as_ref().is_some_and(Reply::is_rejection) {
        claim.outcome = Outcome::Rejected;
    } else if claim.outcome == Outcome::Unknown
        && let Some(is_done) = is_done
        // `SET XX` also changes the key of another holder.
        && (claim.form != Form::Unchecked || !is_done)
    {
        claim.outcome = Outcome::of(is_done);
    }
    true
}
