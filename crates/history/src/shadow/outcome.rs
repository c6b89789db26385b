//! What a reply, or a server that tells its changes, adds to an operation.

use super::slot::Source;
use crate::classify::access::is_any;
use crate::classify::roles::{PLAIN, Roles};
use crate::classify::{Claim, Form, Operation, Outcome};
use crate::reply::Reply;
use crate::request::{Command, Request};
use crate::verb::Verb;

/// Whether a command outside a script has found or changed its key, if its reply tells. Usually a positive reply says
/// so. `SET … GET` answers with the old value instead. The reply of `HSET` and the like does not tell whether they
/// wrote, and that of a `DEL` of several keys does not tell which were there.
pub(super) fn has_effect(command: Command<'_>, reply: &Reply) -> Option<bool> {
    let has_option =
        |name| command.verb == Verb::Set && command.words_from(3).any(|word| is_any(word, &[name]));
    let deletes_several =
        matches!(command.verb, Verb::Del | Verb::Unlink) && command.words().len() > 2;
    let always_writes =
        matches!(command.verb, Verb::GetSet | Verb::HSet | Verb::ZAdd | Verb::HIncrBy);
    let is_per_field =
        matches!(command.verb, Verb::HExpire | Verb::HPExpire | Verb::HExpireAt | Verb::HPExpireAt);
    if matches!(reply, Reply::Error(_)) {
        Some(false)
    } else if has_option("GET") {
        has_option("NX").then_some(*reply == Reply::Nil)
    } else if always_writes || is_per_field || (deletes_several && reply.is_positive()) {
        None
    } else if command.verb == Verb::ZRank {
        // The rank of the first member is 0.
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

/// Completes an operation with what is known of its outcome: the reply, or the keys that the server says have changed.
/// Returns false if the command has done nothing and shows nothing. A `DEL` or `EXPIRE` without effect still counts,
/// because it shows that the key was gone.
pub(super) fn apply_known_outcome(
    operation: &mut Operation<'_>,
    source: &mut Source<'_>,
    key: &[u8],
    request: &Request,
    roles: &Roles,
) -> bool {
    // Clients try a command that the server may not know, such as `DELEX`, and then send a script instead. The first
    // command changes nothing, but shows that the holder is there.
    if source.script == PLAIN
        && request.reply.as_ref().is_some_and(|reply| reply.is_error(&["ERR"]))
    {
        let (Operation::Renew(claim) | Operation::Release(claim)) = *operation else {
            return false;
        };
        *operation = Operation::Query(claim.token);
        source.has_effect = None;
        return true;
    }
    let changed =
        request.changed_keys.as_ref().map(|keys| keys.iter().find(|changed| changed.key == key));
    let is_query = matches!(operation, Operation::Query(_));
    if !is_query {
        source.has_effect = source.has_effect.or(changed.map(|changed| changed.is_some()));
    }
    // An attempt that always sets the TTL changes the key even if it is denied, so only the value tells.
    let always_changes = matches!(operation, Operation::AcquireAndExpire(_));
    let value =
        changed.flatten().and_then(|changed| changed.value.as_deref()).filter(|_| always_changes);
    if let Some(claim) = operation.claim_mut() {
        claim.outcome = known_outcome(*claim, value, *source, request, roles);
        return true;
    }
    let is_error = matches!(request.reply, Some(Reply::Error(_)));
    let shows_missing_key =
        is_query || matches!(operation, Operation::Delete | Operation::Expire(_));
    !is_error && (shows_missing_key || source.has_effect != Some(false))
}

/// The outcome of an operation with a token. Unless the server has rejected it or the calls of a script have decided
/// it, we go by the key's `value` afterwards if the caller passes one, else by whether the command had an effect, else
/// by what the script's text says about its reply.
fn known_outcome(
    claim: Claim<'_>,
    value: Option<&[u8]>,
    source: Source<'_>,
    request: &Request,
    roles: &Roles,
) -> Outcome {
    if request.reply.as_ref().is_some_and(Reply::is_rejection) {
        return Outcome::Rejected;
    }
    if claim.outcome != Outcome::Unknown {
        return claim.outcome;
    }
    let by_script = || roles.text(source.script)?.has_written(request.reply.as_ref()?);
    match value.map(|value| value == claim.token).or(source.has_effect).or_else(by_script) {
        // `SET XX` also succeeds on the key of another holder, so its success does not show that the token was there.
        Some(true) if claim.form == Form::Unchecked => Outcome::Unknown,
        Some(is_done) => Outcome::of(is_done),
        None => Outcome::Unknown,
    }
}
