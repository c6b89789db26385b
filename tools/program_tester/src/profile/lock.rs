//! What the undisturbed runs have shown about one lock.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::guesses::thresholds::{
    BRIEF_LEASE, HARMFUL_STALL, HARMLESS_STALL, LATEST_RENEWAL, LENGTH_NOISE, LENGTH_SPREAD,
    LONGEST_STALL_MARGIN, STALL_MARGIN, STEPS, TOLERATED_STALL,
};
use crate::log::{Hint, Key, Micros};
use crate::{Harness, Hazard, Role};

/// How a key is known to be a lock. The surest is last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    /// A threshold or a list of words suggests that the key is a lock.
    #[default]
    Guessed,
    /// A run has shown that the key is a lock.
    Observed,
    /// The user has said so.
    Named,
}

/// What the scenarios with a pause say about fencing tokens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Fencing {
    /// No pause has shown late work, or a real successor has not stopped it.
    #[default]
    NoSign,
    /// A pause has shown late work, but one beside a real successor has not. That is only a reason to look closer,
    /// since the second pause may have missed.
    Likely,
    /// Stalls of the machine have spoilt the pauses of a single copy.
    Unknown,
}

/// The files of `--keep-logs` only say whether a lock is confirmed, and a run needs no more than that.
fn write_confirmed<S: Serializer>(source: &Source, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(*source != Source::Guessed)
}

fn read_confirmed<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Source, D::Error> {
    Ok(if bool::deserialize(deserializer)? { Source::Observed } else { Source::Guessed })
}

/// Keys that differ only in their numbers and random parts, and how the program uses them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Lock {
    /// `*` stands for the parts that change. Empty if the key is unknown.
    pub pattern: String,
    /// The lock's key, if it has only one. Otherwise empty.
    pub example: String,
    /// Whether it is to be disturbed. Other locks only cover work.
    pub is_chosen: bool,
    /// How it is known to be a lock: from `--key`, from the lock history or a second copy, or only from its looks.
    #[serde(
        rename = "is_confirmed",
        serialize_with = "write_confirmed",
        deserialize_with = "read_confirmed"
    )]
    pub(crate) source: Source,
    /// Whether the key is confirmed as a lock, is released, is renewed and shows a token, or is named like a lock.
    pub(crate) is_likely: bool,
    /// How long the program took at most until its first lease.
    pub(crate) lead: Micros,
    /// The servers on which one key is used.
    pub nodes: BTreeSet<usize>,
    /// The TTL of the longest lease that has one. Leases that were released take precedence.
    pub ttl: Option<Micros>,
    /// The usual time between renewals, if there were any.
    pub interval: Option<Micros>,
    /// If a service takes the lock again and again until its shutdown: the longest time from one lease to the next.
    #[serde(default)]
    pub(crate) period: Option<Micros>,
    /// Whether a renewal was seen only when we stalled the program, because the work is too short for one.
    pub renews_after_stall: bool,
    /// Whether we have stalled the program until a renewal was due, whether or not one came. If none came, that is
    /// evidence that the lock has no renewer.
    pub(crate) was_stalled: bool,
    /// What each kind of request does to the lock, by the request's signature.
    pub usages: BTreeMap<String, Usage>,
    /// The `DUMP` of one of its keys. Restored, it is the rival: another copy of the program.
    pub rival: Vec<u8>,
    /// The lock's leases in each undisturbed run.
    pub(crate) samples: Vec<Vec<Sample>>,
    /// An estimate of the most workers that want one key at a time. It is 0 if no undisturbed run had a denial.
    pub contenders: usize,
    /// Whether it is held while the program holds another key.
    pub(crate) is_concurrent: bool,
    /// Whether its leases cannot be followed, so that only real copies can test it.
    pub is_opaque: bool,
    /// Whether the key's value is a deadline. A rival's deadline may have passed.
    #[serde(default)]
    pub(crate) has_deadline: bool,
    /// Whether no two successive undisturbed runs have used the same key.
    pub(crate) has_fresh_keys: bool,
    /// After so many steps, the work goes on without a lease even in an undisturbed run.
    pub(crate) overrun: Option<usize>,
    /// Whether the program reads another key before its first lease, and overwrites that key during the lease.
    #[serde(skip)]
    pub(crate) has_early_read: bool,
    /// Whether a holder has acquired it again.
    #[serde(skip)]
    pub(crate) is_reentered: bool,
    /// Whether a kind of line or write that is or may be work mostly comes after a lease has ended.
    #[serde(skip)]
    pub(crate) has_late_output: bool,
    /// For an opaque lock: whether a key that is written before a job later gets another kind of write, such as `SREM`
    /// after `SADD`.
    #[serde(skip)]
    pub(crate) is_given_back: bool,
    /// Whether the program seems to use fencing tokens.
    #[serde(skip)]
    pub(crate) fencing: Fencing,
    /// Whether a schedule has shown that the key turns a second copy away.
    #[serde(skip)]
    pub(crate) has_kept_copy_out: bool,
    /// Whether a schedule has shown that a denied copy does nothing but try again for all of `--patience`.
    #[serde(default)]
    pub(crate) outwaits_patience: bool,
    /// What has become of a second run that was denied by a key which the first had left.
    #[serde(skip)]
    pub(crate) locked_out: Option<LockedOut>,
    /// For an opaque lock: a key that the program takes before its work, and its TTL, which the work outlasts.
    #[serde(skip)]
    pub(crate) outlasted_key: Option<(Key, Micros)>,
    /// Another key that the request which acquires the lock names too, such as a queue of waiters.
    #[serde(skip)]
    pub(crate) further_key: Option<Key>,
    /// The waits for it in one undisturbed run. A step of work counts as a sign of life too.
    #[serde(skip)]
    pub waits: leasehold_history::Waits,
    /// What two copies have shown.
    #[serde(rename = "company")]
    pub(crate) exclusion: Exclusion,
    /// The hazards that the user accepts at this lock in particular.
    #[serde(default)]
    pub(crate) allowed: Vec<Hazard>,
}

