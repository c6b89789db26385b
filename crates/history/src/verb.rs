//! The commands that matter to locks.

/// A name of up to 16 letters in upper case, as a number: that compares faster.
const fn packed(mut word: &[u8]) -> u128 {
    let mut number = 0;
    while let [letter, rest @ ..] = word {
        number = number << 8 | (*letter & !0x20) as u128;
        word = rest;
    }
    number
}

macro_rules! verbs {
    ($($verb:ident $name:literal,)*) => {
        /// The name of a command.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Verb {
            $($verb,)*
            #[default]
            Other,
        }

        impl Verb {
            pub(crate) fn of(word: &[u8]) -> Verb {
                if word.len() > 16 {
                    return Verb::Other;
                }
                match packed(word) {
                    $(word if word == const { packed($name) } => Verb::$verb,)*
                    _ => Verb::Other,
                }
            }

            pub(crate) fn name(self) -> &'static str {
                let name: &[u8] = match self {
                    $(Verb::$verb => $name,)*
                    Verb::Other => b"...",
                };
                std::str::from_utf8(name).unwrap_or_default()
            }
        }
    };
}

verbs! {
    Eval b"EVAL", EvalSha b"EVALSHA", Fcall b"FCALL",
    EvalRo b"EVAL_RO", EvalShaRo b"EVALSHA_RO", FcallRo b"FCALL_RO", Script b"SCRIPT",
    Set b"SET", SetNx b"SETNX", SetEx b"SETEX", PSetEx b"PSETEX", GetSet b"GETSET",
    MSet b"MSET", MSetNx b"MSETNX", MSetEx b"MSETEX",
    Del b"DEL", Unlink b"UNLINK", GetDel b"GETDEL", DelEx b"DELEX", DelIfEq b"DELIFEQ",
    Expire b"EXPIRE", PExpire b"PEXPIRE", ExpireAt b"EXPIREAT", PExpireAt b"PEXPIREAT", Persist b"PERSIST",
    Get b"GET", MGet b"MGET", GetRange b"GETRANGE", HGetAll b"HGETALL", HMGet b"HMGET", HKeys b"HKEYS",
    HGet b"HGET", HExists b"HEXISTS", ZScore b"ZSCORE", ZRank b"ZRANK", SIsMember b"SISMEMBER",
    Exists b"EXISTS", HLen b"HLEN", ZCard b"ZCARD", ZCount b"ZCOUNT", SCard b"SCARD",
    Ttl b"TTL", PTtl b"PTTL",
    HSet b"HSET", HMSet b"HMSET", HSetNx b"HSETNX", HIncrBy b"HINCRBY", ZAdd b"ZADD", SAdd b"SADD",
    HDel b"HDEL", ZRem b"ZREM", SRem b"SREM", ZRemRangeByScore b"ZREMRANGEBYSCORE",
    Incr b"INCR", IncrBy b"INCRBY", Decr b"DECR", DecrBy b"DECRBY",
    FlushAll b"FLUSHALL", FlushDb b"FLUSHDB", SwapDb b"SWAPDB",
    Type b"TYPE", Watch b"WATCH", StrLen b"STRLEN", ZRange b"ZRANGE", Keys b"KEYS", Echo b"ECHO",
    ZRevRange b"ZREVRANGE", ZRangeByScore b"ZRANGEBYSCORE", SMembers b"SMEMBERS", Time b"TIME",
    Dump b"DUMP", Touch b"TOUCH", ExpireTime b"EXPIRETIME", PExpireTime b"PEXPIRETIME", HVals b"HVALS",
    Migrate b"MIGRATE", Restore b"RESTORE", RestoreAsking b"RESTORE-ASKING",
    HSetEx b"HSETEX", HExpire b"HEXPIRE", HPExpire b"HPEXPIRE", HExpireAt b"HEXPIREAT", HPExpireAt b"HPEXPIREAT",
    HTtl b"HTTL", HPTtl b"HPTTL", Digest b"DIGEST",
    Publish b"PUBLISH", SPublish b"SPUBLISH", Subscribe b"SUBSCRIBE", Unsubscribe b"UNSUBSCRIBE",
}

impl Verb {
    /// Whether its time can grow with the data, for all that we know.
    pub(crate) fn may_be_slow(self) -> bool {
        use Verb::*;
        let reads_all = matches!(self, Keys | HGetAll | HKeys | HVals | SMembers | Dump);
        let has_range = matches!(self, ZRange | ZRevRange | ZRangeByScore | ZRemRangeByScore);
        reads_all
            || has_range
            || self.is_script()
            || matches!(self, Other | Del | FlushAll | FlushDb)
    }

    pub(crate) fn is_script(self) -> bool {
        use Verb::*;
        matches!(self, Eval | EvalSha | Fcall | EvalRo | EvalShaRo | FcallRo)
    }
}
