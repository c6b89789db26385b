//! Which keys are locks, and what each kind of request does to them.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_history::Cause;
use wildmatch::WildMatch;

use super::by_request;
use crate::Hazard;
use crate::guesses::template::mask;
use crate::guesses::words::names_lock;
use crate::log::quoting::shortened;
use crate::log::{Effect, End, Events, Hint, Log, Logged, NEVER, Request, Stored, Token, tokens};
use crate::profile::{Lock, Source, Usage};

/// The requests on one key in one run, from the one that created it on a condition.
type Uses<'a> = Vec<&'a Request>;

/// The keys with one pattern.
#[derive(Default)]
struct Group<'a> {
    /// With the number of their run.
    keys: Vec<(usize, Uses<'a>)>,
    is_chosen: bool,
}

/// Tells whether a key matches one of these patterns, such as those of `--key`.
pub(crate) fn matches_any(patterns: &[String]) -> impl Fn(&str) -> bool {
    let patterns = Vec::from_iter(patterns.iter().map(|pattern| WildMatch::new(pattern)));
    move |key| patterns.iter().any(|pattern| pattern.matches(key))
}

/// The keys that may be locks; first those that the user has chosen.
pub(super) fn find(logs: &[Log], chosen: &[String]) -> Vec<Lock> {
    let filters: Vec<WildMatch> = chosen.iter().map(|pattern| WildMatch::new(pattern)).collect();
    let mut groups: BTreeMap<String, Group<'_>> = BTreeMap::new();
    for (run, log) in logs.iter().enumerate() {
        for (key, uses) in candidates(log) {
            let masked = mask(key, '*');
            let filter = filters.iter().position(|filter| filter.matches(key));
            // A choice may be narrower than the mask, as `orders:7`.
            let narrower = filter.filter(|filter| !filters[*filter].matches(&masked));
            let group =
                groups.entry(narrower.map_or(masked, |filter| chosen[filter].clone())).or_default();
            group.is_chosen = filter.is_some();
            group.keys.push((run, uses));
        }
    }
    join_random_names(&mut groups);
    let locks = |scripts: &[&String]| -> Vec<Lock> {
        groups.iter().filter_map(|(pattern, group)| lock(pattern, group, logs, scripts)).collect()
    };
    let by_themselves = locks(&[]);
    let known = by_themselves.iter().filter(|lock| lock.is_confirmed());
    let mut locks = locks(&Vec::from_iter(known.flat_map(Lock::scripts_to_acquire)));
    locks.iter_mut().for_each(|lock| lock.is_chosen |= chosen.is_empty());
    locks.sort_by_key(|lock| !lock.is_chosen);
    locks
}

/// The keys that a request has created on a condition. Those that it names after a lock are that
/// lock's queues and signals.
fn candidates(log: &Log) -> BTreeMap<&str, Uses<'_>> {
    let mut keys: BTreeMap<&str, Uses<'_>> = BTreeMap::new();
    for parts in by_request(log) {
        let creates = |part: &Request| {
            part.is_conditional && part.before.is_none() && !tokens(&part.after).is_empty()
        };
        let has_ttl =
            |part: &Request| part.after.as_ref().is_some_and(|after| after.expires < NEVER);
        let any_ttl = parts.iter().any(|part| creates(part) && has_ttl(part));
        let mut has_lock = false;
        for part in parts {
            if let Some(uses) = keys.get_mut(part.key.as_str()) {
                uses.push(part);
                has_lock = true;
            } else if !has_lock && creates(part) && has_ttl(part) == any_ttl {
                keys.insert(&part.key, vec![part]);
                has_lock = true;
            }
        }
    }
    keys
}

