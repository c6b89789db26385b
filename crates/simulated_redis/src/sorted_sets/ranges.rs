//! Commands on a range of a sorted set: by rank, by score or by member.

use std::ops::Range;

use super::super::arguments::{index_range, integer, is};
use super::super::call::{Call, Outcome};
use super::super::errors;
use super::super::floats::parse_float;
use super::super::reply::{Reply, Text};
use super::{Entry, SortedSet, show};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum By {
    Rank,
    Score,
    /// `BYLEX`, which is meant for members with equal scores.
    Member,
}

/// An end of a range of scores or members.
enum Bound<'a> {
    /// `-`
    Lowest,
    /// `+`
    Highest,
    Score(f64),
    Member(&'a [u8]),
}

/// Returns how many entries come before a range that begins at `text`, or before the end of one that
/// ends there.
fn cut(entries: &[Entry], by: By, text: &[u8], is_end: bool) -> Result<usize, Text> {
    let is_exclusive = text.starts_with(b"(");
    let bound = match (by, text) {
        (By::Member, b"-") => Bound::Lowest,
        (By::Member, b"+") => Bound::Highest,
        (By::Member, [b'(' | b'[', member @ ..]) => Bound::Member(member),
        (By::Member, _) => return Err(errors::MEMBER_RANGE),
        (_, b"" | b"(") => Bound::Score(0.0),
        (_, [b'(', score @ ..] | score) => {
            Bound::Score(parse_float(score).ok_or(errors::SCORE_RANGE)?)
        }
    };
    let counts_equal = is_end != is_exclusive;
    Ok(entries.partition_point(|(score, member)| match bound {
        Bound::Lowest => false,
        Bound::Highest => true,
        Bound::Score(bound) => *score < bound || (counts_equal && *score == bound),
        Bound::Member(bound) => member.as_slice() < bound || (counts_equal && member == bound),
    }))
}

/// The ranks of the range that `words` give as a key and two ends. If `is_reversed`, the higher end
/// comes first.
fn ranks(
    call: &Call<'_>,
    words: &[&[u8]],
    by: By,
    is_reversed: bool,
) -> Result<Range<usize>, Text> {
    // An invalid range is reported before a key of the wrong type.
    let set = call.read::<SortedSet>(words[0]);
    let entries = set.as_ref().map_or(&[][..], |set| &set.entries);
    let ranks = if by == By::Rank {
        let length = entries.len();
        let ranks = index_range(integer(words[1])?, integer(words[2])?, length);
        if is_reversed { length - ranks.end..length - ranks.start } else { ranks }
    } else {
        let (low, high) = if is_reversed { (words[2], words[1]) } else { (words[1], words[2]) };
        let start = cut(entries, by, low, false)?;
        start..cut(entries, by, high, true)?.max(start)
    };
    set.map(|_| ranks)
}

/// Returns the entries that a key, two ends and options select, and whether scores are asked for.
/// `form` is the kind of range and whether it is reversed, for commands that have both in their name.
fn select(
    call: &Call<'_>,
    words: &[&[u8]],
    form: Option<(By, bool)>,
    is_stored: bool,
) -> Result<(Vec<Entry>, bool), Text> {
    let (mut by, mut is_reversed) = form.unzip();
    let mut has_scores = false;
    let (mut offset, mut limit) = (0, -1);
    let mut options = &words[3..];
    while let [option, rest @ ..] = options {
        options = rest;
        match rest {
            _ if is(option, "WITHSCORES") && !is_stored => has_scores = true,
            _ if is(option, "REV") && is_reversed.is_none() => is_reversed = Some(true),
            _ if is(option, "BYSCORE") && by.is_none() => by = Some(By::Score),
            _ if is(option, "BYLEX") && by.is_none() => by = Some(By::Member),
            [first, count, rest @ ..] if is(option, "LIMIT") => {
                (offset, limit) = (integer(first)?, integer(count)?);
                options = rest;
            }
            _ => return Err(errors::SYNTAX),
        }
    }
    let (by, is_reversed) = (by.unwrap_or(By::Rank), is_reversed.unwrap_or(false));
    match by {
        By::Rank if limit != -1 => return Err(errors::LIMIT_BY_RANK),
        By::Rank => offset = 0,
        By::Member if has_scores => return Err(errors::SCORES_BY_MEMBER),
        By::Member | By::Score => {}
    }
    let ranks = ranks(call, words, by, is_reversed)?;
    let mut entries = Vec::from_iter(&call.read::<SortedSet>(words[0])?.entries[ranks]);
    if is_reversed {
        entries.reverse();
    }
    // A negative offset selects nothing, and a negative count everything.
    let [offset, limit] = [offset, limit].map(|it| usize::try_from(it).unwrap_or(usize::MAX));
    Ok((entries.into_iter().skip(offset).take(limit).cloned().collect(), has_scores))
}

fn range(call: &mut Call<'_>, arguments: &[&[u8]], form: Option<(By, bool)>) -> Outcome {
    let (entries, has_scores) = select(call, &arguments[1..], form, false)?;
    Ok(show(call, entries, has_scores))
}

fn remove(call: &mut Call<'_>, arguments: &[&[u8]], by: By) -> Outcome {
    let ranks = ranks(call, &arguments[1..], by, false)?;
    call.resize(arguments[1], |set: &mut SortedSet| drop(set.remove_ranks(ranks)))
}

pub(crate) fn zrange(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    range(call, arguments, None)
}

pub(crate) fn zrevrange(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    range(call, arguments, Some((By::Rank, true)))
}

pub(crate) fn zrangebyscore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    range(call, arguments, Some((By::Score, false)))
}

pub(crate) fn zrevrangebyscore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    range(call, arguments, Some((By::Score, true)))
}

pub(crate) fn zrangebylex(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    range(call, arguments, Some((By::Member, false)))
}

pub(crate) fn zrevrangebylex(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    range(call, arguments, Some((By::Member, true)))
}

pub(crate) fn zrangestore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (entries, _) = select(call, &arguments[2..], None, true)?;
    Ok(call.store(arguments[1], SortedSet::from_iter(entries)))
}

pub(crate) fn zcount(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::count(ranks(call, &arguments[1..], By::Score, false)?.len()))
}

pub(crate) fn zlexcount(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::count(ranks(call, &arguments[1..], By::Member, false)?.len()))
}

pub(crate) fn zremrangebyrank(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    remove(call, arguments, By::Rank)
}

pub(crate) fn zremrangebyscore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    remove(call, arguments, By::Score)
}

pub(crate) fn zremrangebylex(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    remove(call, arguments, By::Member)
}