/// How a run ends that never gets its lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockedOut {
    /// The run exits with 0, as it would at a marker of finished work.
    Skips,
    /// The run fails, or keeps waiting.
    Fails,
}

/// What happens if a second copy comes while the first holds a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Exclusion {
    #[default]
    Untried,
    /// The second copy is turned away.
    Excluded,
    /// The second copy takes a key that the first does not use.
    OwnKeys,
    /// The copies cannot meet, for this reason.
    Apart(Apart),
}

/// Why two copies cannot meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Apart {
    Wipes,
    Clears,
    NoWaiting,
    Fails,
    NoAttempt,
    SharedLock,
    OneServer,
    TakeTurns,
    OwnKeys,
}

impl Apart {
    pub(crate) fn reason(self) -> &'static str {
        match self {
            Apart::Wipes => "one flushes or deletes the keys of the other",
            Apart::Clears => "the program deletes its lock at the start, whoever holds it",
            Apart::NoWaiting => "neither waited for the other",
            Apart::Fails => "one fails beside the other, and not because of the lock",
            Apart::NoAttempt => "the second never tried to get the lock",
            Apart::SharedLock => "the server lets both hold the lock",
            Apart::OneServer => "one server or worker acts for both",
            Apart::TakeTurns => "the runs take turns",
            Apart::OwnKeys => "each has keys of its own",
        }
    }
}

/// What requests with one signature were seen to do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    pub(crate) acquires: bool,
    pub(crate) arms: bool,
    pub(crate) renews: bool,
    pub(crate) releases: bool,
    /// The request releases by replacing its marker with the result of the work.
    #[serde(default)]
    pub(crate) stores_result: bool,
    /// The request deletes or stores the key whatever its value is, as the fixtures of tests do.
    pub(crate) is_fixture: bool,
    pub has_token: bool,
    pub(crate) needs_cache: bool,
}

impl Usage {
    /// For requests that no undisturbed run has sent.
    pub(crate) fn guessed(hint: Hint) -> Usage {
        Usage { renews: hint == Hint::Expires, releases: hint == Hint::Deletes, ..Usage::default() }
    }
}

