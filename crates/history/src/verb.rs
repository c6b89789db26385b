//! The commands that matter to locks.

use std::sync::LazyLock;

use strum::{IntoStaticStr, VariantArray};

use crate::Map;

/// The name of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "UPPERCASE")]
#[rustfmt::skip]
pub(crate) enum Verb {
    Eval, EvalSha, Fcall,
    #[strum(serialize = "EVAL_RO")] EvalRo,
    #[strum(serialize = "EVALSHA_RO")] EvalShaRo,
    #[strum(serialize = "FCALL_RO")] FcallRo,
    Script,
    Set, SetNx, SetEx, PSetEx, GetSet,
    MSet, MSetNx, MSetEx,
    Del, Unlink, GetDel, DelEx, DelIfEq,
    Expire, PExpire, ExpireAt, PExpireAt, Persist,
    Get, MGet, GetRange, HGetAll, HMGet, HKeys,
    HGet, HExists, ZScore, ZRank, SIsMember,
    Exists, HLen, ZCard, ZCount, SCard,
    Ttl, PTtl,
    HSet, HMSet, HSetNx, HIncrBy, ZAdd, SAdd,
    HDel, ZRem, SRem, ZRemRangeByScore,
    Incr, IncrBy, Decr, DecrBy,
    FlushAll, FlushDb, SwapDb,
    Type, Watch, StrLen, ZRange, Keys, Echo,
    ZRevRange, ZRangeByScore, SMembers, Time,
    Dump, Touch, ExpireTime, PExpireTime, HVals,
    Migrate, Restore,
    #[strum(serialize = "RESTORE-ASKING")] RestoreAsking,
    HSetEx, HExpire, HPExpire, HExpireAt, HPExpireAt,
    HTtl, HPTtl, Digest,
    Publish, SPublish, Subscribe, Unsubscribe,
    #[default]
    #[strum(serialize = "...")]
    Other,
}

/// A name of up to 16 letters in upper case, as a number: that compares faster.
fn packed(word: &[u8]) -> u128 {
    word.iter().fold(0, |number, letter| number << 8 | u128::from(letter & !0x20))
}

impl Verb {
    /// The command with this name, in any case. Every line of a log is looked up here.
    pub(crate) fn of(word: &[u8]) -> Verb {
        static BY_NAME: LazyLock<Map<u128, Verb>> = LazyLock::new(|| {
            Verb::VARIANTS.iter().map(|&verb| (packed(verb.name().as_bytes()), verb)).collect()
        });
        if word.len() > 16 {
            return Verb::Other;
        }
        BY_NAME.get(&packed(word)).copied().unwrap_or_default()
    }

    pub(crate) fn name(self) -> &'static str {
        self.into()
    }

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