/// Names without digits can be random, too. Patterns that only one run each has, and that are
/// acquired alike, become one.
fn join_random_names(groups: &mut BTreeMap<String, Group<'_>>) {
    let mut lonely: BTreeMap<String, Vec<(String, usize)>> = BTreeMap::new();
    for (pattern, group) in groups.iter() {
        let (run, uses) = &group.keys[0];
        if group.keys.iter().all(|(other, _)| other == run) {
            lonely.entry(uses[0].signature.clone()).or_default().push((pattern.clone(), *run));
        }
    }
    for (signature, patterns) in &mut lonely {
        // By chance, a random name may have no digit where the others have one.
        patterns.retain(|(pattern, _)| {
            let covers = |(other, group): &(&String, &Group<'_>)| {
                *other != pattern
                    && group.keys[0].1[0].signature == *signature
                    && WildMatch::new(other).matches(pattern)
            };
            let wider = groups.iter().find(covers).map(|(other, _)| other.clone());
            let Some(wider) =
                wider.filter(|wider| groups[wider].is_chosen == groups[pattern].is_chosen)
            else {
                return true;
            };
            let keys = groups.remove(pattern).map(|group| group.keys).unwrap_or_default();
            groups.entry(wider).or_default().keys.extend(keys);
            false
        });
    }
    for patterns in lonely.values().filter(|all| all.iter().any(|(_, run)| *run != all[0].1)) {
        let mut joined = Group::default();
        for group in patterns.iter().filter_map(|(pattern, _)| groups.remove(pattern)) {
            joined.keys.extend(group.keys);
            joined.is_chosen |= group.is_chosen;
        }
        let first = &patterns[0].0;
        let ends =
            first.char_indices().filter(|(_, letter)| !letter.is_alphanumeric() && *letter != '*');
        let prefixes = ends.map(|(start, letter)| &first[..start + letter.len_utf8()]);
        let shared = prefixes
            .take_while(|prefix| patterns.iter().all(|(other, _)| other.starts_with(prefix)));
        let group = groups.entry(format!("{}*", shared.last().unwrap_or_default())).or_default();
        group.keys.extend(joined.keys);
        group.is_chosen |= joined.is_chosen;
    }
}

/// The lock that a group of keys is, unless they are only created. `scripts` take known locks.
fn lock(pattern: &str, group: &Group<'_>, logs: &[Log], scripts: &[&String]) -> Option<Lock> {
    let requests = || group.keys.iter().flat_map(|(_, uses)| uses.iter().copied());
    let mut usages = usages(requests());
    if group.is_chosen || usages.values().any(|usage| usage.releases) {
        for signature in result_signatures(group) {
            let needs_cache = usages[signature].needs_cache;
            usages.insert(
                signature.to_owned(),
                Usage { releases: true, stores_result: true, needs_cache, ..Usage::default() },
            );
        }
    }
    for signature in heartbeat_signatures(group) {
        usages.entry(signature.to_owned()).and_modify(|usage| {
            usage.renews |= std::mem::take(&mut usage.is_fixture);
        });
    }
    for signature in claim_signatures(group) {
        usages.entry(signature.to_owned()).and_modify(|usage| {
            usage.arms |= std::mem::take(&mut usage.renews);
        });
    }
    let does = |wanted: fn(&Usage) -> bool| usages.values().any(wanted);
    let is_named = names_lock(pattern);
    let is_released = does(|usage| usage.releases);
    let is_renewed = requests().any(|request| request.effect() == Effect::Renewed);
    let shows_token = does(|usage| usage.has_token && (usage.releases || usage.renews));
    let is_served = is_released || does(|usage| usage.renews);
    let is_sure = group.keys.iter().any(|(run, uses)| {
        let (log, key) = (&logs[*run], &uses[0].key);
        // Its holder may have tried to release it, in vain.
        let is_broken = |it: &Logged| {
            it.key == *key
                && matches!(it.hazard, Hazard::Logged(Cause::Overwritten | Cause::ReleaseRefused))
        };
        log.sure_locks.contains(key) && (is_served || log.logged.iter().any(is_broken))
    });
    let has_known_script = group
        .keys
        .iter()
        .all(|(_, uses)| scripts.contains(&&uses[0].signature) && uses[0].position == 0);
    let source = match (group.is_chosen, is_sure || has_known_script) {
        (true, _) => Source::Named,
        (false, true) => Source::Observed,
        (false, false) => Source::Guessed,
    };
    let is_likely =
        source != Source::Guessed || is_released || (is_renewed && shows_token) || is_named;
    // A leader with a long TTL has done no more than take its key.
    let may_be_kept = logs.iter().any(|log| log.end == End::Stopped)
        && requests().filter_map(|request| request.after.as_ref()).any(|key| key.expires < NEVER);
    if !is_likely && !may_be_kept {
        return None;
    }
    if why_unfollowed(requests(), is_released).is_some() {
        return None;
    }
    // The holder of a shared lock would not keep the program out.
    let joins = |request: &&Request| request.before.is_some() && request.effect() == Effect::Added;
    let shared: BTreeSet<&str> =
        requests().filter(joins).map(|request| &*request.signature).collect();
    // Nor would a placeholder, so a value that the holder has put in place of the first one is preferred.
    let is_held = |request: &&Request| {
        let usage = usages[&request.signature];
        request.before.is_none() || !usage.releases && (usage.arms || usage.renews)
    };
    let dumped = requests().filter(|request| !request.dump.is_empty()).filter(is_held);
    let rival = dumped.min_by_key(|it| (shared.contains(&*it.signature), it.before.is_none()))?;
    let nodes =
        group.keys.iter().map(|(_, uses)| uses.iter().map(|request| request.node).collect());
    let is_one_key = requests().all(|request| request.key == rival.key);
    Some(Lock {
        pattern: pattern.to_owned(),
        example: if is_one_key { rival.key.clone() } else { String::new() },
        is_chosen: group.is_chosen,
        source,
        is_likely,
        nodes: nodes.max_by_key(BTreeSet::len)?,
        rival: rival.dump.clone(),
        has_deadline: rival.after.as_ref().is_some_and(|stored| stored.is_deadline),
        usages,
        ..Lock::default()
    })
}

