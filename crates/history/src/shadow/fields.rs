//! A field of a hash that has a TTL of its own is followed like a key.

use super::History;
use crate::classify::access::{Access, Condition};
use crate::classify::script::looks_like_token;
use crate::{NEVER, fingerprint};

const MAX_HASHES: usize = 100_000;

/// Tells the fields of a hash apart.
pub(super) type FieldId = u64;
/// The id of a key as a whole. The first field that gets a TTL has it too, since its lease may have begun before that.
pub(super) const WHOLE_KEY: FieldId = 0;

impl History {
    /// Notes a hash whose fields have TTLs of their own, so that each field is followed as a separate lock. A field
    /// that is itself a token does not count: the hash is then one lock, and its fields are the holders. `others` are
    /// the accesses of the same request.
    #[inline]
    pub(super) fn note_field_ttl<'a>(
        &mut self,
        name: (u32, &[u8]),
        access: Access<'_>,
        mut others: impl Iterator<Item = Access<'a>>,
    ) {
        let (Access::ExpireField { field, .. } | Access::StoreField { field, .. }) = access else {
            return;
        };
        let hash = fingerprint(name);
        let is_known_token =
            self.key_ids.get(&hash).is_some_and(|key| self.leases.latest(*key, field).is_some());
        let is_new_token = looks_like_token(field)
            && others.any(|other| {
                matches!(other, Access::AddMember { member, value, .. } if member == field && !looks_like_token(value))
            });
        if !is_known_token && !is_new_token && self.first_fields.len() < MAX_HASHES {
            self.first_fields.entry(hash).or_insert(fingerprint(field));
        }
    }

    /// Translates an access to a hash whose fields are separate locks. Returns the field's id, and the access as it
    /// would be to a key in the field's place: `HGET` becomes `GET`, and `HDEL` becomes `DEL`. Accesses to other keys
    /// stay with the whole key.
    #[inline]
    pub(super) fn by_field<'a>(
        &self,
        name: (u32, &[u8]),
        access: Access<'a>,
    ) -> (FieldId, Access<'a>) {
        let (field, to_key) = match access {
            Access::ExpireField { field, ttl } => (field, Access::Expire(ttl)),
            _ if self.first_fields.is_empty() => return (WHOLE_KEY, access),
            Access::StoreField { field, value, condition, ttl } => {
                (field, Access::Store { value, condition, ttl })
            }
            Access::AddMember { member, value, condition } => {
                (member, Access::Store { value, condition, ttl: Some(NEVER) })
            }
            Access::ReadMember(field) => (field, Access::ReadValue),
            Access::RemoveMember(field) => (field, Access::Delete(Condition::Always)),
            Access::ReadValue
            | Access::ReadSize
            | Access::ReadTtl
            | Access::Store { .. }
            | Access::Decrement(_)
            | Access::Delete(_)
            | Access::Expire(_)
            | Access::Arrive
            | Access::Count
            | Access::Unknown(_) => return (WHOLE_KEY, access),
        };
        match self.first_fields.get(&fingerprint(name)) {
            // For the first field, this gives `WHOLE_KEY`.
            Some(first) => (first ^ fingerprint(field), to_key),
            None if matches!(access, Access::ExpireField { .. }) => (WHOLE_KEY, to_key),
            None => (WHOLE_KEY, access),
        }
    }

    /// Guesses which field of a hash a script works on if its calls are not known: the first of its `words` that names
    /// a field that is followed as a lock. If there is none, the script is taken to work on the whole key.
    pub(super) fn field_among(&self, name: (u32, &[u8]), words: &[&[u8]]) -> FieldId {
        let hash = fingerprint(name);
        let Some(first) = self.first_fields.get(&hash) else { return WHOLE_KEY };
        let mut fields = words.iter().map(|word| first ^ fingerprint(word));
        fields.find(|field| self.key_ids.contains_key(&(hash ^ field))).unwrap_or(WHOLE_KEY)
    }
}
