//! Why the undisturbed runs do not suffice, and the output that tells.

use std::collections::BTreeSet;

use leasehold_history::LockFailure;

use crate::inference::{Hints, learn, repeated, with_roles};
use crate::log::{End, Events, Log, calls};
use crate::results::Refusal;
use crate::{FailedRun, Profile, Work};

const LAST_LINES: usize = 10;
const FAILURE_WORDS: [&str; 9] =
    ["error", "exception", "fatal", "panic", "refused", "denied", "cannot", "failed", "caused by"];

/// Why the undisturbed runs are no basis for a test, whatever locks they have: a command does not wait for the job that
/// it queues, the client needs another kind of server, a run has failed, or the program never connected. The more
/// specific reason comes first.
pub(super) fn of_runs(logs: &[Log]) -> Option<Refusal> {
    if let Some(copy) = logs.iter().find_map(|log| log.leaves_its_job) {
        return Some(Refusal::NoWaitForJob(copy > 0));
    }
    // Some clients only ask whether the server is a cluster, and then use it as it is.
    let has_requests = logs.iter().any(Log::has_requests);
    if let Some(deployment) = logs.iter().find_map(Log::expects).filter(|_| !has_requests) {
        return Some(Refusal::Expects(deployment));
    }
    let has_connected =
        logs.iter().any(|log| log.has_connected() || calls(&log.entries).next().is_some());
    match logs.iter().find(|log| !log.has_succeeded()).map(|log| log.end) {
        Some(End::TimedOut) if !has_connected => Some(Refusal::NeverConnects),
        Some(end) => Some(Refusal::Failed(end)),
        None => (!has_connected).then_some(Refusal::NoRequest),
    }
}

/// The output to show with a refusal, from the run that has failed or else from the last one. It has the last lines
/// before any shutdown. A long stack trace would push the cause out of those, so up to three earlier lines that name a
/// failure are shown too: the first, and the last two. "…" marks what is left out after them.
pub(super) fn telling_output(logs: &[Log]) -> Vec<String> {
    let log = logs.iter().find(|log| !log.has_succeeded()).or(logs.last());
    let lines = log.into_iter().flat_map(|log| {
        let cut = log.cut();
        log.lines().filter(move |(at, _)| *at <= cut)
    });
    let lines: Vec<&str> = lines.map(|(_, line)| line).collect();
    let names_failure = |index: &usize| {
        let line = lines[*index].to_lowercase();
        let is_frame = line.starts_with(char::is_whitespace);
        !is_frame && FAILURE_WORDS.iter().any(|word| line.contains(word))
    };
    let tail = lines.len().saturating_sub(LAST_LINES);
    let failures = (0..tail).filter(names_failure);
    let shown = failures.clone().take(1).chain(failures.rev().take(2)).chain(tail..lines.len());
    let shown: BTreeSet<usize> = shown.collect();
    let mut output = Vec::new();
    for &index in &shown {
        output.push(format!("{:.500}", lines[index]));
        output.extend((index < tail && !shown.contains(&(index + 1))).then(|| "…".to_owned()));
    }
    output
}

/// The last error that a server has answered in a failed run, or rather one with a known cause. An error is ignored if the same request
/// has later succeeded, as after the `NOSCRIPT` with which most clients begin. Only scripts and conditional requests count,
/// since the causes are those of locks.
pub(super) fn error_reply(logs: &[Log]) -> Option<(String, Option<LockFailure>)> {
    let mut sent_later = BTreeSet::new();
    let requests = logs.iter().find(|log| !log.has_succeeded())?.requests().rev();
    let last_tries = requests.filter(|(_, it)| sent_later.insert((&it.signature, &it.key)));
    let codes = last_tries
        .filter_map(|(_, request)| request.error.as_ref().filter(|_| request.is_conditional));
    codes
        .map(|code| (code.clone(), LockFailure::of_error_reply(code)))
        .min_by_key(|(_, cause)| cause.is_none())
}

/// What the run that has failed shows. Its steps are the lines that match the user's `--work`, or else those that repeat.
/// A program that hangs has had no chance to release, so each key that it has taken on a condition is shown as a lock.
pub(super) fn failed_run(profile: &Profile, hints: Hints<'_>, logs: &[Log]) -> Option<FailedRun> {
    let log = logs.iter().find(|log| !log.has_succeeded())?;
    let (alone, none) = (std::slice::from_ref(log), BTreeSet::new());
    let with_all_keys = (log.end == End::TimedOut)
        .then(|| learn(alone, Hints { keys: &["*".to_owned()], ..hints }, &none));
    let profile = with_all_keys.as_ref().unwrap_or(profile);
    let work = match hints.work {
        Some(regex) => Work { regex: Some(regex.to_owned()), ..Work::default() },
        None => repeated(alone, None, &none).unwrap_or_else(|| profile.work.clone()),
    };
    Some(FailedRun::new(profile, &work, log, &with_roles(profile, log)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Event;

    #[test]
    fn the_reason_of_a_failed_start_is_shown_above_a_long_stack_trace() {
        let lines =
            ["starting", "Error: no module 'billing'"].into_iter().chain(["  at onError"; 30]);
        let events = lines.map(|line| (0, Event::Line(line.to_owned())));
        let output = telling_output(&[Log::of(events)]);
        assert_eq!(output[..3], ["Error: no module 'billing'", "…", "  at onError"]);
        assert_eq!(output.len(), 2 + LAST_LINES);
    }
}
