//! Which lines and writes are work: those that are frequent under a lock, and never occur without one.
//! If there are none, lines that go on after the release may be work that has escaped its lock.

use std::collections::{BTreeMap, BTreeSet};

use super::{Hints, median};
use crate::Role;
use crate::analysis::activity::Activity;
use crate::analysis::ledger::Lease;
use crate::guesses::template::{may_name_job, patterns};
use crate::guesses::thresholds::{
    BEAT, EMPTY_LEASE, ESCAPED_WORK, LINES_OF_A_PATTERN, NEAR_DENIAL, NEAR_RENEWAL, OUTPUT_LAG,
    PACES_AT_WORK, RARE, RARE_WITH_RENEWALS, STEPS, WRITES,
};
use crate::guesses::words::is_about_lease;
use crate::log::quoting::masked;
use crate::log::{End, Entry, Event, Events, Log, Micros};
use crate::profile::Profile;
use crate::profile::work::{
    Recogniser, Work, WorkStep, beats, constant_words, differences, quoted_line,
};

/// All occurrences of one kind of line or write.
#[derive(Default)]
struct Kind {
    is_line: bool,
    /// An occurrence that no lease covers.
    outside: Option<String>,
    count: usize,
    /// How many runs have it under a lease.
    runs: usize,
    most_in_a_lease: usize,
    /// Whether one came while no worker waited for a lock.
    is_apart_from_waiters: bool,
    /// How many came under a lease, and how many of these were not close to a renewal.
    under_lease: usize,
    apart_from_renewals: usize,
    /// Whether one came before the release of its lease.
    is_before_release: bool,
    /// Whether one does not name the key of a lease that covers it.
    is_anonymous: bool,
    gaps: Vec<Micros>,
}