/// Why the leases of a key that is taken on a condition cannot be followed, as the end of a sentence about the key.
fn why_unfollowed<'a>(
    mut requests: impl Iterator<Item = &'a Request> + Clone,
    is_released: bool,
) -> Option<&'static str> {
    // Clients take such a key over once its deadline has passed, as it would have in a rival.
    let mut stored = requests.clone().filter_map(|request| request.after.as_ref());
    if stored.any(|stored| stored.is_deadline && stored.expires == NEVER) {
        return Some("has no TTL, but a deadline as its value");
    }
    // Dramatiq releases by counting down to 0, which looks like a renewal with a new value.
    let changes = |request: &Request| {
        request.is_conditional && matches!(request.effect(), Effect::Replaced | Effect::Counted)
    };
    (!is_released && requests.any(changes)).then_some("changes its value, and is never deleted")
}

/// For each of the `chosen` patterns that matches no lock: why not. The user must not be asked for it again.
pub(super) fn unfollowed(logs: &[Log], chosen: &[String]) -> Vec<String> {
    let mut sentences = Vec::new();
    for pattern in chosen {
        let pattern = std::slice::from_ref(pattern);
        if find(logs, pattern).iter().any(|lock| lock.is_chosen) {
            continue;
        }
        let is_named = matches_any(pattern);
        let candidate = logs.iter().flat_map(candidates).find(|(key, _)| is_named(key));
        let mut requests = logs.iter().flat_map(Events::requests).map(|(_, request)| request);
        let written = requests.find(|request| request.is_write && is_named(&request.key));
        let why = candidate.and_then(|(_, uses)| why_unfollowed(uses.into_iter(), false));
        sentences.push(match written {
            Some(Request { key, .. }) => format!(
                "the leases of {} cannot be followed, because it {}",
                shortened(key),
                why.unwrap_or("is no string or hash that a conditional request creates")
            ),
            None => {
                format!("--key {} matches no key that the program writes", shortened(&pattern[0]))
            }
        });
    }
    sentences
}

/// The requests that keep a held key by storing a new value without a condition, such as a count of heartbeats. Each
/// follows a read of the key, or replaces what such a request has stored. A test that plants a rival does neither.
fn heartbeat_signatures<'a>(group: &Group<'a>) -> BTreeSet<&'a str> {
    let mut signatures = BTreeSet::new();
    for (_, uses) in &group.keys {
        let mut before: BTreeMap<usize, &Request> = BTreeMap::new();
        for request in uses {
            let replaces = !request.is_conditional
                && request.effect() == Effect::Replaced
                && request.after.as_ref().is_some_and(|after| after.expires < NEVER);
            let is_prepared = before.insert(request.node, request).is_some_and(|before| {
                !before.is_write
                    || before.signature == request.signature && before.effect() == Effect::Replaced
            });
            if replaces && is_prepared {
                signatures.insert(&*request.signature);
            }
        }
    }
    signatures
}

/// The requests that replace a marker with a result: each is the last to change its key, and no key is deleted.
fn result_signatures<'a>(group: &Group<'a>) -> BTreeSet<&'a str> {
    let (mut last, mut others) = (BTreeSet::new(), BTreeSet::new());
    for (_, uses) in &group.keys {
        let mut later_nodes = BTreeSet::new();
        for request in uses.iter().rev().filter(|request| request.effect() != Effect::None) {
            let Some(after) = &request.after else { return BTreeSet::new() };
            // A large value has no token.
            let replaces = request.effect() == Effect::Replaced
                || request.effect() == Effect::Removed && after.tokens.is_empty();
            // The result may get its TTL afterwards.
            let is_last = request.effect() != Effect::Armed && later_nodes.insert(request.node);
            if is_last && replaces { &mut last } else { &mut others }.insert(&*request.signature);
        }
    }
    &last - &others
}

