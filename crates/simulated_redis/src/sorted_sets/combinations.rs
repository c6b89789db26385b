//! The union, intersection and difference of sorted sets.

use std::collections::BTreeMap;

use super::super::arguments::{integer, is};
use super::super::call::{Call, Outcome};
use super::super::errors;
use super::super::floats::parse_float;
use super::super::keyspace::Value;
use super::super::reply::{Reply, Text};
use super::super::sets::{Operation, parse_limit};
use super::{SortedSet, show};

type Scores<'a> = BTreeMap<&'a [u8], f64>;

/// Reads the keys that follow their number at `count_at`. Returns their scores and the options.
fn inputs<'c, 'a, 'b>(
    call: &'c Call<'_>,
    arguments: &'a [&'b [u8]],
    count_at: usize,
) -> Result<(Vec<Scores<'c>>, &'a [&'b [u8]]), Text> {
    let count = usize::try_from(integer(arguments[count_at])?).ok().filter(|count| *count > 0);
    let count = count.ok_or_else(|| errors::no_input_key(arguments[0]))?;
    let (keys, options) =
        arguments[count_at + 1..].split_at_checked(count).ok_or(errors::SYNTAX)?;
    let scores = |key: &&[u8]| match call.get(key) {
        Some(Value::Set(set)) => Ok(set.iter().map(|member| (member.as_slice(), 1.0)).collect()),
        Some(_) | None => {
            let scores = call.read::<SortedSet>(key)?.scores.iter();
            Ok(scores.map(|(member, score)| (member.as_slice(), *score)).collect())
        }
    };
    Ok((keys.iter().map(scores).collect::<Result<_, Text>>()?, options))
}

/// Redis takes 0 for the sum of opposite infinities, and for an infinity with the weight 0.
fn or_zero(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

fn sum(first: f64, second: f64) -> f64 {
    or_zero(first + second)
}

fn combine(
    call: &mut Call<'_>,
    arguments: &[&[u8]],
    operation: Operation,
    stores: bool,
) -> Outcome {
    let (inputs, mut options) = inputs(call, arguments, if stores { 2 } else { 1 })?;
    let is_weighted = operation != Operation::Difference;
    let mut inputs = Vec::from_iter(inputs.into_iter().map(|scores| (scores, 1.0)));
    let mut aggregate: fn(f64, f64) -> f64 = sum;
    let mut has_scores = false;
    while let [option, rest @ ..] = options {
        options = match rest {
            _ if is_weighted && is(option, "WEIGHTS") && rest.len() >= inputs.len() => {
                for ((_, weight), text) in inputs.iter_mut().zip(rest) {
                    *weight = parse_float(text).ok_or(errors::WEIGHT_NOT_A_FLOAT)?;
                }
                &rest[inputs.len()..]
            }
            [name, rest @ ..] if is_weighted && is(option, "AGGREGATE") => {
                aggregate = match name {
                    _ if is(name, "SUM") => sum,
                    _ if is(name, "MIN") => f64::min,
                    _ if is(name, "MAX") => f64::max,
                    _ => return Err(errors::SYNTAX),
                };
                rest
            }
            _ if !stores && is(option, "WITHSCORES") => {
                has_scores = true;
                rest
            }
            _ => return Err(errors::SYNTAX),
        };
    }
    if is_weighted {
        // Redis begins with the smallest set, and the order of a sum decides how it is rounded.
        inputs.sort_by_key(|(scores, _)| scores.len());
    }
    let mut result = Scores::new();
    for (index, (scores, weight)) in inputs.iter().enumerate() {
        if index == 0 || operation == Operation::Union {
            for (member, score) in scores {
                let score = or_zero(score * weight);
                result.entry(member).and_modify(|it| *it = aggregate(*it, score)).or_insert(score);
            }
        } else {
            result.retain(|member, total| {
                let score = scores.get(member);
                *total = score.map_or(*total, |score| aggregate(*total, score * weight));
                score.is_some() == (operation == Operation::Intersection)
            });
        }
    }
    let result =
        SortedSet::from_iter(result.into_iter().map(|(name, score)| (score, name.to_vec())));
    Ok(if stores {
        call.store(arguments[1], result)
    } else {
        show(call, result.entries, has_scores)
    })
}

pub(crate) fn zunion(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    combine(call, arguments, Operation::Union, false)
}

pub(crate) fn zinter(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    combine(call, arguments, Operation::Intersection, false)
}

pub(crate) fn zdiff(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    combine(call, arguments, Operation::Difference, false)
}

pub(crate) fn zunionstore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    combine(call, arguments, Operation::Union, true)
}

pub(crate) fn zinterstore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    combine(call, arguments, Operation::Intersection, true)
}

pub(crate) fn zdiffstore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    combine(call, arguments, Operation::Difference, true)
}

pub(crate) fn zintercard(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (inputs, options) = inputs(call, arguments, 1)?;
    let common = inputs[0].keys().filter(|member| inputs.iter().all(|it| it.contains_key(*member)));
    Ok(Reply::count(common.take(parse_limit(options)?).count()))
}
