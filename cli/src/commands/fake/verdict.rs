//! Which observations are errors, and how they are worded. The exit code follows from these messages.

use leasehold_fake::{
    Finding, KeyLeft, LateRenewal, LeaseEnd, LeaseReport, LockReport, Overlap, Refused,
};
use leasehold_history::words::list;
use leasehold_history::{Allowed, Cause, LockFailure, Severity};
use leasehold_test_servers::proxy::FaultCount;
use leasehold_world::counted;
use serde::{Serialize, Serializer};

use super::FakeArgs;
use super::nodes::Observed;
use super::report::{held, short};
use crate::ci::{TestCase, TestResult};
use crate::exit::ExitStatus;
use crate::layout::printable;
use crate::report::{Level, Report};

/// Clients offer these when they connect, and expect that Redis 7.0 refuses them too.
const OPTIONAL_COMMANDS: [&str; 4] =
    ["CLIENT CAPA", "CLIENT MAINT_NOTIFICATIONS", "CLIENT NO-TOUCH", "CLIENT SETINFO"];
/// So many refused commands are named.
const LISTED: usize = 8;
const USE_REAL_SERVERS: &str = "Use real servers: `leasehold test -- COMMAND`.";

/// One error, warning or note.
#[derive(Debug, Serialize)]
pub(super) struct Message {
    pub(super) level: Level,
    text: String,
    advice: String,
    /// The failure to fix, if the message is about one.
    #[serde(serialize_with = "by_id")]
    failure: Option<LockFailure>,
    /// Whether it says that something was not checked, which keeps the run from passing.
    pub(super) is_gap: bool,
    /// Equal in messages that differ only in their keys and figures.
    #[serde(skip)]
    pub(super) kind: String,
}

fn by_id<S: Serializer>(failure: &Option<LockFailure>, serializer: S) -> Result<S::Ok, S::Error> {
    failure.map(LockFailure::id).serialize(serializer)
}

impl Message {
    pub(super) fn new(level: Level, text: impl Into<String>, advice: &str) -> Message {
        let text = text.into();
        Message {
            level,
            kind: text.clone(),
            text,
            advice: advice.to_owned(),
            failure: None,
            is_gap: false,
        }
    }

    pub(super) fn gap(text: impl Into<String>, advice: &str) -> Message {
        Message { is_gap: true, ..Message::new(Level::Warning, text, advice) }
    }

    /// A gap that `--allow name` accepts.
    fn named_gap(name: &'static str, text: String, advice: &str, args: &FakeArgs) -> Message {
        if args.allow.contains(&Allowed::Gap(name)) {
            return Message::new(Level::Note, text, "");
        }
        Message::gap(text, &format!("{advice} To accept that: `--allow {name}`."))
    }

