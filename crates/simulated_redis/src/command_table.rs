//! Every command with what decides whether it may run: its arity, its flags and what it accesses.

use std::fmt;

use super::arguments::{at_least, is};
use super::call::{Call, Outcome};
use super::connection::Connection;
use super::errors;
use super::reply::{Reply, Shape, Text};
use super::sorted_sets::{self, combinations, ranges};
use super::streams::{self, groups, pending, reads};
use super::version::{Since, Version};
use super::{
    Server, clients, expiry, hashes, info, keys, lists, pops, pubsub, scripts, sets, strings,
    tracking, transactions,
};

pub(super) struct Command {
    /// In lower case. Subcommands follow their command after a bar.
    pub(super) name: &'static str,
    packed_name: u128,
    /// The number of arguments with the name; a minimum if negative.
    arity: i8,
    flags: u32,
    /// Flags that it has only since a certain version.
    later_flags: (Since, u32),
    pub(super) access: Access,
    since: Since,
    pub(super) run: Run,
    /// The shape of the reply of a [`Run::Reply`].
    pub(super) shape: Shape,
}

/// What a command does.
#[derive(Clone, Copy)]
pub(super) enum Run {
    Reply(fn(&mut Server, &mut Connection, &[&[u8]]) -> Result<Reply, Text>),
    /// A command on data, which needs nothing of its connection but the selected database.
    Data(fn(&mut Call<'_>, &[&[u8]]) -> Outcome),
    /// It writes its replies itself, since there are several or none.
    Write(fn(&mut Server, &mut Connection, &[&[u8]]) -> Result<(), Text>),
    /// Only its subcommands run.
    Subcommands,
}

/// The arguments that ACL rules apply to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Nothing,
    /// The first argument is a key.
    Key,
    /// A key follows the subcommand.
    SecondKey,
    /// The option `STREAMS`, the keys, and an id for each.
    Streams,
    /// The first two arguments are keys.
    TwoKeys,
    /// All arguments are keys.
    Keys,
    /// All arguments but the last are keys.
    KeysAndTimeout,
    /// Keys and values alternate.
    KeysAndValues,
    /// The number of keys, then the keys, of which there is one in every `step` arguments.
    CountedKeys {
        count_at: usize,
        step: usize,
    },
    /// A destination, the number of further keys, and those keys.
    KeyAndCountedKeys,
    Channel,
    Channels,
    Patterns,
}

impl Access {
    pub(super) fn keys<'a>(self, arguments: &[&'a [u8]]) -> impl Iterator<Item = &'a [u8]> {
        let counted = |count_at: usize, step| {
            let rest = arguments.len().saturating_sub(count_at + 1);
            let count = arguments.get(count_at).and_then(|count| at_least(0, count));
            // The command itself refuses a count that is too high.
            (count_at + 1, step, count.filter(|count| *count <= rest).unwrap_or(0))
        };
        let (first, step, count) = match self {
            Access::Nothing | Access::Channel | Access::Channels | Access::Patterns => (1, 1, 0),
            Access::Key => (1, 1, 1),
            Access::SecondKey => (2, 1, 1),
            Access::Streams => {
                let first =
                    reads::find_option(arguments, "STREAMS").map_or(arguments.len(), |at| at + 1);
                (first, 1, (arguments.len() - first) / 2)
            }
            Access::TwoKeys => (1, 1, 2),
            Access::Keys => (1, 1, usize::MAX),
            Access::KeysAndTimeout => (1, 1, arguments.len().saturating_sub(2)),
            Access::KeysAndValues => (1, 2, usize::MAX),
            Access::CountedKeys { count_at, step } => counted(count_at, step),
            Access::KeyAndCountedKeys => counted(2, 1),
        };
        let destination = arguments.get(1).filter(|_| self == Access::KeyAndCountedKeys);
        destination
            .into_iter()
            .chain(arguments.iter().skip(first).step_by(step).take(count))
            .copied()
    }
}

/// The first key among the arguments of a command, if it has one and the data server knows the command.
pub fn first_key<'a>(arguments: &[&'a [u8]]) -> Option<&'a [u8]> {
    find(arguments, Version::REDIS_7_0).ok()?.access.keys(arguments).next()
}