/// The requests that complete an acquisition in two steps, and are no renewals. Every key is created with the same
/// placeholder, and all that such a request ever does is to replace that with a value of its holder's own.
fn claim_signatures<'a>(group: &Group<'a>) -> BTreeSet<&'a str> {
    let content = |key: &Option<Stored>| key.as_ref().map(|key| key.content);
    let changes = group
        .keys
        .iter()
        .flat_map(|(_, uses)| uses.iter().copied())
        .filter(|it| it.effect() != Effect::None);
    let created = changes.clone().filter(|it| it.before.is_none());
    let placeholders = BTreeSet::from_iter(created.map(|it| content(&it.after)));
    let (claims, others): (Vec<&Request>, _) = changes.partition(|it| {
        it.is_conditional
            && it.effect() == Effect::Replaced
            && placeholders.contains(&content(&it.before))
    });
    let owners = BTreeSet::from_iter(claims.iter().map(|it| content(&it.after)));
    let signatures = |requests: Vec<&'a Request>| {
        BTreeSet::from_iter(requests.into_iter().map(|it| &*it.signature))
    };
    if placeholders.len() == 1 && owners.len() > 1 {
        &signatures(claims) - &signatures(others)
    } else {
        BTreeSet::new()
    }
}

/// The releases that only shorten the TTL: each is the last request with its token at its server.
fn cooling_signatures<'a>(requests: impl Iterator<Item = &'a Request>) -> BTreeSet<&'a str> {
    let mut last: BTreeMap<(usize, &str, Option<Token>), &str> = BTreeMap::new();
    let (mut shortening, mut others) = (BTreeSet::new(), BTreeSet::new());
    for request in requests {
        let signature = request.signature.as_str();
        let is_new_lease = request.before.is_none() && request.after.is_some();
        let earlier = last.insert((request.node, &request.key, request.token), signature);
        others.extend(earlier.filter(|_| !is_new_lease));
        let ends = request.before.as_ref().zip(request.after.as_ref());
        let shortens = ends.is_some_and(|(before, after)| {
            after.expires < before.expires && before.expires < NEVER
        });
        if shortens { &mut shortening } else { &mut others }.insert(signature);
    }
    &shortening - &others
}

fn usages<'a>(requests: impl Iterator<Item = &'a Request> + Clone) -> BTreeMap<String, Usage> {
    let mut seen: BTreeMap<&str, (Usage, Hint, bool)> = BTreeMap::new();
    // The signatures of deletions that once found no key, or one that a test had planted.
    let mut idle: BTreeSet<&str> = BTreeSet::new();
    let mut planted: Vec<Token> = Vec::new();
    let is_field = requests.clone().any(|request| request.signature == "HSETNX");
    let cooling = cooling_signatures(requests.clone());
    for request in requests {
        let (usage, hint, has_effect) = seen.entry(&request.signature).or_default();
        usage.has_token |= request.token.is_some();
        usage.needs_cache |= request.needs_cache;
        if request.error.is_none() {
            *hint = request.hint;
        }
        *has_effect |= request.effect() != Effect::None;
        if !request.is_conditional {
            planted.extend(request.added());
        }
        if request.before.is_none() || request.removed().any(|token| planted.contains(&token)) {
            idle.insert(&request.signature);
        }
        match request.effect() {
            // Huey keeps the results of its tasks in other fields of the hash.
            _ if is_field && request.signature == "HSET" => {}
            Effect::Added | Effect::Replaced
                if !request.is_conditional
                    && request.removed().all(|old| request.token != Some(old)) =>
            {
                usage.is_fixture = true
            }
            Effect::Added if request.before.is_none() || request.token.is_some() => {
                usage.acquires = true
            }
            Effect::Removed if request.after.is_none() || request.token.is_some() => {
                usage.releases = true
            }
            Effect::Renewed if cooling.contains(&*request.signature) => usage.releases = true,
            Effect::Armed => usage.arms = true,
            Effect::Renewed | Effect::Replaced => usage.renews = true,
            Effect::None | Effect::Counted | Effect::Added | Effect::Removed => {}
        }
    }
    let has_release = seen.values().any(|(usage, ..)| usage.releases && usage.has_token);
    let completed = seen.into_iter().map(|(signature, (mut usage, hint, has_effect))| {
        if !has_effect {
            // A renewal or a release may have failed every time.
            usage.renews = hint == Hint::Expires;
            usage.releases = hint == Hint::Deletes;
        }
        if usage.releases && has_release && !usage.has_token && idle.contains(signature) {
            usage.releases = false;
            usage.is_fixture = true;
        }

        (signature.to_owned(), usage)
    });
    completed.collect()
}
