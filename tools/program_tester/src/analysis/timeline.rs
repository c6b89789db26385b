//! The timeline of a finding: what happened to its key, briefly.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde::Serialize;

use super::Run;
use super::activity::{Activity, WorkDone};
use super::interleaving::Interleaving;
use super::side_by_side::side_by_side;
use crate::log::quoting::masked;
use crate::log::{
    Effect, Event, Events, Log, MS, Micros, Origin, Request, RequestId, Resource, tokens,
};
use crate::profile::Profile;
use crate::profile::work::Recogniser;
use crate::{Fault, Role};

/// A timeline shows this many latest moments. Of the earlier ones, it keeps only the first, the first fault and the
/// first moment of a rival.
const MOMENTS: usize = 14;
/// A timeline has at most this many steps of each copy, and this many times in which a rival had the key.
const STEPS: usize = 200;
/// The endings of the texts that show a copy waiting for the lock.
const WAITING: [&str; 5] =
    ["is refused", "does not own it", "without effect", "checks the lock", "uses the key"];

/// What led to a finding. Times are microseconds since its first moment.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Timeline {
    /// In the order of time. The last is the finding.
    pub moments: Vec<Moment>,
    /// One for each copy of the program.
    pub rows: Vec<Row>,
    /// When a rival had the key, at any server.
    pub rival: Vec<(Micros, Micros)>,
}

impl Timeline {
    /// The moments that are about a request, with the most telling first: a stale read or else the program's last request,
    /// then those that have met a fault or a hold. Of equal ones, the later comes first.
    pub fn requests_by_weight(&self) -> Vec<&Moment> {
        let mut moments =
            Vec::from_iter(self.moments.iter().rev().filter(|it| it.request.is_some()));
        let last = moments
            .iter()
            .find(|it| it.kind == MomentKind::Program && it.copy.is_none())
            .map(|it| it.request);
        moments.sort_by_key(|it| {
            let is_last = Some(it.request) == last && it.kind == MomentKind::Program;
            (
                it.is_minor,
                !it.is_stale_read(),
                !is_last,
                it.kind != MomentKind::Fault,
                !it.is_about_stale_value(),
                it.kind == MomentKind::Rival,
            )
        });
        let mut known = BTreeSet::new();
        moments.retain(|it| known.insert(it.request));
        moments
    }
}

/// What one copy of the program did.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Row {
    /// When the copy had a lease on the key.
    pub leases: Vec<(Micros, Micros)>,
    /// The copy's last steps of work, and whether a lease covered each. All count as covered if any lock is opaque.
    pub steps: Vec<(Micros, bool)>,
}

/// One line of a timeline.
#[derive(Clone, Debug, Serialize)]
pub struct Moment {
    /// When it happened; for a moment that repeats, the first time.
    pub at: Micros,
    pub kind: MomentKind,
    pub text: String,
    /// In the timeline of a schedule: the copy in whose column the moment belongs, if that is known.
    pub copy: Option<usize>,
    /// In the timeline of a schedule: whether a short view leaves the moment out.
    pub is_minor: bool,
    /// The request that the moment is about; for a moment that repeats, the first.
    #[serde(skip)]
    pub request: Option<RequestId>,
    /// Where that request comes from, once the program has been asked.
    #[serde(skip)]
    pub origin: Option<Origin>,
}

impl Moment {
    pub(super) fn new(at: Micros, kind: MomentKind, text: impl Into<String>) -> Moment {
        Moment {
            at,
            kind,
            text: text.into(),
            copy: None,
            is_minor: false,
            request: None,
            origin: None,
        }
    }

    /// Whether the moment's text is one of those that a copy causes while it waits for the lock.
    fn is_try(&self) -> bool {
        WAITING.iter().any(|end| self.text.ends_with(end))
    }

    /// What follows the text, such as ` [charge.py:5]`. It is empty without an origin.
    pub fn place(&self) -> String {
        self.origin.as_ref().map_or(String::new(), |origin| format!(" [{origin}]"))
    }

    /// The text with the number of its copy, for a list without columns.
    pub fn sentence(&self) -> String {
        self.copy
            .map_or_else(|| self.text.clone(), |copy| format!("copy {}: {}", copy + 1, self.text))
    }
}