/// Flags of commands. Some are also ACL categories.
pub(super) mod flag {
    pub(crate) const READ: u32 = 1 << 0;
    pub(crate) const WRITE: u32 = 1 << 1;
    pub(crate) const DENY_OOM: u32 = 1 << 2;
    pub(crate) const FAST: u32 = 1 << 3;
    pub(crate) const ADMIN: u32 = 1 << 4;
    pub(crate) const DANGEROUS: u32 = 1 << 5;
    /// Runs while the server loads its data.
    pub(crate) const LOADING: u32 = 1 << 6;
    /// Runs on a replica without its primary.
    pub(crate) const STALE: u32 = 1 << 7;
    /// Runs while a script takes too long.
    pub(crate) const BUSY: u32 = 1 << 8;
    pub(crate) const NO_SCRIPT: u32 = 1 << 9;
    pub(crate) const NO_AUTH: u32 = 1 << 10;
    /// Runs at once in a transaction, instead of being queued.
    pub(crate) const UNQUEUED: u32 = 1 << 11;
    /// Runs on a connection with subscriptions, in RESP2.
    pub(crate) const SUBSCRIBED: u32 = 1 << 12;
    pub(crate) const KEYSPACE: u32 = 1 << 13;
    pub(crate) const STRING: u32 = 1 << 14;
    pub(crate) const HASH: u32 = 1 << 15;
    pub(crate) const STREAM: u32 = 1 << 16;
    pub(crate) const PUBSUB: u32 = 1 << 17;
    pub(crate) const CONNECTION: u32 = 1 << 18;
    pub(crate) const TRANSACTION: u32 = 1 << 19;
    pub(crate) const SCRIPTING: u32 = 1 << 20;
    pub(crate) const BLOCKING: u32 = 1 << 21;
    pub(crate) const LIST: u32 = 1 << 22;
    pub(crate) const SET: u32 = 1 << 23;
    pub(crate) const ZSET: u32 = 1 << 24;
}
use flag::*;

