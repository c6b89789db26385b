//! Sorted sets, and the commands on their single members.

pub(super) mod combinations;
pub(super) mod ranges;

use std::collections::BTreeMap;
use std::ops::Range;

use super::arguments::{at_least, is};
use super::call::{Call, Outcome};
use super::errors;
use super::floats::{float, score_reply};
use super::lists::End;
use super::order::Scan;
use super::reply::{Reply, Shape, Text};

/// A score, which is never NaN, and its member.
type Entry = (f64, Vec<u8>);

#[derive(Clone, Debug, Default)]
pub(super) struct SortedSet {
    /// By score, and for equal scores by member.
    entries: Vec<Entry>,
    scores: BTreeMap<Vec<u8>, f64>,
}

impl SortedSet {
    pub(super) const fn new() -> SortedSet {
        SortedSet { entries: Vec::new(), scores: BTreeMap::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    fn score(&self, member: &[u8]) -> Option<f64> {
        self.scores.get(member).copied()
    }

    fn count_before(&self, score: f64, member: &[u8]) -> usize {
        self.entries.partition_point(|other| (other.0, other.1.as_slice()) < (score, member))
    }

    fn rank(&self, member: &[u8]) -> Option<usize> {
        self.score(member).map(|score| self.count_before(score, member))
    }

    fn insert(&mut self, score: f64, member: &[u8]) {
        // A small sorted set of Redis stores whole scores as integers, which turns -0 into 0.
        let score = score + 0.0;
        self.remove(member);
        self.entries.insert(self.count_before(score, member), (score, member.to_vec()));
        self.scores.insert(member.to_vec(), score);
    }

    fn remove(&mut self, member: &[u8]) {
        if let Some(rank) = self.rank(member) {
            self.remove_ranks(rank..rank + 1);
        }
    }

    fn remove_ranks(&mut self, ranks: Range<usize>) -> Vec<Entry> {
        let removed = Vec::from_iter(self.entries.drain(ranks));
        for (_, member) in &removed {
            self.scores.remove(member);
        }
        removed
    }
}

impl FromIterator<Entry> for SortedSet {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> SortedSet {
        let mut set = SortedSet::new();
        entries.into_iter().for_each(|(score, member)| set.insert(score, &member));
        set
    }
}

/// The reply with these members, and their scores if the command has `WITHSCORES`.
fn show(call: &mut Call<'_>, entries: Vec<Entry>, has_scores: bool) -> Reply {
    if !has_scores {
        return Reply::bulks(entries.into_iter().map(|(_, member)| member));
    }
    call.shape = Shape::ScoredPairs;
    Reply::Array(entries.into_iter().flat_map(|entry| pair(call, entry)).collect())
}

fn pair(call: &Call<'_>, (score, member): Entry) -> [Reply; 2] {
    [Reply::Bulk(member), score_reply(score, call.server.version)]
}

fn optional_score(call: &Call<'_>, score: Option<f64>) -> Reply {
    score.map_or(Reply::Nil, |score| score_reply(score, call.server.version))
}

/// `ZINCRBY` is `ZADD` with `INCR`, and Redis even accepts the other options there.
pub(super) fn zincrby(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    zadd(call, &[&arguments[..2], &[b"INCR"], &arguments[2..]].concat())
}

pub(super) fn zadd(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    const OPTIONS: [&str; 6] = ["NX", "XX", "GT", "LT", "CH", "INCR"];
    let is_option = |word: &&&[u8]| OPTIONS.iter().any(|option| is(word, option));
    let (options, pairs) =
        arguments[2..].split_at(arguments[2..].iter().take_while(is_option).count());
    let [nx, xx, gt, lt, ch, incr] = OPTIONS.map(|name| options.iter().any(|word| is(word, name)));
    match () {
        () if pairs.is_empty() || pairs.len() % 2 == 1 => return Err(errors::SYNTAX),
        () if nx && xx => return Err(errors::ZADD_NX_XX),
        () if (nx && (gt || lt)) || (gt && lt) => return Err(errors::ZADD_GT_LT_NX),
        () if incr && pairs.len() > 2 => return Err(errors::ZADD_INCR_PAIRS),
        () => {}
    }
    let pairs = pairs.as_chunks().0.iter().map(|&[score, member]| Ok((float(score)?, member)));
    let pairs = pairs.collect::<Result<Vec<_>, Text>>()?;
    let (count, last_score) = call.update(arguments[1], |set: &mut SortedSet| {
        let before = set.len();
        let mut changed = 0;
        let mut last_score = None;
        for (score, member) in pairs {
            let old = set.score(member);
            let score = old.filter(|_| incr).map_or(score, |old| old + score);
            let is_skipped =
                old.map_or(xx, |old| nx || (gt && score <= old) || (lt && score >= old));
            if is_skipped {
                continue;
            }
            last_score = Some(score);
            if old != Some(score) && !score.is_nan() {
                set.insert(score, member);
                changed += 1;
            }
        }
        ((if ch { changed } else { set.len() - before }, last_score), changed > 0)
    })?;
    if last_score.is_some_and(f64::is_nan) {
        return Err(errors::SCORE_IS_NAN);
    }
    call.shape = Shape::Double;
    Ok(if incr { optional_score(call, last_score) } else { Reply::count(count) })
}

pub(super) fn zrem(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    call.resize(arguments[1], |set: &mut SortedSet| {
        arguments[2..].iter().for_each(|member| set.remove(member));
    })
}

pub(super) fn zcard(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::count(call.read::<SortedSet>(arguments[1])?.len()))
}

pub(super) fn zscore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    call.shape = Shape::Double;
    Ok(optional_score(call, call.read::<SortedSet>(arguments[1])?.score(arguments[2])))
}