/// Who has caused a moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum MomentKind {
    /// The program, or time.
    Program,
    /// The test, by a fault.
    Fault,
    /// The rival, or another copy than the first.
    Rival,
    /// What went wrong.
    Finding,
}

/// Equal moments, at several servers or one after the other.
struct Repetition {
    moment: Moment,
    nodes: Vec<usize>,
}

/// The timeline that explains the finding `text`: what happened to its `key` until the time of the finding. An empty
/// key stands for that of the first fault. A run with a schedule has a timeline of its own kind, with a column for each
/// copy.
pub(crate) fn timeline(run: &Run<'_>, until: Micros, key: &str, text: &str) -> Timeline {
    if let Some(interleaving) = Interleaving::of(run) {
        return side_by_side(&interleaving, until, text);
    }
    let Run { profile, copies, .. } = run;
    let key =
        if key.is_empty() { run.first().log.fired(0).map_or("", |(_, key)| key) } else { key };
    let from = start_of_timeline(run, key, until);

    let mut moments = Vec::new();
    let mut rows = Vec::new();
    for (index, copy) in copies.iter().enumerate() {
        let (mut own, row) = moments_and_row(profile, copy, key, from..=until);
        for (moment, _) in own.iter_mut().filter(|_| copies.len() > 1) {
            moment.text = format!("copy {}: {}", index + 1, moment.text);
            if index > 0 && moment.kind == MomentKind::Program {
                moment.kind = MomentKind::Rival;
            }
        }
        moments.extend(own);
        rows.push(row);
    }
    let mut moments = condensed(profile, moments);
    moments.push(Moment::new(until, MomentKind::Finding, text));
    from_zero(Timeline { moments, rows, rival: holds_of_rival(run.log, key, until) })
}

/// The timeline of a run without a finding, for the key of its first fault or else of its first lease.
pub(crate) fn whole_timeline(run: &Run<'_>) -> Timeline {
    let first = run.first();
    let disturbed = first.log.fired(0).map(|(_, key)| key).filter(|key| !key.is_empty());
    let key = disturbed.or(first.leases(run.play.lock).next().map(|lease| &lease.key));
    let mut whole = timeline(run, run.log.until, key.map_or("", |key| key), "");
    whole.moments.pop();
    whole
}

/// Sorts moments, each of which comes with its server, joins the equal ones, and leaves out what does not fit.
pub(super) fn condensed(
    profile: &Profile,
    mut moments: Vec<(Moment, Option<usize>)>,
) -> Vec<Moment> {
    moments.sort_by_key(|(moment, _)| moment.at);
    let mut groups = grouped(moments);
    if groups.len() > MOMENTS + 1 {
        groups = with_tries_joined(groups);
    }
    shortened(groups, profile.locks.iter().any(|lock| lock.nodes.len() > 1))
}

/// When the timeline of a finding at `until` begins. With several copies, that is when the first was let in. With one,
/// it is just before the lease that explains the finding. That is the lease that the first fault has met. Without a
/// fault, it is the last that has expired, or else the one at the finding. If there is no such lease, the timeline
/// begins just before the fault or the finding.
fn start_of_timeline(run: &Run<'_>, key: &str, until: Micros) -> Micros {
    let copy = run.first();
    if !run.others().is_empty() {
        return copy.admission().unwrap_or(0);
    }
    let first_fault = copy.log.fired(0).map(|(at, _)| at).filter(|at| *at <= until);
    let cause = first_fault.unwrap_or(until);
    let leases = copy.ledger.leases.iter().filter(|lease| lease.key == key && lease.from <= until);
    let expired =
        leases.clone().rfind(|lease| first_fault.is_none() && lease.has_expired(until + 1));
    let lease = expired
        .or_else(|| leases.clone().rfind(|lease| lease.from <= cause && lease.until >= cause - MS));
    lease.map_or(cause, |lease| lease.from) - 5 * MS
}

/// Counts all times of a timeline from its first moment, and cuts off what lies before that. Of the times in which a
/// rival had the key, only the latest are kept.
fn from_zero(Timeline { mut moments, mut rows, rival }: Timeline) -> Timeline {
    let zero = moments[0].at;
    moments.iter_mut().for_each(|moment| moment.at -= zero);
    for row in &mut rows {
        row.leases.iter_mut().for_each(|lease| *lease = ((lease.0 - zero).max(0), lease.1 - zero));
        row.steps.iter_mut().for_each(|(at, _)| *at -= zero);
    }
    let holds = rival.into_iter().filter(|(_, left)| *left >= zero);
    let mut rival: Vec<_> = holds.map(|(came, left)| ((came - zero).max(0), left - zero)).collect();
    rival.drain(..rival.len().saturating_sub(STEPS));
    Timeline { moments, rows, rival }
}

