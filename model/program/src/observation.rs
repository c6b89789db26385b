//! Finds the mishaps of a run, after it has ended.
//!
//! Each command runs in a script that also notes its effect in a journal on the server. So the truth
//! is known even if a reply is lost or all tokens are alike, and looking at it delays no client.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use leasehold::testing::TestResult;
use redis::aio::MultiplexedConnection;
use redis::{Cmd, cmd};
use tokio::time::Instant;

use crate::Mishap;
use crate::parse::Description;
use crate::run::{locked, now};

/// Names the tries and renewals that belong to one lock object.
pub(crate) type LeaseId = u64;

/// Each mishap, with what led to it.
pub(crate) type Findings = BTreeMap<Mishap, String>;

/// A key must be gone for this long before and after a step, so that rounding accuses nobody.
const DOUBT: Duration = Duration::from_millis(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Acquire,
    Renewal,
    /// The release of the stop.
    Release,
    /// A release that a failed call sends by itself.
    Cleanup,
    /// The `GET` before a `DEL`.
    Lookup,
}

/// What a command did to the key, or else what it found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Stored,
    Extended,
    Deleted,
    Own,
    Missing,
    Foreign,
}

impl Effect {
    fn named(name: &str) -> Effect {
        match name {
            "stored" => Effect::Stored,
            "extended" => Effect::Extended,
            "deleted" => Effect::Deleted,
            "own" => Effect::Own,
            "missing" => Effect::Missing,
            _ => Effect::Foreign,
        }
    }
}

pub(crate) struct Reply {
    pub(crate) effect: Effect,
    /// The index of the command in the journal.
    entry: usize,
}

impl Reply {
    pub(crate) fn new(effect: &str, entry: usize) -> Reply {
        Reply { effect: Effect::named(effect), entry }
    }

    pub(crate) fn agrees(&self) -> bool {
        !matches!(self.effect, Effect::Missing | Effect::Foreign)
    }
}

/// Makes a command of a script that uses `key`, `token` and `ttl`. A node is a key of the data server.
pub(crate) fn journaled(
    script: &str,
    node: usize,
    token: &str,
    ttl: Duration,
    lease: LeaseId,
    purpose: Purpose,
) -> Cmd {
    let script = format!(
        "local key, token, ttl = KEYS[1], ARGV[1], ARGV[2]
        local effect = (function() {script} end)()
        local time = redis.call('time')
        local entry = {{ time[1], time[2], ARGV[3], effect, redis.call('pttl', key) }}
        return {{ effect, redis.call('rpush', 'journal', table.concat(entry, ' ')) - 1 }}"
    );
    // No numbers, which `simulate` could take for ids within one key.
    let key = format!("lock:{}", ["north", "south", "west"][node]);
    let sender = format!("{node} {lease} {purpose:?}");
    let mut command = cmd("EVAL");
    command.arg((script, 1, key, token, ttl.as_millis() as u64, sender));
    command
}

/// A command that has run. Times count from the start of the run.
struct Entry {
    at: Duration,
    node: usize,
    lease: LeaseId,
    purpose: String,
    effect: Effect,
    /// When the key expires, after this command.
    expires: Option<Duration>,
}

impl Entry {
    fn is_for(&self, purpose: Purpose) -> bool {
        self.purpose == format!("{purpose:?}")
    }

    fn changes_key(&self) -> bool {
        matches!(self.effect, Effect::Stored | Effect::Extended | Effect::Deleted)
    }
}

pub(crate) struct Journal(Vec<Entry>);

impl Journal {
    pub(crate) fn has_key_with_ttl(&self) -> bool {
        self.0.iter().any(|entry| entry.expires.is_some())
    }

    /// Whether a key that the lease has stored or renewed may have been on the node at that time.
    fn may_back(&self, node: usize, lease: LeaseId, at: Duration) -> bool {
        // While the node has such a key: until when it lasts.
        let mut lasts = None;
        let changes = self.0.iter().filter(|entry| entry.node == node && entry.changes_key());
        for entry in changes.take_while(|entry| entry.at <= at + DOUBT) {
            if lasts.is_some_and(|end: Duration| end.min(entry.at) + DOUBT >= at) {
                return true;
            }
            let is_backed = entry.effect != Effect::Deleted && entry.lease == lease
                || entry.effect == Effect::Extended && lasts.is_some();
            lasts = is_backed.then(|| entry.expires.unwrap_or(Duration::MAX));
        }
        lasts.is_some_and(|end| end >= at.saturating_sub(DOUBT))
    }

    /// The earlier commands on the same node, latest first.
    fn before(&self, index: usize) -> impl Iterator<Item = &Entry> {
        self.0[..index].iter().rev().filter(move |entry| entry.node == self.0[index].node)
    }

    fn is_release_of(&self, index: usize, earlier: &Entry) -> bool {
        earlier.lease == self.0[index].lease && earlier.is_for(Purpose::Release)
    }

    fn revives_key(&self, index: usize) -> bool {
        self.0[index].effect == Effect::Stored
            && self.0[index].is_for(Purpose::Renewal)
            && self.before(index).any(|earlier| self.is_release_of(index, earlier))
    }

