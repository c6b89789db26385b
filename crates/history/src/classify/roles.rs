//! What each script is for. A failed renewal and a failed release both only call `GET`, so we need the script's role to
//! tell them apart.

use super::text::{ScriptText, digest};
use crate::request::Command;
use crate::verb::Verb;
use crate::{Map, fingerprint};

/// Bounds the memory, because a program that puts values into the text of its scripts keeps sending new scripts.
const MAX_SCRIPTS: usize = 50_000;

/// Identifies a script. Plain commands have [`PLAIN`].
pub(crate) type ScriptId = u64;
pub(crate) const PLAIN: ScriptId = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Acquire,
    Renew,
    Release,
    /// The script only reads.
    Query,
}

/// What a script has done in the past, which tells how to read its next run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Habits {
    /// Whether the script has renewed by only setting a TTL. If it stores the token later, the token was gone.
    pub(crate) only_sets_ttl: bool,
    /// Whether a script that stores has only read when the key had its value, as that of a cache does on a hit.
    pub(crate) only_reads: bool,
    /// Whether the script has ever renewed or released successfully.
    pub(crate) has_served_holder: bool,
    /// Whether the script has skipped its `EXPIRE` after a `SETNX` that failed.
    pub(crate) sets_no_ttl: bool,
    /// How often the script's reply was positive when we expected success, less how often it was not.
    pub(crate) positive_replies: i32,
}

/// What a script has been seen to do.
#[derive(Clone, Debug, Default)]
struct Known {
    acquires: bool,
    renews: bool,
    releases: bool,
    habits: Habits,
    /// The script's role, if its text allows only one.
    by_text: Option<Role>,
    text: Option<ScriptText>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Roles {
    known: Map<ScriptId, Known>,
    /// The ids of scripts by the fingerprint of their text, which is faster to compute than the digest.
    ids: Map<u64, ScriptId>,
}

impl Roles {
    /// Identifies the script that a command runs, so that `EVAL` with a text and `EVALSHA` with its digest, in upper or
    /// lower case, get the same id.
    pub(crate) fn id(&mut self, command: Command<'_>) -> ScriptId {
        let name = command.word(1);
        if matches!(command.verb, Verb::Eval | Verb::EvalRo) {
            self.load(name)
        } else if name.iter().any(u8::is_ascii_uppercase) {
            fingerprint(&name.to_ascii_lowercase()[..])
        } else {
            fingerprint(name)
        }
    }

    /// Remembers what the text of a script tells, and returns the id that `EVALSHA` has for this text.
    pub(crate) fn load(&mut self, text: &[u8]) -> ScriptId {
        let key = fingerprint(text);
        if let Some(&id) = self.ids.get(&key) {
            return id;
        }
        let id = fingerprint(digest(text).as_bytes());
        if self.ids.len() < MAX_SCRIPTS {
            self.ids.insert(key, id);
            let known = self.known.entry(id).or_default();
            known.text = ScriptText::read(text);
            known.by_text = known.text.as_ref().and_then(ScriptText::only_role);
        }
        id
    }

    /// Gives a script a separate id for each mode in which it is called, so that each mode can have its own role. For
    /// example, one script may acquire with `TOKEN 1000 yes` and renew with `TOKEN 1000 no`. A short word counts as a
    /// mode only beside a longer argument, because it may otherwise be the token itself.
    pub(crate) fn variant(&self, script: ScriptId, arguments: &[&[u8]]) -> ScriptId {
        let is_mode = |word: &&&[u8]| {
            (1..super::MIN_UNIQUE_TOKEN).contains(&word.len())
                && word.iter().all(u8::is_ascii_alphabetic)
        };
        let has_token = || arguments.iter().any(|word| word.len() >= super::MIN_UNIQUE_TOKEN);
        let may_have_several_roles =
            || self.known.get(&script).is_none_or(|known| known.by_text.is_none());
        match arguments.iter().find(is_mode) {
            Some(mode) if has_token() && may_have_several_roles() => fingerprint((script, mode)),
            Some(_) | None => script,
        }
    }

    /// Records that a script has acted in this role, and returns its habits for the caller to update. [`Role::Query`]
    /// records no role. Returns `None` if too many scripts are known to remember another.
    pub(crate) fn learn(&mut self, script: ScriptId, role: Role) -> Option<&mut Habits> {
        if self.known.len() >= 2 * MAX_SCRIPTS && !self.known.contains_key(&script) {
            return None;
        }
        let known = self.known.entry(script).or_default();
        known.acquires |= role == Role::Acquire;
        known.renews |= role == Role::Renew;
        known.releases |= role == Role::Release;
        Some(&mut known.habits)
    }

    pub(crate) fn habits(&self, script: ScriptId) -> Habits {
        self.known.get(&script).map(|it| it.habits).unwrap_or_default()
    }

    pub(crate) fn text(&self, script: ScriptId) -> Option<&ScriptText> {
        self.known.get(&script)?.text.as_ref()
    }

    /// The role of a script, by what it has been seen to do, or else by its text. A script that both acquires and
    /// renews or releases is taken to acquire, unless its sender already holds the lock (`is_holder`).
    pub(crate) fn of(&self, script: ScriptId, is_holder: bool) -> Option<Role> {
        let known = self.known.get(&script)?;
        let serves_holder = is_holder && (known.renews || known.releases);
        if known.acquires && !serves_holder {
            Some(Role::Acquire)
        } else if known.releases {
            Some(Role::Release)
        } else if known.renews {
            Some(Role::Renew)
        } else {
            known.by_text
        }
    }
}