/// The times in which a rival, our imitation of another holder, had the key at a server. A rival keeps the key until a
/// request of the program removes or replaces it, or finds it gone. That of [`Fault::Busy`] leaves after one request.
fn holds_of_rival(log: &Log, key: &str, until: Micros) -> Vec<(Micros, Micros)> {
    let mut holds = Vec::new();
    let mut since = BTreeMap::new();
    for (at, event) in log.events().filter(|(at, _)| *at <= until) {
        if let Event::Rival { node, key: taken, .. } = event
            && taken == key
        {
            since.entry(*node).or_insert(at);
        } else if let Event::Request(request) = event
            && request.key == key
            && (request.fault == Some(Fault::Busy)
                || request.before.is_none()
                || matches!(request.effect(), Effect::Removed | Effect::Replaced))
        {
            holds.extend(since.remove(&request.node).map(|came| (came, at)));
        }
    }
    holds.extend(since.into_values().map(|came| (came, until)));
    holds
}

/// What one copy did to a key in a `time`: its moments, each with its server, and its row of leases and steps.
/// Successive steps of work are one moment, until they gain or lose their lease. Of its other output, only lines that
/// no undisturbed run has printed are shown, since those may be its reaction to the fault.
fn moments_and_row(
    profile: &Profile,
    Activity { log, ledger, steps, .. }: &Activity<'_>,
    key: &str,
    time: RangeInclusive<Micros>,
) -> (Vec<(Moment, Option<usize>)>, Row) {
    let (from, until) = time.clone().into_inner();
    let leases = ledger.leases.iter();
    let leases =
        leases.filter(|lease| lease.key == key && lease.from <= until && lease.until >= from);
    let is_shown = |at: &Micros| time.contains(at);
    let is_covered = |step: &WorkDone<'_>| step.lease.is_some() || !profile.knows_all_leases();
    let recogniser = Recogniser::new(&profile.work);
    let mut moments = Vec::new();
    let mut last_line = None;
    for (at, event) in log.events().filter(|(at, _)| is_shown(at)) {
        if let Event::Line(line) = event {
            let is_unusual = recogniser.step(event).is_none() && !profile.is_usual(line);
            // Of unusual lines in quick succession, as in a stack trace, only the first is shown.
            if !is_unusual || last_line.replace(at).is_some_and(|last| at - last <= 100 * MS) {
                continue;
            }
        }
        let Some((kind, text)) = describe_event(event, key) else { continue };
        let node = if let Resource::Server(node) = event.resource() { node } else { None };
        moments.push((Moment { request: event.request_id(), ..Moment::new(at, kind, text) }, node));
    }
    let mut add = |at, text| moments.push((Moment::new(at, MomentKind::Program, text), None));
    for lease in leases.clone().filter(|lease| lease.has_expired(until + 1)) {
        add(lease.until, "its lease ends");
    }
    let steps: Vec<_> = steps.iter().filter(|step| is_shown(&step.at)).collect();
    for run in steps.chunk_by(|one, next| one.lease.is_some() == next.lease.is_some()) {
        let text = if is_covered(run[0]) { "it works" } else { "it works without the lock" };
        add(run[0].at, text);
    }
    let steps = &steps[steps.len().saturating_sub(STEPS)..];
    let row = Row {
        leases: leases.map(|lease| (lease.from, lease.until.min(until))).collect(),
        steps: steps.iter().map(|step| (step.at, is_covered(step))).collect(),
    };
    (moments, row)
}

