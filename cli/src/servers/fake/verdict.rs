//! Which observations are errors, and how they are worded. The exit code follows from these messages.

use leasehold_fake::{Finding, KeyLeft, LateRenewal, LeaseEnd, LockReport, Overlap};
use leasehold_history::{Cause, Severity};
use leasehold_rig::proxy::FaultCount;
use leasehold_world::counted;
use serde::Serialize;

use super::FakeArgs;
use super::report::{held, short};
use crate::ci::{TestCase, TestResult};
use crate::layout::printable;
use crate::report::{Level, Report};

/// One error, warning or note.
#[derive(Debug, Serialize)]
pub(super) struct Message {
    pub(super) level: Level,
    text: String,
    advice: String,
    /// Equal in messages that differ only in their keys and figures.
    #[serde(skip)]
    pub(super) kind: String,
}

impl Message {
    pub(super) fn new(level: Level, text: impl Into<String>, advice: &str) -> Message {
        let text = text.into();
        Message { level, kind: text.clone(), text, advice: advice.to_owned() }
    }

    fn of_kind(self, kind: &str) -> Message {
        Message { kind: kind.to_owned(), ..self }
    }

    pub(super) fn add_to<T: Serialize>(&self, report: &mut Report<T>, prefix: &str) {
        report.finding(self.level, format!("{prefix}{}", printable(&self.text)), &self.advice);
    }
}

pub(super) fn has_error(messages: &[Message]) -> bool {
    messages.iter().any(|message| message.level == Level::Error)
}

/// A test that ends like the worst of the messages.
pub(super) fn test_case(name: &str, messages: &[Message]) -> TestCase {
    let mut lines = Vec::new();
    for level in [Level::Error, Level::Warning] {
        for message in messages.iter().filter(|message| message.level == level) {
            lines.push(message.text.clone());
            lines.extend((!message.advice.is_empty()).then(|| format!("→ {}", message.advice)));
        }
    }
    let result = match (has_error(messages), lines.is_empty()) {
        (true, _) => TestResult::Failed,
        (false, false) => TestResult::Warning,
        (false, true) => TestResult::Passed,
    };
    let mut lines = lines.into_iter();
    TestCase {
        suite: "fake".to_owned(),
        line: None,
        name: name.to_owned(),
        result,
        message: lines.next().unwrap_or_default(),
        details: lines.collect(),
    }
}

/// A test suite destroys leases on purpose, so only a campaign takes every loss for an error.
fn level(cause: Cause, args: &FakeArgs) -> Level {
    let is_bug = matches!(cause, Cause::RenewalAfterOwnRelease | Cause::DeletedByAnothersRelease);
    match cause.severity() {
        _ if args.allow.contains(&cause) => Level::Note,
        Severity::Error if is_bug || args.seeds.is_some() => Level::Error,
        Severity::Error | Severity::Warning => Level::Warning,
        Severity::Note => Level::Note,
    }
}

/// What went wrong with locks, with at most one message of each kind and level.
pub(super) fn of_locks(locks: &LockReport, args: &FakeArgs) -> Vec<Message> {
    let mut messages = first_of("overlap", locks.overlaps.iter().map(|it| overlap(it, args)));
    messages.extend(late_renewals(&locks.late_renewals, args));
    for findings in locks.findings.chunk_by(|a, b| a.cause == b.cause) {
        if findings[0].cause != Cause::RenewalAfterOwnRelease || locks.late_renewals.is_empty() {
            messages.push(cause(findings, args));
        }
    }
    let unclassified = locks.unclassified.iter().map(|it| {
        let count = counted(it.count, "command");
        let text = format!("{count} on {} not understood: {}", it.lock, it.command);
        Message::new(Level::Warning, text, "a failure of this lock may go unnoticed")
    });
    messages.extend(first_of("unclassified", unclassified));
    let on_one_node = locks.locks_on_one_node.iter().map(|lock| {
        let text = format!("{lock} was used on only one of the {} servers", locks.nodes);
        Message::new(Level::Warning, text, "give the client all URLs, or add --nodes 1")
    });
    messages.extend(first_of("one node", on_one_node));
    messages.extend(first_of("key left", locks.keys_left.iter().map(key_left)));
    if locks.forgotten > 0 {
        let text = format!("{} not followed to the end", counted(locks.forgotten, "lease"));
        let advice = "hold fewer locks at the same time";
        messages.push(Message::new(Level::Warning, text, advice).of_kind("forgotten"));
    }
    messages
}

/// The first message of each level, with the number of the others.
fn first_of(kind: &str, messages: impl Iterator<Item = Message>) -> Vec<Message> {
    let mut messages: Vec<Message> = messages.collect();
    messages.sort_by_key(|message| message.level);
    let join = |same: &[Message]| {
        let mut first = Message::new(same[0].level, &same[0].text, &same[0].advice).of_kind(kind);
        if same.len() > 1 {
            first.text += &format!(" (and {} more; --json has all)", same.len() - 1);
        }
        first
    };
    messages.chunk_by(|a, b| a.level == b.level).map(join).collect()
}