/// One lease of an undisturbed run. Times count from its start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sample {
    pub(crate) length: Micros,
    pub(crate) ttl: Option<Micros>,
    pub(crate) renewals: u32,
    /// How often the program has read the key at one server.
    #[serde(skip)]
    pub(crate) checks: u32,
    /// The most that was ever left of it.
    pub(crate) longest_rest: Micros,
    /// From the last renewal to the end.
    pub(crate) quiet: Micros,
    /// Whether the program has sent a release.
    pub(crate) is_released: bool,
    /// Whether a release has really ended the lease.
    #[serde(skip)]
    pub(crate) is_freed: bool,
    pub(crate) has_expired: bool,
    /// Whether a service still had it at its shutdown.
    pub(crate) is_cut_off: bool,
    /// Whether it began while another key of the lock was held.
    #[serde(skip)]
    pub(crate) is_nested: bool,
    /// Whether it has a line or a write that only holders have, even if that is no step.
    #[serde(skip)]
    pub(crate) shows_section: bool,
    /// Whether its steps go on for long enough to overlap with those of another copy.
    #[serde(skip)]
    pub(crate) can_overlap: bool,
    pub(crate) steps: usize,
    pub(crate) first_step: Micros,
    pub(crate) last_step: Micros,
    /// For each kind of step: when it first and last came.
    pub(crate) phases: BTreeMap<String, (Micros, Micros)>,
    /// The number of the last step after which the work still has to wait twice.
    pub(crate) late_step: Option<u32>,
}

impl Lock {
    /// Whether it is more than a guess that these keys are a lock.
    pub fn is_confirmed(&self) -> bool {
        self.source != Source::Guessed
    }

    /// Whether the key may be a queue's or a framework's own, which the user cannot change. Any that a web server or
    /// worker uses may be, unless the user has named it or it was seen to keep a second copy out.
    pub(crate) fn may_be_foreign(&self, harness: &Harness) -> bool {
        harness.has_instances() && self.source != Source::Named && !self.has_kept_copy_out
    }

    /// Whether the key was seen to go away again, or has a TTL.
    pub(crate) fn is_ever_free(&self) -> bool {
        self.ttl.is_some() || self.leases().any(|lease| lease.is_freed)
    }

    /// Whether the lock's leases are known, and it is known to be a lock or is released. A key that stays may be a mark
    /// that the work is done.
    pub(crate) fn is_recognised(&self) -> bool {
        !self.is_opaque && (self.is_confirmed() || self.leases().any(|lease| lease.is_released))
    }

    /// The pattern, or the key if there is only one.
    pub fn name(&self) -> &str {
        let names = [&self.example, &self.pattern];
        names.into_iter().find(|name| !name.is_empty()).map_or("without a known key", |name| name)
    }

    /// Makes the lock opaque: its requests have no roles from now on, so no fault is aimed at them.
    pub(crate) fn make_opaque(&mut self) {
        self.is_opaque = true;
        self.usages.clear();
    }

    pub(crate) fn allows(&self, hazard: Hazard) -> bool {
        self.allowed.iter().any(|allowed| allowed.is_like(hazard))
    }

    pub fn quorum(&self) -> usize {
        leasehold_protocol::quorum(self.nodes.len() as u8).into()
    }

    pub(crate) fn leases(&self) -> impl Iterator<Item = &Sample> + Clone {
        self.samples.iter().flatten()
    }

    /// The most leases in one undisturbed run.
    pub fn lease_count(&self) -> usize {
        self.samples.iter().map(Vec::len).max().unwrap_or(0)
    }

    /// The largest value of a time in any lease.
    pub(crate) fn longest(&self, time: impl Fn(&Sample) -> Micros) -> Micros {
        self.leases().map(time).max().unwrap_or(0)
    }

    /// How many steps a job has, if all that have run to their ends had equally many.
    pub(crate) fn usual_steps(&self) -> Option<usize> {
        let mut counts = self.leases().filter(|lease| !lease.is_cut_off).map(|lease| lease.steps);
        counts.next().filter(|first| counts.all(|count| count == *first))
    }

    /// Whether work was seen under this lock.
    pub fn has_work(&self) -> bool {
        self.leases().any(|lease| lease.steps > 0)
    }

    /// Whether the lock's locked section shows at all. For a leader, only steps count, because it was never seen
    /// outside of that section.
    pub(crate) fn shows_section(&self) -> bool {
        self.has_work() || !self.is_kept() && self.leases().any(|lease| lease.shows_section)
    }