/// Who has caused an event and what it says, or `None` if it does not belong in a timeline. Only requests are filtered
/// by `key`: faults and rivals are shown for any key.
fn describe_event(event: &Event, key: &str) -> Option<(MomentKind, String)> {
    Some(match event {
        Event::Request(request) if request.key == key => (MomentKind::Program, describe(request)),
        Event::Fault { fault, role, .. } => {
            (MomentKind::Fault, format!("as it {}: {}", verbs(*role).1, fault.text()))
        }
        Event::Rival { .. } => (MomentKind::Rival, "a rival has the lock".to_owned()),
        Event::Line(line) => {
            (MomentKind::Program, format!("it prints: {:.70}", masked(line).trim()))
        }
        Event::Shutdown => (MomentKind::Program, "it gets SIGTERM".to_owned()),
        Event::Resumed => (MomentKind::Program, "the fault ends".to_owned()),
        Event::Exited(_) => (MomentKind::Program, "it exits".to_owned()),
        Event::Request(_)
        | Event::Call(_)
        | Event::Scheduled(_)
        | Event::Connected
        | Event::Admitted
        | Event::Write { .. }
        | Event::Flushed { .. }
        | Event::GaveUp
        | Event::WriteBlocked
        | Event::Stalled(_)
        | Event::Expects(_) => return None,
    })
}

/// What the program does in a role, in two forms: to follow "it tries to", and to follow "it".
fn verbs(role: Role) -> (&'static str, &'static str) {
    match role {
        Role::Acquire => ("acquire the lock", "acquires the lock"),
        Role::Arm => ("set the TTL", "sets the TTL"),
        Role::Renew => ("renew the lock", "renews the lock"),
        Role::Check => ("check the lock", "checks the lock"),
        Role::Release => ("release the lock", "releases the lock"),
        Role::Cleanup => ("unlock after a failed try", "unlocks after a failed try"),
        Role::Fixture => ("clear the key for a test", "clears the key for a test"),
        Role::Other => ("use the key", "uses the key"),
        Role::Work => ("work", "works"),
        Role::Start => ("start", "starts"),
    }
}

/// A sentence for a request on a lock. It names the effect only if that is not the one that the request's role
/// promises, as in "it renews the lock, which sets the key". A request without any effect gets the reason, as far as
/// the key shows one.
pub(super) fn describe(request: &Request) -> String {
    let role = request.role().unwrap_or(Role::Other);
    let (to_do, does) = verbs(role);
    if let Some(error) = &request.error {
        return format!("it tries to {to_do}, but gets the error {error}");
    }
    let holders = tokens(&request.before);
    let is_anothers =
        !holders.is_empty() && request.token.is_some_and(|own| !holders.contains(&own));
    let failed = |how: &str| format!("it tries to {to_do}, {how}");
    let with = |effect: &str| format!("it {does}, which {effect}");
    match (role, request.effect()) {
        (Role::Check | Role::Other, Effect::None) if request.before.is_none() => {
            format!("it {does}, and finds no key")
        }
        (Role::Acquire, Effect::Added)
        | (Role::Arm | Role::Renew, Effect::Armed | Effect::Renewed)
        | (Role::Release | Role::Fixture, Effect::Removed)
        | (Role::Check | Role::Other, Effect::None) => format!("it {does}"),
        (Role::Acquire, Effect::None) => failed("but is refused"),
        (_, Effect::None) if request.before.is_none() => failed("but the key is gone"),
        (_, Effect::None) if is_anothers => failed("but does not own it"),
        (_, Effect::None) => failed("without effect"),
        (_, Effect::Added) => with("sets the key"),
        (_, Effect::Removed) => with("deletes the key"),
        (_, Effect::Replaced) => with("overwrites the key"),
        (_, Effect::Counted) => with("changes the hold count"),
        (_, Effect::Armed | Effect::Renewed) => with("sets the TTL"),
    }
}

/// Joins equal moments, each of which comes with its server: one that directly repeats the last, the same request at
/// several servers within 50 ms, and the tries of a waiting copy, which go on between all that the holder does. Only
/// the six latest groups are searched.
fn grouped(moments: Vec<(Moment, Option<usize>)>) -> Vec<Repetition> {
    let mut groups: Vec<Repetition> = Vec::new();
    for (moment, node) in moments {
        let last = groups.len().saturating_sub(1);
        let same = groups.iter_mut().enumerate().rev().take(6).find(|(index, group)| {
            let is_round = node.is_some_and(|node| !group.nodes.contains(&node))
                && moment.at - group.moment.at < 50 * MS;
            let is_waiting = moment.kind == MomentKind::Rival
                && moment.text.starts_with("copy")
                && moment.is_try();
            group.moment.text == moment.text && (*index == last || is_round || is_waiting)
        });
        match same {
            Some((_, group)) => group.nodes.extend(node),
            None => groups.push(Repetition { moment, nodes: node.into_iter().collect() }),
        }
    }
    groups
}