/// `data_times` says for each run when it has read or written keys that are no locks.
pub(super) fn find(
    profile: &Profile,
    runs: &[(&Log, &Activity<'_>)],
    data_times: &[Vec<Micros>],
    hints: Hints<'_>,
    background: &BTreeSet<String>,
) -> Work {
    let logs = runs.iter().map(|(log, _)| *log);
    let find = |patterns| find_with(patterns, profile, runs, data_times, hints, background);
    let work = find(if hints.work.is_none() { patterns(logs) } else { BTreeSet::new() });
    // A pattern that is no work may hide a template that is.
    let useful = &work.patterns & &(&work.lines | background);
    if useful == work.patterns { work } else { find(useful) }
}

fn find_with(
    patterns: BTreeSet<String>,
    profile: &Profile,
    runs: &[(&Log, &Activity<'_>)],
    data_times: &[Vec<Micros>],
    hints: Hints<'_>,
    background: &BTreeSet<String>,
) -> Work {
    let regex = hints.work;
    let mut work = Work { regex: regex.map(str::to_owned), patterns, ..Work::default() };
    let recogniser = Recogniser::new(&work);
    let recognise =
        |event| if regex.is_some() { recogniser.step(event) } else { work.candidate(event) };
    let mut kinds: BTreeMap<String, Kind> = BTreeMap::new();
    for (log, activity) in runs {
        count(&mut kinds, log, &activity.ledger.leases, recognise);
    }
    let mut left_out: BTreeMap<String, bool> = kinds
        .iter()
        .filter(|(name, kind)| regex.is_none() && kind.is_locked() && !background.contains(*name))
        .map(|(name, kind)| {
            (name.clone(), kind.runs == runs.len() && kind.is_apart_from_renewals())
        })
        .collect();
    kinds.retain(|name, kind| {
        !work.patterns.contains(name) || kind.count >= LINES_OF_A_PATTERN * runs.len()
    });
    let has_lines = kinds
        .iter()
        .any(|(name, kind)| kind.is_line && !background.contains(name) && kind.may_be_work(name));
    if profile.is_service() || (has_lines && profile.locks.len() == 1) {
        // A queue writes once or twice for each job, to count and acknowledge it.
        kinds.retain(|_, kind| kind.is_line || kind.most_in_a_lease >= STEPS);
    }
    let trails = |name: &str, kind: &Kind| {
        let is_of_kind = |event| recognise(event).is_some_and(|step| step.kind == name);
        kind.is_line
            && kind.outside.is_some()
            && kind.count >= STEPS * runs.len()
            && !background.contains(name)
            && runs.iter().all(|(log, activity)| {
                repeats_after_release(log, &activity.ledger.leases, is_of_kind)
            })
    };
    let has_work = regex.is_none()
        && kinds.iter().any(|(name, kind)| !background.contains(name) && kind.may_be_work(name));
    let trailing: Vec<&String> =
        kinds.iter().filter(|(name, kind)| trails(name, kind)).map(|(name, _)| name).collect();
    let has_escaped = |name: &&String| {
        let is_of_kind = |event| recognise(event).is_some_and(|step| step.kind == **name);
        // A unit test may rightly call the work without its lock.
        let may_guess = !has_work && !profile.is_suite;
        hints.has_copies
            && (regex.is_some()
                || may_guess
                    && runs.iter().zip(data_times).all(|((log, activity), data)| {
                        begins_with_lease(log, &activity.ledger.leases, data, is_of_kind)
                    }))
    };
    let escaped: Vec<String> = trailing.iter().copied().filter(has_escaped).cloned().collect();
    work.after_release =
        trailing.first().and_then(|name| kinds[*name].outside.clone()).filter(|_| regex.is_none());
    work.trails = !escaped.is_empty();
    if regex.is_some() {
        let example = line_under_lock(runs);
        work.has_other_lines = example.is_some();
        work.problem = match kinds.values().next() {
            None => Some(match example.map(masked) {
                Some(line) => format!("--work matches no line of the output, such as \"{line:.100}\""),
                None => "--work matches no line of the output, and none arrived under the lock".to_owned(),
            }),
            Some(kind) => kind.outside.as_ref().map(|line| {
                format!("--work matches a line that came while no lock was held: {}. If that is work, it runs without the lock", quoted_line(line))
            }),
        };
        if work.problem.is_some() && !work.trails {
            work.regex = None;
            return work;
        }
    } else {
        kinds.retain(|name, kind| {
            escaped.contains(name) || !background.contains(name) && kind.may_be_work(name)
        });
        let mut leases = runs.iter().flat_map(|(_, activity)| &activity.ledger.leases);
        let is_leader = profile.is_service()
            && leases.all(|lease| !lease.is_released && lease.let_go.is_none());
        drop_rare_lines(&mut kinds, &mut work, is_leader);
        left_out.retain(|name, _| !kinds.contains_key(name));
        work.left_out = left_out;
        work.follows_renewals = kinds.values().all(|kind| !kind.is_apart_from_renewals());
        for (name, kind) in &kinds {
            if kind.is_line { &mut work.lines } else { &mut work.writes }.insert(name.clone());
        }
    }
    work.names_keys = profile.locks.iter().any(|lock| lock.is_concurrent)
        && !kinds.is_empty()
        && kinds.values().all(|kind| !kind.is_anonymous);
    let gaps = kinds.values().flat_map(|kind| &kind.gaps);
    work.longest_step = gaps.max().copied().filter(|_| hints.has_virtual_time);
    work.gap = kinds.into_values().filter_map(|kind| median(kind.gaps)).min().unwrap_or(0);
    if work.trails {
        work.trailing_lines = trailing_lines(&work, runs);
    }
    let logs: Vec<&Log> = runs.iter().map(|(log, _)| *log).collect();
    with_pace(work, &logs)
}

fn trailing_lines(work: &Work, runs: &[(&Log, &Activity<'_>)]) -> BTreeMap<String, bool> {
    let recogniser = Recogniser::new(work);
    let mut lines = BTreeMap::new();
    for (log, activity) in runs {
        for (at, event) in log.events().filter(|(_, event)| recogniser.step(event).is_some()) {
            let Some(line) = event.line() else { continue };
            // A line that may have been printed just after a release does not count as locked.
            let is_locked = activity.ledger.leases.iter().any(|lease| lease.covers(at));
            *lines.entry(line.to_owned()).or_insert(true) &= is_locked;
        }
    }
    lines
}

/// A library's warnings are rarer than the steps of work, and come with its renewals. But a leader may have a slow
/// job beside a fast one.
fn drop_rare_lines(kinds: &mut BTreeMap<String, Kind>, work: &mut Work, is_leader: bool) {
    let lines = kinds.values().filter(|kind| kind.is_line);
    let most = lines.map(|kind| kind.count).max().unwrap_or(0);
    let is_leaders = |kind: &Kind| is_leader && kind.is_line && kind.is_apart_from_renewals();
    let of_leader = kinds.values().filter(|kind| is_leaders(kind));
    work.slowest_gap = of_leader.filter_map(|kind| median(kind.gaps.clone())).max().unwrap_or(0);
    kinds.retain(|_, kind| {
        let is_frequent = kind.count
            * if kind.is_apart_from_renewals() { RARE } else { RARE_WITH_RENEWALS }
            > most;
        !kind.is_line || is_leaders(kind) || is_frequent
    });
}

/// The line in the middle of the longest lease.
fn line_under_lock<'t>(runs: &[(&'t Log, &Activity<'_>)]) -> Option<&'t str> {
    let (log, activity) = runs.first()?;
    let lease = activity.ledger.leases.iter().max_by_key(|lease| lease.until - lease.from)?;
    let lines: Vec<_> = log.lines().filter(|(at, _)| lease.covers(*at)).collect();
    lines.get(lines.len() / 2).map(|(_, line)| *line)
}

/// Whether a kind of line never comes before the first lease, and has several beats between a release and the next lease.
fn repeats_after_release<'t>(
    log: &'t Log,
    leases: &[Lease],
    is_of_kind: impl Fn(&'t Event) -> bool,
) -> bool {
    let times = log.events().filter(|(_, event)| is_of_kind(event)).map(|(at, _)| at);
    let outside = beats(
        times.filter(|at| leases.iter().all(|lease| !(lease.from..=end(lease)).contains(at))),
    );
    let latest = |at: &Micros| leases.iter().rposition(|lease| lease.from <= *at);
    let mut breaks = outside.chunk_by(|one, next| latest(one) == latest(next));
    // A service may take a lock once, to set itself up, and then report for ever.
    let is_endless = log.end == End::Stopped
        && leases.len() == 1
        && matches!(outside[..], [.., before, last] if log.until - last < PACES_AT_WORK * (last - before));
    !is_endless
        && outside.first().and_then(latest).is_some()
        && breaks.any(|beats| {
            beats.len() >= STEPS && latest(&beats[0]).is_some_and(|index| leases[index].is_released)
        })
}

/// Whether a kind of line begins under a lease, or right after one that has protected nothing.
fn begins_with_lease<'t>(
    log: &'t Log,
    leases: &[Lease],
    data_times: &[Micros],
    is_of_kind: impl Fn(&'t Event) -> bool,
) -> bool {
    let Some((first, _)) = log.events().find(|(_, event)| is_of_kind(event)) else { return false };
    leases.iter().rfind(|lease| lease.from <= first).is_some_and(|lease| {
        let uses_data = data_times.iter().any(|at| lease.covers(*at));
        let is_empty = lease.until - lease.from < EMPTY_LEASE && !uses_data;
        lease.covers(first) || is_empty && first < lease.until + ESCAPED_WORK
    })
}

/// The lines that repeat in each run, whatever the locks.
pub(crate) fn repeated(
    logs: &[Log],
    regex: Option<&str>,
    background: &BTreeSet<String>,
) -> Option<Work> {
    let mut work = Work { regex: regex.map(str::to_owned), ..Work::default() };
    work.patterns = patterns(logs.iter());
    let frequent = logs.iter().map(|log| {
        let mut times: BTreeMap<String, Vec<Micros>> = BTreeMap::new();
        log.lines().for_each(|(at, line)| times.entry(work.kind_of(line)).or_default().push(at));
        times.retain(|kind, _| !background.contains(kind));
        let counts = times.into_iter().map(|(kind, times)| (kind, beats(times).len()));
        let counts: Vec<(String, usize)> = counts.collect();
        // A queue announces each job, which is rarer than its steps.
        let most = counts.iter().map(|(_, count)| *count).max().unwrap_or(0);
        let frequent =
            counts.into_iter().filter(|(_, count)| *count >= STEPS && count * RARE > most);
        frequent.map(|(kind, _)| kind).collect::<BTreeSet<_>>()
    });
    if regex.is_none() {
        work.lines = frequent.reduce(|one, other| &one & &other)?;
    }
    let work = with_pace(work, &Vec::from_iter(logs));
    (work.pace > 0).then_some(Work { gap: work.pace, workers: 1, ..work })
}

/// Adds what two copies are judged by: the pace of the work, and the words that tell its job.
fn with_pace(mut work: Work, logs: &[&Log]) -> Work {
    let recogniser = Recogniser::new(&work);
    let mut gaps: BTreeMap<String, Vec<Micros>> = BTreeMap::new();

    let mut lines: BTreeMap<String, [Vec<&str>; 2]> = BTreeMap::new();
    for (run, log) in logs.iter().enumerate() {
        let mut times: BTreeMap<String, Vec<Micros>> = BTreeMap::new();
        for Entry { at, event, .. } in &log.entries {
            let Some(step) = recogniser.step(event) else { continue };
            if let Event::Line(line) = event {
                work.first_lines.entry(step.kind.clone()).or_insert_with(|| line.clone());
                work.vocabulary.extend(work.new_words(&step.kind, event));
                lines.entry(step.kind.clone()).or_default()[run.min(1)].push(line);
            }
            times.entry(step.kind).or_default().push(*at);
        }
        for (kind, times) in times {
            gaps.entry(kind)
                .or_default()
                .extend(beats(times).windows(2).map(|pair| pair[1] - pair[0]));
        }
    }
    work.pace = gaps.into_values().filter_map(median).max().unwrap_or(0);
    if work.trails {
        work.gap = work.pace;
    }

    for (kind, runs) in lines {
        // A service may have had time for only one of its jobs.
        let words = constant_words(&runs[0]);
        let is_service = logs.iter().any(|log| log.end == End::Stopped);
        let positions = differences(&runs).filter(|position| {
            !(is_service && words[*position].as_deref().is_some_and(may_name_job))
        });
        work.process_words.extend(positions.map(|position| (kind.clone(), position)));
    }
    work
}

impl Kind {
    /// Whether only a holder of a lock was seen to do it.
    fn is_locked(&self) -> bool {
        self.outside.is_none() && self.is_before_release && self.is_apart_from_waiters
    }

    /// On a busy machine, a renewer's own line may come late now and then.
    fn is_apart_from_renewals(&self) -> bool {
        self.apart_from_renewals * RARE > self.under_lease
    }

    fn is_renewers(&self, name: &str) -> bool {
        !self.is_apart_from_renewals() && is_about_lease(name)
    }

    fn may_be_work(&self, name: &str) -> bool {
        let is_frequent =
            if self.is_line { self.most_in_a_lease >= STEPS } else { self.count >= WRITES };
        self.is_locked() && is_frequent && !self.is_renewers(name)
    }
}

/// A lease that has expired still explains the work until its release.
fn end(lease: &Lease) -> Micros {
    lease.until.max(lease.let_go.unwrap_or(0)) + OUTPUT_LAG
}

fn count<'t>(
    kinds: &mut BTreeMap<String, Kind>,
    log: &'t Log,
    leases: &[Lease],
    recognise: impl Fn(&'t Event) -> Option<WorkStep<'t>>,
) {
    let denials: Vec<Micros> =
        log.requests().filter(|(_, request)| request.is_denied()).map(|(at, _)| at).collect();
    let renewals = log.requests().filter(|(_, request)| request.role() == Some(Role::Renew));
    let renewals: Vec<Micros> = renewals.map(|(at, _)| at).collect();
    let has_between = |times: &[Micros], from: Micros, until: Micros| {
        times.get(times.partition_point(|at| *at < from)).is_some_and(|at| *at <= until)
    };
    // A line that is read when a stall ends may have been printed when it began.
    let stalls = Vec::from_iter(log.stalls());
    let stall_before = |read: Micros| {
        let later = &stalls[stalls.partition_point(|(at, _)| *at < read - BEAT)..];
        later.first().filter(|(at, _)| *at <= read + BEAT).map_or(0, |(_, time)| *time)
    };
    let last_of_key: BTreeMap<&str, usize> =
        leases.iter().enumerate().map(|(index, lease)| (lease.key.as_str(), index)).collect();
    let is_service = log.end == End::Stopped;
    let mut upcoming = leases.iter().enumerate().peekable();
    let mut held: Vec<(usize, &Lease)> = Vec::new();
    // For a kind in a lease: how often it came, when last, and when it was last counted.
    let mut in_lease: BTreeMap<(String, usize), (usize, Micros, Micros)> = BTreeMap::new();
    for Entry { at, event, .. } in &log.entries {
        let Some(step) = recognise(event) else { continue };
        held.extend(std::iter::from_fn(|| upcoming.next_if(|(_, lease)| lease.from <= *at)));
        // A service may never get to the release of its last lease.
        let is_open = |index: usize| {
            is_service
                && index + 1 == leases.len()
                && leases[index].let_go.is_none()
                && !leases[index].is_released
        };
        held.retain(|(index, lease)| end(lease) >= *at || is_open(*index));
        let kind = kinds.entry(step.kind.clone()).or_default();
        let line = if let Event::Line(line) = event { Some(line) } else { None };
        kind.is_line = line.is_some();
        kind.count += 1;
        let named = held.iter().rfind(|(_, lease)| step.names(&lease.key));
        kind.is_anonymous |= named.is_none();
        let Some(&(index, lease)) = named.or(held.last()) else {
            kind.outside.get_or_insert_with(|| line.cloned().unwrap_or_default());
            continue;
        };
        let has_waiter = has_between(&denials, at - NEAR_DENIAL, at + NEAR_DENIAL)
            || last_of_key[lease.key.as_str()] > index && has_between(&denials, lease.from, *at);
        kind.is_before_release |= *at < end(lease) - OUTPUT_LAG;
        kind.is_apart_from_waiters |= !has_waiter;
        kind.under_lease += 1;
        let printed = at - stall_before(*at);
        kind.apart_from_renewals +=
            usize::from(!has_between(&renewals, printed - NEAR_RENEWAL, at + NEAR_RENEWAL));
        let (count, last, counted) = in_lease.entry((step.kind, index)).or_insert((0, *at, *at));
        kind.gaps.extend((*count > 0).then_some(at - *last));
        // A service prints its banner under the lock too, but all at once.
        if !is_service || *count == 0 || at - *counted >= BEAT {
            *count += 1;
            *counted = *at;
        }
        *last = *at;
        kind.most_in_a_lease = kind.most_in_a_lease.max(*count);
    }
    for name in BTreeSet::from_iter(in_lease.into_keys().map(|(name, _)| name)) {
        kinds.entry(name).or_default().runs += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inference::learn;
    use crate::log::{MS, Request, SECOND, Stored};

    /// The work of a job that renews 20 times, and prints `line` after each renewal with this lag.
    fn work(line: &str, lag: impl Fn(Micros) -> Micros) -> Work {
        work_with_stalls(line, lag, |_| None)
    }

    /// Like [`work`], if the machine has stalled for so long before a line is read.
    fn work_with_stalls(
        line: &str,
        lag: impl Fn(Micros) -> Micros,
        stall: impl Fn(Micros) -> Option<Micros>,
    ) -> Work {
        let request = |at, signature: &str, before: Option<Micros>, after: Option<Micros>| {
            let stored = |set_at| Stored {
                tokens: vec![1],
                content: 1,
                expires: set_at + SECOND,
                is_deadline: false,
            };
            let request = Request {
                key: "lock".to_owned(),
                signature: signature.to_owned(),
                is_conditional: true,
                is_write: true,
                token: Some(1),
                before: before.map(stored),
                after: after.map(stored),
                dump: vec![1],
                ..Request::default()
            };
            (at, Event::Request(Box::new(request)))
        };
        let period = 200 * MS;
        let mut events = vec![request(0, "SET NX", None, Some(0))];
        for number in 1..=20 {
            let at = number * period;
            events.push(request(at, "script renew", Some(at - period), Some(at)));
            events.push((at + lag(number), Event::Line(line.to_owned())));
            events.extend(stall(number).map(|time| (at + lag(number), Event::Stalled(time))));
        }
        events.push(request(21 * period, "script release", Some(20 * period), None));
        let log = Log { until: 22 * period, end: End::Exited(Some(0)), ..Log::of(events) };
        learn(&[log.clone(), log], Hints { servers: 1, ..Hints::default() }, &BTreeSet::new()).work
    }

    #[test]
    fn one_late_line_does_not_set_its_kind_apart_from_the_renewals() {
        let one_is_late = |number| if number == 7 { 2 * NEAR_RENEWAL } else { MS };
        let apart = work("billing", |_| 100 * MS);
        assert!(!apart.follows_renewals && apart.lines.len() == 1, "{apart:?}");
        assert!(work("billing", one_is_late).follows_renewals);
        assert!(work("lock renewed", one_is_late).lines.is_empty());
    }

    #[test]
    fn lines_that_were_read_late_after_stalls_are_not_apart_from_the_renewals() {
        assert!(work_with_stalls("billing", |_| 80 * MS, |_| Some(60 * MS)).follows_renewals);
        assert!(!work_with_stalls("billing", |_| 150 * MS, |_| Some(60 * MS)).follows_renewals);
    }
}