pub(super) fn zmscore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    call.shape = Shape::Double;
    let set: &SortedSet = call.read(arguments[1])?;
    Ok(Reply::Array(arguments[2..].iter().map(|it| optional_score(call, set.score(it))).collect()))
}

pub(super) fn zrank(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(call.read::<SortedSet>(arguments[1])?.rank(arguments[2]).map_or(Reply::Nil, Reply::count))
}

pub(super) fn zrevrank(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let set: &SortedSet = call.read(arguments[1])?;
    Ok(set.rank(arguments[2]).map_or(Reply::Nil, |rank| Reply::count(set.len() - 1 - rank)))
}

/// Removes up to `count` members, and returns each with its score, the outermost first.
pub(super) fn take(
    call: &mut Call<'_>,
    key: &[u8],
    end: End,
    count: usize,
) -> Result<Vec<[Reply; 2]>, Text> {
    let taken = call.update(key, |set: &mut SortedSet| {
        let count = count.min(set.len());
        let taken = match end {
            End::Left => set.remove_ranks(0..count),
            End::Right => {
                set.remove_ranks(set.len() - count..set.len()).into_iter().rev().collect()
            }
        };
        (taken, count > 0)
    })?;
    Ok(taken.into_iter().map(|entry| pair(call, entry)).collect())
}

fn pop(call: &mut Call<'_>, arguments: &[&[u8]], end: End) -> Outcome {
    let (count, shape) = match arguments[2..] {
        [] => (1, Shape::Scored),
        [count] => (at_least(0, count).ok_or(errors::NOT_POSITIVE)?, Shape::ScoredPairs),
        _ => return Err(errors::SYNTAX),
    };
    call.shape = shape;
    Ok(Reply::Array(take(call, arguments[1], end, count)?.into_flattened()))
}

pub(super) fn zpopmin(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    pop(call, arguments, End::Left)
}

pub(super) fn zpopmax(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    pop(call, arguments, End::Right)
}

pub(super) fn zrandmember(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (count, has_scores) = call.draw_options(arguments, "WITHSCORES")?;
    let set: &SortedSet = call.read(arguments[1])?;
    let drawn = call.server.order.draw(set.entries.iter(), count.unwrap_or(1));
    if count.is_none() {
        return Ok(Reply::optional(drawn.first().map(|(_, member)| member.as_slice())));
    }
    let drawn = drawn.into_iter().cloned().collect();
    Ok(show(call, drawn, has_scores))
}

pub(super) fn zscan(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (scan, set) = Scan::of_key::<SortedSet>(call, arguments)?;
    let entries = set.entries.iter().map(|(score, member)| (member.as_slice(), *score));
    Ok(scan.page(&call.server.order, entries, |member, score| pair(call, (score, member.to_vec()))))
}