    /// Whether it found no key only because of its own release: no expiry, and no holder since.
    fn misses_released_key(&self, index: usize) -> bool {
        let last_change = self.before(index).find(|earlier| earlier.changes_key());
        self.0[index].effect == Effect::Missing
            && last_change.is_some_and(|earlier| self.is_release_of(index, earlier))
    }

    /// The report of `simulate` shows the end of the run, so this tells what came before the mishap.
    fn story(&self, at: Duration, what: &str) -> String {
        let matters = |entry: &&Entry| entry.changes_key() || !entry.is_for(Purpose::Acquire);
        let entries: Vec<_> =
            self.0.iter().filter(|entry| entry.at <= at).filter(matters).collect();
        let lines = entries[entries.len().saturating_sub(24)..].iter().map(|entry| {
            let Entry { at, node, lease, purpose, effect, .. } = entry;
            format!("\n  at {at:.3?}, node {node}: {purpose} of lease {lease} -> {effect:?}")
        });
        format!("at {at:.3?}, {what}, after:{}", lines.collect::<String>())
    }
}

/// Collects what only the clients know.
pub(crate) struct Observer {
    start: Instant,
    /// The start of the run, by the server's clock.
    server_start: Duration,
    leases: AtomicU64,
    steps: Mutex<Vec<(Duration, LeaseId)>>,
    reported_losses: Mutex<Vec<Vec<Reply>>>,
}

impl Observer {
    pub(crate) async fn new(redis: &mut MultiplexedConnection) -> TestResult<Observer> {
        let (seconds, micros) = cmd("TIME").query_async(redis).await?;
        Ok(Observer {
            start: now(),
            server_start: Duration::from_secs(seconds) + Duration::from_micros(micros),
            leases: AtomicU64::new(0),
            steps: Mutex::default(),
            reported_losses: Mutex::default(),
        })
    }

    pub(crate) fn new_lease(&self) -> LeaseId {
        self.leases.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn step(&self, lease: LeaseId) {
        locked(&self.steps).push((now() - self.start, lease));
    }

    /// A renewer has reported that its key is gone, because of these replies.
    pub(crate) fn reported_loss(&self, refusals: Vec<Reply>) {
        locked(&self.reported_losses).push(refusals);
    }

    pub(crate) async fn journal(&self, redis: &mut MultiplexedConnection) -> TestResult<Journal> {
        let lines: Vec<String> = cmd("LRANGE").arg(("journal", 0, -1)).query_async(redis).await?;
        lines.iter().map(|line| self.entry(line)).collect::<Result<_, _>>().map(Journal)
    }

    fn entry(&self, line: &str) -> TestResult<Entry> {
        let words: Vec<&str> = line.split(' ').collect();
        let [seconds, micros, node, lease, purpose, effect, ttl] = words[..] else {
            return Err(format!("the journal has the line {line:?}").into());
        };
        let at = Duration::from_secs(seconds.parse()?) + Duration::from_micros(micros.parse()?);
        let at = at.saturating_sub(self.server_start);
        Ok(Entry {
            at,
            node: node.parse()?,
            lease: lease.parse()?,
            purpose: purpose.to_owned(),
            effect: Effect::named(effect),
            expires: ttl.parse().ok().map(|left| at + Duration::from_millis(left)),
        })
    }

    pub(crate) fn judge(&self, journal: &Journal, description: &Description) -> Findings {
        let mut findings = Findings::new();
        let mut note = |mishap, at, lease, what: &str| {
            let story = || journal.story(at, &format!("lease {lease} {what}"));
            findings.entry(mishap).or_insert_with(story);
        };
        let (mut holders, mut latest) = (BTreeSet::new(), None);
        for &(at, lease) in locked(&self.steps).iter() {
            if holders.insert(lease) {
                latest = Some(lease);
            } else if latest != Some(lease) {
                note(Mishap::TwoHolders, at, lease, "works after a later holder");
            }
            let backing = (0..description.nodes).filter(|node| journal.may_back(*node, lease, at));
            if !description.is_majority(backing.count()) {
                note(Mishap::WorksWithoutLease, at, lease, "works without a majority");
            }
        }
        if let Some(index) = (0..journal.0.len()).find(|index| journal.revives_key(*index)) {
            let Entry { at, lease, .. } = journal.0[index];
            note(Mishap::RenewsAfterRelease, at, lease, "stores its released key again");
        }
        for refusals in locked(&self.reported_losses).iter() {
            let entries = refusals.iter().map(|reply| reply.entry);
            let strays: Vec<_> =
                entries.filter(|index| journal.misses_released_key(*index)).collect();
            // The release alone must have cost the renewal its majority.
            if let Some(last) =
                strays.iter().max().filter(|_| description.rules_out_majority(strays.len()))
            {
                let Entry { at, lease, .. } = journal.0[*last];
                note(Mishap::RenewsAfterRelease, at, lease, "reports its released key as lost");
            }
        }
        findings
    }
}