/// Says so if there was nothing to check.
pub(super) fn no_lock(locks: &LockReport, args: &FakeArgs) -> Option<Message> {
    let held = held(locks);
    // A key that is only created may be a cache entry, and has no race.
    let is_used = held.iter().any(|it| it.renewals > 0 || it.end == LeaseEnd::Released);
    let has_failure = locks.findings.iter().any(|it| it.cause.severity() == Severity::Error);
    let (reason, advice) = match (locks.requests, held.len()) {
        _ if has_failure || is_used && locks.has_confirmed_lock => return None,
        _ if is_used => (
            "keys were created and deleted without a token, as in a cache",
            "if they are locks, release them with their token, or put \"lock\" into their names",
        ),
        (0, _) if args.command.is_empty() => ("no command reached the servers", ""),
        (0, _) => (
            "no command reached the servers",
            "connect to $REDIS_URL or $REDIS_URLS, or name the program's port with --port; turn off \
             test caches (go test -count=1)",
        ),
        (_, 0) => ("no client acquired one", "run code that takes a lock"),
        _ => ("keys were created, but none was renewed or released", ""),
    };
    let level = if args.seeds.is_some() { Level::Error } else { Level::Warning };
    Some(Message::new(level, format!("no locks seen: {reason}"), advice))
}

/// Names the faults that were never injected.
pub(super) fn of_faults(faults: &[FaultCount], args: &FakeArgs) -> Vec<Message> {
    let mut messages = Vec::new();
    if args.seeds.is_some() && faults.iter().all(|count| count.injected == 0) {
        messages.push(Message::new(
            Level::Error,
            "no fault was injected, so no race was tested",
            "",
        ));
    }
    for count in faults.iter().filter(|it| it.injected == 0 && args.faults.contains(&it.fault)) {
        let (what, advice) = match count.matched {
            0 => ("no request".to_owned(), "check its command names, argument and times"),
            matched => (
                format!("{}, but was never injected", counted(matched, "request")),
                "raise its probability, or lower its number",
            ),
        };
        let text = format!("the fault '{}' matched {what}", count.fault);
        messages.push(Message::new(Level::Warning, text, advice));
    }
    messages
}

fn overlap(overlap: &Overlap, args: &FakeArgs) -> Message {
    let Overlap { lock, from_ms, .. } = overlap;
    let (holder, other) = (short(&overlap.holder), short(&overlap.other));
    let both = match overlap.until_ms {
        Some(until_ms) => format!("both have it for {:.1} ms", until_ms - from_ms),
        None => "neither has a TTL".to_owned(),
    };
    let text = format!("{other} got {lock} at {from_ms:.1} ms, while {holder} held it; {both}");
    let is_allowed = overlap.cause.is_some_and(|cause| args.allow.contains(&cause));
    match &overlap.fault {
        _ if is_allowed => Message::new(Level::Note, text, ""),
        Some(fault) => {
            let level = if args.seeds.is_some() { Level::Error } else { Level::Warning };
            Message::new(level, format!("after {fault}, {text}"), "")
        }
        None => Message::new(Level::Error, text, ""),
    }
}

fn late_renewals(late: &[LateRenewal], args: &FakeArgs) -> Option<Message> {
    let cause = Cause::RenewalAfterOwnRelease;
    let first = late.first()?;
    let mut text = format!(
        "{} renewed after the release [{}]; first {} at {:.1} ms, {:.1} ms too late",
        counted(late.len(), "lease"),
        cause.name(),
        first.lock,
        first.renewed_ms,
        first.renewed_ms - first.released_ms,
    );
    let stored = late.iter().filter(|renewal| renewal.stores_key).count();
    if stored > 0 {
        text += &format!("; {stored} stored the key again, which blocks the lock until it expires");
    }
    let advice =
        "wait for the renewer to end before you release, or it may report that the lock is taken";
    Some(Message::new(level(cause, args), text, advice).of_kind(cause.name()))
}

/// One message for the findings with the same cause.
fn cause(findings: &[Finding], args: &FakeArgs) -> Message {
    let Finding { cause, key, .. } = &findings[0];
    let seen: u64 = findings.iter().map(|finding| finding.seen).sum();
    let inferred: u64 = findings.iter().map(|finding| finding.inferred).sum();
    let keys = match findings.len() - 1 {
        0 => key.clone(),
        others => format!("{key} and {}", counted(others, "other key")),
    };
    let text = format!(
        "{} of {keys} [{}; {seen} seen, {inferred} inferred]. {}",
        counted(seen + inferred, "lease"),
        cause.name(),
        cause.description(),
    );
    let level = level(*cause, args);
    let silence = findings.iter().filter_map(|it| it.longest_silence_ms).reduce(f64::max);
    let advice = if let Some(ms) = silence {
        format!("renew more often, or use a TTL above {} ms", ms.ceil())
    } else if *cause == Cause::DeletedByAnothersRelease {
        "release with a script that compares the token before it deletes the key".to_owned()
    } else if level == Level::Error {
        format!("if a test does this on purpose, add --allow {}", cause.name())
    } else {
        String::new()
    };
    Message::new(level, text, &advice).of_kind(cause.name())
}

fn key_left(key: &KeyLeft) -> Message {
    let nodes: Vec<String> = key.nodes.iter().map(usize::to_string).collect();
    let (lock, holder, nodes) = (&key.lock, short(&key.holder), nodes.join(", "));
    let expiry = match key.ttl_ms {
        Some(ttl_ms) => format!("it expires in {ttl_ms:.0} ms"),
        None => "it does not expire".to_owned(),
    };
    let text = format!("{lock} of {holder} is still stored on node {nodes}");
    if key.is_released {
        let text = format!("{text}, although it was released; {expiry}");
        return Message::new(Level::Warning, text, "");
    }
    Message::new(Level::Note, format!("{text}; {expiry}"), "")
}