    /// Whether any lease has enough steps to show an overlap with another copy.
    pub(crate) fn can_overlap(&self) -> bool {
        self.leases().any(|lease| lease.can_overlap)
    }

    /// The signatures of the scripts that acquire it. Unlike `SET NX`, a script has one purpose.
    pub(crate) fn scripts_to_acquire(&self) -> impl Iterator<Item = &String> {
        let scripts = self
            .usages
            .iter()
            .filter(|(signature, usage)| usage.acquires && signature.starts_with("script"));
        scripts.map(|(signature, _)| signature)
    }

    pub(crate) fn stores_result(&self) -> bool {
        self.usages.values().any(|usage| usage.stores_result)
    }

    /// Whether the lock is never held for long enough to show a job.
    pub(crate) fn is_brief(&self) -> bool {
        self.leases().all(|lease| lease.length < BRIEF_LEASE && lease.steps < STEPS)
    }

    /// Whether a service keeps the lock once it has it, as a leader does.
    pub(crate) fn is_kept(&self) -> bool {
        self.lease_count() > 0 && self.leases().all(|lease| lease.is_cut_off)
    }

    pub(crate) fn is_released_at_shutdown(&self) -> bool {
        self.is_kept() && self.usages.values().any(|usage| usage.releases)
    }

    pub(crate) fn is_renewed(&self) -> bool {
        self.interval.is_some() || self.renews_after_stall
    }

    /// Whether all undisturbed runs had leases of about the same lengths. Their order must be the same too, unless the
    /// program holds several keys at once.
    pub(crate) fn is_steady(&self) -> bool {
        let is_alike = |(one, other): (&Micros, &Micros)| {
            (one - other).abs() <= LENGTH_SPREAD.of(*one).max(LENGTH_NOISE)
        };
        let lengths = self.samples.iter().map(|run| {
            let mut lengths: Vec<Micros> = run.iter().map(|lease| lease.length).collect();
            if self.is_concurrent {
                lengths.sort_unstable();
            }
            lengths
        });
        lengths.collect::<Vec<_>>().windows(2).all(|runs| {
            runs[0].len() == runs[1].len() && runs[0].iter().zip(&runs[1]).all(is_alike)
        })
    }

    /// Whether a lease has lasted so long that any renewer would have renewed it.
    pub(crate) fn outlasts_renewal(&self) -> bool {
        self.ttl.is_some_and(|ttl| self.longest(|lease| lease.length) > LATEST_RENEWAL.of(ttl))
    }

    /// A role whose script is called by its digest. The acquisition comes last, because some libraries load their
    /// scripts with it.
    pub(crate) fn cached_role(&self) -> Option<Role> {
        let cached = || self.usages.values().filter(|usage| usage.needs_cache);
        let roles = [
            (Role::Renew, cached().any(|usage| usage.renews) && self.interval.is_some()),
            (Role::Release, cached().any(|usage| usage.releases)),
            (Role::Acquire, cached().any(|usage| usage.acquires)),
        ];
        roles.into_iter().find(|(_, is_cached)| *is_cached).map(|(role, _)| role)
    }

    /// How much of the lease is left when we end a stall that is to make a renewal due.
    pub(crate) fn stall_margin(&self) -> Micros {
        STALL_MARGIN.of(self.ttl.unwrap_or(0)).min(LONGEST_STALL_MARGIN)
    }

    /// If the machine stalls for longer, the run has had a fault that is not in its plan.
    pub fn tolerated_stall(&self) -> Micros {
        TOLERATED_STALL.of(self.ttl.unwrap_or(Micros::MAX)).clamp(HARMLESS_STALL, HARMFUL_STALL)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_lock_says_whether_it_is_confirmed() {
        for (source, is_confirmed) in
            [(Source::Guessed, false), (Source::Observed, true), (Source::Named, true)]
        {
            let json = serde_json::to_value(Lock { source, ..Lock::default() }).unwrap();
            assert_eq!(json["is_confirmed"], is_confirmed);
            assert_eq!(serde_json::from_value::<Lock>(json).unwrap().is_confirmed(), is_confirmed);
        }
    }
}