/// Joins equal tries that have only other tries between them. A waiter that cleans up after each refusal would
/// otherwise push the grant and the renewals out of a timeline.
fn with_tries_joined(groups: Vec<Repetition>) -> Vec<Repetition> {
    let mut joined: Vec<Repetition> = Vec::new();
    for group in groups {
        let mut tries = joined.iter_mut().rev().take_while(|it| it.moment.is_try());
        match tries.find(|it| it.moment.text == group.moment.text) {
            Some(earlier) => earlier.nodes.extend(group.nodes),
            None => joined.push(group),
        }
    }
    joined
}

/// The moments to show, so that a timeline stays brief: the first, the latest [`MOMENTS`], and between them the first
/// fault and the first moment of a rival. An ellipsis stands for the rest.
fn shortened(groups: Vec<Repetition>, several_nodes: bool) -> Vec<Moment> {
    let first_recent = groups.len().saturating_sub(MOMENTS);
    let mut moments: Vec<Moment> = Vec::new();
    for (index, group) in groups.into_iter().enumerate() {
        let moment = &group.moment;
        let is_first_of_kind = moment.kind != MomentKind::Program
            && moments.iter().all(|known| known.kind != moment.kind);
        if index > 0 && index < first_recent && !is_first_of_kind {
            if moments.last().is_some_and(|last| last.text != "…") {
                moments.push(Moment::new(moment.at, MomentKind::Program, "…"));
            }
            continue;
        }
        moments.push(group.into_moment(several_nodes));
    }
    moments
}

impl Repetition {
    /// The moment, with a count if it has repeated at any server. The count is the average per server, rounded up, and
    /// a moment without a server gets none. The servers are named only if some lock has `several_nodes`.
    fn into_moment(self, several_nodes: bool) -> Moment {
        let Repetition { mut moment, mut nodes } = self;
        let count = nodes.len();
        nodes.sort_unstable();
        nodes.dedup();
        if count > nodes.len() {
            moment.text += &format!(", {} times", count.div_ceil(nodes.len()));
        }
        if several_nodes && !nodes.is_empty() {
            let names: Vec<String> = nodes.iter().map(|node| format!("n{node}")).collect();
            moment.text += &format!(" ({})", names.join(", "));
        }
        moment
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Stored;

    #[test]
    fn the_tries_of_a_waiter_push_no_other_moment_out() {
        let (refusal, cleanup) = ("a try is refused", "a clean-up without effect");
        let tries = [refusal, cleanup].repeat(MOMENTS);
        let texts = [&["a fault", "a grant"], &tries[..], &["an expiry", refusal]].concat();
        let moments = texts.into_iter().zip(0..).map(|(text, index)| {
            (Moment::new(index * 100 * MS, MomentKind::Program, text), Some(0))
        });
        let shown = condensed(&Profile::default(), moments.collect());
        let [refusals, cleanups] = [refusal, cleanup].map(|it| format!("{it}, {MOMENTS} times"));
        assert_eq!(
            Vec::from_iter(shown.iter().map(|it| it.text.as_str())),
            ["a fault", "a grant", &refusals, &cleanups, "an expiry", refusal]
        );
    }

    #[test]
    fn a_rival_has_the_key_until_it_leaves_or_the_key_is_deleted() {
        let stored = Stored { tokens: vec![1], content: 1, expires: 99, is_deadline: false };
        let holds = |fault, after: Option<&Stored>| {
            let request = Request {
                fault: Some(fault),
                before: Some(stored.clone()),
                after: after.cloned(),
                ..Request::default()
            };
            let rival = Event::Rival { node: 0, key: String::new(), database: 0 };
            let events = vec![(1, rival), (2, Event::Request(request.into()))];
            holds_of_rival(&Log::of(events), "", 50)
        };
        assert_eq!(holds(Fault::Busy, Some(&stored)), [(1, 2)]);
        assert_eq!(holds(Fault::Steal, None), [(1, 2)]);
        assert_eq!(holds(Fault::Steal, Some(&stored)), [(1, 50)]);
    }
}
