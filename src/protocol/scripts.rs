//! The Lua scripts that acquire, extend and release a lease on a node. Redis runs each atomically.
//!
//! Every script takes the keys of a lease and its token, and reads all keys before it changes the
//! first one. Redis does not fail a script for lack of memory once it has written, so either all
//! keys change or none does. (A server that crashes during a script may have saved a part of it to
//! disk. The restart guard covers that, like any crash.)
//!
//! Return values: 1 for success; 0 if a key has another value or another type; -1 if a key is
//! missing and the others have this token.

use alloc::format;
use alloc::string::String;

/// By default, the channel for the releases of a key is this text and the key.
pub const CHANNEL_PREFIX: &str = "leasehold:released:";

/// Reads every key, then runs `$then` with `missing` set to whether a key does not exist. Returns 0
/// instead if a key does not belong to this token.
macro_rules! if_not_taken {
    ($then:literal) => {
        concat!(
            "\
local missing = false
for _, key in ipairs(KEYS) do
  local held = redis.pcall('GET', key)
  if type(held) == 'table' then
    if string.find(held.err, 'WRONGTYPE', 1, true) then return 0 end
    return held
  end
  if not held then missing = true elseif held ~= ARGV[1] then return 0 end
end
",
            $then
        )
    };
}

/// `SET NX PX` for several keys. A key that already has this token counts as free.
pub const ACQUIRE: &str = if_not_taken!(
    "\
for _, key in ipairs(KEYS) do redis.call('SET', key, ARGV[1], 'PX', ARGV[2]) end
return 1
"
);

/// `PEXPIRE` if every key has this token.
pub const EXTEND: &str = if_not_taken!(
    "\
if missing then return -1 end
for _, key in ipairs(KEYS) do redis.call('PEXPIRE', key, ARGV[2]) end
return 1
"
);

/// Sets every key to a new token, the third argument, if all have this one.
pub const EXCHANGE: &str = if_not_taken!(
    "\
if missing then return -1 end
for _, key in ipairs(KEYS) do redis.call('SET', key, ARGV[3], 'PX', ARGV[2]) end
return 1
"
);

/// Like [`EXTEND`], but also sets missing keys again. Other libraries extend this way; only the
/// conformance tests use it, to compare it with the model.
pub const EXTEND_OR_SET: &str = if_not_taken!(
    "\
for _, key in ipairs(KEYS) do
  if missing then
    redis.call('SET', key, ARGV[1], 'PX', ARGV[2])
  else
    redis.call('PEXPIRE', key, ARGV[2])
  end
end
return 1
"
);