/// Whether a command is in an ACL category; `None` if there is no such category.
pub(super) fn category(name: &str) -> Option<impl Fn(&Command) -> bool + use<>> {
    let (flags, expected) = match name {
        "read" => (READ, true),
        "write" => (WRITE, true),
        "fast" => (FAST, true),
        "slow" => (FAST, false),
        "admin" => (ADMIN, true),
        "dangerous" => (ADMIN | DANGEROUS, true),
        "keyspace" => (KEYSPACE, true),
        "string" => (STRING, true),
        "hash" => (HASH, true),
        "list" => (LIST, true),
        "set" => (SET, true),
        "sortedset" => (ZSET, true),
        "stream" => (STREAM, true),
        "pubsub" => (PUBSUB, true),
        "connection" => (CONNECTION, true),
        "transaction" => (TRANSACTION, true),
        "scripting" => (SCRIPTING, true),
        "blocking" => (BLOCKING, true),
        "bitmap" | "hyperloglog" | "geo" => (0, true),
        _ => return None,
    };
    Some(move |command: &Command| (command.flags & flags != 0) == expected)
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl Command {
    pub(super) fn is(&self, flag: u32) -> bool {
        self.flags & flag != 0
    }

    pub(super) fn flags(&self, version: Version) -> u32 {
        let (since, later) = self.later_flags;
        if version.has(since) { self.flags | later } else { self.flags }
    }

    pub(super) fn is_in(&self, version: Version) -> bool {
        version.has(self.since)
    }

    fn has_subcommands(&self) -> bool {
        matches!(self.name, "acl" | "client" | "command" | "config" | "script" | "xgroup" | "xinfo")
    }

    fn accepts(&self, arguments: usize) -> bool {
        let arity = usize::from(self.arity.unsigned_abs());
        if self.arity < 0 { arguments >= arity } else { arguments == arity }
    }

    const fn since(self, since: Since) -> Command {
        Command { since, ..self }
    }

    const fn later(self, since: Since, flags: u32) -> Command {
        Command { later_flags: (since, flags), ..self }
    }

    const fn shaped(self, shape: Shape) -> Command {
        Command { shape, ..self }
    }
}

const fn command(name: &'static str, arity: i8, flags: u32, access: Access, run: Run) -> Command {
    Command {
        name,
        packed_name: pack(name.as_bytes()),
        arity,
        flags,
        later_flags: (Since::ALWAYS, 0),
        access,
        since: Since::ALWAYS,
        run,
        shape: Shape::Plain,
    }
}

/// Most commands about a connection.
const CLIENT: u32 = CONNECTION | LOADING | STALE | NO_SCRIPT;
/// `MULTI` and what belongs to it.
const MULTI: u32 = TRANSACTION | LOADING | STALE | NO_SCRIPT | FAST | BUSY | UNQUEUED;
const SUBSCRIPTION: u32 = PUBSUB | LOADING | STALE | NO_SCRIPT | SUBSCRIBED;

use Access::*;
use Run::{Data, Reply as Answer, Write};

/// In the order of their names.
pub(super) static COMMANDS: &[Command] = &[
    command("acl", -2, 0, Nothing, Run::Subcommands),
    command(
        "acl|dryrun",
        -4,
        ADMIN | LOADING | STALE | NO_SCRIPT,
        Nothing,
        Answer(clients::dryrun),
    ),
    command("acl|whoami", 2, LOADING | STALE | NO_SCRIPT, Nothing, Answer(clients::whoami)),
    command("append", 3, WRITE | DENY_OOM | FAST | STRING, Key, Data(strings::append)),
    command("asking", 1, CONNECTION | FAST, Nothing, Answer(clients::asking)),
    command("auth", -2, CLIENT | FAST | BUSY | NO_AUTH, Nothing, Answer(clients::auth)),
    command("blmove", 6, WRITE | DENY_OOM | LIST | BLOCKING, TwoKeys, Data(pops::pop)),
    command("blmpop", -5, WRITE | LIST | BLOCKING, COUNTED_SECOND, Data(pops::pop)),
    command("blpop", -3, WRITE | LIST | BLOCKING, KeysAndTimeout, Data(pops::pop)),
    command("brpop", -3, WRITE | LIST | BLOCKING, KeysAndTimeout, Data(pops::pop)),
    command("brpoplpush", 4, WRITE | DENY_OOM | LIST | BLOCKING, TwoKeys, Data(pops::pop)),
    command("bzmpop", -5, WRITE | ZSET | BLOCKING, COUNTED_SECOND, Data(pops::pop)),
    command("bzpopmax", -3, WRITE | FAST | ZSET | BLOCKING, KeysAndTimeout, Data(pops::pop)),
    command("bzpopmin", -3, WRITE | FAST | ZSET | BLOCKING, KeysAndTimeout, Data(pops::pop)),
    command("client", -2, 0, Nothing, Run::Subcommands),
    command("client|getname", 2, CLIENT, Nothing, Answer(clients::get_name))
        .later(Since::VALKEY_9_1, BUSY),
    command("client|id", 2, CLIENT, Nothing, Answer(clients::id)).later(Since::VALKEY_9_1, BUSY),
    command("client|info", 2, CLIENT, Nothing, Answer(clients::info)).shaped(Shape::Verbatim),
    command("client|kill", -3, CLIENT | ADMIN, Nothing, Answer(clients::kill)),
    command("client|list", -2, CLIENT | ADMIN, Nothing, Answer(clients::list))
        .shaped(Shape::Verbatim),
    command("client|setinfo", 4, CLIENT, Nothing, Answer(clients::set_info))
        .since(Since::REDIS_7_2)
        .later(Since::VALKEY_9_1, BUSY),
    command("client|setname", 3, CLIENT, Nothing, Answer(clients::set_name))
        .later(Since::VALKEY_9_1, BUSY),
    command("client|tracking", -3, CLIENT, Nothing, Answer(tracking::tracking)),
    command("command", -1, CONNECTION | LOADING | STALE, Nothing, Answer(info::command)),
    command("command|count", 2, CONNECTION | LOADING | STALE, Nothing, Answer(info::command_count)),
    command("command|docs", -2, CONNECTION | LOADING | STALE, Nothing, Answer(info::command))
        .shaped(Shape::Map),
    command("config", -2, 0, Nothing, Run::Subcommands),
    command(
        "config|get",
        -3,
        ADMIN | LOADING | STALE | NO_SCRIPT,
        Nothing,
        Answer(info::config_get),
    )
    .shaped(Shape::Map),
    command("copy", -3, WRITE | DENY_OOM | KEYSPACE, TwoKeys, Data(keys::copy)),
    command("dbsize", 1, READ | FAST | KEYSPACE, Nothing, Answer(keys::dbsize)),
    command("decr", 2, WRITE | DENY_OOM | FAST | STRING, Key, Answer(strings::decr)),
    command("decrby", 3, WRITE | DENY_OOM | FAST | STRING, Key, Answer(strings::decrby)),
    command("del", -2, WRITE | KEYSPACE, Keys, Answer(keys::del)),
    command("delex", -2, WRITE | FAST | STRING, Key, Answer(strings::delex)).since(Since::DELEX),
    command("delifeq", 3, WRITE | FAST | STRING, Key, Answer(strings::delifeq))
        .since(Since::DELIFEQ),
    command("discard", 1, MULTI, Nothing, Answer(transactions::discard)),
    command("echo", 2, CONNECTION | FAST | LOADING | STALE, Nothing, Answer(clients::echo)),
    command("eval", -3, SCRIPTING | NO_SCRIPT | STALE, COUNTED_SECOND, Answer(scripts::eval)),
    command("evalsha", -3, SCRIPTING | NO_SCRIPT | STALE, COUNTED_SECOND, Answer(scripts::evalsha)),
    command(
        "exec",
        1,
        TRANSACTION | LOADING | STALE | NO_SCRIPT | UNQUEUED,
        Nothing,
        Write(transactions::exec),
    ),
    command("exists", -2, READ | FAST | KEYSPACE, Keys, Answer(keys::exists)),
    command("expire", -3, WRITE | FAST | KEYSPACE, Key, Answer(expiry::expire)),
    command("expireat", -3, WRITE | FAST | KEYSPACE, Key, Answer(expiry::expireat)),
    command("expiretime", 2, READ | FAST | KEYSPACE, Key, Data(expiry::expiretime)),
    command("flushall", -1, WRITE | DANGEROUS | KEYSPACE, Nothing, Answer(keys::flushall)),
    command("flushdb", -1, WRITE | DANGEROUS | KEYSPACE, Nothing, Answer(keys::flushdb)),
    command("get", 2, READ | FAST | STRING, Key, Answer(strings::get)),
    command("getdel", 2, WRITE | FAST | STRING, Key, Answer(strings::getdel)),
    command("getex", -2, WRITE | FAST | STRING, Key, Data(strings::getex)),
    command("getrange", 4, READ | STRING, Key, Answer(strings::getrange)),
    command("getset", 3, WRITE | DENY_OOM | FAST | STRING, Key, Answer(strings::getset)),
    command("hdel", -3, WRITE | FAST | HASH, Key, Data(hashes::hdel)),
    command("hello", -1, CLIENT | FAST | BUSY | NO_AUTH, Nothing, Answer(clients::hello))
        .shaped(Shape::Map),
    command("hexists", 3, READ | FAST | HASH, Key, Data(hashes::hexists)),
    command("hget", 3, READ | FAST | HASH, Key, Data(hashes::hget)),
    command("hgetall", 2, READ | HASH, Key, Data(hashes::hgetall)),
    command("hincrby", 4, WRITE | DENY_OOM | FAST | HASH, Key, Data(hashes::hincrby)),
    command("hincrbyfloat", 4, WRITE | DENY_OOM | FAST | HASH, Key, Data(hashes::hincrbyfloat)),
    command("hkeys", 2, READ | HASH, Key, Data(hashes::hkeys)),
    command("hlen", 2, READ | FAST | HASH, Key, Data(hashes::hlen)),
    command("hmget", -3, READ | FAST | HASH, Key, Data(hashes::hmget)),
    command("hmset", -4, WRITE | DENY_OOM | FAST | HASH, Key, Data(hashes::hmset)),
    command("hrandfield", -2, READ | HASH, Key, Data(hashes::hrandfield)),
    command("hscan", -3, READ | HASH, Key, Data(hashes::hscan)),
    command("hset", -4, WRITE | DENY_OOM | FAST | HASH, Key, Data(hashes::hset)),
    command("hsetnx", 4, WRITE | DENY_OOM | FAST | HASH, Key, Data(hashes::hsetnx)),
    command("hstrlen", 3, READ | FAST | HASH, Key, Data(hashes::hstrlen)),
    command("hvals", 2, READ | HASH, Key, Data(hashes::hvals)),
    command("incr", 2, WRITE | DENY_OOM | FAST | STRING, Key, Answer(strings::incr)),
    command("incrby", 3, WRITE | DENY_OOM | FAST | STRING, Key, Answer(strings::incrby)),
    command("incrbyfloat", 3, WRITE | DENY_OOM | FAST | STRING, Key, Data(strings::incrbyfloat)),
    command("info", -1, DANGEROUS | LOADING | STALE, Nothing, Answer(info::info))
        .shaped(Shape::Verbatim),
    command("keys", 2, READ | DANGEROUS | KEYSPACE, Nothing, Data(keys::keys)),
    command("lindex", 3, READ | LIST, Key, Data(lists::lindex)),
    command("linsert", 5, WRITE | DENY_OOM | LIST, Key, Data(lists::linsert)),
    command("llen", 2, READ | FAST | LIST, Key, Data(lists::llen)),
    command("lmove", 5, WRITE | DENY_OOM | LIST, TwoKeys, Data(pops::pop)),
    command("lmpop", -4, WRITE | LIST, COUNTED, Data(pops::pop)),
    command("lpop", -2, WRITE | FAST | LIST, Key, Data(lists::lpop)),
    command("lpos", -3, READ | LIST, Key, Data(lists::lpos)),
    command("lpush", -3, WRITE | DENY_OOM | FAST | LIST, Key, Data(lists::lpush)),
    command("lpushx", -3, WRITE | DENY_OOM | FAST | LIST, Key, Data(lists::lpushx)),
    command("lrange", 4, READ | LIST, Key, Data(lists::lrange)),
    command("lrem", 4, WRITE | LIST, Key, Data(lists::lrem)),
    command("lset", 4, WRITE | DENY_OOM | LIST, Key, Data(lists::lset)),
    command("ltrim", 4, WRITE | LIST, Key, Data(lists::ltrim)),
    command("mget", -2, READ | FAST | STRING, Keys, Answer(strings::mget)),
    command("mset", -3, WRITE | DENY_OOM | STRING, KeysAndValues, Answer(strings::mset)),
    command(
        "msetex",
        -4,
        WRITE | DENY_OOM | STRING,
        CountedKeys { count_at: 1, step: 2 },
        Answer(strings::msetex),
    )
    .since(Since::MSETEX),
    command("msetnx", -3, WRITE | DENY_OOM | STRING, KeysAndValues, Answer(strings::msetnx)),
    command("multi", 1, MULTI, Nothing, Answer(transactions::multi)),
    command("persist", 2, WRITE | FAST | KEYSPACE, Key, Answer(expiry::persist)),
    command("pexpire", -3, WRITE | FAST | KEYSPACE, Key, Answer(expiry::pexpire)),
    command("pexpireat", -3, WRITE | FAST | KEYSPACE, Key, Answer(expiry::pexpireat)),
    command("pexpiretime", 2, READ | FAST | KEYSPACE, Key, Data(expiry::pexpiretime)),
    command("ping", -1, CONNECTION | FAST | SUBSCRIBED, Nothing, Answer(clients::ping)),
    command("psetex", 4, WRITE | DENY_OOM | STRING, Key, Answer(strings::psetex)),
    command("psubscribe", -2, SUBSCRIPTION, Patterns, Write(pubsub::psubscribe))
        .later(Since::SUBSCRIBE_DENIED_BY_OOM, DENY_OOM),
    command("pttl", 2, READ | FAST | KEYSPACE, Key, Answer(expiry::pttl)),
    command("publish", 3, PUBSUB | FAST | LOADING | STALE, Channel, Answer(pubsub::publish)),
    command("punsubscribe", -1, SUBSCRIPTION, Nothing, Write(pubsub::punsubscribe)),
    command(
        "quit",
        -1,
        CLIENT | FAST | BUSY | NO_AUTH | UNQUEUED | SUBSCRIBED,
        Nothing,
        Answer(clients::quit),
    ),
    command("randomkey", 1, READ | KEYSPACE, Nothing, Data(keys::randomkey)),
    command("rename", 3, WRITE | KEYSPACE, TwoKeys, Data(keys::rename)),
    command("renamenx", 3, WRITE | FAST | KEYSPACE, TwoKeys, Data(keys::renamenx)),
    command(
        "reset",
        1,
        CLIENT | FAST | BUSY | NO_AUTH | UNQUEUED | SUBSCRIBED,
        Nothing,
        Answer(clients::reset),
    ),
    command("role", 1, ADMIN | FAST | LOADING | STALE | NO_SCRIPT, Nothing, Answer(info::role)),
    command("rpop", -2, WRITE | FAST | LIST, Key, Data(lists::rpop)),
    command("rpoplpush", 3, WRITE | DENY_OOM | LIST, TwoKeys, Data(pops::pop)),
    command("rpush", -3, WRITE | DENY_OOM | FAST | LIST, Key, Data(lists::rpush)),
    command("rpushx", -3, WRITE | DENY_OOM | FAST | LIST, Key, Data(lists::rpushx)),
    command("sadd", -3, WRITE | DENY_OOM | FAST | SET, Key, Data(sets::sadd)),
    command("scan", -2, READ | KEYSPACE, Nothing, Data(keys::scan)),
    command("scard", 2, READ | FAST | SET, Key, Data(sets::scard)),
    command("script", -2, 0, Nothing, Run::Subcommands),
    command("script|exists", -3, SCRIPTING | NO_SCRIPT, Nothing, Answer(scripts::exists))
        .later(Since::VALKEY_9_1, STALE),
    command("script|flush", -2, SCRIPTING | NO_SCRIPT, Nothing, Answer(scripts::flush))
        .later(Since::VALKEY_9_1, STALE),
    command("script|load", 3, SCRIPTING | NO_SCRIPT | STALE, Nothing, Answer(scripts::load)),
    command("sdiff", -2, READ | SET, Keys, Data(sets::sdiff)),
    command("sdiffstore", -3, WRITE | DENY_OOM | SET, Keys, Data(sets::sdiffstore)),
    command("select", 2, CONNECTION | FAST | LOADING | STALE, Nothing, Answer(clients::select))
        .later(Since::VALKEY_9_1, BUSY),
    command("set", -3, WRITE | DENY_OOM | STRING, Key, Answer(strings::set)),
    command("setex", 4, WRITE | DENY_OOM | STRING, Key, Answer(strings::setex)),
    command("setnx", 3, WRITE | DENY_OOM | FAST | STRING, Key, Answer(strings::setnx)),
    command("setrange", 4, WRITE | DENY_OOM | STRING, Key, Data(strings::setrange)),
    command("sinter", -2, READ | SET, Keys, Data(sets::sinter)),
    command("sintercard", -3, READ | SET, COUNTED, Data(sets::sintercard)),
    command("sinterstore", -3, WRITE | DENY_OOM | SET, Keys, Data(sets::sinterstore)),
    command("sismember", 3, READ | FAST | SET, Key, Data(sets::sismember)),
    command("smembers", 2, READ | SET, Key, Data(sets::smembers)),
    command("smismember", -3, READ | FAST | SET, Key, Data(sets::smismember)),
    command("smove", 4, WRITE | FAST | SET, TwoKeys, Data(sets::smove)),
    command("spop", -2, WRITE | FAST | SET, Key, Data(sets::spop)),
    command("srandmember", -2, READ | SET, Key, Data(sets::srandmember)),
    command("srem", -3, WRITE | FAST | SET, Key, Data(sets::srem)),
    command("sscan", -3, READ | SET, Key, Data(sets::sscan)),
    command("strlen", 2, READ | FAST | STRING, Key, Data(strings::strlen)),
    command("subscribe", -2, SUBSCRIPTION, Channels, Write(pubsub::subscribe))
        .later(Since::SUBSCRIBE_DENIED_BY_OOM, DENY_OOM),
    command("sunion", -2, READ | SET, Keys, Data(sets::sunion)),
    command("sunionstore", -3, WRITE | DENY_OOM | SET, Keys, Data(sets::sunionstore)),
    command("time", 1, FAST | LOADING | STALE, Nothing, Answer(info::time)),
    command("touch", -2, READ | FAST | KEYSPACE, Keys, Answer(keys::exists)),
    command("ttl", 2, READ | FAST | KEYSPACE, Key, Answer(expiry::ttl)),
    command("type", 2, READ | FAST | KEYSPACE, Key, Answer(keys::type_name)),
    command("unlink", -2, WRITE | FAST | KEYSPACE, Keys, Answer(keys::del)),
    command("unsubscribe", -1, SUBSCRIPTION, Nothing, Write(pubsub::unsubscribe)),
    command("unwatch", 1, MULTI & !UNQUEUED, Nothing, Answer(transactions::unwatch)),
    command("wait", 3, CONNECTION | BLOCKING | NO_SCRIPT, Nothing, Answer(info::wait)),
    command("watch", -2, MULTI, Keys, Answer(transactions::watch)),
    command("xack", -4, WRITE | FAST | STREAM, Key, Data(pending::xack)),
    command("xadd", -5, WRITE | DENY_OOM | FAST | STREAM, Key, Data(streams::xadd)),
    command("xautoclaim", -6, WRITE | FAST | STREAM, Key, Data(pending::xautoclaim)),
    command("xclaim", -6, WRITE | FAST | STREAM, Key, Data(pending::xclaim)),
    command("xdel", -3, WRITE | FAST | STREAM, Key, Data(streams::xdel)),
    command("xgroup", -2, 0, Nothing, Run::Subcommands),
    command("xgroup|create", -5, WRITE | DENY_OOM | STREAM, SecondKey, Data(groups::create)),
    command(
        "xgroup|createconsumer",
        5,
        WRITE | DENY_OOM | STREAM,
        SecondKey,
        Data(groups::add_consumer),
    ),
    command("xgroup|delconsumer", 5, WRITE | STREAM, SecondKey, Data(groups::remove_consumer)),
    command("xgroup|destroy", 4, WRITE | STREAM, SecondKey, Data(groups::destroy)),
    command("xgroup|setid", -5, WRITE | STREAM, SecondKey, Data(groups::set_id)),
    command("xinfo", -2, 0, Nothing, Run::Subcommands),
    command("xinfo|consumers", 4, READ | STREAM, SecondKey, Data(streams::info::consumers)),
    command("xinfo|groups", 3, READ | STREAM, SecondKey, Data(streams::info::groups)),
    command("xlen", 2, READ | FAST | STREAM, Key, Data(streams::xlen)),
    command("xpending", -3, READ | STREAM, Key, Data(pending::xpending)),
    command("xrange", -4, READ | STREAM, Key, Data(streams::xrange)),
    command("xread", -4, READ | BLOCKING | STREAM, Streams, Data(reads::read)),
    command("xreadgroup", -7, WRITE | BLOCKING | STREAM, Streams, Data(reads::read)),
    command("xrevrange", -4, READ | STREAM, Key, Data(streams::xrange)),
    command("xtrim", -4, WRITE | STREAM, Key, Data(streams::xtrim)),
    command("zadd", -4, WRITE | DENY_OOM | FAST | ZSET, Key, Data(sorted_sets::zadd)),
    command("zcard", 2, READ | FAST | ZSET, Key, Data(sorted_sets::zcard)),
    command("zcount", 4, READ | FAST | ZSET, Key, Data(ranges::zcount)),
    command("zdiff", -3, READ | ZSET, COUNTED, Data(combinations::zdiff)),
    command(
        "zdiffstore",
        -4,
        WRITE | DENY_OOM | ZSET,
        KeyAndCountedKeys,
        Data(combinations::zdiffstore),
    ),
    command("zincrby", 4, WRITE | DENY_OOM | FAST | ZSET, Key, Data(sorted_sets::zincrby)),
    command("zinter", -3, READ | ZSET, COUNTED, Data(combinations::zinter)),
    command("zintercard", -3, READ | ZSET, COUNTED, Data(combinations::zintercard)),
    command(
        "zinterstore",
        -4,
        WRITE | DENY_OOM | ZSET,
        KeyAndCountedKeys,
        Data(combinations::zinterstore),
    ),
    command("zlexcount", 4, READ | FAST | ZSET, Key, Data(ranges::zlexcount)),
    command("zmpop", -4, WRITE | ZSET, COUNTED, Data(pops::pop)),
    command("zmscore", -3, READ | FAST | ZSET, Key, Data(sorted_sets::zmscore)),
    command("zpopmax", -2, WRITE | FAST | ZSET, Key, Data(sorted_sets::zpopmax)),
    command("zpopmin", -2, WRITE | FAST | ZSET, Key, Data(sorted_sets::zpopmin)),
    command("zrandmember", -2, READ | ZSET, Key, Data(sorted_sets::zrandmember)),
    command("zrange", -4, READ | ZSET, Key, Data(ranges::zrange)),
    command("zrangebylex", -4, READ | ZSET, Key, Data(ranges::zrangebylex)),
    command("zrangebyscore", -4, READ | ZSET, Key, Data(ranges::zrangebyscore)),
    command("zrangestore", -5, WRITE | DENY_OOM | ZSET, TwoKeys, Data(ranges::zrangestore)),
    command("zrank", 3, READ | FAST | ZSET, Key, Data(sorted_sets::zrank)),
    command("zrem", -3, WRITE | FAST | ZSET, Key, Data(sorted_sets::zrem)),
    command("zremrangebylex", 4, WRITE | ZSET, Key, Data(ranges::zremrangebylex)),
    command("zremrangebyrank", 4, WRITE | ZSET, Key, Data(ranges::zremrangebyrank)),
    command("zremrangebyscore", 4, WRITE | ZSET, Key, Data(ranges::zremrangebyscore)),
    command("zrevrange", -4, READ | ZSET, Key, Data(ranges::zrevrange)),
    command("zrevrangebylex", -4, READ | ZSET, Key, Data(ranges::zrevrangebylex)),
    command("zrevrangebyscore", -4, READ | ZSET, Key, Data(ranges::zrevrangebyscore)),
    command("zrevrank", 3, READ | FAST | ZSET, Key, Data(sorted_sets::zrevrank)),
    command("zscan", -3, READ | ZSET, Key, Data(sorted_sets::zscan)),
    command("zscore", 3, READ | FAST | ZSET, Key, Data(sorted_sets::zscore)),
    command("zunion", -3, READ | ZSET, COUNTED, Data(combinations::zunion)),
    command(
        "zunionstore",
        -4,
        WRITE | DENY_OOM | ZSET,
        KeyAndCountedKeys,
        Data(combinations::zunionstore),
    ),
];

const COUNTED: Access = CountedKeys { count_at: 1, step: 1 };
/// The number of keys follows a script or a timeout.
const COUNTED_SECOND: Access = CountedKeys { count_at: 2, step: 1 };

/// The first 16 bytes of a name as a number, since numbers are compared faster. Their order is that
/// of the names.
const fn pack(name: &[u8]) -> u128 {
    if name.is_empty() {
        return 0;
    }
    let mut packed = 0;
    let mut at = 0;
    while at < name.len() && at < 16 {
        packed = packed << 8 | name[at].to_ascii_lowercase() as u128;
        at += 1;
    }
    packed << (8 * (16 - at))
}

/// The command with this name, or the subcommand with this name and first argument.
fn search(name: &[u8], subcommand: Option<&[u8]>) -> Option<usize> {
    let packed = match subcommand {
        None if name.len() <= 16 => pack(name),
        Some(subcommand) if name.len() < 15 => {
            pack(name) | pack(b"|") >> (8 * name.len()) | pack(subcommand) >> (8 * (name.len() + 1))
        }
        None | Some(_) => return None,
    };
    let index = COMMANDS.binary_search_by_key(&packed, |command| command.packed_name).ok()?;
    // The number lacks the end of a long subcommand.
    let rest = COMMANDS[index].name.get(name.len() + 1..).unwrap_or_default();
    is(subcommand.unwrap_or_default(), rest).then_some(index)
}

/// Why there is no command for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NotFound {
    Command,
    Subcommand { of: &'static str },
    Arity { of: &'static str },
}

impl NotFound {
    pub(super) fn error(self, version: Version, arguments: &[&[u8]]) -> Text {
        match self {
            NotFound::Command => errors::unknown_command(version, arguments),
            NotFound::Subcommand { of } => {
                errors::unknown_subcommand(of, arguments.get(1).copied().unwrap_or_default())
            }
            NotFound::Arity { of } => errors::wrong_arity(of),
        }
    }
}

/// The command for a request with these arguments, the first of which is its name.
pub(super) fn find(arguments: &[&[u8]], version: Version) -> Result<&'static Command, NotFound> {
    let name = arguments.first().copied().unwrap_or_default();
    let known = |index: usize| COMMANDS.get(index).filter(|command| command.is_in(version));
    let mut command = search(name, None).and_then(known).ok_or(NotFound::Command)?;
    if let Some(subcommand) = arguments.get(1)
        && command.has_subcommands()
    {
        let found = search(name, Some(subcommand)).and_then(known);
        command = found.ok_or(NotFound::Subcommand { of: command.name })?;
    }
    if command.accepts(arguments.len()) {
        Ok(command)
    } else {
        Err(NotFound::Arity { of: command.name })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted() {
        assert!(COMMANDS.is_sorted_by(|a, b| a.packed_name < b.packed_name));
    }

    #[test]
    fn commands_are_found_in_any_case() {
        let find = |words: &[&str]| {
            let arguments: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
            find(&arguments, Version::REDIS_7_0).map(|command| command.name)
        };
        assert_eq!(find(&["gEt", "k"]), Ok("get"));
        assert_eq!(find(&["Client", "ID"]), Ok("client|id"));
        assert_eq!(find(&["GET"]), Err(NotFound::Arity { of: "get" }));
        assert_eq!(find(&["CLIENT"]), Err(NotFound::Arity { of: "client" }));
        assert_eq!(find(&["CLIENT", "X"]), Err(NotFound::Subcommand { of: "client" }));
        assert_eq!(find(&["XGROUP", "CREATECONS"]), Err(NotFound::Subcommand { of: "xgroup" }));
        assert_eq!(find(&["DELEX", "k"]), Err(NotFound::Command));
        for name in ["", "0123456789abcdef", "0123456789abcdefg"] {
            assert_eq!(find(&[name]), Err(NotFound::Command));
            assert_eq!(find(&["CLIENT", name]), Err(NotFound::Subcommand { of: "client" }));
        }
    }
}
