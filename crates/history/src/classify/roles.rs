//! What each script is for. That tells what it has tried when it changed nothing.

use super::text::{Text, digest};
use crate::request::Command;
use crate::verb::Verb;
use crate::{Map, fingerprint};

/// Programs that put values into the text of scripts have no end of them.
const MAX_SCRIPTS: usize = 50_000;

/// Identifies a script. Plain commands have [`PLAIN`].
pub(crate) type ScriptId = u64;
pub(crate) const PLAIN: ScriptId = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Acquire,
    Renew,
    Release,
    /// It only reads.
    Query,
}

/// What a script has done in the past, which tells how to read its next run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Habits {
    /// When the key had its token. If it does something else, the token was gone.
    pub(crate) only_sets_ttl: bool,
    /// Likewise.
    pub(crate) only_reads: bool,
    /// Whether it has ever renewed or released.
    pub(crate) has_served_holder: bool,
    /// After a `SETNX` that has failed.
    pub(crate) sets_no_ttl: bool,
    /// How often its reply was positive when the key had its token, less how often it was not.
    pub(crate) positive_replies: i32,
}

/// What a script has been seen to do.
#[derive(Clone, Debug, Default)]
struct Known {
    acquires: bool,
    renews: bool,
    releases: bool,
    habits: Habits,
    /// What its text allows, if that is only one thing.
    by_text: Option<Role>,
    text: Option<Text>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Roles {
    known: Map<ScriptId, Known>,
    /// By the fingerprint of the text, which is faster to compute than its digest.
    ids: Map<u64, ScriptId>,
}

impl Roles {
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

    /// Returns the id that `EVALSHA` has for this text.
    pub(crate) fn load(&mut self, text: &[u8]) -> ScriptId {
        let key = fingerprint(text);
        if let Some(&id) = self.ids.get(&key) {
            return id;
        }
        let id = fingerprint(digest(text).as_bytes());
        if self.ids.len() < MAX_SCRIPTS {
            self.ids.insert(key, id);
            let known = self.known.entry(id).or_default();
            known.text = Text::read(text);
            known.by_text = known.text.as_ref().and_then(Text::only_role);
        }
        id
    }

    /// A short word such as `yes` or `unlock` may choose what a script does. Then it counts as another script.
    pub(crate) fn variant(&self, script: ScriptId, arguments: &[&[u8]]) -> ScriptId {
        let is_mode = |word: &&&[u8]| {
            (1..super::MIN_UNIQUE_TOKEN).contains(&word.len())
                && word.iter().all(u8::is_ascii_alphabetic)
        };
        let has_token = || arguments.iter().any(|word| word.len() >= super::MIN_UNIQUE_TOKEN);
        match arguments.iter().find(is_mode) {
            Some(mode)
                if has_token() && self.known.get(&script).is_none_or(|it| it.by_text.is_none()) =>
            {
                fingerprint((script, mode))
            }
            Some(_) | None => script,
        }
    }

    /// Returns the habits of the script, unless there are too many scripts.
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

    pub(crate) fn text(&self, script: ScriptId) -> Option<&Text> {
        self.known.get(&script)?.text.as_ref()
    }

    /// The role of a script, if it is known. One that has another role too acquires unless `is_holder`.
    pub(crate) fn of(&self, script: ScriptId, is_holder: bool) -> Option<Role> {
        match *self.known.get(&script)? {
            Known { acquires: true, renews, releases, .. }
                if !((renews || releases) && is_holder) =>
            {
                Some(Role::Acquire)
            }
            Known { releases: true, .. } => Some(Role::Release),
            Known { renews: true, .. } => Some(Role::Renew),
            Known { by_text, .. } => by_text,
        }
    }
}