/// Runs `$action`, by default `DEL`, and `$then` for each `key` that has this token.
macro_rules! release {
    ($then:literal) => {
        release!("  redis.call('DEL', key)\n", $then)
    };
    ($action:literal, $then:literal) => {
        concat!(
            "\
local answer, own = 1, {}
for _, key in ipairs(KEYS) do
  local held = redis.pcall('GET', key)
  if type(held) == 'table' and not string.find(held.err, 'WRONGTYPE', 1, true) then
    return held
  end
  if held == ARGV[1] then own[#own + 1] = key
  elseif held then answer = 0
  elseif answer == 1 then answer = -1 end
end
for _, key in ipairs(own) do
",
            $action,
            $then,
            "\
end
return answer
"
        )
    };
}

/// `DEL` for each key that has this token. Sent as `EVAL`, not `EVALSHA`: a release that had to be
/// repeated after a `NOSCRIPT` error could be overtaken by other commands.
pub const RELEASE: &str = release!("");

/// [`RELEASE`] for one key. Short, because every release contains the whole script, and the server
/// computes its SHA-1.
pub const RELEASE_ONE: &str = "\
local v=redis.pcall('GET',KEYS[1])
return v==ARGV[1] and redis.call('DEL',KEYS[1]) or v and (v.err and v or 0) or -1";

/// [`RELEASE`], and publishes each released key to waiting clients. A user without the permission
/// to publish can still release, hence `pcall`.
pub const RELEASE_AND_PUBLISH: &str =
    release!("  redis.pcall('PUBLISH', 'leasehold:released:' .. key, '')\n");

/// [`RELEASE_AND_PUBLISH`] with the prefix of the channels as an argument.
pub const RELEASE_AND_PUBLISH_TO: &str = release!("  redis.pcall('PUBLISH', ARGV[2] .. key, '')\n");

/// [`RELEASE`] during a minimum hold. Unlike [`EXTEND`], it also changes the remaining keys if one is lost.
pub const RELEASE_LATER: &str = release!("  redis.call('PEXPIRE', key, ARGV[2])\n", "");

/// Tells which commands a script may call. Its arguments are two keys, and then each command with the words
/// that follow its key. It returns an error text for each command, or an empty one.
///
/// Since version 7, a server can be asked about the first key, which leaves no trace. If that does not settle
/// it, the script calls the command on the second key, which does not exist.
pub const PROBE: &str = "\
local errors = {}
for at = 3, #ARGV do
  local words = {}
  for word in string.gmatch(ARGV[at], '%S+') do words[#words + 1] = word end
  local asked, may = pcall(redis.acl_check_cmd, words[1], ARGV[1], unpack(words, 2))
  local reply = not (asked and may) and redis.pcall(words[1], ARGV[2], unpack(words, 2))
  errors[at - 2] = type(reply) == 'table' and reply.err or ''
end
return errors
";

/// The text of a [`marker`] before its name.
pub const MARKER: &str = "return redis.REDIS_VERSION and '";

/// A script that only one client loads, so that it recognizes the server process where it may not run
/// `INFO`: a new process does not have the script.
///
/// Before version 7, Redis writes its scripts to disk and sends them to replicas, so there the script
/// proves nothing. These versions have no `redis.REDIS_VERSION`, and the script returns nil.
pub fn marker(name: &str) -> String {
    format!("{MARKER}{name}'")
}

#[cfg(test)]
mod tests {
    use std::borrow::ToOwned;
    use std::collections::BTreeSet;

    use super::*;
    use crate::permissions::Feature;

    #[test]
    fn the_table_of_commands_has_all_that_the_scripts_call() {
        for (feature, scripts) in [
            (Feature::AcquireSeveral, &[ACQUIRE][..]),
            (Feature::Renew, &[EXTEND]),
            (Feature::RenewSeveral, &[EXTEND]),
            (Feature::RenewWhenFull, &[EXTEND]),
            (Feature::Release, &[RELEASE_ONE]),
            (Feature::ReleaseSeveral, &[RELEASE]),
            (Feature::Adopt, &[EXCHANGE]),
            (Feature::AdoptSeveral, &[EXCHANGE]),
            (Feature::MinHold, &[RELEASE_LATER]),
            (Feature::WakeUp, &[RELEASE_AND_PUBLISH, RELEASE_AND_PUBLISH_TO]),
        ] {
            let needs = feature.portable_way().needs.iter().map(|it| it.name().to_owned());
            let listed: BTreeSet<_> =
                needs.filter(|name| name != "EVAL" && !name.contains("SUBSCRIBE")).collect();
            for script in scripts {
                let calls = script.split("call('").skip(1).filter_map(|it| it.split('\'').next());
                assert_eq!(
                    calls.map(str::to_owned).collect::<BTreeSet<_>>(),
                    listed,
                    "{feature:?}"
                );
            }
        }
    }

    #[test]
    fn releases_are_published_on_the_channel_that_waiters_subscribe_to() {
        assert!(RELEASE_AND_PUBLISH.contains(&format!("'PUBLISH', '{CHANNEL_PREFIX}' .. key")));
        assert!(!RELEASE.contains("PUBLISH"));
    }
}