    fn about(self, failure: LockFailure) -> Message {
        Message { failure: Some(failure), ..self }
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

pub(super) fn status(messages: &[Message]) -> ExitStatus {
    ExitStatus::of(!has_error(messages), messages.iter().any(|message| message.is_gap))
}

/// Ends a report with the hint for the worst failure among the messages.
pub(super) fn add_hint<'a, T: Serialize>(
    messages: impl IntoIterator<Item = &'a Message>,
    report: &mut Report<T>,
) {
    let failures =
        messages.into_iter().filter_map(|message| Some((message.level, message.failure?)));
    if let Some((_, worst)) = failures.min_by_key(|(level, _)| *level) {
        report.text(worst.hint());
    }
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
    let result = match status(messages) {
        ExitStatus::Failed | ExitStatus::Unsuitable => TestResult::Failed,
        ExitStatus::Incomplete => TestResult::Error,
        ExitStatus::Success if lines.is_empty() => TestResult::Passed,
        ExitStatus::Success => TestResult::Warning,
    };
    let mut lines = lines.into_iter();
    TestCase {
        suite: "fake".to_owned(),
        file: None,
        line: None,
        subject: None,
        name: name.to_owned(),
        result,
        message: lines.next().unwrap_or_default(),
        details: lines.collect(),
    }
}

fn level(cause: Cause, args: &FakeArgs) -> Level {
    if args.allows(cause) { Level::Note } else { cause.severity().into() }
}

/// What went wrong with locks, with at most one message of each kind and level.
pub(super) fn of_locks(observed: &Observed, args: &FakeArgs) -> Vec<Message> {
    let locks = &observed.locks;
    let mut messages = refusals(locks, args);
    messages.extend(overlaps(locks, args));
    messages.extend(late_renewals(locks, args));
    for findings in locks.findings.chunk_by(|a, b| a.cause == b.cause) {
        if findings[0].cause != Cause::RenewalAfterOwnRelease || locks.late_renewals.is_empty() {
            messages.push(cause(findings, observed, args));
        }
    }
    let unclassified = locks.unclassified.iter().map(|it| {
        let count = counted(it.count, "command");
        let text = format!("{count} on {} not understood: {}", it.lock, it.command);
        let advice = format!("A failure of this lock may go unnoticed. {USE_REAL_SERVERS}");
        Message::named_gap("unclassified", text, &advice, args)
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
        let advice = "Hold fewer locks at the same time.";
        messages.push(Message::named_gap("forgotten", text, advice, args).of_kind("forgotten"));
    }
    messages
}

/// The first message of each level, with the number of the others.
fn first_of(kind: &str, messages: impl Iterator<Item = Message>) -> Vec<Message> {
    let mut messages: Vec<Message> = messages.collect();
    messages.sort_by_key(|message| message.level);
    let join = |same: &[Message]| {
        let mut first = Message::new(same[0].level, &same[0].text, &same[0].advice).of_kind(kind);
        first.failure = same[0].failure;
        first.is_gap = same.iter().any(|message| message.is_gap);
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
        _ if missing_commands(locks).next().is_some() => {
            ("the program may need the commands that were refused", "")
        }
        _ if is_used => (
            "keys were created and deleted without a token, as in a cache",
            "if they are locks, name them with --key",
        ),
        (0, _) if args.command.is_empty() => ("no command reached the servers", ""),
        (0, _) => (
            "no command reached the servers",
            "connect to $REDIS_URL or $REDIS_URLS, or name the program's port with --port; turn off \
             test caches (go test -count=1)",
        ),
        (_, 0) if !args.keys.is_empty() => (
            "no client acquired a key that matches --key",
            "check the pattern against the whole key",
        ),
        (_, 0) => ("no client acquired one", "run code that takes a lock"),
        _ => (
            "keys were created, but none was renewed or released",
            "run code that also releases its lock",
        ),
    };
    Some(Message::gap(format!("no locks seen: {reason}"), advice))
}

/// Names the faults that were never injected.
pub(super) fn of_faults(faults: &[FaultCount], args: &FakeArgs) -> Vec<Message> {
    let mut messages = Vec::new();
    if args.seeds.is_some() && faults.iter().all(|count| count.injected == 0) {
        messages.push(Message::gap(
            "no fault was injected, so no race was tested",
            "`leasehold test -- COMMAND` aims its faults at the commands of the lock.",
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
        messages.push(Message::gap(format!("the fault '{}' matched {what}", count.fault), advice));
    }
    messages
}

fn missing_commands(locks: &LockReport) -> impl Iterator<Item = &Refused> {
    locks.refused.iter().filter(|refused| !OPTIONAL_COMMANDS.contains(&refused.command.as_str()))
}

/// Names the commands that the servers lack. Without one of them, a lock does not work as on Redis.
fn refusals(locks: &LockReport, args: &FakeArgs) -> Vec<Message> {
    // A script that cannot run never shows that its key is a lock.
    let suspects_scripts = args.keys.is_empty() && !locks.has_confirmed_lock;
    let (on_locks, others): (Vec<&Refused>, Vec<&Refused>) = missing_commands(locks)
        .partition(|refused| refused.lock.is_some() || refused.in_script && suspects_scripts);
    let lack = |refused: &[&Refused]| {
        let names = list(refused.iter().map(|refused| refused.command.clone()), LISTED);
        format!("the simulated servers lack {names}")
    };
    let mut messages = Vec::new();
    if !on_locks.is_empty() {
        let user = match on_locks.iter().find_map(|refused| refused.lock.as_ref()) {
            Some(lock) => format!("the lock {lock}"),
            None => "a script that may be a lock's".to_owned(),
        };
        let text = format!("{}, needed by {user}", lack(&on_locks));
        let advice = format!("{USE_REAL_SERVERS} If that is no lock, name your locks with --key.");
        messages.push(Message::gap(text, &advice).of_kind(&lack(&on_locks)));
    }
    if !others.is_empty() {
        let text = format!("{}, which the program has sent", lack(&others));
        messages.push(Message::new(Level::Warning, text, USE_REAL_SERVERS));
    }
    messages
}

/// The history's remedy, unless the user has accepted the cause.
fn advice(cause: Cause, locks: &LockReport, args: &FakeArgs) -> String {
    match locks.findings.iter().find(|finding| finding.cause == cause) {
        _ if args.allows(cause) => String::new(),
        Some(finding) => finding.advice.clone(),
        None => leasehold_history::advice(cause, &[]),
    }
}

fn overlaps(locks: &LockReport, args: &FakeArgs) -> Vec<Message> {
    let mut overlaps: Vec<&Overlap> = locks.overlaps.iter().collect();
    overlaps.sort_by_key(|overlap| overlap.cause);
    let of_cause = |alike: &[&Overlap]| {
        let kind = format!("overlap {}", alike[0].cause.name());
        first_of(&kind, alike.iter().map(|each| overlap(each, locks, args)))
    };
    overlaps.chunk_by(|a, b| a.cause == b.cause).flat_map(of_cause).collect()
}

fn overlap(overlap: &Overlap, locks: &LockReport, args: &FakeArgs) -> Message {
    let Overlap { lock, from_ms, cause, .. } = overlap;
    let (holder, other) = (short(&overlap.holder), short(&overlap.other));
    let both = match overlap.until_ms {
        Some(until_ms) => format!("both have it for {:.1} ms", until_ms - from_ms),
        None => "neither has a TTL".to_owned(),
    };
    let after = overlap.fault.as_ref().map(|fault| format!("After {fault}, ")).unwrap_or_default();
    let text = format!(
        "{} {after}{other} got {lock} at {from_ms:.1} ms, while {holder} held it; {both}. Cause: {}",
        LockFailure::TwoHolders.labelled(),
        cause.failure().labelled()
    );
    let level = if args.allows(*cause) { Level::Note } else { Level::Error };
    Message::new(level, text, &advice(*cause, locks, args)).about(cause.failure())
}

fn late_renewals(locks: &LockReport, args: &FakeArgs) -> Vec<Message> {
    let cause = Cause::RenewalAfterOwnRelease;
    // Only a reentrant lock itself knows which release is the last. So its renewer is its own, and
    // callers cannot wait for that.
    let (harmless, harmful): (Vec<&LateRenewal>, Vec<&LateRenewal>) =
        locks.late_renewals.iter().partition(|late| late.is_reentrant && !late.stores_key);
    let describe = |late: &[&LateRenewal]| {
        let first = late.first()?;
        Some(format!(
            "{} {} renewed after the release; first {} at {:.1} ms, {:.1} ms too late",
            cause.failure().labelled(),
            counted(late.len(), "lease"),
            first.lock,
            first.renewed_ms,
            first.renewed_ms - first.released_ms,
        ))
    };
    let mut messages = Vec::new();
    if let Some(mut text) = describe(&harmful) {
        let stored = harmful.iter().filter(|renewal| renewal.stores_key).count();
        if stored > 0 {
            text +=
                &format!("; {stored} stored the key again, which blocks the lock until it expires");
        }
        let message = Message::new(level(cause, args), text, &advice(cause, locks, args));
        messages.push(message.of_kind(cause.name()).about(cause.failure()));
    }
    if let Some(text) = describe(&harmless) {
        let text = format!(
            "{text}. That changed nothing, and is usual for the watchdog of a reentrant lock."
        );
        messages.push(
            Message::new(Level::Note, text, "").of_kind("late watchdog").about(cause.failure()),
        );
    }
    messages
}

/// One message for the findings with the same cause.
fn cause(findings: &[Finding], observed: &Observed, args: &FakeArgs) -> Message {
    let locks = &observed.locks;
    let Finding { cause, key, .. } = &findings[0];
    let seen: u64 = findings.iter().map(|finding| finding.seen).sum();
    let inferred: u64 = findings.iter().map(|finding| finding.inferred).sum();
    let keys = match findings.len() - 1 {
        0 => key.clone(),
        others => format!("{key} and {}", counted(others, "other key")),
    };
    let mut text = format!(
        "{} {} of {keys}: {seen} seen, {inferred} inferred.",
        cause.failure().labelled(),
        counted(seen + inferred, "lease"),
    );
    let mut level = level(*cause, args);
    let has_overlap = locks.overlaps.iter().any(|overlap| overlap.cause == *cause);
    // The message about two holders has the remedy already.
    let mut advice = if has_overlap { String::new() } else { advice(*cause, locks, args) };
    if args.allows(*cause) {
        // The user needs no explanation.
    } else if is_expiry(*cause) && may_all_be_abandoned_attempts(observed, args) {
        text += " No renewal was sent, and a fault has lost a message: the client may have given up \
                 its attempt without ever holding the lock.";
        let advice = format!(
            "`leasehold test -- COMMAND` shows whether the program works without its lock. To accept \
             the doubt: `--allow {}`.",
            cause.name()
        );
        return Message::gap(text, &advice).of_kind(cause.name()).about(cause.failure());
    } else if *cause == Cause::LongHold
        && !args.command.is_empty()
        && let Some(lease) = leaked(locks)
    {
        level = Level::Warning;
        text += &format!(
            " {} was renewed until the command ended, although the program released its other leases.",
            lease.lock
        );
    } else if level == Level::Error {
        advice += &format!(" If a test does this on purpose: `--allow {}`.", cause.name());
    }
    Message::new(level, text, advice.trim_start()).of_kind(cause.name()).about(cause.failure())
}

fn is_expiry(cause: Cause) -> bool {
    matches!(cause, Cause::TakenAfterExpiry | Cause::ExpiredNobodyHolds)
}

/// A client that misses a reply to its attempt waits for its timeout, and then releases. To the
/// servers, that looks like work that outlasts the TTL. Each lost message explains one such lease.
fn may_all_be_abandoned_attempts(observed: &Observed, args: &FakeArgs) -> bool {
    let loses_messages = |count: &&FaultCount| {
        let kind = count.fault.split_whitespace().next().unwrap_or_default();
        args.faults.contains(&count.fault) && !kind.contains("delay")
    };
    let lost: u64 = observed.faults.iter().filter(loses_messages).map(|count| count.injected).sum();
    let findings = observed.locks.findings.iter().filter(|finding| is_expiry(finding.cause));
    let expired: u64 = findings.map(|finding| finding.count).sum();
    let is_unused = |lease: &&LeaseReport| {
        lease.renewals_sent == 0 && lease.causes.iter().copied().any(is_expiry)
    };
    expired <= lost && observed.locks.leases.iter().filter(is_unused).count() as u64 >= expired
}

/// A long hold that never ended, in a program that releases its other leases. One that releases none
/// may be a leader, which holds its lock for life.
fn leaked(locks: &LockReport) -> Option<&LeaseReport> {
    let (endless, others): (Vec<&LeaseReport>, Vec<&LeaseReport>) = held(locks)
        .into_iter()
        .partition(|lease| lease.end == LeaseEnd::Held && lease.causes.contains(&Cause::LongHold));
    let releases_others =
        !others.is_empty() && others.iter().all(|lease| lease.end == LeaseEnd::Released);
    endless.first().copied().filter(|_| releases_others)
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
        let failure = LockFailure::KeyLeft;
        let text = format!("{} {text}, although it was released; {expiry}", failure.labelled());
        return Message::new(Level::Warning, text, failure.remedy()).about(failure);
    }
    Message::new(Level::Note, format!("{text}; {expiry}"), "")
}
